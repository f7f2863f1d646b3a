//! The topics in which the group has had offsets. The intake saves them as the position of the source.
//!
//! Kafka deletes the offsets together with a topic. Only this record tells a topic that was created again from one that
//! the group has never read. Each topic has a second digest without the group, which shows that the group was replaced.

use std::{
    collections::BTreeSet,
    sync::{Arc, mpsc},
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_core::{Fault, ports::Intake};
use tokio::runtime::Handle;

use crate::config::SourceConfig;

/// How long a rebalance waits for the database.
const READ_MAX: Duration = Duration::from_secs(5);
/// A position has room for this many digests.
const DIGESTS_MAX: usize = 28;

/// With which group the source has read a topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadBy {
    ThisGroup,
    AnyGroup,
}

pub(super) struct KnownTopics {
    config: SourceConfig,
    intake: Arc<dyn Intake>,
    runtime: Handle,
    /// The topics that this consumer has saved or is saving.
    added: Mutex<BTreeSet<String>>,
    /// Held from reading the position to writing it.
    saving: tokio::sync::Mutex<()>,
}

impl KnownTopics {
    pub fn new(config: SourceConfig, intake: Arc<dyn Intake>, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { config, intake, runtime, added: Mutex::default(), saving: tokio::sync::Mutex::default() })
    }

    /// Records in the background that the group has offsets in `topic`. After a failure, the next commit tries again.
    pub fn add(self: &Arc<Self>, topic: &str) {
        if !self.added.lock().insert(topic.to_owned()) {
            return;
        }
        let (this, topic) = (self.clone(), topic.to_owned());
        self.runtime.spawn(async move {
            if let Err(fault) = this.save().await {
                tracing::debug!(topic, "cannot record that the topic is read: {fault}");
                this.added.lock().remove(&topic);
            }
        });
    }

    /// `None` if the source has never had offsets in `topic`. Blocks.
    pub fn reader_of(&self, topic: &str) -> Result<Option<ReadBy>, String> {
        let (intake, (sender, receiver)) = (self.intake.clone(), mpsc::channel());
        self.runtime.spawn(async move { _ = sender.send(intake.position().await) });
        let saved = receiver.recv_timeout(READ_MAX).map_err(|_| "the database does not respond".to_owned())?;
        let saved = saved.map_err(|fault| format!("cannot read the saved position: {fault}"))?;
        let saved = saved.unwrap_or_default();
        Ok([ReadBy::ThisGroup, ReadBy::AnyGroup].into_iter().find(|by| self.is_in(&saved, topic, *by)))
    }

    async fn save(&self) -> Result<(), Fault> {
        let _saving = self.saving.lock().await;
        let saved = self.intake.position().await?.unwrap_or_default();
        let topics = &self.config.settings.topics;
        let mut digests = Vec::new();
        for by in [ReadBy::ThisGroup, ReadBy::AnyGroup] {
            let is_known = |topic: &&String| self.is_in(&saved, topic, by) || self.added.lock().contains(*topic);
            let known: Vec<String> = topics.iter().filter(is_known).map(|it| self.digest(it, by)).collect();
            if known.len() == topics.len() {
                digests.insert(0, self.digest_of_all(by));
            }
            digests.extend(known);
        }
        digests.truncate(DIGESTS_MAX);
        let text = digests.join(",");
        if text == saved { Ok(()) } else { self.intake.save_position(&text).await }
    }

    fn is_in(&self, saved: &str, topic: &str, by: ReadBy) -> bool {
        saved.contains(&self.digest(topic, by)) || saved.contains(&self.digest_of_all(by))
    }

    /// Stands for all topics of the manifest, which may be more than a position has room for.
    fn digest_of_all(&self, by: ReadBy) -> String {
        self.digest(&self.config.settings.topics.join(","), by)
    }

    /// The 32 bits of FNV-1a. A group of the same name in another cluster is another group.
    fn digest(&self, topic: &str, by: ReadBy) -> String {
        let SourceConfig { cluster, settings, .. } = &self.config;
        let name = match by {
            ReadBy::ThisGroup => format!("{} {} {topic}", cluster.bootstrap_servers, settings.group_id),
            ReadBy::AnyGroup => topic.to_owned(),
        };
        let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
        format!("{hash:08x}")
    }
}
