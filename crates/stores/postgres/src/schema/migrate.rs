//! Running migrations.
//!
//! One migrator at a time, by an advisory lock that a transaction owns, so that it works behind a pooler. The others *ask* for it
//! again and again and never wait inside a statement: CREATE INDEX CONCURRENTLY waits for every snapshot in the database, so a
//! migrator that waited for the lock would be waited for, without an end and without a deadlock that the server could see.

use std::{sync::Arc, time::Duration};

use queuebox_core::{
    FaultCode,
    ports::schema::{MigrateOptions, Migrated},
};
use queuebox_sql::{
    Migration, Names, Plan, Step, anonymous,
    migrations::{LOCK_PAUSES, accepting_shared_tables, unreadable_history},
    own_tables, shared_tables,
    template::one_line,
};

use super::{CATALOG, partitions::Replacement};
use crate::{
    PostgresStore,
    db::{Args, Conn, Mode},
    error::Error,
    row_reader::RowReader,
};

/// Pause between two questions for the lock of the migrators.
const LOCK_PAUSE: Duration = Duration::from_millis(250);
/// While a migration waits for a table, everybody behind it does. It keeps the outbox while it waits for the inbox, so an insert
/// may wait twice this long.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '100ms'; SET LOCAL statement_timeout = 0";
/// Autovacuum yields only to a statement that has waited for `deadlock_timeout`. This lock holds up no reader and no writer.
const END_AUTOVACUUM: &str =
    "SET LOCAL lock_timeout = '3s'; LOCK TABLE {outbox}, {inbox} IN SHARE UPDATE EXCLUSIVE MODE";

const MIGRATE_LOCK: &str = "SELECT pg_try_advisory_xact_lock(hashtextextended('queuebox migrate ' || $1, 0))";

const HISTORY_TABLE: &str = "CREATE TABLE IF NOT EXISTS {history} (
    version    INTEGER      NOT NULL,
    name       VARCHAR(255) NOT NULL,
    checksum   VARCHAR(64)  NOT NULL,
    applied_at TIMESTAMPTZ  NOT NULL DEFAULT CURRENT_TIMESTAMP,
    min_reader INTEGER      NOT NULL,
    PRIMARY KEY (version)
)";

const RECORD: &str = "INSERT INTO {history} (version, name, checksum, min_reader) VALUES ($1, $2, $3, $4) ON CONFLICT (version) DO NOTHING";

const INVALID_INDEX: &str = "
SELECT count(*) FROM pg_index i WHERE i.indexrelid = to_regclass($1) AND NOT i.indisvalid";

/// The schema of the tables, and whether it exists: the one that is named (`$1`), else the one in which the search path finds
/// QueueBox's outbox, else the first of the path. New tables in front of existing ones would hide them from the workers,
/// but not from applications with another path. A view of the outbox is not where its tables are.
const SCHEMA: &str = "
SELECT s.name, to_regnamespace(quote_ident(s.name)) IS NOT NULL
  FROM coalesce($1::text,
       (SELECT n.nspname::text FROM pg_class o
          JOIN pg_class t ON t.oid = CASE o.relkind WHEN 'v' THEN to_regclass('{lane}')::oid ELSE o.oid END
          JOIN pg_namespace n ON n.oid = t.relnamespace
         WHERE $1::text IS NULL AND o.oid = to_regclass('{outbox}')
           AND (SELECT count(*) FROM pg_attribute a WHERE a.attrelid = o.oid AND a.attname IN ('topic', 'payload', 'state')) = 3),
       current_schema()::text) AS s(name)";

/// Schema tools drop tables, and leave the function of the wake-up or the counter behind. The files cannot change.
fn accepting_leftovers(template: &str) -> String {
    let template = accepting_shared_tables(template, "CREATE TABLE IF NOT EXISTS {1}");
    let template = template.replace("CREATE FUNCTION", "CREATE OR REPLACE FUNCTION");
    template.replace("CREATE SEQUENCE {sequence}", "CREATE SEQUENCE IF NOT EXISTS {sequence}")
}

fn printed(names: &Names, template: &str) -> String {
    names.render(&accepting_leftovers(template), &[]).trim().trim_end_matches(';').to_owned()
}

