//! Keeps the values of Secrets that are deleted under a running pod, as when a GitOps tool prunes them.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use queuebox_api::{Reference, Secret, SecretResolver, checked::UsedReference};
use queuebox_core::SecretError;

/// Resolves a reference to its current value, or else to the last one that it had.
pub(super) struct KeptSecrets {
    current: Arc<dyn SecretResolver>,
    last: Mutex<BTreeMap<Reference, Option<Secret>>>,
}

impl KeptSecrets {
    pub fn new(current: Arc<dyn SecretResolver>, references: &[UsedReference]) -> Self {
        let kept = references.iter().filter(|used| used.is_needed());
        let last = kept.map(|used| (used.reference.clone(), current.resolve(&used.reference).ok())).collect();
        Self { current, last: Mutex::new(last) }
    }
}

impl SecretResolver for KeptSecrets {
    fn resolve(&self, reference: &Reference) -> Result<Secret, SecretError> {
        let current = self.current.resolve(reference);
        let mut values = self.last.lock();
        let Some(last) = values.get_mut(reference) else { return current };
        match current {
            Ok(value) => Ok(last.insert(value).clone()),
            Err(error) => last.clone().ok_or(error),
        }
    }

    fn is_deleted(&self, reference: &Reference) -> bool {
        self.current.resolve(reference).is_err() && self.resolve(reference).is_ok()
    }
}
