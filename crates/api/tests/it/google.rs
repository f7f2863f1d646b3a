//! `pubsub`, `googleIam` and `auth.google`. Manifests are only checked, so nothing connects.

use crate::aws::report;

const TOPIC: &str = "topic: projects/p/topics/orders, region: us-east1";

#[test]
fn a_destination_that_cannot_work_is_refused() {
    for (pubsub, rest, expected) in [
        ("topic: orders, ordered: false", "", "must be like projects/my-project/topics/orders"),
        ("topic: projects/../topics/abc, ordered: false", "", "must be like"),
        ("topic: 'projects/p/topics/abc?d', ordered: false", "", "invalid name"),
        ("topic: projects/p/topics/orders", "", "only within a region"),
        ("topic: projects/p/topics/orders, region: a.example/1", "", "must be a region"),
        ("topic: projects/p/topics/orders, region: us-east1-b", "", "must be a region"),
        (TOPIC, "headers: {google-id: a}", "begin with goog"),
        (TOPIC, "omitHeaders: [x-message-id]", "subscribers need it"),
        (TOPIC, "batch: {maxWait: 1s}", "unsupported with pubsub"),
        (TOPIC, "batch: {maxMessages: 1001}", "1000"),
        (&format!("{TOPIC}, messageAttributes: [a]"), "cloudEvents: {}", "ce-specversion"),
    ] {
        let error = report("", &format!("pubsub: {{{pubsub}}}, {rest}")).into_relay(None).unwrap_err();
        assert!(format!("{error:?}").contains(expected), "{expected}: {error:?}");
    }
}

#[test]
fn a_login_that_cannot_work_is_refused() {
    for (server, http, expected) in [
        ("tls: {mode: Prefer}", "url: 'http://h'", "googleIam requires TLS"),
        ("passwordFrom: {env: A}", "url: 'http://h'", "replaces the password"),
        ("", "urlFrom: {env: A}, auth: {google: {}}", "required without url"),
    ] {
        let relay = format!("database: {{mysql: {{host: h, database: d, username: u, googleIam: true, {server}}}}}");
        let error = report(&relay, &format!("http: {{{http}}}")).into_relay(None).unwrap_err();
        assert!(format!("{error:?}").contains(expected), "{expected}: {error:?}");
    }
}
