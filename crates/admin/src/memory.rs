//! A history in memory that follows the rules of its port, for the tests of this crate.

use std::{
    collections::HashSet,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::{Consumption, State},
    ports::{
        MessageHistory, Pauses, Scope,
        cleanup::{Cleanup, CleanupTarget},
        history::{
            Direction, Edit, EndpointFilter, Expansion, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Place,
            Select, Selected,
        },
        outbox::DeadOfKey,
        pauses::Pause,
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};

/// 2026-01-01T00:00:00Z.
const EPOCH_US: i64 = 1_767_225_600_000_000;

/// Rows of both tables.
#[derive(Default)]
pub struct Memory {
    pub rows: Mutex<Vec<(Scope, HistoryEntry)>>,
    /// Sizes of the batches that were moved or deleted.
    pub batches: Mutex<Vec<usize>>,
    pub pauses: Mutex<Vec<Pause>>,
    /// The statement of this number, counted from 1, fails; 0 = none.
    pub fails_at: AtomicUsize,
    /// The number of rows that pages have returned.
    pub rows_read: AtomicUsize,
}

/// An outbox row; the number is its id, its sequence, and its second since [`EPOCH_US`].
pub fn outbox_row(number: u32, state: State, topic: &str) -> HistoryRow {
    let created_at_us = EPOCH_US + i64::from(number) * 1_000_000;
    HistoryRow {
        id: id(number),
        state,
        topic: Some(topic.to_owned()),
        key: None,
        destination: None,
        parent_id: None,
        sequence: Some(number.into()),
        max_attempts: Some(5),
        source: None,
        idempotency_key: None,
        event_type: None,
        consumption: None,
        attempt: 5,
        crashes: 0,
        last_error: (state == State::Dead).then(|| "attempts: HTTP 500".to_owned()),
        created_at_us,
        scheduled_at_us: created_at_us,
        finished_at_us: None,
        cursor: HistoryCursor { created_at: created_at_us, id: id(number) },
    }
}

/// An inbox row, numbered as [`outbox_row`].
pub fn inbox_row(number: u32, state: State, source: &str, code: &str) -> HistoryRow {
    HistoryRow {
        topic: None,
        sequence: None,
        max_attempts: None,
        source: Some(source.to_owned()),
        idempotency_key: Some(format!("k{number}")),
        consumption: Some(Consumption::Push),
        last_error: Some(format!("{code}: said so")),
        ..outbox_row(number, state, "")
    }
}

pub fn id(number: u32) -> Uuid {
    Uuid::from_u128(number.into())
}

impl Memory {
    pub fn of(table: Scope, rows: impl IntoIterator<Item = HistoryRow>) -> Self {
        let memory = Self::default();
        rows.into_iter().for_each(|row| memory.add(table, row));
        memory
    }

    pub fn add(&self, table: Scope, row: HistoryRow) {
        let entry = HistoryEntry {
            row,
            payload: r#"{"n":1.10}"#.to_owned(),
            format: Default::default(),
            bytes: Default::default(),
            headers: "{}".to_owned(),
            trace_parent: None,
            failed_attempts: None,
            attributes: Default::default(),
            headers_with_columns: None,
            omitted: Default::default(),
        };
        self.rows.lock().unwrap().push((table, entry));
    }

    pub fn states(&self) -> Vec<State> {
        self.rows.lock().unwrap().iter().map(|(_, entry)| entry.row.state).collect()
    }

    fn writes(&self, rows: usize) -> Result<(), Fault> {
        assert!(rows <= 1_000, "a batch of {rows}");
        let mut batches = self.batches.lock().unwrap();
        batches.push(rows);
        if batches.len() == self.fails_at.load(Ordering::SeqCst) {
            return Err(Fault::transient("gone", "postgres://app:canary-7731@db:5432/shop: connection closed"));
        }
        Ok(())
    }
}

fn meets(filter: &HistoryFilter, row: &HistoryRow) -> bool {
    fn any<T: PartialEq>(list: &[T], found: Option<&T>) -> bool {
        list.is_empty() || found.is_some_and(|found| list.contains(found))
    }
    fn same<T: PartialEq>(wanted: Option<&T>, found: Option<&T>) -> bool {
        wanted.is_none() || wanted == found
    }
    any(&filter.states, Some(&row.state))
        && any(&filter.ids, Some(&row.id))
        && any(&filter.topics, row.topic.as_ref())
        && any(&filter.sources, row.source.as_ref())
        && same(filter.key.as_ref(), row.key.as_ref())
        && same(filter.idempotency_key.as_ref(), row.idempotency_key.as_ref())
        && same(filter.event_type.as_ref(), row.event_type.as_ref())
        && same(filter.consumption.as_ref(), row.consumption.as_ref())
        && same(filter.parent_id.as_ref(), row.parent_id.as_ref())
        && filter.endpoint.as_ref().is_none_or(|endpoint| is_for(endpoint, row))
        && filter
            .code
            .as_ref()
            .is_none_or(|code| row.last_error.as_ref().is_some_and(|error| error.starts_with(&format!("{code}:"))))
        && filter.created_after_us.is_none_or(|after| row.created_at_us > after)
        && filter.created_before_us.is_none_or(|before| row.created_at_us < before)
}

fn is_for(endpoint: &EndpointFilter, row: &HistoryRow) -> bool {
    let has_id = row.endpoint().is_some_and(|id| endpoint.ids.iter().any(|wanted| wanted == id));
    match row.state {
        State::Sent if row.parent_id.is_none() => false,
        State::Sent if !endpoint.columns.is_empty() => row.destination.iter().any(|it| endpoint.columns.contains(it)),
        State::Pending | State::Processing if row.endpoint().is_none() => endpoint.includes_uncopied,
        _ => has_id,
    }
}

#[async_trait]
impl Pauses for Memory {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        Ok(self.pauses.lock().unwrap().clone())
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        let mut pauses = self.pauses.lock().unwrap();
        let was_paused = pauses.iter().any(|pause| pause.destination == destination && pause.is_paused);
        let (destination, changed_by) = (destination.to_owned(), changed_by.to_owned());
        pauses.push(Pause { destination, is_paused, changed_by, changed_at_us: EPOCH_US });
        Ok(was_paused != is_paused)
    }
}

