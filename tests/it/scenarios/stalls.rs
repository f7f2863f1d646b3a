//! Messages that stop or are turned away without any error in the worker are named all the same.

use std::time::Duration;

use queuebox_testkit::{self as testkit, Answer};
use serde_json::{Value, json};

use super::{
    causes::said,
    inbound::{github, github_signature},
};
use crate::{
    brokers::{BROKERS, Broker, BrokerKind, Message},
    support::{Answered, Kind, OutboxRow, PATIENCE, World, on_every_database},
};

/// A trigger that leaves rows pending without an error, and the statement that removes it.
fn ignoring_updates(kind: Kind, table: &str) -> (String, String) {
    let head = format!("CREATE TRIGGER keep_{table} BEFORE UPDATE ON {table} FOR EACH ROW");
    match kind {
        Kind::Postgres => (
            format!(
                "CREATE FUNCTION keep_{table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$; \
                 {head} EXECUTE FUNCTION keep_{table}()"
            ),
            format!("DROP TRIGGER keep_{table} ON {table}"),
        ),
        Kind::Mysql => (format!("{head} SET NEW.state = OLD.state"), format!("DROP TRIGGER keep_{table}")),
        _ => (format!("{head} BEGIN SELECT RAISE(IGNORE); END"), format!("DROP TRIGGER keep_{table}")),
    }
}

fn kinds(status: &Value) -> Vec<&str> {
    status["causes"].as_array().unwrap().iter().filter_map(|cause| cause["kind"].as_str()).collect()
}

