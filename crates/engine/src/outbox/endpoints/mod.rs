//! Destinations with `endpointsFrom`, whose receivers are rows in a table of the application.
//!
//! > A message is copied by a lookup that began after the message was read. Each attempt compares the tenants again.
//!
//! The first rule gives a message to every endpoint that was committed before it. The second keeps a waiting copy from
//! following its endpoint to another tenant. Messages share each [`lookup`], [`failures`] disables endpoints, and
//! [`majority`] stops that if the fault is ours. An outage of our [`network`] costs them no attempts either. [`notices`] tells
//! the application, and [`addressed`] sends its test events.

mod addressed;
mod failure_time;
mod failures;
mod hanging;
mod lookup;
mod majority;
mod network;
mod notices;
mod reports;
mod witnesses;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::HashMap;
use parking_lot::Mutex;
use queuebox_core::{
    Class, Fault,
    message::{DeadCode, OutboxRow, Payload, unreadable},
    ports::{
        Store,
        endpoints::{By, Endpoint, EndpointTable, FOUND_MAX, Recipient, TOO_MANY_FOUND, endpoint_of},
    },
    routing::Router,
    settings::EndpointsFrom,
    template::{Placeholder, Template},
};
use tokio::time::Instant;

use self::lookup::{Found, Lookup};
pub use self::{
    majority::{CommonFailure, Standing},
    reports::LookupState,
};
use super::{
    copies,
    publish::{render_with, too_large},
    routing::Candidates,
    scheduler::{Decision, Failure},
};
use crate::{
    condition,
    config::{DestinationConfig, RelayConfig},
    ids::Ids,
    metrics::Metrics,
};

/// An attempt may use an endpoint for this long after its lookup began. Users are promised two seconds.
const CACHED_FOR: Duration = Duration::from_millis(1_500);
/// The length of the column `destination`, and of a tenant.
const CHARACTERS_MAX: usize = 255;
/// The copies of one message share a lane and are read past each other, so many more would delay other tenants.
const SUBSCRIBERS_MAX: usize = 2_500;
/// One statement makes all copies of a message, and other large messages wait for it.
const COPIED_BYTES_MAX: u64 = 128 << 20;
const NOT_FOUND: &str = "its endpoint was deleted, or belongs to another tenant now";
const NEVER_FOUND: &str = "this worker has found neither its endpoint nor any other; check the table and the tenant of \
                           endpointsFrom, then replay the message";
const DISABLED: &str = "its endpoint is disabled; set disabled_at to NULL, then replay the message";
const BAD_ID: &str =
    "an endpoint of its tenant has an id that is empty, too long, or has blanks at an end; correct that row";

/// The endpoints of one Destination.
pub struct Directory {
    name: String,
    relay: Arc<RelayConfig>,
    settings: Arc<EndpointsFrom>,
    store: Arc<dyn Store>,
    metrics: Arc<Metrics>,
    clock: Arc<Ids>,
    by_id: Lookup,
    by_tenant: Lookup,
    /// Endpoints by their ids, each with the start of its lookup.
    cache: Mutex<HashMap<String, (Arc<Endpoint>, Instant)>>,
    described: Mutex<Option<(EndpointTable, Instant)>>,
    reports: Mutex<reports::Reports>,
    network: network::Network,
    majority: Mutex<majority::Majority>,
    hanging: Mutex<Option<Vec<Arc<str>>>>,
    results: Mutex<BTreeMap<String, failures::Results>>,
}

/// The directories of a Relay, by the names of their Destinations.
pub struct Directories {
    relay: Arc<RelayConfig>,
    by_name: BTreeMap<String, Arc<Directory>>,
}

/// The destinations of a message, each with its subscribers if it has endpoints.
pub struct Recipients(Vec<(String, Option<Vec<Arc<Endpoint>>>)>);

impl Recipients {
    /// The `destination` of each copy. An id that this column cannot hold is left out, which makes a dead letter of the copy.
    pub fn columns(&self) -> Vec<String> {
        let mut columns = Vec::new();
        for (name, found) in &self.0 {
            let fits = |id: &str| name.len() + id.encode_utf16().count() < CHARACTERS_MAX && id.trim() == id;
            let column =
                |it: &Arc<Endpoint>| Recipient::new(name, Some(if fits(&it.id) { &it.id } else { "" })).column();
            match found {
                Some(found) => columns.extend(found.iter().map(column)),
                None => columns.push(name.clone()),
            }
        }
        columns.dedup();
        columns
    }

    /// The number of copies, or slightly more.
    pub fn copies(&self) -> usize {
        self.0.iter().map(|(_, found)| found.as_ref().map_or(1, Vec::len)).sum()
    }

