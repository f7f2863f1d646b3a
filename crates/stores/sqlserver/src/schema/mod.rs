//! Tables, migrations and the check at start (contract 2.3 to 2.7).

pub(crate) mod actual;
mod migrate;
mod missing;
mod takeover;

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::{
        Scope,
        blocker::{Blocker, Waiter},
        schema::{Finding, Hazard, MigrateOptions, Migrated, Purpose, Schema, SchemaReport},
    },
};
use queuebox_sql::{
    Catalog, Dialect, migration,
    refresh::Refresh as _,
    schema::{Note, report},
    steps,
    tables::{changes::Change, outbox::DEAD_KEY},
};

pub(crate) use self::actual::{ActualSchema, Server};
pub use self::migrate::{as_script, creation_statements};
use crate::{SqlServerStore, error::Error, template::Features};

/// The migrations of SQL Server. Those up to version 11 belong to the original QueueBox.
pub static CATALOG: Catalog = Catalog {
    fresh: migration!("0014", "create", 11),
    steps: steps![
        migration!("0012", "fan_out_crashes_trace_topic", 11),
        migration!("0013", "indexes", 11),
        migration!("0014", "workers_and_lanes", 11),
        migration!("0015", "dead_letter_index", 14)
    ],
    earlier_checksums: &[],
};

/// Indexes that statements name.
const HINTED_INDEXES: [&str; 7] = [
    "idx_outbox_pending",
    "idx_outbox_key",
    "idx_outbox_later",
    "idx_outbox_processing",
    "idx_outbox_state_updated",
    "idx_inbox_push_pending",
    "idx_inbox_state_created",
];

impl ActualSchema {
    /// Whether one of the tables has an index of this name.
    ///
    /// Babelfish puts the name of the table and a hash of 32 digits behind that of an index.
    fn knows_index(&self, name: &str) -> bool {
        let mut rests = self.indexes.iter().filter_map(|found| found.strip_prefix(name));
        rests.any(|rest| rest.is_empty() || (rest.len() > 32 && !rest.starts_with('_')))
    }
}

impl SqlServerStore {
    /// Finds out what statements must be written for.
    pub(super) async fn prepare(&self) -> Result<Server, Error> {
        let server = self.server().await?;
        if server.is_babelfish && !self.templates.features().is_babelfish {
            tracing::warn!(
                "this server is Babelfish, which cuts received messages at 4,000 characters; use it only for tests"
            );
        }
        self.templates.tables.amend(|features| {
            features.has_versions = server.has_versions;
            features.is_babelfish = server.is_babelfish;
            features.builds_online = server.builds_online;
            // Only 2019 lacks it. Azure has it, although its version is 12.
            features.has_low_priority = !server.is_babelfish && !server.version.starts_with("15.");
        });
        Ok(server)
    }

    /// What is off or odd, each with what fixes it.
    pub(crate) fn notes(&self, actual: &ActualSchema, version: u32, server: &Server) -> Vec<Note> {
        let mut notes = Vec::new();
        if !server.has_versions {
            notes.push((
                "this database keeps no row versions: a message in an open transaction blocks the later ones of its key, and one \
                 that is deleted or finished in a transaction that rolls back may be overtaken"
                    .to_owned(),
                Some("ALTER DATABASE CURRENT SET READ_COMMITTED_SNAPSHOT ON, while no other connection is open".to_owned()),
            ));
        }
        let merging = self.merging_columns(actual);
        if !merging.is_empty() {
            let named = merging.iter().map(|(table, column, collation)| format!("{table}.{column} ({collation})"));
            let named: Vec<String> = named.collect();
            notes.push((
                format!("different keys are equal in {}", named.join(", ")),
                Some("change these columns to COLLATE Latin1_General_100_BIN2; indexes and constraints on them are dropped before".to_owned()),
            ));
        }
        let pending = CATALOG.pending_note(version, &self.names);
        let mut missing = self.missing_indexes(actual);
        // A pending migration builds the indexes of later versions.
        missing.retain(|(_, index)| pending.is_none() || index.since(Dialect::SqlServer) == Some(CATALOG.base()));
        if !missing.is_empty() {
            let names: Vec<&str> = missing.iter().map(|(_, index)| index.name).collect();
            let script = self.script(missing.into_iter().map(|(table, index)| Change::AddIndex(table, index)));
            notes.push((
                format!("these indexes are missing, so a large table is slow: {}", names.join(", ")),
                Some(format!("create them with:\n{script}")),
            ));
        }
        if self.has_identity(actual) {
            notes.push((
                "the sequence of the outbox is an identity column, so a route with several destinations needs another right".to_owned(),
                Some(self.templates.render("GRANT ALTER ON {outbox} to the worker's user, if you have such a route")),
            ));
        }
        notes.extend(pending);
        notes.extend(actual.adaptations(&self.names).notes());
        notes.extend(CATALOG.newer_note(version));
        notes
    }

    fn has_identity(&self, actual: &ActualSchema) -> bool {
        actual.column(&self.names, "outbox", "sequence").is_some_and(|column| column.is_identity)
    }
}

