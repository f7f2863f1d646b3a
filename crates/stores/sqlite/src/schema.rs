//! Tables, history and the check at start (contract 2.2 to 2.7).

use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use queuebox_core::ports::{
    schema::Level,
    triggers::{PublishedTable, Search, Trigger},
};
use queuebox_core::{
    Fault, FaultCode,
    ports::schema::{Finding, Hazard, MigrateOptions, Migrated, Purpose, Schema, SchemaReport},
};
use queuebox_sql::{
    Applied, Catalog, Found, Names, Plan, Step, findings, migration,
    migrations::accepting_shared_tables,
    own_tables, plan,
    refresh::Refresh as _,
    rows::applied,
    schema::{Note, report},
    steps,
    tables::changes::compare,
};
use sqlx::{Row as _, SqliteConnection};

use crate::{
    SqliteStore,
    actual::ActualSchema,
    classify,
    layout::{Layout, PUSH_INDEX},
    row_reader::RowReader,
};

/// SQLite begins with the file of number 14; 1 to 13 exist on PostgreSQL and SQL Server only (contract 2.5).
pub static CATALOG: Catalog = Catalog {
    fresh: migration!("0014", "create", 14),
    steps: steps![migration!("0015", "pauses_and_indexes", 14)],
    earlier_checksums: &[(14, "create", "490e2fb68bab15f12306614b73de14fe4a5b74d7fab635d4fec6169064f1b7ca")],
};

const HISTORY: &str = "
CREATE TABLE IF NOT EXISTS {history} (
    version INTEGER NOT NULL,
    name TEXT NOT NULL,
    checksum TEXT NOT NULL,
    applied_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')),
    min_reader INTEGER NOT NULL,
    PRIMARY KEY (version, name))";

const APPLIED: &str = "
SELECT version, name, checksum, min_reader FROM {history} ORDER BY version, name";

/// Unknown states. It reads the whole table.
const UNKNOWN_OUTBOX: &str = "
SELECT {o.state}, count(*) FROM {outbox} WHERE {o.state} NOT IN ('pending', 'processing', 'sent', 'dead') GROUP BY 1 LIMIT 5";

const UNKNOWN_INBOX: &str = "
SELECT {i.state}, count(*) FROM {inbox} WHERE {i.state} NOT IN ('pending', 'processing', 'processed', 'dead') GROUP BY 1 LIMIT 5";

const DEFAULT_OF: &str = "
SELECT dflt_value FROM pragma_table_xinfo(?1) WHERE name = ?2 COLLATE NOCASE AND upper(dflt_value) <> 'NULL'";

/// The statements for an empty database.
pub fn creation_statements(names: &Names) -> Vec<String> {
    CATALOG.creation(HISTORY).iter().map(|sql| names.render(sql, &[]).trim().to_owned()).collect()
}

fn statements_of(plan: &Plan) -> Vec<String> {
    plan.statements(HISTORY).iter().map(|sql| accepting_shared_tables(sql, "CREATE TABLE IF NOT EXISTS {1}")).collect()
}

impl SqliteStore {
    async fn history(
        &self,
        connection: &mut SqliteConnection,
        actual: &ActualSchema,
    ) -> Result<Option<Vec<Applied>>, sqlx::Error> {
        if !actual.has("history") {
            return Ok(None);
        }
        let rows = sqlx::query(self.sql(APPLIED)).fetch_all(connection).await?;
        Ok(rows.iter().map(|row| applied(&mut RowReader::at(row, 0)).ok()).collect())
    }

    /// The index that the reads of push rows name; a table made manually may lack it.
    async fn push_index(&self, connection: &mut SqliteConnection) -> Result<Option<String>, sqlx::Error> {
        sqlx::query_scalar("SELECT name FROM sqlite_schema WHERE type = 'index' AND tbl_name = ?1 AND name IN (?2, ?3)")
            .bind(self.names().inbox())
            .bind(PUSH_INDEX)
            .bind(self.names().with_own_indexes(PUSH_INDEX))
            .fetch_optional(connection)
            .await
    }

    /// The default of `outbox.max_attempts`, which tables of earlier releases have.
    async fn attempts_default(&self, connection: &mut SqliteConnection) -> Result<Option<String>, sqlx::Error> {
        let (outbox, column) = (self.names().outbox(), self.names().outbox_column("max_attempts"));
        sqlx::query_scalar(DEFAULT_OF).bind(outbox).bind(column).fetch_optional(connection).await
    }

