//! A delivery as SQS and SNS take it, and their limits. They are checked here, because one message that breaks a limit
//! can fail its whole batch, and because SNS accepts messages that it then cannot pass on to a queue.

use queuebox_connect::message_attributes;
use queuebox_core::{headers, ports::Delivery, standard_headers::Protocol};
use sha2::{Digest, Sha256};

use crate::{
    config::DestinationConfig,
    fault::{Error, Kind},
    overflow,
};

/// No queue or topic takes more. AWS judges whether this one has a lower limit.
const BYTES_MAX: usize = 1024 * 1024;
const ATTRIBUTES_MAX: usize = 10;
/// These and the standard headers stay attributes when not all headers can.
const PREFERRED: [&str; 2] = ["content-type", "traceparent"];
const NAME_MAX: usize = 256;
const GROUP_MAX: usize = 128;

/// The data type of all attributes. It counts towards the size.
pub(super) const STRING: &str = "String";

#[derive(Debug)]
pub(super) struct Message {
    pub body: String,
    pub attributes: Vec<(String, String)>,
    /// Only for FIFO, like the deduplication ID.
    pub group: Option<String>,
    pub deduplication_id: Option<String>,
}

impl Message {
    pub fn new(config: &DestinationConfig, delivery: &Delivery, deduplication_id: Option<&str>) -> Result<Self, Error> {
        let invalid = |reason| Error::new(Kind::Invalid, reason);
        let message = Self {
            body: body(&delivery.payload).map_err(invalid)?,
            attributes: attributes(config, delivery),
            group: config.target.is_fifo().then(|| group(delivery)),
            deduplication_id: deduplication_id.map(str::to_owned),
        };
        let bytes = message.bytes();
        if bytes > BYTES_MAX {
            return Err(invalid(format!("it has {bytes} bytes with its attributes, and the limit is {BYTES_MAX}")));
        }
        Ok(message)
    }

    /// Its size as AWS counts it.
    pub fn bytes(&self) -> usize {
        let attributes = self.attributes.iter().map(|(name, value)| name.len() + STRING.len() + value.len());
        self.body.len() + attributes.sum::<usize>()
    }
}

fn body(payload: &[u8]) -> Result<String, String> {
    if payload.is_empty() {
        return Err("it has no payload, and a body must have at least one character".to_owned());
    }
    let text = str::from_utf8(payload).map_err(|_| "its payload is binary, and a body must be UTF-8 text")?;
    check_characters(text).map_err(|reason| format!("its payload {reason}"))?;
    Ok(text.to_owned())
}

/// AWS allows the characters of XML.
fn check_characters(text: &str) -> Result<(), String> {
    let is_forbidden =
        |c: &char| matches!(c, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}');
    match text.chars().find(is_forbidden) {
        Some(character) => Err(format!("contains the character U+{:04X}, which is not allowed", u32::from(character))),
        None => Ok(()),
    }
}

/// Returns the headers that are sent. Those that AWS would refuse are packed into one attribute.
fn attributes(config: &DestinationConfig, delivery: &Delivery) -> Vec<(String, String)> {
    let headers = message_attributes(Protocol::Aws, &config.headers, &config.omitted_headers, delivery);
    let mut all = Vec::from_iter(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let is_wanted = |name: &str| {
        config
            .settings
            .message_attributes
            .as_ref()
            .is_none_or(|wanted| wanted.iter().any(|it| it.eq_ignore_ascii_case(name)))
    };
    all.retain(|(name, _)| is_wanted(name));
    let is_allowed = |(name, value): &(&str, &str)| is_attribute_name(name) && check_characters(value).is_ok();
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    if all.len() <= ATTRIBUTES_MAX && all.iter().all(is_allowed) {
        return all.into_iter().map(owned).collect();
    }
    all.sort_by_key(|(name, _)| !Protocol::Aws.sets(name) && !PREFERRED.iter().any(|it| it.eq_ignore_ascii_case(name)));
    let (mut kept, mut packed): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|it| is_allowed(it) && it.0 != overflow::NAME);
    packed.extend(kept.split_off(kept.len().min(ATTRIBUTES_MAX - 1)));
    kept.into_iter().map(owned).chain([overflow::pack(&packed)]).collect()
}

fn is_attribute_name(name: &str) -> bool {
    name.len() <= NAME_MAX
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
        && !name.split('.').any(str::is_empty)
        && !["aws.", "amazon."].iter().any(|prefix| headers::has_prefix(name, prefix))
}

/// The key, or its digest if AWS does not allow it as a group ID. A message without a key waits for no other.
fn group(delivery: &Delivery) -> String {
    match &delivery.key {
        None => delivery.id.to_string(),
        Some(key) if key.len() <= GROUP_MAX && key.bytes().all(|byte| byte.is_ascii_graphic()) => key.clone(),
        Some(key) => format!("sha256:{}", hex::encode(Sha256::digest(key))),
    }
}

#[cfg(test)]
mod tests {
    use queuebox_core::settings::aws::DestinationSettings;
    use std::time::Duration;

    use queuebox_conformance::destination::delivery;
    use queuebox_core::message::Format;

    use super::*;
    use crate::{Credentials, Identity, Service, Target};

    fn config(target: Target) -> DestinationConfig {
        let identity = Identity::with_credentials("eu-west-1", Credentials::new("a", "b", None, None, "test"));
        let service = Service { identity, endpoint: Some("http://127.0.0.1:1".to_owned()) };
        DestinationConfig {
            service,
            target,
            headers: Vec::new(),
            omitted_headers: Default::default(),
            settings: DestinationSettings { message_attributes: None, timeout: Duration::ZERO },
        }
    }

