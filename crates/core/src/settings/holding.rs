//! Which dead letters of a Destination hold their keys.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, PoisonError, RwLock},
};

use super::OnDeadLetter;

/// What `onDeadLetter` of a Destination means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holding {
    /// `ReleaseKey`.
    Nothing,
    /// `HoldKey`.
    Everything,
    /// The default. The replay of a table's change would otherwise bring back an older state of its row.
    Changes(ChangeTopics),
}

impl Holding {
    /// The meaning of the field, which may be missing.
    pub fn of(field: Option<OnDeadLetter>) -> Self {
        match field {
            Some(OnDeadLetter::ReleaseKey) => Self::Nothing,
            Some(OnDeadLetter::HoldKey) => Self::Everything,
            None => Self::Changes(ChangeTopics::default()),
        }
    }

    /// Whether a dead letter with this topic holds its key.
    pub fn holds(&self, topic: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Everything => true,
            Self::Changes(topics) => topics.test(|all| all.contains(topic)),
        }
    }

    /// Whether there is such a topic now.
    pub fn holds_any(&self) -> bool {
        match self {
            Self::Nothing => false,
            Self::Everything => true,
            Self::Changes(topics) => topics.test(|all| !all.is_empty()),
        }
    }
}

/// The topics of tables' changes. Only the database knows them, so all clones share what was found there. None is ever
/// removed, because changes outlive their triggers.
#[derive(Clone, Default)]
pub struct ChangeTopics(Arc<RwLock<BTreeSet<String>>>);

impl ChangeTopics {
    fn test(&self, test: impl FnOnce(&BTreeSet<String>) -> bool) -> bool {
        test(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Adds a topic that was found.
    pub fn add(&self, topic: &str) {
        if !self.test(|all| all.contains(topic)) {
            self.0.write().unwrap_or_else(PoisonError::into_inner).insert(topic.to_owned());
        }
    }
}

/// The topics are no part of a configuration, whose hash is taken from this text.
impl fmt::Debug for ChangeTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl PartialEq for ChangeTopics {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ChangeTopics {}
