//! A limit of bytes that all connections share.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Limits the bytes of all bodies that are being read or stored. Clones share the limit.
#[derive(Debug, Clone)]
pub struct ByteBudget(Arc<Bytesmeter>);

#[derive(Debug)]
struct Bytesmeter {
    limit: usize,
    used: AtomicUsize,
}

impl ByteBudget {
    /// At most `limit` bytes at a time.
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Bytesmeter { limit, used: AtomicUsize::new(0) }))
    }

    /// Bytes in use.
    pub fn used(&self) -> usize {
        self.0.used.load(Relaxed)
    }

    fn take(&self, bytes: usize) -> bool {
        let grown = |used: usize| used.checked_add(bytes).filter(|used| *used <= self.0.limit);
        self.0.used.try_update(Relaxed, Relaxed, grown).is_ok()
    }

    fn give_back(&self, bytes: usize) {
        self.0.used.fetch_sub(bytes, Relaxed);
    }
}

/// Bytes that are taken from a budget until this is dropped.
pub(super) struct Taken {
    budget: ByteBudget,
    pub(super) bytes: usize,
}

impl Taken {
    /// None yet.
    pub(super) fn of(budget: &ByteBudget) -> Self {
        Self { budget: budget.clone(), bytes: 0 }
    }

    /// Returns false when the budget has fewer bytes left.
    pub(super) fn grow(&mut self, bytes: usize) -> bool {
        let is_taken = self.budget.take(bytes);
        if is_taken {
            self.bytes += bytes;
        }
        is_taken
    }

    pub(super) fn clear(&mut self) {
        self.budget.give_back(std::mem::take(&mut self.bytes));
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.clear();
    }
}
