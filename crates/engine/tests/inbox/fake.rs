//! An inbox, an outbox and finished rows in memory, with faults on demand.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, LaneSet, Uuid,
    message::{Consumption, Forward, NewInboxRow, PushRow, State},
    ports::{
        Admitted, Fence, Inbox, MessageHistory, Record, Scope,
        cleanup::{Cleanup, CleanupTarget, Step},
        history::{
            Direction, Edit, Expansion, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Select, Selected,
        },
        inbox::{AdmittedAndForwarded, Forwarded, SourceBacklog, StoredMessage},
        outbox::{DeadOfKey, PruneRule},
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};
use queuebox_engine::inbox::observer::{InboxEvent, InboxObserver};
use tokio::{sync::Notify, time::Instant};

/// A stored row.
#[derive(Debug, Clone)]
pub struct Stored {
    pub row: NewInboxRow,
    pub state: State,
    pub created_at_us: i64,
    pub scheduled_at_us: i64,
    pub crashes: i32,
    pub last_error: Option<String>,
}

type AdmitHook = Box<dyn Fn(&[NewInboxRow]) -> Result<(), Fault> + Send + Sync>;
pub type RefuseHook = Box<dyn Fn(&NewInboxRow) -> Option<Admitted> + Send + Sync>;

/// The database.
#[derive(Default)]
pub struct FakeInbox {
    rows: Arc<Mutex<Vec<Stored>>>,
    outbox: Arc<Mutex<Vec<Forward>>>,
    /// Sizes of the batches that were asked for.
    pub batches: Mutex<Vec<usize>>,
    /// Fails whole batches.
    pub on_admit: Mutex<Option<AdmitHook>>,
    /// Answers single rows.
    pub on_row: Mutex<Option<RefuseHook>>,
    /// The next look-up of a stored message fails with this.
    pub lookup_fault: Mutex<Option<Fault>>,
    /// The next insert stores its rows, and then fails with this.
    pub lost_response: Mutex<Option<Fault>>,
    /// How long an insert takes.
    pub admit_takes: Mutex<Duration>,
    /// Inserts of this key wait until it is notified.
    pub hanging_key: Mutex<Option<(String, Arc<Notify>)>>,
    pub busy: AtomicUsize,
    pub busiest: AtomicUsize,
    /// The outbox refuses this topic.
    pub refused_topic: Mutex<Option<String>>,
    /// Every call of the relay fails with this.
    pub relay_fault: Mutex<Option<Fault>>,
    /// These rows are taken by somebody else between read and mark.
    pub stolen: Mutex<HashSet<Uuid>>,
    /// Held by every forward.
    pub forward_gate: Mutex<Option<Arc<Notify>>>,
    /// No row is in the lanes of this worker.
    pub has_other_lanes: AtomicBool,
    pub waiting_calls: AtomicUsize,
    /// Calls of `admit_and_forward`.
    pub direct_calls: AtomicUsize,
    /// A trigger refuses to change inbox rows by themselves.
    pub refuses_updates: AtomicBool,
    /// A trigger sets the rows of this topic back to pending after they were forwarded.
    pub reset_topic: Mutex<Option<String>>,
    /// Every position that was saved, whatever its source.
    pub positions: Mutex<Vec<String>>,
    takeovers: Mutex<Vec<String>>,
    started: Mutex<Option<Instant>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap()
}

impl FakeInbox {
    pub fn new() -> Arc<Self> {
        let inbox = Self::default();
        *lock(&inbox.started) = Some(Instant::now());
        Arc::new(inbox)
    }

    /// The same tables, with faults of their own.
    pub fn for_another_worker(&self) -> Arc<Self> {
        let started = Mutex::new(*lock(&self.started));
        Arc::new(Self { rows: self.rows.clone(), outbox: self.outbox.clone(), started, ..Self::default() })
    }

    pub fn now_us(&self) -> i64 {
        lock(&self.started).unwrap().elapsed().as_micros() as i64
    }

    pub fn rows(&self) -> Vec<Stored> {
        lock(&self.rows).clone()
    }

    pub fn only_row(&self) -> Stored {
        let rows = self.rows();
        assert_eq!(rows.len(), 1, "{rows:#?}");
        rows[0].clone()
    }

    pub fn keys(&self) -> Vec<String> {
        self.rows().into_iter().map(|stored| stored.row.idempotency_key).collect()
    }

    pub fn outbox(&self) -> Vec<Forward> {
        lock(&self.outbox).clone()
    }

