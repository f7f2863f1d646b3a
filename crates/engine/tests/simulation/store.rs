//! The store port of one worker: the shared database, reached over a line on which requests and replies get lost.

use std::{
    cell::RefCell,
    collections::{HashMap, HashSet},
    hash::{BuildHasher, Hash},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use foldhash::quality::FixedState;
use queuebox_core::{
    Fault, FaultCode, LaneSet, Uuid,
    message::{Forward, NewInboxRow, Position, PushRow, RowVersion, State},
    ports::{
        Fence, Inbox, Lanes, MessageHistory, Outbox, Pauses, Record, Scope,
        cleanup::{Cleanup, CleanupTarget, Step},
        history::{
            Direction, Edit, Expansion, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Select, Selected,
        },
        inbox::{Admitted, AdmittedAndForwarded, Forwarded, SourceBacklog, StoredMessage},
        lanes::{LaneOwnership, Registration, Take},
        outbox::{
            DeadOfKey, Destinations, Move, OutboxBacklog, Polled, PruneRule, Read, Recovered, Routing, Settle, Writers,
        },
        pauses::Pause,
        schema::{Finding, MigrateOptions, Migrated, Purpose, Schema, SchemaReport},
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{database::Database, faults::Weather};

/// Settles that were written while their worker read, in all worlds of this process: where there are none, the worlds say nothing
/// about them.
pub static SETTLED_BESIDE: AtomicU64 = AtomicU64::new(0);

/// The topic of rows that no read returns.
pub const UNREADABLE: &str = "a.unreadable";

/// For each message that a worker read, what stood before it in its queue.
pub type Ahead = Arc<Mutex<HashMap<Uuid, Vec<Uuid>>>>;

/// The time of a call to the store, the seed of its worker, and its kind.
pub type Call = (i64, u64, &'static str);

thread_local! {
    /// The calls of all workers, while they are recorded. All workers of a world run on the thread of their test.
    static CALLS: RefCell<Option<Vec<Call>>> = const { RefCell::new(None) };
}

/// Runs a world, and returns its calls too.
///
/// They are sorted, because tokio wakes the tasks that watch one value in a random order, within one instant.
pub fn with_calls<T>(world: impl Fn() -> T) -> (T, Vec<Call>) {
    CALLS.set(Some(Vec::new()));
    let result = world();
    let mut calls = CALLS.take().unwrap();
    calls.sort_unstable();
    (result, calls)
}

/// A generator that shares no numbers with those of other seeds.
pub fn generator(seed: impl Hash) -> StdRng {
    StdRng::seed_from_u64(FixedState::default().hash_one(seed))
}

pub struct Line {
    ahead: Ahead,
    pub database: Arc<Database>,
    reads: AtomicBool,
    /// The next poll was put together before its questions, so it may name a lane that has been given away since.
    has_read_lanes: AtomicBool,
    /// Held by a statement that settles children of a fan-out.
    settles_children: tokio::sync::Mutex<()>,
    /// Whether that must be one at a time, as with `onSent: Delete`.
    deletes_parents: bool,
    weather: Weather,
    seed: u64,
    /// One for each kind of call. So a change of one statement does not move the delays and faults of the others.
    generators: Mutex<HashMap<&'static str, StdRng>>,
    /// After this nothing goes wrong any more.
    pub calm: Arc<AtomicBool>,
    /// The process behind this line is dead: its calls never come back.
    pub dead: Arc<AtomicBool>,
    /// Names of calls that do not answer at present.
    pub stuck: Arc<Mutex<HashSet<&'static str>>>,
    /// What the worker listens to, if anything.
    pub notifications: Option<Arc<tokio::sync::Notify>>,
    /// Calls so far.
    pub calls: Arc<Mutex<u32>>,
    /// Rows that the survey has scanned so far.
    pub watched: Arc<Mutex<usize>>,
    /// How long each of its scans takes.
    pub watching_takes: Duration,
    /// How long a statement that makes copies takes.
    pub routing_takes: Duration,
    /// How much longer that takes for each copy.
    pub copy_takes: Duration,
    /// The shortest and the longest delay of a call, in each direction.
    pub delay_min_us: u64,
    pub delay_max_us: u64,
    /// Whether an insert into the inbox can forward its message, as on PostgreSQL.
    pub forwards_directly: bool,
    /// This many outcomes are written next to a running statement. Few make that common in small worlds.
    pub parallel_settles: usize,
    /// The most keys and single rows that one read has asked for.
    pub widest_read: Arc<Mutex<usize>>,
}

impl Line {
    pub fn new(
        database: Arc<Database>,
        weather: Weather,
        seed: u64,
        calm: Arc<AtomicBool>,
        dead: Arc<AtomicBool>,
        ahead: Ahead,
    ) -> Self {
        Self {
            ahead,
            forwards_directly: database.lane_count > 1,
            database,
            reads: AtomicBool::new(false),
            has_read_lanes: AtomicBool::new(false),
            settles_children: Default::default(),
            deletes_parents: seed % 2 == 1,
            weather,
            seed,
            generators: Mutex::default(),
            calm,
            dead,
            stuck: Arc::default(),
            notifications: None,
            calls: Arc::default(),
            watched: Arc::default(),
            watching_takes: Duration::ZERO,
            routing_takes: Duration::ZERO,
            copy_takes: Duration::ZERO,
            delay_min_us: 100,
            delay_max_us: 4_000,
            parallel_settles: 2,
            widest_read: Arc::default(),
        }
    }

    /// Lets each call take about this long.
    pub fn set_round_trip(&mut self, round_trip: Duration) {
        let us = u64::try_from(round_trip.as_micros()).unwrap();
        self.delay_min_us = us * 45 / 100;
        self.delay_max_us = us * 55 / 100;
    }

    /// Lets the database notify this worker.
    pub fn listen(&mut self) {
        self.database.listeners.lock().unwrap().push(self.notifications.insert(Arc::default()).clone());
    }

    /// A call that wakes the workers which are idle, if there are any besides the one that is `changing` something.
    async fn announced<T>(
        &self,
        changing: Option<&Fence>,
        work: impl Fn(&Database) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.call(|database| work(database).inspect(|_| database.wake_workers(changing))).await
    }

    async fn answers(&self, call: &str) {
        while self.stuck.lock().unwrap().contains(call) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn draw<T>(&self, kind: &'static str, draw: impl FnOnce(&mut StdRng) -> T) -> T {
        draw(self.generators.lock().unwrap().entry(kind).or_insert_with(|| generator((self.seed, kind))))
    }

    async fn pause(&self, kind: &'static str) {
        let us = self.draw(kind, |rng| rng.random_range(self.delay_min_us..self.delay_max_us));
        tokio::time::sleep(Duration::from_micros(us)).await;
        if self.dead.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
    }

    fn strikes(&self, kind: &'static str, chance: f64) -> bool {
        chance > 0.0 && !self.calm.load(Ordering::SeqCst) && self.draw(kind, |rng| rng.random_bool(chance))
    }

    /// The answer to a batch that holds a row which a trigger refuses.
    fn refused(&self, mut ids: impl Iterator<Item = Uuid>) -> Result<(), Fault> {
        let percent = u128::from(self.weather.refused);
        let is_refused = !self.calm.load(Ordering::SeqCst) && ids.any(|id| id.as_u128() % 100 < percent);
        if is_refused { Err(Fault::transient(FaultCode::Raised, "a trigger refuses one of the rows")) } else { Ok(()) }
    }

    /// With `onSent: Delete` the last child deletes its parent. Of two statements at a time, each would see a child of
    /// the other as pending, and the parent would stay.
    fn settle_children_alone(&self, settles: &[Settle]) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        let mut tables = self.database.lock();
        let child = settles.iter().find_map(|settle| {
            tables.find(settle.position.id).filter(|row| row.parent_id.is_some()).map(|row| row.id)
        })?;
        let alone = self.settles_children.try_lock().ok();
        if alone.is_none() && self.deletes_parents {
            tables.breaches.push(format!("PARENT: child {child} is settled while another statement settles children"));
        }
        alone
    }

    /// A bug in a store: rows with this topic are found, but a read of them always seems to be cut short.
    fn withhold(&self, polled: &mut Polled) {
        for rows in polled.queues.iter_mut().chain([&mut polled.rows]) {
            let before = rows.len();
            rows.retain(|row| row.topic != UNREADABLE);
            polled.is_cut |= rows.len() < before;
        }
        polled.fronts.retain(|row| row.topic != UNREADABLE);
    }

    fn note_read(&self, ids: impl Iterator<Item = Uuid>) {
        let (mut tables, now) = (self.database.lock(), tokio::time::Instant::now());
        for id in ids {
            tables.read_at.insert(id, now);
            tables.loaded += 1;
        }
    }

    /// The function in which `work` is written names the kind of this call.
    pub async fn call<T>(&self, work: impl Fn(&Database) -> Result<T, Fault>) -> Result<T, Fault> {
        self.call_of_kind(std::any::type_name_of_val(&work), work).await
    }

    async fn call_of_kind<T>(
        &self,
        kind: &'static str,
        work: impl Fn(&Database) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        CALLS.with_borrow_mut(|calls| {
            if let Some(calls) = calls {
                calls.push((self.database.now(), self.seed, kind));
            }
        });
        *self.calls.lock().unwrap() += 1;
        self.pause(kind).await;
        if self.database.is_away.load(Ordering::SeqCst) || self.strikes(kind, self.weather.lost_request) {
            return Err(Fault::transient("lost_request", "the connection was lost"));
        }
        let mut result = work(&self.database);
        self.pause(kind).await;
        if self.strikes(kind, self.weather.doubled) {
            result = work(&self.database);
            self.pause(kind).await;
        }
        if self.strikes(kind, self.weather.lost_reply) {
            return Err(Fault::transient("lost_reply", "the connection was lost"));
        }
        result
    }
}

#[async_trait]
impl Outbox for Line {
    async fn woken(&self) {
        match &self.notifications {
            Some(notifications) => notifications.notified().await,
            None => std::future::pending().await,
        }
    }

    fn is_listening(&self) -> bool {
        self.notifications.is_some()
    }

    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        // The survey only reads, and may do that next to the dispatcher and in lanes that have just been given away.
        if settles.is_empty() && read.is_some_and(|read| read.payload_max == 0) {
            self.has_read_lanes.fetch_or(read.is_some_and(|read| !read.rows.is_empty()), Ordering::SeqCst);
            let polled = self.call_of_kind("survey", |database| database.poll(fence, &[], read)).await?;
            *self.watched.lock().unwrap() += polled.scanned.len();
            if !self.watching_takes.is_zero() {
                tokio::time::sleep(self.watching_takes).await;
            }
            return Ok(polled);
        }
        self.answers("poll").await;
        self.database.polls.fetch_add(1, Ordering::SeqCst);
        let _alone = self.settle_children_alone(settles);
        if let Some(read) = read {
            if !self.has_read_lanes.swap(false, Ordering::SeqCst) && self.weather.keeps_leases() {
                self.database.judge_lanes(fence, read.lanes);
            }
            self.reads.store(true, Ordering::SeqCst);
            let mut widest = self.widest_read.lock().unwrap();
            *widest = (read.queues.len() + read.rows.len()).max(*widest);
        } else if self.reads.load(Ordering::SeqCst) {
            SETTLED_BESIDE.fetch_add(1, Ordering::SeqCst);
        }
        if !settles.is_empty() && self.strikes("lock", self.weather.locked) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let passed = self.database.lock().passed;
        let mut answer = self
            .call(|database| {
                self.refused(settles.iter().map(|settle| settle.position.id))?;
                database.poll(fence, settles, read)
            })
            .await;
        let delay = {
            let tables = self.database.lock();
            tables.time_per_passed * tables.passed.saturating_sub(passed) as u32
        };
        if read.is_some() && !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        if read.is_some() {
            self.reads.store(false, Ordering::SeqCst);
        }
        if let Ok(polled) = &mut answer {
            self.withhold(polled);
            self.note_read(polled.queues.iter().flatten().chain(&polled.rows).chain(&polled.fronts).map(|row| row.id));
            let mut ahead = self.ahead.lock().unwrap();
            for queue in &polled.queues {
                for (place, row) in queue.iter().enumerate() {
                    ahead.insert(row.id, queue[..place].iter().map(|row| row.id).collect());
                }
            }
            for row in &polled.fronts {
                ahead.remove(&row.id);
            }
        }
        answer
    }

    /// Worlds with one lane are of a database that writes one statement after the other.
    fn polls_in_one_statement(&self) -> bool {
        self.database.lane_count > 1
    }

    fn settles_children_in_parallel(&self) -> bool {
        !self.deletes_parents
    }

    fn parallel_settles(&self) -> Option<usize> {
        (self.database.lane_count > 1).then_some(self.parallel_settles)
    }

    async fn claim(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Fault> {
        self.answers("claim").await;
        self.call(|database| {
            // Every other refused row can be claimed, and only its outcome cannot be written.
            self.refused(rows.iter().map(|(position, _)| position.id).filter(|id| id.as_u128() % 200 < 100))?;
            database.claim(fence, rows)
        })
        .await
        .inspect(|claimed| self.note_read(claimed.iter().copied()))
    }

    async fn recover(&self, fence: &Fence, lanes: LaneSet, max_crashes: i32) -> Result<Recovered, Fault> {
        self.call(|database| database.recover(fence, lanes, max_crashes)).await
    }

    async fn move_copies(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
        self.call(|database| database.move_copies(fence, moves)).await
    }

    async fn route(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Fault> {
        self.answers("route").await;
        let copies = |row: &Routing| match &row.to {
            Destinations::Each(children) => children.len() as u32,
            Destinations::One(_) => 0,
        };
        let takes = self.routing_takes + self.copy_takes * rows.iter().map(copies).sum::<u32>();
        if !takes.is_zero() {
            tokio::time::sleep(takes).await;
        }
        self.call(|database| {
            self.refused(rows.iter().map(|row| row.position.id))?;
            database.route(fence, rows)
        })
        .await
    }

    async fn outbox_backlog(&self, _: u64) -> Result<OutboxBacklog, Fault> {
        let (now, tables) = (self.database.now(), self.database.lock());
        let pending = tables.rows.values().filter(|row| matches!(row.state, State::Pending | State::Processing));
        let oldest_pending_age_us = pending.clone().map(|row| (now - row.created_at).max(0)).max().unwrap_or_default();
        let oldest_due_age_us = pending.map(|row| (now - row.scheduled_at).max(0)).max().unwrap_or_default();
        let count = |state| tables.rows.values().filter(|row| row.state == state).count() as u64;
        Ok(OutboxBacklog {
            pending: count(State::Pending) + count(State::Processing),
            dead: count(State::Dead),
            oldest_pending_age_us,
            oldest_due_age_us,
            ..OutboxBacklog::default()
        })
    }

    async fn writers(&self, after: i64) -> Result<Option<Writers>, Fault> {
        if !self.weather.lists_writers {
            return Ok(None);
        }
        self.has_read_lanes.store(true, Ordering::SeqCst);
        self.call(|database| Ok(Some(database.writers(after, self.weather.old_snapshot)))).await
    }

    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
        let age = |id: &Uuid| Some((*id, self.database.now() - self.database.lock().first_due(*id)?));
        self.call(|_| Ok(ids.iter().filter_map(age).collect())).await
    }

    async fn now_us(&self) -> Result<i64, Fault> {
        Ok(self.database.now())
    }
}

#[async_trait]
impl Lanes for Line {
    fn lane_count(&self) -> u8 {
        self.database.lane_count
    }

    fn lane_hash(&self) -> &str {
        "sim"
    }

    async fn register(&self, new: &Registration) -> Result<(), Fault> {
        self.answers("register").await;
        self.announced(None, |database| {
            database.register(new);
            Ok(())
        })
        .await
    }

    async fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault> {
        self.answers("renew").await;
        let renewed = self.call(|database| database.renew(fence, lease_ms)).await;
        self.answers("response to renew").await;
        renewed
    }

    async fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault> {
        self.call(|database| database.set_health(fence, health)).await
    }

    fn scope_name(&self, table: Scope) -> &str {
        if table == Scope::Outbox { "outbox" } else { "inbox" }
    }

    async fn ownership_named(&self, scope: &str) -> Result<LaneOwnership, Fault> {
        self.answers("ownership").await;
        self.call(|database| Ok(database.ownership(scope))).await
    }

    async fn take_named(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault> {
        self.call(|database| database.take(fence, scope, wanted)).await
    }

    async fn give_named(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        self.announced(Some(fence), |database| database.give(fence, scope, lanes, to)).await
    }

    async fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault> {
        self.announced(Some(fence), |database| database.retire(fence, in_recovery)).await
    }

    async fn set_idle(&self, fence: &Fence, idle: bool) -> Result<(), Fault> {
        self.database.set_idle(fence, idle && self.is_listening());
        Ok(())
    }
}

#[async_trait]
impl Pauses for Line {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        self.call(|database| Ok(database.pauses())).await
    }

    async fn set_paused(&self, _: &str, _: bool, _: &str) -> Result<bool, Fault> {
        Ok(false)
    }
}

#[async_trait]
impl Inbox for Line {
    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.admit(batch).await
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        Ok(())
    }

    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault> {
        Ok(self.database.lock().positions.get(&record.scope("inbox")).cloned())
    }

    async fn stream_readers(&self, _: &str) -> Result<Vec<String>, Fault> {
        unreachable!("no source of these tests reads a stream")
    }

    async fn save_record(&self, record: Record<'_>, position: &str) -> Result<(), Fault> {
        assert!(position.len() <= 255, "{position}");
        self.database.lock().positions.insert(record.scope("inbox"), position.to_owned());
        Ok(())
    }

    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.announced(None, |database| Ok(database.admit(batch, &[]).answers)).await
    }

    fn forwards_directly(&self) -> bool {
        self.forwards_directly
    }

    async fn admit_and_forward(
        &self,
        batch: &[NewInboxRow],
        forwards: &[Forward],
    ) -> Result<Option<AdmittedAndForwarded>, Fault> {
        self.announced(None, |database| Ok(Some(database.admit(batch, forwards)))).await
    }

    async fn stored_message(&self, _: &str, _: &str) -> Result<Option<StoredMessage>, Fault> {
        Ok(None)
    }

    /// These tables forward in the order of the inserts. The tests of the inbox judge the order of late webhooks.
    async fn backdate(&self, _: &str, _: &[(&str, i64)]) -> Result<(), Fault> {
        Ok(())
    }

    async fn waiting(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        limit: u32,
        exclude: &[Uuid],
    ) -> Result<Vec<PushRow>, Fault> {
        self.call(|database| database.waiting(fence, lanes, limit, exclude)).await
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        self.announced(None, |database| database.forward(fence, batch)).await
    }

    async fn set_aside(&self, _: &Fence, _: Uuid, _: Option<&str>) -> Result<bool, Fault> {
        Ok(false)
    }

    async fn inbox_backlog(&self, _: u64) -> Result<Vec<SourceBacklog>, Fault> {
        Ok(Vec::new())
    }

    async fn next_push_due_in_us(&self, _: LaneSet) -> Result<Option<i64>, Fault> {
        Ok(None)
    }
}

#[async_trait]
impl MessageHistory for Line {
    fn endpoints(&self) -> Result<Box<dyn queuebox_core::ports::endpoints::Endpoints + '_>, Fault> {
        Ok(Box::new(crate::endpoints::Connection(self)))
    }

    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        // Only the move of a copy needs real pages.
        let is_for_move = filter.states == [State::Pending] || (filter.states.is_empty() && filter.includes_locked);
        if table == Scope::Inbox || !is_for_move {
            return Ok(Vec::new());
        }
        self.call(|database| Ok(database.page(filter, direction, after, limit))).await
    }

    async fn select(&self, _: Scope, _: &Select) -> Result<Selected, Fault> {
        unreachable!("only users replay rows")
    }

    async fn set_destinations(&self, _: &[Uuid], _: Option<&str>) -> Result<(), Fault> {
        unreachable!("no world replays rows, or replaces a destination that holds keys")
    }

    async fn entry(&self, _: Scope, _: Uuid, _: u64) -> Result<Option<HistoryEntry>, Fault> {
        Ok(None)
    }

    async fn requeue(&self, _: Scope, _: &[Uuid], _: &[State]) -> Result<Vec<Uuid>, Fault> {
        Ok(Vec::new())
    }

    async fn expand(&self, _: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        Ok(Vec::new())
    }

    async fn discard(&self, _: Scope, _: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        Ok(Vec::new())
    }

    async fn edit(&self, _: Scope, _: Uuid, _: Edit<'_>) -> Result<bool, Fault> {
        unreachable!("only users edit rows")
    }

    async fn erase(&self, _: Scope, _: &[Uuid], _: &str) -> Result<(), Fault> {
        unimplemented!("not used here")
    }

    async fn cancel(&self, _: Scope, _: &[Uuid], _: &str) -> Result<Vec<Uuid>, Fault> {
        unreachable!("tested on real databases")
    }

    async fn count_failed(&self, _: Scope, _: u64) -> Result<Vec<(String, u64)>, Fault> {
        Ok(Vec::new())
    }

    async fn first_dead_letters(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        self.has_read_lanes.store(true, Ordering::SeqCst);
        self.call(|database| Ok(database.dead_letters(keys))).await
    }

    async fn waiting_rows(&self, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
        self.call(|database| Ok(database.waiting_rows(query))).await
    }

    async fn undelivered(&self, _: Scope, _: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault> {
        unimplemented!("not used here")
    }

    fn cleanup(&self, target: CleanupTarget) -> Box<dyn Cleanup + '_> {
        let (Scope::Outbox, PruneRule::OlderThan(age_ms)) = (target.table, target.rule) else {
            unreachable!("tested on real databases")
        };
        Box::new(OutboxCleanup { line: self, state: target.state, age_us: age_ms.cast_signed() * 1_000 })
    }
}

