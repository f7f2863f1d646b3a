mod confirmations;
mod dead_letters;
mod exports;
mod lists;
mod read_only;

use std::sync::{Arc, atomic::Ordering};

use axum::{
    body::{Body, to_bytes},
    http::{HeaderMap, Request, StatusCode, header},
    response::Response,
};
use queuebox_core::{Fault, FaultCode, attempts::FailedAttempt, message::State, ports::Scope};
use tower::ServiceExt as _;

use super::ConsoleAccess;
use crate::{
    Role,
    memory::{id, inbox_row, outbox_row},
    tests::World,
};

const SECRET: &str = "canary-7731-console";

fn open() -> World {
    let mut world = World::new();
    world.parts.console = ConsoleAccess::Open;
    world
}

/// Bearer tokens, as `admin.auth` checks them.
fn closed() -> World {
    let mut world = World::new();
    world.parts.console = ConsoleAccess::Login(Arc::new(|| vec![(SECRET.to_owned(), Role::Admin)]));
    world.parts.admin_auth = Some(Arc::new(|crate::Credentials { headers, .. }| {
        let is_known = headers.get(header::AUTHORIZATION).is_some_and(|value| value == &format!("Bearer {SECRET}"));
        is_known.then_some(Role::Admin).ok_or_else(|| "wrong".to_owned())
    }));
    world
}

async fn send(world: &World, request: axum::http::request::Builder, body: &str) -> (StatusCode, HeaderMap, String) {
    let request = request.body(Body::from(body.to_owned())).unwrap();
    let response: Response = world.router().oneshot(request).await.unwrap();
    let (status, headers) = (response.status(), response.headers().clone());
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, headers, String::from_utf8(body.to_vec()).unwrap())
}

async fn get(world: &World, path: &str) -> (StatusCode, HeaderMap, String) {
    send(world, Request::get(path).header("host", "127.0.0.1:9090"), "").await
}

/// A form that a page of this origin sends.
fn form(path: &str) -> axum::http::request::Builder {
    Request::post(path)
        .header("host", "127.0.0.1:9090")
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded")
}

fn cookie(headers: &HeaderMap, name: &str) -> String {
    let all = headers.get_all(header::SET_COOKIE).iter().map(|value| value.to_str().unwrap());
    let found = all.map(|line| line.split(';').next().unwrap()).find(|pair| pair.starts_with(name));
    found.unwrap_or_else(|| panic!("no cookie {name} in {headers:?}")).to_owned()
}

/// The hidden fields of the first form on a page that is bound to a preview, with the token of the cookie that [`submit`] sends.
fn confirmation(page: &str) -> String {
    let form = page.split("<form").find(|form| form.contains("name=\"confirm\"")).unwrap_or_else(|| panic!("{page}"));
    let inputs = form.split_once("</form>").unwrap().0.split("<input type=\"hidden\" name=\"").skip(1);
    let fields = inputs.map(|input| input.split_once("\" value=\"").unwrap()).map(|(name, rest)| {
        let value = if name == "token" { id(9).to_string() } else { rest.split_once('"').unwrap().0.to_owned() };
        (name.to_owned(), value)
    });
    super::query(&fields.collect())
}

/// Sends a form, and returns the page that a browser would then show.
async fn submit(world: &World, path: &str, body: &str) -> (StatusCode, HeaderMap, String) {
    let response = send(world, form(path).header("cookie", format!("queuebox-form={}", id(9))), body).await;
    match response.1.get(header::LOCATION) {
        Some(next) => get(world, next.to_str().unwrap()).await,
        None => response,
    }
}

#[tokio::test]
async fn there_is_no_console_unless_it_is_turned_on() {
    let world = World::new();
    for path in ["/", "/console", "/console/console.css", "/console/login"] {
        assert_eq!(get(&world, path).await.0, StatusCode::NOT_FOUND, "{path}");
    }
    assert!(get(&world, "/").await.2.contains("Relay.spec.admin.auth.bearer.tokenFrom"));
}

