//! The backlog after an outage gets more workers, if the processor is what limits each of them.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use super::{node::PATIENCE, team::Team};

/// One throttled worker needs several minutes for these.
const MESSAGES: usize = 20_000;
const TARGET_AGE_SECONDS: u64 = 30;
/// The operator asks for more workers within this time after the outage.
const REACTION_MAX: Duration = Duration::from_secs(120);

#[tokio::test]
async fn the_backlog_after_an_outage_gets_workers_until_it_is_gone() {
    let team = Team::new("the backlog after an outage").await;
    team.start(json!({
        "autoscaling": {"maxReplicas": 3, "targetOldestAge": format!("{TARGET_AGE_SECONDS}s")},
        // With less, an unoptimised worker on a slow machine cannot even renew its lease.
        "pod": {"resources": {"limits": {"cpu": "100m"}}},
    }))
    .await;
    let insert = async |first: usize, last: usize| {
        let rows = format!("SELECT 'order.paid', 'key-' || n, to_jsonb(n) FROM generate_series({first}, {last}) n");
        team.db.execute(&format!("INSERT INTO outbox (topic, key, payload) {rows}")).await;
    };

    team.receiver.stop().await;
    insert(1, 10).await;
    team.node.wait_condition(&team.namespace, "destination/receiver", "Delivering", "False").await;
    insert(11, MESSAGES).await;
    let is_above_both_targets = |relay: &Value| {
        let number = |name: &str| relay["status"]["backlog"][name].as_u64().unwrap_or(0);
        number("pending") >= 10_000 && number("oldestSeconds") > 2 * TARGET_AGE_SECONDS
    };
    team.node.wait_object(&team.namespace, "relay/shop", is_above_both_targets).await;
    assert_eq!(team.wanted_workers().await, 1, "more workers would not help during the outage");

    team.receiver.restart().await;
    let returned = Instant::now();
    let has_more = || async { (team.wanted_workers().await > 1).then_some(()) };
    testkit::eventually("the operator asks for more workers", REACTION_MAX, has_more).await;
    eprintln!("more workers after {:.0?} and {} messages", returned.elapsed(), team.receiver.count());
    let mut most = 2;
    while team.receiver.count() < MESSAGES {
        let wanted = team.wanted_workers().await;
        assert!(wanted >= most, "{most} workers became {wanted} after {} messages", team.receiver.count());
        assert!(returned.elapsed() < 2 * PATIENCE, "only {} messages have arrived", team.receiver.count());
        most = wanted;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    eprintln!("{most} workers have cleared the backlog after {:.0?}", returned.elapsed());

    team.workers(most).await;
    team.db.wait_states("outbox", &[("sent", MESSAGES.try_into().unwrap())]).await;
    let requests = team.receiver.requests();
    let distinct: BTreeSet<String> = requests.iter().map(testkit::Recorded::text).collect();
    assert_eq!((distinct.len(), requests.len()), (MESSAGES, MESSAGES));
    team.leave().await;
}
