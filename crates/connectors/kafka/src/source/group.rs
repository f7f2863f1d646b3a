//! Callbacks of the client library: changes of the assignment, errors, and results of commits. They run on the source's
//! own thread, inside a poll, and only record events for [`super::consumer`].

use std::{
    collections::BTreeSet,
    error::Error,
    mem,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rdkafka::{
    ClientContext, Offset, TopicPartitionList,
    client::OAuthToken,
    config::RDKafkaLogLevel,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance},
    error::{KafkaError, KafkaResult, RDKafkaErrorCode},
};
use tokio::runtime::Handle;

use super::known_topics::{KnownTopics, ReadBy};
use crate::{
    client::log,
    config::{OffsetReset, SourceConfig},
    fault::reason_of,
    token::{self, Tokens},
};

/// Time limit of each blocking question during a rebalance.
const ASK_MAX: Duration = Duration::from_secs(5);

/// A partition of a topic.
pub(super) type Place = (String, i32);

/// What happened during a poll.
#[derive(Debug)]
pub(super) enum Event {
    /// These partitions are assigned to this consumer, in addition to those that it had.
    Assigned(Vec<Place>),
    /// These partitions are taken from this consumer.
    Revoked(Vec<Place>),
    /// The offset of the group in this topic cannot be kept: the topic is gone.
    Gone(String),
    /// Kafka no longer has the offset of a partition, so the library goes on at the oldest record. With its own words.
    Reset(String),
    /// It is unknown where `latest` begins, so the assigned partitions must not be read.
    Unpinned(String),
    /// The group had offsets in this topic, and has none now.
    OffsetsLost(String),
    /// The group begins at the oldest record of this topic, which the source has read before.
    Rereading(String),
    /// An error. The library keeps trying.
    Complaint(RDKafkaErrorCode, String),
}

/// The context of the consumer.
pub(super) struct Group {
    reset: OffsetReset,
    /// `None` for a consumer that never joins its group.
    known: Option<Arc<KnownTopics>>,
    pub(super) tokens: Option<Arc<Tokens>>,
    events: Mutex<Vec<Event>>,
    /// Counts all callbacks.
    calls: AtomicU64,
}

impl Group {
    pub(super) fn new(config: &SourceConfig, runtime: &Handle, known: Option<Arc<KnownTopics>>) -> Self {
        let tokens = Tokens::of(&config.cluster, runtime);
        Self {
            reset: config.settings.auto_offset_reset,
            known,
            tokens,
            events: Mutex::default(),
            calls: AtomicU64::new(0),
        }
    }

    /// The events since the last call, in order.
    pub(super) fn take(&self) -> Vec<Event> {
        mem::take(&mut *self.events.lock())
    }

    /// Increases whenever a poll consumed something that is not a record. The result of the poll does not show this.
    pub(super) fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    fn called(&self) {
        self.calls.fetch_add(1, Ordering::Relaxed);
    }

    fn push(&self, event: Event) {
        self.called();
        self.events.lock().push(event);
    }
}

impl ClientContext for Group {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _config: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        self.called();
        token::generate(self.tokens.as_ref())
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.called();
        // The library reports a reset nowhere else.
        if facility == "OFFSET" && matches!(level, RDKafkaLogLevel::Warning) && text.contains("offset reset") {
            self.push(Event::Reset(text.to_owned()));
        }
        log(level, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        let code = error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::Unknown);
        self.push(Event::Complaint(code, token::handle_error(self.tokens.as_deref(), code, reason)));
    }
}

impl ConsumerContext for Group {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        match rebalance {
            Rebalance::Revoke(partitions) => self.push(Event::Revoked(places(partitions))),
            Rebalance::Assign(partitions) => match self.pin_begins(consumer, partitions) {
                Ok(()) => {}
                Err(reason) if self.reset == OffsetReset::Latest => self.push(Event::Unpinned(reason)),
                Err(reason) => tracing::warn!(reason, "cannot check whether a topic was created again"),
            },
            Rebalance::Error(_) => {}
        }
    }

    fn post_rebalance(&self, _consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        match rebalance {
            Rebalance::Assign(partitions) => self.push(Event::Assigned(places(partitions))),
            Rebalance::Error(error) => self.push(Event::Complaint(RDKafkaErrorCode::Fail, error.to_string())),
            Rebalance::Revoke(_) => {}
        }
    }

    fn commit_callback(&self, result: KafkaResult<()>, offsets: &TopicPartitionList) {
        self.called();
        let Err(error) = result else { return self.note_committed(offsets) };
        let code = error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::Unknown);
        match code {
            RDKafkaErrorCode::NoOffset => {}
            RDKafkaErrorCode::UnknownTopicOrPartition => {
                for element in offsets.elements().iter().filter(|element| element.error().is_err()) {
                    self.push(Event::Gone(element.topic().to_owned()));
                }
            }
            RDKafkaErrorCode::GroupAuthorizationFailed => {
                self.push(Event::Complaint(code, format!("offsets cannot be committed: {code}")));
            }
            // The library commits what is stored again after its interval, and the next owner repeats at most that much.
            _ => tracing::debug!(?code, "Kafka offsets are not committed yet"),
        }
    }
}

