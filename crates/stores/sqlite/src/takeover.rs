//! Outbox tables of applications: their types, their indexes, and the script of `queuebox takeover`.
//!
//! SQLite adds only columns with a constant default, so a trigger gives each new row its id, number and times.
//!
//! A failed statement leaves the transaction open, and `sqlite3` goes on to the commit. So the script [checks](Checks) its steps.

use queuebox_core::{
    Fault,
    ports::schema::{Finding, Takeover},
};
use queuebox_sql::{
    Dialect, Quote,
    adaptations::{Adaptations, Capacity},
    constraints, findings,
    optional::{self, Kind, OptionalColumns},
    required_columns::RequiredColumns,
    tables::{
        self, Index, OUTBOX, Role,
        changes::{Change, compare},
        outbox::{KEY, LATER, PARENT_SEQUENCE, PENDING},
    },
    takeover::{
        self, Filling, LOCK_TIMEOUT_SECONDS, Ordinal, OwnColumns, Script,
        census::{self, Group, Scan},
    },
};
use sqlx::{Row as _, SqliteConnection};

use crate::{SqliteStore, actual::ActualSchema, classify, read, row_reader::RowReader};

const COLUMNS: &str = "
SELECT lower(name), upper(type), \"notnull\" AND dflt_value IS NULL AND NOT (pk = 1 AND upper(type) = 'INTEGER'), dflt_value,
       NOT \"notnull\", upper(type) = 'INTEGER' AND pk = 1 AND sum(pk) OVER () = 1
  FROM pragma_table_xinfo(?1)";

const NOW: &str = "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')";

const NEW_ID: &str = "lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-' || \
                      substr('89ab', 1 + (random() & 3), 1) || substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6)))";

/// The rowid alone would do, but it may start again after a delete or a VACUUM.
const NEXT_NUMBER: &str = "coalesce(NEW.parent_sequence, max(NEW.rowid, \
    (SELECT coalesce(max({o.sequence}), 0) + 1 FROM {outbox} WHERE {o.state} = 'pending'), \
    (SELECT coalesce(max({o.sequence}), 0) + 1 FROM {outbox} WHERE {o.state} = 'processing')))";

const KEY_FROM_HEADER: &str = r#"substr(json_extract({o.headers}, '$."{header}"'), 1, 255)"#;

const LACKS_KEY: &str = "{o.key} IS NULL AND {o.parent_id} IS NULL AND json_valid({o.headers})";

const PASSED_CHECKS: &str = "CREATE TEMP TABLE IF NOT EXISTS queuebox_takeover \
    (is_done CONSTRAINT \"a step has failed, so the script changes nothing\" CHECK (is_done))";

const TIMES: [&str; 3] = ["scheduled_at", "created_at", "updated_at"];

/// What a statement is for, its index, the first column of that index, and the statement.
const SEARCHES: [(&str, &Index, &str, &str); 3] = [
    ("new messages", &PENDING, "sequence", read::SCAN),
    ("the messages of a key", &KEY, "key", read::LOADED),
    ("retries", &LATER, "scheduled_at", read::DUE),
];

/// A column of the outbox.
pub(crate) struct Column {
    /// In lower case.
    pub name: String,
    /// As declared, in upper case.
    type_name: String,
    /// An insert must name it.
    is_required: bool,
    default: Option<String>,
    is_nullable: bool,
    /// It is the `INTEGER PRIMARY KEY`, which SQLite counts up.
    is_rowid: bool,
}

/// The type of a column, by its name in the file.
pub(crate) fn type_of<'c>(columns: &'c [Column], name: &str) -> Option<&'c str> {
    columns.iter().find(|column| column.name.eq_ignore_ascii_case(name)).map(|column| column.type_name.as_str())
}

/// Returns the template that adds a column to the table of an application. The trigger gives numbers and times their values.
fn addition(takeover: &Takeover, column: &tables::Column) -> String {
    let constant = takeover::constant_definition(takeover, column, Dialect::Sqlite);
    let definition = match column.name {
        "sequence" => "INTEGER",
        time if TIMES.contains(&time) => "TEXT",
        _ => constant.as_deref().unwrap_or(column.addition(Dialect::Sqlite)),
    };
    OUTBOX.addition_as(Dialect::Sqlite, column, definition)
}

/// Any other column may hold times, whatever its type.
fn own_columns(outbox: &[Column]) -> OwnColumns<'_> {
    let ordinal = |column: &Column| {
        if column.is_rowid {
            Ordinal::Counter
        } else if column.type_name.contains("INT") {
            Ordinal::Integer
        } else {
            Ordinal::Time
        }
    };
    let columns = outbox.iter().map(|column| (column.name.as_str(), ordinal(column))).collect();
    OwnColumns { columns, is_same: str::eq_ignore_ascii_case }
}

