//! What the server and its users do to us.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use queuebox_conformance::store::{Insert, Setup, StoreHarness, World, everything, queues, settle};
use queuebox_core::{
    Class, Secret,
    ports::{
        outbox::{Outcome, Read, Scan},
        schema::{MigrateOptions, Purpose, Schema},
    },
};
use queuebox_mysql::MysqlStore;
use queuebox_testkit::{eventually, eventually_ok, private_mysql};

use crate::harness::MysqlHarness;

const SOON: Duration = Duration::from_secs(30);

/// A world on a server of its own.
async fn alone() -> World<MysqlHarness> {
    let h = MysqlHarness::on(private_mysql().await).await;
    let store = h.store().await;
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    World { h, store }
}

/// Ends the connections of a user, or all to the database of the test.
async fn cut(h: &MysqlHarness, condition: &str) {
    let sql = format!(
        "SELECT CONCAT('KILL ', id) FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND {condition}"
    );
    for kill in h.server.sql(&h.database, &sql).await.lines() {
        // It may have ended by itself.
        h.server.try_sql(&h.database, kill).await.ok();
    }
}

#[tokio::test]
async fn a_server_that_became_read_only_is_neither_read_nor_written() {
    let w = alone().await;
    let worker = w.owner().await;
    w.insert(Insert::default()).await;
    w.h.server.sql(&w.h.database, "SET GLOBAL read_only = 1").await;
    let fault = eventually("the server is read-only", SOON, async || w.store.ping().await.err()).await;
    assert_eq!((fault.class, fault.code.as_ref()), (Class::Transient, "read_only"));
    let fault = w.store.poll(&worker, &[], Some(&everything())).await.unwrap_err();
    assert_eq!(fault.code.as_ref(), "read_only", "a read alone would lead to a publish that cannot be marked");
    w.h.server.sql(&w.h.database, "SET GLOBAL read_only = 0").await;
    eventually_ok("writes again", SOON, async || w.store.ping().await).await;
    assert_eq!(w.pending(&worker).await.len(), 1);
}

/// Behind thousands of waiting rows, a poll reads those that it returns and a few more.
#[tokio::test]
async fn a_poll_reads_what_it_returns() {
    let w = alone().await;
    let worker = w.owner().await;
    let sql = "INSERT INTO outbox (topic, `key`, payload, scheduled_at) \
               WITH RECURSIVE d (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM d WHERE n < 99) \
               SELECT 't', CONCAT('k', b.n), '1', UTC_TIMESTAMP(6) + INTERVAL (a.n = 0) DAY FROM d a CROSS JOIN d b ORDER BY a.n, b.n";
    w.h.execute(sql).await;
    let scan = Scan { limit: 20, ..everything().scan.unwrap() };
    let first = Read { scan: Some(scan), ..everything() };
    let first = w.store.poll(&worker, &[], Some(&first)).await.unwrap().scanned;
    assert_eq!(first.len(), 20);
    let read = Read { scan: Some(scan), queue_limit: 2, ..queues(["k1", "k2", "k3"]) };
    let due = Read { due: everything().due, ..read };
    let read_rows = async || {
        let sql = "SELECT SUM(variable_value) FROM information_schema.global_status WHERE variable_name LIKE 'HANDLER_READ%' \
                   AND variable_name NOT LIKE '%RND%'";
        w.h.server.sql(&w.h.database, sql).await.parse::<f64>().unwrap()
    };
    let sent = settle(&first[0], Outcome::Sent);
    let before = read_rows().await;
    let polled = w.store.poll(&worker, &[sent], Some(&due)).await.unwrap();
    let rows = read_rows().await - before;
    assert!(polled.lost.is_empty() && polled.scanned.len() == 20);
    assert!(polled.queues.iter().all(|queue| queue.len() == 2), "{:?}", polled.queues);
    assert!(rows < 300.0, "{rows} rows were read of 10,000");
}

#[tokio::test]
async fn connections_that_were_cut_are_replaced() {
    let w = World::<MysqlHarness>::start().await;
    let worker = w.owner().await;
    w.insert(Insert::default()).await;
    cut(&w.h, "db = DATABASE()").await;
    let polled = eventually_ok("polls again", SOON, async || w.store.poll(&worker, &[], Some(&everything())).await);
    assert_eq!(polled.await.scanned.len(), 1);
}

/// Another password in the same place is used for the next connection. The user has what `--print-grants` says.
#[tokio::test]
async fn a_rotated_password_is_read_again() {
    let h = MysqlHarness::start(Setup::default()).await;
    let user = h.database.clone();
    h.execute(&format!("CREATE USER '{user}'@'%' IDENTIFIED BY 'old'")).await;
    for grant in h.open().grants(&user, Purpose::Worker) {
        h.execute(&grant).await;
    }
    let password = Arc::new(Mutex::new("old".to_owned()));
    let source = password.clone();
    let mut config = h.config();
    config.target.username = Secret::fixed(user.clone());
    config.target.password = Some(Secret::from_fn(move || Ok(source.lock().unwrap().as_str().into())));
    let store = Arc::new(MysqlStore::open(config).unwrap());
    store.check().await.unwrap();
    h.execute(&format!("ALTER USER '{user}'@'%' IDENTIFIED BY 'new'")).await;
    cut(&h, &format!("user = '{user}'")).await;
    let fault = eventually("the login is refused", SOON, async || {
        store.ping().await.err().filter(|fault| fault.code != "connection")
    });
    let fault = fault.await;
    assert_eq!((fault.class, fault.code.as_ref()), (Class::Misconfigured, "login"));
    assert!(fault.detail.contains("passwordFrom"), "{fault}");
    *password.lock().unwrap() = "new".to_owned();
    store.ping().await.unwrap();
    let w = World { h, store };
    let worker = w.owner().await;
    let id = w.insert(Insert::default()).await;
    assert!(w.settle(&worker, &[w.settle_of(&worker, id, Outcome::Sent).await]).await.is_empty());
    w.store.close().await;
    w.h.execute(&format!("DROP USER '{user}'@'%'")).await;
}

/// Neither server can undo a CREATE TABLE: what an interrupted migration left behind is completed.
#[tokio::test]
async fn an_interrupted_migration_is_completed() {
    let h = MysqlHarness::start(Setup { empty: true, ..Setup::default() }).await;
    let store = h.store().await;
    let statements = store.migration_statements(MigrateOptions::default()).await.unwrap();
    for statement in &statements[..2] {
        h.execute(statement).await;
    }
    assert!(!store.migrate(MigrateOptions::default()).await.unwrap().applied.is_empty());
    assert!(store.check().await.unwrap().notes.is_empty());
}