    /// The destinations at which the message has no subscriber.
    pub fn without_subscriber(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter(|(_, found)| found.as_ref().is_some_and(Vec::is_empty)).map(|(name, _)| name)
    }
}

impl Directories {
    pub fn new(relay: &Arc<RelayConfig>, store: &Arc<dyn Store>, metrics: &Arc<Metrics>, clock: &Arc<Ids>) -> Self {
        let directories = relay.destinations.iter().filter_map(|(name, destination)| {
            let directory = Directory {
                name: name.clone(),
                relay: relay.clone(),
                settings: destination.endpoints.clone()?,
                store: store.clone(),
                metrics: metrics.clone(),
                clock: clock.clone(),
                by_id: Lookup::default(),
                by_tenant: Lookup::default(),
                cache: Mutex::default(),
                described: Mutex::default(),
                reports: Mutex::default(),
                network: Default::default(),
                majority: Mutex::default(),
                hanging: Mutex::default(),
                results: Mutex::default(),
            };
            // A counter that begins at zero lets `increase()` see its first event.
            for event in ["matched", "no_subscriber", "disabled"] {
                metrics.endpoint_events.with_label_values(&[name.as_str(), event]);
            }
            Some((name.clone(), Arc::new(directory)))
        });
        Self { relay: relay.clone(), by_name: directories.collect() }
    }

    pub fn get(&self, name: &str) -> Option<&Arc<Directory>> {
        self.by_name.get(name)
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<Directory>> {
        self.by_name.values()
    }

    /// Why a table of endpoints cannot be read at present.
    pub fn problem(&self) -> Option<String> {
        self.all().find_map(|directory| directory.reports.lock().table_problem())
    }

    pub fn states(&self) -> Vec<LookupState> {
        self.all().map(|directory| directory.reports.lock().state(&directory.name)).collect()
    }

    /// Decides where a row goes, by the conditions of its `routes` and the endpoints of its tenant.
    /// Also returns the route that has taken it.
    pub async fn decide(&self, routes: &Candidates, row: &OutboxRow) -> (Decision, Option<usize>) {
        if let Some(to) = row.destination.as_deref().filter(|_| row.parent_id.is_some()) {
            return (self.recipients(&[self.relay.current_name(to).to_owned()], row).await, None);
        }
        if let Some(Recipient { name, endpoint: Some(id) }) = row.destination.as_deref().map(Recipient::parse)
            && self.relay.has_endpoints()
        {
            return (
                self.decide_addressed(self.relay.current_name(name), id, row).await.unwrap_or_else(|other| other),
                None,
            );
        }
        match condition::first_match(routes, &row.into()).await {
            Ok(Some(route)) if self.relay.routes[route].destinations.iter().any(|name| self.get(name).is_some()) => {
                (self.recipients(&self.relay.routes[route].destinations, row).await, Some(route))
            }
            Ok(route) => (Decision::Route(route), route),
            Err(why) => (Decision::Dead(DeadCode::Condition.because(&why)), None),
        }
    }

    /// Why no destination can be sent this row, if that is known from its read.
    fn refusal_of(&self, row: &OutboxRow) -> Option<String> {
        match &row.payload {
            Payload::TooLarge(size) => Some(too_large(&self.relay, *size)),
            Payload::Unreadable(reason) => Some(unreadable(reason)),
            _ => None,
        }
    }

    async fn recipients(&self, names: &[String], row: &OutboxRow) -> Decision {
        // Each copy would be refused for the same reason. But only a dead copy can hold the key of its endpoint.
        if let Some(why) =
            self.refusal_of(row).filter(|_| !names.iter().any(|name| self.relay.holds_key_at(name, &row.topic)))
        {
            return Decision::Dead(DeadCode::Refused.because(&why));
        }
        if let Err(decision) = self.refuse_misaddressed(names, row).await {
            return decision;
        }
        let mut recipients = Vec::with_capacity(names.len());
        for name in names {
            let found = match self.get(name) {
                Some(directory) => directory.subscribers(row).await.map(Some),
                None => Ok(None),
            };
            match found {
                Err(decision) if names.len() == 1 || matches!(decision, Decision::Postponed) => return decision,
                // Otherwise this destination gets one copy. That is decided again, and alone becomes a dead letter.
                found => recipients.push((name.clone(), found.unwrap_or_default())),
            }
        }
        Decision::Copies(Recipients(recipients))
    }
}

impl Directory {
    fn destination(&self) -> &DestinationConfig {
        &self.relay.destinations[&self.name]
    }

