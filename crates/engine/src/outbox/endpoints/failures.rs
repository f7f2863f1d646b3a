//! Disables endpoints that are gone, or have had no success for too long.
//!
//! The first failure of an endpoint adds a record to the database, and a success at any worker deletes it. A disabling is
//! first written into that record. Its further steps can be repeated, so any worker finishes them after a crash:
//! set `disabled_at`, insert the message that announces it, and delete the record.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_core::{
    Class, Fault,
    ports::{
        endpoints::{By, Endpoint, Endpoints, FailingEndpoint, LIST_MAX, join_destination, split_destination},
        insert::NewMessage,
    },
};
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep};

use super::{CACHED_FOR, Directory};
use crate::ids::Ids;

const SAVE_EVERY: Duration = Duration::from_millis(500);
/// This often a worker looks for records that are out of date, and for disablings that were interrupted.
const REVIEW_EVERY: Duration = Duration::from_secs(30);
/// The code of a response with status 410.
const GONE: &str = "http_410";

/// The attempts at one endpoint that are not saved yet.
#[derive(Default)]
pub struct Results {
    has_succeeded: bool,
    /// A failure after the last success, with the digest of its URL.
    failure: Option<(Fault, String)>,
}

fn url_digest(endpoint: &Endpoint) -> String {
    Sha256::digest(&endpoint.url).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

fn id_of(record: &FailingEndpoint) -> &str {
    split_destination(&record.destination).1.unwrap_or_default()
}

impl Directory {
    /// Takes note of an attempt. After a 410, its message is not tried again.
    pub fn record(&self, endpoint: &Endpoint, result: &mut Result<u16, Fault>) {
        let mut all = self.results.lock();
        let results = all.entry(join_destination(&self.name, Some(&endpoint.id))).or_default();
        match result {
            Ok(_) => *results = Results { has_succeeded: true, failure: None },
            // Our own secrets, or a message that cannot be sent, are no failure of the endpoint.
            Err(fault)
                if matches!(fault.class, Class::NotConnected | Class::Refused) && !fault.code.starts_with("http_") => {}
            Err(fault) if fault.code == GONE => {
                fault.class = Class::Refused;
                results.failure = Some((fault.clone(), url_digest(endpoint)));
            }
            Err(fault) => drop(results.failure.get_or_insert_with(|| (fault.clone(), url_digest(endpoint)))),
        }
    }

    /// Runs until it is dropped.
    pub async fn track_failures(self: Arc<Self>, ids: Arc<Ids>) {
        let mut review_at = Instant::now();
        loop {
            sleep(SAVE_EVERY).await;
            self.cache.lock().retain(|_, (_, at)| at.elapsed() < CACHED_FOR);
            let results = std::mem::take(&mut *self.results.lock());
            let mut done = self.save(&results, &ids).await;
            if done.is_err() {
                self.keep_unsaved(results);
            } else if Instant::now() >= review_at {
                done = self.review().await;
                review_at = Instant::now() + REVIEW_EVERY;
            }
            if let Err(fault) = done {
                tracing::warn!(destination = self.name, "cannot record which endpoints fail: {fault}");
            }
        }
    }

    fn keep_unsaved(&self, unsaved: BTreeMap<String, Results>) {
        let mut all = self.results.lock();
        for (destination, earlier) in unsaved {
            let later = all.entry(destination).or_default();
            if !later.has_succeeded {
                *later =
                    Results { has_succeeded: earlier.has_succeeded, failure: later.failure.take().or(earlier.failure) };
            }
        }
    }

    async fn save(&self, results: &BTreeMap<String, Results>, ids: &Ids) -> Result<(), Fault> {
        let tables = self.store.endpoints()?;
        let with = |has: fn(&Results) -> bool| -> Vec<&str> {
            results.iter().filter(|(_, it)| has(it)).map(|(name, _)| name.as_str()).collect()
        };
        for succeeded in with(|it| it.has_succeeded).chunks(LIST_MAX) {
            tables.forget_failing(succeeded).await?;
        }
        for failed in with(|it| it.failure.is_some()).chunks(LIST_MAX) {
            let known = tables.failing_among(failed).await?;
            for (name, (fault, digest)) in
                failed.iter().filter_map(|name| Some((*name, results.get(*name)?.failure.as_ref()?)))
            {
                match known.iter().find(|record| record.destination == name) {
                    Some(record) if record.url_digest == *digest => continue,
                    Some(_) => tables.forget_failing(&[name]).await?,
                    None => {}
                }
                let record = FailingEndpoint {
                    destination: name.to_owned(),
                    url_digest: digest.clone(),
                    first_error: fault.summary(),
                    failing_for_us: 0,
                    notice_id: ids.next(),
                    disable_reason: None,
                    is_announced: false,
                };
                tables.add_failing(&record).await?;
            }
            let mut records = tables.failing_among(failed).await?;
            records.retain(|record| !record.is_announced);
            self.act_on(&*tables, records, results).await?;
        }
        Ok(())
    }

    async fn review(&self) -> Result<(), Fault> {
        let (tables, mut after) = (self.store.endpoints()?, Some(String::new()));
        while let Some(last) = after {
            let mut records = tables.failing_after(&last, LIST_MAX).await?;
            after = records.get(LIST_MAX - 1).map(|record| record.destination.clone());
            records.retain(|record| split_destination(&record.destination).0 == self.name);
            self.act_on(&*tables, records, &BTreeMap::new()).await?;
        }
        Ok(())
    }

    /// Only a new failure disables an endpoint, because one without messages may have recovered.
    fn reason_to_disable(&self, record: &FailingEndpoint, results: Option<&Results>) -> Option<&'static str> {
        let (fault, _) = results?.failure.as_ref().filter(|(_, digest)| *digest == record.url_digest)?;
        let failing_for = Duration::from_micros(record.failing_for_us.max(0).unsigned_abs());
        if fault.code == GONE {
            Some("gone")
        } else {
            (failing_for >= self.settings.disable_after).then_some("failing")
        }
    }

    /// The endpoints are read after their records. So a worker that comes late finds one disabled, and announces nothing.
    async fn act_on(
        &self,
        tables: &dyn Endpoints,
        records: Vec<FailingEndpoint>,
        results: &BTreeMap<String, Results>,
    ) -> Result<(), Fault> {
        if records.is_empty() {
            return Ok(());
        }
        let found = self.find(By::Id, &records.iter().map(id_of).collect::<Vec<_>>()).await?;
        for mut record in records {
            let endpoint = found.get(id_of(&record)).and_then(|rows| rows.first());
            let mut failing = endpoint.filter(|it| !it.is_disabled && url_digest(it) == record.url_digest);
            if failing.is_some()
                && record.disable_reason.is_none()
                && let Some(reason) = self.reason_to_disable(&record, results.get(&record.destination))
            {
                record.disable_reason = Some(reason.to_owned());
                tables.update_failing(&record).await?;
            }
            if record.disable_reason.is_some() {
                if let Some(endpoint) = failing
                    && self.disable(tables, endpoint).await?
                {
                    failing = None;
                }
                self.announce(tables, &mut record, endpoint.map(|it| it.tenant.as_str())).await?;
            }
            if failing.is_none() {
                tables.forget_failing(&[&record.destination]).await?;
            }
        }
        Ok(())
    }

    /// Returns false if the table cannot be written. Then the application must disable the endpoint.
    async fn disable(&self, tables: &dyn Endpoints, endpoint: &Endpoint) -> Result<bool, Fault> {
        let written = tables.disable(&self.settings.table, endpoint).await;
        let is_disabled = !self.ended(&[&endpoint.id]).await?.is_empty();
        if !is_disabled {
            let why = written.map_or_else(|fault| fault.detail, |()| "the update changed no row".to_owned());
            tracing::warn!(
                destination = self.name,
                endpoint = endpoint.id,
                "cannot set disabled_at, so the endpoint stays enabled: {why}"
            );
        }
        Ok(is_disabled)
    }

    async fn announce(
        &self,
        tables: &dyn Endpoints,
        record: &mut FailingEndpoint,
        tenant: Option<&str>,
    ) -> Result<(), Fault> {
        if std::mem::replace(&mut record.is_announced, true) {
            return Ok(());
        }
        let (endpoint, reason) = (id_of(record), record.disable_reason.as_deref());
        if let Some(topic) = &self.settings.disabled_topic {
            let payload = &serde_json::json!({ "destination": self.name, "endpoint": endpoint, "tenant": tenant, "reason": reason }).to_string();
            tables
                .announce(NewMessage { id: record.notice_id, topic, key: "", payload, headers: "{}", binary: None })
                .await?;
        }
        tables.update_failing(record).await?;
        tracing::warn!(destination = self.name, endpoint, reason, "giving up on the endpoint");
        self.count("disabled");
        Ok(())
    }
}
