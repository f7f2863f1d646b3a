//! No statement reads the backlog or the table: each step may examine a small multiple of the rows that it is about.
//!
//! The server counts for all its sessions, so each test has a server of its own.

use queuebox_conformance::store::{
    StoreHarness, World,
    cleanup::{self, Conditions, Counting},
    everything,
    inbox::message,
    queues, settle,
};
use queuebox_core::{
    LaneSet, Uuid,
    message::{Forward, State},
    ports::{
        Fence, Scope,
        history::{Direction, EndpointFilter, HistoryFilter, Select},
        outbox::{Child, Destinations, KeyQueue, Outcome, Read, Routing, Scan},
        schema::Schema,
        waiting::WaitingQuery,
    },
};
use queuebox_mysql::MysqlStore;
use queuebox_testkit::{MySql, private_mariadb, private_mysql, private_mysql_version};

use crate::harness::{MysqlHarness, world};

/// Rows in each state of each table.
const ROWS: u32 = 4_000;
/// Rows that a step is about.
const STEP: u32 = 20;
/// Far above what any step needs, and far below one pass over the rows of a state.
const BOUND: u64 = 600;

type W = World<MysqlHarness>;

async fn fill(w: &W) {
    let numbers = format!(
        "WITH RECURSIVE d (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM d WHERE n < 99), \
         s (n) AS (SELECT a.n * 100 + b.n FROM d a CROSS JOIN d b WHERE a.n * 100 < {ROWS})"
    );
    // Half of the rows of a state have one and the same time, as after a bulk insert.
    let time = format!("UTC_TIMESTAMP(6) - INTERVAL 1 DAY + INTERVAL LEAST(n, {}) SECOND", ROWS / 2);
    for state in ["sent", "dead", "pending"] {
        w.h.execute(&format!(
            "INSERT INTO outbox (topic, `key`, payload, state, created_at, updated_at, scheduled_at) {numbers} \
             SELECT 't', CONCAT('k', n % 4), '1', '{state}', {time}, {time}, {time} + INTERVAL (n % 100 = 99) * 2 DAY FROM s ORDER BY n"
        ))
        .await;
        let state = state.replace("sent", "processed");
        w.h.execute(&format!(
            "INSERT INTO inbox (source, idempotency_key, payload, state, created_at, scheduled_at) {numbers} \
             SELECT 's', CONCAT('{state}', n), '1', '{state}', {time}, {time} FROM s ORDER BY n"
        ))
        .await;
    }
}

#[async_trait::async_trait]
impl Counting for MysqlHarness {
    async fn rows_read(&self) -> u64 {
        let rows = self.query("SHOW GLOBAL STATUS LIKE 'Handler%'").await;
        let sum = |prefix: &str| {
            let counters = rows.iter().filter(|row| row[0].as_deref().unwrap().starts_with(prefix));
            counters.map(|row| row[1].as_deref().unwrap().parse::<u64>().unwrap()).sum::<u64>()
        };
        // MariaDB also tells of the entries that it has rejected within an index.
        sum("Handler_read") + sum("Handler_icp_attempts") - sum("Handler_icp_match")
    }

    async fn analyze(&self) {
        self.server.sql(&self.database, "SET GLOBAL innodb_stats_auto_recalc = OFF; ANALYZE TABLE outbox, inbox").await;
    }
}

/// Runs a step, and fails if it read too much.
async fn bounded<T>(w: &W, name: &str, step: impl Future<Output = T>) -> T {
    // The question reads rows too.
    let (first, before) = (w.h.rows_read().await, w.h.rows_read().await);
    let done = step.await;
    let rows = (w.h.rows_read().await - before).saturating_sub(before - first);
    assert!(rows < BOUND, "{name} read {rows} rows");
    done
}

