//! Rules of a Source (contract 13.2).

use std::time::Duration;

use queuebox_core::{
    filter::{Filter, Rule, Test},
    message::Consumption,
    pattern::Pattern,
    settings::{IntakeSettings, KeyFallback, PayloadFormat},
    template::{Placeholder, Template, Vocabulary},
};

use super::{Checker, body, repeats};
use crate::{
    checked::{self, Origins},
    spec::{
        SourceSpec,
        source::{AttributeHeadersSpec, FilterRuleSpec, FilterSpec},
    },
    value::OneOrMany,
};

/// A Source after its own rules.
#[derive(Default)]
pub(super) struct Draft {
    /// Name of its Relay; empty where it is missing.
    pub relay: String,
    /// Path of an http source.
    pub http_path: Option<String>,
    /// The largest body of a known sender, if that is more than a Relay takes by default.
    pub largest_body_bytes: Option<u64>,
    /// Whole only if the case has no problem.
    pub checked: Option<checked::Source>,
}

pub(super) fn check(checker: &Checker<'_>) -> Draft {
    let Some(spec) = checker.spec::<SourceSpec>() else { return Draft::default() };
    spec.connector.check_exactly_one(checker);
    let consumption = spec.consumption.unwrap_or_default();
    let mut attributes = Attributes::new(checker, &spec);
    let connector = spec.connector.check(checker, &mut attributes);
    let repeat_rule = repeats::rule(checker, &mut attributes);
    if spec.payload_format == Some(PayloadFormat::Bytes) {
        body::bytes(checker, &mut attributes);
    }
    let topic = topic(checker, &spec, consumption, attributes.has_event_type);
    let initial_delay = spec.initial_delay.map_or(Duration::ZERO, |delay| delay.0);
    check_publish_time(checker, &spec, initial_delay);
    let scheduled_at_paths = checker.paths("spec.scheduledAtPath", spec.scheduled_at_path.as_ref());
    let transform = checker.transform("spec.transform", spec.transform.as_ref());
    let filter = filter(checker, spec.filter.as_ref());
    body::stored_headers(checker, spec.stored_headers.as_deref().unwrap_or_default());
    if let Some(prefix) = &spec.aggregate_id_prefix {
        let Origins { header, expression, paths } = &attributes.aggregate_id;
        if prefix.contains(char::is_control) {
            checker.error("spec.aggregateIdPrefix", "must not contain control characters");
        } else if header.is_none() && expression.is_none() && paths.is_empty() {
            checker.warning("spec.aggregateIdPrefix", "has no effect without an aggregate ID; set aggregateIdPath");
        }
    }
    let max_silence = spec.max_silence.map(|silence| silence.0);
    // Workers learn of each other's messages only after some seconds.
    if max_silence.is_some_and(|silence| silence < Duration::from_secs(60)) {
        checker.error("spec.maxSilence", "must be at least 1m");
    }
    Draft {
        relay: spec.relay_ref.name.clone(),
        http_path: spec.connector.http.as_ref().map(|it| it.path.clone()).filter(|path| !path.is_empty()),
        largest_body_bytes: attributes.largest_body_bytes,
        checked: connector.map(|connector| checked::Source {
            name: checker.object.name.clone(),
            paused: spec.paused.unwrap_or(false),
            settings: IntakeSettings {
                consumption,
                repeat_rule,
                aggregate_id_prefix: spec.aggregate_id_prefix.clone().unwrap_or_default(),
                initial_delay,
                stored_headers: spec.stored_headers.clone(),
                filter,
                ..attributes.settings
            },
            topic,
            idempotency_key: attributes.idempotency_key,
            aggregate_id: attributes.aggregate_id,
            event_type: attributes.event_type,
            scheduled_at_header: spec.scheduled_at_header.clone(),
            scheduled_at_paths,
            split_path: attributes.split_path,
            transform,
            max_silence,
            connector,
        }),
    }
}

