//! Settings of a stream or a durable with which a Source or Destination works badly, or not at all.

use std::{sync::Arc, time::Duration};

use async_nats::jetstream::{
    consumer::pull,
    stream::{self, Config, ConsumerLimits, RetentionPolicy, SubjectTransform},
};
use queuebox_conformance::source::{Running, until};
use queuebox_core::{
    ports::{Destination, Source, source::SourceHealth},
    settings::Readers,
};
use queuebox_nats::{NatsDestination, NatsSource, SourceConfig};
use queuebox_testkit::with;

use crate::{
    durables::{World, durable},
    support,
};

const HOUR: Duration = Duration::from_secs(3600);

async fn warning_of_doctor(config: SourceConfig) -> Option<String> {
    let source = NatsSource::new(config);
    source.examine().await.unwrap();
    source.warning()
}

fn filtered(world: &World, filter: &str) -> SourceConfig {
    with(world.source("d"), |it| it.settings.filter_subject = Some(filter.to_owned()))
}

async fn warns_of(running: &Running, words: &str) {
    until(words, || async { running.source.warning().filter(|it| it.contains(words)) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_confirms_no_message_is_an_error() {
    for (setting, sealed, no_ack) in [("sealed", true, false), ("no_ack", false, true)] {
        let world = World::with(Config::default()).await;
        let destination = NatsDestination::new(support::destination(world.server.port(), &format!("{}.a", world.name)));
        assert_eq!(destination.examine().await, Ok(None));
        let config = Config { sealed, no_ack, ..world.stream.cached_info().config.clone() };
        world.direct.context.update_stream(config).await.unwrap();
        let fault = destination.examine().await.expect_err(setting);
        assert!(fault.detail.contains(setting), "{fault}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_that_matches_no_subject_is_a_warning() {
    let world = World::with(Config::default()).await;
    let name = &world.name;
    for filter in [format!("{name}.a.b"), format!("{name}.*"), "*.a".to_owned(), ">".to_owned()] {
        assert_eq!(warning_of_doctor(filtered(&world, &filter)).await, None, "{filter}");
    }
    for filter in ["typo.>", "*", name] {
        assert!(warning_of_doctor(filtered(&world, filter)).await.expect(filter).contains("matches no subject"));
    }
    let running = Running::start(Arc::new(NatsSource::new(filtered(&world, "typo.>"))), world.intake.clone());
    running.is_up().await;
    warns_of(&running, "matches no subject").await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_is_not_judged_if_the_stream_stores_other_subjects_than_its_own() {
    let origin = World::with(Config::default()).await;
    origin.publish(0..1).await;
    let (subject, from) =
        (format!("{}.a", origin.name), stream::Source { name: origin.name.clone(), ..Default::default() });
    let transform = SubjectTransform { source: ">".to_owned(), destination: format!("{subject}.>") };
    let mirror = format!("{}_mirror", origin.name);
    let config = Config { name: mirror.clone(), mirror: Some(from.clone()), ..Config::default() };
    origin.direct.context.create_stream(config).await.unwrap();
    assert_eq!(warning_of_doctor(with(filtered(&origin, &subject), |it| it.settings.stream = mirror)).await, None);
    for config in [
        Config { sources: Some(vec![from]), ..Config::default() },
        Config { subject_transform: Some(transform), ..Config::default() },
    ] {
        let world = World::with(config).await;
        assert_eq!(warning_of_doctor(filtered(&world, &format!("{}.>", origin.name))).await, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_durable_is_a_warning_until_the_pause_ends() {
    let world = World::with(Config::default()).await;
    let running = Running::start(Arc::new(NatsSource::new(world.source("d"))), world.intake.clone());
    running.is_up().await;
    world.stream.pause_consumer("d", world.stream.cached_info().created + HOUR).await.unwrap();
    assert!(warning_of_doctor(world.source("d")).await.unwrap().contains("is paused until"));
    warns_of(&running, "is paused until").await;

    // The durable keeps a `pause_until` that has passed.
    world.stream.pause_consumer("d", world.stream.cached_info().created).await.unwrap();
    assert_eq!(warning_of_doctor(world.source("d")).await, None);
    until("the warning ends", || async { running.source.warning().is_none().then_some(()) }).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_that_the_server_would_refuse_is_an_error() {
    let queue = Config { retention: RetentionPolicy::WorkQueue, ..Config::default() };
    for (config, other, own, words) in [
        (Config { max_consumers: 1, ..Config::default() }, None, None, "max_consumers"),
        (queue.clone(), None, Some("a"), "work queue"),
        (queue.clone(), Some("a"), None, "work queue"),
        (queue, Some("*"), Some("a"), "work queue"),
    ] {
        let world = World::with(config).await;
        let subject = |token: Option<&str>| token.map(|it| format!("{}.{it}", world.name));
        let other = pull::Config { filter_subject: subject(other).unwrap_or_default(), ..durable("other") };
        world.stream.create_consumer(other).await.unwrap();
        let source = Arc::new(NatsSource::new(with(world.source("d"), |it| it.settings.filter_subject = subject(own))));
        let fault = source.examine().await.expect_err(words);
        assert!(fault.detail.contains(words), "{fault}");
        let running = Running::start(source, world.intake.clone());
        let is_refused = || matches!(running.source.health(), SourceHealth::Down(why) if why.contains("error code"));
        until("the server refuses it", || async { is_refused().then_some(()) }).await;
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_work_queue_has_room_for_a_durable_with_other_subjects() {
    let world =
        World::with(Config { retention: RetentionPolicy::WorkQueue, max_consumers: 2, ..Config::default() }).await;
    let other = pull::Config { filter_subject: format!("{}.b", world.name), ..durable("other") };
    world.stream.create_consumer(other).await.unwrap();
    let config = filtered(&world, &format!("{}.a", world.name));
    assert_eq!(warning_of_doctor(config.clone()).await, None);
    world.publish(0..1).await;
    world.read_all(config.clone()).await;
    assert_eq!(warning_of_doctor(config).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_warns_of_a_durable_that_expires() {
    let limits = ConsumerLimits { max_ack_pending: 0, inactive_threshold: HOUR };
    let world = World::with(Config { consumer_limits: Some(limits), ..Config::default() }).await;
    let warns = async || warning_of_doctor(world.source("d")).await.is_some_and(|it| it.contains("inactive_threshold"));
    assert!(warns().await, "the new durable would get the limit of the stream");
    world.read_all(world.source("d")).await;

    let unlimited = Config { consumer_limits: None, ..world.stream.cached_info().config.clone() };
    world.direct.context.update_stream(unlimited).await.unwrap();
    assert!(warns().await, "the durable keeps the limit");
    let kept = world.stream.consumer_info("d").await.unwrap().config;
    world.stream.update_consumer(with(kept, |it| it.inactive_threshold = Duration::ZERO)).await.unwrap();
    assert!(!warns().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_warns_of_a_durable_that_serves_only_one_worker() {
    let world = World::with(Config::default()).await;
    world.stream.create_consumer(pull::Config { max_waiting: 1, ..durable("d") }).await.unwrap();
    assert!(warning_of_doctor(world.source("d")).await.unwrap().contains("max_waiting"));
    let one_reader = with(world.source("d"), |it| it.settings.readers = Readers::One);
    assert_eq!(warning_of_doctor(one_reader.clone()).await, None);
    world.publish(0..3).await;
    world.read_all(one_reader).await;
}
