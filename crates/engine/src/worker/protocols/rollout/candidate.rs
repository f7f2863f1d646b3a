//! The rollout check: what works for the running workers must work for a new one, before that one is ready. It does
//! no I/O.
//!
//! > Time gives a blocked worker another trial. Only a success or a user makes it ready.
//!
//! ```text
//!   without lanes ──routes and connections are as good──► trial ──it delivers, or gets no message──► admitted
//!         ▲                                                 │
//!         └──────────its messages fail, or would end────────┘
//! ```
//!
//! The running workers get the messages of a failed trial next, which confirms or excuses its [`Objections`].

use std::{collections::BTreeSet, time::Duration};

use super::{
    objections::{Objections, Subject},
    verdicts::Verdict,
};
use crate::{
    lease::RolloutState,
    outbox::{
        evidence::{Connection, Deliveries, Digest, Evidence, endings::TrialResults, routes::RouteChange},
        trial::NonDelivery,
    },
    worker::{
        peers::{Connector, WorkerRecord},
        protocols::serving::Decision,
    },
};

/// How long a trial waits for messages once it has lanes, and after the last one that it has asked for.
const TRIAL: Duration = Duration::from_secs(8);
/// A trial without messages [asks for lanes](super::handover) after this long. The answers must come before its end.
const ASKS_AFTER: Duration = Duration::from_secs(3);
/// The limit of a trial without lanes, with too few failures for a result, or with an objection that a later message may end.
const TRIAL_MAX: Duration = Duration::from_secs(30);
/// The pause after a failed trial. It doubles with each one, because they delay messages.
const PAUSE: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(900);
/// The pause once the running workers have stopped delivering. They need it to try the failed messages.
const PAUSE_MIN: Duration = Duration::from_secs(20);
/// A check without a result waits this long for running workers that are gone, so that Kubernetes can replace them.
const ABSENCE_MAX: Duration = Duration::from_secs(120);

/// What a candidate knows about itself, in addition to its record.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    pub own: &'a WorkerRecord,
    pub others: &'a [&'a WorkerRecord],
    pub routes: &'a RouteChange,
    pub results: &'a TrialResults,
    pub stored: Option<&'a Verdict>,
    /// A pod has ended during the check, so the records may lack what has worked before.
    pub is_interrupted: bool,
    /// Its routes make no copies that the running workers could not deliver.
    pub may_deliver: bool,
    pub has_lanes: bool,
    pub have_secrets_changed: bool,
    pub now: Duration,
}

#[derive(Default)]
pub struct Candidate {
    objections: Objections,
    phase: Phase,
    failed_trials: u32,
    /// When it has last seen a running worker, or has taken over the check from another pod.
    compared_at: Option<Duration>,
    is_interrupted: bool,
    /// The destinations of the running workers whose lanes it asks for.
    pub wanted_lanes: BTreeSet<Connector>,
}

#[derive(Default, Clone, Copy)]
enum Phase {
    #[default]
    Checking,
    Trial {
        since: Duration,
        lanes_since: Option<Duration>,
        /// When a running worker last owed it a lane.
        owed_at: Option<Duration>,
    },
    Pause {
        since: Duration,
    },
}

impl Situation<'_> {
    pub fn running(&self) -> impl Iterator<Item = &WorkerRecord> {
        self.others.iter().copied().filter(|it| !it.rollout.is_candidate)
    }

    /// The other workers of its template.
    pub fn twins(&self) -> impl Iterator<Item = &WorkerRecord> {
        self.others.iter().copied().filter(|it| it.has_template_of(self.own))
    }

    /// For a new destination that takes over a topic, this is the evidence of the one that has delivered the topic so far.
    pub fn running_shows(&self, connector: &Connector, test: impl Fn(&Evidence) -> bool) -> bool {
        let predecessor = self.own.predecessor(connector);
        self.running().any(|it| it.shows(predecessor.as_ref().unwrap_or(connector), &test))
    }

    /// Whether this worker or a twin has such evidence.
    fn template_shows(&self, connector: &Connector, test: impl Fn(&Evidence) -> bool) -> bool {
        self.twins().chain([self.own]).any(|it| it.evidence(connector).is_some_and(&test))
    }

    pub fn delivered_by_others(&self) -> impl Iterator<Item = &String> {
        self.running().flat_map(WorkerRecord::delivered_topics)
    }

    /// Workers learn of a pause at different times, so one of them is enough.
    pub fn is_paused(&self, destination: &Connector) -> bool {
        let predecessor = self.own.predecessor(destination);
        let mut paused = self.running().chain([self.own]).flat_map(|it| it.findings.paused.keys());
        paused.any(|it| it == destination || Some(it) == predecessor.as_ref())
    }

    /// Whether a check is outstanding that could reveal an objection.
    fn awaits_check(&self) -> bool {
        self.own.findings.connectors.iter().any(|(connector, own)| {
            let is_excused = self.running_shows(connector, Evidence::cannot_connect);
            let is_compared = self.running_shows(connector, |_| true)
                || (self.is_interrupted && own.connection == Connection::Unknown);
            !own.connects() && !is_excused && is_compared
        })
    }
}

