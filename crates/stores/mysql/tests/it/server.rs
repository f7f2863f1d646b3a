//! What the server and its users do to us.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use queuebox_conformance::store::{Insert, StoreHarness, World, everything};
use queuebox_core::{
    Class, LaneSet, Secret,
    message::State,
    ports::{
        Lanes, Scope,
        history::{Direction, HistoryFilter},
        outbox::Outcome,
        pauses::Pauses,
        schema::{Level, MigrateOptions, Purpose, Schema},
    },
};
use queuebox_mysql::{MysqlStore, TlsMode};
use queuebox_testkit::{MySql, Proxy, ProxyMode, eventually, eventually_ok, private_mysql};

use crate::harness::{MysqlHarness, OnMysql, on_both, world};

const SOON: Duration = Duration::from_secs(30);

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

async fn a_server_that_became_read_only_is_neither_read_nor_written(server: MySql) {
    let w = world(server).await;
    let worker = w.owner().await;
    w.insert(Insert::default()).await;
    w.h.server.sql(&w.h.database, "SET GLOBAL read_only = 1").await;
    let fault = eventually("the server is read-only", SOON, async || w.store.ping().await.err()).await;
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Transient, "read_only"));
    let fault = w.store.poll(&worker, &[], Some(&everything())).await.unwrap_err();
    assert_eq!(fault.code.name().as_ref(), "read_only", "a read alone would lead to a publish that cannot be marked");
    w.h.server.sql(&w.h.database, "SET GLOBAL read_only = 0").await;
    eventually_ok("writes again", SOON, async || w.store.ping().await).await;
    assert_eq!(w.pending(&worker).await.len(), 1);
}

async fn connections_that_were_cut_are_replaced(server: MySql) {
    let w = world(server).await;
    let worker = w.owner().await;
    w.insert(Insert::default()).await;
    cut(&w.h, "db = DATABASE()").await;
    let polled = eventually_ok("polls again", SOON, async || w.store.poll(&worker, &[], Some(&everything())).await);
    assert_eq!(polled.await.scanned.len(), 1);
}

/// Another password in the same place is used for the next connection. The user has what `--print-grants` says.
async fn a_rotated_password_is_read_again(server: MySql) {
    let h = world(server).await.h;
    let user = h.database.clone();
    h.execute(&format!("CREATE USER '{user}'@'%' IDENTIFIED BY 'old'")).await;
    for grant in h.open().grants(&user, Purpose::Worker) {
        // As an administrator, whose session has another database or none.
        h.server.sql("information_schema", &grant).await;
    }
    let password = Arc::new(Mutex::new("old".to_owned()));
    let source = password.clone();
    let mut config = h.config();
    config.target.is_from_url = false;
    config.target.username = Secret::fixed(user.clone());
    config.target.password = Some(Secret::from_fn(move || Ok(source.lock().unwrap().as_str().into())));
    let store = Arc::new(MysqlStore::open(config).unwrap());
    store.check().await.unwrap();
    h.execute(&format!("ALTER USER '{user}'@'%' IDENTIFIED BY 'new'")).await;
    cut(&h, &format!("user = '{user}'")).await;
    let fault = eventually("the login is refused", SOON, async || {
        store.ping().await.err().filter(|fault| fault.code.name() != "connection")
    });
    let fault = fault.await;
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "login"));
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
async fn an_interrupted_migration_is_completed(server: MySql) {
    let all = OnMysql::on(server.clone()).await.open().migration_statements(MigrateOptions::default()).await.unwrap();
    // After the first table, and after each statement of the later migrations.
    let base = all.iter().position(|sql| sql.starts_with("INSERT")).unwrap();
    for done in [2].into_iter().chain(base + 1..all.len()) {
        let h = OnMysql::on(server.clone()).await;
        for statement in &all[..done] {
            h.execute(statement).await;
        }
        let store = h.open();
        assert!(!store.migrate(MigrateOptions::default()).await.unwrap().applied.is_empty());
        assert_eq!(store.check().await.unwrap().notes, [""; 0]);
    }
}

/// The tables of version 14.
async fn version_14(server: MySql) -> MysqlHarness {
    let h = OnMysql::on(server).await;
    let all = h.open().migration_statements(MigrateOptions::default()).await.unwrap();
    for statement in &all[..=all.iter().position(|sql| sql.starts_with("INSERT")).unwrap()] {
        h.execute(statement).await;
    }
    h
}

