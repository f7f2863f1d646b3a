//! Tables that users make themselves, next to those of QueueBox, with the statements that the start prints.

use std::sync::Arc;

use queuebox_conformance::store::{Insert, Setup, StoreHarness, World, ids};
use queuebox_core::{
    Uuid,
    ports::{
        outbox::{Child, Destinations, Routing},
        schema::{Purpose, Schema},
    },
};
use queuebox_sqlserver::SqlServerStore;

use crate::harness::SqlServerHarness;

/// Runs `sql`, then what the start asks for.
async fn with_own_tables(setup: Setup, sql: &str) -> World<SqlServerHarness> {
    let h = SqlServerHarness::start(setup).await;
    h.server.sql(&h.database, sql).await;
    let mut config = h.config();
    (config.names.outbox_table_name, config.names.inbox_table_name) = ("events".into(), "received".into());
    let store = SqlServerStore::open(config).unwrap();
    let fault = store.check().await.unwrap_err();
    h.server.sql(&h.database, fault.detail.split_once('\n').unwrap().1).await;
    store.check().await.unwrap();
    for grant in store.grants("public", Purpose::Worker) {
        h.execute(&grant).await;
    }
    World { h, store: Arc::new(store) }
}

/// A row with a key is found in its queue, and its children have its place.
async fn fans_out(w: &World<SqlServerHarness>) {
    let (fence, row) = (w.owner().await, Insert::key("café"));
    w.h.execute(&w.insert_sql(&row).replace("[outbox]", "events")).await;
    let queue = w.queue(&fence, "café").await;
    assert_eq!(ids(&queue), [row.id]);
    let children = ["a", "b"].map(|name| Child::new(Uuid::new_v4(), name.into()));
    let to = Destinations::Each(children.into());
    let routing = Routing { position: queue[0].position(), version: queue[0].version(), to };
    assert!(w.store.route(&fence, &[routing]).await.unwrap().is_empty());
    let sequences: Vec<i64> = w.queue(&fence, "café").await.iter().map(|child| child.sequence).collect();
    assert_eq!(sequences, [queue[0].sequence; 2]);
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_second_outbox_fits_into_the_schema() {
    fans_out(&with_own_tables(Setup::default(), "SELECT 1").await).await;
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_table_with_a_varchar_key_is_completed() {
    for sequence in ["", ", sequence BIGINT IDENTITY NOT NULL"] {
        let sql = format!("CREATE TABLE events (id UNIQUEIDENTIFIER PRIMARY KEY, [key] VARCHAR(100){sequence})");
        fans_out(&with_own_tables(Setup { empty: true, ..Setup::default() }, &sql).await).await;
    }
}
