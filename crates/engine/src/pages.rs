//! Reads rows in the order of their first delivery.
//!
//! Delivered rows have no index in that order, because every message would pay for it. So one statement sorts the ids of many
//! pages, and each page is then read by its ids.

use std::{collections::HashMap, vec};

use queuebox_core::{
    Fault, Uuid,
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryFilter, HistoryRow, Select},
    },
};

/// Rows of a page, and ids of one statement.
pub const BATCH: u32 = 1_000;

/// The number of ids in memory, at 16 bytes each.
const IDS_MAX: u32 = 500_000;

/// One pass through the rows that a filter selects.
pub struct Pages {
    table: Scope,
    select: Select,
    ids: vec::IntoIter<Uuid>,
    has_more: bool,
}

impl Pages {
    /// `without_parents` leaves out the rows that have children.
    pub fn new(table: Scope, filter: HistoryFilter, without_parents: bool) -> Self {
        let select = Select { filter, without_parents, after: None, limit: IDS_MAX };
        Self { table, select, ids: vec::IntoIter::default(), has_more: true }
    }

    /// The next page, which may be empty, or `None` at the end. No row comes twice, since a replay does not change its place.
    pub async fn next(&mut self, history: &dyn MessageHistory) -> Result<Option<Vec<HistoryRow>>, Fault> {
        if self.ids.len() == 0 && self.has_more {
            let selected = history.select(self.table, &self.select).await?;
            (self.select.after, self.has_more) = (selected.next, selected.next.is_some());
            self.ids = selected.ids.into_iter();
        }
        // With any further condition, the database might choose an index that has all rows of a state.
        let by_id = HistoryFilter {
            ids: self.ids.by_ref().take(BATCH as usize).collect(),
            includes_locked: self.select.filter.includes_locked,
            ..HistoryFilter::default()
        };
        if by_id.ids.is_empty() {
            return Ok(None);
        }
        let mut rows = history.page(self.table, &by_id, Direction::OldestFirst, None, BATCH).await?;
        rows.retain(|row| self.select.filter.states.contains(&row.state));
        let places: HashMap<Uuid, usize> = by_id.ids.into_iter().zip(0..).collect();
        rows.sort_by_cached_key(|row| places.get(&row.id).copied());
        Ok(Some(rows))
    }
}