/// A change of a table that waits for an open transaction makes every later insert wait too, so it must not wait for long.
async fn a_migration_that_waits_lets_the_application_insert(server: MySql) {
    let h = version_14(server).await;
    let w = World { store: h.store().await, h };
    let mut open = w.h.begin().await;
    open.execute(&w.insert_sql(&Insert::default())).await;
    let store = w.h.open();
    let migration = tokio::spawn(async move { store.migrate(MigrateOptions::default()).await });
    let waiting =
        "SELECT count(*) FROM information_schema.processlist WHERE db = DATABASE() AND state LIKE '%metadata lock%'";
    eventually("the migration waits", SOON, async || {
        (w.h.server.sql(&w.h.database, waiting).await != "0").then_some(())
    })
    .await;
    tokio::time::timeout(SOON, w.insert(Insert::default())).await.expect("the insert waits for the migration");
    open.commit().await;
    assert_eq!(migration.await.unwrap().unwrap().from, Some(14));
}

async fn version_14_works_without_its_migration(server: MySql) {
    let h = version_14(server).await;
    h.execute("ALTER TABLE queuebox_worker ADD COLUMN health MEDIUMTEXT").await;
    let w = World { store: h.store().await, h };
    let report = w.store.check().await.unwrap();
    assert!(report.version == 14 && report.notes.iter().any(|note| note.contains("queuebox migrate")), "{report:?}");
    let id = w.insert(Insert::default().with("state", "'dead'")).await;
    let dead = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
    let page = w.store.page(Scope::Outbox, &dead, Direction::NewestFirst, None, 10).await.unwrap();
    assert_eq!(page.iter().map(|row| row.id).collect::<Vec<_>>(), [id]);
}

/// The network goes away before the COMMIT of a renewal and closes nothing: the server still has the lock on the worker's row.
async fn a_worker_cut_off_in_a_transaction_loses_its_lanes(server: MySql) {
    let w = world(server).await;
    let old = w.owner().await;
    let proxy = Proxy::to(w.h.server.port()).await;
    let mut config = w.h.config();
    (config.target.port, config.target.tls.mode) = (proxy.port(), TlsMode::Disable);
    let cut_off = MysqlStore::open(config).unwrap();
    cut_off.check().await.unwrap();
    proxy.set(ProxyMode::StallAt("COMMIT"));
    // The lease that the others see ends soon; the renewal would be for longer.
    let until = "UPDATE queuebox_worker SET lease_expires_at = UTC_TIMESTAMP(6) + INTERVAL 5 SECOND";
    w.h.execute(until).await;
    let renewal = tokio::spawn(async move { cut_off.renew(&old, 600_000).await });
    let new = w.worker("relay").await;
    eventually("the lanes are taken", 2 * SOON, async || {
        let taken = w.store.take(&new, Scope::Outbox, &w.wishes(Scope::Outbox).await).await;
        taken.ok().filter(|taken| *taken == w.all_lanes())
    })
    .await;
    renewal.abort();
}

/// The short limits of a transaction end with it, or the pool would lose each connection that rests.
async fn a_connection_may_rest_after_a_transaction(server: MySql) {
    let w = world(server).await;
    let worker = w.owner().await;
    let mut config = w.h.config();
    config.pool_size = 1;
    let store = MysqlStore::open(config).unwrap();
    store.check().await.unwrap();
    store.renew(&worker, 600_000).await.unwrap();
    // A trigger shows the limit of the connection that writes.
    let trigger =
        "CREATE TRIGGER spy BEFORE INSERT ON queuebox_pause FOR EACH ROW SET NEW.destination = @@session.wait_timeout";
    w.h.execute(trigger).await;
    store.set_paused("x", true, "test").await.unwrap();
    let default = w.h.server.sql(&w.h.database, "SELECT @@global.wait_timeout").await;
    assert_eq!(store.pauses().await.unwrap()[0].destination, default);
}

