//! What `queuebox doctor` looks at: pooler, tables, rights, server, clocks, connections, indexes and the plans of hot statements.
//!
//! Nothing here writes. A finding that needs somebody says what to do.

use std::sync::Arc;

use queuebox_core::ports::schema::{Finding, Level, Purpose, Schema as _};
use queuebox_sql::findings::{self, failure, ok, warning};

use crate::{
    PostgresStore,
    config::WakeUp,
    db::{Args, Mode},
    error::Error,
    row_reader::RowReader,
    schema::ActualSchema,
};

const SERVER: &str = "
SELECT current_setting('server_version_num')::integer, current_setting('transaction_read_only') = 'on',
       current_setting('default_transaction_isolation'),
       extract(epoch FROM clock_timestamp())::float8,
       (SELECT extract(epoch FROM max(clock_timestamp() - xact_start))::float8 FROM pg_stat_activity
         WHERE datname = current_database() AND pid <> pg_backend_pid()),
       current_setting('autovacuum') = 'on' AND NOT EXISTS (
            SELECT FROM pg_class WHERE oid = to_regclass('{outbox}') AND reloptions::text LIKE '%autovacuum_enabled=false%'),
       (SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'queuebox%')";

/// Rights on the tables that are there, one row per table.
const RIGHTS: &str = "
SELECT t.name,
       has_table_privilege(t.name, 'SELECT') AND has_table_privilege(t.name, 'INSERT')
       AND has_table_privilege(t.name, 'UPDATE') AND has_table_privilege(t.name, 'DELETE')
  FROM unnest(ARRAY['{outbox}', '{inbox}', '{worker}', '{lane}', '{pause}']) AS t(name)
 WHERE to_regclass(t.name) IS NOT NULL";

/// May the role make tables where they belong?
const CREATION: &str = "
SELECT coalesce($1::text, current_schema()::text), current_user::text,
       has_schema_privilege(to_regnamespace(quote_ident(coalesce($1::text, current_schema()::text)))::oid, 'CREATE')";

/// States that are none, by table.
const UNKNOWN_STATES: &str = "
SELECT t, state, n FROM (
  SELECT 'outbox' AS t, coalesce({o.state}::text, 'NULL') AS state, count(*) AS n FROM {outbox}
   WHERE ({o.state} IN ('pending', 'processing', 'sent', 'dead')) IS NOT TRUE GROUP BY 2
  UNION ALL
  SELECT 'inbox', {i.state}::text, count(*) FROM {inbox}
   WHERE {i.state} NOT IN ('pending', 'processing', 'processed', 'dead') GROUP BY 2) AS unknown
 LIMIT 10";

/// Indexes of both tables that are broken: a build that was cut off leaves one behind, which costs writes and serves nobody.
const BROKEN_INDEXES: &str = "
SELECT c.relname::text
  FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
 WHERE i.indrelid IN (to_regclass('{outbox}'), to_regclass('{inbox}')) AND NOT i.indisvalid
   -- An index is also invalid while it is built. The progress of another role's build does not say which one.
   AND NOT EXISTS (SELECT FROM pg_stat_progress_create_index p JOIN pg_locks l ON l.pid = p.pid
                    WHERE p.datname = current_database() AND l.relation = i.indrelid)";

impl PostgresStore {
    pub(crate) async fn examine_all(&self) -> Result<Vec<Finding>, Error> {
        let pooler = self.examine_pooler().await?;
        let refused = pooler.level == Level::Error;
        let mut findings = vec![pooler];
        if refused {
            return Ok(findings);
        }
        if let Some(row) = self.db.rows(&self.sql(SERVER), Args::new()).await?.first() {
            self.examine_server(&mut RowReader::of(row), &mut findings)?;
        }
        let place = async { self.refuse_distributed(&self.resolved_names().await?).await };
        if let Err(Error::Place { code, what, advice }) = place.await {
            findings.push(failure(&code.name(), what, &advice));
            return Ok(findings);
        }
        let actual = self.read_schema(&self.names).await?;
        let version = match self.verify(&actual).await {
            Ok(version) => version,
            Err(error) => {
                findings.push(findings::unusable_tables(&error));
                findings.extend(self.examine_creation().await?);
                return Ok(findings);
            }
        };
        self.tables.amend(|layout| {
            let (objects, has_inbox_trigger) = (layout.objects.clone(), layout.has_inbox_trigger);
            *layout = crate::layout::Layout { objects, has_inbox_trigger, ..self.layout_of(&actual) };
        });
        findings.extend(findings::tables(self.notes(&actual, version, Mode::Direct)));
        let rights = self.examine_rights().await?;
        if rights.level == Level::Ok {
            findings.push(self.examine_states().await?);
            findings.extend(self.examine_hazards().await?);
        }
        findings.push(rights);
        findings.extend(self.partitions(&self.names).await?.and_then(|all| findings::partitions(all.len())));
        findings.extend(self.examine_applications().await?);
        findings.push(self.examine_indexes(&actual, version).await?);
        findings.push(self.examine_plans(&actual).await?);
        Ok(findings)
    }

    async fn examine_pooler(&self) -> Result<Finding, Error> {
        if self.db.mode().await? == Mode::Direct {
            return Ok(ok("pooler", "none"));
        }
        if let Err(error) = self.check_pool_mode().await {
            return Ok(failure("pooler", error.to_string(), "set pool_mode to transaction, or connect directly"));
        }
        Ok(match &self.config.wake_up {
            WakeUp::Auto(Some(_)) => ok("pooler", "in transaction mode; wakeUp.connection bypasses it"),
            WakeUp::Polling => ok("pooler", "in transaction mode; workers poll (wakeUp.mode)"),
            WakeUp::Auto(None) => warning(
                "pooler",
                "in transaction mode: no notifications, so workers poll",
                "set wakeUp.connection to a direct connection, or wakeUp.mode to Polling",
            ),
        })
    }

