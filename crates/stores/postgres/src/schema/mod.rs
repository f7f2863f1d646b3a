//! Tables, migrations and the check at start (contract 2.3 to 2.7).

mod actual;
mod citus;
mod grants;
pub(crate) mod indexes;
mod migrate;
mod missing;
mod optional;
mod partitions;
mod takeover;
mod triggers;
mod types;

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_core::ports::triggers::{PublishedTable, Search, Trigger};
use queuebox_core::{
    Fault, FaultCode,
    ports::{
        Scope,
        blocker::{Blocker, Waiter},
        schema::{Finding, Hazard, MigrateOptions, Migrated, Purpose, Schema, SchemaReport},
    },
};
use queuebox_sql::{
    Catalog, migration,
    refresh::Refresh as _,
    schema::{Note, report},
    steps,
};

pub(crate) use self::actual::ActualSchema;
pub(crate) use self::grants::Objects;
pub use self::migrate::creation_statements;
use crate::{
    PostgresStore, Target,
    config::WakeUp,
    db::{Args, Mode},
    error::Error,
    hosts::Hosts,
    layout::Layout,
};

/// The migrations of PostgreSQL.
pub static CATALOG: Catalog = Catalog {
    fresh: migration!("0014", "create", 11),
    steps: steps![
        migration!("0001", "outbox", 1),
        migration!("0002", "inbox", 1),
        migration!("0003", "claimed_at", 1),
        migration!("0004", "outbox_last_error", 1),
        migration!("0005", "inbox_correlation_id", 1),
        migration!("0006", "leases_and_consumption", 6),
        migration!("0007", "capture_state", 6),
        migration!("0008", "pull_claims", 6),
        migration!("0009", "outbox_aggregate_type", 6),
        migration!("0010", "inbox_headers", 6),
        migration!("0011", "outbox_sequence", 11),
        migration!("0012", "fan_out_crashes_trace_topic", 11),
        migration!("0013", "indexes", 11),
        migration!("0014", "workers_and_lanes", 11),
        migration!("0015", "pauses_indexes_updated_at", 14)
    ],
    earlier_checksums: &[
        (14, "create", "6ada4c75cce3a4c5dee3916a7c0a615dad37bc29c0be5206db8c0be884659ff7"),
        (14, "workers_and_lanes", "6de49b64690a5d271b5979dfb79f64c7e1beb51f497b8567e6428062bef086f0"),
    ],
};

impl PostgresStore {
    /// What is off or odd, each with what fixes it.
    pub(crate) fn notes(&self, actual: &ActualSchema, version: u32, mode: Mode) -> Vec<Note> {
        let mut notes = Vec::new();
        if !actual.trigger {
            let statements = self.rendered(actual, &triggers::missing_wake_up(actual));
            notes.push((
                "no notifications, so workers poll: the trigger queuebox_wake is missing".to_owned(),
                Some(format!("create it with:\n{};", statements.join(";\n"))),
            ));
        }
        if self.merges_keys(actual) {
            notes.push((
                "the collation of inbox.source or inbox.idempotency_key is not deterministic, so different keys can be treated as equal"
                    .to_owned(),
                Some("change these columns to COLLATE \"C\"".to_owned()),
            ));
        }
        let attempts = actual.column(&self.names, "outbox", "max_attempts");
        if let Some(default) = attempts.and_then(|column| column.default.as_ref()) {
            let change = "ALTER TABLE {outbox} ALTER COLUMN {o.max_attempts} DROP DEFAULT, ALTER COLUMN {o.max_attempts} DROP NOT NULL";
            notes.push((
                format!("the column default {default} for max_attempts overrides outbox.maxAttempts"),
                Some(format!(
                    "only when no worker of the original QueueBox or of an earlier release runs, and you will not go back to \
                     one, because it would stop delivering: {}",
                    self.names.render(change, &[]).trim()
                )),
            ));
        }
        notes.extend(self.notes_on_optional_parts(actual, version));
        notes.extend(actual.adaptations(&self.names).notes());
        notes.extend(CATALOG.newer_note(version));
        if mode == Mode::Pooled {
            let wake = if matches!(self.config.wake_up, WakeUp::Auto(Some(_))) {
                ""
            } else {
                "; without wakeUp.connection, workers poll"
            };
            let pooled = "the database is behind a pooler in transaction mode";
            notes.push((format!("{pooled}{wake}"), None));
        }
        notes
    }

    fn plan_wake(&self, actual: &ActualSchema, mode: Mode) {
        let (hosts, choose): (_, fn(&Hosts) -> &Target) = match &self.config.wake_up {
            WakeUp::Polling => return self.wake.poll_only("wakeUp.mode is Polling"),
            _ if !actual.trigger => return self.wake.poll_only("the wake-up trigger is missing"),
            WakeUp::Auto(None) if mode == Mode::Pooled => {
                return self.wake.poll_only("the database is behind a pooler, and wakeUp.connection is not set");
            }
            WakeUp::Auto(None) => (self.db.hosts.clone(), Hosts::current),
            WakeUp::Auto(Some(target)) => (Hosts::new(target), Hosts::take_turn),
        };
        self.wake.want(self.schema_of(actual), Arc::new(move || choose(&hosts).clone()));
    }

