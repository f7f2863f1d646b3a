//! Destinations with `endpointsFrom`, whose receivers are rows in a table of the application.
//!
//! > A message is copied by a lookup that began after the message was read. Each attempt compares the tenants again.
//!
//! The first rule gives a message to every endpoint that was committed before it. The second keeps a waiting copy from
//! following its endpoint to another tenant. Messages share each [`lookup`], and [`failures`] disables endpoints.

mod failures;
mod lookup;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::HashMap;
use parking_lot::Mutex;
use queuebox_core::{
    Class, Fault,
    message::{DeadCode, OutboxRow},
    ports::{
        Store,
        endpoints::{By, Endpoint, Topics, endpoint_of, join_destination},
    },
    retry::Backoff,
    settings::EndpointsFrom,
    template::Template,
};
use tokio::time::Instant;

use self::lookup::{Found, Lookup};
use super::{
    condition,
    publish::render_with,
    routing::Candidates,
    scheduler::{Decision, Failure},
};
use crate::{config::RelayConfig, metrics::Metrics};

/// An attempt may use an endpoint for this long after its lookup began. Users are promised two seconds.
const CACHED_FOR: Duration = Duration::from_millis(1_500);
/// The length of the column `destination`, and of a tenant.
const CHARACTERS_MAX: usize = 255;
const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
const NOT_FOUND: &str = "its endpoint was deleted, or belongs to another tenant now";
const DISABLED: &str = "its endpoint is disabled; set disabled_at to NULL, then replay the message";
const BAD_ID: &str =
    "an endpoint of its tenant has an id that is empty, too long, or has blanks at an end; correct that row";

/// The endpoints of one Destination.
pub struct Directory {
    name: String,
    settings: Arc<EndpointsFrom>,
    store: Arc<dyn Store>,
    metrics: Arc<Metrics>,
    by_id: Lookup,
    by_tenant: Lookup,
    /// Endpoints by their ids, each with the start of its lookup.
    cache: Mutex<HashMap<String, (Arc<Endpoint>, Instant)>>,
    /// Why the last lookup failed, and when.
    problem: Mutex<Option<(String, Instant)>>,
    results: Mutex<BTreeMap<String, failures::Results>>,
}

/// The directories of a Relay, by the names of their Destinations.
pub struct Directories {
    relay: Arc<RelayConfig>,
    by_name: BTreeMap<String, Arc<Directory>>,
}

/// The destinations of a message, each with the endpoints of its tenant if it has such. Messages share these lists.
pub struct Recipients(Vec<(String, Option<Found>)>);

fn subscribers<'a>(found: &'a Found, topic: &str) -> impl Iterator<Item = &'a Arc<Endpoint>> {
    found.iter().filter(|endpoint| !endpoint.is_disabled && endpoint.topics.may_include(topic))
}

impl Recipients {
    /// The `destination` of each copy. An id that this column cannot hold is left out, which makes a dead letter of the copy.
    pub fn columns(&self, topic: &str) -> Vec<String> {
        let mut columns = Vec::new();
        for (name, found) in &self.0 {
            let fits = |id: &str| name.len() + id.encode_utf16().count() < CHARACTERS_MAX && id.trim() == id;
            let column = |it: &Arc<Endpoint>| join_destination(name, Some(if fits(&it.id) { &it.id } else { "" }));
            match found {
                Some(found) => columns.extend(subscribers(found, topic).map(column)),
                None => columns.push(name.clone()),
            }
        }
        // A view may have an endpoint once for each of its subscriptions.
        columns.dedup();
        columns
    }
}

