//! Reads a CloudEvent 1.0 from an HTTP request.
//!
//! Both modes give the same message, that of the binary mode: the data is the body, and each attribute is a header
//! `ce-NAME`. So a repeat in the other mode is a duplicate, and an HTTP destination forwards a valid event.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use queuebox_core::{
    cloud_events::{Binding, attribute, name_problem},
    headers,
    ports::Received,
};
use serde_json::value::RawValue;

use super::body_format::{CONTENT_TYPE, JSON, without_byte_order_mark};
use crate::inbox::attributes::{KEY_CHARACTERS_MAX, digest};
use crate::json::is_json;

/// What the header of an attribute begins with.
pub(super) const PREFIX: &str = "ce-";

/// The limits of the headers of a request, so that an event fits in both modes or in none.
const ATTRIBUTES_MAX: usize = 256;
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// The attributes are in the headers. If not, the body is taken for an event, also as `application/json`.
pub(super) fn is_binary(request: &Received) -> bool {
    let content_type = headers::last(&request.headers, CONTENT_TYPE).unwrap_or_default();
    !headers::has_prefix(content_type, "application/cloudevents")
        && ["ce-specversion", "ce-id"].iter().any(|name| headers::last(&request.headers, name).is_some())
}

/// The message of an event in binary mode.
///
/// # Errors
/// The reason, for the sender.
pub(super) fn binary(mut request: Received) -> Result<Received, String> {
    // Not all senders encode values, and not all the same characters.
    for header in request.headers.iter_mut().filter(|(name, _)| headers::has_prefix(name, PREFIX)) {
        if let Some((name, value)) = attribute(&header.0, &unquoted(&header.1)) {
            check_name(&name).map_err(invalid)?;
            *header = Binding::Http.header(&name, &value);
        }
    }
    identified(request).map_err(invalid)
}

/// The message of an event in structured mode, which is the body of `request`.
///
/// # Errors
/// The reason, for the sender.
pub(super) fn structured(request: Received) -> Result<Received, String> {
    unwrapped(request).and_then(identified).map_err(invalid)
}

fn check_name(name: &str) -> Result<(), String> {
    name_problem(name).map_or(Ok(()), |problem| Err(format!("the name of an attribute is invalid: {problem}")))
}

/// The HTTP binding lets a sender write a value as a quoted string. Any other value stays as it is.
fn unquoted(value: &str) -> String {
    let Some(rest) = value.trim().strip_prefix('"') else { return value.to_owned() };
    let (mut characters, mut text) = (rest.chars(), String::new());
    while let Some(character) = characters.next() {
        match character {
            '"' if characters.as_str().is_empty() => return text,
            '"' => break,
            '\\' => text.extend(characters.next()),
            other => text.push(other),
        }
    }
    value.to_owned()
}

fn invalid(reason: String) -> String {
    format!("Invalid CloudEvent: {reason}")
}

fn unwrapped(mut message: Received) -> Result<Received, String> {
    let event = std::mem::take(&mut message.body);
    let mut members: BTreeMap<String, &RawValue> = serde_json::from_slice(&event)
        .map_err(|_| "send the header ce-specversion, or the whole event as a JSON object".to_owned())?;
    members.retain(|_, value| value.get() != "null");
    let content_type = members.remove("datacontenttype").map(text).transpose()?.unwrap_or_else(|| JSON.to_owned());
    if !content_type.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return Err("datacontenttype must be a media type".to_owned());
    }
    message.body = match (members.remove("data"), members.remove("data_base64")) {
        (Some(_), Some(_)) => return Err("it must not have both data and data_base64".to_owned()),
        (Some(data), None) if is_json_type(&content_type) => event.slice_ref(data.get().as_bytes()),
        (Some(data), None) => text(data)?.into(),
        (None, Some(data)) => BASE64.decode(text(data)?).map_err(|_| "data_base64 is not Base64".to_owned())?.into(),
        (None, None) => Bytes::new(),
    };
    let bytes = content_type.len() + members.iter().map(|(name, json)| name.len() + json.get().len()).sum::<usize>();
    if members.len() > ATTRIBUTES_MAX || bytes > ATTRIBUTE_BYTES_MAX {
        return Err(format!("it must have at most {ATTRIBUTES_MAX} attributes with {ATTRIBUTE_BYTES_MAX} bytes"));
    }
    message.headers.retain(|(name, _)| !headers::has_prefix(name, PREFIX));
    headers::set(&mut message.headers, CONTENT_TYPE, content_type);
    for (name, value) in members {
        check_name(&name)?;
        message.headers.push(Binding::Http.header(&name, &text(value)?));
    }
    Ok(message)
}

/// Checks the event, and makes its source and id the id of the message.
fn identified(mut message: Received) -> Result<Received, String> {
    let required = |name: &str| {
        headers::last(&message.headers, &format!("{PREFIX}{name}"))
            .ok_or_else(|| format!("the attribute {name} is required"))
    };
    if required("specversion")? != "1.0" {
        return Err("specversion must be 1.0".to_owned());
    }
    required("type")?;
    // Neither contains a space, so no other pair gives this key.
    let key = format!("{} {}", required("source")?, required("id")?);
    message.message_id = Some(if key.len() > KEY_CHARACTERS_MAX { digest(key.as_bytes()) } else { key });
    message.body = without_byte_order_mark(message.body);
    if message.body.is_empty() {
        message.body = Bytes::from_static(b"{}");
    } else if !is_json(&message.body) {
        return Err("its data must be JSON".to_owned());
    }
    if !headers::last(&message.headers, CONTENT_TYPE).is_some_and(is_json_type) {
        headers::set(&mut message.headers, CONTENT_TYPE, JSON);
    }
    Ok(message)
}

fn is_json_type(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    media_type.ends_with("/json") || media_type.ends_with("+json")
}

/// The content of a string, or the JSON text of another value.
fn text(json: &RawValue) -> Result<String, String> {
    if !json.get().starts_with('"') {
        return Ok(json.get().to_owned());
    }
    serde_json::from_str(json.get()).map_err(|_| "a string has an unpaired surrogate".to_owned())
}
