//! Keeps the results of rollout checks in the database, so that they outlive pods.
//!
//! A Relay has two [records](queuebox_core::ports::records) for this, each a JSON array. Other releases read them, so
//! never change their form.

use std::collections::BTreeSet;

use queuebox_core::{
    Fault,
    ports::{Record, Store, records::RECORD_MAX},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    config::RelayConfig,
    outbox::evidence::{Digest, digest},
};

const PASSED_MAX: usize = 5;
const SUBJECTS_MAX: usize = 6;

/// What has blocked a template. It is empty while the check has no result.
#[derive(Default)]
pub(super) struct Verdict {
    pub subjects: BTreeSet<Digest>,
    /// What has failed, and is not confirmed yet.
    pub suspected: BTreeSet<Digest>,
    pub text: String,
}

/// The digests of a template and of its manifests, and the number of its configuration.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Rollout(Digest, Digest, u64);

/// The stored results, as the workers of one template see them.
#[derive(Clone, Copy)]
pub struct Verdicts {
    relay: Digest,
    own: Rollout,
}

impl Verdicts {
    /// `template` is that of [`HealthOptions`](crate::worker::protocols::HealthOptions).
    pub fn new(config: &RelayConfig, template: &str) -> Self {
        let (number, hash) = config.config_version.split_once('/').unwrap_or_default();
        let own = Rollout(digest(template), digest(hash), number.parse().unwrap_or(0));
        Self { relay: digest(&config.relay_uid), own }
    }

    /// Whether this template has run on these tables, or returns to the manifests that ran before.
    ///
    /// # Errors
    /// The database failed, or has no tables.
    pub async fn has_passed(self, store: &dyn Store) -> Result<bool, Fault> {
        let passed: Vec<Rollout> = read(store, self.passed()).await?.unwrap_or_default();
        let Rollout(template, manifests, number) = self.own;
        // Manifests that return get a new number. A new image keeps the number, and has to be checked.
        let is_return = passed.iter().any(|it| it.1 == manifests) && passed.iter().all(|it| it.2 < number);
        Ok(is_return || passed.iter().any(|it| it.0 == template))
    }

    /// Whether the Relay has had earlier manifests, and none of its rollouts has passed on these tables. The operator
    /// numbers the manifests of a Relay from 1.
    pub async fn may_have_run_elsewhere(self, store: &dyn Store) -> bool {
        let Rollout(_, _, number) = self.own;
        number > 1 && !matches!(store.record(self.passed()).await, Ok(Some(_)))
    }

    /// Keeps the templates of these manifests, and of those before them.
    pub(super) async fn record_pass(self, store: &dyn Store) -> Result<(), Fault> {
        let mut passed: Vec<Rollout> = read(store, self.passed()).await?.unwrap_or_default();
        let Rollout(template, manifests, number) = self.own;
        if passed.iter().any(|it| it.0 == template) {
            return Ok(());
        }
        // Manifests that a user has reverted are checked when they come again.
        let is_revert = passed.first().is_some_and(|it| it.1 != manifests) && passed.iter().any(|it| it.1 == manifests);
        let before = passed.iter().find(|it| it.1 != manifests && it.2 <= number && !is_revert).copied();
        passed.retain(|it| it.1 == manifests);
        passed.insert(0, self.own);
        passed.truncate(PASSED_MAX - 1);
        passed.extend(before);
        store.save_record(self.passed(), &serde_json::json!(passed).to_string()).await
    }

    /// The verdict on this template, if its check has begun next to running workers.
    pub(super) async fn load(self, store: &dyn Store) -> Result<Option<Verdict>, Fault> {
        let stored: Option<(Digest, _, _, _)> = read(store, self.checked()).await?;
        Ok(stored.filter(|it| it.0 == self.own.0).map(|(_, subjects, suspected, text)| Verdict {
            subjects,
            suspected,
            text,
        }))
    }

    /// Saves a verdict if it adds something to the `stored` one.
    pub(super) async fn save(self, store: &dyn Store, verdict: Verdict, stored: Option<Verdict>) -> Result<(), Fault> {
        let subjects: BTreeSet<Digest> = verdict.subjects.into_iter().take(SUBJECTS_MAX).collect();
        let suspected: BTreeSet<Digest> = verdict.suspected.into_iter().take(SUBJECTS_MAX - subjects.len()).collect();
        let adds_no_suspicion = |it: &Verdict| !it.subjects.is_empty() || suspected.is_subset(&it.suspected);
        if stored.is_some_and(|it| subjects.is_subset(&it.subjects) && adds_no_suspicion(&it)) {
            return Ok(());
        }
        let mut text: String =
            verdict.text.chars().map(|it| if it.is_ascii() { it } else { '?' }).take(RECORD_MAX).collect();
        let record = |text: &str| serde_json::json!([self.own.0, subjects, suspected, text]).to_string();
        while record(&text).len() > RECORD_MAX {
            text.pop();
        }
        store.save_record(self.checked(), &record(&text)).await
    }

    fn passed(self) -> Record<'static> {
        Record::PassedRollouts { relay: self.relay }
    }

    fn checked(self) -> Record<'static> {
        Record::CheckedRollout { relay: self.relay }
    }
}

async fn read<T: DeserializeOwned>(store: &dyn Store, record: Record<'_>) -> Result<Option<T>, Fault> {
    Ok(store.record(record).await?.and_then(|text| serde_json::from_str(&text).ok()))
}
