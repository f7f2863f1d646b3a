//! The page with all Relays that the operator watches, as their statuses describe them. It only reads.
//!
//! Invariant: it answers connections that come from the operator's own pod. Those are port-forwards, so Kubernetes decides who may open
//! it, and the Service of the metrics doesn't lead there.

use std::{cmp::Reverse, net::SocketAddr};

use axum::{
    Router,
    extract::{ConnectInfo, Request, State},
    http::StatusCode,
    middleware::{self, Next},
    response::{Html, IntoResponse, Redirect, Response},
    routing::get,
};
use maud::{Markup, html};
use queuebox_api::{Kind, condition::ConditionType as Type, spec::status::RelayStatus};
use queuebox_pages::{HOME, Tone, badge, brand, document, files, is_asked_locally, number, prose, protect};

use super::{cache::Watched, serve::Parts};
use crate::plan::{
    conditions::{State as Is, find_in_state},
    object_view::{ObjectView, from_json},
    reason,
};

/// The routes.
pub fn router() -> Router<Parts> {
    Router::new()
        .route("/", get(|| async { Redirect::temporary(HOME) }))
        .route(HOME, get(show))
        .merge(files())
        .layer(middleware::from_fn(guard))
        .layer(middleware::map_response(protect))
}

async fn guard(request: Request, next: Next) -> Response {
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    // Not every loopback address: Istio's sidecar passes requests of other pods on from 127.0.0.6.
    let own: [std::net::IpAddr; 2] = [std::net::Ipv4Addr::LOCALHOST.into(), std::net::Ipv6Addr::LOCALHOST.into()];
    let is_from_here = peer.is_some_and(|ConnectInfo(peer)| own.contains(&peer.ip().to_canonical()));
    if is_from_here && is_asked_locally(request.headers()) {
        return next.run(request).await;
    }
    let content = html! {
        main.problem {
            h1 { "Not allowed" }
            p { "This page answers port-forwards only. " code { "kubectl queuebox console" } " opens one." }
        }
    };
    (StatusCode::FORBIDDEN, document("Not allowed", None, &content)).into_response()
}

/// How a Relay is, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Good,
    Paused,
    Pending,
    DeadLetters,
    Bad,
}

/// With the word of the status that says it.
fn health(status: &RelayStatus) -> (Health, &str) {
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let is = |kind, state| find_in_state(conditions, kind, state).map(|it| it.reason.as_str());
    if is(Type::Paused, Is::True).is_some() {
        return (Health::Paused, "Paused");
    }
    let outage = is(Type::Ready, Is::False)
        .filter(|reason| matches!(*reason, reason::NO_READY_WORKERS | reason::DATABASE_UNAVAILABLE));
    let not_delivering = is(Type::Delivering, Is::False).filter(|reason| *reason != reason::STANDING_BY);
    if let Some(reason) = is(Type::Crashing, Is::True).or(outage).or(is(Type::Stalled, Is::True)).or(not_delivering) {
        return (Health::Bad, reason);
    }
    let silence = is(Type::Delivering, Is::Unknown).filter(|reason| *reason == reason::NOT_REPORTING);
    // What needs time is no fault yet, such as the first start of a worker.
    if let Some(reason) =
        is(Type::Reconciling, Is::True).filter(|_| silence.is_none() || is(Type::Ready, Is::True).is_none())
    {
        return (Health::Pending, reason);
    }
    if let Some(reason) = is(Type::Ready, Is::False).or(silence) {
        return (Health::Bad, reason);
    }
    if let Some(reason) = is(Type::Delivering, Is::False) {
        return (Health::Paused, reason);
    }
    match (is(Type::Ready, Is::True), is(Type::DeadLettering, Is::True)) {
        (Some(_), Some(_)) => (Health::DeadLetters, "Dead letters"),
        (Some(reason), None) => (Health::Good, reason),
        (None, _) => (Health::Pending, "Pending"),
    }
}

