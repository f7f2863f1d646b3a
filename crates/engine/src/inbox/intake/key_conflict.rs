//! Tells a repeat from another message with the same key (contract 6.2).
//!
//! A key often names an order and not the event. So unless the key is trusted, a message is dropped only with evidence
//! that it is a repeat: the same body or, if it has no key of its own, the same [delivery](super::delivery). Any other
//! is stored as a dead letter, under a key that contains the digest of its evidence. When it comes again, it is a
//! duplicate of that dead letter.
//!
//! A row keeps that digest in a header, because a transform, the database or the application may change the payload.
//! When in doubt there is a conflict: a dead letter too many loses nothing.

use queuebox_core::{
    Uuid, headers,
    message::{DeadCode, Format, NewInboxRow},
    ports::{Received, inbox::StoredMessage},
};

use super::{
    candidate::{Candidate, Role},
    delivery::{Delivery, fingerprint},
    difference,
};
use crate::inbox::attributes::{KEY_CHARACTERS_MAX, KeyOrigin, digest};

/// The stored header with the digest of the evidence. It is not forwarded.
pub(crate) const BODY_DIGEST: &str = queuebox_core::ports::erasure::BODY_DIGEST;

/// What a message must share with the one that has its key, to be a repeat of it.
#[derive(Debug, Clone)]
pub(super) struct Evidence {
    pub(super) digest: String,
    origin: KeyOrigin,
    delivery: Delivery,
}

impl Evidence {
    /// Returns `None` for a trusted key, which needs no evidence. `event_type` is the one in the headers, if there is
    /// one: "created" and "deleted" may have the same key and body. Its digest follows that of the body after a slash.
    /// The digest of a stored `query` comes last, after a question mark.
    pub(super) fn of(
        received: &Received,
        origin: KeyOrigin,
        event_type: Option<&str>,
        query: Option<&str>,
    ) -> Option<Self> {
        let of_query = query.map(|query| format!("?{}", digest(query.as_bytes()))).unwrap_or_default();
        let digest = match (origin, event_type) {
            (KeyOrigin::Trusted, _) => return None,
            (KeyOrigin::Position | KeyOrigin::Digest, _) => fingerprint(received),
            (KeyOrigin::Named, Some(event_type)) => {
                format!("{}/{}", digest(&received.body), digest(event_type.as_bytes()))
            }
            (KeyOrigin::Named | KeyOrigin::DefaultPath, _) => digest(&received.body),
        };
        Some(Self { digest: digest + &of_query, origin, delivery: Delivery::of(received) })
    }

    /// Whether the digest of the stored message proves a repeat.
    pub(super) fn matches(&self, stored_digest: &str) -> bool {
        let is_surely_new = self.origin == KeyOrigin::Digest && self.delivery == Delivery::First;
        self.digest == stored_digest && !is_surely_new
    }

    /// How `row` differs from `stored`, as a clause for users. `None` for a repeat.
    fn difference(&self, row: &NewInboxRow, stored: &StoredMessage, has_transform: bool) -> Option<String> {
        let stored_digest = stored_digest(stored);
        let clause = match (self.origin, &stored_digest) {
            (_, Some(stored)) if self.matches(stored) => return None,
            (KeyOrigin::Digest, None) if self.delivery == Delivery::Again => return None,
            (KeyOrigin::Digest, _) => "it has no key and a known body, but the broker shows no redelivery",
            (KeyOrigin::Position, Some(_)) => "its position is known, so its topic or stream was created again",
            (_, Some(stored)) if parts_differ('?', &self.digest, stored) => {
                "the key is the same, but the queries differ"
            }
            (_, Some(stored)) if parts_differ('/', &self.digest, stored) => {
                "the key is the same, but the event types differ"
            }
            (_, None) if row.format != Format::Json => "the key is the same, but the bytes cannot be compared",
            _ if row.format != Format::Json => "the key is the same, but the bytes differ",
            // The sender may have written the same value in another way, or the stored row has no digest.
            _ => match difference::paths(&row.payload, stored.payload.as_bytes()).as_deref() {
                Some([]) if has_transform && stored_digest.is_some() => {
                    "the key is the same, but the bodies differed before the transform"
                }
                Some([]) => return None,
                Some(paths) => {
                    return Some(format!("the key is the same, but the bodies differ in {}", paths.join(", ")));
                }
                None => "the key is the same, but the bodies differ",
            },
        };
        Some(clause.to_owned())
    }
}

