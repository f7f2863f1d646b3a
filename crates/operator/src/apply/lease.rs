//! Leader election with one Lease: takes, renews and releases it.
//!
//! Invariants:
//! - Writes are allowed only while this process holds the Lease. They end by themselves at the deadline after the last
//!   renewal was *sent*, which is before another process may take the Lease.
//! - Another holder's Lease has ended when it has not changed here for its duration. The holder's clock doesn't matter.
//! - Losing the Lease is not an error. This process stands by and competes again.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{Api, Client, api::PostParams};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

use super::leader_guard::LeaderGuard;

/// The times of an election.
#[derive(Debug, Clone, Copy)]
pub struct LeaseTimes {
    /// How long a Lease is valid for other processes.
    duration: Duration,
    /// How long it is valid for this process, from when the renewal was sent.
    renew_deadline: Duration,
    /// Pause between two attempts.
    retry_period: Duration,
}

impl LeaseTimes {
    /// Checks the times.
    ///
    /// # Errors
    /// They would allow two leaders, or none.
    pub fn new(duration: Duration, renew_deadline: Duration, retry_period: Duration) -> Result<Self, &'static str> {
        if duration.subsec_nanos() != 0 || duration > Duration::from_secs(3_600) {
            Err("--lease-duration: must be whole seconds, and at most 1h")
        } else if renew_deadline >= duration {
            Err("--lease-renew-deadline: must be shorter than --lease-duration")
        } else if retry_period.is_zero() || retry_period > renew_deadline / 2 {
            Err("--lease-retry-period: must be above 0, and at most half of --lease-renew-deadline")
        } else {
            Ok(Self { duration, renew_deadline, retry_period })
        }
    }

    fn request_limit(self) -> Duration {
        self.renew_deadline / 2
    }
}

/// Time limit for releasing the Lease.
const RELEASE_WITHIN: Duration = Duration::from_secs(5);

/// The Lease, and who competes for it.
pub struct Election {
    leases: Api<Lease>,
    name: String,
    identity: String,
    times: LeaseTimes,
    gate: LeaderGuard,
    leading: watch::Sender<bool>,
    /// The Lease of another process as last seen, and since when it has not changed.
    seen: Option<(String, Option<MicroTime>, Instant)>,
}

impl Election {
    /// For the Lease `namespace/name`. `leading` shows whether this process leads, and the guard follows it.
    pub fn new(
        client: Client,
        namespace: &str,
        name: &str,
        identity: &str,
        times: LeaseTimes,
        gate: LeaderGuard,
        leading: watch::Sender<bool>,
    ) -> Self {
        Self {
            leases: Api::namespaced(client, namespace),
            name: name.to_owned(),
            identity: identity.to_owned(),
            times,
            gate,
            leading,
            seen: None,
        }
    }

    /// Competes until stopped. If this process holds the Lease then, [`give_back`](Self::give_back) ends it.
    pub async fn run(&mut self, stop: CancellationToken) {
        loop {
            self.compete().await;
            self.tell(self.gate.is_open());
            // Losing the Lease is reported as soon as the guard blocks writes.
            let pause = match self.gate.left() {
                left if left.is_zero() => self.times.retry_period,
                left => self.times.retry_period.min(left),
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = stop.cancelled() => return,
            }
        }
    }

    fn tell(&self, leads: bool) {
        self.leading.send_if_modified(|known| {
            let changed = *known != leads;
            if changed && leads {
                tracing::info!(identity = self.identity, "this operator is the leader");
            } else if changed {
                tracing::warn!(identity = self.identity, "cannot renew the lease in time, standing by");
            }
            *known = leads;
            changed
        });
    }

    /// One attempt to take or renew the Lease.
    async fn compete(&mut self) {
        let sent = Instant::now();
        // A leader that waits for a response steps down in time all the same.
        let wait = match self.gate.left() {
            left if left.is_zero() => self.times.request_limit(),
            left => left.min(self.times.request_limit()),
        };
        match tokio::time::timeout(wait, self.take_or_renew()).await {
            Ok(Ok(true)) => self.gate.open_until(sent + self.times.renew_deadline),
            Ok(Ok(false)) => self.gate.close(),
            Ok(Err(error)) => tracing::debug!(%error, "cannot take the lease"),
            Err(_) => tracing::debug!("no response from the API server about the lease"),
        }
    }