async fn show(State(parts): State<Parts>) -> Html<String> {
    let mut relays: Vec<(RelayStatus, ObjectView)> =
        parts.cache.all(Watched::User(Kind::Relay)).into_iter().map(|it| (from_json(it.status()), it)).collect();
    relays.sort_by_cached_key(|(status, it)| {
        (Reverse(health(status).0), it.namespace().to_owned(), it.name().to_owned())
    });
    let menu =
        html! { header.top { (brand()) nav aria-label="Pages" { a href=(HOME) aria-current="page" { "Relays" } } } };
    let content = html! {
        main data-live {
            (verdict(&relays))
            @if relays.is_empty() {
                div.empty {
                    p { "There is no Relay yet." }
                    p.muted { "The operator runs one as soon as you apply its manifest." }
                }
            } @else {
                table.lines {
                    thead { tr {
                        th scope="col" { "Relay" } th scope="col" { "State" } th.number scope="col" { "Workers" }
                        th.number scope="col" { "Waiting" } th.number scope="col" { "Oldest due for" } th.number scope="col" { "Dead letters" }
                    } }
                    tbody { @for (status, relay) in &relays { (line(relay, status)) } }
                }
            }
        }
        footer { span { "QueueBox operator " (env!("CARGO_PKG_VERSION")) } }
    };
    document("Relays", Some(menu), &content)
}

fn verdict(relays: &[(RelayStatus, ObjectView)]) -> Markup {
    let count = |wanted| relays.iter().filter(|(status, _)| health(status).0 == wanted).count();
    let (bad, dead, all) = (count(Health::Bad), count(Health::DeadLetters), relays.len());
    let relays = |count| if count == 1 { "1 Relay".to_owned() } else { format!("{count} Relays") };
    let (tone, title) = match (bad, dead) {
        _ if all == 0 => return html! { h1 { "Relays" } },
        (0, 0) => ("good", "No Relay needs you".to_owned()),
        (0, dead) => ("warning", format!("{} with dead letters", relays(dead))),
        (bad, _) => ("bad", format!("{} with a problem", relays(bad))),
    };
    html! {
        section.verdict.(tone) aria-live="polite" {
            h1 { span.dot aria-hidden="true" {} (title) }
            p.muted { (relays(all)) " in the namespaces that this operator watches" }
        }
    }
}

