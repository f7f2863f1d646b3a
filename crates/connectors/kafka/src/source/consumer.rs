//! The thread of a source. It polls the consumer, and replaces it after a fatal error.
//!
//! `batches` passes records to the intake, `offsets` handles the results, and `checks` reports the health.

mod batches;
mod checks;
mod offsets;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender},
    },
    time::{Duration, Instant},
};

use queuebox_core::{ports::Intake, retry::Backoff};
use rdkafka::{
    consumer::{BaseConsumer, Consumer},
    error::KafkaError,
};
use tokio::runtime::Handle;

use self::batches::Assigned;
use super::{
    group::{Event, Group},
    health::Health,
    known_topics::KnownTopics,
    properties::consumer_properties,
    topics::Wrong,
};
use crate::{
    client::{DropElsewhere, Fingerprint, properties},
    config::SourceConfig,
    fault::reason_of,
    stuck::Suspicion,
};

/// Longest time between two polls of the consumer.
pub(super) const POLL_MAX: Duration = Duration::from_millis(200);

/// How long a stop waits for results of the intake.
const ANSWERS_MAX: Duration = Duration::from_secs(3);

/// How often the topics are checked while everything works. A deleted topic or a hanging broker causes no error by
/// itself.
const CHECK_PAUSE: Duration = Duration::from_secs(10);

const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Why the thread wakes up.
#[derive(Debug)]
pub(super) enum Wake {
    /// End.
    Stop,
    /// The client library has an event or a record.
    Kafka,
    /// The intake has finished a batch.
    Answers { assignment: u64, taken: Vec<bool>, reason: String },
    /// All topics exist, or what is wrong.
    Checked(Result<(), Wrong>),
}

/// What outlives a consumer.
pub(super) struct Worker {
    config: SourceConfig,
    health: Arc<Health>,
    intake: Arc<dyn Intake>,
    wake: Sender<Wake>,
    wakes: Receiver<Wake>,
    runtime: Handle,
    assignments: u64,
    /// Whether [`Wake::Stop`] arrived while it could not be handled.
    stopped: bool,
}

/// Why a consumer ended.
enum End {
    Stopped,
    /// The next consumer starts at once, because a topic is gone.
    Again(String),
    /// The same, but the old consumer cannot reach its cluster or log in, so nothing waits for it to leave its group.
    CutOff(String),
    Failed(String),
}

impl Worker {
    pub(super) fn new(
        config: SourceConfig,
        health: Arc<Health>,
        intake: Arc<dyn Intake>,
        wake: Sender<Wake>,
        wakes: Receiver<Wake>,
        runtime: Handle,
    ) -> Self {
        Self { config, health, intake, wake, wakes, runtime, assignments: 0, stopped: false }
    }

    /// Runs until [`Wake::Stop`]. Replaces the consumer after a fatal error, with back-off.
    pub(super) fn run(mut self) {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            let began = Instant::now();
            let why = match self.consume() {
                End::Stopped => return,
                _ if self.stopped => return,
                // Receives a message when the old consumer is gone, with what it may still have committed.
                End::Again(why) | End::CutOff(why) => {
                    self.health.down(why);
                    continue;
                }
                End::Failed(why) => why,
            };
            self.health.down(why);
            if began.elapsed() > BACKOFF_MAX {
                backoff.reset();
            }
            if self.stopped_within(backoff.pause()) {
                return;
            }
        }
    }

    fn consume(&mut self) -> End {
        match Session::open(self) {
            Ok(mut session) => {
                let end = session.run();
                if let End::CutOff(_) = end {
                    drop(DropElsewhere::new((session.partitions, session.consumer)));
                }
                end
            }
            Err(why) => End::Failed(format!(
                "consumer group {:?} cannot start on {}: {why}",
                self.config.settings.group_id, self.config.cluster.bootstrap_servers
            )),
        }
    }

    /// Waits for the back-off. Results that arrive meanwhile belong to the old consumer.
    fn stopped_within(&self, wait: Duration) -> bool {
        let until = Instant::now() + wait;
        loop {
            match self.wakes.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(Wake::Stop) | Err(RecvTimeoutError::Disconnected) => return true,
                Ok(_) => {}
                Err(RecvTimeoutError::Timeout) => return false,
            }
        }
    }
}

/// One consumer, from its start to its end.
struct Session<'w> {
    worker: &'w mut Worker,
    // Declared before `consumer`, because the queues must be dropped first.
    partitions: Vec<Assigned>,
    consumer: Arc<BaseConsumer<Group>>,
    fingerprint: Fingerprint,
    kicked: Arc<AtomicBool>,
    /// The partition that is served first. It changes, so that none is always last.
    turn: usize,
    joined: bool,
    problem: Option<String>,
    /// `None` while a check is running.
    next_check: Option<Instant>,
    check_pauses: Backoff,
    suspicion: Suspicion,
    /// When every queue was last read, whatever its callback reported.
    swept: Instant,
}