#[tokio::test]
async fn every_answer_forbids_foreign_content() {
    let (open, closed) = (open(), closed());
    for (world, path) in [
        (&open, "/console"),
        (&open, "/console/messages"),
        (&open, "/console/dead-letters"),
        (&open, "/console/live"),
        (&open, "/console/nowhere"),
        (&open, "/console/console.js"),
        (&closed, "/console"),
    ] {
        let (status, headers, body) = get(world, path).await;
        assert_ne!(status, StatusCode::INTERNAL_SERVER_ERROR);
        let policy = headers[header::CONTENT_SECURITY_POLICY].to_str().unwrap();
        assert!(policy.contains("default-src 'none'") && policy.contains("frame-ancestors 'none'"), "{path}: {policy}");
        assert!(!policy.contains("unsafe") && !policy.contains("http"), "{path}: {policy}");
        assert_eq!(headers[header::X_CONTENT_TYPE_OPTIONS], "nosniff");
        // The policy would stop these: a page must not need them.
        assert!(!body.contains(" style=") && !body.contains("<style") && !body.contains(" onclick"), "{path}");
    }
}

#[tokio::test]
async fn texts_of_messages_are_never_markup() {
    let hostile = "<script>alert(1)</script>\"'><img src=x onerror=alert(2)>";
    let world = open();
    let mut row = outbox_row(1, State::Dead, hostile);
    (row.key, row.last_error) = (Some(hostile.to_owned()), Some(format!("attempts: {hostile}")));
    world.add([row]);
    let mut received = inbox_row(2, State::Dead, hostile, "bad_key");
    received.idempotency_key = Some(hostile.to_owned());
    world.memory.add(Scope::Inbox, received);
    {
        let mut rows = world.memory.rows.lock().unwrap();
        rows[0].1.payload = serde_json::json!({ hostile: hostile }).to_string();
        rows[0].1.failed_attempts =
            Some(FailedAttempt::new(0, 1, &Fault::transient(FaultCode::Http(500), hostile)).line());
        rows[0].1.headers = serde_json::json!({ hostile: hostile }).to_string();
    }
    let search = "/console/messages?q=%3Cscript%3Ealert(1)%3C%2Fscript%3E";
    for path in [
        "/console/messages",
        search,
        "/console/dead-letters",
        "/console/messages?key=%22%3E%3Cscript%3E&destination=%3Cscript%3E",
        &format!("/console/ticked?verb=replay&outbox={}", id(1)),
        "/console/dead-letters/replay?createdBefore=2027-01-01T00:00",
        "/console/live?topic=%3Cscript%3E",
        &format!("/console/messages/outbox/{}", id(1)),
        &format!("/console/messages/outbox/{}/correct", id(1)),
        &format!("/console/messages/inbox/{}", id(2)),
    ] {
        let (_, _, body) = get(&world, path).await;
        assert!(!body.contains("<script>") && !body.contains("<img"), "{path}: {body}");
        assert!(body.contains("&lt;script&gt;"), "{path} shows it as text: {body}");
    }
}

#[tokio::test]
async fn a_change_needs_a_form_of_this_origin() {
    let world = open();
    world.add([outbox_row(1, State::Dead, "a")]);
    let (_, headers, page) = get(&world, &format!("/console/messages/outbox/{}", id(1))).await;
    let own = cookie(&headers, "queuebox-form");
    let token = own.split_once('=').unwrap().1.to_owned();
    assert!(page.contains(&token), "the form has it");
    let path = "/console/dead-letters/replay";
    let body = confirmation(&page).replace(&super::encoded(&id(9).to_string()), &token);

    let without_cookie = form(path);
    let without_token = form(path).header("cookie", &own);
    let from_elsewhere = Request::post(path)
        .header("host", "127.0.0.1:9090")
        .header("origin", "http://127.0.0.1:3000")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("cookie", &own);
    let from_nowhere = Request::post(path)
        .header("host", "127.0.0.1:9090")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("cookie", &own);
    for (request, body) in [
        (without_cookie, body.as_str()),
        (without_token, &format!("ids={}", id(1))),
        (from_elsewhere, &body),
        (from_nowhere, &body),
    ] {
        assert_eq!(send(&world, request, body).await.0, StatusCode::FORBIDDEN);
    }
    assert_eq!(world.memory.states(), [State::Dead]);

    let (status, headers, _) = send(&world, form(path).header("cookie", &own), &body).await;
    assert_eq!(status, StatusCode::SEE_OTHER);
    assert_eq!(headers[header::LOCATION], format!("/console/messages/outbox/{}", id(1)));
    assert_eq!(world.memory.states(), [State::Pending]);
}

