//! Records since when each cause lasts, and logs when one begins and ends.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use queuebox_api::status::CauseKind;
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
/// The ways in which the messages of a Destination fail.
const FAILURES: [CauseKind; 4] = [
    CauseKind::MessagesFailing,
    CauseKind::DestinationFailing,
    CauseKind::DestinationBreakerOpen,
    CauseKind::DestinationUnavailable,
];

/// Records causes over time. Clones share the record.
#[derive(Debug, Clone, Default)]
pub struct CauseLog(Arc<Mutex<BTreeMap<Identity, Seen>>>);

/// Tells a cause from the others: its kind, its Source or Destination, and its place among causes that share both.
type Identity = (CauseKind, Option<String>, usize);

#[derive(Debug, Clone)]
struct Seen {
    since: Instant,
    /// Its words, once it is logged.
    logged_as: Option<String>,
}

fn identities(causes: &[Cause]) -> Vec<Identity> {
    let identity = |(place, cause): (usize, &Cause)| {
        let earlier =
            causes[..place].iter().filter(|it| it.is_timed && (it.kind, &it.name) == (cause.kind, &cause.name));
        (cause.kind, cause.name.clone(), earlier.count())
    };
    causes.iter().enumerate().map(identity).collect()
}

impl CauseLog {
    /// Adds the time since when each cause was seen, if it is not known otherwise.
    pub(crate) fn date(&self, causes: &mut [Cause]) {
        let mut seen = self.seen();
        for (identity, cause) in identities(causes).into_iter().zip(causes).filter(|(_, cause)| cause.is_timed) {
            let since = cause.since.unwrap_or_else(Instant::now);
            let seen = seen.entry(identity).or_insert(Seen { since, logged_as: None });
            cause.since.get_or_insert(seen.since);
        }
    }

    /// Removes causes that have ended, and logs those that have lasted for a while or have ended.
    fn log(&self, causes: &[Cause]) {
        let mut seen = self.seen();
        let timed = Vec::from_iter(identities(causes).into_iter().zip(causes).filter(|(_, cause)| cause.is_timed));
        seen.retain(|identity, seen| {
            if timed.iter().any(|(other, _)| other == identity) {
                return true;
            }
            let Some(what) = &seen.logged_as else { return false };
            // A failure that has turned into another one is not over.
            let goes_on = |(other, _): &(Identity, _)| FAILURES.contains(&other.0) && other.1 == identity.1;
            let is_over = !(FAILURES.contains(&identity.0) && timed.iter().any(goes_on));
            if is_over {
                tracing::info!(lasted = words(seen.since.elapsed()), "over: {what}");
            }
            !is_over
        });
        for (identity, cause) in timed {
            let Some(seen) = seen.get_mut(&identity) else { continue };
            if seen.logged_as.is_none() && seen.since.elapsed() >= WORTH_A_LINE {
                seen.logged_as = Some(cause.what.clone());
                tracing::warn!("messages wait: {}", cause.message());
            }
        }
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<Identity, Seen>> {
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
        let state = (parts.state)();
        parts.rates.sample(&parts.relay, &parts.metrics, &state.lease.health);
        let rest = if state.lease.is_resting { queuebox_engine::lease::LANE_READ_AT_REST } else { Duration::ZERO };
        let is_silent = state.lease.answered_at.is_none_or(|at| at.elapsed() >= rest + WORTH_A_LINE);
        let unreachable = if is_silent { database.run().await.err() } else { None };
        let mut causes = causes::find(parts, &state, unreachable.as_ref(), crate::audience::Audience::Anyone);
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
            kind: CauseKind::SourceDown,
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

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_over_only_when_no_other_one_has_taken_its_place() {
        let log = CauseLog::default();
        for kind in [CauseKind::MessagesFailing, CauseKind::DestinationBreakerOpen] {
            let mut causes = [Cause { kind, ..cause(None) }];
            log.date(&mut causes);
            tokio::time::advance(WORTH_A_LINE).await;
            log.log(&causes);
        }
        assert_eq!(log.seen().len(), 2);
        log.log(&[]);
        assert!(log.seen().is_empty());
    }
}
