//! What the tests of an application use.

use queuebox_inbox::{Dialect, OutboxMessage, PublishedMessage, ReceivedMessage, TestDatabase, TestTables, publish};
use queuebox_inbox_contract::Backend;
use serde_json::json;

use crate::database::{Database, mysql, postgresql, sqlite};

#[tokio::test]
async fn contract_30_tables_are_created_filled_listed_and_emptied() {
    use_tables(postgresql().await).await;
    use_tables(mysql().await).await;
    use_tables(sqlite().await).await;
}

async fn use_tables<D: Backend + TestDatabase>(database: Database<D>) {
    database.run("DROP TABLE inbox; DROP TABLE outbox").await;
    let own = (D::DIALECT != Dialect::Sqlite).then(|| format!("{}-Own", database.address));
    let schema: &'static str = own.clone().unwrap_or_else(|| "main".to_owned()).leak();
    let received = ReceivedMessage {
        source: "orders".into(),
        payload: json!({"order": "🐘"}),
        idempotency_key: Some("k".into()),
        aggregate_id: Some("a".into()),
        event_type: Some("e".into()),
        headers: [("h".into(), "i".into())].into(),
    };
    let (payload, headers, none) = (received.payload.clone(), received.headers.clone(), PublishedMessage::default);
    let expected = [
        PublishedMessage { topic: "e".into(), key: Some("a".into()), payload, headers, ..none() },
        PublishedMessage { topic: "k".into(), bytes: Some(vec![0, 255]), content_type: Some("a/b".into()), ..none() },
        PublishedMessage { topic: "gone".into(), bytes: Some(Vec::new()), ..none() },
    ];
    for _ in 0..2 {
        let tables = TestTables::create(database.pool.clone(), own.as_deref()).await.unwrap();
        tables.clear().await.unwrap();
        tables.receive(received.clone()).await.unwrap();
        let handled = database.worker().schema(schema).handle_due(move |message, mut tx| async move {
            let payload: serde_json::Value = message.json()?;
            let first = OutboxMessage::new(message.event_type.unwrap(), payload).key(message.aggregate_id.unwrap());
            publish(&mut *tx, first.header("h", &message.headers["h"]).schema(schema)).await?;
            publish(&mut *tx, OutboxMessage::bytes(message.idempotency_key, [0, 255], "a/b").schema(schema)).await?;
            publish(&mut *tx, OutboxMessage::tombstone("gone").schema(schema)).await?;
            Ok(())
        });
        assert_eq!(handled.await.unwrap(), 1);
        assert_eq!(tables.published().await.unwrap(), expected);
    }
}
