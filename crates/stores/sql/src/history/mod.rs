//! The port [`MessageHistory`](queuebox_core::ports::MessageHistory), for all databases (contract 11).
//!
//! A store implements [`HistoryStore`], and gets the port from [`impl_message_history`](crate::impl_message_history).
//! Statements call the outbox `o` and the inbox `i`.

mod edit;
mod endpoint_filter;
mod filter;
mod pages;
mod port;
mod replay;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{HistoryFilter, Select, Selected},
    },
};

pub use self::{
    edit::edit,
    pages::{entry, page, place, row_columns, select, selection, small_entries},
    replay::{requeue, set_destinations},
};
use crate::{portable::Portable, refresh::Refresh};

/// The fragment `{with_attempt LINE | LINE_BREAK}`: `failed_attempts` of the row `o` with one more line, which may be empty.
///
/// A column of more than 8,000 characters first loses more than a [line](queuebox_core::attempts::LINE_MAX) behind its first 2,000.
/// So the first attempts stay, which often name the cause, and the last ones. It is one line, to be followed by `--if`.
pub const WITH_ATTEMPT: &str = "CASE WHEN {1} = '' THEN o.{o.failed_attempts} \
    WHEN SUBSTRING(o.{o.failed_attempts}, 8001, 1000) <> '' \
    THEN CONCAT(SUBSTRING(o.{o.failed_attempts}, 1, 2000), {2}, '...', {2}, SUBSTRING(o.{o.failed_attempts}, 3006, 6000), {1}) \
    ELSE CONCAT(COALESCE(o.{o.failed_attempts}, ''), {1}) END";

/// What the history needs from a store besides [`Portable`].
pub trait HistoryStore: Portable + Refresh + Sized {
    /// Changes those of the rows `ids` that meet `condition`, in one transaction, and returns them. `assignments` follow
    /// `SET`. Both are templates without parameters.
    fn update_rows(
        &self,
        table: Scope,
        ids: &[Uuid],
        condition: &str,
        assignments: &str,
    ) -> impl Future<Output = Result<Vec<Uuid>, Fault>> + Send;

    /// Runs a [`selection`]. Each may read the whole table, so a store that can take more rows at once does that.
    fn select_ids(&self, table: Scope, asked: &Select) -> impl Future<Output = Result<Selected, Fault>> + Send {
        select(self, table, asked)
    }

    /// Names the index that has these rows by `created_at`, for a server that would sort them instead.
    fn index_by_time(&self, _table: Scope, _filter: &HistoryFilter) -> Option<IndexByTime> {
        None
    }

    /// Tells idle workers that rows have changed.
    fn notify_workers(&self) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// An index whose order is that of `created_at`.
pub struct IndexByTime {
    /// Follows the table in a statement.
    pub hint: &'static str,
    /// The column in which the index has that time.
    pub column: &'static str,
}

/// Returns the name of a table as a template, and its alias.
pub fn name_and_alias(table: Scope) -> (&'static str, &'static str) {
    match table {
        Scope::Outbox => ("{outbox}", "o"),
        Scope::Inbox => ("{inbox}", "i"),
    }
}

/// Returns a column as a template, with the alias of its table.
pub fn column(table: Scope, name: &str) -> String {
    let (_, alias) = name_and_alias(table);
    format!("{alias}.{{{alias}.{name}}}")
}

/// Whether rows of a table are finished in this state.
pub fn is_finished(table: Scope, state: State) -> bool {
    matches!((table, state), (_, State::Dead) | (Scope::Outbox, State::Sent) | (Scope::Inbox, State::Processed))
}
