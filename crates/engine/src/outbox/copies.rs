//! The ids of the copies of a message with several destinations (contract 8).
//!
//! > A receiver that may know a message by the id of its row gets the copy under that id.
//!
//! Every copy is a row with an id of its own, and usually goes out under it: two destinations may lead to one service,
//! which must not take the second copy for a repeat. That id is a digest of the parent's id and the recipient, so a copy
//! that is made again after a restore has the same one.
//!
//! But a route can get a second destination after a row was sent. Then the copies go out under the id of their parent.
//! Their own ids say so: they are UUIDs of version 8, and all other copies have version 4. So the choice is made once, and
//! holds through every retry, replay and change of routes.

use queuebox_core::{
    Uuid,
    message::{OutboxRow, Payload},
    ports::{endpoints::endpoint_of, outbox::Child},
};
use sha2::{Digest as _, Sha256};

/// The version of the ids of copies that go out under the id of their parent.
const AS_PARENT: usize = 8;

/// Whether a row was sent before it got its copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SentBefore {
    /// Every copy goes out under its own id.
    No,
    /// A crash or a manual replay may have left no trace of it. That happens with unchanged routes too, where the ids of
    /// copies must differ. So only the first destination of the route gets the id of the row.
    Perhaps,
    /// The table does not say where it went, so every destination gets the id of the row.
    Yes,
}

impl SentBefore {
    /// `may_be_untraced` says that the row was scheduled, as a replayed one is, or that it has met a crash.
    pub fn of(was_tried: bool, may_be_untraced: bool) -> Self {
        match (was_tried, may_be_untraced) {
            (true, _) => Self::Yes,
            (false, true) => Self::Perhaps,
            (false, false) => Self::No,
        }
    }
}

/// Stored rows and receivers know copies by these bytes, so they must be the same in all releases.
fn digest(parent: Uuid, recipient: &str) -> [u8; 16] {
    let hash = Sha256::new().chain_update(parent.as_bytes()).chain_update(recipient).finalize();
    std::array::from_fn(|index| hash[index])
}

/// The id of a copy that goes out under it. It has version 4 although it is not random, because some receivers demand that.
pub(super) fn own_id(parent: Uuid, recipient: &str) -> Uuid {
    uuid::Builder::from_random_bytes(digest(parent, recipient)).into_uuid()
}

/// The id of a copy that goes out under the id of its parent.
fn shared_id(parent: Uuid, recipient: &str) -> Uuid {
    uuid::Builder::from_custom_bytes(digest(parent, recipient)).into_uuid()
}

/// Whether the copy `id` was made for this recipient, wherever it goes now.
pub(super) fn was_made_for(id: Uuid, parent: Uuid, recipient: &str) -> bool {
    id == own_id(parent, recipient) || id == shared_id(parent, recipient)
}

/// One copy of the row `parent` for each of `destinations`.
pub fn children(parent: Uuid, destinations: &[String], sent: SentBefore) -> Vec<Child> {
    let child = |(index, destination): (usize, &String)| {
        let id = match (sent, index) {
            // An endpoint has never got the row itself.
            _ if endpoint_of(Some(destination)).is_some() => own_id(parent, destination),
            (SentBefore::Yes, _) | (SentBefore::Perhaps, 0) => shared_id(parent, destination),
            _ => own_id(parent, destination),
        };
        Child::new(id, destination.clone())
    };
    destinations.iter().enumerate().map(child).collect()
}

/// The copy which records that no endpoint of `destination` subscribes to a message.
pub fn without_subscriber(parent: Uuid, destination: &str) -> Child {
    Child { id: own_id(parent, destination), destination: destination.to_owned(), has_no_subscriber: true }
}

/// The bytes of payload and headers that each copy of a row gets.
pub(super) fn size(row: &OutboxRow) -> u64 {
    let payload = match &row.payload {
        Payload::Loaded(bytes) => bytes.len() as u64,
        Payload::TooLarge(bytes) => *bytes,
        _ => 0,
    };
    payload + row.headers.len() as u64
}

/// The id under which the row `id` is sent.
pub fn message_id(id: Uuid, parent_id: Option<Uuid>) -> Uuid {
    parent_id.filter(|_| id.get_version_num() == AS_PARENT).unwrap_or(id)
}

/// `scheduled_at` for connectors. JetStream drops a message whose id and `scheduled_at` it has seen, and two destinations
/// may share a stream. So copies that share their id differ here.
pub(super) fn scheduled_at(row: &OutboxRow) -> i64 {
    if message_id(row.id, row.parent_id) == row.id {
        return row.scheduled_at;
    }
    row.scheduled_at.wrapping_add(i64::from(row.id.as_fields().0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_copies_stay_the_same() {
        let parent = Uuid::from_u128(7);
        let ids = |sent| children(parent, &["billing".to_owned(), "customers/7".to_owned()], sent);
        let text = |children: Vec<Child>| Vec::from_iter(children.iter().map(|child| child.id.to_string()));
        assert_eq!(
            text(ids(SentBefore::No)),
            ["9b432ed6-dd35-467a-92d2-d0681a2f706b", "895bfac5-d02e-49c9-90e0-597b0343fcc0"]
        );
        assert_eq!(
            text(ids(SentBefore::Yes)),
            ["9b432ed6-dd35-867a-92d2-d0681a2f706b", "895bfac5-d02e-49c9-90e0-597b0343fcc0"]
        );
    }
}
