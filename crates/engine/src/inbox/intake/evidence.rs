//! What tells a repeat from another message with the same key (contract 6.2).
//!
//! A row keeps the digests of its evidence in a header, because a transform, the database or the application may change
//! its payload. The header is stored data, and has the form `BODY[/EVENT_TYPE][?QUERY][@SENDER]`. A message without a key of
//! its own has the [fingerprint](super::delivery::fingerprint) of its delivery instead of `BODY`.

use queuebox_core::{
    headers::{self, RELAY_HEADERS},
    message::{Format, NewInboxRow},
    ports::{Received, inbox::StoredMessage},
    settings::RepeatRule,
    standard_headers::MESSAGE_ID,
};

use super::{
    SourceConfig,
    delivery::{fingerprint, position},
    difference,
};
use crate::inbox::attributes::{self, KeyOrigin, digest};

/// The stored header with the digests of the evidence. It is not forwarded.
pub(crate) const BODY_DIGEST: &str = queuebox_core::ports::erasure::BODY_DIGEST;

/// A forwarded message is identified by these two headers together.
const SENDER: &str = RELAY_HEADERS[1];
const KEY_OF_SENDER: &str = RELAY_HEADERS[2];

/// What a message must share with the one that has its key, to be a repeat of it.
#[derive(Debug, Clone)]
pub(super) struct Evidence {
    /// The header's value up to the sender. It is empty if the key is trusted.
    pub(super) content: String,
    /// The digest of the sender's name, if the key is unique only for that sender.
    pub(super) sender: Option<String>,
    pub(super) origin: KeyOrigin,
    pub(super) has_position: bool,
}

/// What a row shows of the message that it was stored for.
#[derive(Debug, Clone, Default)]
pub(super) struct Marks {
    /// As [`Evidence::content`]. A row with a trusted key has none, nor has one that an early release stored.
    pub(super) content: Option<String>,
    sender: Option<String>,
    /// The digest of the event type in its headers.
    event_type: Option<String>,
    /// The id under which QueueBox has sent the message.
    pub(super) message_id: Option<String>,
}

/// Why a message is not taken for the one that has its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Distinction {
    Sender,
    /// It has no key of its own, and the broker shows another position or none.
    Delivery,
}

impl Marks {
    /// Reads the value of [`BODY_DIGEST`].
    pub(super) fn of_digests(digests: &str) -> Self {
        let (content, sender) =
            digests.split_once('@').map_or((digests, None), |(content, sender)| (content, Some(sender)));
        Self {
            content: (!content.is_empty()).then(|| content.to_owned()),
            sender: sender.map(str::to_owned),
            ..Self::default()
        }
    }

    /// Reads all stored headers, which have the sender and the event type even if the digests lack them.
    pub(super) fn of_row(config: &SourceConfig, stored: &StoredMessage) -> Self {
        let headers = headers::parse(&stored.headers).unwrap_or_default();
        let digest_of = |name: &str| headers::last(&headers, name).map(|value| digest(value.as_bytes()));
        let Self { content, sender, .. } = Self::of_digests(headers::last(&headers, BODY_DIGEST).unwrap_or_default());
        Self {
            content,
            sender: sender.or_else(|| digest_of(SENDER)),
            event_type: config.event_type.header.as_deref().and_then(digest_of),
            message_id: headers::last(&headers, MESSAGE_ID).map(str::to_owned),
        }
    }
}

impl Evidence {
    /// Returns `None` if `key` alone proves a repeat. The event type in a header counts, because "created" and "deleted"
    /// may have the same key and body.
    pub(super) fn of(config: &SourceConfig, received: &Received, key: &str, origin: KeyOrigin) -> Option<Self> {
        let sender = sender(config, received, key);
        let event_type = config.event_type.header.as_deref().and_then(|name| headers::last(&received.headers, name));
        let marked = |mark: char, text: Option<&str>| {
            text.map(|text| format!("{mark}{}", digest(text.as_bytes()))).unwrap_or_default()
        };
        let content = match origin {
            KeyOrigin::Trusted if sender.is_none() => return None,
            KeyOrigin::Trusted => String::new(),
            KeyOrigin::Position | KeyOrigin::Digest => fingerprint(received),
            KeyOrigin::Named => {
                digest(&received.body) + &marked('/', event_type) + &marked('?', attributes::query(config, received))
            }
        };
        Some(Self { content, sender, origin, has_position: position(received).is_some() })
    }

    pub(super) fn without_sender(self) -> Self {
        Self { sender: None, ..self }
    }

    /// The value of [`BODY_DIGEST`].
    pub(super) fn digests(&self) -> String {
        match &self.sender {
            Some(sender) => format!("{}@{sender}", self.content),
            None => self.content.clone(),
        }
    }

    /// Whether the digests of a stored row prove a repeat, so that no more of the row is needed.
    pub(super) fn matches(&self, stored_digests: &str) -> bool {
        self.digests() == stored_digests && !self.proves_nothing()
    }

