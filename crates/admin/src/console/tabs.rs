//! The tabs of the list of messages, and their counts. Each message is in the first tab, and in one other.

use queuebox_core::{
    message::{DeadCode, State},
    ports::{
        Scope,
        history::{HistoryRow, Search},
    },
};

use super::{
    Console,
    filters::Filters,
    format::number,
    lookup::{Lookup, Way},
    page::Problem,
};
use crate::replay::{is_retrying, is_scheduled};

/// Of each table, this many of the newest waiting and finished rows are counted. For dead letters and with filters, the
/// counts cover as many rows as the list.
const COUNTED: u32 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    All,
    /// The next three together, as the overview counts them. It has no tab of its own.
    Unfinished,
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
    (Tab::Dead, "dead", "Given up"),
    (Tab::Cancelled, "cancelled", "Cancelled"),
    (Tab::Expired, "expired", "Expired"),
    (Tab::Done, "done", "Done"),
];

impl Tab {
    pub fn parse(word: &str) -> Result<Self, Problem> {
        if word == "unfinished" {
            return Ok(Self::Unfinished);
        }
        TABS.iter().find(|it| it.1 == word).map(|it| it.0).ok_or_else(|| Problem::invalid("There is no such state."))
    }

    /// The states of its rows. None means any.
    pub fn states(self, table: Scope) -> Vec<State> {
        match self {
            Self::All => Vec::new(),
            Self::Unfinished | Self::Waiting | Self::Scheduled | Self::Retrying => {
                vec![State::Pending, State::Processing]
            }
            Self::Dead | Self::Cancelled | Self::Expired => vec![State::Dead],
            Self::Done => vec![if table == Scope::Outbox { State::Sent } else { State::Processed }],
        }
    }

    /// Whether other tabs have rows in the same state.
    pub fn is_part_of_a_state(self) -> bool {
        !matches!(self, Self::All | Self::Unfinished | Self::Done)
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
        self == Self::All || self.includes(own)
    }

    /// Whether `tab` is this one, or one of its three parts.
    pub fn includes(self, tab: Self) -> bool {
        self == tab || (self == Self::Unfinished && matches!(tab, Self::Waiting | Self::Scheduled | Self::Retrying))
    }
}

/// The numbers on the tabs.
#[derive(Default)]
pub(super) struct Counts {
    /// The count of each of [`TABS`], with a `+` if there may be more. It is empty if nothing is known.
    pub tabs: [String; TABS.len()],
    /// The number of all dead letters in both tables, if all were counted.
    pub dead_letters: Option<u64>,
}

/// Counts the rows that the tabs list.
pub(super) async fn counts(console: &Console, filters: &Filters<'_>) -> Result<Counts, Problem> {
    let mut counts = [(0, false); TABS.len()];
    let mut dead_letters = (!filters.is_given()).then_some(0);
    for table in [Scope::Outbox, Scope::Inbox] {
        for kind in [Tab::Waiting, Tab::Dead, Tab::Done] {
            let window = if filters.is_given() || kind == Tab::Dead { filters.window() } else { COUNTED };
            let search = Search { states: kind.states(table), window, limit: window, ..Search::default() };
            let lookup = Lookup { table, way: Way::Newest, tab: Tab::All, filters, search };
            let found = lookup.read(console, usize::MAX, |row| !filters.is_listed_elsewhere(row)).await?;
            for ((tab, ..), (rows, is_cut)) in TABS.iter().zip(&mut counts) {
                *rows += found.rows.iter().filter(|(_, row)| tab.has(row)).count() as u64;
                *is_cut |= found.rest.is_some() && (*tab == Tab::All || tab.states(table) == kind.states(table));
            }
            if kind == Tab::Dead {
                dead_letters = dead_letters.filter(|_| found.rest.is_none()).map(|sum| sum + found.rows.len() as u64);
            }
        }
    }
    for ((tab, ..), (rows, is_cut)) in TABS.iter().zip(&mut counts).filter(|_| filters.lacks_deliveries()) {
        // Some of the messages that seem done are not.
        *rows = if *tab == Tab::Done { 0 } else { *rows };
        *is_cut = true;
    }
    let tabs = counts.map(|count| match count {
        (rows, false) => number(rows),
        (0, true) => String::new(),
        (rows, true) => format!("{}+", number(rows)),
    });
    Ok(Counts { tabs, dead_letters })
}
