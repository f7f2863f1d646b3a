//! A Pub/Sub subscription as a source.
//!
//! ```text
//!   pull ──► store, and extend the deadline meanwhile ──► acknowledge what is stored
//! ```
//!
//! Several of these loops run at the same time. A subscription with ordering still keeps its order, because it has only one
//! batch of a key outstanding.

mod received;
mod requests;

use std::{
    collections::HashSet,
    convert::Infallible,
    sync::{Arc, OnceLock},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::{BoxFuture, join_all};
use queuebox_connect::{End, Health, Receive, STOP_GRACE, admit_through_outage, not_stored, run_source};
use queuebox_core::{
    Fault,
    ports::{Admission, Intake, Source, source::SourceHealth},
    redact::redact,
    retry::Backoff,
    settings::pubsub::SourceSettings,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use self::received::Pulled;
use crate::{
    client::Client,
    fault::{Error, Kind},
    target::{SUBSCRIPTION, Target},
};

/// A subscription's own deadline is at least 10 s. Most batches are stored within this time, and need no extension.
const FIRST_EXTENSION_AFTER: Duration = Duration::from_millis(500);

pub struct PubSubSource(Subscriber);

struct Subscriber {
    settings: SourceSettings,
    subscription: Arc<Target>,
    health: Health,
    /// Has a receiver for each loop that cannot store its messages. No loop pulls more until all are gone.
    blocked: watch::Sender<()>,
}

impl PubSubSource {
    /// Creates a source that connects when it runs.
    pub fn new(settings: SourceSettings) -> Self {
        let subscription = Arc::new(Target::new(SUBSCRIPTION, &settings.subscription));
        let health = Health::of("subscription", &subscription.name);
        Self(Subscriber { settings, subscription, health, blocked: watch::Sender::new(()) })
    }
}

impl Subscriber {
    /// Runs one of the loops. When it fails, the others store what they have and end too.
    async fn poll(&self, client: &Client, intake: &dyn Intake, ending: &CancellationToken) -> Result<(), Error> {
        let _ends_the_others = ending.drop_guard_ref();
        let mut backoff = Backoff::storing();
        while let Some(messages) = ending.run_until_cancelled(self.pull(client)).await.transpose()? {
            if !messages.is_empty() {
                self.store(client, intake, &messages, &mut backoff).await?;
            }
        }
        Ok(())
    }

    async fn pull(&self, client: &Client) -> Result<Vec<Pulled>, Error> {
        self.blocked.closed().await;
        // Only a response shows that the source is up, so the first pull does not wait for messages.
        let may_wait = self.health.get() == SourceHealth::Up;
        let messages = requests::pull(client, self.settings.batch_size, may_wait).await?;
        if self.blocked.is_closed() && self.health.up() {
            tracing::info!(subscription = self.subscription.name, "receiving from Pub/Sub");
        }
        Ok(messages)
    }

    /// Acknowledges what the inbox has. The other messages come again after a pause.
    async fn store(
        &self,
        client: &Client,
        intake: &dyn Intake,
        messages: &[Pulled],
        backoff: &mut Backoff,
    ) -> Result<(), Error> {
        let subscription = self.subscription.name.as_str();
        let outcome = Outcome::of(messages, self.admit(client, intake, messages).await);
        match requests::acknowledge(client, &outcome.stored).await {
            // With exactly-once delivery, Pub/Sub refuses a late acknowledgement. The inbox drops and counts the repeats.
            Err(error) if error.kind == Kind::Invalid => {
                let count = outcome.stored.len();
                tracing::warn!(subscription, count, "acknowledged too late, so stored messages may come again");
            }
            result => result?,
        }
        let Some(fault) = outcome.fault else {
            backoff.reset();
            return Ok(());
        };
        let _blocked = self.blocked.subscribe();
        let pause = backoff.pause_without_jitter();
        tracing::warn!(subscription, reason = redact(&fault.detail), "cannot store a message, leaving it in Pub/Sub");
        self.health.cannot_store(pause, &fault);
        requests::reserve(client, &outcome.returned, pause).await?;
        sleep(pause).await;
        Ok(())
    }

    /// Hands the messages to the intake, and keeps them for as long as the database is down.
    async fn admit(&self, client: &Client, intake: &dyn Intake, messages: &[Pulled]) -> Vec<Admission> {
        let blocked = OnceLock::new();
        let down = |reason: &str| {
            blocked.get_or_init(|| self.blocked.subscribe());
            self.health.down(reason);
        };
        let received = |message: &Pulled| message.received(&self.subscription.name);
        tokio::select! {
            admissions = admit_through_outage(intake, messages, received, down) => admissions,
            never = self.keep_reserved(client, messages) => match never {},
        }
    }

    async fn keep_reserved(&self, client: &Client, messages: &[Pulled]) -> Infallible {
        sleep(FIRST_EXTENSION_AFTER).await;
        let ids: Vec<&str> = messages.iter().map(|message| message.ack_id.as_str()).collect();
        loop {
            if let Err(error) = requests::reserve(client, &ids, self.settings.ack_deadline).await {
                let reason = error.without_messages().fault(&self.subscription).detail;
                tracing::warn!(reason, "cannot extend the acknowledgement deadline, so messages may come again");
            }
            sleep(self.settings.ack_deadline / 4).await;
        }
    }
}

/// The acknowledgement ids of a batch, divided by what became of their messages.
#[derive(Default)]
struct Outcome<'a> {
    stored: Vec<&'a str>,
    returned: Vec<&'a str>,
    /// Why the first returned message was not stored.
    fault: Option<Fault>,
}

impl<'a> Outcome<'a> {
    /// A key must be acknowledged in order, so its messages after a failed one are returned too.
    fn of(messages: &'a [Pulled], admissions: Vec<Admission>) -> Self {
        let mut outcome = Self::default();
        let mut failed_keys = HashSet::new();
        let mut admissions = admissions.into_iter();
        for message in messages {
            let fault = not_stored(admissions.next());
            if fault.is_some() || message.key().is_some_and(|key| failed_keys.contains(key)) {
                failed_keys.extend(message.key());
                outcome.returned.push(&message.ack_id);
                outcome.fault = outcome.fault.or(fault);
            } else {
                outcome.stored.push(&message.ack_id);
            }
        }
        outcome
    }
}

impl Receive for Subscriber {
    type Link = Client;
    /// The reason that was logged last.
    type State = String;
    type Error = Error;

    fn health(&self) -> &Health {
        &self.health
    }

    async fn connect(&self) -> Result<Client, Error> {
        Client::open(self.subscription.clone()).await
    }

    async fn serve(
        &self,
        client: Client,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        logged: &mut String,
    ) -> End<Error> {
        let ending = stop.child_token();
        let loops = join_all((0..self.settings.concurrency).map(|_| self.poll(&client, intake.as_ref(), &ending)));
        let grace = async {
            stop.cancelled().await;
            sleep(STOP_GRACE).await;
        };
        let results = tokio::select! {
            results = loops => results,
            () = grace => return End::Stopped,
        };
        if self.health.get() == SourceHealth::Up {
            backoff.reset();
            logged.clear();
        }
        results.into_iter().find_map(Result::err).map_or(End::Stopped, End::Failed)
    }

    fn report(&self, error: Error, logged: &mut String) -> String {
        let reason = error.without_messages().fault(&self.subscription).detail;
        if reason != *logged {
            tracing::warn!(reason, "cannot receive from Pub/Sub, retrying");
            logged.clone_from(&reason);
        }
        reason
    }
}

#[async_trait]
impl Source for PubSubSource {
    fn kind(&self) -> &'static str {
        "pubsub"
    }

    async fn run(&self, intake: Arc<dyn Intake>, stop: BoxFuture<'static, ()>) {
        run_source(&self.0, intake, stop).await;
    }

    fn health(&self) -> SourceHealth {
        self.0.health.get()
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        let subscription = &self.0.subscription;
        Client::examine(subscription.clone()).await.map(Some).map_err(|error| error.fault(subscription))
    }
}
