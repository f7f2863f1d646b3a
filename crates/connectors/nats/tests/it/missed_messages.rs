//! Messages that a source never gets, because of the limits of its stream or the filter of its durable.

use std::sync::Arc;

use async_nats::{
    HeaderMap,
    jetstream::stream::{self, Config, RetentionPolicy},
};
use queuebox_conformance::source::{FakeIntake, Running, until};
use queuebox_core::ports::Source;
use queuebox_nats::NatsSource;
use queuebox_testkit::with;

use crate::support::{self, Direct};

#[tokio::test]
async fn only_a_stream_that_overflows_has_a_gap() {
    let server = support::server().await;
    let direct = Direct::connect(&server.url()).await;
    for (retention, has_filter) in [
        (RetentionPolicy::Limits, false),
        (RetentionPolicy::Limits, true),
        (RetentionPolicy::WorkQueue, false),
        (RetentionPolicy::Interest, false),
    ] {
        let (name, intake) = (queuebox_testkit::unique("limited"), FakeIntake::new());
        let subjects = vec![format!("{name}.>")];
        let stream = Config { name: name.clone(), subjects, retention, max_messages: 20, ..Config::default() };
        direct.context.create_stream(stream).await.unwrap();
        for (numbers, gaps) in [(0..0, 0), (0..8, 0), (8..16, 0), (16..24, 0), (24..100, 1), (100..101, 1)] {
            for number in numbers {
                for subject in ["other", "own"] {
                    let body = format!("{subject} {number}").into_bytes();
                    direct.publish(&format!("{name}.{subject}"), HeaderMap::new(), body).await;
                }
            }
            let filter_subject = has_filter.then(|| format!("{name}.own"));
            let mut config = support::source(server.port(), &name);
            config.settings.filter_subject = filter_subject;
            let running = Running::start(Arc::new(NatsSource::new(config)), intake.clone());
            running.is_up().await;
            until("all is read", || async { (direct.outstanding(&name, "d").await == 0).then_some(()) }).await;
            running.stop().await;
            assert_eq!(intake.gaps().len(), gaps, "{retention:?}, filter {has_filter}: {:?}", intake.gaps());
            let stream = direct.context.get_stream(&name).await.unwrap();
            until("the last pull has ended", || async {
                (stream.consumer_info("d").await.ok()?.num_waiting == 0).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn filter_that_only_the_durable_has_is_a_warning() {
    let server = support::server().await;
    let name = server.prefix();
    Direct::connect(&server.url()).await.make_stream(&name).await;
    let source = |filter_subject| {
        NatsSource::new(with(support::source(server.port(), &name), |it| it.settings.filter_subject = filter_subject))
    };
    let filter = format!("{name}.paid");
    let running = Running::start(Arc::new(source(Some(filter.clone()))), FakeIntake::new());
    running.is_up().await;
    running.source.examine().await.unwrap();
    assert_eq!(running.source.warning(), None);
    running.stop().await;
    let without = source(None);
    without.examine().await.unwrap();
    assert!(without.warning().unwrap().contains(&filter));
}

#[tokio::test]
async fn sequences_that_a_filtered_mirror_leaves_out_are_no_gap() {
    let server = support::server().await;
    let (origin, name, direct) = (server.prefix(), server.prefix(), Direct::connect(&server.url()).await);
    direct.make_stream(&origin).await;
    let mirror =
        stream::Source { name: origin.clone(), filter_subject: Some(format!("{origin}.own")), ..<_>::default() };
    direct.context.create_stream(Config { name: name.clone(), mirror: Some(mirror), ..<_>::default() }).await.unwrap();
    let intake = FakeIntake::new();
    for round in 1..=3 {
        for subject in ["own", "other"] {
            direct.publish(&format!("{origin}.{subject}"), HeaderMap::new(), round.to_string().into_bytes()).await;
        }
        // Each start looks for a gap.
        let running = Running::start(Arc::new(NatsSource::new(support::source(server.port(), &name))), intake.clone());
        intake.stores(round).await;
        running.stop().await;
        let mirror = direct.context.get_stream(&name).await.unwrap();
        until("the last pull has ended", || async {
            (mirror.consumer_info("d").await.ok()?.num_waiting == 0).then_some(())
        })
        .await;
    }
    assert_eq!(intake.gaps(), [""; 0]);
}
