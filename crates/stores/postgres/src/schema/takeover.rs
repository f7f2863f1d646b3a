//! The script of `queuebox takeover`.
//!
//! It is one transaction. A column with a constant default is added without a write, so old rows begin as sent and with the
//! number 0, and only the waiting ones are updated.

use queuebox_core::{
    Fault, FaultCode,
    ports::schema::{Hazard, Takeover},
};
use queuebox_sql::{
    Dialect, constraints, optional,
    tables::{
        OUTBOX,
        changes::{Change, compare},
    },
    takeover::{
        self, Filling, LOCK_TIMEOUT_SECONDS, Ordinal, OwnColumns,
        census::{self, Group, Scan},
    },
};

use super::actual::{ActualSchema, Column};
use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// Columns that an application may have without the default that workers and their inserts rely on.
const DEFAULTS: [(&str, &str); 6] = [
    ("headers", "'{}'"),
    ("attempt", "0"),
    ("crashes", "0"),
    ("scheduled_at", "CURRENT_TIMESTAMP"),
    ("created_at", "CURRENT_TIMESTAMP"),
    ("updated_at", "CURRENT_TIMESTAMP"),
];

const CHECKS: &str = "
SELECT coalesce(string_agg(pg_get_constraintdef(c.oid), ' '), '') FROM pg_constraint c
 WHERE c.conrelid = to_regclass($1) AND c.contype = 'c'";

/// A generated column would refuse the rows that QueueBox inserts. Invalid headers must not fail an application's insert.
const KEY_FROM_HEADER: [&str; 3] = [
    "CREATE OR REPLACE FUNCTION {outbox_key}() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.{o.key} := left(NEW.{o.headers}::json ->> '{header}', 255);
    RETURN NEW;
EXCEPTION WHEN data_exception THEN
    RETURN NEW;
END $$",
    "CREATE TRIGGER queuebox_key BEFORE INSERT OR UPDATE OF {o.key} ON {outbox} FOR EACH ROW
    WHEN (NEW.{o.key} IS NULL AND NEW.{o.parent_id} IS NULL) EXECUTE FUNCTION {outbox_key}()",
    "UPDATE {outbox} SET {o.key} = NULL WHERE {o.state} <> 'sent'",
];

const KEY_TRIGGER: &str = "
SELECT p.prosrc FROM pg_trigger g JOIN pg_proc p ON p.oid = g.tgfoid
 WHERE g.tgrelid = to_regclass('{outbox}') AND g.tgname = 'queuebox_key' AND g.tgenabled <> 'D'";

/// The outbox and its partitions, where a publication refuses each update because nothing identifies a row.
const WITHOUT_IDENTITY: &str = "
WITH parts AS (
    SELECT c.oid, c.relkind, c.relreplident, format('%I.%I', n.nspname, c.relname) AS name
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
     WHERE c.oid = to_regclass('{outbox}') OR c.oid IN (SELECT relid FROM pg_partition_tree('{outbox}')))
SELECT name FROM parts p
 WHERE relkind = 'r' AND relreplident <> 'f'
   AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = p.oid AND (i.indisreplident OR i.indisprimary AND relreplident = 'd'))
   AND EXISTS (SELECT FROM pg_publication_tables t JOIN pg_publication USING (pubname)
                WHERE (pubupdate OR pubdelete) AND format('%I.%I', t.schemaname, t.tablename) IN (SELECT name FROM parts))
 ORDER BY name";

const HEIRS: &str = "SELECT FROM pg_inherits WHERE inhparent = to_regclass('{outbox}') LIMIT 1";

/// Describes the columns of the outbox for the choice of an order.
pub(super) fn own_columns(actual: &ActualSchema) -> OwnColumns<'_> {
    let ordinal = |column: &Column| {
        if column.is_integer() {
            if column.counts_up() { Ordinal::Counter } else { Ordinal::Integer }
        } else if column.is_time() {
            Ordinal::Time
        } else {
            Ordinal::Other
        }
    };
    OwnColumns { columns: actual.outbox_columns().map(|(name, it)| (name, ordinal(it))).collect(), is_same: str::eq }
}

