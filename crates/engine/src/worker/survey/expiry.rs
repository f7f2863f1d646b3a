//! Finds the messages that [expire](crate::outbox::expiry) while they have no turn, and the copies whose endpoint was
//! deleted or disabled. It hands them to the scheduler, which alone knows what is being sent.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Uuid,
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{FRESH_FOR, FoundRow},
    },
};
use tokio::time::{Instant, sleep};

use super::READ_MAX;
use crate::{
    outbox::{
        SurveyedRow,
        dispatcher::Command,
        endpoints::Directories,
        expiry::{PAGE, duration, error, time_left},
    },
    worker::context::Context,
};

/// About the time in which the scheduler writes a page.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(10);

pub struct Expiry {
    pub context: Context,
    pub directories: Arc<Directories>,
}

impl Expiry {
    /// Whether a row may be old enough, by the last count of the backlog.
    pub fn is_possible(&self) -> bool {
        let (relay, backlog) = (&self.context.relay, self.context.backlog.borrow());
        let oldest = duration(backlog.outbox.oldest_pending_age_us.max(backlog.outbox.oldest_due_age_us));
        let greatest_age = backlog.counted_at.map_or(Duration::MAX, |at| oldest + at.elapsed());
        let mut limits = relay.shortest_max_age().into_iter().chain(relay.has_endpoints().then_some(FRESH_FOR));
        limits.any(|limit| greatest_age >= limit)
    }

    /// Ends such rows of this worker's lanes, and returns whether there were any.
    pub async fn end_rows(&self, rows: &[SurveyedRow]) -> Option<bool> {
        let (lanes, deadline) = (self.context.lanes(), Instant::now() + READ_MAX);
        let own = Vec::from_iter(rows.iter().filter(|it| lanes.contains(it.row.lane)));
        let mut has_ended = false;
        for rows in own.chunks(PAGE as usize).filter(|_| self.is_possible()) {
            let mut ended = self.without_endpoint(rows).await;
            ended.extend(self.expired_among(rows).await?.into_iter().map(|row| (row, error())));
            has_ended |= !ended.is_empty();
            // A scheduler that cannot write must not hold up the survey.
            while !ended.is_empty() && Instant::now() < deadline {
                ended = self.context.ask(|answer| Command::Expire { rows: ended, answer }).await?;
                sleep(WAIT_FOR_ROOM).await;
            }
        }
        Some(has_ended)
    }

    /// The copies whose endpoint is deleted or disabled, each with its `last_error`.
    async fn without_endpoint(&self, rows: &[&SurveyedRow]) -> Vec<(FoundRow, String)> {
        let mut by_destination = BTreeMap::<&str, Vec<&FoundRow>>::new();
        for SurveyedRow { row, .. } in rows {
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

    async fn expired_among(&self, rows: &[&SurveyedRow]) -> Option<Vec<FoundRow>> {
        let max_ages = Vec::from_iter(self.context.relay.destinations.values().map(|it| it.settings.max_age));
        let mut rows = Vec::from_iter(rows.iter().filter_map(|it| Some((&it.row, max_ages[it.destination?]?))));
        rows.retain(|(row, max_age)| {
            row.version.attempt > 0 || row.crashes > 0 || time_left(*max_age, None, row.due_in_us).is_zero()
        });
        if rows.is_empty() {
            return Some(Vec::new());
        }
        let ids = Vec::from_iter(rows.iter().map(|(row, _)| row.position.id));
        let ages: HashMap<Uuid, i64> = self.context.store.ages(&ids).await.ok()?.into_iter().collect();
        rows.retain(|(row, max_age)| ages.get(&row.position.id).is_some_and(|age_us| duration(*age_us) >= *max_age));
        Some(rows.into_iter().map(|(row, _)| row.clone()).collect())
    }
}