    /// The message has neither key nor position, so nothing can show that it is a repeat.
    pub(super) fn proves_nothing(&self) -> bool {
        self.origin == KeyOrigin::Digest && !self.has_position
    }

    /// Whether the broker's delivery decides which message this is. It doesn't if the manifest chooses the digest.
    pub(super) fn is_known_by_delivery(&self, config: &SourceConfig) -> bool {
        match self.origin {
            KeyOrigin::Position => true,
            KeyOrigin::Digest => !config.settings.withholds_equal_bodies,
            KeyOrigin::Trusted | KeyOrigin::Named => false,
        }
    }

    /// What proves that the message is not the stored one, if anything does.
    pub(super) fn distinction(&self, config: &SourceConfig, stored: &Marks) -> Option<Distinction> {
        if differ(self.sender.as_deref(), stored.sender.as_deref()) {
            return Some(Distinction::Sender);
        }
        let is_other_delivery =
            self.proves_nothing() || stored.content.as_ref().is_some_and(|content| *content != self.content);
        (is_other_delivery && self.is_known_by_delivery(config)).then_some(Distinction::Delivery)
    }

    /// Whether the marks of a stored row show the same content. Up to 0.3, the digests of a row whose key came from the
    /// default path lacked its event type.
    pub(super) fn has_content_of(&self, stored: &Marks) -> bool {
        let Some(content) = &stored.content else { return false };
        match self.content.strip_prefix(content.as_str()) {
            Some("") => !self.proves_nothing(),
            Some(rest) => rest.strip_prefix('/').is_some_and(|event_type| {
                !event_type.contains('?') && stored.event_type.as_ref().is_none_or(|stored| stored == event_type)
            }),
            None => false,
        }
    }

    /// How `row` differs from `stored`, as a clause for users. `None` for a repeat.
    pub(super) fn difference(
        &self,
        config: &SourceConfig,
        row: &NewInboxRow,
        stored: &StoredMessage,
    ) -> Option<queuebox_core::ErrorText> {
        let marks = Marks::of_row(config, stored);
        let clause = match (self.origin, &marks.content) {
            (KeyOrigin::Trusted, _) => return None,
            _ if self.has_content_of(&marks) => return None,
            (KeyOrigin::Digest, _) => "it has no key and a known body, but no position shows that it is a repeat",
            (_, Some(stored)) if differ(part('?', &self.content), part('?', stored)) => {
                "the key is the same, but the queries differ"
            }
            (_, Some(_)) if self.event_type_differs(&marks) => "the key is the same, but the event types differ",
            (_, None) if row.format != Format::Json => "the key is the same, but the bytes cannot be compared",
            _ if row.format != Format::Json => "the key is the same, but the bytes differ",
            // The sender may have written the same value in another way, or the stored row has no digest.
            _ => match difference::paths(&row.payload, stored.payload.as_bytes()).as_deref() {
                Some([]) if config.transform.is_some() && marks.content.is_some() => {
                    "the key is the same, but the bodies differed before the transform"
                }
                Some([]) => return None,
                Some(paths) => {
                    // Names of fields may be data, such as e-mail addresses.
                    let clause = |fields: &str| format!("the key is the same, but the bodies differ in {fields}");
                    let summary = clause("fields that its dead letter names");
                    return Some(queuebox_core::ErrorText::quoting(summary, clause(&paths.join(", "))));
                }
                None => "the key is the same, but the bodies differ",
            },
        };
        Some(clause.into())
    }

    fn event_type_differs(&self, stored: &Marks) -> bool {
        let in_digests = stored.content.as_deref().and_then(|content| part('/', content));
        differ(part('/', &self.content), in_digests.or(stored.event_type.as_deref()))
    }
}

/// The part of the digests that begins with `mark`.
fn part(mark: char, content: &str) -> Option<&str> {
    content.split_once(mark)?.1.split('?').next()
}

/// Whether both values are known, and are not equal.
fn differ(one: Option<&str>, two: Option<&str>) -> bool {
    matches!((one, two), (Some(one), Some(two)) if one != two)
}

/// The digest of the name of the Source that has forwarded a message under `key`. The signature of a webhook covers no
/// header, so there the sender counts only if the manifest takes the key from a header too.
fn sender(config: &SourceConfig, received: &Received, key: &str) -> Option<String> {
    let reads_key = |name: &String| name.eq_ignore_ascii_case(KEY_OF_SENDER);
    let is_credible = config.kind.is_broker() || config.idempotency_key.header.as_ref().is_some_and(reads_key);
    let is_senders_key = headers::last(&received.headers, KEY_OF_SENDER) == Some(key);
    let merges_bodies = config.settings.repeat_rule == RepeatRule::Body;
    let name = headers::last(&received.headers, SENDER).filter(|_| is_credible && is_senders_key && !merges_bodies)?;
    Some(digest(name.as_bytes()))
}
