//! Finds the messages that [expire](crate::outbox::expiry) while they have no turn, and the copies whose endpoint was
//! deleted or disabled. It hands them to the scheduler, which alone knows what is being sent.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Uuid,
    message::Position,
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{FRESH_FOR, FoundRow, Read, Scan},
    },
};
use tokio::time::{Instant, sleep};

use super::context::Context;
use crate::outbox::{
    dispatcher::Command,
    endpoints::Directories,
    expiry::{PAGE, duration, error, time_left},
    routing::{Routes, Way},
};

const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// After a sweep, the sweeper sleeps this many times as long as it has scanned in vain, up to a minute.
const SLEEP_FACTOR: u32 = 30;
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// About the time in which the scheduler writes a page.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(10);

/// Finds the expired rows of this worker's lanes.
pub struct Sweeper {
    pub context: Context,
    pub directories: Arc<Directories>,
}

impl Sweeper {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let relay = &self.context.relay;
        let ages = relay.shortest_max_age().into_iter().chain(relay.has_endpoints().then_some(FRESH_FOR));
        let Some(shortest) = ages.min() else { return std::future::pending().await };
        let mut routes = Routes::new(relay.clone());
        loop {
            sleep(SWEEP_EVERY).await;
            if self.greatest_possible_age() >= shortest
                && let Some(in_vain) = self.sweep(&mut routes).await
            {
                sleep((in_vain * SLEEP_FACTOR).min(SLEEP_MAX)).await;
            }
        }
    }

    /// By the last count of the backlog. So a Relay that keeps up needs no sweep.
    fn greatest_possible_age(&self) -> Duration {
        let backlog = self.context.backlog.borrow();
        let oldest = duration(backlog.outbox.oldest_pending_age_us.max(backlog.outbox.oldest_due_age_us));
        backlog.counted_at.map_or(Duration::MAX, |at| oldest + at.elapsed())
    }

    /// Returns the time that it spent on pages without an expired row.
    async fn sweep(&self, routes: &mut Routes) -> Option<Duration> {
        let (mut next, mut in_vain) = (Some(Position { sequence: i64::MIN, id: Uuid::nil() }), Duration::ZERO);
        while let Some(after) = next {
            let began = Instant::now();
            let page = self
                .context
                .read(|lanes| Read { scan: Some(Scan { lanes, after, limit: PAGE }), ..Read::default() })
                .await?;
            next = page.scanned.last().map(|row| row.position).filter(|_| !page.scan_ended);
            let mut rows = self.without_endpoint(&page.scanned).await;
            let error = error();
            rows.extend(self.expired_among(page.scanned, routes).await?.into_iter().map(|row| (row, error.clone())));
            in_vain += if rows.is_empty() { began.elapsed() } else { Duration::ZERO };
            while !rows.is_empty() {
                rows = self.context.ask(|answer| Command::Expire { rows, answer }).await?;
                sleep(WAIT_FOR_ROOM).await;
            }
        }
        Some(in_vain)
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

    async fn expired_among(&self, mut rows: Vec<FoundRow>, routes: &mut Routes) -> Option<Vec<FoundRow>> {
        let max_ages: Vec<_> =
            self.context.relay.destinations.values().map(|destination| destination.settings.max_age).collect();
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
        let ages: HashMap<Uuid, i64> = if ids.is_empty() {
            HashMap::new()
        } else {
            self.context.store.ages(&ids).await.ok()?.into_iter().collect()
        };
        rows.retain(|row| {
            max_age(row).zip(ages.get(&row.position.id)).is_some_and(|(max_age, age_us)| duration(*age_us) >= max_age)
        });
        Some(rows)
    }
}