/// A printed statement that locks a table steps back as a migrator does. It retries instead of failing, because `psql` would
/// go on and record the migration.
fn stepping_back(sql: String) -> String {
    let code = one_line(&sql);
    if code.contains("CONCURRENTLY")
        || !["ALTER TABLE", "CREATE INDEX", "DROP INDEX", " TRIGGER "].iter().any(|it| code.contains(it))
    {
        return sql;
    }
    format!(
        "DO $retry$ BEGIN LOOP BEGIN\nSET LOCAL lock_timeout = '100ms';\n{sql};\nEXIT;\n\
         EXCEPTION WHEN lock_not_available OR deadlock_detected THEN\n    \
         RAISE NOTICE 'a table is in use, retrying'; PERFORM pg_sleep(2);\nEND; END LOOP; END $retry$"
    )
}

/// The statements for an empty database, in the schema of `names` or in `public`. They can run in one transaction, as
/// migration tools run them.
pub fn creation_statements(names: &Names) -> Vec<String> {
    let schema = names.schema().filter(|schema| *schema != "public");
    let names = names.in_schema(schema.unwrap_or("public"));
    let tables = CATALOG.creation(HISTORY_TABLE).into_iter().chain(anonymous::closing_own(|_| true));
    let tables = tables.map(|sql| printed(&names, &sql.replace("INDEX CONCURRENTLY", "INDEX")));
    schema.map(|schema| format!("CREATE SCHEMA IF NOT EXISTS \"{schema}\"")).into_iter().chain(tables).collect()
}

