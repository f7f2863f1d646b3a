//! `when` of a route. Workers, replays and `queuebox check --explain` all decide with [`first_match`].

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use queuebox_core::{
    Uuid, headers,
    message::{Format, OutboxRow, Payload},
};
use serde_json::value::RawValue;

use crate::{
    expression::{Bounds, CompileError, Expression, Variables, first_true},
    transform::iso_8601,
};

/// Longer than that of a transform, because a condition is not tried again.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A compiled condition. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Condition(Arc<Expression>);

impl Condition {
    /// Compiles `source`.
    ///
    /// # Errors
    /// It is not valid JSONata.
    pub fn compile(source: &str) -> Result<Self, CompileError> {
        Expression::compile(source).map(Arc::new).map(Self)
    }

    /// Whether it gives a message the same result each time.
    pub fn is_repeatable(&self) -> bool {
        is_repeatable(self.source())
    }

    /// Tests it as `successWhen`, on the response of a receiver.
    ///
    /// # Errors
    /// It failed, gave no boolean, or read a field of a body that is not JSON. Otherwise an error page would pass every
    /// test for the absence of an error.
    pub async fn holds_for_response(
        &self,
        status: u16,
        headers: &[(String, String)],
        body: &[u8],
    ) -> Result<bool, String> {
        let mut variables = Variables::default().with("status", status).with_headers(headers);
        if self.source().contains("$body") {
            variables = variables.with("body", String::from_utf8_lossy(body));
        }
        let bounds = Bounds { timeout: TIMEOUT, ..Bounds::default() };
        let input = serde_json::from_slice::<&RawValue>(body).is_ok().then(|| Bytes::copy_from_slice(body));
        let without_input = input.is_none().then(|| self.0.without_input("the body is not JSON"));
        let found = first_true(&[without_input.as_ref().unwrap_or(&self.0)], Ok(input), variables, bounds).await;
        found.map(|place| place.is_some()).map_err(|(_, error)| error.to_string())
    }

    /// The text that was compiled.
    pub fn source(&self) -> &str {
        self.0.source()
    }
}

/// Whether an expression has the same result each time.
pub(super) fn is_repeatable(source: &str) -> bool {
    !["$now", "$millis", "$random", "$shuffle"].iter().any(|function| source.contains(function))
}

/// What a condition sees of a message.
#[derive(Debug, Clone)]
pub struct Subject {
    /// The id that the application inserted.
    pub id: Uuid,
    /// Its topic.
    pub topic: String,
    /// Its key, if it has one.
    pub key: Option<String>,
    /// JSON text of the `headers` column, unchecked.
    pub headers: String,
    /// JSON text, or why it cannot be read.
    pub payload: Result<Bytes, String>,
    /// `created_at` in microseconds since 1970.
    pub created_at_us: i64,
}

impl From<&OutboxRow> for Subject {
    fn from(row: &OutboxRow) -> Self {
        Self {
            id: row.parent_id.unwrap_or(row.id),
            topic: row.topic.clone(),
            key: row.key.clone(),
            headers: row.headers.clone(),
            payload: match &row.payload {
                Payload::Loaded(bytes) => row.format.demand_json("the condition").map(|()| bytes.clone()),
                Payload::Null => Format::Absent.demand_json("the condition").map(|()| Bytes::new()),
                Payload::TooLarge(size) => {
                    Err(format!("the payload has {size} bytes, more than outbox.maxPayloadSize"))
                }
                Payload::Unreadable(reason) => Err(reason.clone()),
            },
            created_at_us: row.created_at_us,
        }
    }
}

impl Subject {
    fn variables(&self) -> Result<Variables, String> {
        let given = headers::parse(&self.headers).map_err(|fault| fault.whole().to_owned())?;
        Ok(Variables::default()
            .with("messageId", self.id.to_string())
            .with("topic", self.topic.as_str())
            .with("timestamp", iso_8601(self.created_at_us))
            .with_headers(&given)
            .with_key(self.key.as_deref()))
    }
}

