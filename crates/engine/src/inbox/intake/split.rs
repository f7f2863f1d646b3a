//! Finds the elements of a JSON array or of NDJSON. Each keeps its bytes.

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::json::is_json;

/// All are stored by one statement. From 5,000 rows on, SQL Server may lock the whole table.
pub(super) const ELEMENTS_MAX: usize = 4_000;

/// What a body consists of.
pub(super) enum Split {
    /// It is neither an array nor NDJSON.
    Whole,
    /// The elements, or the lines that are not blank. They are not checked yet.
    Elements(Vec<Bytes>),
    /// More than [`ELEMENTS_MAX`].
    TooMany,
}

pub(super) fn split(body: &Bytes) -> Split {
    // Other problems are those of one element, and are reported with its number.
    if !is_json(body) {
        return lines(body);
    }
    // Counting takes no memory for the elements.
    if serde_json::from_slice::<Vec<IgnoredAny>>(body).is_ok_and(|elements| elements.len() > ELEMENTS_MAX) {
        return Split::TooMany;
    }
    match serde_json::from_slice::<Vec<&RawValue>>(body) {
        Ok(elements) => Split::Elements(elements.iter().map(|json| body.slice_ref(json.get().as_bytes())).collect()),
        Err(_) => Split::Whole,
    }
}

fn lines(body: &Bytes) -> Split {
    let lines = body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    let lines: Vec<&[u8]> = lines.take(ELEMENTS_MAX + 1).collect();
    if !lines.first().is_some_and(|line| is_json(line)) {
        Split::Whole
    } else if lines.len() > ELEMENTS_MAX {
        Split::TooMany
    } else {
        Split::Elements(lines.into_iter().map(|line| body.slice_ref(line)).collect())
    }
}