    /// What workers run with, but users should know of, each with what fixes it.
    async fn notes(
        &self,
        connection: &mut SqliteConnection,
        actual: &ActualSchema,
        version: u32,
    ) -> Result<Vec<Note>, sqlx::Error> {
        let pending = CATALOG.pending_note(version, self.names());
        let mut notes = Vec::from_iter(pending.or_else(|| self.note_on_earlier_key_index(actual)));
        notes.extend(self.adaptations(&self.outbox_columns(&mut *connection).await?).notes());
        if let Some(default) = self.attempts_default(connection).await? {
            notes.push((
                format!("the column default {default} for max_attempts overrides outbox.maxAttempts"),
                Some("set max_attempts when you insert messages; SQLite cannot drop a default".to_owned()),
            ));
        }
        Ok(notes)
    }

    fn refuse_foreign(&self, actual: &ActualSchema) -> Result<(), Fault> {
        Ok(actual.refuse_foreign(self.names(), "", "file", "sqlite.path")?)
    }

    async fn plan(
        &self,
        connection: &mut SqliteConnection,
        actual: &ActualSchema,
        options: &MigrateOptions,
    ) -> Result<Plan, Fault> {
        let history = self.history(connection, actual).await.map_err(|error| classify(&error))?;
        self.refuse_foreign(actual)?;
        let is_complete = history.as_ref().is_none_or(Vec::is_empty) && self.required_changes(actual).is_empty();
        let found = Found { history, tables: actual.has("outbox") || actual.has("inbox"), classic: None, is_complete };
        plan(&CATALOG, &found, options.baseline)
            .map_err(|error| Fault::misconfigured(FaultCode::Migrations, error.to_string()))
    }

    async fn planned_statements(
        &self,
        connection: &mut SqliteConnection,
        options: &MigrateOptions,
    ) -> Result<Vec<String>, Fault> {
        let actual = self.read_schema(connection).await.map_err(|error| classify(&error))?;
        let mut templates = statements_of(&self.plan(connection, &actual, options).await?);
        templates.retain(|sql| !actual.has_addition(self.names(), sql));
        Ok(templates.iter().map(|sql| self.names().render(sql, &[]).trim().to_owned()).collect())
    }

    /// Rows that no worker ever reads.
    async fn unknown_states(&self, connection: &mut SqliteConnection) -> Result<Finding, sqlx::Error> {
        let mut unknown = Vec::new();
        for (table, sql) in [("outbox", UNKNOWN_OUTBOX), ("inbox", UNKNOWN_INBOX)] {
            for row in sqlx::query(self.sql(sql)).fetch_all(&mut *connection).await? {
                unknown.push((table.to_owned(), row.try_get(0)?, row.try_get(1)?));
            }
        }
        Ok(findings::states(&unknown))
    }
}

