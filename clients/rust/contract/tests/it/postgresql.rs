//! What only a database server does.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use queuebox_inbox::{InboxWorker, Isolation};
use queuebox_inbox_contract::Backend;
use sqlx::PgPool;
use tokio::sync::{mpsc::unbounded_channel, watch};

use crate::{
    database::{SendOnDrop, next, postgresql, start},
    watched::Watched,
};

#[tokio::test]
async fn contract_14_many_messages_of_one_aggregate_hold_no_other_one_up() {
    let database = postgresql().await;
    database
        .run(
            "INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, scheduled_at)
             SELECT 'orders', n::text, 'a', '{}', 'pull', now() - interval '1 hour' FROM generate_series(1, 200) n",
        )
        .await;
    database.receive(&["b"]).await;
    let (other, is_there) = watch::channel(false);
    let other = Arc::new(other);
    let worker = start(database.worker().max_concurrency(2), move |message, _| {
        let (other, mut is_there) = (other.clone(), is_there.clone());
        async move {
            if message.aggregate_id.as_deref() == Some("b") {
                other.send_replace(true);
            }
            is_there.wait_for(|is_there| *is_there).await?;
            Ok(())
        }
    });
    database.settled("processed").await;
    worker.stop().await;
}

#[tokio::test]
async fn contract_15_a_commit_whose_response_is_lost_is_no_failure() {
    let database = postgresql().await;
    database.receive(&[""]).await;
    let watched = Watched::new(database.pool.clone());
    watched.loses_one.store(true, Ordering::Relaxed);
    let loses_one = watched.loses_one.clone();
    let (send, mut handled) = unbounded_channel();
    let worker = start(InboxWorker::new(watched, "orders"), move |_, mut tx| {
        let send = send.clone();
        async move {
            PgPool::write(&mut tx, "once").await?;
            send.send(())?;
            Ok(())
        }
    });
    next(&mut handled).await;
    worker.stop().await;
    assert!(!loses_one.load(Ordering::Relaxed));
    assert_eq!(database.text("SELECT state FROM inbox WHERE attempt = 0").await, "processed");
    assert_eq!(database.text("SELECT effect FROM effects").await, "once");
}

#[tokio::test]
async fn contract_16_a_worker_outlives_an_outage_of_its_database_and_nothing_is_done_twice() {
    let database = postgresql().await;
    database.receive(&["", "", ""]).await;
    let name = database.address.clone();
    let admin = <PgPool as Backend>::connect("postgres");
    let is_first = Arc::new(AtomicBool::new(true));
    let (send, mut begun) = unbounded_channel();
    let (send_end, mut ended) = unbounded_channel();
    let worker = database.worker().max_concurrency(2).lease(Duration::from_secs(3));
    let worker = start(worker, move |message, mut tx| {
        let (is_first, send, send_end) = (is_first.clone(), send.clone(), send_end.clone());
        async move {
            PgPool::write(&mut tx, &message.idempotency_key).await?;
            if is_first.swap(false, Ordering::Relaxed) {
                let _ends = SendOnDrop(send_end);
                send.send(())?;
                std::future::pending::<()>().await;
            }
            Ok(())
        }
    });
    next(&mut begun).await;
    admin.run(&format!("ALTER DATABASE {name} ALLOW_CONNECTIONS false")).await.unwrap();
    admin
        .run(&format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}'"))
        .await
        .unwrap();
    // Nobody renews the lease meanwhile, so the message is lost.
    next(&mut ended).await;
    admin.run(&format!("ALTER DATABASE {name} ALLOW_CONNECTIONS true")).await.unwrap();
    database.settled("processed").await;
    worker.stop().await;
    assert_eq!(database.text("SELECT effect FROM effects ORDER BY effect").await, "k0,k1,k2");
}

#[tokio::test]
async fn a_function_that_takes_a_transaction_writes_at_the_level_of_the_worker() {
    async fn note_level(tx: &mut sqlx::Transaction<'_, sqlx::Postgres>) -> sqlx::Result<()> {
        let insert = sqlx::query("INSERT INTO effects VALUES (current_setting('transaction_isolation'))");
        insert.execute(&mut **tx).await.map(drop)
    }
    let database = postgresql().await;
    database.receive(&[""]).await;
    let worker = database.worker().isolation(Isolation::RepeatableRead);
    worker.handle_due(|_, mut tx| async move { Ok(note_level(tx.as_transaction()).await?) }).await.unwrap();
    assert_eq!(database.text("SELECT effect FROM effects").await, "repeatable read");
}

#[tokio::test]
async fn a_driver_that_cannot_apply_an_isolation_level_refuses_it() {
    let worker = InboxWorker::new(Watched::new(postgresql().await.pool), "orders").isolation(Isolation::Serializable);
    let error = worker.handle_due(|_, _| async { Ok(()) }).await.unwrap_err();
    assert!(error.to_string().starts_with("isolation: not supported"), "{error}");
}