/// Returns the beginning of an `ORDER BY` that further columns follow.
pub(super) fn sorted_by(order: &[String]) -> String {
    order.iter().map(|column| format!("\"{column}\" NULLS FIRST, ")).collect()
}

fn refuse(detail: String) -> Fault {
    Fault::misconfigured("takeover", detail)
}

impl Scan for PostgresStore {
    async fn scan(&self, sql: String) -> Result<Vec<Group>, Fault> {
        let rows = self.db.rows_of_full_scan(&sql.into(), Args::new()).await?;
        rows.iter().map(|row| Ok(Group::read(&mut RowReader::of(row))?)).collect()
    }

    async fn blind_spot(&self) -> Result<Option<Hazard>, Fault> {
        Ok(self.hidden_outbox_rows().await?)
    }
}

impl PostgresStore {
    pub(super) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Fault> {
        let mut fault = match self.script_for(takeover).await {
            Err(fault) if fault.code == FaultCode::Permission => fault,
            result => return result,
        };
        // The usual advice is for tables that are complete.
        let cause = fault.detail.split("; ").next().unwrap_or_default();
        let role = self.role().await?.replace('"', "\"\"");
        let usage = self.names.schema().map(|schema| format!("GRANT USAGE ON SCHEMA \"{schema}\" TO \"{role}\"; "));
        let select = self.names.render("GRANT SELECT ON {outbox}", &[]);
        let grants = format!("{}{} TO \"{role}\";", usage.unwrap_or_default(), select.trim());
        fault.detail = format!("{cause}; the role must be able to read the table, so run as its owner: {grants}");
        Err(fault)
    }

    async fn script_for(&self, takeover: &Takeover) -> Result<String, Fault> {
        let actual = self.read_schema(&self.names).await?;
        let has = |column: &str| actual.has_column(&self.names, "outbox", column);
        takeover::demand_message(takeover, &self.names, actual.has("outbox"), has).map_err(refuse)?;
        actual.refuse_foreign_inbox(&self.names)?;
        let is_in_use = takeover::is_in_use(has);
        let mut changes = self.required_changes(&actual)?;
        let statements = |change: &Change| self.statements(&actual, *change);
        let completion = self.completion(&actual, &changes);
        let indexes = self.missing_outbox_indexes(&actual, is_in_use);
        let names = self.qualified(&actual);
        let render = |templates: Vec<String>| self.rendered(&actual, &templates);
        if is_in_use {
            let missing = changes.iter().flat_map(statements).chain(completion).chain(indexes);
            let missing = render(missing.collect());
            return census::complete(self, &names, takeover, &self.filling(&actual).await?, missing).await;
        }
        self.demand_usable(&actual, takeover).await?;
        let own = own_columns(&actual);
        let order = own.order(&names, takeover.order_by.as_deref()).map_err(refuse)?;
        changes.extend(optional::additions(&actual, &self.names));
        // An outbox with partitions gets a plain index of its ids, which is printed with the other tables.
        let (columns, others): (Vec<Change>, Vec<Change>) = changes.into_iter().partition(|change| {
            let is_index = matches!(change, Change::AddUnique(..)) && actual.is_partitioned("outbox");
            *change.table() == OUTBOX && !is_index
        });
        let columns: Vec<String> =
            columns.iter().flat_map(|change| self.addition(&actual, takeover, *change)).collect();
        let others: Vec<String> = others.iter().flat_map(statements).chain(completion).collect();

        queuebox_sql::hazards::refuse_takeover(self.local_times_of_outbox().await?)?;
        let mut script = census::begin(self, &names, takeover, has("state"), own.creation_time(&names)).await?;
        script.note(match (has("id"), has("state")) {
            (false, _) => "the script rewrites the table, because each row gets an id; inserts wait until it has ended",
            (true, true) => "the script updates each row whose state changes; inserts wait until it has ended",
            (true, false) => {
                "the script doesn't rewrite the table; inserts wait while it reads the table for its indexes"
            }
        });
        census::explain_order(self, &mut script, &names, takeover, &own, &order).await?;
        script.check_order(&names, takeover, has);
        script.check_key_header(self, takeover).await;
        let begin = [
            // A row that the update does not see would count as published.
            "BEGIN ISOLATION LEVEL READ COMMITTED".to_owned(),
            "SET LOCAL row_security = off".to_owned(),
            format!("SET LOCAL lock_timeout = '{LOCK_TIMEOUT_SECONDS}s'"),
        ];
        script.section("Run this as the owner of the table. If it fails, it has changed nothing.", begin);
        script.section("The columns that QueueBox needs.", render(columns));
        script.section("A publication refuses updates of a table without a primary key.", self.identities().await?);
        if has("state") {
            script.mark_published(&names, takeover, |sql| sql);
        } else {
            script.mark_waiting(&names, takeover);
        }
        if !has("sequence") {
            script.numbering(&order, render(self.numbering(&actual, &order)));
        }
        script.section("Defaults for columns that are there already.", render(self.defaults(&actual)));
        let function = format!("{{schema}}\"queuebox_key_{:.50}\"", self.names.outbox());
        script.keys(takeover, &KEY_FROM_HEADER, |sql| names.render(&sql.replace("{outbox_key}", &function), &[]));
        script.section("Indexes.", render(indexes));
        if actual.column(&self.names, "outbox", "key").is_some_and(|key| !key.has_stable_text) {
            script.comment("No index can have the text of this type of key, so a large backlog is delivered slowly.");
        }
        script.section("The other tables of QueueBox, and the trigger that wakes workers.", render(others));
        if has("updated_at") {
            script.record_time(&names, Dialect::Postgres, |sql| sql);
        }
        let grant =
            names.render("GRANT SELECT, INSERT, UPDATE, DELETE ON {outbox}, {inbox}, {worker}, {lane}, {pause}", &[]);
        let role = self.role().await?.replace('"', "\"\"");
        let mut grants = vec![grant.trim().to_owned()];
        grants.extend(self.serials().await?.iter().map(|name| format!("GRANT USAGE ON SEQUENCE {name}")));
        script.section(
            "Rights for the role of the workers.",
            grants.iter().map(|grant| format!("{grant} TO \"{role}\"")),
        );
        script.section("", render(vec!["COMMIT".to_owned(), "ANALYZE {outbox}".to_owned()]));
        script.unsent_columns(&self.names, &self.find_optional(&actual).unwrap_or_default(), &own);
        Ok(script.text())
    }

