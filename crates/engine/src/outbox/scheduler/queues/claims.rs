//! Protection against poison messages, which crash their worker (contract 5.4).
//!
//! In lanes whose last owner died, a row is written `processing` before it is published. If this worker dies as
//! well, its claimed rows count the crash. Such rows are claimed in any lane, and in ever smaller groups, so
//! that only the poison message reaches the limit.
//!
//! A message that hangs is in flight at every crash, so it is suspected too. It must not stop other receivers:
//!
//! > A claim keeps the claims of other destinations and groups waiting only in the first second of its request.
//!
//! A poison message may strike later than that. So no suspect starts next to a row that the next crash would end.

use std::time::Duration;

use queuebox_core::{LaneSet, Uuid, ports::outbox::FoundRow};
use tokio::time::Instant;

use crate::config::{OutboxSettings, RelayConfig};

/// After another crash, claimed messages are sent alone. So no further request starts once this many share theirs.
const JOINED_MAX: usize = 256;
/// After this time, a request is taken to be waiting for its receiver.
const BUSY_FOR: Duration = Duration::from_secs(1);
/// Suspects start only in the first half of a round of this length. Many of them in a row would stop all other claims.
const ROUND: Duration = Duration::from_secs(4);

/// After a takeover, a row waits this long for each crash after its first, up to the number below.
const HEAD_START: Duration = Duration::from_millis(500);
const HEAD_STARTS_MAX: i32 = 8;

/// How likely a message is to crash its worker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Suspicion {
    None,
    /// It was claimed at one crash, together with many others.
    CrashedOnce,
    /// It was claimed at this many crashes.
    Suspect(i32),
    /// The next crash makes it a dead letter.
    LastChance,
}

impl Suspicion {
    fn of(row: &FoundRow, config: &OutboxSettings) -> Self {
        match row.crashes {
            crashes if crashes.saturating_add(1) >= config.max_crashes => Self::LastChance,
            ..=0 => Self::None,
            1 => Self::CrashedOnce,
            crashes => Self::Suspect(crashes),
        }
    }

    fn is_suspect(self) -> bool {
        self > Self::CrashedOnce
    }
}

/// A destination, and its endpoint or other group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Receiver {
    pub destination: usize,
    pub group: usize,
}

/// Whether a row may be claimed now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClaimDecision {
    Admitted,
    /// It waits, and so do the keys behind it.
    Waits,
    /// It may wait for long, so the keys behind it go first.
    StepsAside,
}

struct Claim {
    id: Uuid,
    receiver: Receiver,
    suspicion: Suspicion,
    /// It shares the request of another message.
    has_joined: bool,
    sent_at: Option<Instant>,
}

impl Claim {
    fn is_busy(&self, now: Instant) -> bool {
        self.sent_at.is_none_or(|at| now < at + BUSY_FOR)
    }
}

#[derive(Default)]
pub struct Claims {
    /// Each until its outcome is written.
    claimed: Vec<Claim>,
    /// The suspect that waits until no claim is busy. No other row is admitted meanwhile.
    next_suspect: Option<(Uuid, Suspicion)>,
    round_began: Option<Instant>,
    /// When the first row asked for a claim after the worker had gained lanes.
    recovery_began: Option<Instant>,
}

impl Claims {
    /// Counts the row as claimed, if it may join those that are.
    pub fn admit(&mut self, row: &FoundRow, receiver: Receiver, config: &RelayConfig, now: Instant) -> ClaimDecision {
        let suspicion = Suspicion::of(row, &config.outbox);
        let new = Claim { id: row.position.id, receiver, suspicion, has_joined: false, sent_at: None };
        // Rows with fewer crashes get a head start. If one of them is the poison message, it then adds no crash to the others.
        let head_start = HEAD_START * (row.crashes.clamp(1, HEAD_STARTS_MAX + 1) - 1).unsigned_abs();
        if now < *self.recovery_began.get_or_insert(now) + head_start {
            return ClaimDecision::StepsAside;
        }
        if !self.is_turn_of_suspects(now) {
            self.next_suspect = None;
        }
        let admission =
            if suspicion.is_suspect() { self.admit_suspect(&new, now) } else { self.admit_other(&new, config, now) };
        if admission == ClaimDecision::Admitted {
            self.claimed.push(new);
        }
        admission
    }