#[async_trait]
impl Schema for SqliteStore {
    fn kind(&self) -> &'static str {
        "sqlite"
    }

    async fn ping(&self) -> Result<(), Fault> {
        self.read(None).await?.commit().await
    }

    async fn migrate(&self, options: MigrateOptions) -> Result<Migrated, Fault> {
        let has_own_names = own_tables::are_wanted(self.names(), options)?;
        self.update_shared_tables().await?;
        if has_own_names {
            return self.create_own_tables().await;
        }
        // An immediate transaction: another process that migrates at the same time waits here, then finds nothing to do.
        let mut session = self.write(None).await?;
        let actual = self.read_schema(session.connection()).await.map_err(|error| classify(&error))?;
        let plan = self.plan(session.connection(), &actual, &options).await?;
        if options.baseline.is_some()
            && let Err(fault) = self.demand_complete(&actual)
        {
            let detail = format!("--baseline is not possible: {}", fault.detail);
            return Err(Fault::misconfigured(FaultCode::Migrations, detail));
        }
        for statement in statements_of(&plan) {
            match sqlx::query(self.sql_text(&statement)).execute(session.connection()).await {
                // SQLite has no ADD COLUMN IF NOT EXISTS.
                Err(sqlx::Error::Database(error)) if error.message().starts_with("duplicate column name") => {}
                Err(error) => return Err(classify(&error)),
                Ok(_) => {}
            }
        }
        session.commit().await?;
        let name = |step: &Step| if let Step::Run(file) = step { Some(file.name.to_owned()) } else { None };
        Ok(Migrated { applied: plan.steps.iter().filter_map(name).collect(), ..plan.finish() })
    }

    async fn migration_statements(&self, options: MigrateOptions) -> Result<Vec<String>, Fault> {
        let mut session = self.read(None).await?;
        let mut statements = if own_tables::are_wanted(self.names(), options)? {
            self.own_table_statements(session.connection()).await?
        } else {
            self.planned_statements(session.connection(), &options).await?
        };
        if statements.is_empty() {
            statements = self.shared_table_statements(session.connection()).await?;
        }
        session.commit().await.map(|()| statements)
    }

    async fn check(&self) -> Result<SchemaReport, Fault> {
        let check = self.tables().begin_check().await;
        let fingerprint = self.fingerprint().await?;
        let mut session = self.read(None).await?;
        let actual = self.read_schema(session.connection()).await.map_err(|error| classify(&error))?;
        let history = self.history(session.connection(), &actual).await.map_err(|error| classify(&error))?;
        self.refuse_foreign(&actual)?;
        let recorded = queuebox_sql::migrations::verify(&CATALOG, &history.unwrap_or_default())
            .map_err(|error| Fault::misconfigured(FaultCode::Migrations, error.to_string()))?;
        let outbox = self.outbox_columns(session.connection()).await.map_err(|error| classify(&error))?;
        let inbox = self.columns(session.connection(), self.names().inbox()).await.map_err(|error| classify(&error))?;
        let push_index = self.push_index(session.connection()).await.map_err(|error| classify(&error))?;
        let attempts_default = self.attempts_default(session.connection()).await.map_err(|error| classify(&error))?;
        let version = recorded.max(CATALOG.base());
        let more = self.notes(session.connection(), &actual, version).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        self.demand_types(&outbox)?;
        self.demand_complete(&actual).map_err(|fault| self.with_hint(&outbox, fault))?;
        let layout = Layout {
            header_columns: queuebox_sql::header_columns::find(self.names(), |name| {
                crate::takeover::type_of(&outbox, name)
            }),
            push_index,
            has_key_ranges: actual.has_key_ranges(self.names()),
            forwarded_attempts: self.inner.config.forwarded_attempts.value(attempts_default.is_some()),
        };
        check.finish(
            layout,
            self.find_optional(&outbox, &inbox)?,
            self.adaptations(&outbox),
            CATALOG.checked(version, self.names(), fingerprint),
        );
        let mut notes = actual.notes_on_collations(self.names());
        notes.extend(report(version, more).notes);
        if version > CATALOG.newest() {
            notes.push(format!(
                "the tables have version {version}, this release supports {}; new features are disabled",
                CATALOG.newest()
            ));
        }
        Ok(SchemaReport { version, notes })
    }

    fn lack(&self, table: &str, column: &str) -> Option<String> {
        self.inner.tables.get().optional.lack(table, column)
    }

    fn refusal_of(&self, inserts: queuebox_core::ports::schema::OwnInserts) -> Option<String> {
        self.tables().get().adaptations.required.refusal_of(inserts)
    }

    fn forwarding_problems(&self) -> Vec<String> {
        self.tables().get().adaptations.forwarding_problems.clone()
    }

    fn version(&self) -> Option<u32> {
        self.inner.tables.get().checked.as_ref().map(|checked| checked.version)
    }

    /// SQLite knows no roles: who may write the file may do everything.
    fn grants(&self, _role: &str, _purpose: Purpose) -> Vec<String> {
        Vec::new()
    }

    async fn takeover(&self, takeover: &queuebox_core::ports::schema::Takeover) -> Result<String, Fault> {
        self.takeover_script(takeover).await
    }

    async fn published_tables(&self, search: Search) -> Result<Vec<PublishedTable>, Fault> {
        queuebox_sql::trigger::published_tables(self, &queuebox_sql::trigger::sqlite::DIALECT, self.names(), search)
            .await
    }

    async fn stored_change_topics(
        &self,
        state: queuebox_core::message::State,
    ) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::stored_change_topics(self, state).await
    }

    async fn change_topics(&self) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::change_topics(self, &queuebox_sql::trigger::sqlite::DIALECT, self.names()).await
    }

    async fn trigger(&self, trigger: &Trigger) -> Result<String, Fault> {
        if !trigger.remove {
            self.check().await?;
        }
        let count = |sql: String| async move {
            let mut session = self.read(None).await?;
            let rows = sqlx::query_scalar(queuebox_sql::statement(sql)).fetch_one(session.connection()).await;
            session.commit().await?;
            rows.map(i64::unsigned_abs).map_err(|error| classify(&error))
        };
        queuebox_sql::trigger::sqlite::script(self, self.names(), trigger, count).await
    }

    async fn examine(&self) -> Result<Vec<Finding>, Fault> {
        let checked = self.check().await;
        let version = checked.as_ref().ok().map(|report| report.version);
        let mut findings = vec![match checked {
            Ok(report) => finding("schema", Level::Ok, format!("version {}", report.version), None),
            Err(fault) => {
                let fix = match fault.code {
                    FaultCode::Migrations => "run a newer release of QueueBox",
                    FaultCode::ForeignTable => "choose another file or other table names for QueueBox",
                    FaultCode::IncompleteSchema => {
                        "queuebox migrate on an empty database, otherwise run the statements"
                    }
                    _ => "queuebox migrate",
                };
                finding("schema", Level::Error, fault.detail, Some(fix))
            }
        }];
        findings.push(match self.try_write().await {
            Ok(()) => finding("write lock", Level::Ok, "available".to_owned(), None),
            Err(fault) if fault.code == FaultCode::Busy => {
                finding("write lock", Level::Error, fault.detail, Some("end the transaction that holds it"))
            }
            Err(fault) => finding(
                "write lock",
                Level::Error,
                fault.detail,
                Some("check the permissions of the file and its directory"),
            ),
        });
        let mut session = self.read(None).await?;
        if let Some(version) = version {
            let actual = self.read_schema(session.connection()).await.map_err(|error| classify(&error))?;
            for (detail, fix) in
                self.notes(session.connection(), &actual, version).await.map_err(|error| classify(&error))?
            {
                findings.push(finding("features", Level::Warning, detail, fix.as_deref()));
            }
            findings.push(self.examine_plans(session.connection()).await.map_err(|error| classify(&error))?);
            if CATALOG.pending_note(version, self.names()).is_none() {
                let actual = self.read_schema(session.connection()).await.map_err(|error| classify(&error))?;
                findings.push(findings::indexes(&self.index_statements(compare(&actual, self.names()))));
            }
            findings.push(self.unknown_states(session.connection()).await.map_err(|error| classify(&error))?);
        }
        findings.extend(pragmas(session.connection()).await.map_err(|error| classify(&error))?);
        session.commit().await?;
        findings.push(self.log_size());
        Ok(findings)
    }

    async fn hazards(&self) -> Result<Vec<Hazard>, Fault> {
        queuebox_sql::refresh::follow_migrations(self).await;
        Ok(Vec::from_iter(queuebox_sql::ownership::find_sharer(self, self.names()).await))
    }

    async fn check_inbox_owner(&self, may_claim: bool) -> Result<Option<Hazard>, Fault> {
        queuebox_sql::ownership::check_inbox_owner(self, self.names(), may_claim).await
    }

    fn pool(&self) -> (u32, u32, u32) {
        let inner = &self.inner;
        let idle = inner.writer.num_idle() + inner.readers.num_idle();
        let open = inner.writer.size() + inner.readers.size();
        let waiting = inner.waiting.load(Ordering::Relaxed);
        (open, u32::try_from(idle).unwrap_or(u32::MAX), waiting)
    }

    async fn close(&self) {
        self.inner.readers.close().await;
        // Last: the connection that closes last folds the log into the file.
        self.inner.writer.close().await;
    }
}

