//! The shared suite of sources, and what only SQS has.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_aws::{SourceConfig, SqsSource};
use queuebox_conformance::{
    source::{Capabilities, FakeIntake, HANG, Outgoing, Running, SourceHarness, Trouble, until},
    source_tests,
};
use queuebox_core::{headers::last, ports::Source, settings::aws::SourceSettings};
use queuebox_testkit::{Answer, Aws, Proxy, Recorder, aws, unique, with};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use crate::{disturb, service};

// Without `headers_and_bodies_are_whole`, whose empty and binary bodies SQS cannot have. The first test below replaces it.
source_tests!(@each Harness;
    messages_are_stored_and_acknowledged
    messages_come_in_order
    nothing_is_acknowledged_before_the_answer
    duplicates_and_filtered_ones_are_acknowledged
    a_failed_store_comes_again
    an_outage_of_the_inbox_uses_up_no_deliveries
    a_full_inbox_uses_up_no_deliveries
    nothing_is_acknowledged_past_a_failure
    a_failing_store_is_met_with_pauses
    unacknowledged_messages_are_bounded
    a_message_that_is_not_utf8_harms_no_other
    messages_wait_at_the_broker_until_the_inbox_is_writable
    what_is_not_acknowledged_comes_after_a_restart
    run_ends_with_a_hanging_intake
    run_ends_while_the_broker_is_away
    run_ends_while_the_broker_is_silent
    a_cut_connection_is_made_again
    a_broker_that_was_away_is_used_again
    a_removed_object_is_named_and_used_again
);

struct Harness {
    aws: Aws,
    proxy: Proxy,
    name: String,
    url: String,
}

fn config(endpoint: String, queue_url: &str) -> SourceConfig {
    SourceConfig {
        service: service(endpoint),
        settings: SourceSettings {
            queue_url: queue_url.to_owned(),
            visibility_timeout: Duration::from_secs(2),
            wait_time: Duration::from_secs(1),
            // The suite expects one order of all messages.
            concurrency: 1,
            unwrap_sns: false,
        },
    }
}

#[async_trait]
impl SourceHarness for Harness {
    async fn start() -> Self {
        let (aws, name) = (aws().await, unique("qb"));
        Self { proxy: Proxy::to(aws.port()).await, url: aws.create_queue(&name).await, aws, name }
    }

    async fn source(&self) -> Arc<dyn Source> {
        Arc::new(SqsSource::new(config(self.proxy.url(), &self.url)))
    }

    async fn publish(&self, messages: Vec<Outgoing>) {
        for batch in messages.chunks(10) {
            let entry = |(id, message): (usize, &Outgoing)| json!({ "Id": id.to_string(), "MessageBody": str::from_utf8(&message.body).unwrap() });
            let entries: Vec<Value> = batch.iter().enumerate().map(entry).collect();
            self.aws.boto3("sqs", "send_message_batch", json!({ "QueueUrl": self.url, "Entries": entries })).await;
        }
    }

    async fn publish_not_utf8(&self, body: Vec<u8>) {
        let (body, attributes) = (String::from_utf8(body).unwrap(), attributes());
        let message = json!({ "QueueUrl": self.url, "MessageBody": body, "MessageAttributes": attributes });
        self.aws.boto3("sqs", "send_message", message).await;
    }

    fn origin(&self) -> (&'static str, String) {
        ("x-received-queue", self.name.clone())
    }

    async fn outstanding(&self) -> u64 {
        self.aws.outstanding(&self.url).await
    }

    async fn trouble(&self, trouble: Trouble) {
        disturb(&self.proxy, trouble);
    }

    async fn remove_object(&self) {
        self.aws.boto3("sqs", "delete_queue", json!({ "QueueUrl": self.url })).await;
    }

    async fn make_object(&self) {
        self.aws.create_queue(&self.name).await;
    }

    fn object_name(&self) -> String {
        self.name.clone()
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { byte_headers: true, stops_at_a_failure: false }
    }
}

fn attributes() -> Value {
    json!({
        "X-Text": { "DataType": "String", "StringValue": "Müller" },
        "x-bytes": { "DataType": "Binary", "BinaryValue": "/wA=" },
        "x-received-queue": { "DataType": "String", "StringValue": "elsewhere" },
    })
}

#[tokio::test]
async fn messages_are_whole_with_and_without_an_sns_envelope() {
    let Harness { aws, name, url, .. } = Harness::start().await;
    let (topic, body) = (aws.create_topic_for(&name, false).await, "{\"a\": \"ü \\\" 😀\"}\n");
    let notification = json!({ "TopicArn": topic, "Message": body, "MessageAttributes": attributes() });
    let published = aws.boto3("sns", "publish", notification).await;
    let message = json!({ "QueueUrl": url, "MessageBody": "plain", "MessageAttributes": attributes() });
    let sent = aws.boto3("sqs", "send_message", message).await;

    let source = SqsSource::new(with(config(aws.url(), &url), |it| it.settings.unwrap_sns = true));
    let running = Running::start(Arc::new(source), FakeIntake::new());
    running.intake.stores(2).await;
    let expected = [(body, &published, Some(topic.as_str())), ("plain", &sent, None)];
    for ((_, received, _), (body, response, topic)) in running.intake.log().iter().zip(expected) {
        assert_eq!(received.body, body);
        assert_eq!(received.message_id.as_deref(), response["MessageId"].as_str());
        let headers =
            ["x-text", "x-bytes", "x-received-queue", "x-received-topic"].map(|it| last(&received.headers, it));
        assert_eq!(headers, [Some("Müller"), Some("base64:/wA="), Some(&name), topic]);
        assert!(received.published_at_us.is_some() && !received.is_redelivered);
    }
    running.stop().await;
}

