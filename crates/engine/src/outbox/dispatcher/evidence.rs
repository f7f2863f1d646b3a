//! Records what becomes of messages, for the [comparison](crate::worker::protocols) with other workers.

use queuebox_core::{
    Fault, FaultCode,
    message::DeadCode,
    ports::{
        endpoints::endpoint_of,
        outbox::{FoundRow, Outcome},
    },
};
use tokio::time::Instant;

use super::Dispatcher;
use crate::outbox::{
    endpoints::Standing,
    scheduler::{Failure, Published, Stage},
    trial::{NonDelivery, ending_of, routes_to},
};

impl Dispatcher {
    /// Records the result of a request.
    pub(super) fn record_request(&self, published: &Published, now: Instant) {
        let messages = || published.ids.iter().filter_map(|id| self.scheduler.message(*id));
        let Some(first) = self.scheduler.message(published.first) else { return };
        let (mut attempts, to) = (self.parts.attempts.lock(), first.destination);
        let group = self.scheduler.group_of(first);
        let directory = self.publishers[to].directory.as_deref();
        let fault = match &published.result {
            // A few customers accept anything, so their successes prove nothing.
            Ok(_) if attempts.endings.is_on_trial() && directory.is_some_and(|it| it.standing() != Standing::Works) => {
                return;
            }
            Ok(_) => return messages().for_each(|message| attempts.delivered(to, &message.row, group, now)),
            Err(Failure::Attempt(fault)) => fault,
            Err(Failure::Dead(DeadCode::Transform, _)) => &Fault::refused(FaultCode::Transform, ""),
            Err(Failure::Dead(DeadCode::Condition, _)) => &Fault::refused(FaultCode::Condition, ""),
            Err(_) => return,
        };
        if let Some(first) = messages().next().filter(|_| fault.may_concern_all_messages()) {
            attempts.destinations[to].receiver.failed(&first.row, first.is_new(), now);
        }
        for message in messages() {
            let is_attempt = published.attempted().contains(&message.row.position.id);
            if is_attempt {
                attempts.failed_too(to, &message.row, group, fault);
            }
            // Each further attempt would fail in the same way.
            if is_attempt && fault.code == FaultCode::Transform && attempts.endings.is_on_trial() {
                attempts.endings.ended(&message.row, NonDelivery::Undeliverable, "transform", now);
            }
            let endpoint = endpoint_of(message.row.destination.as_deref()).unwrap_or_default();
            if !fault.is_of_receiver() || directory.is_none_or(|it| it.may_be_our_fault(endpoint)) {
                attempts.failed(to, &message.row, group, fault, is_attempt, now);
            }
        }
    }

    /// Records the last stage of a message, which was written or withheld.
    pub(super) fn record_stage(&self, row: &FoundRow, stage: &Stage, is_in_router: bool, now: Instant) {
        if !is_in_router && !matches!(stage, Stage::Settle(Outcome::Dead { .. })) {
            return;
        }
        let (config, endings) = (&self.parts.config, &mut self.parts.attempts.lock().endings);
        match stage {
            Stage::Route(to) if endings.is_on_trial() => endings.routed(row, routes_to(config, row, to)),
            Stage::Route(_) if !endings.is_watching() => return,
            _ => {}
        }
        if let Some((ending, code)) = ending_of(config, row, stage, is_in_router) {
            endings.ended(row, ending, code, now);
        }
    }
}
