//! Keeps the digits of numbers, which MySQL's type `JSON` holds as 64-bit integers or doubles. MariaDB's is a text.
//!
//! - In a new outbox, `payload` is a text too, because only that helps every application that inserts.
//! - A received payload whose numbers might change is also stored in `payload_bytes`, from where it is read and forwarded.

use queuebox_core::ports::schema::{Hazard, HazardKind};
use queuebox_sql::hazards::hazard;

use crate::{MysqlStore, db::Args, error::Error, schema::ActualSchema};

/// It copies the table, so no migration runs it on one that has rows.
pub const PAYLOAD_AS_TEXT: &str =
    "ALTER TABLE {outbox} MODIFY {o.payload} LONGTEXT NOT NULL, ADD CHECK (JSON_VALID({o.payload}))";

const IS_STILL_JSON: &str = "
SELECT 1 FROM information_schema.columns
 WHERE table_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND table_name = ? AND column_name = ? AND data_type = 'json'";

/// Whether MySQL may change a number of this JSON. Its parser can even miss the last digit of one that a double holds.
pub(crate) fn may_change(json: &str) -> bool {
    queuebox_core::json::has_number(json.as_bytes(), |number| {
        let is_short = number.len() <= 15 && !number.contains(['e', 'E']);
        !is_short && number.parse::<i64>().is_err() && number.parse::<u64>().is_err()
    })
    .unwrap_or(true)
}

impl MysqlStore {
    /// Whether an earlier release has created the outbox, with a column `payload` of the type `JSON`.
    pub(crate) fn has_json_payload(&self, actual: &ActualSchema) -> bool {
        actual.has("history")
            && actual.column(&self.names, "outbox", "payload").is_some_and(|it| it.type_name == "json")
    }

    pub(crate) fn rounded_numbers(&self) -> Hazard {
        let detail = "outbox.payload has the type JSON, so MySQL rounds decimals of more than 15 digits when your \
                      application inserts them";
        let statement = self.names.render(PAYLOAD_AS_TEXT, &[]);
        let fix = format!("run this, which blocks inserts until it has copied the table: {};", statement.trim());
        hazard(HazardKind::NumbersRounded, false, detail, &fix)
    }

    /// The hazard for a worker, which lasts until the column has another type.
    pub(crate) async fn find_rounded_numbers(&self) -> Result<Option<Hazard>, Error> {
        if !self.tables.get().layout.has_json_payload {
            return Ok(None);
        }
        let names = &self.names;
        let column = Args::new().bind(names.schema().unwrap_or_default()).bind(names.outbox());
        let rows = self.db.rows_once(IS_STILL_JSON, column.bind(names.outbox_column("payload"))).await?;
        Ok((!rows.is_empty()).then(|| self.rounded_numbers()))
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
