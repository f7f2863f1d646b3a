//! Whether messages wait because the destination, or a part of it, cannot store them.
//!
//! A successful probe does not end this, because a server may respond and still take no message. Neither does a delivery
//! to another queue or partition. So health stays down for the whole outage.

use std::time::Duration;

use queuebox_core::{Class, Fault, Uuid};
use rand::{Rng, RngExt};
use tokio::time::Instant;

use crate::config::BreakerSettings;

/// A message that is this late for its next result was deleted, or has moved to another worker.
const OVERDUE: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct Unavailable(Option<Waiting>);

/// The last message that had to wait.
struct Waiting {
    id: Uuid,
    fault: Fault,
    /// When the first message had to wait.
    since: Instant,
    expires_at: Instant,
}

impl Unavailable {
    /// Takes the result of a publish. `timeout` is that of the destination.
    pub fn record(&mut self, id: Uuid, fault: Option<&Fault>, timeout: Duration, now: Instant) {
        if let Some(fault) = fault.filter(|fault| fault.is_outage || fault.class == Class::NotConnected) {
            let since = self.current(now).map_or(now, |waiting| waiting.since);
            let next_result =
                if fault.is_outage { BreakerSettings::default().open_for + timeout } else { Duration::ZERO };
            self.0 = Some(Waiting { id, fault: fault.clone(), since, expires_at: now + next_result + OVERDUE });
        } else if fault.is_none_or(|fault| fault.class != Class::Ambiguous) {
            self.0.take_if(|waiting| waiting.id == id || !waiting.fault.is_outage);
        }
    }

    /// The connection is back, so the message gets its next result soon.
    pub fn reconnected(&mut self, now: Instant) {
        if let Some(waiting) = &mut self.0 {
            waiting.expires_at = waiting.expires_at.max(now + OVERDUE);
        }
    }

    /// For how long to postpone a message. It grows with the outage, as the pause between probes does.
    pub fn delay(&self, rng: &mut impl Rng, now: Instant) -> Duration {
        let lasted = self.current(now).map_or(Duration::ZERO, |waiting| now - waiting.since);
        let BreakerSettings { first_probe_after, open_for, .. } = BreakerSettings::default();
        (lasted / 4).clamp(first_probe_after, open_for).mul_f64(rng.random_range(0.75..1.0))
    }

    pub fn fault(&self, now: Instant) -> Option<&Fault> {
        self.current(now).map(|waiting| &waiting.fault)
    }

    fn current(&self, now: Instant) -> Option<&Waiting> {
        self.0.as_ref().filter(|waiting| now < waiting.expires_at)
    }
}
