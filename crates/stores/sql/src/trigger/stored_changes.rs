//! Finds the changes of tables among the messages of the outbox. Their triggers may be gone, and their records too.

use std::collections::BTreeSet;

use queuebox_core::{
    Fault,
    message::State,
    ports::triggers::{CHANGE_START_BYTES, CHANGE_SUFFIXES, is_change},
};

use super::list;
use crate::{
    portable::{self, Portable},
    template::fill,
};

/// As many rows as a count of the backlog reads.
const ROWS_MAX: usize = 100_000;

/// Payloads may be large, so only those of the first and the last message of a topic are read. An application may have
/// published under the same topic before the triggers did, or after them.
const SAMPLES: &str = "
SELECT s.topic, s.message_key, (
           SELECT SUBSTR(COALESCE({binary {payload_bytes o}}, {document {payload_text o}}), 1, {start_bytes})
             FROM {outbox} o WHERE o.{o.id} = s.id)
  FROM (SELECT m.id, m.topic, m.message_key, ROW_NUMBER() OVER (PARTITION BY m.topic ORDER BY m.place) AS nth,
               COUNT(*) OVER (PARTITION BY m.topic) AS messages
          FROM (SELECT o.{o.id} AS id, o.{o.sequence} AS place, {readable {cut o.{o.topic}}} AS topic,
                       {readable {cut o.{o.key}}} AS message_key,
                       CASE WHEN {key o.{o.key}} LIKE '%:%' AND ({has_suffix}) THEN 1 END AS may_be_change
                  FROM {outbox} o {index}
                 WHERE o.{o.state} = {word {state}}
                 ORDER BY {order} {limit {rows_max}}) m
         WHERE m.may_be_change = 1) s
 WHERE s.nth IN (1, s.messages)";

/// Implements [`Schema::stored_change_topics`](queuebox_core::ports::schema::Schema::stored_change_topics).
pub async fn stored_change_topics(store: &impl Portable, state: State) -> Result<BTreeSet<String>, Fault> {
    let (index, order) = match state {
        State::Dead => ("", "o.{o.updated_at} DESC"),
        _ => ("{through idx_outbox_pending}", "o.{o.sequence}"),
    };
    let has_suffix = list(CHANGE_SUFFIXES, " OR ", |suffix| format!("{{as_text o.{{o.topic}}}} LIKE '%{suffix}'"));
    let query = fill(
        SAMPLES,
        &[
            ("start_bytes", &CHANGE_START_BYTES.to_string()),
            ("has_suffix", &has_suffix),
            ("index", index),
            ("state", state.as_str()),
            ("order", order),
            ("rows_max", &ROWS_MAX.to_string()),
        ],
    );
    let samples: Vec<[String; 3]> = portable::texts(store, &query, &[]).await?;
    let changes = samples.into_iter().filter(|[topic, key, start]| is_change(topic, key, start.as_bytes()));
    Ok(changes.map(|[topic, ..]| topic).collect())
}
