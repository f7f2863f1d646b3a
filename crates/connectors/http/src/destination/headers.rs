//! Headers of a request, in this order: those of the destination, of the row, the destination's credential, and the
//! standard ones, which win unless they are omitted (contract 7.4). A row's header cannot choose `Content-Type`: that of
//! a forwarded webhook describes a body that may have been transformed since.

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue, header};
use queuebox_core::{
    OmittedHeaders,
    message::Format,
    ports::Delivery,
    standard_headers::{Protocol, StandardHeader},
};

const JSON: HeaderValue = HeaderValue::from_static("application/json");
pub(super) const USER_AGENT: HeaderValue = HeaderValue::from_static(concat!("queuebox/", env!("CARGO_PKG_VERSION")));

/// Maximum number of headers of one row. Servers accept about a hundred; the map of the HTTP library panics at
/// 24,577.
const HEADERS_MAX: usize = 1_000;

/// The credential and `Content-Length`.
const ADDED_HEADERS: usize = 2;

/// A header that HTTP does not allow. Contains its name, never its value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// Not a token of RFC 9110.
    #[error("invalid header name {0:?}")]
    Name(String),
    /// A control character.
    #[error("the value of header {0} contains a character that HTTP does not allow")]
    Value(String),
    /// A control character in a column that is sent as a header.
    #[error("the {0} contains a control character, such as a line break, which HTTP does not allow in a header")]
    Column(&'static str),
    /// More headers than any server accepts.
    #[error("the message has {0} headers, and at most {HEADERS_MAX} can be sent; remove some from the headers column")]
    TooMany(usize),
}

/// The parts that all requests of a destination share.
#[derive(Debug)]
pub(super) struct Base {
    headers: HeaderMap,
    /// `Content-Type` of the destination, if it has one.
    content_type: Option<String>,
    omitted: OmittedHeaders,
    /// The standard headers that are not omitted.
    standard: Vec<(HeaderName, &'static StandardHeader)>,
}

impl Base {
    pub(super) fn new(
        host: &HeaderValue,
        configured: &[(String, String)],
        omitted: &OmittedHeaders,
    ) -> Result<Self, HeaderError> {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.clone());
        if !omitted.contains("user-agent") {
            headers.insert(header::USER_AGENT, USER_AGENT);
        }
        headers.insert(header::CONTENT_TYPE, JSON);
        for (name, value) in configured {
            let (name, value) = parse(name, value)?;
            // A manifest may choose the virtual host. hyper alone sets the framing headers.
            if name == header::HOST || !is_framing(&name) {
                headers.insert(name, value);
            }
        }
        let standard = Protocol::Http.headers().filter(|it| !omitted.contains(it.name));
        Ok(Self {
            standard: standard.map(|it| (HeaderName::from_static(it.name), it)).collect(),
            headers,
            content_type: queuebox_core::headers::last(configured, "content-type").map(str::to_owned),
            omitted: omitted.clone(),
        })
    }

    /// A batch has no header of any one message.
    pub(super) fn of_batch(&self, credential: Option<&(HeaderName, HeaderValue)>) -> HeaderMap {
        let mut headers = self.headers.clone();
        if let Some((name, value)) = credential {
            headers.insert(name, value.clone());
        }
        headers
    }

    pub(super) fn of(
        &self,
        delivery: &Delivery,
        credential: Option<&(HeaderName, HeaderValue)>,
    ) -> Result<HeaderMap, HeaderError> {
        if delivery.headers.len() > HEADERS_MAX {
            return Err(HeaderError::TooMany(delivery.headers.len()));
        }
        // A clone would have no room, and grow twice.
        let count = self.headers.len() + delivery.headers.len() + self.standard.len() + ADDED_HEADERS;
        let mut headers = HeaderMap::with_capacity(count);
        for (name, value) in &self.headers {
            headers.insert(name, value.clone());
        }
        if delivery.format != Format::Json {
            match delivery.format.sent_as(self.content_type.as_deref()) {
                Some(content_type) => headers.insert(header::CONTENT_TYPE, value("Content-Type", content_type)?),
                None => headers.remove(header::CONTENT_TYPE),
            };
        }
        for (name, value) in self.omitted.filter(&delivery.headers) {
            let (name, value) = parse(name, value)?;
            if !is_framing(&name) && name != header::CONTENT_TYPE {
                headers.insert(name, value);
            }
        }
        // The sender of a webhook must not replace our credential for its receiver.
        if let Some((name, value)) = credential {
            headers.insert(name, value.clone());
        }
        for (name, header) in &self.standard {
            match (header.value)(delivery) {
                Some(value) => headers.insert(name, column(header.column, &Cow::from(value))?),
                // A forwarded webhook may have a header of this name.
                None => headers.remove(name),
            };
        }
        Ok(headers)
    }
}

