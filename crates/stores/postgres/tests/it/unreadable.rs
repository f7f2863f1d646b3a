//! Text that is not UTF-8, which only a database with the encoding `SQL_ASCII` stores.

use queuebox_conformance::store::{Insert, StoreHarness, World};
use queuebox_core::{
    message::Payload,
    ports::{Scope, schema::MigrateOptions},
};

use crate::harness::PostgresHarness;

#[tokio::test]
async fn bytes_in_a_database_without_an_encoding_harm_only_their_row() {
    let mut h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    let (other, name) = (h.database.clone(), format!("{}_ascii", h.database));
    h.server.psql(&other, &format!("CREATE DATABASE {name} TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")).await;
    h.database.clone_from(&name);
    let store = h.store().await;
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    let w = World { h, store };
    let fence = w.owner().await;
    let bytes = "convert_from(decode('22ff22', 'hex'), 'SQL_ASCII')";
    let ids = w.insert_all([Insert::key("é"), Insert::key("é"), Insert::key("é").payload("\"é\"")]).await;
    w.edit("outbox", ids[0], &[("payload", &format!("{bytes}::jsonb"))]).await;
    w.edit("outbox", ids[1], &[("topic", bytes)]).await;

    assert_eq!(w.pending(&fence).await.len(), 3);
    let payloads: Vec<_> = w.queue(&fence, "é").await.into_iter().map(|row| row.payload).collect();
    let unreadable = |column: &str| Payload::Unreadable(format!("the {column} is not UTF-8 text"));
    assert_eq!(payloads, [unreadable("payload"), unreadable("topic"), Payload::Loaded("\"é\"".into())]);
    assert_eq!(w.store.entry(Scope::Outbox, ids[0], u64::MAX).await.unwrap().unwrap().payload, "\"\u{FFFD}\"");
    w.h.server.psql(&other, &format!("DROP DATABASE {name} WITH (FORCE)")).await;
}
