//! The scripts that the store prints are pinned in `scripts_mysql.txt` and `scripts_mariadb.txt`.

use std::sync::Arc;

use queuebox_conformance::store::scripts::{Case, OTHER_ID, OWN_NAMES, Transcript};
use queuebox_core::ports::Store;
use queuebox_mysql::{MysqlStore, creation_statements};
use queuebox_sql::{Names, Quote};
use queuebox_testkit::workspace_root;

use crate::harness::MysqlHarness;

const DROP_OUTBOX_INDEXES: &str = "
ALTER TABLE outbox DROP INDEX idx_outbox_pending, DROP INDEX idx_outbox_key, DROP INDEX idx_outbox_later,
    DROP INDEX idx_outbox_state_updated, DROP INDEX idx_outbox_parent, RENAME INDEX uq_outbox_id TO of_ids";

const DROP_INBOX_INDEXES: &str = "
ALTER TABLE inbox DROP INDEX idx_inbox_push_pending, DROP INDEX idx_inbox_state_created, DROP INDEX idx_inbox_pull_pending,
    DROP INDEX idx_inbox_pull_busy, DROP INDEX idx_inbox_pull_expired";

const CASES: &[Case] = &[
    Case::migrated("no indexes", &[DROP_OUTBOX_INDEXES, DROP_INBOX_INDEXES]),
    Case::migrated("no indexes of the inbox", &[DROP_INBOX_INDEXES]),
    Case::migrated("no index of dead letters", &["ALTER TABLE outbox DROP INDEX idx_outbox_dead_created"]),
    Case::migrated("ids are not unique", &["ALTER TABLE outbox DROP INDEX uq_outbox_id"]),
    Case {
        version: Some(14),
        ..Case::migrated(
            "an interrupted migration",
            &["ALTER TABLE outbox ADD dead_created_at DATETIME, ADD payload_bytes BLOB, ADD INDEX idx_outbox_dead_created (id)"],
        )
    }
    .with_migration(),
    Case::empty(
        "an application's table with a long id",
        OWN_NAMES,
        &["CREATE TABLE events (id VARCHAR(255) COLLATE utf8mb4_bin, topic TEXT, payload TEXT)"],
    ),
    Case::empty(
        "an application's table with the name of an index",
        OTHER_ID,
        &["CREATE TABLE events (id BIGINT, topic TEXT, payload TEXT, INDEX idx_outbox_key (id))"],
    ),
];

async fn open<const MARIADB: bool>(harness: &MysqlHarness<MARIADB>, names: &str) -> Arc<dyn Store> {
    let mut config = harness.config();
    config.names = serde_json::from_str(names).unwrap();
    Arc::new(MysqlStore::open(config).unwrap())
}

async fn assert_pinned<const MARIADB: bool>(file: &str) {
    let mut transcript = Transcript::default();
    let mut cases = CASES.to_vec();
    // The scenarios that run these scripts use only MySQL.
    if MARIADB {
        let offline = creation_statements(&Names::new(Quote::Backtick), MARIADB);
        transcript.add("migrate --print --offline".into(), offline.join("\n---\n"));
        cases.push(Case::empty("an empty database, own names", OWN_NAMES, &[]).with_migration());
        cases.push(Case { names: OWN_NAMES, ..Case::migrated("a second Relay", &[]) }.with_migration());
    }
    transcript.add_cases(&cases, open::<MARIADB>).await;
    transcript.assert_pinned(&workspace_root().join("crates/stores/mysql/tests/it").join(file));
}

#[tokio::test]
async fn printed_scripts_are_as_pinned_on_mysql() {
    assert_pinned::<false>("scripts_mysql.txt").await;
}

#[tokio::test]
async fn printed_scripts_are_as_pinned_on_mariadb() {
    assert_pinned::<true>("scripts_mariadb.txt").await;
}
