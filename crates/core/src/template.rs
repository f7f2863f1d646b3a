//! Address and key templates: `{{ topic }}`, `{{ payload.a.b }}` and the like (contract 7.3).
//!
//! A [`Template`] is checked once, when its manifest is checked, and rendered for each message. It reads the payload only if
//! a placeholder asks for it ([`Template::needs_payload`]), and then only the members on the way to that value, so that
//! numbers keep their digits and large payloads are never built up in memory.

mod url;

use std::{borrow::Cow, fmt};

use serde_json::value::RawValue;

pub use self::url::{UrlTemplate, UrlTemplateError, UrlValueError};
use crate::ports::destination::Delivery;

/// A placeholder of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Placeholder {
    /// `{{ messageId }}`: the id that the receiver gets.
    MessageId,
    /// `{{ timestamp }}`: the time of creation.
    Timestamp,
    /// `{{ topic }}`.
    Topic,
    /// `{{ key }}`.
    Key,
    /// `{{ aggregateType }}`.
    AggregateType,
    /// `{{ payload.a.b }}` or `{{ data.a.b }}`: the names on the way to the value, at least one.
    Payload(Vec<String>),
    /// `{{ payload.a or payload.b }}`: the first of these fields that is neither missing nor null.
    FirstOf(Vec<Vec<String>>),
    /// `{{ headers.name }}`: a header of the message, in any case.
    Header(String),
    /// `{{ source }}`: the name of the Source.
    Source,
    /// `{{ eventType }}`.
    EventType,
}

impl Placeholder {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "messageId" => Self::MessageId,
            "timestamp" => Self::Timestamp,
            "topic" => Self::Topic,
            "key" => Self::Key,
            "aggregateType" => Self::AggregateType,
            "source" => Self::Source,
            "eventType" => Self::EventType,
            _ => {
                if let Some(header) = name.strip_prefix("headers.") {
                    return (!header.is_empty()).then(|| Self::Header(header.to_owned()));
                }
                // The name of a single field may contain the word too.
                match name.split(" or ").map(|field| payload_path(field.trim())).collect::<Option<Vec<_>>>() {
                    Some(paths) if paths.len() > 1 => Self::FirstOf(paths),
                    _ => Self::Payload(payload_path(name)?),
                }
            }
        })
    }

    fn reads_payload(&self) -> bool {
        matches!(self, Self::Payload(_) | Self::FirstOf(_))
    }

    /// `None` if the value is missing or null.
    fn value<'a>(&self, context: &TemplateContext<'a>) -> Option<Cow<'a, str>> {
        match self {
            Self::MessageId => Some(context.id.to_string().into()),
            Self::Timestamp => {
                jiff::Timestamp::from_microsecond(context.created_at_us).ok().map(|time| format!("{time:.6}").into())
            }
            Self::Topic => Some(context.topic.into()),
            Self::Key => context.key.map(Cow::from),
            Self::AggregateType => context.aggregate_type.map(Cow::from),
            Self::Header(name) => crate::headers::last(context.headers, name).map(Cow::from),
            Self::Source => Some(context.source.into()),
            Self::EventType => context.event_type.map(Cow::from),
            Self::Payload(path) => member_text(context.payload, path).map(Cow::from),
            Self::FirstOf(paths) => paths.iter().find_map(|path| member_text(context.payload, path)).map(Cow::from),
        }
    }
}

/// The names in `payload.a.b` or `data.a.b`.
fn payload_path(field: &str) -> Option<Vec<String>> {
    let path = field.strip_prefix("payload.").or_else(|| field.strip_prefix("data."))?;
    path.split('.').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect()
}

impl fmt::Display for Placeholder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::MessageId => "messageId",
            Self::Timestamp => "timestamp",
            Self::Topic => "topic",
            Self::Key => "key",
            Self::AggregateType => "aggregateType",
            Self::Header(name) => &format!("headers.{name}"),
            Self::Source => "source",
            Self::EventType => "eventType",
            Self::Payload(path) => &format!("payload.{}", path.join(".")),
            Self::FirstOf(paths) => {
                &Vec::from_iter(paths.iter().map(|path| format!("payload.{}", path.join(".")))).join(" or ")
            }
        };
        write!(f, "{{{{ {name} }}}}")
    }
}