/// Whether both digests have the part that begins with `mark`, and differ in it.
fn parts_differ(mark: char, one: &str, two: &str) -> bool {
    let parts = [one, two].map(|digest| digest.split_once(mark)?.1.split('?').next());
    matches!(parts, [Some(one), Some(two)] if one != two)
}

fn stored_digest(stored: &StoredMessage) -> Option<String> {
    headers::last(&headers::parse(&stored.headers).ok()?, BODY_DIGEST).map(str::to_owned)
}

/// What a candidate is to the message that has its key.
pub(super) enum Compared {
    /// It is that very row. An earlier try has stored it, and the database's response was lost.
    Same,
    Repeat,
    /// It differs from an erased message. It must not be kept, because it may have the erased content.
    Erased(Uuid),
    /// It may be another event, and is now a dead letter with a key of its own.
    Conflict,
}

/// Compares a candidate with `stored`, which is `None` if that message was deleted since the insert.
pub(super) fn compare(candidate: &mut Candidate, stored: Option<&StoredMessage>, has_transform: bool) -> Compared {
    if stored.is_some_and(|stored| stored.id == candidate.row.id) {
        return Compared::Same;
    }
    let Some(evidence) = candidate.evidence.take() else { return Compared::Repeat };
    let difference = match stored {
        Some(stored) => evidence.difference(&candidate.row, stored, has_transform),
        None => Some("the key is the same, but the bodies cannot be compared".to_owned()),
    };
    let Some(difference) = difference else { return Compared::Repeat };
    if let Some(erased) = stored.filter(|stored| stored.is_erased && evidence.origin != KeyOrigin::DefaultPath) {
        return Compared::Erased(erased.id);
    }
    // A body that cannot be used keeps its code, so that a replay does not send it unasked.
    if candidate.row.dead.is_none() {
        let other = stored.map_or_else(|| "a deleted message".to_owned(), |stored| format!("message {}", stored.id));
        dead_letter(candidate, evidence.origin, &other, difference);
    }
    let row = &mut candidate.row;
    if stored.and_then(stored_digest).is_some_and(|stored| stored == evidence.digest) {
        // A queue has delivered two messages that are alike in everything.
        row.idempotency_key = extended(&row.idempotency_key, &row.id.to_string());
    } else {
        row.idempotency_key = extended(&row.idempotency_key, &evidence.digest);
        // The new key proves a repeat, unless the digest in it does not.
        candidate.evidence = Some(evidence).filter(|it| stored.is_some() && !it.matches(&it.digest));
    }
    Compared::Conflict
}

fn dead_letter(candidate: &mut Candidate, origin: KeyOrigin, other: &str, difference: String) {
    if origin == KeyOrigin::DefaultPath {
        candidate.row.dead = Some(DeadCode::KeyConflict.because(&format!(
            "{other} has the same $.id and another body: set idempotencyKeyPath to a value that differs for every \
             event, or to [] for the id of the broker, and replay this message"
        )));
    } else {
        candidate.row.dead = Some(DeadCode::DoubtfulRepeat.because(&format!("it may repeat {other}: {difference}")));
        candidate.role = Role::DoubtfulRepeat { difference };
    }
}

fn extended(key: &str, suffix: &str) -> String {
    // Counted in the unit of the strictest database.
    let fits = key.encode_utf16().count() + 1 + suffix.len() <= KEY_CHARACTERS_MAX;
    if fits { format!("{key}:{suffix}") } else { format!("{}:{suffix}", digest(key.as_bytes())) }
}
