//! Reads the parts of `spec.pod` that are written as in a pod.

use std::collections::BTreeSet;

use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::check::Checker;

pub(super) fn list<T: DeserializeOwned>(given: Option<&Value>) -> Result<Vec<T>, serde_json::Error> {
    given.map_or(Ok(Vec::new()), |given| serde_json::from_value(given.clone()))
}

/// Reads a part of `spec.pod` as the API server reads that of a pod. It would refuse the whole Deployment for an unknown field, and
/// the schema does not know those of volumes.
pub(super) fn as_in_pod<T: Default + DeserializeOwned + Serialize>(
    checker: &Checker<'_>,
    field: &str,
    given: Option<&Value>,
) -> T {
    let Some(given) = given else { return T::default() };
    match serde_json::from_value::<T>(given.clone()) {
        Ok(read) => {
            let known = serde_json::to_value(&read).unwrap_or_default();
            if let Some(path) = unknown_field(given, &known) {
                checker.error(&format!("spec.pod.{field}{path}"), "unknown field");
            }
            read
        }
        Err(error) => {
            // A quoted value may be a secret.
            let reason = Some(error.to_string())
                .filter(|text| !text.contains('"'))
                .unwrap_or_else(|| "a value has the wrong type".to_owned());
            checker.error(&format!("spec.pod.{field}"), format!("invalid value: {reason}"));
            T::default()
        }
    }
}

/// The first field that was given and not read.
fn unknown_field(given: &Value, read: &Value) -> Option<String> {
    match (given, read) {
        (Value::Object(given), Value::Object(read)) => {
            given.iter().filter(|(_, value)| !value.is_null()).find_map(|(name, value)| match read.get(name) {
                None => Some(format!(".{name}")),
                Some(read) => unknown_field(value, read).map(|path| format!(".{name}{path}")),
            })
        }
        (Value::Array(given), Value::Array(read)) => {
            let mut pairs = given.iter().zip(read).enumerate();
            pairs.find_map(|(index, (given, read))| Some(format!("[{index}]{}", unknown_field(given, read)?)))
        }
        _ => None,
    }
}

/// The API server tells the entries of these lists apart by one field.
pub(super) fn check_unique<'v>(
    checker: &Checker<'_>,
    field: &str,
    by: &str,
    values: impl Iterator<Item = &'v str>,
    reserved: &[&str],
) {
    let mut seen = BTreeSet::new();
    for (index, value) in values.enumerate() {
        let path = format!("spec.pod.{field}[{index}].{by}");
        if reserved.contains(&value) {
            checker.error(&path, format!("{value:?} is reserved for QueueBox"));
        } else if !seen.insert(value) {
            checker.error(&path, format!("duplicate value {value:?}"));
        }
    }
}
