//! Stores the waiting webhooks of a source when the inbox takes them.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use queuebox_core::{Class, ports::Admission};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};

use super::{DueAt, Index, Job, Late};
use crate::inbox::intake::{
    candidate::Candidate,
    writer::{Patience, Writer},
};

/// The pause after a failure, and between two looks at the suspects.
const PAUSE: Duration = Duration::from_millis(250);
/// The time limit of one try, unless `inbox.storeTimeout` is longer.
const TRY_MAX: Duration = Duration::from_secs(10);
/// A webhook becomes a suspect when it has failed this often although the inbox accepted inserts.
const FAILURES_MAX: u32 = 3;
/// A suspect is tried at this interval, and given up after this many failures.
const SUSPECT_PAUSE: Duration = Duration::from_secs(5);
const SUSPECT_FAILURES_MAX: u32 = 120;

/// Stores the late webhooks of one source.
pub(super) struct Task {
    writer: Arc<Writer>,
    index: watch::Sender<Index>,
    waiting: VecDeque<Late>,
    suspects: VecDeque<Late>,
    /// The highest number of a webhook that was tried.
    tried_up_to: u64,
    /// Stored rows that still have the time of their insert. No later row is dated before them.
    undated: Vec<DueAt>,
}

impl Task {
    pub(super) fn new(writer: Arc<Writer>, index: watch::Sender<Index>) -> Self {
        Self { writer, index, waiting: VecDeque::new(), suspects: VecDeque::new(), tried_up_to: 0, undated: Vec::new() }
    }

    pub(super) async fn run(mut self, mut arrivals: mpsc::UnboundedReceiver<Job>) {
        loop {
            if self.waiting.is_empty() && self.suspects.is_empty() {
                self.undated.clear();
                let Some(first) = arrivals.recv().await else { return };
                self.accept(first);
            }
            self.accept_all(&mut arrivals);
            self.backdate().await;
            let is_due = self.suspects.front().is_some_and(|suspect| suspect.due <= Instant::now());
            let has_work = is_due || !self.waiting.is_empty();
            if !has_work && self.suspects.is_empty() {
                continue;
            }
            // Failures during an outage say nothing about a webhook.
            if !has_work || timeout(TRY_MAX, self.writer.parts.admissions.prove_writable()).await != Ok(Ok(())) {
                sleep(PAUSE).await;
                continue;
            }
            self.accept_all(&mut arrivals);
            let mut group = self.next_group();
            self.try_once(&mut group).await;
            self.undated.extend(group.iter().flat_map(|late| late.webhook.stored()));
            self.backdate().await;
            if !self.put_back(group) {
                sleep(PAUSE).await;
            }
        }
    }

    fn accept(&mut self, job: Job) {
        match job {
            Job::Store(late) => self.waiting.push_back(late),
            Job::Backdate(rows) => self.undated.extend(rows),
        }
    }

    fn accept_all(&mut self, arrivals: &mut mpsc::UnboundedReceiver<Job>) {
        while let Ok(job) = arrivals.try_recv() {
            self.accept(job);
        }
    }

    /// The first waiting webhooks, or else one suspect.
    fn next_group(&mut self) -> Vec<Late> {
        if self.waiting.is_empty() {
            return Vec::from_iter(self.suspects.pop_front());
        }
        let rows_max = self.writer.parts.admissions.limits().flush_rows_max;
        let single = self.waiting.iter().take(rows_max).take_while(|late| late.webhook.can_share_a_try()).count();
        self.waiting.drain(..single.max(1)).collect()
    }

    async fn try_once(&self, group: &mut [Late]) {
        let now = Instant::now();
        let patience =
            Patience { retry_until: now, wait_until: Some(now + TRY_MAX.max(self.writer.config.store_within)) };
        let is_alone = group.len() == 1;
        let mut candidates = Vec::from_iter(group.iter_mut().flat_map(|late| &mut late.webhook.candidates));
        if is_alone {
            self.writer.store_together(&mut candidates, patience).await;
        } else {
            self.writer.store_each(&mut candidates, patience).await;
        }
    }

    /// Dates the stored rows. The insert cannot do that: an abandoned try or another worker may have made the row.
    async fn backdate(&mut self) {
        if self.undated.is_empty() {
            return;
        }
        let Writer { config, parts, warnings, .. } = &*self.writer;
        let now_us = parts.ids.now_us();
        let due_in_us = Vec::from_iter(self.undated.iter().map(|(key, due_at_us)| (key.as_str(), due_at_us - now_us)));
        match parts.admissions.inbox().backdate(&config.name, &due_in_us).await {
            Ok(()) => self.undated.clear(),
            Err(fault) if warnings.may("backdate") => {
                tracing::warn!(source = config.name, %fault, "cannot sort late webhooks among those of other workers");
            }
            Err(_) => {}
        }
    }

    /// Keeps the webhooks of a try that need another one. Returns false if some of them still wait at the front.
    fn put_back(&mut self, group: Vec<Late>) -> bool {
        let last_number = group.last().map_or(0, |late| late.number);
        let mut ended = Vec::new();
        let mut again = Vec::new();
        for mut late in group {
            let failure =
                late.webhook.candidates.iter().find(|candidate| candidate.is_open()).map(Candidate::admission);
            if matches!(&failure, Some(Admission::Failed(fault)) if fault.class != Class::NotConnected) {
                late.failures += 1;
            }
            if failure.is_none() || late.failures >= SUSPECT_FAILURES_MAX {
                ended.push((late.number, late.webhook.identity));
            } else if late.failures >= FAILURES_MAX {
                late.due = Instant::now() + SUSPECT_PAUSE;
                late.sign_of_outage = None;
                self.suspects.push_back(late);
            } else {
                again.push(late);
            }
        }
        let has_moved = again.is_empty();
        for late in again.into_iter().rev() {
            self.waiting.push_front(late);
        }
        self.tried_up_to = self.tried_up_to.max(last_number);
        let settled_up_to = self.waiting.front().map_or(self.tried_up_to, |first| first.number - 1);
        self.index.send_modify(|index| {
            index.settled_up_to = settled_up_to;
            index.aggregates.retain(|_, number| *number > settled_up_to);
            for (number, identity) in &ended {
                index.numbers.remove(identity);
                index.received_at_us.remove(number);
            }
            index.report(&self.writer);
            if index.received_at_us.is_empty() {
                tracing::info!(source = self.writer.config.name, "no webhook waits in memory any more");
            }
        });
        has_moved
    }
}
