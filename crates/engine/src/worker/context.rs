//! What the tasks share that look at the pending rows of this worker's lanes.

use std::sync::Arc;

use queuebox_core::{LaneSet, ports::Store};
use tokio::sync::{mpsc, oneshot, watch};

use super::maintenance::Backlog;
use crate::{
    config::RelayConfig,
    lease::LeaseState,
    outbox::dispatcher::{Command, DispatcherState},
};

#[derive(Clone)]
pub struct Context {
    pub relay: Arc<RelayConfig>,
    pub store: Arc<dyn Store>,
    pub lease: watch::Receiver<LeaseState>,
    pub backlog: watch::Receiver<Backlog>,
    pub dispatcher: watch::Receiver<DispatcherState>,
    pub commands: mpsc::UnboundedSender<Command>,
}

impl Context {
    pub fn lanes(&self) -> LaneSet {
        LaneSet::from_bits(self.lease.borrow().outbox_lanes)
    }

    /// Sends a command to the dispatcher, and waits for its answer.
    pub async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).ok()?;
        answered.await.ok()
    }
}
