//! Retention over more rows than one segment (contract 11, case D31): short steps, and no write lock while it searches.

use queuebox_conformance::store::{
    Setup, StoreHarness as _,
    cleanup::{self, finish_pass, target},
};
use queuebox_core::{
    message::State,
    ports::{MessageHistory as _, Scope, outbox::PruneRule},
};
use queuebox_sqlite::SqliteStore;
use sqlx::{Connection as _, SqliteConnection};

use crate::harness::SqliteHarness;

/// 30,000 rows, a second apart, some of each twenty pending and dead; the time of row n is n seconds after the first.
const FILL: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000)
    INSERT INTO outbox (topic, payload, state, updated_at)
    SELECT 't', '1', CASE i % 20 WHEN 0 THEN 'pending' WHEN 1 THEN 'dead' ELSE 'sent' END,
           strftime('%Y-%m-%dT%H:%M:%S.000000Z', '2020-01-01', i || ' seconds') FROM n";

const SENT: u64 = 27_000;
const DEAD: u64 = 1_500;

async fn pass(store: &SqliteStore, state: State, rule: PruneRule) -> u64 {
    cleanup::pass(store, Scope::Outbox, state, rule).await
}

async fn filled() -> (SqliteHarness, SqliteStore) {
    let h = SqliteHarness::start(Setup::default()).await;
    h.execute(FILL).await;
    let store = h.open().await;
    (h, store)
}

async fn left(h: &SqliteHarness) -> Vec<String> {
    let rows = h
        .query("SELECT state || ' ' || count(*) || ' ' || min(updated_at) FROM outbox GROUP BY state ORDER BY state")
        .await;
    rows.into_iter().map(|row| row[0].clone().unwrap()).collect()
}

#[tokio::test]
async fn all_but_the_newest_go() {
    let (h, store) = filled().await;
    assert_eq!(pass(&store, State::Sent, PruneRule::Beyond(100)).await, SENT - 100);
    assert_eq!(pass(&store, State::Dead, PruneRule::Beyond(20)).await, DEAD - 20);
    // Sent rows are 18 of each 20 seconds, dead ones one: the 100 and the 20 newest.
    assert_eq!(
        left(&h).await,
        [
            "dead 20 2020-01-01T08:13:21.000000Z",
            "pending 1500 2020-01-01T00:00:20.000000Z",
            "sent 100 2020-01-01T08:18:10.000000Z"
        ]
    );
    assert_eq!(pass(&store, State::Sent, PruneRule::Beyond(100)).await, 0);
}

/// Somebody writes for long: a search goes on beside it, and only a delete waits for its turn.
#[tokio::test]
async fn a_search_needs_no_write_lock() {
    let (h, store) = filled().await;
    let mut writer: SqliteConnection = h.connect().await;
    sqlx::query("BEGIN IMMEDIATE").execute(&mut writer).await.unwrap();
    let mut cleanup = store.cleanup(target(Scope::Outbox, State::Sent, PruneRule::Beyond(100), 1_000));
    for step in ["the scan", "the first page"] {
        assert!(!cleanup.step().await.unwrap().is_last, "{step}");
    }
    sqlx::query("ROLLBACK").execute(&mut writer).await.unwrap();
    writer.close().await.unwrap();
    assert_eq!(pass(&store, State::Sent, PruneRule::Beyond(100)).await, SENT - 100);
}

#[tokio::test]
async fn what_is_old_goes_wherever_it_stands() {
    let (h, store) = filled().await;
    h.execute("UPDATE outbox SET updated_at = strftime('%Y-%m-%dT%H:%M:%f000Z', 'now') WHERE row_no % 20 > 2 OR row_no % 20 = 0").await;
    let day = PruneRule::OlderThan(24 * 3_600_000);
    assert_eq!(pass(&store, State::Sent, day).await, 1_500);
    assert_eq!(pass(&store, State::Dead, day).await, DEAD);
    assert_eq!(pass(&store, State::Pending, day).await, 0);
    assert_eq!((left_count(&h, "sent").await, left_count(&h, "pending").await), (SENT - 1_500, 1_500));
}

#[tokio::test]
async fn a_count_is_exact_among_many_rows_of_one_time() {
    let (h, store) = filled().await;
    h.execute("UPDATE outbox SET updated_at = '2020-01-01T01:00:00.000000Z' WHERE row_no % 7 > 0").await;
    assert_eq!(pass(&store, State::Sent, PruneRule::Beyond(26_000)).await, SENT - 26_000);
    assert_eq!(pass(&store, State::Dead, PruneRule::Beyond(300)).await, DEAD - 300);
}

#[tokio::test]
async fn rows_that_finish_after_a_scan_are_found() {
    let (h, store) = filled().await;
    let mut cleanup = store.cleanup(target(Scope::Outbox, State::Sent, PruneRule::Beyond(100), 1_000));
    assert_eq!(finish_pass(cleanup.as_mut()).await, SENT - 100);
    h.execute(&format!("UPDATE outbox SET state = 'sent', updated_at = {} WHERE state = 'pending'", h.now_plus(0)))
        .await;
    assert_eq!(finish_pass(cleanup.as_mut()).await, 1_500);
}

async fn left_count(h: &SqliteHarness, state: &str) -> u64 {
    let rows = h.query(&format!("SELECT CAST(count(*) AS TEXT) FROM outbox WHERE state = '{state}'")).await;
    rows[0][0].clone().unwrap().parse().unwrap()
}
