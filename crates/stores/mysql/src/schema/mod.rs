//! Tables, migrations and the check at start (contract 2.3 to 2.7).

mod actual;
mod cluster;
mod indexes;
mod migrate;
mod missing;
mod takeover;
mod types;

use async_trait::async_trait;
use queuebox_core::ports::triggers::{PublishedTable, Search, Trigger};
use queuebox_core::{
    Fault,
    ports::{
        Scope,
        blocker::{Blocker, Waiter},
        schema::{Finding, MigrateOptions, Migrated, Purpose, Schema, SchemaReport},
    },
};
use queuebox_sql::{
    Catalog, migration,
    migrations::verify,
    refresh::Refresh as _,
    schema::{Note, report},
    steps,
};
use sqlx::Row;

pub(crate) use self::actual::{ActualSchema, Server};
pub use self::migrate::creation_statements;
use crate::{
    MysqlStore,
    db::{Args, USE_TLS},
    error::Error,
};

/// The migrations of MySQL and MariaDB. They begin with the file of number 14 (contract 2.5).
pub static CATALOG: Catalog = Catalog {
    fresh: migration!("0014", "create", 14),
    steps: steps![migration!("0015", "indexes", 14)],
    earlier_checksums: &[],
};

impl MysqlStore {
    /// Finds out what statements must be written for.
    pub(crate) async fn prepare(&self) -> Result<Server, Error> {
        let server = self.server().await?;
        self.tables.amend(|layout| layout.is_mariadb = server.is_mariadb);
        Ok(server)
    }

    /// What is off or odd, each with what fixes it.
    pub(crate) async fn notes(&self, actual: &ActualSchema, version: u32) -> Vec<Note> {
        let mut notes = Vec::new();
        for (column, collation) in self.merging_columns(actual) {
            notes.push((
                format!("{column} has the collation {collation}, which takes different keys for equal"),
                Some("change it to utf8mb4_nopad_bin (MariaDB) or utf8mb4_0900_bin (MySQL)".to_owned()),
            ));
        }
        let missing = self.missing_index_names(actual);
        if !missing.is_empty() {
            notes.push((
                format!("these indexes are missing, so a large table is slow: {}", missing.join(", ")),
                Some(self.how_to_add_indexes(actual)),
            ));
        }
        if let Some(pending) = CATALOG.pending_note(version, &self.names) {
            notes.push(pending);
        } else if missing.is_empty() {
            notes.extend(self.note_on_later_indexes(actual));
        }
        if self.login_rests_on_cache().await {
            let note = "this user works without TLS only while the server has it in its cache, and fails after a restart of the server";
            notes.push((note.to_owned(), Some(USE_TLS.to_owned())));
        }
        notes.extend(actual.adaptations(&self.names).notes());
        notes.extend(CATALOG.newer_note(version));
        notes
    }

    /// `caching_sha2_password` without TLS. A proxy that does not answer these questions has logins of its own.
    async fn login_rests_on_cache(&self) -> bool {
        if self.tables.get().layout.is_mariadb || self.config.target.password.is_none() {
            return false;
        }
        self.shown("SHOW SESSION STATUS LIKE 'Ssl_cipher'", 1).await.is_some_and(|cipher| cipher.is_empty())
            && self
                .shown("SHOW CREATE USER CURRENT_USER()", 0)
                .await
                .is_some_and(|user| user.contains("caching_sha2_password"))
    }

    pub(crate) async fn shown(&self, sql: &str, column: usize) -> Option<String> {
        let rows = self.db.rows_once(sql, Args::new()).await.ok()?;
        Some(String::from_utf8_lossy(rows.first()?.try_get_unchecked(column).ok()?).into_owned())
    }

    /// Version of the tables; an error where this release cannot work on them.
    pub(crate) async fn verify(&self, actual: &ActualSchema) -> Result<u32, Error> {
        self.refuse_foreign(actual)?;
        let history = self.read_history(actual).await?.unwrap_or_default();
        let recorded = verify(&CATALOG, &history)?;
        self.demand(actual)?;
        Ok(recorded.max(CATALOG.base()))
    }
}

/// `name` or `name@host` as an account.
fn account(role: &str) -> String {
    let (name, host) = role.rsplit_once('@').unwrap_or((role, "%"));
    let quoted = |text: &str| format!("'{}'", text.trim_matches(['\'', '`']).replace('\\', "\\\\").replace('\'', "''"));
    format!("{}@{}", quoted(name), quoted(host))
}

