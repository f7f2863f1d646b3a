//! The number of workers of a Relay: fixed, set through `/scale`, or computed from the backlog.
//!
//! Rules for the backlog: the number is the larger of two targets, one for the rows that could start and one for their
//! age. Differences of up to 10 % are ignored. There are never more workers than lanes with work. The number grows by
//! at most 4, or to the double, within a minute. It stays until a backlog is gone, and shrinks only after a lower target
//! has lasted five minutes. Without a recent count it stays.

use std::{collections::VecDeque, time::Duration};

use k8s_openapi::jiff::Timestamp;
use queuebox_api::spec::relay::AutoscalingSpec;

use super::sample::{Work, age};

/// Relative difference to the target that is ignored.
const TOLERANCE: f64 = 0.1;
/// Time window in which growth is limited.
const UP_WINDOW: Duration = Duration::from_secs(60);
/// How long a lower target must last.
const DOWN_WINDOW: Duration = Duration::from_secs(300);
/// Workers that may be added within [`UP_WINDOW`], or the double if that is more.
const UP_STEP: i32 = 4;
/// The default of `targetPending`.
const TARGET_PENDING: i64 = 5_000;

/// What the scaling of one Relay remembers. It is lost with the process, and the next one waits its five minutes again.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Memory {
    began: Option<Timestamp>,
    wishes: VecDeque<(Timestamp, i32)>,
    sizes: VecDeque<(Timestamp, i32)>,
}

/// What sets the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setter {
    /// `spec.replicas`, set manually or through `/scale`.
    Fixed,
    /// The backlog.
    BuiltIn,
    /// The Relay is paused.
    Paused,
}

/// Why the number is not higher, or not lower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limit {
    /// `maxReplicas`.
    Maximum,
    /// The number of lanes with work.
    Lanes(u32),
    /// Growth is limited.
    Pace,
    /// The target is lower, but not for five minutes yet.
    Stabilizing,
}

/// The number with its reasons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// Workers.
    pub replicas: i32,
    /// What set it.
    pub setter: Setter,
    /// What limits it.
    pub limit: Option<Limit>,
    /// Whether there is no recent count.
    pub metrics_lost: bool,
}

/// `spec.replicas`.
pub fn fixed(replicas: Option<i32>) -> Decision {
    let replicas = replicas.unwrap_or(1).max(0);
    Decision { replicas, setter: Setter::Fixed, limit: None, metrics_lost: false }
}

/// None.
pub fn paused() -> Decision {
    Decision { replicas: 0, setter: Setter::Paused, limit: None, metrics_lost: false }
}

/// Computes the number from the backlog. `current` is what the Deployment currently asks for, 0 if there is none.
pub fn built_in(
    spec: &AutoscalingSpec,
    current: i32,
    work: Option<Work>,
    memory: &mut Memory,
    now: Timestamp,
) -> Decision {
    let min = spec.min_replicas.unwrap_or(1).max(1);
    let max = spec.max_replicas.max(min);
    let in_bounds = current.clamp(min, max);
    let decide = |replicas, limit, metrics_lost| Decision { replicas, setter: Setter::BuiltIn, limit, metrics_lost };
    memory.remember_size(in_bounds, now);
    let Some(work) = work else {
        return decide(in_bounds, None, true);
    };
    let (wish, mut limit) = needed(spec, in_bounds, work);
    if wish > max {
        limit = Some(Limit::Maximum);
    }
    let wish = wish.clamp(min, max);
    memory.remember_wish(wish, now);
    if wish > in_bounds {
        let base = memory.smallest(now);
        let allowed = (base + UP_STEP).max(base * 2);
        if wish > allowed {
            return decide(allowed.max(in_bounds), Some(Limit::Pace), false);
        }
        return decide(wish, limit, false);
    }
    let settled = memory.largest_wish(now);
    if wish < in_bounds && settled.is_none_or(|settled| settled > wish) {
        let held = settled.map_or(in_bounds, |settled| settled.min(in_bounds));
        return decide(held, Some(Limit::Stabilizing), false);
    }
    decide(wish, limit, false)
}