#[tokio::test]
async fn without_auth_only_addresses_name_this_machine() {
    let world = open();
    for (host, expected) in [
        ("localhost:9090", StatusCode::OK),
        ("[::1]:9090", StatusCode::OK),
        ("10.0.0.7", StatusCode::OK),
        ("rebound.example:9090", StatusCode::FORBIDDEN),
    ] {
        assert_eq!(send(&world, Request::get("/console").header("host", host), "").await.0, expected, "{host}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_opens_a_session_without_the_secret() {
    let world = closed();
    world.add([outbox_row(1, State::Dead, "hidden.topic")]);
    for path in
        ["/console", "/console/messages", "/console/live/events", &format!("/console/messages/outbox/{}", id(1))]
    {
        let (status, _, body) = get(&world, path).await;
        assert_eq!(status, StatusCode::UNAUTHORIZED, "{path}");
        assert!(!body.contains("hidden.topic") && body.contains("Token"), "{path}: {body}");
    }
    let (status, headers, _) = send(&world, form("/console/login"), "secret=wrong&back=/console").await;
    assert_eq!(status, StatusCode::UNAUTHORIZED);
    assert!(headers.get(header::SET_COOKIE).is_none());

    let elsewhere = format!("secret={SECRET}&back=https://elsewhere.example/");
    let (status, headers, _) = send(&world, form("/console/login"), &elsewhere).await;
    assert_eq!((status, headers[header::LOCATION].to_str().unwrap()), (StatusCode::SEE_OTHER, "/console"));
    let line = headers[header::SET_COOKIE].to_str().unwrap();
    assert!(line.contains("HttpOnly") && line.contains("SameSite=Strict") && !line.contains(SECRET), "{line}");
    let session = cookie(&headers, "queuebox-session");
    let ask =
        |session: String| Request::get("/console/messages").header("host", "any.example").header("cookie", session);
    assert!(send(&world, ask(session.clone()), "").await.2.contains("hidden.topic"));

    // Nobody makes it last longer, and a new secret ends it.
    let (name, value) = session.split_once('=').unwrap();
    let (ends_at, seal) = value.split_once('.').unwrap();
    let later = format!("{name}={}.{seal}", ends_at.parse::<i64>().unwrap() + 1);
    assert_eq!(send(&world, ask(later), "").await.0, StatusCode::UNAUTHORIZED);
    let mut rotated = closed();
    rotated.parts.console = ConsoleAccess::Login(Arc::new(|| vec![("another".to_owned(), Role::Admin)]));
    assert_eq!(send(&rotated, ask(session), "").await.0, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn a_proxy_may_add_the_credentials() {
    let world = closed();
    let request = Request::get("/console").header("authorization", format!("Bearer {SECRET}"));
    assert_eq!(send(&world, request, "").await.0, StatusCode::OK);
}

#[tokio::test]
async fn payloads_can_be_hidden_everywhere() {
    let manifests = crate::tests::MANIFESTS.replace("insecure: true,", "insecure: true, showPayloads: false,");
    let mut world = World::with(&manifests, crate::tests::working);
    world.parts.console = ConsoleAccess::Open;
    world.add([outbox_row(1, State::Dead, "a")]);
    let path = format!("/console/messages/outbox/{}", id(1));
    assert!(!get(&world, &path).await.2.contains("1.10"));
    assert!(
        !get(&world, "/console/messages?q=1.10").await.2.contains("/console/messages/outbox/"),
        "a search would tell it"
    );
    let exports = ["/console/dead-letters", "/admin/outbox"].map(|at| format!("{at}/export?allowIncomplete=true"));
    for path in exports.into_iter().chain([format!("{path}/correct")]) {
        let (status, _, body) = get(&world, &path).await;
        assert!(status == StatusCode::OK && !body.contains("1.10"), "{path}: {body}");
    }
    let entry = world.get(&format!("/admin/outbox/{}", id(1))).await.1;
    assert!(entry["payload"].is_null() && entry["topic"] == "a", "{entry}");
}

#[tokio::test]
async fn a_database_that_fails_is_named() {
    let world = open();
    world.database.failing.set("connection refused".to_owned()).unwrap();
    let (status, _, body) = get(&world, "/console").await;
    assert_eq!(status, StatusCode::OK);
    assert!(
        body.contains("Database sqlite /tmp/queuebox.db unavailable") && body.contains("connection refused"),
        "{body}"
    );
    assert_eq!(world.memory.fails_at.load(Ordering::SeqCst), 0);
}
