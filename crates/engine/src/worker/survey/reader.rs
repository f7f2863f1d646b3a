//! Reads pending rows without their payloads, and gives each its destination and its reason. The tables show some
//! reasons, and the scheduler knows the others.

use std::{collections::HashSet, sync::Arc};

use queuebox_core::{
    LaneSet,
    message::Position,
    ports::{
        endpoints::endpoint_of,
        outbox::{FoundRow, KeyQueue, Polled, Read, Scan},
    },
};
use tokio::time::{Instant, timeout};

use super::{
    expiry::Expiry,
    pass::{Fronts, Noted, Pass},
};
use crate::{
    outbox::{
        Reason, SurveyedRow, dispatcher::Command, endpoints::Directories, expiry::PAGE, holds::Holds, routing::Routes,
    },
    worker::{context::Context, watchdog::LOOK_EVERY},
};

pub struct Reader {
    context: Context,
    pub routes: Routes,
    expiry: Expiry,
}

impl Reader {
    pub fn new(context: Context, directories: Arc<Directories>) -> Self {
        let routes = Routes::new(context.relay.clone());
        Self { routes, expiry: Expiry { context: context.clone(), directories }, context }
    }

    /// Whether the last count of the backlog had a dead letter that may hold its key.
    pub fn may_hold_keys(&self) -> bool {
        self.context.backlog.borrow().outbox.dead > 0 && self.context.relay.holds_keys()
    }

    /// Whether a row may have expired, or lost its endpoint.
    pub fn may_end_rows(&self) -> bool {
        self.expiry.is_possible()
    }

    /// Adds up to `limit` rows to a pass. With `is_in_doubt`, it does not trust the count of dead letters.
    pub async fn next_page(&mut self, pass: &mut Pass, limit: u32, is_in_doubt: bool) -> Option<Vec<SurveyedRow>> {
        let (began, lanes) = (Instant::now(), pass.open_lanes());
        let scan = Some(Scan { lanes, after: pass.after?, limit });
        let page = self.read(Read { lanes, scan, ..Read::default() }).await?;
        pass.after = page.scanned.last().map(|row| row.position).filter(|_| !page.scan_ended);
        let rows = self.classify(page.scanned, &mut pass.fronts, is_in_doubt).await?;
        pass.startable.add(&rows, began.elapsed());
        pass.held.add(&rows, &self.routes);
        pass.noted.add(&rows);
        if !self.expiry.end_rows(&rows).await? {
            pass.rows += rows.len() as u64;
            pass.took += began.elapsed();
        }
        Some(rows)
    }

    /// Reads the noted rows behind the position `after`. Of a queue it reads the row that is now the first.
    pub async fn read_again(&mut self, noted: &Noted, lanes: LaneSet, after: Position) -> Option<Vec<SurveyedRow>> {
        if noted.is_empty() {
            return Some(Vec::new());
        }
        let read = Read { lanes, queues: noted.queues.clone(), rows: noted.rows.clone(), ..Read::default() };
        let polled = self.read(read).await?;
        let mut rows = Vec::from_iter(polled.queues.iter().flatten().chain(&polled.rows).map(FoundRow::from));
        rows.retain(|row| row.position > after);
        rows.sort_by_key(|row| row.position);
        rows.dedup_by_key(|row| row.position);
        self.classify(rows, &mut Fronts::default(), true).await
    }

    /// The dispatcher runs the same statements, and reports why they fail.
    async fn read(&self, read: Read) -> Option<Polled> {
        let fence = self.context.lease.borrow().fence.clone()?;
        let read = Read { queue_limit: 1, payload_max: 0, bytes_max: 1 << 30, ..read };
        self.context.store.poll(&fence, &[], Some(&read)).await.ok()
    }

    async fn classify(
        &mut self,
        rows: Vec<FoundRow>,
        fronts: &mut Fronts,
        is_in_doubt: bool,
    ) -> Option<Vec<SurveyedRow>> {
        let asks_for_holds = self.may_hold_keys() || (is_in_doubt && self.context.relay.holds_keys());
        let keyed = rows.iter().filter(|row| asks_for_holds && !row.joins_later()).collect();
        let holds = Holds::of(&*self.context.store, &self.routes, keyed).await.ok()?;
        let failing = self.failing_endpoints(&rows).await?;
        let rows = Vec::from_iter(rows.into_iter().map(|row| self.by_tables(row, fronts, &holds, &failing)));
        if rows.is_empty() {
            return Some(rows);
        }
        let answered = self.context.ask(|answer| Command::Inspect { rows: rows.clone(), answer });
        // Without a dispatcher nothing moves, and no row has a reason for that.
        Some(timeout(LOOK_EVERY, answered).await.ok().flatten().unwrap_or(rows))
    }

    fn by_tables(
        &mut self,
        row: FoundRow,
        fronts: &mut Fronts,
        holds: &Holds,
        failing: &HashSet<String>,
    ) -> SurveyedRow {
        let to = row.destination.as_deref();
        let destination = self.routes.target(&row.topic, row.key.is_some(), to, row.parent_id).map(|(to, _)| to);
        let queue = match destination {
            Some(destination) => self.routes.key_queue(&row, destination),
            None => row.key.as_deref().map(|key| KeyQueue { key: key.into(), destination: None }),
        };
        let front = (!row.joins_later()).then(|| fronts.add(&row, destination.is_some(), queue.as_ref()));
        let reason = match (front, holds.holder_of(&row)) {
            (None, _) => Reason::Scheduled,
            (_, Some(dead_letter)) => Reason::DeadLetter(dead_letter.id),
            (Some(front), _) if front.id != row.position.id => Reason::EarlierMessage,
            _ if row.due_in_us > 0 => Reason::NextAttempt,
            _ if !self.context.lanes().contains(row.lane) => Reason::OtherWorker,
            _ => Reason::None,
        };
        // An endpoint that refuses only some messages has no record.
        let waits_for_retry = queue.is_some() && endpoint_of(to).is_some() && front.is_some_and(|it| it.is_retrying);
        SurveyedRow {
            has_failing_endpoint: waits_for_retry || to.is_some_and(|column| failing.contains(column)),
            front: front.map_or(row.position.id, |it| it.id),
            destination,
            queue,
            reason,
            row,
            is_startable: false,
            is_behind_limit: false,
            has_started: false,
            progress: 0,
        }
    }

    /// The destinations among these rows that are failing endpoints.
    async fn failing_endpoints(&self, rows: &[FoundRow]) -> Option<HashSet<String>> {
        let columns = rows.iter().filter_map(|row| row.destination.as_deref());
        let names: HashSet<&str> = columns.filter(|name| endpoint_of(Some(name)).is_some()).collect();
        let mut failing = HashSet::new();
        for names in Vec::from_iter(names).chunks(PAGE as usize).filter(|_| self.context.relay.has_endpoints()) {
            let records = self.context.store.endpoints().ok()?.failing_among(names).await.ok()?;
            failing.extend(records.into_iter().map(|record| record.destination));
        }
        Some(failing)
    }
}
