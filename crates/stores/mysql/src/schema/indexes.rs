//! The indexes that statements name: the one of ids, those of the base version, and their later forms.

use queuebox_sql::{
    Dialect, key_ranges,
    schema::Note,
    tables::{
        Index, OUTBOX, Role, Table,
        changes::{Change, compare},
        for_server,
        outbox::{DEAD_CREATED, KEY, UNIQUE_ID},
    },
};

use super::{CATALOG, actual::ActualSchema, missing::addition};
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
            additions.push(format!("ADD INDEX {} {}", index.name, self.within_index_length(actual, definition)));
        }
        (!additions.is_empty()).then(|| format!("ALTER TABLE {{outbox}} {}", additions.join(", ")))
    }

    /// Shortens the index of keys in a template, if the outbox has long keys or ids. An index has at most 3072 bytes.
    pub(super) fn within_index_length(&self, actual: &ActualSchema, template: &str) -> String {
        const COVERED: &str = ", {o.destination}, later_at, {o.attempt}, {o.crashes})";
        let length = |name| actual.column(&self.names, "outbox", name).and_then(|column| column.length);
        if length("key") > Some(255) {
            template.replace(COVERED, ")").replace("({o.key}, {o.state},", "({o.key}(255), {o.state},")
        } else if length("id") > Some(64) {
            template.replace(COVERED, ")")
        } else {
            template.to_owned()
        }
    }

    /// Whether the outbox has the index of dead letters. That index keeps its name when its column is dropped.
    pub(super) fn finds_dead_index(&self, actual: &ActualSchema) -> bool {
        actual.has_index_named("outbox", DEAD_CREATED.name)
            && actual.has_column(&self.names, "outbox", "dead_created_at")
    }

    /// Returns the templates that bring the indexes of a table from the base version to the newest, with the columns that
    /// only these indexes need. They leave out what `actual` has already.
    pub(super) fn later_indexes(&self, actual: &ActualSchema, table: &Table) -> Vec<String> {
        let is_mariadb = self.tables.get().layout.is_mariadb;
        let later = table.columns_after(Dialect::Mysql, CATALOG.base());
        let helpers = later.filter(|column| matches!(column.role, Role::Helper { .. }));
        let missing = helpers.filter(|column| !actual.has_column(&self.names, table.key, column.name));
        let mut templates = Vec::from_iter(missing.map(|column| addition(table, column)));
        for (index, newest) in table.indexes_at(Dialect::Mysql, CATALOG.newest()) {
            let (key, name, newest) = (table.key, index.name, for_server(newest, is_mariadb));
            let first = index.definition(Dialect::Mysql, CATALOG.base()).map(|first| for_server(first, is_mariadb));
            // The other indexes of the outbox change together with that of dead letters.
            let is_done = if name == KEY.name { actual.has_key_ranges } else { self.finds_dead_index(actual) };
            if !is_done && first.as_ref() != Some(&newest) {
                let dropping = first.map(|_| format!("DROP INDEX {name}, ")).unwrap_or_default();
                let definition = self.within_index_length(actual, &newest);
                templates.push(format!("ALTER TABLE {{{key}}} {dropping}ADD INDEX {name} {definition}"));
            }
        }
        templates
    }

    /// Returns the note on an outbox whose indexes are there, but not in their newest forms.
    pub(super) fn note_on_later_indexes(&self, actual: &ActualSchema) -> Option<Note> {
        let note = match (self.finds_dead_index(actual), actual.has_key_ranges) {
            (false, _) => "the outbox lacks the indexes of version 15, so a large table is slow",
            (true, false) => key_ranges::LACK,
            (true, true) => return None,
        };
        let statements = self.rendered(&self.later_indexes(actual, &OUTBOX));
        Some((note.to_owned(), Some(format!("run {};", statements.join("; ")))))
    }

    /// Returns the fix for the note on missing indexes.
    pub(super) fn how_to_add_indexes(&self, actual: &ActualSchema) -> String {
        match self.missing_outbox_indexes(actual) {
            Some(statement) => format!("run {};", self.rendered(&[statement]).concat()),
            None => "\"queuebox migrate --print\" on an empty database shows them".to_owned(),
        }
    }
}
