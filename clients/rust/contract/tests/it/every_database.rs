use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use queuebox_inbox::{
    DeadLetter, Dialect, InboxWorker, Message, OutboxConnection, OutboxMessage, PublishError, Statement, publish,
};
use queuebox_inbox_contract::Backend;
use serde_json::json;
use tokio::{
    sync::{mpsc::unbounded_channel, watch},
    time::Instant,
};

use crate::{
    database::{Database, SendOnDrop, eventually, mysql, next, postgresql, sqlite, start},
    watched::Watched,
};

macro_rules! on_every_database {
    ($($test:ident)*) => {
        $(mod $test {
            #[tokio::test]
            async fn mysql() {
                super::$test(super::mysql().await).await;
            }

            #[tokio::test]
            async fn postgresql() {
                super::$test(super::postgresql().await).await;
            }

            #[tokio::test]
            async fn sqlite() {
                super::$test(super::sqlite().await).await;
            }
        })*
    };
}

on_every_database! {
    contract_01_every_field_reaches_the_handler
    contract_02_writes_of_the_handler_and_the_end_of_the_message_are_one_commit
    contract_03_a_failed_attempt_leaves_nothing_and_is_repeated_later
    contract_04_the_last_attempt_and_a_dead_letter_error_make_a_dead_letter
    contract_06_a_message_that_another_worker_took_over_is_not_completed
    contract_08_a_stop_lets_running_handlers_finish_and_starts_no_others
    contract_09_handlers_that_outlast_the_grace_are_cancelled_and_no_attempt_is_counted
    contract_11_an_idle_worker_looks_into_the_inbox_once_per_interval
    contract_13_a_message_is_published_with_the_transaction_or_not_at_all
}

async fn contract_01_every_field_reaches_the_handler<D: Backend>(database: Database<D>) {
    database
        .run(
            r#"INSERT INTO inbox (source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id, trace_parent, consumption)
               VALUES ('orders', 'key "1" 🐘 ', 'a', 'created', '{"id": 12345678901234567890}', '{"x-a": "b", "n": 1, "none": null}', 'c', 't', 'pull')"#,
        )
        .await;
    database.receive(&[""]).await;
    let (send, mut messages) = unbounded_channel();
    let worker = start(database.worker(), move |message, _| {
        send.send(message).unwrap();
        async { Ok(()) }
    });
    let mut both = [next(&mut messages).await, next(&mut messages).await];
    both.sort_by(|a, b| b.aggregate_id.cmp(&a.aggregate_id));
    database.settled("processed").await;
    worker.stop().await;

    let [full, bare] = both;
    let mut expected = Message::default();
    expected.id = database.text("SELECT CAST(id AS text) FROM inbox WHERE aggregate_id = 'a'").await;
    expected.source = "orders".into();
    expected.idempotency_key = "key \"1\" 🐘 ".into();
    expected.aggregate_id = Some("a".into());
    expected.event_type = Some("created".into());
    expected.payload = r#"{"id": 12345678901234567890}"#.into();
    expected.headers = [("x-a", "b"), ("n", "1")].map(|(name, value)| (name.into(), value.into())).into();
    expected.correlation_id = Some("c".into());
    expected.trace_parent = Some("t".into());
    expected.created_at = full.created_at;
    assert_eq!(full, expected);
    assert!(full.created_at.duration_since(UNIX_EPOCH).unwrap() > Duration::from_secs(1_700_000_000));
    assert_eq!(full.json::<serde_json::Value>().unwrap(), json!({"id": 12_345_678_901_234_567_890_u64}));

    let mut expected = Message::default();
    (expected.id, expected.created_at) = (bare.id.clone(), bare.created_at);
    (expected.source, expected.idempotency_key) = ("orders".into(), "k0".into());
    expected.payload = r#"{"n": 0}"#.into();
    assert_eq!(bare, expected);
}

async fn contract_02_writes_of_the_handler_and_the_end_of_the_message_are_one_commit<D: Backend>(
    database: Database<D>,
) {
    database.receive(&[""]).await;
    let (send, mut seen) = unbounded_channel();
    let pool = database.pool.clone();
    let worker = start(database.worker(), move |_, mut tx| {
        let (pool, send) = (pool.clone(), send.clone());
        async move {
            D::write(&mut tx, "done").await?;
            send.send(pool.texts("SELECT state FROM inbox UNION ALL SELECT effect FROM effects").await?)?;
            Ok(())
        }
    });
    assert_eq!(next(&mut seen).await, ["processing"]);
    database.settled("processed").await;
    worker.stop().await;
    assert_eq!(database.text("SELECT effect FROM effects").await, "done");
}

