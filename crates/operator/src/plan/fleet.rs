//! What the upgrades of all Relays mean for each of them.
//!
//! Invariants:
//! - Until a Relay has proved the operator's release, at most one that was healthy is upgraded at a time. Then a few.
//! - If the new workers of such a Relay don't become ready, no other Relay is upgraded, also after the proof.
//! - One team does not keep the others waiting: after one of its Relays has given up a turn, its others go last.
//! - The roles are read from the Deployments, so the next operator process knows them once it has seen each Relay.

use std::collections::{BTreeMap, BTreeSet};

/// Number of upgrades at a time, after the first one.
pub const AT_ONCE: usize = 5;

/// How well a Relay suits as the canary. The last one is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// Other Relays have waited long enough for it, or for its namespace.
    Last,
    /// Its workers report no recent deliveries.
    Idle,
    /// They do.
    Busy,
    /// Users have given it the label.
    Named,
}

/// What one Relay means for the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// Nothing: it is broken, has no workers, or has an image or settings of its own.
    #[default]
    Aside,
    /// It could prove the release, now or when its workers have started.
    Candidate(Rank),
    /// It was healthy, and its workers are being replaced.
    Upgrading,
    /// The same, and the new workers are blocked, or have not become ready in time.
    Stuck,
    /// Its upgrade has begun, and cannot go on for a reason of its own.
    SetAside {
        /// Its strategy has left it without workers.
        is_down: bool,
    },
    /// All of its workers run the release.
    Proof,
}

/// What the others mean for one Relay.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Turn {
    /// Whether a Relay has proved the release, and none is stuck with it.
    pub is_proven: bool,
    /// Whether a Relay has proved the release, even if another one is stuck with it.
    pub has_run: bool,
    /// Whether a Relay of this namespace has given up a turn.
    pub goes_last: bool,
    /// Whether one is set aside.
    pub is_held_back: bool,
    /// Whether a Relay that is set aside has lost its workers.
    pub has_outage: bool,
    /// Why it is not this Relay's turn.
    pub obstacle: Option<String>,
    /// The best of the other Relays that could prove the release.
    pub candidate: Option<(String, Rank)>,
}

/// The roles of all Relays, by `namespace/name`.
#[derive(Debug, Default)]
pub struct Fleet {
    seen: BTreeSet<String>,
    has_seen_all: bool,
    candidates: BTreeMap<String, Rank>,
    /// Whether each of them is stuck.
    upgrading: BTreeMap<String, bool>,
    /// Whether each of them is down.
    set_aside: BTreeMap<String, bool>,
    /// The namespaces in which a Relay has given up a turn.
    go_last: BTreeSet<String>,
    is_proven: bool,
}

impl Fleet {
    /// The turn of a Relay, of which there are `relays` in all. Record its role before asking for the next.
    pub fn turn(&mut self, relay: &str, relays: usize) -> Turn {
        self.has_seen_all |= self.seen.len() >= relays;
        let candidate = self.candidates.iter().rev().filter(|(name, _)| *name != relay).max_by_key(|(_, rank)| **rank);
        let candidate = candidate.map(|(name, rank)| (name.clone(), *rank));
        Turn {
            is_proven: self.is_proven(),
            has_run: self.is_proven,
            goes_last: self.go_last.contains(namespace(relay)),
            is_held_back: self.is_held_back(relay),
            has_outage: self.set_aside.values().any(|is_down| *is_down),
            obstacle: self.obstacle(relay),
            candidate,
        }
    }

    /// Whether a Relay has proved the release, and none is stuck with it.
    pub fn is_proven(&self) -> bool {
        self.is_proven && self.has_seen_all && !self.upgrading.values().any(|is_stuck| *is_stuck)
    }

    /// Whether this Relay has a turn.
    pub fn is_upgrading(&self, relay: &str) -> bool {
        self.upgrading.contains_key(relay)
    }

    /// What has set one Relay aside probably holds back its whole namespace.
    fn is_held_back(&self, relay: &str) -> bool {
        self.set_aside.keys().any(|it| namespace(it) == namespace(relay))
    }

    fn obstacle(&self, relay: &str) -> Option<String> {
        if self.upgrading.contains_key(relay) {
            return None;
        }
        if let Some((stuck, _)) = self.upgrading.iter().find(|(_, is_stuck)| **is_stuck) {
            return Some(format!("the upgrade has stopped: new workers of Relay {stuck} don't become ready"));
        }
        let at_once = if self.is_proven { AT_ONCE } else { 1 };
        let counts = |other: &&String| !self.is_proven || self.is_held_back(relay) || !self.is_held_back(other);
        let upgrading: Vec<&String> = self.upgrading.keys().filter(counts).collect();
        match upgrading.first() {
            Some(first) if upgrading.len() >= at_once => Some(format!("the upgrade waits for Relay {first}")),
            _ if !self.has_seen_all => Some("the upgrade begins when the operator has read all Relays".to_owned()),
            _ => None,
        }
    }

    /// Records the role of a Relay. `None`: it no longer exists.
    pub fn record(&mut self, relay: &str, role: Option<Role>) {
        self.seen.remove(relay);
        self.candidates.remove(relay);
        self.set_aside.remove(relay);
        let had_turn = self.upgrading.remove(relay).is_some() || matches!(role, Some(Role::SetAside { .. }));
        if had_turn && !matches!(role, Some(Role::Upgrading | Role::Stuck | Role::Proof)) {
            self.put_last(namespace(relay));
        }
        let Some(role) = role else { return };
        self.seen.insert(relay.to_owned());
        match role {
            Role::Aside => {}
            Role::Candidate(rank) => drop(self.candidates.insert(relay.to_owned(), rank)),
            Role::Upgrading | Role::Stuck => drop(self.upgrading.insert(relay.to_owned(), role == Role::Stuck)),
            Role::SetAside { is_down } => drop(self.set_aside.insert(relay.to_owned(), is_down)),
            Role::Proof => self.is_proven = true,
        }
    }

    fn put_last(&mut self, team: &str) {
        self.go_last.insert(team.to_owned());
        for (relay, rank) in &mut self.candidates {
            if namespace(relay) == team && *rank != Rank::Named {
                *rank = Rank::Last;
            }
        }
    }
}

fn namespace(relay: &str) -> &str {
    relay.split_once('/').map_or(relay, |(namespace, _)| namespace)
}