/// A statement that settles locks the worker and then rows. A renewal that did the opposite would deadlock with it.
async fn a_renewal_holds_no_row_while_it_waits_for_its_worker(server: MySql) {
    let w = world(server).await;
    let worker = w.owner().await;
    let id = w.insert(Insert::default()).await;
    w.claim(&worker, id, Outcome::Sent).await;
    let mut settling = w.h.begin().await;
    settling.execute("SELECT 1 FROM queuebox_worker LOCK IN SHARE MODE").await;
    let store = w.store.clone();
    // Each try gives up after some seconds.
    let renewal =
        tokio::spawn(
            async move { eventually_ok("renewed", 2 * SOON, async || store.renew(&worker, 900_000).await).await },
        );
    let waiting = "SELECT count(*) FROM information_schema.processlist WHERE db = DATABASE() AND info LIKE 'UPDATE `queuebox_worker`%'";
    eventually("the renewal waits", SOON, async || (w.h.server.sql(&w.h.database, waiting).await != "0").then_some(()))
        .await;
    settling.execute("SELECT 1 FROM outbox FORCE INDEX (PRIMARY) FOR UPDATE NOWAIT").await;
    settling.commit().await;
    renewal.await.unwrap();
    assert!(w.row(id).await.lease_in_us > Some(600_000_000));
}

async fn defaults_for_interactive_users_change_nothing(server: MySql) {
    let h = world(server).await.h;
    h.execute("SET GLOBAL sql_safe_updates = ON, GLOBAL sql_select_limit = 1, GLOBAL max_join_size = 1").await;
    let store = h.store().await;
    assert_eq!(store.check().await.unwrap().notes, [""; 0]);
    let w = World { h, store };
    let worker = w.owner().await;
    w.store.retire(&worker, LaneSet::EMPTY).await.unwrap();
    let lanes = w.store.ownership(Scope::Outbox).await.unwrap().lanes;
    assert!(lanes.len() == 64 && lanes.iter().all(|lane| lane.worker.is_none()), "{lanes:?}");
}

/// A reader of Aurora sets `innodb_read_only`, and not `read_only`.
#[tokio::test]
async fn a_reader_is_recognized_on_private_mysql() {
    let w = world(private_mysql().await).await;
    let worker = w.owner().await;
    w.h.server.stop().await;
    std::fs::write(w.h.server.folder().join("my.cnf"), "[mysqld]\ninnodb_read_only = 1\n").unwrap();
    w.h.server.start().await;
    let store = w.other_process().await;
    assert_eq!(store.ping().await.unwrap_err().code.name().as_ref(), "read_only");
    assert_eq!(store.poll(&worker, &[], Some(&everything())).await.unwrap_err().code.name().as_ref(), "read_only");
    assert_eq!(store.renew(&worker, 1_000).await.unwrap_err().code.name().as_ref(), "read_only");
    let findings = store.examine().await.unwrap();
    assert!(
        findings.iter().any(|finding| finding.level == Level::Error && finding.detail.contains("read-only")),
        "{findings:?}"
    );
}

#[tokio::test]
async fn the_wait_for_a_full_pool_ends_over_tls_on_mysql() {
    let w = world(queuebox_testkit::mysql().await).await;
    let mut config = w.h.config();
    (config.pool_size, config.connect_timeout, config.statement_timeout) = (1, Duration::from_secs(1), 4 * SOON);
    config.target.tls.mode = TlsMode::Require;
    let store = MysqlStore::open(config).unwrap();
    eventually_ok("a connection", SOON, async || store.pauses().await).await;
    let mut lock = w.h.begin().await;
    lock.execute("LOCK TABLES queuebox_pause WRITE").await;
    // One waits for the table, and the other one for the connection.
    let first = async {
        tokio::select! { done = store.pauses() => done, done = store.pauses() => done }
    };
    let fault = tokio::time::timeout(SOON, first).await.expect("the wait ends").unwrap_err();
    assert_eq!(fault.class, Class::Transient, "{fault}");
}

on_both!(
    shared: connections_that_were_cut_are_replaced,
    a_rotated_password_is_read_again,
    an_interrupted_migration_is_completed,
    a_migration_that_waits_lets_the_application_insert,
    version_14_works_without_its_migration,
    a_worker_cut_off_in_a_transaction_loses_its_lanes,
    a_connection_may_rest_after_a_transaction,
    a_renewal_holds_no_row_while_it_waits_for_its_worker,
);
on_both!(private: a_server_that_became_read_only_is_neither_read_nor_written, defaults_for_interactive_users_change_nothing);
