//! A message that was running in several crashes is a suspect: it may end this process too. Two suspects never run together, so
//! only the guilty one becomes a dead letter. A suspect also runs without other messages, but only during a short quiet period.

use std::time::Duration;

use tokio::time::Instant;

use crate::{ClaimedMessage, InboxDatabase, InboxWorker, activity::Activity, statements::Change};

const QUIET_TIME: Duration = Duration::from_secs(3);
const QUIET_INTERVAL: Duration = Duration::from_secs(30);
const SUSPECT_DELAY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct QuietPeriod {
    begun: Option<Instant>,
    /// The last claim has found a suspect.
    has_suspect: bool,
}

impl QuietPeriod {
    /// Begins one unless there was one recently, and says whether one is going on.
    fn request(&mut self) -> bool {
        if self.begun.is_none_or(|begun| begun.elapsed() >= QUIET_INTERVAL) {
            self.begun = Some(Instant::now());
        }
        self.has_suspect = true;
        self.left().is_some()
    }

    pub(crate) fn left(&self) -> Option<Duration> {
        QUIET_TIME.checked_sub(self.begun?.elapsed()).filter(|_| self.has_suspect)
    }

    pub(crate) fn limit(&self, places: usize) -> usize {
        if self.left().is_some() { 1 } else { places }
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    /// Returns the claimed messages that may start. It first writes the outcome of the others, which a crash then cannot hit.
    pub(crate) async fn admit(
        &self,
        rows: Vec<ClaimedMessage>,
        activity: &Activity,
        quiet: &mut QuietPeriod,
        is_stopped: bool,
    ) -> Vec<ClaimedMessage> {
        quiet.has_suspect = false;
        let is_alone = rows.len() == 1 && activity.places().is_empty();
        let mut runs_suspect = activity.places().iter().any(|place| self.is_suspect(&place.row));
        let mut admitted = Vec::new();
        for row in rows {
            let is_suspect = self.is_suspect(&row);
            if let Some(error) = self.reason_to_give_up(&row) {
                tracing::error!(source = self.source, id = row.id, error, "message is a dead letter now");
                self.settle(&row, self.dead_letter(error)).await;
            } else if is_suspect && runs_suspect {
                self.settle(&row, Change::Postpone(SUSPECT_DELAY)).await;
            } else if is_stopped || (is_suspect && quiet.request() && !is_alone) {
                self.settle(&row, Change::Release).await;
            } else {
                runs_suspect |= is_suspect;
                admitted.push(row);
            }
        }
        admitted
    }

    fn is_suspect(&self, row: &ClaimedMessage) -> bool {
        row.crashes >= 2 || (row.crashes > 0 && row.crashes == i64::from(self.max_crashes) - 1)
    }

    fn reason_to_give_up(&self, row: &ClaimedMessage) -> Option<String> {
        let crashes = row.crashes;
        if crashes >= i64::from(self.max_crashes) {
            Some(format!(
                "crashes: its worker ended without an outcome {crashes} times in a row; see why, then replay it"
            ))
        } else if crashes > 0 && row.attempt >= i64::from(self.max_attempts) {
            Some("handler: lost its lease in its last attempt".to_owned())
        } else {
            None
        }
    }
}
