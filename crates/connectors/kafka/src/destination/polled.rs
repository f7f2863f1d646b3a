//! A producer of the client library, with a thread that takes its reports.
//!
//! The library's `poll` spins through the last millisecond of each call. Its own `ThreadedProducer` calls it ten times a
//! second, which costs 1 % of a core for each producer, even an idle one.

use std::{ops::Deref, sync::Arc, time::Duration};

use rdkafka::{
    ClientConfig,
    error::{KafkaError, KafkaResult},
    producer::{BaseProducer, Producer, PurgeConfig},
};

use super::{producer::Reports, sockets::resetting_producer};

/// Reports don't wait for the end of a call. Only the connections of a dropped producer do.
const POLL: Duration = Duration::from_secs(1);

pub(super) struct PolledProducer(Arc<BaseProducer<Reports>>);

impl PolledProducer {
    /// Blocks while the library starts its threads.
    pub fn start(config: &ClientConfig, reports: Reports) -> KafkaResult<Self> {
        let producer = Arc::new(resetting_producer(config, reports)?);
        let polled = Arc::downgrade(&producer);
        let thread = std::thread::Builder::new().name("kafka-reports".into()).spawn(move || {
            while let Some(producer) = polled.upgrade() {
                producer.poll(POLL);
            }
        });
        thread.map_err(|error| KafkaError::ClientCreation(error.to_string()))?;
        Ok(Self(producer))
    }
}

impl Deref for PolledProducer {
    type Target = BaseProducer<Reports>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Drop for PolledProducer {
    /// The thread keeps the producer for a moment, in which it must send nothing more.
    fn drop(&mut self) {
        self.0.purge(PurgeConfig::default().inflight().queue());
    }
}
