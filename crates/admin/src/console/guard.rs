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
use queuebox_core::Uuid;

use super::{
    Console,
    access::{ConsoleAccess, SESSION_SECONDS, Visitor, cookie, is_same_origin, session_role, with_cookie},
    login,
    page::Problem,
};
use crate::admin::{READ_ONLY, Role};

/// The cookie with the token of forms.
const FORM: &str = "queuebox-form";

/// Lets a request through, or answers it: with the login page, or with what is wrong.
pub(super) async fn guard(State(console): State<Arc<Console>>, mut request: Request, next: Next) -> Response {
    let headers = request.headers();
    let known_token = cookie(headers, FORM).filter(|token| Uuid::parse_str(token).is_ok()).map(str::to_owned);
    let form_token = known_token.clone().unwrap_or_else(|| Uuid::new_v4().to_string());
    let response = match admit(&console, &request, form_token.clone()) {
        Ok(visitor) => {
            request.extensions_mut().insert(visitor);
            next.run(request).await
        }
        Err(refusal) => *refusal,
    };
    if known_token.is_some() { response } else { with_cookie(response, FORM, &form_token, SESSION_SECONDS) }
}

fn admit(console: &Console, request: &Request, form_token: String) -> Result<Visitor, Box<Response>> {
    let headers = request.headers();
    if request.method() != Method::GET && !is_same_origin(headers) {
        return Err(Box::new(Problem::forbidden("This request came from another web site.").into_response()));
    }
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    let from = peer.map(|peer| format!(" from {}", peer.0)).unwrap_or_default();
    let (name, has_session, role) = match &console.access {
        ConsoleAccess::Open if !queuebox_pages::is_asked_locally(headers) => {
            let why = "Without admin.auth the console answers to localhost and to IP addresses only, and never behind a proxy.";
            return Err(Box::new(Problem::forbidden(why).into_response()));
        }
        ConsoleAccess::Open => ("no login".to_owned(), false, Role::Admin),
        ConsoleAccess::Login(secrets) => match (session_role(headers, &secrets()), role_by_proxy(console, headers)) {
            (Some(role), _) => ("logged in".to_owned(), true, role),
            (None, Some(role)) => (user_of_proxy(headers, role), false, role),
            (None, None) => return Err(Box::new(login::ask(console, request))),
        },
        ConsoleAccess::Off => return Err(Box::new(login::ask(console, request))),
    };
    Ok(Visitor { name: format!("console, {name}{from}"), form_token, has_session, role })
}

/// A proxy in front adds credentials to each request. A signature would be one over an empty body.
fn role_by_proxy(console: &Console, headers: &HeaderMap) -> Option<Role> {
    console.parts.admin_auth.as_ref()?(headers, &[]).ok()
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
