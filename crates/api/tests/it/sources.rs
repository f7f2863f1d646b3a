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
fn the_second_source_on_a_subscription_is_refused() {
    for (path, source) in [
        ("spec.kafka.groupId", "kafka: {bootstrapServers: 'same:9092', topics: [same], groupId: same}"),
        ("spec.nats.durable", "nats: {servers: 'nats://same', stream: same, durable: same}"),
        ("spec.rabbitmq.queueName", "rabbitmq: {url: 'amqp://same', queueName: same}"),
        ("spec.pubsub.subscription", "pubsub: {subscription: projects/p/subscriptions/same}"),
        ("spec.sqs.queueUrl", "sqs: {queueUrl: 'https://sqs.eu-west-1.amazonaws.com/123456789012/same'}"),
    ] {
        let shared = report("", &[source, source]);
        let refused: Vec<_> = shared.problems.iter().map(|it| (it.name.as_str(), it.path.as_str())).collect();
        assert_eq!(refused, [("in1", path)]);
        assert!(!warns_of(path, &report("", &[source, &format!("paused: true, {source}")])), "{source}");
        for (at, _) in source.match_indices("same") {
            let other = format!("{}not{}", &source[..at], &source[at..]);
            assert!(!warns_of(path, &report("", &[source, &other])), "{other}");
        }
    }
}

#[test]
fn another_spelling_of_a_server_is_the_same_server() {
    let source = |servers| format!("nats: {{servers: '{servers}', stream: s, durable: d}}");
    for servers in ["127.0.0.1:4222", "nats://127.0.0.1:4222/", "nats://LocalHost", "nats://b, tls://localhost:4222"] {
        assert_eq!(report("", &[&source("nats://127.0.0.1:4222"), &source(servers)]).problems.len(), 1, "{servers}");
    }
    assert!(report("", &[&source("localhost"), &source("localhost:4223")]).problems.is_empty());
}

#[test]
fn two_sources_may_read_a_stream_if_both_say_so() {
    let source = |is_stream| format!("rabbitmq: {{url: 'amqp://a', queueName: q, stream: {is_stream}}}");
    assert!(!warns_of("spec.rabbitmq.queueName", &report("", &[&source(true), &source(true)])));
    assert_eq!(report("", &[&source(true), &source(false)]).problems.len(), 1);
}

#[test]
fn one_durable_under_two_logins_gets_a_warning_because_their_accounts_may_differ() {
    let source = |user| {
        format!("nats: {{servers: 'nats://a', stream: s, durable: d, username: {user}, passwordFrom: {{env: P}}}}")
    };
    assert!(warns_of("spec.nats.durable", &report("", &[&source("a"), &source("b")])));
    assert_eq!(report("", &[&source("a"), &source("a")]).problems.len(), 1);
}

#[test]
fn an_http_source_needs_auth_or_says_that_it_has_none() {
    for (address, auth, is_refused) in [
        ("127.0.0.1", "", true),
        ("0.0.0.0", "", true),
        ("0.0.0.0", ", auth: {none: {}}", false),
        ("0.0.0.0", ", auth: {bearer: {tokenFrom: {env: T}}}", false),
    ] {
        let found = report(&format!("http: {{address: {address}}}"), &[&format!("http: {{path: /a{auth}}}")]).problems;
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.path.as_str())), &["spec.http.auth"][..is_refused.into()]);
        assert!(found.iter().all(|it| it.to_string().contains("\"auth: {none: {}}\"")), "{found:?}");
    }
    // Strangers must not fill the table.
    let kept = report("", &["http: {path: /a, auth: {none: {}}, keepRefused: true}"]);
    assert_eq!(kept.problems[0].path, "spec.http.keepRefused");
}

#[test]
fn body_that_can_be_received_but_not_forwarded_gets_a_warning() {
    for (relay, expected) in [
        ("inbox: {maxBodySize: 25MiB}", true),
        ("outbox: {maxPayloadSize: 64KiB}", true),
        ("inbox: {maxBodySize: 25MiB}, outbox: {maxPayloadSize: 32MiB}", false),
        ("", false),
    ] {
        assert_eq!(
            warns_of("spec.inbox.maxBodySize", &report(relay, &["http: {path: /a, auth: {none: {}}}"])),
            expected,
            "{relay}"
        );
    }
}

#[test]
fn a_relay_takes_the_largest_body_of_its_known_senders_by_default() {
    let github = "http: {path: /a, auth: {github: {secretFrom: {env: S}}}}";
    let meta = "http: {path: /b, auth: {meta: {secretFrom: {env: S}, verifyTokenFrom: {env: T}}}}";
    let stripe = "http: {path: /c, auth: {stripe: {secretFrom: {env: S}}}}";
    for (relay, sources, mebibytes) in [
        ("", &[stripe][..], 1),
        ("", &[meta], 4),
        ("", &[github, meta, stripe], 25),
        ("inbox: {maxBodySize: 2MiB}", &[github], 2),
        ("inbox: {maxBytesInFlight: 8MiB}", &[github], 8),
    ] {
        let report = report(relay, sources);
        assert!(!warns_of("spec.inbox.maxBodySize", &report));
        assert_eq!(report.relays[0].inbox.max_body_bytes, mebibytes << 20, "{relay} {sources:?}");
    }
}

#[test]
fn max_silence_is_at_least_a_minute() {
    assert_eq!(
        report("", &["http: {path: /a, auth: {none: {}}}, maxSilence: 59s"]).problems[0].path,
        "spec.maxSilence"
    );
    assert!(report("", &["http: {path: /a, auth: {none: {}}}, maxSilence: 1m"]).problems.is_empty());
}

#[test]
fn a_field_in_no_auth_is_not_ignored() {
    let problems = report("", &["http: {path: /a, auth: {none: {bearer: {}}}}"]).problems;
    assert_eq!(Vec::from_iter(problems.iter().map(|it| it.path.as_str())), ["spec.http.auth.none"]);
}