#[async_trait]
impl Schema for MysqlStore {
    fn kind(&self) -> &'static str {
        "mysql"
    }

    async fn ping(&self) -> Result<(), Fault> {
        let mut conn = self.db.conn_or_reason().await?;
        if !conn.writable().await? {
            conn.discard();
            return Err(Error::ReadOnly.into());
        }
        Ok(())
    }

    async fn migrate(&self, options: MigrateOptions) -> Result<Migrated, Fault> {
        Ok(self.migrate_all(options).await?)
    }

    async fn migration_statements(&self, options: MigrateOptions) -> Result<Vec<String>, Fault> {
        Ok(self.statements_to_migrate(options).await?)
    }

    async fn check(&self) -> Result<SchemaReport, Fault> {
        let server = self.prepare().await?;
        let check = self.tables().begin_check().await;
        let fingerprint = self.fingerprint().await?;
        let actual = self.read_schema().await?;
        let version = self.verify(&actual).await?;
        let checked = CATALOG.checked(version, &self.names, fingerprint);
        check.finish(
            self.layout_of(&actual, &server),
            self.find_optional(&actual)?,
            actual.adaptations(&self.names),
            checked,
        );
        Ok(report(version, self.notes(&actual, version).await))
    }

    fn lack(&self, table: &str, column: &str) -> Option<String> {
        self.tables.get().optional.lack(table, column)
    }

    fn refusal_of(&self, inserts: queuebox_core::ports::schema::OwnInserts) -> Option<String> {
        self.tables().get().adaptations.required.refusal_of(inserts)
    }

    fn forwarding_problems(&self) -> Vec<String> {
        self.tables().get().adaptations.forwarding_problems.clone()
    }

    fn version(&self) -> Option<u32> {
        self.tables.get().checked.as_ref().map(|checked| checked.version)
    }

    fn grants(&self, role: &str, purpose: Purpose) -> Vec<String> {
        let rights: &[&str] = match purpose {
            Purpose::Worker => &[
                "SELECT, INSERT, UPDATE, DELETE ON {outbox}",
                "SELECT, INSERT, UPDATE, DELETE ON {inbox}",
                "SELECT, INSERT, UPDATE, DELETE ON {worker}",
                "SELECT, INSERT, UPDATE, DELETE ON {lane}",
                "SELECT, INSERT, UPDATE, DELETE ON {pause}",
                "SELECT ON {history}",
            ],
            // ORMs read the id back.
            Purpose::App => &["INSERT ON {outbox}", "SELECT ({o.id}) ON {outbox}"],
            Purpose::Pull => &["SELECT, UPDATE ON {inbox}"],
        };
        // An administrator's session has no current database.
        let on = format!(" ON `{}`.", self.config.target.database.replace('`', "``"));
        let grant = |right: &&str| {
            format!("GRANT {} TO {}", self.names.render(right, &[]).trim().replacen(" ON ", &on, 1), account(role))
        };
        let exists = |right: &&&str| !right.ends_with("{history}") || self.tables.get().layout.has_history;
        rights.iter().filter(exists).map(grant).collect()
    }

    async fn takeover(&self, takeover: &queuebox_core::ports::schema::Takeover) -> Result<String, Fault> {
        self.takeover_script(takeover).await
    }

    async fn published_tables(&self, search: Search) -> Result<Vec<PublishedTable>, Fault> {
        queuebox_sql::trigger::published_tables(self, &queuebox_sql::trigger::mysql::DIALECT, &self.names, search).await
    }

    async fn stored_change_topics(
        &self,
        state: queuebox_core::message::State,
    ) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::stored_change_topics(self, state).await
    }

    async fn change_topics(&self) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::change_topics(self, &queuebox_sql::trigger::mysql::DIALECT, &self.names).await
    }

    async fn trigger(&self, trigger: &Trigger) -> Result<String, Fault> {
        if !trigger.remove {
            self.check().await?;
        }
        queuebox_sql::trigger::mysql::script(self, &self.names, trigger).await
    }

    async fn unsupported_server(&self) -> Option<Finding> {
        queuebox_sql::distributed::recognize(&self.shown("SELECT VERSION()", 0).await?)
    }

    async fn examine(&self) -> Result<Vec<Finding>, Fault> {
        Ok(self.examine_all().await?)
    }

    async fn unseen_inserts(&self) -> Result<Option<queuebox_core::ports::vanishing::UnseenInserts>, Fault> {
        Ok(self.find_unseen_inserts().await?)
    }

    async fn hazards(&self) -> Result<Vec<queuebox_core::ports::schema::Hazard>, Fault> {
        queuebox_sql::refresh::follow_migrations(self).await;
        let mut hazards = self.current_hazards().await?;
        if self.local_times_in(&self.tables.get().layout.local_columns).await?.is_some() {
            // The defaults may have been changed since the check.
            hazards.extend(self.local_times(Scope::Outbox).await?);
        }
        hazards.extend(self.find_rounded_numbers().await?);
        hazards.extend(queuebox_sql::ownership::find_sharer(self, &self.names).await);
        Ok(hazards)
    }

    /// Pull clients name UTC in each of their statements, so the inbox has no such problem.
    async fn local_times(&self, table: Scope) -> Result<Option<queuebox_core::ports::schema::Hazard>, Fault> {
        Ok(match table {
            Scope::Outbox => self.local_times_in(&self.local_columns(&self.read_schema().await?)).await?,
            Scope::Inbox => None,
        })
    }

    async fn connections(&self) -> Result<Option<queuebox_core::ports::schema::Connections>, Fault> {
        Ok(self.count_connections().await?)
    }

    async fn blocker(&self, waiter: Waiter) -> Option<Blocker> {
        self.find_blocker(waiter).await
    }

    async fn check_inbox_owner(&self, may_claim: bool) -> Result<Option<queuebox_core::ports::schema::Hazard>, Fault> {
        queuebox_sql::ownership::check_inbox_owner(self, &self.names, may_claim).await
    }

    fn pool(&self) -> (u32, u32, u32) {
        self.db.gauges()
    }

    async fn close(&self) {
        self.db.close().await;
    }
}
