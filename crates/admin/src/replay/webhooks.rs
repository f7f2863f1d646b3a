//! Replays the dead letters of refused webhooks. Such a row holds a request and not a message, so it is never moved to
//! `pending`. Its Source receives the request again, and the dead letter is deleted after that has succeeded.

use queuebox_core::{
    Fault, Uuid,
    ending::Ending,
    message::DeadCode,
    ports::{Admission, MessageHistory, Scope, history::HistoryRow},
    redact::redact,
};
use queuebox_engine::{inbox::intake::WebhookReplay, memory::MemoryLimit};
use serde::Serialize;

pub(crate) fn is_refused_webhook(row: &HistoryRow) -> bool {
    row.ending() == Some(Ending::Dead(Some(DeadCode::RefusedWebhook)))
}

/// What became of the refused webhooks of a replay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WebhookCounts {
    /// Webhooks that are now stored as new messages.
    pub stored: u64,
    /// Webhooks whose key was known, for example because their sender has repeated them.
    pub repeats: u64,
    /// Webhooks that the filter now ignores.
    pub filtered: u64,
    /// Webhooks that their Source still refuses. They stay dead letters.
    pub refused: u64,
    /// Why the first of those was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_refusal: Option<String>,
}

impl WebhookCounts {
    /// Receives one dead letter again, and counts it. Returns whether that has stored a new message.
    pub(super) async fn replay(
        &mut self,
        history: &dyn MessageHistory,
        webhooks: &WebhookReplay,
        id: Uuid,
        includes_rejected: bool,
    ) -> Result<bool, Fault> {
        let entry = history.entry(Scope::Inbox, id, MemoryLimit::current().payload_max()).await?;
        let Some(dead_letter) = entry.filter(|entry| is_refused_webhook(&entry.row)) else { return Ok(false) };
        if !dead_letter.omitted.is_nothing() {
            self.refuse(&format!("message {id} is too large for the memory of this process; replay it with more"));
            return Ok(false);
        }
        let stored_before = self.stored;
        match webhooks.receive(dead_letter, includes_rejected).await {
            Admission::Stored(_) | Admission::Split { stored: 1.., .. } => self.stored += 1,
            Admission::Duplicate | Admission::Split { duplicates: 1.., .. } => self.repeats += 1,
            Admission::Filtered | Admission::Split { .. } => self.filtered += 1,
            Admission::Refused { reason, .. } => {
                self.refuse(&reason);
                return Ok(false);
            }
            Admission::Failed(fault) => return Err(fault),
        }
        history.discard(Scope::Inbox, &[id]).await?;
        Ok(self.stored > stored_before)
    }

    fn refuse(&mut self, reason: &str) {
        self.refused += 1;
        self.first_refusal.get_or_insert_with(|| redact(reason));
    }

    /// The counts in a sentence or two. `None` if the replay had no refused webhook.
    pub fn describe(&self) -> Option<String> {
        let Self { stored, repeats, filtered, refused, first_refusal } = self;
        let mut text = format!(
            "Refused webhooks: {stored} stored, {repeats} known already, {filtered} filtered, {refused} still refused."
        );
        if *repeats > 0 {
            text.push_str(" Known ones with another body may be kept as doubtful_repeat.");
        }
        if let Some(reason) = first_refusal {
            text.push_str(&format!(" The first refusal: {reason}"));
        }
        (*self != Self::default()).then_some(text)
    }
}
