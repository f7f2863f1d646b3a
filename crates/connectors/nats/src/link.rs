//! One connection to a server of the list, and the signal that it is lost.
//!
//! Invariants:
//! - Opening ends within [`CONNECT_TIMEOUT`], even if the server accepts the connection and sends nothing.
//! - A link never comes back. The client library must not reconnect, so everything sent on a link has one outcome.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_nats::{
    AuthError, Client, ConnectErrorKind, ConnectOptions, Event, ServerAddr, ServerError,
    jetstream::{Context, context::ContextBuilder},
};
use rand::seq::SliceRandom;
use tokio::{
    sync::watch,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    config::{CONNECT_TIMEOUT, ConnectionConfig, PING_INTERVAL},
    fault::Error,
    login::Credentials,
    permission::Denied,
    subjects::Subjects,
};

/// Maximum number of publishes without acknowledgement in progress on one connection. More wait.
const UNACKNOWLEDGED_MAX: usize = 16_384;

/// Maximum number of subjects remembered as forbidden.
const FORBIDDEN_MAX: usize = 1000;

/// How much longer than for the login a server may take to deny a message.
const DENIAL_WAIT: Duration = Duration::from_millis(250);

/// How long a clean close may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// An open connection.
pub(crate) struct Link {
    pub(crate) client: Client,
    pub(crate) context: Context,
    /// How long a message to core NATS waits for its denial.
    pub(crate) denial_wait: Duration,
    shared: Arc<Shared>,
}

/// What the client library reports apart from responses.
#[derive(Default)]
struct Shared {
    lost: CancellationToken,
    /// Whether the one login of this link is done.
    once: AtomicBool,
    /// What the server has denied, with its message.
    denials: watch::Sender<HashMap<Denied, String>>,
    subjects: Subjects,
}

impl Link {
    /// Connects to one of the servers, in random order, and logs in with the current credentials. Requests to the
    /// JetStream API and acknowledgements wait for `patience`.
    pub(crate) async fn open(config: &ConnectionConfig, patience: Duration) -> Result<Self, Error> {
        let mut servers = servers(&config.settings.servers)?;
        servers.shuffle(&mut rand::rng());
        let credentials = Arc::new(Credentials::read(&config.settings.login)?);
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let each = CONNECT_TIMEOUT / u32::try_from(servers.len()).unwrap_or(u32::MAX).max(1);
        let mut last = Error::Servers("it contains no server".to_owned());
        for server in servers {
            let peer = format!("{}:{}", server.host(), server.port());
            let shared = Arc::new(Shared::default());
            // The client library gives each address of a name the whole limit. A dead one must leave time for the next.
            let found = timeout_at(deadline, tokio::net::lookup_host((server.host(), server.port()))).await;
            let addresses = found.ok().and_then(Result::ok).map_or(1, Iterator::count);
            let limit = each / u32::try_from(addresses).unwrap_or(u32::MAX).max(1);
            let connecting = options(config, credentials.clone(), limit, shared.clone())?;
            let began = Instant::now();
            match timeout_at(deadline, connecting.connect(server)).await {
                Ok(Ok(client)) => return Ok(Self::on(client, config, shared, patience, began.elapsed())),
                Ok(Err(error)) => last = refused(&error, config, &credentials, peer),
                Err(_) => {
                    return Err(Error::Unreachable {
                        peer,
                        reason: format!("no response within {} s", CONNECT_TIMEOUT.as_secs()),
                    });
                }
            }
        }
        Err(last)
    }

    fn on(
        client: Client,
        config: &ConnectionConfig,
        shared: Arc<Shared>,
        patience: Duration,
        login_took: Duration,
    ) -> Self {
        shared.once.store(true, SeqCst);
        let context = ContextBuilder::new()
            .timeout(patience)
            .ack_timeout(patience)
            .max_ack_inflight(UNACKNOWLEDGED_MAX)
            .backpressure_on_inflight(true);
        let context = match &config.settings.domain {
            Some(domain) => context.domain(domain).build(client.clone()),
            None => context.build(client.clone()),
        };
        Self { client, context, denial_wait: login_took + DENIAL_WAIT, shared }
    }

    /// Whether the link is still connected, as far as is known.
    pub(crate) fn is_up(&self) -> bool {
        !self.shared.lost.is_cancelled()
    }

    /// The server's own JetStream domain, if the manifest names none. Streams of other domains then receive what is
    /// published, but cannot be looked up.
    pub(crate) fn own_domain(&self, config: &ConnectionConfig) -> Option<String> {
        self.client.server_info().domain.filter(|domain| !domain.is_empty() && config.settings.domain.is_none())
    }

    /// Resolves when the connection is lost.
    pub(crate) async fn lost(&self) {
        self.shared.lost.cancelled().await;
    }

    /// The server's message, if it reported that publishing to this subject is forbidden. Returns it once.
    pub(crate) fn forbidden(&self, subject: &str) -> Option<String> {
        let mut message = None;
        self.shared.denials.send_modify(|denials| message = denials.remove(&Denied::Publish(subject.to_owned())));
        message
    }

    pub(crate) fn subjects(&self) -> &Subjects {
        &self.shared.subjects
    }

