//! Groups dead letters with the same reason.

use std::collections::HashMap;

use queuebox_api::checked::Route;
use queuebox_core::{
    message::{DeadCode, State},
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryRow},
    },
    redact::redact,
};
use queuebox_engine::transform::iso_8601;
use serde_json::{Value, json};

use super::{
    Request, RequestError,
    keys::Keys,
    matching::{Matcher, NO_DESTINATION, destinations},
    reason::{fingerprint, reason},
    routing::{Rerouting, has_stopped_code, is_stopped},
};

/// Maximum number of groups in a result.
pub const GROUPS_MAX: usize = 50;
/// Number of rows to group, the newest ones, unless the request has a limit.
const GROUPED_DEFAULT: u64 = 100_000;
/// Maximum number of groups that are counted. It bounds the memory where no two errors are alike.
const COUNTED_MAX: usize = 10_000;
/// Number of endpoints that a group names.
const ENDPOINTS_NAMED: usize = 5;
/// Number of further errors that a group shows.
const OTHER_EXAMPLES: usize = 2;
/// Rows that one statement reads.
const PAGE: u32 = 5_000;

/// Dead letters of one destination or source with one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// Destination, or source for the inbox. `None`: no route matches.
    pub to: Option<String>,
    /// The value of the filter `reason` that selects the group.
    pub reason: String,
    /// The code that their errors begin with.
    pub code: Option<DeadCode>,
    /// Whether all of them were stopped on purpose, and hold no key.
    pub is_stopped: bool,
    /// `last_error` of the newest one.
    pub example: String,
    /// The first errors that differ from it, in their numbers or ids.
    pub other_examples: Vec<String>,
    /// Rows.
    pub rows: u64,
    /// Different keys.
    pub keys: u64,
    /// `created_at` of the oldest, in microseconds since 1970.
    pub oldest_us: i64,
    /// `created_at` of the newest.
    pub newest_us: i64,
    /// The number of rows for each customer's endpoint.
    pub endpoints: HashMap<String, u64>,
}

impl Group {
    /// The endpoints with the most rows, and the number of the others.
    pub fn main_endpoints(&self) -> (Vec<(&str, u64)>, usize) {
        let mut all: Vec<_> = self.endpoints.iter().map(|(id, rows)| (id.as_str(), *rows)).collect();
        all.sort_unstable_by_key(|(id, rows)| (std::cmp::Reverse(*rows), *id));
        all.truncate(ENDPOINTS_NAMED);
        (all, self.endpoints.len().saturating_sub(ENDPOINTS_NAMED))
    }
}

/// The largest groups, the largest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Groups {
    /// At most [`GROUPS_MAX`].
    pub groups: Vec<Group>,
    /// Number of rows that were read.
    pub rows: u64,
    /// The number of those that a replay of each destination or source would send, the largest first.
    pub totals: Vec<(String, u64)>,
    /// Whether there are older rows, which were not read.
    pub has_more: bool,
}

impl Groups {
    /// Number of rows that were read, but are in none of the groups.
    pub fn others(&self) -> u64 {
        self.rows - self.groups.iter().map(|group| group.rows).sum::<u64>()
    }

    /// The response of the admin API, with the names of the filters of `table`.
    pub fn to_json(&self, table: Scope) -> Value {
        let to = if table == Scope::Outbox { "destination" } else { "source" };
        let group = |group: &Group| {
            let mut fields = json!({
                to: group.to, "reason": group.reason, "example": group.example, "messages": group.rows, "keys": group.keys,
                "oldest": iso_8601(group.oldest_us), "newest": iso_8601(group.newest_us),
            });
            let (main, others) = group.main_endpoints();
            if !main.is_empty() {
                fields["endpoints"] = main.iter().map(|(id, rows)| json!({ "id": id, "messages": rows })).collect();
                fields["otherEndpoints"] = others.into();
            }
            fields
        };
        let groups: Vec<Value> = self.groups.iter().map(group).collect();
        json!({ "groups": groups, "messages": self.rows, "others": self.others(), "hasMore": self.has_more })
    }
}

