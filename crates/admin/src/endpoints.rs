//! Customers' endpoints as the console and commands show them.
//!
//! Invariant: nothing here has a secret, a header, or more of a URL than its host.

use std::{cmp::Reverse, time::Duration};

use queuebox_api::checked::{Destination, Relay};
use queuebox_core::{
    Class, Fault,
    ports::{
        MessageHistory,
        endpoints::{By, Endpoint, FailingEndpoint, LIST_MAX, Recipient, Topics},
    },
};
use url::{Position, Url};

/// One endpoint.
#[derive(Debug, Clone)]
pub struct Summary {
    /// The name of its Destination.
    pub destination: String,
    /// Its id.
    pub id: String,
    /// `None` if it was deleted, or cannot be read.
    pub row: Option<PublicRow>,
    /// Its record, if its last attempts have failed.
    pub failing: Option<FailingEndpoint>,
}

/// What may be shown of a row of the application's table.
#[derive(Debug, Clone)]
pub struct PublicRow {
    /// Its tenant.
    pub tenant: String,
    /// The host of its URL, with the port.
    pub host: String,
    /// What it subscribes to, in words.
    pub topics: String,
    /// The time since `disabled_at`.
    pub disabled_for: Option<Duration>,
}

impl Summary {
    pub(crate) fn without_row(destination: &str, id: &str) -> Self {
        Self { destination: destination.to_owned(), id: id.to_owned(), row: None, failing: None }
    }

    /// The `destination` of its copies.
    pub fn column(&self) -> String {
        Recipient::new(&self.destination, Some(&self.id)).column()
    }

    /// The time since `disabled_at`, if that is set.
    pub fn disabled_for(&self) -> Option<Duration> {
        self.row.as_ref()?.disabled_for
    }
}

/// A view may have an endpoint once for each of its subscriptions, so these are all rows of one id.
fn summarize(destination: &str, rows: &[Endpoint]) -> Summary {
    let words = |row: &Endpoint| match &row.topics {
        Topics::All => "All".to_owned(),
        Topics::Invalid(why) => format!("Invalid: they {why}"),
        Topics::Matching(all) if all.is_empty() => "None".to_owned(),
        Topics::Matching(all) | Topics::Ambiguous(all) => Vec::from_iter(all.iter().map(|it| it.as_str())).join(", "),
    };
    let url = Url::parse(&rows[0].url).ok().filter(Url::has_host);
    let row = PublicRow {
        tenant: rows[0].tenant.clone(),
        host: url.as_ref().map_or("invalid URL", |url| &url[Position::BeforeHost..Position::AfterPort]).to_owned(),
        topics: Vec::from_iter(rows.iter().map(words)).join(", "),
        disabled_for: rows.iter().map(|row| row.disabled_for).min().flatten(),
    };
    Summary { row: Some(row), ..Summary::without_row(destination, &rows[0].id) }
}

/// Up to [`LIST_MAX`] endpoints of a Destination that have one of these ids or tenants.
pub(crate) async fn find(
    history: &dyn MessageHistory,
    destination: &Destination,
    by: By,
    values: &[String],
) -> Result<Vec<Summary>, Fault> {
    let Some(from) = destination.endpoints().filter(|_| !values.is_empty()) else { return Ok(Vec::new()) };
    let tables = history.endpoints()?;
    let table = tables.describe(&from.table, None).await?;
    let key_type = table.key_type(by);
    let keys: Vec<_> = values.iter().filter_map(|value| key_type.normalize(value)).take(LIST_MAX).collect();
    let keys: Vec<&str> = keys.iter().map(|key| &**key).collect();
    let mut rows = match tables.find(&table, by, &keys).await {
        // The column cannot hold the value, as when a name is looked for among numbers.
        Err(fault) if fault.class == Class::Refused => Vec::new(),
        rows => rows?,
    };
    rows.retain(|row| key_type.normalize(by.of(row)).is_some_and(|key| keys.contains(&&*key)));
    rows.sort_by(|a, b| a.id.cmp(&b.id));
    let mut found: Vec<_> =
        rows.chunk_by(|a, b| a.id == b.id).take(LIST_MAX).map(|it| summarize(&destination.name, it)).collect();
    let columns: Vec<String> = found.iter().map(Summary::column).collect();
    let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
    let records = tables.failing_among(&columns).await?;
    for (summary, column) in found.iter_mut().zip(columns) {
        summary.failing = records.iter().find(|record| record.destination == column).cloned();
    }
    Ok(found)
}

/// The endpoints whose id is this text, as it is or in lower case, and those whose tenant is this text in any case.
pub(crate) async fn search(history: &dyn MessageHistory, relay: &Relay, text: &str) -> Result<Vec<Summary>, Fault> {
    let mut all = Vec::<Summary>::new();
    for destination in &relay.destinations {
        let Some(from) = destination.endpoints() else { continue };
        let mut values = vec![text.to_owned(), text.to_lowercase()];
        let mut found = find(history, destination, By::Id, &values).await?;
        found.extend(find(history, destination, By::Tenant, &values).await?);
        // No index helps with other spellings, so they come last.
        if found.is_empty() {
            let tables = history.endpoints()?;
            values = tables.tenants_like(&tables.describe(&from.table, None).await?, text).await?;
            found = find(history, destination, By::Tenant, &values).await?;
        }
        let mut ids = std::collections::HashSet::new();
        all.extend(found.into_iter().filter(|it| ids.insert(it.id.clone())));
    }
    Ok(all)
}

/// The endpoints that get no messages at present.
#[derive(Debug, Default)]
pub struct Troubled {
    /// Those that have failed longest come first.
    pub failing: Vec<Summary>,
    /// Those that were disabled within `keepMissedFor`, the last one first.
    pub disabled: Vec<Summary>,
    /// Whether the limit has left out some.
    pub has_more: bool,
}

/// Finds up to `limit` endpoints of each kind and Destination.
///
/// # Errors
/// The database failed.
pub async fn troubled(history: &dyn MessageHistory, relay: &Relay, limit: usize) -> Result<Troubled, Fault> {
    let (tables, mut found) = (history.endpoints()?, Troubled::default());
    let mut records = tables.failing_after("", LIST_MAX).await?;
    records.sort_by_key(|record| Reverse(record.failing_for_us));
    for destination in &relay.destinations {
        let Some(from) = destination.endpoints() else { continue };
        let mut failing = Vec::new();
        for record in &records {
            if let Recipient { name, endpoint: Some(id) } = Recipient::parse(&record.destination)
                && name == destination.name
                && failing.len() <= limit
            {
                failing.push(Summary { failing: Some(record.clone()), ..Summary::without_row(name, id) });
            }
        }
        let mut ids = tables.disabled(&tables.describe(&from.table, None).await?, limit + 1).await?;
        ids.extend(failing.iter().map(|it| it.id.clone()));
        // A row that cannot be read must not hide the endpoints that fail.
        let mut rows = find(history, destination, By::Id, &ids).await.unwrap_or_default();
        for summary in &mut failing {
            summary.row = rows.iter().find(|it| it.id == summary.id).and_then(|it| it.row.clone());
        }
        rows.retain(|it| it.disabled_for().is_some_and(|time| time < from.keep_missed_for));
        rows.sort_by_key(Summary::disabled_for);
        found.has_more |= failing.len().max(rows.len()) > limit;
        found.failing.extend(failing.into_iter().filter(|it| it.disabled_for().is_none()).take(limit));
        found.disabled.extend(rows.into_iter().take(limit));
    }
    Ok(found)
}
