//! `sqs`, `sns` and `awsIam`. Manifests are only checked: nothing connects to the hosts here.

use queuebox_api::{
    Manifests, Report, Target, check,
    checked::{DatabaseLogin, DatabaseServer, DestinationConnector, TlsMode},
};

const QUEUE: &str = "queueUrl: 'https://sqs.eu-west-1.amazonaws.com/1/q'";
const RDS: &str = "host: a-b-1.x.us-gov-west-1.rds.amazonaws.com, database: d, username: u";

pub(crate) fn report(relay: &str, destination: &str) -> Report {
    let head = |kind| format!("---\napiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec:");
    let relay = format!("{{routes: [{{topics: [t], destinations: [a]}}], {relay}}}");
    let mut manifests = Manifests::default();
    manifests.add_text("m.yaml", &format!("{} {relay}\n{} {{{destination}}}\n", head("Relay"), head("Destination")));
    check(&manifests, Target::Local)
}

#[test]
fn only_the_url_of_a_queue_at_aws_leads_to_aws() {
    for (fields, region, endpoint) in [
        (QUEUE, "eu-west-1", None),
        (&format!("{QUEUE}, endpoint: 'http://127.0.0.1:1/'"), "eu-west-1", Some("http://127.0.0.1:1")),
        ("queueUrl: 'http://127.0.0.1:2/1/q.fifo', region: r", "r", Some("http://127.0.0.1:2")),
    ] {
        let relay = report("", &format!("sqs: {{{fields}}}")).into_relay(None).unwrap();
        let DestinationConnector::Sqs(sqs) = &relay.destinations[0].connector else { panic!() };
        let service = &sqs.sending.service;
        assert_eq!((service.identity.region.as_str(), service.endpoint.as_deref()), (region, endpoint));
    }
}

#[test]
fn a_token_goes_only_to_a_verified_server_by_default() {
    let spec =
        format!("database: {{postgres: {{{RDS}, awsIam: {{}}}}}}, wakeUp: {{connection: {{host: h, tls: {{}}}}}}");
    let relay = report(&spec, &format!("sqs: {{{QUEUE}}}")).into_relay(None).unwrap();
    let DatabaseServer::Postgres(server) = &relay.database.server else { panic!() };
    for server in [server, relay.wake_up.connection.as_ref().unwrap()] {
        assert!(matches!(&server.login, DatabaseLogin::AwsIam { identity, .. } if identity.region == "us-gov-west-1"));
        assert_eq!(server.tls.mode, TlsMode::VerifyFull);
    }
}

#[test]
fn what_cannot_work_is_named() {
    let sqs = |more: &str| format!("sqs: {{{QUEUE}, {more}}}");
    let database = |kind: &str, more: &str| format!("database: {{{kind}: {{{RDS}, awsIam: {{}}, {more}}}}}");
    let msk = "kafka: {bootstrapServers: 'k:1', topic: t, tls: {}, sasl: {mechanism: OAUTHBEARER, awsIam: {}}}";
    let none = String::new;
    for (relay, destination, expected) in [
        (none(), "sqs: {queueUrl: 'http://h/1/q'}".to_owned(), "spec.sqs.region: required"),
        (none(), "sqs: {queueUrl: 'http://h/q', region: r}".to_owned(), "spec.sqs.queueUrl: must be like"),
        (none(), "sns: {topicArn: 'arn:aws:sqs:r:1:q'}".to_owned(), "spec.sns.topicArn: must be like"),
        (none(), sqs("region: us-east-1"), "spec.sqs.region: queueUrl is in eu-west-1"),
        (none(), sqs("roleArn: relay"), "spec.sqs.roleArn: must be like"),
        (none(), sqs("endpoint: 'http://u:p@h'"), "spec.sqs.endpoint: must not contain credentials"),
        (none(), sqs("messageAttributes: [AWS.a]"), "messageAttributes[0]: invalid name"),
        (none(), sqs("") + ", headers: {'a!': b}", "spec.headers.a!: invalid name"),
        (none(), sqs("messageAttributes: [a]") + ", headers: {b: c}", "spec.headers.b: has no effect"),
        (none(), sqs("") + ", cloudEvents: {}", "spec.cloudEvents.mode: Binary needs more"),
        (none(), msk.to_owned(), "spec.kafka.sasl.awsIam.region: required"),
        (database("mysql", "tls: {mode: Prefer}"), sqs(""), "mysql.tls.mode: awsIam requires TLS"),
        (database("postgres", "passwordFrom: {env: P}"), sqs(""), "postgres.awsIam: replaces the password"),
        (database("sqlserver", ""), sqs(""), "sqlserver.awsIam: supported only on"),
        (database("postgres", "") + ", wakeUp: {connection: {tls: {mode: Disable}}}", sqs(""), "awsIam requires TLS"),
    ] {
        let report = report(&relay, &destination);
        let found: Vec<String> = report.problems.iter().chain(&report.warnings).map(ToString::to_string).collect();
        assert!(found.iter().any(|problem| problem.contains(expected)), "{expected}: {found:?}");
    }
}
