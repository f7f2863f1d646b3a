//! The script of `queuebox takeover`.
//!
//! No transaction can hold it. So its first change of the outbox also adds the column [`UNFINISHED`], whose comment lists all
//! new columns, and its last statement drops that column. Workers refuse a table that has it, and the next script begins by
//! dropping what it lists. Some clients go on after an error, so an error makes the session read-only.

use queuebox_core::{Fault, ports::schema::Takeover};
use queuebox_sql::{
    Dialect,
    columns::ATTRIBUTES,
    constraints, optional,
    tables::{Column, OUTBOX, Role, changes::Change, outbox::UNIQUE_ID},
    takeover::{
        self, Filling, LOCK_TIMEOUT_SECONDS, Ordinal, OwnColumns,
        census::{self, Group, Scan},
    },
};

use super::{CATALOG, actual::ActualSchema, missing};
use crate::{MysqlStore, db::Args, row_reader::RowReader};

/// The column that marks an outbox whose script has not ended. It is virtual, so dropping it writes nothing.
pub(super) const UNFINISHED: &str = "queuebox_takeover";

/// Whether one of some rows has an id that QueueBox cannot use.
const OTHER_IDS: &str = "
SELECT 1 FROM (SELECT CONVERT({o.id} USING utf8mb4) AS id FROM {outbox} LIMIT 1000) o
 WHERE o.id NOT REGEXP '^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' LIMIT 1";

const ID: &str = "CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci";

/// A trigger would need the right `SUPER`, and a generated column would refuse the rows that QueueBox inserts.
const KEY_FROM_HEADER: &str = r#"CASE WHEN NOT JSON_VALID({o.headers}) THEN NULL
    WHEN JSON_TYPE(JSON_EXTRACT({o.headers}, '$."{header}"')) <> 'NULL'
    THEN LEFT(JSON_UNQUOTE(JSON_EXTRACT({o.headers}, '$."{header}"')), 255) END"#;

/// Returns the templates that number the waiting rows. The server numbers the others while it copies the table.
fn numbering(order: &[String]) -> Vec<String> {
    let quoted: Vec<String> = order.iter().map(|name| format!("`{name}`")).collect();
    let by = if order.is_empty() { String::new() } else { format!(" ORDER BY {}", quoted.join(", ")) };
    vec![
        "SET @place = 0".to_owned(),
        format!("UPDATE {{outbox}} SET {{o.sequence}} = (@place := @place + 1) WHERE {{o.state}} <> 'sent'{by}"),
        "ALTER TABLE {outbox} MODIFY {o.sequence} BIGINT NOT NULL AUTO_INCREMENT, ADD INDEX ({o.sequence})".to_owned(),
    ]
}

fn refuse(detail: String) -> Fault {
    Fault::misconfigured("takeover", detail)
}

/// A column that counts up must be `sequence`, so none is left to order the rows.
fn own_columns(actual: &ActualSchema) -> OwnColumns<'_> {
    let ordinal = |base_type: &str| match base_type {
        "datetime" | "timestamp" => Ordinal::Time,
        integer if integer.ends_with("int") => Ordinal::Integer,
        _ => Ordinal::Other,
    };
    let columns = actual.outbox_columns().map(|(name, column)| (name, ordinal(column.base_type()))).collect();
    OwnColumns { columns, is_same: str::eq_ignore_ascii_case }
}

impl Scan for MysqlStore {
    async fn scan(&self, sql: String) -> Result<Vec<Group>, Fault> {
        let mut conn = self.db.conn().await?;
        conn.lift_limits().await?;
        conn.batch(&format!(
            "SET SESSION lock_wait_timeout = {LOCK_TIMEOUT_SECONDS} /*!80000 , max_execution_time = 0 */"
        ))
        .await?;
        let rows = conn.rows_once(&sql, Args::new()).await?;
        rows.iter().map(|row| Ok(Group::read(&mut RowReader::of(row))?)).collect()
    }
}

