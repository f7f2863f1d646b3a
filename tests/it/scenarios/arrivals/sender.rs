//! Draws the settings of a Source, and the messages that its sender sends.

use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use serde_json::{Value, json};

use super::entrance::Protocol;
use crate::support::merge;

/// SQS takes this many messages in one request.
const MESSAGES_PER_ROUND: usize = 10;

/// An unreadable message is stored under its broker's id, which the emulator of Pub/Sub counts from 1. An event with the
/// same id would conflict with it.
const FIRST_ID: usize = 1_000_000_000;

/// How the manifest chooses the idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key {
    Path,
    Header,
    /// The path finds nothing.
    Missing,
    OfBroker,
    Trusted,
    Digest,
    None,
    /// All messages have the same `x-idempotency-key`, which the Source ignores.
    PathDespiteHeader,
}

impl Key {
    pub fn suits(self, protocol: Protocol) -> bool {
        protocol != Protocol::Http
            || matches!(self, Self::Path | Self::Header | Self::Trusted | Self::Digest | Self::None)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Usable,
    Filtered,
    NotJson,
    /// Valid JSON that no database holds.
    Unstorable,
    FailsTransform,
}

#[derive(Debug, Clone)]
pub struct Sent {
    /// Its place among the messages of its sender. The header `x-n` has it.
    pub n: usize,
    /// What the sender calls its id. Different events may share one.
    pub id: usize,
    pub content: Content,
    pub body: String,
    pub headers: Vec<(&'static str, String)>,
    /// A sender of HTTP does not wait for the response.
    pub hangs_up: bool,
}

#[derive(Debug)]
pub struct Sender {
    pub name: String,
    pub protocol: Protocol,
    pub key: Key,
    pub is_pulled: bool,
    has_transform: bool,
    has_aggregates: bool,
    splits: bool,
    pub sent: Vec<Sent>,
}

impl Sender {
    pub fn draw(protocol: Protocol, key: Key, rng: &mut StdRng) -> Self {
        Self {
            name: format!("{key:?}").to_lowercase(),
            protocol,
            key,
            is_pulled: rng.random_bool(0.3),
            has_transform: rng.random(),
            has_aggregates: rng.random(),
            splits: protocol == Protocol::Http && key != Key::Header && rng.random(),
            sent: Vec::new(),
        }
    }

    pub fn manifest(&self) -> Value {
        let mut spec = match self.key {
            Key::Header if self.protocol == Protocol::Http => {
                json!({ "http": { "idempotencyKeyHeader": "x-idempotency-key" } })
            }
            Key::Path | Key::Header => json!({}),
            Key::Missing => json!({ "idempotencyKeyPath": "$.missing" }),
            Key::OfBroker => json!({ "idempotencyKeyPath": [] }),
            Key::Trusted => json!({ "trustIdempotencyKey": true }),
            Key::Digest => json!({ "idempotencyKeyPath": null, "idempotencyKeyFrom": "Digest" }),
            Key::None => json!({ "idempotencyKeyPath": null, "idempotencyKeyFrom": "None" }),
            Key::PathDespiteHeader => json!({ "ignoreIdempotencyKeyHeader": true }),
        };
        spec["filter"] = json!({ "exclude": [{ "header": "x-noise", "exists": true }] });
        spec["storedHeaders"] = json!(["x-n"]);
        if self.is_pulled {
            spec["consumption"] = json!("pull");
            spec["topic"] = Value::Null;
        }
        if self.has_transform {
            // It removes the field in which the events of one id differ.
            spec["transform"] = json!({ "expression": r#"{"id": id, "total": $number(total)}"#, "timeout": "10s" });
        }
        if self.has_aggregates {
            spec["aggregateIdPath"] = json!("$.customer");
        }
        if self.splits {
            merge(&mut spec, json!({ "http": { "split": true } }));
        }
        spec
    }

    pub fn next_messages(&mut self, rng: &mut StdRng) -> Vec<Sent> {
        let first = self.sent.len();
        for n in first..first + MESSAGES_PER_ROUND {
            let message = self.draw_message(n, rng);
            self.sent.push(message);
        }
        self.sent[first..].to_vec()
    }

    /// The messages that were sent at the same time as this one, and the message itself.
    pub fn round_of(&self, sent: &Sent) -> &[Sent] {
        let first = sent.n - sent.n % MESSAGES_PER_ROUND;
        &self.sent[first..first + MESSAGES_PER_ROUND]
    }

    fn draw_message(&self, n: usize, rng: &mut StdRng) -> Sent {
        let event = |id: usize, total: &str| {
            let customer = id % 3;
            let id = FIRST_ID + id;
            let event = format!(r#"{{"id":{id},"customer":{customer},"version":{n},"total":"{total}"}}"#);
            if self.splits { format!("[{event}]") } else { event }
        };
        // A broker's message that cannot be read has no key, so only a webhook can be known as a repeat of one.
        let earlier =
            self.sent.choose(rng).filter(|it| it.content == Content::Usable || self.protocol == Protocol::Http);
        let (id, content, body) = match (rng.random_range(0..14), earlier) {
            (0..3, Some(earlier)) => (earlier.id, earlier.content, earlier.body.clone()),
            (3..6, Some(earlier)) if earlier.content == Content::Usable => {
                (earlier.id, Content::Usable, event(earlier.id, "1"))
            }
            (6, _) => (n, Content::Filtered, event(n, "1")),
            (7, _) => (n, Content::NotJson, format!("<order n='{n}'/>")),
            (8, _) => (n, Content::Unstorable, event(n, [r"a\u0000", r"cut \ud83d"].choose(rng).unwrap())),
            (9, _) if self.has_transform => (n, Content::FailsTransform, event(n, "many")),
            _ => (n, Content::Usable, event(n, "1")),
        };
        let mut headers = vec![("x-n", n.to_string())];
        match self.key {
            Key::Header => headers.push(("x-idempotency-key", format!("header-{id}"))),
            Key::PathDespiteHeader | Key::Digest | Key::None => {
                headers.push(("x-idempotency-key", "copied".to_owned()))
            }
            _ => {}
        }
        if content == Content::Filtered {
            headers.push(("x-noise", "yes".to_owned()));
        }
        Sent { n, id, content, body, headers, hangs_up: rng.random_bool(0.3) }
    }
}
