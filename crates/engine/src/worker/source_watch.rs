//! Records the lag and the gaps of a broker source, and notices when it has a backlog but stores nothing.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures::future::BoxFuture;
use queuebox_core::{
    Fault,
    ports::{
        Admission, Intake, Received, Source,
        source::{BrokerBacklog, RemovedReader, SourceHealth},
    },
};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use super::watchdog::ticks;
use crate::{inbox::source_activity::SourceActivities, source_events::Recent};

/// From the start of one look to that of the next.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// A source is stalled when nothing has moved at this many looks in a row.
const LOOKS: u32 = 6;
/// How often the broker is asked for the lag.
const LAG_EVERY: Duration = Duration::from_secs(10);
/// Time limit for the broker.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// A source that stores nothing of its backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceStall {
    /// When the backlog was first seen.
    pub since: Instant,
}

/// By name of the source.
pub(super) type SourceStalls = watch::Sender<BTreeMap<String, SourceStall>>;

/// Notes that a message may be acknowledged, and the gaps.
struct WatchedIntake {
    name: String,
    activities: SourceActivities,
    intake: Arc<dyn Intake>,
    has_admitted: AtomicBool,
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of the wrapped intake")]
#[async_trait]
impl Intake for WatchedIntake {
    async fn admit(&self, batch: Vec<Received>) -> Vec<Admission> {
        let admissions = self.intake.admit(batch).await;
        if admissions.iter().any(|admission| !matches!(admission, Admission::Failed(_))) {
            self.has_admitted.store(true, Ordering::Relaxed);
        }
        admissions
    }

    async fn drained(&self) {
        self.intake.drained().await;
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        self.intake.prove_writable().await
    }

    async fn position(&self) -> Result<Option<String>, Fault> {
        self.intake.position().await
    }

    async fn save_position(&self, position: &str) -> Result<(), Fault> {
        self.intake.save_position(position).await
    }

    async fn removed_readers(&self, stream: &str) -> Result<Vec<RemovedReader>, Fault> {
        self.intake.removed_readers(stream).await
    }

    async fn save_stream(&self, stream: &str, replaced: Option<&str>) -> Result<(), Fault> {
        self.intake.save_stream(stream, replaced).await
    }

    fn report_gap(&self, detail: &str) {
        self.activities.with(&self.name, |it| Recent::add(&mut it.events.gaps, detail.to_owned()));
        self.intake.report_gap(detail);
    }

    fn report_rereading(&self, detail: &str) {
        self.activities.with(&self.name, |it| Recent::add(&mut it.events.rereadings, detail.to_owned()));
        self.intake.report_rereading(detail);
    }

