use std::time::Duration;

use axum::http::StatusCode;
use queuebox_api::status::{CauseKind, SourceState, WorkerStatus};
use queuebox_core::{
    Fault, FaultCode, Uuid,
    ports::schema::{Hazard, HazardKind},
};
use queuebox_engine::{
    inbox::observer::{InboxEvent, InboxObserver},
    metrics::Metrics,
    worker::{OutboxStall, SourceStall, WorkerState},
};
use tokio::time::Instant;

use crate::tests::{MANIFESTS, World, working};

/// The status of a worker in this state, and the components that are down. Its pod is ready in any case.
async fn seen(change: impl Fn(&mut WorkerState) + Send + Sync + 'static) -> (WorkerStatus, Vec<String>) {
    let world = World::with(MANIFESTS, move || {
        let mut state = working();
        change(&mut state);
        state
    });
    assert_eq!(world.get("/readyz").await.0, StatusCode::OK);
    let (code, health) = world.get("/health/ready").await;
    let down = health["components"].as_object().unwrap().iter().filter(|(_, it)| it["status"] == "down");
    let down: Vec<String> = down.map(|(name, _)| name.clone()).collect();
    assert_eq!(code == StatusCode::OK, down.is_empty());
    (serde_json::from_value(world.get("/status").await.1).unwrap(), down)
}

fn kinds(status: &WorkerStatus) -> Vec<CauseKind> {
    status.causes.iter().map(|cause| cause.kind).collect()
}

fn stall_everything(state: &mut WorkerState) {
    let since = Instant::now();
    state.outbox_stall = Some(OutboxStall { message: Uuid::max(), destination: Some("hook".to_owned()), since });
    state.forward_stall = Some(since);
    state.source_stalls.insert("orders".to_owned(), SourceStall { since });
}

#[tokio::test]
async fn pod_is_ready_from_its_first_registration_on() {
    let reads = std::sync::atomic::AtomicUsize::new(0);
    let world = World::with(MANIFESTS, move || match reads.fetch_add(1, std::sync::atomic::Ordering::SeqCst) {
        1 => working(),
        _ => WorkerState::default(),
    });
    for expected in [StatusCode::SERVICE_UNAVAILABLE, StatusCode::OK, StatusCode::OK] {
        assert_eq!(world.get("/readyz").await.0, expected);
    }
}

#[tokio::test]
async fn refused_row_is_no_failure_of_the_database() {
    let (status, down) = seen(|state| state.dispatcher.refused = Some("a trigger raises".into())).await;
    assert_eq!((kinds(&status), down.len()), (vec![CauseKind::OutboxRowsRefused], 0));
    assert_eq!(status.without_database(), None);
}

#[tokio::test]
async fn stalls_make_their_components_unhealthy() {
    let (status, down) = seen(stall_everything).await;
    assert_eq!(kinds(&status), [CauseKind::SourceStalled, CauseKind::OutboxStalled, CauseKind::ForwardingStalled]);
    assert_eq!(down, ["outbox-poller", "inbox-relay", "nats.orders"]);
    assert!(status.causes[1].reason.starts_with(&format!("message {} to hook is due", Uuid::max())));
    assert_eq!((status.causes[0].name.as_deref(), status.sources[0].state), (Some("orders"), SourceState::Down));
    let (status, _) = seen(|state| state.dispatcher.unanswered = Duration::from_secs(15)).await;
    assert_eq!(kinds(&status), [CauseKind::OutboxStalled]);
}

#[tokio::test]
async fn failing_database_explains_all_stalls() {
    let (status, _) = seen(|state| {
        stall_everything(state);
        state.lease.failing = Some(Fault::misconfigured(FaultCode::Login, "in any words"));
    })
    .await;
    assert_eq!((kinds(&status), status.database.login_refused), (vec![CauseKind::DatabaseFailing], true));
}