impl PostgresStore {
    pub(super) async fn migrate_all(&self, options: MigrateOptions) -> Result<Migrated, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        self.db.mode().await?;
        let names = self.resolved_names().await?;
        let mut lock = self.migrators_lock(&names).await?;
        let migration = async {
            self.update_shared_tables(&names).await?;
            if has_own_names {
                self.create_own_tables(&names).await
            } else {
                self.migrate_locked(&names, options).await
            }
        };
        let done = migration.await;
        lock.rollback().await;
        done
    }

    /// Migrations name their schema, so that a trigger which runs with its owner's rights depends on nobody's search path.
    pub(crate) async fn resolved_names(&self) -> Result<Names, Error> {
        let rows = self.db.rows(&self.sql(SCHEMA), Args::new().bind(self.names.schema())).await?;
        let row = rows.first().ok_or(Error::Fenced)?;
        let mut cells = RowReader::of(row);
        let (schema, there): (Option<String>, Option<bool>) = (cells.next()?, cells.next()?);
        let (what, advice) = match schema {
            Some(schema) if there != Some(true) => (
                format!("schema \"{schema}\" not found"),
                format!("create it (CREATE SCHEMA \"{schema}\"), or set database.postgres.schema"),
            ),
            Some(schema) if queuebox_sql::names::is_schema_name(&schema) => return Ok(self.names.in_schema(&schema)),
            Some(schema) => (
                format!(
                    "the schema \"{schema}\" cannot be used: its name must consist of letters, digits, \"_\" and \"-\""
                ),
                "set database.postgres.schema to another one".to_owned(),
            ),
            None => ("this role has no schema for its tables".to_owned(), "set database.postgres.schema".to_owned()),
        };
        Err(Error::Place { code: FaultCode::Schema, what, advice })
    }

    async fn migrators_lock(&self, names: &Names) -> Result<Conn, Error> {
        let sql: Arc<str> = MIGRATE_LOCK.into();
        let mut told = false;
        loop {
            let mut tx = self.db.begin().await?;
            tx.batch("SET LOCAL idle_in_transaction_session_timeout = 0").await?;
            let rows = tx.rows(&sql, Args::new().bind(names.schema())).await?;
            if rows.first().map_or(Ok(false), |row| RowReader::of(row).next::<bool>())? {
                return Ok(tx);
            }
            tx.rollback().await;
            drop(tx);
            if !told {
                tracing::info!("another process is checking or migrating the tables; waiting for it");
                told = true;
            }
            tokio::time::sleep(LOCK_PAUSE).await;
        }
    }

    /// Also returns the statement that closes the tables which the plan creates.
    async fn plan(&self, names: &Names, options: MigrateOptions) -> Result<(Plan, Option<String>), Error> {
        let actual = self.read_schema(names).await?;
        self.refuse_foreign(&actual)?;
        let history = self.read_history(names, &actual).await?;
        if history.is_none() && actual.has("history") {
            let role = self.role().await?;
            return Err(unreadable_history(&format!("role \"{role}\""), &role).into());
        }
        let is_complete = history.as_ref().is_none_or(Vec::is_empty) && self.verify(&actual).await.is_ok();
        let classic = self.classic_version(names, &actual).await?;
        let plan = actual.plan(names, &CATALOG, history, classic, is_complete, options.baseline)?;
        let closing = anonymous::closing_own(|table| !actual.has(table)).filter(|_| !plan.steps.is_empty());
        Ok((plan, closing.map(|template| printed(names, &template))))
    }

    /// The statements of the plan, each of which may run by itself.
    pub(super) async fn statements_to_migrate(&self, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        let names = self.resolved_names().await?;
        let statements = if has_own_names {
            self.own_table_statements(&names).await?
        } else {
            self.planned_statements(&names, options).await?
        };
        if !statements.is_empty() {
            return Ok(statements);
        }
        Ok(self.shared_table_statements(&names).await?.into_iter().map(stepping_back).collect())
    }

    async fn planned_statements(&self, names: &Names, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let (plan, closing) = self.plan(names, options).await?;
        let mut statements = Vec::new();
        for template in plan.statements(HISTORY_TABLE) {
            let sql = printed(names, &template);
            match self.for_partitions(names, &sql).await? {
                Some(Replacement { builds, locking }) => {
                    statements.extend(builds.into_iter().map(|(_, sql)| sql).chain([locking]))
                }
                None => statements.push(sql),
            }
        }
        statements.extend(closing);
        Ok(if plan.from.is_some() { statements.into_iter().map(stepping_back).collect() } else { statements })
    }

    async fn shared_table_statements(&self, names: &Names) -> Result<Vec<String>, Error> {
        let actual = self.read_schema(names).await?;
        let templates = shared_tables::updates(&CATALOG, &actual, names);
        let closing = anonymous::closing_own(|table| !actual.has(table)).filter(|_| !templates.is_empty());
        Ok(templates.into_iter().chain(closing.as_deref()).map(|sql| printed(names, sql)).collect())
    }

    async fn update_shared_tables(&self, names: &Names) -> Result<(), Error> {
        let statements = self.shared_table_statements(names).await?;
        if statements.is_empty() {
            return Ok(());
        }
        // The statements of one text are one transaction.
        let script = format!("{LOCK_TIMEOUT};\n{}", statements.join(";\n"));
        let mut pauses = LOCK_PAUSES;
        loop {
            match self.db.conn().await?.batch(&script).await {
                Err(error) if is_in_use(&error) => {}
                done => return done,
            }
            tokio::time::sleep(pauses.pause()).await;
        }
    }

    /// The outbox gets a counter of its own, so that it can be dropped without the other outboxes of the schema.
    async fn own_table_statements(&self, names: &Names) -> Result<Vec<String>, Error> {
        let actual = self.read_schema(names).await?;
        let templates = own_tables::creation(&CATALOG, names, |table| actual.has(table))?;
        let statement = |sql: &str| {
            let sql = sql.replace("DEFAULT nextval('{sequence}')", "GENERATED BY DEFAULT AS IDENTITY");
            printed(names, &names.with_own_indexes(&sql.replace("INDEX CONCURRENTLY", "INDEX")))
        };
        let created = anonymous::TABLES.into_iter().filter(|table| !actual.has(table) && !templates.is_empty());
        let closing = anonymous::closing(created.map(|table| format!("{{{table}}}")));
        let templates = templates.into_iter().filter(|sql| !sql.contains("SEQUENCE {sequence}"));
        Ok(templates.chain(closing.as_deref()).map(statement).collect())
    }

    async fn create_own_tables(&self, names: &Names) -> Result<Migrated, Error> {
        let statements = self.own_table_statements(names).await?;
        if !statements.is_empty() {
            // The statements of one text are one transaction.
            self.db.conn().await?.batch(&statements.join(";\n")).await?;
        }
        Ok(own_tables::migrated(&CATALOG, !statements.is_empty(), self.verify(&self.read_schema(names).await?).await?))
    }

    async fn migrate_locked(&self, names: &Names, options: MigrateOptions) -> Result<Migrated, Error> {
        let (plan, closing) = self.plan(names, options).await?;
        // It runs in each transaction that may create a table, so that none is ever open.
        let closing = closing.as_deref();
        if !plan.steps.is_empty() {
            let history = names.render(HISTORY_TABLE, &[]);
            self.db.conn().await?.batch(&format!("{history};\n{}", closing.unwrap_or_default())).await?;
        }
        for step in &plan.steps {
            match step {
                Step::Record { version, name, min_reader } => {
                    let args = record(*version, name, "", *min_reader);
                    self.db.rows(&names.render(RECORD, &[]).into(), args).await?;
                }
                Step::Run(file) => self.run_patiently(names, file, closing).await?,
            }
        }
        Ok(plan.finish())
    }

    async fn run_patiently(&self, names: &Names, file: &Migration, closing: Option<&str>) -> Result<(), Error> {
        let mut pauses = LOCK_PAUSES;
        loop {
            match self.run(names, file, closing).await {
                Err(error) if is_in_use(&error) => {
                    tracing::debug!(version = file.version, "a table is in use, retrying the migration");
                    tokio::time::sleep(pauses.pause()).await;
                }
                // The server lacks a feature, which is no outage.
                Err(error) if error.code().as_deref() == Some("0A000") => {
                    let detail = format!("migration {} cannot run on these tables: {error}", file.version);
                    return Err(Error::Misconfigured { code: FaultCode::Other("migrations"), detail });
                }
                done => return done,
            }
        }
    }

    /// Statements marked `outside` first, each by itself; the others in one transaction together with the record.
    async fn run(&self, names: &Names, file: &Migration, closing: Option<&str>) -> Result<(), Error> {
        let rendered = names.render(&accepting_leftovers(file.sql), &[]);
        let mut inside = Vec::new();
        for (words, sql) in Migration::statements(&rendered) {
            match words.strip_prefix("outside") {
                Some(index) => self.run_outside(names, index.trim(), sql).await?,
                None => inside.push(sql),
            }
        }
        inside.extend(closing);
        self.run_inside(names, file, &inside).await
    }

    async fn run_inside(&self, names: &Names, file: &Migration, statements: &[&str]) -> Result<(), Error> {
        let mut tx = self.db.begin().await?;
        let done = async {
            if file.version > CATALOG.base() {
                tx.batch(&names.render(END_AUTOVACUUM, &[])).await?;
            }
            tx.batch(LOCK_TIMEOUT).await?;
            for sql in statements {
                tx.batch_unbounded(sql).await?;
            }
            let args = record(file.version, file.name, &file.checksum(), file.min_reader);
            tx.rows(&names.render(RECORD, &[]).into(), args).await?;
            tx.commit().await
        };
        match done.await {
            Err(error) => {
                tx.rollback().await;
                Err(error)
            }
            done => done,
        }
    }

    /// `index` is empty for a statement that builds none.
    async fn run_outside(&self, names: &Names, index: &str, sql: &str) -> Result<(), Error> {
        let Some(Replacement { builds, locking }) = self.for_partitions(names, sql).await? else {
            let name = names.render(&format!("{{schema}}\"{index}\""), &[]);
            return self.run_concurrently((!index.is_empty()).then_some(name.trim()), sql).await;
        };
        for (index, build) in &builds {
            self.run_concurrently(Some(index), build).await?;
        }
        let mut tx = self.db.begin().await?;
        tx.batch(&names.render(END_AUTOVACUUM, &[])).await?;
        tx.batch(LOCK_TIMEOUT).await?;
        tx.batch_unbounded(&locking).await?;
        tx.commit().await
    }

    /// An index that an earlier try left behind half-built is there, but serves nobody: it goes first.
    async fn run_concurrently(&self, built_index: Option<&str>, sql: &str) -> Result<(), Error> {
        let pooled = self.db.mode().await? == Mode::Pooled;
        let rows = self.db.rows(&INVALID_INDEX.into(), Args::new().bind(built_index)).await?;
        let is_invalid = rows.first().map_or(Ok(0i64), |row| RowReader::of(row).next())? > 0;
        let mut conn = self.db.conn().await?;
        if !pooled {
            conn.batch("SET statement_timeout = 0; SET lock_timeout = 0").await?;
        }
        let built = async {
            if let Some(name) = built_index.filter(|_| is_invalid) {
                conn.batch_unbounded(&format!("DROP INDEX CONCURRENTLY IF EXISTS {name}")).await?;
            }
            conn.batch_unbounded(sql).await
        }
        .await;
        if !pooled {
            conn.batch("RESET statement_timeout; RESET lock_timeout").await?;
        }
        built
    }
}

/// Whether a statement has given up because another session uses its table.
fn is_in_use(error: &Error) -> bool {
    matches!(error.code().as_deref(), Some("55P03" | "40P01"))
}

fn record(version: u32, name: &str, checksum: &str, min_reader: u32) -> Args {
    let number = |value: u32| i32::try_from(value).unwrap_or(i32::MAX);
    Args::new().bind(number(version)).bind(name).bind(checksum).bind(number(min_reader))
}