    async fn filling(&self, actual: &ActualSchema) -> Result<Filling, Error> {
        let column = |name| actual.column(&self.names, "outbox", name);
        let triggers = self.db.rows(&self.sql(KEY_TRIGGER), Args::new()).await?;
        Ok(Filling {
            topic_default: column("topic").and_then(|topic| topic.default.clone()),
            key_default: column("key").and_then(|key| key.default.clone()),
            key_copy: column("key").and(triggers.first()).map(|row| RowReader::of(row).next()).transpose()?,
        })
    }

    /// Returns the templates of one change of the outbox. Old rows get the values of a published row.
    fn addition(&self, actual: &ActualSchema, takeover: &Takeover, change: Change) -> Vec<String> {
        let Change::AddColumn(table, column) = change else { return self.statements(actual, change) };
        let definition = match column.name {
            "state" => column.addition(Dialect::Postgres).replace("'pending'", "'sent'"),
            "sequence" => "BIGINT NOT NULL DEFAULT 0".to_owned(),
            _ => takeover::constant_definition(takeover, column, Dialect::Postgres)
                .unwrap_or_else(|| column.addition(Dialect::Postgres).to_owned()),
        };
        vec![table.addition_as(Dialect::Postgres, column, &definition)]
    }

    /// Returns the templates that give the new column `sequence` its counter, and let the waiting rows draw from it.
    fn numbering(&self, actual: &ActualSchema, order: &[String]) -> Vec<String> {
        let alter = "ALTER TABLE {outbox} ALTER COLUMN {o.sequence}";
        let mut statements = if actual.is_partitioned("outbox") {
            self.with_shared_counter(|next| format!("{alter} SET DEFAULT {next}"))
        } else {
            vec![format!("{alter} DROP DEFAULT"), format!("{alter} ADD GENERATED BY DEFAULT AS IDENTITY")]
        };
        // The server calls `nextval` after it has sorted.
        statements.push(format!(
            "WITH waiting (part, address, place) AS MATERIALIZED (
    SELECT o.tableoid, o.ctid, nextval((SELECT pg_get_serial_sequence('{{outbox}}', '{}')::regclass))
      FROM {{outbox}} o WHERE o.{{o.state}} <> 'sent' ORDER BY {}o.tableoid, o.ctid)
UPDATE {{outbox}} o SET {{o.sequence}} = w.place FROM waiting w WHERE o.tableoid = w.part AND o.ctid = w.address",
            self.names.outbox_column("sequence"),
            sorted_by(order)
        ));
        statements
    }

    /// Returns the statements without which the publication of a program such as Debezium refuses updates of the outbox.
    async fn identities(&self) -> Result<Vec<String>, Error> {
        let rows = self.db.rows(&self.sql(WITHOUT_IDENTITY), Args::new()).await?;
        let statement = |name: String| format!("ALTER TABLE {name} REPLICA IDENTITY FULL");
        rows.iter().map(|row| RowReader::of(row).next().map(statement)).collect()
    }

    /// Refuses a table in which workers could not keep their records.
    async fn demand_usable(&self, actual: &ActualSchema, takeover: &Takeover) -> Result<(), Fault> {
        self.demand_own_bookkeeping(actual).map_err(refuse)?;
        let needs_identity = !actual.is_partitioned("outbox") && !actual.has_column(&self.names, "outbox", "sequence");
        if needs_identity && !self.db.rows(&self.sql(HEIRS), Args::new()).await?.is_empty() {
            return Err(refuse(format!(
                "other tables inherit from {:?}, and would not share its counter; add a bigserial column, and name it in \
                 database.columnMapping.outbox.sequence",
                self.names.outbox()
            )));
        }
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| actual.has_column(&self.names, "inbox", column)) {
            let name = self.qualified(actual).render(&format!("{{{table}}}"), &[]);
            let checks = self.db.rows(&self.sql(CHECKS), Args::new().bind(name.trim())).await?;
            definitions.push((*table, checks.first().map_or(Ok(String::new()), |row| RowReader::of(row).next())?));
        }
        let mut adaptations = actual.adaptations(&self.names);
        // The script gives it a default.
        if actual.row_id(&self.names).is_some_and(Column::is_text) {
            adaptations.required.forget(takeover::ROW_ID);
        }
        adaptations.demand_room(takeover, &self.names, &definitions).map_err(refuse)
    }

    /// Returns the templates that create the indexes which the outbox lacks.
    fn missing_outbox_indexes(&self, actual: &ActualSchema, is_in_use: bool) -> Vec<String> {
        let statement = |change| match change {
            Change::AddIndex(table, index) if *table == OUTBOX => self.index_statement(actual, table, index, is_in_use),
            _ => None,
        };
        compare(actual, &self.names).into_iter().filter_map(statement).collect()
    }

    /// A state or a number of the application with another meaning would hide its rows from the workers.
    fn demand_own_bookkeeping(&self, actual: &ActualSchema) -> Result<(), String> {
        let column = |name| actual.column(&self.names, "outbox", name);
        if column("state").is_some_and(|state| !state.default.as_ref().is_some_and(|it| it.starts_with("'pending'"))) {
            return Err(takeover::state_in_use(&self.names));
        }
        if column("sequence").is_some_and(|sequence| !sequence.counts_up()) {
            return Err(takeover::sequence_in_use(&self.names));
        }
        Ok(())
    }

    fn defaults(&self, actual: &ActualSchema) -> Vec<String> {
        let mut statements = Vec::new();
        for (name, default) in DEFAULTS {
            let Some(column) = actual.column(&self.names, "outbox", name) else { continue };
            if !column.is_filled() {
                statements.push(format!("ALTER TABLE {{outbox}} ALTER COLUMN {{o.{name}}} SET DEFAULT {default}"));
            }
            if !column.is_not_null && !matches!(name, "headers" | "updated_at") {
                statements.push(takeover::fill_nulls(name, "DEFAULT"));
            }
        }
        if actual.row_id(&self.names).is_some_and(|id| id.is_text() && !id.is_filled()) {
            statements.push("ALTER TABLE {outbox} ALTER COLUMN id SET DEFAULT gen_random_uuid()::text".to_owned());
        }
        statements
    }
}
