//! Bounds what transforms add to the payloads of a destination. The scheduler only knows their size in the table.

use queuebox_core::ports::Delivery;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::scheduler::Failure;
use crate::config::RelayConfig;

pub struct GrowthBudget {
    bytes: u64,
    free: Semaphore,
}

impl GrowthBudget {
    pub fn new(relay: &RelayConfig) -> Self {
        let bytes = (relay.bytes_per_destination() / 2).clamp(1, 1 << 28);
        Self { bytes, free: Semaphore::new(bytes as usize) }
    }

    /// Counts a message until the result is dropped. One that exceeds the whole budget fits if it is the only one.
    pub fn reserve(&self, delivery: &Delivery, bytes_read: u64) -> Result<Option<SemaphorePermit<'_>>, Failure> {
        match (delivery.payload.len() as u64).saturating_sub(bytes_read).min(self.bytes) {
            0 => Ok(None),
            growth => self.free.try_acquire_many(growth as u32).map(Some).or(Err(Failure::NoMemory)),
        }
    }
}
