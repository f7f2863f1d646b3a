//! The plans of the hot path: through the indexes of contract 2.3, in their order, also where the plan was made while the table was
//! empty, and with a great many finished rows.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::{
    Uuid,
    message::{Position, RowVersion},
    ports::{
        outbox::{KeyQueue, Outcome, Read, Settle},
        schema::Schema,
    },
};
use queuebox_postgres::PostgresStore;
use sqlx::{AssertSqlSafe, ConnectOptions, Executor, PgConnection, Row};

use crate::{harness::PostgresHarness, worker::scan};

/// Types of the parameters of the poll, in order.
const TYPES: &str = "text, uuid, bigint, uuid[], boolean[], integer[], timestamptz[], uuid[], boolean[], integer[], timestamptz[], \
                     text[], integer[], bigint[], text[], text[], text[], bigint, uuid[], bigint, bigint, bigint, bigint, uuid, \
                     bigint, timestamptz, uuid, bigint, bigint, bigint[], bigint, bigint";

/// Every part there is.
pub fn whole() -> (Vec<Settle>, Read) {
    let position = Position { sequence: 1, id: Uuid::nil() };
    let version = RowVersion { attempt: 0, scheduled_at: 0, claimed: false };
    let settle = |outcome| Settle { position, version, outcome, failed_attempt: None };
    let retry = Outcome::Retry { delay_us: 1, error: "e".into() };
    let read =
        Read { queues: vec![KeyQueue { key: "k".into(), destination: None }], rows: vec![Uuid::nil()], ..scan(500) };
    (vec![settle(Outcome::Sent), settle(retry)], read)
}

pub async fn plan(app: &mut PgConnection, store: &PostgresStore, settles: &[Settle], read: &Read) -> String {
    let sql = store.poll_statement(settles, read);
    let nulls = vec!["NULL"; TYPES.split(',').count()].join(", ");
    app.execute("DEALLOCATE ALL").await.unwrap();
    app.execute(AssertSqlSafe(format!("PREPARE poll ({TYPES}) AS {sql}"))).await.unwrap();
    let rows = app
        .fetch_all(sqlx::raw_sql(AssertSqlSafe(format!("EXPLAIN (COSTS OFF) EXECUTE poll ({nulls})"))))
        .await
        .unwrap();
    rows.iter().map(|row| row.get::<String, _>(0)).collect::<Vec<_>>().join("\n")
}

fn is_through_indexes(plan: &str) {
    assert!(!plan.contains("Seq Scan on outbox"), "{plan}");
    assert!(!plan.contains("Bitmap"), "{plan}");
    assert!(!plan.contains("->  Sort\n"), "a limit is reached without sorting a range:\n{plan}");
    for index in ["idx_outbox_pending", "idx_outbox_key", "idx_outbox_later", "outbox_pkey"] {
        assert!(plan.contains(&format!("using {index} on outbox")), "{index} is not used:\n{plan}");
    }
}

/// A connection that plans as those of a worker do.
pub async fn connect_as_worker(h: &PostgresHarness) -> PgConnection {
    h.open().direct_options().unwrap().connect().await.unwrap()
}

#[tokio::test]
async fn a_plan_made_for_an_empty_table_stays_good() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = connect_as_worker(&h).await;
    let (settles, read) = whole();
    is_through_indexes(&plan(&mut app, &store, &settles, &read).await);
    // Now the server knows that the table is empty, and only the worker's settings keep it from reading all of it.
    app.execute("VACUUM ANALYZE outbox").await.unwrap();
    let known_empty = plan(&mut app, &store, &settles, &read).await;
    assert!(!known_empty.contains("Seq Scan on outbox"), "{known_empty}");
    app.execute("SET enable_seqscan = on").await.unwrap();
    let unguarded = plan(&mut app, &store, &settles, &read).await;
    assert!(unguarded.contains("Seq Scan on outbox"), "{unguarded}");
}

/// The statistics of a table that a worker keeps empty. They must not make each read walk the backlog that comes next.
#[tokio::test]
async fn a_plan_made_without_pending_rows_stays_good() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = connect_as_worker(&h).await;
    let sent =
        "INSERT INTO outbox (topic, key, payload, state) SELECT 't', n, '1', 'sent' FROM generate_series(1, 5000) n";
    app.execute(sent).await.unwrap();
    app.execute("VACUUM ANALYZE outbox").await.unwrap();
    let plan = plan(&mut app, &store, &[], &whole().1).await;
    let searches = |what: &str| plan.lines().any(|line| line.contains("Index Cond") && line.contains(what));
    assert!(searches("id = a.id") && searches("q.key"), "{plan}");
}

