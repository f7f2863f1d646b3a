//! Migration files, their checksums, and the decision what to run (contract 2.5). Pure: a store looks, asks [`plan`], and does.
//!
//! Invariants: only forward; a file never changes after its release (its checksum is kept); a database without QueueBox tables begins
//! with one file that creates the base version, so the versions before it exist only where classic installations exist. Later steps
//! run on every database. They only add, and workers also run while they are pending.

use std::time::Duration;

use queuebox_core::{FaultCode, ports::schema::Migrated, retry::Backoff};
use sha2::{Digest, Sha256};

use crate::{Names, columns::introduced, errors::Misconfigured, schema::Note, snapshot::Checked};

/// While a migration waits for a table, the application's statements wait behind it. So it soon gives up, and tries again after
/// these pauses.
pub const LOCK_PAUSES: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));

/// One migration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Migration {
    /// Its number.
    pub version: u32,
    /// Its name in the history; a version has one name per way that leads to it.
    pub name: &'static str,
    /// The file, a template of [`crate::names::Names::render`]. Statements are separated by [`SEPARATOR`] lines.
    pub sql: &'static str,
    /// The oldest version that a binary must know to work on the result.
    pub min_reader: u32,
}

/// A line that separates statements in a migration file. What begins with it may add words: `--- outside` means that the
/// statement that follows cannot run in a transaction.
pub const SEPARATOR: &str = "---";

impl Migration {
    /// SHA-256 of the file as written, lower-case hex.
    pub fn checksum(&self) -> String {
        hex::encode(Sha256::digest(self.sql))
    }

    /// The statements of a rendered text of this file, in order, each with the words behind its separator.
    pub fn statements(rendered: &str) -> Vec<(&str, &str)> {
        let mut statements = Vec::new();
        let (mut words, mut start, mut at) = ("", 0, 0);
        for line in rendered.split_inclusive('\n') {
            if let Some(rest) = line.strip_prefix(SEPARATOR) {
                statements.push((words, rendered[start..at].trim()));
                (words, start) = (rest.trim(), at + line.len());
            }
            at += line.len();
        }
        statements.push((words, rendered[start..].trim()));
        statements
            .retain(|(_, sql)| sql.lines().any(|line| !line.trim().is_empty() && !line.trim_start().starts_with("--")));
        statements
    }
}

/// All files of one database.
#[derive(Debug, Clone, Copy)]
pub struct Catalog {
    /// Creates the base version in an empty database. A change to the tables is a new step, never a change to this file.
    pub fresh: Migration,
    /// The steps from version to version, ascending. Those up to the base version are for older tables, later ones for all.
    pub steps: &'static [Migration],
    /// Other checksums that earlier releases recorded: version, name, checksum. A later step makes up for the difference. The
    /// history keeps them, because those releases check it too.
    pub earlier_checksums: &'static [(u32, &'static str, &'static str)],
}

impl Catalog {
    /// The version that an empty database begins with, and the oldest one that workers run on.
    pub fn base(&self) -> u32 {
        self.fresh.version
    }

    /// The newest version that this binary knows.
    pub fn newest(&self) -> u32 {
        self.steps.last().map_or(0, |file| file.version).max(self.base())
    }

    /// Every file.
    pub fn files(&self) -> impl Iterator<Item = &Migration> {
        std::iter::once(&self.fresh).chain(self.steps)
    }

    /// The statements for an empty database, as [`Plan::statements`] gives them.
    pub fn creation(&self, history: &str) -> Vec<String> {
        let later = self.steps.iter().filter(|file| file.version > self.base());
        let steps = std::iter::once(&self.fresh).chain(later).map(|file| Step::Run(*file)).collect();
        Plan { steps, ..Plan::default() }.statements(history)
    }

    /// A note on the steps that tables of `version` still lack, and its fix. Renamed tables get none: no migration reaches them.
    pub fn pending_note(&self, version: u32, names: &Names) -> Option<Note> {
        let pending = self.steps.iter().filter(|file| file.version > version);
        let pending: Vec<String> = pending.map(|file| format!("{} {}", file.version, file.name)).collect();
        (!pending.is_empty() && names.renamed().is_empty()).then(|| {
            let fix = "run \"queuebox migrate\" as the owner of the tables (\"queuebox migrate --print\" gives the \
                       statements to a DBA)";
            (
                format!("the tables have version {version}; pending migrations: {}", pending.join(", ")),
                Some(fix.to_owned()),
            )
        })
    }

