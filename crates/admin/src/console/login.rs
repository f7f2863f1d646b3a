//! The login page: a secret of `admin.auth` opens a session.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Form,
    extract::{Request, State},
    http::{HeaderMap, HeaderName, Method, StatusCode},
    response::{Html, IntoResponse, Redirect, Response},
};
use maud::html;
use serde::Deserialize;

use super::{
    Console,
    access::{ConsoleAccess, Visitor, is_same_origin, open_session, with_session},
    page::{HOME, Problem, document},
};

/// How long an attacker who guesses waits for each response.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// What somebody sees who is not let in.
pub(super) fn ask(console: &Console, request: &Request) -> Response {
    let site = request.headers().get(HeaderName::from_static("sec-fetch-site"));
    if request.method() == Method::GET && site.is_some_and(|site| site == "cross-site") {
        // The session is not sent with a link from another site. The page itself may ask again.
        return Html("<!doctype html><meta http-equiv=\"refresh\" content=\"0\"><title>QueueBox</title>")
            .into_response();
    }
    let back = request.uri().path_and_query().map_or(HOME, |path| path.as_str());
    let page = match *request.method() {
        Method::GET => form(console, back, None),
        _ => form(console, HOME, Some("Your login has ended, so nothing was changed. Log in, and do it again.")),
    };
    (StatusCode::UNAUTHORIZED, page).into_response()
}

fn form(console: &Console, back: &str, error: Option<&str>) -> Html<String> {
    let has_secrets = matches!(&console.access, ConsoleAccess::Login(secrets) if !secrets().is_empty());
    document(
        "Log in",
        None,
        &html! {
            main.login {
                h1 { "QueueBox" }
                p.muted { "Relay " (console.parts.relay.name) }
                @if has_secrets {
                    form method="post" action="/console/login" {
                        input type="hidden" name="back" value=(back);
                        label for="secret" { "Token" }
                        input #secret type="password" name="secret" autocomplete="current-password" required autofocus
                            aria-describedby="secret-help";
                        p #secret-help .muted { "The secret that " code { "Relay.spec.admin.auth" } " or " code { "readOnly" } " names." }
                        @if let Some(error) = error { p.error role="alert" { (error) } }
                        button.primary type="submit" { "Log in" }
                    }
                } @else {
                    p { "There is no token to log in with: " code { "Relay.spec.admin.auth" } " checks signatures, or its secret has no value." }
                    p { "Use " code { "bearer" } " or " code { "apiKey" } " there, or a proxy that adds the credentials." }
                }
            }
        },
    )
}

#[derive(Deserialize)]
pub(super) struct Login {
    secret: String,
    back: String,
}

/// `POST /console/login`. It changes nothing but the caller's own session.
pub(super) async fn log_in(
    State(console): State<Arc<Console>>,
    headers: HeaderMap,
    Form(login): Form<Login>,
) -> Response {
    if !is_same_origin(&headers) {
        return Problem::forbidden("This request came from another web site.").into_response();
    }
    let ConsoleAccess::Login(secrets) = &console.access else { return Redirect::to(HOME).into_response() };
    // A path of this console, or somebody else's link would lead away from it.
    let back = if login.back == HOME || login.back.starts_with("/console/") || login.back.starts_with("/console?") {
        &login.back
    } else {
        HOME
    };
    match open_session(login.secret.trim(), &secrets()) {
        Some(session) => with_session(Redirect::to(back).into_response(), &headers, Some(&session)),
        None => {
            tracing::warn!("a login to the console was refused");
            tokio::time::sleep(REFUSAL_PAUSE).await;
            (StatusCode::UNAUTHORIZED, form(&console, back, Some("This token is not accepted."))).into_response()
        }
    }
}

/// `POST /console/logout`.
pub(super) async fn log_out(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> Response {
    let ended = match visitor.session {
        Some(session) => console.parts.log_outs.end(session).await,
        None => Ok(()),
    };
    let response = match ended {
        Ok(()) => Redirect::to(HOME).into_response(),
        Err(fault) => Problem::unavailable(format!(
            "This browser is logged out, but other workers would still accept a copy of its cookie: {fault}. To end all \
             logins, change the token."
        ))
        .into_response(),
    };
    with_session(response, &headers, None)
}