/// Where a Source finds the attributes of a message. Its connector adds the headers.
pub(crate) struct Attributes<'s> {
    pub spec: &'s SourceSpec,
    pub idempotency_key: Origins,
    pub aggregate_id: Origins,
    pub event_type: Origins,
    /// Whether the topic may use `{{ eventType }}`.
    pub has_event_type: bool,
    /// The connector sets those settings that depend on it.
    pub settings: IntakeSettings,
    pub split_path: Option<String>,
    /// The key is the one that a known sender guarantees.
    pub has_guaranteed_key: bool,
    pub largest_body_bytes: Option<u64>,
    /// The path of the field that renames the key's header of a broker, if the manifest sets it.
    pub key_header_field: Option<String>,
    uses_broker_id: bool,
}

impl<'s> Attributes<'s> {
    fn new(checker: &Checker<'_>, spec: &'s SourceSpec) -> Self {
        let key_paths = spec.idempotency_key_path.as_ref();
        let stores_bytes = spec.payload_format == Some(PayloadFormat::Bytes);
        let uses_broker_id = spec.connector.http.is_none() && key_paths.map_or(stores_bytes, OneOrMany::is_empty_list);
        let origins = |at: &str, paths: Option<&OneOrMany>, expression: &Option<String>| Origins {
            header: None,
            expression: expression.clone(),
            paths: checker.paths(at, paths),
        };
        let key_paths = key_paths.filter(|_| !uses_broker_id);
        let attributes = Self {
            spec,
            idempotency_key: origins("spec.idempotencyKeyPath", key_paths, &spec.idempotency_key_expression),
            aggregate_id: origins(
                "spec.aggregateIdPath",
                spec.aggregate_id_path.as_ref(),
                &spec.aggregate_id_expression,
            ),
            event_type: origins("spec.eventTypePath", spec.event_type_path.as_ref(), &spec.event_type_expression),
            has_event_type: spec.event_type_expression.is_some() || spec.event_type_path.is_some(),
            settings: IntakeSettings::default(),
            split_path: None,
            has_guaranteed_key: false,
            largest_body_bytes: None,
            key_header_field: None,
            uses_broker_id,
        };
        for (path, expression) in [
            ("spec.idempotencyKeyExpression", &spec.idempotency_key_expression),
            ("spec.aggregateIdExpression", &spec.aggregate_id_expression),
            ("spec.eventTypeExpression", &spec.event_type_expression),
        ] {
            if let Some(expression) = expression {
                checker.expression(path, expression, &[]);
            }
        }
        attributes
    }

    /// Kafka has no other id of a record than its position, and NATS none unless the sender sets one.
    pub fn use_key_fallback(&mut self, given: Option<KeyFallback>) {
        let default = if self.uses_broker_id { KeyFallback::Position } else { KeyFallback::Digest };
        self.settings.key_fallback = given.unwrap_or(default);
        self.settings.withholds_equal_bodies = given == Some(KeyFallback::Digest);
    }

    /// Reads the attributes from headers under their own or new names, and demands that the manifest names the key.
    pub fn use_broker_headers(
        &mut self,
        checker: &Checker<'_>,
        at: &str,
        headers: Option<&AttributeHeadersSpec>,
        event_type_from_header: Option<bool>,
    ) {
        let spec = self.spec;
        self.has_event_type |= event_type_from_header == Some(true);
        let default = AttributeHeadersSpec::default();
        let headers = headers.unwrap_or(&default);
        let named = |field: &str, given: Option<&String>, default: &str| {
            let name = given.cloned().unwrap_or_else(|| default.to_owned());
            checker.header_name(&format!("{at}.attributeHeaders.{field}"), &name);
            Some(name)
        };
        self.idempotency_key.header = named("idempotencyKey", headers.idempotency_key.as_ref(), "x-idempotency-key");
        self.aggregate_id.header = named("aggregateId", headers.aggregate_id.as_ref(), "x-aggregate-id");
        self.event_type.header = named("eventType", headers.event_type.as_ref(), "x-event-type");
        self.key_header_field =
            headers.idempotency_key.as_ref().map(|_| format!("{at}.attributeHeaders.idempotencyKey"));
        if spec.idempotency_key_path.is_none() && spec.idempotency_key_from.is_none() && !self.uses_broker_id {
            self.settings.had_default_key_path = true;
            if spec.idempotency_key_expression.is_none() && self.key_header_field.is_none() {
                checker.error_with_hint(
                    "spec.idempotencyKeyPath",
                    "required",
                    "add \"idempotencyKeyPath: $.id\" to keep the keys of a Source that ran without it; for a new Source, \
                     set a path whose value differs for every event, or [] for the id of the broker",
                );
            }
        }
    }
}

