//! The statement of [`MessageHistory::first_dead_letters`](queuebox_core::ports::MessageHistory::first_dead_letters).

use queuebox_core::{
    message::{DeadCode, Position},
    ports::outbox::DeadOfKey,
};

use crate::{
    finished::has_other_code,
    rows::Cells,
    template::{expand, fragment},
};

/// A key may have any number of dead letters that hold nothing. Those with one topic and destination all go the same way, so the
/// first stands for them.
const FIRST_DEAD_LETTERS: &str = "
SELECT d.dead_id, d.dead_sequence, d.dead_key, d.dead_topic, d.dead_destination, d.dead_parent
  FROM (SELECT o.{o.id} AS dead_id, o.{o.sequence} AS dead_sequence, {readable o.{o.key}} AS dead_key,
               {readable o.{o.topic}} AS dead_topic, o.{o.destination} AS dead_destination, o.{o.parent_id} AS dead_parent,
               ROW_NUMBER() OVER (PARTITION BY {exact o.{o.key}}, {exact o.{o.topic}}, o.{o.destination},
                                               CASE WHEN o.{o.parent_id} IS NULL THEN 0 ELSE 1 END ORDER BY o.{o.sequence}) AS nth
          FROM {dead_rows}
         WHERE {may_hold}) d
 WHERE d.nth = 1";

/// What differs between databases, as templates.
pub struct Dialect {
    /// What follows `FROM`: the dead rows `o` of the keys in the statement's only parameter.
    pub dead_rows: &'static str,
    /// The column `{1}` as a text that [`Cells::text`] reads.
    pub readable: &'static str,
    /// The column `{1}` as a value that equals only the very same text.
    pub exact: &'static str,
}

impl Dialect {
    /// The template of the statement.
    pub fn template(&self) -> String {
        let may_hold = has_other_code("o.{o.last_error}", DeadCode::BLOCKING_NOTHING);
        let fragments = [
            ("dead_rows", self.dead_rows),
            ("readable", self.readable),
            ("exact", self.exact),
            ("may_hold", &may_hold),
        ];
        expand(FIRST_DEAD_LETTERS, &|name, argument| fragment(&fragments, name, argument))
    }
}

/// Decodes the result. A row without a readable id or `sequence` is left out: no replay or discard could release its key.
pub fn decode<C: Cells>(rows: impl IntoIterator<Item = C>) -> Result<Vec<DeadOfKey>, C::Error> {
    let mut found = Vec::new();
    for mut cells in rows {
        let (id, sequence) = (cells.optional_id()?, cells.bigint()?);
        let (key, topic) = (cells.text()?, cells.text()?.unwrap_or_default());
        let (destination, is_child) = (cells.text()?, cells.optional_id()?.is_some());
        if let (Some(id), Some(sequence), Some(key)) = (id, sequence, key) {
            found.push(DeadOfKey { position: Position { sequence, id }, key, topic, destination, is_child });
        }
    }
    Ok(found)
}
