//! The AWS identity of the worker: the credentials of the SDK's usual chain, or of a role that they may assume.
//!
//! Invariants:
//! - Credentials are renewed before they expire. While that fails or takes long, the old ones are used.
//! - No error and no `Debug` has a secret.

use std::{
    fmt,
    sync::{Arc, Weak},
    time::{Duration, SystemTime},
};

use aws_config::{BehaviorVersion, Region, SdkConfig, sts::AssumeRoleProvider};
use aws_credential_types::{
    Credentials,
    provider::{ProvideCredentials, SharedCredentialsProvider, error::CredentialsError, future},
};
use parking_lot::Mutex;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep, timeout},
};

use crate::fault::causes;

/// Credentials are renewed this long before they expire, and this often if they don't say when.
const RENEWAL: Duration = Duration::from_secs(5 * 60);

/// Least pause between renewals: a provider may fail, or hand out the same credentials until they expire.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);

/// Longest wait for a provider.
const LOAD_MAX: Duration = Duration::from_secs(15);

/// An identity in a region. Cheap to clone.
#[derive(Clone)]
pub struct Identity(Arc<Shared>);

struct Shared {
    region: String,
    role_arn: Option<String>,
    /// Replaces the chain.
    given: Option<SharedCredentialsProvider>,
    loaded: OnceCell<(SdkConfig, Option<SharedCredentialsProvider>)>,
    /// The last credentials and when to renew them, or why there are none.
    current: Mutex<Result<(Credentials, Instant), String>>,
    renewing: Arc<tokio::sync::Mutex<()>>,
}

impl Identity {
    /// With the credentials of the SDK's usual chain, which is asked when they are first needed.
    pub fn new(region: &str, role_arn: Option<&str>) -> Self {
        Self::of(region, role_arn, None)
    }

    /// With these credentials, for tests and measurements. The chain is never asked.
    pub fn with_credentials(region: &str, credentials: impl ProvideCredentials + 'static) -> Self {
        Self::of(region, None, Some(SharedCredentialsProvider::new(credentials)))
    }

    fn of(region: &str, role_arn: Option<&str>, given: Option<SharedCredentialsProvider>) -> Self {
        Self(Arc::new(Shared {
            region: region.to_owned(),
            role_arn: role_arn.map(str::to_owned),
            given,
            loaded: OnceCell::new(),
            current: Mutex::new(Err("no AWS credentials yet".to_owned())),
            renewing: Arc::default(),
        }))
    }

    pub(crate) fn region(&self) -> &str {
        &self.0.region
    }

    pub(crate) async fn sdk_config(&self) -> &SdkConfig {
        &self.loaded().await.0
    }

    async fn loaded(&self) -> &(SdkConfig, Option<SharedCredentialsProvider>) {
        let load = async {
            let mut loader = aws_config::defaults(BehaviorVersion::latest()).region(Region::new(self.0.region.clone()));
            if let Some(given) = &self.0.given {
                loader = loader.credentials_provider(given.clone());
            }
            let config = loader.load().await;
            let Some(role) = &self.0.role_arn else { return (config.clone(), config.credentials_provider()) };
            let assumed = AssumeRoleProvider::builder(role).session_name("queuebox").configure(&config).build().await;
            (config, Some(SharedCredentialsProvider::new(assumed)))
        };
        self.0.loaded.get_or_init(|| Box::pin(load)).await
    }

    /// Credentials that are valid now. Waits only if there are none.
    pub(crate) async fn credentials(&self) -> Result<Credentials, String> {
        if let Ok(credentials) = self.cached() {
            let is_due = self.0.current.lock().as_ref().is_ok_and(|(_, renew_at)| Instant::now() >= *renew_at);
            if is_due && let Ok(turn) = self.0.renewing.clone().try_lock_owned() {
                let identity = self.clone();
                tokio::spawn(async move {
                    if let Err(reason) = Box::pin(identity.renew()).await {
                        tracing::warn!(reason, "cannot renew the AWS credentials, using them until they expire");
                    }
                    drop(turn);
                });
            }
            return Ok(credentials);
        }
        let _turn = self.0.renewing.lock().await;
        match self.cached() {
            Ok(credentials) => Ok(credentials),
            Err(_) => Box::pin(self.renew()).await,
        }
    }

    /// The last credentials, unless they have expired.
    pub(crate) fn cached(&self) -> Result<Credentials, String> {
        let (credentials, _) = self.0.current.lock().clone()?;
        if credentials.expiry().is_some_and(|expiry| expiry <= now()) {
            return Err("the AWS credentials have expired".to_owned());
        }
        Ok(credentials)
    }

    /// After AWS has refused the credentials: the next request gets new ones.
    pub(crate) fn forget(&self) {
        *self.0.current.lock() = Err("AWS has refused the credentials".to_owned());
    }

