//! Outbox tables of applications: what all stores say about their columns.
//!
//! A store refuses what cannot work, lets [`census`] evaluate `--sent`, and fills a [`Script`].

pub mod census;
mod script;
pub mod vanishing;

use queuebox_core::ports::{Record, schema::Takeover};

pub use self::script::{LOCK_TIMEOUT_SECONDS, Script};
use crate::{
    Dialect,
    columns::ATTRIBUTES,
    names::{Names, camel_case, is_name},
    tables::Column,
};

/// The column in which applications have their own id. It is left alone if QueueBox's id has another name.
pub const ROW_ID: &str = "id";

/// For the error of a start on an incomplete outbox.
pub const HINT: &str =
    " (if the outbox has rows, run \"queuebox takeover\" instead: it also says which of them were sent)";

/// Whether the application's column `id`, if there is one, is not QueueBox's id.
pub fn has_own_id(names: &Names) -> bool {
    !names.outbox_column("id").eq_ignore_ascii_case(ROW_ID)
}

/// The scope of the row that [`Script::record_time`] writes.
pub fn record_scope(names: &Names) -> String {
    Record::Takeover { table: names.outbox() }.scope(names.inbox())
}

/// Says that a column cannot work, and what to do. `column` is QueueBox's name for it, and `is` what is wrong, such as "has type bytea".
pub fn unusable(names: &Names, table: &str, column: &str, is: &str, needed: &str) -> String {
    let field = format!("database.columnMapping.{table}.{}", camel_case(column));
    let way_out = match column {
        // Only the application can fill these.
        _ if matches!(column, "topic" | "key" | "payload" | "headers") || ATTRIBUTES.contains(&column) => {
            format!("change its type, or set {field} to another column")
        }
        _ if table == "outbox" => {
            format!("keep it, set {field}: queuebox_{column}, and \"queuebox takeover\" adds that column")
        }
        _ => format!("keep it, set {field}: queuebox_{column}, and the next start says how to add that column"),
    };
    format!("{}: {way_out}", shortcoming(names, table, column, is, needed))
}

/// Says what a column lacks, without the way out.
pub(crate) fn shortcoming(names: &Names, table: &str, column: &str, is: &str, needed: &str) -> String {
    let name = if table == "outbox" { names.outbox_column(column) } else { names.inbox_column(column) };
    format!("{table} column {name:?} {is}, and QueueBox needs {needed}")
}

