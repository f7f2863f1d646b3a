//! Pins the scripts that a store prints: those of the check at start, `doctor`, `takeover` and `migrate --print`.
//!
//! Users run these scripts on their own tables, so no refactoring may change one unnoticed. If you change one on purpose, run
//! the test with `QUEUEBOX_RECORD_SCRIPTS=1`, and review the difference in the pinned file.
//!
//! Pin only what no other test runs on that database. Running a script proves more than comparing its text.

use std::{fmt::Write as _, path::Path, sync::Arc};

use queuebox_core::{
    Fault,
    ports::{
        Store,
        schema::{Level, MigrateOptions, Takeover},
    },
    tables::{OUTBOX, Role},
};

use super::{Setup, StoreHarness};

/// The default names, as the JSON of a store's `TableNames`.
pub const USUAL_NAMES: &str = "{}";

/// Both tables have names of their own.
pub const OWN_NAMES: &str = r#"{"outboxTableName": "events", "inboxTableName": "received"}"#;

/// Some columns have names of their own too.
pub const MAPPED_NAMES: &str = r#"{"outboxTableName": "events", "inboxTableName": "received", "columnMapping": {
    "outbox": {"id": "queuebox_id", "key": "subject", "state": "status", "scheduledAt": "due_at", "sequence": "place"},
    "inbox": {"source": "sender", "state": "status", "updatedAt": "changed_at"}}}"#;

/// The application's column `id` is not QueueBox's id.
pub const OTHER_ID: &str = r#"{"outboxTableName": "events", "columnMapping": {"outbox": {"id": "queuebox_id"}}}"#;

/// The findings of `doctor` that may have statements for the tables.
const FINDINGS: [&str; 5] = ["tables", "schema", "features", "indexes", "plans"];

/// A database for which the scripts are pinned.
#[derive(Debug, Clone, Copy)]
pub struct Case {
    /// The heading in the pinned file.
    pub title: &'static str,
    /// The database begins with the default tables of this version, or empty.
    pub version: Option<u32>,
    /// The statements that change the database afterwards.
    pub changes: &'static [&'static str],
    /// The names that the store is opened with.
    pub names: &'static str,
    /// Whether `migrate --print` is pinned too.
    pub prints_migration: bool,
}

impl Case {
    /// Describes an empty database that `changes` then fills.
    pub const fn empty(title: &'static str, names: &'static str, changes: &'static [&'static str]) -> Self {
        Self { title, version: None, changes, names, prints_migration: false }
    }

    /// Describes the newest tables after `changes`.
    pub const fn migrated(title: &'static str, changes: &'static [&'static str]) -> Self {
        Self { version: Some(u32::MAX), ..Self::empty(title, USUAL_NAMES, changes) }
    }

    /// Pins `migrate --print` too.
    pub const fn with_migration(self) -> Self {
        Self { prints_migration: true, ..self }
    }
}

/// The cases whose SQL all databases understand.
const SHARED_CASES: &[Case] = &[
    Case::empty("an empty database, mapped columns", MAPPED_NAMES, &[]),
    Case { version: Some(14), ..Case::migrated("version 14", &["ALTER TABLE queuebox_worker ADD COLUMN health TEXT"]) }
        .with_migration(),
    Case::migrated("no inbox and no pauses", &["DROP TABLE inbox", "DROP TABLE queuebox_pause"]),
    Case::migrated("no workers", &["DROP TABLE queuebox_worker"]),
    Case::migrated("no records of workers", &["ALTER TABLE queuebox_worker DROP COLUMN health"]).with_migration(),
    Case::migrated("no lanes", &["DROP TABLE queuebox_lane"]),
    Case::migrated("no pauses", &["DROP TABLE queuebox_pause"]),
    Case::migrated(
        "no pauses, and a column is missing",
        &["DROP TABLE queuebox_pause", "ALTER TABLE outbox DROP COLUMN last_error"],
    ),
    Case::migrated(
        "optional columns are missing or have another type",
        &[
            "ALTER TABLE outbox DROP COLUMN first_due_at",
            "ALTER TABLE outbox ADD COLUMN first_due_at INTEGER",
            "ALTER TABLE inbox DROP COLUMN content_type",
        ],
    ),
    Case::empty("all columns are missing, and some are mapped", MAPPED_NAMES, BARE_TABLES),
    Case::empty(
        "an application's table with headers",
        OWN_NAMES,
        &["CREATE TABLE events (payload TEXT, headers TEXT, done INTEGER)", "CREATE TABLE received (note TEXT)"],
    ),
];

/// SQLite lists what an outbox lacks only if the outbox has this column.
const BARE_TABLES: &[&str] = &["CREATE TABLE events (row_no INTEGER)", "CREATE TABLE received (row_no INTEGER)"];

/// All that a store has printed, under headings.
#[derive(Debug, Default)]
pub struct Transcript {
    /// The heading and the text of each output.
    outputs: Vec<(String, String)>,
}

