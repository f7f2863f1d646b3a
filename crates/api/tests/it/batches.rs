//! What `batch`, `headerTemplates`, `successWhen` and token logins do not combine with.

use queuebox_api::{Manifests, Target, check};

pub(super) fn findings(kind: &str, spec: &str) -> String {
    let mut manifests = Manifests::default();
    manifests.add_text(
        kind,
        &format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}"),
    );
    let report = check(&manifests, Target::Local);
    format!("{:?} {:?}", report.problems, report.warnings)
}

#[test]
fn settings_of_a_destination_that_cannot_work_are_named() {
    for (http, others, expected) in [
        ("method: GET", "batch: {}", "GET sends none"),
        ("successStatuses: [409]", "batch: {}", "would mark all messages"),
        ("", "batch: {maxWait: 6s}", "at most 5s"),
        ("", "batch: {maxWait: 2s}, maxAge: 1s", "less than maxAge"),
        ("", "batch: {transform: {expression: '$key'}}", "unknown variable $key"),
        ("", "batch: {transform: {expression: '('}}", "spec.batch.transform.expression"),
        ("", "batch: {transform: {expression: '$', onError: Skip}}", "must be Fail or Dead"),
        ("", "batch: {transform: {expression: '$'}}, cloudEvents: {}", "defines the body"),
        ("", "batch: {}, onDeadLetter: HoldKey", "keeps a part of a request"),
        ("", "batch: {maxMessages: 0}", "maxMessages"),
        ("", "batch: {}, cloudEvents: {mode: Binary}", "must be Structured"),
        ("", "batch: {format: JsonLines}, cloudEvents: {}", "must be JsonArray"),
        ("", "batch: {}, headerTemplates: {A: '{{ key }}'}", "different values"),
        ("", "headers: {a: b}, headerTemplates: {A: '{{ key }}'}", "duplicate header"),
        ("", "headerTemplates: {Host: '{{ key }}'}", "must not depend"),
        ("", "headerTemplates: {X-Topic: '{{ key }}'}", "has no effect"),
        ("", "limits: {requestsPerSecond: 1, requestsPerMinute: 1}", "at most one"),
        ("", "transform: {expression: '$kye'}", "unknown variable $kye"),
        ("successWhen: '$key = 1'", "", "unknown variable $key"),
        ("successStatuses: [200]", "", "successStatuses[0]"),
        ("successStatuses: [409], permanentStatuses: [409]", "", "also in permanentStatuses"),
    ] {
        let found = findings("Destination", &format!("http: {{url: 'https://h/', {http}}}, {others}"));
        assert!(found.contains(expected), "{http} {others}: {found}");
    }
    assert!(
        findings("Destination", "nats: {servers: 'h:1', subject: s}, batch: {}")
            .contains("only with http, kafka and pubsub")
    );
}

#[test]
fn a_kafka_batch_has_limits_but_no_body() {
    let with = |more: &str| findings("Destination", &format!("kafka: {{bootstrapServers: 'h:1', topic: t}}, {more}"));
    for field in ["format: JsonArray", "element: Payload", "transform: {expression: '$'}", "maxWait: 1s"] {
        let found = with(&format!("batch: {{{field}}}"));
        assert!(found.contains("unsupported with kafka"), "{field}: {found}");
    }
    let others = "cloudEvents: {mode: Binary}, headerTemplates: {A: '{{ key }}'}, onDeadLetter: HoldKey";
    assert_eq!(with(&format!("{others}, batch: {{maxMessages: 5, maxBytes: 1Ki}}")), with(others));
}

#[test]
fn a_token_replaces_the_password_and_needs_tls() {
    let server = "host: h, database: d, username: u, oauth2: {tokenUrl: 'https://h/', clientAssertionFrom: {file: /t}}";
    for kind in ["postgres", "mysql", "sqlserver"] {
        for (more, expected) in
            [("passwordFrom: {env: P}", "replaces the password"), ("tls: {mode: Prefer}", "requires TLS")]
        {
            let found = findings("Relay", &format!("database: {{{kind}: {{{server}, {more}}}}}"));
            assert!(found.contains(expected), "{kind}: {found}");
        }
    }
}

#[test]
fn kafka_has_batches_unless_the_manifests_count_its_messages() {
    let has_batches = |outbox: &str, more: &str| {
        let mut manifests = Manifests::default();
        let object = |kind: &str, spec: String| {
            format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}\n")
        };
        let relay = "database: {sqlite: {path: a.db}}, routes: [{topics: ['**'], destinations: [a]}]";
        manifests.add_text("relay", &object("Relay", format!("{relay}, outbox: {{{outbox}}}")));
        manifests
            .add_text("out", &object("Destination", format!("kafka: {{bootstrapServers: 'h:1', topic: t}}, {more}")));
        let report = check(&manifests, Target::Local);
        assert!(report.problems.is_empty(), "{:?}", report.problems);
        report.relays[0].destinations[0].batch.is_some()
    };
    assert!(has_batches("", "") && has_batches("maxInFlight: 4096", "limits: {adaptive: false}"));
    assert!(!has_batches("maxInFlight: 8", ""));
    for limit in ["maxInFlight: 8", "requestsPerSecond: 8", "requestsPerMinute: 8"] {
        assert!(!has_batches("", &format!("limits: {{{limit}}}")), "{limit}");
        assert!(has_batches("", &format!("limits: {{{limit}}}, batch: {{}}")), "{limit}");
    }
}