pub(super) fn parse(name: &str, text: &str) -> Result<(HeaderName, HeaderValue), HeaderError> {
    let parsed = HeaderName::from_bytes(name.as_bytes()).map_err(|_| HeaderError::Name(name.to_owned()))?;
    Ok((parsed, value(name, text)?))
}

fn value(name: &str, text: &str) -> Result<HeaderValue, HeaderError> {
    // UTF-8 is sent unchanged: RFC 9110 calls such bytes opaque, and all common frameworks can read them.
    HeaderValue::from_bytes(text.as_bytes()).map_err(|_| HeaderError::Value(name.to_owned()))
}

fn column(name: &'static str, text: &str) -> Result<HeaderValue, HeaderError> {
    value(name, text).map_err(|_| HeaderError::Column(name))
}

/// Framing and hop-by-hop headers. They describe the connection on which they arrived, never the message.
fn is_framing(name: &HeaderName) -> bool {
    queuebox_core::headers::is_hop_by_hop(name.as_str())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn delivery(headers: &[(&str, &str)], key: Option<&str>) -> Delivery {
        Delivery {
            id: uuid::Uuid::nil(),
            topic: "order.created".to_owned(),
            key: key.map(str::to_owned),
            attributes: Default::default(),
            payload: bytes::Bytes::from_static(b"{}"),
            data: None,
            format: Default::default(),
            headers: headers.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect(),
            attempt: 3,
            created_at_us: 0,
            scheduled_at: 0,
            routing_key: None,
            lane: 0,
            time_left: Duration::from_secs(30),
            freshness: None,
        }
    }

    fn base(configured: &[(&str, &str)]) -> Base {
        let configured: Vec<_> = configured.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
        Base::new(&HeaderValue::from_static("receiver:1234"), &configured, &OmittedHeaders::default()).unwrap()
    }

    #[test]
    fn a_header_that_cannot_travel_is_named_without_its_value() {
        let error = base(&[]).of(&delivery(&[("x-note", "a\nb: c")], None), None).unwrap_err();
        assert_eq!(error.to_string(), "the value of header x-note contains a character that HTTP does not allow");
        let error = base(&[]).of(&delivery(&[("x note", "v")], None), None).unwrap_err();
        assert_eq!(error, HeaderError::Name("x note".to_owned()));
        let error = base(&[]).of(&delivery(&[], Some("k\0")), None).unwrap_err();
        assert_eq!(error, HeaderError::Column("key"));
    }

    #[test]
    fn more_headers_than_a_server_takes_are_refused() {
        let names: Vec<String> = (0..25_000).map(|number| format!("x-{number}")).collect();
        let headers: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
        assert_eq!(base(&[]).of(&delivery(&headers, None), None).unwrap_err(), HeaderError::TooMany(25_000));
    }

    #[test]
    fn unicode_travels_as_utf_8() {
        let headers = base(&[]).of(&delivery(&[], Some("kéy")), None).unwrap();
        assert_eq!(headers["x-message-key"].as_bytes(), "kéy".as_bytes());
    }

    #[test]
    fn a_row_without_a_key_sends_none() {
        let headers = base(&[]).of(&delivery(&[("X-Message-Key", "of somebody else")], None), None).unwrap();
        assert!(!headers.contains_key("x-message-key"));
        assert_eq!(headers["x-attempt"], "3");
    }

    #[test]
    fn a_manifest_may_choose_the_host_but_not_the_framing() {
        let headers = base(&[("Host", "virtual"), ("Content-Length", "5")])
            .of(&delivery(&[("HOST", "evil")], None), None)
            .unwrap();
        assert_eq!(headers["host"], "virtual");
        assert!(!headers.contains_key("content-length"));
    }
}