    fn report_handshake(&self) {
        self.intake.report_handshake();
    }
}

/// Runs the source until `stop` resolves, and watches it meanwhile.
pub(super) async fn receive(
    name: String,
    source: Arc<dyn Source>,
    intake: Arc<dyn Intake>,
    stalls: SourceStalls,
    activities: SourceActivities,
    stop: BoxFuture<'static, ()>,
) {
    let intake = Arc::new(WatchedIntake { name, activities, intake, has_admitted: AtomicBool::new(false) });
    tokio::select! {
        biased;
        () = source.run(intake.clone(), stop) => {}
        () = watch_source(&intake.name, &*source, &intake.has_admitted, &stalls) => {}
        () = watch_lag(&intake.name, &*source, &intake.activities) => {}
    }
}

async fn watch_lag(name: &str, source: &dyn Source, activities: &SourceActivities) {
    let mut ticks = ticks(LAG_EVERY);
    loop {
        ticks.tick().await;
        let lag = timeout(ANSWER_MAX, source.lag()).await.ok().flatten();
        let warning = source.warning();
        activities.with(name, |activity| {
            activity.set_lag(lag);
            activity.events.warning = warning;
        });
    }
}

async fn watch_source(name: &str, source: &dyn Source, has_admitted: &AtomicBool, stalls: &SourceStalls) {
    let mut last: Option<BrokerBacklog> = None;
    let (mut looks, mut since, mut ticks) = (0, Instant::now(), ticks(LOOK_EVERY));
    loop {
        ticks.tick().await;
        let backlog = if has_admitted.swap(false, Ordering::Relaxed) {
            None
        } else if source.health() == SourceHealth::Up {
            timeout(ANSWER_MAX, source.backlog()).await.ok().flatten().filter(|backlog| backlog.waiting > 0)
        } else {
            // That is reported as it is. The looks so far stay, for a source that connects again and again in vain.
            continue;
        };
        let is_unmoved =
            last.zip(backlog).is_some_and(|(last, now)| now.waiting >= last.waiting && now.position == last.position);
        (looks, since) = if is_unmoved { (looks + 1, since) } else { (1, Instant::now()) };
        last = backlog;
        stalls.send_modify(|stalls| {
            if looks >= LOOKS {
                stalls.insert(name.to_owned(), SourceStall { since });
            } else {
                stalls.remove(name);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use queuebox_core::FaultCode;

    use std::sync::atomic::AtomicU64;

    use tokio::time::sleep;

    use super::*;

    /// Answers its n-th question with `backlog(n)`, and hands over one message after each `pause`.
    struct Broker {
        backlog: fn(u64) -> Option<BrokerBacklog>,
        asked: AtomicU64,
        pause: Duration,
    }

    #[async_trait]
    impl Source for Broker {
        fn kind(&self) -> &'static str {
            "memory"
        }

        async fn run(&self, intake: Arc<dyn Intake>, _: BoxFuture<'static, ()>) {
            loop {
                sleep(self.pause).await;
                intake.admit(vec![Received::default()]).await;
            }
        }

        fn health(&self) -> SourceHealth {
            SourceHealth::Up
        }

        async fn examine(&self) -> Result<Option<String>, Fault> {
            Ok(None)
        }

        async fn lag(&self) -> Option<u64> {
            Some(70_000)
        }

        async fn backlog(&self) -> Option<BrokerBacklog> {
            (self.backlog)(self.asked.fetch_add(1, Ordering::Relaxed))
        }
    }

    struct Answering(Admission);

    #[async_trait]
    impl Intake for Answering {
        async fn admit(&self, _: Vec<Received>) -> Vec<Admission> {
            vec![self.0.clone()]
        }
    }

    /// The seconds of the first minute at which the source counts as stalled.
    async fn stalled(backlog: fn(u64) -> Option<BrokerBacklog>, pause: u64, admission: Admission) -> Vec<u32> {
        let broker = Arc::new(Broker { backlog, asked: AtomicU64::new(0), pause: Duration::from_secs(pause) });
        let (stalls, intake) = (SourceStalls::default(), Arc::new(Answering(admission)));
        let task = tokio::spawn(receive(
            "in".into(),
            broker,
            intake,
            stalls.clone(),
            SourceActivities::default(),
            Box::pin(std::future::pending()),
        ));
        let mut seconds = Vec::new();
        sleep(Duration::from_millis(500)).await;
        for second in 0..60 {
            seconds.extend(stalls.borrow().contains_key("in").then_some(second));
            sleep(Duration::from_secs(1)).await;
        }
        task.abort();
        seconds
    }

    #[tokio::test(start_paused = true)]
    async fn lag_is_recorded_while_messages_are_stored() {
        let broker = Arc::new(Broker { backlog: |_| None, asked: AtomicU64::new(0), pause: Duration::from_secs(1) });
        let (activities, intake) = (SourceActivities::default(), Arc::new(Answering(Admission::Duplicate)));
        let never = Box::pin(std::future::pending());
        let receiving = receive("in".into(), broker, intake, SourceStalls::default(), activities.clone(), never);
        timeout(LAG_EVERY * 2, receiving).await.unwrap_err();
        assert_eq!(activities.snapshot()["in"].events.lag, Some(70_000));
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_that_is_not_stored_is_a_stall_until_a_message_is() {
        let growing = |look| Some(BrokerBacklog { waiting: 1 + look, position: Some(7) });
        assert_eq!(stalled(growing, 50, Admission::Duplicate).await, Vec::from_iter(18..51));
        let failed = Admission::Failed(Fault::transient(FaultCode::Lock, "locked"));
        assert_eq!(stalled(growing, 1, failed).await, Vec::from_iter(18..60));
    }

    #[tokio::test(start_paused = true)]
    async fn source_that_is_idle_slow_or_overtaken_by_others_is_no_stall() {
        let backlogs: [fn(u64) -> Option<BrokerBacklog>; 4] = [
            |_| None,
            |_| Some(BrokerBacklog::default()),
            |look| Some(BrokerBacklog { waiting: 100 - look / 4, position: None }),
            |look| Some(BrokerBacklog { waiting: 100, position: Some(look / 4) }),
        ];
        for backlog in backlogs {
            assert_eq!(stalled(backlog, 3_600, Admission::Duplicate).await, [0; 0]);
        }
        let slow = stalled(|_| Some(BrokerBacklog { waiting: 100, position: None }), 14, Admission::Filtered).await;
        assert_eq!(slow, [0; 0]);
    }
}
