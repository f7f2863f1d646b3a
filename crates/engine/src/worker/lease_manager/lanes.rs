//! Moves lanes as the [assignment](lane_assignment) says: takes free ones, recovers those of dead workers, and
//! gives drained ones away.

use std::collections::BTreeMap;

use queuebox_core::{
    Fault, LaneSet,
    ports::{
        Fence, Scope,
        lanes::{LaneOwnership, Take},
    },
};
use tokio::time::Instant;

use super::{LeaseManager, holding};
use crate::{
    outbox::dispatcher::Command,
    worker::lane_assignment::{self, Me},
};

impl LeaseManager {
    fn plan(&mut self, table: Scope, survey: &LaneOwnership, keep: LaneSet) -> lane_assignment::Plan {
        let name = self.live.as_ref().map(|live| live.fence.worker.clone()).unwrap_or_default();
        let me = Me {
            worker: &name,
            relay_uid: &self.parts.config.relay_uid,
            lane_hash: self.parts.store.lane_hash(),
            lane_count: self.parts.store.lane_count(),
            aside: &self.parts.health.without_lanes(table, &name),
        };
        lane_assignment::plan(survey, me, keep)
    }

    /// Whether this worker leaves the outbox to others.
    pub(super) fn is_aside(&self) -> bool {
        let name = self.live.as_ref().map_or("", |live| &live.fence.worker);
        self.parts.health.without_lanes(Scope::Outbox, name).contains(&name)
    }

    pub(super) async fn outbox_lanes(&mut self, survey: &LaneOwnership) -> Result<(), Fault> {
        self.adopt(survey);
        let keep = self.live.as_mut().map(|live| std::mem::take(&mut live.in_recovery)).unwrap_or_default();
        let is_aside = self.is_aside();
        let mut plan = self.plan(Scope::Outbox, survey, keep);
        if let Some(former) = &mut self.former {
            former.prefer_own_lanes(survey, &mut plan.take);
        }
        self.say_stand_by(plan.stand_by, plan.other_relay);
        if !plan.take.is_empty() {
            self.take_outbox(&plan.take).await?;
        }
        self.recover_taken().await?;
        let Some(live) = &mut self.live else { return Ok(()) };
        let fresh: LaneSet =
            plan.give.iter().map(|(lane, _)| *lane).filter(|lane| !live.leaving.contains_key(lane)).collect();
        for (lane, to) in plan.give {
            live.leaving.entry(lane).or_insert(to);
        }
        if !fresh.is_empty() {
            let _ = self.parts.commands.send(if is_aside { Command::GiveUp(fresh) } else { Command::Drain(fresh) });
        }
        Ok(())
    }

    /// The survey is right about who owns what: replies to a take or a give may have been lost, and other workers give us lanes.
    fn adopt(&mut self, survey: &LaneOwnership) {
        let Some(live) = &mut self.live else { return };
        let named = owned_by(&live.fence, survey);
        let moved = live.outbox.minus(named);
        if !moved.is_empty() {
            live.outbox = named.intersect(live.outbox);
            let _ = self.parts.commands.send(Command::Drain(moved));
        }
        let ours: LaneSet = named.minus(live.outbox).iter().filter(|lane| !live.leaving.contains_key(lane)).collect();
        let given = ours.minus(live.unrecovered).minus(live.inherited);
        live.unrecovered = live.unrecovered.union(ours.intersect(live.inherited));
        if !given.is_empty() {
            live.outbox = live.outbox.union(given);
            let command = Command::Own { fence: live.fence.clone(), lanes: given, in_recovery: LaneSet::EMPTY };
            let _ = self.parts.commands.send(command);
        }
    }

    async fn take_outbox(&mut self, wanted: &[Take]) -> Result<(), Fault> {
        let Some(live) = &mut self.live else { return Ok(()) };
        // A lane whose owner's lease had ended: what was in flight there is unknown.
        let inherited: LaneSet = wanted.iter().filter(|take| take.owner.is_some()).map(|take| take.lane).collect();
        live.inherited = live.inherited.union(inherited);
        let taken = self.parts.store.take(&live.fence, Scope::Outbox, wanted).await?;
        live.inherited = live.inherited.minus(inherited.minus(taken));
        live.unrecovered = live.unrecovered.union(taken);
        if let Some(former) = &mut self.former {
            former.write_deliveries(&*self.parts.store, &live.fence, wanted, taken).await;
        }
        if !taken.intersect(inherited).is_empty() {
            tracing::info!(
                lanes = taken.intersect(inherited).len(),
                "took over lanes of a worker whose lease has expired"
            );
        }
        Ok(())
    }