async fn rows_that_stay_pending_without_an_error_are_named(kind: Kind) {
    let world = World::on(kind).await.source("work", json!({}));
    let world = world.destination("receiver", json!({ "limits": { "maxInFlight": 2 } }));
    world.migrate().await;
    let tables = ["outbox", "inbox"];
    for table in tables {
        world.db.execute(&ignoring_updates(kind, table).0).await;
    }
    // The messages are sent again and again, and keep the destination at its limit. This keeps that cheap.
    world.receiver.answer_always(Answer::ok().after(Duration::from_millis(200)));
    let ids = world.db.insert_all((0..6).map(|n| OutboxRow::new("order", n).key(&format!("k{n}")))).await;
    let worker = world.start().await;
    worker.post("work", r#"{"id":1}"#).await.accepted();
    let detail = worker.wait_component("inbox-relay", "down").await;
    assert!(detail.starts_with("Forwarding of the inbox stalled for "), "{detail}");
    assert_eq!(world.db.row("SELECT count(*) AS n FROM outbox").await["n"], 6, "a row that stays pending has no copy");
    worker.wait_component("outbox-poller", "down").await;
    let explained = said(&world, &worker, "explain", &["Delivery stalled for ", " to receiver is due"]).await;
    assert!(ids.iter().any(|id| explained.contains(id)), "{explained}");
    assert_eq!(worker.get("/readyz").await.status, 200, "the pod stays in its Service");
    for table in tables {
        world.db.execute(&ignoring_updates(kind, table).1).await;
    }
    testkit::eventually("the worker is healthy again", PATIENCE, || async {
        (worker.get("/health/ready").await.status == 200).then_some(())
    })
    .await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sources_whose_inserts_a_trigger_skips_are_stalled_and_lose_nothing() {
    let mut world = World::on(Kind::Postgres).await.relay(json!({ "inbox": { "storeRetryWindow": "10m" } }));
    for (number, kind) in BROKERS.into_iter().enumerate() {
        let (name, line) = (format!("in{number}"), Broker::shared(kind).await.line().await);
        line.publish(&Message::numbered(0..3)).await;
        world = world.source(&name, line.as_source()).source(&name, json!({ "consumption": "pull" }));
        // Messages that the worker has taken are no longer the broker's backlog.
        let one_at_a_time = match kind {
            BrokerKind::RabbitMq => json!({ "rabbitmq": { "prefetchCount": 1 } }),
            BrokerKind::Kafka => json!({ "kafka": { "maxPollRecords": 1 } }),
            BrokerKind::Nats => json!({ "nats": { "batchSize": 1 } }),
        };
        world = world.source(&name, one_at_a_time);
    }
    world.migrate().await;
    let skip = "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$; \
                CREATE TRIGGER skip BEFORE INSERT ON inbox FOR EACH ROW EXECUTE FUNCTION skip()";
    world.db.execute(skip).await;
    let worker = world.start().await;
    for name in ["in0", "in1", "in2"] {
        testkit::eventually(&format!("source {name} is stalled"), PATIENCE, || async {
            let status = worker.get("/status").await.json();
            let mut causes = status["causes"].as_array()?.iter();
            let cause = causes.find(|cause| cause["kind"] == "SourceStalled" && cause["name"] == name)?;
            cause["reason"].as_str()?.contains("look for a trigger").then_some(())
        })
        .await;
    }
    world.db.execute("DROP TRIGGER skip ON inbox").await;
    world.db.wait_states("inbox", &[("pending", 9)]).await;
    world.finish().await;
}

#[tokio::test]
async fn a_webhook_that_a_trigger_skips_is_to_be_sent_again() {
    let world = World::on(Kind::Sqlite).await.source("work", json!({}));
    let world = world.relay(json!({ "inbox": { "storeTimeout": "1s" } }));
    world.migrate().await;
    world.db.execute("CREATE TRIGGER skip BEFORE INSERT ON inbox BEGIN SELECT RAISE(IGNORE); END").await;
    let worker = world.start().await;
    assert_eq!(worker.post("work", r#"{"id":1}"#).await.status, 500);
    world.finish().await;
}

#[tokio::test]
async fn rejected_webhooks_are_counted_logged_and_named_on_mysql() {
    let world = github(World::on(Kind::Mysql).await).relay(json!({ "inbox": { "maxBodySize": "1KiB" } }));
    let worker = world.start().await;
    let rejected = async |source: &str, status: &str| {
        worker.metric("queuebox_webhooks_rejected_total", &[("source", source), ("status", status)]).await
    };
    assert_eq!(rejected("github", "401").await, Some(0.0), "an alert needs the sample before the first rejection");
    let post = async |source: &str, signed: &str, body: &str| {
        let signature = github_signature(signed);
        let headers = [("X-GitHub-Delivery", "1"), ("X-GitHub-Event", "push"), ("X-Hub-Signature-256", &signature)];
        worker.post_with(source, &headers, body).await.status
    };
    for _ in 0..20 {
        assert_eq!(post("github", "another body", "{}").await, 401);
    }
    assert_eq!(post("github", "{}", "{}").await, 202);
    assert_eq!(Answered::of(reqwest::Client::new().get(worker.url("/inbox/github"))).await.status, 405);
    assert_eq!(post("github", "", &" ".repeat(2_000)).await, 413);
    assert_eq!(post(testkit::CANARY, "{}", "{}").await, 404);
    for (source, status, count) in [("github", "401", 20), ("github", "413", 1), ("github", "405", 0), ("", "404", 1)] {
        assert_eq!(rejected(source, status).await, Some(f64::from(count)), "{source} {status}");
    }
    let parts = [
        "20 webhooks of Source github rejected with 401",
        "compare spec.http.auth of the Source",
        "1 webhook of Source github rejected with 413",
        "raise inbox.maxBodySize",
        "1 webhook rejected with 404",
    ];
    assert!(!said(&world, &worker, "explain", &parts).await.contains(testkit::CANARY));
    assert!(kinds(&worker.get("/status").await.json()).contains(&"WebhooksRejected"));
    assert!(worker.get("/console").await.body.contains(parts[0]));
    assert_eq!(worker.get("/health/ready").await.status, 200, "a stranger can't make a worker unhealthy");
    worker.process.wait_output("webhook rejected: no Source has the path", PATIENCE).await;
    worker.process.wait_output("paths=\"/inbox/", PATIENCE).await;
    let log = worker.process.output();
    assert!((1..=3).contains(&log.matches("compare spec.http.auth").count()), "one line a minute:\n{log}");
    world.finish().await;
}

on_every_database!(rows_that_stay_pending_without_an_error_are_named);
