//! Running migrations. One migrator at a time, by an application lock; the others wait for it.
//!
//! A file is one transaction together with its record, without the statements marked `outside`: indexes, which may take long and must not hold the locks of the rest.

use queuebox_core::ports::schema::{MigrateOptions, Migrated};
use queuebox_sql::{
    Migration, Names, Plan, Step,
    migrations::{LOCK_PAUSES, accepting_shared_tables, unreadable_history},
    own_tables, shared_tables,
    tables::{INBOX, OUTBOX},
};

use super::{CATALOG, takeover::deferred};
use crate::{
    SqlServerStore,
    db::Conn,
    error::Error,
    template::Templates,
    values::{Args, RowReader},
};

/// While a migration waits for a table, everybody behind it does. It keeps the outbox while it waits for the inbox, so an insert
/// may wait twice this long.
const LOCK_TIMEOUT: &str = "SET LOCK_TIMEOUT 100";

/// An online build needs a lock at its end too, and is lost if it does not get it.
const ONLINE: &str = "WITH (ONLINE = ON)";
const LOW_PRIORITY: &str =
    "WITH (ONLINE = ON (WAIT_AT_LOW_PRIORITY (MAX_DURATION = 60 MINUTES, ABORT_AFTER_WAIT = SELF)))";
/// Without low priority, the time-out of a build doubles with each loss, at most this often.
const DOUBLINGS_MAX: u32 = 6;

/// Begins a printed script. `sqlcmd` turns off quoted identifiers, which a filtered index needs. An error ends the script.
const SETTINGS: [&str; 2] = ["SET QUOTED_IDENTIFIER ON", "SET XACT_ABORT ON"];

/// Waits for `?1` ms; -1 = as long as it takes.
const MIGRATE_LOCK: &str = "
DECLARE @answer INT, @resource NVARCHAR(255) = N'queuebox migrate ' + DB_NAME(), @timeout INT = ?1;
EXEC @answer = sp_getapplock @Resource = @resource, @LockMode = 'Exclusive', @LockOwner = 'Session', @LockTimeout = @timeout;
SELECT @answer";

const HISTORY_TABLE: &str = "CREATE TABLE {history} (
    [version]  INT           NOT NULL PRIMARY KEY,
    name       NVARCHAR(255) NOT NULL,
    checksum   NVARCHAR(64)  NOT NULL,
    applied_at DATETIME2     NOT NULL DEFAULT SYSUTCDATETIME(),
    min_reader INT           NOT NULL
)";

const RECORD: &str = "INSERT INTO {history} (version, name, checksum, min_reader) VALUES (?1, ?2, ?3, ?4)";

/// The texts of migration files that run in another form, each with that form. The files themselves cannot change.
const AMENDMENTS: [(&str, &str); 3] = [
    // Schema tools drop tables, and leave the sequence behind.
    ("CREATE SEQUENCE {sequence}", "IF OBJECT_ID(N'{sequence}') IS NULL CREATE SEQUENCE {sequence}"),
    // Babelfish adds only one column in a statement. Each statement checks for its own column, so that a printed script can stop
    // between two of them and run again.
    (
        "IF COL_LENGTH(N'{endpoint}', N'counted_us') IS NULL ALTER TABLE {endpoint} \
         ADD first_message NVARCHAR(36) NULL, counted_until_us BIGINT NULL, counted_us BIGINT NULL;",
        "IF COL_LENGTH(N'{endpoint}', N'first_message') IS NULL ALTER TABLE {endpoint} ADD first_message NVARCHAR(36) NULL;\n\
         IF COL_LENGTH(N'{endpoint}', N'counted_until_us') IS NULL ALTER TABLE {endpoint} ADD counted_until_us BIGINT NULL;\n\
         IF COL_LENGTH(N'{endpoint}', N'counted_us') IS NULL ALTER TABLE {endpoint} ADD counted_us BIGINT NULL;",
    ),
    (
        "ADD notice_stage BIGINT NULL, last_failure NVARCHAR(1000) NULL;",
        "ADD notice_stage BIGINT NULL;\n\
         IF COL_LENGTH(N'{endpoint}', N'last_failure') IS NULL ALTER TABLE {endpoint} ADD last_failure NVARCHAR(1000) NULL;",
    ),
];

