//! Rules of a Relay (contract 13.4).

mod database;
mod pod;
mod pod_fields;
mod ports;
mod routes;
mod sidecars;
mod tables;
mod workload;

use std::time::Duration;

use k8s_openapi::api::core::v1::{EnvVar, VolumeMount};
use queuebox_core::{message::Consumption, retry::RetrySchedule};

use self::{
    database::{database, wake_up},
    pod::check_pod,
    pod_fields::list,
    ports::{admin, http},
    routes::routes,
    tables::{inbox, outbox, retention},
};
use super::Checker;
use crate::{
    checked::{self, Admin, Autoscaling, Database, Http, Inbox, OutboxSettings, Retention, Route, WakeUp},
    secret::Reference,
    spec::RelaySpec,
    value::{DurationText, format_size},
};

const SECOND: Duration = Duration::from_secs(1);

fn duration(given: Option<DurationText>, default: Duration) -> Duration {
    given.map_or(default, |it| it.0)
}

/// A Relay after its own rules.
#[derive(Default)]
pub(super) struct Draft {
    spec: RelaySpec,
    parts: Option<Parts>,
}

struct Parts {
    database: Option<Database>,
    routes: Vec<Route>,
    outbox: OutboxSettings,
    inbox: Inbox,
    retention: Retention,
    wake_up: WakeUp,
    http: Http,
    admin: Option<Admin>,
    drain_timeout: Duration,
}

pub(super) fn check(checker: &Checker<'_>) -> Draft {
    let Some(spec) = checker.spec::<RelaySpec>() else { return Draft::default() };
    let drain_timeout = duration(spec.drain_timeout, SECOND * 30);
    if drain_timeout > SECOND * 900 {
        checker.error("spec.drainTimeout", "must be at most 15m");
    }
    check_scaling(checker, &spec);
    spec.strategy.iter().for_each(|it| workload::check_strategy(checker, it));
    spec.service.iter().for_each(|it| workload::check_service(checker, it));
    check_pod(checker, spec.pod.as_ref());
    if checker.target == super::Target::Cluster && spec.database.as_ref().is_some_and(|it| it.startup_timeout.is_some())
    {
        checker
            .warning("spec.database.startupTimeout", "has no effect in a cluster, where workers wait without a limit");
    }
    let outbox = outbox(checker, spec.outbox.as_ref());
    let inbox = inbox(checker, spec.inbox.as_ref());
    let database = database(checker, spec.database.as_ref());
    let is_sqlserver = spec.database.as_ref().is_some_and(|it| it.sqlserver.is_some());
    let parts = Parts {
        routes: routes(checker, spec.routes.as_deref().unwrap_or_default()),
        retention: retention(checker, spec.retention.as_ref(), is_sqlserver),
        wake_up: wake_up(checker, spec.wake_up.as_ref(), database.as_ref()),
        http: http(checker, spec.http.as_ref(), drain_timeout),
        admin: admin(checker, spec.admin.as_ref()),
        outbox,
        inbox,
        database,
        drain_timeout,
    };
    Draft { spec, parts: Some(parts) }
}

impl Draft {
    /// A route names this Destination.
    pub fn uses(&self, name: &str) -> bool {
        self.targets().any(|(_, _, target)| target == name)
    }

    /// Every name of a Destination, with the places of its route and of itself.
    pub fn targets(&self) -> impl Iterator<Item = (usize, usize, &str)> {
        let routes = self.spec.routes.iter().flatten().enumerate();
        routes.flat_map(|(route, it)| {
            it.destinations.iter().flatten().enumerate().map(move |(index, name)| (route, index, name.as_str()))
        })
    }

    /// Back-off of destinations that say nothing.
    pub fn schedule(&self) -> RetrySchedule {
        self.parts.as_ref().map_or_else(RetrySchedule::default, |parts| parts.outbox.schedule)
    }

    /// The settings as they were written.
    pub fn spec(&self) -> &RelaySpec {
        &self.spec
    }

    /// `outbox.maxInFlight`.
    pub fn max_in_flight(&self) -> u32 {
        self.parts.as_ref().map_or(512, |parts| parts.outbox.max_in_flight)
    }

    /// What the pods of this Relay lack for a reference.
    pub fn lacks(&self, reference: &Reference) -> Option<String> {
        let pod = self.spec.pod.clone().unwrap_or_default();
        match reference {
            Reference::SecretKey { .. } | Reference::ConfigMapKey { .. } => None,
            Reference::Env(name) => {
                let has = list::<EnvVar>(pod.env.as_ref().map(|it| &it.0))
                    .is_ok_and(|env| env.iter().any(|it| it.name == *name));
                (!has).then(|| format!("variable {name}"))
            }
            Reference::File(path) => {
                let mounts = list::<VolumeMount>(pod.extra_volume_mounts.as_ref().map(|it| &it.0)).unwrap_or_default();
                let has = mounts.iter().any(|mount| path.starts_with(&mount.mount_path));
                (!has).then(|| format!("file {}", path.display()))
            }
        }
    }