#[async_trait]
impl MessageHistory for Memory {
    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        let order = |cursor: HistoryCursor| (cursor.created_at, cursor.id);
        let place = |row: &HistoryRow| match direction {
            Direction::HighestSequenceFirst => order(row.place_by_sequence()),
            _ => order(row.cursor),
        };
        let rows = self.rows.lock().unwrap();
        // This only saves time, since a page may ask for a thousand ids.
        let ids = filter.ids.iter().min().zip(filter.ids.iter().max());
        let mut found: Vec<HistoryRow> = rows
            .iter()
            .filter(|(_, entry)| ids.is_none_or(|(first, last)| (first..=last).contains(&&entry.row.id)))
            .filter(|(of, entry)| *of == table && meets(filter, &entry.row))
            .map(|(_, entry)| entry.row.clone())
            .filter(|row| match (after, direction) {
                (None, _) => true,
                (Some(after), Direction::OldestFirst) => place(row) > order(after),
                (Some(after), _) => place(row) < order(after),
            })
            .collect();
        found.sort_by_key(place);
        if direction != Direction::OldestFirst {
            found.reverse();
        }
        found.truncate(limit as usize);
        self.rows_read.fetch_add(found.len(), Ordering::SeqCst);
        Ok(found)
    }

    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault> {
        let rows = self.rows.lock().unwrap();
        let parents: HashSet<Uuid> = rows.iter().filter_map(|(_, entry)| entry.row.parent_id).collect();
        let mut places: Vec<(i64, Uuid)> = rows
            .iter()
            .filter(|(of, entry)| *of == table && meets(&select.filter, &entry.row))
            .filter(|(_, entry)| !(select.without_parents && parents.contains(&entry.row.id)))
            .map(|(_, entry)| (entry.row.sequence.unwrap_or(entry.row.created_at_us), entry.row.id))
            .filter(|place| select.after.is_none_or(|after| *place > (after.number, after.id)))
            .collect();
        places.sort_unstable();
        // The limit is low, so that tests reach it.
        let (mut selected, limit) = (Selected::default(), select.limit.min(2_000));
        places.into_iter().take(limit as usize).for_each(|(number, id)| selected.push(Place { number, id }, limit));
        Ok(selected)
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        let mut rows = self.rows.lock().unwrap();
        rows.iter_mut()
            .filter(|(_, it)| ids.contains(&it.row.id))
            .for_each(|(_, it)| it.row.destination = to.map(str::to_owned));
        Ok(())
    }

    async fn entry(&self, table: Scope, id: Uuid, _: u64) -> Result<Option<HistoryEntry>, Fault> {
        let rows = self.rows.lock().unwrap();
        Ok(rows.iter().find(|(of, entry)| *of == table && entry.row.id == id).map(|(_, entry)| entry.clone()))
    }

    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        self.writes(ids.len())?;
        let ids: HashSet<&Uuid> = ids.iter().collect();
        let mut rows = self.rows.lock().unwrap();
        let parents: HashSet<Uuid> = rows.iter().filter_map(|(_, entry)| entry.row.parent_id).collect();
        let mut moved = Vec::new();
        for (_, entry) in rows.iter_mut().filter(|(of, _)| *of == table) {
            let row = &mut entry.row;
            if ids.contains(&row.id) && states.contains(&row.state) && !parents.contains(&row.id) {
                row.state = State::Pending;
                moved.push(row.id);
            }
        }
        Ok(moved)
    }

    async fn expand(&self, expansions: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        let mut rows = self.rows.lock().unwrap();
        let mut expanded = Vec::new();
        for Expansion { id, children, not_routed } in expansions {
            let is_expanded = rows.iter().any(|(_, entry)| entry.row.parent_id == Some(*id));
            let Some((_, entry)) = rows.iter_mut().find(|(_, entry)| entry.row.id == *id && !is_expanded) else {
                continue;
            };
            let before = entry.clone();
            (entry.row.state, entry.row.destination) = (State::Sent, None);
            entry.row.last_error = Some(queuebox_core::message::EXPANDED.to_owned());
            for child in children {
                let mut entry = before.clone();
                (entry.row.id, entry.row.cursor.id, entry.row.parent_id) = (child.id, child.id, Some(*id));
                entry.row.destination = Some(child.destination.clone());
                if not_routed.contains(&child.id) {
                    entry.row.last_error = Some(queuebox_core::ending::NOT_ROUTED.to_owned());
                }
                rows.push((Scope::Outbox, entry));
            }
            expanded.push(*id);
        }
        Ok(expanded)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        self.writes(ids.len())?;
        let ids: HashSet<&Uuid> = ids.iter().collect();
        let mut gone = Vec::new();
        self.rows.lock().unwrap().retain(|(of, entry)| {
            let goes = *of == table && ids.contains(&entry.row.id) && entry.row.state == State::Dead;
            gone.extend(goes.then_some(entry.row.id));
            !goes
        });
        Ok(gone)
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        let mut rows = self.rows.lock().unwrap();
        let Some(at) = rows.iter().position(|(of, entry)| *of == table && entry.row.id == id) else { return Ok(false) };
        let entry = &mut rows[at].1;
        let is_scheduled =
            entry.row.attempt == 0 && entry.row.scheduled_at_us > jiff::Timestamp::now().as_microsecond();
        match (edit, entry.row.state) {
            (Edit::Correct { payload, headers }, State::Dead) => {
                entry.payload = payload.unwrap_or(&entry.payload).to_owned();
                entry.headers = headers.unwrap_or(&entry.headers).to_owned();
            }
            (Edit::Cancel, State::Pending) if is_scheduled => drop(rows.remove(at)),
            (Edit::DeleteParent, State::Sent) => drop(rows.remove(at)),
            _ => return Ok(false),
        }
        Ok(true)
    }

    async fn erase(&self, _: Scope, _: &[Uuid], _: &str) -> Result<(), Fault> {
        unreachable!("only real databases erase and count")
    }

    async fn cancel(&self, _: Scope, _: &[Uuid], _: &str) -> Result<Vec<Uuid>, Fault> {
        unreachable!("tested on real databases")
    }

    async fn count_failed(&self, _: Scope, _: u64) -> Result<Vec<(String, u64)>, Fault> {
        unreachable!("tested on real databases")
    }

    async fn first_dead_letters(&self, _: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        unreachable!("tested on real databases")
    }

    /// Finds rows only by their ids. The simulation and real databases test the other queries.
    async fn waiting_rows(&self, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
        let WaitingQuery::Ids(table, ids) = query else { return Ok(Vec::new()) };
        let rows = self.rows.lock().unwrap();
        let found = rows.iter().filter(|(scope, entry)| *scope == table && ids.contains(&entry.row.id));
        let with_times = |row: &HistoryRow| WaitingRow {
            row: row.clone(),
            now_us: jiff::Timestamp::now().as_microsecond(),
            first_due_us: row.created_at_us,
            claimed_at_us: None,
            lease_ends_us: None,
        };
        Ok(found.map(|(_, entry)| with_times(&entry.row)).collect())
    }

    async fn undelivered(&self, _: Scope, _: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault> {
        unreachable!("only real databases erase and count")
    }

    fn cleanup(&self, _: CleanupTarget) -> Box<dyn Cleanup + '_> {
        unreachable!("tested on real databases")
    }
}
