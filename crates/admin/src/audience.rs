//! Who reads a response, and so how much of an error it may have. The text of an error counts as a payload.

use std::sync::Arc;

use queuebox_api::checked::Relay;
use queuebox_core::ErrorText;

use crate::{
    ManagementParts,
    hidden_errors::{HIDDEN, WithHiddenErrors},
};

/// The readers of a response or a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The log, and the routes without a login. They get summaries, and no names of keys or users.
    Anyone,
    /// Users with a login, while `admin.showPayloads` is false. They get names too.
    Staff,
    /// Users who may see payloads.
    Trusted,
}

impl Audience {
    /// The users of the console and the admin API.
    pub fn with_login(relay: &Relay) -> Self {
        if relay.admin.as_ref().is_none_or(|admin| admin.show_payloads) { Self::Trusted } else { Self::Staff }
    }

    pub fn has_login(self) -> bool {
        self != Self::Anyone
    }

    pub fn sees_payloads(self) -> bool {
        self == Self::Trusted
    }

    /// The part of an error that it may read.
    pub fn read(self, error: &ErrorText) -> &str {
        if self.sees_payloads() { error.whole() } else { error.summary() }
    }

    /// The parts through which it reads and replays rows.
    pub fn view(self, parts: ManagementParts) -> ManagementParts {
        if self.sees_payloads() {
            return parts;
        }
        let (history, webhooks) = (WithHiddenErrors(parts.history.clone()), parts.webhooks.hiding_reasons(HIDDEN));
        ManagementParts { history: Arc::new(history), webhooks: Arc::new(webhooks), ..parts }
    }
}