async fn contract_03_a_failed_attempt_leaves_nothing_and_is_repeated_later<D: Backend>(database: Database<D>) {
    database.receive(&["", ""]).await;
    let worker = start(database.worker(), |message, mut tx| async move {
        if message.attempt > 0 {
            D::write(&mut tx, &message.idempotency_key).await?;
            return Ok(());
        }
        D::write(&mut tx, "failed").await?;
        assert_ne!(message.idempotency_key, "k1", "no \0 stock 🐘");
        Err("connect: password=hunter2".into())
    });
    let failed = async || database.text("SELECT idempotency_key FROM inbox WHERE attempt = 1").await.len() == 5;
    eventually("both fail", failed).await;
    let errors = database.text("SELECT last_error FROM inbox ORDER BY idempotency_key").await;
    assert!(errors.starts_with("handler: connect: password=[REDACTED],handler: panic: "), "{errors}");
    assert!(errors.contains("no \u{fffd} stock 🐘"), "{errors}");
    let later = "SELECT idempotency_key FROM inbox WHERE scheduled_at > created_at ORDER BY idempotency_key";
    assert_eq!(database.text(later).await, "k0,k1");
    database.settled("processed").await;
    worker.stop().await;
    assert_eq!(database.text("SELECT effect FROM effects ORDER BY effect").await, "k0,k1");
}

async fn contract_04_the_last_attempt_and_a_dead_letter_error_make_a_dead_letter<D: Backend>(database: Database<D>) {
    database.receive(&["", "", ""]).await;
    let attempts = Arc::new(AtomicU32::new(0));
    let counted = attempts.clone();
    let worker = start(database.worker().max_attempts(2), move |message, _| {
        let counted = counted.clone();
        async move {
            match message.idempotency_key.as_str() {
                "k0" => Err(DeadLetter::new("unknown order").into()),
                // A library that wraps errors.
                "k1" => Err(anyhow::Error::new(DeadLetter::new("wrapped")).context("order").into()),
                _ => {
                    counted.fetch_add(1, Ordering::Relaxed);
                    Err("no stock".into())
                }
            }
        }
    });
    database.settled("dead").await;
    worker.stop().await;
    let errors = database.text("SELECT last_error FROM inbox ORDER BY idempotency_key").await;
    assert_eq!(
        errors,
        "handler: unknown order (DeadLetter),handler: order (order); caused by: wrapped (DeadLetter),handler: no stock"
    );
    assert_eq!(attempts.load(Ordering::Relaxed), 2);
}

async fn contract_06_a_message_that_another_worker_took_over_is_not_completed<D: Backend>(database: Database<D>) {
    const TAKE_OVER: &str = "UPDATE inbox SET claim_token = '22222222-2222-4222-8222-222222222222'";
    database.receive(&[""]).await;
    let (send, mut ended) = unbounded_channel();
    let pool = database.pool.clone();
    let worker = start(database.worker().lease(Duration::from_secs(12)), move |_, mut tx| {
        let (pool, ends) = (pool.clone(), SendOnDrop(send.clone()));
        async move {
            let _ends = ends;
            D::write(&mut tx, "lost").await?;
            if D::HAS_ONE_WRITER {
                // Nobody else can write now.
                D::run_in(&mut tx, TAKE_OVER).await?;
                return Ok(());
            }
            pool.run(TAKE_OVER).await?;
            pending().await
        }
    });
    next(&mut ended).await;
    worker.stop().await;
    assert_eq!(database.text("SELECT state FROM inbox WHERE attempt = 0").await, "processing");
    assert_eq!(database.text("SELECT effect FROM effects").await, "");
}

async fn contract_08_a_stop_lets_running_handlers_finish_and_starts_no_others<D: Backend>(database: Database<D>) {
    database.receive(&["", ""]).await;
    let (send, mut begun) = unbounded_channel();
    let (go_on, is_free) = watch::channel(false);
    let worker = start(database.worker(), move |message, _| {
        let mut is_free = is_free.clone();
        send.send(message.idempotency_key).unwrap();
        async move {
            is_free.wait_for(|is_free| *is_free).await?;
            Ok(())
        }
    });
    next(&mut begun).await;
    let mut stopped = tokio::spawn(worker.stop());
    assert!(tokio::time::timeout(Duration::from_millis(100), &mut stopped).await.is_err(), "it did not wait");
    go_on.send_replace(true);
    stopped.await.unwrap();
    assert_eq!(database.text("SELECT state FROM inbox ORDER BY state").await, "pending,processed");
}

async fn contract_09_handlers_that_outlast_the_grace_are_cancelled_and_no_attempt_is_counted<D: Backend>(
    database: Database<D>,
) {
    database.receive(&[""]).await;
    let (send, mut begun) = unbounded_channel();
    let worker = start(database.worker().shutdown_grace(Duration::ZERO), move |_, mut tx| {
        let send = send.clone();
        async move {
            D::write(&mut tx, "cancelled").await?;
            send.send(())?;
            // The query that is running does not hold the worker up either. It would outlast the test.
            match D::DIALECT {
                Dialect::PostgreSql => D::run_in(&mut tx, "SELECT pg_sleep(3600)").await?,
                Dialect::MySql => D::run_in(&mut tx, "SELECT SLEEP(3600)").await?,
                _ => {}
            }
            pending().await
        }
    });
    next(&mut begun).await;
    worker.stop().await;
    assert_eq!(database.text("SELECT state FROM inbox WHERE attempt = 0 AND crashes = 0").await, "pending");
    assert_eq!(database.text("SELECT effect FROM effects").await, "");
}

