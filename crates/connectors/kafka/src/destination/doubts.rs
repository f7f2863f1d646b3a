//! The keys of which a producer has sent a record that the network may still deliver.
//!
//! > After a failure, the next record of a key goes through the same producer.
//!
//! Kafka refuses a late request once the partition has a higher sequence number or epoch of the same producer. A record of
//! another producer fences nothing, so the late request would be stored after it.

use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use parking_lot::RwLock;

use super::record::Record;
use crate::fault::Undelivered;

/// A key stays in doubt if its lane moves to another worker, so the number needs a bound.
const KEYS_MAX: usize = 400_000;

/// The first failure of each key in doubt, by a hash of topic and key.
#[derive(Default)]
pub(super) struct Doubts(RwLock<HashMap<u64, Undelivered>>);

impl Doubts {
    pub fn add(&self, record: &Record<'_>, failed: Undelivered) {
        let Some(key) = key_of(record) else { return };
        let mut keys = self.0.write();
        if keys.len() >= KEYS_MAX {
            tracing::warn!(
                keys = keys.len(),
                "too many Kafka keys have failed; their late requests are no longer fenced"
            );
            keys.clear();
        }
        keys.entry(key).or_insert(failed);
    }

    pub fn has(&self, record: &Record<'_>) -> bool {
        let keys = self.0.read();
        !keys.is_empty() && key_of(record).is_some_and(|key| keys.contains_key(&key))
    }

    /// Runs `sending`, whose success ends a doubt that the key had before.
    pub async fn end_with<T, E>(
        &self,
        record: &Record<'_>,
        sending: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let was_in_doubt = self.has(record);
        let stored = sending.await?;
        if was_in_doubt && let Some(key) = key_of(record) {
            self.0.write().remove(&key);
        }
        Ok(stored)
    }

    /// Counts the keys whose record got no response in time.
    pub fn timed_out(&self) -> usize {
        self.0.read().values().filter(|failed| failed.given_up).count()
    }
}

fn key_of(record: &Record<'_>) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    (&record.topic, record.key.as_ref()?).hash(&mut hasher);
    Some(hasher.finish())
}