/// The first of `routes`, each with its index, that has no condition or whose condition is true.
///
/// # Errors
/// A condition before it failed, and why. A later route must not take the message then: it might drop it.
pub async fn first_match(routes: &[(usize, Option<Condition>)], subject: &Subject) -> Result<Option<usize>, String> {
    let conditions: Vec<&Expression> = routes.iter().map_while(|(_, when)| Some(&*when.as_ref()?.0)).collect();
    let failed = |place: usize, why: String| format!("spec.routes[{}].when failed: {why}", routes[place].0);
    let mut first = None;
    if !conditions.is_empty() {
        let variables = subject.variables().map_err(|why| failed(0, why))?;
        let bounds = Bounds { timeout: TIMEOUT, ..Bounds::default() };
        let found = first_true(&conditions, subject.payload.clone().map(Some), variables, bounds).await;
        first = found.map_err(|(place, error)| failed(place, error.to_string()))?;
    }
    Ok(routes.get(first.unwrap_or(conditions.len())).map(|(index, _)| *index))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn route(when: &str, payload: &'static str) -> Result<Option<usize>, String> {
        first_match(&[(3, Some(Condition::compile(when).unwrap())), (5, None)], &subject(payload)).await
    }

    fn subject(payload: &'static str) -> Subject {
        Subject {
            id: Uuid::nil(),
            topic: "order.created".to_owned(),
            key: Some("k1".to_owned()),
            headers: r#"{"X-Tenant":"acme"}"#.to_owned(),
            payload: Ok(Bytes::from_static(payload.as_bytes())),
            created_at_us: 0,
        }
    }

    #[tokio::test]
    async fn conditions_together_decide_as_each_does_alone() {
        let sources =
            ["$key = 'a'", "t = 'a'", "t = 'b'", "u.t = 'b'", "t = '1'", "($x := 1; false)", "$x = 1", "t > 0"];
        let routes: Vec<_> = sources.iter().map(|it| Some(Condition::compile(it).unwrap())).enumerate().collect();
        let payloads = [
            r#"{"t":"b"}"#,
            r#"{"t":"c","u":{"t":"b"}}"#,
            r#"{"t":1}"#,
            r#"{"t":["a"]}"#,
            r#"{"t":"c"}"#,
            r#"{"u":[{"t":"b"}]}"#,
            r#"[{"t":"a"}]"#,
            "{}",
            "binary",
        ];
        for payload in payloads {
            let mut alone = Ok(None);
            for (index, source) in sources.iter().enumerate() {
                // In brackets, a comparison is left to the library.
                let route = [(index, Some(Condition::compile(&format!("({source})")).unwrap()))];
                if alone == Ok(None) {
                    alone = first_match(&route, &subject(payload)).await;
                }
            }
            assert_eq!(first_match(&routes, &subject(payload)).await, alone, "{payload}");
            // The first five are all comparisons with a text, and so need no other thread.
            let in_place = first_match(&routes[..5], &subject(payload)).await;
            assert_eq!(in_place, first_match(&routes[..6], &subject(payload)).await, "{payload}");
        }
    }

    #[tokio::test]
    async fn a_condition_sees_payload_key_and_headers() {
        let payload = r#"{"total":150,"id":1234567890123456789,"gift":null}"#;
        for when in [
            "total > 100",
            "$key = 'k1' and $topic = 'order.created'",
            "$headers.`x-tenant` = 'acme' and $headers.`X-Tenant` = 'acme'",
            "$string(id) = '1234567890123456789'",
        ] {
            assert_eq!(route(when, payload).await, Ok(Some(3)), "{when}");
        }
        for when in ["total > 200", "missing > 1", "missing", "gift", "$string(id) = '1234567890123456788'"] {
            assert_eq!(route(when, payload).await, Ok(Some(5)), "{when}");
        }
    }

    #[tokio::test]
    async fn only_a_condition_on_the_payload_needs_json() {
        for when in ["$key in ['k1', 'k2']", "$contains($headers.`x-tenant`, /^ac/) and $not($topic = 'a')"] {
            assert_eq!(route(when, "binary").await, Ok(Some(3)), "{when}");
        }
        for when in ["$exists(total)", "$key = id", "$.a = 1", "$$.a = 1", "$string() = ''", "$headers[$$.a = 1] = 1"] {
            assert!(route(when, "binary").await.is_err(), "{when}");
        }
    }

    #[tokio::test]
    async fn a_response_that_is_not_json_is_judged_only_without_its_fields() {
        let judge = async |when, body: &str| {
            Condition::compile(when).unwrap().holds_for_response(200, &[], body.as_bytes()).await
        };
        for when in [
            "$not($exists(errors))",
            "$count(errors) = 0",
            "$not($exists($.data.errors[0]))",
            "$not($exists($lookup($, 'errors')))",
            "$count(**.error) = 0",
            "$status = 409 or $not($exists(errors))",
            "$status = 200 and $not($exists($$.errors))",
            "error ? false : true",
            "(error ?? 'none') = 'none'",
            "($found := errors; $not($exists($found)))",
            "errors ~> $exists() ~> $not()",
        ] {
            assert_eq!(judge(when, "{}").await, Ok(true), "{when}");
            for body in ["<h1>Down</h1>", ""] {
                let judged = judge(when, body).await;
                assert!(judged.as_ref().is_err_and(|it| it.contains("the body is not JSON")), "{when}: {judged:?}");
            }
        }
        for when in [
            "$status = 200 or ok",
            "ok or $status = 200",
            "$status = 409 or ok or $body = 'OK'",
            "$status = 200 ? true : ok",
            "$match($body, /O./)[0].match = 'OK'",
            "($body ~> $lowercase()) = 'ok'",
        ] {
            assert_eq!(judge(when, "OK").await, Ok(true), "{when}");
        }
    }

    #[tokio::test]
    async fn a_condition_that_fails_does_not_pass_the_message_on() {
        for (when, payload, reason) in [
            ("total > 100", r#"{"total":"many"}"#, ""),
            ("total", r#"{"total":1}"#, "must be true or false"),
            ("$error('no')", "{}", "no"),
            ("($f := function($n) { 1 + $f($n) }; $f(1) > 0)", "{}", "must not nest deeper"),
            ("total", "{", "input"),
        ] {
            let error = route(when, payload).await.unwrap_err();
            assert!(error.starts_with("spec.routes[3].when failed: ") && error.contains(reason), "{when}: {error}");
        }
    }
}
