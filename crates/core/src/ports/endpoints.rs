//! Customers' endpoints: the application's table of them, and QueueBox's record of those that fail.
//!
//! The copy of a message for an endpoint has `NAME/ID` as its `destination`. So each endpoint has its own queue of a key.

use std::{borrow::Cow, time::Duration};

use async_trait::async_trait;
use uuid::Uuid;

use super::{insert::NewMessage, schema::Finding};
use crate::{Fault, attempts::FailedAttempt, pattern::Pattern};

/// The most bytes of an endpoint's URL. Stores read only a little more of it and of the next two, so a longer value
/// must be refused: it is cut.
pub const URL_MAX: usize = 2_048;
/// The most bytes of a secret.
pub const SECRET_MAX: usize = 4_000;
/// The most bytes of the topics, and of the headers as JSON.
pub const JSON_MAX: usize = 32 << 10;

/// A value of the column `destination`: `NAME` or `NAME/ID`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recipient<'a> {
    /// The name of a Destination.
    pub name: &'a str,
    /// The id of one of its endpoints.
    pub endpoint: Option<&'a str>,
}

impl<'a> Recipient<'a> {
    /// A Destination, or one of its endpoints.
    pub fn new(name: &'a str, endpoint: Option<&'a str>) -> Self {
        Self { name, endpoint }
    }

    /// Reads the column. Only an id may contain a slash.
    pub fn parse(column: &'a str) -> Self {
        column.split_once('/').map_or(Self::new(column, None), |(name, id)| Self::new(name, Some(id)))
    }

    /// The text for the column.
    pub fn column(self) -> String {
        self.endpoint.map_or_else(|| self.name.to_owned(), |id| [self.name, id].join("/"))
    }
}

/// The id of the endpoint that a row with this `destination` goes to.
pub fn endpoint_of(column: Option<&str>) -> Option<&str> {
    Recipient::parse(column?).endpoint
}

/// A row of the application's table. It has no `Debug`, because its URL, headers and secrets must not reach a log.
#[derive(Clone)]
pub struct Endpoint {
    /// Its id as text.
    pub id: String,
    /// Its tenant as text.
    pub tenant: String,
    /// Where requests go. It is not checked yet.
    pub url: String,
    /// The key of its signatures.
    pub secret: String,
    /// A second key, during a rotation.
    pub previous_secret: Option<String>,
    /// Its own headers as JSON. They are not checked yet.
    pub headers: Option<String>,
    /// What it subscribes to.
    pub topics: Topics,
    /// The time since `disabled_at`, if that is set.
    pub disabled_for: Option<Duration>,
}

impl Endpoint {
    /// Whether `disabled_at` is set.
    pub fn is_disabled(&self) -> bool {
        self.disabled_for.is_some()
    }
}

/// What the column `id` or `tenant` holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyType {
    /// Texts or numbers, which are compared byte by byte as the database prints them.
    #[default]
    Text,
    /// The database's type for UUIDs.
    Uuid,
    /// The 16 bytes of a UUID.
    BinaryUuid,
}

impl KeyType {
    /// The spelling that all equal values share. `None` if the column cannot hold this value.
    pub fn normalize(self, value: &str) -> Option<Cow<'_, str>> {
        if self == Self::Text { Some(value.into()) } else { Some(Uuid::try_parse(value).ok()?.to_string().into()) }
    }
}

/// The application's table, as [`Endpoints::describe`] has found it.
#[derive(Debug, Clone, Default)]
pub struct EndpointTable {
    /// Its name in the manifest.
    pub name: String,
    /// `headersColumn` of the manifest.
    pub headers_column: Option<String>,
    /// The type of `id`.
    pub id: KeyType,
    /// The type of `tenant`.
    pub tenant: KeyType,
    /// Whether `topics` is an SQL array.
    pub has_array_of_topics: bool,
    /// Whether `disabled_at` has a type for times without a zone.
    pub has_plain_time: bool,
}

impl EndpointTable {
    /// The type of a column by which endpoints are looked up.
    pub fn key_type(&self, by: By) -> KeyType {
        if by == By::Id { self.id } else { self.tenant }
    }
}

/// The column `topics`.
#[derive(Debug, Clone)]
pub enum Topics {
    /// The column is NULL.
    All,
    /// Any of these patterns.
    Matching(Vec<Pattern>),
    /// These patterns are from a text that may also be a number or a list with other separators than commas.
    Ambiguous(Vec<Pattern>),
    /// The value cannot be read, for this reason.
    Invalid(String),
}

const FORMS_OF_TOPICS: &str = "must be an array of strings, or patterns separated by commas";

