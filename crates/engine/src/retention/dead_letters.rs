//! Deletes dead letters in a Relay where some [hold their keys](crate::outbox::holds). Only the routes say which do, so the
//! engine chooses the rows, page by page. Those that hold a key neither go nor count towards a limit.

use std::{cmp::Reverse, collections::BinaryHeap, sync::Arc};

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope, Store,
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow, Pruned},
        outbox::PruneRule,
    },
};

use crate::{config::RelayConfig, outbox::routing::Routes};

/// The most ids that a discard takes.
const PAGE_MAX: u32 = 1_000;

pub struct DeadLetterPass {
    routes: Routes,
    rule: PruneRule,
    after: Option<HistoryCursor>,
    /// Under a limit by count: the newest rows so far, by the time at which they died.
    newest: BinaryHeap<Reverse<(i64, Uuid)>>,
}

impl DeadLetterPass {
    pub fn new(relay: Arc<RelayConfig>, rule: PruneRule) -> Self {
        Self { routes: Routes::new(relay), rule, after: None, newest: BinaryHeap::new() }
    }

    /// Passes one page. Rows whose discard fails are left to the next pass, so that none is counted twice.
    pub async fn step(&mut self, store: &dyn Store, batch: u32) -> Result<Pruned, Fault> {
        let (limit, now_us) = (batch.clamp(1, PAGE_MAX), store.now_us().await?);
        let dead = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
        let page = store.page(Scope::Outbox, &dead, Direction::OldestFirst, self.after, limit).await?;
        self.after = page.last().map(|row| row.cursor).or(self.after);
        let ids: Vec<Uuid> = page.iter().filter_map(|row| self.next_to_go(row, now_us)).collect();
        let gone = if ids.is_empty() { ids } else { store.discard(Scope::Outbox, &ids).await? };
        Ok(Pruned { rows: gone.len() as u64, more: page.len() >= limit as usize })
    }

    /// This row, an older one that it displaces, or none.
    fn next_to_go(&mut self, row: &HistoryRow, now_us: i64) -> Option<Uuid> {
        let topic = row.topic.as_deref().unwrap_or_default();
        let holds = self.routes.holding(topic, row.destination.as_deref(), row.parent_id.is_some()).next().is_some();
        if holds && row.key.as_ref().is_some_and(|key| !key.is_empty()) {
            return None;
        }
        let died_us = row.finished_at_us?;
        match self.rule {
            PruneRule::OlderThan(age_ms) => {
                let age_us = i64::try_from(age_ms.saturating_mul(1_000)).unwrap_or(i64::MAX);
                (died_us < now_us.saturating_sub(age_us)).then_some(row.id)
            }
            PruneRule::Beyond(keep) => {
                self.newest.push(Reverse((died_us, row.id)));
                if self.newest.len() as u64 > keep { self.newest.pop().map(|Reverse((_, id))| id) } else { None }
            }
        }
    }
}