/// Deletes the old rows of the outbox in one step.
struct OutboxCleanup<'a> {
    line: &'a Line,
    state: State,
    age_us: i64,
}

#[async_trait]
impl Cleanup for OutboxCleanup<'_> {
    async fn step(&mut self) -> Result<Step, Fault> {
        let delete = |database: &Database| {
            let (before, mut tables) = (database.now() - self.age_us, database.lock());
            let old = tables.rows.extract_if(.., |_, row| row.state == self.state && row.created_at < before);
            Ok(Step { deleted: old.count() as u64, skipped: Vec::new(), is_last: true })
        };
        self.line.call(delete).await
    }

    fn abandon_pass(&mut self) {}
}

#[async_trait]
impl Schema for Line {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn ping(&self) -> Result<(), Fault> {
        Ok(())
    }

    async fn migrate(&self, _: MigrateOptions) -> Result<Migrated, Fault> {
        Ok(Migrated::default())
    }

    async fn check(&self) -> Result<SchemaReport, Fault> {
        Ok(SchemaReport::default())
    }

    fn grants(&self, _: &str, _: Purpose) -> Vec<String> {
        Vec::new()
    }

    async fn examine(&self) -> Result<Vec<Finding>, Fault> {
        Ok(Vec::new())
    }

    fn pool(&self) -> (u32, u32, u32) {
        (0, 0, 0)
    }

    async fn close(&self) {}
}
