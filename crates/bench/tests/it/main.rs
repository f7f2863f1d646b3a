//! A run of every suite, small: the counts and the shape of its report. No figure is judged here; a busy machine has bad ones.
#![allow(clippy::unwrap_used, clippy::panic)]

use queuebox_bench::{Given, Measured, Options, OtherRelay, Suite, run};
use queuebox_testkit as testkit;

const MESSAGES: u64 = 600;

async fn small(suites: &[Suite], given: Given) -> Vec<Measured> {
    // What other tests write would be counted as well.
    let server = testkit::private_postgres().await;
    let options = Options {
        suites: suites.to_vec(),
        messages: MESSAGES,
        messages_few: 20,
        keys: 40,
        depths: vec![200, 1_000],
        held: 1_000,
        snapshot_seconds: 2,
        snapshot_rate: 400,
        given: Given { database_url: Some(server.url()), ..given },
        ..Options::default()
    };
    let report = run(&options, |_| ()).await.unwrap_or_else(|error| panic!("{error:#}"));
    assert!(report.notes.iter().any(|note| note.contains("fsync")), "the server does not flush: {:?}", report.notes);
    let json: serde_json::Value = serde_json::from_str(&report.json().unwrap()).unwrap();
    assert_eq!(json["suites"].as_array().unwrap().len(), report.suites.len());
    report.suites
}

fn assert_counted(measured: &[Measured], wanted: &[(&str, u64)]) {
    let counted: Vec<_> = measured.iter().map(|suite| (suite.suite.as_str(), suite.messages)).collect();
    assert_eq!(counted, wanted);
    for suite in measured {
        assert!(suite.messages_per_second > 0.0 && suite.log_bytes_per_message.unwrap() > 0.0, "{suite:?}");
    }
}

#[tokio::test]
async fn database_suites_count_every_message() {
    let suites = [
        Suite::Naive,
        Suite::ClaimBatch,
        Suite::Null,
        Suite::Delete,
        Suite::OneKey,
        Suite::Workers2,
        Suite::Depth,
        Suite::Held,
    ];
    let measured = small(&suites, Given::default()).await;
    assert_counted(
        &measured,
        &[
            ("naive", 20),
            ("claim-batch", MESSAGES),
            ("null", MESSAGES),
            ("delete", MESSAGES),
            ("one-key", MESSAGES),
            ("workers-2", MESSAGES),
            ("depth-200", 200),
            ("depth-1000", MESSAGES),
            ("held", MESSAGES),
        ],
    );
    // The one figure that does not depend on the machine: lanes write once where a claim writes twice.
    let log = |name: &str| measured.iter().find(|suite| suite.suite == name).unwrap().log_bytes_per_message.unwrap();
    assert!(log("null") < log("claim-batch"), "{measured:#?}");
}

#[tokio::test]
async fn http_and_latency_suites_have_quantiles() {
    let measured = small(&[Suite::Http, Suite::InboxHttp, Suite::Latency, Suite::Snapshot], Given::default()).await;
    assert_counted(
        &measured,
        &[
            ("http", MESSAGES),
            ("inbox-http", MESSAGES),
            ("latency", 20),
            ("snapshot-free", 800),
            ("snapshot-free-poll", 800),
            ("snapshot-held", 800),
            ("snapshot-held-poll", 800),
        ],
    );
    assert!(measured.iter().all(|suite| suite.p50_ms.unwrap() <= suite.p99_ms.unwrap()), "{measured:#?}");
}

#[tokio::test]
async fn broker_suites_count_both_ways() {
    let given = Given {
        rabbitmq_url: Some(testkit::rabbitmq().await.fresh_vhost().await),
        kafka_bootstrap: Some(testkit::kafka().await.bootstrap()),
        nats_url: Some(testkit::nats().await.url()),
        ..Given::default()
    };
    let suites =
        [Suite::Nats, Suite::Kafka, Suite::RabbitMq, Suite::InboxNats, Suite::InboxKafka, Suite::InboxRabbitMq];
    let measured = small(&suites, given).await;
    let wanted: Vec<(&str, u64)> = suites.iter().map(|suite| (suite.name(), MESSAGES)).collect();
    assert_counted(&measured, &wanted);
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn the_mock_of_sqs_gets_every_message_in_order() {
    assert_counted(&small(&[Suite::Sqs], Given::default()).await, &[("sqs", MESSAGES)]);
}

#[tokio::test]
async fn another_program_is_a_suite() {
    let others =
        vec!["other=test -n \"$BENCH_DATABASE_URL\" && test \"$BENCH_ROWS\" = 10".parse::<OtherRelay>().unwrap()];
    let given = Given { database_url: Some(testkit::postgres().await.url()), ..Given::default() };
    let options = Options { suites: Vec::new(), messages: 10, given, others, ..Options::default() };
    let report = run(&options, |_| ()).await.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!((report.suites[0].suite.as_str(), report.suites[0].messages), ("other", 10));
    let failing = Options { others: vec!["other=exit 3".parse().unwrap()], ..options };
    assert!(format!("{:#}", run(&failing, |_| ()).await.unwrap_err()).contains("exited with"));
}