/// Refuses a table that is not there, or has no topic or payload: new columns would send messages without content.
/// Also one whose own columns workers would take for the copies of a fan-out.
///
/// # Errors
/// What is wrong, and the field that names it.
pub fn demand_message(
    takeover: &Takeover,
    names: &Names,
    has_table: bool,
    has_column: impl Fn(&str) -> bool,
) -> Result<(), String> {
    if !has_table {
        return Err(format!("table {:?} not found; set database.outboxTableName to your table", names.outbox()));
    }
    demand_options(takeover, names, &has_column)?;
    let is_needed = |column: &&str| match *column {
        "topic" => takeover.topic.is_none(),
        "payload" => true,
        "headers" => takeover.key_header.is_some(),
        "key" if takeover.key.is_some() || takeover.key_header.is_some() => false,
        // A name that was mapped and is not there is a typing mistake.
        _ => names.outbox_column(column) != *column,
    };
    let needed = ["topic", "payload", "key", "headers"].into_iter().chain(ATTRIBUTES).filter(is_needed);
    let lacking = needed.filter(|column| !has_column(column)).map(|column| {
        let (table, name, field) = (names.outbox(), names.outbox_column(column), camel_case(column));
        let mut refusal = format!("table {table:?} has no column {name:?}; set database.columnMapping.outbox.{field} to the name that it has there");
        if column == "topic" {
            refusal += ", or name one topic for all messages with --topic";
        }
        refusal
    });
    let taken = ["destination", "parent_id"].into_iter().filter(|column| has_column(column) && !is_in_use(&has_column));
    let taken =
        taken.map(|column| unusable(names, "outbox", column, "has values of your application", "it for routing"));
    let wrong: Vec<String> = lacking.chain(taken).chain(unchosen_order(takeover, names, &has_column)).collect();
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

/// Messages without a key have no order, so users must choose between that and one order for all.
fn unchosen_order(takeover: &Takeover, names: &Names, has_column: impl Fn(&str) -> bool) -> Option<String> {
    let (table, name) = (names.outbox(), names.outbox_column("key"));
    let gets_key = takeover.key.is_some() || takeover.key_header.is_some() || name != "key";
    match (has_column("key"), takeover.allows_any_order) {
        (true, true) if !is_in_use(&has_column) => Some(format!(
            "--any-order: table {table:?} has a column {name:?}, which gives the order; remove the option"
        )),
        (false, false) if !gets_key => Some(format!(
            "table {table:?} has no key, so choose the order of its messages: set database.columnMapping.outbox.key to \
             the column within which order matters, keep one order for all with --key all, or give it up with --any-order"
        )),
        _ => None,
    }
}

/// The values of `--topic`, `--key` and `--key-header` stand in statements, so they may have nothing that needs escaping.
fn demand_options(takeover: &Takeover, names: &Names, has_column: impl Fn(&str) -> bool) -> Result<(), String> {
    for (option, value, column) in [
        ("--topic", &takeover.topic, "topic"),
        ("--key", &takeover.key, "key"),
        ("--key-header", &takeover.key_header, "key"),
    ] {
        let Some(value) = value else { continue };
        if !(1..=255).contains(&value.len())
            || !value.chars().all(|it| it.is_ascii_alphanumeric() || "_-.:/".contains(it))
        {
            return Err(format!("{option}: invalid value {value:?}: use up to 255 letters, digits and _ - . : /"));
        }
        // For a table in use, `Filling` decides.
        if has_column(column) && !is_in_use(&has_column) {
            let (table, name) = (names.outbox(), names.outbox_column(column));
            return Err(format!(
                "{option}: table {table:?} has a column {name:?}; remove the option, or set \
                 database.columnMapping.outbox.{column}: queuebox_{column}"
            ));
        }
    }
    Ok(())
}

/// How the database fills the topic and the key of an outbox that is in use. Each is SQL, as the catalog has it.
#[derive(Debug)]
pub struct Filling {
    pub topic_default: Option<String>,
    pub key_default: Option<String>,
    /// The trigger or default that copies a header to the column `key`.
    pub key_copy: Option<String>,
}

impl Filling {
    /// Accepts `--topic`, `--key` and `--key-header` only as a repetition of the first takeover.
    ///
    /// # Errors
    /// An option asks for something that the table doesn't do.
    fn demand_options(&self, takeover: &Takeover, names: &Names) -> Result<(), String> {
        let is_constant =
            |sql: &str, value: &str| sql.trim_start_matches(['(', 'N']).starts_with(&format!("'{value}'"));
        let copies = |sql: &str, header: &str| {
            sql.contains(&format!("$.\"{header}\"")) || sql.contains(&format!("->> '{header}'"))
        };
        for (option, value, column, sql) in [
            ("--topic", &takeover.topic, "topic", &self.topic_default),
            ("--key", &takeover.key, "key", &self.key_default),
            ("--key-header", &takeover.key_header, "key", &self.key_copy),
        ] {
            let Some(value) = value else { continue };
            let sql = sql.as_deref().unwrap_or_default();
            let is_applied = if option == "--key-header" { copies(sql, value) } else { is_constant(sql, value) };
            if !is_applied {
                return Err(format!(
                    "{option}: table {:?} is taken over already, and not with {option} {value}; remove the option. To set \
                     the {column} of new rows, let your application, a default or a trigger fill the column {:?}",
                    names.outbox(),
                    names.outbox_column(column)
                ));
            }
        }
        Ok(())
    }
}

/// Returns the definition that makes `--topic` or `--key` the default of its column, or `None` for another column.
pub fn constant_definition(takeover: &Takeover, column: &Column, dialect: Dialect) -> Option<String> {
    let (text, for_old_rows) = match dialect {
        Dialect::Postgres => ("VARCHAR(255)", ""),
        Dialect::Mysql => ("VARCHAR(255) CHARACTER SET utf8mb4", ""),
        Dialect::Sqlite => ("TEXT", ""),
        Dialect::SqlServer => ("NVARCHAR(255)", " WITH VALUES"),
    };
    match column.name {
        "topic" => Some(format!("{text} NOT NULL DEFAULT '{}'", takeover.topic.as_ref()?)),
        "key" => Some(format!("{} DEFAULT '{}'{for_old_rows}", column.addition(dialect), takeover.key.as_ref()?)),
        _ => None,
    }
}

/// Returns the template that gives old rows `value` where a column of the application is NULL.
pub fn fill_nulls(column: &str, value: &str) -> String {
    // Published rows are listed by their time of creation. A replay sets the other columns.
    let rows = if column == "created_at" { "" } else { " AND {o.state} <> 'sent'" };
    format!("UPDATE {{outbox}} SET {{o.{column}}} = {value} WHERE {{o.{column}}} IS NULL{rows}")
}

/// Refuses a column `state` of the application.
pub fn state_in_use(names: &Names) -> String {
    unusable(names, "outbox", "state", "has values of your application", "a state of its own that starts as 'pending'")
}

/// Refuses a column `sequence` of the application.
pub fn sequence_in_use(names: &Names) -> String {
    unusable(names, "outbox", "sequence", "has values of your application", "a number that the database counts up")
}

/// Whether workers may have used the outbox: its rows then keep their states and numbers.
pub fn is_in_use(has_column: impl Fn(&str) -> bool) -> bool {
    ["state", "sequence", "claim_token"].into_iter().all(has_column)
}

/// What a column of the application says about the order of its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ordinal {
    /// The database counts it up with each insert.
    Counter,
    /// An integer that the application sets.
    Integer,
    Time,
    Other,
}

