//! Topic and headers of the outbox row that an inbox row becomes.

use std::collections::HashMap;

use queuebox_core::{
    headers::{self, RELAY_HEADERS},
    message::{DeadCode, PushRow},
    template::Template,
};

use crate::{
    inbox::{
        attributes::KEY_CHARACTERS_MAX,
        intake::{BODY_DIGEST, render_topic},
    },
    json,
};

pub enum Topic {
    Is(String),
    Unusable(DeadCode, String),
    Unknown,
}

/// The stored topic, else the template's of the row's source.
pub fn topic(row: &PushRow, templates: &HashMap<String, Template>) -> Topic {
    if let Some(reason) = &row.unreadable {
        return Topic::Unusable(DeadCode::Refused, queuebox_core::message::unreadable(reason));
    }
    if let Some(topic) = &row.topic {
        return Topic::Is(topic.clone());
    }
    let Some(template) = templates.get(&row.source) else { return Topic::Unknown };
    let topic = render_topic(template, &row.source, row.event_type.as_deref());
    match topic.chars().count() {
        0 => Topic::Unusable(
            DeadCode::EmptyTopic,
            format!("the topic template {:?} of source {} is empty for this message", template.as_str(), row.source),
        ),
        length if length > KEY_CHARACTERS_MAX => Topic::Unusable(
            DeadCode::BadTopic,
            format!("the topic must have at most {KEY_CHARACTERS_MAX} characters, found {length}"),
        ),
        _ if topic.contains('\0') => {
            Topic::Unusable(DeadCode::BadTopic, "the topic must not contain the character U+0000".to_owned())
        }
        _ => Topic::Is(topic),
    }
}

/// The stored headers, then the four that only the forwarder sets (contract 8). Invalid ones count as none.
pub fn forwarded_headers(row: &PushRow) -> String {
    let mut headers = headers::parse(&row.headers).unwrap_or_default();
    // Receivers trust the last two, which are only set for some messages.
    let ours = || RELAY_HEADERS.into_iter().chain([BODY_DIGEST, headers::ORIGINAL_ID, headers::ROW_ID]);
    headers.retain(|(name, _)| !ours().any(|ours| ours.eq_ignore_ascii_case(name)));
    let [inbox_id, source, idempotency_key, correlation_id] = RELAY_HEADERS.map(str::to_owned);
    headers.push((inbox_id, row.id.to_string()));
    headers.push((source, row.source.clone()));
    headers.push((idempotency_key, row.idempotency_key.clone()));
    headers.extend(row.correlation_id.clone().map(|id| (correlation_id, id)));
    json::object_of_strings(&headers)
}

#[cfg(test)]
mod tests {
    use queuebox_core::Uuid;

    use super::*;

    /// conformance 36
    #[test]
    fn sender_cannot_set_relay_headers() {
        let row = PushRow {
            id: Uuid::nil(),
            source: "github".into(),
            idempotency_key: "d-42".into(),
            aggregate_id: None,
            event_type: None,
            topic: None,
            headers: r#"{"a":"1","X-Row-Id":"evil","X-Original-Message-Id":"evil","X-Inbox-ID":"evil","X-SOURCE":"evil","x-idempotency-key":"evil","x-correlation-id":"evil","n":5,"z":null}"#
                .into(),
            correlation_id: Some("c".into()),
            trace_parent: None,
            crashes: 0,
            unreadable: None,
        };
        let unreadable =
            PushRow { topic: Some("t".into()), unreadable: Some("the source is NULL".into()), ..row.clone() };
        assert!(
            matches!(topic(&unreadable, &HashMap::new()), Topic::Unusable(DeadCode::Refused, why) if why.contains("NULL"))
        );
        let id = Uuid::nil();
        assert_eq!(
            forwarded_headers(&row),
            format!(
                r#"{{"a":"1","n":"5","x-inbox-id":"{id}","x-source":"github","x-idempotency-key":"d-42","X-Correlation-Id":"c"}}"#
            )
        );
        let bare = PushRow { headers: "[]".into(), correlation_id: None, ..row };
        assert_eq!(
            forwarded_headers(&bare),
            format!(r#"{{"x-inbox-id":"{id}","x-source":"github","x-idempotency-key":"d-42"}}"#)
        );
    }
}