fn is_other_separator(character: char) -> bool {
    character.is_whitespace() || matches!(character, ';' | '|' | '\'' | '(' | ')')
}

/// What is wrong with topics that have a wildcard of SQL, RabbitMQ or NATS.
pub const OTHER_WILDCARD: &str = "must use * or ** as a wildcard instead of %, # or >";

/// Whether a pattern has a wildcard of SQL, RabbitMQ or NATS, which is an ordinary character here.
fn has_other_wildcard(pattern: &Pattern) -> bool {
    pattern.as_str().split('.').any(|segment| segment.contains('%') || matches!(segment, "#" | ">"))
}

fn is_number(text: &str) -> bool {
    text.parse::<i64>().is_ok()
}

impl Topics {
    /// Reads a JSON array of patterns, or patterns that are separated by commas.
    pub fn parse(column: Option<&str>) -> Self {
        if column.is_some_and(|text| text.len() > JSON_MAX) {
            return Self::Invalid(format!("must have at most {JSON_MAX} bytes"));
        }
        let Some(column) = column.map(str::trim) else { return Self::All };
        // Other JSON, YAML and the lists of other languages would be patterns that silently match nothing.
        let is_structured = column.starts_with(['[', '{'])
            || column.starts_with("---")
            || column.contains('"')
            || matches!(column, "null" | "true" | "false");
        if !is_structured {
            let is_ambiguous = |it: &Pattern| it.as_str().contains(is_other_separator) || is_number(it.as_str());
            return match Self::of(column.split(',')) {
                Self::Matching(patterns) if patterns.iter().any(is_ambiguous) => Self::Ambiguous(patterns),
                topics => topics,
            };
        }
        match serde_json::from_str::<Vec<String>>(column) {
            Ok(texts) => Self::of(texts.iter().map(String::as_str)),
            Err(_) => Self::Invalid(FORMS_OF_TOPICS.to_owned()),
        }
    }

    fn of<'a>(texts: impl Iterator<Item = &'a str>) -> Self {
        // Tables of endpoints follow the convention of Stripe and GitHub, where a lone `*` means all events.
        let texts =
            texts.map(str::trim).filter(|text| !text.is_empty()).map(|text| if text == "*" { "**" } else { text });
        let patterns: Result<_, _> = texts.map(Pattern::parse).collect();
        patterns.map_or_else(|error| Self::Invalid(format!("have an invalid pattern: {error}")), Self::Matching)
    }

    /// Whether the endpoint subscribes to a topic.
    ///
    /// # Errors
    /// The value is invalid, or only its other reading could match.
    pub fn includes(&self, topic: &str) -> Result<bool, &str> {
        let may_mean = |text: &str| {
            let mut parts = text.split(is_other_separator).filter_map(|part| Pattern::parse(part).ok());
            parts.any(|part| part.matches(topic)) || (is_number(text) && !is_number(topic))
        };
        match self {
            Self::All => Ok(true),
            Self::Invalid(why) => Err(why),
            Self::Matching(patterns) | Self::Ambiguous(patterns) if patterns.iter().any(|it| it.matches(topic)) => {
                Ok(true)
            }
            Self::Ambiguous(patterns) if patterns.iter().any(|it| may_mean(it.as_str())) => Err(FORMS_OF_TOPICS),
            Self::Matching(_) | Self::Ambiguous(_) => Ok(false),
        }
    }

    /// Whether one of the patterns has [another wildcard](OTHER_WILDCARD).
    pub fn has_other_wildcard(&self) -> bool {
        match self {
            Self::Matching(patterns) | Self::Ambiguous(patterns) => patterns.iter().any(has_other_wildcard),
            Self::All | Self::Invalid(_) => false,
        }
    }

    /// Whether the endpoint gets a copy. In doubt it does, so that the copy can wait for a correction.
    pub fn may_include(&self, topic: &str) -> bool {
        self.includes(topic).unwrap_or(true)
    }
}

/// What [`Endpoints::sample`] reads of an endpoint.
pub struct SampledEndpoint {
    /// Its id as text.
    pub id: String,
    /// Where requests go.
    pub url: String,
    /// What it subscribes to.
    pub topics: Topics,
}

/// A column by which endpoints are looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
    /// `id`.
    Id,
    /// `tenant`.
    Tenant,
}

impl By {
    /// The value that an endpoint has in this column.
    pub fn of(self, endpoint: &Endpoint) -> &str {
        if self == Self::Id { &endpoint.id } else { &endpoint.tenant }
    }
}

