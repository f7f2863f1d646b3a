//! Renews the lease, and tells by the local clock when it has ended.

use tokio::time::Instant;

use super::{LeaseManager, millis};
use crate::lease::LocalLease;

impl LeaseManager {
    /// Renews the lease in parallel with everything else. Returns why it has ended; never, without a registration.
    pub(super) fn keep_lease(&self) -> impl Future<Output = String> + use<> {
        let fence = self.live.as_ref().map(|live| live.fence.clone());
        let (store, lease, holding) = (self.parts.store.clone(), self.parts.lease.clone(), self.parts.holding.clone());
        let length = self.parts.config.outbox.lease;
        async move {
            let Some(fence) = fence else { return std::future::pending().await };
            let mut why = "no response from the database in time".to_owned();
            let mut retry_at = None;
            loop {
                let Some(LocalLease { until, .. }) = *lease.borrow() else { return why };
                let renew_at = retry_at.take().unwrap_or(until - length / 3 * 2);
                tokio::time::sleep_until(renew_at.min(until)).await;
                let sent_at = Instant::now();
                if sent_at >= until {
                    return why;
                }
                match tokio::time::timeout_at(until, store.renew(&fence, millis(length))).await {
                    Ok(Ok(())) => {
                        let renewed = LocalLease::new(sent_at, length);
                        lease.send_replace(Some(renewed));
                        holding.send_if_modified(|holding| {
                            holding.as_mut().map(|holding| holding.lease_until = renewed.start_until).is_some()
                        });
                    }
                    Ok(Err(fault)) if fault.is_fenced() => return fault.detail,
                    Ok(Err(fault)) => {
                        why = fault.detail;
                        retry_at = Some(Instant::now() + length / 30);
                    }
                    Err(_) => return why,
                }
            }
        }
    }
}
