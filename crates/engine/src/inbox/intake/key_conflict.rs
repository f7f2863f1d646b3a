//! Decides about a message whose key another row has (contract 6.2).
//!
//! A key often names an order and not the event. So unless the key is trusted, a message is dropped only with
//! [evidence](super::evidence) that it is a repeat. One that is surely another message is passed on, and any other
//! becomes a dead letter. Both get an extended key, under which their own repeats are found.
//!
//! When in doubt there is a dead letter: one too many loses nothing.

use queuebox_core::{Uuid, message::DeadCode, ports::inbox::StoredMessage};

use super::{
    SourceConfig,
    candidate::{Candidate, Role},
    evidence::{Distinction, Evidence, Marks},
};
use crate::inbox::attributes::{KEY_CHARACTERS_MAX, digest};

/// What a candidate is to the message that has its key.
pub(super) enum Compared {
    /// It is that very row. An earlier try has stored it, and the database's response was lost.
    Same,
    Repeat,
    /// It differs from an erased message. It must not be kept, because it may have the erased content.
    Erased(Uuid),
    /// It is or may be another event, and now has a key of its own.
    Conflict,
}

/// Compares a candidate with `stored`, which is `None` if that message was deleted since the insert.
pub(super) fn compare(config: &SourceConfig, candidate: &mut Candidate, stored: Option<&StoredMessage>) -> Compared {
    if stored.is_some_and(|stored| stored.id == candidate.row.id) {
        return Compared::Same;
    }
    let marks = stored.map(|stored| Marks::of_row(config, stored)).unwrap_or_default();
    if set_apart(config, candidate, &marks).is_some() {
        return Compared::Conflict;
    }
    let Some(evidence) = candidate.evidence.take() else { return Compared::Repeat };
    let difference = match stored {
        Some(stored) => evidence.difference(config, &candidate.row, stored),
        None if evidence.content.is_empty() => None,
        None => Some("the key is the same, but the bodies cannot be compared".into()),
    };
    let Some(difference) = difference else { return Compared::Repeat };
    if let Some(erased) = stored.filter(|stored| stored.is_erased) {
        return Compared::Erased(erased.id);
    }
    // A body that cannot be used keeps its code, so that a replay does not send it unasked.
    if candidate.row.dead.is_none() {
        let other = stored.map_or_else(|| "a deleted message".to_owned(), |stored| format!("message {}", stored.id));
        candidate.row.dead =
            Some(DeadCode::DoubtfulRepeat.because(&format!("it may repeat {other}: {}", difference.whole())));
        candidate.role = Role::DoubtfulRepeat { difference: difference.summary().to_owned() };
    }
    extend_by_content(candidate, &evidence);
    Compared::Conflict
}

/// Gives the candidate a key of its own if it is surely not the message that has the marks `stored`, and says why.
pub(super) fn set_apart(config: &SourceConfig, candidate: &mut Candidate, stored: &Marks) -> Option<Distinction> {
    let distinction = candidate.evidence.as_ref()?.distinction(config, stored)?;
    let evidence = candidate.evidence.take()?;
    match (distinction, &evidence.sender) {
        (Distinction::Sender, Some(sender)) => {
            candidate.row.idempotency_key = extended(&candidate.row.idempotency_key, sender);
            // The key now belongs to this sender, so only the content can still differ.
            candidate.evidence = Some(evidence.without_sender());
        }
        _ => extend_by_content(candidate, &evidence),
    }
    Some(distinction)
}

/// Extends the candidate's key by the digests of its content, so that the new key proves a repeat. If those digests prove
/// nothing, it takes the id of the row instead.
pub(super) fn extend_by_content(candidate: &mut Candidate, evidence: &Evidence) {
    let row = &mut candidate.row;
    let suffix = if evidence.proves_nothing() { row.id.to_string() } else { evidence.content.clone() };
    row.idempotency_key = extended(&row.idempotency_key, &suffix);
}

/// `key:suffix`, with digests for the parts that would make it too long.
pub(super) fn extended(key: &str, suffix: &str) -> String {
    // Counted in the unit of the strictest database.
    let fits = |text: &String| text.encode_utf16().count() <= KEY_CHARACTERS_MAX;
    let whole = format!("{key}:{suffix}");
    if fits(&whole) {
        return whole;
    }
    let shorter = format!("{}:{suffix}", digest(key.as_bytes()));
    if fits(&shorter) { shorter } else { digest(whole.as_bytes()) }
}
