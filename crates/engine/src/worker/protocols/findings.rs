//! Gathers what works for this worker, from its attempts and from checks of its connections.

use std::{sync::Arc, time::Duration};

use queuebox_core::LaneSet;
use tokio::time::Instant;

use super::connections::{ConnectionCheck, Connections};
use crate::{
    config::RelayConfig,
    outbox::{
        dispatcher::DispatcherState,
        evidence::{
            Connection, Evidence,
            attempts::{self, Attempts},
        },
    },
    worker::peers::{Connector, Findings, Peers, WorkerRecord},
};

/// Deliveries without any response for this long put the connection in question.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A trial waits for a request that has had no response for this long. Quicker ones could follow each other for ever.
const AWAITED_AFTER: Duration = Duration::from_secs(1);

/// What decides which connections are checked.
pub struct Circumstances<'a> {
    pub config: &'a RelayConfig,
    pub dispatcher: &'a DispatcherState,
    pub peers: &'a Peers,
    /// This worker's last record.
    pub own: &'a WorkerRecord,
    pub lanes: LaneSet,
    /// Its rollout check has begun next to running workers, which may be gone now.
    pub is_under_check: bool,
    /// The destination for which it has stepped aside.
    pub waits_for: Option<&'a Connector>,
    pub now: Instant,
}

pub struct Gatherer {
    connections: Connections,
}

impl Gatherer {
    pub fn new(check: Arc<dyn ConnectionCheck>) -> Self {
        Self { connections: Connections::new(check) }
    }

    /// Whether a secret has got another value since the last call.
    pub fn have_secrets_changed(&self) -> bool {
        self.connections.check.have_secrets_changed()
    }

    /// Returns the present findings, and tells `attempts` which failures of other workers to watch for.
    pub fn gather(&mut self, at: &Circumstances<'_>, attempts: &mut Attempts) -> Findings {
        let Circumstances { config, peers, lanes, now, .. } = *at;
        let mut found = Findings::default();
        for source in self.connections.check.sources().into_iter().map(Connector::Source) {
            let connection = self.connection(at, &source, false, None);
            found.connectors.insert(source, Evidence { connection, ..Evidence::default() });
        }
        for (index, (name, config)) in config.destinations.iter().enumerate() {
            let seen = at.dispatcher.destinations.get(index).map(|it| (it.is_paused, it.silent_since));
            let (is_paused, silent_since) = seen.unwrap_or((config.settings.paused, None));
            let destination = Connector::Destination(name.clone());
            let attempts = &mut attempts.destinations[index];
            let elsewhere = || peers.all().flat_map(|it| it.counterparts(&destination));
            let delivered_groups = elsewhere().flat_map(|it| it.delivered_groups.iter().copied()).collect();
            for groups in [&mut attempts.watched_groups, &mut attempts.failing_groups] {
                attempts::watch(groups, elsewhere().flat_map(|it| &it.refusal).flat_map(|it| &it.groups));
            }
            let candidates = peers.all().filter(|it| it.rollout.is_candidate);
            attempts.is_rejected_elsewhere =
                candidates.flat_map(|it| it.counterparts(&destination)).any(|it| it.is_rejected);
            if is_paused {
                if !config.settings.paused {
                    found.paused.insert(destination, attempts.evidence(lanes, &delivered_groups, now));
                }
                continue;
            }
            let was_cut_off = at.own.shows(&destination, Evidence::cannot_connect);
            let has_doubt = attempts.needs_check
                || was_cut_off
                || silent_since.is_some_and(|since| now - since >= SILENT_AFTER)
                || at.waits_for == Some(&destination);
            let connection = self.connection(at, &destination, has_doubt, attempts.delivered_at);
            attempts.needs_check &= !self.connections.is_checking(&destination);
            if was_cut_off && connection == Connection::Works {
                attempts.forget_failures();
            }
            let is_unanswered = silent_since.is_some_and(|since| now - since >= AWAITED_AFTER);
            let awaits_result = at.own.rollout.is_candidate
                && attempts.delivered_at.is_none()
                && (is_unanswered || attempts.is_close_to_refusal(now));
            let evidence = Evidence { connection, awaits_result, ..attempts.evidence(lanes, &delivered_groups, now) };
            found.connectors.insert(destination, evidence);
        }
        let handing_back = peers.all().filter(|it| it.rollout.is_candidate || it.standing.is_aside);
        let evidence = handing_back.flat_map(|it| it.findings.connectors.values().chain(it.findings.paused.values()));
        attempts::watch(&mut attempts.watched, evidence.flat_map(|it| &it.refusal).flat_map(|it| &it.messages));
        found.also_failed = attempts::confirmed(&attempts.watched);
        found
    }

    /// A worker that has no others to compare with makes no checks.
    fn connection(
        &mut self,
        at: &Circumstances<'_>,
        to: &Connector,
        has_doubt: bool,
        delivered_at: Option<Instant>,
    ) -> Connection {
        if at.peers.is_empty() && !at.is_under_check {
            return Connection::Unknown;
        }
        let is_in_question = has_doubt || at.own.rollout.is_candidate || is_asked_about(at.peers, to);
        self.connections.current(to, is_in_question, delivered_at, at.now)
    }
}

/// Whether another worker needs to know if this one can connect.
fn is_asked_about(peers: &Peers, connector: &Connector) -> bool {
    peers.all().any(|other| match connector {
        _ if other.rollout.is_candidate => other.counterparts(connector).map(Evidence::connects).min() != Some(true),
        Connector::Destination(_) => other.shows(connector, Evidence::cannot_connect),
        Connector::Source(_) => false,
    })
}