    /// Looks up a value for a message, and reports a failure that concerns only that value.
    async fn look_up_for(&self, row: &OutboxRow, by: By, value: &str) -> Result<Found, Fault> {
        let found = self.look_up(by, value).await;
        match &found {
            Ok(_) => self.reports.lock().lookup_succeeded(row.id),
            Err(fault) if matches!(fault.class, Class::Refused | Class::NotConnected) => {}
            Err(fault) => self.report_unreadable(row, by, value, fault),
        }
        found
    }

    fn report_unreadable(&self, row: &OutboxRow, by: By, value: &str, fault: &Fault) {
        if self.reports.lock().lookup_failed(row.id) {
            let (tenant, endpoint) = ((by == By::Tenant).then_some(value), (by == By::Id).then_some(value));
            tracing::warn!(destination = self.name, tenant, endpoint, "cannot read an endpoint: {fault}");
        }
    }

    /// All endpoints of a row's tenant, or what happens to the row instead.
    async fn of_tenant(&self, row: &OutboxRow) -> Result<Found, Decision> {
        let no_tenant = |why: String| Decision::Dead(DeadCode::NoTenant.because(&why));
        let tenant = tenant_of(&self.settings, row).map_err(no_tenant)?;
        self.look_up_for(row, By::Tenant, &tenant).await.map_err(|fault| match fault.class {
            Class::Refused if fault.code == TOO_MANY_FOUND => Decision::Dead(DeadCode::TooManyEndpoints.because(&format!(
                "its tenant has more than {FOUND_MAX} endpoints, including disabled ones; delete some, then replay it"
            ))),
            Class::Refused => no_tenant(format!("cannot look up its tenant: {}", fault.whole())),
            _ => Decision::Postponed,
        })
    }

    /// The endpoints that get a copy of a row, or what happens to the row instead. One that was disabled recently is among
    /// them. Its copy becomes a dead letter, which users can replay.
    pub(super) async fn subscribers(&self, row: &OutboxRow) -> Result<Vec<Arc<Endpoint>>, Decision> {
        let found = self.of_tenant(row).await?;
        // What counts is when the message came due, however long it has waited for a worker since.
        let age_us = self.clock.now_us().saturating_sub(row.created_at_us);
        let waited = Duration::from_micros(row.due_in_us.saturating_neg().min(age_us).try_into().unwrap_or(0));
        let is_recent = |disabled_for: Duration| disabled_for.saturating_sub(waited) < self.settings.keep_missed_for;
        let current = found.iter().filter(|it| it.disabled_for.is_none_or(is_recent));
        let mut subscribers: Vec<_> = current.filter(|it| it.topics.may_include(&row.topic)).cloned().collect();
        // A view may have an endpoint once for each of its subscriptions.
        subscribers.dedup_by(|a, b| a.id == b.id);
        refuse_too_many(subscribers.len(), copies::size(row))
            .map_err(|why| Decision::Dead(DeadCode::TooManyEndpoints.because(&why)))?;
        self.reports.lock().matched(row.id, !subscribers.is_empty());
        self.count(if subscribers.is_empty() { "no_subscriber" } else { "matched" });
        Ok(subscribers)
    }

    fn count(&self, event: &str) {
        self.metrics.endpoint_events.with_label_values(&[self.name.as_str(), event]).inc();
    }

    /// The endpoint for an attempt. Only a new lookup can end a copy, because a replay may follow a correction at once.
    pub async fn endpoint_for(&self, row: &OutboxRow) -> Result<Arc<Endpoint>, Failure> {
        let tenant = tenant_of(&self.settings, row).map_err(|why| {
            Failure::Dead(DeadCode::NoTenant, queuebox_core::ErrorText::quoting("its tenant is not valid", why))
        })?;
        let id = endpoint_of(row.destination.as_deref()).filter(|id| !id.is_empty());
        let id = id.ok_or_else(|| Failure::Dead(DeadCode::Refused, BAD_ID.into()))?;
        let cached = self.cache.lock().get(id).filter(|(_, at)| at.elapsed() < CACHED_FOR).map(|(it, _)| it.clone());
        let own = |rows: &[Arc<Endpoint>], topic: Option<&str>| {
            choose(rows.iter().filter(|it| self.belongs_to(it, &tenant)), topic)
        };
        if let Ok(endpoint) = own(cached.as_slice(), Some(&row.topic)) {
            return Ok(endpoint);
        }
        match self.look_up_for(row, By::Id, id).await {
            Ok(found) => match (own(&found, Some(&row.topic)), own(&found, None)) {
                (Err(_), Ok(endpoint)) if self.was_addressed(row).await? => Ok(endpoint),
                (Err(Failure::Attempt(fault)), _) => {
                    self.report_unreadable(row, By::Id, id, &fault);
                    Err(Failure::Attempt(fault))
                }
                (_, Err(Failure::Dead(DeadCode::Cancelled, _))) if self.may_be_misconfigured(&found) => {
                    Err(Failure::Dead(DeadCode::NoEndpoint, NEVER_FOUND.into()))
                }
                (chosen, _) => chosen,
            },
            Err(fault) if matches!(fault.class, Class::Refused | Class::NotConnected) => Err(Failure::Attempt(fault)),
            Err(fault) => {
                Err(Failure::Attempt(Fault::transient("endpoint_row", format!("cannot read its endpoint: {fault}"))))
            }
        }
    }

