//! SQS, and the identity of a pod, against an emulator.

use std::collections::BTreeSet;

use queuebox_testkit::{self as testkit, AWS_REGION, Answer, Aws, CANARY, Proxy, ProxyMode, Recorder};
use serde_json::{Value, json};

use super::apis::TokenGate;
use crate::support::{Db, Kind, OutboxRow, PATIENCE, World, number, text};

pub(super) fn with_environment(world: World, aws: &Aws) -> World {
    aws.environment().iter().fold(world, |world, (name, value)| world.env(name, value))
}

#[tokio::test]
async fn rows_reach_a_fifo_queue_once_and_in_order_through_a_kill() {
    let aws = testkit::aws().await;
    let (url, proxy) = (aws.create_queue(&(testkit::unique("qb") + ".fifo")).await, Proxy::to(aws.port()).await);
    let role = "arn:aws:iam::123456789012:role/queuebox";
    let sqs = json!({ "queueUrl": url, "region": AWS_REGION, "endpoint": proxy.url(), "roleArn": role });
    let world = with_environment(World::on(Kind::Sqlite).await, &aws)
        .destination("queue", json!({ "sqs": sqs }))
        .routes(&[("**", &["queue"])]);
    let rows = |numbers: std::ops::Range<i64>| numbers.map(|n| OutboxRow::new("t", n).key(&format!("k{}", n % 3)));
    let worker = world.start().await;
    world.db.insert_all(rows(0..3)).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;

    // The worker dies without knowing that the queue has a message.
    proxy.set(ProxyMode::HoldReplies);
    world.db.insert_all(rows(3..30)).await;
    testkit::eventually("an unconfirmed message", PATIENCE, async || (aws.outstanding(&url).await > 3).then_some(()))
        .await;
    worker.process.kill9().await;
    proxy.set(ProxyMode::Pass);
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 30)]).await;

    let messages = aws.drain(&url).await;
    for key in 0..3 {
        let of_key = messages.iter().filter(|message| message["Attributes"]["MessageGroupId"] == format!("k{key}"));
        let numbers = of_key.map(|message| number(&serde_json::from_str(text(message, "Body")).unwrap(), "n"));
        assert_eq!(numbers.collect::<Vec<_>>(), (key..30).step_by(3).collect::<Vec<_>>());
    }
    world.finish().await;
}

#[tokio::test]
async fn two_workers_store_the_groups_of_a_fifo_queue_in_order_through_a_kill() {
    let aws = testkit::aws().await;
    let (url, proxy) = (aws.create_queue(&(testkit::unique("qb") + ".fifo")).await, Proxy::to(aws.port()).await);
    let entry = |n: i64| {
        let (id, body) = (n.to_string(), json!({ "id": n, "order": n % 3 }).to_string());
        json!({ "Id": id, "MessageDeduplicationId": id, "MessageGroupId": format!("g{}", n % 3), "MessageBody": body })
    };
    let send = async |batch: i64| {
        let entries = Vec::from_iter((batch * 10..batch * 10 + 10).map(entry));
        aws.boto3("sqs", "send_message_batch", json!({ "QueueUrl": url, "Entries": entries })).await;
    };
    let sqs = json!({
        "queueUrl": url, "region": AWS_REGION, "endpoint": proxy.url(), "waitTime": "1s", "visibilityTimeout": "5s",
    });
    let source =
        json!({ "sqs": sqs, "consumption": "pull", "idempotencyKeyPath": "$.id", "aggregateIdPath": "$.order" });
    let world = with_environment(World::on(Kind::Postgres).await, &aws).source("orders", source);
    // The first worker dies with messages that it has received and never saw.
    proxy.set(ProxyMode::HoldReplies);
    send(0).await;
    let first = world.start().await;
    let hidden = "ApproximateNumberOfMessagesNotVisible";
    testkit::eventually("messages are received", PATIENCE, async || {
        let queue = aws.boto3("sqs", "get_queue_attributes", json!({ "QueueUrl": url, "AttributeNames": [hidden] }));
        (queue.await["Attributes"][hidden] != "0").then_some(())
    })
    .await;
    first.process.kill9().await;
    proxy.set(ProxyMode::Pass);
    tokio::join!(world.start(), world.start());
    for batch in 1..6 {
        send(batch).await;
    }
    super::source_order::stored_in_order(&world, 60).await;
    world.finish().await;
}