async fn delivery(w: &W, worker: &Fence) {
    let scan = Scan { limit: STEP, ..everything().scan.unwrap() };
    let read = Read { scan: Some(scan), ..everything() };
    let found = bounded(w, "scan", w.store.poll(worker, &[], Some(&read))).await.unwrap().scanned;
    assert_eq!(found.len(), STEP as usize);
    for queue_limit in [2, STEP] {
        let read = Read { queue_limit, rows: vec![found[0].position.id], ..queues(["k1", "k2", "k3"]) };
        let polled = bounded(w, "queues", w.store.poll(worker, &[], Some(&read))).await.unwrap();
        assert!(polled.rows.len() == 1 && polled.queues.iter().all(|queue| queue.len() == queue_limit as usize));
    }
    let outcomes = [
        Outcome::Sent,
        Outcome::Retry { delay_us: 1_000_000_000, error: "no".into() },
        Outcome::Dead { error: "no".into(), counted: true },
    ];
    for (row, outcome) in found.iter().zip(outcomes) {
        assert!(bounded(w, "settle", w.settle(worker, &[settle(row, outcome)])).await.is_empty());
    }
    let children = ["a", "b"].map(|name| Child::new(Uuid::new_v4(), name.into())).to_vec();
    let child = children[0].id;
    let routings = [(&found[3], Destinations::Each(children)), (&found[4], Destinations::One("a".into()))]
        .map(|(row, to)| Routing { position: row.position, version: row.version, to });
    assert!(bounded(w, "route", w.store.route(worker, &routings)).await.unwrap().is_empty());

    let mut config = w.h.config();
    config.on_sent_delete = true;
    let deleting = MysqlStore::open(config).unwrap();
    deleting.check().await.unwrap();
    let sent = [w.settle_of(worker, child, Outcome::Sent).await];
    let deleted = bounded(w, "delete", queuebox_core::ports::Outbox::poll(&deleting, worker, &sent, None)).await;
    assert!(deleted.unwrap().lost.is_empty());

    let claimed = bounded(w, "claim", w.store.claim(worker, &[(found[5].position, found[5].version)])).await;
    assert_eq!(claimed.unwrap().len(), 1);
    bounded(w, "renew", w.store.renew(worker, 600_000)).await.unwrap();
    bounded(w, "recover", w.store.recover(worker, w.all_lanes(), 3)).await.unwrap();
    assert_eq!(bounded(w, "backlog", w.store.outbox_backlog(STEP.into())).await.unwrap().pending, u64::from(STEP));
}

async fn forwarding(w: &W, worker: &Fence) {
    bounded(w, "admit", w.store.admit(&[message("s", "new"), message("s", "dead7")])).await.unwrap();
    let waiting = bounded(w, "waiting", w.store.waiting(worker, w.all_lanes(), STEP, &[Uuid::new_v4()])).await.unwrap();
    let forward = |inbox_id| Forward { inbox_id, outbox_id: Uuid::new_v4(), topic: "t".into(), headers: "{}".into() };
    let batch: Vec<Forward> = waiting.iter().map(|row| forward(row.id)).collect();
    assert_eq!(batch.len(), STEP as usize);
    assert!(bounded(w, "forward", w.store.forward(worker, &batch)).await.unwrap().lost.is_empty());
    bounded(w, "next push", w.store.next_push_due_in_us(w.all_lanes())).await.unwrap();
    bounded(w, "inbox backlog", w.store.inbox_backlog(2)).await.unwrap();
}

async fn dead_letters(w: &W, table: Scope) {
    let dead = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
    let all = w.store.page(table, &dead, Direction::OldestFirst, None, ROWS).await.unwrap();
    for direction in [Direction::OldestFirst, Direction::NewestFirst] {
        // The first page, one among rows with times of their own, and one among rows of the same time.
        for after in [None, Some(all[all.len() / 4].cursor), Some(all[all.len() * 3 / 4].cursor)] {
            let name = format!("{table:?}: page {direction:?} after {after:?}");
            let page = bounded(w, &name, w.store.page(table, &dead, direction, after, STEP)).await.unwrap();
            assert_eq!(page.len(), STEP as usize);
        }
    }
    let ids: Vec<Uuid> = all.iter().map(|row| row.id).take(2 * STEP as usize).collect();
    let (replayed, discarded) = ids.split_at(STEP as usize);
    let named = HistoryFilter { ids: replayed.to_vec(), ..dead.clone() };
    bounded(w, "page of ids", w.store.page(table, &named, Direction::OldestFirst, None, STEP)).await.unwrap();
    if table == Scope::Outbox {
        let children = HistoryFilter { parent_id: Some(ids[0]), ..HistoryFilter::default() };
        bounded(w, "children", w.store.page(table, &children, Direction::OldestFirst, None, 1)).await.unwrap();
    }
    assert_eq!(bounded(w, "replay", w.store.requeue(table, replayed, &[State::Dead])).await.unwrap(), replayed);
    assert_eq!(bounded(w, "discard", w.store.discard(table, discarded)).await.unwrap(), discarded);
}