/// Where a template stands, and so which placeholders it knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vocabulary {
    /// All values of a message in the outbox.
    Address,
    /// A Source's `topic`: source and event type.
    SourceTopic,
}

impl Vocabulary {
    fn knows(self, placeholder: &Placeholder) -> bool {
        matches!(placeholder, Placeholder::Source | Placeholder::EventType) == (self == Self::SourceTopic)
    }

    /// The placeholders, for error texts.
    fn known(self) -> &'static str {
        match self {
            Self::Address => "messageId, timestamp, topic, key, aggregateType, headers.<name> and payload.<name>",
            Self::SourceTopic => "source and eventType",
        }
    }
}

/// Why a template is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// A placeholder that this template cannot know.
    #[error("unknown placeholder \"{{{{ {name} }}}}\": must be one of {known}")]
    Unknown {
        /// As written, trimmed.
        name: String,
        /// The placeholders that are known.
        known: &'static str,
    },
    /// `{{` without `}}`.
    #[error("missing \"}}}}\" for the \"{{{{\" at character {0}")]
    Unclosed(usize),
}

/// A placeholder or a column that is missing, null or empty in a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the message has no value for {0}")]
pub struct MissingValue(String);

/// Refuses a topic such as `orders.`, which a Source makes of a message without an event type.
fn whole_topic(topic: &str) -> Result<&str, MissingValue> {
    if topic.split('.').any(str::is_empty) { Err(MissingValue("a part of its topic".to_owned())) } else { Ok(topic) }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Literal(String),
    Value(Placeholder),
}

/// What a template is rendered from. Unused fields may stay at their default.
#[derive(Debug, Clone, Copy, Default)]
pub struct TemplateContext<'a> {
    /// The id under which the message is sent.
    pub id: uuid::Uuid,
    /// The row's `created_at`, in microseconds since 1970.
    pub created_at_us: i64,
    /// The row's topic.
    pub topic: &'a str,
    /// The row's key.
    pub key: Option<&'a str>,
    /// The row's aggregate type.
    pub aggregate_type: Option<&'a str>,
    /// The payload after the transforms, JSON text. Text that is no JSON has no members.
    pub payload: &'a [u8],
    /// The row's headers.
    pub headers: &'a [(String, String)],
    /// Name of the Source.
    pub source: &'a str,
    /// Event type of the received message.
    pub event_type: Option<&'a str>,
}

impl<'a> From<&'a Delivery> for TemplateContext<'a> {
    fn from(delivery: &'a Delivery) -> Self {
        Self {
            id: delivery.id,
            created_at_us: delivery.created_at_us,
            headers: &delivery.headers,
            topic: &delivery.topic,
            key: delivery.key.as_deref(),
            aggregate_type: delivery.attributes.get("aggregate_type"),
            payload: delivery.data.as_ref().unwrap_or(&delivery.payload),
            ..Self::default()
        }
    }
}

/// A checked template.
#[derive(Clone, PartialEq, Eq)]
pub struct Template {
    text: String,
    parts: Vec<Part>,
    /// What a placeholder without a value becomes, if the manifest says so.
    missing: Option<String>,
}

