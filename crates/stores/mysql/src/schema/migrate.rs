//! Running migrations. One migrator at a time, by a named lock of the server; the others wait. A cluster needs
//! [a second lock](super::cluster).
//!
//! Neither server can undo a CREATE TABLE. The history is made first and filled last, so an empty one tells of a run that was interrupted:
//! it is run again, and passes what is there already. The same holds for a later migration without its row in the history.

use std::time::Duration;

use queuebox_core::{
    FaultCode,
    ports::schema::{MigrateOptions, Migrated},
};
use queuebox_sql::{
    Condition, Found, Names, Plan,
    migrations::{LOCK_PAUSES, unreadable_history},
    own_tables, plan, shared_tables,
    template::one_line,
};

use super::CATALOG;
use crate::{
    MysqlStore,
    db::{Args, Conn},
    error::Error,
    numbers::PAYLOAD_AS_TEXT,
    row_reader::RowReader,
};

/// Pause between two questions for the lock of the migrators.
const LOCK_PAUSE: Duration = Duration::from_millis(250);

/// The name of a lock has at most 64 characters, and is known to the whole server.
const MIGRATE_LOCK: &str = "SELECT GET_LOCK(CONCAT('queuebox migrate ', LEFT(SHA2(DATABASE(), 256), 32)), 0)";

const HISTORY_TABLE: &str = "CREATE TABLE IF NOT EXISTS {history} (
    version    INT          NOT NULL PRIMARY KEY,
    name       VARCHAR(255) NOT NULL,
    checksum   VARCHAR(64)  NOT NULL,
    applied_at DATETIME(6)  NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    min_reader INT          NOT NULL
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4";

/// The least time for the application between two tries to change a table that is in use.
const TABLE_PAUSE: Duration = Duration::from_secs(2);

/// Begins a printed script for tables that may be in use. One second is the least that MySQL takes.
const LOCK_TIMEOUT: &str = "-- Stop at the first error. After error 1205 or 1213, a table was in use: print the statements again, and run them.
SET SESSION lock_wait_timeout = 1";

/// While a statement waits for its table, the application's inserts wait behind it. So it waits for a second only, and is run again.
async fn run_patiently(conn: &mut Conn, statement: &str) -> Result<(), Error> {
    let (mut told, mut pauses) = (false, LOCK_PAUSES);
    loop {
        match conn.batch(statement).await {
            Err(error) if error.is_conflict() => {}
            // The column or index is there already, or the index to replace is not; the check names missing ones.
            Err(error) if matches!(error.code(), Some(1060 | 1061 | 1091)) => return Ok(()),
            done => return done,
        }
        if !told {
            tracing::info!("an open transaction uses a table that the migration changes; waiting for its end");
            told = true;
        }
        tokio::time::sleep(TABLE_PAUSE + pauses.pause()).await;
    }
}

/// The statements for an empty database.
pub fn creation_statements(names: &Names, is_mariadb: bool) -> Vec<String> {
    rendered(
        names,
        &CATALOG.creation(HISTORY_TABLE),
        if is_mariadb { &[Condition::Mariadb, Condition::NewOutbox] } else { &[Condition::NewOutbox] },
    )
}

fn rendered(names: &Names, templates: &[String], words: &[Condition]) -> Vec<String> {
    let render = |sql: &str| names.render(sql, words).trim().trim_end_matches(';').trim().to_owned();
    let mut statements = Vec::new();
    for template in templates {
        statements.push(render(template));
        let is_new = words.contains(&Condition::NewOutbox) && template.contains("CREATE TABLE IF NOT EXISTS {outbox}");
        if is_new && !words.contains(&Condition::Mariadb) {
            statements.push(render(PAYLOAD_AS_TEXT));
        }
    }
    statements.retain(|sql| !one_line(sql).is_empty());
    statements
}