/// The number that another autoscaler should aim at, by the default targets. It adds its own bounds and delays.
pub fn needed_by_default(current: i32, work: Work) -> i32 {
    let spec =
        AutoscalingSpec { min_replicas: None, max_replicas: i32::MAX, target_pending: None, target_oldest_age: None };
    needed(&spec, current.max(1), work).0
}

/// The rows for an autoscaler that only divides them by its target, and so does not know that a lane has one worker.
pub fn rows_to_share(work: Work) -> i64 {
    let most = if work.lanes > 1 { i64::from(work.lanes) * TARGET_PENDING } else { 1 };
    work.rows.min(most)
}

/// The number of workers that the work needs, before the bounds and delays.
fn needed(spec: &AutoscalingSpec, current: i32, work: Work) -> (i32, Option<Limit>) {
    let wish = wished(spec, current, work);
    let limit = (wish > in_lanes(work.lanes)).then_some(Limit::Lanes(work.lanes));
    let kept = current.min(in_lanes(work.late_lanes));
    (wish.min(in_lanes(work.lanes)).max(kept), limit)
}

fn in_lanes(lanes: u32) -> i32 {
    i32::try_from(lanes).unwrap_or(i32::MAX).max(1)
}

/// The larger target, before any limit.
#[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "counts and ages far below 2^53")]
fn wished(spec: &AutoscalingSpec, current: i32, work: Work) -> i32 {
    let target = spec.target_pending.unwrap_or(TARGET_PENDING).max(1) as f64;
    let age_target = spec.target_oldest_age.map_or(Duration::from_secs(30), |it| it.0).as_secs_f64();
    let rows = work.rows.max(0) as f64;
    let oldest = work.oldest_age_seconds.max(0.0);
    let by_rows = tolerated(rows / target, current);
    let by_age = if rows == 0.0 { 0 } else { tolerated(f64::from(current) * oldest / age_target, current) };
    by_rows.max(by_age)
}

/// The next whole number, or `current` if it is close enough.
#[allow(clippy::cast_possible_truncation, reason = "bounded before")]
fn tolerated(workers: f64, current: i32) -> i32 {
    let ratio = workers / f64::from(current.max(1));
    if (1.0 - TOLERANCE..=1.0 + TOLERANCE).contains(&ratio) {
        return current;
    }
    workers.ceil().clamp(0.0, 1_000_000.0) as i32
}

impl Memory {
    fn remember_size(&mut self, size: i32, now: Timestamp) {
        self.began.get_or_insert(now);
        forget(&mut self.sizes, UP_WINDOW, now);
        self.sizes.push_back((now, size));
    }

    fn remember_wish(&mut self, wish: i32, now: Timestamp) {
        forget(&mut self.wishes, DOWN_WINDOW, now);
        self.wishes.push_back((now, wish));
    }

    /// Lowest number of workers within the last minute.
    fn smallest(&self, now: Timestamp) -> i32 {
        let recent = self.sizes.iter().filter(|(at, _)| age(*at, now) <= UP_WINDOW);
        recent.map(|(_, size)| *size).min().unwrap_or(1).max(1)
    }

    /// Highest target of the last five minutes. `None` during the first five minutes.
    fn largest_wish(&self, now: Timestamp) -> Option<i32> {
        let watched = self.began.is_some_and(|began| age(began, now) >= DOWN_WINDOW);
        watched.then(|| self.wishes.iter().map(|(_, wish)| *wish).max()).flatten()
    }
}