    /// What a snapshot keeps about tables of `version`.
    pub fn checked(&self, version: u32, names: &Names, fingerprint: i64) -> Checked {
        Checked { version, awaits_migration: self.pending_note(version, names).is_some(), fingerprint }
    }

    /// A note on tables that a later release has migrated.
    pub fn newer_note(&self, version: u32) -> Option<Note> {
        let newest = self.newest();
        (version > newest).then(|| (format!("the tables have version {version}, this release supports {newest}"), None))
    }

    /// Whether a row of the history records one of the files.
    fn wrote(&self, row: &Applied) -> bool {
        self.files().any(|file| file.version == row.version && file.name == row.name && file.checksum() == row.checksum)
            || self.earlier_checksums.contains(&(row.version, row.name.as_str(), row.checksum.as_str()))
    }

    /// The `min_reader` of a version that is recorded without running it. A baseline must not lock out the release before.
    fn min_reader(&self, version: u32) -> u32 {
        let step = self.steps.iter().find(|file| file.version == version && version > self.base());
        step.map_or(version, |file| file.min_reader)
    }
}

/// A row of `queuebox_schema_history`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// Version.
    pub version: u32,
    /// Name of the file, or [`BASELINE`] or [`CLASSIC`].
    pub name: String,
    /// Checksum of the file, empty for the two.
    pub checksum: String,
    /// The oldest version that a binary must know.
    pub min_reader: u32,
}

/// Name of history rows that `--baseline` recorded.
pub const BASELINE: &str = "baseline";

/// Name of history rows that were adopted from a classic installation.
pub const CLASSIC: &str = "classic";

/// What a store found in its database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    /// The history, ascending; `None` = there is no such table. An empty table counts as none.
    pub history: Option<Vec<Applied>>,
    /// At least one of the two tables is there.
    pub tables: bool,
    /// The version that the classic history names, if the tables really have it.
    pub classic: Option<u32>,
    /// The tables have everything that workers need, so at least the base version.
    pub is_complete: bool,
}

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Record a version as applied without running it.
    Record {
        /// Version.
        version: u32,
        /// [`BASELINE`] or [`CLASSIC`].
        name: &'static str,
        /// The oldest version that a binary must know.
        min_reader: u32,
    },
    /// Run a file and record it.
    Run(Migration),
}

/// What to do, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Version before; `None` = no QueueBox tables.
    pub from: Option<u32>,
    /// Version afterwards.
    pub to: u32,
    /// The classic history was adopted at this version.
    pub adopted: Option<u32>,
    /// Steps.
    pub steps: Vec<Step>,
    /// The schema is newer than this binary; it works all the same.
    pub newer: bool,
}

impl Plan {
    /// The statements of all steps as templates of [`Names::render`], each of which may run by itself. `history` makes the table of the history.
    pub fn statements(&self, history: &str) -> Vec<String> {
        let mut statements = Vec::new();
        if !self.steps.is_empty() {
            statements.push(history.to_owned());
        }
        for step in &self.steps {
            let (version, name, checksum, min_reader) = match step {
                Step::Record { version, name, min_reader } => (*version, *name, String::new(), *min_reader),
                Step::Run(file) => {
                    statements.extend(Migration::statements(file.sql).into_iter().map(|(_, sql)| sql.to_owned()));
                    (file.version, file.name, file.checksum(), file.min_reader)
                }
            };
            statements.push(format!(
                "INSERT INTO {{history}} (version, name, checksum, min_reader) VALUES ({version}, '{name}', '{checksum}', {min_reader})"
            ));
        }
        statements
    }

    /// The result, once all steps have run.
    pub fn finish(&self) -> Migrated {
        if self.newer {
            tracing::info!(version = self.to, "the tables are newer than this release");
        }
        Migrated { from: self.from, to: self.to, applied: self.applied(), adopted: self.adopted }
    }