impl Template {
    /// Checks and compiles `text`. Spaces inside a placeholder are optional.
    pub fn parse(text: &str, vocabulary: Vocabulary) -> Result<Self, TemplateError> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(open) = rest.find("{{") {
            if open > 0 {
                parts.push(Part::Literal(rest[..open].to_owned()));
            }
            let inner = &rest[open + 2..];
            let Some(close) = inner.find("}}") else {
                let before = text.len() - rest.len() + open;
                return Err(TemplateError::Unclosed(text[..before].chars().count() + 1));
            };
            parts.push(placeholder(inner[..close].trim(), vocabulary)?);
            rest = &inner[close + 2..];
        }
        if !rest.is_empty() {
            parts.push(Part::Literal(rest.to_owned()));
        }
        Ok(Self { text: text.to_owned(), parts, missing: None })
    }

    /// The same template with a text for placeholders without a value (`routingKeyMissingFieldDefault`).
    #[must_use]
    pub fn with_default(mut self, missing: impl Into<String>) -> Self {
        self.missing = Some(missing.into());
        self
    }

    /// The template as written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The placeholders, in order.
    pub fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.parts.iter().filter_map(|part| match part {
            Part::Value(placeholder) => Some(placeholder),
            Part::Literal(_) => None,
        })
    }

    /// Rendering reads the payload. Where this is false an empty payload will do.
    pub fn needs_payload(&self) -> bool {
        self.placeholders().any(Placeholder::reads_payload)
    }

    /// Rendering reads the headers.
    pub fn needs_headers(&self) -> bool {
        self.placeholders().any(|placeholder| matches!(placeholder, Placeholder::Header(_)))
    }

    /// Like [`render`](Self::render) for what may be left out: `None` if a value is missing or null.
    pub fn render_complete(&self, context: &TemplateContext<'_>) -> Option<String> {
        let texts = self.parts.iter().map(|part| match part {
            Part::Literal(literal) => Some(Cow::from(literal)),
            Part::Value(placeholder) => placeholder.value(context),
        });
        texts.collect()
    }

    /// The same with headers exactly as they are stored, for values whose blanks make a difference.
    pub fn render_exact(&self, context: &TemplateContext<'_>) -> Option<String> {
        let header = |name: &str| context.headers.iter().rfind(|(given, _)| given.eq_ignore_ascii_case(name));
        let texts = self.parts.iter().map(|part| match part {
            Part::Literal(literal) => Some(Cow::from(literal)),
            Part::Value(Placeholder::Header(name)) => header(name).map(|(_, value)| Cow::from(value)),
            Part::Value(placeholder) => placeholder.value(context),
        });
        texts.map(|text| text.filter(|text| !text.is_empty())).collect()
    }

    /// Fills in the placeholders. Strings go in as they are, numbers with their digits, objects and arrays as compact JSON
    /// text.
    ///
    /// # Errors
    /// A placeholder has no value, and the template has no default.
    pub fn render(&self, context: &TemplateContext<'_>) -> Result<String, MissingValue> {
        let mut out = String::with_capacity(self.text.len());
        for part in &self.parts {
            match part {
                Part::Literal(literal) => out.push_str(literal),
                Part::Value(Placeholder::Topic) if self.missing.is_none() => out.push_str(whole_topic(context.topic)?),
                Part::Value(placeholder) => match (placeholder.value(context), &self.missing) {
                    (Some(value), default) if !value.is_empty() || default.is_some() => out.push_str(&value),
                    (_, Some(default)) => out.push_str(default),
                    (_, None) => return Err(MissingValue(placeholder.to_string())),
                },
            }
        }
        Ok(out)
    }

    /// Renders a routing key or a record key. A plain `{{ key }}` is empty for a message without a key.
    ///
    /// # Errors
    /// As for [`render`](Self::render).
    pub fn render_key(&self, context: &TemplateContext<'_>) -> Result<String, MissingValue> {
        match self.render(context) {
            Err(_) if self.parts == [Part::Value(Placeholder::Key)] => Ok(String::new()),
            rendered => rendered,
        }
    }
}

fn placeholder(name: &str, vocabulary: Vocabulary) -> Result<Part, TemplateError> {
    match Placeholder::parse(name) {
        Some(known) if vocabulary.knows(&known) => Ok(Part::Value(known)),
        _ => Err(TemplateError::Unknown { name: name.to_owned(), known: vocabulary.known() }),
    }
}

impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text)
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A column of the outbox row, for `exchangeFrom`, `topicFrom` and `subjectFrom`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[schemars(description = "")]
#[serde(rename_all = "snake_case")]
pub enum Column {
    /// `aggregate_type`.
    AggregateType,
    /// `topic`.
    Topic,
    /// `key`.
    Key,
}

/// Where a broker destination sends: a column as it is, or a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// `…From`.
    Column(Column),
    /// A template of [`Vocabulary::Address`].
    Template(Template),
}

impl Address {
    /// The address of one message.
    ///
    /// # Errors
    /// The message lacks the column, or a value of the template.
    pub fn render(&self, context: &TemplateContext<'_>) -> Result<String, MissingValue> {
        let (name, value) = match self {
            Self::Column(Column::AggregateType) => ("aggregate_type", context.aggregate_type),
            Self::Column(Column::Topic) => return whole_topic(context.topic).map(str::to_owned),
            Self::Column(Column::Key) => ("key", context.key),
            Self::Template(template) => return template.render(context),
        };
        value.filter(|it| !it.is_empty()).map(str::to_owned).ok_or_else(|| MissingValue(format!("the column {name}")))
    }

