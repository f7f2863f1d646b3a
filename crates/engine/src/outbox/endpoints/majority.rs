//! Tells a fault on our side from the failures of customers.
//!
//! > If most endpoints that worked lately now fail, the fault is ours, whatever the error.
//!
//! Ready workers compare the stored [witnesses](super::witnesses) with the records of failing endpoints, so they all agree. A
//! worker on trial writes no records. It judges its own attempts at the endpoints that do not fail for the running workers.

use std::time::Duration;

use foldhash::HashMap;
use queuebox_core::{
    Fault,
    ports::{
        Record,
        endpoints::{Endpoint, FailingEndpoint},
    },
};
use tokio::time::{Instant, sleep};

use super::{
    Directory,
    failures::id_of,
    witnesses::{IdDigest, Owner, Tally, Witness, Witnesses, digest},
};

/// Fewer tenants than this may well fail at the same time, or accept a request without checking it.
const TENANTS_MIN: usize = 3;
/// A trial keeps the results of this many pairs of a tenant and a host.
const TRIED_MAX: usize = 500;
const TRIAL_READS_EVERY: Duration = Duration::from_secs(3);
/// Of the successes that are saved together, this many may become witnesses.
const OFFERED_MAX: usize = 200;

/// Most endpoints of a Destination that worked lately now fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommonFailure {
    /// The number of witnesses that fail.
    pub endpoints: u32,
    /// Since when half of those have been failing.
    pub since: Instant,
    /// The HTTP status or the code with which one of them began to fail.
    pub error: String,
}

/// What the results at the endpoints of a Destination say about this worker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Works,
    /// It is on trial, and too few tenants have accepted a message.
    Unproven,
    Fails,
}

#[derive(Default)]
pub struct Majority {
    witnesses: Witnesses,
    /// The endpoints that have a record, each with the time and the error of its first failure.
    failing: HashMap<IdDigest, (Instant, String)>,
    /// The database's time at the last read, in hours.
    hour: Option<u16>,
    common_failure: Option<CommonFailure>,
    /// The tenant of the first endpoint that has responded with 410 since the last success of any.
    first_gone: Option<String>,
    role: Role,
}

enum Role {
    OnTrial(Trial),
    Ready,
}

#[derive(Default)]
struct Trial {
    /// For each tenant and host, the endpoint at which the last attempt has failed, or `None` after a success.
    tried: HashMap<Owner, Option<IdDigest>>,
    /// An endpoint has succeeded after a failure, so it is not one that accepts anything.
    has_recovered: bool,
}

impl Default for Role {
    fn default() -> Self {
        Self::OnTrial(Trial::default())
    }
}

impl Majority {
    pub fn end_trial(&mut self) {
        self.role = Role::Ready;
    }

    pub fn note_attempt(&mut self, endpoint: &Endpoint, has_failed: bool) {
        if !has_failed {
            self.first_gone = None;
        }
        let Role::OnTrial(Trial { tried, has_recovered }) = &mut self.role else { return };
        let owner = Owner::of(endpoint);
        if tried.len() < TRIED_MAX || tried.contains_key(&owner) {
            let id = digest(&endpoint.id);
            let failed_before = tried.insert(owner, has_failed.then_some(id)).flatten();
            *has_recovered |= !has_failed && failed_before == Some(id);
        }
    }

    /// Whether a 410 of this endpoint means that it is gone. A 410 disables at once, before a majority could show. So that of a
    /// second tenant in a row is only a failure, until some endpoint has succeeded again.
    pub fn believes_gone(&mut self, endpoint: &Endpoint) -> bool {
        let is_first = *self.first_gone.get_or_insert_with(|| endpoint.tenant.clone()) == endpoint.tenant;
        let tenants = self.tally().tenants;
        let has_few_tenants = self.hour.is_some() && tenants.failing + tenants.working < TENANTS_MIN;
        self.standing() != Standing::Fails && (is_first || has_few_tenants)
    }

    fn standing(&self) -> Standing {
        let Role::OnTrial(Trial { tried, has_recovered }) = &self.role else {
            return if self.common_failure.is_some() { Standing::Fails } else { Standing::Works };
        };
        let telling = tried.iter().filter(|(_, failed)| failed.is_none_or(|id| !self.failing.contains_key(&id)));
        let tally = Tally::of(telling.map(|(owner, failed)| (*owner, failed.is_some())));
        // Few failures are enough here, because the running workers try the same messages next, and can excuse them.
        if tally.do_most_fail() {
            Standing::Fails
        } else if !has_recovered && tally.tenants.working < TENANTS_MIN.min(self.tally().tenants.working / 2 + 1) {
            Standing::Unproven
        } else {
            Standing::Works
        }
    }

    fn tally(&self) -> Tally {
        Tally::of(self.witnesses.all().iter().map(|it| (it.owner, self.failing.contains_key(&it.id))))
    }

    fn find_common_failure(&self) -> Option<CommonFailure> {
        let tally = self.tally();
        if !tally.do_most_fail() || tally.tenants.failing < TENANTS_MIN {
            return None;
        }
        let mut failures: Vec<_> = self.witnesses.all().iter().filter_map(|it| self.failing.get(&it.id)).collect();
        failures.sort_unstable();
        let (since, error) = failures[failures.len() / 2].clone();
        Some(CommonFailure { endpoints: failures.len() as u32, since, error })
    }

