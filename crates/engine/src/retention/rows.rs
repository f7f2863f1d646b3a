//! A pass in which the engine chooses the rows to delete, page by page. It is slower than that of a store, and needed for:
//!
//! - Dead letters that may [hold their keys](crate::outbox::holds). Only the routes say which do. Those neither go nor count
//!   towards a limit.
//! - Dead letters of the inbox. Pull consumers do not write when a message failed, so the first pass that finds one does.
//! - Tables with rows that cannot be deleted. A refused batch is halved until such a row is alone.

use std::{cmp::Reverse, collections::BinaryHeap};

use queuebox_core::{
    Fault, Uuid,
    message::{DeadCode, State},
    ports::{
        Scope,
        history::{HistoryFilter, HistoryRow, Pruned},
        outbox::PruneRule,
    },
    redact::redact,
};

use super::Retention;
use crate::{outbox::routing::Routes, pages::Pages};

/// Skipped rows whose ids users are told.
const NAMED: usize = 3;

/// The rows that a cleanup could not delete.
#[derive(Default)]
pub struct Skipped {
    count: u64,
    named: Vec<String>,
}

impl Skipped {
    fn add(&mut self, id: Uuid, why: &str) {
        self.count += 1;
        if self.named.len() < NAMED {
            self.named.push(format!("{id} ({})", redact(why)));
        }
    }

    pub fn describe(&self, table: Scope) -> Option<String> {
        let table = if table == Scope::Outbox { "outbox" } else { "inbox" };
        let such_as = if self.count > NAMED as u64 { ", such as" } else { ":" };
        (self.count > 0).then(|| {
            format!("cannot delete {} message(s) of the {table}{such_as} {}", self.count, self.named.join(", "))
        })
    }
}

pub struct RowPass<'a> {
    retention: &'a Retention,
    state: State,
    rule: PruneRule,
    routes: Option<Routes>,
    pages: Pages,
    /// Under a limit by count: the newest rows so far, by the time at which they finished.
    newest: BinaryHeap<Reverse<(i64, Uuid)>>,
    /// The batches of the current page that are still to be deleted.
    batches: Vec<Vec<Uuid>>,
}

impl<'a> RowPass<'a> {
    pub fn new(retention: &'a Retention, state: State, rule: PruneRule) -> Self {
        let filter = HistoryFilter { states: vec![state], ..HistoryFilter::default() };
        let routes = retention.holding.clone().filter(|_| state == State::Dead).map(Routes::new);
        let pages = Pages::new(retention.table, filter, false);
        Self { retention, state, rule, routes, pages, newest: BinaryHeap::new(), batches: Vec::new() }
    }

    /// Reads one page or deletes one batch. A page whose read fails is left to the next pass.
    pub async fn step(&mut self, skipped: &mut Skipped) -> Result<Pruned, Fault> {
        let Some(mut ids) = self.batches.pop() else { return Ok(Pruned { rows: 0, more: self.choose().await? }) };
        let Retention { history, table, .. } = self.retention;
        let fault = match history.delete_finished(*table, self.state, &ids).await {
            Ok(deleted) => {
                deleted.kept.iter().for_each(|id| skipped.add(*id, "a trigger or policy keeps it"));
                return Ok(Pruned { rows: deleted.rows, more: true });
            }
            Err(fault) => fault,
        };
        // The rows are to blame only if the same statement works without them.
        if let Err(fault) = history.delete_finished(*table, self.state, &[]).await {
            self.batches.push(ids);
            return Err(fault);
        }
        match ids[..] {
            [id] => skipped.add(id, &fault.detail),
            _ => self.batches.extend([ids.split_off(ids.len() / 2), ids]),
        }
        Ok(Pruned { rows: 0, more: true })
    }

    /// Returns whether there was another page.
    async fn choose(&mut self) -> Result<bool, Fault> {
        let Retention { history, table, clock, keep, .. } = self.retention;
        let Some(page) = self.pages.next(&**history).await? else { return Ok(false) };
        let now_us = clock().await?;
        let ids: Vec<Uuid> = page.iter().filter_map(|row| self.next_to_go(row, now_us)).collect();
        self.batches = ids.chunks(keep.batch_size.max(1) as usize).map(<[Uuid]>::to_vec).collect();
        let undated: Vec<Uuid> = page.iter().filter(|row| row.finished_at_us.is_none()).map(|row| row.id).collect();
        if (*table, self.state) == (Scope::Inbox, State::Dead) && !undated.is_empty() {
            history.date_dead_letters(&undated).await?;
        }
        Ok(true)
    }

    /// This row, an older one that it displaces, or none.
    fn next_to_go(&mut self, row: &HistoryRow, now_us: i64) -> Option<Uuid> {
        if self.holds_key(row) {
            return None;
        }
        let since_us = if row.state == State::Processed { row.created_at_us } else { row.finished_at_us? };
        match self.rule {
            PruneRule::OlderThan(age_ms) => {
                let age_us = i64::try_from(age_ms.saturating_mul(1_000)).unwrap_or(i64::MAX);
                (since_us < now_us.saturating_sub(age_us)).then_some(row.id)
            }
            PruneRule::Beyond(keep) => {
                self.newest.push(Reverse((since_us, row.id)));
                if self.newest.len() as u64 > keep { self.newest.pop().map(|Reverse((_, id))| id) } else { None }
            }
        }
    }

    fn holds_key(&mut self, row: &HistoryRow) -> bool {
        let (Some(routes), topic) = (&mut self.routes, row.topic.as_deref().unwrap_or_default()) else { return false };
        row.key.as_ref().is_some_and(|key| !key.is_empty())
            && !row.code().is_some_and(DeadCode::blocks_nothing)
            && routes.holding(topic, row.destination.as_deref(), row.parent_id.is_some()).next().is_some()
    }
}
