//! Outbox tables of applications, with the types that they have.

use std::sync::Arc;

use queuebox_conformance::store::{
    Setup, StoreHarness, World,
    takeover::{self, Case, Interruption, is_taken_over},
};
use queuebox_sqlserver::SqlServerStore;

use crate::harness::SqlServerHarness;

/// The table `events`, whose second waiting row has the earlier time.
async fn takes_over(id: &str, key_type: &str, key: &str, row_id: &str) {
    let h = SqlServerHarness::start(Setup { empty: true, ..Setup::default() }).await;
    h.execute(&format!(
        "CREATE TABLE events (id {id} PRIMARY KEY, topic NVARCHAR(255), entity {key_type}, payload NVARCHAR(MAX), done INT,
                              created_at DATETIME2)"
    ))
    .await;
    let columns = "INSERT INTO events (topic, entity, payload, done, created_at) VALUES";
    for (payload, done, month) in [(0, 1, 1), (1, 0, 3), (2, 0, 2)] {
        h.execute(&format!("{columns} ('t', '{key}', '{payload}', {done}, '2025-0{month}-01')")).await;
    }
    let mut config = h.config();
    config.names.outbox_table_name = "events".into();
    config
        .names
        .column_mapping
        .outbox
        .extend([("key", "entity"), ("id", "queuebox_id")].map(|(a, b)| (a.into(), b.into())));
    let w = World { store: Arc::new(SqlServerStore::open(config).unwrap()), h };
    let insert = format!("INSERT INTO events (topic, entity, payload) VALUES ('t', '{key}', '3')");
    is_taken_over(&w, Case { key, order_by: None, insert: &insert, row_id: Some(row_id), fans_out: true }).await;
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn an_integer_id_and_keys_of_several_types() {
    for (key_type, key) in
        [("NVARCHAR(100)", "k"), ("INT", "7"), ("UNIQUEIDENTIFIER", "0f8fad5b-d9cb-469f-a165-70867728950e")]
    {
        Box::pin(takes_over("BIGINT IDENTITY", key_type, key, "4")).await;
    }
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_stopped_script_is_printed_again() {
    let h = SqlServerHarness::start(Setup { empty: true, ..Setup::default() }).await;
    let mut config = h.config();
    config.names.outbox_table_name = "events".into();
    let case = Interruption {
        table: "CREATE TABLE events (n INT PRIMARY KEY, payload NVARCHAR(MAX), headers NVARCHAR(MAX), done INT, created_at DATETIME2)",
        abort: "IF @@TRANCOUNT > 0 ROLLBACK TRANSACTION",
        catalog: "SELECT CONCAT(t.name, N' ', c.name) FROM sys.tables t JOIN sys.columns c ON c.object_id = t.object_id ORDER BY 1",
    };
    let w = World { store: Arc::new(SqlServerStore::open(config).unwrap()), h };
    Box::pin(takeover::a_stopped_script_is_printed_again(&w, case)).await;
}
