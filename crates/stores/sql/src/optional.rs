//! The columns that workers run without, because not every table is migrated. [`crate::tables`] lists them.
//!
//! The check of the tables [finds](Names::find_optional) them. Until then, and where one is missing or has another type, a
//! statement reads NULL and writes nothing. In a template:
//! - `--if o.failed_attempts` and its like keep a line only if that column is there.
//! - `{optional o.failed_attempts | THEN | ELSE}` is one of two texts. `ELSE` may be left out, and is NULL then.
//! - `--if binary_payload` keeps a line only if the column `payload` of the outbox holds bytes.
//! - `{payload_format T}`, `{payload_bytes T}` and `{payload_text T}` read a payload for [`crate::payload`]. `T` is `o` or `i`,
//!   or `o | ALIAS` if the table has another alias.

pub use queuebox_core::tables::Kind;
use queuebox_core::{
    FaultCode,
    message::{Format, NewInboxRow},
};

use crate::{
    Condition, Dialect, Names,
    columns::{INBOX_COLUMNS, OUTBOX_COLUMNS, placeholder},
    errors::Misconfigured,
    names::camel_case,
    payload::UNTYPED,
    schema::Tables,
    tables::{Column, OF_MESSAGES, Role, Table, changes::Change},
};

pub(crate) const OUTBOX_BYTES: Condition = Condition::Column { table: "outbox", name: "payload_bytes" };
pub(crate) const OUTBOX_CONTENT_TYPE: Condition = Condition::Column { table: "outbox", name: "content_type" };

/// The inbox can store a binary payload.
pub const INBOX_BYTES: Condition = Condition::Column { table: "inbox", name: "payload_bytes" };
const INBOX_CONTENT_TYPE: Condition = Condition::Column { table: "inbox", name: "content_type" };

/// The columns of the inbox for a binary payload.
const RECEIVED_BYTES: [Condition; 2] = [INBOX_BYTES, INBOX_CONTENT_TYPE];

/// A received payload is of no use unless it can be forwarded, so the inbox takes bytes only with all of these columns.
const FOR_RECEIVED_BYTES: [Condition; 4] = [OUTBOX_BYTES, OUTBOX_CONTENT_TYPE, INBOX_BYTES, INBOX_CONTENT_TYPE];

/// Lists the optional columns of the outbox and the inbox, each with its table and what it must hold.
fn all() -> impl Iterator<Item = (&'static Table, &'static Column, Kind)> {
    OF_MESSAGES.into_iter().flat_map(|table| {
        table.columns.iter().filter_map(move |column| match column.role {
            Role::Optional(kind) => Some((table, column, kind)),
            _ => None,
        })
    })
}

/// Lists the names of the optional columns of `outbox` or `inbox`.
pub fn columns_of(table: &str) -> impl Iterator<Item = &'static str> {
    all().filter(move |(of, ..)| of.key == table).map(|(_, column, _)| column.name)
}

/// Lists the optional columns that `queuebox takeover` adds, also those of a table that does not exist yet.
pub fn additions<C>(tables: &Tables<C>, names: &Names) -> Vec<Change> {
    let is_added = |table: &Table, column: &Column| {
        let has = |name: &str| tables.has_column(names, table.key, name);
        let is_mapped = names.column(table.key, column.name) != column.name;
        // Next to `payload_bytes`, workers would write to a content type that is the application's own.
        let takes_content_type = column.name == "payload_bytes" && !is_mapped && has("content_type");
        !has(column.name) && !names.is_taken(table.key, column.name) && !takes_content_type
    };
    let added = all().filter(|(table, column, _)| is_added(table, column));
    added.map(|(table, column, _)| Change::AddColumn(table, column)).collect()
}

fn condition_of(table: &Table, column: &Column) -> Condition {
    Condition::Column { table: table.key, name: column.name }
}

