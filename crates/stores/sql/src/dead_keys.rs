//! The statement of [`MessageHistory::first_dead_letters`](queuebox_core::ports::MessageHistory::first_dead_letters).

use queuebox_core::{
    Fault,
    message::{DeadCode, Position},
    ports::outbox::DeadOfKey,
};

use crate::{
    Dialect,
    finished::has_other_code,
    portable::{Decoder, Execution, Portable, Statement, Value},
    rows::Cells,
    template::fill,
};

/// A key may have any number of dead letters that hold nothing. Those with one topic and destination all go the same way, so the
/// first stands for them.
const FIRST_DEAD_LETTERS: &str = "
SELECT d.dead_id, d.dead_sequence, d.dead_key, d.dead_topic, d.dead_destination, d.dead_parent
  FROM (SELECT o.{o.id} AS dead_id, o.{o.sequence} AS dead_sequence, {readable o.{o.key}} AS dead_key,
               {readable {cut o.{o.topic}}} AS dead_topic, {cut o.{o.destination}} AS dead_destination, o.{o.parent_id} AS dead_parent,
               ROW_NUMBER() OVER (PARTITION BY {exact o.{o.key}}, {exact o.{o.topic}}, o.{o.destination},
                                               CASE WHEN o.{o.parent_id} IS NULL THEN 0 ELSE 1 END ORDER BY o.{o.sequence}) AS nth
          FROM {dead_of_keys}
         WHERE {may_hold}) d
 WHERE d.nth = 1";

pub fn statement<P: Portable>(keys: &[&str]) -> Statement {
    let may_hold = has_other_code("o.{o.last_error}", DeadCode::BLOCKING_NOTHING);
    let mut text = fill(FIRST_DEAD_LETTERS, &[("may_hold", &may_hold)]);
    let keys = if P::DIALECT == Dialect::SqlServer {
        text.push_str("{planned}");
        Value::Text(serde_json::Value::from_iter(keys.iter().map(|key| vec![*key])).to_string())
    } else {
        Value::Texts(keys.iter().map(|key| (*key).to_owned()).collect())
    };
    Statement::new::<P>(&text, [keys]).run_as(Execution::Prepared)
}

pub async fn read<P: Portable>(store: &P, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
    Ok(store.rows(DeadRows, statement::<P>(keys)).await?.into_iter().flatten().collect())
}

/// Leaves out a row without a readable id or `sequence`: no replay or discard could release its key.
struct DeadRows;

impl Decoder for DeadRows {
    type Row = Option<DeadOfKey>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let (id, sequence) = (cells.optional_id()?, cells.bigint()?);
        let (key, topic) = (cells.text()?, cells.text()?.unwrap_or_default());
        let (destination, is_child) = (cells.text()?, cells.optional_id()?.is_some());
        let (Some(id), Some(sequence), Some(key)) = (id, sequence, key) else { return Ok(None) };
        Ok(Some(DeadOfKey { position: Position { sequence, id }, key, topic, destination, is_child }))
    }
}
