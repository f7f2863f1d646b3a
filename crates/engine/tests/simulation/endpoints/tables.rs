//! The application's table of endpoints, and the records of those that fail.

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    message::State,
    ports::{
        endpoints::{
            By, Endpoint, EndpointTable, Endpoints, FailingEndpoint, FailureTime, LogPage, NoticeStage, NoticeState,
            SampledEndpoint,
        },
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
    /// Each payload also has the `topic` of its notice, and its `number` in the order of the inserts.
    pub notices: BTreeMap<Uuid, serde_json::Value>,
    pub is_unreadable: bool,
    /// How long each lookup by id waits, as for a lock.
    pub lookup_time: Duration,
    /// Reading a row of this tenant fails the statement.
    pub unreadable_tenant: Option<String>,
    pub disabled_at: BTreeMap<String, Instant>,
    times: BTreeMap<Uuid, FailureTime>,
    notice_states: BTreeMap<Uuid, NoticeState>,
}

impl Tables {
    fn read(&self, row: &Endpoint) -> Result<Endpoint, Fault> {
        if self.unreadable_tenant.as_ref() == Some(&row.tenant) {
            return Err(Fault::transient("server", "wrong key"));
        }
        Ok(Endpoint { disabled_for: row.disabled_for.map(|_| self.disabled_at[&row.id].elapsed()), ..row.clone() })
    }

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
    async fn describe(&self, _: &str, _: Option<&str>) -> Result<EndpointTable, Fault> {
        self.run(|_| EndpointTable::default()).await
    }

    async fn sample(&self, _: &EndpointTable) -> Result<Vec<SampledEndpoint>, Fault> {
        let enabled = |it: &Endpoint| {
            (!it.is_disabled()).then(|| SampledEndpoint {
                id: it.id.clone(),
                url: it.url.clone(),
                topics: it.topics.clone(),
            })
        };
        self.run(|tables| tables.rows.values().filter_map(enabled).collect()).await
    }

    /// The collation of `tenant` ignores case.
    async fn find(&self, _: &EndpointTable, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault> {
        let lookup_time = self.0.database.lock().endpoints.lookup_time;
        if by == By::Id && !lookup_time.is_zero() {
            tokio::time::sleep(lookup_time).await;
        }
        let tenants: foldhash::HashSet<_> =
            values.iter().flat_map(|it| [it.to_lowercase(), it.to_uppercase()]).collect();
        self.run(|tables| match by {
            _ if tables.is_unreadable => Err(Fault::misconfigured(FaultCode::Schema, "no such table")),
            _ if values.contains(&UNSTORABLE) => Err(Fault::refused("value", "invalid input")),
            By::Id => values.iter().filter_map(|id| tables.rows.get(*id)).map(|row| tables.read(row)).collect(),
            By::Tenant => {
                tables.rows.values().filter(|row| tenants.contains(&row.tenant)).map(|row| tables.read(row)).collect()
            }
        })
        .await?
    }

    async fn disable(&self, _: &EndpointTable, known: &Endpoint) -> Result<(), Fault> {
        self.run(|tables| {
            if tables.rows.get(&known.id).is_some_and(|it| !it.is_disabled() && it.url == known.url) {
                tables.disabled_at.insert(known.id.clone(), Instant::now());
                tables.change(&known.id, |it| Some(Endpoint { disabled_for: Some(Duration::ZERO), ..it }));
            }
        })
        .await
    }

    async fn disabled(&self, _: &EndpointTable, _: usize) -> Result<Vec<String>, Fault> {
        unreachable!("only the console reads this")
    }

    async fn deliveries(&self, _: LogPage<'_>) -> Result<Vec<(Uuid, String)>, Fault> {
        unreachable!("only the console reads this")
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

    async fn failure_times(&self, _: &[&str]) -> Result<Vec<(Uuid, FailureTime)>, Fault> {
        self.run(|tables| tables.times.clone().into_iter().collect()).await
    }

    async fn set_failure_time(&self, record: &FailingEndpoint, time: FailureTime) -> Result<(), Fault> {
        self.run(|tables| tables.times.extend([(record.notice_id, time)])).await
    }

    async fn notice_states(&self, names: &[&str]) -> Result<Vec<(Uuid, NoticeState)>, Fault> {
        self.run(|tables| {
            let ids = names.iter().filter_map(|name| tables.failing.get(*name)).map(|(record, _)| record.notice_id);
            ids.map(|id| (id, tables.notice_states.get(&id).cloned().unwrap_or_default())).collect()
        })
        .await
    }

    async fn set_last_failure(&self, record: &FailingEndpoint, attempt: &FailedAttempt) -> Result<(), Fault> {
        self.run(|tables| {
            tables.notice_states.entry(record.notice_id).or_default().last_failure = Some(attempt.clone())
        })
        .await
    }

    async fn advance_notice(&self, record: &FailingEndpoint, from: NoticeStage, to: NoticeStage) -> Result<(), Fault> {
        self.run(|tables| {
            let state = tables.notice_states.entry(record.notice_id).or_default();
            if state.stage == from {
                state.stage = to;
            }
        })
        .await
    }

    async fn restart_failing(&self, record: &FailingEndpoint, url_digest: &str) -> Result<(), Fault> {
        self.run(|tables| {
            if let Some((old, since)) = tables.failing.get_mut(&record.destination)
                && old.notice_id == record.notice_id
            {
                (old.url_digest, *since) = (url_digest.to_owned(), Instant::now());
                tables.times.remove(&record.notice_id);
            }
        })
        .await
    }

    async fn retry_now(&self, destination: &str, until_us: Option<i64>) -> Result<u64, Fault> {
        self.0
            .call(|database| {
                let (mut tables, now) = (database.lock(), database.now());
                let own = tables.rows.values().filter(|row| row.destination.as_deref() == Some(destination));
                let retries =
                    own.filter(|row| row.state == State::Pending && row.attempt > 0 && row.scheduled_at > now);
                let ids: Vec<Uuid> = retries
                    .filter(|row| until_us.is_none_or(|until| row.scheduled_at <= until))
                    .map(|row| row.id)
                    .collect();
                ids.iter().for_each(|id| tables.find(*id).unwrap().scheduled_at = now);
                Ok(ids.len() as u64)
            })
            .await
    }

    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        self.run(|tables| {
            let mut payload: serde_json::Value = serde_json::from_str(message.payload).unwrap();
            payload["topic"] = message.topic.into();
            payload["number"] = tables.notices.len().into();
            tables.notices.entry(message.id).or_insert(payload);
        })
        .await
    }
}
