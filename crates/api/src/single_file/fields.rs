//! Reads fields by the schema of their kind: names in any spelling, and numbers as durations and sizes.

use serde_json::{Map, Value, json};

use super::{
    Block, KeyToFill, RELAY_NAME, Reading, object_name, set,
    tree::{norm, same},
};
use crate::{
    names::is_object_name,
    secret::Secret,
    value::{
        DURATION_PATTERN, POSITIVE_DURATION_PATTERN, POSITIVE_SIZE_PATTERN, SIZE_PATTERN, format_duration, format_size,
    },
};

impl Reading<'_> {
    /// The field of `schema` that a key sets.
    pub(super) fn resolve<'s>(&self, schema: &'s Value, key: &str, value: &Value) -> Option<Field<'s>> {
        let properties = schema.get("properties")?.as_object()?;
        let find = |wanted: &str| properties.iter().find(|(name, _)| norm(name) == wanted);
        let small = norm(key);
        if let Some((name, inner)) = find(&small) {
            // This is the original's only key of milliseconds that does not end in `Ms`.
            let is_number = value_text(value).is_some_and(|text| text.trim().parse::<u64>().is_ok());
            let form = if small == "timestamptolerance" && is_number { Form::Milliseconds } else { Form::AsIs };
            return Some(Field { name, schema: inner, form });
        }
        if let Some((name, inner)) = small.strip_suffix("ms").and_then(find).filter(|(_, inner)| is_duration(inner)) {
            return Some(Field { name, schema: inner, form: Form::Milliseconds });
        }
        if let Some(base) = small.strip_suffix("bytes")
            && let Some((name, inner)) = find(&format!("{base}size")).filter(|(_, inner)| is_size(inner))
        {
            return Some(Field { name, schema: inner, form: Form::AsIs });
        }
        if let Some((name, inner)) = find(&format!("{small}from")).filter(|(_, inner)| is_reference(inner)) {
            return Some(Field { name, schema: inner, form: Form::Secret });
        }
        let alias = match small.as_str() {
            "header" => "headername",
            "relay" => "forwarding",
            "user" => "username",
            "maxpoolsize" | "maximumpoolsize" => "poolsize",
            "connectiontimeoutms" => "connecttimeoutms",
            "hostname" => "host",
            "headername" => "name",
            "headervalue" => "value",
            _ => return None,
        };
        self.resolve(schema, alias, value)
    }

    pub(super) fn fields(&mut self, path: &str, schema: &Value, block: Block<'_>) -> Map<String, Value> {
        let mut out = Map::new();
        let block = self.by_type(schema, block);
        for (key, value) in &block {
            let at = format!("{path}.{key}");
            if value.is_null() {
                if self.resolve(schema, key, value).is_none() {
                    self.unknown(&at, key, &spellings(path, schema));
                }
                continue;
            }
            if let Some(field) = self.resolve(schema, key, value) {
                let name = field.name.to_owned();
                let converted = match field.form {
                    Form::AsIs => self.value(&at, field.schema, value),
                    Form::Milliseconds => self.milliseconds(&at, value),
                    Form::Secret => value_text(value).map(|text| self.secret(&at, &text)),
                };
                set(&mut out, &name, converted);
            } else if let Some(joined) = self.joined(schema, key, value) {
                let inner = self.fields(path, schema, &joined);
                out.extend(inner);
            } else {
                self.unknown(&at, key, &spellings(path, schema));
            }
        }
        out
    }

    /// Converts `auth: {type: hmac, secret: …}` to `auth: {hmac: {secret: …}}`.
    fn by_type(&self, schema: &Value, block: Block<'_>) -> Map<String, Value> {
        let word = block.iter().find(|(key, _)| same(key, "type")).and_then(|(_, value)| value.as_str());
        let member = word.and_then(|word| field_names(schema).into_iter().find(|name| same(name, word)));
        match member {
            Some(member) if self.resolve(schema, "type", &Value::Null).is_none() => {
                let mut inner = block.clone();
                inner.retain(|key, _| !same(key, "type"));
                Map::from_iter([(member.to_owned(), Value::Object(inner))])
            }
            _ => block.clone(),
        }
    }

    /// Converts `sasl: {username: …}` to `saslUsername: …`, if every member has such a field.
    pub(super) fn joined(&self, schema: &Value, key: &str, value: &Value) -> Option<Map<String, Value>> {
        let members = value.as_object().filter(|members| !members.is_empty())?;
        let joined: Map<String, Value> =
            members.iter().map(|(name, value)| (format!("{key}_{name}"), value.clone())).collect();
        joined.iter().all(|(name, value)| self.resolve(schema, name, value).is_some()).then_some(joined)
    }

    pub(super) fn value(&mut self, path: &str, schema: &Value, value: &Value) -> Option<Value> {
        match schema.get("type").and_then(Value::as_str) {
            Some("object") if is_reference(schema) => value_text(value).map(|text| self.secret(path, &text)),
            Some("object") if schema.get("additionalProperties").is_some() => {
                let members = self.block(path, value)?;
                Some(Value::Object(members.iter().map(|(name, it)| (name.clone(), json!(value_text(it)))).collect()))
            }
            Some("object") if schema.get("properties").is_none() => Some(value.clone()),
            Some("object") => {
                if let (Value::String(text), Some(_)) = (value, schema.pointer("/properties/expression")) {
                    return Some(json!({"expression": text}));
                }
                let block = self.block(path, value)?;
                Some(Value::Object(self.fields(path, schema, block)))
            }
            Some("array") => Some(Value::Array(self.items(path, schema, value))),
            Some("integer") => Some(self.integer(path, value)),
            Some("boolean") => match value.as_str().map(str::to_lowercase).as_deref() {
                Some("true") => Some(json!(true)),
                Some("false") => Some(json!(false)),
                _ => Some(value.clone()),
            },
            Some("string") => self.text(schema, value),
            // JSONPaths and statuses.
            _ => Some(value.clone()),
        }
    }

    fn items(&mut self, path: &str, schema: &Value, value: &Value) -> Vec<Value> {
        let inner = schema.get("items").unwrap_or(&Value::Null);
        let items = match value {
            Value::Array(items) => items.clone(),
            Value::String(text) if inner.get("type").and_then(Value::as_str) == Some("string") => {
                text.split(',').map(|item| json!(item.trim())).collect()
            }
            other => vec![other.clone()],
        };
        let items = items.iter().enumerate();
        items.filter_map(|(index, item)| self.value(&format!("{path}[{index}]"), inner, item)).collect()
    }

    fn integer(&mut self, path: &str, value: &Value) -> Value {
        match value.as_str().map(|text| text.trim().parse::<i64>()) {
            Some(Ok(number)) => json!(number),
            Some(Err(_)) => {
                self.problem(path, "expected a whole number", None);
                Value::Null
            }
            None => value.clone(),
        }
    }

    #[allow(clippy::unused_self, reason = "one of the value methods")]
    fn text(&mut self, schema: &Value, value: &Value) -> Option<Value> {
        let text = value_text(value)?;
        if is_size(schema) && text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Some(json!(text.parse().map_or(text.clone(), format_size)));
        }
        let choices: Vec<&str> =
            schema.get("enum").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect();
        let choice = choices.iter().find(|choice| same(choice, &text));
        let switched = match text.as_str() {
            "false" | "off" | "Off" => choices.iter().find(|choice| matches!(**choice, "Manual" | "Disabled")),
            "true" => choices.iter().find(|choice| **choice == "Auto"),
            _ => None,
        };
        Some(choice.or(switched).map_or_else(|| json!(text), |choice| json!(choice)))
    }

    pub(super) fn milliseconds(&mut self, path: &str, value: &Value) -> Option<Value> {
        let number = value.as_u64().or_else(|| value.as_str().and_then(|text| text.trim().parse().ok()));
        if number.is_none() {
            self.problem(path, "expected a whole number of milliseconds", None);
        }
        number.map(|ms| json!(format_duration(std::time::Duration::from_millis(ms))))
    }

    /// A reference to a literal, whose value only this run knows, or to the file of `file:/path`.
    pub(super) fn secret(&mut self, path: &str, text: &str) -> Value {
        if let Some(file) = text.strip_prefix("file:") {
            return json!({"file": file});
        }
        let last = path.rsplit('.').next().unwrap_or(path);
        let before = path.rsplit('.').nth(1).unwrap_or_default();
        let key = object_name(&format!("{before}-{last}"));
        let mut name = self.secret_name.clone();
        if !is_object_name(&name) {
            name = RELAY_NAME.to_owned();
        }
        let secrets = &mut self.out.manifests.secrets.secrets;
        let key = (1..)
            .map(|count| if count == 1 { key.clone() } else { format!("{key}-{count}") })
            .find(|key| !secrets.contains_key(&(name.clone(), key.clone())))
            .unwrap_or_default();
        secrets.insert((name.clone(), key.clone()), Secret::new(text));
        self.out.keys.push(KeyToFill { name: name.clone(), key: key.clone(), from: path.to_owned() });
        json!({"secretKeyRef": {"name": name, "key": key}})
    }

    /// Returns a literal, to put it into a URL.
    pub(super) fn take_secret(&mut self, reference: &Value) -> Option<String> {
        let word = |member: &str| reference.pointer(&format!("/secretKeyRef/{member}")).and_then(Value::as_str);
        let place = (word("name")?.to_owned(), word("key")?.to_owned());
        self.out.keys.retain(|key| key.name != place.0 || key.key != place.1);
        self.out.manifests.secrets.secrets.remove(&place).map(|secret| secret.expose().to_owned())
    }
}

