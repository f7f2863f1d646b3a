//! What keeps a new worker from becoming ready. It does no I/O.
//!
//! ```text
//!   it fails here ──► suspected ──it works for the running workers, for 15 s──► confirmed
//!                        │                                                         │
//!                        └─ ends if it succeeds here, or fails for them too        └─ ends only if it succeeds here
//! ```
//!
//! Time ends no objection. Running workers that are paused, restarted or away neither confirm nor excuse one.
//! An outage of the receiver excuses only the failures that it can explain.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use queuebox_core::blame::Part;

use super::{candidate::Situation, verdicts::Verdict};
use crate::{
    outbox::{
        evidence::{Connection, Deliveries, Digest, Evidence, attempts::TOPICS_MAX, digest, endings::MESSAGES_MAX},
        trial::NonDelivery,
    },
    worker::peers::Connector,
};

const CONFIRMED_AFTER: Duration = Duration::from_secs(15);
/// No further topic becomes an objection while there are this many.
const OBJECTIONS_MAX: usize = 10;
const ENDINGS: [NonDelivery; 3] = [NonDelivery::Dropped, NonDelivery::Unroutable, NonDelivery::Undeliverable];
const TO_DROP: &str = "to drop it, add a `drop` route that names it";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// No route delivers a topic.
    Routes,
    Connection(Connector),
    Deliveries(Connector),
    /// Messages of a topic would end in this way.
    Topic(NonDelivery, String),
    /// A subject of the stored verdict, whose topic this worker has not met yet.
    Stored(Digest),
}

#[derive(Default)]
struct Objection {
    text: String,
    /// For how long the running workers have done better.
    lasted: Duration,
    /// The messages that show it, without those that have failed for running workers too.
    messages: BTreeSet<Digest>,
}

#[derive(Default)]
pub struct Objections {
    open: BTreeMap<Subject, Objection>,
    /// All messages of these subjects have failed for running workers too.
    excused: BTreeSet<Subject>,
    /// A destination that refused everything has accepted a message. That explains the dead letters of single topics.
    has_recovered: bool,
    /// The topic of [`Subject::Routes`].
    lost_topic: Option<String>,
    updated_at: Duration,
}

impl Subject {
    fn digest(&self) -> Digest {
        match self {
            Self::Routes => digest("routes"),
            Self::Connection(connector) => digest(("connection", connector)),
            Self::Deliveries(connector) => digest(("deliveries", connector)),
            Self::Topic(ending, topic) => digest((*ending as u8, topic)),
            Self::Stored(digest) => *digest,
        }
    }

    /// Whether its failures are all of groups that fail for the running workers too. Those may hold such a group
    /// back, and then never try the same messages.
    fn is_of_failing_groups(&self, situation: &Situation<'_>) -> bool {
        let Self::Deliveries(to) = self else { return false };
        let fails = |group| {
            situation.running_shows(to, |it| it.failing_groups.contains(group))
                && !situation.running_shows(to, |it| it.delivered_groups.contains(group))
        };
        let refusal = situation.own.evidence(to).and_then(|it| it.refusal.as_ref());
        refusal.is_some_and(|it| !it.groups.is_empty() && it.groups.iter().all(fails))
    }

    /// Whether the running workers fail at some of its groups too, and have yet to deliver to any of them.
    fn may_be_of_failing_groups(&self, situation: &Situation<'_>) -> bool {
        let Self::Deliveries(to) = self else { return false };
        let Some(refusal) = situation.own.evidence(to).and_then(|it| it.refusal.as_ref()) else { return false };
        situation.running_shows(to, |it| !it.failing_groups.is_disjoint(&refusal.groups))
            && !situation.running_shows(to, |it| !it.delivered_groups.is_disjoint(&refusal.groups))
    }

    /// Whether it works for the running workers, or `None` if they cannot tell at present.
    pub fn works_for_others(&self, situation: &Situation<'_>) -> Option<bool> {
        if situation.running().next().is_none() {
            return (!situation.is_interrupted).then_some(false);
        }
        let judge = |connector, works: fn(&Evidence) -> bool, fails: fn(&Evidence) -> bool| {
            let shows = |test: fn(&Evidence) -> bool| situation.running_shows(connector, test);
            let is_known = shows(works) || shows(fails) || !shows(|_| true);
            (is_known && !situation.is_paused(connector)).then(|| shows(works))
        };
        match self {
            Self::Routes | Self::Stored(_) => Some(true),
            Self::Connection(connector) => judge(connector, Evidence::connects, Evidence::cannot_connect),
            Self::Deliveries(connector) if situation.own.shows(connector, |it| it.is_rejected) => {
                judge(connector, Evidence::delivers, |it| it.deliveries == Deliveries::Fail && !it.is_outage)
            }
            Self::Deliveries(connector) => judge(connector, Evidence::delivers, |it| it.deliveries == Deliveries::Fail),
            Self::Topic(_, topic) => {
                // A full list may lack the topic. That none has delivered it lately does not show that they would end it.
                let is_full = situation.running().any(|it| it.delivered_topics().count() >= TOPICS_MAX);
                (is_full || situation.delivered_by_others().any(|it| it == topic)).then_some(true)
            }
        }
    }
}

