//! A user with the permissions that the guide lists, and one who lacks one of them.

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use async_nats::HeaderMap;
use queuebox_conformance::source::{FakeIntake, Running, until};
use queuebox_core::{
    ports::{Destination, Source, source::SourceHealth},
    settings::Readers,
};
use queuebox_nats::{ConnectionConfig, Login, NatsDestination, NatsSource, Secret, SourceConfig};
use queuebox_testkit::{Nats, private_nats_with, with};

use crate::support::{self, Direct, publish_raw, row};

const ACK: &str = "$JS.ACK.RETURNS.shop.>";

static GUIDE: LazyLock<String> =
    LazyLock::new(|| std::fs::read_to_string(queuebox_testkit::workspace_root().join("docs/guide/nats.md")).unwrap());

fn permissions_of_the_guide() -> &'static str {
    let (_, section) = GUIDE.split_once("## Permissions").unwrap();
    section.split_once("```text\n").unwrap().1.split_once("```").unwrap().0
}

fn without(subject: &str) -> String {
    let quoted = format!("\"{subject}\"");
    assert!(permissions_of_the_guide().contains(&quoted), "the guide lacks {subject}");
    // An empty list would allow everything.
    permissions_of_the_guide().replace(&quoted, "\"unused\"")
}

/// Has the streams of the guide, with one message for the Source.
struct Shop {
    server: Nats,
    direct: Direct,
}

impl Shop {
    async fn start(permissions: &str, settings: &str) -> Self {
        let users = format!("{{user: admin, password: a}}, {{user: shop, password: b\n{permissions}}}");
        let config = format!("no_auth_user: admin\nauthorization {{ users: [{users}] }}\n{settings}\n");
        let server = private_nats_with(&config).await;
        let direct = Direct::connect(&server.url()).await;
        for name in ["SHOP", "RETURNS"] {
            let subjects = vec![format!("{}.>", name.to_lowercase())];
            let stream = async_nats::jetstream::stream::Config { name: name.into(), subjects, ..Default::default() };
            direct.context.create_stream(stream).await.unwrap();
        }
        direct.publish("returns.new", HeaderMap::new(), b"1".to_vec()).await;
        Self { server, direct }
    }

    fn connection(&self) -> ConnectionConfig {
        let login = Login::Password { username: "shop".to_owned(), password: Secret::fixed("b") };
        with(support::connection(self.server.port()), |it| it.settings.login = login)
    }

    fn source(&self) -> SourceConfig {
        with(support::source(0, "RETURNS"), |it| {
            it.connection = self.connection();
            it.settings.durable = "shop".to_owned();
        })
    }

    fn destination(&self, subject: &str) -> NatsDestination {
        NatsDestination::new(with(support::destination(0, subject), |it| it.connection = self.connection()))
    }

    async fn all_acknowledged(&self) {
        let is_done = || async { (self.direct.outstanding("RETURNS", "shop").await == 0).then_some(()) };
        until("all are acknowledged", is_done).await;
    }
}