impl SqliteStore {
    /// Writes and takes it back: a transaction alone begins on a file that may not be written.
    async fn try_write(&self) -> Result<(), Fault> {
        let mut session = self.write(None).await?;
        let written =
            sqlx::raw_sql("CREATE TABLE queuebox_write_check (tried INTEGER)").execute(session.connection()).await;
        // Dropped without a commit, the session rolls back.
        written.map(drop).map_err(|error| classify(&error))
    }

    /// A log that grows without end means that a process keeps a transaction open.
    fn log_size(&self) -> Finding {
        const LARGE: u64 = 256 << 20;
        let mut log = self.inner.config.path.clone().into_os_string();
        log.push("-wal");
        let bytes = std::fs::metadata(&log).map_or(0, |file| file.len());
        let detail = format!("the -wal file has {}MiB", bytes >> 20);
        if bytes < LARGE {
            return finding("log", Level::Ok, detail, None);
        }
        finding("log", Level::Warning, detail, Some("find the process that keeps a transaction open"))
    }
}

fn finding(check: &str, level: Level, detail: String, fix: Option<&str>) -> Finding {
    Finding { check: check.to_owned(), level, detail, fix: fix.map(str::to_owned) }
}

/// A large file takes minutes to look at.
const QUICK_CHECK_MAX: Duration = Duration::from_secs(5);

/// What SQLite says of the file; nothing when that takes longer than `max`.
async fn quick_check(connection: &mut SqliteConnection, max: Duration) -> Result<Option<String>, sqlx::Error> {
    const OPERATIONS: i32 = 100;
    let until = Instant::now() + max;
    connection.lock_handle().await?.set_progress_handler(OPERATIONS, move || Instant::now() < until);
    let said = sqlx::query_scalar("PRAGMA quick_check(1)").fetch_one(&mut *connection).await;
    connection.lock_handle().await?.remove_progress_handler();
    match said {
        Ok(said) => Ok(Some(said)),
        Err(error) if queuebox_sql::errors::code(&error).as_deref() == Some("9") => Ok(None),
        Err(error) => Err(error),
    }
}

