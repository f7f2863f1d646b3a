//! The rollout check: what works for the running workers must work for a new one, before that one is ready. It does
//! no I/O.
//!
//! ```text
//!   without lanes ──routes and connections are as good──► trial ──it delivers, or gets no message──► admitted
//!         ▲                                                 │
//!         └────────────────its messages fail────────────────┘
//! ```
//!
//! The running workers get the messages of a failed trial next. If they fail there too, the trial does not count.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    Admission, Decision,
    record::{Connection, Connector, Deliveries, Evidence, Health},
};

/// An obstacle that lasts this long needs a user.
const CONFIRMED_AFTER: Duration = Duration::from_secs(15);
/// A confirmed obstacle expires this long after a running worker has last done better. So the restart of a receiver or
/// of an old pod admits no bad worker. The candidate has lanes meanwhile, and a success ends the obstacle at once.
const EXPIRES_AFTER: Duration = Duration::from_secs(120);
/// How long a trial waits for messages once it has lanes.
const TRIAL: Duration = Duration::from_secs(8);
/// The limit of a trial without lanes, with too few failures for a result, or after one that has failed.
const TRIAL_MAX: Duration = Duration::from_secs(30);
/// The pause after a failed trial. It doubles with each one, because they cost messages attempts.
const PAUSE: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(900);
/// The pause once the running workers have stopped delivering. They need it to try the failed messages.
const PAUSE_MIN: Duration = Duration::from_secs(20);

/// What a candidate knows about itself, in addition to its record.
pub struct Situation<'a> {
    pub own: &'a Health,
    pub others: &'a [&'a Health],
    /// A topic that running workers deliver, and for which it has no route.
    pub unrouted: Option<&'a str>,
    /// The running workers could deliver what a failed trial leaves behind.
    pub may_try: bool,
    pub has_lanes: bool,
    pub have_secrets_changed: bool,
    pub now: Duration,
}

#[derive(Default)]
pub struct Candidate {
    obstacles: BTreeMap<Subject, Obstacle>,
    phase: Phase,
    failed_trials: u32,
    /// The destinations that have failed in a trial, with the reason.
    refused: BTreeMap<Connector, String>,
    /// The destinations whose failed messages have failed for running workers too.
    excused: BTreeSet<Connector>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Routes,
    Connection(Connector),
    Deliveries(Connector),
}

struct Obstacle {
    text: String,
    since: Duration,
    /// When a running worker has last done better.
    seen_at: Duration,
}

/// Something that fails for the candidate.
struct Failure {
    subject: Subject,
    text: String,
    works_for_others: bool,
}

#[derive(Default, Clone, Copy)]
enum Phase {
    #[default]
    Checking,
    Trial {
        since: Duration,
        lanes_since: Option<Duration>,
    },
    Pause {
        since: Duration,
    },
}

impl Situation<'_> {
    fn running(&self) -> impl Iterator<Item = &Health> {
        self.others.iter().copied().filter(|it| !it.is_candidate)
    }

    fn running_shows(&self, connector: &Connector, test: impl Fn(&Evidence) -> bool) -> bool {
        self.running().any(|it| it.shows(connector, &test))
    }

    /// Whether a check is outstanding that could reveal an obstacle.
    fn awaits_check(&self) -> bool {
        self.own.connectors.iter().any(|(connector, own)| {
            let is_excused = self.running_shows(connector, Evidence::cannot_connect);
            !own.connects() && !is_excused && self.running_shows(connector, |_| true)
        })
    }
}

impl Candidate {
    pub fn decide(&mut self, situation: &Situation<'_>) -> (Decision, Admission) {
        let Situation { own, others, now, .. } = *situation;
        if situation.running().any(|it| it.has_template_of(own)) {
            return (Decision::default(), Admission::Admitted);
        }
        self.judge_refusals(situation);
        let awaited = self.awaited(situation);
        self.update_obstacles(self.failures(situation, &awaited), now);

        let keeps_from_lanes = |(subject, obstacle): (&Subject, &Obstacle)| match subject {
            Subject::Routes => true,
            Subject::Connection(_) => obstacle.seen_at == now,
            Subject::Deliveries(_) => false,
        };
        let is_checking = situation.awaits_check() || self.obstacles.iter().any(keeps_from_lanes);
        let had_trial = matches!(self.phase, Phase::Trial { .. });
        self.phase = if is_checking { Phase::Checking } else { self.next_phase(situation, &awaited) };
        let has_trial = matches!(self.phase, Phase::Trial { .. });

        // Once this worker is ready, the others of its template follow. So it must not overrule one that knows more.
        let has_blocked_twin = others.iter().any(|it| it.has_template_of(own) && it.trouble.is_some());
        let is_done = awaited.is_empty() || (self.is_trial_over(situation, &awaited) && !has_blocked_twin);
        if !is_checking && is_done && self.obstacles.is_empty() {
            return (Decision::default(), Admission::Admitted);
        }
        let texts: Vec<&str> = self.obstacles.values().map(|it| it.text.as_str()).collect();
        let trouble = (!texts.is_empty()).then(|| texts.join("; "));
        let admission = match &trouble {
            Some(why) if self.obstacles.values().any(Obstacle::is_confirmed) => Admission::Blocked(why.clone()),
            _ => Admission::Checking,
        };
        let is_aside = !(has_trial && situation.may_try);
        (Decision { is_aside, trouble, tries_again: has_trial && !had_trial }, admission)
    }