    /// Inserts as a manual statement would.
    pub fn insert(&self, row: NewInboxRow) {
        let now = self.now_us();
        lock(&self.rows).push(Stored {
            scheduled_at_us: now + row.delay_us,
            row,
            state: State::Pending,
            created_at_us: now,
            crashes: 0,
            last_error: None,
        });
    }

    /// Ends the row with this key, as a manual statement would.
    pub fn dead_letter(&self, key: &str) {
        let mut rows = lock(&self.rows);
        rows.iter_mut().find(|stored| stored.row.idempotency_key == key).unwrap().state = State::Dead;
    }

    fn relay_fault(&self, fence: &Fence) -> Result<(), Fault> {
        if fence.worker != "me" {
            return Err(Fault::fenced("not registered"));
        }
        lock(&self.relay_fault).clone().map_or(Ok(()), Err)
    }
}

/// A pushed row without anything special.
pub fn push_row(key: &str) -> NewInboxRow {
    NewInboxRow {
        id: Uuid::now_v7(),
        source: "orders".into(),
        idempotency_key: key.into(),
        aggregate_id: None,
        event_type: None,
        payload: "{}".into(),
        format: Default::default(),
        headers: "{}".into(),
        correlation_id: None,
        consumption: Consumption::Push,
        topic: Some("t".into()),
        trace_parent: None,
        delay_us: 0,
        published_at_us: None,
        dead: None,
    }
}

impl FakeInbox {
    /// A test has one record besides that of a takeover.
    fn saved(&self, record: Record<'_>) -> std::sync::MutexGuard<'_, Vec<String>> {
        lock(if matches!(record, Record::Takeover { .. }) { &self.takeovers } else { &self.positions })
    }
}

#[async_trait]
impl Inbox for FakeInbox {
    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.admit(batch).await
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        lock(&self.on_admit).as_ref().map_or(Ok(()), |hook| hook(&[]))
    }

    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault> {
        Ok(self.saved(record).last().cloned())
    }

    async fn stream_readers(&self, _: &str) -> Result<Vec<String>, Fault> {
        unreachable!("no source of these tests reads a stream")
    }

