//! Causes that workers have found themselves, and that end `Delivering`. One worker is enough, because no other one
//! delivers the messages of its lanes.

use std::time::Duration;

use queuebox_api::status::{self, CauseKind};

use super::{cause::Cause, reason, sample::Sample};

/// Time after which a cause counts that a worker reports from its first moment on.
const LASTING: Duration = Duration::from_secs(15);

/// The first such cause in these reports.
pub fn reported<'s>(samples: impl Iterator<Item = &'s Sample>) -> Option<Cause> {
    // In the order of the pods' names, so that the message doesn't change with the order of their responses.
    let found = samples.filter_map(|sample| Some((&sample.pod, sample.status.causes.iter().find_map(of_cause)?)));
    found.min_by_key(|(pod, _)| *pod).map(|(_, cause)| cause)
}

fn of_cause(cause: &status::Cause) -> Option<Cause> {
    let is_lasting = cause.lasted() >= LASTING;
    let reason = match cause.kind {
        CauseKind::OutboxStalled => reason::OUTBOX_STALLED,
        // The worker's own words contain an age, which would change the condition with each report.
        CauseKind::DatabaseBlocked if is_lasting => {
            let message = "statements wait for a lock or a standby; `queuebox explain` names it";
            return Some(Cause::new(reason::OUTBOX_STALLED, message.to_owned()));
        }
        CauseKind::ForwardingStalled => reason::FORWARDING_STALLED,
        CauseKind::ForwardingFailing if is_lasting => reason::FORWARDING_FAILING,
        CauseKind::RowsHidden => reason::ROWS_HIDDEN,
        CauseKind::RowsDeleted => reason::ROWS_DELETED,
        CauseKind::OtherTables => reason::OTHER_TABLES,
        CauseKind::SequenceBehind => reason::SEQUENCE_BEHIND,
        // Of a later release. Causes of earlier ones have no reason.
        CauseKind::Unknown if is_lasting && !cause.reason.is_empty() => reason::BLOCKED,
        _ => return None,
    };
    let blocks = cause.components.iter().any(|name| ["outbox-poller", "inbox-relay"].contains(&name.as_str()));
    blocks.then(|| Cause::new(reason, cause.reason.clone()))
}
