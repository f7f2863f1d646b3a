//! The notes on what workers can run without. The migrations add all of it, but do not reach renamed tables.

use queuebox_sql::{
    key_ranges,
    schema::Note,
    tables::{
        OUTBOX,
        changes::{Change, compare},
        outbox::KEY,
    },
};

use super::{CATALOG, actual::ActualSchema};
use crate::PostgresStore;

impl PostgresStore {
    /// Names the pending migrations and the missing parts, each with what adds it.
    pub(super) fn notes_on_optional_parts(&self, actual: &ActualSchema, version: u32) -> Vec<Note> {
        let pending = CATALOG.pending_note(version, &self.names);
        let changes = compare(actual, &self.names);
        let statements_for = |is_wanted: fn(&&Change) -> bool| -> Vec<String> {
            changes.iter().filter(is_wanted).flat_map(|change| self.statements(actual, *change)).collect()
        };
        let parts = [
            (
                "a large backlog is delivered slowly: the outbox has no index of keys with COLLATE \"C\"",
                statements_for(|change| matches!(change, Change::AddIndex(_, index) if index.name == KEY.name)),
            ),
            (
                "updated_at of the inbox does not follow changes: the trigger queuebox_updated_at is missing",
                self.missing_updated_at_trigger(actual),
            ),
        ];
        let mut notes = Vec::new();
        for (note, statements) in parts.into_iter().filter(|(_, statements)| !statements.is_empty()) {
            let fix = match pending {
                Some(_) => "run \"queuebox migrate\"".to_owned(),
                None => format!("create it with:\n{};", self.rendered(actual, &statements).join(";\n")),
            };
            notes.push((note.to_owned(), Some(fix)));
        }
        notes.extend(pending.or_else(|| self.note_on_earlier_key_index(actual)));
        notes
    }

    fn note_on_earlier_key_index(&self, actual: &ActualSchema) -> Option<Note> {
        let name = actual.earlier_key_index.as_ref()?;
        let creation = self.rendered(actual, &[self.index_statement(actual, &OUTBOX, &KEY, true)?]).concat();
        // The server drops no index of partitions concurrently.
        let how = if actual.is_partitioned(OUTBOX.key) { "" } else { " CONCURRENTLY" };
        Some((key_ranges::LACK.to_owned(), Some(format!("replace it with:\n{creation};\nDROP INDEX{how} {name};"))))
    }
}
