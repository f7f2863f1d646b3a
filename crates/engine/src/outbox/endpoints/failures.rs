//! Disables endpoints that are gone, or have kept failing, and ends the back-off of those that are repaired.
//!
//! The first failure of an endpoint adds a record to the database, and a success at any worker deletes it. A disabling is
//! first written into that record. Its further steps can be repeated, so any worker finishes them after a crash:
//! set `disabled_at`, insert the message that announces it, and delete the record.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::HashMap;
use queuebox_core::{
    Class, Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    message::OutboxRow,
    ports::endpoints::{By, Endpoint, Endpoints, FailingEndpoint, LIST_MAX, NoticeStage, Recipient},
    routing::Router,
};
use tokio::time::{Instant, timeout};

use super::{CACHED_FOR, Directory, failure_time::micros, notices::Notice};
use crate::ids::Ids;

const SAVE_EVERY: Duration = Duration::from_millis(500);
/// This often a worker looks for records that are out of date, and for disablings that were interrupted.
const REVIEW_EVERY: Duration = Duration::from_secs(30);
/// The code of a response with status 410.
const GONE: FaultCode = FaultCode::Http(410);

/// The attempts at one endpoint that are not saved yet.
#[derive(Default)]
pub struct Results {
    /// The endpoint as it was at its last success.
    success: Option<Arc<Endpoint>>,
    failures: Option<Failures>,
}

/// The failures after the last success.
struct Failures {
    /// The first one, or a 410.
    fault: Fault,
    /// It is a 410 that disables the endpoint.
    is_gone: bool,
    url_digest: String,
    /// The message that has failed, if it is only one and may be to blame.
    only_message: Option<Uuid>,
    /// The last one, as customers may read it.
    last: FailedAttempt,
    /// Whether a message has failed more than once.
    has_retry: bool,
}

/// Why an endpoint is to be disabled, and its last error.
type Disabling<'a> = (&'a str, &'a str);

fn url_digest(endpoint: &Endpoint) -> String {
    hex::encode(super::witnesses::digest::<8>(&endpoint.url))
}

pub(super) fn id_of(record: &FailingEndpoint) -> &str {
    Recipient::parse(&record.destination).endpoint.unwrap_or_default()
}

impl Directory {
    /// Takes note of an attempt. After a 410, its message is not tried again, unless the fault may be ours.
    pub fn record(&self, endpoint: &Arc<Endpoint>, row: &OutboxRow, result: &mut Result<u16, Fault>) {
        if result.as_ref().is_err_and(|fault| !fault.is_of_receiver()) {
            return;
        }
        self.majority.lock().note_attempt(endpoint, result.is_err());
        let mut all = self.results.lock();
        let results = all.entry(Recipient::new(&self.name, Some(&endpoint.id)).column()).or_default();
        match result {
            Ok(_) => *results = Results { success: Some(endpoint.clone()), failures: None },
            Err(fault) => {
                let is_gone = fault.code == GONE && self.majority.lock().believes_gone(endpoint);
                if is_gone {
                    (fault.class, results.failures) = (Class::Refused, None);
                }
                let last = FailedAttempt::at_endpoint(self.clock.now_us(), 0, fault);
                let failures = results.failures.get_or_insert_with(|| Failures {
                    fault: fault.clone(),
                    is_gone,
                    url_digest: url_digest(endpoint),
                    only_message: Some(row.id),
                    last: last.clone(),
                    has_retry: false,
                });
                failures.only_message.take_if(|id| *id != row.id || fault.is_unreachable());
                failures.has_retry |= row.attempt > 0;
                failures.last = last;
            }
        }
    }