    async fn save_record(&self, record: Record<'_>, content: &str) -> Result<(), Fault> {
        self.saved(record).push(content.to_owned());
        Ok(())
    }

    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        lock(&self.batches).push(batch.len());
        let busy = self.busy.fetch_add(1, Ordering::SeqCst) + 1;
        self.busiest.fetch_max(busy, Ordering::SeqCst);
        let takes = *lock(&self.admit_takes);
        if !takes.is_zero() {
            tokio::time::sleep(takes).await;
        }
        let hanging = lock(&self.hanging_key).clone();
        if let Some((_, until)) = hanging.filter(|(key, _)| batch.iter().any(|row| row.idempotency_key == *key)) {
            until.notified().await;
        }
        self.busy.fetch_sub(1, Ordering::SeqCst);
        if let Some(hook) = &*lock(&self.on_admit) {
            hook(batch)?;
        }
        let now = self.now_us();
        let mut rows = lock(&self.rows);
        let mut answers = Vec::new();
        for (index, row) in batch.iter().enumerate() {
            let special = lock(&self.on_row).as_ref().and_then(|hook| hook(row));
            let is_stored = |stored: &Stored| {
                (&stored.row.source, &stored.row.idempotency_key) == (&row.source, &row.idempotency_key)
            };
            answers.push(match special {
                Some(answer) => answer,
                None if rows.iter().any(is_stored) => Admitted::Duplicate,
                None => {
                    let receipt = now + index as i64;
                    rows.push(Stored {
                        row: row.clone(),
                        state: if row.dead.is_some() { State::Dead } else { State::Pending },
                        created_at_us: receipt,
                        scheduled_at_us: row.published_at_us.map_or(receipt, |time| time.min(receipt)) + row.delay_us,
                        crashes: 0,
                        last_error: row.dead.clone(),
                    });
                    Admitted::New(row.id)
                }
            });
        }
        lock(&self.lost_response).take().map_or(Ok(answers), Err)
    }

    fn forwards_directly(&self) -> bool {
        true
    }

    /// Leaves every message with an aggregate pending.
    async fn admit_and_forward(
        &self,
        batch: &[NewInboxRow],
        forwards: &[Forward],
    ) -> Result<Option<AdmittedAndForwarded>, Fault> {
        self.direct_calls.fetch_add(1, Ordering::SeqCst);
        if forwards.iter().any(|forward| Some(&forward.topic) == lock(&self.refused_topic).as_ref()) {
            return Ok(None);
        }
        let answers = self.admit(batch).await?;
        let mut forwarded = Vec::new();
        for stored in lock(&self.rows).iter_mut().filter(|stored| stored.row.aggregate_id.is_none()) {
            if let Some(forward) = forwards.iter().find(|forward| forward.inbox_id == stored.row.id) {
                stored.state = State::Processed;
                lock(&self.outbox).push(forward.clone());
                forwarded.push(stored.row.id);
            }
        }
        Ok(Some(AdmittedAndForwarded { answers, forwarded }))
    }

    async fn stored_message(&self, source: &str, key: &str) -> Result<Option<StoredMessage>, Fault> {
        lock(&self.lookup_fault).take().map_or(Ok(()), Err)?;
        let rows = lock(&self.rows);
        let mut rows = rows.iter().map(|stored| &stored.row);
        Ok(rows.find(|row| row.source == source && row.idempotency_key == key).map(|row| StoredMessage {
            id: row.id,
            payload: String::from_utf8_lossy(&row.payload).into_owned(),
            headers: row.headers.clone(),
            is_erased: false,
        }))
    }

    async fn backdate(&self, source: &str, due_in_us: &[(&str, i64)]) -> Result<(), Fault> {
        for stored in lock(&self.rows).iter_mut().filter(|stored| stored.row.source == source) {
            if let Some((_, us)) = due_in_us.iter().find(|(key, _)| *key == stored.row.idempotency_key) {
                stored.scheduled_at_us = stored.scheduled_at_us.min(self.now_us() + us);
            }
        }
        Ok(())
    }

    async fn waiting(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        limit: u32,
        exclude: &[Uuid],
    ) -> Result<Vec<PushRow>, Fault> {
        self.waiting_calls.fetch_add(1, Ordering::SeqCst);
        self.relay_fault(fence)?;
        assert!(!lanes.is_empty(), "nobody asks for nothing");
        let now = self.now_us();
        let mut due: Vec<Stored> = self.rows();
        due.retain(|stored| {
            stored.state == State::Pending
                && stored.row.consumption == Consumption::Push
                && stored.scheduled_at_us <= now
                && !self.has_other_lanes.load(Ordering::SeqCst)
                && !exclude.contains(&stored.row.id)
        });
        due.sort_by_key(|stored| (stored.scheduled_at_us, stored.created_at_us, stored.row.id));
        due.truncate(limit as usize);
        Ok(due
            .into_iter()
            .map(|stored| PushRow {
                id: stored.row.id,
                source: stored.row.source,
                idempotency_key: stored.row.idempotency_key,
                aggregate_id: stored.row.aggregate_id,
                event_type: stored.row.event_type,
                topic: stored.row.topic,
                headers: stored.row.headers,
                correlation_id: stored.row.correlation_id,
                trace_parent: stored.row.trace_parent,
                crashes: stored.crashes,
                unreadable: None,
            })
            .collect())
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        let gate = lock(&self.forward_gate).clone();
        if let Some(gate) = gate {
            gate.notified().await;
        }
        self.relay_fault(fence)?;
        let refused = lock(&self.refused_topic).clone();
        if batch.iter().any(|forward| refused.as_ref() == Some(&forward.topic)) {
            return Err(Fault::refused("check_violation", "the outbox says no"));
        }
        let mut done = Forwarded::default();
        let mut rows = lock(&self.rows);
        for forward in batch {
            let stolen = lock(&self.stolen).contains(&forward.inbox_id);
            let row =
                rows.iter_mut().find(|stored| stored.row.id == forward.inbox_id && stored.state == State::Pending);
            match row {
                Some(stored) if !stolen => {
                    if lock(&self.reset_topic).as_ref() != Some(&forward.topic) {
                        stored.state = State::Processed;
                    }
                    lock(&self.outbox).push(forward.clone());
                }
                Some(stored) => {
                    stored.state = State::Processed;
                    done.lost.push(forward.inbox_id);
                }
                None => done.lost.push(forward.inbox_id),
            }
        }
        Ok(done)
    }

    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault> {
        self.relay_fault(fence)?;
        if self.refuses_updates.load(Ordering::SeqCst) {
            return Err(Fault::transient(FaultCode::Raised, "a trigger refuses the update"));
        }
        let mut rows = lock(&self.rows);
        let Some(stored) = rows.iter_mut().find(|stored| stored.row.id == id && stored.state == State::Pending) else {
            return Ok(false);
        };
        match error {
            Some(error) => {
                stored.state = State::Dead;
                stored.last_error = Some(error.to_owned());
            }
            None => stored.crashes += 1,
        }
        Ok(true)
    }

    async fn inbox_backlog(&self, _: u64) -> Result<Vec<SourceBacklog>, Fault> {
        Ok(Vec::new())
    }

    async fn next_push_due_in_us(&self, _: LaneSet) -> Result<Option<i64>, Fault> {
        let now = self.now_us();
        let pending = self.rows().into_iter().filter(|stored| stored.state == State::Pending);
        Ok(pending.map(|stored| (stored.scheduled_at_us - now).max(0)).min())
    }
}