#[tokio::test]
async fn hazard_is_named_and_is_unhealthy_only_if_it_blocks() {
    fn hazard(kind: HazardKind, is_blocking: bool) -> Vec<Hazard> {
        vec![Hazard { kind, detail: "found".to_owned(), fix: "fix it".to_owned(), is_blocking }]
    }
    let (status, down) = seen(|state| state.hazards = hazard(HazardKind::RowsHidden, true)).await;
    assert_eq!((kinds(&status), down), (vec![CauseKind::RowsHidden], vec!["outbox-poller".to_owned()]));
    let (status, down) = seen(|state| state.hazards = hazard(HazardKind::OtherTables, false)).await;
    assert_eq!((kinds(&status), down.len()), (vec![CauseKind::OtherTables], 0));
}

/// The status of a worker whose Sources have this activity. It is healthy in any case.
async fn with_activity(metrics: &Metrics) -> WorkerStatus {
    let sources = metrics.sources.clone();
    let (status, down) = seen(move |state| state.sources = sources.snapshot()).await;
    assert_eq!(down, [""; 0]);
    status
}

#[tokio::test(start_paused = true)]
async fn doubtful_repeats_and_refusals_are_named_for_a_day_without_their_content() {
    let (metrics, source) = (Metrics::new("0").unwrap(), "orders");
    metrics.observe(&InboxEvent::DoubtfulRepeat { source, id: Uuid::max(), difference: "$.total differs" });
    let reason = &queuebox_core::ErrorText::quoting("the transform failed", "DE89 is no number");
    metrics.observe(&InboxEvent::WebhookRefused { source, reason, is_kept: true });
    let named = with_activity(&metrics).await.causes.remove(0).reason;
    assert!(named.contains("the transform failed") && !named.contains("DE89"), "{named}");
    tokio::time::advance(Duration::from_secs(23 * 3600)).await;
    let status = with_activity(&metrics).await;
    assert_eq!(kinds(&status), [CauseKind::WebhooksRefused, CauseKind::DoubtfulRepeats]);
    assert!(status.causes[0].message.starts_with("1 refused webhook of Source orders"));
    for part in ["Source orders", "$.total differs", "--code doubtful_repeat", "spec.trustIdempotencyKey to true"] {
        assert!(status.causes[1].message.contains(part), "{}", status.causes[1].message);
    }
    tokio::time::advance(Duration::from_secs(3600)).await;
    assert_eq!(kinds(&with_activity(&metrics).await), []);
}

#[tokio::test]
async fn period_to_redeliver_contains_all_webhooks_that_were_given_up() {
    let (metrics, now) = (Metrics::new("0").unwrap(), jiff::Timestamp::now().as_second());
    for seconds in [60, 600, 300] {
        metrics
            .observe(&InboxEvent::GivenUp { source: "orders", received_at_us: (now - seconds) * 1_000_000 + 900_000 });
    }
    let [from, to] = [600, 59].map(|seconds| jiff::Timestamp::from_second(now - seconds).unwrap());
    let message = with_activity(&metrics).await.causes.remove(0).message;
    assert!(
        message.contains("3 webhooks of Source orders") && message.ends_with(&format!("from {from} to {to}")),
        "{message}"
    );
}

#[tokio::test]
async fn path_is_named_only_if_it_has_never_matched() {
    let metrics = Metrics::new("0").unwrap();
    for (matched, messages, is_named) in [(false, 4, false), (false, 1, true), (true, 1, false), (false, 9, false)] {
        for _ in 0..messages {
            metrics.observe(&InboxEvent::PathRead { source: "orders", field: "aggregateIdPath", matched });
        }
        assert_eq!(kinds(&with_activity(&metrics).await) == [CauseKind::PathNeverMatches], is_named);
    }
}

#[tokio::test(start_paused = true)]
async fn lag_is_named_if_it_is_large_and_lasts() {
    let metrics = Metrics::new("0").unwrap();
    for (lag, is_named) in [(70_000, false), (60_000, true), (20, false), (20, false), (5_000, false)] {
        metrics.sources.with("orders", |activity| activity.set_lag(Some(lag)));
        let status = with_activity(&metrics).await;
        assert_eq!((status.sources[0].lag, kinds(&status) == [CauseKind::SourceLagging]), (Some(lag), is_named));
        tokio::time::advance(Duration::from_secs(30)).await;
    }
}
