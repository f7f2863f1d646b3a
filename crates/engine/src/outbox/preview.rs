//! Finds out what a worker would do with a new message. It sends and writes nothing.
//!
//! Routes, lookups of endpoints, transforms and connectors are the worker's own.

use std::{collections::BTreeMap, sync::Arc};

use queuebox_core::{
    Fault,
    ending::Ending,
    message::{DeadCode, OutboxRow, Payload},
    ports::{Store, destination::Outgoing, endpoints::Endpoint},
    standard_headers,
};

use super::{
    endpoints::{Directories, choose, tenant_of},
    growth::GrowthBudget,
    publish::Publisher,
    routing,
    scheduler::{Decision, Failure},
};
use crate::{
    condition::{first_match, is_repeatable},
    config::{RelayConfig, Route},
    ids::Ids,
    metrics::Metrics,
};

/// Why a message would not be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stop {
    /// It would end as `sent`, without a dead letter.
    pub is_dropped: bool,
    /// An ending, or the code of a dead letter or of a failed attempt. It has no data of the message.
    pub code: String,
    /// The explanation, which may quote the message.
    pub reason: String,
}

impl Stop {
    fn dropped(ending: Ending, reason: String) -> Self {
        Self { is_dropped: true, code: ending.as_str().to_owned(), reason }
    }

    fn failed(code: &str, reason: impl Into<String>) -> Self {
        Self { is_dropped: false, code: code.to_owned(), reason: reason.into() }
    }

    fn of(failure: Failure) -> Self {
        match failure {
            Failure::Attempt(fault) => Self::failed(&fault.code.name(), fault.whole()),
            Failure::Stale => Self::of(Failure::Attempt(queuebox_core::Fault::stale())),
            Failure::NoMemory => Self::failed("memory", "other requests use the memory".to_owned()),
            Failure::Dead(code, reason) => Self::failed(code.as_str(), reason.whole()),
        }
    }
}

/// What would happen to a message at one destination.
#[derive(Debug, Clone, Default)]
pub struct Forecast {
    /// `None` if the message gets to no destination.
    pub destination: Option<String>,
    /// Its tenant, if the destination has endpoints.
    pub tenant: Option<String>,
    /// What would be sent: one message, or one for each endpoint.
    pub sent: Vec<Outgoing>,
    /// The names of the headers that the connector would get with the message.
    pub header_names: Vec<String>,
    /// The standard headers for which the message has a value.
    pub standard_headers: Vec<&'static str>,
    /// Whether its payload has a content type of its own.
    pub has_content_type: bool,
    /// Why the message, or its copy for an endpoint, would not be sent.
    pub stops: Vec<Stop>,
    /// The text of each transform and whether it takes text, if one of them reads the clock or random numbers.
    pub varying_transforms: Option<Vec<(String, bool)>>,
}

/// The part of a worker that decides about messages.
pub struct Preview {
    relay: Arc<RelayConfig>,
    directories: Option<Directories>,
    publishers: BTreeMap<String, Publisher>,
}

impl Preview {
    /// Without a store, each tenant is assumed to have one endpoint.
    pub fn new(relay: Arc<RelayConfig>, store: Option<&Arc<dyn Store>>, metrics: &Arc<Metrics>) -> Self {
        let publishers = relay.destinations.iter().map(|(name, destination)| {
            let publisher = Publisher {
                name: name.clone(),
                destination: destination.clone(),
                relay: relay.clone(),
                directory: None,
                has_conditions: false,
                started_at_us: 0,
                metrics: metrics.clone(),
                tracer: None,
                growth: GrowthBudget::new(&relay),
            };
            (name.clone(), publisher)
        });
        let directories =
            store.map(|store| Directories::new(&relay, store, metrics, &Arc::new(Ids::from_environment())));
        Self { publishers: publishers.collect(), directories, relay }
    }

