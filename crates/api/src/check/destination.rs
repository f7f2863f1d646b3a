//! Rules of a Destination (contract 13.3).

use std::{collections::BTreeMap, sync::Arc};

use queuebox_core::{
    retry::RetrySchedule,
    settings::{BatchSettings, BreakerSettings, DeliverySettings, Holding, Rate, RetryAfterScope},
    template::{Template, Vocabulary},
};

use super::{Checker, batch, cloud_events, endpoints, http, ignored, omitted_headers, relay};
use crate::{
    checked::{self, Transform},
    connectors::{DestinationConnector, http::HttpUrl},
    spec::{
        DestinationSpec,
        destination::{BreakerMode, BreakerSpec, LimitsSpec},
    },
};

/// A Destination after its own rules.
#[derive(Default)]
pub(super) struct Draft {
    spec: Option<DestinationSpec>,
    transform: Option<Transform>,
    group_by: Option<Template>,
    header_templates: Vec<(String, Template)>,
    batch: Option<BatchSettings>,
    batch_transform: Option<Transform>,
    cloud_events: Option<checked::CloudEvents>,
    connector: Option<DestinationConnector>,
}

pub(super) fn check(checker: &Checker<'_>) -> Draft {
    let Some(spec) = checker.spec::<DestinationSpec>() else { return Draft::default() };
    spec.connector.check_exactly_one(checker);
    for (name, value) in spec.headers.iter().flatten() {
        check_header(checker, &format!("spec.headers.{name}"), name, value);
    }
    let limits = spec.limits.unwrap_or_default();
    checker.at_most_one(
        "spec.limits",
        &[
            ("requestsPerSecond", limits.requests_per_second.is_some()),
            ("requestsPerMinute", limits.requests_per_minute.is_some()),
        ],
    );
    if limits.burst.is_some() && rate(limits).is_none() {
        checker.error("spec.limits.burst", "requires requestsPerSecond or requestsPerMinute");
    }
    let transform = checker.transform("spec.transform", spec.transform.as_ref());
    let cloud_events = cloud_events::check(checker, &spec);
    let connector = spec.connector.check(checker);
    if let Some(connector) = &connector {
        ignored::destination(checker, &spec, connector);
        omitted_headers::check(checker, &spec, connector);
        if let Some(sending) = connector.aws() {
            sending.check_destination(checker, &spec);
        }
        if let DestinationConnector::PubSub(settings) = connector {
            crate::connectors::pubsub::check_destination(checker, &spec, settings);
        }
    }
    endpoints::check_destination(checker, &spec);
    let group_by = group_by(checker, &spec);
    let (header_templates, batch) = (header_templates(checker, &spec), batch::check(checker, &spec));
    let batch_transform = batch::transform(checker, &spec);
    Draft { spec: Some(spec), transform, group_by, header_templates, batch, batch_transform, cloud_events, connector }
}

fn check_header(checker: &Checker<'_>, at: &str, name: &str, value: &str) {
    if !http::is_token(name) {
        checker.error(at, format!("invalid header name {name:?}"));
    }
    if !http::is_header_value(value) {
        checker.error(at, "must not contain control characters");
    }
}

fn header_templates(checker: &Checker<'_>, spec: &DestinationSpec) -> Vec<(String, Template)> {
    let mut templates: Vec<(String, Template)> = Vec::new();
    for (name, text) in spec.header_templates.iter().flatten() {
        let at = format!("spec.headerTemplates.{name}");
        check_header(checker, &at, name, text);
        let mut others = spec.headers.iter().flat_map(BTreeMap::keys).chain(templates.iter().map(|(name, _)| name));
        if let Some(other) = others.find(|other| other.eq_ignore_ascii_case(name)) {
            checker.error(&at, format!("duplicate header: {other} is set already"));
        }
        if ["host", "content-type"].iter().any(|fixed| fixed.eq_ignore_ascii_case(name)) {
            checker.error_with_hint(&at, "must not depend on the message", "set it in spec.headers");
        }
        templates.extend(checker.template(&at, text, Vocabulary::Address).map(|template| (name.clone(), template)));
    }
    templates
}

fn rate(limits: LimitsSpec) -> Option<Rate> {
    let (count, seconds) = limits.requests_per_second.zip(Some(1)).or(limits.requests_per_minute.zip(Some(60)))?;
    let burst = limits.burst.unwrap_or(count.div_ceil(seconds));
    Some(Rate { per_second: f64::from(count) / f64::from(seconds), burst })
}

fn breaker_settings(spec: BreakerSpec) -> BreakerSettings {
    let default = BreakerSettings::default();
    BreakerSettings {
        failures: spec.failures.unwrap_or(default.failures),
        first_probe_after: spec.open_for.map_or(default.first_probe_after, |it| it.0),
        open_for: spec.open_for.map_or(default.open_for, |it| it.0),
    }
}

