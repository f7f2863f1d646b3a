//! Which types the columns may have, and what follows from them for the statements.

use queuebox_sql::{
    Dialect,
    adaptations::Capacity,
    columns::ATTRIBUTES,
    optional::{Kind, OptionalColumns},
    schema::ColumnType,
};

use super::actual::{ActualSchema, Column, Server};
use crate::{MysqlStore, error::Error, layout::Layout};

impl ColumnType for Column {
    fn type_name(&self) -> &str {
        &self.type_name
    }

    fn capacity(&self) -> Capacity {
        Capacity {
            length: self.length.and_then(|length| length.try_into().ok()),
            is_nullable: self.is_nullable,
            is_tiny: self.base_type() == "tinyint",
            refuses_text: self.length.is_none() || matches!(self.base_type(), "enum" | "set"),
        }
    }

    fn is_required(&self) -> bool {
        !(self.is_nullable || self.has_default || self.counts_up || self.is_generated)
    }

    fn needed(&self, table: &str, name: &str) -> Option<&'static str> {
        if table == "inbox" && !matches!(name, "id" | "claim_token") {
            return None;
        }
        let base = self.base_type();
        let is_text = self.length.is_some() || base == "json";
        let (fits, needed) = match name {
            "id" | "parent_id" | "claim_token" => (base == "uuid" || self.length >= Some(36), "CHAR(36)"),
            "payload" | "headers" => (is_text, "JSON or a text"),
            // BINARY(16) is how ORMs store a UUID. Its bytes are no text.
            _ if matches!(name, "topic" | "key") || ATTRIBUTES.contains(&name) => {
                (self.type_name != "binary(16)" && base != "bit", "a type with a text form, such as VARCHAR or BIGINT")
            }
            "state" => (is_text, "VARCHAR"),
            "sequence" | "attempt" | "max_attempts" | "crashes" => (base.ends_with("int"), "an integer"),
            "scheduled_at" | "created_at" | "lease_expires_at" => {
                (is_text || matches!(base, "datetime" | "timestamp" | "date"), "DATETIME(6)")
            }
            _ => return None,
        };
        (!fits).then_some(needed)
    }
}

impl Column {
    fn kind(&self) -> Kind {
        match self.length {
            _ if self.base_type().ends_with("blob") || self.base_type().ends_with("binary") => Kind::Binary,
            _ if self.base_type() == "datetime" => Kind::Time,
            Some(16_000..) => Kind::LongText,
            Some(_) => Kind::Text,
            None => Kind::Other,
        }
    }
}

impl MysqlStore {
    /// Which of the columns that workers can run without are there.
    pub(super) fn find_optional(&self, actual: &ActualSchema) -> Result<OptionalColumns, Error> {
        let kind_of = |table: &str, column: &str| actual.column(&self.names, table, column).map(Column::kind);
        Ok(self.names.find_optional(Dialect::Mysql, kind_of)?)
    }

    pub(super) fn layout_of(&self, actual: &ActualSchema, server: &Server) -> Layout {
        let finds_a_row = |index: &str| {
            let is = |column| {
                actual
                    .first_columns
                    .get(index)
                    .is_some_and(|first| first.eq_ignore_ascii_case(self.names.column("outbox", column)))
            };
            is("sequence") || is("id")
        };
        let hint = if finds_a_row("uq_outbox_id") { "FORCE INDEX (uq_outbox_id)" } else { "" };
        let key = actual.column(&self.names, "outbox", "key");
        let merging = self.merging_columns(actual).into_iter().find(|(column, _)| column.starts_with("outbox."));
        let key_collation = merging.map(|(_, collation)| collation).filter(|name| queuebox_sql::names::is_name(name));
        let attempts = actual.column(&self.names, "outbox", "max_attempts");
        Layout {
            local_columns: self.local_columns(actual),
            has_json_payload: self.has_json_payload(actual),
            deletes_sent: self.config.on_sent_delete,
            is_mariadb: server.is_mariadb,
            has_indexes: self.missing_index_names(actual).is_empty(),
            // MariaDB finds no rows when it reads the index of a virtual column backwards over partitions (10.11).
            has_dead_index: self.finds_dead_index(actual) && !actual.is_partitioned,
            has_key_ranges: actual.has_key_ranges,
            has_history: actual.has("history"),
            forwarded_attempts: self.config.forwarded_attempts.value(attempts.is_some_and(|column| column.has_default)),
            position_hint: (!finds_a_row("PRIMARY")).then_some(hint),
            // A number is compared with a text as a double.
            has_loose_key: key_collation.is_some() || key.is_some_and(|key| key.length.is_none()),
            key_collation,
            header_columns: actual.header_columns(&self.names),
        }
    }
}