    /// Names of the files that are run.
    pub fn applied(&self) -> Vec<String> {
        let run = |step: &Step| match step {
            Step::Record { .. } => None,
            Step::Run(file) => Some(format!("{} {}", file.version, file.name)),
        };
        self.steps.iter().filter_map(run).collect()
    }
}

/// All Relays of a schema share the tables of workers, lanes and pauses, so a takeover may have created them already.
/// `creation` begins a statement that creates the table `{1}` unless it exists.
pub fn accepting_shared_tables(template: &str, creation: &str) -> String {
    let accept =
        |sql: String, table: &str| sql.replace(&format!("CREATE TABLE {table}"), &creation.replace("{1}", table));
    ["{worker}", "{lane}", "{pause}"].into_iter().fold(template.to_owned(), accept)
}

/// Refuses to migrate tables with names of their own.
pub fn refuse_renamed(names: &Names) -> Result<(), Misconfigured> {
    let renamed = names.renamed();
    if renamed.is_empty() {
        return Ok(());
    }
    let detail = format!(
        "migrations know the default names only, but these are renamed: {}; set database.migrate: Manual and change the \
         tables manually",
        renamed.join(", ")
    );
    Err(Misconfigured { code: FaultCode::Other("names"), detail })
}

/// The history is there, but `who` may not read it. `role` is the argument that gives them the right.
pub fn unreadable_history(who: &str, role: &str) -> Misconfigured {
    let detail = format!(
        "{who} may not read queuebox_schema_history, so nobody knows what to migrate; as the owner of the tables run \
         what {} prints, or set database.migrate: Manual for this worker",
        crate::findings::print_grants(role)
    );
    Misconfigured { code: FaultCode::Permission, detail }
}

/// The newest version that the original QueueBox and this one have in common.
const CLASSIC_SHARED: u32 = 11;

/// The newest version of the original QueueBox (0.9). Its versions after [`CLASSIC_SHARED`] add `inbox.updated_at`, indexes and
/// storage settings, and none of what these numbers mean here.
const CLASSIC_NEWEST: u32 = 14;

/// The version at which tables are adopted whose classic history names `named`. `None` if they lack a column of that version: then
/// the history is that of another program. `has` looks for a column of a table.
pub fn classic_version(named: u32, has: impl Fn(&str, &str) -> bool) -> Option<u32> {
    let version = named.min(CLASSIC_SHARED);
    let is_theirs = (1..=CLASSIC_NEWEST).contains(&named) && (named == version || has("inbox", "updated_at"));
    (is_theirs && check_baseline(version, &introduced(), has).is_ok()).then_some(version)
}

/// Why nothing may be run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// Tables of unknown age.
    #[error(
        "the tables of QueueBox are incomplete, and queuebox_schema_history is missing or empty; say which version they \
         have with \"queuebox migrate --baseline N\" (the original QueueBox has 11)"
    )]
    NoHistory,
    /// `--baseline` although there is a history.
    #[error("--baseline is not possible: queuebox_schema_history already has version {0}")]
    BaselineOnHistory(u32),
    /// `--baseline` with a number that means nothing.
    #[error("unsupported value --baseline {given}: must be between 1 and {newest}")]
    BaselineUnknown {
        /// As given.
        given: u32,
        /// Newest known.
        newest: u32,
    },
    /// `--baseline` with a version that the tables do not have.
    #[error(
        "--baseline {given}: this database lacks {missing}, which version {given} has; without QueueBox tables leave --baseline out, \
         otherwise name the version that the tables really have"
    )]
    BaselineLacks {
        /// As given.
        given: u32,
        /// What is not there.
        missing: String,
    },
    /// No steps lead from here.
    #[error("cannot migrate from version {from} to {to}")]
    NoPath {
        /// Version found.
        from: u32,
        /// Newest known.
        to: u32,
    },
    /// A released file was edited.
    #[error(
        "migration {version} ({name}) was applied with another checksum than the file of this release has; files never change \
         after their release, so this history belongs to another build"
    )]
    Checksum {
        /// Version.
        version: u32,
        /// Name.
        name: String,
    },
    /// The database asks for a newer binary.
    #[error(
        "the tables have version {needed}, but this release supports at most {known}; run a newer release of QueueBox"
    )]
    TooNew {
        /// `min_reader`.
        needed: u32,
        /// Newest known.
        known: u32,
    },
}