    /// Whether this process now holds the Lease.
    async fn take_or_renew(&mut self) -> Result<bool, kube::Error> {
        let Some(lease) = self.leases.get_opt(&self.name).await? else {
            let lease = Lease {
                metadata: ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() },
                spec: Some(self.spec(None, true)),
            };
            return match self.leases.create(&PostParams::default(), &lease).await {
                Ok(_) => Ok(true),
                Err(error) if is_conflict(&error) => Ok(false),
                Err(error) => Err(error),
            };
        };
        let spec = lease.spec.clone().unwrap_or_default();
        let holder = spec.holder_identity.clone().unwrap_or_default();
        let is_ours = holder == self.identity;
        if !is_ours && !holder.is_empty() && !self.has_ended(&holder, &spec) {
            return Ok(false);
        }
        // The version of the object makes this a compare-and-set.
        let lease = Lease { spec: Some(self.spec(Some(&spec), !is_ours)), ..lease };
        match self.leases.replace(&self.name, &PostParams::default(), &lease).await {
            Ok(_) => Ok(true),
            Err(error) if is_conflict(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn has_ended(&mut self, holder: &str, spec: &LeaseSpec) -> bool {
        let duration = spec
            .lease_duration_seconds
            .and_then(|it| u64::try_from(it).ok())
            .map_or(self.times.duration, Duration::from_secs);
        match &self.seen {
            Some((known, renewed, since)) if known == holder && *renewed == spec.renew_time => {
                since.elapsed() > duration
            }
            _ => {
                self.seen = Some((holder.to_owned(), spec.renew_time.clone(), Instant::now()));
                false
            }
        }
    }

    fn spec(&self, before: Option<&LeaseSpec>, taken: bool) -> LeaseSpec {
        let now = MicroTime(Timestamp::now());
        let transitions = before.and_then(|it| it.lease_transitions).unwrap_or(0);
        let acquired = before.and_then(|it| it.acquire_time.clone()).filter(|_| !taken);
        LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: i32::try_from(self.times.duration.as_secs()).ok(),
            acquire_time: acquired.or_else(|| Some(now.clone())),
            renew_time: Some(now),
            lease_transitions: Some(transitions + i32::from(taken && before.is_some())),
            ..before.cloned().unwrap_or_default()
        }
    }

    /// Releases the Lease, so that another process can lead at once. Nothing is written after this.
    pub async fn give_back(&self) {
        let was_ours = self.gate.is_open();
        self.gate.close();
        self.tell_quietly();
        if !was_ours {
            return;
        }
        let given = async {
            let lease = self.leases.get(&self.name).await?;
            let spec = lease.spec.clone().unwrap_or_default();
            if spec.holder_identity.as_deref() != Some(self.identity.as_str()) {
                return Ok(());
            }
            let spec = LeaseSpec { holder_identity: Some(String::new()), lease_duration_seconds: Some(1), ..spec };
            self.leases
                .replace(&self.name, &PostParams::default(), &Lease { spec: Some(spec), ..lease })
                .await
                .map(drop)
        };
        match tokio::time::timeout(RELEASE_WITHIN, given).await {
            Ok(Ok(())) => tracing::info!("released the lease"),
            Ok(Err(error)) => tracing::warn!(%error, "cannot release the lease; it will expire"),
            Err(_) => tracing::warn!("cannot release the lease in time; it will expire"),
        }
    }

    fn tell_quietly(&self) {
        self.leading.send_replace(false);
    }
}

fn is_conflict(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 409)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_that_allow_two_leaders_or_none_are_refused() {
        let error = |millis: [u64; 3]| {
            let [duration, deadline, period] = millis.map(Duration::from_millis);
            LeaseTimes::new(duration, deadline, period).err().and_then(|it| it.split(':').next())
        };
        assert_eq!(error([137_000, 107_000, 26_000]), None);
        assert_eq!(error([10_500, 10_200, 2_000]), Some("--lease-duration"));
        assert_eq!(error([10_000, 10_000, 2_000]), Some("--lease-renew-deadline"));
        assert_eq!(error([15_000, 10_000, 9_000]), Some("--lease-retry-period"));
    }
}
