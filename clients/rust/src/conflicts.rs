//! Counts each message's serialization failures after its handler. `clients/sql/README.md` has the rule.

use std::{collections::HashMap, sync::Mutex};

use crate::{BoxError, activity::lock};

const FREE_CONFLICTS: u32 = 10;
const REMEMBERED_MESSAGES: usize = 1000;

#[derive(Debug, Default)]
pub(crate) struct Conflicts(Mutex<HashMap<String, u32>>);

impl Conflicts {
    /// Says whether this failure of the completion or the commit costs no attempt.
    pub(crate) fn forgive(&self, id: &str, failure: &BoxError) -> bool {
        // Drivers have no common type for their errors, but the debug form has the code.
        if !format!("{failure:?}").contains("40001") {
            return false;
        }
        let mut counts = lock(&self.0);
        if counts.len() >= REMEMBERED_MESSAGES {
            counts.clear();
        }
        let count = counts.entry(id.to_owned()).or_default();
        *count += 1;
        *count <= FREE_CONFLICTS
    }
}
