//! Notices messages that a stream has deleted before the durable delivered them. The server skips them without a word.
//!
//! A durable without a filter delivers each sequence of its stream. So if it has passed more sequences than it has made
//! deliveries, the others were deleted. That holds with any number of readers. A purge moves the durable while no worker
//! runs, so the intake saves the numbers to compare with.
//!
//! A durable with a filter passes sequences all the time. There, only a stream that begins after the durable's place shows
//! a gap, and the server no longer knows the subjects of the deleted messages. The same holds for a mirror with a filter, which
//! leaves out the sequences of other subjects.
//!
//! The saved numbers also show the opposite: that a new durable has replaced the one with which the stream was read.

use std::{convert::Infallible, time::Duration};

use async_nats::jetstream::{
    consumer::{self, DeliverPolicy},
    stream::{self, RetentionPolicy},
};
use queuebox_core::ports::Intake;
use serde_json::json;
use tokio::{sync::Mutex, time::sleep};

use super::{NatsSource, durable::has_all_subjects};
use crate::link::Link;

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// How far a durable has come.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Progress {
    /// The beginning of the stream's name.
    stream: String,
    /// When the durable was created, in microseconds since 1970.
    created_us: i64,
    /// Whether the durable is meant to deliver every sequence.
    delivers_all: bool,
    /// The last sequence of the stream that is delivered, skipped or deleted.
    passed: u64,
    /// The number of deliveries, with the repeated ones.
    deliveries: u64,
}

impl Progress {
    fn of(stream: &stream::Info, durable: &consumer::Info) -> Self {
        // Such a stream replaces messages by newer ones on purpose.
        let is_compacted = stream.config.max_messages_per_subject > 0 || stream.config.allow_rollup;
        let mut mirror = stream.config.mirror.iter();
        let is_filtered = mirror.any(|it| it.filter_subject.is_some() || !it.subject_transforms.is_empty());
        Self {
            stream: stream.config.name.chars().take(100).collect(),
            created_us: microseconds(durable.created.unix_timestamp_nanos()),
            delivers_all: has_all_subjects(&durable.config, &stream.config) && !is_compacted && !is_filtered,
            passed: durable.delivered.stream_sequence.max(last_deleted(stream)),
            deliveries: durable.delivered.consumer_sequence,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (stream, created_us, delivers_all, passed, deliveries) = serde_json::from_str(text).ok()?;
        Some(Self { stream, created_us, delivers_all, passed, deliveries })
    }

    fn text(&self) -> String {
        json!([self.stream, self.created_us, self.delivers_all, self.passed, self.deliveries]).to_string()
    }

    fn is_comparable(&self, other: &Self) -> bool {
        self.stream == other.stream && self.created_us == other.created_us && self.delivers_all == other.delivers_all
    }

    /// Rises with each sequence that is passed without a delivery, and falls with each repeated delivery.
    fn skipped(&self) -> i128 {
        i128::from(self.passed) - i128::from(self.deliveries)
    }
}

/// Looks for gaps during one connection, and keeps the warnings of the source up to date.
pub(super) struct GapWatch<'a> {
    source: &'a NatsSource,
    link: &'a Link,
    intake: &'a dyn Intake,
    /// The progress at the last check.
    last: Mutex<Option<Progress>>,
}

impl<'a> GapWatch<'a> {
    pub fn new(source: &'a NatsSource, link: &'a Link, intake: &'a dyn Intake) -> Self {
        Self { source, link, intake, last: Mutex::default() }
    }

    pub async fn keep_checking(&self) -> Infallible {
        loop {
            sleep(CHECK_EVERY).await;
            self.check().await;
        }
    }

    /// Reports a gap since the last check. Receiving needs the same server and database, and reports their failures.
    pub async fn check(&self) {
        if let Err(error) = Box::pin(self.try_check()).await {
            tracing::debug!(stream = self.source.config.settings.stream, %error, "cannot look for deleted messages");
        }
    }

