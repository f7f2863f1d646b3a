//! Which refusals of a stream are outages, during which messages wait, and which count against one message.

use async_nats::jetstream::stream::{Config, DiscardPolicy};
use queuebox_core::ports::{Delivery, Destination};
use queuebox_nats::NatsDestination;
use queuebox_testkit::private_nats_with;

use crate::support::{self, Direct, row};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_account_is_an_outage_until_it_has_room() {
    let account =
        "accounts { A { jetstream { max_file: 20000 }, users: [{user: a, password: a}] } }\nno_auth_user: a\n";
    let server = private_nats_with(account).await;
    let direct = Direct::connect(&server.url()).await;
    direct.make_stream("s").await;
    let destination = NatsDestination::new(support::destination(server.port(), "s.x"));
    let large = |n| Delivery { payload: vec![b'1'; 12_000].into(), ..row(n) };
    destination.publish(large(0)).await.unwrap();

    let waiting = large(1);
    let fault = destination.publish(waiting.clone()).await.expect_err("the account is full");
    assert!(fault.is_outage && fault.detail.contains("resource limits exceeded for account"), "{fault}");

    direct.context.get_stream("s").await.unwrap().purge().await.unwrap();
    destination.publish(waiting).await.unwrap();
    assert_eq!(direct.messages("s").await.len(), 1, "the refused message does not count as a duplicate");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sealed_stream_and_a_full_subject_are_outages() {
    let server = support::server().await;
    let (name, direct) = (server.prefix(), Direct::connect(&server.url()).await);
    let config = Config {
        name: name.clone(),
        subjects: vec![format!("{name}.>")],
        max_messages_per_subject: 1,
        discard: DiscardPolicy::New,
        discard_new_per_subject: true,
        ..Default::default()
    };
    direct.context.create_stream(config.clone()).await.unwrap();
    let destination = NatsDestination::new(support::destination(server.port(), &format!("{name}.x")));
    destination.publish(row(0)).await.unwrap();
    let fault = destination.publish(row(1)).await.expect_err("the subject is full");
    assert!(fault.is_outage && fault.detail.contains("per subject"), "{fault}");

    direct.context.update_stream(Config { sealed: true, ..config }).await.unwrap();
    let fault = destination.publish(row(2)).await.expect_err("the stream is sealed");
    assert!(fault.is_outage && fault.detail.contains("sealed stream"), "{fault}");
}
