//! Several records of a key go out together, and none is stored after a gap.

use std::{collections::HashSet, time::Duration};

use queuebox_conformance::destination::{delivery, until};
use queuebox_core::{
    Class, Fault,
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

pub async fn publish_run(kafka: &KafkaDestination, run: &[Delivery]) -> Result<usize, Fault> {
    kafka.publish_runs(&[run]).await.map(|stored| stored[0])
}

async fn wait_until_runs_pass(kafka: &KafkaDestination, topic: &str) {
    let run = messages(topic, 3);
    until("a whole run", || async { (publish_run(kafka, &run).await == Ok(3)).then_some(()) }).await;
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
            match publish_run(&kafka, &run[next..]).await {
                Ok(count) => next += count,
                Err(fault) => break fault,
            }
        };
        assert_eq!((next, fault.class, &*fault.code.name()), (large, Class::Refused, "too_large"));
        wait_until_runs_pass(&kafka, &run[0].topic).await;
        let mut stored = stored(&direct, &run).await;
        let mut seen = HashSet::new();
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
    until("a whole run", || async { (publish_run(&kafka, &run).await.unwrap() == 30).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_ends_where_the_topic_or_the_record_key_changes() {
    let world = world().await;
    let (kafka, topic) = (with_small_batches(world.cluster(), 20), world.direct().new_topic(3, &[]).await);
    let changes: [fn(&mut Delivery); 3] = [|it| it.topic.push('x'), |it| it.key = Some("x".into()), |it| it.key = None];
    for change in changes {
        let mut run = messages(&topic, 8);
        change(&mut run[4]);
        let count = until("a run", || async { publish_run(&kafka, &run).await.ok().filter(|it| *it > 1) });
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
        if let Ok(outcome) = tokio::time::timeout(patience, publish_run(&kafka, &run)).await {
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
    assert_ne!(publish_run(&kafka, old).await, Ok(length));
    assert_eq!(Vec::from_iter(kafka.lanes_in_doubt().iter()), [old[0].lane]);
    until("a newer run", || async { (publish_run(&kafka, new).await == Ok(3)).then_some(()) }).await;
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

/// One run for each of `keys` keys. Each has `length` messages.
fn runs_of_keys(topic: &str, keys: usize, length: usize) -> Vec<Vec<Delivery>> {
    let of_key =
        |key: usize| messages(topic, length).into_iter().map(move |it| Delivery { key: Some(format!("k{key}")), ..it });
    (0..keys).map(|key| of_key(key).collect()).collect()
}

async fn publish_all(kafka: &KafkaDestination, runs: &[Vec<Delivery>]) -> Result<Vec<usize>, Fault> {
    kafka.publish_runs(&Vec::from_iter(runs.iter().map(Vec::as_slice))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_run_of_a_request_has_its_own_outcome() {
    let world = world().await;
    let direct = world.direct();
    let topic = direct.new_topic(3, &[("max.message.bytes", "2000000")]).await;
    let kafka = KafkaDestination::new(destination(world.cluster(), "{{ topic }}", Duration::from_secs(20)));
    wait_until_runs_pass(&kafka, &topic).await;
    let mut runs = runs_of_keys(&topic, 5, 4);
    runs[0][0].payload = vec![b'1'; 3_000_000].into();
    runs[1][0].topic = "no such name".into();
    runs[2][2].payload = vec![b'1'; 3_000_000].into();
    runs[3].iter_mut().for_each(|it| it.key = None);
    assert_eq!(publish_all(&kafka, &runs).await, Ok(vec![0, 0, 2, 1, 4]));
    for (run, count) in runs.iter().zip([0, 0, 2, 1, 4]).filter(|(run, _)| run[0].topic == topic) {
        assert_eq!(stored(&direct, run).await, Vec::from_iter(0..count));
    }
    assert_eq!(publish_all(&kafka, &runs[..2]).await.unwrap_err().code.name(), "too_large");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_have_the_same_number_only_if_they_share_a_partition() {
    let world = world().await;
    let (direct, keys) = (world.direct(), 40);
    let topic = direct.new_topic(5, &[]).await;
    let kafka = KafkaDestination::new(destination(world.cluster(), &topic, Duration::from_secs(20)));
    let runs = runs_of_keys(&topic, keys, 1);
    let numbers = || HashSet::<u64>::from_iter(runs.iter().map(|run| kafka.partition_of(&run[0])));
    assert_eq!(numbers().len(), keys, "the partitions are not known yet");
    assert_eq!(publish_all(&kafka, &runs).await, Ok(vec![1; keys]));
    until("the partitions", || async { (numbers().len() == 5).then_some(()) }).await;
    let number = |id| kafka.partition_of(&runs.iter().find(|run| Some(run[0].id) == id).unwrap()[0]);
    let pairs = HashSet::<_>::from_iter(direct.read(&topic).await.iter().map(|it| (it.partition, number(it.id()))));
    assert_eq!(pairs.len(), 5);
}

/// A connection has five requests in flight, so those of further partitions pile up in the client.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_requests_are_refused_although_others_have_piled_up_behind_them() {
    let world = world().await;
    let (direct, proxy) = (world.direct(), world.proxy().await);
    let topic = direct.new_topic(12, &[("cleanup.policy", "compact")]).await;
    let kafka = KafkaDestination::new(destination(plain(proxy.bootstrap()), &topic, Duration::from_secs(3)));
    let (mut old, new) = (runs_of_keys(&topic, 60, 3), runs_of_keys(&topic, 60, 1));
    old.iter_mut().flat_map(|run| &mut run[1..]).for_each(|it| it.payload = b"\"held back\"".to_vec().into());
    until("single records", || async { publish_all(&kafka, &runs_of_keys(&topic, 60, 1)).await.ok() }).await;
    wait_until_runs_pass(&kafka, &topic).await;

    proxy.set(ProxyMode::StallAt("held back"));
    assert_eq!(publish_all(&kafka, &old).await, Ok(vec![1; 60]));
    assert!(!kafka.lanes_in_doubt().is_empty());
    until("newer records", || async { (publish_all(&kafka, &new).await == Ok(vec![1; 60])).then_some(()) }).await;
    assert!(kafka.lanes_in_doubt().is_empty());
    proxy.set(ProxyMode::Pass);
    wait_until_runs_pass(&kafka, &topic).await;
    let records = direct.read(&topic).await;
    for run in &new {
        let last = records.iter().rfind(|it| it.key == run[0].key);
        assert_eq!(last.unwrap().id(), Some(run[0].id), "{:?}", run[0].key);
    }
}