/// Drops what is older than the window.
fn forget(list: &mut VecDeque<(Timestamp, i32)>, window: Duration, now: Timestamp) {
    while list.front().is_some_and(|(at, _)| age(*at, now) > window) {
        list.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(min: i32, max: i32) -> AutoscalingSpec {
        AutoscalingSpec {
            min_replicas: Some(min),
            max_replicas: max,
            target_pending: Some(100),
            target_oldest_age: None,
        }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn rows(rows: i64, oldest_age_seconds: f64) -> Work {
        Work { rows, oldest_age_seconds, lanes: 64, late_lanes: 0 }
    }

    #[test]
    fn grows_by_the_larger_wish_at_the_allowed_pace() {
        let mut memory = Memory::default();
        let decision = built_in(&spec(1, 20), 1, Some(rows(1_200, 1.0)), &mut memory, at(0));
        assert_eq!((decision.replicas, decision.limit), (5, Some(Limit::Pace)));
        let decision = built_in(&spec(1, 20), 5, Some(rows(1_200, 1.0)), &mut memory, at(15));
        assert_eq!(decision.replicas, 5, "the minute is not over");
        let decision = built_in(&spec(1, 20), 5, Some(rows(1_200, 1.0)), &mut memory, at(80));
        assert_eq!(decision.replicas, 10);
        let decision = built_in(&spec(1, 20), 10, Some(rows(1_200, 1.0)), &mut memory, at(160));
        assert_eq!((decision.replicas, decision.limit), (12, None));
    }

    #[test]
    fn age_counts_as_well_as_number() {
        let mut memory = Memory::default();
        let decision = built_in(&spec(1, 20), 2, Some(rows(10, 60.0)), &mut memory, at(0));
        assert_eq!(decision.replicas, 4);
        let decision = built_in(&spec(1, 20), 2, Some(rows(0, 600.0)), &mut Memory::default(), at(0));
        assert_eq!(decision.replicas, 2, "an age without rows is none");
    }

    #[test]
    fn a_tenth_is_tolerated() {
        let decision = built_in(&spec(1, 20), 10, Some(rows(1_090, 1.0)), &mut Memory::default(), at(0));
        assert_eq!(decision.replicas, 10);
        let decision = built_in(&spec(1, 20), 10, Some(rows(1_120, 1.0)), &mut Memory::default(), at(0));
        assert_eq!(decision.replicas, 12);
    }

    #[test]
    fn shrinks_only_after_five_minutes_of_lower_wishes() {
        let mut memory = Memory::default();
        let mut current = 8;
        for second in (0..300).step_by(15) {
            let decision = built_in(&spec(1, 20), current, Some(rows(0, 0.0)), &mut memory, at(second));
            assert_eq!((decision.replicas, decision.limit), (8, Some(Limit::Stabilizing)), "{second}");
            current = decision.replicas;
        }
        // A higher target in between lasts for its own five minutes.
        assert_eq!(built_in(&spec(1, 20), 8, Some(rows(300, 0.0)), &mut memory, at(300)).replicas, 3);
        assert_eq!(built_in(&spec(1, 20), 3, Some(rows(0, 0.0)), &mut memory, at(590)).replicas, 3);
        assert_eq!(built_in(&spec(1, 20), 3, Some(rows(0, 0.0)), &mut memory, at(601)).replicas, 1);
    }

    #[test]
    fn never_more_workers_than_lanes_with_something_to_do() {
        let hot = Work { lanes: 2, ..rows(100_000, 600.0) };
        let decision = built_in(&spec(1, 20), 1, Some(hot), &mut Memory::default(), at(0));
        assert_eq!((decision.replicas, decision.limit), (2, Some(Limit::Lanes(2))));
    }

    #[test]
    fn workers_stay_while_a_backlog_has_a_lane_for_them() {
        for (late_lanes, left) in [(64, 8), (3, 3), (0, 1)] {
            let work = Work { lanes: 0, late_lanes, ..rows(0, 0.0) };
            let mut memory = Memory::default();
            let mut current = 8;
            for second in (0..700).step_by(15) {
                current = built_in(&spec(1, 20), current, Some(work), &mut memory, at(second)).replicas;
            }
            assert_eq!(current, left, "{work:?}");
        }
    }

    #[test]
    fn a_lost_metric_holds() {
        let mut memory = Memory::default();
        for second in [0, 400, 4_000] {
            let decision = built_in(&spec(1, 20), 7, None, &mut memory, at(second));
            assert_eq!((decision.replicas, decision.metrics_lost), (7, true));
        }
        assert_eq!(
            built_in(&spec(2, 20), 0, None, &mut Memory::default(), at(0)).replicas,
            2,
            "a start begins with the least"
        );
    }

    #[test]
    fn bounds_hold_at_once() {
        let decision = built_in(&spec(1, 3), 5, None, &mut Memory::default(), at(0));
        assert_eq!(decision.replicas, 3, "maxReplicas was lowered");
        let decision = built_in(&spec(1, 3), 1, Some(rows(100_000, 0.0)), &mut Memory::default(), at(0));
        assert_eq!((decision.replicas, decision.limit), (3, Some(Limit::Maximum)));
    }
}