fn topic(checker: &Checker<'_>, spec: &SourceSpec, consumption: Consumption, has_event_type: bool) -> Option<Template> {
    if consumption == Consumption::Pull {
        if spec.topic.is_some() {
            checker.error_with_hint(
                "spec.topic",
                "a pull Source must not have a topic",
                "remove it, or set consumption: push",
            );
        }
        return None;
    }
    let default = if spec.connector.http.is_some() { "{{ eventType }}" } else { "{{ source }}" };
    let template = checker.template("spec.topic", spec.topic.as_deref().unwrap_or(default), Vocabulary::SourceTopic)?;
    if template.placeholders().any(|placeholder| *placeholder == Placeholder::EventType) && !has_event_type {
        let origin = if spec.connector.http.is_some() { "http.eventTypeHeader" } else { "eventTypeFromHeader: true" };
        checker.error_with_hint(
            "spec.topic",
            if spec.topic.is_some() {
                "uses {{ eventType }}, but this Source does not set an event type"
            } else {
                "defaults to {{ eventType }}, but this Source does not set an event type"
            },
            &format!("set eventTypePath, eventTypeExpression or {origin}, or use a fixed topic"),
        );
    }
    Some(template)
}

fn check_publish_time(checker: &Checker<'_>, spec: &SourceSpec, initial_delay: Duration) {
    let given = [
        ("spec.scheduledAtHeader", spec.scheduled_at_header.is_some()),
        ("spec.scheduledAtPath", spec.scheduled_at_path.is_some()),
    ];
    for (path, _) in given.iter().filter(|(_, given)| *given && initial_delay.is_zero()) {
        checker.error_with_hint(
            path,
            "requires an initialDelay greater than 0",
            "within that delay, messages are sorted by their time",
        );
    }
    if let Some(name) = &spec.scheduled_at_header {
        checker.header_name("spec.scheduledAtHeader", name);
    }
}

fn filter(checker: &Checker<'_>, filter: Option<&FilterSpec>) -> Filter {
    let Some(filter) = filter else { return Filter::default() };
    let rules = |field: &str, rules: Option<&Vec<FilterRuleSpec>>| {
        let rules = rules.into_iter().flatten().enumerate();
        rules.filter_map(|(index, rule)| filter_rule(checker, &format!("spec.filter.{field}[{index}]"), rule)).collect()
    };
    Filter { require: rules("require", filter.require.as_ref()), exclude: rules("exclude", filter.exclude.as_ref()) }
}

fn filter_rule(checker: &Checker<'_>, at: &str, rule: &FilterRuleSpec) -> Option<Rule> {
    checker.header_name(&format!("{at}.header"), &rule.header);
    checker.exactly_one(
        at,
        &[
            ("equals", rule.equals.is_some()),
            ("in", rule.one_of.is_some()),
            ("matches", rule.matches.is_some()),
            ("exists", rule.exists.is_some()),
        ],
    );
    let test = if let Some(value) = &rule.equals {
        Test::Equals(value.clone())
    } else if let Some(values) = &rule.one_of {
        Test::In(values.clone())
    } else if let Some(pattern) = &rule.matches {
        match Pattern::parse(pattern) {
            Ok(pattern) => Test::Matches(pattern),
            Err(error) => {
                checker.error(&format!("{at}.matches"), error.to_string());
                return None;
            }
        }
    } else {
        rule.exists?;
        Test::Exists
    };
    Some(Rule { header: rule.header.clone(), test })
}
