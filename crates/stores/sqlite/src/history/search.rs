//! Search for the console: the newest rows of a table, and among them those that hold a text.
//!
//! What it costs may not depend on the size of the table. States that may be rare are read through their indexes, everything else in the
//! order of its insertion.

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{HistoryCursor, HistoryRow, Search, SearchResult, headers_max},
    },
};
use queuebox_sql::{
    history::{name_and_alias, row_columns},
    rows::{Cells, history_row},
};
use sqlx::sqlite::SqliteRow;

use crate::{SqliteStore, classify, row_reader::RowReader, ticks};

/// `?4` text, `?5` whether payloads count, `?7` the text for JSON, `?8` the largest payload, `?9` the largest headers.
const OUTBOX_MATCH: &str = r#"(?4 = '' OR instr(o.{o.id}, lower(?4)) = 1
    OR instr(lower(concat_ws(char(10), o.{o.topic}, o.{o.key}, o.{o.destination}, o.{o.trace_parent},
                             CASE WHEN ?5 THEN o.{o.last_error} END)), lower(?4))
    OR (octet_length(o.{o.headers}) <= ?9 AND instr(lower(replace(o.{o.headers}, '": ', '":')), lower(?7)))
    OR (?5 AND octet_length(o.{o.payload}) <= ?8 AND instr(lower(replace(o.{o.payload}, '": ', '":')), lower(?7))))"#;
const INBOX_MATCH: &str = r#"(?4 = '' OR instr(i.{i.id}, lower(?4)) = 1
    OR instr(lower(concat_ws(char(10), i.{i.topic}, i.{i.aggregate_id}, i.{i.source}, i.{i.event_type}, i.{i.idempotency_key},
                             CASE WHEN ?5 THEN i.{i.last_error} END, i.{i.trace_parent})), lower(?4))
    OR (octet_length(i.{i.headers}) <= ?9 AND instr(lower(replace(i.{i.headers}, '": ', '":')), lower(?7)))
    OR (?5 AND octet_length(i.{i.payload}) <= ?8 AND instr(lower(replace(i.{i.payload}, '": ', '":')), lower(?7))))"#;

/// The way through a table. A place in it is a number and an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// `rowid`, without an id.
    Insertion,
    /// `created_at`.
    Time,
    /// `sequence`.
    Sequence,
}

impl Order {
    fn of(table: Scope, states: &[State]) -> Self {
        let are_waiting = states.iter().all(|state| matches!(state, State::Pending | State::Processing));
        match (table, states) {
            (_, []) => Self::Insertion,
            (Scope::Inbox, _) | (_, [State::Dead]) => Self::Time,
            _ if are_waiting => Self::Sequence,
            _ => Self::Insertion,
        }
    }

    /// The places of the newest `?3` rows behind the place `?1`, `?2`. With their content, SQLite would copy each payload
    /// to sort it.
    fn window(self, table: Scope, states: &[State], is_first: bool) -> String {
        let (from, _) = name_and_alias(table);
        let (state, created, id) = match table {
            Scope::Outbox => ("{o.state}", "{o.created_at}", "{o.id}"),
            Scope::Inbox => ("{i.state}", "{i.created_at}", "{i.id}"),
        };
        let sequence = if table == Scope::Outbox { ", {o.sequence}" } else { "" };
        let places = format!("SELECT rowid AS place, {created}, {id}{sequence} FROM {from}");
        let column = match self {
            Self::Insertion => {
                return format!("{places} WHERE rowid < ?1 ORDER BY rowid DESC LIMIT ?3");
            }
            Self::Time => created,
            Self::Sequence => "{o.sequence}",
        };
        let behind = if is_first { String::new() } else { format!("AND ({column}, {id}) < (?1, ?2)") };
        let order = format!("ORDER BY {column} DESC, {id} DESC LIMIT ?3");
        // Literals, so that the indexes of one state serve.
        let of_state = |one: &State| {
            let one = one.as_str();
            format!("SELECT * FROM ({places} WHERE {state} = '{one}' {behind} {order})")
        };
        let each: Vec<String> = states.iter().map(of_state).collect();
        format!("SELECT * FROM ({}) {order}", each.join(" UNION ALL "))
    }
}

