//! Retention over more pages than one segment, by several workers at once (contract 11, cases D31 and D32).

use queuebox_conformance::store::{
    Setup, StoreHarness, World,
    cleanup::{self, Conditions, Counting, finish_pass, pass, target},
};
use queuebox_core::{
    message::State,
    ports::{MessageHistory, Scope, outbox::PruneRule, schema::Schema},
};
use queuebox_postgres::PostgresStore;

use crate::harness::PostgresHarness;

const FILL: &str = "INSERT INTO outbox (topic, payload, state, updated_at) SELECT 't', to_jsonb(repeat('x', 200)), \
                    CASE WHEN n % 50 = 0 THEN 'pending' WHEN n % 50 = 1 THEN 'dead' ELSE 'sent' END, \
                    CASE WHEN n % 50 < 3 THEN now() ELSE now() - interval '40 days' END FROM generate_series(1, 40000) n";

async fn prune(store: &PostgresStore, rule: PruneRule) -> u64 {
    pass(store, Scope::Outbox, State::Sent, rule).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pass_over_the_whole_table_is_shared() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute(FILL).await;
    let blocks = "SELECT (pg_relation_size('outbox') / 8192 > 2 * 1024)::text";
    assert_eq!(h.one(blocks).await, "true", "more than two segments");
    let stores = [h.open(), h.open()];
    for store in &stores {
        store.check().await.unwrap();
    }
    let month = PruneRule::OlderThan(30 * 24 * 3_600_000);
    let gone = futures::future::join_all(stores.iter().map(|store| prune(store, month))).await;
    // Each may have skipped rows that the other had locked.
    assert_eq!(gone.into_iter().sum::<u64>() + prune(&stores[0], month).await, 40_000 / 50 * 47);
    let left = h.column_of("SELECT state || count(*) FROM outbox GROUP BY state ORDER BY state").await;
    assert_eq!(left, ["dead800", "pending800", "sent800"]);
    h.execute("UPDATE outbox SET updated_at = now() - interval '31 days' WHERE state = 'sent'").await;
    assert_eq!(prune(&stores[0], month).await, 800);
    assert_eq!(pass(&stores[1], Scope::Outbox, State::Pending, month).await, 0);
}

#[tokio::test]
async fn all_but_the_newest_go() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    h.execute("INSERT INTO outbox (topic, payload, state, updated_at) SELECT 't', '1', 'sent', now() - n * interval '1 s' FROM generate_series(1, 5000) n")
        .await;
    assert_eq!(prune(&store, PruneRule::Beyond(100)).await, 4_900);
    let oldest = h.one("SELECT (max(now() - updated_at) < interval '200 s')::text FROM outbox").await;
    assert_eq!(oldest, "true");
}

/// Several workers at once, rows that finish meanwhile, and a table that is written anew while it is walked: whatever happens, the
/// newest stay.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_count_is_kept_beside_everything_else() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute(FILL).await;
    let stores = [h.open(), h.open()];
    for store in &stores {
        store.check().await.unwrap();
    }
    let newest = "SELECT min(updated_at)::text FROM (SELECT updated_at FROM outbox WHERE state = 'sent' \
                  ORDER BY updated_at DESC LIMIT 500) s";
    h.execute("UPDATE outbox SET updated_at = updated_at - sequence * interval '1 ms' WHERE state = 'sent'").await;
    let mut outdated = stores[0].cleanup(target(Scope::Outbox, State::Sent, PruneRule::Beyond(500), 3_000));
    assert!(!outdated.step().await.unwrap().is_last);
    let boundary = h.one(newest).await;
    h.execute("VACUUM FULL outbox").await;
    let (first, second) = tokio::join!(finish_pass(outdated.as_mut()), prune(&stores[1], PruneRule::Beyond(500)));
    assert_eq!(first + second + prune(&stores[0], PruneRule::Beyond(500)).await, 40_000 / 50 * 48 - 500);
    assert_eq!(h.one(newest).await, boundary);
    // One more finishes: exactly the oldest goes.
    h.execute("UPDATE outbox SET state = 'sent', updated_at = now() WHERE id = (SELECT id FROM outbox WHERE state = 'pending' LIMIT 1)")
        .await;
    assert_eq!(prune(&stores[0], PruneRule::Beyond(500)).await, 1);
    assert_eq!(prune(&stores[0], PruneRule::Beyond(500)).await, 0);
}

#[tokio::test]
async fn a_locked_row_is_left_for_the_next_pass() {
    let w = World::<PostgresHarness>::start().await;
    w.h.execute(&FILL.replace("40000", "5000")).await;
    let mut application = w.h.begin().await;
    application.execute("SELECT FROM outbox WHERE sequence = 10 FOR UPDATE").await;
    let mut cleanup = w.store.cleanup(target(Scope::Outbox, State::Sent, PruneRule::OlderThan(3_600_000), 1_000));
    assert_eq!(finish_pass(cleanup.as_mut()).await, 4_699);
    application.commit().await;
    assert_eq!(finish_pass(cleanup.as_mut()).await, 1);
}

#[async_trait::async_trait]
impl Counting for PostgresHarness {
    async fn rows_read(&self) -> u64 {
        self.execute("SELECT pg_stat_force_next_flush()").await;
        // The server counts what a connection has done when it ends.
        self.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
              WHERE datname = current_database() AND application_name = 'queuebox'",
        )
        .await;
        let tables = "WHERE relname IN ('outbox', 'inbox')";
        let sum = format!(
            "SELECT ((SELECT sum(seq_tup_read) FROM pg_stat_user_tables {tables})
                   + (SELECT sum(idx_tup_fetch) FROM pg_stat_user_indexes {tables}))::text"
        );
        self.one(&sum).await.parse().unwrap()
    }

    async fn analyze(&self) {
        for table in ["outbox", "inbox"] {
            self.execute(&format!("ALTER TABLE {table} SET (autovacuum_enabled = off); ANALYZE {table}")).await;
        }
    }
}

#[tokio::test]
async fn a_cleanup_costs_what_it_deletes() {
    for conditions in Conditions::all() {
        cleanup::a_cleanup_costs_what_it_deletes(&World::<PostgresHarness>::start().await, conditions).await;
    }
}
