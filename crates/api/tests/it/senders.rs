//! `http.auth` of a Source: well-known senders, and `hmac` for any other.

use std::time::Duration;

use queuebox_api::{
    Manifests, Report, Target, check,
    checked::{self, InboundAuth, SourceConnector},
};
use queuebox_core::{senders, settings::RepeatRule};

const SECRET: &str = "secretFrom: {env: S}";

fn report(http: &str) -> Report {
    report_of(&format!("http: {{path: /a, {http}}}"))
}

fn report_of(fields: &str) -> Report {
    let head =
        |kind: &str| format!("---\napiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec:");
    let source = format!("{{relayRef: {{name: a}}, consumption: pull, {fields}}}");
    let mut manifests = Manifests::default();
    manifests.add_text("m.yaml", &format!("{} {{}}\n{} {source}\n", head("Relay"), head("Source")));
    check(&manifests, Target::Local)
}

fn source(http: &str) -> checked::Source {
    let mut report = report(http);
    assert!(report.problems.is_empty(), "{http}: {:?}", report.problems);
    report.relays.remove(0).sources.remove(0)
}

fn hmac(fields: &str) -> String {
    format!("idempotencyKeyHeader: id, auth: {{hmac: {{{SECRET}, {fields}}}}}")
}

#[test]
fn hmac_can_describe_well_known_senders() {
    let five_minutes = Duration::from_secs(300);
    let paddle = r#"headerName: Paddle-Signature, separator: ";", signaturePrefix: h1=, timestampHeader: Paddle-Signature,
        timestampPrefix: ts=, timestampUnit: Seconds, signedText: "{{ timestamp }}:{{body}}""#;
    let svix = r#"headerName: svix-signature, separator: " ", signaturePrefix: "v1,", signatureEncoding: Base64,
        secretEncoding: Base64, timestampHeader: svix-timestamp, timestampUnit: Seconds,
        signedText: "{{ header.svix-id }}.{{ timestamp }}.{{ body }}""#;
    let github = "headerName: X-Hub-Signature-256";
    for (fields, sender) in
        [(paddle, senders::paddle(five_minutes)), (svix, senders::svix(five_minutes)), (github, senders::github())]
    {
        let SourceConnector::Http(http) = source(&hmac(fields)).connector else { panic!() };
        let Some(InboundAuth::Signature { schemes, .. }) = http.auth else { panic!() };
        assert_eq!(schemes, sender.schemes);
    }
}

#[test]
fn a_key_of_the_manifest_replaces_that_of_the_sender() {
    let source = source(&format!("idempotencyKeyHeader: id, auth: {{slack: {{{SECRET}}}}}"));
    assert_eq!((source.idempotency_key.header.as_deref(), source.idempotency_key.paths.len()), (Some("id"), 0));
    assert!(!source.settings.key_from_digest);
}

