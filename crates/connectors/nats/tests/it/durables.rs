//! Durables with limits, and durables that replace another one.

use std::{ops::Range, sync::Arc, time::Duration};

use async_nats::{
    HeaderMap,
    jetstream::{
        consumer::{DeliverPolicy, PriorityPolicy, pull},
        stream::{Config, ConsumerLimits, RetentionPolicy, Stream},
    },
};
use queuebox_conformance::source::{FakeIntake, Running, until};
use queuebox_core::{ports::Source, settings::Readers};
use queuebox_nats::{NatsSource, SourceConfig};
use queuebox_testkit::{Nats, with};

use crate::support::{self, Direct};

/// A stream of its own, and the intake of its Source.
pub struct World {
    pub server: Nats,
    pub direct: Direct,
    pub name: String,
    pub stream: Stream,
    pub intake: Arc<FakeIntake>,
}

impl World {
    pub async fn with(config: Config) -> Self {
        let server = support::server().await;
        let (name, direct) = (server.prefix(), Direct::connect(&server.url()).await);
        let config = Config { name: name.clone(), subjects: vec![format!("{name}.>")], ..config };
        let stream = direct.context.create_stream(config).await.unwrap();
        Self { server, direct, name, stream, intake: FakeIntake::new() }
    }

    pub async fn publish(&self, numbers: Range<usize>) {
        for number in numbers {
            self.direct.publish(&format!("{}.a", self.name), HeaderMap::new(), number.to_string().into_bytes()).await;
        }
    }

    pub fn source(&self, durable: &str) -> SourceConfig {
        with(support::source(self.server.port(), &self.name), |it| it.settings.durable = durable.to_owned())
    }

    pub async fn read_all(&self, config: SourceConfig) {
        let durable = config.settings.durable.clone();
        let running = Running::start(Arc::new(NatsSource::new(config)), self.intake.clone());
        running.is_up().await;
        until("all is read", || async { (self.direct.outstanding(&self.name, &durable).await == 0).then_some(()) })
            .await;
        running.stop().await;
    }
}

pub fn durable(name: &str) -> pull::Config {
    pull::Config { durable_name: Some(name.to_owned()), ..pull::Config::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_limits_unacknowledged_messages_is_read() {
    let limits = ConsumerLimits { max_ack_pending: 5, inactive_threshold: Duration::ZERO };
    let world = World::with(Config { consumer_limits: Some(limits), ..Config::default() }).await;
    world.publish(0..20).await;
    world.read_all(world.source("d")).await;
    assert_eq!(world.intake.stored().len(), 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pulls_keep_to_the_limits_of_a_durable() {
    for readers in [Readers::All, Readers::One] {
        for (max_batch, max_expires) in [(5, Duration::ZERO), (0, Duration::from_secs(1))] {
            let world = World::with(Config::default()).await;
            world.stream.create_consumer(pull::Config { max_batch, max_expires, ..durable("d") }).await.unwrap();
            world.publish(0..20).await;
            world.read_all(with(world.source("d"), |it| it.settings.readers = readers)).await;
            assert_eq!(world.intake.stored().len(), 20);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_that_cannot_be_pulled_is_refused_with_its_setting() {
    let world = World::with(Config::default()).await;
    let (priority_policy, priority_groups) = (PriorityPolicy::Overflow, vec!["first".to_owned()]);
    for (setting, config) in [
        ("max_expires", pull::Config { max_expires: Duration::from_millis(10), ..durable("max_expires") }),
        ("priority_groups", pull::Config { priority_policy, priority_groups, ..durable("priority_groups") }),
    ] {
        world.stream.create_consumer(config).await.unwrap();
        let fault = NatsSource::new(world.source(setting)).examine().await.unwrap_err();
        assert_eq!(fault.detail.matches(setting).count(), 2, "{fault}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_or_renamed_durable_is_reported_once() {
    let world = World::with(Config::default()).await;
    world.publish(0..3).await;
    for (is_deleted, durable, reports) in [(false, "d", 0), (true, "d", 1), (false, "other", 2), (false, "other", 2)] {
        if is_deleted {
            world.stream.delete_consumer(durable).await.unwrap();
        }
        world.read_all(world.source(durable)).await;
        assert_eq!((world.intake.rereadings().len(), world.intake.log().len()), (reports, 3 + 3 * reports));
    }
    let report = world.intake.rereadings().pop().unwrap();
    assert!(report.contains("\"other\"") && report.contains(&world.name), "{report}");
    assert_eq!(world.intake.gaps(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_durable_that_repeats_nothing_is_not_reported() {
    for retention in [RetentionPolicy::Limits, RetentionPolicy::WorkQueue] {
        let world = World::with(Config { retention, ..Config::default() }).await;
        world.publish(0..3).await;
        world.read_all(world.source("d")).await;
        world.publish(3..5).await;
        let start_sequence = world.stream.consumer_info("d").await.unwrap().ack_floor.stream_sequence + 1;
        world.stream.delete_consumer("d").await.unwrap();
        if retention == RetentionPolicy::Limits {
            // As the guide advises.
            let deliver_policy = DeliverPolicy::ByStartSequence { start_sequence };
            world.stream.create_consumer(pull::Config { deliver_policy, ..durable("new") }).await.unwrap();
        }
        world.read_all(world.source("new")).await;
        assert_eq!((world.intake.log().len(), world.intake.rereadings(), world.intake.gaps()), (5, vec![], vec![]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_whose_filter_is_edited_as_advised_keeps_its_place() {
    let world = World::with(Config::default()).await;
    let filtered = |filter: Option<&str>| {
        with(world.source("d"), |it| it.settings.filter_subject = filter.map(|it| format!("{}.{it}", world.name)))
    };
    world.publish(0..3).await;
    world.read_all(filtered(Some("a"))).await;
    for (config, count) in [(filtered(Some("*")), 4), (filtered(None), 5)] {
        let source = NatsSource::new(config.clone());
        let advice = source.examine().await.err().map(|fault| fault.detail).or(source.warning()).unwrap();
        assert!(advice.contains("edit the durable") && advice.contains("a new durable would read"), "{advice}");
        let mut edited = world.stream.consumer_info("d").await.unwrap().config;
        edited.filter_subject = config.settings.filter_subject.clone().unwrap_or_default();
        world.stream.update_consumer(edited).await.unwrap();
        world.publish(count - 1..count).await;
        world.read_all(config).await;
        assert_eq!((world.intake.log().len(), world.intake.rereadings()), (count, vec![]));
    }
}