    fn judge_refusals(&mut self, situation: &Situation<'_>) {
        self.refused.retain(|destination, _| situation.own.shows(destination, |it| !it.has_delivered));
        for (destination, own) in situation.own.destinations().filter(|(_, it)| !it.has_delivered) {
            let Some(refusal) = &own.refusal else { continue };
            let fails_for_others = |id: &String| situation.running().any(|it| it.also_failed.contains(id));
            // Bad messages in a later trial do not undo the result of the first one.
            if self.failed_trials <= 1 && refusal.messages.iter().all(fails_for_others) {
                self.refused.remove(destination);
                self.excused.insert(destination.clone());
            } else if !self.excused.contains(destination) {
                self.refused.insert(destination.clone(), refusal.reason.clone());
            }
        }
    }

    /// The destinations to which running workers deliver, and this one has yet to.
    fn awaited<'a>(&self, situation: &Situation<'a>) -> Vec<&'a Connector> {
        let is_awaited = |(destination, own): &(&Connector, &Evidence)| {
            let delivers = |other: &Evidence| {
                matches!(other.deliveries, Deliveries::Succeed | Deliveries::Doubtful)
                    && (other.is_in_use || self.refused.contains_key(destination))
            };
            let is_open = own.connects() && !own.has_delivered && !self.excused.contains(destination);
            situation.may_try && is_open && situation.running_shows(destination, delivers)
        };
        situation.own.destinations().filter(is_awaited).map(|(destination, _)| destination).collect()
    }

    fn failures(&self, situation: &Situation<'_>, awaited: &[&Connector]) -> Vec<Failure> {
        let known = |subject: &Subject| self.obstacles.get(subject).map(|it| it.text.clone());
        // Routes do not change while a worker runs, so this stays although the topic may have become quiet.
        let unrouted = known(&Subject::Routes).or_else(|| {
            Some(format!("no route for topic {:?}, which the running workers deliver", situation.unrouted?))
        });
        let works_for_others = situation.running().next().is_some();
        let routes = unrouted.map(|text| Failure { subject: Subject::Routes, text, works_for_others });
        let connections = situation.own.connectors.iter().filter_map(|(connector, own)| {
            let subject = Subject::Connection(connector.clone());
            let text = match &own.connection {
                Connection::Works => return None,
                Connection::Unknown => known(&subject)?,
                Connection::Fails(reason) => format!("{connector}: {reason}"),
            };
            Some(Failure { subject, text, works_for_others: situation.running_shows(connector, Evidence::connects) })
        });
        let deliveries = self.refused.iter().map(|(destination, reason)| Failure {
            subject: Subject::Deliveries(destination.clone()),
            text: format!("{destination}: {reason}"),
            works_for_others: awaited.contains(&destination),
        });
        routes.into_iter().chain(connections).chain(deliveries).collect()
    }

    fn update_obstacles(&mut self, failures: Vec<Failure>, now: Duration) {
        let mut before = std::mem::take(&mut self.obstacles);
        for Failure { subject, text, works_for_others } in failures {
            let known = before.remove(&subject);
            let obstacle = if works_for_others {
                Some(Obstacle { text, since: known.map_or(now, |it| it.since), seen_at: now })
            } else {
                known.filter(|it| it.is_confirmed() && now < it.seen_at + EXPIRES_AFTER)
            };
            self.obstacles.extend(obstacle.map(|obstacle| (subject, obstacle)));
        }
    }

    fn next_phase(&mut self, situation: &Situation<'_>, awaited: &[&Connector]) -> Phase {
        let (own, now) = (situation.own, situation.now);
        let refused = || awaited.iter().filter(|it| self.refused.contains_key(it));
        let others_deliver = refused().any(|it| situation.running_shows(it, |it| it.deliveries == Deliveries::Succeed));
        let pause = if situation.have_secrets_changed || refused().next().is_none() {
            Duration::ZERO
        } else if others_deliver {
            PAUSE.saturating_mul(2_u32.saturating_pow(self.failed_trials.saturating_sub(1))).min(PAUSE_MAX)
        } else {
            PAUSE_MIN
        };
        match self.phase {
            Phase::Trial { .. } if awaited.iter().any(|it| own.shows(it, |it| it.refusal.is_some())) => {
                self.failed_trials += 1;
                Phase::Pause { since: now }
            }
            Phase::Trial { since, .. } if others_deliver && now >= since + TRIAL_MAX => Phase::Pause { since: now },
            Phase::Trial { since, lanes_since } => {
                Phase::Trial { since, lanes_since: lanes_since.or(situation.has_lanes.then_some(now)) }
            }
            Phase::Pause { since } if now < since + pause => self.phase,
            Phase::Pause { .. } | Phase::Checking => Phase::Trial { since: now, lanes_since: None },
        }
    }

    fn is_trial_over(&self, situation: &Situation<'_>, awaited: &[&Connector]) -> bool {
        let Phase::Trial { since, lanes_since } = self.phase else { return false };
        // The first failure of a twin counts too, because it may soon be an obstacle.
        let twins = situation.others.iter().copied().filter(|it| it.has_template_of(situation.own));
        let fails = |worker: &Health| awaited.iter().any(|it| worker.shows(it, |it| it.deliveries == Deliveries::Fail));
        let has_failures = twins.chain([situation.own]).any(fails);
        situation.now >= since + TRIAL_MAX
            || (!has_failures && lanes_since.is_some_and(|it| situation.now >= it + TRIAL))
    }
}

impl Obstacle {
    fn is_confirmed(&self) -> bool {
        self.seen_at >= self.since + CONFIRMED_AFTER
    }
}