/// One endpoint has half of the delivered rows, and another one only a few old ones.
async fn endpoints(w: &W) {
    w.h.execute(&format!(
        "UPDATE outbox SET parent_id = UUID(), \
         destination = CONCAT('east/', IF(sequence BETWEEN 101 AND 100 + {STEP}, 'rare', sequence % 2)) \
         WHERE state = 'sent'"
    ))
    .await;
    w.h.server
        .sql(&w.h.database, "CREATE INDEX delivery_log ON outbox (destination, sequence); ANALYZE TABLE outbox")
        .await;
    let of = |id: &str, states: &[State]| {
        let endpoint =
            EndpointFilter { ids: vec![id.into()], columns: vec![format!("east/{id}")], includes_uncopied: false };
        HistoryFilter { states: states.to_vec(), endpoint: Some(endpoint), ..HistoryFilter::default() }
    };
    for (id, direction) in [
        ("1", Direction::HighestSequenceFirst),
        ("rare", Direction::HighestSequenceFirst),
        ("rare", Direction::NewestFirst),
    ] {
        let filter = of(id, &[State::Sent]);
        let page = bounded(w, "page of an endpoint", w.store.page(Scope::Outbox, &filter, direction, None, STEP));
        assert_eq!(page.await.unwrap().len(), STEP as usize);
    }
    let select = Select { filter: of("rare", &[State::Sent, State::Processing]), limit: ROWS, ..Select::default() };
    let selected = bounded(w, "selection of an endpoint", w.store.select(Scope::Outbox, &select)).await;
    assert_eq!(selected.unwrap().ids.len(), STEP as usize);
}

/// The endpoint `east/dead` has a backlog before each copy for the other endpoint of its key.
async fn queue_of_an_endpoint(w: &W, worker: &Fence) {
    w.h.execute(&format!(
        "UPDATE outbox SET parent_id = UUID(), `key` = 'tenant', destination = IF(sequence % {}, 'east/dead', 'east/well') \
         WHERE state = 'pending' AND topic = 't' AND attempt = 0",
        ROWS / 4 + 1
    ))
    .await;
    for (name, queue_limit) in [("east/well", 2), ("east/well", STEP), ("east/dead", 2), ("east/dead", STEP)] {
        let queue = KeyQueue { key: "tenant".into(), destination: Some(name.into()) };
        let read = Read { queues: vec![queue], queue_limit, ..queues([]) };
        let polled = bounded(w, name, w.store.poll(worker, &[], Some(&read))).await.unwrap();
        assert!(polled.queues[0].len() >= 2, "{name}");
    }
    let query = WaitingQuery::Queue { key: "tenant", destination: Some("east/well") };
    assert!(bounded(w, "explain", w.store.waiting_rows(query)).await.unwrap().len() >= 2);
}

async fn no_step_reads_the_table(server: MySql) {
    let w = world(server).await;
    let worker = w.owner().await;
    fill(&w).await;
    // Plans are those of the statistics, which the server would renew in the middle of the test.
    w.h.server.sql(&w.h.database, "ANALYZE TABLE outbox, inbox").await;
    delivery(&w, &worker).await;
    forwarding(&w, &worker).await;
    dead_letters(&w, Scope::Outbox).await;
    dead_letters(&w, Scope::Inbox).await;
    endpoints(&w).await;
    queue_of_an_endpoint(&w, &worker).await;
    bounded(&w, "retire", w.store.retire(&worker, LaneSet::EMPTY)).await.unwrap();
}

#[tokio::test]
async fn on_private_mysql_8_0() {
    no_step_reads_the_table(private_mysql_version("8.0").await).await;
}

#[tokio::test]
async fn on_private_mysql_8_4() {
    no_step_reads_the_table(private_mysql().await).await;
}

#[tokio::test]
async fn on_private_mysql_9_6() {
    no_step_reads_the_table(private_mysql_version("9.6").await).await;
}

#[tokio::test]
async fn on_private_mariadb() {
    no_step_reads_the_table(private_mariadb().await).await;
}

async fn a_cleanup_costs_what_it_deletes(server: MySql) {
    for conditions in Conditions::all() {
        cleanup::a_cleanup_costs_what_it_deletes(&world(server.clone()).await, conditions).await;
    }
}

#[tokio::test]
async fn cleanups_on_private_mysql_8_4() {
    a_cleanup_costs_what_it_deletes(private_mysql().await).await;
}

#[tokio::test]
async fn cleanups_on_private_mariadb() {
    a_cleanup_costs_what_it_deletes(private_mariadb().await).await;
}
