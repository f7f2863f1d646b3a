//! A database in memory that does what the store ports promise, and nothing more.

mod inbox;
mod lanes;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use queuebox_core::{
    Fault, LaneSet, Uuid,
    ending::NO_SUBSCRIBER,
    expansion::ExpansionNote,
    message::{OutboxRow, Payload, Position, RowVersion, State},
    ports::{
        Fence,
        outbox::{
            DeadLetter, DeadOfKey, Destinations, DuePlace, FoundRow, KeyQueue, Move, Outcome, Polled, Read, Recovered,
            Routing, Settle, Writers,
        },
    },
};
use tokio::time::Instant;

use crate::faults::Sabotage;

/// The payload of every row, unless [`Database::payload`] is set.
pub const PAYLOAD: &[u8] = &{
    let mut json = [b' '; 10_000];
    json[0] = b'1';
    json
};

#[derive(Debug, Clone)]
pub struct Row {
    pub id: Uuid,
    pub sequence: i64,
    pub topic: String,
    pub key: Option<String>,
    pub destination: Option<String>,
    pub parent_id: Option<Uuid>,
    pub state: State,
    pub attempt: i32,
    pub max_attempts: Option<i32>,
    pub crashes: i32,
    pub scheduled_at: i64,
    pub created_at: i64,
    pub token: Option<Uuid>,
    pub lease: Option<i64>,
    pub error: Option<String>,
}

#[derive(Debug, Clone)]
struct Worker {
    pub health: String,
    token: Uuid,
    relay_uid: String,
    config: String,
    lease: i64,
    /// It has asked for notifications.
    is_idle: bool,
}

/// The owner and the term of each lane.
type Lanes = BTreeMap<u8, (Option<String>, i64)>;

#[derive(Default)]
pub struct Tables {
    pub rows: BTreeMap<Position, Row>,
    pub endpoints: crate::endpoints::Tables,
    /// In the order in which they were received.
    pub inbox: Vec<inbox::InboxRow>,
    places: BTreeMap<Uuid, Position>,
    /// The index of keys. Like the next one, it may name rows that are gone.
    by_key: foldhash::HashMap<String, BTreeSet<Position>>,
    /// The index of unfinished rows that were scheduled, retried or replayed.
    by_due_time: BTreeMap<DuePlace, Position>,
    /// Rows that may have changed, and are put into `by_due_time` before the next read.
    changed: Vec<Position>,
    /// The column `first_due_at`.
    first_due: foldhash::HashMap<Uuid, i64>,
    /// When the last read or claim of each row reached a worker.
    pub read_at: foldhash::HashMap<Uuid, Instant>,
    /// Rows that were read with their payloads.
    pub loaded: usize,
    /// Outcomes that were written.
    pub writes: usize,
    /// For the bugs that remember a position: the last row that a scan or the queue of a key showed.
    seen: BTreeMap<String, Position>,
    workers: BTreeMap<String, Worker>,
    /// By their scope.
    lanes: BTreeMap<String, Lanes>,
    pub positions: BTreeMap<String, String>,
    next_sequence: i64,
    /// Numbers that open transactions have drawn.
    uncommitted: BTreeSet<i64>,
    /// Rows whose last read began behind the front of their queue.
    pub overtaking: BTreeSet<Uuid>,
    /// Rows that scans have returned.
    pub scanned: usize,
    /// Pending rows that scans have passed, those of other lanes included.
    pub scanned_or_skipped: usize,
    /// Sent rows that reads of queues have passed.
    pub passed: usize,
    /// How much later a poll responds for each of them.
    pub time_per_passed: std::time::Duration,
    /// Laws that were broken, as the database itself sees it.
    pub breaches: Vec<String>,
}