async fn is_down_for(running: &Running, subject: &str) {
    let is_named = || matches!(running.source.health(), SourceHealth::Down(why) if why.ends_with(subject));
    until(subject, || async { is_named().then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_permissions_of_the_guide_are_enough() {
    for (readers, filter) in [(Readers::All, None), (Readers::One, Some("returns.*"))] {
        let shop = Shop::start(permissions_of_the_guide(), "").await;
        let destination = shop.destination("shop.order");
        assert_eq!(destination.examine().await, Ok(None));
        destination.publish(row(0)).await.unwrap();

        publish_raw(shop.server.port(), b"returns.odd", b"Order Id: 7", b"2").await;
        let source = Arc::new(NatsSource::new(with(shop.source(), |it| {
            it.settings.readers = readers;
            it.settings.filter_subject = filter.map(str::to_owned);
        })));
        assert!(source.examine().await.unwrap().unwrap().contains("does not exist yet"));
        let running = Running::start(source.clone(), FakeIntake::new());
        running.intake.stores(2).await;
        shop.all_acknowledged().await;
        running.stop().await;
        assert_eq!((source.examine().await, source.warning()), (Ok(None), None));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_domain_both_prefixes_are_enough() {
    let directory = tempfile::tempdir().unwrap();
    let with_domain = |line: &str| format!("{line}\n{}\n", line.replace("$JS.API", "$JS.hub.API"));
    let lines = permissions_of_the_guide().lines();
    let permissions: String =
        lines.map(|it| if it.contains("$JS.API") { with_domain(it) } else { format!("{it}\n") }).collect();
    let shop =
        Shop::start(&permissions, &format!("jetstream {{ domain: hub, store_dir: {:?} }}", directory.path())).await;
    let source = NatsSource::new(with(shop.source(), |it| it.connection.settings.domain = Some("hub".to_owned())));
    source.examine().await.unwrap();
    let running = Running::start(Arc::new(source), FakeIntake::new());
    running.intake.stores(1).await;
    shop.all_acknowledged().await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn examining_a_source_creates_takes_and_acknowledges_nothing() {
    let shop = Shop::start(permissions_of_the_guide(), "").await;
    let (source, stream) = (Arc::new(NatsSource::new(shop.source())), shop.direct.context.get_stream("RETURNS"));
    let stream = stream.await.unwrap();
    source.examine().await.unwrap();
    assert!(stream.consumer_info("shop").await.is_err());

    let intake = FakeIntake::new();
    intake.hold();
    let one_by_one = with(shop.source(), |it| it.settings.batch_size = 1);
    let running = Running::start(Arc::new(NatsSource::new(one_by_one)), intake);
    running.intake.holds(1).await;
    shop.direct.publish("returns.new", HeaderMap::new(), b"2".to_vec()).await;
    source.examine().await.unwrap();
    let durable = stream.consumer_info("shop").await.unwrap();
    assert_eq!((durable.num_ack_pending, durable.num_pending, durable.num_redelivered), (1, 1, 0));
    running.intake.release();
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_permission_of_a_source_is_named() {
    for subject in [
        "$JS.API.STREAM.INFO.RETURNS",
        "$JS.API.CONSUMER.INFO.RETURNS.shop",
        "$JS.API.CONSUMER.CREATE.RETURNS.shop",
        "$JS.API.CONSUMER.MSG.NEXT.RETURNS.shop",
        ACK,
        "_INBOX.>",
    ] {
        let shop = Shop::start(&without(subject), "").await;
        let source = Arc::new(NatsSource::new(shop.source()));
        let fault = source.examine().await.expect_err(subject);
        assert!(fault.detail.contains("permission") && fault.detail.ends_with(subject), "{fault}");
        let running = Running::start(source, FakeIntake::new());
        is_down_for(&running, subject).await;
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_may_not_acknowledge_stays_down_until_it_may() {
    let shop = Shop::start(&without(ACK), "").await;
    let running = Running::start(Arc::new(NatsSource::new(shop.source())), FakeIntake::new());
    is_down_for(&running, ACK).await;
    // The next connections have no message to acknowledge, since the first comes again only after `ackWait`.
    let connections = || async { async_nats::connect(shop.server.url()).await.unwrap().server_info().client_id };
    let first = connections().await;
    for own in 1.. {
        assert_ne!(running.source.health(), SourceHealth::Up);
        if connections().await >= first + own + 2 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    let file = shop.server.folder().join("nats.conf");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("unused", ACK)).unwrap();
    shop.server.stop().await;
    shop.server.start().await;
    running.is_up().await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_second_form_of_acknowledgements_is_enough_where_the_server_uses_it() {
    let second_form = "$JS.ACK.*.*.RETURNS.shop.>";
    assert!(GUIDE.contains(second_form));
    let permissions = permissions_of_the_guide().replace(ACK, second_form);
    let shop = Shop::start(&permissions, "feature_flags { js_ack_fc_v2: true }").await;
    let source = Arc::new(NatsSource::new(shop.source()));
    source.examine().await.unwrap();
    assert!(source.warning().unwrap().contains(ACK));
    let running = Running::start(source, FakeIntake::new());
    running.intake.stores(1).await;
    shop.all_acknowledged().await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_permission_of_a_destination_is_named() {
    let shop = Shop::start(&without("_INBOX.>"), "").await;
    for subject in ["shop.order", "shop.{{ topic }}"] {
        let destination = shop.destination(subject);
        let faults = [destination.examine().await.unwrap_err(), destination.publish(row(0)).await.unwrap_err()];
        assert!(faults[1].is_outage, "the message must wait: {}", faults[1]);
        for fault in faults {
            assert!(fault.detail.ends_with("subscribe to _INBOX.>"), "{fault}");
        }
    }

    let shop = Shop::start(&without("$JS.API.STREAM.NAMES"), "").await;
    let destination = shop.destination("shop.order");
    let remark = destination.examine().await.unwrap().unwrap();
    assert!(remark.contains("not checked") && remark.ends_with("$JS.API.STREAM.NAMES"), "{remark}");
    destination.probe().await.unwrap();
    destination.publish(row(0)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_the_user_may_not_look_at_is_not_checked() {
    let shop = Shop::start(&without("$JS.API.STREAM.INFO.SHOP"), "").await;
    let destination = shop.destination("shop.order");
    let remark = destination.examine().await.unwrap().unwrap();
    assert!(remark.contains("not checked") && remark.ends_with("$JS.API.STREAM.INFO.SHOP"), "{remark}");
    destination.publish(row(0)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_that_the_user_may_not_list_are_not_checked() {
    use async_nats::jetstream::stream::{Config, RetentionPolicy};

    let shop = Shop::start(permissions_of_the_guide(), "").await;
    shop.direct.context.delete_stream("RETURNS").await.unwrap();
    let (name, subjects) = ("RETURNS".to_owned(), vec!["returns.>".to_owned()]);
    let queue = Config { name, subjects, retention: RetentionPolicy::WorkQueue, ..Config::default() };
    let queue = shop.direct.context.create_stream(queue).await.unwrap();
    queue.create_consumer(crate::durables::durable("other")).await.unwrap();
    let remark = NatsSource::new(shop.source()).examine().await.unwrap().unwrap();
    assert!(remark.contains("not checked") && remark.ends_with("$JS.API.CONSUMER.LIST.RETURNS"), "{remark}");
}
