//! The script of `queuebox takeover`.
//!
//! No transaction can hold it, so the table is locked until each row has its number and state.

use queuebox_core::{FaultCode, ports::schema::Takeover};
use queuebox_sql::{
    Dialect,
    columns::ATTRIBUTES,
    constraints, optional,
    tables::{Column, OUTBOX, Role, changes::Change},
    takeover::{self, Script},
};

use super::{CATALOG, actual::ActualSchema};
use crate::{MysqlStore, db::Args, error::Error};

/// Whether one of some rows has an id that QueueBox cannot use.
const OTHER_IDS: &str = "
SELECT 1 FROM (SELECT CONVERT({o.id} USING utf8mb4) AS id FROM {outbox} LIMIT 1000) o
 WHERE o.id NOT REGEXP '^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' LIMIT 1";

const ID: &str = "CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci";

/// A trigger would need the right `SUPER`, and a generated column would refuse the rows that QueueBox inserts.
const KEY_FROM_HEADER: &str = r#"CASE WHEN NOT JSON_VALID({o.headers}) THEN NULL
    WHEN JSON_TYPE(JSON_EXTRACT({o.headers}, '$."{header}"')) <> 'NULL'
    THEN LEFT(JSON_UNQUOTE(JSON_EXTRACT({o.headers}, '$."{header}"')), 255) END"#;

impl MysqlStore {
    pub(super) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Error> {
        self.prepare().await?;
        let actual = self.read_schema().await?;
        let has = |column: &str| actual.has_column(&self.names, "outbox", column);
        let refuse = |detail| Error::Misconfigured { code: FaultCode::Other("takeover"), detail };
        takeover::demand_message(takeover, &self.names, actual.has("outbox"), has).map_err(refuse)?;
        actual.refuse_foreign_inbox(&self.names)?;
        actual.demand_types(&self.names)?;
        let render = |templates: Vec<String>| self.rendered(&templates);
        let is_in_use = takeover::is_in_use(has);
        let mut new_columns = Vec::new();
        let mut others = Vec::new();
        let mut changes = self.required_changes(&actual);
        if !is_in_use {
            changes.extend(optional::additions(&actual, &self.names));
        }
        let is_plain = |column: &Column| matches!(column.role, Role::Required | Role::Optional(_));
        for change in changes {
            match change {
                // These columns are added while the table is locked.
                Change::AddColumn(table, column) if *table == OUTBOX && is_plain(column) && !is_in_use => {
                    new_columns.push(column);
                }
                // The index of ids is added together with the other indexes.
                Change::AddUnique(table, _) if *table == OUTBOX => {}
                _ => others.push(change),
            }
        }
        let mut rest = self.script(&actual, &others);
        rest.extend(self.missing_outbox_indexes(&actual));
        if !has("dead_created_at") {
            rest.extend(self.later_indexes(&OUTBOX));
        }
        let mut script = Script::default();
        if is_in_use {
            script.section("What the tables lack. Their rows stay as they are.", render(rest));
            return Ok(script.text());
        }
        let other_ids = self.names.render(OTHER_IDS, &[]);
        let has_other_ids = has("id") && !self.db.rows_once(&other_ids, Args::new()).await?.is_empty();
        self.demand_own_bookkeeping(&actual, has_other_ids).map_err(refuse)?;
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| actual.has_column(&self.names, "inbox", column)) {
            let show = self.names.render(&format!("SHOW CREATE TABLE {{{table}}}"), &[]);
            definitions.push((*table, self.shown(&show, 1).await.unwrap_or_default()));
        }
        actual.adaptations(&self.names).demand_room(takeover, &self.names, &definitions).map_err(refuse)?;
        let exists = |name: &str| actual.outbox_columns().any(|(own, _)| own.eq_ignore_ascii_case(name));
        let counts_up = actual.row_id(&self.names).is_some_and(|id| id.base_type().ends_with("int"));
        let order = takeover::order(takeover, &self.names, exists, counts_up).map_err(refuse)?;