/// Returns the text of a migration as it runs.
pub(super) fn amended(template: &str) -> String {
    let template = accepting_shared_tables(template, "IF OBJECT_ID(N'{1}') IS NULL CREATE TABLE {1}");
    AMENDMENTS.iter().fold(template, |template, (written, run)| template.replace(written, run))
}

/// Renders the text of a migration as the server gets it.
fn rendered(templates: &Templates, sql: &str) -> String {
    templates.render(&amended(sql))
}

fn printed(templates: &Templates, sql: &str) -> String {
    rendered(templates, sql).trim_end_matches(';').trim().to_owned()
}

/// A statement of a printed script for tables in use. It steps back as a migrator does (1222 is the time-out, 1205 a deadlock).
/// It is compiled when its turn has come, because it may name a column that the script adds.
fn stepping_back(sql: &str) -> String {
    format!(
        "WHILE 1 = 1\nBEGIN\n    BEGIN TRY\n        {};\n        BREAK;\n    END TRY\n    BEGIN CATCH\n        \
         IF ERROR_NUMBER() NOT IN (1205, 1222) OR @@TRANCOUNT > 0 THROW;\n        WAITFOR DELAY '00:00:02';\n    END CATCH\nEND",
        deferred(format!("{LOCK_TIMEOUT};\n{sql}"))
    )
}

/// Makes one transaction of a script that creates tables, so that an error leaves no part of them. Statements that step back
/// stay apart, because they must not hold their locks while they wait.
pub fn as_script(mut statements: Vec<String>) -> Vec<String> {
    if statements.len() > SETTINGS.len() && !statements.iter().any(|sql| sql.contains(LOCK_TIMEOUT)) {
        statements.insert(SETTINGS.len(), "BEGIN TRANSACTION".to_owned());
        statements.push("COMMIT TRANSACTION".to_owned());
    }
    statements
}

/// The statements for an empty database, in the schema of `names` or in `dbo`.
pub fn creation_statements(names: &Names) -> Vec<String> {
    let schema = names.schema().filter(|schema| *schema != "dbo");
    let templates = Templates::new(names.in_schema(schema.unwrap_or("dbo")), false);
    let tables = CATALOG.creation(HISTORY_TABLE).into_iter().map(|sql| printed(&templates, &sql));
    // CREATE SCHEMA must be alone in its batch.
    let schema = schema.map(|schema| format!("IF SCHEMA_ID(N'{schema}') IS NULL EXEC (N'CREATE SCHEMA [{schema}]')"));
    SETTINGS.map(str::to_owned).into_iter().chain(schema).chain(tables).collect()
}

