//! Runs the coordinator's statements on the store.

use std::{sync::Arc, time::Duration};

use futures::StreamExt as _;
use queuebox_core::{
    Fault, LaneSet,
    ports::{
        Fence, Scope, Store,
        lanes::{IN_RECOVERY, Registration, Take},
        pauses::Pause,
    },
};
use tokio::sync::{mpsc, oneshot, watch};

use super::{former::Former, settings, status};
use crate::{
    config::RelayConfig,
    lease::{LeaseState, RolloutState},
    metrics::Metrics,
    outbox::{Share, dispatcher::Command, evidence::consensus::Consensus},
    worker::{
        coordination::{ForTrial, Response, Statement, TableLanes},
        protocols::Protocols,
    },
};

/// Lanes go to this many workers at a time. More statements would first have to open connections.
const GIVES_MAX: usize = 4;
const RETIRE_MAX: Duration = Duration::from_secs(5);

pub struct Statements {
    pub config: Arc<RelayConfig>,
    pub store: Arc<dyn Store>,
    pub metrics: Arc<Metrics>,
    pub commands: mpsc::UnboundedSender<Command>,
    pub state: watch::Sender<LeaseState>,
    pub health: Protocols,
    pub former: Option<Former>,
    /// What the dispatcher was last told.
    pub pauses: Vec<Pause>,
    pub shares: Vec<Share>,
    pub consensus: Vec<Consensus>,
}

impl Statements {
    pub(super) async fn run(&mut self, fence: Fence, statement: Statement) -> Result<Response, Fault> {
        match statement {
            Statement::Register(lease_ms) => self.register(fence, lease_ms).await,
            Statement::ReadPauses => self.read_pauses().await,
            Statement::ReadLanes => self.ownership(&fence).await,
            Statement::AnnounceStop => self.store.set_health(&fence, self.health.stop()).await.map(|()| Response::Done),
            Statement::Take(table, wanted) => self.take(&fence, table, &wanted).await,
            Statement::Recover(lanes) => self.recover(&fence, lanes).await,
            Statement::Give(moves) => self.give(&fence, moves).await,
        }
    }

