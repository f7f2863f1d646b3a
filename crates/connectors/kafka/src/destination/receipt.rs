//! Hands records to the client library, and turns its reports about them into one outcome.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use parking_lot::Mutex;
use rdkafka::{producer::BaseRecord, types::RDKafkaErrorCode};
use tokio::{sync::oneshot, time::Instant};

use super::{not_queued, polled::PolledProducer, record::Record};
use crate::fault::Undelivered;

/// The partition that has stored the records, or the first failure.
type Outcome = Result<i32, Undelivered>;

/// Counts the reports about records that were handed over together, so that their task wakes only once.
pub(super) struct Tally {
    missing: AtomicUsize,
    answer: Mutex<Option<oneshot::Sender<Outcome>>>,
}

impl Tally {
    pub fn count(&self, outcome: Outcome) {
        let is_decided = outcome.is_err() || self.missing.fetch_sub(1, Ordering::AcqRel) == 1;
        if is_decided && let Some(answer) = self.answer.lock().take() {
            // The caller may have given up.
            let _ = answer.send(outcome);
        }
    }
}

pub(super) struct Receipt(oneshot::Receiver<Outcome>);

impl Receipt {
    pub async fn wait(self, deadline: Instant) -> Outcome {
        match tokio::time::timeout_at(deadline, self.0).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_closed)) => {
                Err(Undelivered { code: RDKafkaErrorCode::DestroyBroker, assigned: true, given_up: false })
            }
            Err(_late) => Err(Undelivered::TIMED_OUT),
        }
    }
}

/// Queues the records in order, and stops at the first that the library does not accept.
pub(super) fn hand_over(
    producer: &PolledProducer,
    records: &[Record<'_>],
    partition: Option<i32>,
) -> Result<Receipt, Undelivered> {
    let (answer, receive) = oneshot::channel();
    let tally = Arc::new(Tally { missing: records.len().into(), answer: Mutex::new(Some(answer)) });
    for record in records {
        let mut wire = BaseRecord::with_opaque_to(&record.topic, tally.clone()).headers(record.wire_headers());
        (wire.partition, wire.key, wire.payload) = (partition, record.key.as_deref(), record.payload);
        // The failed record is large and no longer needed.
        producer.send(wire).map_err(|(error, _)| {
            not_queued(error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::InvalidArgument))
        })?;
    }
    Ok(Receipt(receive))
}
