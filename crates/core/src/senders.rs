//! Well-known senders of webhooks, one row each: how they sign, how they test a URL, which response they demand, and
//! what identifies an event. Sources verify with these rows, and Destinations sign with them.

use std::time::Duration;

use crate::{
    handshake::{Field, Method, Response, Rule, Value},
    settings::{Encoding, HmacAlgorithm, TimestampUnit},
    signature::{Algorithm, Part, Scheme, Timestamp},
};

/// What a receiver must know about a sender.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Sender {
    /// A request must satisfy one of them.
    pub schemes: Vec<Scheme>,
    /// A weaker signature that the sender adds for old handlers. QueueBox sends it, but never trusts it.
    pub legacy_scheme: Option<Scheme>,
    /// The requests with which the sender tests a URL.
    pub handshakes: Vec<(Rule, Proof)>,
    /// The response to a webhook that was accepted.
    pub success: Success,
    /// The idempotency key that the sender guarantees. It is the default of a Source that names none.
    pub key: Option<DefaultKey>,
    /// The largest body that the sender sends, if that is more than a Relay takes by default.
    pub largest_body_bytes: Option<u64>,
}

impl Sender {
    /// The signatures that make a request look like one of this sender: the first for each header.
    pub fn into_signatures(self) -> Vec<Scheme> {
        let mut schemes = self.schemes;
        schemes.dedup_by(|later, first| later.header == first.header);
        schemes.extend(self.legacy_scheme);
        schemes
    }
}

/// What shows that a handshake comes from the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// It is signed like an event.
    Signature,
    /// This parameter of the query has a token that the user has chosen.
    Token(&'static str),
    /// Nothing does.
    None,
}

/// The response to a webhook that was accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Success {
    /// 202, or 200 for a duplicate, with JSON.
    #[default]
    Accepted,
    /// The same statuses without a body.
    AcceptedEmpty,
    /// 200 with the same JSON.
    Ok,
    /// 200 without a body.
    Empty,
    /// 200 with a TwiML document that asks for nothing.
    Twiml,
}

/// Where an event has its id. The first origin with a value counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefaultKey {
    /// A header.
    pub header: Option<&'static str>,
    /// JSONPaths.
    pub paths: &'static [&'static str],
    /// Some events have no id, and are identified by the digest of their body.
    pub or_digest: bool,
}

const ID: DefaultKey = DefaultKey { header: None, paths: &[], or_digest: false };

fn seconds(header: &str, prefix: Option<&str>, tolerance: Option<Duration>) -> Option<Timestamp> {
    let (header, prefix) = (header.to_owned(), prefix.map(str::to_owned));
    Some(Timestamp { header, prefix, unit: TimestampUnit::Seconds, tolerance })
}

fn equals(field: Field, value: &str) -> (Field, Option<String>) {
    (field, Some(value.to_owned()))
}

/// GitHub.
pub fn github() -> Sender {
    let scheme = Scheme { prefix: "sha256=".to_owned(), ..Scheme::in_header("X-Hub-Signature-256") };
    let key = Some(DefaultKey { header: Some("X-GitHub-Delivery"), ..ID });
    let legacy_scheme = Some(Scheme {
        prefix: "sha1=".to_owned(),
        algorithm: Algorithm::Hmac { hash: HmacAlgorithm::HmacSha1, secret: None },
        ..Scheme::in_header("X-Hub-Signature")
    });
    Sender { schemes: vec![scheme], legacy_scheme, key, largest_body_bytes: Some(25 << 20), ..Sender::default() }
}

/// Stripe.
pub fn stripe(tolerance: Duration) -> Sender {
    let scheme = Scheme {
        separator: Some(','),
        prefix: "v1=".to_owned(),
        timestamp: seconds("Stripe-Signature", Some("t="), Some(tolerance)),
        text: vec![Part::Timestamp, Part::text("."), Part::Body],
        ..Scheme::in_header("Stripe-Signature")
    };
    Sender { schemes: vec![scheme], key: Some(DefaultKey { paths: &["$.id"], ..ID }), ..Sender::default() }
}

/// Senders that follow Standard Webhooks.
pub fn standard_webhooks(tolerance: Duration) -> Sender {
    let key = Some(DefaultKey { header: Some("webhook-id"), ..ID });
    Sender { schemes: vec![standard_scheme("webhook", tolerance)], key, ..Sender::default() }
}

/// Svix: Standard Webhooks with other names of the headers.
pub fn svix(tolerance: Duration) -> Sender {
    Sender {
        schemes: vec![standard_scheme("svix", tolerance)],
        success: Success::Accepted,
        key: Some(DefaultKey { header: Some("svix-id"), ..ID }),
        ..Sender::default()
    }
}

fn standard_scheme(brand: &str, tolerance: Duration) -> Scheme {
    Scheme {
        header: format!("{brand}-signature"),
        separator: Some(' '),
        prefix: "v1,".to_owned(),
        encoding: Encoding::Base64,
        algorithm: Algorithm::Hmac { hash: HmacAlgorithm::HmacSha256, secret: Some(Encoding::Base64) },
        timestamp: seconds(&format!("{brand}-timestamp"), None, Some(tolerance)),
        text: vec![Part::Header(format!("{brand}-id")), Part::text("."), Part::Timestamp, Part::text("."), Part::Body],
    }
}