    fn tell(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    async fn register(&self, fence: Fence, lease_ms: u64) -> Result<Response, Fault> {
        let (relay_uid, config) = (self.config.relay_uid.clone(), settings::version(&self.config));
        let registration = Registration { fence, relay_uid, config, lease_ms, health: self.health.text().to_owned() };
        self.store.register(&registration).await?;
        tracing::info!(worker = registration.fence.worker, "worker registered");
        Ok(Response::Registered)
    }

    async fn read_pauses(&mut self) -> Result<Response, Fault> {
        let pauses = self.store.pauses().await?;
        if pauses != self.pauses {
            self.tell(Command::Pauses(pauses.clone()));
            self.pauses = pauses;
        }
        Ok(Response::Done)
    }

    /// Compares this worker with the others, and writes its record if that has changed.
    async fn ownership(&mut self, fence: &Fence) -> Result<Response, Fault> {
        // The records come with the outbox. It is read last, so that they cover all workers of both reads of the lanes.
        let (inbox, mut outbox) =
            (self.store.ownership(Scope::Inbox).await?, self.store.ownership(Scope::Outbox).await?);
        let name = fence.worker.as_str();
        let Some(own) = outbox.workers.iter().find(|row| row.worker == name && row.live).cloned() else {
            return Err(Fault::fenced("the worker's row was deleted or its lease has expired"));
        };
        if let Some(former) = &self.former {
            former.retire_if_live(&*self.store, &mut outbox).await;
        }
        self.health.renew(&*self.store, &outbox, name).await?;
        if self.state.borrow().health.rollout != RolloutState::Admitted {
            self.tell(Command::Trial(self.health.terms()));
        }
        if self.health.shares() != self.shares {
            self.shares = self.health.shares();
            self.tell(Command::Shares(self.shares.clone()));
        }
        if self.health.consensus() != self.consensus {
            self.consensus = self.health.consensus();
            self.tell(Command::Consensus(self.consensus.clone()));
        }
        self.tell(Command::Counts(self.health.counts_elsewhere(&outbox)));
        if own.health.as_deref() != Some(self.health.text()) {
            self.store.set_health(fence, self.health.text()).await?;
        }
        // A new worker that waits without any lanes takes no part in the work.
        let waiting = self.health.without_lanes(Scope::Inbox, name);
        let live = outbox.workers.iter().filter(|it| it.live);
        let working = live.filter(|it| it.relay_uid == own.relay_uid && !waiting.contains(&it.worker.as_str()));
        let working = Vec::from_iter(working);
        self.tell(Command::NewestConfig(settings::has_newest_routes(&own, &working)));

        let aside = |table| self.health.aside(table, name);
        status::update(&self.state, |state| {
            state.health = self.health.state(name);
            state.workers = working.len();
            state.lane_owners = status::awaited_owners(&self.config, &outbox, name, &aside(Scope::Outbox));
            state.exceeded_limits = status::exceeded_limits(&self.config, &outbox);
        });
        Ok(Response::Lanes {
            is_settled: self.health.is_settled(&outbox),
            outbox: Box::new(TableLanes {
                ownership: outbox,
                aside: aside(Scope::Outbox),
                trial: self.health.lanes_for_a_trial(),
            }),
            inbox: Box::new(TableLanes { ownership: inbox, aside: aside(Scope::Inbox), trial: ForTrial::default() }),
            checked: self.health.checked_lanes,
        })
    }

    async fn take(&mut self, fence: &Fence, table: Scope, wanted: &[Take]) -> Result<Response, Fault> {
        let taken = self.store.take(fence, table, wanted).await?;
        if table == Scope::Outbox {
            self.tell(Command::Taken { lanes: taken, from_same_routes: self.health.abandoned_by_same_routes });
            if let Some(former) = &mut self.former {
                former.write_deliveries(&*self.store, fence, wanted, taken).await;
            }
            let has_expired = |take: &&Take| take.owner.as_ref().is_some_and(|owner| owner != IN_RECOVERY);
            let lanes = wanted.iter().filter(has_expired).filter(|take| taken.contains(take.lane)).count();
            if lanes > 0 {
                tracing::info!(lanes, "took over lanes of a worker whose lease has expired");
            }
        }
        Ok(Response::Taken(table, taken))
    }

    async fn recover(&self, fence: &Fence, lanes: LaneSet) -> Result<Response, Fault> {
        let max_crashes = self.state.borrow().health.max_crashes(&self.config);
        let recovered = self.store.recover(fence, lanes, max_crashes).await?;
        self.metrics.recovered(&recovered);
        self.tell(Command::DeadLetters(recovered.dead));
        let claimed = if recovered.waiting.intersect(lanes).is_empty() { 0 } else { recovered.unexpired };
        status::update(&self.state, |state| state.claimed_elsewhere = claimed);
        Ok(Response::Recovered(lanes.minus(recovered.waiting)))
    }

    async fn give(&self, fence: &Fence, moves: Vec<(Scope, String, LaneSet)>) -> Result<Response, Fault> {
        let gives = moves
            .into_iter()
            .map(|(table, owner, lanes)| async move { self.store.give(fence, table, lanes, Some(&owner)).await });
        // An error cancels none of the others, which could take effect after the next read of the lanes.
        let results: Vec<_> = futures::stream::iter(gives).buffered(GIVES_MAX).collect().await;
        results.into_iter().find_map(Result::err).map_or(Ok(Response::Done), Err)
    }

    pub(super) fn lose(&mut self, fence: Fence, why: &str) {
        tracing::warn!(worker = fence.worker, "lease lost, registering again: {why}");
        let (answer, deliveries) = oneshot::channel();
        self.tell(Command::LeaseLost(answer));
        self.former = Some(Former::new(fence, deliveries));
        status::update(&self.state, |state| {
            state.lane_owners.clear();
            state.health.impaired.clear();
        });
    }

    /// Ends the dispatcher, and then gives back all that the worker still owns.
    pub(super) async fn leave(self, fence: Option<Fence>, in_recovery: LaneSet) {
        let (done, has_ended) = oneshot::channel();
        self.tell(Command::Stop(done));
        let _ = has_ended.await;
        let Some(fence) = fence else { return };
        let why = match tokio::time::timeout(RETIRE_MAX, self.store.retire(&fence, in_recovery)).await {
            Ok(Ok(())) => return tracing::info!(worker = fence.worker, "worker unregistered"),
            Ok(Err(fault)) => fault.detail,
            Err(_) => "no response from the database".to_owned(),
        };
        tracing::warn!("cannot unregister; other workers take over when the lease expires: {why}");
    }
}