    /// Saves the results of attempts again and again, and a last time when `end` resolves.
    pub async fn track_failures(&self, ids: Arc<Ids>, end: impl Future<Output = ()>) {
        self.majority.lock().end_trial();
        let mut review_at = Instant::now();
        let (mut end, mut is_last) = (std::pin::pin!(end), false);
        while !is_last {
            is_last = timeout(SAVE_EVERY, &mut end).await.is_ok();
            self.cache.lock().retain(|_, (_, at)| at.elapsed() < CACHED_FOR);
            if self.reports.lock().table_problem().is_some() {
                // This ends the report once the table can be read, even if no message waits for it.
                self.find(By::Id, Vec::new()).await.ok();
            }
            let mut done = Ok(());
            // The first review comes before any result counts, because it shows whether the fault is ours.
            if Instant::now() >= review_at {
                done = self.review().await;
                review_at = Instant::now() + REVIEW_EVERY;
            }
            let results = std::mem::take(&mut *self.results.lock());
            if let Err(fault) = self.save(&results, &ids).await {
                self.keep_unsaved(results);
                done = Err(fault);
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
            if later.success.is_none() {
                *later = Results { success: earlier.success, failures: later.failures.take().or(earlier.failures) };
            }
        }
    }

    async fn save(&self, results: &BTreeMap<String, Results>, ids: &Ids) -> Result<(), Fault> {
        let tables = self.store.endpoints()?;
        let with = |has: fn(&Results) -> bool| -> Vec<&str> {
            results.iter().filter(|(_, it)| has(it)).map(|(name, _)| name.as_str()).collect()
        };
        for succeeded in with(|it| it.success.is_some()).chunks(LIST_MAX) {
            for record in tables.failing_among(succeeded).await? {
                if let Some(endpoint) = results.get(&record.destination).and_then(|it| it.success.as_deref()) {
                    self.after_success(&*tables, &record, endpoint).await?;
                }
            }
        }
        self.note_working(&Vec::from_iter(results.values().filter_map(|it| it.success.as_deref()))).await?;
        for failed in with(|it| it.failures.is_some()).chunks(LIST_MAX) {
            self.save_failures(&*tables, failed, results, ids).await?;
        }
        Ok(())
    }

    async fn save_failures(
        &self,
        tables: &dyn Endpoints,
        failed: &[&str],
        results: &BTreeMap<String, Results>,
        ids: &Ids,
    ) -> Result<(), Fault> {
        let failures_of = |name: &str| results.get(name)?.failures.as_ref();
        let known = tables.failing_among(failed).await?;
        for &name in failed {
            let Some(failures) = failures_of(name) else { continue };
            match known.iter().find(|record| record.destination == name) {
                Some(record) if record.url_digest == failures.url_digest => continue,
                Some(record) => self.after_new_url(tables, record, &failures.url_digest).await?,
                None => {}
            }
            let record = FailingEndpoint {
                destination: name.to_owned(),
                url_digest: failures.url_digest.clone(),
                first_error: failures.fault.label(),
                failing_for_us: 0,
                notice_id: ids.next(),
                disable_reason: None,
                is_announced: false,
            };
            tables.add_failing(&record).await?;
        }
        let mut records = tables.failing_among(failed).await?;
        self.note_failing(&records).await?;
        let is_our_fault = self.common_failure().is_some();
        records.retain(|record| !record.is_announced);
        // Only a new failure disables an endpoint, because one without messages may have recovered.
        let times = tables.failure_times(failed).await?.into_iter().collect();
        let mut reasons = HashMap::default();
        let notices = self.notice_states(tables, &records).await?;
        for record in &records {
            let Some(failures) = failures_of(&record.destination).filter(|it| it.url_digest == record.url_digest)
            else {
                continue;
            };
            let (notice, error) = (notices.get(&record.notice_id), failures.last.error.as_str());
            if notice.is_some_and(|it| it.last_failure.as_ref().is_none_or(|stored| stored.error != error)) {
                tables.set_last_failure(record, &failures.last).await?;
            }
            if is_our_fault {
                continue;
            }
            if failures.is_gone {
                reasons.insert(record.notice_id, ("gone", error));
                continue;
            }
            let time = self.count_failure(tables, &times, record, failures.only_message).await?;
            // One new failure after a quiet time does not show that the endpoint has kept failing.
            let was_counting =
                time.counted_us > 0 || time.counted_until_us.is_some_and(|us| us < record.failing_for_us);
            let has_lasted =
                record.failing_for_us >= micros(self.settings.failing_after) && (failures.has_retry || was_counting);
            if time.counted_us >= micros(self.settings.disable_after) {
                reasons.insert(record.notice_id, ("failing", error));
            } else if has_lasted && notice.is_some_and(|it| it.stage == NoticeStage::Early) {
                tables.advance_notice(record, NoticeStage::Early, NoticeStage::Due).await?;
            }
        }
        self.act_on(tables, records, &reasons).await
    }

    /// Deletes the record of an endpoint that works again, and makes its retries due.
    ///
    /// A success ends only the back-offs that this outage can have caused, which are about as long as it has lasted.
    /// Otherwise each success would cost a bad message an attempt. It ends none after a rate limit.
    async fn after_success(
        &self,
        tables: &dyn Endpoints,
        record: &FailingEndpoint,
        endpoint: &Endpoint,
    ) -> Result<(), Fault> {
        if url_digest(endpoint) != record.url_digest {
            tables.retry_now(&record.destination, None).await?;
        } else if record.first_error != "HTTP 429" {
            let back_off_us =
                record.failing_for_us.saturating_add(micros(self.destination().settings.schedule.initial));
            let until_us = self.store.now_us().await?.saturating_add(back_off_us.saturating_mul(2));
            tables.retry_now(&record.destination, Some(until_us)).await?;
        }
        if let Some(state) = self.close_notices(tables, record).await? {
            self.announce_recovery(tables, record, &endpoint.tenant, state).await?;
        }
        tables.forget_failing(&[&record.destination]).await
    }

    /// Makes the retries of an endpoint due, and deletes its record. If the failures were announced, the record begins again
    /// instead, because the application still waits for their end.
    async fn after_new_url(&self, tables: &dyn Endpoints, record: &FailingEndpoint, digest: &str) -> Result<(), Fault> {
        tables.retry_now(&record.destination, None).await?;
        if record.disable_reason.is_none() && self.close_notices(tables, record).await?.is_some() {
            return tables.restart_failing(record, digest).await;
        }
        tables.forget_failing(&[&record.destination]).await
    }

    /// The records of all failing endpoints of this Destination.
    pub(super) async fn all_records(&self) -> Result<Vec<FailingEndpoint>, Fault> {
        let (tables, mut after, mut all) = (self.store.endpoints()?, Some(String::new()), Vec::new());
        while let Some(last) = after {
            let records = tables.failing_after(&last, LIST_MAX).await?;
            after = records.get(LIST_MAX - 1).map(|record| record.destination.clone());
            all.extend(records.into_iter().filter(|record| self.relay.current_name(&record.destination) == self.name));
        }
        Ok(all)
    }

    async fn review(&self) -> Result<(), Fault> {
        let (tables, records) = (self.store.endpoints()?, self.all_records().await?);
        self.read_majority(&records).await?;
        for part in records.chunks(LIST_MAX) {
            self.act_on(&*tables, part.to_vec(), &HashMap::default()).await?;
        }
        Ok(())
    }

    /// The endpoints are read after their records. So a worker that comes late finds one disabled, and announces nothing.
    async fn act_on(
        &self,
        tables: &dyn Endpoints,
        records: Vec<FailingEndpoint>,
        reasons_to_disable: &HashMap<Uuid, Disabling<'_>>,
    ) -> Result<(), Fault> {
        if records.is_empty() {
            return Ok(());
        }
        let found = self.find(By::Id, records.iter().map(id_of).collect()).await?;
        let mut notices = self.notice_states(tables, &records).await?;
        for mut record in records.clone() {
            let Ok(rows) = found[id_of(&record)].clone() else { continue };
            let endpoint = rows.first();
            let (tenant, notice) =
                (endpoint.map(|it| it.tenant.as_str()), notices.remove(&record.notice_id).unwrap_or_default());
            let stage = self.announce_stage(tables, &record, tenant, &notice).await?;
            let disabling = reasons_to_disable.get(&record.notice_id).copied();
            let mut failing = endpoint.filter(|it| !it.is_disabled() && url_digest(it) == record.url_digest);
            if failing.is_some()
                && record.disable_reason.is_none()
                && let Some((reason, _)) = disabling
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
                let error =
                    disabling.map(|(_, error)| error).or(notice.last_failure.as_ref().map(|it| it.error.as_str()));
                self.announce_disabling(tables, &mut record, tenant, error).await?;
            }
            let has_former_name = Recipient::parse(&record.destination).name != self.name;
            if let Some(endpoint) = endpoint
                && rows.iter().all(|it| url_digest(it) != record.url_digest)
            {
                self.after_new_url(tables, &record, &url_digest(endpoint)).await?;
            } else if failing.is_none()
                || has_former_name
                || matches!(stage, NoticeStage::Recovered | NoticeStage::Closed)
            {
                tables.forget_failing(&[&record.destination]).await?;
            }
        }
        Ok(())
    }

    /// Returns false if the table cannot be written. Then the application must disable the endpoint.
    async fn disable(&self, tables: &dyn Endpoints, endpoint: &Endpoint) -> Result<bool, Fault> {
        let written = tables.disable(&self.table().await?, endpoint).await;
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

    async fn announce_disabling(
        &self,
        tables: &dyn Endpoints,
        record: &mut FailingEndpoint,
        tenant: Option<&str>,
        error: Option<&str>,
    ) -> Result<(), Fault> {
        if std::mem::replace(&mut record.is_announced, true) {
            return Ok(());
        }
        let (endpoint, reason) = (id_of(record), record.disable_reason.as_deref());
        self.insert_notice(tables, Notice::Disabled, record, tenant, error).await?;
        tables.update_failing(record).await?;
        tracing::warn!(destination = self.name, endpoint, reason, "giving up on the endpoint");
        self.count("disabled");
        Ok(())
    }
}
