//! Header names: compared in any case, joined by one set of rules (contract 6.3, 7.4, 8).

use std::{
    collections::HashMap,
    hash::{Hash, Hasher},
};

use serde::de::{self, Deserializer as _};
use serde_json::Value;

use crate::Fault;

/// The id of the inbox row, in a message that was forwarded.
pub const INBOX_ID: &str = "x-inbox-id";

/// The id of the row that a copy for one destination was made from.
pub const ORIGINAL_ID: &str = "x-original-message-id";

/// The application's own id of a row, in a table that was taken over.
pub const ROW_ID: &str = "x-row-id";

/// The four headers that the relay sets on a forwarded row; a received header of the same name is replaced.
pub const RELAY_HEADERS: [&str; 4] = [INBOX_ID, "x-source", "x-idempotency-key", "X-Correlation-Id"];

/// Larger headers of an outbox row are never loaded. The statements of the stores have the same number.
pub const BYTES_MAX: usize = 1 << 20;

/// The Kafka topic of a received message.
pub const RECEIVED_TOPIC: &str = "x-received-topic";

/// `true` for a Kafka record without a value.
pub const RECEIVED_TOMBSTONE: &str = "x-received-tombstone";

/// The NATS subject of a received message.
pub const RECEIVED_SUBJECT: &str = "x-received-subject";

/// The RabbitMQ exchange of a received message.
pub const RECEIVED_EXCHANGE: &str = "x-received-exchange";

/// The RabbitMQ routing key of a received message.
pub const RECEIVED_ROUTING_KEY: &str = "x-received-routing-key";

/// The AMQP property `type` of a received message.
pub const RECEIVED_TYPE: &str = "x-received-type";

/// The query of a webhook's URL, without `?` and without tokens.
pub const RECEIVED_QUERY: &str = "x-received-query";

/// Headers with a credential of the sender: never stored, and no origin of anything (contract 6.3).
pub const SECRET_HEADERS: [&str; 3] = ["Authorization", "Proxy-Authorization", "Cookie"];

/// The ends of the names under which gateways and clients send credentials, in lower case.
const CREDENTIAL_ENDINGS: [&str; 19] = [
    "access-key",
    "api-key",
    "apikey",
    "auth-key",
    "authorization",
    "cookie",
    "credential",
    "credentials",
    "functions-key",
    "jwt",
    "jwt-assertion",
    "oidc-data",
    "origin-verify",
    "password",
    "sas-key",
    "secret",
    "secret-key",
    "subscription-key",
    "token",
];

/// Whether the name of an HTTP header says that it has a credential.
pub fn is_credential(name: &str) -> bool {
    let ends_with = |ending: &str| {
        let end = name.len().checked_sub(ending.len()).map(|start| &name.as_bytes()[start..]);
        let normal = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
        end.is_some_and(|end| end.iter().map(normal).eq(ending.bytes()))
    };
    CREDENTIAL_ENDINGS.into_iter().any(ends_with) && !ends_with("idempotency-token")
}

/// Headers about one hop of HTTP. `Proxy-*` belongs to them.
const HOP_BY_HOP: [&str; 11] = [
    "host",
    "content-length",
    "transfer-encoding",
    "connection",
    "keep-alive",
    "te",
    "trailer",
    "upgrade",
    "expect",
    "content-encoding",
    "accept-encoding",
];

/// The header describes the connection on which a message came, so it is not sent on (contract 7.4).
pub fn is_hop_by_hop(name: &str) -> bool {
    HOP_BY_HOP.iter().any(|hop| name.eq_ignore_ascii_case(hop)) || has_prefix(name, "proxy-")
}

/// The name begins with `prefix`, in any case.
pub fn has_prefix(name: &str, prefix: &str) -> bool {
    name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

/// Joins headers of several origins: a later one replaces an earlier one of the same name in any case. Linear, since senders
/// choose how many there are.
pub fn merge<'a, V>(headers: impl IntoIterator<Item = (&'a str, V)>) -> Vec<(&'a str, V)> {
    /// Comparing a name with this many others is quicker than hashing it.
    const FEW: usize = 8;
    let mut later_places: HashMap<AnyCase<'a>, usize> = HashMap::new();
    let mut merged: Vec<(&'a str, V)> = Vec::new();
    for header in headers {
        let place = match merged.iter().take(FEW).position(|(name, _)| name.eq_ignore_ascii_case(header.0)) {
            Some(place) => place,
            None if merged.len() < FEW => merged.len(),
            None => *later_places.entry(AnyCase(header.0)).or_insert(merged.len()),
        };
        match merged.get_mut(place) {
            Some(earlier) => *earlier = header,
            None => merged.push(header),
        }
    }
    merged
}

/// A name that equals itself in any case.
struct AnyCase<'a>(&'a str);

impl PartialEq for AnyCase<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.0.eq_ignore_ascii_case(other.0)
    }
}

impl Eq for AnyCase<'_> {}

impl Hash for AnyCase<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.bytes().for_each(|byte| state.write_u8(byte.to_ascii_lowercase()));
    }
}