/// Counts the checks of a script. Each one that passes leaves a row in a temporary table.
#[derive(Default)]
struct Checks(usize);

impl Checks {
    /// Adds a check that `condition` holds. The savepoint begins a transaction if an error has ended the first one.
    fn add(&mut self, script: &mut Script, condition: &str) {
        self.0 += 1;
        let record = format!("INSERT INTO temp.queuebox_takeover SELECT {}", condition.trim());
        script.section("", ["SAVEPOINT step".to_owned(), PASSED_CHECKS.to_owned(), record]);
    }

    /// Ends the script. Its last check names no column of the outbox, because a statement that is invalid rolls nothing back.
    fn commit(self, script: &mut Script) {
        let verdict = format!(
            "INSERT OR ROLLBACK INTO temp.queuebox_takeover SELECT count(*) = {} FROM temp.queuebox_takeover",
            self.0
        );
        let statements = [PASSED_CHECKS, &verdict, "DROP TABLE temp.queuebox_takeover", "COMMIT"];
        script.section("Commit only if all checks have passed.", statements.map(str::to_owned));
    }
}

/// Returns the condition that the file has all tables, indexes and triggers that `statements` create.
fn are_created(statements: &[String]) -> String {
    let is_name = |word: &&str| !["UNIQUE", "INDEX", "TABLE", "TRIGGER", "IF", "NOT", "EXISTS"].contains(word);
    let names = statements.iter().filter_map(|sql| sql.split_once("CREATE ")?.1.split_whitespace().find(is_name));
    let names: Vec<String> = names.map(|name| format!("('{}')", name.trim_matches('"'))).collect();
    format!("min(column1 COLLATE NOCASE IN (SELECT name FROM sqlite_schema)) FROM (VALUES {})", names.join(", "))
}

impl Scan for SqliteStore {
    async fn scan(&self, sql: String) -> Result<Vec<Group>, Fault> {
        let mut session = self.read(None).await?;
        let rows = sqlx::query(queuebox_sql::statement(sql)).fetch_all(session.connection()).await;
        session.commit().await?;
        rows.map_err(|error| classify(&error))?.iter().map(|row| Group::read(&mut RowReader::at(row, 0))).collect()
    }
}

impl SqliteStore {
    pub(crate) async fn outbox_columns(&self, connection: &mut SqliteConnection) -> Result<Vec<Column>, sqlx::Error> {
        self.columns(connection, self.names().outbox()).await
    }

    pub(crate) async fn columns(
        &self,
        connection: &mut SqliteConnection,
        table: &str,
    ) -> Result<Vec<Column>, sqlx::Error> {
        let rows: Vec<(String, String, bool, Option<String>, bool, bool)> =
            sqlx::query_as(COLUMNS).bind(table).fetch_all(connection).await?;
        Ok(rows
            .into_iter()
            .map(|(name, type_name, is_required, default, is_nullable, is_rowid)| Column {
                name,
                type_name,
                is_required,
                default,
                is_nullable,
                is_rowid,
            })
            .collect())
    }

    /// Which of the columns that workers can run without are there.
    pub(crate) fn find_optional(&self, outbox: &[Column], inbox: &[Column]) -> Result<OptionalColumns, Fault> {
        let kind_of = |table: &str, column: &str| {
            let columns = if table == "outbox" { outbox } else { inbox };
            let name = self.names().column(table, column);
            let declared = &columns.iter().find(|own| own.name.eq_ignore_ascii_case(name))?.type_name;
            let is = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
            // SQLite stores times as text.
            let is_time = tables::find(table)?.column(column)?.role == Role::Optional(Kind::Time);
            let kind = if is_time { Kind::Time } else { Kind::LongText };
            let text = is(&["TEXT", "CHAR", "CLOB"]).then_some(kind);
            Some(is(&["BLOB", "BINARY"]).then_some(Kind::Binary).or(text).unwrap_or(Kind::Other))
        };
        Ok(self.names().find_optional(Dialect::Sqlite, kind_of)?)
    }

    /// SQLite enforces no length and no range.
    pub(crate) fn adaptations(&self, outbox: &[Column]) -> Adaptations {
        let required = outbox.iter().filter(|column| column.is_required).map(|column| column.name.as_str());
        Adaptations::of(self.names(), RequiredColumns::of(self.names(), required), |table, column| {
            let column = self.column(outbox, column).filter(|_| table == "outbox")?;
            Some(Capacity { is_nullable: column.is_nullable, ..Capacity::default() })
        })
    }

