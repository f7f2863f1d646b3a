//! The partitions of the topics in use. They tell which keys may share a request, and why a record has failed: the
//! client library retries until the time-out, and then names neither the partition nor the cause.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::settings::kafka::Partitioner;
use tokio::time::Instant;

use super::{producer::Producers, record::RecordAddress};

/// How long a look-up is reused. Many records fail at the same time.
const FRESH_FOR: Duration = Duration::from_secs(3);
/// How long a look-up is reused while nothing fails. The client library renews its own as often.
const KNOWN_FOR: Duration = Duration::from_secs(60);
/// The pause after a look-up that nothing has waited for. A template may name more topics than are remembered.
const BACKGROUND_PAUSE: Duration = Duration::from_millis(10);
const LOOK_UP_MAX: Duration = Duration::from_secs(1);
const TOPICS_MAX: usize = 1024;

#[derive(Debug, Clone, Copy)]
pub(super) struct Partition {
    pub id: i32,
    pub has_leader: bool,
    pub in_sync: usize,
    pub replicas: usize,
}

impl Partition {
    /// The code and the text of what may keep it from storing.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        let Self { id, has_leader, in_sync, replicas } = self;
        if !has_leader {
            return Some(("no_leader", format!("partition {id} has no leader")));
        }
        (in_sync < replicas)
            .then(|| ("replicas_missing", format!("partition {id} has {in_sync} of {replicas} replicas in sync")))
    }
}

#[derive(Default)]
pub(super) struct Partitions {
    topics: Mutex<HashMap<String, (Instant, Vec<Partition>)>>,
    asking: Arc<tokio::sync::Mutex<()>>,
}

impl Partitions {
    /// Asks the cluster. Without a response, what was known stays.
    pub async fn refresh(&self, producers: &Arc<Producers>, topic: &str) {
        let _one_at_a_time = self.asking.lock().await;
        if self.topics.lock().get(topic).is_some_and(|(at, _)| at.elapsed() < FRESH_FOR) {
            return;
        }
        self.look_up(producers, topic).await;
    }

    /// Asks the cluster in the background, if a topic is not known or was last looked up long ago.
    pub fn keep_known(self: &Arc<Self>, producers: &Arc<Producers>, topic: &str) {
        let is_known = |(at, partitions): &(Instant, Vec<Partition>)| {
            at.elapsed() < if partitions.is_empty() { FRESH_FOR } else { KNOWN_FOR }
        };
        if self.topics.lock().get(topic).is_some_and(is_known) {
            return;
        }
        let Ok(turn) = self.asking.clone().try_lock_owned() else { return };
        let (partitions, producers, topic) = (self.clone(), producers.clone(), topic.to_owned());
        tokio::spawn(async move {
            partitions.look_up(&producers, &topic).await;
            tokio::time::sleep(BACKGROUND_PAUSE).await;
            drop(turn);
        });
    }

    async fn look_up(&self, producers: &Arc<Producers>, topic: &str) {
        let found = producers.partitions(topic, LOOK_UP_MAX).await;
        let mut topics = self.topics.lock();
        let mut found = found.or_else(|| Some(topics.remove(topic)?.1)).unwrap_or_default();
        found.sort_by_key(|partition| partition.id);
        if topics.len() >= TOPICS_MAX {
            topics.clear();
        }
        topics.insert(topic.to_owned(), (Instant::now(), found));
    }

    /// `None` if the topic is not known, or if the record has no key and so may go anywhere.
    pub fn of(&self, record: &RecordAddress<'_>, partitioner: Partitioner) -> Option<Partition> {
        let topics = self.topics.lock();
        let (_, partitions) = topics.get(&*record.topic)?;
        let key = record.key.as_ref()?;
        let hash = match partitioner {
            Partitioner::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Partitioner::Crc32 => crc32fast::hash(key),
        };
        partitions.get((hash as usize).checked_rem(partitions.len())?).copied()
    }
}

fn murmur2(key: &[u8]) -> u32 {
    let mix = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let seed = 0x9747_b28c ^ u32::try_from(key.len()).unwrap_or_default();
    let hash = key.chunks(4).fold(seed, |hash, chunk| {
        let word = chunk.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte));
        if chunk.len() == 4 { mix(hash) ^ mix(mix(word) ^ (mix(word) >> 24)) } else { mix(hash ^ word) }
    });
    let hash = mix(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    #[test]
    fn keys_have_the_hashes_of_the_java_client() {
        let hashes = ["21", "abc", "foobar"].map(|key| super::murmur2(key.as_bytes()).cast_signed());
        assert_eq!(hashes, [-973_932_308, 479_470_107, -790_332_482]);
    }
}
