//! Reads a few thousand waiting rows of all lanes, and finds the messages at the front of their queues.
//!
//! Rows pile up for a Destination that is paused or down. So that they hide no other problem, the sample has the
//! retries, both ends of the table, and the place at which the worker delivers.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use queuebox_core::{
    Fault,
    message::Position,
    ports::waiting::{ROWS_MAX, WaitingQuery, WaitingRow},
};
use tokio::time::Instant;

use crate::{
    causes::LATE,
    explain::{Diagnosis, Explainer, Reason, own_reason, queue_of, waited},
    replay::destinations,
};

/// The number of failing messages that are named for each Destination.
const FAILING_NAMED: usize = 3;

/// Late messages that are the first of their queues, by Destination. Those without one yet have an empty name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    /// An attempt has failed.
    pub failing: BTreeMap<String, LateGroup>,
    /// They were never tried.
    pub due: BTreeMap<String, LateGroup>,
    /// More rows wait than were read.
    pub is_cut: bool,
}

/// Such messages of one Destination.
#[derive(Debug, Clone)]
pub(crate) struct LateGroup {
    pub count: usize,
    /// When the oldest was first due.
    pub since: Option<Instant>,
    /// Those with the most messages behind them. There is at least one.
    pub examples: Vec<Diagnosis>,
}

/// The first row of a queue in the sample, with the number of those behind it.
type Front<'a> = (&'a WaitingRow, usize);

pub(super) async fn take(explainer: Explainer<'_>, first_free_row: Option<Position>) -> Result<Sample, Fault> {
    let history = explainer.history;
    let mut rows = history.waiting_rows(WaitingQuery::From(i64::MIN)).await?;
    let is_cut = rows.len() >= ROWS_MAX;
    if is_cut {
        let further = first_free_row.filter(|it| Some(it.sequence) > rows.last().and_then(|last| last.row.sequence));
        let at_work = further.map(|it| WaitingQuery::From(it.sequence));
        for query in [WaitingQuery::Retries, WaitingQuery::Newest].into_iter().chain(at_work) {
            rows.extend(history.waiting_rows(query).await?);
        }
    }
    rows.retain(|it| waited(it) >= LATE);
    rows.sort_by_key(|it| (it.row.sequence, it.row.id));
    rows.dedup_by_key(|it| it.row.id);
    let fronts = without_held(explainer, fronts(explainer, &rows)).await?;
    let (failing, mut due): (Vec<Front<'_>>, Vec<Front<'_>>) =
        fronts.into_iter().partition(|(it, _)| own_reason(it) == Reason::Retrying);
    // The other messages of a failing endpoint wait for that endpoint.
    let failing_endpoints: HashSet<&str> = failing.iter().filter_map(|(it, _)| it.row.endpoint()).collect();
    due.retain(|(it, _)| it.row.endpoint().is_none_or(|id| !failing_endpoints.contains(id)));
    Ok(Sample {
        failing: by_destination(explainer, failing, Reason::Retrying, FAILING_NAMED).await?,
        due: by_destination(explainer, due, Reason::Due, 1).await?,
        is_cut,
    })
}

fn fronts<'a>(explainer: Explainer<'_>, rows: &'a [WaitingRow]) -> Vec<Front<'a>> {
    let mut fronts: Vec<Front<'a>> = Vec::new();
    let mut places = HashMap::new();
    for message in rows {
        let place = queue_of(explainer.relay, &message.row).map(|queue| *places.entry(queue).or_insert(fronts.len()));
        match place.and_then(|place| fronts.get_mut(place)) {
            Some((_, behind)) => *behind += 1,
            None => fronts.push((message, 0)),
        }
    }
    fronts
}

/// Removes the queues that wait for a dead letter, which have a cause of their own.
async fn without_held<'a>(explainer: Explainer<'_>, mut fronts: Vec<Front<'a>>) -> Result<Vec<Front<'a>>, Fault> {
    let keys: HashSet<&str> = fronts.iter().filter_map(|(it, _)| it.row.key.as_deref()).collect();
    let dead_letters = explainer.dead_letters(&Vec::from_iter(keys)).await?;
    fronts.retain(|(it, _)| !dead_letters.iter().any(|dead| explainer.holds(&dead.row, &it.row)));
    Ok(fronts)
}

async fn by_destination(
    explainer: Explainer<'_>,
    fronts: Vec<Front<'_>>,
    reason: Reason,
    named: usize,
) -> Result<BTreeMap<String, LateGroup>, Fault> {
    let mut sorted = BTreeMap::<&str, Vec<Front<'_>>>::new();
    for front in fronts {
        let names = destinations(&front.0.row, &explainer.relay.routes);
        sorted.entry(names.first().copied().unwrap_or_default()).or_default().push(front);
    }
    let mut groups = BTreeMap::new();
    for (name, mut fronts) in sorted {
        let longest = fronts.iter().map(|(it, _)| waited(it)).max().unwrap_or_default();
        fronts.sort_by_key(|(it, behind)| Reverse((*behind, it.row.attempt)));
        let mut examples = Vec::new();
        for (message, _) in fronts.iter().take(named) {
            // Its queue may begin outside of the sample, and wait for something else.
            let first = explainer.diagnose((*message).clone()).await?.first().clone();
            if first.reason == reason && first.destinations.first().is_none_or(|it| it == name) {
                examples.push(first);
            }
        }
        if !examples.is_empty() {
            let since = Instant::now().checked_sub(longest);
            groups.insert(name.to_owned(), LateGroup { count: fronts.len(), since, examples });
        }
    }
    Ok(groups)
}