/// A row of `queuebox_endpoint`: an endpoint whose attempts have all failed for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingEndpoint {
    /// `NAME/ID`.
    pub destination: String,
    /// A hash of the URL that fails.
    pub url_digest: String,
    /// The HTTP status or the code of the first failure.
    pub first_error: String,
    /// Microseconds since that failure, by the database's clock.
    pub failing_for_us: i64,
    /// The id of the message that announces the disabling. Whichever worker inserts it uses this one.
    pub notice_id: Uuid,
    /// Why it is to be disabled, once that is decided.
    pub disable_reason: Option<String>,
    /// Whether that message was inserted.
    pub is_announced: bool,
}

/// How much of the time of a [`FailingEndpoint`] counts for `disableAfter`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FailureTime {
    /// The first message that has failed.
    pub first_message: Option<Uuid>,
    /// The age of the record at the last failure that counted. `None` while one message may be to blame.
    pub counted_until_us: Option<i64>,
    /// The time that has counted up to then.
    pub counted_us: i64,
}

/// How far the notices of a [`FailingEndpoint`] have got. The numbers are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NoticeStage {
    /// It has not failed for long enough.
    #[default]
    Early = 0,
    /// The notice that it fails is to be inserted.
    Due = 1,
    /// That notice was inserted.
    Announced = 2,
    /// It has worked after that. The notice of its recovery is to be inserted, and the record deleted.
    Recovered = 3,
    /// Its failures have ended before any notice. The record is to be deleted.
    Closed = 4,
}

/// What the notices need to know of a [`FailingEndpoint`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NoticeState {
    /// What is announced so far.
    pub stage: NoticeStage,
    /// An attempt with the last error.
    pub last_failure: Option<FailedAttempt>,
}

/// A part of the delivery log of an endpoint.
#[derive(Debug, Clone, Copy)]
pub struct LogPage<'a> {
    /// `NAME/ID`.
    pub destination: &'a str,
    /// Only copies with a lower `sequence`.
    pub before: Option<i64>,
    /// Which copies.
    pub rows: LogRows,
    /// At most this many.
    pub limit: usize,
}

/// Selects copies for a [`LogPage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogRows {
    /// The newest.
    All,
    /// The newest that have had an attempt.
    Tried,
    /// Those that wait for another attempt, and were tried last.
    Retrying,
}

/// Both tables. Each call can be repeated, also by another worker at the same time. Lists have at most [`LIST_MAX`] values.
#[async_trait]
pub trait Endpoints: Send + Sync {
    /// Finds the types of a table or view. Fails with the code `endpoint_table` and the cure if a type is unsupported, or
    /// row-level security may hide rows.
    async fn describe(&self, table: &str, headers_column: Option<&str>) -> Result<EndpointTable, Fault>;

    /// For `queuebox doctor`: who can read the secrets, and what may hide rows or values without an error.
    async fn examine_access(&self, _table: &EndpointTable) -> Vec<Finding> {
        Vec::new()
    }

    /// Up to [`LIST_MAX`] enabled endpoints, chosen at random.
    async fn sample(&self, table: &EndpointTable) -> Result<Vec<SampledEndpoint>, Fault>;

