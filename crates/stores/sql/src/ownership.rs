//! An inbox belongs to one outbox. The Relay that holds its lanes forwards all of its messages, also those that another
//! Relay has received.
//!
//! The first worker records the name of its outbox. No migration reaches tables that were taken over, so the record is kept as
//! the positions of sources are, in a table that every installation has. A Relay that shares the inbox records its name in the
//! same way, so that the owner can report it too.

use queuebox_core::{
    Class, Fault, FaultCode,
    ports::{
        Scope, Store,
        inbox::position_scope,
        schema::{Hazard, HazardKind},
    },
};

use crate::{
    Names,
    hazards::hazard,
    names::is_name,
    portable::{Portable, Statement, Value},
};

/// It stands where the name of a source would, which cannot have brackets.
const OWNER: &str = "(outbox)";
const SHARER: &str = "(other outbox)";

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
        release(names, OWNER)
    );
    // Only an outbox that workers have served has lanes.
    if store.survey(Scope::Outbox).await?.lanes.is_empty() {
        return Err(Fault::misconfigured(FaultCode::SharedInbox, format!("{found}; {fix}")));
    }
    if may_claim && let Err(fault) = store.save_position(SHARER, names.outbox()).await {
        tracing::debug!("cannot record that the inbox is shared: {fault}");
    }
    Ok(Some(hazard(HazardKind::SharedInbox, false, &found, &fix)))
}

/// The hazard of an owner whose inbox another Relay uses. Stores call this with each look for hazards.
pub async fn find_sharer(store: &(impl Store + Portable), names: &Names) -> Option<Hazard> {
    let sharer = store.position(SHARER).await.ok()?.filter(|sharer| sharer != names.outbox())?;
    if store.position(OWNER).await.ok()?? != names.outbox() || !exists(store, names, &sharer).await {
        return None;
    }
    let found = format!(
        "the Relay with the outbox {sharer:?} uses table {:?} too, so either Relay can deliver and delete what the other received",
        names.inbox()
    );
    let fix = format!(
        "set database.inboxTableName of that Relay to a table of its own. If it is gone for good, run: {}",
        release(names, SHARER)
    );
    Some(hazard(HazardKind::SharedInbox, false, &found, &fix))
}

/// The statement that removes a record.
fn release(names: &Names, record: &str) -> String {
    let delete = names.render("DELETE FROM {lane} WHERE scope =", &[]);
    format!("{} '{}'", delete.trim(), position_scope(names.inbox(), record))
}

/// A Relay that owns this inbox no longer owns or shares another.
async fn leave_other_inboxes<P: Portable>(store: &P, names: &Names) {
    let (mut statement, kept) = (Statement::default(), position_scope(names.inbox(), OWNER));
    let values = [position_scope("%", OWNER), position_scope("%", SHARER), kept, names.outbox().to_owned()];
    let delete = "DELETE FROM {lane} WHERE (scope LIKE {?} OR scope LIKE {?}) AND scope <> {?} AND worker = {?}";
    statement.push::<P>(delete, values.map(Value::Text));
    if let Err(fault) = store.change(statement).await {
        tracing::debug!("cannot remove the records of earlier inboxes: {fault}");
    }
}

async fn find_owner(store: &(impl Store + Portable), names: &Names, may_claim: bool) -> Result<Option<String>, Fault> {
    match store.position(OWNER).await? {
        Some(owner) if owner == names.outbox() || exists(store, names, &owner).await => Ok(Some(owner)),
        _ if may_claim => {
            store.save_position(OWNER, names.outbox()).await?;
            // Another Relay may have started at the same moment.
            store.position(OWNER).await
        }
        _ => Ok(None),
    }
}

/// An outbox that was renamed or dropped owns nothing. One that this login may not read is there.
async fn exists(store: &impl Portable, names: &Names, outbox: &str) -> bool {
    let template = format!("SELECT 1 FROM {{schema}}{} WHERE 1 = 0", names.quoted(outbox));
    let statement = Statement { template, values: Vec::new() };
    is_name(outbox)
        && !store
            .rows(crate::undelivered::Groups(Scope::Outbox), statement)
            .await
            .is_err_and(|fault| fault.code == FaultCode::Schema)
}
