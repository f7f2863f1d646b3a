//! When to look for rows: at once while there are more, soon after the last one, at the poll interval when
//! idle, and with back-off while the database fails.
//!
//! > The workers of a Relay share one budget of statements. Scans and small writes wait for it, and so become fewer and larger.
//!
//! A stream of messages is scanned for as often as the budget allows. A worker that has been quiet for long and that the
//! database notifies *rests*: its polls are [`REST`] apart, and only find what no notification announces.

use std::time::Duration;

use queuebox_core::retry::Backoff;
use tokio::time::Instant;

use super::arrivals::Arrivals;
use crate::outbox::scheduler::PollScope;

/// The time between two statements of a single worker, for few arrivals and for very many. Most statements of a fast
/// stream find rows, and so cause another one that reads them.
const GAP_MIN: Duration = Duration::from_millis(4);
const GAP_MAX: Duration = Duration::from_millis(12);
/// After a poll that found nothing; doubles up to the poll interval.
const PAUSE_FIRST: Duration = Duration::from_millis(2);
const BACKOFF_FIRST: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The pause of a resting worker.
const REST: Duration = Duration::from_secs(2);
/// The quiet before it rests. A transaction that inserted while the worker was busy sends no notification.
const QUIET: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Busy,
    /// It would rest, but goes on polling the outbox, because rows wait there or a scan is due soon.
    Watching,
    Resting,
}

pub struct PollSchedule {
    interval: Duration,
    pub look_at: Instant,
    pauses: Backoff,
    /// While the database fails: why, and the pauses between tries.
    pub failing: Option<(queuebox_core::ErrorText, Backoff)>,
    arrivals: Arrivals,
    /// The number of workers, as it follows from this one's share of the lanes.
    workers: f64,
    /// When the last statement began that the budget had room for.
    spent_at: Option<Instant>,
    /// What to tell the database next: whether inserts are to wake this worker (contract 5.5).
    pub idle_wanted: Option<bool>,
    /// What it was told; `None` = unknown.
    pub idle_written: Option<bool>,
    quiet_since: Instant,
    activity: Activity,
    /// Rows came without a notification while the worker rested. It does not rest again before it gets one.
    misses_notifications: bool,
}

impl PollSchedule {
    pub fn new(interval: Duration, now: Instant) -> Self {
        let interval = interval.max(Duration::from_millis(1));
        let pauses = Backoff::new(PAUSE_FIRST, interval.max(PAUSE_FIRST));
        Self {
            interval,
            look_at: now,
            pauses,
            failing: None,
            arrivals: Arrivals::new(now),
            workers: 1.0,
            spent_at: None,
            idle_wanted: None,
            idle_written: None,
            quiet_since: now,
            activity: Activity::Busy,
            misses_notifications: false,
        }
    }

    /// Whether the worker's other tasks may ask the database less often.
    pub fn is_quiet(&self) -> bool {
        self.activity != Activity::Busy
    }

    pub fn scope(&self, now: Instant) -> PollScope {
        match now >= self.look_at {
            false => PollScope::Known,
            true if self.pauses.nominal() > PAUSE_FIRST => PollScope::Everything,
            true => PollScope::New,
        }
    }

    pub fn set_lanes(&mut self, own: u32, all: u8) {
        self.workers = f64::from(all) / f64::from(own.max(1));
    }

    /// When the budget has room for the next statement, unless it has now. Each further worker adds half of the gap, so
    /// all of them together stay below twice the statements of one.
    pub fn budget_at(&self, now: Instant) -> Option<Instant> {
        let alone = GAP_MAX.mul_f64(self.arrivals.speed()).max(GAP_MIN);
        let gap = alone.mul_f64((1.0 + self.workers) / 2.0).min(self.interval);
        self.spent_at.map(|at| at + gap).filter(|at| now < *at)
    }

    /// A statement begins. One that could not wait for the budget does not put off those that do.
    pub fn spend(&mut self, now: Instant) {
        if self.budget_at(now).is_none() {
            self.spent_at = Some(now);
        }
    }

    /// Takes the end of a scan, and decides whether inserts are to wake the worker. Only a worker that `keeps_up`
    /// asks for that.
    pub fn scanned_up_to(&mut self, cursor: i64, keeps_up: bool, now: Instant) {
        // The rows of other workers count too, because they show that the workers have something to divide.
        if self.arrivals.scanned_up_to(cursor, now) {
            self.note_work(now);
        }
        self.idle_wanted = if self.arrivals.is_stream(now) { Some(false) } else { keeps_up.then_some(true) };
    }

    pub fn notified(&mut self, now: Instant) {
        self.misses_notifications = false;
        // Lone messages are too few to be worth waiting for each other.
        self.spent_at.take_if(|_| !self.arrivals.is_stream(now));
        self.look_now(now);
    }

    fn note_work(&mut self, now: Instant) {
        self.misses_notifications |= self.activity == Activity::Resting;
        self.quiet_since = now;
        self.activity = Activity::Busy;
    }

    pub fn look_now(&mut self, now: Instant) {
        self.quiet_since = now;
        self.activity = Activity::Busy;
        if self.failing.is_none() {
            self.pauses.reset();
            self.look_at = now;
        }
    }

    /// Written outcomes have made room.
    pub fn look_soon(&mut self, now: Instant) {
        self.pauses.reset();
        self.look_at = self.look_at.min(now + PAUSE_FIRST);
    }

