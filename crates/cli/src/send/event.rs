//! Gives a test webhook the id and the type that its Source reads.

use queuebox_api::checked::{Origins, Source};
use queuebox_core::{Uuid, settings::BodyMode};
use queuebox_engine::json::Path;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};

use crate::manifests::WrongUsage;

const EVENT_TYPE: &str = "test";

/// Makes up the JSON of an event with a new id.
///
/// # Errors
/// Only an expression says where the Source reads the id or the type.
pub fn made_up(source: &Source) -> anyhow::Result<String> {
    let id = Uuid::new_v4().to_string();
    let mut event = json!({ "id": id });
    for (origins, value) in [(&source.idempotency_key, id.as_str()), (&source.event_type, EVENT_TYPE)] {
        match origins.paths.first() {
            Some(path) => Path::parse(path)?.set(&mut event, value.into()),
            // The Source would refuse a guess, and keep it as a dead letter.
            None if origins.expression.is_some() && origins.header.is_none() => {
                let problem = format!("Source {} reads events with an expression, so set --payload", source.name);
                return Err(WrongUsage(problem).into());
            }
            None => {}
        }
    }
    let mut body = if source.settings.body_mode == BodyMode::Split { json!([event]) } else { event };
    if let Some(path) = &source.split_path {
        let events = std::mem::replace(&mut body, Value::Null);
        Path::parse(path)?.set(&mut body, events);
    }
    Ok(body.to_string())
}

/// Adds the headers that the Source reads and that the user has not set.
///
/// # Errors
/// The manifest names an invalid header.
pub fn add_headers(source: &Source, headers: &mut HeaderMap) -> anyhow::Result<()> {
    let id = Uuid::new_v4().to_string();
    let mut wanted = Vec::new();
    wanted.extend(header_to_add(&source.idempotency_key).map(|name| (name, id.as_str())));
    wanted.extend(header_to_add(&source.event_type).map(|name| (name, EVENT_TYPE)));
    let has_attributes_in_body =
        headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"application/cloudevents"));
    if source.settings.body_mode == BodyMode::CloudEvents && !has_attributes_in_body {
        wanted.extend([("ce-specversion", "1.0"), ("ce-id", &id), ("ce-source", "queuebox"), ("ce-type", EVENT_TYPE)]);
    }
    for (name, value) in wanted {
        headers.entry(HeaderName::try_from(name)?).or_insert(HeaderValue::from_str(value)?);
    }
    Ok(())
}

/// The header of a value, unless the body may have that value. A made-up header would then override the user's payload.
fn header_to_add(origins: &Origins) -> Option<&str> {
    origins.header.as_deref().filter(|_| origins.paths.is_empty() && origins.expression.is_none())
}
