//! Records since when each cause lasts, and logs when one begins and ends.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::{
    ManagementParts, Readiness,
    causes::{self, Cause, words},
    database_check::DatabaseCheck,
};

/// How often to look for causes.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Causes that last for less are not logged.
const WORTH_A_LINE: Duration = Duration::from_secs(3);

/// Records causes over time. Clones share the record.
#[derive(Debug, Clone, Default)]
pub struct CauseLog(Arc<Mutex<BTreeMap<String, Seen>>>);

#[derive(Debug, Clone, Copy)]
struct Seen {
    since: Instant,
    is_logged: bool,
}

impl CauseLog {
    /// Adds the time since when each cause was seen, if it is not known otherwise.
    pub(crate) fn date(&self, causes: &mut [Cause]) {
        let mut seen = self.seen();
        for cause in causes.iter_mut().filter(|cause| cause.is_timed) {
            let since = cause.since.unwrap_or_else(Instant::now);
            let seen = seen.entry(cause.what.clone()).or_insert(Seen { since, is_logged: false });
            cause.since.get_or_insert(seen.since);
        }
    }

    /// Removes causes that have ended, and logs those that have lasted for a while or have ended.
    fn log(&self, causes: &[Cause]) {
        let mut seen = self.seen();
        seen.retain(|what, seen| {
            let lasts = causes.iter().any(|cause| cause.what == *what);
            if !lasts && seen.is_logged {
                tracing::info!(lasted = words(seen.since.elapsed()), "over: {what}");
            }
            lasts
        });
        for cause in causes {
            let Some(seen) = seen.get_mut(&cause.what) else { continue };
            if !seen.is_logged && seen.since.elapsed() >= WORTH_A_LINE {
                seen.is_logged = true;
                tracing::warn!("messages wait: {}", cause.message());
            }
        }
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<String, Seen>> {
        self.0.lock()
    }
}

/// Looks for causes until the worker stops.
pub async fn watch_causes(parts: ManagementParts) {
    tokio::select! {
        biased;
        () = log_causes(&parts) => {}
        () = crate::late::watch_late_messages(&parts) => {}
    }
}

/// Asks the database only if the worker has not heard from it for a while.
async fn log_causes(parts: &ManagementParts) {
    let database = DatabaseCheck::new(parts.schema.clone());
    let mut readiness = parts.readiness.clone();
    while *readiness.borrow_and_update() != Readiness::Stopping {
        parts.rates.sample(&parts.relay, &parts.metrics);
        let state = (parts.state)();
        let rest = if state.lease.is_resting { queuebox_engine::lease::SURVEY_AT_REST } else { Duration::ZERO };
        let is_silent = state.lease.answered_at.is_none_or(|at| at.elapsed() >= rest + WORTH_A_LINE);
        let unreachable = if is_silent { database.run().await.err() } else { None };
        let mut causes = causes::find(parts, &state, unreachable.as_ref());
        parts.cause_log.date(&mut causes);
        parts.cause_log.log(&causes);
        if let Ok(Err(_)) = tokio::time::timeout(LOOK_EVERY, readiness.changed()).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(since: Option<Instant>) -> Cause {
        Cause {
            kind: queuebox_api::status::CauseKind::SourceDown,
            name: Some("orders".to_owned()),
            what: "Source orders down".to_owned(),
            since,
            is_timed: true,
            why: "refused".to_owned(),
            components: Vec::new(),
            messages: Vec::new(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cause_has_its_first_time_until_it_ends() {
        let log = CauseLog::default();
        let lasted = |since| {
            let mut causes = [cause(since)];
            log.date(&mut causes);
            causes[0].message()
        };
        assert_eq!(lasted(None), "Source orders down for 0s: refused");
        tokio::time::advance(Duration::from_secs(80)).await;
        assert_eq!(lasted(None), "Source orders down for 1m 20s: refused");
        assert_eq!(lasted(Some(Instant::now())), "Source orders down for 0s: refused", "what is known better");
        log.log(&[]);
        assert_eq!(lasted(None), "Source orders down for 0s: refused");
    }
}
