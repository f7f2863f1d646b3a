//! Deprecated fields and values of manifests, and what replaces them.
//!
//! ```text
//!   spec as written ──translate──► spec with today's names ──► check
//!   today's schema ──extend_schema──► schema of the CRD
//! ```
//!
//! No other module knows a deprecated name. The CRDs keep them, because the API server removes a field that its CRD
//! lacks from stored objects without a word: a Kafka connection would lose its encryption and its login.

use serde_json::{Map, Value, json};

use crate::{crd::Kind, value::POSITIVE_DURATION_PATTERN};

/// Renamed fields of a Relay: the object that has them, the old name, the new name.
const FIELDS: [(&str, &str, &str); 2] = [("spec", "capture", "wakeUp"), ("spec.inbox", "relay", "forwarding")];

type Renamed = &'static [(&'static str, &'static str)];
const PAYLOAD_FORMATS: Renamed = &[("BODY", "Body"), ("TIMESTAMP_DOT_BODY", "TimestampDotBody")];
const FALLBACKS: Renamed = &[("digest", "Digest"), ("position", "Position")];

/// Renamed values of enumerations, each as old and new.
const VALUES: [(Kind, &str, Renamed); 8] = [
    (Kind::Relay, "spec.database.migrate", &[("Off", "Manual")]),
    (Kind::Relay, "spec.admin.auth.hmac.signaturePayloadFormat", PAYLOAD_FORMATS),
    (Kind::Destination, "spec.breaker.mode", &[("Off", "Disabled")]),
    (Kind::Destination, "spec.http.signing.hmac.signaturePayloadFormat", PAYLOAD_FORMATS),
    (Kind::Source, "spec.http.auth.hmac.signaturePayloadFormat", PAYLOAD_FORMATS),
    (Kind::Source, "spec.kafka.idempotencyKeyFallback", FALLBACKS),
    (Kind::Source, "spec.nats.idempotencyKeyFallback", FALLBACKS),
    (Kind::Source, "spec.rabbitmq.idempotencyKeyFallback", FALLBACKS),
];

const KAFKA: &str = "spec.kafka";
const PROTOCOL: &str = "securityProtocol";
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
/// Fields of `kafka`, and their names in `kafka.sasl`.
const SASL: [(&str, &str); 3] =
    [("saslMechanism", "mechanism"), ("saslUsername", "username"), ("saslPasswordFrom", "passwordFrom")];

const NO_LEASE: &str = "has no effect; remove it: forwarding uses outbox.claimTimeout";

/// What [`translate`] found. Errors and warnings are a path and a message.
#[derive(Debug, Default)]
pub(crate) struct Translation {
    pub errors: Vec<(String, String)>,
    pub warnings: Vec<(String, String)>,
    /// Fields that were moved: the new path and the old one.
    moved: Vec<(String, String)>,
}

/// Rewrites `spec` to today's names. Values of a wrong type are left to the check.
pub(crate) fn translate(kind: Kind, spec: &mut Value) -> Translation {
    let mut found = Translation::default();
    for (_, path, renamed) in VALUES.iter().filter(|(of, ..)| *of == kind) {
        let Some(value) = member(spec, path) else { continue };
        if let Some((old, new)) = renamed.iter().find(|(old, _)| value == old) {
            *value = json!(new);
            found.warn(path, format!("{old} is deprecated; use {new}"));
        }
    }
    if kind == Kind::Relay {
        found.relay(spec);
    } else if let Some(kafka) = object(spec, KAFKA) {
        found.kafka(kafka);
    }
    found
}

impl Translation {
    /// The path under which the user wrote a field of the translated spec.
    pub fn path_as_written(&self, path: &str) -> String {
        let written = self.moved.iter().find_map(|(new, old)| {
            let rest = path.strip_prefix(new).filter(|rest| rest.is_empty() || rest.starts_with('.'))?;
            Some(format!("{old}{rest}"))
        });
        written.unwrap_or_else(|| path.to_owned())
    }

    fn warn(&mut self, path: &str, message: impl Into<String>) {
        self.warnings.push((path.to_owned(), message.into()));
    }

    fn refuse_both(&mut self, parent: &str, old: &str, new: &str) {
        let message = format!("must not be set together with {new}, which replaces it; remove {old}");
        self.errors.push((format!("{parent}.{old}"), message));
    }

    fn relay(&mut self, spec: &mut Value) {
        if object(spec, "spec.inbox.relay").and_then(|relay| take(relay, "claimTimeout")).is_some() {
            self.warn("spec.inbox.relay.claimTimeout", NO_LEASE);
        }
        for (parent, old, new) in FIELDS {
            let Some(members) = object(spec, parent) else { continue };
            let Some(value) = take(members, old) else { continue };
            if is_set(members, new) {
                self.refuse_both(parent, old, new);
                continue;
            }
            members.insert(new.to_owned(), value);
            self.warn(&format!("{parent}.{old}"), format!("deprecated; rename it to {new}"));
            self.moved.push((format!("{parent}.{new}"), format!("{parent}.{old}")));
        }
    }