pub struct Database {
    tables: Mutex<Tables>,
    began: Instant,
    /// Microseconds by which the database's clock was moved.
    pub skew_us: std::sync::atomic::AtomicI64,
    /// No worker reaches it.
    pub is_away: std::sync::atomic::AtomicBool,
    pub sabotage: Sabotage,
    pub lane_count: u8,
    pub payload: std::sync::OnceLock<Bytes>,
    /// If it is set, only the rows of this topic have that payload.
    pub topic_of_payload: std::sync::OnceLock<&'static str>,
    /// From when to when users pause a destination.
    pub pauses: Mutex<BTreeMap<&'static str, (Instant, Instant)>>,
    /// What the workers listen to.
    pub listeners: Mutex<Vec<Arc<tokio::sync::Notify>>>,
    /// The workers that have connected.
    pub lines: std::sync::atomic::AtomicU64,
    /// How often it was polled.
    pub polls: std::sync::atomic::AtomicU64,
    pub queue_reads: std::sync::atomic::AtomicUsize,
}

pub fn lane_of(key: Option<&str>, parent: Option<Uuid>, id: Uuid, lane_count: u8) -> u8 {
    let bytes = match (key.filter(|key| !key.is_empty()), &parent) {
        (Some(key), _) => key.as_bytes(),
        (None, Some(parent)) => parent.as_bytes(),
        (None, None) => id.as_bytes(),
    };
    let hash = bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
    u8::try_from((hash >> 32) % u64::from(lane_count)).unwrap()
}

fn is_as_read(row: &Row, version: &RowVersion) -> bool {
    row.state == State::Pending && row.attempt == version.attempt && row.scheduled_at == version.scheduled_at
}

fn has_joined(row: &Row, now: i64) -> bool {
    row.scheduled_at <= now.max(row.created_at) || row.attempt > 0 || row.crashes > 0
}

fn is_in_queue(row: &Row, queue: &KeyQueue, now: i64) -> bool {
    row.key.as_deref() == Some(&*queue.key)
        && has_joined(row, now)
        && (queue.destination.is_none()
            || row.destination.is_none()
            || row.destination.as_deref() == queue.destination.as_deref()
            || row.destination.as_deref() == queue.destination_of_endpoint())
}

impl Database {
    pub fn new(lane_count: u8, sabotage: Sabotage) -> Arc<Self> {
        Arc::new(Self {
            tables: Mutex::new(Tables::default()),
            began: Instant::now(),
            skew_us: 0.into(),
            is_away: false.into(),
            sabotage,
            lane_count,
            payload: Default::default(),
            topic_of_payload: Default::default(),
            pauses: Mutex::default(),
            listeners: Mutex::default(),
            lines: 0.into(),
            polls: 0.into(),
            queue_reads: 0.into(),
        })
    }

    fn payload(&self) -> Bytes {
        self.payload.get().cloned().unwrap_or(Bytes::from_static(PAYLOAD))
    }

    pub fn now(&self) -> i64 {
        let elapsed = i64::try_from(self.began.elapsed().as_micros()).unwrap();
        1_700_000_000_000_000 + elapsed + self.skew_us.load(std::sync::atomic::Ordering::SeqCst)
    }

    pub fn lock(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock().unwrap()
    }

    pub fn draw_sequence(&self) -> i64 {
        let mut tables = self.lock();
        tables.next_sequence += 1;
        let sequence = tables.next_sequence;
        tables.uncommitted.insert(sequence);
        sequence
    }

    pub fn roll_back(&self, rows: &[Row]) {
        self.lock().uncommitted.retain(|sequence| rows.iter().all(|row| row.sequence != *sequence));
    }

    pub fn writers(&self, after: i64, has_old_snapshot: bool) -> Writers {
        let tables = self.lock();
        let mut newer = tables.rows.values().rev().take_while(|row| row.sequence > after);
        Writers {
            open: tables.uncommitted.iter().map(i64::to_string).collect(),
            highest: newer.find(|row| row.state == State::Pending).map_or(after, |row| row.sequence),
            oldest_snapshot: has_old_snapshot.then(String::new),
            dead_rows: tables.rows.len() as u64,
        }
    }

