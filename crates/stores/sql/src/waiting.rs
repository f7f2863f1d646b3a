//! The statements of [`queuebox_core::ports::waiting`].

use std::iter::repeat;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        endpoints::Recipient,
        waiting::{ROWS_MAX, WaitingQuery, WaitingRow},
    },
};

use crate::{
    history::{INBOX_ROW, OUTBOX_ROW},
    portable::{Decoder, Portable, Statement, Value},
    rows::{Cells, history_row},
    template::fill,
};

const OUTBOX: &str = "SELECT {outbox_row}, {as_time {now}},
       {as_time o.{o.first_due_at}}, --if o.first_due_at
       NULL, --unless o.first_due_at
       CASE WHEN o.{o.claim_token} IS NOT NULL THEN {as_time o.{o.claimed_at}} END, {as_time o.{o.lease_expires_at}}
  FROM {outbox} o";

const INBOX: &str = "SELECT {inbox_row}, {as_time {now}}, NULL,
       CASE WHEN i.{i.claim_token} IS NOT NULL THEN {as_time i.{i.claimed_at}} END, {as_time i.{i.lease_expires_at}}
  FROM {inbox} i";

const NEWEST: &str = "{outbox_rows} {through idx_outbox_pending}
 WHERE o.{o.state} = {word pending} ORDER BY o.{o.sequence} DESC {limit {max}}";

const OF_KEY: &str = "{outbox_rows} {index} WHERE o.{o.state} = {word {state}} AND {of_key}";
const IS_IN_QUEUE: &str =
    " AND (o.{o.attempt} > 0 OR o.{o.crashes} > 0 OR {due_at o} <= {now} OR {due_at o} <= o.{o.created_at})";
const HAS_DESTINATION: &str = " AND (o.{o.destination} IS NULL OR o.{o.destination} IN ({?}, {?}))";

const OF_AGGREGATE: &str = "{inbox_rows} {unlocked}
 WHERE i.{i.state} = {word {state}} AND i.{i.source} = {?} AND i.{i.aggregate_id} = {?}
 ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} {limit {max}}";

const UNDELIVERED: [State; 3] = [State::Dead, State::Processing, State::Pending];

/// Implements [`MessageHistory::waiting_rows`](queuebox_core::ports::MessageHistory::waiting_rows).
///
/// # Errors
/// The database failed.
pub async fn read<P: Portable>(store: &P, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
    let statements = match query {
        WaitingQuery::Ids(table, ids) => Vec::from_iter(by_ids::<P>(table, ids)),
        WaitingQuery::Newest => vec![Statement::new::<P>(&filled(NEWEST), [])],
        WaitingQuery::Queue { key, destination } => {
            [State::Processing, State::Pending].map(|state| of_queue::<P>(key, destination, state)).into()
        }
        WaitingQuery::Key(key) => UNDELIVERED.map(|state| in_key_order::<P>(of_key::<P>(key, state))).into(),
        WaitingQuery::Aggregate { source, id } => UNDELIVERED.map(|state| of_aggregate::<P>(source, id, state)).into(),
    };
    let mut rows = Vec::new();
    for statement in statements {
        rows.extend(store.rows(Rows, statement).await?);
    }
    if let WaitingQuery::Queue { key, .. } | WaitingQuery::Key(key) = query {
        // The column of an application may take different keys for equal.
        rows.retain(|it| it.row.key.as_deref() == Some(key));
    }
    Ok(rows)
}

fn filled(template: &str) -> String {
    let parts = [
        ("outbox_rows", OUTBOX),
        ("inbox_rows", INBOX),
        ("outbox_row", OUTBOX_ROW),
        ("inbox_row", INBOX_ROW),
        ("max", &ROWS_MAX.to_string()),
    ];
    fill(template, &parts)
}

fn by_ids<P: Portable>(table: Scope, ids: &[Uuid]) -> Option<Statement> {
    let template = match table {
        Scope::Outbox => "{outbox_rows} {unlocked} WHERE o.{o.id}",
        Scope::Inbox => "{inbox_rows} {unlocked} WHERE i.{i.id}",
    };
    (!ids.is_empty()).then(|| Statement::by_ids::<P>(&filled(template), [], ids))
}

fn of_key<P: Portable>(key: &str, state: State) -> Statement {
    let index = if state == State::Pending { "{through idx_outbox_key}" } else { "{unlocked}" };
    let template = fill(&filled(OF_KEY), &[("index", index), ("state", state.as_str())]);
    Statement::new::<P>(&template, repeat(Value::from(key)))
}

fn of_queue<P: Portable>(key: &str, destination: Option<&str>, state: State) -> Statement {
    let mut statement = of_key::<P>(key, state);
    statement.push::<P>(IS_IN_QUEUE, []);
    if let Some(column) = destination {
        statement.push::<P>(HAS_DESTINATION, [column, Recipient::parse(column).name].map(Value::from));
    }
    in_key_order::<P>(statement)
}

fn in_key_order<P: Portable>(mut statement: Statement) -> Statement {
    statement.push::<P>(&filled(" ORDER BY {key_order} {limit {max}}"), []);
    statement
}

fn of_aggregate<P: Portable>(source: &str, id: &str, state: State) -> Statement {
    Statement::new::<P>(&fill(&filled(OF_AGGREGATE), &[("state", state.as_str())]), [source, id].map(Value::from))
}

struct Rows;

impl Decoder for Rows {
    type Row = WaitingRow;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<WaitingRow, C::Error> {
        let row = history_row(cells)?;
        let mut time = || cells.time().map(|time| time.map(C::unix_us));
        let now_us = time()?.unwrap_or_default();
        let saved_due_us = time()?.unwrap_or(row.created_at_us);
        let was_tried = row.attempt > 0 || row.crashes > 0;
        let first_due_us = if was_tried { saved_due_us } else { row.scheduled_at_us }.max(row.created_at_us);
        Ok(WaitingRow { row, now_us, first_due_us, claimed_at_us: time()?, lease_ends_us: time()? })
    }
}