/// Shopify. `X-Shopify-Event-Id` is no key: the webhooks of one action share it, whatever their topics.
pub fn shopify() -> Sender {
    let scheme = |header| Scheme { encoding: Encoding::Base64, ..Scheme::in_header(header) };
    Sender {
        schemes: vec![scheme("X-Shopify-Hmac-Sha256"), scheme("Shopify-Hmac-Sha256")],
        success: Success::Ok,
        key: Some(DefaultKey { header: Some("X-Shopify-Webhook-Id"), ..ID }),
        ..Sender::default()
    }
}

/// Slack. It would show the body of a response to the user of a slash command.
pub fn slack(tolerance: Duration) -> Sender {
    let scheme = Scheme {
        prefix: "v0=".to_owned(),
        timestamp: seconds("X-Slack-Request-Timestamp", None, Some(tolerance)),
        text: vec![Part::text("v0:"), Part::Timestamp, Part::text(":"), Part::Body],
        ..Scheme::in_header("X-Slack-Signature")
    };
    let url_verification = Rule {
        method: Method::Post,
        conditions: vec![equals(Field::Body("type".to_owned()), "url_verification")],
        response: Response::Text(Value::Echo(Field::Body("challenge".to_owned()))),
    };
    let ssl_check = Rule {
        method: Method::Post,
        conditions: vec![equals(Field::Form("ssl_check".to_owned()), "1")],
        response: Response::EMPTY,
    };
    let mut with_token = ssl_check.clone();
    with_token.conditions.push((Field::Form("token".to_owned()), None));
    Sender {
        schemes: vec![scheme],
        handshakes: vec![(url_verification, Proof::Signature), (ssl_check, Proof::None), (with_token, Proof::None)],
        success: Success::Empty,
        key: Some(DefaultKey { paths: &["$.event_id", "$.trigger_id"], or_digest: true, ..ID }),
        ..Sender::default()
    }
}

/// Paddle Billing.
pub fn paddle(tolerance: Duration) -> Sender {
    let scheme = Scheme {
        separator: Some(';'),
        prefix: "h1=".to_owned(),
        timestamp: seconds("Paddle-Signature", Some("ts="), Some(tolerance)),
        text: vec![Part::Timestamp, Part::text(":"), Part::Body],
        ..Scheme::in_header("Paddle-Signature")
    };
    Sender {
        schemes: vec![scheme],
        success: Success::Ok,
        key: Some(DefaultKey { paths: &["$.event_id"], ..ID }),
        ..Sender::default()
    }
}

/// Twilio, which signs the URL that it calls: with or without the port, so `urls` has both spellings. It uses SHA-1 with
/// the auth token of the account, and may use SHA-256 with a shared key. `MessageSid` is no key: each status of a
/// message has the same.
pub fn twilio(urls: &[String]) -> Sender {
    let scheme = |url: &String, hash| Scheme {
        encoding: Encoding::Base64,
        algorithm: Algorithm::Hmac { hash, secret: None },
        text: vec![Part::text(url), Part::QueryAndForm],
        ..Scheme::in_header("X-Twilio-Signature")
    };
    let hashes = [HmacAlgorithm::HmacSha1, HmacAlgorithm::HmacSha256];
    Sender {
        schemes: urls.iter().flat_map(|url| hashes.map(|hash| scheme(url, hash))).collect(),
        success: Success::Twiml,
        key: Some(DefaultKey { header: Some("I-Twilio-Idempotency-Token"), or_digest: true, ..ID }),
        ..Sender::default()
    }
}

/// Meta: Facebook, Instagram and WhatsApp. It signs like GitHub, and its notifications have no id.
pub fn meta() -> Sender {
    let subscribe = Rule {
        method: Method::Get,
        conditions: vec![equals(Field::Query("hub.mode".to_owned()), "subscribe")],
        response: Response::Text(Value::Echo(Field::Query("hub.challenge".to_owned()))),
    };
    Sender {
        handshakes: vec![(subscribe, Proof::Token("hub.verify_token"))],
        success: Success::Ok,
        key: Some(DefaultKey { or_digest: true, ..ID }),
        largest_body_bytes: Some(4 << 20),
        ..github()
    }
}

/// The Event Webhook of SendGrid.
pub fn sendgrid(tolerance: Option<Duration>) -> Sender {
    let scheme = Scheme {
        encoding: Encoding::Base64,
        algorithm: Algorithm::EcdsaP256,
        timestamp: seconds("X-Twilio-Email-Event-Webhook-Timestamp", None, tolerance),
        text: vec![Part::Timestamp, Part::Body],
        ..Scheme::in_header("X-Twilio-Email-Event-Webhook-Signature")
    };
    Sender {
        schemes: vec![scheme],
        success: Success::Accepted,
        key: Some(DefaultKey { paths: &["$.sg_event_id"], or_digest: true, ..ID }),
        ..Sender::default()
    }
}
