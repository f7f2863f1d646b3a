//! The numbers in the status of a Relay. They are written at most every 30 seconds, and only if they changed by a
//! tenth, or from or to zero.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use queuebox_api::spec::status::{BacklogStatus, RelayStatus};
use queuebox_api::value::short_age;

use crate::plan::{
    sample::{age, freshest_of_both_tables, work},
    workers::RelayView,
};

/// Minimum time between two updates of the numbers.
const NUMBERS_EVERY: Duration = Duration::from_secs(30);
/// Time without a new count after which the columns of `kubectl get` become empty.
const NUMBERS_KEPT: Duration = Duration::from_secs(300);

/// A status with only `backlog`, and its part for the columns.
pub(super) fn numbers(view: &RelayView<'_>, now: Timestamp) -> RelayStatus {
    let RelayStatus { backlog, pending, oldest, dead, .. } = view.status.clone();
    let before = backlog.clone().unwrap_or_default();
    let counted_at = before.observed_at.map(|time| time.0);
    let is_shown = pending.is_some();
    let kept = RelayStatus { backlog, pending, oldest, dead, ..RelayStatus::default() };
    let Some((at, counted)) = freshest_of_both_tables(view.samples, now) else {
        let is_current = counted_at.is_some_and(|at| age(at, now) < NUMBERS_KEPT);
        return if is_current { kept } else { RelayStatus { backlog: kept.backlog, ..RelayStatus::default() } };
    };
    let outbox = &counted.outbox;
    let dead = outbox.dead + counted.inbox.iter().map(|source| source.dead).sum::<i64>();
    #[allow(clippy::cast_possible_truncation, reason = "ages in seconds")]
    let oldest = outbox.oldest_due_age_seconds as i64;
    let fresh = BacklogStatus {
        pending: Some(outbox.pending),
        startable: work(view.samples, now).map(|work| work.rows),
        oldest_seconds: Some(oldest),
        dead: Some(dead),
        observed_at: Some(Time(at)),
    };
    let has_moved = has_moved(before.pending, fresh.pending)
        || has_moved(before.startable, fresh.startable)
        || has_moved(before.oldest_seconds, fresh.oldest_seconds)
        || has_moved(before.dead, fresh.dead);
    if counted_at.is_some_and(|at| age(at, now) < NUMBERS_EVERY || !has_moved) && is_shown {
        return kept;
    }
    RelayStatus {
        backlog: Some(fresh),
        pending: Some(outbox.pending),
        oldest: Some(short_age(oldest)),
        dead: Some(dead),
        ..RelayStatus::default()
    }
}

/// Whether a number changed by a tenth, or from or to zero.
fn has_moved(before: Option<i64>, now: Option<i64>) -> bool {
    match (before, now) {
        (None, None) => false,
        (Some(before), Some(now)) => {
            (before == 0) != (now == 0) || (before - now).unsigned_abs() * 10 > before.unsigned_abs()
        }
        _ => true,
    }
}
