//! The promise: at no moment does a worker of a fleet name a cause that one worker with all messages would not.

use std::sync::Arc;

use queuebox_api::status::{CauseKind, DestinationState};
use queuebox_core::message::State;
use tokio::time::sleep;

use super::{
    Pod,
    world::{ATTEMPTS_OF_THE_FIRST, SECOND, Trouble, World, main_key},
};
use crate::{
    database::{Database, Row},
    judge::judge_seeds,
    limits::row,
    tiers::{Tier, in_tiers},
    worker::database,
};

/// A fleet whose Destination `east` has this trouble for a minute and a half.
async fn start(seed: u64, trouble: Trouble) -> (World, Arc<Database>, Vec<Pod>) {
    let world = World {
        troubles: [trouble, Trouble::None],
        workers: [6, 2, 8][seed as usize % 3],
        delay_us: [4_000, 50_000][seed as usize % 2],
        has_endpoints: false,
        recovers_after: Some(100),
        ..World::generate(seed)
    };
    let (database, relay) = (database(), world.relay());
    database.payload.set("1".into()).unwrap();
    let pods = Vec::from_iter((0..world.workers).map(|it| Pod::start(it, &world, &relay, &database, true)));
    sleep(10 * SECOND).await;
    (world, database, pods)
}

fn message(database: &Database, key: String) -> Row {
    row(database, "east.order".into(), Some(key))
}

async fn no_worker_names(kind: CauseKind, pods: &[Pod]) -> Result<(), String> {
    for pod in pods {
        if let Some(cause) = pod.causes("/status").await.iter().find(|it| it.kind == kind) {
            return Err(cause.message.clone());
        }
    }
    Ok(())
}

/// Healthy messages have one key, so the worker of the bad message seldom has a success of its own.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_bad_message(seed: u64) -> Result<(), String> {
    let (world, database, pods) = start(seed, Trouble::Poison).await;
    database.commit(vec![Row { max_attempts: Some(ATTEMPTS_OF_THE_FIRST), ..message(&database, main_key("east")) }]);
    for second in 0..80 {
        if second == 65 {
            database.lock().rows.retain(|_, row| row.state != State::Pending || row.attempt == 0);
        }
        database.commit(vec![message(&database, format!("{seed}-healthy"))]);
        sleep(SECOND).await;
        let verdict = no_worker_names(CauseKind::DestinationFailing, &pods).await;
        verdict.map_err(|cause| format!("{cause}, in second {second} of {world:?}"))?;
    }
    for pod in &pods {
        if pod.status("/status").await.destinations[0].state != DestinationState::Up {
            return Err(format!("a worker still shows the failure of a message that is gone: {world:?}"));
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_repair(seed: u64) -> Result<(), String> {
    let (world, database, pods) = start(seed, Trouble::Down).await;
    for tick in 0..480 {
        database.commit(vec![message(&database, format!("{tick}-order"))]);
        sleep(SECOND / 4).await;
        let verdict = no_worker_names(CauseKind::WorkerImpaired, &pods).await;
        verdict.map_err(|cause| format!("{cause}, in second {} of {world:?}", tick / 4))?;
    }
    no_worker_names(CauseKind::DestinationBreakerOpen, &pods).await
}

/// Most workers have none of the three keys.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_few_keys(seed: u64) -> Result<(), String> {
    let (world, database, pods) = start(seed, Trouble::Down).await;
    for second in 0..80 {
        database.commit(vec![message(&database, format!("{}-order", second % 3))]);
        sleep(SECOND).await;
    }
    let mut states = Vec::new();
    for pod in &pods {
        states.push(pod.status("/status").await.destinations[0].state);
    }
    if states.contains(&DestinationState::BreakerOpen) && states.contains(&DestinationState::Up) {
        return Err(format!("the workers say {states:?}: {world:?}"));
    }
    if !world.has_groups && !world.has_batches && !states.contains(&DestinationState::BreakerOpen) {
        return Err(format!("no breaker is open, so the world proves nothing: {world:?}"));
    }
    sleep(40 * SECOND).await;
    no_worker_names(CauseKind::DestinationBreakerOpen, &pods).await
}

fn every_worker_shows_an_outage_of_few_keys(tier: Tier) {
    judge_seeds(tier, 24, judge_few_keys);
}

fn one_bad_message_is_no_failing_destination(tier: Tier) {
    judge_seeds(tier, 24, judge_bad_message);
}

fn end_of_an_outage_blames_no_worker(tier: Tier) {
    judge_seeds(tier, 24, judge_repair);
}

in_tiers!(
    all: every_worker_shows_an_outage_of_few_keys,
    one_bad_message_is_no_failing_destination,
    end_of_an_outage_blames_no_worker,
);

#[tokio::test(start_paused = true)]
async fn every_worker_counts_the_rejections_of_all() {
    let (_, _database, pods) = start(0, Trouble::None).await;
    for (pod, reason) in pods.iter().zip(["an old reason", "the token is wrong"]) {
        pod.worker.rejected_webhooks().record(Some("shop"), 401, reason);
        sleep(20 * SECOND).await;
    }
    for pod in &pods {
        let causes = Vec::from_iter(pod.causes("/status").await.into_iter().map(|it| it.message));
        assert!(
            causes.len() == 1 && causes[0].starts_with("2 webhooks of Source shop rejected with 401"),
            "{causes:?}"
        );
        assert!(causes[0].ends_with("the token is wrong"), "{causes:?}");
    }
    sleep(600 * SECOND).await;
    assert_eq!(no_worker_names(CauseKind::WebhooksRejected, &pods).await, Ok(()));
}
