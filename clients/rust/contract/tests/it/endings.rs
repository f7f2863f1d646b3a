//! A handler can outlive its attempt only by blocking its thread, or by giving its transaction away.

use std::time::Duration;

use queuebox_inbox::{OutboxMessage, publish};
use queuebox_inbox_contract::Backend;
use tokio::{
    runtime::Handle,
    sync::{mpsc::unbounded_channel, watch},
    task::block_in_place,
};

use crate::database::{Database, mysql, next, postgresql, start};

const UNIQUE_EFFECTS: &str = "DROP TABLE effects; CREATE TABLE effects (effect VARCHAR(20) PRIMARY KEY)";

async fn given_away<D: Backend>(database: Database<D>) {
    database.run(UNIQUE_EFFECTS).await;
    database.receive(&[""]).await;
    let (send, mut kept) = unbounded_channel();
    let worker = start(database.worker(), move |message, mut tx| {
        let send = send.clone();
        async move {
            D::write(&mut tx, "locked").await?;
            assert!(send.send(tx).is_ok());
            if message.attempt == 0 { Err("no stock".into()) } else { Ok(()) }
        }
    });
    let mut failed = next(&mut kept).await;
    let mut succeeded = next(&mut kept).await;
    assert!(D::write(&mut failed, "late").await.is_err());
    assert!(publish(&mut *failed, OutboxMessage::new("late", 1)).await.is_err());
    D::write(&mut succeeded, "with the message").await.unwrap();
    assert_eq!(database.text("SELECT effect FROM effects").await, "");
    drop(succeeded);
    database.settled("processed").await;
    worker.stop().await;
    assert_eq!(database.text("SELECT effect FROM effects ORDER BY effect").await, "locked,with the message");
}

#[tokio::test]
async fn contract_31_a_transaction_that_was_given_away_ends_with_its_attempt() {
    tokio::join!(given_away(postgresql().await), given_away(mysql().await));
}

async fn blocking<D: Backend>(database: Database<D>) {
    database.run(UNIQUE_EFFECTS).await;
    database.receive(&[""]).await;
    let (_test_runs, test_ends) = watch::channel(());
    let worker = database.worker().max_crashes(1).handler_timeout(Duration::from_secs(2));
    let health = worker.health();
    let worker = start(worker, move |message, mut tx| {
        let mut test_ends = test_ends.clone();
        async move {
            D::write(&mut tx, "locked").await?;
            if message.attempt == 0 {
                block_in_place(|| Handle::current().block_on(test_ends.changed()))?;
            }
            Ok(())
        }
    });
    database.settled("processed").await;
    assert_eq!(health.problem(), None);
    worker.stop().await;
    assert_eq!(health.problem().unwrap(), "the worker is not running");
    assert_eq!(database.text("SELECT effect FROM effects").await, "locked");
}

#[tokio::test(flavor = "multi_thread")]
async fn contract_32_a_handler_that_blocks_its_thread_loses_its_locks_and_its_place() {
    tokio::join!(blocking(postgresql().await), blocking(mysql().await));
}
