//! The work for dead letters grows with their number, not with its square. It is counted in steps of SQLite's virtual machine.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use queuebox_core::{
    message::State,
    ports::{
        MessageHistory as _, Scope,
        history::{Direction, EndpointFilter, HistoryFilter, Select},
        schema::{MigrateOptions, Schema as _},
    },
};

use crate::{SqliteConfig, SqliteStore, open};

const PAGE: u32 = 15;

#[derive(Debug, Clone, Copy)]
enum Work {
    List,
    Preview,
    Replay,
    Discard,
}

/// Replaces all rows by dead letters, of which `at_once` were created at the same time, as one INSERT of an application makes them.
async fn fill(store: &SqliteStore, table: Scope, rows: u32, at_once: u32) {
    let (into, values) = match table {
        Scope::Outbox => ("outbox (topic, key", "'t', i"),
        Scope::Inbox => ("inbox (source, idempotency_key", "'s', i"),
    };
    let sql = format!(
        "DELETE FROM outbox; DELETE FROM inbox;
         WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < {rows})
         INSERT INTO {into}, payload, state, created_at)
         SELECT {values}, '1', 'dead', printf('2026-01-01T00:00:00.%06dZ', i / {at_once}) FROM n"
    );
    sqlx::raw_sql(queuebox_sql::statement(sql)).execute(&store.inner.writer).await.unwrap();
}

/// Counts the steps of every connection from now on.
async fn count_steps(store: &SqliteStore) -> Arc<AtomicU64> {
    let steps = Arc::new(AtomicU64::new(0));
    let mut held = vec![store.inner.writer.acquire().await.unwrap()];
    for _ in 0..store.inner.readers.options().get_max_connections() {
        held.push(store.inner.readers.acquire().await.unwrap());
    }
    for connection in &mut held {
        let steps = steps.clone();
        connection.lock_handle().await.unwrap().set_progress_handler(1, move || {
            steps.fetch_add(1, Ordering::Relaxed);
            true
        });
    }
    steps
}

/// Goes through all dead letters page by page, as `queuebox dead-letters` does; returns their number.
async fn walk(store: &SqliteStore, table: Scope, work: Work) -> usize {
    let filter = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
    let direction = if matches!(work, Work::List) { Direction::NewestFirst } else { Direction::OldestFirst };
    let (mut after, mut done) = (None, 0);
    loop {
        let page = store.page(table, &filter, direction, after, PAGE).await.unwrap();
        let Some(last) = page.last() else { return done };
        after = Some(last.cursor);
        let ids: Vec<_> = page.iter().map(|row| row.id).collect();
        done += match work {
            Work::List | Work::Preview => ids.len(),
            Work::Replay => store.requeue(table, &ids, &[State::Dead]).await.unwrap().len(),
            Work::Discard => store.discard(table, &ids).await.unwrap().len(),
        };
    }
}

#[tokio::test]
async fn ten_times_the_dead_letters_take_ten_times_the_steps() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(SqliteConfig::new(directory.path().join("queuebox.db"))).await.unwrap();
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    let counter = count_steps(&store).await;
    for table in [Scope::Outbox, Scope::Inbox] {
        for work in [Work::List, Work::Preview, Work::Replay, Work::Discard] {
            for at_once in [1, u32::MAX] {
                let mut steps = Vec::new();
                for rows in [30, 300] {
                    fill(&store, table, rows, at_once).await;
                    counter.store(0, Ordering::Relaxed);
                    assert_eq!(walk(&store, table, work).await, rows as usize);
                    steps.push(counter.load(Ordering::Relaxed));
                }
                assert!(steps[0] > 30 && steps[1] < 11 * steps[0], "{work:?}, {table:?}, {at_once} at once: {steps:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_steps_for_an_endpoint_do_not_grow_with_the_deliveries_of_others() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(SqliteConfig::new(directory.path().join("queuebox.db"))).await.unwrap();
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    let counter = count_steps(&store).await;
    let endpoint = EndpointFilter { ids: vec!["7".into()], columns: vec!["east/7".into()], includes_uncopied: false };
    let mut steps = Vec::new();
    for others in [30, 3_000] {
        let sql = format!(
            "CREATE INDEX IF NOT EXISTS delivery_log ON outbox (destination, sequence) WHERE parent_id IS NOT NULL;
             DELETE FROM outbox;
             WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {others})
             INSERT INTO outbox (topic, payload, state, parent_id, destination)
             SELECT 't', '1', iif(i = 1, 'dead', 'sent'), '{}', iif(i < 2, 'east/7', 'east/8') FROM n",
            queuebox_core::Uuid::nil()
        );
        sqlx::raw_sql(queuebox_sql::statement(sql)).execute(&store.inner.writer).await.unwrap();
        counter.store(0, Ordering::Relaxed);
        for states in [vec![State::Sent], vec![State::Dead], vec![State::Sent, State::Dead, State::Pending]] {
            let rows = states.len().min(2);
            let filter = HistoryFilter { states, endpoint: Some(endpoint.clone()), ..HistoryFilter::default() };
            for direction in [Direction::NewestFirst, Direction::HighestSequenceFirst] {
                assert_eq!(store.page(Scope::Outbox, &filter, direction, None, PAGE).await.unwrap().len(), rows);
            }
            let select = Select { filter, without_parents: true, after: None, limit: PAGE };
            assert_eq!(store.select(Scope::Outbox, &select).await.unwrap().ids.len(), rows);
        }
        steps.push(counter.load(Ordering::Relaxed));
    }
    assert!(steps[0] > 30 && steps[1] < 2 * steps[0], "{steps:?}");
}
