//! The settings that the guides give for frameworks and for Azure produce the form that those read.

use queuebox_testkit::{Answer, CANARY, Recorder};
use serde_json::{Value, json};

use crate::{
    brokers::{Arrived, Broker, BrokerKind},
    support::{Kind, OutboxRow, PATIENCE, World},
};

/// A double would change this id.
const PAYLOAD: &str = r#"{"id":9007199254740993}"#;

fn guide(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../docs/guide/{name}.md", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn order() -> OutboxRow {
    OutboxRow::new("order.paid", 1).key("7").payload(PAYLOAD).headers(json!({ "version": 2 }))
}

/// Sends a message with the settings in these rows of the guide's table.
async fn sent_for(broker: BrokerKind, rows: &[&str]) -> Arrived {
    let line = Broker::shared(broker).await.line().await;
    let mut world = World::on(Kind::Sqlite).await.destination("out", line.as_destination()).routes(&[("**", &["out"])]);
    let page = guide("binary");
    for start in rows {
        let row = page.lines().find(|row| row.starts_with(&format!("| {start} |"))).unwrap();
        for setting in row.split('`').skip(1).step_by(2) {
            world = world.destination("out", serde_saphyr::from_str(setting).unwrap());
        }
    }
    world.start().await;
    world.db.insert(order()).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.finish().await;
    line.arrived().await.remove(0)
}

#[tokio::test]
async fn watermill_gets_its_id_and_only_strings_as_headers() {
    let message = sent_for(BrokerKind::RabbitMq, &["Watermill"]).await;
    let expected = json!({ "_watermill_message_uuid": message.id(), "version": "2", "x-topic": "order.paid" });
    assert_eq!(message.properties["headers"], expected);
}

#[tokio::test]
async fn spring_gets_the_class_and_a_long_key() {
    let message = sent_for(BrokerKind::RabbitMq, &["Spring AMQP"]).await;
    assert_eq!(message.properties["headers"]["__TypeId__"], "com.example.OrderPaid");
    assert_eq!(message.properties["content_type"], "application/json");
    let record = sent_for(BrokerKind::Kafka, &["Spring Kafka", "Spring Kafka with Long keys"]).await;
    assert_eq!(record.header("__typeid__"), "com.example.OrderPaid");
    assert_eq!(record.key.as_deref(), Some("base64:AAAAAAAAAAc="));
}

#[tokio::test]
async fn nestjs_gets_a_pattern_and_all_digits() {
    let message = sent_for(BrokerKind::RabbitMq, &["NestJS | RabbitMQ"]).await;
    assert_eq!(String::from_utf8(message.body).unwrap(), format!(r#"{{"pattern":"order.paid","data":{PAYLOAD}}}"#));
}

/// Sends a row with a recipe whose two URLs are replaced by local ones. Returns the content type and the body.
async fn sent_to_azure(recipe: &str, row: OutboxRow) -> (String, Value) {
    let page = guide("azure");
    let block = page.split("```").find(|block| block.contains(&format!("{{name: {recipe}}}"))).unwrap();
    let mut manifest: Value = serde_saphyr::from_str(block.trim_start_matches("yaml")).unwrap();
    let login = Recorder::start().await;
    login.answer_with(|_| Answer::status(200).body(r#"{"access_token":"granted","token_type":"Bearer"}"#));
    let world = World::on(Kind::Sqlite).await.env("AZURE_CLIENT_SECRET", CANARY);
    manifest["spec"]["http"]["url"] = json!(world.receiver.url_for("/"));
    manifest["spec"]["http"]["auth"]["oauth2"]["tokenUrl"] = json!(login.url_for("/"));
    let world = world.destination("receiver", manifest["spec"].take());
    world.start().await;
    world.db.insert(row).await;
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    assert_eq!(request.header("authorization"), "Bearer granted");
    world.finish().await;
    (request.header("content-type").to_owned(), request.json())
}

#[tokio::test]
async fn service_bus_gets_the_payload_as_a_string() {
    let row = order().key("a\"b");
    let properties = json!({ "MessageId": row.id, "SessionId": "a\"b", "Label": "order.paid" });
    let (content_type, body) = sent_to_azure("service-bus", row).await;
    assert_eq!(content_type, "application/vnd.microsoft.servicebus.json");
    assert_eq!(
        body,
        json!([{ "Body": PAYLOAD, "BrokerProperties": properties, "UserProperties": { "version": "2" } }])
    );
}

#[tokio::test]
async fn event_grid_gets_a_batch_of_events() {
    let (content_type, body) = sent_to_azure("event-grid", order()).await;
    assert_eq!(content_type, "application/cloudevents-batch+json");
    assert_eq!(body[0]["data"].to_string(), PAYLOAD);
}
