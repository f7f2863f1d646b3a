//! What users see of the registration and of the other workers.

use std::time::Duration;

use queuebox_core::ports::lanes::LaneOwnership;
use tokio::{sync::watch, time::Instant};

use crate::{
    config::RelayConfig,
    lease::{CountedLimit, ExceededLimit, LaneOwner, LeaseState},
};

/// Changes the state, and logs what is new in it.
pub fn update(state: &watch::Sender<LeaseState>, change: impl FnOnce(&mut LeaseState)) {
    state.send_if_modified(|state| {
        let before = state.clone();
        change(state);
        match &state.stand_by {
            same if *same == before.stand_by => {}
            Some(reason) => tracing::warn!("standing by: {reason}"),
            None => tracing::info!("no longer standing by"),
        }
        for limit in state.exceeded_limits.iter().filter(|limit| !before.exceeded_limits.contains(limit)) {
            tracing::warn!(destination = limit.destination, "{}", limit.detail);
        }
        if state.claimed_elsewhere > 0 && before.claimed_elsewhere == 0 {
            let rows = state.claimed_elsewhere;
            tracing::info!(rows, "messages are claimed or locked by another process; their lanes wait for it");
        }
        // A further response of the database is no reason to wake a task.
        *state != LeaseState { answered_at: state.answered_at, ..before }
    });
}

/// The workers whose lanes this one waits for: those that do not renew their leases, and all while it has none.
pub fn awaited_owners(config: &RelayConfig, ownership: &LaneOwnership, name: &str, aside: &[String]) -> Vec<LaneOwner> {
    let has_none = ownership.lanes_of(name).is_empty() && !aside.iter().any(|it| it == name);
    let others = ownership.workers.iter().filter(|worker| worker.live && worker.worker != name);
    let owners = others.filter_map(|worker| {
        let lanes = ownership.lanes_of(&worker.worker).len() as usize;
        let left = Duration::from_millis(worker.lease_left_ms);
        // Each worker renews its lease when a third of it is over.
        let is_silent = left < config.outbox.lease * 3 / 5;
        let owner = LaneOwner { worker: worker.worker.clone(), lanes, is_silent, lease_ends: Instant::now() + left };
        (lanes > 0 && (is_silent || has_none)).then_some(owner)
    });
    owners.collect()
}

/// Each `maxInFlight` and `burst` that is below the number of workers with lanes.
pub fn exceeded_limits(config: &RelayConfig, ownership: &LaneOwnership) -> Vec<ExceededLimit> {
    let of_relay = ownership.workers.iter().filter(|it| it.live && it.relay_uid == config.relay_uid);
    let workers = of_relay.filter(|it| !ownership.lanes_of(&it.worker).is_empty()).count();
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
    exceeded
}