    /// Rows that the last owner of a lane left `processing` come first in their keys: they are put back before the lane is read.
    async fn recover_taken(&mut self) -> Result<(), Fault> {
        let Some(live) = &mut self.live else { return Ok(()) };
        let lanes = live.unrecovered;
        if lanes.is_empty() {
            return Ok(());
        }
        let max_crashes = self.parts.state.borrow().health.max_crashes(&self.parts.config);
        let recovered = self.parts.store.recover(&live.fence, lanes, max_crashes).await?;
        self.parts.metrics.recovered(&recovered);
        if !recovered.dead.is_empty() {
            let _ = self.parts.commands.send(Command::DeadLetters(recovered.dead));
        }
        let waiting = recovered.waiting.intersect(lanes);
        if !waiting.minus(live.waiting).is_empty() {
            tracing::info!(
                rows = recovered.unexpired,
                lanes = waiting.len(),
                "messages are claimed or locked by another process; their lanes wait for it"
            );
        }
        live.waiting = waiting;
        live.unrecovered = waiting;
        let claimed = if waiting.is_empty() { 0 } else { recovered.unexpired };
        self.parts.state.send_if_modified(|state| std::mem::replace(&mut state.claimed_elsewhere, claimed) != claimed);
        let free = lanes.minus(waiting);
        if free.is_empty() {
            return Ok(());
        }
        let in_recovery = free.intersect(live.inherited);
        live.inherited = live.inherited.minus(free);
        live.outbox = live.outbox.union(free);
        let _ = self.parts.commands.send(Command::Own { fence: live.fence.clone(), lanes: free, in_recovery });
        Ok(())
    }

    pub(super) async fn hand_over(&mut self, drained: LaneSet) -> Result<(), Fault> {
        let Some(live) = &mut self.live else { return Ok(()) };
        let mut by_owner: BTreeMap<String, LaneSet> = BTreeMap::new();
        for lane in drained.iter() {
            if let Some(owner) = live.leaving.remove(&lane) {
                by_owner.entry(owner).or_default().insert(lane);
            }
        }
        let mut result = Ok(());
        for (owner, lanes) in by_owner {
            // Whatever the answer is: only the next survey knows whether they are still ours, since a reply may be lost.
            live.outbox = live.outbox.minus(lanes);
            live.survey_at = Instant::now();
            result =
                result.and(self.parts.store.give(&live.fence, Scope::Outbox, lanes, Some(&owner)).await.map(|_| ()));
        }
        self.show();
        result
    }

    pub(super) async fn inbox_lanes(&mut self, survey: &LaneOwnership) -> Result<(), Fault> {
        let plan = self.plan(Scope::Inbox, survey, LaneSet::EMPTY);
        let Some(live) = &mut self.live else { return Ok(()) };
        live.inbox = owned_by(&live.fence, survey);
        if !plan.take.is_empty() {
            let taken = self.parts.store.take(&live.fence, Scope::Inbox, &plan.take).await?;
            live.inbox = live.inbox.union(taken);
        }
        let mut by_owner: BTreeMap<String, LaneSet> = BTreeMap::new();
        for (lane, owner) in plan.give {
            by_owner.entry(owner).or_default().insert(lane);
        }
        for (owner, lanes) in by_owner {
            // First the forward lets go of them, then, between two of its passes, they move.
            live.inbox = live.inbox.minus(lanes);
            self.parts.holding.send_replace(holding(live, *self.parts.lease.borrow()));
            let _ = self.parts.inbox_in_use.wait_for(|in_use| in_use.intersect(lanes).is_empty()).await;
            self.parts.store.give(&live.fence, Scope::Inbox, lanes, Some(&owner)).await?;
        }
        Ok(())
    }
}

fn owned_by(fence: &Fence, survey: &LaneOwnership) -> LaneSet {
    survey.lanes.iter().filter(|row| row.worker.as_ref() == Some(&fence.worker)).map(|row| row.lane).collect()
}