    pub fn commit(&self, rows: Vec<Row>) {
        for row in rows {
            self.lock().add(row);
        }
        self.wake_workers(None);
    }

    pub fn lane(&self, row: &Row) -> u8 {
        lane_of(row.key.as_deref(), row.parent_id, row.id, self.lane_count)
    }

    pub fn lane_of_key(&self, key: &str) -> u8 {
        lane_of(Some(key), None, Uuid::nil(), self.lane_count)
    }

    fn fence(&self, tables: &Tables, fence: &Fence) -> Result<(), Fault> {
        let now = self.now();
        match tables.workers.get(&fence.worker) {
            Some(worker) if worker.token == fence.token && worker.lease > now => Ok(()),
            _ => Err(Fault::fenced("no such registration, or its lease has ended")),
        }
    }

    /// No lane is active in two live drivers: a driver asks only for lanes that the database calls its worker's.
    pub fn judge_lanes(&self, fence: &Fence, lanes: LaneSet) {
        let mut tables = self.lock();
        if self.fence(&tables, fence).is_err() {
            return;
        }
        let own = tables.lanes_of("outbox").iter().filter(|(_, (owner, _))| owner.as_ref() == Some(&fence.worker));
        for lane in lanes.minus(own.map(|(lane, _)| *lane).collect()).iter() {
            let owner = tables.lanes_of("outbox").get(&lane).and_then(|(owner, _)| owner.clone());
            let breach = format!("TWO OWNERS: {} reads lane {lane}, which belongs to {owner:?}", fence.worker);
            if !tables.breaches.contains(&breach) {
                tables.breaches.push(breach);
            }
        }
    }