/// Decides what to run. Does not touch anything.
pub fn plan(catalog: &Catalog, found: &Found, baseline: Option<u32>) -> Result<Plan, PlanError> {
    let newest = catalog.newest();
    if let Some(history) = found.history.as_deref().filter(|history| !history.is_empty()) {
        let version = verify(catalog, history)?;
        if baseline.is_some() {
            return Err(PlanError::BaselineOnHistory(version));
        }
        return forward(catalog, version, Plan { from: Some(version), ..Plan::default() });
    }
    if let Some(given) = baseline {
        if given == 0 || given > newest {
            return Err(PlanError::BaselineUnknown { given, newest });
        }
        if !found.tables {
            return Err(PlanError::BaselineLacks { given, missing: "the tables outbox and inbox".to_owned() });
        }
        return forward(
            catalog,
            given,
            recorded(catalog, given, BASELINE, Plan { from: Some(given), ..Plan::default() }),
        );
    }
    // A restore without data, or the clean-up of a test, leaves such tables. The later steps are safe to run again.
    if found.tables && found.is_complete {
        let base = catalog.base();
        let steps = vec![Step::Record { version: base, name: BASELINE, min_reader: catalog.min_reader(base) }];
        return forward(catalog, base, Plan { from: Some(base), steps, ..Plan::default() });
    }
    match (found.tables, found.classic) {
        (false, _) => {
            forward(catalog, catalog.base(), Plan { steps: vec![Step::Run(catalog.fresh)], ..Plan::default() })
        }
        (true, Some(version)) => {
            let plan = Plan { from: Some(version), adopted: Some(version), ..Plan::default() };
            forward(catalog, version, recorded(catalog, version, CLASSIC, plan))
        }
        (true, None) => Err(PlanError::NoHistory),
    }
}

/// Checks that the tables have what a baseline says: `introduced` is what came with each version, `has` looks for it. Recording a
/// version whose columns are not there would leave a history that no migration can fix.
///
/// # Errors
/// [`PlanError::BaselineLacks`] names all that is missing.
pub fn check_baseline(
    given: u32,
    introduced: &[(u32, &str, &str)],
    has: impl Fn(&str, &str) -> bool,
) -> Result<(), PlanError> {
    let asked = introduced.iter().filter(|(since, ..)| *since <= given);
    let missing: Vec<String> = asked
        .filter(|(_, table, column)| !has(table, column))
        .map(|(_, table, column)| format!("{table}.{column}"))
        .collect();
    if missing.is_empty() { Ok(()) } else { Err(PlanError::BaselineLacks { given, missing: missing.join(", ") }) }
}

/// Checks a history against the files; returns its version. Also the check of a start with `migrate: Manual`.
pub fn verify(catalog: &Catalog, history: &[Applied]) -> Result<u32, PlanError> {
    let newest = catalog.newest();
    let needed = history.iter().map(|row| row.min_reader).max().unwrap_or(0);
    if needed > newest {
        return Err(PlanError::TooNew { needed, known: newest });
    }
    for row in history.iter().filter(|row| row.version <= newest && row.name != BASELINE && row.name != CLASSIC) {
        if !catalog.wrote(row) {
            return Err(PlanError::Checksum { version: row.version, name: row.name.clone() });
        }
    }
    Ok(history.iter().map(|row| row.version).max().unwrap_or(0))
}

fn recorded(catalog: &Catalog, upto: u32, name: &'static str, mut plan: Plan) -> Plan {
    let record = |version| Step::Record { version, name, min_reader: catalog.min_reader(version) };
    plan.steps.extend((1..=upto).map(record));
    plan
}