async fn pragmas(connection: &mut SqliteConnection) -> Result<Vec<Finding>, sqlx::Error> {
    let version: String = sqlx::query_scalar("SELECT sqlite_version()").fetch_one(&mut *connection).await?;
    let mode: String = sqlx::query_scalar("PRAGMA journal_mode").fetch_one(&mut *connection).await?;
    let flush: i64 = sqlx::query_scalar("PRAGMA synchronous").fetch_one(&mut *connection).await?;
    let damage = quick_check(connection, QUICK_CHECK_MAX).await?;
    let wal = mode.eq_ignore_ascii_case("wal");
    Ok(vec![
        finding("SQLite", Level::Ok, format!("version {version}"), None),
        finding(
            "journal",
            if wal { Level::Ok } else { Level::Error },
            format!("mode {mode}"),
            (!wal).then_some("WAL needs a local file system with shared memory; move the file off the network share"),
        ),
        finding(
            "flush",
            if flush >= 2 { Level::Ok } else { Level::Error },
            format!("synchronous {}", ["OFF", "NORMAL", "FULL", "EXTRA"].get(flush as usize).unwrap_or(&"unknown")),
            (flush < 2).then_some("set PRAGMA synchronous to FULL: otherwise a power failure can lose commits"),
        ),
        match damage.as_deref() {
            Some("ok") => finding("file", Level::Ok, "quick_check: ok".to_owned(), None),
            Some(damage) => {
                finding("file", Level::Error, format!("quick_check: {damage}"), Some("restore the file from a backup"))
            }
            None => {
                let detail = format!("not checked: too large to check within {}s", QUICK_CHECK_MAX.as_secs());
                finding("file", Level::Ok, detail, Some("run \"PRAGMA quick_check\" with sqlite3"))
            }
        },
    ])
}

#[cfg(test)]
mod tests {
    use sqlx::{ConnectOptions as _, Connection as _, sqlite::SqliteConnectOptions};

    use super::*;

    /// A file as QueueBox would never leave it: the findings say so, and what fixes each.
    #[tokio::test]
    async fn a_file_that_loses_commits_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let file = SqliteConnectOptions::new().filename(folder.path().join("other.db")).create_if_missing(true);
        for (setting, check, detail, fix) in [
            ("PRAGMA synchronous = NORMAL", "flush", "synchronous NORMAL", "a power failure can lose commits"),
            ("PRAGMA synchronous = OFF", "flush", "synchronous OFF", "a power failure can lose commits"),
            ("PRAGMA journal_mode = DELETE", "journal", "mode delete", "move the file off the network share"),
        ] {
            let mut connection = file.connect().await.unwrap();
            sqlx::raw_sql("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
                .execute(&mut connection)
                .await
                .unwrap();
            let fine = pragmas(&mut connection).await.unwrap();
            assert!(fine.iter().all(|finding| finding.level == Level::Ok && finding.fix.is_none()), "{fine:?}");
            sqlx::raw_sql(setting).execute(&mut connection).await.unwrap();
            let told = pragmas(&mut connection).await.unwrap();
            let wrong: Vec<_> = told.iter().filter(|finding| finding.level != Level::Ok).collect();
            assert_eq!(wrong.len(), 1, "{told:?}");
            assert_eq!(
                (wrong[0].check.as_str(), wrong[0].level, wrong[0].detail.as_str()),
                (check, Level::Error, detail)
            );
            assert!(wrong[0].fix.as_deref().is_some_and(|told| told.contains(fix)), "{told:?}");
            connection.close().await.unwrap();
        }
    }

    /// A file that is too large to be looked at delays nothing, and the connection goes on.
    #[tokio::test]
    async fn a_look_at_the_file_has_an_end() {
        let folder = tempfile::tempdir().unwrap();
        let file = SqliteConnectOptions::new().filename(folder.path().join("large.db")).create_if_missing(true);
        let mut connection = file.connect().await.unwrap();
        let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) SELECT i FROM n";
        sqlx::raw_sql(fill).execute(&mut connection).await.unwrap();
        assert_eq!(quick_check(&mut connection, Duration::ZERO).await.unwrap(), None);
        assert_eq!(quick_check(&mut connection, Duration::from_secs(60)).await.unwrap().as_deref(), Some("ok"));
    }
}