    /// A pooler that gives the connection away after each statement cannot carry a transaction.
    pub(crate) async fn check_pool_mode(&self) -> Result<(), Error> {
        let mut tx = match self.db.begin().await {
            Err(error) if error.code().as_deref().is_some_and(|code| code.starts_with("08")) => {
                return Err(Error::Misconfigured {
                    code: FaultCode::PoolMode,
                    detail: "the connection pooler does not support transactions; set its pool_mode to \"transaction\""
                        .to_owned(),
                });
            }
            tx => tx?,
        };
        tx.rollback().await;
        Ok(())
    }
}

#[async_trait]
impl Schema for PostgresStore {
    fn kind(&self) -> &'static str {
        "postgres"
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
        let mode = self.db.mode().await?;
        if mode == Mode::Pooled {
            self.check_pool_mode().await?;
        }
        let check = self.tables().begin_check().await;
        let fingerprint = self.fingerprint().await?;
        let actual = self.read_schema(&self.names).await?;
        let version = self.verify(&actual).await?;
        let (objects, has_inbox_trigger) = (self.objects(&actual).await?, self.has_inbox_trigger().await?);
        let layout = Layout { objects, has_inbox_trigger, ..self.layout_of(&actual) };
        check.finish(
            layout,
            self.find_optional(&actual)?,
            actual.adaptations(&self.names),
            CATALOG.checked(version, &self.names, fingerprint),
        );
        self.plan_wake(&actual, mode);
        Ok(report(version, self.notes(&actual, version, mode)))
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
        self.grant_statements(role, purpose)
    }

    async fn takeover(&self, takeover: &queuebox_core::ports::schema::Takeover) -> Result<String, Fault> {
        self.takeover_script(takeover).await
    }

    async fn published_tables(&self, search: Search) -> Result<Vec<PublishedTable>, Fault> {
        queuebox_sql::trigger::published_tables(self, &queuebox_sql::trigger::postgres::DIALECT, &self.names, search)
            .await
    }

    async fn stored_change_topics(
        &self,
        state: queuebox_core::message::State,
    ) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::stored_change_topics(self, state).await
    }

    async fn change_topics(&self) -> Result<std::collections::BTreeSet<String>, Fault> {
        queuebox_sql::trigger::change_topics(self, &queuebox_sql::trigger::postgres::DIALECT, &self.names).await
    }

    async fn trigger(&self, trigger: &Trigger) -> Result<String, Fault> {
        let mut script = String::new();
        if !trigger.remove {
            self.check().await?;
            if let Some(Finding { detail, fix: Some(fix), .. }) = self.examine_two_phase_commits().await? {
                script = queuebox_sql::trigger::warning(&format!("{detail}; {fix}"));
            }
        }
        script.push_str(&queuebox_sql::trigger::postgres::script(self, &self.names, trigger).await?);
        Ok(script)
    }

    async fn unsupported_server(&self) -> Option<Finding> {
        let rows = self.db.rows(&"SELECT version()".into(), Args::new()).await.ok()?;
        queuebox_sql::distributed::recognize(sqlx::Row::try_get(rows.first()?, 0).ok()?)
    }

    async fn examine(&self) -> Result<Vec<Finding>, Fault> {
        Ok(self.examine_all().await?)
    }

    async fn unseen_inserts(&self) -> Result<Option<queuebox_core::ports::vanishing::UnseenInserts>, Fault> {
        Ok(self.find_unseen_inserts().await?)
    }

    async fn hazards(&self) -> Result<Vec<Hazard>, Fault> {
        queuebox_sql::refresh::follow_migrations(self).await;
        let mut hazards = self.current_hazards().await?;
        if self.tables.get().layout.has_times_without_zone {
            hazards.extend(self.local_times_of_outbox().await?);
        }
        hazards.extend(queuebox_sql::ownership::find_sharer(self, &self.names).await);
        Ok(hazards)
    }

    async fn local_times(&self, table: Scope) -> Result<Option<Hazard>, Fault> {
        Ok(match table {
            Scope::Outbox => self.local_times_of_outbox().await?,
            Scope::Inbox => self.local_times_of_inbox().await?,
        })
    }

    async fn connections(&self) -> Result<Option<queuebox_core::ports::schema::Connections>, Fault> {
        Ok(self.count_connections().await?)
    }

    async fn blocker(&self, waiter: Waiter) -> Option<Blocker> {
        self.find_blocker(waiter).await
    }

    async fn check_access(&self, endpoint_tables: &[&str]) -> Result<(), Fault> {
        Ok(self.refuse_anonymous_roles(endpoint_tables).await?)
    }

    async fn check_inbox_owner(&self, may_claim: bool) -> Result<Option<Hazard>, Fault> {
        queuebox_sql::ownership::check_inbox_owner(self, &self.names, may_claim).await
    }

    async fn replaceable_owner(&self) -> Result<Option<String>, Fault> {
        Ok(self.find_replaceable_owner().await?)
    }

    fn pool(&self) -> (u32, u32, u32) {
        self.db.gauges()
    }

    async fn close(&self) {
        self.wake.stop();
        self.db.close().await;
    }
}