impl Candidate {
    /// What the other pods of its template must know, once there has been something to compare with.
    pub fn verdict(&self) -> Option<Verdict> {
        self.compared_at.map(|_| self.objections.verdict())
    }

    pub fn blamed(&self) -> Vec<queuebox_core::blame::Part> {
        self.objections.blamed()
    }

    pub fn withheld(&self) -> BTreeSet<Digest> {
        self.objections.withheld()
    }

    pub fn decide(&mut self, situation: &Situation<'_>) -> (Decision, RolloutState) {
        if situation.twins().any(|it| !it.rollout.is_candidate) {
            return (Decision::default(), RolloutState::Admitted);
        }
        let takes_over = self.compared_at.is_none() && situation.stored.is_some();
        if takes_over || situation.running().next().is_some() {
            self.compared_at = Some(situation.now);
        }
        let absence = self.compared_at.map_or(Duration::MAX, |at| situation.now - at);
        let awaits_resume = self.failing(situation).any(|it| situation.is_paused(it));
        self.is_interrupted |= situation.is_interrupted || takes_over || awaits_resume;
        let situation = &Situation { is_interrupted: self.is_interrupted && absence < ABSENCE_MAX, ..*situation };

        let had_trial = matches!(self.phase, Phase::Trial { .. });
        self.objections.update(situation, had_trial, takes_over);
        let needs_no_messages = |it: &Subject| matches!(it, Subject::Routes | Subject::Connection(_));
        let is_checking =
            awaits_resume || situation.awaits_check() || self.objections.subjects().any(needs_no_messages);
        self.phase = if is_checking { Phase::Checking } else { self.next_phase(situation) };
        if !is_checking && self.objections.is_empty() && self.is_done(situation) {
            return (Decision::default(), RolloutState::Admitted);
        }
        self.wanted_lanes = self.find_wanted_lanes(situation);
        let has_trial = matches!(self.phase, Phase::Trial { .. });
        let tries_again = has_trial && !had_trial;
        if tries_again {
            self.objections.begin_trial();
        }
        let Verdict { subjects, text, .. } = self.objections.verdict();
        let state = if subjects.is_empty() { RolloutState::Checking } else { RolloutState::Blocked(text.clone()) };
        // Without running workers it delivers what it can.
        let is_aside = !has_trial && absence < PAUSE_MIN;
        (Decision { is_aside, trouble: (!text.is_empty()).then_some(text), tries_again }, state)
    }

    /// Whether this worker has yet to deliver to a destination that may work for the running ones.
    fn is_open(&self, destination: &Connector, own: &Evidence, situation: &Situation<'_>) -> bool {
        let subject = Subject::Deliveries(destination.clone());
        let is_presumed = self.is_interrupted || situation.is_paused(destination);
        !own.has_delivered
            && !self.objections.is_excused(&subject)
            && subject.works_for_others(situation).unwrap_or(is_presumed)
    }

