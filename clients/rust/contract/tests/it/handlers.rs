//! What a handler may return, and what its log lines say.

use std::{fs, future::ready, sync::Arc};

use anyhow::Context;
use queuebox_inbox::{DeadLetter, HandlerResult, InboxWorker, Message, PgTx, box_errors};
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

async fn refund(_: Message, _: PgTx) -> HandlerResult {
    Ok(())
}

#[tokio::test]
async fn a_source_has_one_handler_which_any_number_of_workers_may_run() {
    let database = postgresql().await;
    let meanwhile = async {
        database.worker().run(box_errors(ship), ready(())).await.unwrap();
        InboxWorker::new(database.pool.clone(), "refunds").run(refund, ready(())).await.unwrap();
        let refusal = database.worker().run(refund, ready(())).await.unwrap_err().to_string();
        assert!(refusal.starts_with("source orders has two handlers"), "{refusal}");
    };

    database.worker().run(box_errors(ship), meanwhile).await.unwrap();

    database.worker().run(refund, ready(())).await.unwrap();
}
