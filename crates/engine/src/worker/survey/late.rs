//! Sums up the late messages of this worker's lanes by destination.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use queuebox_core::{LaneSet, Uuid, ports::endpoints::endpoint_of};

use crate::{
    late::{FAILING_NAMED, LATE, LateMessages, Overdue},
    outbox::{Reason, SurveyedRow, expiry::duration, routing::Routes},
};

/// The rows of a look that wait for the same first one.
struct Queue<'a> {
    first: &'a SurveyedRow,
    last: Uuid,
    behind: usize,
}

/// `is_cut` says that more rows wait than the look has read.
pub fn find(rows: &[SurveyedRow], lanes: LaneSet, is_cut: bool, routes: &Routes) -> Vec<LateMessages> {
    let mut by_destination = BTreeMap::<Option<usize>, Vec<Queue<'_>>>::new();
    for queue in queues(rows, lanes) {
        by_destination.entry(queue.first.destination).or_default().push(queue);
    }
    let of_destination = |(destination, queues): (Option<usize>, Vec<Queue<'_>>)| {
        let (failing, mut due): (Vec<_>, Vec<_>) = queues.into_iter().partition(|it| it.first.row.version.attempt > 0);
        // The other messages of a failing endpoint wait for that endpoint.
        let failing_endpoints: HashSet<&str> = failing.iter().filter_map(Queue::endpoint).collect();
        due.retain(|it| duration(-it.first.row.due_in_us) >= LATE && !it.first.has_failing_endpoint);
        due.retain(|it| it.endpoint().is_none_or(|id| !failing_endpoints.contains(id)));
        let overdue = due.first().map(|longest| Overdue {
            queues: due.len(),
            message: longest.last,
            is_blocked: longest.behind > 0,
            is_in_flight: longest.first.reason == Reason::Response,
        });
        (!failing.is_empty() || overdue.is_some()).then(|| LateMessages {
            destination: destination.map(|to| routes.names[to].to_string()),
            obstacle: None,
            failing: failing.len(),
            failing_examples: failing.iter().take(FAILING_NAMED).map(|it| it.first.row.position.id).collect(),
            overdue,
            is_cut,
        })
    };
    by_destination.into_iter().filter_map(of_destination).collect()
}

/// The longest queues come first. Those that wait for a dead letter have a cause of their own.
fn queues(rows: &[SurveyedRow], lanes: LaneSet) -> Vec<Queue<'_>> {
    let (mut queues, mut places) = (Vec::<Queue<'_>>::new(), HashMap::new());
    let counts = |it: &&SurveyedRow| !matches!(it.reason, Reason::Scheduled | Reason::DeadLetter(_));
    for it in rows.iter().filter(|it| lanes.contains(it.row.lane)).filter(counts) {
        if it.is_first() {
            places.insert(it.front, queues.len());
            queues.push(Queue { first: it, last: it.front, behind: 0 });
        } else if let Some(queue) = places.get(&it.front).and_then(|place| queues.get_mut(*place)) {
            // A row that is still to be copied finishes at once, and its copy waits instead.
            if it.row.destination == queue.first.row.destination {
                queue.last = it.row.position.id;
            }
            queue.behind += 1;
        }
    }
    queues.sort_by_key(|it| Reverse((it.behind, it.first.row.version.attempt)));
    queues
}

impl Queue<'_> {
    fn endpoint(&self) -> Option<&str> {
        endpoint_of(self.first.row.destination.as_deref())
    }
}
