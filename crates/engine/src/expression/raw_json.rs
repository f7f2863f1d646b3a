//! `$rawJson(text)` puts JSON into the result of a transform without parsing it, so that numbers keep their digits.
//!
//! The library has no value for that, so the function returns its text behind a mark. The mark is random, so that no
//! message can contain it. An expression fails if it makes such a value a part of another string.

use std::sync::LazyLock;

use jsonata_core::{evaluator::EvaluatorError, value::JValue};

use super::EvaluationError;
use crate::json;

pub(super) static MARK: LazyLock<String> = LazyLock::new(|| format!("{:032x}", rand::random::<u128>()));

/// Implements `$rawJson`.
pub(super) fn mark(arguments: &[JValue]) -> Result<JValue, EvaluatorError> {
    match arguments {
        [JValue::String(text)] => Ok(JValue::string(format!("{}{text}", *MARK))),
        _ => Err(EvaluatorError::EvaluationError(
            "$rawJson takes one string, such as a payload with payloadAs: Text".to_owned(),
        )),
    }
}

/// Writes a string of the result, or the JSON that it stands for.
pub(super) fn write(out: &mut Vec<u8>, text: &str, limits: json::Limits) -> Result<(), EvaluationError> {
    let raw = text.strip_prefix(MARK.as_str());
    refuse_mark(raw.unwrap_or(text))?;
    let Some(raw) = raw else {
        json::write_string(out, text);
        return Ok(());
    };
    // Text that is not exactly one value could add members to the object around it.
    json::scan(raw.as_bytes(), limits, &mut ())
        .map_err(|problem| EvaluationError::new(format!("$rawJson: {problem}")))?;
    out.extend_from_slice(raw.as_bytes());
    Ok(())
}

/// Fails if a result of `$rawJson` was used as text.
pub(super) fn refuse_mark(text: &str) -> Result<(), EvaluationError> {
    if text.contains(MARK.as_str()) {
        return Err(EvaluationError::new(
            "the result of $rawJson is not a string: use it as a value in the result of a transform",
        ));
    }
    Ok(())
}
