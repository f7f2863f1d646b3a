//! Keeps a recent [sample](sample) of the outbox's late messages, from which causes name messages.
//!
//! The tables are read only while a message is late, or when a user asks. So a healthy Relay runs no statement for it.

mod sample;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_engine::worker::WorkerState;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

pub(crate) use self::sample::{LateGroup, Sample};
use crate::{
    ManagementParts,
    causes::{self, LATE},
    explain::{Explainer, Obstacles},
    privacy,
};

/// How often the worker's counts are checked for late messages.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The next sample is taken after this many times what the last one took, within the next two bounds.
const REST_FACTOR: u32 = 200;
const REST_MIN: Duration = Duration::from_secs(10);
const REST_MAX: Duration = Duration::from_secs(40);
/// The same factor for users' requests, which anyone who reaches the port can send.
const REST_FACTOR_ON_REQUEST: u32 = 10;
/// How long a request waits for a new sample.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The last sample. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct LateMessages {
    sample: watch::Sender<Sample>,
    requested: Arc<Notify>,
    hides_user_data: bool,
}

impl LateMessages {
    /// Returns a view whose messages have no keys, and of errors only the HTTP status.
    pub(crate) fn without_user_data(&self) -> Self {
        Self { hides_user_data: true, ..self.clone() }
    }

    pub(crate) fn sample(&self) -> Sample {
        let mut sample = self.sample.borrow().clone();
        if self.hides_user_data {
            let groups = sample.failing.values_mut().chain(sample.due.values_mut());
            groups.flat_map(|group| &mut group.examples).for_each(|it| it.hide_user_data());
        }
        sample
    }

    /// Takes a new sample for a user who waits for it.
    pub(crate) async fn refresh(&self, state: &WorkerState) {
        if has_old_message(state) {
            let mut samples = self.sample.subscribe();
            self.requested.notify_one();
            let _ = timeout(WAIT_MAX, samples.changed()).await;
        }
    }
}

/// Runs until it is dropped.
pub(crate) async fn watch_late_messages(parts: &ManagementParts) {
    let (late, public) = (&parts.late, privacy::public_parts(parts));
    let mut last: Option<(Instant, Duration)> = None;
    loop {
        let is_requested = timeout(CHECK_EVERY, late.requested.notified()).await.is_ok();
        let state = (public.state)();
        let had_failures = !late.sample.borrow().failing.is_empty();
        if !has_old_message(&state) || !(is_requested || had_failures || suspects_late_message(&state)) {
            late.sample.send_replace(Sample::default());
            (parts.share_obstacles)(BTreeMap::new());
            continue;
        }
        if last.is_some_and(|(ended, took)| ended.elapsed() < rest_after(took, is_requested)) {
            // This releases a request, which then gets the last sample.
            late.sample.send_modify(|_| {});
            continue;
        }
        let began = Instant::now();
        let own = causes::late::own_obstacles(&parts.relay, &state, &causes::find(&public, &state, None));
        let mut obstacles = Obstacles::default();
        obstacles.add(&[], own.clone());
        obstacles.add(&[], state.lease.health.obstacles_of_others.clone());
        let explainer = Explainer { history: parts.history.as_ref(), relay: &parts.relay, obstacles: &obstacles };
        match sample::take(explainer, state.dispatcher.first_free_row).await {
            Ok(sample) => _ = late.sample.send_replace(sample),
            Err(fault) => tracing::warn!("cannot read which messages are late: {}", fault.detail),
        }
        (parts.share_obstacles)(own);
        last = Some((Instant::now(), began.elapsed()));
    }
}

fn rest_after(took: Duration, is_requested: bool) -> Duration {
    if is_requested { took * REST_FACTOR_ON_REQUEST } else { (took * REST_FACTOR).max(REST_MIN) }.min(REST_MAX)
}

/// Whether a pending message is old enough to be late. It may only be scheduled.
pub(crate) fn has_old_message(state: &WorkerState) -> bool {
    let outbox = &state.backlog.outbox;
    is_late(outbox.oldest_pending_age_us.max(outbox.oldest_due_age_us))
}

/// Whether a message has been due for a while that waits neither for a dead letter nor for a failing endpoint.
pub(crate) fn has_overdue_message(state: &WorkerState) -> bool {
    is_late(state.backlog.outbox.oldest_due_age_us)
}

fn suspects_late_message(state: &WorkerState) -> bool {
    let mut retries = state.dispatcher.destinations.iter().filter_map(|it| it.retries_until);
    has_overdue_message(state) || retries.any(|until| until.elapsed() < REST_MIN)
}

fn is_late(age_us: i64) -> bool {
    Duration::from_micros(age_us.unsigned_abs()) >= LATE
}
