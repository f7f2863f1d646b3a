//! Decides when a ready worker gives up its lanes, and when it takes them back. It does no I/O.
//!
//! It steps aside for a worker that does strictly better: a destination works only there, and none works only here.
//! Each change needs a reason that has lasted, and a worker that steps aside again stays away for longer.

use std::time::Duration;

use crate::{
    outbox::evidence::{Connection, Deliveries, Evidence},
    worker::peers::{Connector, WorkerRecord},
};

/// Only messages show whether a receiver accepts this worker again. A try delays them, so it is rare.
const RETRY_REFUSED_AFTER: Duration = Duration::from_secs(300);
const DOUBLINGS_MAX: u32 = 3;
/// After an outage, one worker succeeds first. The others have followed within this time.
const NAMED_AFTER: Duration = Duration::from_secs(10);
/// After this long with lanes, earlier trouble no longer counts.
const FORGIVEN_AFTER: Duration = Duration::from_secs(3_600);

/// Whether a worker wants lanes now.
#[derive(Default)]
pub struct Decision {
    pub is_aside: bool,
    pub trouble: Option<String>,
    /// The worker gets lanes again, and its earlier failures no longer count.
    pub tries_again: bool,
}

#[derive(Default)]
pub struct Serving {
    aside_for: Option<Disadvantage>,
    /// Since when there has been a reason to step aside, or to return.
    reason_since: Option<Duration>,
    /// Since when it has done worse than another worker in any way.
    trouble_since: Option<Duration>,
    returned_at: Option<Duration>,
    doublings: u32,
    /// When the messages for which it had stepped aside have failed for their next worker too.
    excused_at: Option<Duration>,
}

/// A destination that fails here and works for another worker.
struct Disadvantage {
    destination: Connector,
    reason: String,
    /// The connection works, but the messages fail.
    is_refusal: bool,
}

impl Serving {
    /// The destination that this worker has stepped aside for.
    pub fn waits_for(&self) -> Option<&Connector> {
        self.aside_for.as_ref().map(|it| &it.destination)
    }

    /// `has_just_failed` tells whether an attempt at a destination has failed within the last seconds.
    pub fn decide(
        &mut self,
        own: &WorkerRecord,
        others: &[&WorkerRecord],
        has_just_failed: impl Fn(&Connector) -> bool,
        patience: Duration,
        now: Duration,
    ) -> Decision {
        let serving: Vec<&WorkerRecord> =
            others.iter().copied().filter(|it| !it.standing.is_aside && !it.rollout.is_candidate).collect();
        if let Some(cause) = &self.aside_for {
            let (delay, trouble) = (self.delay_of_return(cause, own, &serving, patience), cause.describe());
            let fails_too = |id: &String| serving.iter().any(|it| it.findings.also_failed.contains(id));
            let is_of_messages =
                |it: &Evidence| it.refusal.as_ref().is_some_and(|it| it.messages.iter().all(fails_too));
            if cause.is_refusal && own.shows(&cause.destination, is_of_messages) {
                self.excused_at = Some(now);
            } else if !self.has_lasted(delay, now) {
                return Decision { is_aside: true, trouble: Some(trouble), ..Decision::default() };
            }
            (self.aside_for, self.reason_since, self.returned_at) = (None, None, Some(now));
            self.trouble_since = None;
            return Decision { tries_again: true, ..Decision::default() };
        }
        let is_excused = self.excused_at.is_some_and(|at| now < at + RETRY_REFUSED_AFTER);
        let against = |other: &&WorkerRecord| disadvantage(own, other).filter(|it| !(it.is_refusal && is_excused));
        let trouble = serving.iter().find_map(against).map(|it| it.describe());
        self.trouble_since = trouble.as_ref().map(|_| self.trouble_since.unwrap_or(now));
        let trouble = trouble.filter(|_| self.trouble_since.is_some_and(|since| now >= since + NAMED_AFTER));
        let cause = serving.iter().filter(|other| is_no_worse(other, own)).find_map(against);
        // Old failures may be those of an outage that has ended for all workers.
        let is_current = cause.as_ref().is_some_and(|it| !it.is_refusal || has_just_failed(&it.destination));
        if self.has_lasted(cause.is_some().then_some(patience), now) && is_current {
            let is_repeat = self.returned_at.is_some_and(|at| now < at + FORGIVEN_AFTER);
            self.doublings = if is_repeat { (self.doublings + 1).min(DOUBLINGS_MAX) } else { 0 };
            (self.aside_for, self.reason_since) = (cause, None);
        }
        Decision { is_aside: self.aside_for.is_some(), trouble, ..Decision::default() }
    }

    /// How long the present state has to last before this worker returns. `None` if it has no reason to return.
    fn delay_of_return(
        &self,
        cause: &Disadvantage,
        own: &WorkerRecord,
        serving: &[&WorkerRecord],
        patience: Duration,
    ) -> Option<Duration> {
        let is_needed = serving.iter().all(|other| disadvantage(other, own).is_some_and(|it| !it.is_refusal));
        let Some(evidence) = own.findings.connectors.get(&cause.destination).filter(|_| !is_needed) else {
            return Some(patience);
        };
        let others_fail = serving.iter().all(|it| it.shows(&cause.destination, |it| it.deliveries == Deliveries::Fail));
        let delay = if cause.is_refusal && !others_fail { RETRY_REFUSED_AFTER } else { patience };
        evidence.connects().then(|| delay * (1 << self.doublings))
    }

    fn has_lasted(&mut self, delay: Option<Duration>, now: Duration) -> bool {
        self.reason_since = delay.map(|_| self.reason_since.unwrap_or(now));
        self.reason_since.zip(delay).is_some_and(|(since, delay)| now >= since + delay)
    }
}

impl Disadvantage {
    fn describe(&self) -> String {
        format!("{}: {}", self.destination, self.reason)
    }
}

/// Compares connections with connections, and deliveries with deliveries.
fn disadvantage(worker: &WorkerRecord, other: &WorkerRecord) -> Option<Disadvantage> {
    worker.destinations().find_map(|(destination, here)| {
        let there = other.findings.connectors.get(destination).filter(|it| !it.is_broken())?;
        let (reason, is_refusal) = match (&here.connection, &here.refusal) {
            (Connection::Fails(reason), _) => there.connects().then_some((reason, false))?,
            (_, Some(refusal)) if refusal.is_widespread && there.is_reliable => (&refusal.reason, true),
            _ => return None,
        };
        Some(Disadvantage { destination: destination.clone(), reason: reason.clone(), is_refusal })
    })
}

/// Whether every destination that is broken for `worker` is broken for `other` too.
fn is_no_worse(worker: &WorkerRecord, other: &WorkerRecord) -> bool {
    worker.destinations().all(|(destination, it)| !it.is_broken() || other.shows(destination, Evidence::is_broken))
}
