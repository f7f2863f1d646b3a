//! Finds the fields in which two JSON bodies differ, however a database orders members and writes numbers.

use serde_json::{Number, Value};

/// Larger bodies are not parsed, because a parsed one takes many times its size.
const PARSED_BYTES_MAX: usize = 256 << 10;
const PATHS_MAX: usize = 5;
const PATH_BYTES_MAX: usize = 60;

/// The first few paths whose values differ. `None` if the texts differ, and one is too large or not JSON.
pub(super) fn paths(one: &[u8], two: &[u8]) -> Option<Vec<String>> {
    if one.len().max(two.len()) > PARSED_BYTES_MAX {
        return (one == two).then(Vec::new);
    }
    let one: Value = serde_json::from_slice(one).ok()?;
    let two: Value = serde_json::from_slice(two).ok()?;
    let mut found = Vec::new();
    collect(Some(&one), Some(&two), "$", &mut found);
    Some(found)
}

fn collect(one: Option<&Value>, two: Option<&Value>, path: &str, found: &mut Vec<String>) {
    let path = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
    match (one, two) {
        _ if found.len() == PATHS_MAX => {}
        (Some(Value::Object(one)), Some(Value::Object(two))) => {
            for name in one.keys().chain(two.keys().filter(|name| !one.contains_key(*name))) {
                collect(one.get(name), two.get(name), &format!("{path}.{}", name.escape_debug()), found);
            }
        }
        (Some(Value::Array(one)), Some(Value::Array(two))) if one.len() == two.len() => {
            for (index, (one, two)) in one.iter().zip(two).enumerate() {
                collect(Some(one), Some(two), &format!("{path}[{index}]"), found);
            }
        }
        (Some(Value::Number(one)), Some(Value::Number(two))) if is_same_number(one, two) => {}
        _ if one == two => {}
        _ => found.push(path.to_owned()),
    }
}

/// `1.50` is `1.5`. Numbers with more digits than a double has must be written alike.
fn is_same_number(one: &Number, two: &Number) -> bool {
    let exact = |number: &Number| number.as_f64().filter(|_| crate::json::is_double(&number.to_string()));
    one == two || exact(one).is_some_and(|one| Some(one) == exact(two))
}
