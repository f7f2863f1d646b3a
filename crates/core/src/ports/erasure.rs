//! What an erased row looks like.
//!
//! It is `sent` or `processed` whatever it was before, so that it holds no key, raises no alert, and goes with the
//! retention. Its `last_error` says that it is erased, and for whom.

use super::history::HistoryRow;
use crate::message::State;

/// How `last_error` of an erased row begins.
pub const ERASED_PREFIX: &str = "erased: content removed by ";

/// How it ends if the row was not finished.
const CANCELLED_SUFFIX: &str = "; cancelled before its delivery";

/// The header of an inbox row that has the digest of its body. An erased row keeps it, since repeats are known by it.
pub const BODY_DIGEST: &str = "x-queuebox-body-digest";

/// Characters of the caller's name. `last_error` of an application's table may take no more than 255.
const CALLER_MAX: usize = 150;

/// `last_error` of a row that was finished, and of one that was not.
pub fn marks(caller: &str) -> [String; 2] {
    let mark = ERASED_PREFIX.chars().chain(caller.chars().take(CALLER_MAX)).collect::<String>();
    [mark.clone(), mark + CANCELLED_SUFFIX]
}

impl HistoryRow {
    /// Its content is gone.
    pub fn is_erased(&self) -> bool {
        matches!(self.state, State::Sent | State::Processed)
            && self.last_error.as_deref().is_some_and(|error| error.starts_with(ERASED_PREFIX))
    }
}