impl SqliteStore {
    pub(super) async fn look_for(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        let columns = row_columns::<Self>(table, search.limit);
        let (from, t) = name_and_alias(table);
        let (state, created, id, sequence, is_meant) = match table {
            Scope::Outbox => ("{o.state}", "{o.created_at}", "{o.id}", "w.{o.sequence}", OUTBOX_MATCH),
            Scope::Inbox => ("{i.state}", "{i.created_at}", "{i.id}", "0", INBOX_MATCH),
        };
        let way = Order::of(table, &search.states);
        let window = way.window(table, &search.states, search.after.is_none());
        let order = match way {
            Order::Insertion => "w.place DESC".to_owned(),
            Order::Time => format!("w.{created} DESC, w.{id} DESC"),
            Order::Sequence => format!("{sequence} DESC, w.{id} DESC"),
        };
        let states: Vec<_> = search.states.iter().map(|state| format!("'{}'", state.as_str())).collect();
        let states =
            if states.is_empty() { String::new() } else { format!("{t}.{state} IN ({}) AND", states.join(", ")) };
        let found = format!(
            "SELECT {columns}, w.place FROM ({window}) AS w CROSS JOIN {from} AS {t} ON {t}.rowid = w.place
              WHERE {states} {is_meant} ORDER BY {order} LIMIT ?6"
        );
        let end = format!(
            "SELECT w.place, w.{created}, w.{id}, {sequence} FROM ({window}) AS w ORDER BY {order} LIMIT 1 OFFSET ?3 - 1"
        );
        let after_id = search.after.map_or_else(String::new, |place| place.id.to_string());
        let rows = i64::from(search.window.max(1));
        let mut session = self.read(None).await?;
        let (found, end) = (self.sql_text(&found), self.sql_text(&end));
        let (mut found, mut end) = (sqlx::query(found), sqlx::query(end));
        let number = search.after.map_or(i64::MAX, |place| place.created_at);
        if way == Order::Time {
            (found, end) = (found.bind(ticks::text(number)), end.bind(ticks::text(number)));
        } else {
            (found, end) = (found.bind(number), end.bind(number));
        }
        let found = found
            .bind(after_id.clone())
            .bind(rows)
            .bind(search.text.clone())
            .bind(search.in_payloads)
            .bind(i64::from(search.limit.max(1)) + 1)
            .bind(search.in_json())
            .bind(i64::try_from(search.payload_max).unwrap_or(i64::MAX))
            .bind(i64::try_from(headers_max(search.payload_max)).unwrap_or(i64::MAX))
            .fetch_all(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        let end = end
            .bind(after_id)
            .bind(rows)
            .fetch_optional(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        session.commit().await?;
        result(search, way, &found, end.as_ref())
    }
}

fn result(search: &Search, way: Order, found: &[SqliteRow], end: Option<&SqliteRow>) -> Result<SearchResult, Fault> {
    let place = |row: &HistoryRow, rowid: i64| match way {
        Order::Insertion => HistoryCursor { created_at: rowid, id: Uuid::nil() },
        Order::Time => row.cursor,
        Order::Sequence => HistoryCursor { created_at: row.sequence.unwrap_or_default(), id: row.id },
    };
    let read = |row: &SqliteRow| {
        let mut cells = RowReader::at(row, 0);
        let (found, rowid) = (history_row(&mut cells)?, cells.bigint()?.unwrap_or_default());
        Ok((place(&found, rowid), found))
    };
    let rows = found.iter().map(read).collect::<Result<Vec<_>, Fault>>()?;
    let Some(end) = end else { return Ok(SearchResult::of(search, rows, None)) };
    let mut cells = RowReader::at(end, 0);
    let (rowid, created_at_us) = (cells.bigint()?.unwrap_or_default(), cells.time()?.unwrap_or_default());
    let (id, sequence) = (cells.optional_id()?.unwrap_or_default(), cells.bigint()?.unwrap_or_default());
    let place = match way {
        Order::Insertion => HistoryCursor { created_at: rowid, id: Uuid::nil() },
        Order::Time => HistoryCursor { created_at: created_at_us, id },
        Order::Sequence => HistoryCursor { created_at: sequence, id },
    };
    Ok(SearchResult::of(search, rows, Some((place, created_at_us))))
}
