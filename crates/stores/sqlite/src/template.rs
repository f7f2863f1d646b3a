//! The placeholders of this store, see [`queuebox_sql::template`].

use queuebox_sql::Condition;

use crate::{SqliteStore, outbox, read};

/// Parts that statements share, by the names of their placeholders.
pub(crate) const FRAGMENTS: &[(&str, &str)] = &[
    ("abandoned", outbox::ABANDONED_ROWS),
    ("as_read", outbox::AS_READ),
    ("found", read::FOUND),
    ("pending", read::PENDING),
    ("range", read::RANGE),
    ("unclaimed", outbox::UNCLAIMED),
    ("with_attempt", queuebox_sql::history::WITH_ATTEMPT),
];

impl SqliteStore {
    /// The text of a template. The conditional lines with one of `conditions` stay too.
    pub(crate) fn render(&self, template: &str, conditions: &[Condition]) -> String {
        self.inner.tables.get().render(template, conditions)
    }
}