    fn column<'a>(&self, outbox: &'a [Column], column: &str) -> Option<&'a Column> {
        outbox.iter().find(|own| own.name.eq_ignore_ascii_case(self.names().outbox_column(column)))
    }

    /// Any column takes any value, but one that is declared as an integer hardly has UUIDs.
    pub(crate) fn demand_types(&self, outbox: &[Column]) -> Result<(), Fault> {
        queuebox_sql::header_columns::demand(self.names(), |name| {
            outbox.is_empty() || type_of(outbox, name).is_some()
        })?;
        let Some(id) = self.column(outbox, "id").filter(|id| id.type_name.contains("INT")) else { return Ok(()) };
        let is = format!("has type {}", id.type_name);
        Err(Fault::misconfigured("column_type", takeover::unusable(self.names(), "outbox", "id", &is, "UUIDs as text")))
    }

    /// The statements of a start cannot complete the table of an application.
    pub(crate) fn with_hint(&self, outbox: &[Column], mut fault: Fault) -> Fault {
        if !outbox.is_empty() && !outbox.iter().any(|column| column.name == "row_no") && !self.is_in_use(outbox) {
            fault.detail = format!(
                "table {:?} lacks columns that QueueBox needs; \"queuebox takeover\" prints the statements that add them",
                self.names().outbox()
            );
        }
        fault
    }

    fn is_in_use(&self, outbox: &[Column]) -> bool {
        takeover::is_in_use(|column| self.column(outbox, column).is_some())
    }

    /// The finding `plans`: SQLite explains the statements that workers run.
    pub(crate) async fn examine_plans(&self, connection: &mut SqliteConnection) -> Result<Finding, sqlx::Error> {
        let mut slow = Vec::new();
        let mut statements = Vec::new();
        for (purpose, index, column, template) in SEARCHES {
            let sql = self.render(&format!("EXPLAIN QUERY PLAN {template}"), &[]);
            let plan = sqlx::query(queuebox_sql::statement(sql)).fetch_all(&mut *connection).await?;
            let name = self.names().outbox_column(column);
            let searches = ["=?", ">?"].map(|operator| format!("{name}{operator}").to_ascii_lowercase());
            let is_served =
                |step: &str| !step.contains("automatic") && searches.iter().any(|search| step.contains(search));
            if !plan
                .iter()
                .filter_map(|step| step.try_get::<&str, _>(3).ok())
                .any(|step| is_served(&step.to_ascii_lowercase()))
            {
                slow.push(format!("{purpose} (no index on outbox.{name})"));
                statements.extend(self.statements(Change::AddIndex(&OUTBOX, index)));
            }
        }
        if slow.is_empty() {
            return Ok(findings::ok("plans", "all polls use an index"));
        }
        let detail = format!("these searches get slower as the table grows: {}", slow.join(", "));
        Ok(findings::warning("plans", &detail, &format!("create the indexes:\n{};", statements.join(";\n"))))
    }

    pub(crate) async fn takeover_script(&self, takeover: &Takeover) -> Result<String, Fault> {
        let mut session = self.read(None).await?;
        let failed = |error: sqlx::Error| classify(&error);
        let refuse = |detail: String| Fault::misconfigured("takeover", detail);
        let outbox = self.outbox_columns(session.connection()).await.map_err(failed)?;
        let has = |column: &str| self.column(&outbox, column).is_some();
        takeover::demand_message(takeover, self.names(), !outbox.is_empty(), has).map_err(refuse)?;
        let actual = self.read_schema(session.connection()).await.map_err(failed)?;
        actual.refuse_foreign_inbox(self.names())?;
        self.demand_types(&outbox)?;
        if self.is_in_use(&outbox) {
            let filling = self.filling(session.connection(), &outbox).await.map_err(failed)?;
            session.commit().await?;
            let missing = self.required_changes(&actual).into_iter().flat_map(|change| self.statements(change));
            let missing = missing.chain(self.index_statements(compare(&actual, self.names()))).collect();
            return census::complete(self, self.names(), takeover, &filling, missing).await;
        }
        let wrong = self.unusable_columns(session.connection(), &outbox, takeover).await.map_err(failed)?;
        session.commit().await?;
        if !wrong.is_empty() {
            return Err(refuse(wrong.join("\n")));
        }
        let own = own_columns(&outbox);
        let order = own.order(self.names(), takeover.order_by.as_deref()).map_err(refuse)?;
        let mut script =
            census::begin(self, self.names(), takeover, has("state"), own.creation_time(self.names())).await?;
        script.note(
            "the script rewrites each row, because SQLite cannot change a default; inserts wait until it has ended",
        );
        census::explain_order(self, &mut script, self.names(), takeover, &own, &order).await?;
        script.check_order(self.names(), takeover, has);
        script.check_key_header(self, takeover).await;
        self.add_steps(&mut script, takeover, &outbox, &actual, &order);
        script.unsent_columns(self.names(), &self.find_optional(&outbox, &[]).unwrap_or_default(), &own);
        Ok(script.text())
    }

    async fn filling(&self, connection: &mut SqliteConnection, outbox: &[Column]) -> Result<Filling, sqlx::Error> {
        let trigger = sqlx::query_scalar("SELECT sql FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE");
        let trigger =
            trigger.bind(format!("queuebox_key_{}", self.names().outbox())).fetch_optional(connection).await?;
        let default = |name| self.column(outbox, name)?.default.clone();
        let key_copy = self.column(outbox, "key").and(trigger);
        Ok(Filling { topic_default: default("topic"), key_default: default("key"), key_copy })
    }

    /// Adds the statements of a first takeover to `script`.
    fn add_steps(
        &self,
        script: &mut Script,
        takeover: &Takeover,
        outbox: &[Column],
        actual: &ActualSchema,
        order: &[String],
    ) {
        let names = self.names();
        let table = names.outbox();
        let render = |template: &str| names.render(template, &[]);
        let has_columns = |count: usize| format!("count(*) = {count} FROM pragma_table_xinfo('{table}')");
        let no_row = |condition: &str| render(&format!("count(*) = 0 FROM {{outbox}} WHERE {condition}"));
        let mut checks = Checks::default();
        script.section(
            "Run this in one session. If it fails, it has changed nothing.",
            [format!("PRAGMA busy_timeout = {}", LOCK_TIMEOUT_SECONDS * 1_000), "BEGIN IMMEDIATE".to_owned()],
        );
        checks.add(script, &has_columns(outbox.len()));

        let is_lacking = |it: &&tables::Column| it.role == Role::Required && self.column(outbox, it.name).is_none();
        let lacking = OUTBOX.columns.iter().filter(is_lacking).chain([&PARENT_SEQUENCE]);
        let columns: Vec<String> = lacking.map(|column| render(&addition(takeover, column))).collect();
        script.section("The columns that QueueBox needs.", columns.clone());
        script.mark_published(names, takeover, |sql| sql);
        let unmarked = no_row("{o.state} IS NOT 'sent' AND");
        checks.add(script, &format!("{} {} = 1", unmarked.trim(), census::is_published(takeover)));

        let by: String = order.iter().map(|name| format!("{}, ", Quote::Double.apply(name))).collect();
        let numbering = format!(
            "UPDATE {{outbox}} AS o SET {{o.sequence}} = n.place \
             FROM (SELECT rowid AS stored, row_number() OVER (ORDER BY {by}rowid) AS place FROM {{outbox}}) AS n WHERE o.rowid = n.stored"
        );
        script.numbering(order, [render(&numbering)]);
        checks.add(script, &no_row("{o.sequence} IS NULL"));

        let values =
            [("id", NEW_ID), ("attempt", "0"), ("crashes", "0")].into_iter().chain(TIMES.map(|time| (time, NOW)));
        let (values, nulls): (Vec<String>, Vec<String>) = values
            .map(|(it, value)| (format!("{{o.{it}}} = coalesce({{o.{it}}}, {value})"), format!("{{o.{it}}} IS NULL")))
            .unzip();
        let fill = format!("UPDATE {{outbox}} SET\n    {}", values.join(",\n    "));
        let mut creations = vec![render(&format!(
            "CREATE TRIGGER queuebox_{table} AFTER INSERT ON {{outbox}} BEGIN {fill},\n    {{o.sequence}} = {NEXT_NUMBER}\n WHERE rowid = NEW.rowid; END"
        ))];
        script.section("Ids and times, for new rows and for old ones.", [creations[0].clone(), render(&fill)]);
        checks.add(script, &no_row(&nulls.join(" OR ")));

        if let Some(header) = &takeover.key_header {
            let old_keys = format!("UPDATE {{outbox}} SET {{o.key}} = {KEY_FROM_HEADER}\n WHERE {LACKS_KEY}");
            let new_keys = format!(
                "CREATE TRIGGER queuebox_key_{table} AFTER INSERT ON {{outbox}} BEGIN {old_keys} AND rowid = NEW.rowid; END"
            );
            script.keys(takeover, &[&new_keys, &old_keys], render);
            let key = KEY_FROM_HEADER.replace("{header}", header);
            checks.add(script, &no_row(&format!("CASE WHEN {LACKS_KEY} THEN {key} END IS NOT NULL")));
            creations.push(new_keys);
        }

        let statements = |change: &Change| self.statements(*change);
        let is_outbox_column = |change: &&Change| matches!(change, Change::AddColumn(table, _) if **table == OUTBOX);
        let indexes = self.index_statements(OUTBOX.indexes.iter().map(|index| Change::AddIndex(&OUTBOX, index)));
        let changes = self.required_changes(actual);
        let others: Vec<String> = changes.iter().filter(|it| !is_outbox_column(it)).flat_map(statements).collect();
        let additions = optional::additions(actual, names);
        script.section("Indexes.", indexes.clone());
        script.section("The other tables of QueueBox.", others.clone());
        script.section("The columns that some features need.", additions.iter().flat_map(statements));
        let added = columns.len() + additions.iter().filter(is_outbox_column).count();
        checks.add(script, &has_columns(outbox.len() + added));
        checks.add(script, &are_created(&[creations, indexes, others].concat()));
        if self.column(outbox, "updated_at").is_some() {
            script.record_time(names, Dialect::Sqlite, |sql| sql);
            let scope = takeover::record_scope(names);
            checks.add(script, &render(&format!("count(*) = 1 FROM {{lane}} WHERE scope = '{scope}'")));
        }
        checks.commit(script);
    }

    /// Columns of the application with values that QueueBox cannot use. Types say little here, so rows are looked at.
    async fn unusable_columns(
        &self,
        connection: &mut SqliteConnection,
        outbox: &[Column],
        takeover: &Takeover,
    ) -> Result<Vec<String>, sqlx::Error> {
        let names = self.names();
        let mut wrong = Vec::new();
        let uuid = "[0-9a-f]".repeat(8) + "-????-????-????-????????????";
        let time = ("????-??-??T??:??:??.??????Z", "times of the form 2026-01-31T08:00:00.000000Z");
        let forms = [
            ("id", (uuid.as_str(), "UUIDs in lower case with hyphens")),
            ("scheduled_at", time),
            ("created_at", time),
            ("updated_at", time),
        ];
        for (column, (pattern, needed)) in forms.into_iter().filter(|(column, _)| self.column(outbox, column).is_some())
        {
            // Without rows, a time is taken to have SQLite's usual form.
            let sql = format!(
                "SELECT coalesce(min(v GLOB ?1 AND (v = lower(v) OR NOT ?2)), ?2) \
                   FROM (SELECT {{o.{column}}} AS v FROM {{outbox}} WHERE {{o.{column}}} IS NOT NULL LIMIT 1000)"
            );
            let query = sqlx::query_scalar(queuebox_sql::statement(names.render(&sql, &[])));
            let fits: bool = query.bind(pattern.to_owned()).bind(column == "id").fetch_one(&mut *connection).await?;
            if !fits {
                wrong.push(takeover::unusable(names, "outbox", column, "has values of your application", needed));
            }
        }
        if self.column(outbox, "state").is_some_and(|state| state.default.as_deref() != Some("'pending'")) {
            wrong.push(takeover::state_in_use(names));
        }
        if self.column(outbox, "sequence").is_some() {
            wrong.push(takeover::sequence_in_use(names));
        }
        // A number in such a column never equals its text.
        if self.column(outbox, "key").is_some_and(|key| matches!(key.type_name.as_str(), "" | "BLOB" | "ANY")) {
            wrong.push(takeover::unusable(names, "outbox", "key", "has no type, or BLOB", "TEXT or INTEGER"));
        }
        let inbox = self.columns(connection, names.inbox()).await?;
        let mut definitions = Vec::new();
        for table in constraints::adopted(|column| type_of(&inbox, names.inbox_column(column)).is_some()) {
            let name = if *table == "outbox" { names.outbox() } else { names.inbox() };
            let definition =
                sqlx::query_scalar("SELECT sql FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE").bind(name);
            definitions.push((*table, definition.fetch_one(&mut *connection).await?));
        }
        wrong.extend(self.adaptations(outbox).demand_room(takeover, names, &definitions).err());
        let without_rowid =
            sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM pragma_table_list(?1) WHERE wr OR type = 'view')");
        if without_rowid.bind(names.outbox()).fetch_one(connection).await? {
            wrong.push(format!(
                "{:?} is a view or a table WITHOUT ROWID: copy its rows to an ordinary table",
                names.outbox()
            ));
        }
        Ok(wrong)
    }
}
