//! The admin API (contract 12.3): authentication, and the translation between HTTP and [`crate::replay`].
//!
//! Invariants: nothing under `/admin` is read before the credentials are checked, over the body as received. Unknown
//! parameters and fields are refused, so that a misspelt `dryRun` never moves a row.

mod dead_letters;
mod operations;

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use axum::{
    Extension, Json, Router,
    body::{Body, Bytes},
    extract::{ConnectInfo, DefaultBodyLimit, FromRequest, Path, Query, Request as HttpRequest, State},
    http::{HeaderMap, Method, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{MethodRouter, get, post},
};
use queuebox_api::checked::Relay;
use queuebox_core::{
    Uuid,
    ports::{MessageHistory, Pauses, Scope},
};
use queuebox_engine::{inbox::intake::WebhookReplay, tail::Tail, worker::WorkerState};
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use crate::{
    Readiness,
    answer::{Answer, Failure},
    audience::Audience,
    budget::{Budget, in_turn},
    credentials::{AdminAuth, Credentials, revocation},
    pause::{Pausing, set_paused},
    replay::{self, Caller, Request, Verb},
    tail,
    transform_test::TransformTest,
};

/// What a caller may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Everything, with the credentials of `admin.auth`.
    Admin,
    /// Only look, with the token of `admin.readOnly`.
    ReadOnly,
}

/// The refusal of a change by a caller who may only look.
pub(crate) const READ_ONLY: &str = "This token is read-only. Changes need the credentials of Relay.spec.admin.auth.";

/// Time limit for receiving a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// What the handlers share.
pub(crate) struct Admin {
    pub relay: Arc<Relay>,
    pub audience: Audience,
    /// The rows as the audience may read them.
    pub history: Arc<dyn MessageHistory>,
    /// The rows with their whole errors, for a change that writes an error back.
    pub stored: Arc<dyn MessageHistory>,
    pub webhooks: Arc<WebhookReplay>,
    pub pauses: Arc<dyn Pauses>,
    pub state: Arc<dyn Fn() -> WorkerState + Send + Sync>,
    pub auth: Option<AdminAuth>,
    pub tail: Tail,
    pub readiness: watch::Receiver<Readiness>,
    pub max_payload_bytes: usize,
    pub transform_test: TransformTest,
}

