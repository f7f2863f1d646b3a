//! TLS with a private authority and a certificate of our own (contract 10.2).

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use queuebox_conformance::{
    destination::{CANARY, bounded, delivery, until},
    source::{FakeIntake, Running},
};
use queuebox_core::{
    Class,
    ports::{Destination, Source},
};
use queuebox_kafka::{Cluster, KafkaDestination, KafkaSource, Sasl, Secret, TlsFiles};
use queuebox_testkit::{Authority, Identity, access_token, unique};

use crate::support::{Guarded, PASSWORD, USER, destination, plain, source};

const TIMEOUT: Duration = Duration::from_secs(5);

fn tls(authority: &Authority, identity: Option<&Identity>) -> TlsFiles {
    TlsFiles {
        ca: Some(Secret::fixed(authority.ca_pem())),
        cert: identity.map(|identity| Secret::fixed(identity.cert_pem())),
        key: identity.map(|identity| Secret::fixed(identity.key_pem())),
    }
}

/// One broker for all of it: starting one takes seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_sides_show_a_certificate() {
    let guarded = Guarded::start().await;
    let (topic, group) = (guarded.direct().new_topic(1, &[]).await, unique("qb-"));
    let client = guarded.authority.client("queuebox");
    let cluster = guarded.tls_cluster(tls(&guarded.authority, Some(&client)));
    let kafka = KafkaDestination::new(destination(cluster.clone(), &topic, TIMEOUT));
    bounded("probe", kafka.probe()).await.unwrap();
    bounded("publish", kafka.publish(delivery(0))).await.unwrap();
    let running = Running::start(Arc::new(KafkaSource::new(source(cluster, &group, &[&topic], 10))), FakeIntake::new());
    running.intake.stores(1).await;
    running.stop().await;
    certificates_of_somebody_else_are_not_taken(&guarded, &client).await;
    a_renewed_certificate_counts(&guarded, client, &topic).await;
}

async fn certificates_of_somebody_else_are_not_taken(guarded: &Guarded, client: &Identity) {
    let other = Authority::new();
    let wrong =
        [("a foreign broker", tls(&other, Some(client))), ("no certificate of ours", tls(&guarded.authority, None))];
    for (what, tls) in wrong {
        let kafka = KafkaDestination::new(destination(guarded.tls_cluster(tls), "orders", TIMEOUT));
        let fault = bounded("publish", kafka.publish(delivery(0))).await.expect_err(what);
        assert_eq!(fault.class, Class::NotConnected, "{what}: {fault}");
        assert!(!fault.detail.contains("BEGIN"), "{what}: {fault}");
    }
}

async fn a_renewed_certificate_counts(guarded: &Guarded, client: Identity, topic: &str) {
    let stranger = Authority::new();
    let current = Arc::new(Mutex::new(stranger.client("queuebox")));
    let part = |read: fn(&Identity) -> String| {
        let current = current.clone();
        Some(Secret::from_fn(move || Ok(read(&current.lock().unwrap()).into())))
    };
    let ca = Some(Secret::fixed(guarded.authority.ca_pem()));
    let tls = TlsFiles { ca, cert: part(Identity::cert_pem), key: part(Identity::key_pem) };
    let kafka = KafkaDestination::new(destination(guarded.tls_cluster(tls), topic, TIMEOUT));
    let fault = bounded("probe", kafka.probe()).await.expect_err("signed by a stranger");
    assert_eq!(fault.class, Class::NotConnected, "{fault}");
    *current.lock().unwrap() = client;
    bounded("the new certificate", async { while kafka.probe().await.is_err() {} }).await;
    bounded("publish", kafka.publish(delivery(0))).await.unwrap();
}

/// Every `sasl.mechanism`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_login_works_over_tls() {
    let guarded = Guarded::start().await;
    // At the same time, because each refused login is a wait.
    tokio::join!(passwords_log_in(&guarded), tokens_log_in_and_are_rotated(&guarded));
}