        script.hazard(self.local_times(&self.local_columns(&actual)).await?);
        script.check_key_header(self, takeover).await;
        let begin = "Run this in one session, as a user who may change the table. Inserts wait until it is unlocked.";
        script.section(begin, render(vec!["LOCK TABLES {outbox} WRITE".to_owned()]));
        script.section(
            "The columns that QueueBox needs.",
            render(vec![self.add_columns(&actual, takeover, &new_columns)]),
        );
        if !has("sequence") {
            let quoted: Vec<String> = order.iter().map(|name| format!("`{name}`")).collect();
            let by = if order.is_empty() { String::new() } else { format!(" ORDER BY {}", quoted.join(", ")) };
            let statements = vec![
                "SET @place = 0".to_owned(),
                format!("UPDATE {{outbox}} SET {{o.sequence}} = (@place := @place + 1){by}"),
                "ALTER TABLE {outbox} MODIFY {o.sequence} BIGINT NOT NULL AUTO_INCREMENT, ADD INDEX ({o.sequence})"
                    .to_owned(),
            ];
            script.numbering(&order, render(statements));
        }
        script.section("Ids and defaults.", render(self.defaults(&actual)));
        let new_keys = format!("ALTER TABLE {{outbox}} ALTER COLUMN {{o.key}} SET DEFAULT ({KEY_FROM_HEADER})");
        let old_keys = format!("UPDATE {{outbox}} SET {{o.key}} = {KEY_FROM_HEADER}");
        script.keys(takeover, &[&new_keys, &old_keys], |sql| self.names.render(sql, &[]));
        script.marking(&self.names, takeover, |sql| sql);
        script.section("", ["UNLOCK TABLES".to_owned()]);
        script.section("The other tables of QueueBox, and indexes.", render(rest));
        let required = actual.outbox_columns().filter(|(name, column)| {
            let is_filled = column.has_default || column.counts_up || column.is_generated;
            !column.is_nullable && !is_filled && !takeover::is_filled(&self.names, name)
        });
        let optional = self.find_optional(&actual).unwrap_or_default();
        script.unsent_columns(
            &self.names,
            &optional,
            actual.outbox_columns().map(|(name, _)| name),
            str::eq_ignore_ascii_case,
        );
        script.required_columns(&required.map(|(name, _)| name.to_owned()).collect::<Vec<_>>());
        Ok(script.text())
    }

    /// Columns of the application whose type would do, but not their values.
    fn demand_own_bookkeeping(&self, actual: &ActualSchema, has_other_ids: bool) -> Result<(), String> {
        let column = |name| actual.column(&self.names, "outbox", name);
        let mut wrong = Vec::new();
        if has_other_ids {
            wrong.push(takeover::unusable(&self.names, "outbox", "id", "has other values", "UUIDs with hyphens"));
        }
        if column("state").is_some_and(|it| it.base_type() == "enum" || it.default.as_deref() != Some("pending")) {
            wrong.push(takeover::state_in_use(&self.names));
        }
        match (column("sequence"), actual.outbox_columns().find(|(_, column)| column.counts_up)) {
            (Some(sequence), _) if !sequence.counts_up => wrong.push(takeover::sequence_in_use(&self.names)),
            (None, Some((name, _))) => wrong.push(format!(
                "outbox column {name:?} is AUTO_INCREMENT, and a table can have only one such column: set \
                 database.columnMapping.outbox.sequence: {name}. Each route must then have one destination"
            )),
            _ => {}
        }
        let needed = OUTBOX.indexes_at(Dialect::Mysql, CATALOG.base()).into_iter().map(|(index, _)| index.name);
        for index in needed.filter(|index| actual.has_index_named("outbox", index)) {
            let rename = self.names.render(&format!("ALTER TABLE {{outbox}} RENAME INDEX {index} TO {index}_own"), &[]);
            wrong.push(format!("QueueBox needs the name of your index {index}; run: {}", rename.trim()));
        }
        // An index is computed from these, which must not depend on the time zone of a session.
        for name in ["scheduled_at", "created_at"] {
            if let Some(time) = column(name).filter(|time| time.base_type() != "datetime") {
                wrong.push(takeover::unusable(
                    &self.names,
                    "outbox",
                    name,
                    &format!("has type {}", time.type_name),
                    "DATETIME",
                ));
            }
        }
        if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
    }

    /// Returns one template that adds `columns` to the table of an application.
    fn add_columns(&self, actual: &ActualSchema, takeover: &Takeover, columns: &[&Column]) -> String {
        let addition = |column: &&Column| {
            let topic = takeover::topic_definition(takeover, column, "VARCHAR(255) CHARACTER SET utf8mb4");
            let definition = topic.unwrap_or_else(|| self.definition_for_takeover(actual, column));
            format!("ADD COLUMN {} {definition}", OUTBOX.reference(column))
        };
        let additions: Vec<String> = columns.iter().map(addition).collect();
        format!("ALTER TABLE {{outbox}}\n    {}", additions.join(",\n    "))
    }

    /// Returns the definition of a column in a table that has rows, and whose collation may not be binary.
    fn definition_for_takeover(&self, actual: &ActualSchema, column: &Column) -> String {
        let usual = column.addition(Dialect::Mysql);
        let id_collation = actual.column(&self.names, "outbox", "id").and_then(|id| id.collation.as_deref());
        match (column.name, id_collation) {
            // Id and sequence get their values later. With a binary log, the server refuses to add a column with `DEFAULT (UUID())`.
            ("id", _) => ID.to_owned(),
            ("sequence", _) => "BIGINT".to_owned(),
            // The index of this column is searched for ids.
            ("parent_id", Some(collation)) => format!("CHAR(36) COLLATE {collation}"),
            // QueueBox's own table has this collation as its default.
            (name, _) if matches!(name, "key" | "destination" | "last_error") || ATTRIBUTES.contains(&name) => {
                let binary = if self.tables.get().layout.is_mariadb { "utf8mb4_nopad_bin" } else { "utf8mb4_0900_bin" };
                format!("{usual} COLLATE {binary}")
            }
            _ => usual.to_owned(),
        }
    }

    fn defaults(&self, actual: &ActualSchema) -> Vec<String> {
        let mut statements = Vec::new();
        if !actual.has_column(&self.names, "outbox", "id") {
            statements.push("UPDATE {outbox} SET {o.id} = UUID()".to_owned());
            statements.push(format!("ALTER TABLE {{outbox}} MODIFY {{o.id}} {ID} NOT NULL DEFAULT (UUID())"));
        }
        let now = "(UTC_TIMESTAMP(6))";
        for (name, default) in [("attempt", "0"), ("crashes", "0"), ("scheduled_at", now), ("created_at", now)] {
            let Some(column) = actual.column(&self.names, "outbox", name) else { continue };
            if !column.has_default {
                statements.push(format!("ALTER TABLE {{outbox}} ALTER COLUMN {{o.{name}}} SET DEFAULT {default}"));
            }
            if column.is_nullable {
                statements.push(format!("UPDATE {{outbox}} SET {{o.{name}}} = {default} WHERE {{o.{name}}} IS NULL"));
            }
        }
        if actual
            .row_id(&self.names)
            .is_some_and(|id| id.collation.is_some() && id.length >= Some(36) && !id.has_default)
        {
            statements.push("ALTER TABLE {outbox} ALTER COLUMN id SET DEFAULT (UUID())".to_owned());
        }
        statements
    }
}