    /// The `last_error` for the waiting copies of those endpoints that are deleted or disabled, by their ids.
    pub async fn ended<'a>(&self, ids: &[&'a str]) -> Result<HashMap<&'a str, String>, Fault> {
        let found = self.find(By::Id, ids.to_vec()).await?;
        let error = |id: &str| match found[id].as_ref().ok()?.as_slice() {
            [] if self.may_be_misconfigured(&[]) => Some(DeadCode::NoEndpoint.because(NEVER_FOUND)),
            [] => Some(DeadCode::Cancelled.because(NOT_FOUND)),
            rows => rows.iter().all(|it| it.is_disabled()).then(|| DeadCode::EndpointDisabled.because(DISABLED)),
        };
        Ok(ids.iter().filter_map(|id| Some((*id, error(id)?))).collect())
    }

    /// Checks that the table can be read, and that the network has no outage.
    pub async fn probe(&self) -> Result<(), Fault> {
        self.find(By::Id, Vec::new()).await?;
        self.probe_network().await
    }
}

/// Fails if a message of this size has more subscribers than it may get copies.
fn refuse_too_many(subscribers: usize, bytes: u64) -> Result<(), String> {
    let found = format!("{subscribers} endpoints of its tenant subscribe to it");
    if subscribers > SUBSCRIBERS_MAX {
        return Err(format!("{found}, but the limit is {SUBSCRIBERS_MAX}; delete some, then replay it"));
    }
    if bytes.saturating_mul(subscribers as u64) > COPIED_BYTES_MAX {
        let (limit, each) = (COPIED_BYTES_MAX >> 20, COPIED_BYTES_MAX / subscribers as u64);
        return Err(format!(
            "{found}, and copies of its {bytes} bytes would exceed {limit} MiB; correct it to at most {each} bytes, \
             then replay it"
        ));
    }
    Ok(())
}

/// The tenant of a message, or why it has none.
pub(super) fn tenant_of(settings: &EndpointsFrom, row: &OutboxRow) -> Result<String, String> {
    let is_valid = |tenant: &String| (1..=CHARACTERS_MAX).contains(&tenant.chars().count()) && !tenant.contains('\0');
    render_with(&settings.tenant, row, Template::render_exact).filter(is_valid).ok_or_else(|| {
        let template = settings.tenant.as_str();
        let advice = advice_for_triggers(&settings.tenant).unwrap_or_else(|| "correct the message".to_owned());
        format!("{template} gives no tenant of 1 to {CHARACTERS_MAX} characters; {advice}")
    })
}

/// Advises to read both sides of a trigger's message, if the template reads one. A delete has no `new`, and an insert no `old`.
fn advice_for_triggers(tenant: &Template) -> Option<String> {
    let column = tenant.placeholders().find_map(|placeholder| match placeholder {
        Placeholder::Payload(path) if path.len() == 2 && matches!(path[0].as_str(), "new" | "old") => path.last(),
        _ => None,
    })?;
    Some(format!("for a trigger, write {{{{ payload.new.{column} or payload.old.{column} }}}}"))
}

/// Decides which of the rows with a copy's id and tenant may get that copy. Without a `topic`, it needs no subscription.
pub(super) fn choose<'a>(
    own: impl Iterator<Item = &'a Arc<Endpoint>>,
    topic: Option<&str>,
) -> Result<Arc<Endpoint>, Failure> {
    let dead = |code, why: &str| Err(Failure::Dead(code, why.into()));
    let Some(endpoint) = own.min_by_key(|row| (row.is_disabled(), topic.is_some_and(|it| !row.topics.may_include(it))))
    else {
        return dead(DeadCode::Cancelled, NOT_FOUND);
    };
    match topic.map_or(Ok(true), |topic| endpoint.topics.includes(topic)) {
        _ if endpoint.is_disabled() => dead(DeadCode::EndpointDisabled, DISABLED),
        Err(why) => Err(Failure::Attempt(
            Fault::transient("endpoint_topics", format!("the topics of the endpoint {why}")).tripping(),
        )),
        Ok(true) => Ok(endpoint.clone()),
        Ok(false) => dead(DeadCode::Cancelled, "its endpoint no longer subscribes to its topic"),
    }
}
