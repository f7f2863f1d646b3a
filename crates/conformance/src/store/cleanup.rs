//! The promise: a cleanup reads a small multiple of the rows that it deletes, and never waits for the application.
//! The server's own counters judge whole passes, on tables with different contents.

use async_trait::async_trait;
use queuebox_core::{
    message::State,
    ports::{
        MessageHistory, Scope,
        cleanup::{Cleanup, CleanupTarget, Routed},
        history::{Direction, HistoryFilter},
        outbox::PruneRule,
    },
};

use super::{Insert, StoreHarness, World};

const DAY_US: i64 = 86_400_000_000;
const WEEK: PruneRule = PruneRule::OlderThan(7 * 86_400_000);
const BATCH: u32 = 200;

/// The reads for each old row. A row that cannot be deleted counts as two batches.
const READS_PER_ROW: u64 = 20;
/// The reads of a pass that finds no old row.
const READS_AT_REST: u64 = 200;

/// The target without any held keys.
pub fn target(table: Scope, state: State, rule: PruneRule, batch_size: u32) -> CleanupTarget {
    CleanupTarget { table, state, rule, batch_size, holds_key: None }
}

/// Runs one whole pass, and returns the number of rows that it deleted.
pub async fn pass(store: &dyn MessageHistory, table: Scope, state: State, rule: PruneRule) -> u64 {
    finish_pass(store.cleanup(target(table, state, rule, 1_000)).as_mut()).await
}

/// Takes steps until the pass is over, and returns the number of rows that they deleted.
pub async fn finish_pass(cleanup: &mut dyn Cleanup) -> u64 {
    let mut deleted = 0;
    loop {
        let step = cleanup.step().await.unwrap();
        deleted += step.deleted;
        if step.is_last {
            return deleted;
        }
    }
}

/// A server that counts the rows which it reads.
#[async_trait]
pub trait Counting: StoreHarness {
    /// All rows that were read so far, from tables and indexes.
    async fn rows_read(&self) -> u64;

    /// Renews the statistics of both tables, and keeps the server from doing so by itself.
    async fn analyze(&self);
}

/// What the tables contain besides old and young finished rows, and what happens during the pass.
#[derive(Debug, Clone, Copy)]
pub struct Conditions {
    has_copies: bool,
    has_held_keys: bool,
    has_referenced_rows: bool,
    has_stale_statistics: bool,
    /// Otherwise the application keeps a transaction open.
    has_outage: bool,
}

impl Conditions {
    /// Eight combinations, in which any two conditions occur in all four ways.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..8_u8).map(|number| {
            let has = |bits: u8| (number & bits).count_ones() % 2 == 1;
            Self {
                has_copies: has(1),
                has_held_keys: has(2),
                has_referenced_rows: has(4),
                has_stale_statistics: has(3),
                has_outage: has(7),
            }
        })
    }
}

/// SQL: a table `numbers` with the column `n`, from 0 to below `count`.
fn numbers(count: u32) -> String {
    let hundred = (0..100).map(|n| format!("SELECT {n} AS n")).collect::<Vec<_>>().join(" UNION ALL ");
    format!("(SELECT a.n * 100 + b.n AS n FROM ({hundred}) a, ({hundred}) b WHERE a.n * 100 < {count}) numbers")
}

/// The rows of each statement have the same time, as after an import.
async fn fill<H: Counting>(w: &World<H>, conditions: Conditions) {
    let key = w.h.column("outbox", "key");
    let held = if conditions.has_held_keys { "held" } else { "free" };
    let groups = [
        ("sent", "old", 30, 2_000),
        ("dead", held, 30, 1_100),
        ("dead", "old", 20, 200),
        ("sent", "young", 1, 6_000),
        ("dead", "young", 1, 1_100),
    ];
    for (state, topic, days, count) in groups {
        let time = w.h.now_plus(-days * DAY_US);
        let numbers = numbers(count);
        w.h.execute(&format!(
            "INSERT INTO outbox (topic, {key}, payload, state, updated_at)
             SELECT '{topic}', CONCAT('k', n), '1', '{state}', {time} FROM {numbers}"
        ))
        .await;
        let state = state.replace("sent", "processed");
        w.h.execute(&format!(
            "INSERT INTO inbox (source, idempotency_key, payload, state, created_at, processed_at)
             SELECT '{topic}', CONCAT('{state}', n), '1', '{state}', {time}, {time} FROM {numbers}"
        ))
        .await;
    }
    let old = "FROM outbox WHERE topic = 'old' AND state = 'sent'";
    if conditions.has_copies {
        w.h.execute(&format!(
            "INSERT INTO outbox (topic, payload, state, updated_at, destination, parent_id)
             SELECT 'copy', payload, state, updated_at, 'a', id {old}"
        ))
        .await;
    }
    if conditions.has_referenced_rows {
        w.h.execute(&format!("CREATE TABLE audit AS SELECT id {old} AND {key} IN ('k7', 'k1500')")).await;
        w.h.execute("ALTER TABLE audit ADD FOREIGN KEY (id) REFERENCES outbox (id)").await;
    }
}

