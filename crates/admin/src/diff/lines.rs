//! Reads messages in JSON Lines, as an export writes them.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    Uuid,
    message::{Format, OutboxRow},
    tables::{Attributes, camel_case},
};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// The fields of an export that say what has happened to a message, which does not matter for a comparison.
const HISTORY: [&str; 14] = [
    "state",
    "ending",
    "destination",
    "sequence",
    "attempt",
    "maxAttempts",
    "crashes",
    "code",
    "lastError",
    "scheduledAt",
    "updatedAt",
    "failedAttempts",
    "failedAttemptsDropped",
    "children",
];

/// Reads the lines of one file.
#[derive(Default)]
pub struct Lines {
    /// The fields that it has met, but does not know.
    pub unknown_fields: BTreeSet<String>,
    ids: HashSet<Uuid>,
}

struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl Fields<'_> {
    /// Null is the same as an absent field.
    fn take<T: DeserializeOwned>(&mut self, name: &str, expected: &str) -> Result<Option<T>, String> {
        let value = self.0.remove(name).map_or("null", RawValue::get);
        serde_json::from_str(value).map_err(|_| format!("{name}: must be {expected}"))
    }

    fn text(&mut self, name: &str) -> Result<Option<String>, String> {
        self.take(name, "a string")
    }

    fn payload(&mut self) -> Result<(Vec<u8>, Format), String> {
        let (json, is_binary) = (self.0.remove("payload"), self.0.contains_key("payloadBase64"));
        let content_type = self.text("contentType")?;
        match (self.text("payloadBase64")?, json.filter(|json| !is_binary || json.get() != "null")) {
            (Some(_), Some(_)) => Err("payloadBase64: must not be set together with payload".to_owned()),
            (Some(text), None) => {
                Ok((BASE64.decode(text).map_err(|_| "payloadBase64: invalid base64")?, Format::Bytes(content_type)))
            }
            (None, Some(json)) => Ok((json.get().into(), Format::Json)),
            (None, None) if is_binary => Ok((Vec::new(), Format::Absent)),
            (None, None) => Err("payload: required".to_owned()),
        }
    }
}

impl Lines {
    /// Returns `None` for an empty line, an erased message, and a further copy of a message. Without an `id`, a message
    /// gets one that ends with the number of its line.
    ///
    /// # Errors
    /// What is wrong with the line. It quotes no value.
    pub fn read(&mut self, number: usize, line: &str) -> Result<Option<OutboxRow>, String> {
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            return Ok(None);
        }
        if line.starts_with('[') {
            return Err("must be one JSON object; convert an array with `jq -c '.[]'`".to_owned());
        }
        let invalid = |error: serde_json::Error| {
            format!("must be one JSON object, but is invalid at column {}", error.column().max(1))
        };
        let mut fields = Fields(serde_json::from_str(line).map_err(invalid)?);
        let parent_id: Option<Uuid> = fields.take("parentId", "a UUID")?;
        let id = parent_id.or(fields.take("id", "a UUID")?);
        let id = id.unwrap_or_else(|| format!("{number:032}").parse().unwrap_or_default());
        let topic = fields.text("topic")?.ok_or("topic: required")?;
        if fields.0.get("ending").is_some_and(|ending| ending.get() == r#""erased""#) {
            return Ok(None);
        }
        if fields.0.contains_key("omitted") {
            let advice = "export it on the command line, with more memory if it is large";
            return Err(format!("omitted: the export lacks the content of this message; {advice}"));
        }
        let (payload, format) = fields.payload()?;
        let created_at = fields.text("createdAt")?.map_or_else(|| Ok(jiff::Timestamp::now()), |text| text.parse());
        let headers = fields.0.remove("headers").map(RawValue::get).filter(|text| *text != "null").unwrap_or("{}");
        let row = OutboxRow {
            key: fields.text("key")?.filter(|key| !key.is_empty()),
            format,
            headers: headers.starts_with('{').then(|| headers.to_owned()).ok_or("headers: must be an object")?,
            attributes: Attributes::read(|column| fields.text(&camel_case(column)))?,
            trace_parent: fields.text("traceParent")?,
            created_at_us: created_at.map_err(|_| "createdAt: must be ISO 8601 with an offset")?.as_microsecond(),
            ..OutboxRow::unstored(id, topic, payload.into())
        };
        self.unknown_fields.extend(fields.0.into_keys().filter(|name| !HISTORY.contains(&name.as_str())));
        Ok((self.ids.insert(id) || parent_id.is_none()).then_some(row))
    }
}
