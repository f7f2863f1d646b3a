//! The endpoints that hang, by the records of all workers.
//!
//! A new worker would otherwise give all its permits to them, until each has timed out once.

use std::{sync::Arc, time::Duration};

use queuebox_core::{FaultCode, ports::endpoints::FailingEndpoint};
use tokio::time::timeout;

use super::{Directory, failures::id_of};

/// A worker starts without the records if they take longer than this. It reads them again later.
const FIRST_READ_MAX: Duration = Duration::from_secs(2);

/// The errors of a request that has kept its permit for long. The statuses are the time-outs of gateways.
const SLOW_ERRORS: [FaultCode; 5] =
    [FaultCode::Timeout, FaultCode::ConnectTimeout, FaultCode::Http(504), FaultCode::Http(522), FaultCode::Http(524)];

impl Directory {
    /// Reads the records before the first request.
    pub async fn read_hanging(&self) {
        if let Ok(Ok(records)) = timeout(FIRST_READ_MAX, self.all_records()).await {
            self.note_hanging(&records);
        }
    }

    /// Takes all records of this Destination.
    pub(super) fn note_hanging(&self, records: &[FailingEndpoint]) {
        let slow = SLOW_ERRORS.map(FaultCode::label);
        let hanging = records.iter().filter(|record| slow.contains(&record.first_error));
        *self.hanging.lock() = Some(hanging.map(|record| id_of(record).into()).collect());
    }

    /// The ids of the endpoints that hang, if they were read since the last call.
    pub fn take_hanging(&self) -> Option<Vec<Arc<str>>> {
        self.hanging.lock().take()
    }
}
