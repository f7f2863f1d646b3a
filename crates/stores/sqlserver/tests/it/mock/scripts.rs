//! The scripts that the store prints are pinned in `scripts.txt`.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_conformance::store::scripts::{MAPPED_NAMES, OTHER_ID, OWN_NAMES, Transcript, USUAL_NAMES};
use queuebox_sql::{
    Names, Quote,
    endpoints::{self, Dialect},
};
use queuebox_sqlserver::{CATALOG, SqlServerStore, creation_statements};
use queuebox_testkit::workspace_root;

use super::database::Database;

fn empty() -> Database {
    Database { lacks_index: "idx_", columns: Vec::new(), ..Database::version_14() }
}

fn open(database: Database, names: &str) -> SqlServerStore {
    database.open(|config| config.names = serde_json::from_str(names).unwrap()).1
}

/// Lists the title, the database and the names of each case whose `migrate --print` is pinned too.
fn migrations() -> Vec<(&'static str, Database, &'static str)> {
    let original = Database::version_14().without(&["history", "worker", "lane", "pause"]);
    let original = original.with("classic", "version", "nvarchar").with("inbox", "updated_at", "datetime2");
    vec![
        ("an empty database", empty(), USUAL_NAMES),
        ("an empty database, own names", empty(), OWN_NAMES),
        ("the original QueueBox", original, USUAL_NAMES),
    ]
}

/// Lists the title, the database and the names of the other cases.
fn cases() -> Vec<(&'static str, Database, &'static str)> {
    let without = |names| Database::version_14().without(names);
    let without_indexes = || Database { lacks_index: "idx_", ..Database::version_14() };
    let bare = || empty().with("outbox", "note", "nvarchar").with("inbox", "note", "nvarchar");
    let with_payload = || empty().with("outbox", "payload", "nvarchar");
    let with_topic = with_payload().with("outbox", "topic", "nvarchar").with("outbox", "id", "bigint identity");
    let with_headers = with_payload().with("outbox", "headers", "nvarchar").with("inbox", "note", "nvarchar");
    let with_times = with_payload().with("outbox", "topic", "nvarchar").with("outbox", "updated_at", "datetime2");
    vec![
        ("an empty database, mapped columns", empty(), MAPPED_NAMES),
        ("version 14", Database::version_14(), USUAL_NAMES),
        ("version 14, own names", Database::version_14(), OWN_NAMES),
        ("no outbox", without(&["outbox"]), USUAL_NAMES),
        ("no inbox and no pauses", without(&["inbox", "pause"]), USUAL_NAMES),
        ("no workers", without(&["worker"]), USUAL_NAMES),
        ("no lanes", without(&["lane"]), USUAL_NAMES),
        ("no pauses", without(&["pause"]), USUAL_NAMES),
        ("no pauses, and a column is missing", without(&["pause", "last_error"]), USUAL_NAMES),
        ("no indexes", without_indexes(), USUAL_NAMES),
        ("no indexes, own names", without_indexes(), OWN_NAMES),
        ("max_attempts needs a value", without(&[]).with("outbox", "max_attempts", "int required"), USUAL_NAMES),
        ("an optional column has another type", without(&[]).with("outbox", "first_due_at", "int"), USUAL_NAMES),
        ("all columns are missing", bare(), OWN_NAMES),
        ("all columns are missing, and some are mapped", bare(), MAPPED_NAMES),
        ("an application's table with a topic", with_topic.with("outbox", "attempt", "int"), OTHER_ID),
        ("an application's table with headers", with_headers, OWN_NAMES),
        ("an application's table with updated_at", with_times, OWN_NAMES),
    ]
}

#[tokio::test]
async fn printed_scripts_are_as_pinned() {
    let mut transcript = Transcript::default();
    let names = Names::new(Quote::Bracket).in_schema("app");
    let tables = BTreeMap::from([("hooks", BTreeSet::new())]);
    transcript.add("migrate --print --offline".into(), creation_statements(&names).join("\n---\n"));
    transcript.add("generate endpoints".into(), endpoints::script(Dialect::SqlServer, &CATALOG, &names, &tables, None));
    for (title, database, names) in migrations() {
        let store = open(database, names);
        transcript.add_scripts(title, &store).await;
        transcript.add_migration(title, &store).await;
    }
    for (title, database, names) in cases() {
        transcript.add_scripts(title, &open(database, names)).await;
    }
    transcript.assert_pinned(&workspace_root().join("crates/stores/sqlserver/tests/it/mock/scripts.txt"));
}
