//! The script of `queuebox takeover`.

use queuebox_core::{FaultCode, ports::schema::Takeover};
use queuebox_sql::{
    Dialect, constraints, optional,
    tables::{
        OUTBOX,
        changes::{Change, compare},
    },
    takeover::{self, Script},
};

use super::actual::ActualSchema;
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
    "UPDATE {outbox} SET {o.key} = NULL",
];

/// A new column `sequence` numbers the rows as they are stored. This writes those that `order` puts elsewhere.
pub(super) fn numbering(order: &[String]) -> String {
    let order: String = order.iter().map(|column| format!("{column} NULLS FIRST, ")).collect();
    format!(
        "UPDATE {{outbox}} o SET {{o.sequence}} = n.place FROM (SELECT {{o.sequence}} AS stored, \
         row_number() OVER (ORDER BY {order}{{o.sequence}}) AS place FROM {{outbox}}) n \
         WHERE o.{{o.sequence}} = n.stored AND n.stored <> n.place"
    )
}

impl PostgresStore {
    pub(super) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Error> {
        let actual = self.read_schema(&self.names).await?;
        let has = |column: &str| actual.has_column(&self.names, "outbox", column);
        let refuse = |detail| Error::Misconfigured { code: FaultCode::Other("takeover"), detail };
        takeover::demand_message(takeover, &self.names, actual.has("outbox"), has).map_err(refuse)?;
        actual.refuse_foreign_inbox(&self.names)?;
        let is_in_use = takeover::is_in_use(has);
        let mut changes = self.required_changes(&actual)?;
        let statements = |change: &Change| self.statements(&actual, *change);
        let completion = self.completion(&actual, &changes);
        let indexes = self.missing_outbox_indexes(&actual, is_in_use);
        let names = self.qualified(&actual);
        let render = |templates: Vec<String>| templates.into_iter().map(|sql| names.render(&sql, &[]));
        let mut script = Script::default();
        if is_in_use {
            let missing = changes.iter().flat_map(statements).chain(completion).chain(indexes);
            script.section("What the tables lack. Their rows stay as they are.", render(missing.collect()));
            return Ok(script.text());
        }
        self.demand_own_bookkeeping(&actual).map_err(refuse)?;
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| actual.has_column(&self.names, "inbox", column)) {
            let name = names.render(&format!("{{{table}}}"), &[]);
            let checks = self.db.rows(&self.sql(CHECKS), Args::new().bind(name.trim())).await?;
            definitions.push((*table, checks.first().map_or(Ok(String::new()), |row| RowReader::of(row).next())?));
        }
        actual.adaptations(&self.names).demand_room(takeover, &self.names, &definitions).map_err(refuse)?;
        let exists = |name: &str| actual.outbox_columns().any(|(own, _)| own == name);
        let counts_up = actual.row_id(&self.names).is_some_and(|id| id.is_integer());
        let order = takeover::order(takeover, &self.names, exists, counts_up).map_err(refuse)?;
        changes.extend(optional::additions(&actual, &self.names));
        // An outbox with partitions gets a plain index of its ids, which is printed with the other tables.
        let is_for_columns = |change: &Change| {
            let is_index = matches!(change, Change::AddUnique(..)) && actual.is_partitioned("outbox");
            *change.table() == OUTBOX && !is_index
        };
        let mut columns = Vec::new();
        for change in changes.iter().filter(|change| is_for_columns(change)) {
            if let Change::AddColumn(table, column) = change
                && let Some(topic) = takeover::topic_definition(takeover, column, "VARCHAR(255)")
            {
                columns.push(table.addition_as(Dialect::Postgres, column, &topic));
            } else {
                columns.extend(statements(change));
            }
        }
        let others = changes.iter().filter(|change| !is_for_columns(change));
        let others: Vec<String> = others.flat_map(statements).chain(completion).collect();

        script.hazard(self.local_times().await?);
        script.check_key_header(self, takeover).await;
        let begin = "Run this as the owner of the table. Inserts wait until it has ended.";
        script.section(begin, ["BEGIN".to_owned()]);
        script.section("The columns that QueueBox needs.", render(columns));
        if !has("sequence") {
            let quoted: Vec<String> = order.iter().map(|name| format!("\"{name}\"")).collect();
            script.numbering(&order, render(vec![numbering(&quoted)]));
        }
        script.section("Defaults for columns that are there already.", render(self.defaults(&actual)));
        let function = format!("{{schema}}\"queuebox_key_{:.50}\"", self.names.outbox());
        script.keys(takeover, &KEY_FROM_HEADER, |sql| names.render(&sql.replace("{outbox_key}", &function), &[]));
        script.marking(&names, takeover, |sql| sql);
        script.section("Indexes.", render(indexes));
        if actual.column(&self.names, "outbox", "key").is_some_and(|key| !key.has_stable_text) {
            script.comment("No index can have the text of this type of key, so a large backlog is delivered slowly.");
        }
        script.section("The other tables of QueueBox, and the trigger that wakes workers.", render(others));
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
        let required = actual.outbox_columns().filter(|(name, column)| {
            let gets_a_default = *name == takeover::ROW_ID && column.is_text();
            column.is_not_null && !column.is_filled() && !gets_a_default && !takeover::is_filled(&self.names, name)
        });
        let optional = self.find_optional(&actual).unwrap_or_default();
        script.unsent_columns(&self.names, &optional, actual.outbox_columns().map(|(name, _)| name), str::eq);
        script.required_columns(&required.map(|(name, _)| name.to_owned()).collect::<Vec<_>>());
        Ok(script.text())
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
        if column("sequence").is_some_and(|sequence| !sequence.is_filled()) {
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
                statements.push(format!("UPDATE {{outbox}} SET {{o.{name}}} = DEFAULT WHERE {{o.{name}}} IS NULL"));
            }
        }
        if actual.row_id(&self.names).is_some_and(|id| id.is_text() && !id.is_filled()) {
            statements.push("ALTER TABLE {outbox} ALTER COLUMN id SET DEFAULT gen_random_uuid()::text".to_owned());
        }
        statements
    }
}
