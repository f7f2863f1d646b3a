//! The `last_error` of a row that a worker has copied for its destinations.
//!
//! It names those destinations, because `onSent: Delete` and retention remove the copies that were delivered. A change of
//! routes must still know who has had the message.

use std::{collections::BTreeSet, fmt};

use crate::{
    message::EXPANDED_PREFIX,
    ports::{endpoints::Recipient, outbox::Child},
};

const AS_ROUTED: &str = " copied for ";
const AFTER_A_MOVE: &str = " copied, after a change of routes, for ";

/// The destinations that have got a copy of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpansionNote {
    /// Their names.
    pub destinations: BTreeSet<String>,
    /// Some copies have [moved](crate::ports::outbox::Move), so these destinations may never have shared a route.
    pub has_moved: bool,
}

impl ExpansionNote {
    /// The note of a row that gets these copies.
    pub fn of(children: &[Child]) -> Self {
        let names = BTreeSet::from_iter(children.iter().map(|child| Recipient::parse(&child.destination).name));
        Self { destinations: names.into_iter().map(str::to_owned).collect(), has_moved: false }
    }

    /// Returns `None` for any other text, such as [`EXPANDED`](crate::message::EXPANDED).
    pub fn parse(last_error: &str) -> Option<Self> {
        let text = last_error.strip_prefix(EXPANDED_PREFIX)?;
        let moved = text.strip_prefix(AFTER_A_MOVE);
        let names = moved.or_else(|| text.strip_prefix(AS_ROUTED))?;
        Some(Self { destinations: names.split(", ").map(str::to_owned).collect(), has_moved: moved.is_some() })
    }
}

impl fmt::Display for ExpansionNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.destinations.iter().map(String::as_str)).join(", ");
        write!(f, "{EXPANDED_PREFIX}{}{names}", if self.has_moved { AFTER_A_MOVE } else { AS_ROUTED })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Uuid, message::EXPANDED};

    #[test]
    fn stored_notes_are_read() {
        let children = ["partner", "customers/7", "customers/8"].map(|to| Child::new(Uuid::nil(), to.to_owned()));
        let routed = ExpansionNote::of(&children);
        let moved = ExpansionNote { has_moved: true, ..routed.clone() };
        for (note, text) in [
            (routed, "expanded: copied for customers, partner"),
            (moved, "expanded: copied, after a change of routes, for customers, partner"),
        ] {
            assert_eq!(note.to_string(), text);
            assert_eq!(ExpansionNote::parse(text), Some(note));
        }
        assert_eq!(ExpansionNote::parse(EXPANDED), None);
    }
}