    fn queue() -> DestinationConfig {
        config(Target::Queue("http://127.0.0.1:1/1/orders.fifo".to_owned()))
    }

    fn refusal(config: &DestinationConfig, delivery: &Delivery) -> Option<String> {
        let fault = Message::new(config, delivery, None).err()?.fault(&config.target);
        assert_eq!(fault.class, queuebox_core::Class::Refused);
        Some(fault.whole().to_owned())
    }

    fn with_headers(headers: &[(&str, &str)]) -> Delivery {
        Delivery { headers: headers.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect(), ..delivery(0) }
    }

    fn with_payload(payload: impl Into<Vec<u8>>) -> Delivery {
        Delivery { payload: payload.into().into(), ..delivery(0) }
    }

    #[test]
    fn attributes_count_towards_the_size_limit() {
        let max = 1_048_576;
        for config in [queue(), config(Target::Topic("arn:t".to_owned()))] {
            let mut config = config;
            config.settings.message_attributes = Some(vec!["X-Tenant".to_owned()]);
            let room = max - "x-tenantStringa".len();
            assert_eq!(refusal(&config, &with_payload("x".repeat(room))), None);
            let reason = refusal(&config, &with_payload("x".repeat(room + 1))).unwrap();
            assert!(reason.ends_with(&format!("{} bytes with its attributes, and the limit is {max}", max + 1)));
        }
    }

    #[test]
    fn a_body_is_text_with_the_characters_of_xml() {
        assert_eq!(refusal(&queue(), &with_payload("\t\n\r \x7f\u{d7ff}\u{e000}\u{fffd}\u{10000}\u{10ffff}")), None);
        for (payload, reason) in [
            (&b""[..], "no payload"),
            (b"\xff", "binary"),
            (b"a\0", "U+0000"),
            (b"\x0b", "U+000B"),
            (b"\x1f", "U+001F"),
            ("\u{fffe}".as_bytes(), "U+FFFE"),
            ("\u{ffff}".as_bytes(), "U+FFFF"),
        ] {
            assert!(refusal(&queue(), &with_payload(payload)).unwrap().contains(reason), "{reason}");
        }
    }

    #[test]
    fn text_that_is_not_json_is_sent_with_its_content_type() {
        let xml = Delivery { format: Format::Bytes(Some("text/xml".into())), ..with_payload("<a/>") };
        let message = Message::new(&queue(), &xml, None).unwrap();
        assert_eq!(message.body, "<a/>");
        assert!(message.attributes.contains(&("content-type".to_owned(), "text/xml".to_owned())));
    }

    #[test]
    fn an_eleventh_attribute_is_packed_unless_the_manifest_chooses() {
        let headers = ["a", "b", "c", "d", "e", "f", "g"].map(|name| (name, "1"));
        let ten = [&headers[..6], &[("empty", ""), ("Host", "h")]].concat();
        assert_eq!(Message::new(&queue(), &with_headers(&ten), None).unwrap().attributes.len(), 10);
        let attributes = Message::new(&queue(), &with_headers(&headers), None).unwrap().attributes;
        assert_eq!(attributes[9..], [(overflow::NAME.to_owned(), r#"{"f":"1","g":"1"}"#.to_owned())]);
        let mut chosen = queue();
        chosen.settings.message_attributes = Some(vec!["G".to_owned(), "z".to_owned()]);
        let message = Message::new(&chosen, &with_headers(&headers), None).unwrap();
        assert_eq!(message.attributes, [("g".to_owned(), "1".to_owned())]);
    }

    #[test]
    fn a_header_that_aws_does_not_allow_is_packed() {
        let is_packed = |name: &str, value: &str| {
            let mut attributes = Message::new(&queue(), &with_headers(&[(name, value)]), None).unwrap().attributes;
            assert!(attributes.iter().all(|(_, value)| check_characters(value).is_ok()));
            let is_packed = headers::last(&attributes, overflow::NAME).is_some();
            overflow::unpack(&mut attributes);
            assert!(attributes.contains(&(name.to_owned(), value.to_owned())));
            is_packed
        };
        for name in ["a.b-c_D9", "awsome", &"n".repeat(256)] {
            assert!(!is_packed(name, "ü"), "{name}");
        }
        for name in ["", ".a", "a.", "a..b", "a b", "a:b", "ü", "aws.a", "AMAZON.a", &"n".repeat(257)] {
            assert!(is_packed(name, "1"), "{name}");
        }
        assert!(is_packed("a", "\x01\u{fffe}\u{ffff}"));
    }

    #[test]
    fn every_key_has_a_group_that_aws_allows() {
        let of = |key: &str| group(&Delivery { key: Some(key.to_owned()), ..delivery(0) });
        for key in ["order-1", "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~", &"k".repeat(128)] {
            assert_eq!(of(key), key);
        }
        assert_eq!(of("a b"), "sha256:c8687a08aa5d6ed2044328fa6a697ab8e96dc34291e8c2034ae8c38e6fcc6d65");
        assert!(of("ü").starts_with("sha256:") && of(&"k".repeat(129)).len() == 71);
        let keyless = Delivery { key: None, ..delivery(0) };
        assert_eq!(group(&keyless), keyless.id.to_string());
    }
}
