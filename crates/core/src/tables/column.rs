//! A column of the list.

use super::{Definitions, Dialect};

/// The most characters that are read of a text, unless its column says otherwise. QueueBox's own columns hold 255, but
/// those of applications may have no limit.
pub const TEXT_MAX: usize = 1_000;

/// The most characters that are read of `last_error`. Users see 2,000 of them, and a secret at that point must be read
/// whole to be redacted.
pub const ERROR_MAX: usize = 2_500;

/// A column of one of QueueBox's tables.
#[derive(Debug)]
pub struct Column {
    /// The default name, by which templates and `columnMapping` know the column.
    pub name: &'static str,
    /// The version of the migration that adds the column.
    pub since: u32,
    /// Whether workers need the column.
    pub role: Role,
    /// The type, the default and the constraints of the column.
    ///
    /// For `outbox` and `inbox` on SQLite this is what `ALTER TABLE` accepts. The migration that creates these tables also has
    /// computed defaults and checks.
    pub definitions: Definitions,
    /// The column is one of the [attributes](super::Attributes) of a message.
    pub is_attribute: bool,
    /// Erasing a message sets the column to NULL.
    pub is_erased: bool,
    /// The most characters that statements read of it, if it holds a text. Payloads and headers are not cut: they are
    /// read whole, or not at all.
    pub length: usize,
    /// The definition for a table of PostgreSQL that has rows, if that differs.
    postgres_addition: Option<&'static str>,
}

/// What a column is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Workers don't start without the column.
    Required,
    /// Workers use the column if it is there and holds this kind of value.
    Optional(Kind),
    /// One database needs the column for something that the others can do without it. Users cannot rename it.
    Helper {
        /// Workers don't start without the column.
        is_required: bool,
    },
    /// No migration adds the column. Workers need it only if `columnMapping` names it.
    IfMapped,
}

impl Column {
    pub(super) const fn new(name: &'static str, since: u32, role: Role, definitions: Definitions) -> Self {
        Self {
            name,
            since,
            role,
            definitions,
            is_attribute: false,
            is_erased: false,
            length: TEXT_MAX,
            postgres_addition: None,
        }
    }

    pub(super) const fn required(name: &'static str, since: u32, definitions: Definitions) -> Self {
        Self::new(name, since, Role::Required, definitions)
    }

    pub(super) const fn optional(name: &'static str, since: u32, kind: Kind, definitions: Definitions) -> Self {
        Self::new(name, since, Role::Optional(kind), definitions)
    }

    pub(super) const fn attribute(self) -> Self {
        Self { is_attribute: true, ..self }
    }

    pub(super) const fn erased(self) -> Self {
        Self { is_erased: true, ..self }
    }

    pub(super) const fn read_up_to(self, length: usize) -> Self {
        Self { length, ..self }
    }

    pub(super) const fn added_on_postgres_as(self, definition: &'static str) -> Self {
        Self { postgres_addition: Some(definition), ..self }
    }

    /// Returns the definition with which the column is added to a table that exists. It is empty if the database has no such column.
    pub fn addition(&self, dialect: Dialect) -> &'static str {
        let for_rows = self.postgres_addition.filter(|_| dialect == Dialect::Postgres);
        for_rows.or(self.definitions.of(dialect)).unwrap_or_default()
    }
}

/// What a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Bytes.
    Binary,
    /// A text that may be limited to 255 characters.
    Text,
    /// A text of at least 16,000 characters.
    LongText,
    /// A time.
    Time,
    /// Anything else.
    Other,
}

/// `scheduled_at` to `scheduledAt`.
pub fn camel_case(column: &str) -> String {
    let mut camel = String::with_capacity(column.len());
    let mut upper = false;
    for c in column.chars() {
        match c {
            '_' => upper = true,
            c if upper => {
                camel.push(c.to_ascii_uppercase());
                upper = false;
            }
            c => camel.push(c),
        }
    }
    camel
}

/// The placeholder for the name of a column of `outbox` or `inbox`.
pub fn placeholder(table: &str, column: &str) -> String {
    format!("{{{}.{column}}}", if table == "outbox" { "o" } else { "i" })
}
