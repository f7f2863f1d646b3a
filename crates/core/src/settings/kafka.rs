//! `spec.kafka` of Destinations and Sources, without the cluster and its login.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Compression, OffsetReset};
use crate::{
    record_key::KeyFormat,
    template::{Address, Template},
};

/// The hash by which a key chooses its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum Partitioner {
    /// The default of Java's producer.
    #[default]
    Murmur2,
    /// The default of librdkafka.
    Crc32,
}

#[derive(Debug, Clone, PartialEq)]
pub struct DestinationSettings {
    /// `topic` or `topicFrom`.
    pub topic: Address,
    /// Lets a broker with `auto.create.topics.enable` create a missing topic.
    pub allow_auto_create_topics: bool,
    /// `keyTemplate`. The `routingKey` of a route wins over it.
    pub key: Template,
    /// How the text of the key becomes bytes.
    pub key_format: KeyFormat,
    pub partitioner: Partitioner,
    pub compression: Compression,
    /// The time limit of one attempt, from the call to the acknowledgement. It is at least 2 seconds.
    pub timeout: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceSettings {
    pub group_id: String,
    /// There is at least one topic.
    pub topics: Vec<String>,
    pub auto_offset_reset: OffsetReset,
    /// The most records in the intake at a time, over all partitions. It is at least 1.
    pub max_poll_records: u32,
}