/// The routes below `/admin`.
pub(crate) fn router(admin: Arc<Admin>, status: MethodRouter<Arc<Admin>>, budget: Budget) -> Router {
    let turns = middleware::from_fn_with_state(budget, in_turn);
    let limit = DefaultBodyLimit::max(admin.max_payload_bytes);
    let mut router = Router::new()
        .route(
            "/replay",
            post(|shared, caller, body| act(shared, caller, body, Scope::Outbox, Verb::Replay))
                .route_layer(turns.clone()),
        )
        .route("/destinations/{name}/pause", post(|shared, caller, name, body| pause(shared, caller, name, body, true)))
        .route(
            "/destinations/{name}/resume",
            post(|shared, caller, name, body| pause(shared, caller, name, body, false)),
        )
        .route("/outbox/{id}/cancel", post(dead_letters::cancel))
        .route("/wait", post(operations::wait))
        .route("/erase", post(operations::erase).route_layer(turns.clone()))
        .route("/fairness", get(fairness))
        .route("/status", status)
        .route("/tail", get(follow))
        .route("/transform/test", post(test_transform));
    for (name, table) in [("outbox", Scope::Outbox), ("inbox", Scope::Inbox)] {
        router = router
            .route(&format!("/{name}"), get(move |shared, uri| list(shared, uri, table)).route_layer(turns.clone()))
            .route(&format!("/{name}/{{id}}"), get(move |shared, uri, id| show(shared, uri, id, table)))
            .route(
                &format!("/{name}/groups"),
                get(move |shared, uri| dead_letters::groups(shared, uri, table)).route_layer(turns.clone()),
            )
            .route(
                &format!("/{name}/export"),
                get(move |shared, caller, uri| dead_letters::export(shared, caller, uri, table))
                    .route_layer(turns.clone()),
            )
            .route(
                &format!("/{name}/{{id}}/correct"),
                post(move |shared, caller, id, body| dead_letters::correct(shared, caller, id, body, table)),
            )
            .route(
                &format!("/{name}/{{id}}/try-now"),
                post(move |shared, caller, id, body| {
                    dead_letters::decide(shared, caller, id, body, table, replay::Decision::TryNow)
                }),
            )
            .route(
                &format!("/{name}/{{id}}/give-up"),
                post(move |shared, caller, id, body| {
                    dead_letters::decide(shared, caller, id, body, table, replay::Decision::GiveUp)
                }),
            )
            .route(
                &format!("/{name}/requeue"),
                post(move |shared, caller, body| act(shared, caller, body, table, Verb::Replay))
                    .route_layer(turns.clone()),
            )
            .route(
                &format!("/{name}/cancel"),
                post(move |shared, caller, body| act(shared, caller, body, table, Verb::Cancel))
                    .route_layer(turns.clone()),
            )
            .route(
                &format!("/{name}/discard"),
                post(move |shared, caller, body| act(shared, caller, body, table, Verb::Discard))
                    .route_layer(turns.clone()),
            );
    }
    router
        .fallback(|| async { Failure::not_found() })
        .method_not_allowed_fallback(|| async { Failure::new(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed") })
        .layer(middleware::from_fn_with_state(admin.clone(), guard))
        .layer(limit)
        .with_state(admin)
}

/// Size, credentials and parameters, in this order, for every path.
async fn guard(State(admin): State<Arc<Admin>>, request: HttpRequest, next: Next) -> Response {
    // Nested routes see their path without `/admin`.
    let is_test = request.uri().path().ends_with("/transform/test");
    match let_in(&admin, request).await {
        Ok(request) => next.run(request).await,
        Err(failure) if is_test => failure.of_test(),
        Err(failure) => failure.into_response(),
    }
}

async fn let_in(admin: &Admin, request: HttpRequest) -> Result<HttpRequest, Failure> {
    let (mut head, body) = request.into_parts();
    let mut unread = HttpRequest::new(body);
    // The limit of the layer travels in the extensions.
    unread.extensions_mut().clone_from(&head.extensions);
    let body = match tokio::time::timeout(BODY_TIMEOUT, Bytes::from_request(unread, &())).await {
        Ok(Ok(body)) => body,
        Ok(Err(rejection)) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            let error = format!("Request body exceeds {} bytes", admin.max_payload_bytes);
            return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, error));
        }
        Ok(Err(_)) => return Err(Failure::invalid("the body is incomplete")),
        Err(_) => return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "Request body was not received in time")),
    };
    let peer = head.extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0);
    if admin.auth.is_none() {
        let error = if head.method == Method::POST && is_from_another_site(&head.headers) {
            Some("Requests from other websites are refused, because the admin API has no auth")
        } else if is_rebound(&head.headers, peer) {
            Some("Without admin.auth, use localhost or an IP address to reach the admin API on this machine")
        } else {
            None
        };
        if let Some(error) = error {
            return Err(Failure::new(StatusCode::FORBIDDEN, error));
        }
    }
    let target = format!("/admin{}", head.uri.path_and_query().map_or("", |it| it.as_str()));
    let credentials = Arc::new(Credentials::of(&head.method, &target, &head.headers, &body));
    if let Some(auth) = &admin.auth {
        let role = auth(&credentials).map_err(|refusal| Failure::new(StatusCode::UNAUTHORIZED, refusal))?;
        let only_reads = head.method.is_safe() || head.uri.path() == "/wait";
        if role == Role::ReadOnly && !only_reads {
            return Err(Failure::new(StatusCode::FORBIDDEN, READ_ONLY));
        }
    }
    if head.method == Method::POST && head.uri.query().is_some_and(|query| !query.is_empty()) {
        return Err(Failure::invalid("a POST accepts no parameters; use fields of the body instead"));
    }
    let from = peer.map(|peer| format!(" from {peer}"));
    head.extensions.insert(credentials);
    head.extensions.insert(Caller(format!("admin API{}", from.unwrap_or_default())));
    Ok(HttpRequest::from_parts(head, Body::from(body)))
}

/// Browsers name the website of the page with each POST. Without `auth`, any page could otherwise discard messages of a
/// worker on the same machine.
fn is_from_another_site(headers: &HeaderMap) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else { return false };
    let site = origin.to_str().ok().and_then(|origin| Some(origin.split_once("://")?.1));
    site.is_none() || site != headers.get(header::HOST).and_then(|host| host.to_str().ok())
}

/// Another site may give its own name the address of this machine. A browser here then takes the worker for a part of that site.
fn is_rebound(headers: &HeaderMap, peer: Option<SocketAddr>) -> bool {
    let is_from_here = peer.is_some_and(|peer| {
        [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()].contains(&peer.ip().to_canonical())
    });
    is_from_here && headers.contains_key(header::HOST) && !queuebox_pages::is_named_by_address(headers)
}

type Shared = State<Arc<Admin>>;

async fn act(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    body: Bytes,
    table: Scope,
    verb: Verb,
) -> Answer {
    let request = Request::parse(table, verb, &fields(&body)?)?;
    let (history, routes) = (admin.history.as_ref(), admin.relay.routes.as_slice());
    let outcome = match verb {
        Verb::Discard => replay::discard(history, routes, table, &request, &caller, &|_| {}).await,
        Verb::Cancel => replay::cancel_matching(history, routes, table, &request, &caller, &|_| {}).await,
        _ => replay::replay(history, routes, &admin.webhooks, table, &request, &caller, &|_| {}).await,
    };
    Ok(Json(outcome?.to_json()))
}

