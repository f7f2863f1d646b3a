//! The application's table of endpoints, and the records of those that fail.

use std::collections::BTreeMap;

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    ports::{
        endpoints::{By, Endpoint, Endpoints, FailingEndpoint},
        insert::NewMessage,
    },
};
use tokio::time::Instant;

use crate::store::Line;

/// A tenant that the column cannot hold.
pub const UNSTORABLE: &str = "unstorable";

#[derive(Default)]
pub struct Tables {
    pub rows: BTreeMap<String, Endpoint>,
    /// Earlier versions of rows, each with the time of its end.
    pub earlier: Vec<(Endpoint, Instant)>,
    pub failing: BTreeMap<String, (FailingEndpoint, Instant)>,
    pub notices: BTreeMap<Uuid, serde_json::Value>,
    pub is_unreadable: bool,
}

impl Tables {
    /// Replaces a row, or deletes it.
    pub fn change(&mut self, id: &str, change: impl FnOnce(Endpoint) -> Option<Endpoint>) {
        let Some(old) = self.rows.remove(id) else { return };
        self.earlier.push((old.clone(), Instant::now()));
        self.rows.extend(change(old).map(|new| (id.to_owned(), new)));
    }
}

pub struct Connection<'a>(pub &'a Line);

impl Connection<'_> {
    async fn run<T>(&self, work: impl Fn(&mut Tables) -> T) -> Result<T, Fault> {
        self.0.call(|database| Ok(work(&mut database.lock().endpoints))).await
    }
}

fn aged((record, since): &(FailingEndpoint, Instant)) -> FailingEndpoint {
    FailingEndpoint { failing_for_us: since.elapsed().as_micros().try_into().unwrap(), ..record.clone() }
}

#[async_trait]
impl Endpoints for Connection<'_> {
    /// The collation of `tenant` ignores case.
    async fn find(&self, _: &str, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault> {
        let tenants: foldhash::HashSet<_> =
            values.iter().flat_map(|it| [it.to_lowercase(), it.to_uppercase()]).collect();
        self.run(|tables| match by {
            _ if tables.is_unreadable => Err(Fault::misconfigured("schema", "no such table")),
            _ if values.contains(&UNSTORABLE) => Err(Fault::refused("value", "invalid input")),
            By::Id => Ok(values.iter().filter_map(|id| tables.rows.get(*id).cloned()).collect()),
            By::Tenant => Ok(tables.rows.values().filter(|row| tenants.contains(&row.tenant)).cloned().collect()),
        })
        .await?
    }

    async fn disable(&self, _: &str, known: &Endpoint) -> Result<(), Fault> {
        self.run(|tables| {
            tables.change(&known.id, |it| Some(Endpoint { is_disabled: it.is_disabled || it.url == known.url, ..it }))
        })
        .await
    }

    async fn failing_among(&self, names: &[&str]) -> Result<Vec<FailingEndpoint>, Fault> {
        self.run(|tables| names.iter().filter_map(|name| tables.failing.get(*name)).map(aged).collect()).await
    }

    async fn failing_after(&self, last: &str, limit: usize) -> Result<Vec<FailingEndpoint>, Fault> {
        self.run(|tables| {
            tables.failing.values().filter(|(it, _)| *it.destination > *last).take(limit).map(aged).collect()
        })
        .await
    }

    async fn add_failing(&self, new: &FailingEndpoint) -> Result<(), Fault> {
        self.run(|tables| {
            tables.failing.entry(new.destination.clone()).or_insert((new.clone(), Instant::now()));
        })
        .await
    }

    async fn update_failing(&self, new: &FailingEndpoint) -> Result<(), Fault> {
        self.run(|tables| {
            if let Some((old, _)) = tables.failing.get_mut(&new.destination)
                && old.notice_id == new.notice_id
                && !old.is_announced
            {
                *old = new.clone();
            }
        })
        .await
    }

    async fn forget_failing(&self, names: &[&str]) -> Result<(), Fault> {
        let stays = |it: &FailingEndpoint| {
            (it.disable_reason.is_some() && !it.is_announced) || !names.contains(&&*it.destination)
        };
        self.run(|tables| tables.failing.retain(|_, (record, _)| stays(record))).await
    }

    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        let payload: serde_json::Value = serde_json::from_str(message.payload).unwrap();

        self.run(|tables| drop(tables.notices.insert(message.id, payload.clone()))).await
    }
}