    /// Nothing can be read now. Written outcomes or a wake-up bring the next look forward.
    pub fn look_later(&mut self, now: Instant) {
        self.look_at = now + self.interval;
        // Without scans, a stream would go unnoticed.
        self.idle_wanted = Some(false);
    }

    /// A scan begins, whose result sets the next look. A wake-up meanwhile is kept: the scan may miss its row.
    pub fn scanning(&mut self, now: Instant) {
        self.look_at = now + self.interval + BACKOFF_MAX;
    }

    pub fn found_rows(&mut self, now: Instant) {
        self.note_work(now);
        self.look_now(now);
    }

    /// `may_rest`: the database notifies. `scan_at`: when a scan is needed in any case.
    pub fn found_nothing(&mut self, is_idle: bool, may_rest: bool, scan_at: Option<Instant>, now: Instant) {
        let pause = self.pauses.pause_without_jitter();
        if !is_idle {
            self.note_work(now);
        }
        let is_announced = may_rest && self.idle_written == Some(true) && !self.misses_notifications;
        self.activity = if !is_announced || now < self.quiet_since + QUIET {
            Activity::Busy
        } else if scan_at.is_some_and(|at| at <= now + REST) {
            Activity::Watching
        } else {
            Activity::Resting
        };
        let pause = if self.activity == Activity::Resting { REST } else { pause };
        let next = if self.arrivals.is_stream(now) { self.budget_at(now).unwrap_or(now) } else { now + pause };
        self.look_at = self.look_at.min(next).min(scan_at.unwrap_or(self.look_at));
    }

    pub fn failed(&mut self, why: queuebox_core::ErrorText, now: Instant) {
        let mut backoff = self.failing.take().map_or(Backoff::new(BACKOFF_FIRST, BACKOFF_MAX), |(_, backoff)| backoff);
        self.look_at = now + backoff.pause_without_jitter();
        self.failing = Some((why, backoff));
        self.activity = Activity::Busy;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(100);

    /// A scan at the time that the schedule asks for. Returns the pause after it.
    fn scan(schedule: &mut PollSchedule, is_idle: bool, may_rest: bool, scan_at: Option<Instant>) -> Duration {
        let now = schedule.look_at;
        schedule.scanning(now);
        schedule.scanned_up_to(0, true, now);
        schedule.found_nothing(is_idle, may_rest, scan_at, now);
        schedule.idle_written = schedule.idle_wanted.take().or(schedule.idle_written);
        schedule.look_at - now
    }

    /// The longest pause within twenty seconds without rows.
    fn longest_pause(schedule: &mut PollSchedule, may_rest: bool) -> Duration {
        let (end, mut longest) = (schedule.look_at + 2 * QUIET, Duration::ZERO);
        while schedule.look_at < end {
            longest = longest.max(scan(schedule, true, may_rest, None));
        }
        longest
    }

    #[test]
    fn only_a_notified_worker_rests() {
        let mut schedule = PollSchedule::new(INTERVAL, Instant::now());
        assert_eq!(longest_pause(&mut schedule, false), INTERVAL);
        assert_eq!(longest_pause(&mut schedule, true), REST);
        assert_eq!(scan(&mut schedule, true, false, None), INTERVAL, "LISTEN has failed");
    }

    #[test]
    fn a_row_without_a_notification_ends_resting_until_one_comes() {
        let mut schedule = PollSchedule::new(INTERVAL, Instant::now());
        assert_eq!(longest_pause(&mut schedule, true), REST);
        scan(&mut schedule, false, true, None);
        assert_eq!(longest_pause(&mut schedule, true), INTERVAL);
        schedule.notified(schedule.look_at);
        assert_eq!(scan(&mut schedule, false, true, None), PAUSE_FIRST);
        assert_eq!(longest_pause(&mut schedule, true), REST);
    }

    #[test]
    fn a_resting_worker_is_on_time_for_a_scheduled_row() {
        let mut schedule = PollSchedule::new(INTERVAL, Instant::now());
        longest_pause(&mut schedule, true);
        let due = schedule.look_at + Duration::from_millis(5_050);
        while schedule.look_at < due {
            scan(&mut schedule, true, true, Some(due));
        }
        assert_eq!(schedule.look_at, due);
        scan(&mut schedule, false, true, None);
        assert_eq!(longest_pause(&mut schedule, true), REST);
    }

    #[test]
    fn a_stream_and_further_workers_stretch_the_gap() {
        let mut schedule = PollSchedule::new(INTERVAL, Instant::now());
        let now = schedule.look_at;
        let gap = |schedule: &PollSchedule| schedule.budget_at(now).map(|at| (at - now).as_millis());
        schedule.spend(now);
        schedule.scanned_up_to(1_000_000, true, now);
        assert_eq!((gap(&schedule), schedule.idle_wanted), (Some(4), Some(true)));
        schedule.scanned_up_to(1_001_000, true, now);
        schedule.notified(now);
        assert_eq!((gap(&schedule), schedule.idle_wanted), (Some(12), Some(false)));
        schedule.set_lanes(16, 64);
        assert_eq!(gap(&schedule), Some(30));
        schedule.scanned_up_to(1_001_000, true, now + 2 * INTERVAL);
        assert_eq!(schedule.idle_wanted, Some(true));
    }

    #[test]
    fn a_lone_message_does_not_wait_for_the_budget() {
        let mut schedule = PollSchedule::new(INTERVAL, Instant::now());
        let now = schedule.look_at;
        schedule.spend(now);
        schedule.notified(now);
        assert_eq!(schedule.budget_at(now), None);
    }
}
