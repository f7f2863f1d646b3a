//! Counts the rows that are not delivered, see [`queuebox_core::ports::undelivered`].

use queuebox_core::{
    Fault,
    message::{DeadCode, State},
    ports::{
        Scope,
        undelivered::{Undelivered, UndeliveredFilter},
    },
};

use crate::{
    finished::has_other_code,
    portable::{Decoder, Portable, Statement, Value},
    rows::Cells,
    template::fill,
};

const BEGIN: &str = "SELECT u.state, u.topic, u.target, u.is_scheduled, COUNT(*), MAX(u.place), MIN(u.id) FROM (";

/// One of these for each state, since each has an index of its own.
const OUTBOX: &str = "
SELECT {word {state}} AS state, {readable {cut o.{o.topic}}} AS topic, {readable {cut o.{o.destination}}} AS target,
       CASE WHEN o.{o.attempt} = 0 AND o.{o.crashes} = 0 AND o.{o.scheduled_at} > o.{o.created_at} AND o.{o.scheduled_at} > {now}
            THEN 1 ELSE 0 END AS is_scheduled,
       {as_number o.{o.sequence}} AS place, {as_text o.{o.id}} AS id
  FROM {outbox} o WHERE o.{o.state} = {word {state}}";

const INBOX: &str = "
SELECT {word {state}} AS state, {readable {cut i.{i.topic}}} AS topic, {readable i.{i.consumption}} AS target,
       CASE WHEN i.{i.attempt} = 0 AND i.{i.crashes} = 0 AND i.{i.scheduled_at} > i.{i.created_at} AND i.{i.scheduled_at} > {now}
            THEN 1 ELSE 0 END AS is_scheduled,
       {as_time i.{i.created_at}} AS place, {as_text i.{i.id}} AS id
  FROM {inbox} i WHERE i.{i.state} = {word {state}}";

/// The `sent` rows that [went nowhere](queuebox_core::ports::history::HistoryRow::is_dropped).
const IS_DROPPED: &str = "
   AND (o.{o.destination} = {word (dropped)} AND COALESCE(o.{o.last_error}, '') NOT LIKE 'expanded:%'
        OR o.{o.parent_id} IS NOT NULL AND (o.{o.last_error} LIKE 'no_subscriber:%' OR o.{o.last_error} LIKE 'dropped:%'))";

const END: &str = "\n) u GROUP BY u.state, u.topic, u.target, u.is_scheduled";

/// Implements [`MessageHistory::undelivered`](queuebox_core::ports::MessageHistory::undelivered).
///
/// # Errors
/// The database failed.
pub async fn count<P: Portable>(
    store: &P,
    table: Scope,
    filter: &UndeliveredFilter,
) -> Result<Vec<Undelivered>, Fault> {
    // A column may be more precise than a microsecond, so times are compared with the next one.
    let next = |us: i64| Value::Time(us.saturating_add(1));
    let (key, after) = (filter.key.clone().map(Value::Text), filter.created_after_us.map(next));
    let (rows, conditions) = match table {
        Scope::Outbox => (
            OUTBOX,
            [
                (" AND {key o.{o.key}} = {?}", key),
                (" AND o.{o.created_at} >= {?}", after),
                (" AND o.{o.sequence} <= {?}", filter.up_to.map(Value::Number)),
            ],
        ),
        Scope::Inbox => (
            INBOX,
            [
                (" AND i.{i.aggregate_id} = {?}", key),
                (" AND i.{i.created_at} >= {?}", after),
                (" AND i.{i.created_at} < {?}", filter.up_to.map(next)),
            ],
        ),
    };
    let mut statement = Statement::default();
    let states: &[State] =
        if filter.only_dropped { &[State::Sent] } else { &[State::Pending, State::Processing, State::Dead] };
    for &state in states {
        let before = if state == states[0] { BEGIN } else { "\n UNION ALL" };
        statement.push::<P>(&format!("{before}{}", fill(rows, &[("state", state.as_str())])), []);
        if state == State::Sent {
            statement.push::<P>(IS_DROPPED, []);
        }
        if state == State::Dead {
            let error = crate::history::column(table, "last_error");
            statement.push::<P>(&format!(" AND {}", has_other_code(&error, DeadCode::BLOCKING_NOTHING)), []);
        }
        for (condition, value) in conditions.iter().filter(|(_, value)| value.is_some()) {
            statement.push::<P>(condition, value.clone());
        }
    }
    statement.push::<P>(END, []);
    store.rows(Groups(table), statement).await
}

/// The rows of that statement for a table.
pub(crate) struct Groups(pub Scope);

impl Decoder for Groups {
    type Row = Undelivered;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Undelivered, C::Error> {
        let state = cells.text()?.as_deref().and_then(State::parse).unwrap_or(State::Pending);
        Ok(Undelivered {
            state,
            topic: cells.text()?,
            target: cells.text()?,
            is_scheduled: cells.int()? == Some(1) && state == State::Pending,
            rows: cells.bigint()?.unwrap_or_default().unsigned_abs(),
            last: if self.0 == Scope::Outbox { cells.bigint()? } else { cells.time()?.map(C::unix_us) }
                .unwrap_or_default(),
            example: cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default(),
        })
    }
}