async fn pause(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    Path(destination): Path<String>,
    body: Bytes,
    is_paused: bool,
) -> Result<Json<Pausing>, Failure> {
    if let Some((name, _)) = fields(&body)?.iter().next() {
        return Err(Failure::invalid(format!("unknown field {name:?}; this request takes none")));
    }
    Ok(Json(set_paused(admin.pauses.as_ref(), &admin.relay, &destination, is_paused, &caller).await?))
}

/// The members of the body; nothing at all is an object without members.
fn fields(body: &[u8]) -> Result<Map<String, Value>, Failure> {
    if body.trim_ascii().is_empty() {
        return Ok(Map::new());
    }
    match serde_json::from_slice(body) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(_) => Err(Failure::invalid("the body must be a JSON object")),
        Err(error) => Err(Failure::invalid(format!("the body is not valid JSON: {error}"))),
    }
}

async fn list(State(admin): Shared, uri: Uri, table: Scope) -> Result<Json<replay::Page>, Failure> {
    let request = Request::parse(table, Verb::List, &parameters(&uri)?)?;
    let page = replay::list(admin.history.as_ref(), &admin.relay.routes, table, &request).await?;
    Ok(Json(page.with_max_attempts(&admin.relay)))
}

async fn show(
    State(admin): Shared,
    uri: Uri,
    Path(id): Path<String>,
    table: Scope,
) -> Result<Json<replay::Entry>, Failure> {
    refuse_parameters(&uri)?;
    let id = Uuid::parse_str(&id).map_err(|_| Failure::invalid(format!("invalid UUID {id:?}")))?;
    let entry = if admin.audience.sees_payloads() {
        replay::show(admin.history.as_ref(), table, id).await?
    } else {
        replay::outline(admin.history.as_ref(), table, id).await?
    };
    let entry = entry.map(|entry| entry.with_max_attempts(&admin.relay));
    entry.map(Json).ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, format!("There is no message {id}")))
}

async fn fairness(State(admin): Shared, uri: Uri) -> Answer {
    refuse_parameters(&uri)?;
    Ok(Json(json!({ "groups": crate::flow::groups(&(admin.state)(), admin.audience) })))
}

fn refuse_parameters(uri: &Uri) -> Result<(), Failure> {
    match parameters(uri)?.keys().next() {
        Some(name) => Err(Failure::invalid(format!("{name}: unknown parameter; this request accepts none"))),
        None => Ok(()),
    }
}

/// Converts parameters into the fields of a body. Lists repeat their parameter. `state`, `ids` and `sources`, whose
/// values never contain commas, may also be separated by commas.
fn parameters(uri: &Uri) -> Result<Map<String, Value>, Failure> {
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri).map_err(Failure::invalid)?;
    fields_of(pairs)
}

/// The fields of a request, from the pairs of a query or a form.
pub(crate) fn fields_of(pairs: impl IntoIterator<Item = (String, String)>) -> Result<Map<String, Value>, Failure> {
    let mut fields = Map::new();
    for (name, value) in pairs {
        let values = match name.as_str() {
            "state" | "ids" | "sources" => value.split(',').map(Value::from).collect(),
            "topics" => vec![Value::from(value)],
            _ => {
                let value = match name.as_str() {
                    "limit" => number(&value),
                    "includeRejected" | "all" | "delete" | "allowIncomplete" => {
                        value.parse::<bool>().map_or_else(|_| Value::from(value), Value::from)
                    }
                    _ => Value::from(value),
                };
                if fields.insert(name.clone(), value).is_some() {
                    return Err(Failure::invalid(format!("{name}: duplicate parameter")));
                }
                continue;
            }
        };
        match fields.entry(name).or_insert_with(|| json!([])) {
            Value::Array(all) => all.extend(values),
            other => *other = Value::Array(values),
        }
    }
    Ok(fields)
}

fn number(text: &str) -> Value {
    text.parse::<u64>().map_or_else(|_| Value::from(text), Value::from)
}

async fn follow(
    State(admin): Shared,
    Extension(credentials): Extension<Arc<Credentials>>,
    uri: Uri,
) -> Result<Response, Failure> {
    let auth = admin.auth.clone();
    let revoked = revocation(move || std::future::ready(auth.as_ref().is_none_or(|auth| auth(&credentials).is_ok())));
    tail::follow(&admin.tail, &admin.readiness, &uri, admin.audience, revoked)
}

async fn test_transform(State(admin): Shared, body: Bytes) -> Response {
    match admin.transform_test.run(&body).await {
        Ok(answer) => Json(answer).into_response(),
        Err(failure) => failure.of_test(),
    }
}