/// Which of them the check found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OptionalColumns {
    conditions: Vec<Condition>,
    /// For the word of each column that cannot be used: what to do about it.
    advice: Vec<(Condition, String)>,
    /// No migration reaches these tables.
    is_renamed: bool,
}

impl Names {
    /// Finds the optional columns that the tables have.
    ///
    /// `kind_of` looks for a column of `outbox` or `inbox` by QueueBox's name for it.
    ///
    /// # Errors
    /// `columnMapping` names a column that cannot be used.
    pub fn find_optional(
        &self,
        dialect: Dialect,
        kind_of: impl Fn(&str, &str) -> Option<Kind>,
    ) -> Result<OptionalColumns, Misconfigured> {
        let mut found = OptionalColumns { is_renamed: !self.renamed().is_empty(), ..OptionalColumns::default() };
        for (listed_table, listed_column, wanted) in all() {
            let condition = condition_of(listed_table, listed_column);
            let table = listed_table.key;
            let column = listed_column.name;
            let name = self.column(table, column);
            let type_name = listed_column.addition(dialect);
            let field = format!("database.columnMapping.{table}.{}", camel_case(column));
            let advice = match kind_of(table, column) {
                None => {
                    let add = format!("ALTER TABLE {{{table}}} ADD {} {type_name}", placeholder(table, column));
                    let mut advice = format!("the {table} has no column {name:?}; ");
                    if column == "payload_bytes" && kind_of(table, "content_type").is_some() {
                        advice += &format!(
                            "with it, QueueBox also writes and erases {:?}, unless \
                             database.columnMapping.{table}.contentType names a new column; ",
                            self.column(table, "content_type")
                        );
                    }
                    format!("{advice}add it with: {}", self.render(&add, &[]).trim())
                }
                _ if self.is_taken(table, column) => format!("{table} column {name:?} has another use; set {field}"),
                Some(kind) if kind == wanted || (kind, wanted) == (Kind::LongText, Kind::Text) => {
                    found.conditions.push(condition);
                    continue;
                }
                Some(_) => format!("{table} column {name:?} must have type {type_name}; change it, or set {field}"),
            };
            if name != column {
                let code =
                    if kind_of(table, column).is_none() { FaultCode::IncompleteSchema } else { FaultCode::Schema };
                return Err(Misconfigured { code, detail: format!("{field}: {advice}") });
            }
            found.advice.push((condition, advice));
        }
        if kind_of("outbox", "payload") == Some(Kind::Binary) {
            found.conditions.push(Condition::BinaryPayload);
        } else {
            if self.has_typed_payload && found.has(OUTBOX_CONTENT_TYPE) {
                found.conditions.push(Condition::TypedText);
            }
            if !found.has(OUTBOX_BYTES) {
                // Then it is the application's own column, which may not allow NULL.
                found.conditions.retain(|condition| *condition != OUTBOX_CONTENT_TYPE);
            }
        }
        if !FOR_RECEIVED_BYTES.iter().all(|condition| found.conditions.contains(condition)) {
            found.conditions.retain(|condition| !RECEIVED_BYTES.contains(condition));
        }
        Ok(found)
    }

    /// Whether `columnMapping` gives the name of an optional column to another one.
    fn is_taken(&self, table: &str, column: &str) -> bool {
        let required: &[&str] = if table == "outbox" { &OUTBOX_COLUMNS } else { &INBOX_COLUMNS };
        let mut others = required.iter().copied().chain(columns_of(table).filter(|other| *other != column));
        self.column(table, column) == column
            && others.any(|other| self.column(table, other).eq_ignore_ascii_case(column))
    }
}

impl OptionalColumns {
    /// The words of the conditional lines that stay.
    pub(crate) fn conditions(&self) -> &[Condition] {
        &self.conditions
    }

    /// Whether statements use all of them that hold content.
    pub(crate) fn is_complete(&self) -> bool {
        all().all(|(table, column, _)| {
            !(column.is_erased || column.is_attribute) || self.has(condition_of(table, column))
        })
    }

