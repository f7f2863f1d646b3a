//! Columns of the outbox that are `NOT NULL` and have no default, although QueueBox inserts rows without them.

use queuebox_core::ports::schema::OwnInserts;

use crate::{Names, columns::ATTRIBUTES};

/// QueueBox always has a value for these, or gives them a default.
const FILLED: [&str; 11] = [
    "id",
    "topic",
    "payload",
    "headers",
    "state",
    "attempt",
    "crashes",
    "sequence",
    "scheduled_at",
    "created_at",
    "updated_at",
];

/// A copy has these of its original, and also the [`ATTRIBUTES`].
const COPIED: [&str; 5] = ["key", "payload_bytes", "content_type", "max_attempts", "trace_parent"];

/// The columns by their names in the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RequiredColumns {
    refusing_forwards: Vec<String>,
    refusing_copies: Vec<String>,
}

impl RequiredColumns {
    /// `required` are all columns for which an insert must have a value.
    pub fn of<'a>(names: &Names, required: impl Iterator<Item = &'a str>) -> Self {
        let is_among =
            |name: &str, own: &[&str]| own.iter().any(|it| names.outbox_column(it).eq_ignore_ascii_case(name));
        let refusing_forwards: Vec<String> =
            required.filter(|name| !is_among(name, &FILLED)).map(str::to_owned).collect();
        let mut refusing_copies = refusing_forwards.clone();
        refusing_copies.retain(|name| !is_among(name, &COPIED) && !is_among(name, &ATTRIBUTES));
        Self { refusing_forwards, refusing_copies }
    }

    /// Adds the key, for which a default doesn't help: a received message without one is inserted with NULL.
    pub(crate) fn add_key(&mut self, names: &Names) {
        let key = names.outbox_column("key");
        if !self.refusing_forwards.iter().any(|it| it.eq_ignore_ascii_case(key)) {
            self.refusing_forwards.push(key.to_owned());
        }
    }

    /// Leaves out a column that is about to get a default.
    pub fn forget(&mut self, name: &str) {
        self.refusing_forwards.retain(|it| it != name);
        self.refusing_copies.retain(|it| it != name);
    }

    /// Implements [`Schema::refusal_of`](queuebox_core::ports::schema::Schema::refusal_of).
    pub fn refusal_of(&self, inserts: OwnInserts) -> Option<String> {
        let (columns, rows) = match inserts {
            OwnInserts { forwards: true, .. } => (&self.refusing_forwards, "the messages that Sources receive"),
            OwnInserts { copies: true, .. } => (&self.refusing_copies, "copies for several destinations or endpoints"),
            OwnInserts { .. } => return None,
        };
        (!columns.is_empty()).then(|| {
            format!(
                "the outbox would refuse {rows}, which have no value for its NOT NULL columns {}; allow NULL in them",
                columns.join(", ")
            )
        })
    }
}
