//! Hands records to the client library, and collects its reports about them.

use std::sync::Arc;

use parking_lot::Mutex;
use rdkafka::{producer::BaseRecord, types::RDKafkaErrorCode};
use tokio::{sync::Notify, time::Instant};

use super::{not_queued, polled::PolledProducer, record::Record};
use crate::fault::Undelivered;

/// The partition that has stored a record, or its failure.
pub(super) type Outcome = Result<i32, Undelivered>;

/// The reports about records that were handed over together. Their task wakes only for the last one.
pub(super) struct Receipt {
    reports: Mutex<Reports>,
    is_complete: Notify,
}

struct Reports {
    outcomes: Vec<Outcome>,
    missing: usize,
}

/// The place of a record in its receipt. The library returns it with its report.
pub(super) struct Ticket {
    receipt: Arc<Receipt>,
    index: usize,
}

impl Ticket {
    pub fn report(self, outcome: Outcome) {
        let mut reports = self.receipt.reports.lock();
        reports.outcomes[self.index] = outcome;
        reports.missing -= 1;
        if reports.missing == 0 {
            self.receipt.is_complete.notify_one();
        }
    }
}

impl Receipt {
    /// Returns an outcome for each record. Those without a report at the deadline have timed out.
    pub async fn wait(&self, deadline: Instant) -> Vec<Outcome> {
        if self.reports.lock().missing > 0 {
            let _ = tokio::time::timeout_at(deadline, self.is_complete.notified()).await;
        }
        self.reports.lock().outcomes.clone()
    }
}

/// Queues the records in order, each for its partition if that is given. If the library does not accept one, all later ones
/// fail with it.
pub(super) fn hand_over(producer: &PolledProducer, records: &[(&Record<'_>, Option<i32>)]) -> Arc<Receipt> {
    let reports = Reports { outcomes: vec![Err(Undelivered::TIMED_OUT); records.len()], missing: records.len() };
    let receipt = Arc::new(Receipt { reports: Mutex::new(reports), is_complete: Notify::new() });
    let ticket = |index| Ticket { receipt: receipt.clone(), index };
    for (index, (record, partition)) in records.iter().enumerate() {
        let mut wire =
            BaseRecord::with_opaque_to(&record.topic, Box::new(ticket(index))).headers(record.wire_headers());
        (wire.partition, wire.key, wire.payload) = (*partition, record.key.as_deref(), record.payload);
        if let Err((error, _)) = producer.send(wire) {
            let failed = not_queued(error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::InvalidArgument));
            (index..records.len()).for_each(|index| ticket(index).report(Err(failed)));
            break;
        }
    }
    receipt
}