fn forward(catalog: &Catalog, from: u32, mut plan: Plan) -> Result<Plan, PlanError> {
    let newest = catalog.newest();
    plan.newer = from > newest;
    plan.to = from.max(newest);
    let mut at = from;
    for file in catalog.steps.iter().filter(|file| file.version > from) {
        if file.version != at + 1 {
            break;
        }
        plan.steps.push(Step::Run(*file));
        at = file.version;
    }
    if at < newest {
        return Err(PlanError::NoPath { from, to: newest });
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn file(version: u32, name: &'static str) -> Migration {
        Migration { version, name, sql: "SELECT 1", min_reader: 11 }
    }

    const STEPS: [Migration; 3] = [file(12, "twelve"), file(13, "thirteen"), file(14, "fourteen")];
    const CATALOG: Catalog = Catalog { fresh: file(14, "create"), steps: &STEPS, earlier_checksums: &[] };
    const GROWN: Catalog = Catalog {
        steps: &[STEPS[0], STEPS[1], STEPS[2], file(15, "fifteen"), file(16, "sixteen")],
        earlier_checksums: &[(14, "create", "0a")],
        ..CATALOG
    };

    fn row(version: u32, name: &str, checksum: &str) -> Applied {
        Applied { version, name: name.to_owned(), checksum: checksum.to_owned(), min_reader: 11 }
    }

    fn run(plan: &Plan) -> Vec<u32> {
        plan.steps
            .iter()
            .filter_map(|step| if let Step::Run(file) = step { Some(file.version) } else { None })
            .collect()
    }

    #[test]
    fn an_empty_database_begins_with_one_file() {
        let plan = plan(&CATALOG, &Found::default(), None).unwrap();
        assert_eq!((plan.from, plan.to, plan.steps), (None, 14, vec![Step::Run(CATALOG.fresh)]));
    }

    #[test]
    fn later_steps_run_after_every_way_to_the_base() {
        let fresh = plan(&GROWN, &Found::default(), None).unwrap();
        assert_eq!((fresh.from, fresh.to), (None, 16));
        assert_eq!(fresh.applied(), ["14 create", "15 fifteen", "16 sixteen"]);
        let classic = Found { tables: true, classic: Some(11), ..Found::default() };
        assert_eq!(run(&plan(&GROWN, &classic, None).unwrap()), [12, 13, 14, 15, 16]);
        for name in ["create", "fourteen"] {
            let history = Some(vec![row(14, name, &CATALOG.fresh.checksum())]);
            assert_eq!(
                run(&plan(&GROWN, &Found { history, tables: true, ..Found::default() }, None).unwrap()),
                [15, 16]
            );
        }
    }

    #[test]
    fn an_earlier_checksum_is_accepted_for_its_own_file_only() {
        assert_eq!(verify(&GROWN, &[row(14, "create", "0a")]), Ok(14));
        for other in [row(14, "create", "0b"), row(14, "fourteen", "0a"), row(15, "create", "0a")] {
            assert!(matches!(verify(&GROWN, &[other]), Err(PlanError::Checksum { .. })));
        }
    }

    #[test]
    fn a_baseline_does_not_lock_out_the_release_before() {
        let plan = plan(&GROWN, &Found { tables: true, ..Found::default() }, Some(16)).unwrap();
        let reader = |step: &Step| if let Step::Record { min_reader, .. } = step { *min_reader } else { u32::MAX };
        assert_eq!(plan.steps.iter().map(reader).max(), Some(14));
    }

    #[test]
    fn pending_steps_are_named() {
        let names = Names::new(crate::Quote::Double);
        let (note, _) = GROWN.pending_note(14, &names).unwrap();
        assert_eq!(note, "the tables have version 14; pending migrations: 15 fifteen, 16 sixteen");
        assert_eq!((GROWN.pending_note(16, &names), CATALOG.pending_note(14, &names)), (None, None));
    }

    #[test]
    fn later_versions_of_the_original_are_adopted_as_11() {
        let all = |_: &str, _: &str| true;
        assert_eq!(
            [0, 9, 11, 12, 14, 15].map(|named| classic_version(named, all)),
            [None, Some(9), Some(11), Some(11), Some(11), None]
        );
        assert_eq!(classic_version(11, |_, column| column != "updated_at"), Some(11));
        assert_eq!(classic_version(12, |_, column| column != "updated_at"), None);
        assert_eq!(classic_version(14, |_, column| column != "sequence"), None);
    }

    #[test]
    fn a_classic_installation_is_adopted_and_upgraded() {
        let found = Found { tables: true, classic: Some(11), ..Found::default() };
        let plan = plan(&CATALOG, &found, None).unwrap();
        assert_eq!((plan.from, plan.adopted, run(&plan)), (Some(11), Some(11), vec![12, 13, 14]));
        assert_eq!(plan.steps.len(), 11 + 3);
    }

    #[test]
    fn tables_of_unknown_age_need_a_baseline() {
        let found = Found { tables: true, ..Found::default() };
        assert_eq!(plan(&CATALOG, &found, None), Err(PlanError::NoHistory));
        let lacks = plan(&CATALOG, &Found::default(), Some(11)).unwrap_err();
        assert_eq!(
            lacks.to_string(),
            "--baseline 11: this database lacks the tables outbox and inbox, which version 11 has; without QueueBox tables leave \
             --baseline out, otherwise name the version that the tables really have"
        );
        let introduced = [(1, "outbox", "topic"), (11, "outbox", "sequence"), (12, "inbox", "topic")];
        let has = |_: &str, column: &str| column == "topic";
        assert_eq!(check_baseline(10, &introduced, has), Ok(()));
        assert_eq!(
            check_baseline(11, &introduced, has),
            Err(PlanError::BaselineLacks { given: 11, missing: "outbox.sequence".to_owned() })
        );
        assert_eq!(run(&plan(&CATALOG, &found, Some(12)).unwrap()), [13, 14]);
        assert!(matches!(plan(&CATALOG, &found, Some(15)), Err(PlanError::BaselineUnknown { .. })));
        assert!(matches!(plan(&CATALOG, &found, Some(3)), Err(PlanError::NoPath { .. })));
    }

    #[test]
    fn complete_tables_get_their_history_back() {
        // The application's own Flyway history says nothing about them.
        for (history, classic) in [(None, None), (Some(Vec::new()), None), (None, Some(3))] {
            let plan = plan(&GROWN, &Found { history, tables: true, classic, is_complete: true }, None).unwrap();
            assert_eq!(plan.steps[0], Step::Record { version: 14, name: BASELINE, min_reader: 14 });
            assert_eq!((plan.steps.len(), run(&plan), plan.adopted), (3, vec![15, 16], None));
        }
    }

    #[test]
    fn a_history_is_checked_and_excludes_a_baseline() {
        let checksum = CATALOG.fresh.checksum();
        let found = |rows| Found { history: Some(rows), tables: true, ..Found::default() };
        assert!(plan(&CATALOG, &found(vec![row(14, "create", &checksum)]), None).unwrap().steps.is_empty());
        assert_eq!(
            plan(&CATALOG, &found(vec![row(14, "create", &checksum)]), Some(11)),
            Err(PlanError::BaselineOnHistory(14))
        );
        assert!(matches!(plan(&CATALOG, &found(vec![row(14, "create", "00")]), None), Err(PlanError::Checksum { .. })));
        assert!(matches!(
            plan(&CATALOG, &found(vec![row(14, "other", &checksum)]), None),
            Err(PlanError::Checksum { .. })
        ));
    }

    #[test]
    fn a_newer_schema_is_accepted_unless_it_asks_for_a_newer_reader() {
        let mut newer = row(15, "fifteen", "ff");
        let found = |row| Found { history: Some(vec![row]), tables: true, ..Found::default() };
        let accepted = plan(&CATALOG, &found(newer.clone()), None).unwrap();
        assert!(accepted.newer && accepted.steps.is_empty() && accepted.to == 15);
        newer.min_reader = 15;
        assert_eq!(plan(&CATALOG, &found(newer), None), Err(PlanError::TooNew { needed: 15, known: 14 }));
    }

    #[test]
    fn statements_are_split_at_separator_lines_only() {
        let text = "-- head\nCREATE a\n---\nCREATE 'x --- y'\n--- outside\nCREATE INDEX\n---\n-- nothing\n";
        assert_eq!(
            Migration::statements(text),
            [("", "-- head\nCREATE a"), ("", "CREATE 'x --- y'"), ("outside", "CREATE INDEX")]
        );
    }
}
