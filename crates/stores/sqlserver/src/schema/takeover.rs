//! The script of `queuebox takeover`.

use queuebox_core::{Fault, ports::schema::Takeover};
use queuebox_sql::{
    Dialect, constraints, optional,
    tables::{OUTBOX, changes::Change},
    takeover::{
        self, Filling, LOCK_TIMEOUT_SECONDS, Ordinal, OwnColumns,
        census::{self, Group, Scan},
    },
};

use super::ActualSchema;
use crate::{
    SqlServerStore,
    values::{Args, RowReader},
};

/// Only a user with `VIEW DEFINITION` sees the conditions.
const CHECKS: &str = "SELECT c.definition FROM sys.check_constraints c WHERE c.parent_object_id = OBJECT_ID(?1)";

/// The default of a column. This and the next one need `VIEW DEFINITION` too.
const DEFAULT: &str = "
SELECT d.definition FROM sys.default_constraints d JOIN sys.columns c ON c.default_object_id = d.object_id
 WHERE c.object_id = OBJECT_ID(N'{outbox}') AND c.name = ?1";

const KEY_TRIGGER: &str = "SELECT OBJECT_DEFINITION(t.object_id) FROM sys.triggers t WHERE t.parent_id = OBJECT_ID(N'{outbox}') AND t.name = ?1";

/// A computed column would refuse the rows that QueueBox inserts.
const KEY_FROM_HEADER: &str = r#"UPDATE {outbox}
   SET {o.key} = CASE WHEN ISJSON({o.headers}) = 1 THEN LEFT(JSON_VALUE({o.headers}, '$."{header}"'), 255) END
 WHERE {o.key} IS NULL AND {o.parent_id} IS NULL"#;

/// The server compiles a batch as a whole, and would not know the columns that it adds.
pub(super) fn deferred(sql: String) -> String {
    format!("EXEC (N'{}')", sql.replace('\'', "''"))
}

fn own_columns(actual: &ActualSchema) -> OwnColumns<'_> {
    let mut columns = Vec::new();
    for (name, column) in actual.outbox_columns() {
        let ordinal = if column.is_identity {
            Ordinal::Counter
        } else if column.type_name.contains("datetime") {
            Ordinal::Time
        } else {
            Ordinal::Other
        };
        columns.push((name, ordinal));
    }
    OwnColumns { columns, is_same: str::eq_ignore_ascii_case }
}

impl Scan for SqlServerStore {
    async fn scan(&self, sql: String) -> Result<Vec<Group>, Fault> {
        let mut conn = self.db.conn().await?;
        conn.lift_limits();
        let rows = conn.results(&sql, &Args::new()).await?.pop().unwrap_or_default();
        rows.into_iter().map(|row| Ok(Group::read(&mut RowReader::of(row))?)).collect()
    }
}

impl SqlServerStore {
    pub(super) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Fault> {
        self.prepare().await?;
        let actual = self.read_schema().await?;
        let column = |name: &str| actual.column(&self.names, "outbox", name);
        let has = |name: &str| column(name).is_some();
        let refuse = |detail: String| Fault::misconfigured("takeover", detail);
        takeover::demand_message(takeover, &self.names, actual.has("outbox"), has).map_err(refuse)?;
        actual.refuse_foreign_inbox(&self.names)?;
        let mut missing = Vec::new();
        for change in self.required_changes(&actual)? {
            if let Change::AddColumn(table, column) = change
                && *table == OUTBOX
                && let Some(constant) = takeover::constant_definition(takeover, column, Dialect::SqlServer)
            {
                missing.push(table.addition_as(Dialect::SqlServer, column, &constant));
            } else {
                missing.extend(self.statements(change));
            }
        }
        let indexes = self.missing_indexes(&actual).into_iter().filter(|(table, _)| **table == OUTBOX);
        let indexes: Vec<String> =
            indexes.flat_map(|(table, index)| self.statements(Change::AddIndex(table, index))).collect();
        let render = |templates: Vec<String>| templates.into_iter().map(|sql| deferred(self.templates.render(&sql)));
        if takeover::is_in_use(has) {
            let missing = render([missing, indexes].concat()).collect();
            return census::complete(self, &self.names, takeover, &self.filling(has("key")).await?, missing).await;
        }
        if has("state") {
            return Err(refuse(takeover::state_in_use(&self.names)));
        }
        self.demand_counter(&actual).await?;
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| actual.has_column(&self.names, "inbox", column)) {
            let name = self.templates.render(&format!("{{{table}}}"));
            for row in self.db.rows(&self.sql(CHECKS), Args::new().text(name)).await? {
                let Some(condition) = RowReader::of(row).next::<Option<String>>()? else {
                    return Err(refuse(format!(
                        "cannot read the CHECK constraints of the {table}; grant this user VIEW DEFINITION on it"
                    )));
                };
                definitions.push((*table, format!("CHECK ({condition})")));
            }
        }
        actual.adaptations(&self.names).demand_room(takeover, &self.names, &definitions).map_err(refuse)?;
        if let Some(key) = column("key").filter(|key| key.max_bytes < 0 || key.type_name.ends_with("text")) {
            let null = if key.is_nullable { "NULL" } else { "NOT NULL" };
            let change =
                self.templates.render(&format!("ALTER TABLE {{outbox}} ALTER COLUMN {{o.key}} NVARCHAR(255) {null}"));
            let name = self.names.outbox_column("key");
            return Err(refuse(format!(
                "outbox column {name:?} has no limit on its length, so no index can have it; run: {change}"
            )));
        }
        let own = own_columns(&actual);
        let order = own.order(&self.names, takeover.order_by.as_deref()).map_err(refuse)?;
        // A new table is created with its optional columns.
        let additions = optional::additions(&actual, &self.names).into_iter().filter(|it| actual.has(it.table().key));
        missing.extend(additions.flat_map(|change| self.statements(change)));