impl SqlServerStore {
    pub(super) async fn migrate_all(&self, options: MigrateOptions) -> Result<Migrated, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        self.prepare().await?;
        let lock = self.migrators_lock().await?;
        let migration = async {
            self.update_shared_tables().await?;
            if has_own_names { self.create_own_tables().await } else { self.migrate_locked(options).await }
        };
        let done = migration.await;
        lock.close();
        done
    }

    /// A connection that holds the lock until it is closed.
    async fn migrators_lock(&self) -> Result<Conn, Error> {
        let mut conn = self.db.conn().await?;
        conn.lift_limits();
        for timeout in [0, -1] {
            let rows =
                conn.results(&self.sql(MIGRATE_LOCK), &Args::new().number(timeout)).await?.pop().unwrap_or_default();
            let answer = rows.into_iter().next().map(|row| RowReader::of(row).next::<i64>()).transpose()?;
            if answer.is_some_and(|answer| answer >= 0) {
                return Ok(conn);
            }
            if timeout == 0 {
                tracing::info!("another process is checking or migrating the tables; waiting for it");
            }
        }
        Err(Error::Answer("the lock of the migrators cannot be had".to_owned()))
    }

    async fn plan(&self, options: MigrateOptions) -> Result<(Plan, bool), Error> {
        let actual = self.read_schema().await?;
        self.refuse_foreign(&actual)?;
        let history = self.read_history(&actual).await?;
        if history.is_none() && actual.has("history") {
            return Err(unreadable_history("this user", "USER").into());
        }
        let is_complete = history.as_ref().is_none_or(Vec::is_empty) && self.verify(&actual).await.is_ok();
        let classic = self.classic_version(&actual).await?;
        let plan = actual.plan(&self.names, &CATALOG, history, classic, is_complete, options.baseline)?;
        Ok((plan, actual.has("history")))
    }

    /// The statements that a migration would run now.
    pub(super) async fn statements_to_migrate(&self, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        self.prepare().await?;
        let statements =
            if has_own_names { self.own_table_statements().await? } else { self.planned_statements(options).await? };
        if !statements.is_empty() {
            return Ok(statements);
        }
        Ok(self.shared_table_statements().await?.iter().map(|sql| stepping_back(sql)).collect())
    }

    async fn shared_table_statements(&self) -> Result<Vec<String>, Error> {
        let templates = shared_tables::updates(&CATALOG, &self.read_schema().await?, &self.names);
        Ok(templates.into_iter().map(|sql| printed(&self.templates, sql)).collect())
    }

    async fn update_shared_tables(&self) -> Result<(), Error> {
        for statement in self.shared_table_statements().await? {
            self.run_patiently(&CATALOG.fresh, &[&statement], false).await?;
        }
        Ok(())
    }

    async fn planned_statements(&self, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let (plan, has_history) = self.plan(options).await?;
        let mut statements = plan.statements(HISTORY_TABLE);
        if has_history {
            statements.retain(|sql| sql != HISTORY_TABLE);
        }
        if statements.is_empty() {
            return Ok(statements);
        }
        let statements = statements.iter().map(|sql| printed(&self.templates, sql));
        let statements = statements
            .map(|sql| if plan.from.is_some() { stepping_back(&self.with_patience(&sql, DOUBLINGS_MAX)) } else { sql });
        Ok(SETTINGS.map(str::to_owned).into_iter().chain(statements).collect())
    }

    async fn own_table_statements(&self) -> Result<Vec<String>, Error> {
        let actual = self.read_schema().await?;
        let templates = own_tables::creation(&CATALOG, &self.names, |table| actual.has(table))?;
        let settings = SETTINGS.into_iter().filter(|_| !templates.is_empty()).map(str::to_owned);
        Ok(settings
            .chain(templates.iter().map(|sql| printed(&self.templates, &self.with_own_constraints(sql))))
            .collect())
    }

    /// Names the constraints in a template of a migration after their table, because their names are unique in a schema.
    fn with_own_constraints(&self, sql: &str) -> String {
        let table = if sql.contains("{outbox}") { &OUTBOX } else { &INBOX };
        let named = table.constraints.iter().filter_map(|constraint| constraint.name);
        named.fold(sql.to_owned(), |sql, name| {
            sql.replace(&format!("CONSTRAINT {name} "), &format!("CONSTRAINT {} ", self.names.after_table(table, name)))
        })
    }

    async fn create_own_tables(&self) -> Result<Migrated, Error> {
        let statements = self.own_table_statements().await?;
        self.run_patiently(&CATALOG.fresh, &statements.iter().map(String::as_str).collect::<Vec<_>>(), false).await?;
        Ok(own_tables::migrated(&CATALOG, !statements.is_empty(), self.verify(&self.read_schema().await?).await?))
    }

    async fn migrate_locked(&self, options: MigrateOptions) -> Result<Migrated, Error> {
        let (plan, has_history) = self.plan(options).await?;
        if !plan.steps.is_empty() && !has_history {
            self.db.conn().await?.batch(&self.templates.render(HISTORY_TABLE)).await?;
        }
        for step in &plan.steps {
            match step {
                Step::Record { version, name, min_reader } => {
                    let args = Args::new().number(*version).text(*name).text("").number(*min_reader);
                    self.db.rows(&self.sql(RECORD), args).await?;
                }
                Step::Run(file) => self.run(file).await?,
            }
        }
        Ok(plan.finish())
    }

    /// Statements marked `outside` first, each by itself; the others in one transaction together with the record.
    async fn run(&self, file: &Migration) -> Result<(), Error> {
        let rendered = rendered(&self.templates, file.sql);
        let mut inside = Vec::new();
        for (words, sql) in Migration::statements(&rendered) {
            match words.strip_prefix("outside") {
                Some(index) if self.read_schema().await?.knows_index(index.trim()) => {}
                Some(_) => self.run_patiently(file, &[sql], false).await?,
                None => inside.push(sql),
            }
        }
        self.run_patiently(file, &inside, true).await
    }

    /// Gives an online build more time for its locks than [`LOCK_TIMEOUT`]. Other statements stay as they are.
    fn with_patience(&self, sql: &str, losses: u32) -> String {
        if !sql.contains(ONLINE) {
            sql.to_owned()
        } else if self.templates.features().has_low_priority {
            format!("SET LOCK_TIMEOUT -1;\n{}", sql.replace(ONLINE, LOW_PRIORITY))
        } else {
            format!("SET LOCK_TIMEOUT {};\n{sql}", 100 << losses.min(DOUBLINGS_MAX))
        }
    }

    async fn run_patiently(&self, file: &Migration, statements: &[&str], is_last: bool) -> Result<(), Error> {
        let (mut losses, mut pauses) = (0, LOCK_PAUSES);
        loop {
            match self.run_once(file, statements, is_last, losses).await {
                Err(error) if error.is_conflict() => {}
                done => return done,
            }
            losses += 1;
            if statements.iter().any(|sql| sql.contains(ONLINE)) {
                tracing::warn!(version = file.version, losses, "a table is in use, building its index again");
            } else if losses == 1 {
                tracing::info!(version = file.version, "a table is in use, retrying the migration");
            }
            tokio::time::sleep(pauses.pause()).await;
        }
    }

    /// On a connection that is closed afterwards: what an error left open is rolled back then.
    async fn run_once(&self, file: &Migration, statements: &[&str], is_last: bool, losses: u32) -> Result<(), Error> {
        let mut conn = self.db.conn().await?;
        conn.lift_limits();
        let done = async {
            conn.batch(LOCK_TIMEOUT).await?;
            conn.batch("BEGIN TRANSACTION").await?;
            for sql in statements {
                conn.batch(&self.with_patience(sql, losses)).await?;
            }
            if is_last {
                let (version, min_reader) = (file.version, file.min_reader);
                let args = Args::new().number(version).text(file.name).text(file.checksum()).number(min_reader);
                conn.results(&self.sql(RECORD), &args).await?;
            }
            conn.batch("COMMIT TRANSACTION").await
        };
        let done = done.await;
        conn.close();
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_statement_adds_one_column() {
        let script = creation_statements(&Names::new(queuebox_sql::Quote::Bracket)).join("\n");
        let table = "[dbo].[queuebox_endpoint]";
        for column in ["first_message", "counted_until_us", "counted_us", "notice_stage", "last_failure"] {
            let statement = format!("IF COL_LENGTH(N'{table}', N'{column}') IS NULL ALTER TABLE {table} ADD {column} ");
            assert!(script.contains(&statement), "{column}: {script}");
        }
        assert!(!script.lines().any(|line| line.contains(" ADD ") && line.contains(" NULL, ")), "{script}");
    }
}