#[tokio::test]
async fn a_message_of_a_queue_is_stored_once() {
    let (aws, name) = (testkit::aws().await, testkit::unique("qb"));
    let (url, topic) = (aws.create_queue(&name).await, aws.create_topic_for(&name, false).await);
    aws.boto3("sns", "publish", json!({ "TopicArn": topic, "Message": r#"{"n":1}"# })).await;
    // SNS delivers the same notification twice.
    let notification = aws.boto3("sqs", "receive_message", json!({ "QueueUrl": url, "VisibilityTimeout": 1 })).await;
    let again = json!({ "QueueUrl": url, "MessageBody": notification["Messages"][0]["Body"] });
    aws.boto3("sqs", "send_message", again).await;

    let sqs =
        json!({ "queueUrl": url, "region": AWS_REGION, "endpoint": aws.url(), "unwrapSns": true, "waitTime": "1s" });
    let world = with_environment(World::on(Kind::Sqlite).await, &aws)
        .source("orders", json!({ "sqs": sqs, "idempotencyKeyPath": [] }));
    world.start().await;
    testkit::eventually("both are deleted", PATIENCE, async || (aws.outstanding(&url).await == 0).then_some(())).await;
    assert_eq!(world.db.count("SELECT count(*) FROM inbox").await, 1);
    assert_eq!(world.receiver.wait_for(1, PATIENCE).await[0].json(), json!({ "n": 1 }));
    world.finish().await;
}

#[tokio::test]
async fn the_identity_of_a_pod_logs_in_to_postgres_with_fresh_tokens() {
    let (aws, agent) = (testkit::aws().await, Recorder::start().await);
    let credentials = json!({ "AccessKeyId": "pod", "SecretAccessKey": CANARY, "Token": CANARY, "Expiration": "2100-01-01T00:00:00Z" });
    agent.answer_always(Answer::status(200).body(credentials.to_string()));
    let TokenGate { server, authority, port, tokens } = TokenGate::start().await;
    let name = server.fresh_database_name().await;
    let world = World::with(Db::postgres(server.url_of(&name)).await, tempfile::tempdir().unwrap()).await;
    let token_file = world.folder().join("token");
    std::fs::write(&token_file, "of-the-pod").unwrap();
    let postgres = json!({
        "urlFrom": null, "host": "127.0.0.1", "port": port, "database": name, "username": server.user(),
        "awsIam": { "region": AWS_REGION }, "tls": { "caFrom": { "file": authority.ca_path() } },
    });
    // What EKS Pod Identity sets.
    let world = with_environment(world, &aws)
        .env("AWS_ACCESS_KEY_ID", "")
        .env("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent.url())
        .env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token_file.to_str().unwrap())
        .relay(json!({ "database": { "postgres": postgres } }));
    world.start().await;
    world.db.insert(OutboxRow::new("t", 1)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    assert_eq!(agent.requests()[0].header("authorization"), "of-the-pod");

    let before = tokens.lock().clone();
    let token = testkit::eventually("a login with a new token", PATIENCE, async || {
        world
            .db
            .execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'queuebox'")
            .await;
        tokens.lock().iter().find(|token| !before.contains(token)).cloned()
    });
    let token = token.await;
    let date = &token.split_once("X-Amz-Date=").unwrap().1[..16];
    let asked = json!({ "keys": ["pod", CANARY, CANARY], "date": date, "host": "127.0.0.1", "port": port, "user": server.user() });
    let expected: Value = aws.boto3("test", "database_token", asked).await;
    let parts = |token: &str| token.split(['?', '&']).map(str::to_owned).collect::<BTreeSet<_>>();
    assert!(parts(&token) == parts(expected.as_str().unwrap()), "the token is not that of boto3");
    world.finish().await;
}

#[tokio::test]
async fn doctor_warns_when_sqs_denies_everything() {
    let server = Recorder::start().await;
    server.answer_always(Answer::status(403).body(r#"{"__type": "com.amazonaws.sqs#AccessDenied"}"#));
    let sqs = json!({ "queueUrl": server.url_for("/1/orders"), "region": AWS_REGION, "endpoint": server.url() });
    let world = World::on(Kind::Sqlite).await.destination("queue", json!({ "sqs": sqs })).routes(&[("**", &["queue"])]);
    let world = world
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", CANARY)
        .env("AWS_EC2_METADATA_DISABLED", "true");
    let (_, said, log) = world.command(&["doctor"]).await;
    assert!(said.contains("warning  destination queue") && said.contains("sending may be denied"), "{said}{log}");
}