/// The last value of `name`, in any case, trimmed; an empty value counts as missing.
pub fn last<'a>(headers: &'a [(String, String)], name: &str) -> Option<&'a str> {
    headers
        .iter()
        .rev()
        .find(|(given, _)| given.eq_ignore_ascii_case(name))
        .map(|(_, value)| value.trim())
        .filter(|v| !v.is_empty())
}

/// Adds `name: value` and drops every earlier header of that name in any case.
pub fn set(headers: &mut Vec<(String, String)>, name: &str, value: impl Into<String>) {
    headers.retain(|(given, _)| !given.eq_ignore_ascii_case(name));
    headers.push((name.to_owned(), value.into()));
}

/// Reads the `headers` column. A value that is not a string becomes its JSON text, and a null is skipped. `null`, `[]` and
/// an empty text, which some languages write for an empty map, mean no headers.
///
/// # Errors
/// The column is not a JSON object, so the message can never be sent (contract 2.1).
pub fn parse(column: &str) -> Result<Vec<(String, String)>, Fault> {
    const EXPECTED: &str = "the headers column must be a JSON object of strings";
    if column.is_empty() {
        return Ok(Vec::new());
    }
    let mut json = serde_json::Deserializer::from_str(column);
    if let (Ok(headers), Ok(())) = (json.deserialize_map(FewStrings), json.end()) {
        return Ok(headers);
    }
    let parsed =
        serde_json::from_str(column).map_err(|error| Fault::refused("headers", format!("{EXPECTED}: {error}")))?;
    let object = match parsed {
        Value::Object(object) => object,
        Value::Null => return Ok(Vec::new()),
        Value::Array(items) if items.is_empty() => return Ok(Vec::new()),
        _ => return Err(Fault::refused("headers", EXPECTED)),
    };
    let pairs = object.into_iter().filter_map(|(name, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((name, text)),
        other => Some((name, other.to_string())),
    });
    Ok(pairs.collect())
}

/// Reads the usual column without a map in between: a few strings with different names. Fails for any other.
struct FewStrings;

impl<'de> de::Visitor<'de> for FewStrings {
    type Value = Vec<(String, String)>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a few strings with different names")
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        const FEW: usize = 32;
        let mut headers = Self::Value::new();
        while let Some((name, value)) = map.next_entry()? {
            if headers.len() == FEW || headers.iter().any(|(known, _)| *known == name) {
                return Err(de::Error::invalid_value(de::Unexpected::Map, &self));
            }
            headers.push((name, value));
        }
        Ok(headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_of_other_types_are_sent_as_json_text() {
        let parsed = parse(r#"{"a":"x","n":12345678901234567890,"b":true,"o":{"k":[1]},"gone":null}"#).unwrap();
        let expected = [("a", "x"), ("n", "12345678901234567890"), ("b", "true"), ("o", r#"{"k":[1]}"#)];
        assert_eq!(parsed, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert!(parse("[1]").is_err() && parse("nonsense").is_err());
    }

    #[test]
    fn a_repeated_name_has_its_last_value_and_nothing_may_follow_the_object() {
        let expected = [("b", "3"), ("a", "2")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(parse(r#"{"b":"1","a":"2","b":"3"}"#).unwrap(), expected);
        assert_eq!(parse(r#"{"b":"3","a":"2"} "#).unwrap(), expected);
        assert!(parse(r#"{"a":"1"} x"#).is_err());
        let many: Vec<String> = (0..100).map(|n| format!(r#""x-{n}":"""#)).collect();
        assert_eq!(parse(&format!("{{{}}}", many.join(","))).unwrap().len(), 100);
    }

    #[test]
    fn empty_values_mean_no_headers() {
        for column in ["null", "[]", "[ ]", "{}", ""] {
            assert_eq!(parse(column).unwrap(), [], "{column}");
        }
    }

    #[test]
    fn later_headers_replace_earlier_ones_however_many_there_are() {
        assert_eq!(merge([("A", 1), ("b", 2), ("a", 3)]), [("a", 3), ("b", 2)]);
        // Compared one by one these would take hours.
        let names: Vec<String> = (0..1_000_000).map(|n| format!("x-{n}")).collect();
        assert_eq!(merge(names.iter().map(|name| (name.as_str(), ()))).len(), 1_000_000);
        let twenty = |value| names[..20].iter().map(move |name| (name.as_str(), value));
        assert_eq!(merge(twenty(1).chain(twenty(2).rev())), Vec::from_iter(twenty(2)));
    }

    #[test]
    fn headers_about_one_hop_are_known_in_any_case() {
        for name in ["Host", "TE", "Proxy-Authorization", "accept-encoding"] {
            assert!(is_hop_by_hop(name), "{name}");
        }
        assert!(!is_hop_by_hop("proxy") && !is_hop_by_hop("x-host") && !is_hop_by_hop("é"));
    }

    #[test]
    fn the_last_value_counts_and_blank_is_missing() {
        let mut headers = vec![
            ("A".to_owned(), "1".to_owned()),
            ("a".to_owned(), " 2 ".to_owned()),
            ("b".to_owned(), "  ".to_owned()),
        ];
        assert_eq!(last(&headers, "A"), Some("2"));
        assert_eq!(last(&headers, "B"), None);
        set(&mut headers, "A", "3");
        assert_eq!(headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("a")).count(), 1);
        assert_eq!(last(&headers, "a"), Some("3"));
    }
}