async fn contract_11_an_idle_worker_looks_into_the_inbox_once_per_interval<D: Backend>(database: Database<D>) {
    let watched = Watched::new(database.pool.clone());
    let claims = watched.claims.clone();
    let worker = InboxWorker::new(watched, "orders");
    let begun = Instant::now();
    let worker = start(worker.poll_interval(Duration::from_millis(50)), |_, _| async { Ok(()) });
    eventually("it polls", async || claims.load(Ordering::Relaxed) >= 5).await;
    worker.stop().await;
    assert!(u128::from(claims.load(Ordering::Relaxed)) <= 1 + begun.elapsed().as_millis() / 45);
}

async fn contract_13_a_message_is_published_with_the_transaction_or_not_at_all<D: Backend>(database: Database<D>) {
    let pool = &database.pool;
    let role = &database.address;
    if D::DIALECT == Dialect::PostgreSql {
        // With the permissions of docs/guide/publish.md.
        let grants = "GRANT INSERT ON outbox TO $; GRANT USAGE ON SEQUENCE outbox_sequence_seq TO $";
        database.run(&format!("CREATE ROLE $; {grants}").replace('$', role)).await;
    }
    let begin = async || {
        let mut tx = pool.begin().await.unwrap();
        if D::DIALECT == Dialect::PostgreSql {
            let sql = format!("SET LOCAL ROLE {role}");
            tx.execute(Statement { sql, values: Vec::new() }).await.unwrap();
        }
        tx
    };
    let mut tx = begin().await;
    publish(&mut *tx, OutboxMessage::new("order.created", 1)).await.unwrap();
    pool.rollback(tx).await.unwrap();

    let mut tx = begin().await;
    let first = publish(&mut *tx, OutboxMessage::new("order.created", "text")).await.unwrap();
    const ID: &str = "11111111-1111-4111-8111-111111111111";
    let message = OutboxMessage::new("order.paid", json!({"order": 7}))
        .key("customer-7 🐘")
        .header("x-tenant", "acme")
        .scheduled_at(SystemTime::UNIX_EPOCH + Duration::from_millis(1_893_553_445_678))
        .max_attempts(3)
        .id(ID)
        .trace_parent("00-1-1-01");
    assert_eq!(publish(&mut *tx, message).await.unwrap(), ID);
    let refused = publish(&mut *tx, OutboxMessage::new("", 1)).await;
    assert!(matches!(refused, Err(PublishError::NoTopic)), "{refused:?}");
    assert_eq!(database.text("SELECT CAST(id AS text) FROM outbox").await, "");
    pool.commit(tx).await.unwrap();

    let plain =
        "SELECT CAST(id AS text) FROM outbox WHERE {key} IS NULL AND state = 'pending' AND topic = 'order.created'";
    let key = if D::DIALECT == Dialect::MySql { "`key`" } else { "key" };
    assert_eq!(database.text(&plain.replace("{key}", key)).await, first);
    let full =
        "SELECT CAST(id AS text) FROM outbox WHERE topic = 'order.paid' AND {key} = 'customer-7 🐘' AND max_attempts = 3
        AND trace_parent = '00-1-1-01' AND scheduled_at = '2030-01-02T03:04:05.678000Z'
        AND CAST(headers AS text) LIKE '%x-tenant%acme%' AND CAST(payload AS text) LIKE '{\"order\":%7}'";
    assert_eq!(database.text(&full.replace("{key}", key)).await, ID);

    let mut tx = begin().await;
    publish(&mut *tx, OutboxMessage::bytes("bytes", [8, 0, 255], "avro/binary")).await.unwrap();
    publish(&mut *tx, OutboxMessage::tombstone("tombstone")).await.unwrap();
    pool.commit(tx).await.unwrap();
    let bytes = if D::DIALECT == Dialect::PostgreSql { r"'\x0800ff'" } else { "X'0800ff'" };
    let topic = async |condition: &str| database.text(&format!("SELECT topic FROM outbox WHERE {condition}")).await;
    assert_eq!(topic(&format!("payload_bytes = {bytes} AND content_type = 'avro/binary'")).await, "bytes");
    assert_eq!(topic("length(payload_bytes) = 0 AND content_type = 'tombstone'").await, "tombstone");
}

#[tokio::test]
async fn an_invalid_option_is_an_error_that_names_it() {
    let pool = sqlite().await.pool;
    let worker = || InboxWorker::new(pool.clone(), "orders");
    for (expected, worker) in [
        ("source: required", InboxWorker::new(pool.clone(), " ")),
        ("max_concurrency: invalid value 2: must be from 1 to 1: SQLite", worker().max_concurrency(2)),
        ("max_attempts: invalid value 0", worker().max_attempts(0)),
        ("lease: invalid value 1ms", worker().lease(Duration::from_millis(1))),
    ] {
        let error = worker.run(|_, _| async { Ok(()) }, pending::<()>()).await.unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