    fn add_records(&mut self, records: &[FailingEndpoint]) {
        let now = Instant::now();
        for record in records {
            let age = Duration::from_micros(record.failing_for_us.max(0).unsigned_abs());
            let since = now.checked_sub(age).unwrap_or(now);
            self.failing.insert(digest(id_of(record)), (since, record.first_error.clone()));
        }
    }

    /// The witnesses after these successes, if that changes them. They stay as they are during a common failure, or the few
    /// customers who accept anything would become the majority.
    fn witnesses_after(&self, succeeded: &[&Endpoint]) -> Option<Witnesses> {
        let mut witnesses = self.witnesses.clone();
        for endpoint in succeeded.iter().step_by(succeeded.len() / OFFERED_MAX + 1) {
            let new = Witness { id: digest(&endpoint.id), owner: Owner::of(endpoint), hour: self.hour? };
            witnesses.add(new, |it| self.failing.contains_key(&it.id));
        }
        (self.common_failure.is_none() && witnesses != self.witnesses).then_some(witnesses)
    }
}

impl Directory {
    pub fn standing(&self) -> Standing {
        self.majority.lock().standing()
    }

    /// Whether a failure at this endpoint counts against the worker, when that compares itself with others.
    pub fn may_be_our_fault(&self, id: &str) -> bool {
        let majority = self.majority.lock();
        match majority.role {
            Role::OnTrial(_) => {
                !majority.failing.contains_key(&digest::<3>(id)) && majority.standing() != Standing::Works
            }
            // Even with few tenants, a new worker must learn that it is not the only one to fail.
            Role::Ready => majority.tally().do_most_fail(),
        }
    }

    pub fn common_failure(&self) -> Option<CommonFailure> {
        self.majority.lock().common_failure.clone()
    }

    /// Keeps reading what fails for the running workers, until it is dropped at the end of the trial.
    pub async fn follow_running_workers(&self) {
        loop {
            let read = async { self.read_majority(&self.all_records().await?).await };
            if let Err(fault) = read.await {
                tracing::warn!(destination = self.name, "cannot read which endpoints fail: {fault}");
            }
            sleep(TRIAL_READS_EVERY).await;
        }
    }

    /// Replaces what this worker knows by the stored witnesses and all `records`.
    pub(super) async fn read_majority(&self, records: &[FailingEndpoint]) -> Result<(), Fault> {
        self.note_hanging(records);
        let hours = self.store.now_us().await? / 3_600_000_000;
        let witnesses = self.stored_witnesses().await?;
        self.change_majority(|majority| {
            majority.hour = Some(hours as u16);
            majority.witnesses = witnesses;
            majority.failing.clear();
            majority.add_records(records);
        });
        Ok(())
    }

    /// Other workers may have seen some endpoints recover, so a new common failure is checked against the database.
    pub(super) async fn note_failing(&self, records: &[FailingEndpoint]) -> Result<(), Fault> {
        let may_have_begun = {
            let mut majority = self.majority.lock();
            majority.add_records(records);
            majority.common_failure.is_none() && majority.find_common_failure().is_some()
        };
        if may_have_begun {
            self.read_majority(&self.all_records().await?).await?;
        }
        Ok(())
    }

    /// Workers may overwrite each other's witnesses. The next success then adds a lost one again.
    pub(super) async fn note_working(&self, succeeded: &[&Endpoint]) -> Result<(), Fault> {
        if succeeded.is_empty() {
            return Ok(());
        }
        self.change_majority(|majority| {
            for endpoint in succeeded {
                majority.failing.remove(&digest::<3>(&endpoint.id));
            }
        });
        if self.majority.lock().witnesses_after(succeeded).is_none() {
            return Ok(());
        }
        let stored = self.stored_witnesses().await?;
        self.change_majority(|majority| majority.witnesses = stored);
        let Some(witnesses) = self.majority.lock().witnesses_after(succeeded) else { return Ok(()) };
        self.store.save_record(self.record_of_witnesses(), &witnesses.record()).await?;
        self.change_majority(|majority| majority.witnesses = witnesses);
        Ok(())
    }

    async fn stored_witnesses(&self) -> Result<Witnesses, Fault> {
        Ok(Witnesses::parse(&self.store.record(self.record_of_witnesses()).await?.unwrap_or_default()))
    }

    fn record_of_witnesses(&self) -> Record<'_> {
        Record::WorkingEndpoints { destination: &self.name }
    }

    fn change_majority(&self, change: impl FnOnce(&mut Majority)) {
        let mut majority = self.majority.lock();
        change(&mut majority);
        let found = majority.find_common_failure();
        match (&majority.common_failure, &found) {
            (None, Some(CommonFailure { error, .. })) => {
                tracing::warn!(destination = self.name, error, "most endpoints fail, so none is disabled");
            }
            (Some(_), None) => tracing::info!(destination = self.name, "most endpoints work again"),
            _ => {}
        }
        majority.common_failure = found;
    }
}
