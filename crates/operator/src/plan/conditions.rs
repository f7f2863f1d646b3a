//! Conditions of a status, based on the current ones. The time of a transition changes only with its status, and a
//! condition with the same meaning stays identical to the byte.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use queuebox_api::condition::ConditionType;
use serde_json::Value;

use super::{cause::Cause, object_view::from_json, reason};

/// Size limit of a condition's message. The API server accepts 32 KiB.
const MESSAGE_BYTES_MAX: usize = 1_000;
/// Size limit of a summary, which is one line of `kubectl get`.
const SUMMARY_BYTES_MAX: usize = 240;
/// The faults in a summary: the first of these that is true and has a message. Warnings and then notices follow them.
const WORST_FIRST: [(ConditionType, State); 8] = [
    (ConditionType::Crashing, State::True),
    (ConditionType::Stalled, State::True),
    (ConditionType::Ready, State::False),
    (ConditionType::Paused, State::True),
    (ConditionType::Delivering, State::False),
    (ConditionType::Receiving, State::False),
    (ConditionType::Delivering, State::Unknown),
    (ConditionType::Receiving, State::Unknown),
];

/// State of a condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// True.
    True,
    /// False.
    False,
    /// Unknown.
    Unknown,
}

impl State {
    /// The word in `status`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<bool> for State {
    fn from(yes: bool) -> Self {
        if yes { Self::True } else { Self::False }
    }
}

/// The conditions in the status of a Relay, Source or Destination.
pub fn of_status(status: &Value) -> Vec<Condition> {
    from_json(&status["conditions"])
}

/// The condition of a type.
pub fn find(list: &[Condition], kind: ConditionType) -> Option<&Condition> {
    list.iter().find(|it| it.type_ == kind.as_str())
}

/// The condition of a type, if it has this state.
pub fn find_in_state(list: &[Condition], kind: ConditionType, state: State) -> Option<&Condition> {
    find(list, kind).filter(|it| it.status == state.as_str())
}

/// The conditions of one object.
pub struct Conditions {
    before: Vec<Condition>,
    generation: i64,
    now: Timestamp,
    list: Vec<Condition>,
}

impl Conditions {
    /// Starts with the current conditions.
    pub fn new(before: Vec<Condition>, generation: i64, now: Timestamp) -> Self {
        Self { before, generation, now, list: Vec::new() }
    }

    /// The current condition.
    pub fn before(&self, kind: ConditionType) -> Option<&Condition> {
        find(&self.before, kind)
    }

    /// Sets a condition.
    pub fn set(&mut self, kind: ConditionType, state: State, reason: &str, message: &str) {
        let unchanged = find_in_state(&self.before, kind, state);
        self.list.push(Condition {
            type_: kind.as_str().to_owned(),
            status: state.as_str().to_owned(),
            reason: reason.to_owned(),
            message: shortened(message, MESSAGE_BYTES_MAX),
            observed_generation: Some(self.generation),
            last_transition_time: unchanged.map_or(Time(self.now), |it| it.last_transition_time.clone()),
        });
    }

    /// Sets a condition with its reason.
    pub fn set_cause(&mut self, kind: ConditionType, state: State, cause: &Cause) {
        self.set(kind, state, cause.reason, &cause.message);
    }

    /// Keeps a condition unchanged. Returns whether there was one.
    pub fn keep(&mut self, kind: ConditionType) -> bool {
        let before = self.before(kind).cloned();
        let was_there = before.is_some();
        self.list.extend(before);
        was_there
    }