    /// Warnings that need the sources and destinations.
    pub fn warn(&self, checker: &Checker<'_>, sources: &[checked::Source], destinations: &[checked::Destination]) {
        let Some(parts) = &self.parts else { return };
        super::ignored::routing_keys(checker, &parts.routes, destinations);
        super::ignored::forwarded_queries(checker, sources, destinations);
        super::endpoints::check_routes(checker, &parts.routes, destinations);
        let env = self.spec.pod.as_ref().and_then(|pod| pod.env.as_ref()).map(|it| &it.0);
        let variables: Vec<String> = list::<EnvVar>(env).unwrap_or_default().into_iter().map(|it| it.name).collect();
        super::ignored::proxy_variables(checker, &variables, destinations);
        if self.spec.service.is_some() && sources.iter().all(|source| source.connector.kind() != "http") {
            checker.warning("spec.service", "has no effect: the Relay has no http Source");
        }
        let pushing = sources.iter().find(|source| source.settings.consumption == Consumption::Push);
        if let Some(source) = pushing.filter(|_| parts.routes.is_empty()) {
            checker.warning(
                "spec.routes",
                format!("no routes, so messages of Source {} cannot be delivered", source.name),
            );
        }
        for source in sources.iter().filter(|_| !parts.routes.is_empty()) {
            let Some(topic) = source.topic.as_ref().filter(|topic| topic.placeholders().next().is_none()) else {
                continue;
            };
            let topic = topic.as_str();
            if !parts.routes.iter().flat_map(|route| &route.topics).any(|pattern| pattern.matches(topic)) {
                let what = format!(
                    "no route matches {topic:?}, the topic of Source {}: its messages would become dead letters (no_route)",
                    source.name
                );
                checker.warning("spec.routes", what);
            }
        }
        let (body_max, payload_max) = (parts.inbox.max_body_bytes, parts.outbox.max_payload_bytes);
        let forwarded =
            sources.iter().find(|it| it.settings.consumption == Consumption::Push && it.connector.kind() == "http");
        if let Some(source) = forwarded.filter(|_| body_max > payload_max) {
            let what = format!(
                "{} is more than outbox.maxPayloadSize ({}), so larger webhooks of Source {} are accepted and then become \
                 dead letters; raise outbox.maxPayloadSize",
                format_size(body_max),
                format_size(payload_max),
                source.name
            );
            checker.warning("spec.inbox.maxBodySize", what);
        }
        if let Some(source) = pushing.filter(|_| parts.inbox.forwarding.is_none()) {
            checker.warning(
                "spec.inbox.forwarding.enabled",
                format!("is false, so messages of Source {} stay in the inbox", source.name),
            );
        }
    }

    /// The checked value, without sources and destinations.
    pub fn finish(&self, checker: &Checker<'_>) -> Option<checked::Relay> {
        let parts = self.parts.as_ref()?;
        let autoscaling = self.spec.autoscaling.map(|it| Autoscaling {
            min_replicas: it.min_replicas.unwrap_or(1),
            max_replicas: it.max_replicas,
            target_pending: it.target_pending.unwrap_or(5_000),
            target_oldest_age: duration(it.target_oldest_age, SECOND * 30),
            has_target_oldest_age: it.target_oldest_age.is_some(),
        });
        let disruption = self.spec.disruption.unwrap_or_default();
        Some(checked::Relay {
            namespace: checker.object.namespace.clone(),
            name: checker.object.name.clone(),
            uid: checker.object.uid.clone(),
            replicas: self.spec.replicas.unwrap_or(1),
            autoscaling,
            paused: self.spec.paused.unwrap_or(false),
            max_unavailable: disruption.enabled.unwrap_or(true).then(|| disruption.max_unavailable.unwrap_or(1)),
            pod: self.spec.pod.clone().unwrap_or_default(),
            drain_timeout: parts.drain_timeout,
            database: parts.database.clone()?,
            routes: parts.routes.clone(),
            outbox: parts.outbox.clone(),
            inbox: parts.inbox.clone(),
            retention: parts.retention.clone(),
            wake_up: parts.wake_up.clone(),
            http: parts.http.clone(),
            admin: parts.admin.clone(),
            sources: Vec::new(),
            destinations: Vec::new(),
        })
    }
}

fn check_scaling(checker: &Checker<'_>, spec: &RelaySpec) {
    if let Some(scaling) = spec.autoscaling
        && scaling.min_replicas.is_some_and(|min| min > scaling.max_replicas)
    {
        checker.error("spec.autoscaling", "minReplicas must not be greater than maxReplicas");
    }
}