    /// Whether statements use an optional column, or read the payload in one of its other forms.
    pub fn has(&self, condition: Condition) -> bool {
        self.conditions.contains(&condition)
    }

    /// Why an optional column cannot be used, and what adds it.
    pub fn lack(&self, table: &str, column: &str) -> Option<String> {
        let (table, column, _) = all().find(|(of, own, _)| of.key == table && own.name == column)?;
        let condition = condition_of(table, column);
        if self.has(condition) {
            return None;
        }
        let is_needed = |other: &Condition| {
            *other == condition || (RECEIVED_BYTES.contains(&condition) && FOR_RECEIVED_BYTES.contains(other))
        };
        let advice = self.advice.iter().filter(|(other, _)| is_needed(other));
        let advice: Vec<&str> = advice.map(|(_, text)| text.as_str()).collect();
        let migrate = if self.is_renamed { "" } else { "run \"queuebox migrate\", or change the tables yourself: " };
        Some(format!("{migrate}{}", advice.join("; ")))
    }

    /// Refuses received bytes if the tables have no place for them.
    pub fn demand_place(&self, batch: &[NewInboxRow]) -> Result<(), Misconfigured> {
        let has_bytes = batch.iter().any(|row| row.format != Format::Json);
        let Some(lack) = has_bytes.then(|| self.lack("inbox", "payload_bytes")).flatten() else { return Ok(()) };
        Err(Misconfigured { code: FaultCode::Schema, detail: format!("cannot store a binary payload; {lack}") })
    }
}

/// The text of one of this module's placeholders.
pub(crate) fn fragment(conditions: &[Condition], name: &str, arguments: &str) -> Option<String> {
    let mut arguments = arguments.split(" | ");
    let (first, second) = (arguments.next()?, arguments.next());
    if name == "optional" {
        // With an unknown word, the placeholder stays in the statement, and the database refuses it.
        let condition = first.parse().ok()?;
        return Some(
            if conditions.contains(&condition) { second? } else { arguments.next().unwrap_or("NULL") }.to_owned(),
        );
    }
    let part = name.strip_prefix("payload_")?;
    let column = |name: &str| format!("{}.{{{first}.{name}}}", second.unwrap_or(first));
    let table = if first == "o" { "outbox" } else { "inbox" };
    let optional = |name| conditions.contains(&Condition::Column { table, name }).then(|| column(name));
    let is_binary = first == "o" && conditions.contains(&Condition::BinaryPayload);
    let or = |otherwise: String| match optional("content_type") {
        Some(content_type) => format!("COALESCE({{cut {content_type}}}, {otherwise})"),
        None => otherwise,
    };
    let text_type = (first == "o" && conditions.contains(&Condition::TypedText))
        .then(|| format!("NULLIF({{cut {}}}, '')", column("content_type")));
    Some(match (part, optional("payload_bytes"), is_binary) {
        ("text", _, false) => column("payload"),
        ("text", _, true) | ("bytes", None, false) => "NULL".to_owned(),
        ("bytes", Some(bytes), false) => bytes,
        ("bytes", None, true) => column("payload"),
        ("bytes", Some(bytes), true) => format!("COALESCE({bytes}, {})", column("payload")),
        // A NULL that every database takes for a text.
        ("format", None, false) => text_type.unwrap_or_else(|| "NULLIF('', '')".to_owned()),
        ("format", Some(bytes), false) => {
            let otherwise = text_type.map(|text_type| format!(" ELSE {text_type}")).unwrap_or_default();
            format!("CASE WHEN {bytes} IS NOT NULL THEN {}{otherwise} END", or("''".to_owned()))
        }
        ("format", None, true) => or(format!("'{UNTYPED}'")),
        ("format", Some(bytes), true) => or(format!("CASE WHEN {bytes} IS NULL THEN '{UNTYPED}' ELSE '' END")),
        _ => return None,
    })
}