/// The columns of an application's outbox, by their names in the database.
#[derive(Debug)]
pub struct OwnColumns<'a> {
    pub columns: Vec<(&'a str, Ordinal)>,
    /// Compares names as the database does.
    pub is_same: fn(&str, &str) -> bool,
}

impl OwnColumns<'_> {
    fn find(&self, name: &str) -> Option<Ordinal> {
        self.columns.iter().find(|(own, _)| (self.is_same)(own, name)).map(|(_, ordinal)| *ordinal)
    }

    /// The column that says when a row was inserted.
    pub fn creation_time<'n>(&self, names: &'n Names) -> Option<&'n str> {
        let candidates = [names.outbox_column("created_at"), "created_at"];
        candidates.into_iter().find(|name| self.find(name) == Some(Ordinal::Time))
    }

    /// The columns that order the old rows: the one that was asked for, then one that counts up. A time comes only after
    /// these, because it is often that of the start of a transaction.
    ///
    /// # Errors
    /// The table has no column with the name that was asked for.
    pub fn order(&self, names: &Names, asked_for: Option<&str>) -> Result<Vec<String>, String> {
        if let Some(name) = asked_for.filter(|name| !is_name(name) || self.find(name).is_none()) {
            return Err(format!("--order-by: table {:?} has no column {name:?}", names.outbox()));
        }
        let counter = self.columns.iter().find(|(name, ordinal)| *ordinal == Ordinal::Counter && is_name(name));
        let candidates = if let Some((counter, _)) = counter {
            [asked_for, Some(*counter)]
        } else {
            let times = [names.outbox_column("created_at"), "created_at"];
            let time = times.into_iter().find(|name| self.find(name).is_some());
            [asked_for.or(time), (self.find(ROW_ID) == Some(Ordinal::Integer)).then_some(ROW_ID)]
        };
        let mut order: Vec<String> = candidates.into_iter().flatten().map(str::to_owned).collect();
        order.dedup_by(|a, b| (self.is_same)(a, b));
        Ok(order)
    }
}