    async fn try_check(&self) -> Result<(), async_nats::Error> {
        let mut last = self.last.lock().await;
        let before = match last.clone() {
            Some(last) => Some(last),
            None => self.intake.position().await?.as_deref().and_then(Progress::parse),
        };
        // The stream comes first, so that a message that is delivered and deleted in between is no gap.
        let stream = self.link.context.get_stream(&self.source.config.settings.stream).await?;
        let durable = stream.consumer_info(&self.source.config.settings.durable).await?;
        if crate::look_up::lacks_leader(durable.cluster.as_ref()) {
            return Ok(());
        }
        self.source.note_restrictions(&stream, Some(&durable));
        let now = Progress::of(stream.cached_info(), &durable);
        let gap = find_gap(before.as_ref(), stream.cached_info(), &durable, last.is_none());
        if let Some(gap) = &gap {
            self.intake.report_gap(&format!("stream \"{}\" {gap}", self.source.config.settings.stream));
        }
        if before.as_ref().is_some_and(|before| starts_again(before, stream.cached_info(), &durable)) {
            self.intake.report_rereading(&format!(
                "durable \"{}\" is new and begins at the first message of stream \"{}\", which an earlier durable has read",
                durable.name, durable.stream_name
            ));
        }
        *last = Some(now.clone());
        let is_as_before =
            before.is_some_and(|it| it.is_comparable(&now) && (!now.delivers_all || it.skipped() == now.skipped()));
        if gap.is_some() || !is_as_before {
            self.intake.save_position(&now.text()).await?;
        }
        Ok(())
    }
}

/// Says what the stream has done, if messages may be missing since `before`.
fn find_gap(
    before: Option<&Progress>,
    stream: &stream::Info,
    durable: &consumer::Info,
    is_new_connection: bool,
) -> Option<String> {
    let now = Progress::of(stream, durable);
    let stream_created_us = microseconds(stream.created.unix_timestamp_nanos());
    match before {
        Some(before) if before.is_comparable(&now) && now.delivers_all => {
            let missing = now.skipped() - before.skipped();
            // A server that has crashed may count fewer deliveries than before, although it has every message.
            let is_gap = missing > 0 && now.passed > before.passed && now.deliveries >= before.deliveries;
            is_gap.then(|| {
                format!("has deleted {missing} of its messages up to sequence {} before they were read", now.passed)
            })
        }
        // A durable that is connected and has nothing to deliver has missed nothing either.
        Some(before) if before.is_comparable(&now) => {
            gap_at_front(before.passed, stream, durable).filter(|_| is_new_connection || durable.num_pending > 0)
        }
        Some(before)
            if before.stream == now.stream
                && before.created_us != now.created_us
                && before.created_us < stream_created_us =>
        {
            Some("was created again, so what was unread in the old one is gone".to_owned())
        }
        // What was deleted before a new durable began is no loss.
        _ => gap_at_front(0, stream, durable).filter(|_| now.deliveries > 0),
    }
}

/// Whether `durable` has replaced that of `before`, and delivers messages that the stream already had in that one's time.
fn starts_again(before: &Progress, stream: &stream::Info, durable: &consumer::Info) -> bool {
    let now = Progress::of(stream, durable);
    let is_same_stream =
        before.stream == now.stream && microseconds(stream.created.unix_timestamp_nanos()) <= before.created_us;
    // A work queue deletes what is read.
    let has_old_messages = stream.config.retention != RetentionPolicy::WorkQueue
        && stream.state.messages > 0
        && stream.state.first_timestamp < durable.created;
    let is_new = before.created_us < now.created_us;
    is_same_stream && is_new && has_old_messages && durable.config.deliver_policy == DeliverPolicy::All
}

/// Finds deleted sequences after the place of the durable, and after those that are `known` already.
fn gap_at_front(known: u64, stream: &stream::Info, durable: &consumer::Info) -> Option<String> {
    let (first, last) = (durable.delivered.stream_sequence.max(known) + 1, last_deleted(stream));
    // Other kinds of streams delete the messages of other durables as soon as those have read them.
    let is_gap = first <= last && stream.config.retention == RetentionPolicy::Limits;
    is_gap.then(|| format!("has deleted the sequences {first} to {last} unread, which may have been for this source"))
}

fn last_deleted(stream: &stream::Info) -> u64 {
    stream.state.first_sequence.saturating_sub(1)
}

fn microseconds(nanoseconds: i128) -> i64 {
    i64::try_from(nanoseconds / 1000).unwrap_or_default()
}
