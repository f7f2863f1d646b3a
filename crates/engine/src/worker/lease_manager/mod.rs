//! The loop of one worker's coordination: asks the [coordinator](super::coordination) what to do, does it, and hands
//! back the result.
//!
//! ```text
//!   dispatcher ◄── own, drain ──┬── coordinator ── statements, renewals ──► database
//!   forwarding ◄── its lanes ───┘    ▲   ▲                                     │
//!        └────────── drained ────────┘   └───────────── responses ─────────────┘
//! ```

mod former;
mod settings;
mod statements;
mod status;

use std::{pin::pin, sync::Arc};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Fuse, OptionFuture},
};
use queuebox_core::{
    Fault, LaneSet,
    ports::{Scope, Store},
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

pub(super) use self::statements::Statements;
use super::coordination::{Action, Coordinator, Response, Step};
use crate::{
    inbox::forward::InboxAssignment,
    lease::{LeaseState, LocalLease},
    outbox::dispatcher::{Command, Report},
};

/// Resolves to when the renewal was sent, and its result.
type Renewal = Fuse<BoxFuture<'static, (Instant, Result<(), Fault>)>>;

pub(super) struct LeaseManager {
    pub coordinator: Coordinator,
    pub store: Arc<dyn Store>,
    pub commands: mpsc::UnboundedSender<Command>,
    pub reports: mpsc::UnboundedReceiver<Report>,
    /// Tells the dispatcher until when it may start messages.
    pub lease: watch::Sender<Option<LocalLease>>,
    pub is_quiet: watch::Receiver<bool>,
    /// Tells forwarding its lanes.
    pub holding: watch::Sender<Option<InboxAssignment>>,
    /// The lanes of the batch that is being forwarded.
    pub inbox_in_use: watch::Receiver<LaneSet>,
    pub state: watch::Sender<LeaseState>,
    /// Gets the deadline when the worker is to stop.
    pub stop: watch::Receiver<Option<Instant>>,
}

impl LeaseManager {
    /// Runs until it was told to stop and has left.
    pub async fn run(mut self, mut statements: Statements) {
        let (mut next, mut renewal) = (None, Renewal::terminated());
        loop {
            let running = OptionFuture::from(next.take().map(|(fence, statement)| statements.run(fence, statement)));
            match self.until_next_step(running, &mut renewal).await {
                Step::Run(fence, statement) => next = Some((fence, statement)),
                Step::Lose(fence, why) => {
                    renewal = Renewal::terminated();
                    statements.lose(fence, &why);
                }
                Step::Leave(fence, in_recovery) => return statements.leave(fence, in_recovery).await,
            }
        }
    }

    /// Passes on all events, of which the result of the `running` statement is only one.
    async fn until_next_step(
        &mut self,
        running: impl Future<Output = Option<Result<Response, Fault>>>,
        mut renewal: &mut Renewal,
    ) -> Step {
        let mut running = pin!(running.fuse());
        loop {
            let now = Instant::now();
            self.coordinator.advance(now);
            self.publish();
            while let Some(action) = self.coordinator.next_action() {
                match action {
                    Action::Tell(command) => drop(self.commands.send(command)),
                    Action::Renew(fence, lease_ms) => {
                        let store = self.store.clone();
                        *renewal = async move { (now, store.renew(&fence, lease_ms).await) }.boxed().fuse();
                    }
                    Action::Step(step) => return step,
                }
            }
            // Forwarding has just lost the draining lanes, so it begins no further batch with them.
            let (_, draining) = self.coordinator.inbox_lanes();
            let drained = draining.minus(*self.inbox_in_use.borrow_and_update());
            if !drained.is_empty() {
                self.coordinator.drained(Scope::Inbox, drained, LaneSet::EMPTY);
                continue;
            }
            let coordinator = &mut self.coordinator;
            tokio::select! {
                // A random choice would give a simulated world different results for the same seed.
                biased;
                Some(()) = OptionFuture::from(coordinator.next_timer(now).map(sleep_until)) => {}
                (sent_at, result) = &mut renewal => coordinator.renewed(sent_at, result, Instant::now()),
                Some(report) = self.reports.recv() => match report {
                    Report::Drained { lanes, in_recovery } => coordinator.drained(Scope::Outbox, lanes, in_recovery),
                    Report::Fenced => coordinator.lose_lease("the database rejected it".to_owned(), Instant::now()),
                },
                Ok(()) = self.stop.changed() => self.stop.borrow().iter().for_each(|it| coordinator.stop(*it)),
                Some(result) = &mut running => coordinator.responded(result, Instant::now()),
                Ok(()) = self.is_quiet.changed() => coordinator.set_quiet(*self.is_quiet.borrow(), Instant::now()),
                Ok(()) = self.inbox_in_use.changed(), if !draining.is_empty() => {}
            }
        }
    }

    /// Tells the dispatcher, forwarding and users what the worker owns.
    fn publish(&self) {
        let (registration, (lanes, _)) = (self.coordinator.registration(), self.coordinator.inbox_lanes());
        let lease = registration.map(|(_, lease)| lease);
        self.lease.send_if_modified(|known| std::mem::replace(known, lease) != lease);
        let holding = registration.map(|(fence, lease)| InboxAssignment {
            fence: fence.clone(),
            lanes,
            lease_until: lease.start_until,
        });
        self.holding.send_if_modified(|known| std::mem::replace(known, holding) != *known);
        status::update(&self.state, |state| self.coordinator.describe(state));
    }
}
