//! Keeps the digits of numbers, which MySQL's type `JSON` holds as 64-bit integers or doubles. MariaDB's is a text.
//!
//! - In a new outbox, `payload` is a text too, because only that helps every application that inserts.
//! - A received payload whose numbers might change is also stored in `payload_bytes`, from where it is read and forwarded.

use queuebox_core::ports::schema::Finding;
use queuebox_sql::findings;

use crate::{MysqlStore, schema::ActualSchema};

/// It copies the table, so no migration runs it on one that has rows.
pub const PAYLOAD_AS_TEXT: &str =
    "ALTER TABLE {outbox} MODIFY {o.payload} LONGTEXT NOT NULL, ADD CHECK (JSON_VALID({o.payload}))";

/// Whether MySQL may change a number of this JSON. Its parser can even miss the last digit of one that a double holds.
pub(crate) fn may_change(json: &str) -> bool {
    queuebox_core::json::has_number(json.as_bytes(), |number| {
        let is_short = number.len() <= 15 && !number.contains(['e', 'E']);
        !is_short && number.parse::<i64>().is_err() && number.parse::<u64>().is_err()
    })
    .unwrap_or(true)
}

impl MysqlStore {
    /// Warns of an outbox that an earlier release has created.
    pub(crate) fn examine_payload_type(&self, actual: &ActualSchema) -> Option<Finding> {
        let is_json = actual.column(&self.names, "outbox", "payload")?.type_name == "json";
        (is_json && actual.has("history")).then(|| {
            let detail = "outbox.payload has the type JSON, so MySQL rounds decimals of more than 15 digits when your \
                          application inserts them";
            let statement = self.names.render(PAYLOAD_AS_TEXT, &[]);
            let fix = format!("run this, which blocks inserts until it has copied the table: {};", statement.trim());
            findings::warning("numbers", detail, &fix)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_outside_of_strings_count() {
        for kept in [r#"[19.9, -9223372036854775808, 18446744073709551615, true]"#, r#"{"a\"1e5": "\\", "b": "1e5"}"#] {
            assert!(!may_change(kept), "{kept}");
        }
        for changed in ["18446744073709551616", "[0.30000000000000004]", r#"{"a": "\\", "b": 1e-400}"#] {
            assert!(may_change(changed), "{changed}");
        }
    }
}