#[async_trait]
impl Schema for SqlServerStore {
    fn kind(&self) -> &'static str {
        "sqlserver"
    }

    async fn ping(&self) -> Result<(), Fault> {
        let mut conn = self.db.conn_or_reason().await?;
        if !conn.is_writable().await? {
            conn.give_up();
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
        let attempts = actual.column(&self.names, "outbox", "max_attempts");
        let updated_at = self.names.inbox_updated_at().and(actual.column(&self.names, "inbox", "updated_at"));
        let key = actual.column(&self.names, "outbox", "key");
        let features = Features {
            key_type: crate::template::KEY_TYPES
                .into_iter()
                .find(|name| key.is_some_and(|key| key.type_name.eq_ignore_ascii_case(name))),
            header_columns: actual.header_columns(&self.names),
            has_indexes: HINTED_INDEXES.into_iter().all(|index| actual.knows_index(index)),
            has_pull_index: actual.knows_index(crate::template::PULL_INDEX),
            has_dead_key_index: actual.knows_index(DEAD_KEY.name),
            has_identity: self.has_identity(&actual),
            has_inbox_updated_at: updated_at.is_some_and(|column| column.type_name.starts_with("datetime")),
            forwarded_attempts: self.config.forwarded_attempts.value(attempts.is_some_and(|column| column.has_default)),
            collations: self.collations(&actual, &server),
            ..self.templates.features()
        };
        check.finish(
            features,
            self.find_optional(&actual)?,
            actual.adaptations(&self.names),
            CATALOG.checked(version, &self.names, fingerprint),
        );
        Ok(report(version, self.notes(&actual, version, &server)))
    }

    fn lack(&self, table: &str, column: &str) -> Option<String> {
        self.templates.tables.get().optional.lack(table, column)
    }

    fn refusal_of(&self, inserts: queuebox_core::ports::schema::OwnInserts) -> Option<String> {
        self.tables().get().adaptations.required.refusal_of(inserts)
    }

    fn forwarding_problems(&self) -> Vec<String> {
        self.tables().get().adaptations.forwarding_problems.clone()
    }

    fn version(&self) -> Option<u32> {
        self.templates.tables.get().checked.as_ref().map(|checked| checked.version)
    }

    fn grants(&self, role: &str, purpose: Purpose) -> Vec<String> {
        let rights: &[&str] = match purpose {
            Purpose::Worker => &[
                "SELECT, INSERT, UPDATE, DELETE ON {outbox}",
                "SELECT, INSERT, UPDATE, DELETE ON {inbox}",
                "SELECT, INSERT, UPDATE, DELETE ON {worker}",
                "SELECT, INSERT, UPDATE, DELETE ON {lane}",
                "SELECT, INSERT, UPDATE, DELETE ON {pause}",
                "UPDATE ON {sequence}",
                "SELECT ON {history}",
            ],
            // Babelfish has no rights on columns.
            Purpose::App if self.templates.features().is_babelfish => &["INSERT ON {outbox}", "UPDATE ON {sequence}"],
            // ORMs read the id back with OUTPUT.
            Purpose::App => &["INSERT ON {outbox}", "UPDATE ON {sequence}", "SELECT ({o.id}) ON {outbox}"],
            Purpose::Pull => &["SELECT, UPDATE ON {inbox}"],
        };
        let role = role.replace(']', "]]");
        // Tables that were made manually work without these.
        let optional: &[&str] = if self.names.renamed().is_empty() { &[] } else { &["{sequence}", "{history}"] };
        let grant = |right: &&str| {
            let object = optional.iter().find(|object| right.ends_with(**object));
            let condition = object.map(|object| format!("IF OBJECT_ID(N'{object}') IS NOT NULL ")).unwrap_or_default();
            format!("{} TO [{role}]", self.templates.render(&format!("{condition}GRANT {right}")))
        };
        rights.iter().map(grant).collect()
    }

    async fn takeover(&self, takeover: &queuebox_core::ports::schema::Takeover) -> Result<String, Fault> {
        self.takeover_script(takeover).await
    }

    async fn examine(&self) -> Result<Vec<Finding>, Fault> {
        Ok(self.examine_all().await?)
    }

    async fn hazards(&self) -> Result<Vec<Hazard>, Fault> {
        queuebox_sql::refresh::follow_migrations(self).await;
        let mut hazards = self.current_hazards().await?;
        hazards.extend(queuebox_sql::ownership::find_sharer(self, &self.names).await);
        Ok(hazards)
    }

    async fn blocker(&self, waiter: Waiter) -> Option<Blocker> {
        self.find_blocker(waiter).await
    }

    async fn connections(&self) -> Result<Option<queuebox_core::ports::schema::Connections>, Fault> {
        Ok(Some(self.count_connections().await?))
    }

    /// Pull clients name UTC in each of their statements, so the inbox has no such problem.
    async fn local_times(&self, table: Scope) -> Result<Option<Hazard>, Fault> {
        Ok(match table {
            Scope::Outbox => self.local_times_of_outbox().await?,
            Scope::Inbox => None,
        })
    }

    async fn check_inbox_owner(&self, may_claim: bool) -> Result<Option<Hazard>, Fault> {
        queuebox_sql::ownership::check_inbox_owner(self, &self.names, may_claim).await
    }

    fn pool(&self) -> (u32, u32, u32) {
        self.db.gauges()
    }

    async fn close(&self) {
        self.db.close();
    }
}