impl MysqlStore {
    pub(super) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Fault> {
        self.prepare().await?;
        let mut actual = self.read_schema().await?;
        let undoing = self.undo_unfinished(&mut actual);
        let has = |column: &str| actual.has_column(&self.names, "outbox", column);
        takeover::demand_message(takeover, &self.names, actual.has("outbox"), has).map_err(refuse)?;
        actual.refuse_foreign_inbox(&self.names)?;
        actual.demand_types(&self.names)?;
        let render = |templates: Vec<String>| self.rendered(&templates);
        let mut changes = self.required_changes(&actual);
        // The index of ids is added together with the other indexes.
        changes.retain(|change| !matches!(change, Change::AddUnique(table, _) if **table == OUTBOX));
        let mut indexes = Vec::from_iter(self.missing_outbox_indexes(&actual));
        indexes.extend(self.later_indexes(&actual, &OUTBOX));
        if takeover::is_in_use(has) {
            let missing = render([self.script(&actual, &changes), indexes].concat());
            let default = |name| Some(format!("'{}'", actual.column(&self.names, "outbox", name)?.default.as_ref()?));
            let filling =
                Filling { topic_default: default("topic"), key_default: default("key"), key_copy: default("key") };
            return census::complete(self, &self.names, takeover, &filling, missing).await;
        }
        self.demand_usable(&actual, takeover).await?;
        let own = own_columns(&actual);
        let order = own.order(&self.names, takeover.order_by.as_deref()).map_err(refuse)?;
        // A new table is created with its optional columns.
        changes.extend(optional::additions(&actual, &self.names).into_iter().filter(|it| actual.has(it.table().key)));
        let mut new_columns = Vec::new();
        let mut helpers = Vec::new();
        let mut other_tables = Vec::new();
        for change in changes {
            match change {
                // Each table takes one statement, so that a script that stops leaves none half made.
                Change::CreateTable(table) => other_tables.push(missing::creation(table, CATALOG.newest())),
                Change::AddColumn(table, column) if *table == OUTBOX => match column.role {
                    Role::Helper { .. } => helpers.extend(self.script(&actual, &[change])),
                    _ => new_columns.push(column),
                },
                _ => other_tables.extend(self.script(&actual, &[change])),
            }
        }

        let created_at = own.creation_time(&self.names);
        queuebox_sql::hazards::refuse_takeover(self.local_times_in(&self.local_columns(&actual)).await?)?;
        let mut script = census::begin(self, &self.names, takeover, has("state"), created_at).await?;
        script.note("the script rewrites the table; inserts wait until it unlocks the table");
        census::explain_order(self, &mut script, &self.names, takeover, &own, &order).await?;
        script.check_order(&self.names, takeover, has);
        script.check_key_header(self, takeover).await;
        script.section(
            "Run this in one session, as a user who may change the table. If it fails, print it again.\n\
             An error makes the session read-only, so that no later step runs.",
            [
                format!("SET SESSION lock_wait_timeout = {LOCK_TIMEOUT_SECONDS}, autocommit = 1"),
                "SET SESSION TRANSACTION READ WRITE".to_owned(),
                "SET @takeover = 1".to_owned(),
            ],
        );
        script.guard = Some(self.read_only_after_error());
        script.section("The other tables of QueueBox.", render(other_tables));
        script.section("", render(vec!["LOCK TABLES {outbox} WRITE".to_owned()]));
        script.section("Drop what an earlier script has added, which did not end.", render(Vec::from_iter(undoing)));
        script.section(
            "The columns that QueueBox needs.",
            render(vec![self.add_columns(&actual, takeover, &new_columns)]),
        );
        if has("state") {
            script.mark_published(&self.names, takeover, |sql| sql);
        } else {
            script.mark_waiting(&self.names, takeover);
        }
        if !has("sequence") {
            script.numbering(&order, render(numbering(&order)));
        }
        script.section("Ids and defaults.", render(self.defaults(&actual)));
        let new_keys = format!("ALTER TABLE {{outbox}} ALTER COLUMN {{o.key}} SET DEFAULT ({KEY_FROM_HEADER})");
        let old_keys = format!("UPDATE {{outbox}} SET {{o.key}} = {KEY_FROM_HEADER} WHERE {{o.state}} <> 'sent'");
        script.keys(takeover, &[&new_keys, &old_keys], |sql| self.names.render(sql, &[]));
        script.section("", ["UNLOCK TABLES".to_owned()]);
        script.section("Indexes.", render([helpers, indexes].concat()));
        if has("updated_at") {
            script.record_time(&self.names, Dialect::Mysql, |sql| sql);
        }
        let finish = format!("ALTER TABLE {{outbox}} DROP COLUMN {UNFINISHED}");
        script.guard = None;
        script.section("Workers accept the table from here on.", render(vec![finish]));
        script.unsent_columns(&self.names, &self.find_optional(&actual).unwrap_or_default(), &own);
        Ok(self.with_times_kept(&actual, &script.text()))
    }

    /// Makes each update in `script` keep the columns with `ON UPDATE CURRENT_TIMESTAMP`, on which `--sent` may depend.
    fn with_times_kept(&self, actual: &ActualSchema, script: &str) -> String {
        let times = actual.outbox_columns().filter(|(_, column)| column.follows_updates);
        let kept: String = times.map(|(name, _)| format!(" {0} = {0},", self.names.quoted(name))).collect();
        let update = format!("\n{}", self.names.render("UPDATE {outbox} SET", &[]).trim());
        script.replace(&update, &format!("{update}{kept}"))
    }