/// Finished rows by state, with faults on demand.
#[derive(Default)]
pub struct FakeLedger {
    /// Calls: table, state, rule.
    pub calls: Mutex<Vec<(Scope, State, PruneRule)>>,
    /// Rows that are left, per call order of state.
    pub left: Mutex<Vec<(State, u64)>>,
    /// This many calls fail first.
    pub failures: AtomicUsize,
}

impl FakeLedger {
    fn fail(&self) -> Result<(), Fault> {
        if self.failures.load(Ordering::SeqCst) > 0 {
            self.failures.fetch_sub(1, Ordering::SeqCst);
            return Err(Fault::transient("deadlock", "chosen as the victim"));
        }
        Ok(())
    }
}

#[async_trait]
impl MessageHistory for FakeLedger {
    async fn page(
        &self,
        _: Scope,
        _: &HistoryFilter,
        _: Direction,
        _: Option<HistoryCursor>,
        _: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        unimplemented!("not used here")
    }

    async fn select(&self, _: Scope, _: &Select) -> Result<Selected, Fault> {
        unimplemented!("not used here")
    }

    async fn set_destinations(&self, _: &[Uuid], _: Option<&str>) -> Result<(), Fault> {
        unreachable!("only users replay rows")
    }

    async fn entry(&self, _: Scope, _: Uuid, _: u64) -> Result<Option<HistoryEntry>, Fault> {
        unimplemented!("not used here")
    }

    async fn requeue(&self, _: Scope, _: &[Uuid], _: &[State]) -> Result<Vec<Uuid>, Fault> {
        unimplemented!("not used here")
    }

    async fn expand(&self, _: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        Ok(Vec::new())
    }

    async fn discard(&self, _: Scope, _: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        unimplemented!("not used here")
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
        unreachable!("tested on real databases")
    }

    async fn first_dead_letters(&self, _: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        unimplemented!("not used here")
    }

    async fn waiting_rows(&self, _: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
        unimplemented!("not used here")
    }

    async fn undelivered(&self, _: Scope, _: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault> {
        unimplemented!("not used here")
    }

    fn cleanup(&self, target: CleanupTarget) -> Box<dyn Cleanup + '_> {
        Box::new(FakeCleanup { ledger: self, target })
    }
}

struct FakeCleanup<'a> {
    ledger: &'a FakeLedger,
    target: CleanupTarget,
}

#[async_trait]
impl Cleanup for FakeCleanup<'_> {
    async fn step(&mut self) -> Result<Step, Fault> {
        let CleanupTarget { table, state, rule, batch_size, .. } = self.target;
        self.ledger.fail()?;
        lock(&self.ledger.calls).push((table, state, rule));
        let mut step = Step { is_last: true, ..Step::default() };
        if let Some((_, rows)) = lock(&self.ledger.left).iter_mut().find(|(of, _)| *of == state) {
            step.deleted = (*rows).min(u64::from(batch_size));
            *rows -= step.deleted;
            step.is_last = *rows == 0;
        }
        Ok(step)
    }

    fn abandon_pass(&mut self) {}
}

/// Remembers what was counted, as text.
#[derive(Default)]
pub struct Counted(Mutex<Vec<String>>);

impl InboxObserver for Counted {
    fn observe(&self, event: &InboxEvent<'_>) {
        lock(&self.0).push(match event {
            InboxEvent::Rejected(rejection) => rejection.as_str().to_owned(),
            InboxEvent::ForwardFailed { fault } => format!("forward failed: {}", fault.code),
            InboxEvent::Cleaned { table, took: Some(_), .. } => format!("cleaned {table:?}"),
            InboxEvent::Arrived { outcome, .. } => format!("source: {outcome:?}"),
            InboxEvent::PathRead { .. } | InboxEvent::WebhookRefused { .. } | InboxEvent::RefusedAgain { .. } => {
                format!("source: {event:?}")
            }
            other => format!("{other:?}"),
        });
    }
}

impl Counted {
    pub fn count(&self, of: &str) -> usize {
        lock(&self.0).iter().filter(|event| event.starts_with(of)).count()
    }

    /// The events of the whole inbox, without those that describe one source.
    pub fn all(&self) -> Vec<String> {
        lock(&self.0).iter().filter(|event| !event.starts_with("source: ")).cloned().collect()
    }
}
