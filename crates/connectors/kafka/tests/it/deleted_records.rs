//! Offsets without a record: deleted by retention, or taken by the marker of a transaction. And groups without offsets.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::{
    destination::until,
    source::{FakeIntake, Running},
};
use queuebox_core::ports::Intake;
use queuebox_kafka::{KafkaSource, OffsetReset};
use queuebox_testkit::{unique, with};
use rdkafka::{
    admin::{AdminClient, AdminOptions},
    producer::{BaseProducer, BaseRecord, Producer},
};

use crate::support::{body, numbered, source, world};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn latest_goes_on_at_the_oldest_record_and_reports_the_gap() {
    let world = world().await;
    let direct = world.direct();
    let (topic, group) = (direct.new_topic(1, &[]).await, unique("qb-"));
    let mut config = source(world.cluster(), &group, &[&topic], 100);
    config.settings.auto_offset_reset = OffsetReset::Latest;
    let start = || Running::start(Arc::new(KafkaSource::new(config.clone())), FakeIntake::new());
    direct.produce(&topic, numbered(0, 0..10)).await;
    let running = start();
    until("the end is committed", || async { (direct.committed(&group, &topic).await == [Some(10)]).then_some(()) })
        .await;
    assert!(running.intake.log().is_empty() && running.intake.gaps().is_empty());
    running.stop().await;

    direct.produce(&topic, numbered(0, 10..110)).await;
    direct.delete_records(&topic, 15).await;
    let running = start();
    running.intake.stores(95).await;
    assert_eq!(running.intake.stored(), (15..110).map(|n| body(0, n)).collect());
    let gap = until("the gap", || async { running.intake.gaps().pop() }).await;
    assert!(gap.contains(&format!("{topic} [0]")) && gap.contains("offset 10"), "{gap}");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn markers_of_transactions_are_no_backlog_and_no_gap() {
    const WAIT: Duration = Duration::from_secs(60);
    let world = world().await;
    let direct = world.direct();
    let topic = direct.new_topic(1, &[]).await;
    let producer: BaseProducer = direct.config().set("transactional.id", &topic).create().unwrap();
    producer.init_transactions(WAIT).unwrap();
    for is_committed in [true, false] {
        producer.begin_transaction().unwrap();
        producer.send(BaseRecord::<str, str>::to(&topic).payload("{}")).unwrap();
        producer.flush(WAIT).unwrap();
        if is_committed { producer.commit_transaction(WAIT) } else { producer.abort_transaction(WAIT) }.unwrap();
    }
    let group = unique("qb-");
    let config = source(world.cluster(), &group, &[&topic], 100);
    let start = || Running::start(Arc::new(KafkaSource::new(config.clone())), FakeIntake::new());
    let running = start();
    running.intake.stores(1).await;
    until("the lag is 0", || async { running.source.backlog().await.filter(|backlog| backlog.waiting == 0) }).await;
    running.stop().await;
    assert_eq!(direct.committed(&group, &topic).await, [Some(4)]);

    direct.delete_records(&topic, 4).await;
    direct.produce(&topic, numbered(0, 0..1)).await;
    let running = start();
    running.intake.stores(1).await;
    assert!(running.intake.gaps().is_empty());
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn latest_reads_a_topic_that_was_created_again_from_its_start_but_not_an_added_one() {
    let world = world().await;
    let direct = world.direct();
    let (topic, added) = (direct.new_topic(1, &[]).await, direct.new_topic(1, &[]).await);
    let (group, intake) = (unique("qb-"), FakeIntake::new());
    let start = |topics: &[&str]| {
        let mut config = source(world.cluster(), &group, topics, 100);
        config.settings.auto_offset_reset = OffsetReset::Latest;
        Running::start(Arc::new(KafkaSource::new(config)), intake.clone())
    };
    let running = start(&[&topic]);
    until("the topic is known", || async { intake.position().await.unwrap() }).await;
    running.stop().await;

    direct.remove_topic(&topic).await;
    direct.make_topic(&topic, 1, &[]).await;
    until("the offsets are gone", || async { (direct.committed(&group, &topic).await == [None]).then_some(()) }).await;
    direct.produce(&topic, numbered(0, 0..30)).await;
    direct.produce(&added, numbered(0, 30..40)).await;
    let running = start(&[&topic, &added]);
    intake.stores(30).await;
    until("the end is committed", || async { (direct.committed(&group, &added).await == [Some(10)]).then_some(()) })
        .await;
    running.stop().await;
    assert_eq!(intake.stored(), (0..30).map(|n| body(0, n)).collect());
    assert!(intake.gaps()[0].contains(&topic));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_that_reads_a_known_topic_from_its_start_is_reported_once() {
    let world = world().await;
    let direct = world.direct();
    let (topic, intake) = (direct.new_topic(1, &[]).await, FakeIntake::new());
    let [first, second, third] = [(); 3].map(|()| unique("qb-"));
    direct.produce(&topic, numbered(0, 0..3)).await;
    for (group, reset, reports) in [
        (&first, OffsetReset::Earliest, 0),
        (&second, OffsetReset::Earliest, 1),
        (&second, OffsetReset::Earliest, 1),
        // As the guide advises, to skip the records.
        (&third, OffsetReset::Latest, 1),
    ] {
        let config = with(source(world.cluster(), group, &[&topic], 100), |it| it.settings.auto_offset_reset = reset);
        let running = Running::start(Arc::new(KafkaSource::new(config)), intake.clone());
        running.is_up().await;
        until("all is read", || async { (direct.committed(group, &topic).await == [Some(3)]).then_some(()) }).await;
        until("the topic is known", || async { intake.position().await.unwrap() }).await;
        running.stop().await;
        assert_eq!((intake.rereadings().len(), intake.log().len()), (reports, 3 + 3 * reports));
    }
    assert!(intake.rereadings()[0].contains(&second) && intake.rereadings()[0].contains(&topic));
    assert_eq!(intake.gaps(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_has_lost_its_offsets_reports_that_it_reads_again() {
    let world = world().await;
    let direct = world.direct();
    let (topic, group, intake) = (direct.new_topic(1, &[]).await, unique("qb-"), FakeIntake::new());
    let config = source(world.cluster(), &group, &[&topic], 100);
    let start = || Running::start(Arc::new(KafkaSource::new(config.clone())), intake.clone());
    direct.produce(&topic, numbered(0, 0..3)).await;
    let running = start();
    until("the topic is known", || async { intake.position().await.unwrap() }).await;
    running.stop().await;

    let admin: AdminClient<_> = direct.config().create().unwrap();
    until("the group is deleted", || async {
        admin.delete_groups(&[&group], &AdminOptions::new()).await.ok()?.pop()?.ok()
    })
    .await;
    let running = start();
    let report = until("the report", || async { intake.rereadings().pop() }).await;
    assert!(report.contains(&group) && report.contains(&topic), "{report}");
    running.stop().await;
}