    pub fn lanes_gained(&mut self) {
        self.recovery_began = None;
    }

    fn is_turn_of_suspects(&self, now: Instant) -> bool {
        self.round_began.is_some_and(|at| now < at + ROUND / 2)
    }

    fn admit_suspect(&mut self, new: &Claim, now: Instant) -> ClaimDecision {
        let excludes = |other: &Claim| {
            other.suspicion == Suspicion::LastChance || (other.suspicion.is_suspect() && other.receiver == new.receiver)
        };
        if self.claimed.iter().any(excludes) {
            return ClaimDecision::StepsAside;
        }
        if self.round_began.is_none_or(|at| now >= at + ROUND) {
            self.round_began = Some(now);
        }
        if !self.is_turn_of_suspects(now) {
            return ClaimDecision::StepsAside;
        }
        // The least suspicious row goes first, because it is the least likely to end this worker.
        if self.next_suspect.is_some_and(|(id, suspicion)| id != new.id && suspicion <= new.suspicion) {
            return ClaimDecision::StepsAside;
        }
        if self.claimed.iter().any(|other| other.is_busy(now)) {
            self.next_suspect = Some((new.id, new.suspicion));
            return ClaimDecision::Waits;
        }
        self.next_suspect = None;
        ClaimDecision::Admitted
    }

    /// The bounds hold for each destination, or a slow one would fill them.
    fn admit_other(&self, new: &Claim, config: &RelayConfig, now: Instant) -> ClaimDecision {
        if self.next_suspect.is_some() || self.claimed.iter().any(|it| it.suspicion.is_suspect() && it.is_busy(now)) {
            return ClaimDecision::Waits;
        }
        let of_destination = self.claimed.iter().filter(|it| it.receiver.destination == new.receiver.destination);
        let counted = of_destination.filter(|it| it.receiver == new.receiver || it.is_busy(now));
        let crashed = counted.clone().filter(|it| it.suspicion != Suspicion::None).count();
        let joined = counted.clone().filter(|it| it.has_joined).count();
        let has_room = counted.count() - joined < config.bounds.claims
            && joined < JOINED_MAX
            && (new.suspicion == Suspicion::None || crashed < config.bounds.crashed_claims);
        if has_room { ClaimDecision::Admitted } else { ClaimDecision::Waits }
    }

    /// Counts a row as claimed that shares the request of an admitted one.
    pub fn join(&mut self, id: Uuid, receiver: Receiver) {
        self.claimed.push(Claim { id, receiver, suspicion: Suspicion::None, has_joined: true, sent_at: None });
    }

    /// Notes that the request with these claimed messages has begun.
    pub fn sent(&mut self, ids: &[Uuid], now: Instant) {
        for claim in self.claimed.iter_mut().filter(|claim| claim.sent_at.is_none() && ids.contains(&claim.id)) {
            claim.sent_at = Some(now);
        }
    }

    /// The message left memory, so others need not wait for its turn.
    pub fn stop_waiting(&mut self, id: Uuid) {
        self.next_suspect.take_if(|(waiting, _)| *waiting == id);
    }

    pub fn claimed_ids(&self) -> impl Iterator<Item = Uuid> {
        self.claimed.iter().map(|claim| claim.id)
    }

    /// The suspect for which all other claims wait.
    pub fn next_suspect(&self) -> Option<Uuid> {
        self.next_suspect.map(|(id, _)| id)
    }

    pub fn release(&mut self, id: Uuid) {
        self.claimed.retain(|claim| claim.id != id);
    }
}

/// Whether a claimed row may share its request with others.
pub fn may_share_request(row: &FoundRow, config: &OutboxSettings) -> bool {
    Suspicion::of(row, config) == Suspicion::None
}

pub fn needs_claim(row: &FoundRow, in_recovery: LaneSet) -> bool {
    row.crashes > 0 || in_recovery.contains(row.lane)
}
