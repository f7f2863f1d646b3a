//! Decides which requests reach the pages, and which may change something (contract 12.7).
//!
//! Invariants:
//! - Nothing but the login page and the files of the pages is answered before the caller is known.
//! - A change needs the role for it, a page of this origin, and the token of a form that this browser was given.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Extension,
    extract::{ConnectInfo, Request, State},
    http::{HeaderMap, Method},
    middleware::Next,
    response::{IntoResponse, Response},
};
use queuebox_core::{Fault, Uuid};

use super::{
    Console,
    access::{ConsoleAccess, SESSION_SECONDS, Session, Visitor, cookie, is_same_origin, session_of, with_cookie},
    login,
    page::{HOME, Problem, with_menu},
};
use crate::{
    Credentials,
    admin::{READ_ONLY, Role},
};

/// The cookie with the token of forms.
const FORM: &str = "queuebox-form";
/// The pages that work while the database is down.
const WITHOUT_DATABASE: [&str; 3] = [HOME, "/console/live/events", "/console/logout"];

/// Why the database has not responded when this request came.
#[derive(Clone)]
pub(super) struct Unreachable(pub Option<Fault>);

/// Lets a request through, or answers it: with the login page, or with what is wrong.
pub(super) async fn guard(State(console): State<Arc<Console>>, mut request: Request, next: Next) -> Response {
    let headers = request.headers();
    let known_token = cookie(headers, FORM).filter(|token| Uuid::parse_str(token).is_ok()).map(str::to_owned);
    let form_token = known_token.clone().unwrap_or_else(|| Uuid::new_v4().to_string());
    // A proxy that signs its requests signs them without a body.
    let target = request.uri().path_and_query().map_or("", |it| it.as_str());
    let credentials = Arc::new(Credentials::of(request.method(), target, headers, &[]));
    // Both may wait for a database that is down.
    let (login, database) = tokio::join!(login_of(&console, &credentials), console.database.run());
    let response = match admit(&console, &request, login, form_token.clone()) {
        Ok(visitor) => {
            request.extensions_mut().insert(credentials);
            request.extensions_mut().insert(visitor.clone());
            let response = match database {
                // Each statement would wait for a connection until its time-out.
                Err(fault) if !WITHOUT_DATABASE.contains(&request.uri().path()) => {
                    Problem::unavailable(fault.detail).into_response()
                }
                result => {
                    request.extensions_mut().insert(Unreachable(result.err()));
                    next.run(request).await
                }
            };
            with_menu(response, &console, &visitor)
        }
        Err(refusal) => *refusal,
    };
    if known_token.is_some() { response } else { with_cookie(response, FORM, &form_token, SESSION_SECONDS) }
}

fn admit(
    console: &Console,
    request: &Request,
    login: Option<Login>,
    form_token: String,
) -> Result<Visitor, Box<Response>> {
    let headers = request.headers();
    if request.method() != Method::GET && !is_same_origin(headers) {
        return Err(Box::new(Problem::forbidden("This request came from another web site.").into_response()));
    }
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    let from = peer.map(|peer| format!(" from {}", peer.0)).unwrap_or_default();
    let (name, session, role) = match &console.access {
        ConsoleAccess::Open if !queuebox_pages::is_asked_locally(headers) => {
            let why = "Without admin.auth the console answers to localhost and to IP addresses only, and never behind a proxy.";
            return Err(Box::new(Problem::forbidden(why).into_response()));
        }
        ConsoleAccess::Open => ("no login".to_owned(), None, Role::Admin),
        ConsoleAccess::Login(_) | ConsoleAccess::Off => match login {
            Some(Login::Session(session, role)) => ("logged in".to_owned(), Some(session), role),
            Some(Login::ByProxy(role)) => (user_of_proxy(headers, role), None, role),
            None => return Err(Box::new(login::ask(console, request))),
        },
    };
    Ok(Visitor { name: format!("console, {name}{from}"), form_token, session, role })
}

/// How a caller has proven its role.
enum Login {
    Session(Session, Role),
    /// A proxy in front adds credentials to each request.
    ByProxy(Role),
}

async fn login_of(console: &Console, credentials: &Credentials) -> Option<Login> {
    let ConsoleAccess::Login(secrets) = &console.access else { return None };
    if let Some((session, role)) = session_of(&credentials.headers, &secrets())
        && !console.parts.log_outs.has_ended(session).await
    {
        return Some(Login::Session(session, role));
    }
    console.parts.admin_auth.as_ref()?(credentials).ok().map(Login::ByProxy)
}

/// Whether a caller who was let in would be let in again.
pub(super) async fn still_has_access(console: Arc<Console>, credentials: Arc<Credentials>) -> bool {
    matches!(console.access, ConsoleAccess::Open) || login_of(&console, &credentials).await.is_some()
}

/// Refuses the pages that change something, or that prepare a change, to a visitor who may only look.
pub(super) async fn for_admins(Extension(visitor): Extension<Visitor>, request: Request, next: Next) -> Response {
    if visitor.may_change() { next.run(request).await } else { Problem::forbidden(READ_ONLY).into_response() }
}

/// A client that knows the credentials may say for whom it asks.
fn user_of_proxy(headers: &HeaderMap, role: Role) -> String {
    let names = ["x-forwarded-email", "x-forwarded-user", "x-auth-request-email", "x-auth-request-user"];
    let name = names.iter().find_map(|name| headers.get(*name)?.to_str().ok());
    let field = if role == Role::Admin { "admin.auth" } else { "admin.readOnly" };
    name.map_or_else(|| field.to_owned(), |name| format!("user {name:?}"))
}

/// The token of a form is that of this browser.
pub(super) fn check_form(visitor: &Visitor, token: Option<&str>) -> Result<(), Problem> {
    if token == Some(visitor.form_token.as_str()) {
        return Ok(());
    }
    Err(Problem::forbidden("This form has expired. Go back, reload the page, and try again."))
}