        queuebox_sql::hazards::refuse_takeover(self.local_times_of_outbox().await?)?;
        let mut script = census::begin(self, &self.names, takeover, false, own.creation_time(&self.names)).await?;
        script.note("the script rewrites each row; inserts wait until it has ended");
        census::explain_order(self, &mut script, &self.names, takeover, &own, &order).await?;
        script.check_order(&self.names, takeover, has);
        script.check_key_header(self, takeover).await;
        let lock_timeout = format!("SET LOCK_TIMEOUT {}", LOCK_TIMEOUT_SECONDS * 1_000);
        let begin = ["SET XACT_ABORT ON", "SET QUOTED_IDENTIFIER ON", &lock_timeout, "BEGIN TRANSACTION"];
        script.section(
            "Run this as a user who may change the tables. If it fails, it has changed nothing.",
            begin.map(str::to_owned),
        );
        script.section("The columns that QueueBox needs, and its other tables.", render(missing));
        script.mark_published(&self.names, takeover, deferred);
        if !has("sequence") {
            let by: String = order.iter().map(|name| format!("[{name}], ")).collect();
            // Each row got a number of its own with the column, so the join finds one place for it.
            let numbering = format!(
                "UPDATE o SET {{o.sequence}} = n.place FROM {{outbox}} o JOIN (SELECT {{o.sequence}} AS stored, \
                 ROW_NUMBER() OVER (ORDER BY {by}{{o.sequence}}) AS place FROM {{outbox}} WHERE {{o.state}} <> N'sent') n \
                 ON n.stored = o.{{o.sequence}} WHERE n.stored <> n.place"
            );
            script.numbering(&order, render(vec![numbering]));
        }
        script.section("Defaults for columns that are there already.", render(self.defaults(&actual)));
        let new_keys = format!(
            "CREATE TRIGGER {{schema}}[queuebox_key_{}] ON {{outbox}} AFTER INSERT AS
-- With a trigger, the server refuses an INSERT that has OUTPUT without INTO. In EF Core, set UseSqlOutputClause(false).
SET NOCOUNT ON;
{KEY_FROM_HEADER} AND {{o.id}} IN (SELECT n.{{o.id}} FROM inserted n)",
            self.names.outbox()
        );
        script.keys(takeover, &[KEY_FROM_HEADER, &new_keys], |sql| deferred(self.templates.render(sql)));
        script.section("Indexes.", render(indexes));
        if has("updated_at") {
            script.record_time(&self.names, Dialect::SqlServer, deferred);
        }
        script.section("", ["COMMIT TRANSACTION".to_owned()]);
        script.unsent_columns(&self.names, &self.find_optional(&actual).unwrap_or_default(), &own);
        Ok(script.text())
    }

    /// Refuses a column `sequence` that the server doesn't count up.
    async fn demand_counter(&self, actual: &ActualSchema) -> Result<(), Fault> {
        let Some(sequence) = actual.column(&self.names, "outbox", "sequence").filter(|it| !it.is_identity) else {
            return Ok(());
        };
        // Babelfish writes `nextval`.
        let counts_up = |sql: &str| ["next value for", "nextval("].iter().any(|it| sql.to_lowercase().contains(it));
        let detail = match self.default_of("sequence").await? {
            Some(default) if counts_up(&default) => return Ok(()),
            None if sequence.has_default => {
                "cannot read the defaults of the outbox; grant this user VIEW DEFINITION on it".to_owned()
            }
            _ => takeover::sequence_in_use(&self.names),
        };
        Err(Fault::misconfigured("takeover", detail))
    }

    /// Runs a query for the definition of the object `name`.
    async fn definition(&self, query: &'static str, name: String) -> Result<Option<String>, Fault> {
        let Some(row) = self.db.rows(&self.sql(query), Args::new().text(name)).await?.pop() else { return Ok(None) };
        Ok(RowReader::of(row).next::<Option<String>>()?)
    }

    async fn default_of(&self, column: &str) -> Result<Option<String>, Fault> {
        self.definition(DEFAULT, self.names.outbox_column(column).to_owned()).await
    }

    async fn filling(&self, has_key: bool) -> Result<Filling, Fault> {
        let trigger = self.definition(KEY_TRIGGER, format!("queuebox_key_{}", self.names.outbox())).await?;
        Ok(Filling {
            topic_default: self.default_of("topic").await?,
            key_default: self.default_of("key").await?,
            key_copy: trigger.filter(|_| has_key),
        })
    }

    fn defaults(&self, actual: &ActualSchema) -> Vec<String> {
        let now = "SYSUTCDATETIME()";
        let mut statements = Vec::new();
        for (name, default) in [("attempt", "0"), ("crashes", "0"), ("scheduled_at", now), ("created_at", now)] {
            let Some(column) = actual.column(&self.names, "outbox", name) else { continue };
            if !column.has_default {
                statements.push(format!("ALTER TABLE {{outbox}} ADD DEFAULT {default} FOR {{o.{name}}}"));
            }
            if column.is_nullable {
                statements.push(takeover::fill_nulls(name, default));
            }
        }
        statements
    }
}
