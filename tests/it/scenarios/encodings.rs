//! Tables whose encoding lacks a character of a message or of an error.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_testkit::{self as testkit, Answer};
use serde_json::json;

use crate::{
    brokers::{Broker, BrokerKind, Message},
    support::{Db, Kind, OutboxRow, World, text},
};

async fn without_euro_sign(kind: Kind) -> World {
    if kind == Kind::Mysql {
        let world = World::on(kind).await;
        world.migrate().await;
        for (table, column) in
            [("inbox", "event_type VARCHAR(255)"), ("inbox", "last_error TEXT"), ("outbox", "last_error TEXT")]
        {
            world.db.execute(&format!("ALTER TABLE {table} MODIFY {column} CHARACTER SET latin2")).await;
        }
        return world;
    }
    let server = testkit::postgres().await;
    let other = server.fresh_database_name().await;
    let name = format!("{other}_latin1");
    server.psql(&other, &format!("CREATE DATABASE {name} TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'")).await;
    World::with(Db::postgres(server.url_of(&name)).await, tempfile::tempdir().unwrap()).await
}

async fn euro_sign_stops_nothing(kind: Kind) {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let source = json!({ "consumption": "pull", "eventTypePath": "$.type" });
    let world = without_euro_sign(kind).await.source("prices", line.as_source()).source("prices", source);
    world.receiver.answer_always(Answer::status(500).body("5 € is too little"));
    world.start().await;

    let refused = [r#"{"id":1,"type":"5 €"}"#, r#"{"id":"€","type":"\u20ac"}"#];
    let taken = r#"{"id":3,"type":"café"}"#;
    let [first, second] = refused.map(|body| Message::new(body).header("x-currency", "€"));
    line.publish(&[first, second, Message::new(taken)]).await;
    world.db.wait_states("inbox", &[("dead", 2), ("pending", 1)]).await;
    line.all_acknowledged().await;
    for row in world.db.rows("SELECT payload FROM inbox WHERE state = 'dead'").await {
        let body = BASE64.decode(text(&row["payload"], "rawBase64")).unwrap();
        assert!(refused.contains(&str::from_utf8(&body).unwrap()), "{row}");
    }

    let sent = world.db.insert(OutboxRow::new("order", 1).max_attempts(1)).await;
    let dead = world.db.wait_outbox(&sent, "dead").await;
    assert!(text(&dead, "last_error").contains("5 ? is too little"), "{dead:#}");
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn euro_sign_stops_nothing_on_postgres() {
    euro_sign_stops_nothing(Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn euro_sign_stops_nothing_on_mysql() {
    euro_sign_stops_nothing(Kind::Mysql).await;
}
