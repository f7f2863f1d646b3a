//! Looks for a stall behind more waiting rows than one look reads.
//!
//! One window shows the newest rows, and another one moves slowly through the rest of the table. A window stays where a
//! row could start. It does not show what is before it:
//! - whether a row is the first of its key, so the database is asked for that;
//! - whether earlier rows have their turn, so a row is stuck only while nothing moves to its destination.

use std::collections::HashMap;

use queuebox_core::{
    message::Position,
    ports::endpoints::{Recipient, endpoint_of},
    ports::outbox::{KeyQueue, Read},
    routing::Router,
};
use tokio::time::Instant;

use super::{OutboxStall, OutboxWatchdog, REST_MAX, Seen, Unmoved, compare, unmoved};
use crate::{budget, outbox::DueRow};

/// A window ends before it needs the first row of more keys.
const KEYS_MAX: usize = 500;

/// The window of the newest rows begins this many numbers before the last row that the dispatcher has found.
const NEWEST: i64 = 1_000;

#[derive(Default)]
pub(super) struct Further {
    newest: Option<Window>,
    moving: Option<Window>,
    moves_at: Option<Instant>,
}

impl Further {
    /// Whether a window stays at a row that could start.
    pub(super) fn has_suspects(&self) -> bool {
        self.newest.iter().chain(&self.moving).any(Window::stays)
    }

    /// The same for more than one look.
    pub(super) fn has_stayed(&self) -> bool {
        self.newest.iter().chain(&self.moving).any(|window| window.looks > 1)
    }
}

struct Window {
    after: Position,
    looks: u32,
    seen: HashMap<Unmoved, Seen>,
}

impl Window {
    fn stays(&self) -> bool {
        self.looks > 0
    }

    fn new(after: Position) -> Self {
        Self { after, looks: 0, seen: HashMap::new() }
    }
}

impl OutboxWatchdog {
    /// `after`: the end of the rows that this look has read at the front.
    pub(super) async fn look_further(&self, further: &mut Further, after: Position) -> Option<OutboxStall> {
        let newest = Position { sequence: self.context.dispatcher.borrow().front.saturating_sub(NEWEST), ..after };
        let window = further.newest.take().filter(Window::stays).unwrap_or_else(|| Window::new(newest.max(after)));
        let mut stall;
        (stall, further.newest) = self.look_through(window).await;
        let began = Instant::now();
        let is_due =
            further.moving.as_ref().is_some_and(Window::stays) || further.moves_at.is_none_or(|at| at <= began);
        if stall.is_none() && is_due {
            let window = further.moving.take().unwrap_or_else(|| Window::new(after));
            (stall, further.moving) = self.look_through(window).await;
            further.moves_at = Some(began + budget::rest_after(began.elapsed(), REST_MAX));
        }
        stall
    }

    /// Also returns the window of the next look. `None` after the end of the table.
    async fn look_through(&self, mut window: Window) -> (Option<OutboxStall>, Option<Window>) {
        let Some((mut due, more_after)) = self.due_rows(window.after).await else {
            return (None, Some(Window::new(window.after)));
        };
        for due in &mut due {
            if window.seen.get(&unmoved(&due.row)).is_some_and(|last| last.progress != due.progress) {
                (due.could_start, due.is_behind_limit) = (false, false);
            }
        }
        window.seen = compare(&window.seen, &due);
        window.looks += 1;
        // Rows that came later do not count, or steady traffic would hold the window at the end of the table.
        let stays = window.seen.values().any(|seen| seen.streak.is_some_and(|streak| streak.looks == window.looks));
        (self.first_stall(&due, &window.seen), if stays { Some(window) } else { more_after.map(Window::new) })
    }

    /// Those of the window, and its end if more rows follow.
    async fn due_rows(&self, after: Position) -> Option<(Vec<DueRow>, Option<Position>)> {
        let (rows, mut more_after) = self.scan(after, |_, _| false).await?;
        let mut due = self.inspect(rows).await;
        let fans_out = self.context.relay.routes_in_database();
        let queue_of = |due: &DueRow| {
            let keeps_order = self.context.relay.keeps_order(due.row.destination.as_deref());
            let key = due.row.key.as_deref().filter(|_| due.could_start && keeps_order)?.into();
            let endpoint = endpoint_of(due.row.destination.as_deref());
            let destination = self
                .destination_of(due)
                .filter(|_| fans_out)
                .map(|name| Recipient::new(name, endpoint).column().into());
            Some(KeyQueue { key, destination })
        };
        let keyed = due.iter().enumerate().filter_map(|(place, due)| Some((place, queue_of(due)?)));
        let (places, queues): (Vec<usize>, Vec<KeyQueue>) = keyed.take(KEYS_MAX).unzip();
        let Some(&last) = places.last() else { return Some((due, more_after)) };
        if places.len() == KEYS_MAX {
            due.truncate(last + 1);
            more_after = Some(due[last].row.position);
        }
        let queues = self.context.read(|_| Read { queues, ..Read::default() }).await?.queues;
        for (place, queue) in places.into_iter().zip(queues) {
            let due = &mut due[place];
            due.could_start = queue.first().is_none_or(|first| first.position() >= due.row.position);
        }
        Some((due, more_after))
    }
}