#[test]
fn settings_that_cannot_work_are_named() {
    let twilio = |url: &str| format!("auth: {{twilio: {{{SECRET}, url: \"{url}\"}}}}");
    for (http, said) in [
        (hmac(r#"signedText: "v0""#), "hmac.signedText: must contain {{ body }}"),
        (hmac(r#"signedText: "{{ url }}""#), "must be one of body, timestamp and header.<name>"),
        (hmac(r#"signedText: "a{{ body""#), "at character 2"),
        (hmac(r#"signedText: "{{ timestamp }}{{ body }}""#), "{{ timestamp }} requires timestampHeader"),
        (hmac(r#"signedText: "{{ header. }}{{ body }}""#), "hmac.signedText: invalid header name"),
        (hmac(r#"separator: "a""#), "hmac.separator: must be a space, or a punctuation mark"),
        (hmac(r#"separator: ",", signaturePrefix: "v1,""#), "hmac.separator: must not occur in signaturePrefix"),
        (
            hmac("timestampHeader: x-signature, timestampPrefix: t="),
            "separator and timestampPrefix must be set together",
        ),
        (hmac("timestampUnit: Seconds"), "hmac.timestampUnit: has no effect without timestampHeader"),
        (twilio("https://a.example/sms?a=1#rc=3"), "twilio.url: must not contain \"?\""),
        (twilio("/inbox/a"), "twilio.url: must be an absolute URL"),
        (format!("successStatus: 202, auth: {{paddle: {{{SECRET}}}}}"), "successStatus: the sender of spec.http.auth"),
        ("successStatus: 201, idempotencyKeyHeader: id".to_owned(), "successStatus: unsupported value 201"),
    ] {
        let report = report(&http);
        let found: Vec<String> = report.problems.iter().chain(&report.warnings).map(ToString::to_string).collect();
        assert!(found.iter().any(|it| it.contains(said)), "{http}: {found:?}");
    }
}

#[test]
fn only_the_key_that_a_sender_guarantees_is_trusted() {
    for (sender, key, rule) in [
        ("github", "", RepeatRule::Key),
        ("github", "idempotencyKeyHeader: x-github-delivery,", RepeatRule::Key),
        ("github", "idempotencyKeyHeader: X-Other,", RepeatRule::KeyAndBody),
        ("standardWebhooks", "idempotencyKeyHeader: webhook-id,", RepeatRule::Key),
        ("slack", "", RepeatRule::Key),
        ("hmac", "idempotencyKeyHeader: X-GitHub-Delivery,", RepeatRule::KeyAndBody),
    ] {
        assert_eq!(
            source(&format!("{key} auth: {{{sender}: {{{SECRET}}}}}")).settings.repeat_rule,
            rule,
            "{sender} {key}"
        );
    }
    for (key, rule) in [
        ("idempotencyKeyPath: $.id", RepeatRule::Key),
        ("idempotencyKeyPath: $.data.object.id", RepeatRule::KeyAndBody),
        ("trustIdempotencyKey: false", RepeatRule::KeyAndBody),
    ] {
        let report = report_of(&format!("{key}, http: {{path: /a, auth: {{stripe: {{{SECRET}}}}}}}"));
        assert_eq!(report.relays[0].sources[0].settings.repeat_rule, rule, "{key}");
    }
}

#[test]
fn settings_for_the_key_that_contradict_each_other_are_errors() {
    let nats = |more: &str| format!("nats: {{servers: \"nats://a\", stream: s, durable: d, {more}}}");
    let renamed = nats("attributeHeaders: {idempotencyKey: k}");
    for (field, connector, path) in [
        (
            "idempotencyKeyFrom: None, idempotencyKeyPath: $.id",
            "http: {path: /a, auth: {none: {}}}",
            "spec.idempotencyKeyPath",
        ),
        (
            "idempotencyKeyFrom: Digest",
            "http: {path: /a, auth: {none: {}}, cloudEvents: true}",
            "spec.http.cloudEvents",
        ),
        ("idempotencyKeyFrom: None", "http: {path: /a, auth: {none: {}}, keepRefused: true}", "spec.http.keepRefused"),
        ("idempotencyKeyFrom: None", &nats("idempotencyKeyFallback: Digest"), "spec.nats.idempotencyKeyFallback"),
        ("idempotencyKeyFrom: None", &renamed, "attributeHeaders.idempotencyKey"),
        ("ignoreIdempotencyKeyHeader: true", &renamed, "attributeHeaders.idempotencyKey"),
        (
            "ignoreIdempotencyKeyHeader: true",
            "http: {path: /a, auth: {none: {}}, idempotencyKeyHeader: k}",
            "only to brokers",
        ),
    ] {
        let problems = report_of(&format!("{field}, {connector}")).problems;
        assert!(matches!(&problems[..], [only] if only.to_string().contains(path)), "{field}: {problems:?}");
    }
}

#[test]
fn a_source_with_a_transform_must_say_whether_it_keeps_refused_webhooks() {
    let auth = format!("auth: {{hmac: {{{SECRET}}}}}");
    let transform = "transform: {expression: total},";
    let report = |transform: &str, http: &str| {
        report_of(&format!("idempotencyKeyPath: $.id, {transform} http: {{path: /a, {http}}}"))
    };
    let [problem] = &report(transform, &auth).problems[..] else { panic!("the Source must be refused once") };
    let advised: Vec<_> = problem.hint.as_deref().unwrap().split('"').skip(1).step_by(2).collect();
    for (transform, http, keeps) in [
        ("", auth.clone(), true),
        (transform, format!("{auth}, {}", advised[0]), true),
        (transform, format!("{auth}, {}", advised[1]), false),
        (transform, "auth: {none: {}}".to_owned(), false),
    ] {
        let report = report(transform, &http);
        assert_eq!(report.relays[0].sources[0].settings.keeps_refused, keeps, "{transform} {http}");
        assert!(!report.warnings.iter().any(|it| it.to_string().contains("keepRefused")), "{transform} {http}");
    }
}

#[test]
fn a_source_of_a_broker_must_name_its_key() {
    for connector in [
        "nats: {servers: 'nats://mq', stream: s, durable: d",
        "kafka: {bootstrapServers: 'mq:9092', topics: [t], groupId: g",
        "kafka: {bootstrapServers: 'mq:9092', topics: [t], groupId: g, idempotencyFromRecordKey: true",
        "rabbitmq: {url: 'amqp://mq', queueName: q",
        "sqs: {queueUrl: 'https://sqs.eu-west-1.amazonaws.com/123456789012/q'",
        "pubsub: {subscription: projects/shop-1/subscriptions/orders",
    ] {
        let paths = |fields: &str, more: &str| {
            let report = report_of(&format!("{fields} {connector}{more}}}"));
            assert!(report.problems.is_empty(), "{fields} {connector}: {:?}", report.problems);
            report.relays[0].sources[0].idempotency_key.paths.clone()
        };
        for fields in ["", "trustIdempotencyKey: true,"] {
            let problems = report_of(&format!("{fields} {connector}}}")).problems;
            let [problem] = &problems[..] else { panic!("{connector}: {problems:?}") };
            let advised = problem.hint.as_deref().unwrap().split('"').nth(1).unwrap();
            assert_eq!(paths(&format!("{fields} {advised},"), ""), ["$.id"]);
        }
        for fields in ["idempotencyKeyPath: [],", "idempotencyKeyExpression: eventId,", "payloadFormat: Bytes,"] {
            assert!(paths(fields, "").is_empty(), "{fields}");
        }
        assert!(paths("", ", attributeHeaders: {idempotencyKey: ce-id}").is_empty());
    }
}

#[test]
fn handshakes_that_would_lose_events_or_reveal_secrets_are_errors() {
    let signed = format!("hmac: {{{SECRET}}}");
    let token = "queryToken: {tokenFrom: {env: T}}";
    for (auth, handshake, said) in [
        (token, "responseText: ok", "matches every event"),
        (token, "when: {type: a}", "unknown field"),
        (token, "when: {'body.a[0]': a}", "body.items.0.id"),
        (token, "responseText: '<b>{{ query.a }}</b>'", "one placeholder"),
        (token, "method: GET, responseText: '{{ body.a }}'", "only POST"),
        (token, "method: HEAD, responseText: ok", "has no body"),
        (token, "responseText: '{{ query.token }}'", "has a credential"),
        (token, "responseText: '{{ header.cookie }}'", "has a credential"),
        (token, "responseText: '{{ hmac body.a }}'", "verified by its own HMAC"),
        (&signed, "skipAuth: true, responseJson: {a: '{{ hmac body.a }}'}", "verified by its own HMAC"),
        (&signed, "responseText: '{{ hmac query.a }}'", "takes only body.PATH"),
    ] {
        let problems =
            report(&format!("idempotencyKeyHeader: id, auth: {{{auth}}}, handshakes: [{{{handshake}}}]")).problems;
        assert!(matches!(&problems[..], [only] if only.to_string().contains(said)), "{handshake}: {problems:?}");
    }
}