impl Directories {
    pub fn new(relay: &Arc<RelayConfig>, store: &Arc<dyn Store>, metrics: &Arc<Metrics>) -> Self {
        let directories = relay.destinations.iter().filter_map(|(name, destination)| {
            let directory = Directory {
                name: name.clone(),
                settings: destination.endpoints.clone()?,
                store: store.clone(),
                metrics: metrics.clone(),
                by_id: Lookup::default(),
                by_tenant: Lookup::default(),
                cache: Mutex::default(),
                problem: Mutex::default(),
                results: Mutex::default(),
            };
            // A counter that begins at zero lets `increase()` see its first event.
            for event in ["no_subscriber", "disabled"] {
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
        self.all().find_map(|directory| directory.problem())
    }

    /// Decides where a row goes, by the conditions of its `routes` and the endpoints of its tenant.
    pub async fn decide(&self, routes: &Candidates, row: &OutboxRow) -> Decision {
        if let Some(to) = row.destination.as_deref().filter(|_| row.parent_id.is_some()) {
            return self.recipients(&[self.relay.current_name(to).to_owned()], row).await;
        }
        match condition::first_match(routes, &row.into()).await {
            Ok(Some(route)) if self.relay.routes[route].destinations.iter().any(|name| self.get(name).is_some()) => {
                self.recipients(&self.relay.routes[route].destinations, row).await
            }
            Ok(route) => Decision::Route(route),
            Err(why) => Decision::Dead(DeadCode::Condition.because(&why)),
        }
    }

    async fn recipients(&self, names: &[String], row: &OutboxRow) -> Decision {
        let mut recipients = Vec::with_capacity(names.len());
        for name in names {
            let found = match self.get(name) {
                Some(directory) => directory.of_tenant(row).await.map(Some),
                None => Ok(None),
            };
            match found {
                Err(why) if names.len() == 1 => return Decision::Dead(DeadCode::NoTenant.because(&why)),
                // Without a tenant, this destination gets one copy. That is decided again, and alone becomes a dead letter.
                found => recipients.push((name.clone(), found.unwrap_or_default())),
            }
        }
        Decision::Copies(Recipients(recipients))
    }
}

impl Directory {
    fn tenant_of(&self, row: &OutboxRow) -> Result<String, String> {
        let is_valid =
            |tenant: &String| (1..=CHARACTERS_MAX).contains(&tenant.chars().count()) && !tenant.contains('\0');
        render_with(&self.settings.tenant, row, Template::render_exact).filter(is_valid).ok_or_else(|| {
            let template = self.settings.tenant.as_str();
            format!("{template} gives no tenant of 1 to {CHARACTERS_MAX} characters; correct the message")
        })
    }

    /// All endpoints of a row's tenant, or why it has no tenant. Waits for as long as the table cannot be read.
    async fn of_tenant(&self, row: &OutboxRow) -> Result<Found, String> {
        let (tenant, mut pauses) = (self.tenant_of(row)?, PAUSES);
        let found = loop {
            match self.look_up(By::Tenant, &tenant).await {
                Ok(found) => break found,
                Err(fault) if fault.class == Class::Refused => {
                    return Err(format!("cannot look up its tenant: {fault}"));
                }
                Err(_) => tokio::time::sleep(pauses.pause_without_jitter()).await,
            }
        };
        if subscribers(&found, &row.topic).next().is_none() {
            self.count("no_subscriber");
        }
        Ok(found)
    }

    fn count(&self, event: &str) {
        self.metrics.endpoint_events.with_label_values(&[self.name.as_str(), event]).inc();
    }

    /// The endpoint for an attempt. Only a new lookup can end a copy, because a replay may follow a correction at once.
    pub async fn endpoint_for(&self, row: &OutboxRow) -> Result<Arc<Endpoint>, Failure> {
        let tenant = self.tenant_of(row).map_err(|why| Failure::Dead(DeadCode::NoTenant, why))?;
        let id = endpoint_of(row.destination.as_deref()).filter(|id| !id.is_empty());
        let id = id.ok_or_else(|| Failure::Dead(DeadCode::Refused, BAD_ID.to_owned()))?;
        let cached = self.cache.lock().get(id).filter(|(_, at)| at.elapsed() < CACHED_FOR).map(|(it, _)| it.clone());
        if let Ok(endpoint) = choose(cached.as_slice(), &tenant, &row.topic) {
            return Ok(endpoint);
        }
        match self.look_up(By::Id, id).await {
            Ok(found) => choose(&found, &tenant, &row.topic),
            Err(fault) if fault.class == Class::Refused => Err(Failure::Attempt(fault)),
            Err(fault) => Err(Failure::Attempt(self.unreadable(&fault))),
        }
    }

    /// The `last_error` for the waiting copies of those endpoints that are deleted or disabled, by their ids.
    pub async fn ended<'a>(&self, ids: &[&'a str]) -> Result<HashMap<&'a str, String>, Fault> {
        let found = self.find(By::Id, ids).await?;
        let error = |id: &str| match found.get(id) {
            None => Some(DeadCode::Cancelled.because(NOT_FOUND)),
            Some(rows) => rows.iter().all(|it| it.is_disabled).then(|| DeadCode::EndpointDisabled.because(DISABLED)),
        };
        Ok(ids.iter().filter_map(|id| Some((*id, error(id)?))).collect())
    }

    /// Checks that the table can be read.
    pub async fn probe(&self) -> Result<(), Fault> {
        self.find(By::Id, &[]).await.map(drop).map_err(|fault| self.unreadable(&fault))
    }

    fn unreadable(&self, fault: &Fault) -> Fault {
        Fault::not_connected("endpoints", format!("cannot read the endpoints in {}: {fault}", self.settings.table))
    }
}

/// Decides which of the rows with a copy's id may get that copy.
fn choose(rows: &[Arc<Endpoint>], tenant: &str, topic: &str) -> Result<Arc<Endpoint>, Failure> {
    let dead = |code, why: &str| Err(Failure::Dead(code, why.to_owned()));
    let own = rows.iter().filter(|row| row.tenant == tenant);
    let Some(endpoint) = own.min_by_key(|row| (row.is_disabled, !row.topics.may_include(topic))) else {
        return dead(DeadCode::Cancelled, NOT_FOUND);
    };
    match &endpoint.topics {
        _ if endpoint.is_disabled => dead(DeadCode::EndpointDisabled, DISABLED),
        Topics::Invalid(why) => Err(Failure::Attempt(
            Fault::transient("endpoint_topics", format!("the topics of the endpoint have an invalid pattern: {why}"))
                .tripping(),
        )),
        topics if topics.may_include(topic) => Ok(endpoint.clone()),
        _ => dead(DeadCode::Cancelled, "its endpoint no longer subscribes to its topic"),
    }
}
