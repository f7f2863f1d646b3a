//! The scripts that the store prints are pinned in `scripts.txt`.

use std::sync::Arc;

use queuebox_conformance::store::scripts::{Case, OWN_NAMES, Transcript};
use queuebox_core::ports::Store;
use queuebox_postgres::PostgresStore;
use queuebox_testkit::workspace_root;

use crate::harness::PostgresHarness;

const DROP_INDEXES: &str = "
DO $$
DECLARE name TEXT;
BEGIN
    FOR name IN SELECT indexname FROM pg_indexes WHERE indexname LIKE 'idx\\_%' LOOP
        EXECUTE 'DROP INDEX ' || name;
    END LOOP;
END $$";

const RENAME: &str = "ALTER TABLE outbox RENAME TO events; ALTER TABLE inbox RENAME TO received";

const CASES: &[Case] = &[
    Case { names: OWN_NAMES, ..Case::migrated("no indexes, own names", &[DROP_INDEXES, RENAME]) },
    Case { version: Some(14), ..Case::migrated("no indexes, version 14", &[DROP_INDEXES]) },
    Case::migrated(
        "no indexes, a key that is no text, and a time without a zone",
        &[DROP_INDEXES, "ALTER TABLE outbox ALTER key TYPE uuid USING NULL, ALTER scheduled_at TYPE timestamp"],
    ),
    Case::migrated(
        "a key that no index can have",
        &[DROP_INDEXES, "ALTER TABLE outbox ALTER key TYPE date USING NULL"],
    ),
    Case::migrated(
        "no triggers",
        &["DROP TRIGGER queuebox_wake ON outbox", "ALTER TABLE inbox ADD updated_at timestamptz"],
    ),
    Case::migrated("max_attempts needs a value", &["ALTER TABLE outbox ALTER max_attempts SET NOT NULL"]),
    Case::empty(
        "an inbox with partitions",
        OWN_NAMES,
        &["CREATE TABLE received (created_at timestamptz) PARTITION BY RANGE (created_at)"],
    ),
];

async fn open(harness: &PostgresHarness, names: &str) -> Arc<dyn Store> {
    let mut config = harness.config();
    config.names = serde_json::from_str(names).unwrap();
    Arc::new(PostgresStore::open(config).unwrap())
}

#[tokio::test]
async fn printed_scripts_are_as_pinned() {
    let mut transcript = Transcript::default();
    transcript.add_cases(CASES, open).await;
    transcript.assert_pinned(&workspace_root().join("crates/stores/postgres/tests/it/scripts.txt"));
}
