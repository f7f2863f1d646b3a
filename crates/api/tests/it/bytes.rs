//! `payloadFormat: Bytes` of a Source.

use queuebox_api::{Manifests, Report, Target, check};
use queuebox_core::settings::BodyMode;

fn report(fields: &str) -> Report {
    let head =
        |kind: &str| format!("---\napiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec:");
    let source = format!("{{relayRef: {{name: a}}, consumption: pull, payloadFormat: Bytes, {fields}}}");
    let mut manifests = Manifests::default();
    manifests.add_text("m.yaml", &format!("{} {{}}\n{} {source}\n", head("Relay"), head("Source")));
    check(&manifests, Target::Local)
}

#[test]
fn a_broker_source_has_no_default_path() {
    let report = report("kafka: {bootstrapServers: 'kafka:9092', topics: [orders], groupId: shop}");
    assert!(report.problems.is_empty(), "{report:?}");
    let source = &report.relays[0].sources[0];
    assert_eq!(source.settings.body_mode, BodyMode::Bytes);
    assert!(source.idempotency_key.paths.is_empty() && !source.settings.had_default_key_path);
}

#[test]
fn what_reads_the_body_is_an_error() {
    let http = "http: {path: /a, auth: {none: {}}, idempotencyKeyHeader: id}";
    for (fields, problem) in [
        (format!("{http}, aggregateIdPath: $.id"), "spec.aggregateIdPath"),
        (format!("{http}, transform: {{expression: $}}"), "spec.transform"),
        ("http: {path: /a, auth: {none: {}}, cloudEvents: true}".to_owned(), "spec.http.cloudEvents"),
        ("http: {path: /a, auth: {paddle: {secretFrom: {env: S}}}}".to_owned(), "spec.payloadFormat"),
    ] {
        let problems = format!("{:?}", report(&fields).problems);
        assert!(problems.contains(problem) && problems.contains("Bytes"), "{fields}: {problems}");
    }
}
