//! An inbox belongs to one outbox. The Relay that holds its lanes forwards all of its messages, also those that another
//! Relay has received.
//!
//! The first worker records the name of its outbox. A Relay that shares the inbox records the name of its outbox too, so
//! that the owner can also report the problem.

use queuebox_core::{
    Class, Fault, FaultCode,
    ports::{
        Record, Scope, Store,
        schema::{Hazard, HazardKind},
    },
};

use crate::{
    Names,
    hazards::hazard,
    names::is_name,
    portable::{Portable, Statement, Value},
};

/// Implements [`Schema::check_inbox_owner`](queuebox_core::ports::schema::Schema::check_inbox_owner).
pub async fn check_inbox_owner(
    store: &(impl Store + Portable),
    names: &Names,
    may_claim: bool,
) -> Result<Option<Hazard>, Fault> {
    let owner = match find_owner(store, names, may_claim).await {
        Ok(Some(owner)) if owner != names.outbox() => owner,
        Ok(Some(_)) if !may_claim => return Ok(find_sharer(store, names).await),
        Ok(Some(_)) => {
            leave_other_inboxes(store, names).await;
            return Ok(None);
        }
        // A worker without its rights starts, and names them.
        Err(fault) if fault.class != Class::Misconfigured => return Err(fault),
        _ => return Ok(None),
    };
    let found = format!(
        "table {:?} is the inbox of the Relay with the outbox {owner:?}, so either Relay can deliver and delete what the other received",
        names.inbox()
    );
    let fix = format!(
        "set database.inboxTableName to a table of its own, which \"queuebox takeover\" adds. If the other Relay is gone for good, \
         run: {}",
        release(names, Record::InboxOwner)
    );
    // Only an outbox that workers have served has lanes.
    if store.ownership(Scope::Outbox).await?.lanes.is_empty() {
        return Err(Fault::misconfigured(FaultCode::SharedInbox, format!("{found}; {fix}")));
    }
    if may_claim && let Err(fault) = store.save_record(Record::InboxSharer, names.outbox()).await {
        tracing::debug!("cannot record that the inbox is shared: {fault}");
    }
    Ok(Some(hazard(HazardKind::SharedInbox, false, &found, &fix)))
}

/// The hazard of an owner whose inbox another Relay uses. Stores call this with each look for hazards.
pub async fn find_sharer(store: &(impl Store + Portable), names: &Names) -> Option<Hazard> {
    let sharer = store.record(Record::InboxSharer).await.ok()?.filter(|sharer| sharer != names.outbox())?;
    if store.record(Record::InboxOwner).await.ok()?? != names.outbox() || !exists(store, names, &sharer).await {
        return None;
    }
    let found = format!(
        "the Relay with the outbox {sharer:?} uses table {:?} too, so either Relay can deliver and delete what the other received",
        names.inbox()
    );
    let fix = format!(
        "set database.inboxTableName of that Relay to a table of its own. If it is gone for good, run: {}",
        release(names, Record::InboxSharer)
    );
    Some(hazard(HazardKind::SharedInbox, false, &found, &fix))
}

/// The statement that removes a record.
fn release(names: &Names, record: Record<'_>) -> String {
    let delete = names.render("DELETE FROM {lane} WHERE scope =", &[]);
    format!("{} '{}'", delete.trim(), record.scope(names.inbox()))
}

/// A Relay that owns this inbox no longer owns or shares another.
async fn leave_other_inboxes<P: Portable>(store: &P, names: &Names) {
    let mut statement = Statement::default();
    let kept = Record::InboxOwner.scope(names.inbox());
    let values = [Record::InboxOwner.scope("%"), Record::InboxSharer.scope("%"), kept, names.outbox().to_owned()];
    let delete = "DELETE FROM {lane} WHERE (scope LIKE {?} OR scope LIKE {?}) AND scope <> {?} AND worker = {?}";
    statement.push::<P>(delete, values.map(Value::Text));
    if let Err(fault) = store.change(statement).await {
        tracing::debug!("cannot remove the records of earlier inboxes: {fault}");
    }
}

async fn find_owner(store: &(impl Store + Portable), names: &Names, may_claim: bool) -> Result<Option<String>, Fault> {
    match store.record(Record::InboxOwner).await? {
        Some(owner) if owner == names.outbox() || exists(store, names, &owner).await => Ok(Some(owner)),
        _ if may_claim => {
            store.save_record(Record::InboxOwner, names.outbox()).await?;
            // Another Relay may have started at the same moment.
            store.record(Record::InboxOwner).await
        }
        _ => Ok(None),
    }
}

/// An outbox that was renamed or dropped owns nothing. One that this login may not read is there.
async fn exists(store: &impl Portable, names: &Names, outbox: &str) -> bool {
    let template = format!("SELECT 1 FROM {{schema}}{} WHERE 1 = 0", names.quoted(outbox));
    let statement = Statement { template, ..Statement::default() };
    is_name(outbox)
        && !store
            .rows(crate::undelivered::Groups(Scope::Outbox), statement)
            .await
            .is_err_and(|fault| fault.code == FaultCode::Schema)
}
