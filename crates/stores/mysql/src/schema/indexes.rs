//! The indexes that statements name: the one of ids, and those of the base version.

use queuebox_sql::{
    Dialect,
    tables::{
        Index, OUTBOX, Table,
        changes::{Change, compare},
        outbox::{KEY, UNIQUE_ID},
    },
};

use super::{CATALOG, actual::ActualSchema};
use crate::MysqlStore;

impl MysqlStore {
    /// Lists the indexes of the base version that the tables lack, each with its table and its definition.
    fn missing_indexes(&self, actual: &ActualSchema) -> Vec<(&'static Table, &'static Index, &'static str)> {
        let of_base_version = |change| match change {
            Change::AddIndex(table, index) => Some((table, index, index.definition(Dialect::Mysql, CATALOG.base())?)),
            _ => None,
        };
        compare(actual, &self.names).into_iter().filter_map(of_base_version).collect()
    }

    /// Lists the indexes that statements name, and that the tables lack.
    pub(super) fn missing_index_names(&self, actual: &ActualSchema) -> Vec<&'static str> {
        let of_ids = (!actual.has_index_named("outbox", UNIQUE_ID.name)).then_some(UNIQUE_ID.name);
        of_ids.into_iter().chain(self.missing_indexes(actual).into_iter().map(|(_, index, _)| index.name)).collect()
    }

    /// Returns one template that adds all of these indexes that the outbox lacks.
    pub(super) fn missing_outbox_indexes(&self, actual: &ActualSchema) -> Option<String> {
        let mut additions = Vec::new();
        if !actual.has_index_named("outbox", UNIQUE_ID.name) {
            let unique = if actual.is_partitioned { "" } else { "UNIQUE " };
            additions.push(format!("ADD {unique}INDEX {} ({})", UNIQUE_ID.name, OUTBOX.references(&UNIQUE_ID)));
        }
        for (_, index, definition) in self.missing_indexes(actual).into_iter().filter(|(table, ..)| **table == OUTBOX) {
            let shorter = self.shorter_key_index(actual).filter(|_| index.name == KEY.name);
            additions.push(format!("ADD INDEX {} {}", index.name, shorter.unwrap_or(definition)));
        }
        (!additions.is_empty()).then(|| format!("ALTER TABLE {{outbox}} {}", additions.join(", ")))
    }

    /// Returns the definition of the index of keys for an outbox with long keys or ids. An index has at most 3072 bytes.
    fn shorter_key_index(&self, actual: &ActualSchema) -> Option<&'static str> {
        let length = |name| actual.column(&self.names, "outbox", name).and_then(|column| column.length);
        if length("key") > Some(255) {
            Some("({o.key}(255), {o.state}, {o.sequence}, {o.id})")
        } else if length("id") > Some(64) {
            Some("({o.key}, {o.state}, {o.sequence}, {o.id})")
        } else {
            None
        }
    }

    /// Returns the fix for the note on missing indexes.
    pub(super) fn how_to_add_indexes(&self, actual: &ActualSchema) -> String {
        match self.missing_outbox_indexes(actual) {
            Some(statement) => format!("run {};", self.rendered(&[statement]).concat()),
            None => "\"queuebox migrate --print\" on an empty database shows them".to_owned(),
        }
    }
}
