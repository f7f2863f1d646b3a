//! A row on its way into the inbox.

use queuebox_core::{Fault, message::NewInboxRow, ports::Admission};
use sha2::{Digest as _, Sha256};

use super::evidence::Evidence;

/// A row, and what the intake knows about it between two tries.
pub(super) struct Candidate {
    pub(super) row: NewInboxRow,
    /// `None` if a known key is enough to make the row a repeat.
    pub(super) evidence: Option<Evidence>,
    /// Where an earlier release may have stored the message.
    pub(super) former_keys: Vec<FormerKey>,
    /// The digest of the content of a webhook whose key is random. It stands for the key while the webhook waits.
    pub(super) content: Option<String>,
    pub(super) role: Role,
    /// The result of the last try. A failed try may have stored the row all the same.
    pub(super) outcome: Option<Admission>,
}

/// A key that an earlier release gave a message.
#[derive(Clone)]
pub(super) struct FormerKey {
    pub(super) key: String,
    /// `None` if a row with this key is the message.
    pub(super) evidence: Option<Evidence>,
}

/// What a row stands for. That decides how it is counted.
pub(super) enum Role {
    Message,
    /// A message whose JSON the database cannot hold, so that it is stored as bytes.
    JsonAsBytes,
    /// The dead letter of a message whose sender is told that it is a duplicate.
    DoubtfulRepeat {
        difference: String,
    },
    /// The dead letter of a request whose sender gets an error.
    RefusedWebhook {
        /// Why it was refused, without any of its content.
        reason: String,
        /// The idempotency key of the request, if it has a usable one. The dead letter has another.
        event_key: Option<String>,
    },
    /// A part of a message that is too large for one row. The message is counted when all are stored.
    Part,
}

impl Candidate {
    /// The row's key, and the former ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        let former = self.former_keys.iter().map(|former| former.key.as_str());
        std::iter::once(self.row.idempotency_key.as_str()).chain(former)
    }

    /// Whether the row is still to be stored.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.outcome, None | Some(Admission::Failed(_)))
    }

    pub(super) fn is_refused(&self) -> bool {
        matches!(self.outcome, Some(Admission::Refused { .. }))
    }

    /// The key of the event that a refused webhook carries.
    pub(super) fn event_key(&self) -> Option<&str> {
        match &self.role {
            Role::RefusedWebhook { event_key, .. } => event_key.as_deref(),
            _ => None,
        }
    }

    /// The response for the sender, as far as the row has come.
    pub(super) fn admission(&self) -> Admission {
        self.outcome.clone().unwrap_or_else(no_response)
    }
}

/// What a webhook shares with its sender's repeats, and with no other webhook.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Identity([u8; 32]);

impl Identity {
    pub(super) fn of(candidates: &[Candidate]) -> Self {
        let mut hasher = Sha256::new();
        for Candidate { row, evidence, content, .. } in candidates {
            let key = content.as_ref().unwrap_or(&row.idempotency_key);
            let evidence = evidence.as_ref().map(Evidence::digests);
            for part in [Some(key), evidence.as_ref(), row.event_type.as_ref(), row.aggregate_id.as_ref()] {
                hasher.update(part.map_or("", String::as_str));
                hasher.update([0]);
            }
        }
        Self(hasher.finalize().into())
    }
}

/// The outcome of a row about which the database has said nothing.
pub(super) fn no_response() -> Admission {
    Admission::Failed(Fault::transient(
        "store_timeout",
        "the inbox did not respond in time; it is safe to send the message again",
    ))
}
