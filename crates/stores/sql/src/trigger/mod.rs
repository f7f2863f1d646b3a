//! The scripts of `queuebox trigger`, which publish the changes of an application's table or copy its [events], and their
//! check.
//!
//! ```text
//! catalog ─► plan ─► script of a database ─► triggers and their record ─► catalog ─► check
//! ```
//!
//! Invariants
//! - The application gets the same results, ids and errors as without the triggers, or the script has a warning.
//! - A script that fails leaves the earlier triggers working.
//! - A message is inserted while its row is locked, so the messages of a row are numbered in the order of its changes.
//! - The first load never waits for a row while it holds another, so it causes no deadlock in the application.
//! - A receiver that applies the messages of each key in order ends with the table's rows, or the check reports why not.
//! - Key and payload don't depend on the settings of the session that writes.
//! - The application's names are quoted, and never pass through a template.

mod catalog;
mod check;
mod events;
mod gaps;
mod grants;
pub mod mysql;
mod plan;
pub mod postgres;
mod record;
pub mod sqlite;
mod stored_changes;

pub use check::published_tables;
use queuebox_core::{Fault, ports::schema::SCRIPT_WARNING};
pub use record::change_topics;
pub use stored_changes::stored_change_topics;

/// The first load commits after this many rows.
const BATCH: usize = 200;

const TRIAL: &str = "-- This insert is rolled back. If the outbox refuses it, the triggers would fail your writes.";

/// Separates the statements of a plain script, and appears nowhere else in it.
const EMPTY_LINE: &str = "\n\n";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Database {
    Postgres,
    Mysql,
    Sqlite,
}

/// What the shared code needs to know about a database.
pub struct Dialect {
    database: Database,
    quote: char,
    /// Selects the schema of names that have none.
    default_schema: &'static str,
    /// Selects the columns of a table by its schema, which may be empty, and its name: the table's schema and name, then
    /// the fields of [`catalog::Column`].
    columns: &'static str,
    /// Selects the fields of [`catalog::Installed`]. Its parameters, if any, are the outbox's schema and name.
    triggers: &'static str,
    /// Selects the [gaps] of a table by its schema and name: kind, name, and the column if only one is affected.
    gaps: &'static str,
    /// How the names of a table's triggers end. Events need only the first.
    purposes: &'static [&'static str],
    /// Rises when the triggers of earlier scripts have a flaw, so that the check asks for a new script.
    revision: u32,
    /// What the triggers of earlier revisions do.
    earlier_flaw: &'static str,
    is_same_name: fn(&str, &str) -> bool,
    /// What to do about a table that is not found.
    hint: &'static str,
    new_id: &'static str,
}

impl Dialect {
    fn quoted(&self, name: &str) -> String {
        let quote = self.quote;
        format!("{quote}{}{quote}", name.replace(quote, &format!("{quote}{quote}")))
    }

    fn qualified(&self, schema: &str, name: &str) -> String {
        list([schema, name].into_iter().filter(|part| !part.is_empty()), ".", |part| self.quoted(part))
    }
}

/// A line of a script, which the command also shows to the user.
pub fn warning(text: &str) -> String {
    format!("{SCRIPT_WARNING}{}\n", text.replace(char::is_control, " "))
}

/// Refuses a name that would end a comment or a routine, or whose meaning in a string depends on a setting.
fn demand_printable(name: &str) -> Result<(), Fault> {
    if name.contains(|it: char| it.is_control() || it == '\\') || name.contains("$queuebox") {
        return Err(refusal(format!(
            "the name {name:?} must not contain a backslash, a control character or $queuebox"
        )));
    }
    Ok(())
}

fn refusal(detail: String) -> Fault {
    Fault::misconfigured("trigger", detail)
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn list<T>(items: impl IntoIterator<Item = T>, separator: &str, text: impl FnMut(T) -> String) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(separator)
}
