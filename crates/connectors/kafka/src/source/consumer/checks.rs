//! Finds out whether the consumer works, from its errors and from regular checks, and reports that as health.

use std::time::Instant;

use rdkafka::{consumer::Consumer, error::RDKafkaErrorCode};

use super::{BACKOFF_MIN, CHECK_PAUSE, End, Session, Wake};
use crate::{
    client::fingerprint,
    source::{
        lag::lag,
        topics::{CHECK_MAX, Wrong, check_leaders, check_topics, examine},
        topics_text,
    },
};

impl Session<'_> {
    pub(super) fn complain(&mut self, code: RDKafkaErrorCode, text: String) {
        tracing::debug!(group = self.worker.config.settings.group_id, ?code, text, "Kafka consumer reports an error");
        if code == RDKafkaErrorCode::PollExceeded || code == RDKafkaErrorCode::AssignmentLost {
            self.joined = false;
        }
        // The consumer may not need that broker. The next check shows it.
        let is_of_one_broker = matches!(code, RDKafkaErrorCode::BrokerTransportFailure | RDKafkaErrorCode::Resolve);
        if !is_of_one_broker || !self.joined || self.problem.is_some() {
            self.problem = Some(text);
        }
        self.check_pauses.reset();
        self.next_check = self.next_check.map(|due| due.min(Instant::now() + BACKOFF_MIN));
        self.tell_health();
    }

    /// The owned partition that the library misses. Its error message begins with the name.
    pub(super) fn topic_of(&self, code: RDKafkaErrorCode, text: &str) -> Option<String> {
        use RDKafkaErrorCode as C;
        let missing =
            matches!(code, C::UnknownTopic | C::UnknownTopicOrPartition | C::UnknownPartition | C::UnknownTopicId);
        let mut held = self.partitions.iter().map(|assigned| &assigned.place).filter(|_| missing);
        held.find(|(topic, partition)| text.starts_with(&format!("{topic} [{partition}]")))
            .map(|(topic, _)| topic.clone())
    }

    /// Checks on another thread whether the topics exist, and how many records wait.
    pub(super) fn check_if_due(&mut self) {
        if self.next_check.is_none_or(|due| Instant::now() < due) {
            return;
        }
        // The result sets the next time.
        self.next_check = None;
        let consumer = self.consumer.clone();
        let config = self.worker.config.clone();
        let has_problem = self.problem.is_some();
        let (wake, health) = (self.worker.wake.clone(), self.worker.health.clone());
        self.worker.runtime.spawn_blocking(move || {
            let check_topics = || check_topics(&consumer, &config.settings.topics);
            // A bootstrap server responds even if no broker can be reached at its own address.
            let mut found = check_topics().and_then(|advertised| {
                let problem = if has_problem { advertised.problem() } else { None };
                problem.map_or(Ok(()), |problem| Err(Wrong::Other(problem)))
            });
            let lag = found.as_ref().ok().and_then(|()| lag(&consumer));
            health.set_lag(lag);
            if found.is_ok() && lag.is_none() {
                // A topic that was deleted meanwhile has no leaders either, and needs a new consumer.
                found = check_leaders(&consumer).or_else(|wrong| check_topics().and(Err(wrong)));
            }
            drop(consumer);
            let found = found.map_err(|wrong| match wrong {
                Wrong::NoBroker(reason) if examine(&config).is_ok() => Wrong::NoBrokerForThisOne(reason),
                other => other,
            });
            let _ = wake.send(Wake::Checked(found));
        });
    }

    /// Waits for the result of a running check. The check holds the consumer, which must be closed before anything
    /// else.
    pub(super) fn await_check(&mut self) {
        let until = Instant::now() + CHECK_MAX + BACKOFF_MIN;
        while self.next_check.is_none() {
            match self.worker.wakes.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(Wake::Checked(_)) | Err(_) => return,
                Ok(Wake::Stop) => self.worker.stopped = true,
                Ok(_) => {}
            }
        }
    }

    /// Handles the result of a check. Returns a reason if the consumer must be replaced: it is [stuck](crate::stuck),
    /// its secrets have changed, or a topic is gone while its partitions are still owned. A topic that is created again
    /// begins at 0, and this consumer would continue at the old offset.
    pub(super) fn checked(&mut self, found: Result<(), Wrong>) -> Option<End> {
        // No check is running any more.
        self.next_check = Some(Instant::now());
        let is_stuck = self.suspicion.observe(matches!(found, Err(Wrong::NoBrokerForThisOne(_))), Instant::now());
        let (problem, gone) = match found {
            Ok(()) => (None, false),
            Err(Wrong::Missing(topic)) => {
                let held = self.forget(&topic);
                (Some(format!("topic {topic:?} does not exist")), held)
            }
            Err(Wrong::NoBroker(reason) | Wrong::NoBrokerForThisOne(reason) | Wrong::Other(reason)) => {
                let no_token = self.consumer.context().tokens.as_ref().and_then(|tokens| tokens.failure());
                (no_token.or(Some(reason)), false)
            }
        };
        self.problem = problem;
        let well = self.joined && self.problem.is_none();
        let rotated = || fingerprint(&self.worker.config.cluster).is_some_and(|now| now != self.fingerprint);
        if gone {
            return Some(End::Again(self.down_text()));
        }
        if is_stuck || (!well && rotated()) {
            return Some(End::CutOff(self.down_text()));
        }
        let pause = if well {
            self.check_pauses.reset();
            CHECK_PAUSE
        } else {
            self.check_pauses.pause_without_jitter()
        };
        self.next_check = Some(Instant::now() + pause);
        self.tell_health();
        None
    }

    pub(super) fn tell_health(&self) {
        if self.joined && self.problem().is_none() {
            self.worker.health.up(&self.worker.config.settings.group_id);
        } else {
            self.worker.health.down(self.down_text());
        }
    }

    pub(super) fn because(&mut self, problem: String) -> String {
        self.problem = Some(problem);
        self.down_text()
    }

    fn down_text(&self) -> String {
        let config = &self.worker.config;
        format!(
            "consumer group {:?} on {} does not receive from {}: {}",
            config.settings.group_id,
            config.cluster.bootstrap_servers,
            topics_text(&config.settings.topics),
            self.problem().unwrap_or("it has not joined the group yet")
        )
    }

    fn problem(&self) -> Option<&str> {
        let unstored = || self.partitions.iter().find_map(|assigned| assigned.unstored.as_deref());
        self.problem.as_deref().or_else(unstored)
    }
}
