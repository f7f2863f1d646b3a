//! Gives the [throttles](super::limiter) of a destination the counts of the other workers, and collects their own.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::{
    Flow, GroupName, Permit,
    breaker::Breaker,
    limiter::{Counts, Cycle, Fleet, Limiter},
};
use crate::{
    config::BreakerSettings,
    outbox::evidence::{Digest, digest},
};

/// A record has the counts of up to this many groups of a destination. Each worker throttles further ones alone.
const SHARED_MAX: usize = 32;
/// A breaker that closes within this time has needed only its first probe.
const BRIEF_OUTAGE: Duration = Duration::from_secs(2);

/// Counts of one destination, by the digest of a group's name. All groups together have the digest of `null`.
pub type CountsByScope = BTreeMap<Digest, Counts>;

/// What the other workers have counted for one destination.
#[derive(Debug, Clone, PartialEq)]
pub struct CountsElsewhere {
    pub sums: CountsByScope,
    pub cycle: Cycle,
}

/// One group, or all of them together.
#[derive(Clone, Copy)]
enum ScopeId {
    Group(usize),
    All,
}

impl Flow {
    pub fn set_counts_elsewhere(&mut self, counts: CountsElsewhere, now: Instant) {
        self.elsewhere = counts;
        self.update_throttles(now);
    }

    pub(super) fn update_throttles(&mut self, now: Instant) {
        for id in Vec::from_iter(self.scopes_with_refusals()) {
            let fleet = self.fleet(id);
            let limiter = match id {
                ScopeId::Group(index) => &mut self.groups[index].scope.limiter,
                ScopeId::All => &mut self.scope.limiter,
            };
            limiter.set_fleet(fleet, &mut self.rng, now);
        }
    }

    /// Takes a success, with which a limiter that has had a refusal begins to count.
    pub(super) fn begin_counting(&mut self, permit: &Permit, now: Instant) {
        let group = permit.cohort.group;
        if self.groups[group].scope.limiter.follows_refusal(permit.in_group) {
            let fleet = self.fleet(ScopeId::Group(group));
            self.groups[group].scope.limiter.begin_counting(fleet, &mut self.rng, now);
        }
        if self.scope.limiter.follows_refusal(permit.in_destination) {
            let fleet = self.fleet(ScopeId::All);
            self.scope.limiter.begin_counting(fleet, &mut self.rng, now);
        }
    }

    /// Takes a success that is about to close a breaker.
    ///
    /// A rate limit can open a breaker again and again, which hides how many requests the receiver would refuse.
    pub(super) fn throttle_after_outage(&mut self, group: usize, now: Instant) {
        if self.open_breaker(group).and_then(Breaker::opened_at).is_some_and(|at| now - at < BRIEF_OUTAGE) {
            let scope = if self.scope.breaker.is_open() { &mut self.scope } else { &mut self.groups[group].scope };
            scope.limiter.suspect_limit(now);
        }
    }

    /// Whether a refusal concerns all groups. The rate limits of a few tenants must not slow down the others.
    pub(super) fn may_throttle_all_groups(&self) -> bool {
        let are_many_refused = self.failing_groups >= BreakerSettings::default().failures;
        are_many_refused
            || self.scope.limiter.has_refusals()
            || self.elsewhere.sums.contains_key(&self.digest_of(ScopeId::All))
    }

    /// Whether a throttle decides how many requests this group gets, so that refusals are to be expected.
    pub(super) fn is_throttling(&self, group: usize) -> bool {
        self.scope.limiter.rate().is_some() || self.groups[group].scope.limiter.rate().is_some()
    }

    pub(super) fn counts_to_share(&self) -> CountsByScope {
        let counts = |id| Some((self.digest_of(id), self.limiter(id).counts_to_share()?));
        let mut all = Vec::from_iter(self.scopes_with_refusals().filter_map(counts));
        all.sort_by(|(_, one), (_, other)| other.per_second.sent.total_cmp(&one.per_second.sent));
        all.into_iter().take(SHARED_MAX).collect()
    }

    fn scopes_with_refusals(&self) -> impl Iterator<Item = ScopeId> {
        let all = self.used_groups().map(|(index, _)| ScopeId::Group(index)).chain([ScopeId::All]);
        all.filter(|id| self.limiter(*id).has_refusals())
    }

    fn limiter(&self, id: ScopeId) -> &Limiter {
        match id {
            ScopeId::Group(index) => &self.groups[index].scope.limiter,
            ScopeId::All => &self.scope.limiter,
        }
    }

    fn digest_of(&self, id: ScopeId) -> Digest {
        let ScopeId::Group(index) = id else { return digest(()) };
        let (GroupName::Value(name) | GroupName::Part(name)) = &self.groups[index].name;
        digest(&**name)
    }

    fn fleet(&self, id: ScopeId) -> Fleet {
        Fleet {
            others: self.elsewhere.sums.get(&self.digest_of(id)).copied().unwrap_or_default(),
            cycle: self.elsewhere.cycle,
            share_of_lanes: self.share_of_lanes as f32,
        }
    }
}