    /// The protocol decides whether `tls` and the login are used.
    fn kafka(&mut self, kafka: &mut Map<String, Value>) {
        let first = [PROTOCOL].into_iter().chain(SASL.map(|(old, _)| old)).find(|old| is_set(kafka, old));
        let protocol = take(kafka, PROTOCOL);
        let mut login: Map<String, Value> =
            SASL.iter().filter_map(|(old, new)| Some(((*new).to_owned(), take(kafka, old)?))).collect();
        let Some(first) = first else { return };
        if is_set(kafka, "sasl") {
            return self.refuse_both(KAFKA, first, "sasl");
        }
        let at = format!("{KAFKA}.{first}");
        let Some(protocol) = protocol else {
            return self.warn(&at, "deprecated, and has no effect without securityProtocol; use sasl to log in");
        };
        let Some(protocol) = PROTOCOLS.into_iter().find(|known| protocol == *known) else {
            return self.errors.push((at, format!("unsupported value: must be one of {}", PROTOCOLS.join(", "))));
        };
        let (encrypts, logs_in) = (protocol.ends_with("SSL"), protocol.starts_with("SASL"));
        let sasl = "sasl with mechanism, username and passwordFrom";
        let advice = match (encrypts, logs_in) {
            (false, false) => "remove it".to_owned(),
            (true, false) => "use tls, which may be {}".to_owned(),
            (false, true) => format!("use {sasl}, and with allowPlaintext: true"),
            (true, true) => format!("use tls, which may be {{}}, and {sasl}"),
        };
        self.warn(&at, format!("deprecated; {advice}"));
        if encrypts && !is_set(kafka, "tls") {
            kafka.insert("tls".to_owned(), json!({}));
        } else if !encrypts && take(kafka, "tls").is_some() {
            self.warn(&at, format!("{protocol} does not encrypt, so tls has no effect"));
        }
        if logs_in {
            login.extend((!encrypts).then(|| ("allowPlaintext".to_owned(), json!(true))));
            kafka.insert("sasl".to_owned(), Value::Object(login));
            self.moved.extend(SASL.map(|(old, new)| (format!("{KAFKA}.sasl.{new}"), format!("{KAFKA}.{old}"))));
            self.moved.push((format!("{KAFKA}.sasl"), at));
        } else if !login.is_empty() {
            self.warn(&at, format!("{protocol} does not log in, so the sasl fields have no effect"));
        }
    }
}

/// Adds the deprecated fields and values to the schema of a spec.
pub(crate) fn extend_schema(kind: Kind, schema: &mut Value) {
    for (_, path, renamed) in VALUES.iter().filter(|(of, ..)| *of == kind) {
        if let Some(choices) = schema_of(schema, path).and_then(|field| field["enum"].as_array_mut()) {
            choices.extend(renamed.iter().map(|(old, _)| json!(old)));
        }
    }
    if kind == Kind::Relay {
        for (parent, old, new) in FIELDS {
            copy_field(schema, parent, old, new);
        }
        let description = format!("Deprecated: {NO_LEASE}.");
        let lease = json!({"description": description, "type": "string", "pattern": POSITIVE_DURATION_PATTERN, "maxLength": 64});
        add_field(schema, "spec.inbox.relay", "claimTimeout", lease);
    } else {
        let protocol = json!({"description": "Deprecated: use tls and sasl.", "type": "string", "enum": PROTOCOLS});
        add_field(schema, KAFKA, PROTOCOL, protocol);
        for (old, new) in SASL {
            copy_field(schema, KAFKA, old, &format!("sasl.{new}"));
        }
    }
}

fn copy_field(schema: &mut Value, parent: &str, old: &str, new: &str) {
    let Some(mut field) = schema_of(schema, &format!("{parent}.{new}")).cloned() else { return };
    crate::crd::without_descriptions(&mut field);
    field["description"] = json!(format!("Deprecated: use {new}."));
    add_field(schema, parent, old, field);
}

fn add_field(schema: &mut Value, parent: &str, name: &str, field: Value) {
    if let Some(parent) = schema_of(schema, parent) {
        parent["properties"][name] = field;
    }
}

fn schema_of<'s>(schema: &'s mut Value, path: &str) -> Option<&'s mut Value> {
    path.split('.').skip(1).try_fold(schema, |schema, name| schema.get_mut("properties")?.get_mut(name))
}

fn member<'s>(spec: &'s mut Value, path: &str) -> Option<&'s mut Value> {
    path.split('.').skip(1).try_fold(spec, |value, name| value.get_mut(name))
}

fn object<'s>(spec: &'s mut Value, path: &str) -> Option<&'s mut Map<String, Value>> {
    member(spec, path)?.as_object_mut()
}

/// A null counts as absent, as on the API server.
fn is_set(members: &Map<String, Value>, name: &str) -> bool {
    members.get(name).is_some_and(|value| !value.is_null())
}

fn take(members: &mut Map<String, Value>, name: &str) -> Option<Value> {
    members.shift_remove(name).filter(|value| !value.is_null())
}