/// The groups among the newest dead rows that match.
///
/// # Errors
/// The database failed.
pub async fn groups(
    history: &dyn MessageHistory,
    routes: &[Route],
    table: Scope,
    request: &Request,
) -> Result<Groups, RequestError> {
    let matcher = Matcher { filter: &request.filter, routes };
    let (filter, limit) = (matcher.in_database(vec![State::Dead]), request.limit.unwrap_or(GROUPED_DEFAULT));
    let (mut counts, mut after) = (Counts::default(), None);
    let mut rerouting = Rerouting::new(routes);
    loop {
        let rows = history.page(table, &filter, Direction::NewestFirst, after, PAGE).await?;
        for row in &rows {
            if !matcher.matches_list(history, &mut rerouting, row).await? {
                continue;
            }
            if counts.rows >= limit {
                return Ok(counts.largest(true));
            }
            let to = row.source.as_ref().or(request.filter.destination.as_ref()).cloned();
            let to = to.or_else(|| destinations(row, routes).first().map(|name| (*name).to_owned()));
            counts.add(to, row, is_stopped(row, routes));
        }
        if rows.len() < PAGE as usize {
            return Ok(counts.largest(false));
        }
        after = rows.last().map(|row| row.cursor);
    }
}

/// What the rows of a group share: destination or source, and the reason.
type Alike = (Option<String>, String);

#[derive(Default)]
struct Counts {
    rows: u64,
    groups: HashMap<Alike, (Group, Keys)>,
    totals: HashMap<String, u64>,
}

impl Counts {
    /// Rows come newest first.
    fn add(&mut self, to: Option<String>, row: &HistoryRow, is_stopped: bool) {
        self.rows += 1;
        if !has_stopped_code(row) {
            *self.totals.entry(to.as_deref().unwrap_or(NO_DESTINATION).to_owned()).or_default() += 1;
        }
        let example = redact(row.last_error.as_deref().unwrap_or_default());
        let alike = (to, reason(&example));
        if self.groups.len() >= COUNTED_MAX && !self.groups.contains_key(&alike) {
            return;
        }
        let (group, keys) = self.groups.entry(alike).or_insert_with_key(|(to, reason)| {
            let (to, reason, at) = (to.clone(), fingerprint(reason), row.created_at_us);
            let (code, endpoints) = (row.code(), HashMap::new());
            (
                Group {
                    to,
                    reason,
                    code,
                    is_stopped,
                    example: example.clone(),
                    other_examples: Vec::new(),
                    rows: 0,
                    keys: 0,
                    oldest_us: at,
                    newest_us: at,
                    endpoints,
                },
                Keys::default(),
            )
        });
        group.rows += 1;
        if group.other_examples.len() < OTHER_EXAMPLES
            && example != group.example
            && !group.other_examples.contains(&example)
        {
            group.other_examples.push(example);
        }
        group.is_stopped &= is_stopped;
        if let Some(id) = row.endpoint() {
            *group.endpoints.entry(id.to_owned()).or_default() += 1;
        }
        group.oldest_us = row.created_at_us;
        group.code = group.code.filter(|code| row.code() == Some(*code));
        keys.add(row);
        group.keys = keys.count();
    }

    fn largest(self, has_more: bool) -> Groups {
        let mut groups: Vec<Group> = self.groups.into_values().map(|(group, _)| group).collect();
        groups.sort_by(|a, b| (b.rows, b.newest_us, &a.to, &a.reason).cmp(&(a.rows, a.newest_us, &b.to, &b.reason)));
        groups.truncate(GROUPS_MAX);
        let mut totals: Vec<(String, u64)> = self.totals.into_iter().collect();
        totals.sort_by(|a, b| (b.1, &a.0).cmp(&(a.1, &b.0)));
        Groups { groups, rows: self.rows, totals, has_more }
    }
}
