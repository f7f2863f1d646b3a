//! What one message may take of the memory of a worker.
//!
//! A message that ends the process while it is read, or while a source transforms it, leaves no trace, and would end the
//! next worker too. So what is too large for this process is refused beforehand.

use std::sync::atomic::{AtomicU64, Ordering};

/// What a worker needs without any message.
const IDLE: u64 = 16 << 20;

/// No limit is set lower, however little memory there is.
const SHARE_MIN: u64 = 1 << 20;

/// Also on a large machine: a string is copied several times while it is made.
const STRING_MAX: u64 = 128 << 20;

static CURRENT: AtomicU64 = AtomicU64::new(u64::MAX);

tokio::task_local! {
    /// Cancelled when the process grows by a large share of its limit during an expression of this task.
    pub(crate) static GROWS: tokio_util::sync::CancellationToken;
}

/// The memory that a process may use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimit(pub u64);

impl MemoryLimit {
    /// That of this process. Unlimited until it is [set](Self::make_current).
    pub fn current() -> Self {
        Self(CURRENT.load(Ordering::Relaxed))
    }

    /// To be called before sources and destinations are built.
    pub fn make_current(self) {
        CURRENT.store(self.0, Ordering::Relaxed);
    }

    /// The largest payload. The database driver, the worker and the connector each have a copy, and the allocator
    /// keeps those of the payload before for a while.
    pub fn payload_max(self) -> u64 {
        self.share(6)
    }

    /// The largest payload that is shown or exported. That takes about four copies, next to the worker's own work.
    pub fn shown_max(self) -> u64 {
        self.share(15)
    }

    /// The largest payload in which this process searches. Several searches may run at a time, each with four copies.
    pub fn searched_max(self) -> u64 {
        self.share(60)
    }

    /// What one insert into the inbox may gather. Three run at a time, and a database driver makes up to six copies.
    pub fn insert_max(self) -> u64 {
        self.share(120)
    }

    /// What a source takes from its broker while it has messages to store.
    pub fn prefetch_max(self) -> u64 {
        self.share(12)
    }

    /// The memory for the parsed inputs of all expressions that run at a time.
    pub fn input_max(self) -> u64 {
        self.share(3)
    }

    /// The longest string that an expression may build.
    pub fn string_max(self) -> u64 {
        self.share(8).min(STRING_MAX)
    }

    fn share(self, divisor: u64) -> u64 {
        (self.0.saturating_sub(IDLE) / divisor).max(SHARE_MIN)
    }
}

/// The memory of this process that the kernel cannot take back, in bytes. `None` on other systems than Linux.
pub(crate) fn in_use() -> Option<u64> {
    kibibytes("/proc/self/status", "RssAnon:")
}

/// The memory of the machine in bytes. `None` on other systems than Linux.
pub fn of_machine() -> Option<u64> {
    kibibytes("/proc/meminfo", "MemTotal:")
}

fn kibibytes(file: &str, label: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(label))?;
    Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