    /// Rendering reads the payload.
    pub fn needs_payload(&self) -> bool {
        matches!(self, Self::Template(template) if template.needs_payload())
    }

    /// The address of all messages, where it is the same for each.
    pub fn fixed(&self) -> Option<&str> {
        match self {
            Self::Template(template) if template.placeholders().next().is_none() => Some(template.as_str()),
            Self::Template(_) | Self::Column(_) => None,
        }
    }
}

/// The text of the member at `path`, if there is one that is not null.
fn member_text(payload: &[u8], path: &[String]) -> Option<String> {
    let mut value: &RawValue = serde_json::from_slice(payload).ok()?;
    for name in path {
        value = crate::json::raw::member(value, name)?;
    }
    let text = value.get();
    match text.as_bytes().first()? {
        b'n' => None,
        b'"' => serde_json::from_str(text).ok(),
        // Databases differ in the spaces they put into JSON text; a key must not.
        b'{' | b'[' => serde_json::from_str::<serde_json::Value>(text).ok().map(|value| value.to_string()),
        _ => Some(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAYLOAD: &str = r#"{"a": {"b": "x", "n": 12345678901234567890.10, "list": [1, {"k" : 2.50}], "t": true, "none": null},
        "naïve": "ü", "e\u0073c": "q", "twice": 1, "twice": 2}"#;

    #[test]
    fn or_takes_the_first_field_with_a_value() {
        let context = TemplateContext { payload: br#"{"none": null, "a": 1, "b": 2, "a or b": 3}"#, ..context() };
        for (text, expected) in [
            ("{{ payload.a or payload.b }}", Some("1")),
            ("{{ payload.none.a or payload.none or data.b }}", Some("2")),
            ("{{ payload.a or b }}", Some("3")),
            ("{{ payload.c or payload.d }}", None),
        ] {
            let template = Template::parse(text, Vocabulary::Address).unwrap();
            assert!(template.needs_payload());
            assert_eq!(template.render_exact(&context).as_deref(), expected, "{text}");
        }
    }

    fn context() -> TemplateContext<'static> {
        TemplateContext {
            topic: "order.created",
            key: Some("k1"),
            aggregate_type: None,
            payload: PAYLOAD.as_bytes(),
            headers: &[],
            source: "stripe",
            event_type: Some("charge"),
            ..TemplateContext::default()
        }
    }

    #[test]
    fn a_group_needs_every_value() {
        let (text, headers) = ("{{ key }}/{{ headers.x-tenant }}", [("X-Tenant".to_owned(), "acme".to_owned())]);
        let group = Template::parse(text, Vocabulary::Address).unwrap();
        assert_eq!(group.render_complete(&TemplateContext { headers: &headers, ..context() }).unwrap(), "k1/acme");
        assert_eq!(group.render_complete(&context()), None);
        assert!(Template::parse("{{ headers. }}", Vocabulary::Address).is_err());
    }

    fn render(text: &str, vocabulary: Vocabulary) -> String {
        Template::parse(text, vocabulary).unwrap().render(&context()).unwrap()
    }

    #[test]
    fn placeholders_become_values() {
        let cases = [
            ("orders", "orders"),
            ("{{ topic }}", "order.created"),
            ("{{topic}}/{{  key  }}", "order.created/k1"),
            ("{{ payload.a.b }}", "x"),
            ("{{ data.a.b }}", "x"),
            ("{{ payload.a.n }}", "12345678901234567890.10"),
            ("{{ payload.a.list }}", r#"[1,{"k":2.50}]"#),
            ("{{ payload.a.t }}", "true"),
            ("{{ payload.naïve }}", "ü"),
            ("{{ payload.esc }}", "q"),
            ("{{ payload.twice }}", "2"),
            ("{ topic }", "{ topic }"),
            ("a}}b", "a}}b"),
            ("", ""),
        ];
        for (text, expected) in cases {
            assert_eq!(render(text, Vocabulary::Address), expected, "{text}");
        }
        assert_eq!(render("{{ source }}.{{ eventType }}", Vocabulary::SourceTopic), "stripe.charge");
        assert_eq!(render("{{ key }}-{{ topic }}", Vocabulary::Address), "k1-order.created");
    }

    #[test]
    fn an_unknown_placeholder_is_an_error() {
        for (text, vocabulary) in [
            ("{{ tpoic }}", Vocabulary::Address),
            ("{{ payload }}", Vocabulary::Address),
            ("{{ payload.a..b }}", Vocabulary::Address),
            ("{{ }}", Vocabulary::Address),
            ("{{ eventType }}", Vocabulary::Address),
            ("{{ topic }}", Vocabulary::SourceTopic),
        ] {
            let error = Template::parse(text, vocabulary).unwrap_err();
            assert!(matches!(error, TemplateError::Unknown { .. }), "{text}: {error}");
        }
        let error = Template::parse("{{ tpoic }}", Vocabulary::Address).unwrap_err().to_string();
        assert_eq!(
            error,
            "unknown placeholder \"{{ tpoic }}\": must be one of messageId, timestamp, topic, key, aggregateType, headers.<name> and payload.<name>"
        );
    }

    #[test]
    fn a_missing_value_never_becomes_part_of_an_address() {
        let parse = |text: &str| Template::parse(text, Vocabulary::Address).unwrap();
        let keyless = TemplateContext { key: None, payload: br#"{"none":null,"empty":""}"#, ..context() };
        for name in ["key", "aggregateType", "headers.x", "payload.none", "payload.empty", "payload.a or payload.b"] {
            let template = parse(&format!("orders.{{{{ {name} }}}}"));
            let error = template.render_key(&keyless).unwrap_err().to_string();
            assert_eq!(error, format!("the message has no value for {{{{ {name} }}}}"));
        }
        for topic in ["orders.", ".paid", "orders..eu"] {
            let untyped = TemplateContext { topic, ..context() };
            assert!(parse("{{ topic }}").render_key(&untyped).is_err(), "{topic}");
            assert!(Address::Column(Column::Topic).render(&untyped).is_err(), "{topic}");
        }
        assert_eq!(parse("{{ key }}").render_key(&keyless).as_deref(), Ok(""));
        assert!(Address::Template(parse("{{ key }}")).render(&keyless).is_err());
        assert_eq!(parse("a.{{ key }}").with_default("none").render_key(&keyless).as_deref(), Ok("a.none"));
        assert_eq!(parse("a.{{ key }}").with_default("").render_key(&keyless).as_deref(), Ok("a."));
    }

    #[test]
    fn an_open_placeholder_is_an_error_that_says_where() {
        let error = Template::parse("é{{ topic", Vocabulary::Address).unwrap_err();
        assert_eq!(error.to_string(), "missing \"}}\" for the \"{{\" at character 2");
    }

    #[test]
    fn a_template_knows_what_it_reads() {
        let parse = |text| Template::parse(text, Vocabulary::Address).unwrap();
        assert!(!parse("{{ topic }}").needs_payload());
        assert!(parse("{{ topic }}{{ data.x }}").needs_payload());
    }

    #[test]
    fn a_payload_that_is_no_object_has_no_members() {
        let template = Template::parse("<{{ payload.a }}>", Vocabulary::Address).unwrap();
        for payload in ["", "[1]", "7", "\"a\"", "{\"a\":", "{\"a\":1} x"] {
            assert!(
                template.render(&TemplateContext { payload: payload.as_bytes(), ..context() }).is_err(),
                "{payload}"
            );
        }
    }

    #[test]
    fn a_column_is_an_address_unless_it_is_empty() {
        assert!(Address::Column(Column::AggregateType).render(&context()).is_err());
        assert_eq!(Address::Column(Column::Key).render(&context()).as_deref(), Ok("k1"));
        assert_eq!(Address::Column(Column::Topic).render(&context()).as_deref(), Ok("order.created"));
    }

    proptest::proptest! {
        #[test]
        fn no_text_breaks_the_parser(text in "[a-z{} .é]{0,40}") {
            if let Ok(template) = Template::parse(&text, Vocabulary::Address) {
                template.render(&context()).ok();
            }
        }

        #[test]
        fn text_without_placeholders_stays(text in "[^{]{0,40}") {
            proptest::prop_assert_eq!(render(&text, Vocabulary::Address), text);
        }
    }
}