    /// Returns a forecast for each destination of a message, or one without a destination.
    ///
    /// # Errors
    /// A table of endpoints cannot be read.
    pub async fn forecast(&self, mut row: OutboxRow) -> Result<Vec<Forecast>, Fault> {
        if let Payload::Loaded(bytes) = &row.payload
            && bytes.len() as u64 > self.relay.outbox.max_payload_bytes
        {
            row.payload = Payload::TooLarge(bytes.len() as u64);
        }
        let route = match self.route(&row).await {
            Ok(route) => route,
            Err(stop) => return Ok(vec![Forecast { stops: vec![stop], ..Forecast::default() }]),
        };
        let mut forecasts = Vec::new();
        for name in &route.destinations {
            let mut forecast = Forecast { destination: Some(name.clone()), ..Forecast::default() };
            let result = self.fill(&mut forecast, &self.publishers[name], route, &row).await;
            forecast.stops.extend(result.err());
            forecasts.push(forecast);
        }
        let problem = self.directories.as_ref().and_then(Directories::problem);
        problem.map_or(Ok(forecasts), |problem| Err(Fault::not_connected("endpoints", problem)))
    }

    async fn route(&self, row: &OutboxRow) -> Result<&Route, Stop> {
        let candidates = routing::conditions(&self.relay, &row.topic, None);
        match first_match(&candidates, &row.into()).await {
            Ok(Some(index)) if self.relay.routes[index].destinations.is_empty() => {
                Err(Stop::dropped(Ending::Dropped, format!("spec.routes[{index}] has drop: true")))
            }
            Ok(Some(index)) => Ok(&self.relay.routes[index]),
            Ok(None) => Err(Stop::failed(DeadCode::NoRoute.as_str(), "no route takes the message")),
            Err(reason) => Err(Stop::failed(DeadCode::Condition.as_str(), reason)),
        }
    }

    async fn fill(
        &self,
        forecast: &mut Forecast,
        publisher: &Publisher,
        route: &Route,
        row: &OutboxRow,
    ) -> Result<(), Stop> {
        let destination = &publisher.destination;
        let tenant = destination.endpoints.as_ref().map(|settings| tenant_of(settings, row)).transpose();
        forecast.tenant = tenant.map_err(|reason| Stop::failed(DeadCode::NoTenant.as_str(), reason))?;
        let endpoints = self.endpoints(&publisher.name, row).await?;
        let transforms = [&route.transform, &destination.transform].into_iter().flatten().map(|it| &it.expression);
        if !transforms.clone().all(|it| is_repeatable(it.source())) {
            forecast.varying_transforms =
                Some(transforms.map(|it| (it.source().to_owned(), it.takes_text())).collect());
        }
        let delivery = publisher.prepare(Box::new(row.clone()), route).await.map_err(Stop::of)?;
        forecast.header_names = delivery.headers.iter().map(|(name, _)| name.clone()).collect();
        let filled = standard_headers::ALL.iter().filter(|it| (it.value)(&delivery).is_some());
        forecast.standard_headers = filled.map(|it| it.name).collect();
        forecast.has_content_type = delivery.format.content_type().is_some();
        for endpoint in endpoints {
            let result = match endpoint.map(|it| choose([&it].into_iter(), Some(&row.topic))).transpose() {
                Ok(endpoint) => {
                    destination.port.preview(endpoint.as_deref(), &delivery).await.map_err(Failure::Attempt)
                }
                Err(failure) => Err(failure),
            };
            match result {
                Ok(outgoing) => forecast.sent.push(outgoing),
                Err(failure) => forecast.stops.push(Stop::of(failure)),
            }
        }
        Ok(())
    }

    /// The endpoint of each copy, or one `None` if no endpoints are looked up.
    async fn endpoints(&self, name: &str, row: &OutboxRow) -> Result<Vec<Option<Arc<Endpoint>>>, Stop> {
        let Some(directory) = self.directories.as_ref().and_then(|all| all.get(name)) else { return Ok(vec![None]) };
        match directory.subscribers(row).await {
            Ok(found) if found.is_empty() => {
                Err(Stop::dropped(Ending::NoSubscriber, "no endpoint of its tenant subscribes to its topic".to_owned()))
            }
            Ok(found) => Ok(found.into_iter().map(Some).collect()),
            Err(Decision::Dead(error)) => {
                Err(Stop::failed(DeadCode::of(&error).unwrap_or(DeadCode::Refused).as_str(), error))
            }
            Err(_) => Err(Stop::failed("endpoint_row", "cannot read the endpoints of its tenant")),
        }
    }
}
