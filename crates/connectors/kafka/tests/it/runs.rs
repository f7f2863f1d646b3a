//! Several records of a key go out together, and none is stored after a gap.

use std::time::Duration;

use queuebox_conformance::destination::{delivery, until};
use queuebox_core::{
    Class,
    ports::{Delivery, Destination},
};
use queuebox_kafka::{Cluster, KafkaDestination};
use queuebox_testkit::ProxyMode;

use crate::support::{Direct, destination, plain, world};

fn messages(topic: &str, count: usize) -> Vec<Delivery> {
    (0..count).map(|n| Delivery { topic: topic.to_owned(), key: Some("k".into()), ..delivery(n) }).collect()
}

/// Its batches are so small that several are in flight for one partition.
fn with_small_batches(mut cluster: Cluster, timeout_seconds: u64) -> KafkaDestination {
    cluster.properties.push(("batch.num.messages".into(), "2".into()));
    KafkaDestination::new(destination(cluster, "{{ topic }}", Duration::from_secs(timeout_seconds)))
}

async fn wait_until_runs_pass(kafka: &KafkaDestination, topic: &str) {
    let run = messages(topic, 3);
    until("a whole run", || async { (kafka.publish_run(&run[0], &run[1..]).await == Ok(3)).then_some(()) }).await;
}

/// The index in `run` of each of its messages that the topic has.
async fn stored(direct: &Direct, run: &[Delivery]) -> Vec<usize> {
    let has =
        |headers: &[(String, String)], it: &Delivery| headers.contains(&("x-message-id".into(), it.id.to_string()));
    let records = direct.read(&run[0].topic).await;
    records.iter().filter_map(|record| run.iter().position(|it| has(&record.headers, it))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_passes_a_record_that_is_too_large() {
    let world = world().await;
    let direct = world.direct();
    let other = direct.new_topic(1, &[]).await;
    // At index 0, the partition does not know the producer yet.
    for large in [0, 5] {
        let kafka = with_small_batches(world.cluster(), 20);
        wait_until_runs_pass(&kafka, &other).await;
        let mut run = messages(&direct.new_topic(1, &[("max.message.bytes", "20000")]).await, 20);
        run[large].payload = vec![b'1'; 30_000].into();
        let mut next = 0;
        let fault = loop {
            match kafka.publish_run(&run[next], &run[next + 1..]).await {
                Ok(count) => next += count,
                Err(fault) => break fault,
            }
        };
        assert_eq!((next, fault.class, &*fault.code.name()), (large, Class::Refused, "too_large"));
        wait_until_runs_pass(&kafka, &run[0].topic).await;
        let mut stored = stored(&direct, &run).await;
        let mut seen = std::collections::HashSet::new();
        stored.retain(|index| seen.insert(*index));
        assert_eq!(stored, Vec::from_iter(0..large));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_shrink_until_the_topic_accepts_them() {
    let world = world().await;
    let topic = world.direct().new_topic(1, &[("max.message.bytes", "300000")]).await;
    let kafka = KafkaDestination::new(destination(world.cluster(), &topic, Duration::from_secs(20)));
    let mut run = messages(&topic, 30);
    run[1..].iter_mut().for_each(|it| it.payload = vec![b'1'; 100_000].into());
    until("a whole run", || async { (kafka.publish_run(&run[0], &run[1..]).await.unwrap() == 30).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_ends_where_the_topic_or_the_record_key_changes() {
    let world = world().await;
    let (kafka, topic) = (with_small_batches(world.cluster(), 20), world.direct().new_topic(3, &[]).await);
    let changes: [fn(&mut Delivery); 3] = [|it| it.topic.push('x'), |it| it.key = Some("x".into()), |it| it.key = None];
    for change in changes {
        let mut run = messages(&topic, 8);
        change(&mut run[4]);
        let count = until("a run", || async { kafka.publish_run(&run[0], &run[1..]).await.ok().filter(|it| *it > 1) });
        assert_eq!(count.await, 4);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_timed_out_or_was_abandoned_does_not_arrive_later() {
    let world = world().await;
    let (direct, proxy) = (world.direct(), world.proxy().await);
    let (kafka, topic) = (with_small_batches(plain(proxy.bootstrap()), 2), direct.new_topic(1, &[]).await);
    let run = messages(&topic, 8);
    wait_until_runs_pass(&kafka, &topic).await;
    for patience in [Duration::from_millis(100), Duration::MAX] {
        proxy.set(ProxyMode::Stall);
        if let Ok(outcome) = tokio::time::timeout(patience, kafka.publish_run(&run[0], &run[1..])).await {
            assert!(outcome.unwrap_err().is_outage);
        }
        // The old connections never work again, so only what is inside a client could still arrive.
        let before = proxy.connections();
        proxy.cut();
        until("a new connection", || async { (proxy.connections() > before).then_some(()) }).await;
        proxy.set(ProxyMode::Pass);
        wait_until_runs_pass(&kafka, &topic).await;
        assert_eq!(stored(&direct, &run).await, [0; 0]);
    }
}

/// The network holds back the record `held` of a run with all its retries, until newer records of the key are stored.
async fn late_request_is_refused(length: usize, held: usize) {
    let world = world().await;
    let (direct, proxy) = (world.direct(), world.proxy().await);
    let (kafka, topic) = (with_small_batches(plain(proxy.bootstrap()), 2), direct.new_topic(1, &[]).await);
    let mut all = messages(&topic, length + 3);
    all[held].payload = b"\"held back\"".to_vec().into();
    let (old, new) = all.split_at(length);
    until("a single record", || async { kafka.publish(messages(&topic, 1).remove(0)).await.ok() }).await;
    wait_until_runs_pass(&kafka, &topic).await;

    proxy.set(ProxyMode::StallAt("held back"));
    assert_ne!(kafka.publish_run(&old[0], &old[1..]).await, Ok(length));
    assert_eq!(Vec::from_iter(kafka.lanes_in_doubt().iter()), [old[0].lane]);
    until("a newer run", || async { (kafka.publish_run(&new[0], &new[1..]).await == Ok(3)).then_some(()) }).await;
    assert!(kafka.lanes_in_doubt().is_empty());
    proxy.set(ProxyMode::Pass);
    wait_until_runs_pass(&kafka, &topic).await;
    assert_eq!(stored(&direct, &all).await.last(), Some(&(all.len() - 1)), "record {held} of {length}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_request_is_not_stored_after_newer_records() {
    for (length, held) in [(3, 0), (3, 1), (1, 0)] {
        late_request_is_refused(length, held).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_batches_for_a_compacted_topic_get_a_warning() {
    let world = world().await;
    for (policy, has_batches, is_warned) in
        [("compact,delete", true, true), ("compact", false, false), ("delete", true, false)]
    {
        let topic = world.direct().new_topic(1, &[("cleanup.policy", policy)]).await;
        let kafka = KafkaDestination::new(destination(world.cluster(), &topic, Duration::from_secs(20)));
        assert_eq!(kafka.with_batches(has_batches).warning().await.is_some(), is_warned, "{policy}");
    }
}
