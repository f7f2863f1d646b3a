//! Messages that the application has inserted with `NAME/ID` as their `destination`, such as test events.
//!
//! > Such a message gets one copy, for that endpoint and whatever it subscribes to, or it becomes a dead letter.
//!
//! It keeps its `destination`, so that neither a replay nor its copy takes it for an ordinary message.

use queuebox_core::{
    Fault,
    message::{DeadCode, OutboxRow},
    ports::{
        Scope,
        history::{Direction, HistoryFilter},
    },
};

use super::{Decision, Directories, Directory, Failure, Recipients};
use crate::config::Route;

impl Directories {
    /// The copy for the endpoint `id`, or what happens to the row instead.
    pub(super) async fn decide_addressed(&self, name: &str, id: &str, row: &OutboxRow) -> Result<Decision, Decision> {
        let topic = &row.topic;
        let leads_there = |route: &Route| {
            route.destinations.iter().any(|it| it == name) && route.topics.iter().any(|it| it.matches(topic))
        };
        let directory = self.get(name).filter(|_| self.relay.routes.iter().any(leads_there)).ok_or_else(|| {
            let why =
                format!("no route leads topic {topic:?} to endpoints of {name:?}: add one and replay the message");
            Decision::Dead(DeadCode::NoRoute.because(&why))
        })?;
        let found = directory.of_tenant(row).await?;
        let id_type = directory.table().await.map_err(|_| Decision::Postponed)?.id;
        let endpoint = found.iter().find(|it| id_type.normalize(&it.id) == id_type.normalize(id)).ok_or_else(|| {
            Decision::Dead(DeadCode::NoTenant.because("the endpoint in its destination does not belong to its tenant"))
        })?;
        Ok(Decision::Copies(Recipients(vec![(name.to_owned(), Some(vec![endpoint.clone()]))])))
    }
}

impl Directory {
    /// Whether this is the copy of such a message.
    pub(super) async fn was_addressed(&self, copy: &OutboxRow) -> Result<bool, Failure> {
        let Some(parent) = copy.parent_id else { return Ok(false) };
        let filter = HistoryFilter { ids: vec![parent], includes_locked: true, ..HistoryFilter::default() };
        match self.store.page(Scope::Outbox, &filter, Direction::OldestFirst, None, 1).await {
            Ok(rows) => Ok(rows.iter().any(|original| original.endpoint().is_some())),
            Err(fault) => Err(Failure::Attempt(Fault::not_connected(
                "endpoints",
                format!("cannot read the original of a copy: {fault}"),
            ))),
        }
    }
}