/// Takes steps until one has deleted rows, and then some while the table is away. Returns the number of deleted rows.
async fn run_into_outage<H: Counting>(w: &World<H>, cleanup: &mut dyn Cleanup) -> u64 {
    let mut deleted = 0;
    while deleted == 0 {
        let step = cleanup.step().await.unwrap();
        assert!(!step.is_last);
        deleted = step.deleted;
    }
    w.h.execute("ALTER TABLE outbox RENAME TO away").await;
    for _ in 0..6 {
        cleanup.step().await.unwrap_err();
    }
    w.h.execute("ALTER TABLE away RENAME TO outbox").await;
    deleted
}

/// Returns what the counters will say next time if nothing is read until then. Asking for them reads rows too.
async fn start_counting<H: Counting>(w: &World<H>) -> u64 {
    let [first, second] = [w.h.rows_read().await, w.h.rows_read().await];
    // Reading the counters may have closed the store's connections.
    for _ in 0..5 {
        w.store.now_us().await.ok();
    }
    second + (second - first)
}

/// Judges the commands that name their rows: it shows, replays, cancels and discards some young dead letters.
async fn commands_cost_what_they_name<H: Counting>(w: &World<H>, conditions: Conditions) {
    const ROWS: u32 = 10;
    const COMMANDS: u64 = 4;
    let young = || vec!["young".to_owned()];
    let filter = HistoryFilter { states: vec![State::Dead], topics: young(), sources: young(), ..Default::default() };
    let mut named = Vec::new();
    for table in [Scope::Outbox, Scope::Inbox] {
        let rows = w.store.page(table, &filter, Direction::NewestFirst, None, ROWS).await.unwrap();
        named.push((table, Vec::from_iter(rows.iter().map(|row| row.id))));
    }
    let before = start_counting(w).await;
    for (table, ids) in named {
        let filter = HistoryFilter { ids: ids.clone(), ..Default::default() };
        let counts = [
            w.store.page(table, &filter, Direction::OldestFirst, None, ROWS).await.unwrap().len(),
            w.store.requeue(table, &ids, &[State::Dead]).await.unwrap().len(),
            w.store.cancel(table, &ids, "me").await.unwrap().len(),
            w.store.discard(table, &ids).await.unwrap().len(),
        ];
        assert_eq!(counts, [ROWS as usize; COMMANDS as usize]);
    }
    let read = w.h.rows_read().await.saturating_sub(before);
    assert!(read <= 2 * COMMANDS * u64::from(ROWS) * READS_PER_ROW, "{conditions:?}: the commands read {read} rows");
}

/// Judges a first and a second pass over each finished state of both tables. `w` has empty tables.
pub async fn a_cleanup_costs_what_it_deletes<H: Counting>(w: &World<H>, conditions: Conditions) {
    w.h.analyze().await;
    fill(w, conditions).await;
    if !conditions.has_stale_statistics {
        w.h.analyze().await;
    }
    let mut application = w.h.begin().await;
    if !conditions.has_outage {
        application.execute(&w.insert_sql(&Insert::default())).await;
    }
    commands_cost_what_they_name(w, conditions).await;
    let referenced = if conditions.has_referenced_rows { 2 } else { 0 };
    let held = if conditions.has_held_keys { 1_100 } else { 0 };
    let old_sent = if conditions.has_copies { 4_000 } else { 2_000 };
    for (table, state, due, staying) in [
        (Scope::Outbox, State::Sent, old_sent - referenced, referenced * u64::from(BATCH) * 2),
        (Scope::Outbox, State::Dead, 1_300 - held, held),
        (Scope::Inbox, State::Processed, 2_000, 0),
        (Scope::Inbox, State::Dead, 1_300, 0),
    ] {
        let mut target = target(table, state, WEEK, BATCH);
        if (table, state) == (Scope::Outbox, State::Dead) {
            target.holds_key = Some(Box::new(|row: &Routed| row.topic == "held"));
        }
        let mut cleanup = w.store.cleanup(target);
        for due in [due, 0] {
            let before = start_counting(w).await;
            let mut deleted = 0;
            if conditions.has_outage && state == State::Sent && due > 0 {
                deleted += run_into_outage(w, cleanup.as_mut()).await;
            }
            deleted += finish_pass(cleanup.as_mut()).await;
            let read = w.h.rows_read().await.saturating_sub(before);
            let outcome = format!("{conditions:?}: {table:?} {state:?} read {read} rows to delete {deleted}");
            assert_eq!(deleted, due, "{outcome}");
            assert!((due..=READS_AT_REST + READS_PER_ROW * (due + staying)).contains(&read), "{outcome}");
        }
    }
    application.commit().await;
}