    pub fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        let now = self.now();
        let mut tables = self.lock();
        let standing = self.fence(&tables, fence);
        if self.sabotage != Sabotage::UnfencedSettle {
            standing.clone()?;
        }
        let mut polled = Polled::default();
        let mut settled = Vec::new();
        tables.writes += settles.len();
        for settle in settles {
            settled.push(settle.position.id);
            if !self.settle(&mut tables, fence, settle, now) {
                polled.lost.push(settle.position.id);
            } else if standing.is_err() {
                tables.breaches.push(format!("{} was settled by a worker without a lease", settle.position.id));
            }
        }
        if let Some(read) = read {
            self.read(&mut tables, read, &settled, now, &mut polled);
        }
        Ok(polled)
    }

    fn settle(&self, tables: &mut Tables, fence: &Fence, settle: &Settle, now: i64) -> bool {
        if !settle.is_sent() {
            tables.keep_first_due(settle.position.id);
        }
        let Some(row) = tables.find(settle.position.id) else { return false };
        if !self.holds(row, &settle.version, fence) {
            return false;
        }
        let (attempt, error) = (row.attempt, row.error.take());
        row.error = error;
        row.token = None;
        row.lease = None;
        match &settle.outcome {
            Outcome::Sent => {
                row.state = State::Sent;
                row.crashes = 0;
            }
            Outcome::Retry { delay_us, error } | Outcome::Postpone { delay_us, error } => {
                row.state = State::Pending;
                row.attempt = attempt + i32::from(matches!(settle.outcome, Outcome::Retry { .. }));
                row.scheduled_at = now + delay_us;
                row.crashes = 0;
                row.error = Some(error.clone());
            }
            Outcome::Dead { error, counted } => {
                row.state = State::Dead;
                row.attempt = attempt + i32::from(*counted);
                row.error = Some(error.clone());
            }
            Outcome::NoSubscriber => {
                (row.state, row.crashes, row.error) = (State::Sent, 0, Some(NO_SUBSCRIBER.to_owned()))
            }
            Outcome::Release => row.state = State::Pending,
        }
        true
    }

    fn holds(&self, row: &Row, version: &RowVersion, fence: &Fence) -> bool {
        if self.sabotage == Sabotage::SettleIgnoresReplay && !version.claimed {
            return row.state == State::Pending;
        }
        if version.claimed {
            row.state == State::Processing && row.token == Some(fence.token)
        } else {
            is_as_read(row, version)
        }
    }

    fn read(&self, tables: &mut Tables, read: &Read, settled: &[Uuid], now: i64, polled: &mut Polled) {
        let is_free = |row: &&Row| {
            row.state == State::Pending && read.lanes.contains(self.lane(row)) && !settled.contains(&row.id)
        };
        self.queue_reads.fetch_add(read.queues.len(), std::sync::atomic::Ordering::SeqCst);
        tables.update_due_index();
        for (place, queue) in read.queues.iter().enumerate() {
            let floor = read.queues_from.get(place).copied().unwrap_or(i64::MIN);
            let of_key = tables.by_key.get(&*queue.key).into_iter().flatten();
            let of_key: Vec<&Row> = of_key.filter_map(|position| tables.rows.get(position)).collect();
            let names_endpoint = |row: &Row| {
                queue.destination_of_endpoint().is_some()
                    && row.destination == queue.destination.as_deref().map(Into::into)
            };
            let (below, of_key): (Vec<&Row>, Vec<&Row>) =
                of_key.into_iter().partition(|row| row.sequence < floor && !names_endpoint(row));
            let overtakes = below.iter().any(|row| is_free(row) && is_in_queue(row, queue, now));
            let is_passed = |row: &&&Row| row.state == State::Sent || (is_free(row) && !has_joined(row, now));
            tables.passed += of_key.iter().take_while(is_passed).count();
            let seen = tables.seen.get(&*queue.key).filter(|_| self.sabotage == Sabotage::QueueReadFromItsPlace);
            let rows = of_key.iter().copied().filter(is_free).filter(|row| is_in_queue(row, queue, now));
            let rows = rows.filter(|row| seen.is_none_or(|seen| row.position() > *seen));
            let rows = rows.filter(|row| read.queues_until.is_none_or(|until| row.sequence <= until));
            let rows: Vec<_> = rows.take(read.queue_limit as usize).map(|row| self.out(row, now)).collect();
            if let Some(last) = rows.last().filter(|_| self.sabotage == Sabotage::QueueReadFromItsPlace) {
                tables.seen.insert(queue.key.to_string(), last.position());
            }
            tables.overtaking.retain(|id| rows.iter().all(|row| row.id != *id));
            tables.overtaking.extend(rows.iter().filter(|_| overtakes).map(|row| row.id));
            polled.queues.push(rows);
        }
        polled.rows =
            read.rows.iter().filter_map(|id| tables.get(*id).filter(is_free)).map(|row| self.out(row, now)).collect();
        let mut room = usize::try_from(read.bytes_max).unwrap().div_ceil(self.payload().len()).max(1);
        for rows in polled.queues.iter_mut().chain([&mut polled.rows]) {
            polled.is_cut |= rows.len() > room;
            rows.truncate(room);
            room -= rows.len();
        }
        self.scan(tables, read, settled, now, polled);
    }

    fn scan(&self, tables: &mut Tables, read: &Read, settled: &[Uuid], now: i64, polled: &mut Polled) {
        let is_in = |lanes: LaneSet, row: &Row| lanes.contains(self.lane(row)) && !settled.contains(&row.id);
        let is_pending = |row: &&Row| row.state == State::Pending;
        let mut passed = 0;
        if let Some(scan) = &read.due
            && self.sabotage != Sabotage::OnlyNewRows
            && (self.sabotage != Sabotage::DueRowsHiddenFromReads || read.queues.is_empty())
        {
            let after = |place: Option<DuePlace>| {
                let index =
                    tables.by_due_time.range((place.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
                index.filter_map(|(_, position)| tables.rows.get(position)).filter(is_pending)
            };
            let present = DuePlace { scheduled_at: now, id: Uuid::max() };
            polled.next_due_in_us = after(Some(present)).next().map(|row| row.scheduled_at - now);
            let due = after(scan.after).take_while(|row| row.scheduled_at <= now).inspect(|_| passed += 1);
            let due = due.filter(|row| is_in(read.lanes, row));
            polled.due = due.take(scan.limit as usize).map(|row| self.found(row, now)).collect();
            polled.due_until = scan.passed_until(polled.due.len(), now);
        }
        if let Some(scan) = &read.scan {
            let after = match self.sabotage {
                Sabotage::HeldHidesFree => Position { sequence: i64::MIN, id: Uuid::nil() },
                Sabotage::OnlyNewRows => tables.seen.get("").map_or(scan.after, |seen| scan.after.max(*seen)),
                _ => scan.after,
            };
            let pending = tables.rows.range((Bound::Excluded(after), Bound::Unbounded)).map(|(_, row)| row);
            let pending = pending.filter(is_pending);
            if scan.lanes != LaneSet::first(self.lane_count) {
                polled.last_pending = pending.clone().next_back().map(|row| row.sequence);
            }
            let rows = pending.take_while(|row| read.scan_until.is_none_or(|until| row.sequence <= until));
            let rows = rows.inspect(|_| passed += 1).filter(|row| is_in(scan.lanes, row));
            polled.scanned = rows.take(scan.limit as usize).map(|row| self.found(row, now)).collect();
            if let Some(after) = read.fronts_after {
                self.add_fronts(tables, after, now, polled);
                polled.fronts.truncate(usize::try_from(read.bytes_max).unwrap() / PAYLOAD.len());
            }
            tables.scanned += polled.scanned.len();
            polled.scan_ended = polled.scanned.len() < scan.limit as usize;
            if let Some(last) = polled.scanned.last() {
                tables.seen.insert(String::new(), last.position);
            }
        }
        tables.scanned_or_skipped += passed;
    }

    fn add_fronts(&self, tables: &Tables, after: i64, now: i64, polled: &mut Polled) {
        let has_earlier_row = |key: &String| {
            let earlier = tables.by_key.get(key).into_iter().flatten().take_while(|at| at.sequence <= after);
            earlier.filter_map(|at| tables.rows.get(at)).any(|row| row.state == State::Pending)
        };
        let is_front = |row: &&FoundRow| {
            self.sabotage == Sabotage::EveryNewRowIsFront || !row.key.as_ref().is_some_and(has_earlier_row)
        };
        let rows = polled
            .scanned
            .iter()
            .filter(|row| row.position.sequence > after)
            .filter(is_front)
            .map(|row| self.out(&tables.rows[&row.position], now));
        let is_small = |row: &OutboxRow| matches!(&row.payload, Payload::Loaded(it) if it.len() <= PAYLOAD.len());
        polled.fronts = rows.filter(is_small).collect();
    }

    fn found(&self, row: &Row, now: i64) -> FoundRow {
        FoundRow {
            position: row.position(),
            version: RowVersion { attempt: row.attempt, scheduled_at: row.scheduled_at, claimed: false },
            lane: self.lane(row),
            topic: row.topic.clone(),
            key: row.key.clone(),
            destination: row.destination.clone(),
            parent_id: row.parent_id,
            crashes: row.crashes,
            is_scheduled: row.scheduled_at > row.created_at,
            due_in_us: row.scheduled_at - now,
            is_large: self.payload().len() as u64 > FoundRow::LARGE_BYTES
                && self.topic_of_payload.get().is_none_or(|topic| *topic == row.topic),
        }
    }

    fn out(&self, row: &Row, now: i64) -> OutboxRow {
        OutboxRow {
            id: row.id,
            sequence: row.sequence,
            lane: self.lane(row),
            topic: row.topic.clone(),
            key: row.key.clone(),
            destination: row.destination.clone(),
            parent_id: row.parent_id,
            payload: Payload::Loaded(match self.topic_of_payload.get() {
                Some(topic) if *topic != row.topic => Bytes::from_static(PAYLOAD),
                _ => self.payload(),
            }),
            format: Default::default(),
            headers: "{}".to_owned(),
            attributes: Default::default(),
            trace_parent: None,
            attempt: row.attempt,
            max_attempts: row.max_attempts,
            crashes: row.crashes,
            scheduled_at: row.scheduled_at,
            due_in_us: row.scheduled_at - now,
            created_at_us: row.created_at,
        }
    }

    pub fn dead_letters(&self, keys: &[&str]) -> Vec<DeadOfKey> {
        let (tables, keys) = (self.lock(), keys.iter().copied().collect::<std::collections::HashSet<_>>());
        let dead =
            tables.rows.values().filter(|row| row.state == State::Dead && self.sabotage != Sabotage::DeadLettersHidden);
        let of_key = |row: &Row| {
            let key = row.key.as_deref().filter(|key| keys.contains(key))?.to_owned();
            let (destination, is_child) = (row.destination.clone(), row.parent_id.is_some());
            Some(DeadOfKey { position: row.position(), key, topic: row.topic.clone(), destination, is_child })
        };
        dead.filter_map(of_key).collect()
    }

    pub fn claim(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Fault> {
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let lease = tables.workers.get(&fence.worker).map(|worker| worker.lease);
        let mut claimed = Vec::new();
        for (position, version) in rows {
            tables.keep_first_due(position.id);
            let Some(row) = tables.find(position.id) else { continue };
            if is_as_read(row, version) {
                row.state = State::Processing;
                row.token = Some(fence.token);
                row.lease = lease;
                claimed.push(row.id);
            } else if self.holds(row, &RowVersion { claimed: true, ..*version }, fence) {
                claimed.push(row.id);
            }
        }
        Ok(claimed)
    }

    pub fn recover(&self, fence: &Fence, lanes: LaneSet, max_crashes: i32) -> Result<Recovered, Fault> {
        let now = self.now();
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let mut recovered = Recovered::default();
        let lane_count = self.lane_count;
        let tables = &mut *tables;
        let living: Vec<Uuid> =
            tables.workers.values().filter(|worker| worker.lease > now).map(|worker| worker.token).collect();
        for row in tables.rows.values_mut() {
            let lane = lane_of(row.key.as_deref(), row.parent_id, row.id, lane_count);
            let ended = row.lease.is_none_or(|lease| lease <= now);
            if row.state == State::Processing && !ended && row.token != Some(fence.token) && lanes.contains(lane) {
                recovered.unexpired += 1;
                recovered.waiting.insert(lane);
            }
            if row.state == State::Processing && ended && lanes.contains(lane) {
                if row.token.is_some_and(|token| living.contains(&token)) {
                    tables.breaches.push(format!("{} was taken from a worker that lives", row.id));
                }
                tables.by_due_time.remove(&row.due_place());
                tables.changed.push(row.position());
                row.crashes += 1;
                row.token = None;
                row.lease = None;
                if row.crashes >= max_crashes {
                    row.state = State::Dead;
                    row.error = Some("crashes: its lease ended that often".to_owned());
                    recovered.dead.push(DeadLetter { id: row.id, topic: row.topic.clone(), ..DeadLetter::default() });
                } else {
                    row.state = State::Pending;
                    row.scheduled_at = now;
                    recovered.pending += 1;
                }
            }
        }
        Ok(recovered)
    }

    pub fn route(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Fault> {
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let mut lost = Vec::new();
        for routing in rows {
            let Some(row) = tables.find(routing.position.id).filter(|row| self.holds(row, &routing.version, fence))
            else {
                lost.push(routing.position.id);
                continue;
            };
            match &routing.to {
                Destinations::One(name) => row.destination = Some(name.clone()),
                Destinations::Each(children) => {
                    row.state = State::Sent;
                    row.error = Some(ExpansionNote::of(children).to_string());
                    let parent = row.clone();
                    for child in children {
                        tables.add(Row {
                            id: child.id,
                            destination: Some(child.destination.clone()),
                            parent_id: Some(parent.id),
                            state: if child.has_no_subscriber { State::Sent } else { State::Pending },
                            error: child.last_error().map(str::to_owned),
                            attempt: 0,
                            crashes: 0,
                            scheduled_at: if parent.attempt > 0 { parent.created_at } else { parent.scheduled_at },
                            ..parent.clone()
                        });
                    }
                }
            }
        }
        Ok(lost)
    }

    pub fn move_copies(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let parents = BTreeSet::from_iter(moves.iter().map(|it| it.parent_id));
        assert_eq!(parents.len(), moves.len(), "two moves of one message");
        let mut lost = Vec::new();
        for change in moves {
            let is_as_read =
                |row: &&Row| self.holds(row, &change.version, fence) && row.destination.as_ref() == Some(&change.from);
            let Some(first) = tables.get(change.position.id).filter(is_as_read).cloned() else {
                lost.push(change.position.id);
                continue;
            };
            for copy in &change.moved {
                let row = tables.find(copy.id).filter(|row| row.state == State::Pending);
                row.into_iter().for_each(|row| row.destination = Some(copy.destination.clone()));
            }
            tables.find(change.parent_id).into_iter().for_each(|parent| parent.error = Some(change.note.clone()));
            for id in &change.merged {
                if tables.find(*id).is_some_and(|row| row.state == State::Pending) {
                    tables.remove(*id);
                }
            }
            for copy in &change.added {
                assert!(tables.get(copy.id).is_none(), "{copy:?} exists");
                tables.add(Row {
                    id: copy.id,
                    destination: Some(copy.destination.clone()),
                    error: None,
                    attempt: 0,
                    crashes: 0,
                    scheduled_at: if first.attempt > 0 { first.created_at } else { first.scheduled_at },
                    ..first.clone()
                });
            }
        }
        Ok(lost)
    }
}

impl Row {
    fn due_place(&self) -> DuePlace {
        DuePlace { scheduled_at: self.scheduled_at, id: self.id }
    }

    pub fn position(&self) -> Position {
        Position { sequence: self.sequence, id: self.id }
    }
}

impl Tables {
    fn add(&mut self, row: Row) {
        self.uncommitted.remove(&row.sequence);
        self.places.insert(row.id, row.position());
        if let Some(key) = &row.key {
            self.by_key.entry(key.clone()).or_default().insert(row.position());
        }
        self.changed.push(row.position());
        self.rows.insert(row.position(), row);
    }

    fn update_due_index(&mut self) {
        for row in self.changed.drain(..).filter_map(|position| self.rows.get(&position)) {
            if row.scheduled_at > row.created_at && matches!(row.state, State::Pending | State::Processing) {
                self.by_due_time.insert(row.due_place(), row.position());
            }
        }
    }

    pub fn find(&mut self, id: Uuid) -> Option<&mut Row> {
        let row = self.rows.get_mut(self.places.get(&id)?)?;
        self.by_due_time.remove(&row.due_place());
        self.changed.push(row.position());
        Some(row)
    }

    pub fn get(&self, id: Uuid) -> Option<&Row> {
        self.rows.get(self.places.get(&id)?)
    }

    pub fn first_due(&self, id: Uuid) -> Option<i64> {
        let row = self.get(id)?;
        let saved = self.first_due.get(&id).copied().unwrap_or(row.created_at);
        Some(if row.attempt == 0 && row.crashes == 0 { row.scheduled_at } else { saved }.max(row.created_at))
    }

    fn keep_first_due(&mut self, id: Uuid) {
        self.first_due.extend(self.first_due(id).map(|due| (id, due)));
    }

    pub fn remove(&mut self, id: Uuid) -> Option<Row> {
        self.rows.remove(&self.places.remove(&id)?)
    }

    fn lanes_of(&mut self, scope: &str) -> &mut Lanes {
        self.lanes.entry(scope.to_owned()).or_default()
    }
}
