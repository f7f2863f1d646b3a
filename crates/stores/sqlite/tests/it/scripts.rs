//! The scripts that the store prints are pinned in `scripts.txt`.

use std::sync::Arc;

use queuebox_conformance::store::scripts::{Case, OWN_NAMES, Transcript};
use queuebox_core::ports::Store;
use queuebox_sql::{Names, Quote};
use queuebox_sqlite::SqliteConfig;
use queuebox_testkit::workspace_root;

use crate::harness::SqliteHarness;

const DROP_INDEXES: &str = "
DROP INDEX idx_outbox_pending; DROP INDEX idx_outbox_key; DROP INDEX idx_outbox_later; DROP INDEX idx_outbox_processing;
DROP INDEX idx_outbox_dead; DROP INDEX idx_outbox_dead_created; DROP INDEX idx_outbox_dead_key; DROP INDEX idx_outbox_parent;
DROP INDEX idx_inbox_push_pending; DROP INDEX idx_inbox_state_created; DROP INDEX idx_inbox_dead_created;
DROP INDEX idx_inbox_pull_pending; DROP INDEX idx_inbox_pull_busy; DROP INDEX idx_inbox_pull_expired;
DROP INDEX idx_inbox_pull_aggregate; DROP INDEX idx_inbox_pull_blocked";

const RENAME: &str = "ALTER TABLE outbox RENAME TO events; ALTER TABLE inbox RENAME TO received";

const CASES: &[Case] = &[
    Case { names: OWN_NAMES, ..Case::migrated("no indexes, own names", &[DROP_INDEXES, RENAME]) },
    Case { names: OWN_NAMES, ..Case::migrated("the usual indexes, own names", &[RENAME]) },
    Case::migrated(
        "the tables of workers and pauses lack columns",
        &[
            "ALTER TABLE queuebox_worker DROP COLUMN config; ALTER TABLE queuebox_worker DROP COLUMN idle",
            "ALTER TABLE queuebox_pause DROP COLUMN changed_by",
        ],
    ),
    Case::migrated(
        "ids and keys have other collations",
        &[
            "CREATE UNIQUE INDEX of_ids ON outbox (id COLLATE BINARY)",
            "CREATE UNIQUE INDEX of_keys ON inbox (idempotency_key COLLATE NOCASE, source)",
        ],
    ),
];

async fn open(harness: &SqliteHarness, names: &str) -> Arc<dyn Store> {
    let names = Names::check(&serde_json::from_str(names).unwrap(), Quote::Double, None).unwrap();
    Arc::new(queuebox_sqlite::open(SqliteConfig { names, ..SqliteConfig::new(harness.path()) }).await.unwrap())
}

#[tokio::test]
async fn printed_scripts_are_as_pinned() {
    let mut transcript = Transcript::default();
    transcript.add_cases(CASES, open).await;
    transcript.assert_pinned(&workspace_root().join("crates/stores/sqlite/tests/it/scripts.txt"));
}
