//! The cause for messages that wait for a dead letter of their key.

use queuebox_api::status::CauseKind;
use queuebox_core::ports::Scope;
use queuebox_engine::worker::{Backlog, ExpiredHolders, HeldKey, HeldKeys};

use super::Cause;

/// It names no key: keys are users' data, and `/status` needs no login.
pub(super) fn keys_held(backlog: &Backlog) -> Option<Cause> {
    let held = &backlog.held;
    let blocked = if held.first.is_empty() { expired(backlog.expired?) } else { waiting(held) };
    let by_code = if backlog.expired.is_some() {
        " (for expired messages, use `--code expired --key KEY --destination NAME`)"
    } else {
        ""
    };
    let expired = backlog.expired.filter(|_| held.first.is_empty()).map(|it| it.example);
    let dead_letters = held.first.iter().map(|it| it.dead_letter).chain(expired);
    let first = dead_letters.clone().next()?;
    let why = format!(
        "{blocked}; `queuebox dead-letters show {first}` names a key, and `replay`, `correct` or `discard` releases it{by_code}"
    );
    Some(Cause::new(CauseKind::KeysHeld, "Keys blocked by dead letters", why).naming(Scope::Outbox, dead_letters))
}

fn expired(ExpiredHolders { messages, example }: ExpiredHolders) -> String {
    if messages == 1 {
        format!("the expired message {example} blocks its key")
    } else {
        format!("{messages} expired messages block their keys, such as {example}")
    }
}

fn waiting(held: &HeldKeys) -> String {
    let named = held.first.iter().map(|HeldKey { destination, dead_letter, .. }| {
        let to = destination.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
        format!("dead letter {dead_letter}{to}")
    });
    let mut holders: Vec<String> = named.collect();
    let others = held.keys.saturating_sub(holders.len() as u64);
    holders.extend((others > 0).then(|| format!("and {others} more")));
    let messages =
        if held.messages == 1 { "1 message is".to_owned() } else { format!("{} messages are", held.messages) };
    format!("{messages} blocked by {}", holders.join(", "))
}
