//! Customers' endpoints: the application's table of them, and QueueBox's record of those that fail.
//!
//! The copy of a message for an endpoint has `NAME/ID` as its `destination`. So each endpoint has its own queue of a key.

use async_trait::async_trait;
use uuid::Uuid;

use super::insert::NewMessage;
use crate::{Fault, pattern::Pattern};

/// Splits a value of the column `destination` into the name of a Destination and the id of an endpoint.
pub fn split_destination(column: &str) -> (&str, Option<&str>) {
    column.split_once('/').map_or((column, None), |(name, id)| (name, Some(id)))
}

/// The opposite of [`split_destination`].
pub fn join_destination(name: &str, endpoint: Option<&str>) -> String {
    endpoint.map_or_else(|| name.to_owned(), |id| [name, id].join("/"))
}

/// The id of the endpoint that a row with this `destination` goes to.
pub fn endpoint_of(column: Option<&str>) -> Option<&str> {
    split_destination(column?).1
}

/// A row of the application's table. It has no `Debug`, because its URL and secrets must not reach a log.
#[derive(Clone)]
pub struct Endpoint {
    /// Its id as text.
    pub id: String,
    /// Its tenant as text.
    pub tenant: String,
    /// Where requests go. It is not checked yet.
    pub url: String,
    /// The key of Standard Webhooks.
    pub secret: String,
    /// A second key, during a rotation.
    pub previous_secret: Option<String>,
    /// What it subscribes to.
    pub topics: Topics,
    /// Whether `disabled_at` is set.
    pub is_disabled: bool,
}

/// The column `topics`.
#[derive(Debug, Clone)]
pub enum Topics {
    /// The column is NULL.
    All,
    /// Any of these patterns.
    Matching(Vec<Pattern>),
    /// A pattern is invalid, for this reason.
    Invalid(String),
}

impl Topics {
    /// Reads patterns that are separated by commas.
    pub fn parse(column: Option<&str>) -> Self {
        let Some(column) = column else { return Self::All };
        let patterns = column.split(',').map(str::trim).filter(|text| !text.is_empty()).map(Pattern::parse);
        patterns.collect::<Result<_, _>>().map_or_else(|error| Self::Invalid(error.to_string()), Self::Matching)
    }

    /// Whether the endpoint gets a copy. With an invalid pattern it does, so that the copy can wait for a correction.
    pub fn may_include(&self, topic: &str) -> bool {
        let Self::Matching(patterns) = self else { return true };
        patterns.iter().any(|pattern| pattern.matches(topic))
    }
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

/// Both tables. Each call can be repeated, also by another worker at the same time. Lists have at most [`LIST_MAX`] values.
#[async_trait]
pub trait Endpoints: Send + Sync {
    /// The rows of `table` with one of these values. A collation may add others, so the caller compares again.
    /// A value that the column cannot hold may fail the call with [`Class::Refused`](crate::Class::Refused).
    async fn find(&self, table: &str, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault>;

    /// Sets `disabled_at`, unless it is set or the URL has changed.
    async fn disable(&self, table: &str, endpoint: &Endpoint) -> Result<(), Fault>;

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

    /// Inserts a message, unless the outbox has its id.
    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault>;
}

/// The most values of one call. SQL Server takes 2,100 parameters.
pub const LIST_MAX: usize = 1_000;