    /// Returns the statement that makes the session read-only if the one before it has failed. A client that has connected
    /// again has lost `@takeover`, and the error too.
    fn read_only_after_error(&self) -> String {
        let setting = if self.tables.get().layout.is_mariadb { "tx_read_only" } else { "transaction_read_only" };
        format!("SET SESSION {setting} = @@{setting} OR @@error_count > 0 OR @takeover IS NULL")
    }

    /// Takes what an unfinished script has added out of `actual`, and returns the template that drops it from the table.
    fn undo_unfinished(&self, actual: &mut ActualSchema) -> Option<String> {
        let added = actual.unfinished_takeover.take()?;
        let mut drops = Vec::new();
        actual.has_key_ranges = false;
        for index in OUTBOX.indexes.iter().map(|index| index.name).chain([UNIQUE_ID.name]) {
            if actual.tables.remove_index("outbox", index) {
                drops.push(format!("DROP INDEX {index}"));
            }
        }
        for column in added.split(' ').chain([UNFINISHED]) {
            if actual.tables.remove_column("outbox", column) {
                drops.push(format!("DROP COLUMN {}", self.names.quoted(column)));
            }
        }
        Some(format!("ALTER TABLE {{outbox}}\n    {}", drops.join(",\n    ")))
    }

    /// Refuses a table in which workers could not keep their records.
    async fn demand_usable(&self, actual: &ActualSchema, takeover: &Takeover) -> Result<(), Fault> {
        let other_ids = self.names.render(OTHER_IDS, &[]);
        let has_other_ids = actual.has_column(&self.names, "outbox", "id")
            && !self.db.rows_once(&other_ids, Args::new()).await?.is_empty();
        self.demand_own_bookkeeping(actual, has_other_ids).map_err(refuse)?;
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| actual.has_column(&self.names, "inbox", column)) {
            let show = self.names.render(&format!("SHOW CREATE TABLE {{{table}}}"), &[]);
            definitions.push((*table, self.shown(&show, 1).await.unwrap_or_default()));
        }
        actual.adaptations(&self.names).demand_room(takeover, &self.names, &definitions).map_err(refuse)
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

    /// Returns one template that adds `columns` and [`UNFINISHED`] to the table of an application.
    fn add_columns(&self, actual: &ActualSchema, takeover: &Takeover, columns: &[&'static Column]) -> String {
        let addition = |column: &&Column| {
            format!(
                "ADD COLUMN {} {}",
                OUTBOX.reference(column),
                self.definition_for_takeover(actual, takeover, column)
            )
        };
        let mut additions: Vec<String> = columns.iter().map(addition).collect();
        let is_new_helper = |column: &&Column| {
            matches!(column.role, Role::Helper { .. }) && !actual.has_column(&self.names, "outbox", column.name)
        };
        let helpers = OUTBOX.columns_at(Dialect::Mysql, CATALOG.newest()).filter(is_new_helper);
        let added: Vec<&str> =
            columns.iter().copied().chain(helpers).map(|it| self.names.column("outbox", it.name)).collect();
        additions.push(format!("ADD COLUMN {UNFINISHED} INT AS (NULL) VIRTUAL COMMENT '{}'", added.join(" ")));
        format!("ALTER TABLE {{outbox}}\n    {}", additions.join(",\n    "))
    }

    /// Returns the definition of a column in a table that has rows, and whose collation may not be binary.
    fn definition_for_takeover(&self, actual: &ActualSchema, takeover: &Takeover, column: &Column) -> String {
        let usual = takeover::constant_definition(takeover, column, Dialect::Mysql)
            .unwrap_or_else(|| column.addition(Dialect::Mysql).to_owned());
        let id_collation = actual.column(&self.names, "outbox", "id").and_then(|id| id.collation.as_deref());
        match (column.name, id_collation) {
            // Id and sequence get their values later. With a binary log, the server refuses to add a column with `DEFAULT (UUID())`.
            ("id", _) => ID.to_owned(),
            ("sequence", _) => "BIGINT".to_owned(),
            // Old rows begin as sent, so that only the waiting ones are updated.
            ("state", _) => usual.replace("'pending'", "'sent'"),
            // The index of this column is searched for ids.
            ("parent_id", Some(collation)) => format!("CHAR(36) COLLATE {collation}"),
            // QueueBox's own table has this collation as its default.
            (name, _) if matches!(name, "key" | "destination" | "last_error") || ATTRIBUTES.contains(&name) => {
                let binary = if self.tables.get().layout.is_mariadb { "utf8mb4_nopad_bin" } else { "utf8mb4_0900_bin" };
                format!("{usual} COLLATE {binary}")
            }
            _ => usual,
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
                statements.push(takeover::fill_nulls(name, default));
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
