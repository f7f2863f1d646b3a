//! Sources and destinations.

use serde_json::{Map, Value, json};
use url::Url;

use super::{
    Block, RELAY_NAME, Reading, child,
    fields::{property, spellings, value_text},
    tree::{norm, same, take},
};
use crate::crd::{Kind, spec_schema};

impl Reading<'_> {
    pub(super) fn source(&mut self, path: &str, name: &str, block: Block<'_>) {
        let kind = self.connector(path, Kind::Source, block).unwrap_or("http");
        let mut block = block.clone();
        if kind != "http" && take(&mut block, "rateLimit").is_some() {
            self.differs(&format!("{path}.rateLimit"), "has no effect: only sources of type http have a limit");
        }
        let mut spec = self.connector_spec(path, Kind::Source, kind, &block);
        let is_pulled = spec.get("consumption").is_some_and(|it| it == "pull");
        if is_pulled && spec.get("topic").and_then(Value::as_str).is_some_and(|topic| topic.trim().is_empty()) {
            spec.remove("topic");
        }
        spec.insert("relayRef".to_owned(), json!({"name": RELAY_NAME}));
        if kind == "kafka" {
            child(&mut spec, "kafka").entry("idempotencyFromRecordKey").or_insert(json!(true));
        }
        if kind != "http" {
            key_as_in_the_original(&mut spec, kind);
        } else if !child(&mut spec, kind).contains_key("auth") {
            // The original QueueBox takes every request then.
            child(&mut spec, kind).insert("auth".to_owned(), json!({"none": {}}));
        } else if spec.contains_key("transform") {
            // The original QueueBox stores no body that its transform has not seen.
            child(&mut spec, kind).entry("keepRefused").or_insert(json!(false));
        }
        self.add(Kind::Source, name, spec);
    }

    pub(super) fn destination(&mut self, path: &str, name: &str, block: Block<'_>) {
        let is_http = ["baseUrl", "url"].iter().any(|name| block.keys().any(|key| same(key, name)));
        let has_type = block.iter().any(|(key, value)| same(key, "type") && !value.is_null());
        let Some(kind) = self.connector(path, Kind::Destination, block).or((is_http && !has_type).then_some("http"))
        else {
            if !has_type {
                self.problem(
                    &format!("{path}.type"),
                    "required",
                    Some(format!("use one of {}", Kind::Destination.connectors().join(", "))),
                );
            }
            return;
        };
        let mut block = block.clone();
        if kind == "http" {
            self.join_url(path, &mut block);
        }
        let mut spec = self.connector_spec(path, Kind::Destination, kind, &block);
        if kind == "rabbitmq" {
            child(&mut spec, "rabbitmq").entry("declareExchange").or_insert(json!(true));
        }
        if !spec.contains_key("breaker") {
            spec.insert("breaker".to_owned(), json!({"mode": "Disabled"}));
        }
        self.add(Kind::Destination, name, spec);
    }

    fn connector(&mut self, path: &str, kind: Kind, block: Block<'_>) -> Option<&'static str> {
        let given = block.iter().find(|(key, _)| same(key, "type")).map(|(_, value)| value);
        let word = given.filter(|value| !value.is_null()).map(|value| value.as_str().unwrap_or_default())?;
        let found = kind.connectors().iter().copied().find(|name| same(name, word));
        if found.is_none() {
            let hint = format!("known: {}", kind.connectors().join(", "));
            self.problem(&format!("{path}.type"), format!("unsupported value {word:?}"), Some(hint));
        }
        found
    }

    /// `baseUrl` and `path` become `url`. A login in it becomes `auth.basic`.
    fn join_url(&mut self, path: &str, block: &mut Map<String, Value>) {
        let mut take = |name: &str| take(block, name)?.as_str().map(str::to_owned);
        let Some(base) = take("baseUrl").or_else(|| take("url")) else { return };
        let joined = match take("path").filter(|path| !path.is_empty()) {
            Some(path) => format!("{}/{}", base.trim_end_matches('/'), path.trim_start_matches('/')),
            None => base,
        };
        let mut url = joined.clone();
        if let Ok(mut parsed) = Url::parse(&joined)
            && !parsed.username().is_empty()
        {
            let decode = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
            let (username, password) = (decode(parsed.username()), decode(parsed.password().unwrap_or_default()));
            let is_bare = parsed.set_username("").is_ok() && parsed.set_password(None).is_ok();
            if is_bare && !block.keys().any(|key| same(key, "auth")) {
                url = parsed.to_string();
                block.insert("auth".to_owned(), json!({"basic": {"username": username, "password": password}}));
                self.out.notes.push(format!("{path}: the credentials moved from the URL to auth.basic"));
            }
        }
        block.insert("url".to_owned(), json!(url));
    }

    /// Keys of the kind go into its object. The others stay outside.
    fn connector_spec(&mut self, path: &str, kind: Kind, connector: &str, block: Block<'_>) -> Map<String, Value> {
        let schema = spec_schema(kind);
        let inner = property(schema, connector);
        let auth = property(inner, "auth");
        let block = &if connector == "kafka" { self.kafka_protection(path, block) } else { block.clone() };
        let mut outer = Map::new();
        let mut of_kind = Map::new();
        let mut of_auth = Map::new();
        for (key, value) in block {
            let is_union = kind.connectors().iter().any(|other| same(other, key));
            if same(key, "type") {
                continue;
            }
            if connector == "rabbitmq" && (same(key, "url") || same(key, "connectionUrl")) {
                let at = format!("{path}.{key}");
                if let Some((field, url)) = self.rabbitmq_url(&at, value) {
                    of_kind.insert(field.to_owned(), url);
                }
            } else if connector != "rabbitmq" && connector != "http" && same(key, "connectionUrl") {
                of_kind.insert("servers".to_owned(), value.clone());
            } else if !is_union && self.resolve(schema, key, value).is_some() {
                outer.insert(key.clone(), value.clone());
            } else if self.resolve(inner, key, value).is_some() || same(key, "routingKeyTemplate") {
                let key = if same(key, "routingKeyTemplate") { "routingKey" } else { key };
                of_kind.insert(key.to_owned(), value.clone());
            } else if let Some(joined) = self.joined(inner, key, value) {
                of_kind.extend(joined);
            } else if self.resolve(auth, key, value).is_some() {
                of_auth.insert(key.clone(), value.clone());
            } else {
                let mut known = spellings(path, schema);
                known.retain(|name| !kind.connectors().contains(&name.as_str()));
                known.extend(spellings(path, inner));
                self.unknown(&format!("{path}.{key}"), key, &known);
            }
        }
        if !of_auth.is_empty() {
            of_kind.entry("auth").or_insert(Value::Object(of_auth));
        }
        // References are already converted, and pass through unchanged.
        let finished: Map<String, Value> =
            ["urlFrom"].iter().filter_map(|key| Some(((*key).to_owned(), of_kind.remove(*key)?))).collect();
        let mut spec = self.fields(path, schema, &outer);
        let mut of_kind = self.fields(path, inner, &of_kind);
        of_kind.extend(finished);
        spec.insert(connector.to_owned(), Value::Object(of_kind));
        spec
    }

    /// `securityProtocol` decides which of `tls` and `sasl…` are used. A manifest contains only what is used.
    fn kafka_protection(&mut self, path: &str, block: Block<'_>) -> Map<String, Value> {
        let (mut protocol, mut sasl, mut tls, mut rest) = (String::new(), Map::new(), None, Map::new());
        for (key, value) in block {
            match (norm(key).as_str(), value) {
                ("securityprotocol", value) => protocol = norm(&value_text(value).unwrap_or_default()),
                ("tls", value) => tls = Some(value.clone()),
                ("sasl", Value::Object(members)) => sasl.extend(members.clone()),
                (small, value) => match small.strip_prefix("sasl") {
                    Some(member) => _ = sasl.insert(member.to_owned(), value.clone()),
                    None => _ = rest.insert(key.clone(), value.clone()),
                },
            }
        }
        let (uses_sasl, uses_tls) = match protocol.as_str() {
            "" | "plaintext" => (false, false),
            "ssl" => (false, true),
            "saslplaintext" => (true, false),
            "saslssl" => (true, true),
            _ => {
                let hint = "must be one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL".to_owned();
                self.problem(&format!("{path}.securityProtocol"), "unsupported value", Some(hint));
                return rest;
            }
        };
        if uses_sasl {
            sasl.extend((!uses_tls).then(|| ("allowPlaintext".to_owned(), json!(true))));
            rest.insert("sasl".to_owned(), Value::Object(sasl));
        } else if !sasl.is_empty() {
            self.warning(path, "sasl is not used: securityProtocol is neither SASL_PLAINTEXT nor SASL_SSL");
        }
        if uses_tls {
            rest.insert("tls".to_owned(), tls.unwrap_or_else(|| json!({})));
        } else if tls.is_some() {
            self.warning(path, "tls is not used: securityProtocol is neither SSL nor SASL_SSL");
        }
        rest
    }

    /// A URL with a login becomes a secret. One without stays.
    fn rabbitmq_url(&mut self, path: &str, value: &Value) -> Option<(&'static str, Value)> {
        let Some(text) = value.as_str() else {
            self.problem(path, "expected a string", None);
            return None;
        };
        let has_login = Url::parse(text).map_or(true, |url| !url.username().is_empty() || url.password().is_some());
        Some(if has_login { ("urlFrom", self.secret(path, text)) } else { ("url", json!(text)) })
    }
}

/// A broker's source of the original QueueBox takes `$.id` unless it has another path. Of messages without a key, it
/// passes on only one for each body.
fn key_as_in_the_original(spec: &mut Map<String, Value>, kind: &str) {
    if spec.contains_key("idempotencyKeyFrom") || spec.get("payloadFormat").is_some_and(|format| format == "Bytes") {
        return;
    }
    let has_path = *spec.entry("idempotencyKeyPath").or_insert(json!("$.id")) != json!([]);
    if has_path && matches!(kind, "kafka" | "nats" | "rabbitmq") {
        child(spec, kind).entry("idempotencyKeyFallback").or_insert(json!("Digest"));
    }
}