fn line(relay: &ObjectView, status: &RelayStatus) -> Markup {
    let (health, word) = health(status);
    let tone = match health {
        Health::Good => Tone::Good,
        Health::Paused => Tone::Quiet,
        Health::Pending => Tone::Busy,
        Health::DeadLetters => Tone::Warning,
        Health::Bad => Tone::Bad,
    };
    let figure = |field: &Option<i64>| match field {
        Some(figure @ 0..) => number(figure.unsigned_abs()),
        _ => "–".to_owned(),
    };
    let text = |field: &Option<String>| field.clone().filter(|text| !text.is_empty());
    let summary = text(&status.summary).filter(|_| !matches!(health, Health::Good | Health::Paused));
    let has_console = relay.controls().is_admin_enabled() || status.admin_enabled == Some(true);
    html! {
        tr {
            th scope="row" { (relay.name()) span.kind { (relay.namespace()) } }
            td { (badge(tone, word)) }
            td.number data-label="Workers" { (text(&status.workers).as_deref().unwrap_or("–")) }
            td.number data-label="Waiting" { (figure(&status.pending)) }
            td.number data-label="Oldest due for" { (text(&status.oldest).as_deref().unwrap_or("–")) }
            td.number data-label="Dead letters" { (figure(&status.dead)) }
        }
        @if let Some(summary) = summary { tr.reason { td colspan="6" { (prose(&summary)) } } }
        tr.reason { td colspan="6" {
            @if has_console { code data-copy { "kubectl queuebox console " (relay.name()) " -n " (relay.namespace()) } }
            @else { "Its console is off. Turn it on with " code { "spec.admin" } "." }
        } }
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use prometheus::IntCounter;
    use serde_json::json;
    use tower::ServiceExt as _;

    use super::*;
    use crate::apply::{cache::Cache, metrics::Metrics, poll::Samples};

    fn relay(conditions: &[(&str, &str, &str)]) -> RelayStatus {
        let since = "2027-01-15T08:00:00Z";
        let conditions = conditions.iter().map(
            |(kind, status, reason)| json!({"type": kind, "status": status, "reason": reason, "lastTransitionTime": since}),
        );
        from_json(&json!({"conditions": conditions.collect::<Vec<_>>()}))
    }

    #[test]
    fn health_is_that_of_the_conditions() {
        let (ready, going) = (("Ready", "True", "Ready"), ("Reconciling", "True", "RollingOut"));
        for (conditions, expected) in [
            (vec![], (Health::Pending, "Pending")),
            (vec![ready], (Health::Good, "Ready")),
            (vec![ready, ("Paused", "True", "PausedBySpec")], (Health::Paused, "Paused")),
            (vec![ready, ("DeadLettering", "True", "DeadRows")], (Health::DeadLetters, "Dead letters")),
            (vec![ready, ("Delivering", "False", "DatabaseUnavailable")], (Health::Bad, "DatabaseUnavailable")),
            (vec![("Ready", "False", "Rollout"), ("Reconciling", "True", "Rollout")], (Health::Pending, "Rollout")),
            (vec![("Ready", "False", "InvalidSpec")], (Health::Bad, "InvalidSpec")),
            (vec![("Ready", "False", "NoReadyWorkers"), going], (Health::Bad, "NoReadyWorkers")),
            (vec![("Ready", "False", "DatabaseUnavailable"), going], (Health::Bad, "DatabaseUnavailable")),
            (vec![ready, going, ("Delivering", "False", "DestinationFailing")], (Health::Bad, "DestinationFailing")),
            (vec![ready, ("Crashing", "True", "OOMKilled")], (Health::Bad, "OOMKilled")),
            (vec![ready, ("Delivering", "Unknown", "NotReporting")], (Health::Bad, "NotReporting")),
            (vec![ready, ("Delivering", "False", "StandingBy")], (Health::Paused, "StandingBy")),
            (vec![ready, ("UpgradePending", "True", "WaitingForTurn")], (Health::Good, "Ready")),
        ] {
            assert_eq!(health(&relay(&conditions)), expected, "{conditions:?}");
        }
    }

    #[tokio::test]
    async fn only_port_forwards_are_answered() {
        let cache = Cache::default();
        let samples = Samples::new(cache.clone(), IntCounter::new("a", "a").unwrap()).unwrap();
        let parts = Parts {
            cache,
            samples,
            metrics: Metrics::new("0").unwrap(),
            has_console: true,
            settings: Default::default(),
        };
        let status = async |peer: &str, host: &str| {
            let mut request = Request::get(HOME).header("host", host).body(Body::empty()).unwrap();
            request.extensions_mut().insert(ConnectInfo(peer.parse::<SocketAddr>().unwrap()));
            let answer = crate::apply::serve::router(parts.clone()).oneshot(request).await.unwrap();
            assert!(answer.headers().contains_key("content-security-policy"));
            answer.status()
        };
        assert_eq!(status("127.0.0.1:4711", "127.0.0.1:8080").await, StatusCode::OK);
        assert_eq!(status("[::1]:4711", "localhost:8080").await, StatusCode::OK);
        assert_eq!(status("[::ffff:127.0.0.1]:4711", "localhost:8080").await, StatusCode::OK);
        assert_eq!(status("127.0.0.6:4711", "10.0.0.8:8080").await, StatusCode::FORBIDDEN);
        assert_eq!(status("10.0.0.7:4711", "10.0.0.8:8080").await, StatusCode::FORBIDDEN);
        assert_eq!(status("127.0.0.1:4711", "evil.example").await, StatusCode::FORBIDDEN);
    }
}
