//! What a source must do if its broker numbers the messages, and so shows which ones it has deleted unread.
//!
//! The queues of RabbitMQ and SQS drop messages without a trace that a consumer could see.

use std::{ops::Range, sync::Arc};

use async_trait::async_trait;
use queuebox_core::ports::Intake;

use super::{FakeIntake, Outgoing, Running, SourceHarness, body, until};

/// The size of each message of these tests. A hundred of them are more than a client fetches ahead.
pub const LOG_MESSAGE_BYTES: usize = 100_000;

/// A harness whose object can be a topic or a stream.
#[async_trait]
pub trait LogHarness: SourceHarness {
    /// Turns the empty object into a log, if it is none. The log keeps at least its last 15 messages.
    async fn make_log(&self) {}

    /// Publishes to the log.
    async fn append(&self, messages: Vec<Outgoing>) {
        self.publish(messages).await;
    }

    /// Returns when the first `count` messages that the log ever had are deleted. At least 30 follow them.
    async fn delete_first(&self, count: u32);
}

fn large_body(number: usize) -> Vec<u8> {
    let mut body = body(number);
    body.resize(LOG_MESSAGE_BYTES, b' ');
    body
}

fn large(numbers: Range<usize>) -> Vec<Outgoing> {
    numbers.map(|number| Outgoing { body: large_body(number), ..Outgoing::default() }).collect()
}

async fn is_stored(intake: &FakeIntake, number: usize) {
    let body = large_body(number);
    intake.wait(&format!("message {number} is stored"), |seen| seen.stored.contains_key(&body)).await;
}

async fn read_up_to(harness: &impl LogHarness, intake: &Arc<FakeIntake>, number: usize) -> Running {
    let running = Running::start(harness.source().await, intake.clone());
    is_stored(intake, number).await;
    running
}

/// A source that has read the five messages of a new log.
async fn begin<H: LogHarness>() -> (H, Arc<FakeIntake>, Running) {
    let (harness, intake) = (H::start().await, FakeIntake::new());
    harness.make_log().await;
    harness.append(large(0..5)).await;
    let running = read_up_to(&harness, &intake, 4).await;
    until("a saved position", || async { intake.position().await.ok().flatten() }).await;
    assert_eq!(intake.gaps(), [""; 0]);
    (harness, intake, running)
}

async fn gap_is_reported(harness: &impl LogHarness, intake: &FakeIntake) {
    let gap = until("a gap", || async { intake.gaps().pop() }).await;
    assert!(gap.contains(&harness.object_name()), "{gap}");
}

/// The source goes on with what is left, and its next start finds no further gap.
pub async fn messages_deleted_during_a_stop_are_reported_once<H: LogHarness>() {
    let (harness, intake, running) = begin::<H>().await;
    running.stop().await;
    harness.append(large(5..70)).await;
    harness.delete_first(40).await;
    let running = read_up_to(&harness, &intake, 69).await;
    gap_is_reported(&harness, &intake).await;
    running.stop().await;
    let reported = intake.gaps();
    harness.append(large(70..71)).await;
    read_up_to(&harness, &intake, 70).await.stop().await;
    assert_eq!(intake.gaps(), reported);
    assert_eq!(intake.rereadings(), [""; 0]);
}

/// The source stays connected, and shows its lag meanwhile.
pub async fn messages_deleted_behind_a_slow_source_are_reported<H: LogHarness>() {
    let (harness, intake, running) = begin::<H>().await;
    intake.hold();
    harness.append(large(5..6)).await;
    intake.holds(1).await;
    harness.append(large(6..130)).await;
    harness.delete_first(100).await;
    until("a lag", || async { running.source.lag().await.filter(|lag| *lag >= 30) }).await;
    intake.release();
    is_stored(&intake, 129).await;
    gap_is_reported(&harness, &intake).await;
    running.stop().await;
}

/// The new log is read from its start, although it is longer than the old one.
pub async fn log_that_was_created_again_is_reported<H: LogHarness>() {
    let (harness, intake, running) = begin::<H>().await;
    running.stop().await;
    harness.remove_object().await;
    harness.make_object().await;
    harness.make_log().await;
    harness.append(large(5..15)).await;
    let running = read_up_to(&harness, &intake, 14).await;
    assert_eq!(intake.stored().len(), 15);
    gap_is_reported(&harness, &intake).await;
    running.stop().await;
}
