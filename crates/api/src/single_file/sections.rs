//! The sections of the file that belong to the Relay: server, outbox, inbox, retention and routes.

use serde_json::{Map, Value, json};

use super::{
    Block, RELAY_NAME, Reading, child,
    fields::property,
    object_name, set,
    tree::{norm, same, take},
};
use crate::crd::{Kind, spec_schema};

impl Reading<'_> {
    pub(super) fn convert(&mut self, root: Block<'_>) {
        const SECTIONS: [&str; 10] = [
            "server",
            "database",
            "outbox",
            "inbox",
            "http",
            "admin",
            "sources",
            "destinations",
            "routes",
            "retention",
        ];
        let mut relay = Map::new();
        self.secret_name = RELAY_NAME.to_owned();
        for (key, value) in root {
            let Some(section) = SECTIONS.into_iter().find(|section| same(section, key)) else {
                self.unknown(key, key, &SECTIONS.map(str::to_owned));
                continue;
            };
            match section {
                "routes" => self.routes(value, &mut relay),
                "sources" | "destinations" => {}
                _ => {
                    if let Some(block) = self.block(section, value) {
                        self.section(section, block, &mut relay);
                    }
                }
            }
        }
        // Without a management port everything is on the data port.
        let port = relay.get("http").and_then(|http| http.get("port")).cloned().unwrap_or(json!(8080));
        let http = child(&mut relay, "http");
        http.entry("managementPort").or_insert(port.clone());
        http.entry("port").or_insert(port);
        // The original QueueBox listens on all addresses, and its file has no field for that.
        http.insert("address".to_owned(), json!("0.0.0.0"));
        http.entry("managementAddress").or_insert(json!("0.0.0.0"));
        self.add(Kind::Relay, RELAY_NAME, relay);
        for (key, value) in root {
            if same(key, "destinations") {
                self.named("destinations", value, Self::destination);
            } else if same(key, "sources") {
                self.named("sources", value, Self::source);
            }
        }
    }

    fn named(&mut self, section: &str, value: &Value, each: impl Fn(&mut Self, &str, &str, Block<'_>)) {
        for (name, value) in self.block(section, value).into_iter().flatten() {
            let path = format!("{section}.{name}");
            if let Some(block) = self.block(&path, value) {
                self.secret_name = object_name(name);
                each(self, &path, name, block);
            }
        }
    }

    fn section(&mut self, section: &str, block: Block<'_>, relay: &mut Map<String, Value>) {
        match section {
            "server" => self.server(block, relay),
            "database" => self.database(block, relay),
            "outbox" => self.outbox(block, relay),
            "inbox" => self.inbox(block, relay),
            "retention" => self.retention(block, relay),
            _ => {
                let schema = property(spec_schema(Kind::Relay), section);
                let converted = self.fields(section, schema, block);
                child(relay, section).extend(converted);
            }
        }
    }

    fn server(&mut self, block: Block<'_>, relay: &mut Map<String, Value>) {
        for (key, value) in block {
            let path = format!("server.{key}");
            let port = property(property(spec_schema(Kind::Relay), "http"), "port");
            match norm(key).as_str() {
                "httpport" | "port" => set(child(relay, "http"), "port", self.value(&path, port, value)),
                "managementport" => set(child(relay, "http"), "managementPort", self.value(&path, port, value)),
                "shutdowntimeoutms" => set(relay, "drainTimeout", self.milliseconds(&path, value)),
                _ => self.unknown(&path, key, &["httpPort", "managementPort", "shutdownTimeoutMs"].map(str::to_owned)),
            }
        }
    }

    fn outbox(&mut self, block: Block<'_>, relay: &mut Map<String, Value>) {
        let schema = property(spec_schema(Kind::Relay), "outbox");
        let mut rest = Map::new();
        for (key, value) in block {
            let path = format!("outbox.{key}");
            match norm(key).as_str() {
                "concurrency" => set(
                    child(relay, "outbox"),
                    "maxInFlight",
                    self.value(&path, property(schema, "maxInFlight"), value),
                ),
                "retrybasedelayms" => {
                    set(child(child(relay, "outbox"), "backoff"), "initial", self.milliseconds(&path, value))
                }
                "retrymaxdelayms" => {
                    set(child(child(relay, "outbox"), "backoff"), "max", self.milliseconds(&path, value))
                }
                "shutdowntimeoutms" => set(relay, "drainTimeout", self.milliseconds(&path, value)),
                "capture" => self.wake_up(&path, value, relay),
                _ => {
                    rest.insert(key.clone(), value.clone());
                }
            }
        }
        let converted = self.fields("outbox", schema, &rest);
        child(relay, "outbox").extend(converted);
    }

    /// `inbox.relay` becomes `inbox.forwarding`, which needs no lease of its own.
    fn inbox(&mut self, block: Block<'_>, relay: &mut Map<String, Value>) {
        let mut block = block.clone();
        for (_, value) in block.iter_mut().filter(|(key, _)| same(key, "relay")) {
            let Value::Object(forwarding) = value else { continue };
            let before = forwarding.len();
            forwarding.retain(|key, _| !same(key, "claimTimeoutMs") && !same(key, "claimTimeout"));
            if forwarding.len() < before {
                let message = "is no longer used: forwarding uses outbox.claimTimeoutMs";
                self.differs("inbox.relay.claimTimeoutMs", message);
            }
        }
        let converted = self.fields("inbox", property(spec_schema(Kind::Relay), "inbox"), &block);
        child(relay, "inbox").extend(converted);
    }

    /// `outbox.capture` becomes `wakeUp`.
    fn wake_up(&mut self, path: &str, value: &Value, relay: &mut Map<String, Value>) {
        let Some(block) = self.block(path, value) else { return };
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned).to_lowercase();
        let mut mode = "Auto";
        let mut unused = Vec::new();
        for (key, value) in block {
            match norm(key).as_str() {
                "enabled" if text(value) == "false" => mode = "Polling",
                "mode" if text(value) == "polling" => mode = "Polling",
                "enabled" | "mode" => {}
                "connection" => {
                    let schema = property(property(spec_schema(Kind::Relay), "wakeUp"), "connection");
                    let at = format!("{path}.{key}");
                    let Some(mut connection) = self.block(&at, value).cloned() else { continue };
                    // These are for SQL Server, which gets no such connection.
                    for name in ["encrypt", "trustServerCertificate"] {
                        unused.extend(take(&mut connection, name).map(|_| format!("{key}.{name}")));
                    }
                    let connection = self.fields(&at, schema, &connection);
                    child(relay, "wakeUp").insert("connection".to_owned(), Value::Object(connection));
                }
                _ => unused.push(key.clone()),
            }
        }
        child(relay, "wakeUp").insert("mode".to_owned(), json!(mode));
        if !unused.is_empty() {
            let message = format!(
                "{} {} no longer used: a trigger wakes idle workers",
                unused.join(", "),
                if unused.len() == 1 { "is" } else { "are" }
            );
            self.differs(path, &message);
        }
    }

    fn retention(&mut self, block: Block<'_>, relay: &mut Map<String, Value>) {
        const TABLES: [&str; 2] = ["outbox", "inbox"];
        let schema = property(spec_schema(Kind::Relay), "retention");
        let shared: Map<String, Value> = block
            .iter()
            .filter(|(key, _)| !TABLES.iter().any(|table| same(table, key)))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        for table in TABLES {
            let own = block.iter().find(|(key, _)| same(key, table)).map(|(_, value)| value);
            let path = format!("retention.{table}");
            let Some(own) = own.and_then(|own| self.block(&path, own)) else { continue };
            let mut all = shared.clone();
            all.retain(|key, _| !own.keys().any(|other| same(key, other)));
            all.extend(own.clone());
            let word = |name: &str| {
                let value = all.iter().find(|(key, _)| same(key, name)).map(|(_, value)| value);
                value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned).to_lowercase())
            };
            let (enabled, policy) = (word("enabled"), word("policy"));
            all.retain(|key, _| {
                let unused_by_policy = match policy.as_deref() {
                    Some("age") => same(key, "maxCount"),
                    Some("count") => same(key, "maxAge"),
                    Some("disabled") => same(key, "maxAge") || same(key, "maxCount"),
                    _ => false,
                };
                !same(key, "enabled") && !same(key, "policy") && !unused_by_policy
            });
            let mut converted = self.fields(&path, property(schema, table), &all);
            let is_off = enabled.as_ref().is_some_and(|it| it != "true") || policy.as_deref() == Some("disabled");
            if is_off || converted.is_empty() {
                continue;
            }
            // The original applies its limit to dead letters too.
            let limit = |field: &str, of_dead: &str| Some((of_dead.to_owned(), converted.get(field)?.clone()));
            let inherited = limit("maxAge", "deadMaxAge").or_else(|| limit("maxCount", "deadMaxCount"));
            let has_dead_limit = converted.contains_key("deadMaxAge") || converted.contains_key("deadMaxCount");
            let deletes = has_dead_limit || inherited.is_some();
            converted.extend(inherited.filter(|_| !has_dead_limit));
            if deletes && (enabled.is_none() || !matches!(policy.as_deref(), Some("age" | "count"))) {
                let message = "deletes messages, which the original does only with retention.enabled: true and the policy \
                    AGE or COUNT; set both, or the policy DISABLED";
                self.differs(&path, message);
            }
            child(child(relay, "retention"), table).extend(converted);
        }
    }

    fn routes(&mut self, value: &Value, relay: &mut Map<String, Value>) {
        let Value::Array(routes) = value else {
            if !value.is_null() {
                self.problem("routes", "expected a list", None);
            }
            return;
        };
        let schema = property(spec_schema(Kind::Relay), "routes").get("items").unwrap_or(&Value::Null).clone();
        let mut converted = Vec::new();
        for (index, route) in routes.iter().enumerate() {
            let path = format!("routes[{index}]");
            let Some(block) = self.block(&path, route) else { continue };
            let renamed: Map<String, Value> = block
                .iter()
                .map(|(key, value)| {
                    let key = match norm(key).as_str() {
                        "topicpattern" => "topics",
                        "destination" => "destinations",
                        "routingkeytemplate" => "routingKey",
                        _ => key,
                    };
                    (key.to_owned(), value.clone())
                })
                .collect();
            converted.push(Value::Object(self.fields(&path, &schema, &renamed)));
        }
        relay.insert("routes".to_owned(), Value::Array(converted));
    }
}
