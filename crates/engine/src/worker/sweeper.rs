//! Finds the messages that [expire](crate::outbox::expiry) while they have no turn, and the copies whose endpoint was
//! deleted or disabled. It hands them to the scheduler, which alone knows what is being sent.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::Position,
    ports::{
        Store,
        endpoints::{Recipient, endpoint_of},
        outbox::{FRESH_FOR, FoundRow, Read, Scan},
    },
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep},
};

use crate::{
    config::RelayConfig,
    lease::LeaseState,
    outbox::{
        dispatcher::Command,
        endpoints::Directories,
        expiry::{PAGE, duration, error, time_left},
        routing::{Routes, Way},
    },
    worker::maintenance::Backlog,
};

const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// After a sweep, the sweeper sleeps this many times as long as it has scanned in vain, up to a minute.
const SLEEP_FACTOR: u32 = 30;
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// About the time in which the scheduler writes a page.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(10);

/// Finds the expired rows of this worker's lanes.
pub struct Sweeper {
    pub relay: Arc<RelayConfig>,
    pub store: Arc<dyn Store>,
    pub directories: Arc<Directories>,
    pub lease: watch::Receiver<LeaseState>,
    pub backlog: watch::Receiver<Backlog>,
    pub commands: mpsc::UnboundedSender<Command>,
}

impl Sweeper {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let ages = self.relay.shortest_max_age().into_iter().chain(self.relay.has_endpoints().then_some(FRESH_FOR));
        let Some(shortest) = ages.min() else { return std::future::pending().await };
        let mut routes = Routes::new(self.relay.clone());
        loop {
            sleep(SWEEP_EVERY).await;
            if self.greatest_possible_age() >= shortest {
                match self.sweep(&mut routes).await {
                    Ok(in_vain) => sleep((in_vain * SLEEP_FACTOR).min(SLEEP_MAX)).await,
                    // The dispatcher runs the same statements, and reports their failure.
                    Err(fault) => tracing::debug!("cannot search for expired messages: {fault}"),
                }
            }
        }
    }

    /// By the last count of the backlog. So a Relay that keeps up needs no sweep.
    fn greatest_possible_age(&self) -> Duration {
        let backlog = self.backlog.borrow();
        let oldest = duration(backlog.outbox.oldest_pending_age_us.max(backlog.outbox.oldest_due_age_us));
        backlog.counted_at.map_or(Duration::MAX, |at| oldest + at.elapsed())
    }

    /// Returns the time that it spent on pages without an expired row.
    async fn sweep(&self, routes: &mut Routes) -> Result<Duration, Fault> {
        let (mut next, mut in_vain) = (Some(Position { sequence: i64::MIN, id: Uuid::nil() }), Duration::ZERO);
        while let Some(after) = next {
            let LeaseState { fence, outbox_lanes, .. } = self.lease.borrow().clone();
            let (Some(fence), lanes) = (fence.filter(|_| outbox_lanes != 0), LaneSet::from_bits(outbox_lanes)) else {
                break;
            };
            let read = Read { lanes, scan: Some(Scan { lanes, after, limit: PAGE }), ..Read::default() };
            let began = Instant::now();
            let page = self.store.poll(&fence, &[], Some(&read)).await?;
            next = page.scanned.last().map(|row| row.position).filter(|_| !page.scan_ended);
            let mut rows = self.without_endpoint(&page.scanned).await;
            let error = error();
            rows.extend(self.expired_among(page.scanned, routes).await?.into_iter().map(|row| (row, error.clone())));
            in_vain += if rows.is_empty() { began.elapsed() } else { Duration::ZERO };
            while !rows.is_empty() {
                let (answer, left) = oneshot::channel();
                let _ = self.commands.send(Command::Expire { rows, answer });
                rows = left.await.unwrap_or_default();
                sleep(WAIT_FOR_ROOM).await;
            }
        }
        Ok(in_vain)
    }

    /// The copies whose endpoint is deleted or disabled, each with its `last_error`.
    async fn without_endpoint(&self, rows: &[FoundRow]) -> Vec<(FoundRow, String)> {
        let mut by_destination = BTreeMap::<&str, Vec<&FoundRow>>::new();
        for row in rows {
            if let Some(Recipient { name, endpoint: Some(id) }) = row.destination.as_deref().map(Recipient::parse)
                && !id.is_empty()
            {
                by_destination.entry(name).or_default().push(row);
            }
        }
        let mut ended = Vec::new();
        for (name, rows) in by_destination {
            let Some(directory) = self.directories.get(name) else { continue };
            let ids: Vec<&str> = rows.iter().filter_map(|row| endpoint_of(row.destination.as_deref())).collect();
            // The directory reports a table that cannot be read.
            let errors = directory.ended(&ids).await.unwrap_or_default();
            ended.extend(rows.iter().zip(&ids).filter_map(|(row, id)| Some(((*row).clone(), errors.get(id)?.clone()))));
        }
        ended
    }

    async fn expired_among(&self, mut rows: Vec<FoundRow>, routes: &mut Routes) -> Result<Vec<FoundRow>, Fault> {
        let max_ages: Vec<_> =
            self.relay.destinations.values().map(|destination| destination.settings.max_age).collect();
        let mut max_age =
            |row: &FoundRow| match routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) {
                Way::One { destination, .. } => max_ages[destination],
                _ => None,
            };
        rows.retain(|row| {
            let was_tried = row.version.attempt > 0 || row.crashes > 0;
            max_age(row).is_some_and(|it| was_tried || time_left(it, None, row.due_in_us).is_zero())
        });
        let ids: Vec<Uuid> = rows.iter().map(|row| row.position.id).collect();
        let ages: HashMap<Uuid, i64> =
            if ids.is_empty() { HashMap::new() } else { self.store.ages(&ids).await?.into_iter().collect() };
        rows.retain(|row| {
            max_age(row).zip(ages.get(&row.position.id)).is_some_and(|(max_age, age_us)| duration(*age_us) >= max_age)
        });
        Ok(rows)
    }
}
