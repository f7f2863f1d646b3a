//! Counts what the handlers of a pull Source have to do, see [`queuebox_core::ports::pull`].

use queuebox_core::{
    Fault,
    ports::pull::{Messages, PullBacklog},
};

use crate::{
    portable::{Decoder, Portable, Statement, Value},
    rows::Cells,
    template::fill,
};

/// Each part has an index and a bound of its own, so that a large backlog hides no failure. A message that holds its
/// aggregate after crashes was only postponed by a worker that runs another such message, so it counts as due.
const COUNT: &str = "
SELECT u.kind, u.has_failed, COUNT(*), {as_time {now}}, {as_time MIN(u.since)}, {as_time MIN(u.created_at)}, MIN(u.id) FROM (
SELECT * FROM (
    SELECT CASE WHEN i.{i.aggregate_id} IN (SELECT i.{i.aggregate_id} {rows} {word processing} AND {holds})
                  OR i.{i.aggregate_id} IN (SELECT i.{i.aggregate_id} {rows} {word dead} AND {holds})
                THEN {word held} ELSE {word due} END AS kind,
           CASE WHEN i.{i.scheduled_at} > i.{i.created_at} THEN i.{i.scheduled_at} ELSE i.{i.created_at} END AS since, {columns}
      {pending_rows} {word pending} AND i.{i.scheduled_at} <= {now} ORDER BY i.{i.scheduled_at} {limit {bound}}) due
UNION ALL SELECT * FROM (
    SELECT {word later} AS kind, i.{i.created_at} AS since, {columns}
      {pending_rows} {word pending} AND i.{i.scheduled_at} > {now} ORDER BY i.{i.scheduled_at} {limit {bound}}) later
UNION ALL SELECT * FROM (
    SELECT CASE WHEN {holds} AND i.{i.crashes} > 0 THEN {word due} WHEN {holds} THEN {word later}
                WHEN i.{i.lease_expires_at} > {now} THEN {word running}
                WHEN i.{i.claim_token} IS NULL THEN {word due} ELSE {word abandoned} END AS kind,
           CASE WHEN {holds} THEN i.{i.scheduled_at} WHEN i.{i.lease_expires_at} > {now} THEN i.{i.claimed_at}
                ELSE i.{i.lease_expires_at} END AS since, {columns}
      {rows} {word processing} ORDER BY i.{i.lease_expires_at} {limit {bound}}) claimed
UNION ALL SELECT * FROM (
    SELECT {word blocking} AS kind, i.{i.created_at} AS since, {columns}
      {rows} {word dead} AND {holds} ORDER BY i.{i.lease_expires_at} {limit {bound}}) blocking
) u GROUP BY u.kind, u.has_failed";

const ROWS: &str =
    "FROM {inbox} i {unlocked {index}} WHERE i.{i.source} = {?} AND i.{i.consumption} = 'pull' AND i.{i.state} =";
const COLUMNS: &str = "CASE WHEN i.{i.attempt} > 0 THEN 1 ELSE 0 END AS has_failed, i.{i.created_at} AS created_at, {as_text i.{i.id}} AS id";
/// The aggregate waits for this row, and no worker has it.
const HOLDS: &str = "i.{i.claim_token} IS NULL AND i.{i.lease_expires_at} > {now}";

const LAST_ERROR: &str = "SELECT {readable {cut i.{i.last_error}}} FROM {inbox} i {unlocked} WHERE i.{i.id} = {?}";

/// The claimed message that has been running, or abandoned, for the longest time.
const OLDEST_CLAIM: &str = "SELECT {as_text i.{i.id}} {rows} {word processing} AND i.{i.claim_token} IS NOT NULL
    AND i.{i.lease_expires_at} {which} {limit 1}";

/// Implements [`Inbox::pull_backlog`](queuebox_core::ports::Inbox::pull_backlog).
///
/// # Errors
/// The database failed.
pub async fn count<P: Portable>(store: &P, source: &str, bound: u64) -> Result<PullBacklog, Fault> {
    let pending_rows = fill(ROWS, &[("index", "idx_inbox_pull_pending")]);
    let text = fill(
        COUNT,
        &[
            ("pending_rows", &pending_rows),
            ("rows", ROWS),
            ("index", ""),
            ("columns", COLUMNS),
            ("holds", HOLDS),
            ("bound", &bound.to_string()),
        ],
    );
    let mut statement = Statement::default();
    statement.push::<P>(&text, std::iter::repeat(Value::Text(source.to_owned())));
    let mut backlog = PullBacklog::default();
    for Group { kind, has_failed, messages, received_age_us } in store.rows(Groups, statement).await? {
        match kind.as_str() {
            "due" => backlog.due.add(messages),
            "held" => backlog.held.add(messages),
            "running" => backlog.running.add(messages),
            "abandoned" => backlog.abandoned.add(messages),
            "blocking" => backlog.blocking.add(messages),
            _ if has_failed => {}
            _ => backlog.scheduled.add(messages),
        }
        if has_failed && kind != "blocking" {
            backlog.retrying.add(Messages { oldest_age_us: received_age_us, ..messages });
        }
    }
    for (messages, which) in [
        (&mut backlog.running, "> {now} ORDER BY i.{i.claimed_at}"),
        (&mut backlog.abandoned, "<= {now} ORDER BY i.{i.lease_expires_at}"),
    ] {
        if messages.count > 1 {
            let text = fill(OLDEST_CLAIM, &[("rows", ROWS), ("index", ""), ("which", which)]);
            let mut statement = Statement::default();
            statement.push::<P>(&text, [Value::Text(source.to_owned())]);
            let oldest = store.rows(Texts, statement).await?.pop().flatten();
            messages.example = oldest.and_then(|id| id.parse().ok()).or(messages.example);
        }
    }
    if let Some(id) = backlog.retrying.example {
        let mut statement = Statement::default();
        statement.push::<P>(LAST_ERROR, [Value::Id(id)]);
        backlog.last_error = store.rows(Texts, statement).await?.pop().flatten();
    }
    Ok(backlog)
}

struct Group {
    kind: String,
    has_failed: bool,
    messages: Messages,
    received_age_us: i64,
}

struct Groups;

impl Decoder for Groups {
    type Row = Group;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Group, C::Error> {
        let (kind, has_failed) = (cells.text()?.unwrap_or_default(), cells.int()? == Some(1));
        let (count, now) = (cells.bigint()?.unwrap_or_default().unsigned_abs(), cells.time()?);
        let age = |time: Option<i64>| {
            now.zip(time).map_or(0, |(now, time)| C::unix_us(now).saturating_sub(C::unix_us(time)).max(0))
        };
        let (oldest_age_us, received_age_us) = (age(cells.time()?), age(cells.time()?));
        let example = cells.text()?.and_then(|id| id.parse().ok());
        Ok(Group { kind, has_failed, messages: Messages { count, oldest_age_us, example }, received_age_us })
    }
}

struct Texts;

impl Decoder for Texts {
    type Row = Option<String>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        cells.text()
    }
}
