//! Messages that the application has inserted with `NAME/ID` as their `destination`, such as test events.
//!
//! > Such a message gets one copy, for that endpoint and whatever it subscribes to, or it becomes a dead letter.
//!
//! It keeps its `destination`, so that neither a replay nor its copy takes it for an ordinary message.

use queuebox_core::{
    Class, Fault, Uuid,
    message::{DROPPED, DeadCode, OutboxRow},
    ports::{
        Scope,
        endpoints::By,
        history::{Direction, HistoryFilter},
    },
    routing::Router,
};

use super::{Decision, Directories, Directory, Failure, Recipients};
use crate::config::Route;

impl Directories {
    /// Keeps a row from all subscribers at `names` if its `destination` is meant for one endpoint, but lacks the form `NAME/ID`.
    /// Any other unknown value is taken for a Destination that was removed after a worker had routed the row.
    pub(super) async fn refuse_misaddressed(&self, names: &[String], row: &OutboxRow) -> Result<(), Decision> {
        let is_known = |to: &str| {
            to.is_empty() || to == DROPPED || self.relay.destinations.contains_key(self.relay.current_name(to))
        };
        let Some(to) = row.destination.as_deref().filter(|to| row.parent_id.is_none() && !is_known(to)) else {
            return Ok(());
        };
        let is_no_name = to.parse::<i64>().is_ok() || Uuid::try_parse(to).is_ok() || to.contains([':', '\\']);
        for directory in names.iter().filter_map(|name| self.get(name)) {
            if is_no_name || directory.has_endpoint(to, row).await? {
                let name = &directory.name;
                let why = format!(
                    "its destination must have the form {name}/ID; correct that column, then replay the message"
                );
                return Err(Decision::Dead(DeadCode::NoEndpoint.because(&why)));
            }
        }
        Ok(())
    }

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
    /// Whether any tenant has an endpoint with this id.
    async fn has_endpoint(&self, id: &str, row: &OutboxRow) -> Result<bool, Decision> {
        match self.look_up_for(row, By::Id, id).await {
            Ok(found) => Ok(!found.is_empty()),
            Err(fault) if fault.class == Class::Refused => Ok(false),
            Err(_) => Err(Decision::Postponed),
        }
    }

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