fn places(partitions: &TopicPartitionList) -> Vec<Place> {
    partitions.elements().iter().map(|element| (element.topic().to_owned(), element.partition())).collect()
}

impl Group {
    /// With `latest`, a group without a committed offset starts at the end of the partition. The library's own setting would
    /// do so again after each restart, and also when Kafka has deleted the committed offset, and skip records each time. So
    /// the library always uses `earliest`, and the end offset is committed before the first fetch.
    ///
    /// A partition that was added to a topic that the group knows is read from its beginning, since all its records are
    /// new. To distinguish the two cases, the first member commits the end offsets of the whole topic.
    /// A topic that has lost its offsets is read from its beginning too.
    fn pin_begins(&self, consumer: &BaseConsumer<Self>, assigned: &TopicPartitionList) -> Result<(), String> {
        if assigned.count() == 0 {
            return Ok(());
        }
        let committed = consumer.committed_offsets(assigned.clone(), ASK_MAX).map_err(|error| reason_of(&error))?;
        self.note_committed(&committed);
        let topics: BTreeSet<String> = uncommitted(&committed).into_iter().map(|(topic, _)| topic).collect();
        let mut begins = TopicPartitionList::new();
        for topic in topics {
            self.add_begins(consumer, &topic, &mut begins)?;
        }
        if begins.count() == 0 {
            return Ok(());
        }
        let Err(error) = consumer.commit(&begins, CommitMode::Sync) else {
            self.note_committed(&begins);
            return Ok(());
        };
        tracing::debug!(%error, "the first offsets of the group are not committed yet");
        // The library starts at the offsets of this list.
        for begin in begins.elements() {
            if let Some(mut partition) = assigned.find_partition(begin.topic(), begin.partition()) {
                partition.set_offset(begin.offset()).map_err(|error| reason_of(&error))?;
            }
        }
        Ok(())
    }

    /// Adds the start offsets of the partitions of a topic that have no committed offset.
    fn add_begins(
        &self,
        consumer: &BaseConsumer<Self>,
        topic: &str,
        begins: &mut TopicPartitionList,
    ) -> Result<(), String> {
        let committed = committed_in(consumer, topic).map_err(|error| reason_of(&error))?;
        let has_offsets = uncommitted(&committed).len() < committed.count();
        let read_by = match &self.known {
            Some(known) if !has_offsets => known.reader_of(topic)?,
            _ => None,
        };
        let has_lost_offsets = read_by == Some(ReadBy::ThisGroup);
        if has_lost_offsets {
            self.push(Event::OffsetsLost(topic.to_owned()));
        }
        // With `earliest` too the beginning is committed then, so that it is reported once.
        let starts_again = has_lost_offsets || (read_by.is_some() && self.reset == OffsetReset::Earliest);
        if !starts_again && self.reset == OffsetReset::Earliest {
            return Ok(());
        }
        let mut has_records = false;
        for (_, partition) in uncommitted(&committed) {
            let (oldest, end) =
                consumer.fetch_watermarks(topic, partition, ASK_MAX).map_err(|error| reason_of(&error))?;
            has_records |= oldest < end;
            let begin = if has_offsets || starts_again { oldest } else { end };
            begins.add_partition_offset(topic, partition, Offset::Offset(begin)).map_err(|error| reason_of(&error))?;
        }
        if starts_again && has_records {
            self.push(Event::Rereading(topic.to_owned()));
        }
        Ok(())
    }

    fn note_committed(&self, offsets: &TopicPartitionList) {
        let Some(known) = &self.known else { return };
        for element in offsets.elements() {
            if matches!(element.offset(), Offset::Offset(_)) && element.error().is_ok() {
                known.add(element.topic());
            }
        }
    }
}

fn uncommitted(committed: &TopicPartitionList) -> Vec<Place> {
    let open = committed.elements().into_iter();
    let open = open.filter(|element| element.offset() == Offset::Invalid && element.error().is_ok());
    open.map(|element| (element.topic().to_owned(), element.partition())).collect()
}

/// The offsets of the group in all partitions of a topic.
fn committed_in(consumer: &BaseConsumer<Group>, topic: &str) -> KafkaResult<TopicPartitionList> {
    let metadata = consumer.fetch_metadata(Some(topic), ASK_MAX)?;
    let mut all = TopicPartitionList::new();
    for partition in metadata.topics().iter().flat_map(|found| found.partitions()) {
        all.add_partition(topic, partition.id());
    }
    consumer.committed_offsets(all, ASK_MAX)
}
