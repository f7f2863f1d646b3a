//! What a handler may return, and what its log lines say.

use std::{fs, sync::Arc};

use anyhow::Context;
use queuebox_inbox::{DeadLetter, Message, PgTx, box_errors};
use tracing::Level;

use crate::database::postgresql;

const RECEIVE: &str = "INSERT INTO inbox (source, idempotency_key, payload, consumption)
    SELECT 'orders', 'k' || n, to_jsonb(n), 'pull' FROM generate_series(0, 2) n";

async fn ship(message: Message, _: PgTx) -> anyhow::Result<()> {
    match message.json()? {
        0 => Ok(()),
        1 => Err(DeadLetter::new("unknown order")).context("cannot ship"),
        _ => anyhow::bail!("no stock"),
    }
}

#[tokio::test]
async fn a_handler_may_return_an_error_of_anyhow() {
    let database = postgresql().await;
    database.run(RECEIVE).await;

    database.worker().handle_due(box_errors(ship)).await.unwrap_err();

    let outcome =
        |key: &str| format!("SELECT concat(state, ' ', last_error) FROM inbox WHERE idempotency_key = '{key}'");
    assert_eq!(database.text(&outcome("k0")).await, "processed ");
    let dead = database.text(&outcome("k1")).await;
    assert!(dead.starts_with("dead handler: cannot ship") && dead.contains("unknown order"), "{dead}");
    assert!(database.text(&outcome("k2")).await.starts_with("pending handler: no stock"));
}

#[tokio::test]
async fn a_handlers_log_lines_name_its_message() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    let subscriber = tracing_subscriber::fmt().with_writer(writer).with_ansi(false).with_max_level(Level::WARN);
    // That of one thread would miss a span that another test has reached first.
    subscriber.init();
    let database = postgresql().await;
    database.run(RECEIVE).await;

    let handled = database.worker().handle_due(|message, _| async move {
        tracing::warn!("stock is low for {}", message.idempotency_key);
        Ok(())
    });
    assert_eq!(handled.await.unwrap(), 3);

    let id = database.text("SELECT CAST(id AS text) FROM inbox WHERE idempotency_key = 'k1'").await;
    let lines = fs::read_to_string(log.path()).unwrap();
    let line = lines.lines().find(|line| line.contains("stock is low for k1")).unwrap();
    assert!(line.contains(&format!(r#"message{{source="orders" id="{id}"}}"#)), "{line}");
}
