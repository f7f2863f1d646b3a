//! Rows whose endpoints cannot be looked up at present.
//!
//! They stay in the table as they are, so they hold their keys and use no attempts. The router passes them until their
//! pause ends, so they take none of its capacity.

use std::time::Duration;

use foldhash::HashSet;
use queuebox_core::{Uuid, message::Position};
use tokio::time::Instant;

use crate::outbox::scheduler::position::earliest;

const PAUSE: Duration = Duration::from_secs(2);
/// Each row is read again after the pause. With this addition, that takes a small part of the router's time.
const PAUSE_PER_ROW: Duration = Duration::from_micros(500);
/// Further rows are looked up whenever a scan finds them.
const ROWS_MAX: usize = 200_000;

#[derive(Default)]
pub struct Postponed {
    ids: HashSet<Uuid>,
    first: Option<Position>,
    until: Option<Instant>,
    /// How far the router had come when it last went back for such rows.
    turned_at: Option<Position>,
}

impl Postponed {
    pub fn add(&mut self, row: Position, now: Instant) {
        self.first = earliest(self.first, Some(row));
        let until = self.until.get_or_insert(now + PAUSE);
        if self.ids.len() < ROWS_MAX && self.ids.insert(row.id) {
            *until += PAUSE_PER_ROW;
        }
    }

    pub fn contains(&self, row: Position) -> bool {
        self.ids.contains(&row.id)
    }

    pub fn next_timer(&self) -> Option<Instant> {
        self.until
    }

    /// Ends the pause if it is over, and returns the first row. A router that `is_behind` must first get further than it
    /// was the last time, or it might never reach the end of a long backlog.
    pub fn release(&mut self, router_at: Position, is_behind: bool, now: Instant) -> Option<Position> {
        self.until.filter(|until| *until <= now)?;
        if is_behind && Some(router_at) <= self.turned_at {
            self.until = Some(now + PAUSE);
            return None;
        }
        std::mem::replace(self, Self { turned_at: Some(router_at), ..Self::default() }).first
    }
}