    /// Whether the user may not receive responses.
    pub(crate) fn is_deaf(&self) -> bool {
        self.shared.denials.borrow().contains_key(&Denied::Subscribe)
    }

    /// Runs `work` until the link has had a denial that `matters`. A denied request would wait for its time-out.
    pub(crate) async fn unless_denied<T>(
        &self,
        matters: impl Fn(&Denied) -> bool,
        work: impl Future<Output = T>,
    ) -> Result<T, Denied> {
        let mut denials = self.shared.denials.subscribe();
        let denial = async {
            let all = denials.wait_for(|all| all.keys().any(&matters)).await.ok()?;
            all.keys().find(|it| matters(it)).cloned()
        };
        tokio::select! {
            biased;
            Some(denied) = denial => Err(denied),
            result = work => Ok(result),
        }
    }

    /// Writes what is still in the buffer.
    pub(crate) async fn close(&self) {
        let _ = timeout(CLOSE_TIMEOUT, self.client.flush()).await;
    }
}

impl Shared {
    fn hear(&self, event: &Event) {
        match event {
            Event::Disconnected | Event::Closed => self.lost.cancel(),
            Event::ServerError(ServerError::Other(text)) => {
                if let Some(denied) = Denied::parse(text) {
                    self.record(denied, text);
                }
                // The server puts a subject into quotes, and that may have come from a message.
                tracing::warn!(error = text.split('"').next(), "the NATS server reports an error");
            }
            _ => {}
        }
    }

    fn record(&self, denied: Denied, message: &str) {
        let is_deaf = denied == Denied::Subscribe;
        if let Denied::Publish(subject) = &denied {
            self.subjects.deny(subject);
        }
        self.denials.send_modify(|denials| {
            if denials.len() >= FORBIDDEN_MAX {
                denials.clear();
            }
            denials.insert(denied, message.to_owned());
        });
        // The client library subscribes to responses only once, so a later permission would not help this link.
        if is_deaf {
            self.lost.cancel();
        }
    }
}

/// Errors never contain the value, which may contain a password.
fn servers(list: &str) -> Result<Vec<ServerAddr>, Error> {
    let servers: Vec<ServerAddr> = list
        .split(',')
        .map(str::trim)
        .filter(|server| !server.is_empty())
        .enumerate()
        .map(|(at, server)| {
            server
                .parse()
                .ok()
                .filter(|server: &ServerAddr| !server.host().is_empty() && !server.is_websocket())
                .filter(|_| !queuebox_core::secret::has_at_after_host(server))
                .ok_or_else(|| Error::Servers(format!("entry {} must be an address such as nats://host:4222", at + 1)))
        })
        .collect::<Result<_, _>>()?;
    if servers.is_empty() {
        return Err(Error::Servers("it contains no server".to_owned()));
    }
    Ok(servers)
}

fn options(
    config: &ConnectionConfig,
    credentials: Arc<Credentials>,
    limit: Duration,
    shared: Arc<Shared>,
) -> Result<ConnectOptions, Error> {
    let (gate, ear) = (shared.clone(), shared);
    let mut options = ConnectOptions::with_auth_callback(move |nonce| {
        // The client library tries once more when a connection is lost. It gets no credentials then.
        let answer = if gate.once.load(SeqCst) {
            Err(AuthError::new("a lost connection is not reused"))
        } else {
            credentials.respond(&nonce)
        };
        std::future::ready(answer)
    })
    .max_reconnects(1)
    .ignore_discovered_servers()
    .connection_timeout(limit)
    .ping_interval(PING_INTERVAL)
    .request_timeout(Some(CONNECT_TIMEOUT))
    .name(&config.name)
    .event_callback(move |event| {
        ear.hear(&event);
        std::future::ready(())
    });
    if let Some(tls) = &config.settings.tls {
        options = options.require_tls(true).tls_client_config(queuebox_tls::client_config(tls)?);
    }
    Ok(if config.settings.tls_first { options.tls_first() } else { options })
}

fn refused(error: &async_nats::ConnectError, config: &ConnectionConfig, login: &Credentials, peer: String) -> Error {
    let reason = error.to_string();
    match error.kind() {
        ConnectErrorKind::AuthorizationViolation | ConnectErrorKind::Authentication => {
            Error::Login { peer, user: login.user(), reason: error.kind().to_string() }
        }
        _ if !config.settings.tls_first && reason.contains("expected INFO") => {
            Error::Unreachable { peer, reason: format!("{reason}; if the server has handshake_first, set tlsFirst") }
        }
        _ => Error::Unreachable { peer, reason },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_a_list_and_never_repeated_in_an_error() {
        let list = servers(" nats://a:1, b ,tls://[::1]:4333,").expect("three servers");
        let peers: Vec<_> = list.iter().map(|server| (server.host().to_owned(), server.port())).collect();
        assert_eq!(peers, [("a".to_owned(), 1), ("b".to_owned(), 4222), ("::1".to_owned(), 4333)]);
        for bad in [
            "",
            " , ",
            "http://u:canary-7731@h",
            "nats://u:canary-7731@:x",
            "ws://canary-7731",
            "nats://u:p@canary/7731@h",
        ] {
            let error = servers(bad).expect_err(bad);
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
    }
}