    /// The most important message, in one line.
    pub fn summary(&self) -> String {
        let message = |kind: ConditionType, state: State| {
            find_in_state(&self.list, kind, state).map(|it| it.message.split_whitespace().collect::<Vec<_>>().join(" "))
        };
        let worst = WORST_FIRST.iter().filter_map(|(kind, state)| message(*kind, *state)).find(|it| !it.is_empty());
        let reason_of = |kind| find(&self.list, kind).map_or("", |it| &it.reason);
        let is_set_aside = reason_of(ConditionType::UpgradePending) == reason::SET_ASIDE;
        let warning = reason_of(ConditionType::Warning);
        // The warnings of `queuebox check` may stay for good, and would hide whether messages move. `Unproven` is a
        // part of most rollouts.
        let lesser = [
            (ConditionType::Warning, ![reason::CHECK_WARNINGS, reason::UNPROVEN].contains(&warning)),
            (ConditionType::Reconciling, !is_set_aside),
            (ConditionType::UpgradePending, true),
            (ConditionType::Warning, warning == reason::UNPROVEN),
        ];
        let mut lesser =
            lesser.into_iter().filter(|(_, counts)| *counts).filter_map(|(kind, _)| message(kind, State::True));
        let worst = worst.or_else(|| lesser.find(|it| !it.is_empty()));
        let works = [ConditionType::Delivering, ConditionType::Receiving].into_iter();
        let works = works.filter(|kind| message(*kind, State::True).is_some()).map(ConditionType::as_str).next();
        shortened(worst.as_deref().or(works).unwrap_or("Ready"), SUMMARY_BYTES_MAX)
    }

    /// All of them.
    pub fn list(self) -> Vec<Condition> {
        self.list
    }
}

/// Whether two statuses have the same meaning. The API server may store conditions in another order.
pub fn is_same(one: &Value, other: &Value) -> bool {
    let by_type = |status: &Value| {
        let mut status = status.clone();
        if let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) {
            conditions.sort_by_cached_key(|it| it["type"].as_str().unwrap_or_default().to_owned());
        }
        status
    };
    by_type(one) == by_type(other)
}

/// Removes the middle, because errors that wrap each other end with their cause.
fn shortened(message: &str, bytes_max: usize) -> String {
    if message.len() <= bytes_max {
        return message.to_owned();
    }
    let half = bytes_max / 2;
    let head = (0..=half).rev().find(|end| message.is_char_boundary(*end)).unwrap_or(0);
    let tail = (message.len() - half..message.len()).find(|start| message.is_char_boundary(*start));
    format!("{}…{}", &message[..head], &message[tail.unwrap_or(message.len())..])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_time_moves_only_with_its_status() {
        let first = Timestamp::from_second(1_800_000_000).unwrap();
        let later = Timestamp::from_second(1_800_000_100).unwrap();
        let mut conditions = Conditions::new(Vec::new(), 1, first);
        conditions.set(ConditionType::Ready, State::True, "Ready", "");
        let before = conditions.list();
        let mut conditions = Conditions::new(before.clone(), 1, later);
        conditions.set(ConditionType::Ready, State::True, "Ready", "");
        assert_eq!(conditions.list(), before);
        let mut conditions = Conditions::new(before.clone(), 2, later);
        conditions.set(ConditionType::Ready, State::True, "Other", "why");
        assert_eq!(conditions.list()[0].last_transition_time, before[0].last_transition_time);
        let mut conditions = Conditions::new(before.clone(), 2, later);
        conditions.set(ConditionType::Ready, State::False, "Other", "why");
        assert_eq!(conditions.list()[0].last_transition_time.0.to_string(), "2027-01-15T08:01:40Z");
    }

    #[test]
    fn a_warning_goes_before_the_notices_of_an_upgrade() {
        for notice in [ConditionType::UpgradePending, ConditionType::Reconciling] {
            let mut conditions = Conditions::new(Vec::new(), 1, Timestamp::UNIX_EPOCH);
            conditions.set(notice, State::True, reason::WAITING_FOR_TURN, "it waits");
            conditions.set(ConditionType::Warning, State::True, reason::SECRET_DELETED, "Secret db is gone");
            assert_eq!(conditions.summary(), "Secret db is gone");
        }
    }

    #[test]
    fn a_long_message_is_cut_between_letters() {
        let short = shortened(&format!("what: {}: why", "ä".repeat(2_000)), 999);
        assert!(short.starts_with("what: ") && short.contains("ä…ä") && short.ends_with(": why"), "{short}");
        assert!(short.len() <= 999 + '…'.len_utf8());
    }

    #[test]
    fn the_order_of_conditions_is_no_difference() {
        let status = |types: [&str; 2]| json!({"conditions": types.map(|it| json!({"type": it})), "pending": 1});
        assert!(is_same(&status(["Ready", "Paused"]), &status(["Paused", "Ready"])));
        assert!(!is_same(&status(["Ready", "Paused"]), &status(["Ready", "Stalled"])));
    }
}
