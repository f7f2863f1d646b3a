//! Finds values in JSON by their paths, and writes JSON, without a tree of values.

mod path;

pub use path::{Path, PathError, values_at};
pub use queuebox_core::json::*;

/// Appends `text` to `out` as a JSON string.
pub fn write_string(out: &mut Vec<u8>, text: &str) {
    // Writing to memory never fails.
    let _ = serde_json::to_writer(out, text);
}

/// The JSON text of an object of strings, in the order given. The caller has made the names different.
pub fn object_of_strings(entries: &[(String, String)]) -> String {
    let mut out =
        Vec::with_capacity(2 + entries.iter().map(|(name, value)| name.len() + value.len() + 6).sum::<usize>());
    out.push(b'{');
    for (index, (name, value)) in entries.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_string(&mut out, name);
        out.push(b':');
        write_string(&mut out, value);
    }
    out.push(b'}');
    // Only whole strings and ASCII were appended.
    String::from_utf8(out).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn strings_are_written_as_serde_reads_them(text in any::<String>()) {
            let mut out = Vec::new();
            write_string(&mut out, &text);
            prop_assert_eq!(serde_json::from_slice::<String>(&out).unwrap(), text);
        }
    }
}
