//! Asks the cluster whether the topics of a source exist. These calls block.

use std::time::{Duration, Instant};

use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::RDKafkaErrorCode,
};
use tokio::runtime::Handle;

use super::{
    group::{Event, Group},
    properties::consumer_properties,
};
use crate::{
    advertised::Advertised,
    client::{DropElsewhere, properties},
    config::SourceConfig,
    fault::reason_of,
    stuck::found_no_broker,
};

/// Time limit for asking whether the topics exist.
pub(super) const CHECK_MAX: Duration = Duration::from_secs(5);
/// Time limit for asking the leaders of the partitions.
const LEADERS_MAX: Duration = Duration::from_secs(3);

/// The result of a check.
#[derive(Debug)]
pub(super) enum Wrong {
    /// The topic does not exist.
    Missing(String),
    /// The consumer has no connection to any broker, with the library's reason.
    NoBroker(String),
    /// The same, although a new consumer gets one.
    NoBrokerForThisOne(String),
    /// Anything else, with its message.
    Other(String),
}

/// Returns the addresses of the brokers if all topics exist.
pub(super) fn check_topics(consumer: &BaseConsumer<Group>, topics: &[String]) -> Result<Advertised, Wrong> {
    topics.iter().try_fold(Advertised::default(), |_, topic| check_topic(consumer, topic))
}

fn check_topic(consumer: &BaseConsumer<Group>, topic: &str) -> Result<Advertised, Wrong> {
    let asked_at = Instant::now();
    let metadata = consumer.fetch_metadata(Some(topic), CHECK_MAX).map_err(|error| {
        let reason = reason_of(&error);
        if found_no_broker(&error, asked_at, CHECK_MAX) { Wrong::NoBroker(reason) } else { Wrong::Other(reason) }
    })?;
    match metadata.topics().first().and_then(|found| found.error()).map(RDKafkaErrorCode::from) {
        None => Ok(Advertised::of(&metadata)),
        Some(RDKafkaErrorCode::UnknownTopic | RDKafkaErrorCode::UnknownTopicOrPartition) => {
            Err(Wrong::Missing(topic.to_owned()))
        }
        Some(code) => Err(Wrong::Other(format!("topic {topic:?}: {code}"))),
    }
}

/// Any broker tells the topics, but only the leaders of the assigned partitions hand out records.
pub(super) fn check_leaders(consumer: &BaseConsumer<Group>) -> Result<(), Wrong> {
    let Some(mut assigned) = consumer.assignment().ok().filter(|assigned| assigned.count() > 0) else { return Ok(()) };
    let ends = assigned.set_all_offsets(Offset::End).and_then(|()| consumer.offsets_for_times(assigned, LEADERS_MAX));
    ends.and_then(|ends| ends.elements().iter().try_for_each(|partition| partition.error()))
        .map_err(|error| Wrong::Other(format!("a partition has no leader that responds: {}", reason_of(&error))))
}

/// Asks for the topics and for the offsets of the group, without joining it. Blocks.
pub(super) fn examine(config: &SourceConfig) -> Result<(), String> {
    let (mut native, _) = properties(&config.cluster).map_err(|fault| fault.to_string())?;
    consumer_properties(&mut native, config);
    let group = Group::new(config, &Handle::current(), None);
    let owner = DropElsewhere::new(native.create_with_context(group).map_err(|error| reason_of(&error))?);
    let Some(consumer): Option<&BaseConsumer<Group>> = owner.get() else { return Ok(()) };
    if let Some(tokens) = &consumer.context().tokens {
        // The library asks for its token only in a poll.
        first_complaint(consumer);
        tokens.failure().map_or(Ok(()), Err)?;
    }
    let advertised = check_topics(consumer, &config.settings.topics).map_err(|wrong| match wrong {
        Wrong::Missing(topic) => format!("topic {topic:?} does not exist"),
        Wrong::NoBroker(reason) | Wrong::NoBrokerForThisOne(reason) | Wrong::Other(reason) => {
            first_complaint(consumer).unwrap_or(reason)
        }
    })?;
    advertised.problem().map_or(Ok(()), Err)?;
    let mut partitions = TopicPartitionList::new();
    for topic in &config.settings.topics {
        partitions.add_partition(topic, 0);
    }
    let offsets = consumer.committed_offsets(partitions, CHECK_MAX);
    offsets.map(drop).map_err(|error| format!("cannot read the offsets of the group: {}", reason_of(&error)))
}

/// Says more than the error of a request, such as that the login was refused.
fn first_complaint(consumer: &BaseConsumer<Group>) -> Option<String> {
    loop {
        let calls = consumer.context().calls();
        let _ = consumer.poll(Duration::ZERO);
        if let Some(Event::Complaint(_, text)) = consumer.context().take().pop() {
            return Some(text);
        }
        if consumer.context().calls() == calls {
            return None;
        }
    }
}
