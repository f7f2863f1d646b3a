//! What the tasks share that look at the pending rows of this worker's lanes.

use std::sync::Arc;

use queuebox_core::{
    LaneSet,
    ports::{
        Store,
        outbox::{Polled, Read},
    },
};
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

    /// Reads in the lanes of this worker: no payloads, and only the first row of a queue. `None` without lanes, or if the
    /// database fails. The dispatcher runs the same statements, and reports that.
    pub async fn read(&self, read: impl FnOnce(LaneSet) -> Read) -> Option<Polled> {
        let lanes = self.lanes();
        let fence = self.lease.borrow().fence.clone().filter(|_| !lanes.is_empty())?;
        let read = Read { lanes, queue_limit: 1, payload_max: 0, bytes_max: 1 << 30, ..read(lanes) };
        self.store.poll(&fence, &[], Some(&read)).await.ok()
    }

    /// Sends a command to the dispatcher, and waits for its answer.
    pub async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).ok()?;
        answered.await.ok()
    }
}
