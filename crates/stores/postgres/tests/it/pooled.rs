//! A part of the contract behind PgBouncer in transaction mode with two connections to the server, as case D28 has it: what runs in one
//! statement elsewhere is a transaction here, nothing is prepared, and whoever holds a connection cannot count on a second one.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_conformance::{
    dialect::Dialect,
    store::{Capabilities, OpenTransaction, Setup, StoreHarness},
};
use queuebox_core::{
    Fault,
    ports::{Store, lanes::Scope},
};
use queuebox_postgres::{PostgresConfig, PostgresStore};
use queuebox_testkit::{PgBouncer, PoolMode, pgbouncer_with};
use sqlx::Connection;

use crate::harness::PostgresHarness;

/// A database whose stores see it through a pooler; everybody else is connected to the server.
pub struct PooledHarness {
    direct: PostgresHarness,
    pooler: PgBouncer,
}

#[async_trait]
impl StoreHarness for PooledHarness {
    const HAS_FRONTS: bool = true;
    const TELLS_LARGE_ROWS: bool = true;

    async fn start(setup: Setup) -> Self {
        let direct = PostgresHarness::start(setup).await;
        let pooler = pgbouncer_with(&direct.server, PoolMode::Transaction, 2).await;
        Self { direct, pooler }
    }

    async fn store(&self) -> Arc<dyn Store> {
        let through = PostgresConfig::from_url(&self.pooler.url_of(&self.direct.database)).unwrap();
        Arc::new(PostgresStore::open(PostgresConfig { target: through.target, ..self.direct.config() }).unwrap())
    }

    async fn execute(&self, sql: &str) -> u64 {
        self.direct.execute(sql).await
    }

    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        self.direct.query(sql).await
    }

    async fn begin(&self) -> Box<dyn OpenTransaction> {
        self.direct.begin().await
    }

    fn capabilities(&self) -> Capabilities {
        self.direct.capabilities()
    }

    fn dialect(&self) -> &'static dyn Dialect {
        self.direct.dialect()
    }

    fn loosen(&self) -> &'static [&'static str] {
        self.direct.loosen()
    }

    fn drop_identity(&self) -> String {
        self.direct.drop_identity()
    }
}

/// Another client could run into the name of a statement that the pooler does not know.
#[tokio::test]
async fn the_test_for_prepared_statements_leaves_none_on_the_server() {
    let direct = PostgresHarness::start(Setup::default()).await;
    let pooler = pgbouncer_with(&direct.server, PoolMode::Transaction, 1).await;
    let h = PooledHarness { direct, pooler };
    h.store().await.ownership(Scope::Outbox).await.unwrap();
    let mut other = sqlx::PgConnection::connect(&h.pooler.url_of(&h.direct.database)).await.unwrap();
    let unknown = sqlx::raw_sql("SELECT name FROM pg_prepared_statements WHERE name NOT LIKE 'PGBOUNCER%'");
    assert_eq!(unknown.fetch_all(&mut other).await.unwrap().len(), 0);
}

/// Workers ping at their start and for their health, while others use the same connection to the server: what one message
/// prepared may be gone at the next.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_ping_through_one_connection() {
    let direct = PostgresHarness::start(Setup::default()).await;
    let pooler = pgbouncer_with(&direct.server, PoolMode::Transaction, 1).await;
    let h = PooledHarness { direct, pooler };
    let mut workers = tokio::task::JoinSet::new();
    for _ in 0..4 {
        let store = h.store().await;
        workers.spawn(async move {
            for _ in 0..100 {
                store.ping().await?;
                store.ownership(Scope::Outbox).await?;
            }
            store.close().await;
            Ok::<_, Fault>(())
        });
    }
    for done in workers.join_all().await {
        done.unwrap();
    }
}

queuebox_conformance::store_tests!(@module schema, PooledHarness;
    migrate_twice
    migrators_wait_for_each_other
);
queuebox_conformance::store_tests!(@module lanes, PooledHarness;
    a_foreign_token_is_fenced
    lanes_of_a_dead_owner_move
    a_take_needs_the_term_as_seen
    two_relays_never_share_a_table
    renewal_covers_claimed_rows
    a_takeover_waits_for_the_old_owners_statement
);
queuebox_conformance::store_tests!(@module queues, PooledHarness;
    a_queue_is_in_order_and_whole
    a_queue_begins_at_its_front
    settled_rows_have_left_their_queue
    a_read_stops_at_its_bytes
    a_small_row_stays_behind_one_that_does_not_fit
);
queuebox_conformance::store_tests!(@module scans, PooledHarness;
    a_scan_goes_on_behind_a_position
    rows_come_due_by_time
);
queuebox_conformance::store_tests!(@module settling, PooledHarness;
    failed_rows_are_settled
    a_row_changed_in_between_is_left_alone
    a_thousand_settles_in_one_call
);
queuebox_conformance::store_tests!(@module claims, PooledHarness;
    claimed_rows_are_settled_by_token
    abandoned_rows_are_recovered
);
queuebox_conformance::store_tests!(@module routing, PooledHarness;
    a_parent_is_expanded_once
);
queuebox_conformance::store_tests!(@module inbox, PooledHarness;
    more_than_a_thousand_in_one_batch
    an_uncommitted_conflict_is_waited_for
    one_of_many_at_once_is_new
    a_refused_row_harms_nobody
    two_forwards_at_once
    refused_forward_changes_nothing
);
queuebox_conformance::store_tests!(@module history, PooledHarness;
    pages_cover_all_rows_once
    requeue_moves_finished_rows_only
    prune_by_age
    prune_by_count
);

#[tokio::test]
async fn a_statement_that_waits_for_a_lost_worker_does_not_block_its_takeover() {
    let harness = PooledHarness::start(Setup::default()).await;
    let url = harness.pooler.url_of(&harness.direct.database);
    let target = PostgresConfig::from_url(&url).unwrap().target;
    let store = PostgresStore::open(PostgresConfig { target, ..harness.direct.config() }).unwrap();
    crate::worker::owner(&store).await;

    // It holds the fence, and stops reading after the first row of a large result.
    let options = url.parse::<sqlx::postgres::PgConnectOptions>().unwrap().application_name("queuebox");
    let mut lost = sqlx::PgConnection::connect_with(&options).await.unwrap();
    let poll = "WITH fence AS MATERIALIZED (SELECT 1 FROM queuebox_worker FOR KEY SHARE)
                SELECT repeat('x', 100000) FROM fence, generate_series(1, 10000)";
    let mut rows = sqlx::raw_sql(poll).fetch(&mut lost);
    std::future::poll_fn(|context| rows.as_mut().poll_next(context)).await.unwrap().unwrap();
    let waiting = "SELECT pid::text FROM pg_stat_activity WHERE datname = current_database()
                      AND wait_event = 'ClientWrite' AND query_start < now() - interval '3 s'";
    let patience = std::time::Duration::from_secs(60);
    queuebox_testkit::eventually("the statement waits", patience, || async { harness.query(waiting).await.pop() })
        .await;

    harness.execute("UPDATE queuebox_worker SET lease_expires_at = now()").await;
    crate::worker::owner(&store).await;
}