impl Transcript {
    /// Adds one output, unless it is empty.
    pub fn add(&mut self, heading: String, text: String) {
        if !text.is_empty() {
            self.outputs.push((heading, text));
        }
    }

    fn add_result(&mut self, heading: String, result: Result<String, Fault>) {
        self.add(heading, result.unwrap_or_else(|fault| format!("{}: {}", fault.code.name(), fault.detail)));
    }

    /// Adds what the check, `doctor` and `takeover` print for the tables of `store`.
    pub async fn add_scripts(&mut self, title: &str, store: &dyn Store) {
        // This note depends on how the server of the test accepts logins.
        let is_about_tables = |note: &String| !note.contains("works without TLS");
        let notes = store.check().await.map(|report| report.notes.into_iter().filter(is_about_tables));
        self.add_result(format!("{title}: check"), notes.map(|notes| Vec::from_iter(notes).join("\n")));
        for column in OUTBOX.columns.iter().filter(|it| matches!(it.role, Role::Optional(_))).map(|it| it.name) {
            for table in ["outbox", "inbox"].into_iter().filter(|_| store.version().is_some()) {
                self.add(format!("{title}: {table}.{column}"), store.lack(table, column).unwrap_or_default());
            }
        }
        for finding in store.examine().await.unwrap_or_default() {
            if FINDINGS.contains(&finding.check.as_str())
                && finding.level != Level::Ok
                && is_about_tables(&finding.detail)
            {
                self.add(format!("{title}: doctor, {}", finding.check), finding.detail);
                self.add(format!("{title}: doctor, fix of {}", finding.check), finding.fix.unwrap_or_default());
            }
        }
        let plain = Takeover { sent: "payload IS NULL".into(), ..Takeover::default() };
        let with_options = Takeover { topic: Some("orders".into()), key_header: Some("x-key".into()), ..plain.clone() };
        let allows_any_order = store.takeover(&plain).await.is_err_and(|fault| fault.detail.contains("--any-order"));
        let plain = Takeover { allows_any_order, ..plain };
        let script = match store.takeover(&plain).await {
            Ok(script) => Ok(script),
            Err(fault) => store.takeover(&with_options).await.map_err(|_| fault),
        };
        self.add_result(format!("{title}: takeover"), script);
    }

    /// Adds what `migrate --print` prints.
    pub async fn add_migration(&mut self, title: &str, store: &dyn Store) {
        let statements = store.migration_statements(MigrateOptions::default()).await;
        self.add_result(format!("{title}: migrate --print"), statements.map(|statements| statements.join("\n---\n")));
    }

    /// Adds the shared cases and `own_cases`. `open` opens a store with the names of a case.
    pub async fn add_cases<H: StoreHarness>(
        &mut self,
        own_cases: &[Case],
        open: impl AsyncFn(&H, &str) -> Arc<dyn Store>,
    ) {
        for case in SHARED_CASES.iter().chain(own_cases) {
            let harness = H::start(Setup { empty: true, ..Setup::default() }).await;
            if let Some(version) = case.version {
                migrate_to(&harness, version).await;
            }
            for change in case.changes {
                harness.execute(change).await;
            }
            let store = open(&harness, case.names).await;
            self.add_scripts(case.title, store.as_ref()).await;
            if case.prints_migration {
                self.add_migration(case.title, store.as_ref()).await;
            }
            store.close().await;
        }
    }

    /// Compares the outputs with the pinned `file`, or records them there.
    pub fn assert_pinned(&self, file: &Path) {
        let text = self.text();
        if std::env::var_os("QUEUEBOX_RECORD_SCRIPTS").is_some() {
            return std::fs::write(file, text).unwrap();
        }
        let pinned = std::fs::read_to_string(file).unwrap();
        let advice = "if that is intended, run this test with QUEUEBOX_RECORD_SCRIPTS=1";
        for (number, (pinned_line, line)) in (1..).zip(pinned.lines().zip(text.lines())) {
            assert_eq!(pinned_line, line, "{}:{number} is printed differently; {advice}", file.display());
        }
        assert!(pinned == text, "{} ends differently; {advice}", file.display());
    }

    /// Joins the outputs. One that repeats an earlier one only names it, so that a change shows once.
    fn text(&self) -> String {
        let mut all = String::new();
        for (place, (heading, text)) in self.outputs.iter().enumerate() {
            match self.outputs[..place].iter().find(|(_, earlier)| earlier == text) {
                Some((first, _)) => writeln!(all, "=== {heading}\n(the same as \"{first}\")").unwrap(),
                None => writeln!(all, "=== {heading}\n{text}").unwrap(),
            }
        }
        all
    }
}

/// Runs the printed migrations of an empty database up to `version`.
pub async fn migrate_to<H: StoreHarness>(harness: &H, version: u32) {
    let store = harness.store().await;
    let record = format!("(version, name, checksum, min_reader) VALUES ({version}, ");
    for statement in store.migration_statements(MigrateOptions::default()).await.unwrap() {
        harness.execute(&statement).await;
        if statement.contains(&record) {
            break;
        }
    }
    store.close().await;
}
