//! The cause for messages that wait for a dead letter of their key.

use queuebox_api::status::CauseKind;
use queuebox_engine::worker::{HeldKey, HeldKeys};

use super::Cause;

pub(super) fn keys_held(held: &HeldKeys) -> Option<Cause> {
    if held.first.is_empty() {
        return None;
    }
    let named = held.first.iter().map(|HeldKey { key, destination, dead_letter }| {
        let to = destination.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
        format!("{key:?}{to} waits for dead letter {dead_letter}")
    });
    let mut keys: Vec<String> = named.collect();
    let others = held.keys.saturating_sub(keys.len() as u64);
    keys.extend((others > 0).then(|| format!("and {others} more")));
    let messages =
        if held.messages == 1 { "1 message is".to_owned() } else { format!("{} messages are", held.messages) };
    let why = format!(
        "{messages} held: {}; `queuebox dead-letters replay`, `correct` or `discard` releases a key",
        keys.join(", ")
    );
    Some(Cause::new(CauseKind::KeysHeld, "Keys held by dead letters", why))
}
