//! Notices that a Secret or a file no longer names the worker's database.
//!
//! Invariant: only an address that is valid, and the same for five seconds, counts. A file that is being written may be
//! missing or empty, or have the beginning of a URL, which names another database.

use std::{sync::Arc, time::Duration};

use queuebox_api::{SecretResolver, checked::Relay};
use queuebox_catalog::{Address, database_addresses};

use super::Prepared;

const READ_EVERY: Duration = Duration::from_secs(1);
/// How often a reading must repeat before it counts.
const REPEATS: u64 = 5;

/// The address that a worker uses, and that is no longer named.
#[derive(Debug)]
pub(super) struct AddressChanged(Address);

impl std::fmt::Display for AddressChanged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(address) = self;
        write!(f, "{} no longer names {address}; the next start uses the new address", address.field)
    }
}

impl std::error::Error for AddressChanged {}

pub(super) struct AddressWatch {
    relay: Arc<Relay>,
    secrets: Arc<dyn SecretResolver>,
    opened: Vec<Address>,
}

impl AddressWatch {
    pub fn new(Prepared { loaded, database, .. }: &Prepared) -> Self {
        Self {
            relay: loaded.relay.clone(),
            secrets: loaded.secrets.clone(),
            opened: database.database.addresses.clone(),
        }
    }

    /// Returns when the worker must stop, and logs why.
    pub async fn changed(&self) -> AddressChanged {
        if self.opened.is_empty() {
            return std::future::pending().await;
        }
        let mut readings = Readings::default();
        loop {
            tokio::time::sleep(READ_EVERY).await;
            match readings.add(self.read().await) {
                Some(Ok(named)) => {
                    if let Some(left) = self.opened.iter().find(|it| !named.contains(it)) {
                        let change = AddressChanged(left.clone());
                        tracing::warn!("stopping, because {change}");
                        return change;
                    }
                }
                Some(Err(why)) => tracing::warn!("cannot read the address of the database, keeping the old one: {why}"),
                None => {}
            }
        }
    }

    async fn read(&self) -> Result<Vec<Address>, String> {
        let (relay, secrets) = (self.relay.clone(), self.secrets.clone());
        // A file may block, and the caller also waits for signals.
        let read = tokio::task::spawn_blocking(move || database_addresses(&relay, &secrets)).await;
        let named = read.map_err(|error| error.to_string())?.map_err(|fault| fault.detail)?;
        match named.iter().find(|it| !it.is_complete() && !self.opened.contains(it)) {
            Some(address) => Err(format!("{} has an empty host or database", address.field)),
            None => Ok(named),
        }
    }
}

/// The last reading, and how often it has repeated.
struct Readings<T> {
    last: Option<T>,
    repeats: u64,
}

impl<T> Default for Readings<T> {
    fn default() -> Self {
        Self { last: None, repeats: 0 }
    }
}

impl<T: PartialEq> Readings<T> {
    /// Returns the reading at the moment when it begins to count.
    fn add(&mut self, reading: T) -> Option<&T> {
        self.repeats = if self.last.as_ref() == Some(&reading) { self.repeats + 1 } else { 0 };
        let last = self.last.insert(reading);
        (self.repeats == REPEATS).then_some(&*last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_counts_once_when_it_has_lasted() {
        let mut readings = Readings::default();
        let seconds = [("shop", 9), ("sh", 5), ("", 2), ("sh", 5), ("shop", 1), ("shop_restored", 6)];
        let read = seconds.into_iter().flat_map(|(value, seconds)| std::iter::repeat_n(value, seconds));
        let counted: Vec<&str> = read.filter_map(|value| readings.add(value).copied()).collect();
        assert_eq!(counted, ["shop", "shop_restored"]);
    }
}
