//! The cause for messages that wait for a dead letter of their key.

use queuebox_api::status::CauseKind;
use queuebox_engine::worker::{HeldKey, HeldKeys};

use super::Cause;

/// It names no key: keys are users' data, and `/status` needs no login.
pub(super) fn keys_held(held: &HeldKeys) -> Option<Cause> {
    if held.first.is_empty() {
        return None;
    }
    let named = held.first.iter().map(|HeldKey { destination, dead_letter, .. }| {
        let to = destination.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
        format!("dead letter {dead_letter}{to}")
    });
    let mut holders: Vec<String> = named.collect();
    let others = held.keys.saturating_sub(holders.len() as u64);
    holders.extend((others > 0).then(|| format!("and {others} more")));
    let messages =
        if held.messages == 1 { "1 message is".to_owned() } else { format!("{} messages are", held.messages) };
    let why = format!(
        "{messages} blocked by {}; `queuebox dead-letters show` names a key, and `replay`, `correct` or `discard` releases it",
        holders.join(", ")
    );
    Some(Cause::new(CauseKind::KeysHeld, "Keys blocked by dead letters", why))
}