/// A field that a key sets.
pub(super) struct Field<'s> {
    name: &'s str,
    schema: &'s Value,
    form: Form,
}

pub(super) enum Form {
    AsIs,
    Milliseconds,
    Secret,
}

pub(super) fn property<'s>(schema: &'s Value, name: &str) -> &'s Value {
    schema.get("properties").and_then(|it| it.get(name)).unwrap_or(&Value::Null)
}

pub(super) fn field_names(schema: &Value) -> Vec<&str> {
    schema
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(|it| it.keys().map(String::as_str))
        .collect()
}

/// The keys of an object, as users write them in the file.
pub(super) fn spellings(path: &str, schema: &Value) -> Vec<String> {
    let properties = schema.get("properties").and_then(Value::as_object);
    let mut all: Vec<String> = properties
        .into_iter()
        .flatten()
        .map(|(name, inner)| {
            if name == "forwarding" {
                "relay".to_owned()
            } else if is_duration(inner) {
                format!("{name}Ms")
            } else if is_reference(inner) {
                name.strip_suffix("From").unwrap_or(name).to_owned()
            } else if let Some(base) = name.strip_suffix("Size").filter(|_| is_size(inner)) {
                format!("{base}Bytes")
            } else {
                name.clone()
            }
        })
        .collect();
    let more: &[&str] = match path.split(['.', '[']).next().unwrap_or_default() {
        "outbox" => &["concurrency", "retryBaseDelayMs", "retryMaxDelayMs", "shutdownTimeoutMs", "capture"],
        "routes" => &["topicPattern", "destination", "routingKeyTemplate"],
        "destinations" => &["type", "baseUrl", "path"],
        "sources" => &["type"],
        "database" => &["type", "url"],
        "retention" => &["enabled", "policy", "maxAge"],
        _ => &[],
    };
    all.extend(more.iter().map(|name| (*name).to_owned()));
    all.sort();
    all.dedup();
    all
}

pub(super) fn has_pattern(schema: &Value, patterns: [&str; 2]) -> bool {
    schema.get("pattern").and_then(Value::as_str).is_some_and(|pattern| patterns.contains(&pattern))
}

pub(super) fn is_duration(schema: &Value) -> bool {
    has_pattern(schema, [DURATION_PATTERN, POSITIVE_DURATION_PATTERN])
}

pub(super) fn is_size(schema: &Value) -> bool {
    has_pattern(schema, [SIZE_PATTERN, POSITIVE_SIZE_PATTERN])
}

pub(super) fn is_reference(schema: &Value) -> bool {
    schema.pointer("/properties/secretKeyRef").is_some()
}

/// A scalar as a string.
pub(super) fn value_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

pub(super) fn url_scheme(url: &str) -> String {
    let plain = url.strip_prefix("jdbc:").unwrap_or(url);
    norm(plain.split([':', '+']).next().unwrap_or_default())
}
