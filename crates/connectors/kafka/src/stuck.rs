//! Recognizes a client of the library that has stopped looking for its cluster.
//!
//! A client returns to the bootstrap servers at the moment when the last broker that it knows goes down. If a wrong address
//! fails while the library still closes its bootstrap connection, it misses that moment, and tries only that address
//! for ever. No setting prevents this, so such a client is replaced.
//!
//! An ordinary outage or a slow broker must replace none: a new producer cannot fence the requests of the old one, and a
//! new consumer makes its group wait for the old one. A broker responds to each connection in order, so it may respond
//! to new clients while an old one waits. So only a client [without a connection](found_no_broker) can be stuck.

use std::time::{Duration, Instant};

use rdkafka::error::{KafkaError, RDKafkaErrorCode};

/// A healthy client gives up a silent connection after 20 seconds, and connects again within 10 more.
const PROOF: Duration = Duration::from_secs(35);

/// Whether a request for metadata that began at `asked_at` has found no connection in all of its `wait`.
///
/// With a connection, it times out instead. If that connection breaks, it has this code too, but fails early.
pub(crate) fn found_no_broker(error: &KafkaError, asked_at: Instant, wait: Duration) -> bool {
    error.rdkafka_error_code() == Some(RDKafkaErrorCode::BrokerTransportFailure) && asked_at.elapsed() >= wait
}

/// The time since which new clients reach a cluster to which an older one has no connection.
#[derive(Debug, Default)]
pub(crate) struct Suspicion(Option<Instant>);

impl Suspicion {
    /// Notes whether a client has just failed where a new one has succeeded. Returns whether the client is stuck.
    pub fn observe(&mut self, has_failed_alone: bool, now: Instant) -> bool {
        self.0 = has_failed_alone.then(|| self.0.unwrap_or(now));
        self.0.is_some_and(|since| now - since >= PROOF)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_keeps_failing_alone_is_stuck() {
        let (mut suspicion, start) = (Suspicion::default(), Instant::now());
        let observations = [(0, false), (600, false), (610, true), (640, true), (650, false), (660, true), (695, true)];
        let verdicts =
            observations.map(|(second, alone)| suspicion.observe(alone, start + Duration::from_secs(second)));
        assert_eq!(verdicts, [false, false, false, false, false, false, true]);
    }
}
