//! Which types the columns may have, and what follows from them for the statements.

use queuebox_sql::{
    Dialect,
    adaptations::Capacity,
    columns::ATTRIBUTES,
    optional::{Kind, OptionalColumns},
    schema::ColumnType,
};

use super::actual::{ActualSchema, Column};
use crate::{PostgresStore, error::Error, layout::Layout};

impl ColumnType for Column {
    fn type_name(&self) -> &str {
        &self.type_name
    }

    fn capacity(&self) -> Capacity {
        Capacity { length: self.length, is_nullable: !self.is_not_null, is_tiny: false, refuses_text: !self.is_text() }
    }

    fn is_required(&self) -> bool {
        self.is_not_null && !self.is_filled()
    }

    fn needed(&self, table: &str, name: &str) -> Option<&'static str> {
        let type_name = self.type_name.as_str();
        let (fits, needed) = match (table, name) {
            (_, "id" | "parent_id" | "claim_token") => (type_name == "uuid", "uuid"),
            ("outbox", "payload") if type_name == "bytea" => return None,
            (_, "payload" | "headers") => {
                (self.is_text() || matches!(type_name, "json" | "jsonb"), "jsonb, json or text")
            }
            // The text of bytes is their hex code, and that of a large object its number.
            ("outbox", _) if matches!(name, "topic" | "key") || ATTRIBUTES.contains(&name) => {
                (!matches!(type_name, "bytea" | "oid"), "a type with a text form, such as text, uuid or bigint")
            }
            ("outbox", "sequence") | ("inbox", "attempt") => (self.is_integer(), "bigint"),
            (_, "attempt" | "max_attempts" | "crashes") => (matches!(type_name, "integer" | "smallint"), "integer"),
            // Deliveries only write these.
            (_, "claimed_at" | "updated_at" | "processed_at") => {
                (self.category == "D" || self.is_text(), "timestamptz")
            }
            (_, time) if time.ends_with("_at") => (self.is_time(), "timestamptz or timestamp"),
            _ => (self.is_text(), "text or varchar"),
        };
        (!fits).then_some(needed)
    }
}

impl Column {
    fn kind(&self) -> Kind {
        match self.type_name.as_str() {
            "bytea" => Kind::Binary,
            "text" => Kind::LongText,
            _ if self.is_text() => Kind::Text,
            _ if self.is_time() => Kind::Time,
            _ => Kind::Other,
        }
    }
}

impl PostgresStore {
    /// Which of the columns that workers can run without are there.
    pub(super) fn find_optional(&self, actual: &ActualSchema) -> Result<OptionalColumns, Error> {
        let kind_of = |table: &str, column: &str| actual.column(&self.names, table, column).map(Column::kind);
        Ok(self.names.find_optional(Dialect::Postgres, kind_of)?)
    }

    pub(crate) fn layout_of(&self, actual: &ActualSchema) -> Layout {
        let column = |name| actual.column(&self.names, "outbox", name);
        // One that is missing is added with a zone.
        let has_zone = |name| column(name).is_none_or(|column| column.type_name == "timestamp with time zone");
        let unless_text = |name| column(name).filter(|column| !column.is_text()).map(|column| column.type_name.clone());
        Layout {
            is_sql_ascii: actual.is_sql_ascii,
            may_set_config: actual.may_set_config,
            is_partitioned: actual.is_partitioned("outbox"),
            header_columns: actual.header_columns(&self.names),
            has_mixed_times: has_zone("scheduled_at") != has_zone("created_at"),
            has_times_without_zone: !has_zone("scheduled_at") || !has_zone("created_at"),
            topic_type: unless_text("topic"),
            key_type: unless_text("key"),
            headers_type: unless_text("headers"),
            merges_keys: self.merges_keys(actual),
            has_attempts_default: column("max_attempts").is_some_and(|column| column.default.is_some()),
            ..Layout::default()
        }
    }
}
