//! Finds out whether the server has denied a message to core NATS.
//!
//! The server confirms nothing. It reports a denial as an error of the connection, and the client library offers no round
//! trip that every user may make. So messages wait a moment for a denial, until one of their subject has got none.

use std::{collections::HashMap, time::Duration};

use tokio::{sync::watch, time::timeout};

/// The client library holds this many errors, and drops further ones.
const REPORTED_MAX: u64 = 128;
const SUBJECTS_MAX: usize = 10_000;

/// The number of denials that a connection has had.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark(u64);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Allowed,
    Denied(Mark),
}

#[derive(Default)]
struct Known {
    mark: Mark,
    verdicts: HashMap<String, Verdict>,
}

impl Known {
    fn set(&mut self, subject: &str, verdict: Verdict) {
        if self.verdicts.len() >= SUBJECTS_MAX {
            let recent = self.mark.0.saturating_sub(REPORTED_MAX);
            self.verdicts.retain(|_, verdict| matches!(verdict, Verdict::Denied(mark) if mark.0 > recent));
        }
        self.verdicts.insert(subject.to_owned(), verdict);
    }

    fn may_have_denied(&self, subject: &str, since: Mark) -> bool {
        matches!(self.verdicts.get(subject), Some(Verdict::Denied(mark)) if *mark > since)
            || self.mark.0 - since.0 >= REPORTED_MAX
    }
}

/// What one connection knows about the subjects that it has published to.
#[derive(Default)]
pub(crate) struct Subjects(watch::Sender<Known>);

impl Subjects {
    pub fn mark(&self) -> Mark {
        self.0.borrow().mark
    }

    pub fn deny(&self, subject: &str) {
        self.0.send_modify(|known| {
            known.mark.0 += 1;
            known.set(subject, Verdict::Denied(known.mark));
        });
    }

    /// Whether a message that was written after `since` counts as allowed.
    pub async fn allows(&self, subject: &str, since: Mark, wait: Duration) -> bool {
        let mut known = self.0.subscribe();
        if known.borrow().verdicts.get(subject) == Some(&Verdict::Allowed) {
            return true;
        }
        if timeout(wait, known.wait_for(|known| known.may_have_denied(subject, since))).await.is_ok() {
            return false;
        }
        // No waiting message is interested in this.
        self.0.send_if_modified(|known| {
            known.set(subject, Verdict::Allowed);
            false
        });
        true
    }
}