    /// The rows of `table` with one of these normalized values. A collation may add others, so the caller compares again.
    /// A value that the column cannot hold may fail the call with [`Class::Refused`](crate::Class::Refused). So do more than
    /// [`FOUND_MAX`] rows, with the code [`TOO_MANY_FOUND`].
    async fn find(&self, table: &EndpointTable, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault>;

    /// The tenants that differ from this text only in their letter case. It reads the whole table.
    async fn tenants_like(&self, _table: &EndpointTable, _text: &str) -> Result<Vec<String>, Fault> {
        Ok(Vec::new())
    }

    /// Sets `disabled_at`, unless it is set or the URL has changed.
    async fn disable(&self, table: &EndpointTable, endpoint: &Endpoint) -> Result<(), Fault>;

    /// The ids of the endpoints that were disabled last.
    async fn disabled(&self, table: &EndpointTable, limit: usize) -> Result<Vec<String>, Fault>;

    /// The newest copies for an endpoint, each with its column [`failed_attempts`](crate::attempts). This reads the whole
    /// outbox if that lacks the index of the delivery log.
    async fn deliveries(&self, page: LogPage<'_>) -> Result<Vec<(Uuid, String)>, Fault>;

    /// The records of these destinations.
    async fn failing_among(&self, destinations: &[&str]) -> Result<Vec<FailingEndpoint>, Fault>;

    /// The next records in the order of their destinations.
    async fn failing_after(&self, destination: &str, limit: usize) -> Result<Vec<FailingEndpoint>, Fault>;

    /// Records a failure that begins now, unless its destination has a record.
    async fn add_failing(&self, failing: &FailingEndpoint) -> Result<(), Fault>;

    /// Writes `disable_reason` and `is_announced` of a record that is not announced yet.
    async fn update_failing(&self, failing: &FailingEndpoint) -> Result<(), Fault>;

    /// Deletes records, except those with a disabling that is decided and not announced.
    async fn forget_failing(&self, destinations: &[&str]) -> Result<(), Fault>;

    /// The times of the records of these destinations, by `notice_id`.
    async fn failure_times(&self, destinations: &[&str]) -> Result<Vec<(Uuid, FailureTime)>, Fault>;

    /// Writes the time of a record.
    async fn set_failure_time(&self, failing: &FailingEndpoint, time: FailureTime) -> Result<(), Fault>;

    /// The notices of the records of these destinations, by `notice_id`.
    async fn notice_states(&self, destinations: &[&str]) -> Result<Vec<(Uuid, NoticeState)>, Fault>;

    /// Writes the last failure of a record.
    async fn set_last_failure(&self, failing: &FailingEndpoint, attempt: &FailedAttempt) -> Result<(), Fault>;

    /// Changes the stage of a record, if that is still `from`.
    async fn advance_notice(&self, failing: &FailingEndpoint, from: NoticeStage, to: NoticeStage) -> Result<(), Fault>;

    /// Lets the times of a record begin again for another URL. Its notices stay as they are.
    async fn restart_failing(&self, failing: &FailingEndpoint, url_digest: &str) -> Result<(), Fault>;

    /// Makes the retries for `NAME/ID` due, and returns their number. Those after `until_us`, in microseconds since 1970, stay.
    async fn retry_now(&self, destination: &str, until_us: Option<i64>) -> Result<u64, Fault>;

    /// Inserts a message, unless the outbox has its id.
    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault>;
}

/// The most values of one call. SQL Server takes 2,100 parameters.
pub const LIST_MAX: usize = 1_000;

/// The most endpoints that one call finds, because all of them are in memory at once.
pub const FOUND_MAX: usize = 50_000;

/// The code of a call that would find more.
pub const TOO_MANY_FOUND: crate::FaultCode = crate::FaultCode::Other("too_many_rows");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_separator_is_an_error_only_where_it_would_hide_a_match() {
        for column in ["a.b c.*", "a.b;c.*", "a.b\nc.*", "a.b|c.*", "'a.b','c.*'", "(a.b,c.*)"] {
            let topics = Topics::parse(Some(column));
            assert_eq!(["c.d", "e"].map(|topic| topics.includes(topic).ok()), [None, Some(false)], "{column}");
        }
        assert_eq!(Topics::parse(Some("Order Paid")).includes("Order Paid"), Ok(true));
        assert_eq!(Topics::parse(Some(r#"["Order Paid"]"#)).includes("Order"), Ok(false));
        let number = Topics::parse(Some("5"));
        assert_eq!(["5", "6", "a"].map(|topic| number.includes(topic).ok()), [Some(true), Some(false), None]);
    }

    #[test]
    fn another_wildcard_is_noticed_and_matches_only_itself() {
        for column in ["a.%", "a%", "a.#", "a.>", r#"["a.%"]"#] {
            let topics = Topics::parse(Some(column));
            assert_eq!(topics.includes("a.b.c"), Ok(false), "{column}");
            assert!(topics.has_other_wildcard(), "{column}");
        }
        assert_eq!(Topics::parse(Some("sale.50%")).includes("sale.50%"), Ok(true));
        assert!(!Topics::parse(Some("c#")).has_other_wildcard());
    }

    #[test]
    fn topics_are_understood_or_invalid() {
        for column in ["a.b, c.*", r#" ["a.b", "c.*"]"#] {
            let topics = Topics::parse(Some(column));
            assert_eq!(["a.b", "c.d", "e"].map(|topic| topics.may_include(topic)), [true, true, false]);
        }
        for column in ["*", "c, *", r#"["*"]"#] {
            assert_eq!(Topics::parse(Some(column)).includes("a.b"), Ok(true), "{column}");
        }
        for column in ["", "[]", "*.c"] {
            assert!(!Topics::parse(Some(column)).may_include("a.b"), "{column}");
        }
        for column in ["{a,b}", r#"{"a": true}"#, "[1]", "['a']", "null", "---\n- a", r#"a:1:{i:0;s:1:"a";}"#] {
            assert!(matches!(Topics::parse(Some(column)), Topics::Invalid(_)), "{column}");
        }
    }
}