impl<'w> Session<'w> {
    fn open(worker: &'w mut Worker) -> Result<Self, String> {
        // The library would treat it as a pattern over all topics.
        if let Some(pattern) = worker.config.settings.topics.iter().find(|topic| topic.starts_with('^')) {
            return Err(format!("invalid Kafka topic {pattern:?}"));
        }
        let (mut native, fingerprint) = properties(&worker.config.cluster).map_err(|fault| fault.to_string())?;
        consumer_properties(&mut native, &worker.config);
        let known = KnownTopics::new(worker.config.clone(), worker.intake.clone(), worker.runtime.clone());
        let group = Group::new(&worker.config, &worker.runtime, Some(known));
        let mut consumer: BaseConsumer<Group> = native.create_with_context(group).map_err(|error| reason_of(&error))?;
        let kicked = Arc::new(AtomicBool::new(false));
        consumer.set_nonempty_callback(kick(&kicked, &worker.wake));
        let topics: Vec<&str> = worker.config.settings.topics.iter().map(String::as_str).collect();
        consumer.subscribe(&topics).map_err(|error| reason_of(&error))?;
        Ok(Self {
            worker,
            partitions: Vec::new(),
            consumer: Arc::new(consumer),
            fingerprint,
            kicked,
            turn: 0,
            joined: false,
            problem: None,
            next_check: Some(Instant::now() + BACKOFF_MIN),
            check_pauses: Backoff::new(BACKOFF_MIN, CHECK_PAUSE),
            suspicion: Suspicion::default(),
            swept: Instant::now(),
        })
    }

    fn run(&mut self) -> End {
        let end = self.serve_until_the_end();
        self.await_check();
        end
    }

    fn serve_until_the_end(&mut self) -> End {
        let mut stopping: Option<Instant> = None;
        loop {
            if let Some(end) = self.serve() {
                return end;
            }
            match stopping {
                None => {
                    self.resume_due();
                    self.hand_out();
                    self.check_if_due();
                }
                Some(until) if self.in_flight() == 0 || Instant::now() >= until => {
                    self.store_positions();
                    return End::Stopped;
                }
                Some(_) => {}
            }
            let mut wake = self.worker.wakes.recv_timeout(self.time_until_next_task());
            loop {
                match wake {
                    Ok(Wake::Stop) | Err(RecvTimeoutError::Disconnected) => {
                        stopping = stopping.or(Some(Instant::now() + ANSWERS_MAX));
                    }
                    Ok(Wake::Kafka) => {}
                    Ok(Wake::Answers { assignment, taken, reason }) => self.answered(assignment, &taken, &reason),
                    Ok(Wake::Checked(found)) => {
                        if let Some(end) = self.checked(found) {
                            return end;
                        }
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                }
                match self.worker.wakes.try_recv() {
                    Ok(next) => wake = Ok(next),
                    Err(_) => break,
                }
            }
        }
    }

    /// Polls the consumer for events, and for records that arrived before their partition had its own queue.
    fn serve(&mut self) -> Option<End> {
        self.kicked.store(false, Ordering::Release);
        let consumer = self.consumer.clone();
        loop {
            let calls = consumer.context().calls();
            let polled = consumer.poll(Duration::ZERO);
            if let Some(end) = self.apply_events() {
                return Some(end);
            }
            match polled {
                None if consumer.context().calls() == calls => return None,
                None => {}
                Some(Ok(record)) => self.keep_early(&record),
                Some(Err(KafkaError::MessageConsumptionFatal(code))) => {
                    return Some(End::Failed(format!(
                        "consumer group {:?} failed: {code}",
                        self.worker.config.settings.group_id
                    )));
                }
                Some(Err(_complained_already)) => {}
            }
        }
    }

    /// Returns an end if the events require a new consumer.
    fn apply_events(&mut self) -> Option<End> {
        for event in self.consumer.context().take() {
            match event {
                Event::Assigned(places) => {
                    self.joined = true;
                    for place in places {
                        self.assign(place);
                    }
                    self.tell_health();
                }
                // Outstanding results of these partitions find another assignment, or none, and are not committed.
                Event::Revoked(places) => self.partitions.retain(|assigned| !places.contains(&assigned.place)),
                Event::Gone(topic) if self.forget(&topic) => {
                    return Some(End::Again(self.because(format!("topic {topic:?} does not exist"))));
                }
                Event::Gone(_) => {}
                Event::Reset(text) => self.worker.intake.report_gap(&format!(
                    "Kafka no longer has the offset where the group left off; going on at the oldest record ({text})"
                )),
                Event::OffsetsLost(topic) => self.worker.intake.report_gap(&format!(
                    "topic {topic:?} was created again, or the offsets of the group were deleted; going on at the oldest record"
                )),
                Event::Rereading(topic) => self.worker.intake.report_rereading(&format!(
                    "consumer group {:?} has no offsets in topic {topic:?}, and the Source has read a topic of that name before",
                    self.worker.config.settings.group_id
                )),
                Event::Unpinned(reason) => {
                    let reason = format!("cannot find the latest offsets: {reason}");
                    return Some(End::Failed(self.because(reason)));
                }
                Event::Complaint(code, text) => match self.topic_of(code, &text) {
                    Some(topic) if self.forget(&topic) => return Some(End::Again(self.because(text))),
                    _ => self.complain(code, text),
                },
            }
        }
        None
    }

    /// How long to wait if nothing happens.
    fn time_until_next_task(&self) -> Duration {
        let now = Instant::now();
        let pauses = self.partitions.iter().filter_map(|assigned| assigned.progress.paused_until());
        let next = pauses.chain(self.next_check).min().unwrap_or(now + POLL_MAX);
        next.saturating_duration_since(now).clamp(Duration::from_millis(1), POLL_MAX)
    }
}

/// Wakes the thread, once until it has read the queue.
fn kick(kicked: &Arc<AtomicBool>, wake: &Sender<Wake>) -> impl Fn() + Send + Sync + 'static {
    let (kicked, wake) = (kicked.clone(), wake.clone());
    move || {
        if !kicked.swap(true, Ordering::AcqRel) {
            let _ = wake.send(Wake::Kafka);
        }
    }
}

#[cfg(test)]
mod tests;
