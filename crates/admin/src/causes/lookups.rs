//! The causes for messages whose endpoints cannot be read, or that have none.

use queuebox_api::status::CauseKind;
use queuebox_core::ports::Scope;
use queuebox_engine::outbox::LookupState;

use super::Cause;

/// They name no tenant: tenants are users' data, and `/status` needs no login.
pub(super) fn causes(state: &LookupState) -> impl Iterator<Item = Cause> {
    let name = &state.destination;
    let unreadable = state.unreadable.map(|id| {
        let why = format!(
            "message {id} waits, and other tenants go on. The worker's log has the tenant or endpoint, and the error"
        );
        Cause::new(CauseKind::EndpointsUnreadable, format!("Destination {name} unable to read an endpoint"), why)
            .naming(Scope::Outbox, [id])
    });
    let unmatched = state.without_subscriber.map(|id| {
        let why = format!(
            "none of this worker's messages of the last hour matched an endpoint. Compare the tenant and topic of message {id} \
             with the table"
        );
        Cause::new(CauseKind::NoSubscribers, format!("Destination {name} finds no subscriber"), why).naming(Scope::Outbox, [id]).counted()
    });
    unreadable.into_iter().chain(unmatched).map(move |cause| cause.about(name))
}
