//! Reads the messages that workers name as late, so that causes can say what each one waits for.
//!
//! A healthy Relay runs no statement for it. A description never keeps a cause alive: only the workers' facts do.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_core::{Fault, Uuid, ports::Scope};
use queuebox_engine::{late::LATE, worker::WorkerState};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use crate::{
    ManagementParts,
    audience::Audience,
    causes::{self, late::of_relay},
    explain::{Diagnosis, Explainer},
};

/// How often the worker's state is checked for late messages.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// They are read again after this many times what it took, within the next two bounds.
const REST_FACTOR: u32 = 200;
const REST_MIN: Duration = Duration::from_secs(10);
const REST_MAX: Duration = Duration::from_secs(40);
/// The same factor for users' requests, which anyone who reaches the port can send.
const REST_FACTOR_ON_REQUEST: u32 = 10;
/// How long a request waits for new descriptions.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The first messages of late queues.
#[derive(Debug, Clone, Default)]
pub(crate) struct Diagnoses {
    /// By their ids.
    pub failing: BTreeMap<Uuid, Diagnosis>,
    /// By the name of their Destination, because workers name another message of a growing queue each time.
    pub overdue: BTreeMap<Option<String>, Diagnosis>,
}

/// What was last read of the late messages. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct LateDescriptions {
    diagnoses: watch::Sender<Diagnoses>,
    requested: Arc<Notify>,
}

impl LateDescriptions {
    pub(crate) fn get(&self, audience: Audience) -> Diagnoses {
        let mut diagnoses = self.diagnoses.borrow().clone();
        diagnoses.failing.values_mut().chain(diagnoses.overdue.values_mut()).for_each(|it| it.limit_to(audience));
        diagnoses
    }

    /// Reads them again for a user who waits.
    pub(crate) async fn refresh(&self, state: &WorkerState) {
        if has_old_message(state) && !state.late.is_empty() {
            let mut diagnoses = self.diagnoses.subscribe();
            self.requested.notify_one();
            let _ = timeout(WAIT_MAX, diagnoses.changed()).await;
        }
    }
}

/// Runs until it is dropped.
pub(crate) async fn watch_late_messages(parts: &ManagementParts) {
    let late = &parts.late;
    let mut last: Option<(Instant, Duration)> = None;
    loop {
        let is_requested = timeout(CHECK_EVERY, late.requested.notified()).await.is_ok();
        let state = (parts.state)();
        if !has_old_message(&state) || state.late.is_empty() {
            late.diagnoses.send_replace(Diagnoses::default());
        } else if last.is_some_and(|(ended, took)| ended.elapsed() < rest_after(took, is_requested)) {
            // This releases a request, which then gets the last descriptions.
            late.diagnoses.send_modify(|_| {});
        } else {
            let began = Instant::now();
            match diagnose(parts, &state).await {
                Ok(diagnoses) => _ = late.diagnoses.send_replace(diagnoses),
                Err(fault) => tracing::warn!("cannot read the late messages: {}", fault.detail),
            }
            last = Some((Instant::now(), began.elapsed()));
        }
    }
}

async fn diagnose(parts: &ManagementParts, state: &WorkerState) -> Result<Diagnoses, Fault> {
    let obstacles = &causes::late::obstacles(&parts.relay, state, &causes::find(parts, state, None, Audience::Anyone));
    let explainer = Explainer { history: parts.history.as_ref(), relay: &parts.relay, obstacles };
    let mut diagnoses = Diagnoses::default();
    let first = async |id| Ok::<_, Fault>(explainer.row(Scope::Outbox, id).await?.map(|it| it.first().clone()));
    for (name, late) in of_relay(state) {
        for id in late.failing_examples {
            diagnoses.failing.extend(first(id).await?.map(|it| (id, it)));
        }
        if let Some(overdue) = late.overdue {
            diagnoses.overdue.extend(first(overdue.message).await?.map(|it| (name.map(str::to_owned), it)));
        }
    }
    Ok(diagnoses)
}

fn rest_after(took: Duration, is_requested: bool) -> Duration {
    if is_requested { took * REST_FACTOR_ON_REQUEST } else { (took * REST_FACTOR).max(REST_MIN) }.min(REST_MAX)
}

/// Whether a pending message is old enough to be late. It may only be scheduled.
pub(crate) fn has_old_message(state: &WorkerState) -> bool {
    let outbox = &state.backlog.outbox;
    Duration::from_micros(outbox.oldest_pending_age_us.max(outbox.oldest_due_age_us).unsigned_abs()) >= LATE
}