fn group_by(checker: &Checker<'_>, spec: &DestinationSpec) -> Option<Template> {
    const AT: &str = "spec.fairness.groupBy";
    let parsed = Template::parse(&spec.fairness.as_ref()?.group_by, Vocabulary::Address);
    let template = parsed.inspect_err(|error| checker.error(AT, error.to_string())).ok()?;
    if template.placeholders().next().is_none() {
        checker.error(AT, "must contain a placeholder, such as {{ payload.tenant }}");
    }
    if spec.retry_after_scope == Some(RetryAfterScope::Destination) {
        checker.warning("spec.retryAfterScope", "with fairness, Retry-After delays only the group of the message");
    }
    Some(template)
}

impl Draft {
    /// Adds its former names to those of the Relay's other Destinations. Each name must lead to one Destination.
    pub fn add_former_names(&self, checker: &Checker<'_>, relay: &relay::Draft, known: &mut BTreeMap<String, String>) {
        for (place, name) in self.spec.iter().flat_map(|spec| spec.former_names.iter().flatten()).enumerate() {
            let at = format!("spec.formerNames[{place}]");
            if relay.uses(name) {
                checker.error(
                    &at,
                    format!("a route still names {name:?}: use the new name in all routes, or remove this one"),
                );
            } else if let Some(other) = known.get(name) {
                checker.error(&at, format!("duplicate value {name:?}: it is a former name of Destination {other}"));
            } else {
                known.insert(name.clone(), checker.object.name.clone());
            }
        }
    }

    fn default_schedule(&self, relay: &relay::Draft) -> RetrySchedule {
        let with_endpoints = self.spec.as_ref().filter(|spec| endpoints::is_set(spec));
        with_endpoints.map_or(relay.schedule(), |spec| endpoints::schedule(spec, relay.spec(), relay.schedule()))
    }

    /// `backoff.initial` is at most `backoff.max`, with what the Relay says where the Destination says nothing.
    pub fn check_schedule(&self, checker: &Checker<'_>, relay: Option<&relay::Draft>) {
        let backoff = self.spec.as_ref().and_then(|spec| spec.backoff).unwrap_or_default();
        let of_relay = relay.map(|relay| self.default_schedule(relay));
        let initial = backoff.initial.map(|it| it.0).or(of_relay.map(|it| it.initial));
        let max = backoff.max.map(|it| it.0).or(of_relay.map(|it| it.max));
        if (backoff.initial.is_some() || backoff.max.is_some())
            && let (Some(initial), Some(max)) = (initial, max)
            && initial > max
        {
            let write = crate::value::format_duration;
            checker.error(
                "spec.backoff",
                format!("initial ({}) must not be greater than max ({})", write(initial), write(max)),
            );
        }
    }

    /// The checked value, with what the Relay says where the Destination says nothing.
    pub fn finish(&self, checker: &Checker<'_>, relay: &relay::Draft) -> Option<checked::Destination> {
        let spec = self.spec.as_ref()?;
        let mut connector = self.connector.clone()?;
        let limits = spec.limits.unwrap_or_default();
        let backoff = spec.backoff.unwrap_or_default();
        let of_relay = self.default_schedule(relay);
        let breaker = spec.breaker.unwrap_or_default();
        let mut max_in_flight = connector.default_max_in_flight().unwrap_or(relay.max_in_flight());
        if let DestinationConnector::Http(http) = &mut connector
            && let HttpUrl::Endpoints(from) = &mut http.url
        {
            endpoints::finish(checker, from, spec, relay.spec());
            max_in_flight = endpoints::MAX_IN_FLIGHT.min(relay.max_in_flight());
        }
        // With groups, the wider scope is the group.
        let scope = if self.group_by.is_some() || endpoints::is_set(spec) {
            RetryAfterScope::Destination
        } else {
            RetryAfterScope::Message
        };
        Some(checked::Destination {
            name: checker.object.name.clone(),
            settings: DeliverySettings {
                paused: spec.paused.unwrap_or(false),
                max_in_flight: limits.max_in_flight.unwrap_or(max_in_flight),
                is_adaptive: limits.adaptive.unwrap_or(true),
                group_by: self.group_by.clone().map(Arc::new),
                header_templates: self.header_templates.clone(),
                rate: rate(limits),
                schedule: RetrySchedule {
                    initial: backoff.initial.map_or(of_relay.initial, |it| it.0),
                    max: backoff.max.map_or(of_relay.max, |it| it.0),
                    retry_after_max: spec.retry_after_max.map_or(of_relay.retry_after_max, |it| it.0),
                },
                retry_after_scope: spec.retry_after_scope.unwrap_or(scope),
                holding: if endpoints::is_unordered(spec) {
                    Holding::Nothing
                } else {
                    Holding::of(spec.on_dead_letter)
                },
                max_age: spec.max_age.map(|it| it.0),
                breaker: (breaker.mode.unwrap_or_default() == BreakerMode::Auto).then(|| breaker_settings(breaker)),
            },
            headers: spec.headers.clone().unwrap_or_default().into_iter().collect(),
            header_precedence: spec.header_precedence,
            transform: self.transform.clone(),
            cloud_events: self.cloud_events.clone(),
            omitted_headers: omitted_headers::of(spec),
            batch: self.batch.or_else(|| batch::by_default(spec, relay.max_in_flight())),
            batch_transform: self.batch_transform.clone(),
            connector,
        })
    }
}
