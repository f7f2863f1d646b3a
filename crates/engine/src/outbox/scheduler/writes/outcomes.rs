//! Outcomes that wait for a statement.
//!
//! > An outcome is written with the earlier ones of its queue, or after them.
//!
//! A crash then leaves the end of a queue pending, and the receiver gets 1, 2, 3, 2, 3. If a later outcome could be committed
//! first, it might get 1, 2, 3, 1 and keep the oldest state.

use std::collections::VecDeque;

use foldhash::HashSet;
use queuebox_core::Uuid;

use crate::outbox::scheduler::{
    Map,
    message::{Message, Messages, QueueId},
};

/// A queue with outcomes in a statement that runs, or is to be repeated.
#[derive(Default)]
struct Writing {
    count: usize,
    /// The later outcomes of the queue, in order.
    behind: Vec<Uuid>,
}

#[derive(Default)]
pub struct Outcomes {
    /// In the order in which their messages ended.
    next: VecDeque<Uuid>,
    writing: Map<QueueId, Writing>,
}

impl Outcomes {
    pub fn push(&mut self, id: Uuid) {
        self.next.push_back(id);
    }

    pub fn len(&self) -> usize {
        self.next.len()
    }

    /// The outcomes of one statement: up to `max` that `fit`, or none if they are fewer than `least`.
    pub fn take(&mut self, started: &Messages, least: usize, max: usize, fit: impl Fn(&Message) -> bool) -> Vec<Uuid> {
        if self.next.len() < least {
            return Vec::new();
        }
        let (mut chosen, mut skipped) = (Vec::new(), HashSet::default());
        self.next.retain(|id| {
            let Some(message) = started.get(id) else { return false };
            if let Some(writing) = self.writing.get_mut(&message.queue) {
                writing.behind.push(*id);
                return false;
            }
            if fit(message) && !skipped.contains(&message.queue) {
                chosen.push((*id, &message.queue));
            } else {
                skipped.insert(&message.queue);
            }
            true
        });
        if chosen.len() < least {
            return Vec::new();
        }
        chosen.truncate(max);
        for (_, queue) in chosen.iter().filter(|(_, queue)| matches!(queue, QueueId::Key(_))) {
            self.writing.entry((*queue).clone()).or_default().count += 1;
        }
        let ids: Vec<Uuid> = chosen.into_iter().map(|(id, _)| id).collect();
        let mut taken = ids.iter().peekable();
        self.next.retain(|id| taken.next_if_eq(&id).is_none());
        ids
    }

    /// An outcome that was taken is written.
    pub fn ended(&mut self, queue: &QueueId) {
        let Some(writing) = self.writing.get_mut(queue) else { return };
        writing.count -= 1;
        if writing.count == 0 {
            writing.behind.iter().rev().for_each(|id| self.next.push_front(*id));
            self.writing.remove(queue);
        }
    }

    /// A statement is halved. Takes back those of the `second` half whose queue is in the `first` one too.
    pub fn divide(&mut self, started: &Messages, first: &[Uuid], second: &mut Vec<Uuid>) {
        let queue = |id: &Uuid| started.get(id).map(|message| &message.queue);
        let ahead: HashSet<&QueueId> = first.iter().filter_map(queue).collect();
        let later: Vec<Uuid> = second.extract_if(.., |id| queue(id).is_some_and(|it| ahead.contains(it))).collect();
        for id in later.into_iter().rev() {
            if let Some(writing) = queue(&id).and_then(|queue| self.writing.get_mut(queue)) {
                writing.count -= 1;
                writing.behind.insert(0, id);
            }
        }
    }

    /// Gives up all outcomes of a queue, which are `ids`.
    pub fn abandon(&mut self, queue: &QueueId, ids: &[Uuid]) {
        self.writing.remove(queue);
        self.next.retain(|id| !ids.contains(id));
    }
}
