//! Asks whether the database responds, for health, status and causes.

use std::{sync::Arc, time::Duration};

use queuebox_core::{Fault, FaultCode, ports::schema::Schema};
use tokio::{sync::Mutex, time::Instant};

/// Time limit of each check.
const CHECK_MAX: Duration = Duration::from_secs(3);

/// The round trip to the database. All requests that wait for it share one, so that health checks don't use up the
/// pool.
pub(crate) struct DatabaseCheck {
    schema: Arc<dyn Schema>,
    last: Mutex<Option<(Instant, Result<(), Fault>)>>,
}

impl DatabaseCheck {
    pub fn new(schema: Arc<dyn Schema>) -> Self {
        Self { schema, last: Mutex::new(None) }
    }

    /// Why the database does not respond, if it doesn't.
    pub async fn run(&self) -> Result<(), Fault> {
        let silent = || Fault::transient(FaultCode::Timeout, format!("no response within {}s", CHECK_MAX.as_secs()));
        tokio::time::timeout(CHECK_MAX, self.ping(Instant::now())).await.unwrap_or_else(|_| Err(silent()))
    }

    /// A result that arrived after this request began is recent enough.
    async fn ping(&self, asked_at: Instant) -> Result<(), Fault> {
        let mut last = self.last.lock().await;
        if let Some((at, result)) = &*last
            && *at > asked_at
        {
            return result.clone();
        }
        let result = self.schema.ping().await;
        *last = Some((Instant::now(), result.clone()));
        result
    }
}
