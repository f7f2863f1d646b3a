//! What `check` says of Sources that would miss messages.

use queuebox_api::{Manifests, Report, Target, check};

fn report(relay: &str, sources: &[&str]) -> Report {
    let mut manifests = Manifests::default();
    let mut add = |kind: &str, name: &str, spec: &str| {
        let head = format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}");
        manifests.add_text(name, &format!("{head}\nspec: {{{spec}}}"));
    };
    add("Relay", "shop", &format!("routes: [{{topics: [t], destinations: [out]}}], {relay}"));
    add("Destination", "out", "http: {url: 'https://out.example'}");
    for (index, fields) in sources.iter().enumerate() {
        add(
            "Source",
            &format!("in{index}"),
            &format!("relayRef: {{name: shop}}, topic: t, idempotencyKeyPath: $.id, {fields}"),
        );
    }
    check(&manifests, Target::Local)
}

fn warns_of(path: &str, report: &Report) -> bool {
    assert!(report.problems.is_empty(), "{:?}", report.problems);
    report.warnings.iter().any(|warning| warning.path == path)
}

#[test]
fn two_sources_on_one_subscription_get_a_warning() {
    for (path, source) in [
        ("spec.kafka.groupId", "kafka: {bootstrapServers: 'same:9092', topics: [same], groupId: same}"),
        ("spec.nats.durable", "nats: {servers: 'nats://same', stream: same, durable: same}"),
        ("spec.rabbitmq.queueName", "rabbitmq: {url: 'amqp://same', queueName: same}"),
        ("spec.pubsub.subscription", "pubsub: {subscription: projects/p/subscriptions/same}"),
        ("spec.sqs.queueUrl", "sqs: {queueUrl: 'https://sqs.eu-west-1.amazonaws.com/123456789012/same'}"),
    ] {
        assert!(warns_of(path, &report("", &[source, source])), "{source}");
        assert!(!warns_of(path, &report("", &[source, &format!("paused: true, {source}")])), "{source}");
        for (at, _) in source.match_indices("same") {
            let other = format!("{}not{}", &source[..at], &source[at..]);
            assert!(!warns_of(path, &report("", &[source, &other])), "{other}");
        }
    }
}

#[test]
fn body_that_can_be_received_but_not_forwarded_gets_a_warning() {
    for (relay, expected) in [
        ("inbox: {maxBodySize: 25MiB}", true),
        ("outbox: {maxPayloadSize: 64KiB}", true),
        ("inbox: {maxBodySize: 25MiB}, outbox: {maxPayloadSize: 32MiB}", false),
        ("", false),
    ] {
        assert_eq!(warns_of("spec.inbox.maxBodySize", &report(relay, &["http: {path: /a}"])), expected, "{relay}");
    }
}

#[test]
fn max_silence_is_at_least_a_minute() {
    assert_eq!(report("", &["http: {path: /a}, maxSilence: 59s"]).problems[0].path, "spec.maxSilence");
    assert!(report("", &["http: {path: /a}, maxSilence: 1m"]).problems.is_empty());
}
