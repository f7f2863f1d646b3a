//! Triggers that publish the changes of an application's table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::schema::{Hazard, HazardKind};

/// What the triggers on an application's table publish.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trigger {
    /// `NAME` or `SCHEMA.NAME`, not quoted.
    pub table: String,
    /// The columns besides the primary key.
    pub columns: Vec<String>,
    /// The columns of the message's key. Empty for the primary key.
    pub key_from: Vec<String>,
    /// How the key begins. `None` for the table.
    pub key_prefix: Option<String>,
    /// The table is an application's outbox, and the trigger copies its inserts instead of publishing its changes.
    pub events: Option<EventColumns>,
    /// The script is printed although some changes of the table publish nothing.
    pub accepts_gaps: bool,
    /// The script is for a migration tool, and not for the database's client.
    pub plain: bool,
    /// The script also publishes the rows that are there.
    pub existing_rows: bool,
    /// The script removes the triggers instead.
    pub remove: bool,
}

/// How the topics of a table's changes end.
pub const CHANGE_SUFFIXES: [&str; 3] = [".created", ".updated", ".deleted"];

/// [`is_change`] needs no more bytes of a payload than these.
pub const CHANGE_START_BYTES: usize = 16;

/// The topics under which the changes of a table are published.
pub fn topics_of_changes(table: &str) -> [String; 3] {
    CHANGE_SUFFIXES.map(|suffix| format!("{table}{suffix}"))
}

/// Whether a message has the form in which the triggers of all releases publish a change. Some databases sort the members
/// of its payload, and add spaces.
pub fn is_change(topic: &str, key: &str, payload: &[u8]) -> bool {
    let first_value = || {
        let rest = payload.strip_prefix(br#"{"old""#).or_else(|| payload.strip_prefix(br#"{"new""#))?;
        Some(rest.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start())
    };
    CHANGE_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
        && key.contains(':')
        && first_value().is_some_and(|row| row.starts_with(b"{") || row.starts_with(b"null"))
}

/// Where the rows of an application's outbox have the parts of a message. An empty name stands for no column.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EventColumns {
    /// By the names of `columnMapping.outbox`.
    pub fields: BTreeMap<String, String>,
    /// By the names of the headers.
    pub headers: BTreeMap<String, String>,
}

/// Which triggers to look for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Search {
    /// Those whose script has left a record. That is one cheap statement if there are none.
    Recorded,
    /// Also those without a record, in all schemas.
    All,
}

/// The state of a table's triggers, from best to worst. The names are public.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum TriggerState {
    /// They match their record.
    Publishing,
    /// They publish, but their script should be printed again.
    Outdated,
    /// The login or this release cannot check them.
    Unchecked,
    /// Messages are missing or wrong, or the application's statements fail.
    Broken,
}

/// A table of `queuebox trigger --list`. The names of its fields are public.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PublishedTable {
    /// As `queuebox trigger` takes it.
    pub table: String,
    /// How its topics begin.
    pub topic_prefix: String,
    /// The published columns.
    pub columns: Vec<String>,
    /// How its keys begin.
    pub key_prefix: String,
    /// The columns of its keys.
    pub key_from: Vec<String>,
    /// Set if the table is an outbox whose inserts are copied. Topics and keys then come from its columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<EventColumns>,
    /// The result of the check.
    pub state: TriggerState,
    /// What is wrong.
    pub problem: Option<String>,
    /// What to do.
    pub fix: Option<String>,
}

impl PublishedTable {
    /// What a worker reports. The worker stays healthy, because it still delivers all that reaches the outbox.
    pub fn hazard(self) -> Option<Hazard> {
        let kind = match self.state {
            TriggerState::Broken => HazardKind::TriggerBroken,
            TriggerState::Unchecked => HazardKind::TriggerUnchecked,
            TriggerState::Outdated => HazardKind::TriggerOutdated,
            TriggerState::Publishing => return None,
        };
        let detail = format!("table {}: {}", self.table, self.problem?);
        Some(Hazard { kind, detail, fix: self.fix?, is_blocking: false })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_known_by_its_topic_its_key_and_the_start_of_its_payload() {
        let is = |topic, key, payload: &str| is_change(topic, key, payload.as_bytes());
        for payload in [r#"{"old":null,"new":{"id":7}}"#, r#"{"new": {"id": 7}, "old": null}"#] {
            assert!(is("orders.created", "orders:7", &payload[..CHANGE_START_BYTES]), "{payload}");
            assert!(!is("orders.paid", "orders:7", payload) && !is("orders.created", "7", payload), "{payload}");
        }
        for payload in [r#"{"id": 7, "new": {}}"#, r#"{"new": true}"#, r#"{"newest": {}}"#, "null", ""] {
            assert!(!is("orders.created", "orders:7", payload), "{payload}");
        }
    }
}
