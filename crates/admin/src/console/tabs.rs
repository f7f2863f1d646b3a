//! The tabs of the list of messages, and their counts. Each message is in the first tab, and in one other.

use queuebox_core::{
    message::{DeadCode, State},
    ports::{
        Scope,
        history::{HistoryRow, Search},
    },
};

use super::{Console, edit::is_scheduled, filters::Filters, format::number, page::Problem};
use crate::replay::is_retrying;

/// Of each table, this many of the newest waiting, dead and finished rows are counted.
const COUNTED: u32 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    All,
    Waiting,
    Scheduled,
    Retrying,
    Dead,
    Cancelled,
    Expired,
    Done,
}

/// Each with its value in the URL, and its title.
pub(super) const TABS: [(Tab, &str, &str); 8] = [
    (Tab::All, "", "All"),
    (Tab::Waiting, "waiting", "Waiting"),
    (Tab::Scheduled, "scheduled", "Scheduled"),
    (Tab::Retrying, "retrying", "Retrying"),
    (Tab::Dead, "dead", "Dead letters"),
    (Tab::Cancelled, "cancelled", "Cancelled"),
    (Tab::Expired, "expired", "Expired"),
    (Tab::Done, "done", "Done"),
];

impl Tab {
    pub fn parse(word: &str) -> Result<Self, Problem> {
        TABS.iter().find(|it| it.1 == word).map(|it| it.0).ok_or_else(|| Problem::invalid("There is no such state."))
    }

    /// The states of its rows. None means any.
    pub fn states(self, table: Scope) -> Vec<State> {
        match self {
            Self::All => Vec::new(),
            Self::Waiting | Self::Scheduled | Self::Retrying => vec![State::Pending, State::Processing],
            Self::Dead | Self::Cancelled | Self::Expired => vec![State::Dead],
            Self::Done => vec![if table == Scope::Outbox { State::Sent } else { State::Processed }],
        }
    }

    pub fn has(self, row: &HistoryRow) -> bool {
        let own = match (row.state, row.code()) {
            (State::Sent | State::Processed, _) => Self::Done,
            (State::Dead, Some(DeadCode::Cancelled)) => Self::Cancelled,
            (State::Dead, Some(DeadCode::Expired)) => Self::Expired,
            (State::Dead, _) => Self::Dead,
            _ if is_retrying(row) => Self::Retrying,
            _ if is_scheduled(row) => Self::Scheduled,
            _ => Self::Waiting,
        };
        self == Self::All || self == own
    }
}

/// The count of each of [`TABS`], with a `+` if there may be more. It is empty if nothing is known.
pub(super) async fn counts(console: &Console, filters: &Filters<'_>) -> Result<[String; TABS.len()], Problem> {
    let mut counts = [(0, false); TABS.len()];
    for table in [Scope::Outbox, Scope::Inbox] {
        if !filters.may_match(table) {
            continue;
        }
        for kind in [Tab::Waiting, Tab::Dead, Tab::Done] {
            let search = Search { states: kind.states(table), window: COUNTED, limit: COUNTED, ..Search::default() };
            let mut found = console.parts.history.search(table, &search).await?;
            found.rows.retain(|row| filters.matches(row));
            for ((tab, ..), (rows, is_cut)) in TABS.iter().zip(&mut counts) {
                *rows += found.rows.iter().filter(|row| tab.has(row)).count() as u64;
                *is_cut |= found.next.is_some() && (*tab == Tab::All || tab.states(table) == search.states);
            }
        }
    }
    Ok(counts.map(|count| match count {
        (rows, false) => number(rows),
        (0, true) => String::new(),
        (rows, true) => format!("{}+", number(rows)),
    }))
}