    /// Renews the credentials soon, because a database or broker has refused a token that they signed. They stay in use
    /// until then, so that errors keep the server's reason.
    pub fn report_refusal(&self) {
        if let Ok((_, renew_at)) = &mut *self.0.current.lock() {
            *renew_at = (*renew_at).min(Instant::now() + RENEWAL_PAUSE);
        }
    }

    /// Keeps [`Identity::cached`] valid for as long as the identity is in use.
    pub(crate) fn keep_renewed(&self) {
        let shared: Weak<Shared> = Arc::downgrade(&self.0);
        tokio::spawn(async move {
            loop {
                sleep(RENEWAL_PAUSE).await;
                let Some(shared) = shared.upgrade() else { return };
                // The next user of the credentials gets the reason.
                let _ = Self(shared).credentials().await;
            }
        });
    }

    async fn renew(&self) -> Result<Credentials, String> {
        let result = self.load().await;
        let usable = result.clone().or_else(|reason| self.cached().map_err(|_| reason));
        *self.0.current.lock() = usable.map(|credentials| {
            let left = credentials.expiry().map(|expiry| expiry.duration_since(now()).unwrap_or_default());
            let pause = left.map_or(RENEWAL, |left| left.saturating_sub(RENEWAL));
            (credentials, Instant::now() + pause.max(RENEWAL_PAUSE))
        });
        result
    }

    async fn load(&self) -> Result<Credentials, String> {
        let what = match &self.0.role_arn {
            Some(role) => format!("cannot assume the role {role}"),
            None => "no AWS credentials".to_owned(),
        };
        let provider = self.loaded().await.1.as_ref().ok_or_else(|| what.clone())?;
        match timeout(LOAD_MAX, provider.provide_credentials()).await {
            Ok(Ok(credentials)) => Ok(credentials),
            Ok(Err(CredentialsError::CredentialsNotLoaded(_))) => Err(format!(
                "{what}; give the pod a role with EKS Pod Identity or IRSA, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            )),
            Ok(Err(error)) => Err(format!("{what} ({})", causes(&error))),
            Err(_) => Err(format!("{what} (no response within {}s)", LOAD_MAX.as_secs())),
        }
    }
}

impl ProvideCredentials for Identity {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async { self.credentials().await.map_err(CredentialsError::provider_error) })
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("region", &self.0.region).field("role_arn", &self.0.role_arn).finish()
    }
}

#[expect(clippy::disallowed_methods, reason = "AWS compares signatures and credentials with the time of day")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use aws_credential_types::credential_fn::provide_credentials_fn;

    use super::*;

    /// Its keys are called 0, 1, 2 and so on, and last an hour. The call with the number `failing` fails.
    fn counting(failing: usize) -> Identity {
        let calls = Arc::new(AtomicUsize::new(0));
        let provider = provide_credentials_fn(move || {
            let call = calls.fetch_add(1, SeqCst);
            let credentials = Credentials::new(call.to_string(), "s", None, Some(now() + RENEWAL * 12), "test");
            async move { if call == failing { Err(CredentialsError::provider_error("away")) } else { Ok(credentials) } }
        });
        Identity::with_credentials("eu-west-1", provider)
    }

    #[tokio::test]
    async fn credentials_are_renewed_before_they_expire_and_outlast_a_failed_renewal() {
        let identity = counting(1);
        let key = || identity.cached().unwrap().access_key_id().to_owned();
        identity.credentials().await.unwrap();
        identity.credentials().await.unwrap();
        for expected in ["0", "2"] {
            identity.0.current.lock().as_mut().unwrap().1 = Instant::now();
            assert_eq!(identity.credentials().await.unwrap().access_key_id(), "0");
            drop(identity.0.renewing.lock().await);
            assert_eq!(key(), expected);
        }
    }

    #[tokio::test]
    async fn a_refused_database_login_brings_the_renewal_forward() {
        let identity = counting(usize::MAX);
        let password = crate::tokens::database_password(identity.clone(), "db", 1, queuebox_core::Secret::fixed("app"));
        password.await.unwrap().report_refusal();
        assert!(identity.0.current.lock().as_ref().unwrap().1 <= Instant::now() + RENEWAL_PAUSE);
    }

    #[tokio::test]
    async fn expired_credentials_are_never_used() {
        let identity = counting(0);
        let expired = Credentials::new("old", "s", None, Some(SystemTime::UNIX_EPOCH), "test");
        *identity.0.current.lock() = Ok((expired, Instant::now() + RENEWAL));
        assert_eq!(identity.credentials().await.unwrap_err(), "no AWS credentials (away)");
        assert_eq!(identity.credentials().await.unwrap().access_key_id(), "1");
    }
}