#[tokio::test]
async fn a_message_stays_hidden_while_it_is_stored_and_is_deleted_afterwards() {
    let sqs = Recorder::start().await;
    let message = json!({ "ReceiptHandle": "receipt", "Body": "{}", "Attributes": { "MessageGroupId": "order-1" } });
    sqs.answer_next([Answer::status(200).body(json!({ "Messages": [message] }).to_string())]);
    sqs.answer_always(Answer::status(200).body("{}").after(Duration::from_millis(50)));
    let entries = |action: &str| -> Vec<Value> {
        let requests = sqs.requests().into_iter().filter(|request| request.header("x-amz-target").ends_with(action));
        requests.map(|request| request.json()["Entries"].take()).collect()
    };
    let intake = FakeIntake::new();
    intake.hold();
    let running = Running::start(Arc::new(SqsSource::new(config(sqs.url(), &sqs.url_for("/1/q.fifo")))), intake);
    sqs.wait_for(3, HANG).await;
    let extended = json!([{ "Id": "0", "ReceiptHandle": "receipt", "VisibilityTimeout": 2 }]);
    assert_eq!(entries("ChangeMessageVisibilityBatch")[..2], [extended.clone(), extended]);
    assert!(entries("DeleteMessageBatch").is_empty());

    running.intake.release();
    let deleted = until("the deletion", || async { entries("DeleteMessageBatch").pop() }).await;
    assert_eq!(deleted, json!([{ "Id": "0", "ReceiptHandle": "receipt" }]));
    assert_eq!(running.intake.log()[0].1.record_key.as_deref(), Some("order-1"));
    running.stop().await;
}

#[tokio::test]
async fn an_outdated_count_is_no_backlog() {
    let sqs = Recorder::start().await;
    sqs.answer_next([Answer::stall()]);
    sqs.answer_always(Answer::status(200).body(r#"{"Attributes":{"ApproximateNumberOfMessages":"7"}}"#));
    let running = Running::start(Arc::new(SqsSource::new(config(sqs.url(), &sqs.url_for("/1/q")))), FakeIntake::new());
    sqs.wait_for(1, HANG).await;
    assert_eq!(running.source.backlog().await.unwrap().waiting, 0);
    running.stop().await;
}

impl Harness {
    async fn with_fifo_queue() -> Self {
        let (aws, name) = (aws().await, unique("qb") + ".fifo");
        Self { proxy: Proxy::to(aws.port()).await, url: aws.create_queue(&name).await, aws, name }
    }

    async fn send_in_group(&self, body: &str) {
        let mut message = json!({ "QueueUrl": self.url, "MessageBody": body, "MessageGroupId": "group" });
        if self.name.ends_with(".fifo") {
            message["MessageDeduplicationId"] = json!(body);
        }
        self.aws.boto3("sqs", "send_message", message).await;
    }
}

#[tokio::test]
async fn only_the_group_of_a_fifo_queue_is_an_order() {
    for (harness, order, tenant) in
        [(Harness::start().await, None, Some("group")), (Harness::with_fifo_queue().await, Some("group"), None)]
    {
        harness.send_in_group("1").await;
        let running = Running::start(harness.source().await, FakeIntake::new());
        running.intake.stores(1).await;
        let (_, received, _) = running.intake.log().remove(0);
        assert_eq!((received.record_key.as_deref(), last(&received.headers, "x-received-group")), (order, tenant));
        running.stop().await;
    }
}

/// Passes requests on to `port`, but gives `response` to the first deletion. The emulator closes each connection after
/// one request.
async fn fail_first_deletion(listener: TcpListener, port: u16, response: String) {
    let mut response = Some(response);
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut head = [0; 4096];
        let length = client.peek(&mut head).await.unwrap_or_default();
        let failure = response.take_if(|_| String::from_utf8_lossy(&head[..length]).contains("DeleteMessageBatch"));
        tokio::spawn(async move {
            match failure {
                Some(response) => {
                    client.write_all(response.as_bytes()).await?;
                    client.read_to_end(&mut Vec::new()).await.map(drop)
                }
                None => {
                    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
                    copy_bidirectional(&mut client, &mut server).await.map(drop)
                }
            }
        });
    }
}

#[tokio::test]
async fn one_failed_deletion_does_not_hold_a_group_for_the_visibility_timeout() {
    let failed_entry = r#"{"Successful":[],"Failed":[{"Id":"0","SenderFault":false,"Code":"InternalError"}]}"#;
    for (status, body) in [(500, "{}"), (200, failed_entry)] {
        let (harness, listener) = (Harness::with_fifo_queue().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
        let mut config = config(format!("http://{}", listener.local_addr().unwrap()), &harness.url);
        config.settings.visibility_timeout = Duration::from_secs(3600);
        let response =
            format!("HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let proxy = tokio::spawn(fail_first_deletion(listener, harness.aws.port(), response));
        let running = Running::start(Arc::new(SqsSource::new(config)), FakeIntake::new());
        for count in 1..=2 {
            harness.send_in_group(&count.to_string()).await;
            running.intake.stores(count).await;
        }
        running.stop().await;
        proxy.abort();
    }
}
