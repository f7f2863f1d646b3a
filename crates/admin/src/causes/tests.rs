use std::time::Duration;

use axum::http::StatusCode;
use queuebox_api::status::{CauseKind, SourceState, WorkerStatus};
use queuebox_core::{
    Fault, Uuid,
    ports::schema::{Hazard, HazardKind},
};
use queuebox_engine::worker::{SourceStall, WorkerState, watchdog::OutboxStall};
use tokio::time::Instant;

use crate::tests::{MANIFESTS, World, working};

/// The status of a worker in this state, and the components that are down. Its pod is ready in any case.
async fn seen(change: fn(&mut WorkerState)) -> (WorkerStatus, Vec<String>) {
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
async fn refused_row_is_no_failure_of_the_database() {
    let (status, down) = seen(|state| state.dispatcher.refused = Some("a trigger raises".to_owned())).await;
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
        state.lease.failing = Some(Fault::misconfigured("login", "in any words"));
    })
    .await;
    assert_eq!((kinds(&status), status.is_login_refused()), (vec![CauseKind::DatabaseFailing], true));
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
