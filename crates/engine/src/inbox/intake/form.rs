//! Turns the body of an HTML form into a JSON object.

use bytes::Bytes;
use percent_encoding::percent_decode;
use queuebox_core::ports::Received;
use serde_json::{Map, Value, map::Entry, value::RawValue};

use super::body_format::has_media_type;

/// A parsed field takes many times the size of a short one.
const FIELDS_MAX: usize = 10_000;

/// A control character takes six bytes in JSON. A correct form has none that is not percent-encoded.
const CONTROL_CHARACTERS_MAX: usize = 10_000;

/// Whether a body that is not JSON is a form. `curl -d` declares every body as one, so the first field must look like
/// one too: JSON with a mistake stays an error.
pub(super) fn is_form(received: &Received) -> bool {
    let is_name = |byte: &&u8| !byte.is_ascii_whitespace() && !b"=&{<\"'".contains(byte);
    let name = received.body.iter().take_while(is_name).count();
    has_media_type(received, "application/x-www-form-urlencoded")
        && name > 0
        && !received.body.starts_with(b"[")
        && received.body.get(name) == Some(&b'=')
}

/// An object with a string for each field, or an array of them for a repeated name.
///
/// # Errors
/// The reason, for the sender.
pub(super) fn to_json(body: &[u8]) -> Result<Bytes, String> {
    if body.iter().filter(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()).count()
        > CONTROL_CHARACTERS_MAX
    {
        return Err(format!("Invalid form: it has more than {CONTROL_CHARACTERS_MAX} control characters"));
    }
    // The parser would replace what is not UTF-8.
    if percent_decode(body).decode_utf8().is_err() {
        return Err("Invalid form: a field is in another encoding, such as ISO-8859-1; send UTF-8".to_owned());
    }
    let mut object = Map::new();
    for (index, (name, value)) in form_urlencoded::parse(body.trim_ascii_end()).enumerate() {
        if index == FIELDS_MAX {
            return Err(format!("Invalid form: it has more than {FIELDS_MAX} fields"));
        }
        let value = Value::from(value);
        match object.entry(name) {
            Entry::Vacant(entry) => {
                entry.insert(value);
            }
            Entry::Occupied(entry) => match entry.into_mut() {
                Value::Array(values) => values.push(value),
                first => *first = Value::Array(vec![first.take(), value]),
            },
        }
    }
    let json = wrapped_object(&object).map(str::to_owned).unwrap_or_else(|| Value::Object(object).to_string());
    Ok(Bytes::from(json))
}

/// GitHub and Slack send a JSON object as the only field, `payload`.
fn wrapped_object(form: &Map<String, Value>) -> Option<&str> {
    let text = form.get("payload").filter(|_| form.len() == 1)?.as_str()?;
    serde_json::from_str::<&RawValue>(text).ok().map(RawValue::get).filter(|json| json.starts_with('{'))
}

#[cfg(test)]
mod property_tests;