    async fn examine_rights(&self) -> Result<Finding, Error> {
        let mut lacking = Vec::new();
        for row in &self.db.rows(&self.sql(RIGHTS), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, may): (String, bool) = (cells.next()?, cells.next()?);
            if !may {
                lacking.push(table);
            }
        }
        Ok(if lacking.is_empty() {
            ok("rights", "SELECT, INSERT, UPDATE and DELETE on all tables")
        } else {
            let detail = format!("missing SELECT, INSERT, UPDATE or DELETE on {}", lacking.join(", "));
            let role = self.role().await?;
            // A check finds the counter and the tables that there are. If it fails, another finding says why.
            self.check().await.ok();
            let grants = self.grants(&role, Purpose::Worker);
            let fix = format!(
                "run as the owner of the tables ({} prints them): {};",
                findings::print_grants(&role),
                grants.join("; ")
            );
            failure("rights", detail, &fix)
        })
    }

    pub(crate) async fn role(&self) -> Result<String, Error> {
        let rows = self.db.rows(&Arc::from("SELECT current_user::text"), Args::new()).await?;
        rows.first().map_or(Ok(String::new()), |row| RowReader::of(row).next())
    }

    /// Tables are missing: may this role make them?
    async fn examine_creation(&self) -> Result<Option<Finding>, Error> {
        let rows = self.db.rows(&Arc::from(CREATION), Args::new().bind(self.names.schema())).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let mut cells = RowReader::of(row);
        let (schema, role, may): (Option<String>, String, Option<bool>) = (cells.next()?, cells.next()?, cells.next()?);
        let schema = schema.unwrap_or_else(|| "public".to_owned());
        Ok((may != Some(true)).then(|| {
            let detail = format!("role \"{role}\" is not allowed to create tables in the schema \"{schema}\"");
            let fix =
                format!("run as the owner of the schema: GRANT USAGE, CREATE ON SCHEMA \"{schema}\" TO \"{role}\"");
            failure("rights", detail, &fix)
        }))
    }

    /// Rows that no worker ever reads.
    async fn examine_states(&self) -> Result<Finding, Error> {
        let mut unknown = Vec::new();
        let rows = match self.db.rows_planned(&self.sql(UNKNOWN_STATES), Args::new()).await {
            Ok(rows) => rows,
            // A table of that size is not walked for this.
            Err(error) if error.code().as_deref() == Some("57014") || matches!(error, Error::Timeout(_)) => {
                return Ok(ok("states", "not checked: the tables are too large"));
            }
            Err(error) => return Err(error),
        };
        for row in &rows {
            let mut cells = RowReader::of(row);
            let (table, state, count): (String, String, i64) = (cells.next()?, cells.next()?, cells.next()?);
            unknown.push((table, state, count));
        }
        Ok(findings::states(&unknown))
    }

    fn examine_server(&self, cells: &mut RowReader<'_>, findings: &mut Vec<Finding>) -> Result<(), Error> {
        let (version, read_only): (i32, bool) = (cells.next()?, cells.next()?);
        findings.push(server(version));
        findings.push(findings::writes(read_only));
        let isolation: String = cells.next()?;
        findings.push(if isolation == "read committed" {
            ok("isolation", "read committed")
        } else {
            let detail =
                format!("default_transaction_isolation is \"{isolation}\", which causes serialization failures");
            warning("isolation", &detail, "ALTER ROLE … SET default_transaction_isolation = 'read committed'")
        });
        findings.push(findings::clocks(cells.next()?));
        let (oldest_s, autovacuum): (Option<f64>, bool) = (cells.next()?, cells.next()?);
        findings.push(findings::transactions(oldest_s.unwrap_or(0.0), "pg_stat_activity"));
        findings.push(if autovacuum {
            ok("autovacuum", "on")
        } else {
            warning(
                "autovacuum",
                "off for the server or the outbox",
                "enable it: QueueBox updates each row of the outbox",
            )
        });
        let slots: i64 = cells.next()?;
        if slots > 0 {
            let detail =
                format!("{slots} replication slot(s) of the original QueueBox prevent the removal of write-ahead log");
            findings.push(warning("replication slots", &detail, "drop them with pg_drop_replication_slot"));
        }
        Ok(())
    }

    async fn examine_indexes(&self, actual: &ActualSchema, version: u32) -> Result<Finding, Error> {
        let mut broken = Vec::new();
        for row in &self.db.rows(&self.sql(BROKEN_INDEXES), Args::new()).await? {
            broken.push(RowReader::of(row).next::<String>()?);
        }
        Ok(if broken.is_empty() {
            findings::indexes(&self.all_missing_indexes(actual, version))
        } else {
            let detail = format!("invalid, because their creation was interrupted: {}", broken.join(", "));
            warning("indexes", &detail, "drop them, then run \"queuebox migrate\"")
        })
    }
}

fn server(version: i32) -> Finding {
    if version >= 140_000 {
        return ok("server", &format!("PostgreSQL {}", version / 10_000));
    }
    failure("server", format!("PostgreSQL {} is older than 14", version / 10_000), "upgrade the server")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_server_is_told() {
        assert_eq!((server(140_000).level, server(130_012).level), (Level::Ok, Level::Error));
        assert_eq!(server(130_012).fix.as_deref(), Some("upgrade the server"));
    }
}