impl MysqlStore {
    pub(super) async fn migrate_all(&self, options: MigrateOptions) -> Result<Migrated, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        self.prepare().await?;
        if options.is_automatic && self.is_galera().await? {
            self.refuse_large_changes(&self.statements_to_migrate(options).await?).await?;
        }
        let mut conn = self.migrators_lock().await?;
        let needs_lease = self.needs_cluster_lock().await?
            && (has_own_names || !self.statements_to_migrate(options).await.is_ok_and(|all| all.is_empty()));
        let migration = Box::pin(async {
            for statement in self.shared_table_statements().await? {
                run_patiently(&mut conn, &statement).await?;
            }
            if has_own_names {
                return self.create_own_tables(&mut conn).await;
            }
            let plan = self.plan(options).await?;
            for statement in self.render_migration(&plan.statements(HISTORY_TABLE)).await? {
                run_patiently(&mut conn, &statement).await?;
            }
            Ok(plan.finish())
        });
        if needs_lease { self.with_cluster_lock(migration).await } else { migration.await }
    }

    /// A connection that holds the lock; it ends with the connection.
    async fn migrators_lock(&self) -> Result<Conn, Error> {
        let mut conn = self.db.conn().await?;
        conn.lift_limits().await?;
        let mut told = false;
        loop {
            let rows = conn.rows(&MIGRATE_LOCK.into(), Args::new()).await?;
            if rows.first().map(|row| RowReader::of(row).next::<Option<i64>>()).transpose()?.flatten() == Some(1) {
                return Ok(conn);
            }
            if !told {
                tracing::info!("another process is checking or migrating the tables; waiting for it");
                told = true;
            }
            tokio::time::sleep(LOCK_PAUSE).await;
        }
    }

    async fn plan(&self, options: MigrateOptions) -> Result<Plan, Error> {
        let actual = self.read_schema().await?;
        self.refuse_foreign(&actual)?;
        let history = self.read_history(&actual).await?;
        if history.is_none() && actual.has("history") {
            return Err(unreadable_history("this user", "USER").into());
        }
        let has_tables = actual.has("outbox") || actual.has("inbox");
        let was_interrupted = options.baseline.is_none() && history.as_ref().is_some_and(Vec::is_empty);
        let is_complete = history.is_none() && self.verify(&actual).await.is_ok();
        let found = Found { history, tables: has_tables && !was_interrupted, classic: None, is_complete };
        let plan = plan(&CATALOG, &found, options.baseline)?;
        if options.baseline.is_some()
            && let Err(error) = self.demand(&actual)
        {
            return Err(Error::Misconfigured {
                code: FaultCode::Other("migrations"),
                detail: format!("--baseline is refused: {error}"),
            });
        }
        Ok(plan)
    }

    /// The statements that a migration would run now.
    pub(super) async fn statements_to_migrate(&self, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let has_own_names = own_tables::are_wanted(&self.names, options)?;
        self.prepare().await?;
        let statements =
            if has_own_names { self.own_table_statements().await? } else { self.planned_statements(options).await? };
        if statements.is_empty() { self.shared_table_statements().await } else { Ok(statements) }
    }

    async fn shared_table_statements(&self) -> Result<Vec<String>, Error> {
        let templates = shared_tables::updates(&CATALOG, &self.read_schema().await?, &self.names);
        self.render_migration(&Vec::from_iter(templates.into_iter().map(str::to_owned))).await
    }

    async fn planned_statements(&self, options: MigrateOptions) -> Result<Vec<String>, Error> {
        let plan = self.plan(options).await?;
        let mut templates = plan.statements(HISTORY_TABLE);
        if plan.from.is_none() || templates.is_empty() {
            return self.render_migration(&templates).await;
        }
        // An interrupted script may have added a column or an index, and its statement would fail a second time.
        let actual = self.read_schema().await?;
        templates.retain(|sql| !actual.has_addition(&self.names, sql));
        let mut statements = self.render_migration(&templates).await?;
        statements.insert(0, LOCK_TIMEOUT.to_owned());
        Ok(statements)
    }

    /// MySQL allows the name of a `CHECK` once in a database.
    async fn own_table_statements(&self) -> Result<Vec<String>, Error> {
        let actual = self.read_schema().await?;
        let templates = own_tables::creation(&CATALOG, &self.names, |table| actual.has(table))?;
        // Another Relay may have migrated the tables that all of them share.
        let templates = templates.into_iter().filter(|sql| !actual.has_addition(&self.names, sql));
        let templates: Vec<String> = templates.map(|sql| self.names.with_own_names(sql, &["ck"])).collect();
        Ok(rendered(&self.names, &templates, &[self.conditions(), vec![Condition::NewOutbox]].concat()))
    }

    async fn create_own_tables(&self, conn: &mut Conn) -> Result<Migrated, Error> {
        let statements = self.own_table_statements().await?;
        for statement in &statements {
            run_patiently(conn, statement).await?;
        }
        Ok(own_tables::migrated(&CATALOG, !statements.is_empty(), self.verify(&self.read_schema().await?).await?))
    }

    /// Renders the templates of migrations for this server and its tables.
    async fn render_migration(&self, templates: &[String]) -> Result<Vec<String>, Error> {
        if templates.is_empty() {
            return Ok(Vec::new());
        }
        let (actual, mut words) = (self.read_schema().await?, self.conditions());
        if !actual.has("outbox") {
            words.push(Condition::NewOutbox);
        }
        let templates = Vec::from_iter(templates.iter().map(|sql| self.within_index_length(&actual, sql)));
        Ok(rendered(&self.names, &templates, &words))
    }
}