    /// Those of these destinations at which messages have failed. A twin counts too, because it may soon have an objection.
    fn failing<'a>(&'a self, situation: &'a Situation<'_>) -> impl Iterator<Item = &'a Connector> {
        let all = situation.own.destinations().chain(&situation.own.findings.paused);
        all.filter(move |(destination, own)| {
            self.is_open(destination, own, situation)
                && situation.template_shows(destination, |it| it.deliveries == Deliveries::Fail)
        })
        .map(|(destination, _)| destination)
    }

    /// Whether a message has reached this worker or a twin, and will soon show if such a destination works for it.
    fn awaits_result(&self, situation: &Situation<'_>) -> bool {
        situation.own.destinations().any(|(destination, own)| {
            self.is_open(destination, own, situation) && situation.template_shows(destination, |it| it.awaits_result)
        })
    }

    /// The destinations that the running workers use, and that a message could prove.
    fn awaited<'a>(&'a self, situation: &'a Situation<'_>) -> impl Iterator<Item = &'a Connector> {
        let all = situation.own.destinations().filter(|(destination, own)| {
            let is_in_use = situation.running_shows(destination, |it| it.delivers() && it.is_in_use);
            situation.may_deliver && is_in_use && own.connects() && self.is_open(destination, own, situation)
        });
        all.map(|(destination, _)| destination)
    }

    /// Whether a trial could still show something.
    fn awaits_messages(&self, situation: &Situation<'_>) -> bool {
        let Situation { routes, results, .. } = situation;
        let mut topics = situation.delivered_by_others().filter(|it| !self.objections.is_topic_excused(it));
        situation.is_interrupted
            || self.awaited(situation).next().is_some()
            || topics.any(|topic| routes.needs_messages(topic, &results.used_routes))
    }

    /// A worker that may soon fail its trial asks for none, because their messages would wait.
    fn find_wanted_lanes(&self, situation: &Situation<'_>) -> BTreeSet<Connector> {
        let has_waited = matches!(self.phase, Phase::Trial { since, .. } if situation.now >= since + ASKS_AFTER);
        let is_in_doubt =
            !self.objections.is_empty() || self.failing(situation).next().is_some() || self.awaits_result(situation);
        if !has_waited || is_in_doubt {
            return BTreeSet::new();
        }
        let untried = self.awaited(situation).filter(|to| !situation.template_shows(to, |it| it.has_delivered));
        untried.map(|it| situation.own.predecessor(it).unwrap_or_else(|| it.clone())).collect()
    }

    /// Once this worker is ready, the others of its template follow. So it must not overrule one that knows more.
    fn is_done(&self, situation: &Situation<'_>) -> bool {
        let is_long = self.failing(situation).next().is_some();
        let is_trial_over = self.has_trial_lasted(is_long, situation.now) && !self.awaits_result(situation);
        situation.twins().all(|it| it.rollout.withheld.is_empty())
            && (!self.awaits_messages(situation)
                || (is_trial_over && situation.twins().all(|it| it.standing.trouble.is_none())))
    }

    fn has_trial_lasted(&self, is_long: bool, now: Duration) -> bool {
        let Phase::Trial { since, lanes_since, owed_at } = self.phase else { return false };
        let has_waited = |since| now >= since + TRIAL;
        owed_at.is_none_or(has_waited)
            && (now >= since + TRIAL_MAX || (!is_long && lanes_since.is_some_and(has_waited)))
    }

    fn next_phase(&mut self, situation: &Situation<'_>) -> Phase {
        let (own, now) = (situation.own, situation.now);
        let refused = || {
            self.objections.subjects().filter_map(|it| if let Subject::Deliveries(to) = it { Some(to) } else { None })
        };
        let is_needed =
            |to| !situation.is_paused(to) && !situation.running_shows(to, |it| it.deliveries == Deliveries::Succeed);
        // The running workers end the messages of a twin only when no worker with newer routes has lanes.
        let twin_awaits_answer = situation.twins().any(|it| it.standing.is_aside && !it.rollout.withheld.is_empty());
        let pause = if situation.have_secrets_changed || (self.objections.is_empty() && !twin_awaits_answer) {
            Duration::ZERO
        } else if refused().any(is_needed) {
            PAUSE_MIN
        } else {
            PAUSE.saturating_mul(2_u32.saturating_pow(self.failed_trials.saturating_sub(1))).min(PAUSE_MAX)
        };
        let is_long = self
            .objections
            .subjects()
            .any(|it| !matches!(it, Subject::Topic(ending, _) if *ending != NonDelivery::Dropped));
        let has_failed = twin_awaits_answer
            || refused().any(|to| own.shows(to, |it| it.refusal.is_some()))
            || (!self.objections.is_empty() && self.has_trial_lasted(is_long, now));
        match self.phase {
            Phase::Trial { .. } if has_failed => {
                self.failed_trials += 1;
                Phase::Pause { since: now }
            }
            Phase::Trial { since, lanes_since, owed_at } => Phase::Trial {
                since,
                lanes_since: lanes_since.or(situation.has_lanes.then_some(now)),
                owed_at: situation.running().any(|it| it.rollout.owes_lane).then_some(now).or(owed_at),
            },
            Phase::Pause { since } if now < since + pause => self.phase,
            Phase::Pause { .. } | Phase::Checking => Phase::Trial { since: now, lanes_since: None, owed_at: None },
        }
    }
}