async fn passwords_log_in(guarded: &Guarded) {
    guarded.make_scram_user("scram", "scram-password").await;
    let (topic, group) = (guarded.direct().new_topic(1, &[]).await, unique("qb-"));
    let logins = [
        ("PLAIN", USER, PASSWORD),
        ("SCRAM-SHA-256", "scram", "scram-password"),
        ("SCRAM-SHA-512", "scram", "scram-password"),
    ];
    for (n, (mechanism, user, password)) in logins.into_iter().enumerate() {
        let cluster = guarded.sasl_tls_cluster(mechanism, user, password);
        let kafka = KafkaDestination::new(destination(cluster.clone(), &topic, TIMEOUT));
        bounded(mechanism, async { while kafka.probe().await.is_err() {} }).await;
        bounded("publish", kafka.publish(delivery(n))).await.unwrap();
        let source = Arc::new(KafkaSource::new(source(cluster, &format!("{group}{n}"), &[&topic], 10)));
        let running = Running::start(source, FakeIntake::new());
        running.intake.stores(n + 1).await;
        running.stop().await;

        let wrong = guarded.sasl_tls_cluster(mechanism, user, CANARY);
        let fault = bounded("probe", KafkaDestination::new(destination(wrong, &topic, TIMEOUT)).probe()).await;
        let fault = fault.expect_err("a wrong password");
        assert_eq!((fault.class, &*fault.code.name()), (Class::NotConnected, "login_refused"), "{mechanism}: {fault}");
        assert!(!fault.detail.contains(CANARY), "{fault}");
    }
    let mut stranger = guarded.sasl_tls_cluster("PLAIN", USER, PASSWORD);
    stranger.tls.as_mut().unwrap().ca = Some(Secret::fixed(Authority::new().ca_pem()));
    let kafka = KafkaDestination::new(destination(stranger, &topic, TIMEOUT));
    let fault = bounded("probe", kafka.probe()).await.expect_err("signed by a stranger");
    assert_eq!(fault.class, Class::NotConnected, "{fault}");
}

async fn tokens_log_in_and_are_rotated(guarded: &Guarded) {
    let topic = guarded.direct().new_topic(1, &[]).await;
    let current = Arc::new(Mutex::new(format!("{CANARY} é")));
    let read = current.clone();
    let token = Secret::from_fn(move || Ok(read.lock().unwrap().as_str().into()));
    let cluster = Cluster { sasl: Some(Sasl::Token(Arc::new(token))), ..guarded.sasl_tls_cluster("", "", "") };
    let kafka = KafkaDestination::new(destination(cluster.clone(), &topic, TIMEOUT));
    let source = Arc::new(KafkaSource::new(source(cluster, &unique("qb-"), &[&topic], 10)));
    let refused = async |reason: &str| {
        let fault = until(reason, || async { kafka.probe().await.err().filter(|it| it.detail.contains(reason)) }).await;
        assert_eq!((fault.class, &*fault.code.name()), (Class::NotConnected, "login_refused"), "{fault}");
        assert!(!fault.detail.contains(CANARY), "{fault}");
    };
    refused("one word of ASCII").await;
    until("the source names it", || async { source.examine().await.err().filter(|it| it.detail.contains("ASCII")) })
        .await;
    *current.lock().unwrap() = access_token("another");
    refused("insufficient_scope").await;

    *current.lock().unwrap() = access_token("kafka");
    until("the source is examined", || async { source.examine().await.ok() }).await;
    let running = Running::start(source, FakeIntake::new());
    until("the new token", || async { kafka.publish(delivery(0)).await.ok() }).await;
    running.intake.stores(1).await;
    running.stop().await;
}

#[tokio::test]
async fn a_key_that_is_no_key_is_told_without_showing_it() {
    let authority = Authority::new();
    let mut cluster = plain("127.0.0.1:1".into());
    let good = tls(&authority, Some(&authority.client("queuebox")));
    cluster.tls = Some(TlsFiles { key: Some(Secret::fixed("canary-7731")), ..good });
    let kafka = KafkaDestination::new(destination(cluster, "orders", TIMEOUT));
    let fault = bounded("probe", kafka.probe()).await.expect_err("no key");
    assert_eq!(fault.class, Class::NotConnected);
    assert!(fault.detail.contains("key") && !fault.detail.contains("canary"), "{fault}");
}