/// The same for the inbox: each batch would walk all messages that wait.
#[tokio::test]
async fn forwarding_planned_without_pending_rows_uses_the_primary_key() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = connect_as_worker(&h).await;
    let processed = "INSERT INTO inbox (source, idempotency_key, payload, state) \
                     SELECT 's', n, '1', 'processed' FROM generate_series(1, 5000) n";
    app.execute(processed).await.unwrap();
    app.execute("VACUUM ANALYZE inbox").await.unwrap();
    let sql = store.forward_statement();
    let prepare = format!("PREPARE forward (text, uuid, uuid[], uuid[], text[], text[]) AS {sql}");
    app.execute(AssertSqlSafe(prepare)).await.unwrap();
    let rows = app.fetch_all("EXPLAIN (COSTS OFF) EXECUTE forward (NULL, NULL, NULL, NULL, NULL, NULL)").await.unwrap();
    let plan = rows.iter().map(|row| row.get::<String, _>(0)).collect::<Vec<_>>().join("\n");
    assert!(plan.contains("Index Cond: (id = f.inbox_id)"), "{plan}");
}

/// A paused destination may have millions of them in front of each message for the others.
#[tokio::test]
async fn rows_of_other_destinations_are_skipped_in_the_index() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = connect_as_worker(&h).await;
    let (settles, read) = whole();
    let held = "INSERT INTO outbox (topic, key, payload, destination) \
                SELECT 't', 'k' || n % 10, '1', 'south' FROM generate_series(1, 20000) n; ANALYZE outbox";
    for prepare in ["SELECT", held] {
        app.execute(prepare).await.unwrap();
        let plan = plan(&mut app, &store, &settles, &read).await;
        let search = plan.lines().find(|line| line.contains("Index Cond") && line.contains("q.key"));
        assert_eq!(search.map(|line| line.matches("q.destination").count()), Some(2), "{plan}");
    }
}

/// Without their ranges, the searches would pass the copies for all endpoints of the key.
#[tokio::test]
async fn all_searches_for_the_queue_of_an_endpoint_end_in_the_index() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = connect_as_worker(&h).await;
    let (settles, mut read) = whole();
    read.queues[0].destination = Some("customers/1".into());
    let backlog = "INSERT INTO outbox (topic, key, payload, destination, parent_id) \
                   SELECT 't', 'k', '1', 'customers/' || n % 3, gen_random_uuid() FROM generate_series(1, 20000) n; \
                   CREATE INDEX ON outbox (destination, sequence); ANALYZE outbox";
    for prepare in ["SELECT", backlog] {
        app.execute(prepare).await.unwrap();
        let plan = plan(&mut app, &store, &settles, &read).await;
        let searches = plan.lines().filter(|line| line.contains("Index Cond") && line.contains("(key)"));
        let bounds = |line: &str| {
            ["= ANY (ARRAY[", "ELSE 0 END = ", "sequence <= ", "$29"].map(|text| line.matches(text).count())
        };
        assert_eq!(Vec::from_iter(searches.map(bounds)), [[1, 1, 1, 1], [1, 1, 1, 0], [1, 1, 1, 0]], "{plan}");
    }
}

/// Behind a pooler nothing is set on a connection; there each statement is planned for the table as it is.
#[tokio::test]
async fn finished_rows_are_never_walked() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    let mut app = h.connect().await;
    let fill = "INSERT INTO outbox (topic, key, payload, state) SELECT 't', 'k' || n % 1000, '1', \
                CASE WHEN n % 200 = 0 THEN 'pending' ELSE 'sent' END FROM generate_series(1, 60000) n";
    app.execute(fill).await.unwrap();
    app.execute("VACUUM ANALYZE outbox").await.unwrap();
    app.execute("SET plan_cache_mode = force_generic_plan").await.unwrap();
    let (settles, read) = whole();
    let plan = plan(&mut app, &store, &settles, &read).await;
    assert!(!plan.contains("Seq Scan on outbox"), "{plan}");
}

/// Ids in time order are neighbours in the primary key, which every settle writes (migrations/0014_create.sql).
#[tokio::test]
async fn an_id_that_is_left_out_has_the_time_in_front() {
    let h = PostgresHarness::start(Setup::default()).await;
    let mut app = h.connect().await;
    for _ in 0..5 {
        app.execute("INSERT INTO outbox (topic, payload) VALUES ('t', '1')").await.unwrap();
        app.execute("SELECT pg_sleep(0.003)").await.unwrap();
    }
    let rows = app
        .fetch_all("SELECT id, (extract(epoch FROM created_at) * 1000)::bigint FROM outbox ORDER BY sequence")
        .await
        .unwrap();
    let ids: Vec<Uuid> = rows.iter().map(|row| row.get(0)).collect();
    assert!(ids.is_sorted(), "{ids:?}");
    for row in &rows {
        let (id, created_ms): (Uuid, i64) = (row.get(0), row.get(1));
        assert_eq!((id.get_version_num(), id.get_variant()), (7, uuid::Variant::RFC4122), "{id}");
        let (seconds, nanoseconds) = id.get_timestamp().unwrap().to_unix();
        let id_ms = i64::try_from(seconds * 1000 + u64::from(nanoseconds) / 1_000_000).unwrap();
        // One clock, read when the transaction began and when the row was made.
        assert!((created_ms..created_ms + 60_000).contains(&id_ms), "{id}: {id_ms}, created at {created_ms}");
    }
}
