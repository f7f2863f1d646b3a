//! What the queues do for a worker [on trial](crate::outbox::trial).

use queuebox_core::{Uuid, ports::outbox::Outcome};

use super::Queues;
use crate::outbox::scheduler::message::Message;

impl Queues {
    pub fn set_on_trial(&mut self, is_on_trial: bool) {
        self.is_on_trial = is_on_trial;
    }

    pub fn message_mut(&mut self, id: Uuid) -> Option<&mut Message> {
        self.started.get_mut(&id)
    }

    /// Leaves the row of a started message as it was, and reads its queue again.
    pub fn release(&mut self, id: Uuid) {
        self.finish(id, Outcome::Release);
    }
}