impl Objections {
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.open.keys()
    }

    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub fn is_excused(&self, subject: &Subject) -> bool {
        self.excused.contains(subject)
    }

    pub fn is_topic_excused(&self, topic: &str) -> bool {
        self.excused.iter().any(|it| matches!(it, Subject::Topic(_, excused) if excused == topic))
    }

    /// The open subjects, with their reasons.
    pub fn verdict(&self) -> Verdict {
        let mut texts: Vec<&str> = Vec::new();
        for objection in self.open.values() {
            if !texts.iter().any(|it| it.contains(&objection.text)) {
                texts.push(&objection.text);
            }
        }
        let subjects = |are_confirmed| {
            self.open.iter().filter(|(_, it)| it.is_confirmed() == are_confirmed).map(|(it, _)| it.digest()).collect()
        };
        Verdict { subjects: subjects(true), suspected: subjects(false), text: texts.join("; ") }
    }

    /// The parts of the manifests that the open subjects are about.
    pub fn blamed(&self) -> Vec<Part> {
        let part = |subject: &Subject| match subject.clone() {
            Subject::Routes => self.lost_topic.clone().map(Part::Routes),
            Subject::Connection(connector) | Subject::Deliveries(connector) => Some(match connector {
                Connector::Source(name) => Part::Source(name),
                Connector::Destination(name) => Part::Destination(name),
            }),
            Subject::Topic(NonDelivery::Dropped | NonDelivery::Unroutable, topic) => Some(Part::Routes(topic)),
            Subject::Topic(NonDelivery::Undeliverable, topic) => Some(Part::Delivery(topic)),
            Subject::Stored(_) => None,
        };
        // Of a subject that another pod has stored, only the text may be known. An incomplete list would hide it.
        self.open.keys().map(part).collect::<Option<_>>().unwrap_or_default()
    }

    /// The messages about whose endings the running workers are asked.
    pub fn withheld(&self) -> BTreeSet<Digest> {
        let topics =
            self.open.iter().filter(|(subject, it)| matches!(subject, Subject::Topic(..)) && !it.is_confirmed());
        topics.flat_map(|(_, it)| it.messages.iter().copied()).collect()
    }

    /// Forgets the topics about which the running workers have said nothing, so that a new trial finds other messages.
    pub fn begin_trial(&mut self) {
        self.open.retain(|subject, it| {
            !matches!(subject, Subject::Topic(..)) || !it.lasted.is_zero() || it.messages.is_empty()
        });
    }

    pub fn update(&mut self, situation: &Situation<'_>, is_on_trial: bool, takes_over: bool) {
        self.add_stored(situation, takes_over);
        self.add_failures(situation);
        if is_on_trial {
            self.add_endings(situation);
        }
        let elapsed = situation.now - std::mem::replace(&mut self.updated_at, situation.now);
        let has_handed_back = !is_on_trial && situation.twins().all(|it| it.standing.is_aside);
        let failed = situation
            .running()
            .flat_map(|it| it.findings.also_failed.iter().map(digest).chain(it.rollout.also_ended.clone()));
        let failed: BTreeSet<Digest> = failed.collect();
        for (subject, mut objection) in std::mem::take(&mut self.open) {
            if self.has_succeeded(&subject, situation) {
                self.has_recovered |= matches!(subject, Subject::Deliveries(_));
                continue;
            }
            if !objection.is_confirmed() {
                let had_messages = !objection.messages.is_empty();
                objection.messages.retain(|message| !failed.contains(message));
                if (had_messages && objection.messages.is_empty()) || subject.is_of_failing_groups(situation) {
                    self.excused.insert(subject);
                    continue;
                }
                match subject.works_for_others(situation) {
                    Some(false) => continue,
                    Some(true) if subject.may_be_of_failing_groups(situation) => {}
                    Some(true) if has_handed_back || !matches!(subject, Subject::Topic(..)) => {
                        objection.lasted += elapsed
                    }
                    _ => {}
                }
            }
            self.open.insert(subject, objection);
        }
    }

    fn has_succeeded(&self, subject: &Subject, situation: &Situation<'_>) -> bool {
        let Situation { own, routes, results, .. } = situation;
        match subject {
            Subject::Routes | Subject::Stored(_) => false,
            Subject::Connection(connector) => own.shows(connector, Evidence::connects),
            Subject::Deliveries(connector) => own.shows(connector, |it| it.has_delivered),
            Subject::Topic(ending, topic) if routes.ends_as_before(topic, *ending) => true,
            Subject::Topic(NonDelivery::Dropped, topic) => routes.means_to_drop(topic, &results.used_routes),
            Subject::Topic(NonDelivery::Unroutable, topic) => results.routed_topics.contains(topic),
            Subject::Topic(NonDelivery::Undeliverable, topic) => {
                // One destination of a fan-out does not speak for another, which may also be paused.
                let of_topic = results.deliveries.iter().filter(|(key, _)| key.0 == *topic);
                let is_delivered = of_topic.map(|(_, is_delivered)| *is_delivered).min() == Some(true);
                let is_paused = own.findings.paused.keys().any(|it| routes.may_send(topic, it.name()));
                self.has_recovered || (is_delivered && !is_paused)
            }
        }
    }

    /// Takes over what other pods of this template have confirmed, and at its start also what they suspect.
    fn add_stored(&mut self, situation: &Situation<'_>, takes_over: bool) {
        let Some(stored) = situation.stored.filter(|it| takes_over || !it.subjects.is_empty()) else { return };
        let own = situation.own;
        self.open.retain(|subject, _| !matches!(subject, Subject::Stored(_)));
        let mut known = Vec::from_iter(self.open.keys().cloned().chain([Subject::Routes]));
        for connector in own.findings.connectors.keys().chain(own.findings.paused.keys()) {
            known.extend([Subject::Connection(connector.clone()), Subject::Deliveries(connector.clone())]);
        }
        for topic in
            situation.delivered_by_others().chain(own.delivered_topics()).chain(&situation.results.routed_topics)
        {
            known.extend(ENDINGS.map(|ending| Subject::Topic(ending, topic.clone())));
        }
        let new = || Objection { text: stored.text.clone(), ..Objection::default() };
        for subject in known.iter().filter(|it| takes_over && stored.suspected.contains(&it.digest())) {
            self.open.entry(subject.clone()).or_insert_with(new);
        }
        for digest in &stored.subjects {
            let subject = known.iter().find(|it| it.digest() == *digest).cloned().unwrap_or(Subject::Stored(*digest));
            self.open.entry(subject).or_insert_with(new).lasted = CONFIRMED_AFTER;
        }
    }

    fn add_failures(&mut self, situation: &Situation<'_>) {
        let lost = situation.running().find_map(|other| {
            let routes = situation.routes.since(other.rollout.routes.clone());
            other.delivered_topics().find(|topic| routes.loses(topic))
        });
        if let Some(topic) = lost {
            self.lost_topic.get_or_insert_with(|| topic.clone());
            let text = format!("no route for topic {topic:?}, which the running workers deliver ({TO_DROP})");
            self.open.entry(Subject::Routes).or_insert(Objection {
                text,
                lasted: CONFIRMED_AFTER,
                ..Objection::default()
            });
        }
        for (connector, own) in &situation.own.findings.connectors {
            if let Connection::Fails(reason) = &own.connection
                && let Some(objection) = self.suspect(Subject::Connection(connector.clone()), situation)
            {
                objection.text = format!("{connector}: {reason}");
            }
            if let Some(refusal) = own.refusal.as_ref().filter(|_| own.connects())
                && let Some(objection) = self.suspect(Subject::Deliveries(connector.clone()), situation)
            {
                objection.text = format!("{connector}: {}", refusal.reason);
                objection.messages = refusal.messages.iter().map(digest).collect();
            }
        }
    }

    fn add_endings(&mut self, situation: &Situation<'_>) {
        for ((ending, topic), (code, messages)) in &situation.results.withheld {
            let subject = Subject::Topic(*ending, topic.clone());
            if (self.open.len() < OBJECTIONS_MAX || self.open.contains_key(&subject))
                && let Some(objection) = self.suspect(subject, situation)
            {
                let hint = if *ending == NonDelivery::Dropped { format!(" ({TO_DROP})") } else { String::new() };
                objection.text =
                    format!("topic {topic:?}, which the running workers deliver, would end as `{code}`{hint}");
                objection.messages.extend(messages.iter().take(MESSAGES_MAX - objection.messages.len()));
            }
        }
    }

    /// The objection for something that fails here, unless that does not count.
    fn suspect(&mut self, subject: Subject, situation: &Situation<'_>) -> Option<&mut Objection> {
        let counts = !self.is_excused(&subject)
            && !self.has_succeeded(&subject, situation)
            && subject.works_for_others(situation).unwrap_or(situation.is_interrupted);
        if counts { Some(self.open.entry(subject).or_default()) } else { self.open.get_mut(&subject) }
    }
}

impl Objection {
    fn is_confirmed(&self) -> bool {
        self.lasted >= CONFIRMED_AFTER
    }
}
