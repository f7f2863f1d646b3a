//! Reports the registration and its lanes, to users and to the forward.

use std::time::Duration;

use queuebox_core::{
    Fault,
    ports::{Fence, lanes::LaneOwnership},
};
use tokio::time::Instant;

use super::{LeaseManager, holding};
use crate::{
    lease::{Admission, CountedLimit, ExceededLimit, LaneOwner},
    outbox::dispatcher::Command,
};

impl LeaseManager {
    /// The database did what it was asked.
    pub(super) fn answered(&self) {
        self.parts.state.send_if_modified(|state| {
            state.answered_at = Some(Instant::now());
            state.failing.take().is_some()
        });
    }

    /// Whose lanes we wait for: those of a worker that does not renew its lease, and of everybody while we have none.
    pub(super) fn show_owners(&self, survey: &LaneOwnership) {
        let Some(live) = &self.live else { return };
        let has_none = live.outbox.is_empty() && live.unrecovered.is_empty() && !self.is_aside();
        let others = survey.workers.iter().filter(|worker| worker.live && worker.worker != live.fence.worker);
        let owners = others.filter_map(|worker| {
            let lanes = survey.lanes.iter().filter(|lane| lane.worker.as_ref() == Some(&worker.worker)).count();
            let left = Duration::from_millis(worker.lease_left_ms);
            // Each worker renews its lease when a third of it is over.
            let is_silent = left < self.parts.config.outbox.lease * 3 / 5;
            let lease_ends = Instant::now() + left;
            let owner = LaneOwner { worker: worker.worker.clone(), lanes, is_silent, lease_ends };
            (lanes > 0 && (is_silent || has_none)).then_some(owner)
        });
        let owners: Vec<LaneOwner> = owners.collect();
        self.parts.state.send_if_modified(|state| {
            let is_news = state.lane_owners.len() != owners.len();
            state.lane_owners = owners;
            is_news
        });
    }

    /// Warns of each `maxInFlight` and `burst` that is below the number of workers with lanes.
    pub(super) fn show_exceeded_limits(&self, survey: &LaneOwnership) {
        let config = &self.parts.config;
        let has_lanes = |name: &String| survey.lanes.iter().any(|lane| lane.worker.as_ref() == Some(name));
        let workers = survey
            .workers
            .iter()
            .filter(|it| it.live && it.relay_uid == config.relay_uid && has_lanes(&it.worker))
            .count();
        let mut exceeded = Vec::new();
        for (name, destination) in &config.destinations {
            let limits = [
                (CountedLimit::MaxInFlight, "maxInFlight", Some(destination.settings.max_in_flight)),
                (CountedLimit::Burst, "burst", destination.settings.rate.map(|rate| rate.burst)),
            ];
            for (limit, field, value) in limits {
                let Some(value) = value.filter(|value| (*value as usize) < workers) else { continue };
                let detail = format!(
                    "limits.{field} is {value}, but the receiver gets up to {workers} requests at a time, one from each \
                     worker; run fewer workers or raise the limit"
                );
                exceeded.push(ExceededLimit { destination: name.clone(), limit, detail });
            }
        }
        for limit in exceeded.iter().filter(|limit| !self.parts.state.borrow().exceeded_limits.contains(limit)) {
            tracing::warn!(destination = limit.destination, "{}", limit.detail);
        }
        self.parts
            .state
            .send_if_modified(|state| std::mem::replace(&mut state.exceeded_limits, exceeded) != state.exceeded_limits);
    }

    /// Compares this worker with the others, and writes its record if that has changed.
    pub(super) async fn record_health(&mut self, fence: &Fence, survey: &LaneOwnership) -> Result<(), Fault> {
        let monitor = &mut self.parts.health;
        monitor.renew(&*self.parts.store, survey, &fence.worker).await?;
        if self.parts.state.borrow().health.admission != Admission::Admitted {
            let _ = self.parts.commands.send(Command::Trial(monitor.terms()));
        }
        let shares = monitor.shares();
        if shares != self.shares {
            let _ = self.parts.commands.send(Command::Shares(shares.clone()));
            self.shares = shares;
        }
        let own = survey.workers.iter().find(|row| row.worker == fence.worker);
        if own.and_then(|row| row.health.as_deref()) != Some(monitor.text()) {
            self.parts.store.set_health(fence, monitor.text()).await?;
        }
        let health = monitor.state(&fence.worker);
        self.parts.state.send_if_modified(|state| std::mem::replace(&mut state.health, health.clone()) != health);
        Ok(())
    }

    pub(super) fn say_stand_by(&mut self, reason: Option<String>, other_relay: Option<String>) {
        if self.stood_by != reason {
            match &reason {
                Some(reason) => tracing::warn!("standing by: {reason}"),
                None => tracing::info!("no longer standing by"),
            }
            self.stood_by.clone_from(&reason);
            self.parts.state.send_modify(|state| (state.stand_by, state.other_relay) = (reason, other_relay));
        }
    }

    pub(super) fn show(&self) {
        let Some(live) = &self.live else { return };
        let (lanes, bits) = ((live.outbox.len(), live.inbox.len()), live.outbox.bits());
        let owns_first_lane = live.outbox.contains(0) || live.unrecovered.contains(0);
        self.parts.state.send_if_modified(|state| {
            let changed = (state.lanes, state.outbox_lanes, state.owns_first_lane) != (lanes, bits, owns_first_lane);
            state.owns_first_lane = owns_first_lane;
            (state.lanes, state.outbox_lanes) = (lanes, bits);
            changed
        });
        let holding = holding(live, *self.parts.lease.borrow());
        self.parts.holding.send_if_modified(|known| std::mem::replace(known, holding.clone()) != holding);
    }
}
