//! Finds the durable of a source, checks its settings, and creates it if it is missing.

use std::time::Duration;

use async_nats::jetstream::{
    self, ErrorCode,
    consumer::{self, AckPolicy, Consumer, DeliverPolicy, PriorityPolicy, pull},
    context::{ConsumerInfoErrorKind, GetStreamError, GetStreamErrorKind},
    stream::{ConsumerCreateStrictErrorKind, RetentionPolicy, Stream},
};
use futures::TryStreamExt;

use super::{NatsSource, warnings};
use crate::{fault::Error, link::Link};

/// Minimum `max_ack_pending` of a durable that is created here: the server's own default.
pub(super) const ACK_PENDING_MIN: usize = 1000;

/// With shorter pulls, an idle source would keep the server busy.
const EXPIRES_MIN: Duration = Duration::from_millis(100);

/// Follows each advice that leads to a new durable.
pub(super) const KEEP_THE_DURABLE: &str = "a new durable would read the whole stream again";

impl NatsSource {
    /// Finds the durable, or creates it. The stream must exist.
    pub(super) async fn durable(&self, link: &Link) -> Result<Consumer<pull::Config>, Error> {
        let stream = self.stream(link).await?;
        let found = self.find_durable(&stream).await?;
        self.note_restrictions(&stream, found.as_ref());
        if found.is_some() {
            stream.get_consumer(&self.config.settings.durable).await.map_err(|error| self.error(error))
        } else {
            self.make(&stream).await
        }
    }

    pub(super) async fn stream(&self, link: &Link) -> Result<Stream, Error> {
        link.context.get_stream(&self.config.settings.stream).await.map_err(|error| self.no_stream(link, &error))
    }

    /// An error if the durable exists but is not suitable.
    pub(super) async fn find_durable(&self, stream: &Stream) -> Result<Option<consumer::Info>, Error> {
        match stream.consumer_info(&self.config.settings.durable).await {
            Ok(info) => {
                self.check(&info.config).map_err(|reason| self.error(reason))?;
                Ok(Some(info))
            }
            Err(error) if error.kind() == ConsumerInfoErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.error(error)),
        }
    }

    /// Replaces the warnings of the source, and logs those that are new.
    pub(super) fn note_restrictions(&self, stream: &Stream, durable: Option<&consumer::Info>) {
        let now = warnings::restrictions(&self.config.settings, &stream.cached_info().config, durable);
        let before = std::mem::replace(&mut *self.warnings.lock(), now.clone());
        for warning in now.iter().filter(|it| !before.contains(it)) {
            tracing::warn!(stream = self.config.settings.stream, "{warning}");
        }
    }

    /// Returns a remark on the missing durable, or an error if its stream has no room for it.
    pub(super) async fn check_room(&self, link: &Link, stream: &Stream) -> Result<String, Error> {
        let (settings, info) = (&self.config.settings, stream.cached_info());
        let count = info.state.consumer_count;
        if usize::try_from(info.config.max_consumers).is_ok_and(|max| max > 0 && count >= max) {
            return Err(self.error("it cannot be created, because the stream has reached its max_consumers"));
        }
        let remark = format!(
            "durable \"{}\" does not exist yet; a worker will try to create it, and read the stream from its start",
            settings.durable
        );
        if info.config.retention != RetentionPolicy::WorkQueue || count == 0 {
            return Ok(remark);
        }
        let listing = stream.consumers().try_collect::<Vec<_>>();
        let others = match link.unless_denied(|it| it.stops("API.CONSUMER.LIST"), listing).await {
            Ok(others) => others.map_err(|error| self.error(error))?,
            Err(denied) => {
                return Ok(format!(
                    "{remark}; the other consumers of the work queue were not checked: for that, {denied}"
                ));
            }
        };
        let own = settings.filter_subject.as_deref().unwrap_or(">");
        for other in others {
            let theirs = filters(&other.config);
            if theirs.is_empty() || theirs.iter().any(|filter| overlap(filter, own)) {
                return Err(self.error(format!(
                    "it cannot be created: the stream is a work queue, and consumer \"{}\" has some of its subjects",
                    other.name
                )));
            }
        }
        Ok(remark)
    }

    fn no_stream(&self, link: &Link, error: &GetStreamError) -> Error {
        match error.kind() {
            GetStreamErrorKind::JetStream(refusal) if refusal.code() == 404 => {
                match link.own_domain(&self.config.connection) {
                    Some(domain) => self.error(format!(
                        "the stream does not exist in JetStream domain \"{domain}\"; create it, or set nats.domain"
                    )),
                    None => self.error("the stream does not exist; create it"),
                }
            }
            GetStreamErrorKind::Request if self.config.connection.settings.domain.is_some() => self.error(format!(
                "no response from JetStream; check nats.domain and the leaf node's connection ({error})"
            )),
            GetStreamErrorKind::Request if link.client.server_info().jetstream => {
                self.error(format!("no response from JetStream; it may have no leader ({error})"))
            }
            GetStreamErrorKind::Request => {
                self.error(format!("no response from JetStream; a source cannot read core NATS ({error})"))
            }
            _ => self.error(error),
        }
    }

    fn check(&self, found: &consumer::Config) -> Result<(), String> {
        if found.deliver_subject.is_some() {
            return Err("it is a push consumer; a pull consumer is needed".to_owned());
        }
        if found.ack_policy != AckPolicy::Explicit {
            return Err(
                "its ack policy is not explicit, so a message would count as handled before it is stored".to_owned()
            );
        }
        if found.max_deliver > 0 {
            return Err(format!(
                "it drops a message after {} deliveries (max_deliver), and the database may be down for longer; set max_deliver to -1",
                found.max_deliver
            ));
        }
        if found.headers_only {
            return Err("it delivers no bodies (headers_only); set headers_only to false".to_owned());
        }
        if found.priority_policy != PriorityPolicy::None {
            return Err("it delivers only to priority groups; remove priority_groups and priority_policy".to_owned());
        }
        if !found.max_expires.is_zero() && found.max_expires < EXPIRES_MIN {
            return Err(format!("it lets a pull wait only {:?}; raise max_expires to 5s", found.max_expires));
        }
        let Some(wanted) = &self.config.settings.filter_subject else { return Ok(()) };
        let single = found.filter_subject == *wanted || found.filter_subjects == [wanted.clone()];
        if single {
            return Ok(());
        }
        Err(format!(
            "it has another filter than \"{wanted}\"; edit the durable to set that filter ({KEEP_THE_DURABLE})"
        ))
    }

    /// Starts at the beginning of the stream.
    async fn make(&self, stream: &Stream) -> Result<Consumer<pull::Config>, Error> {
        let config = pull::Config {
            durable_name: Some(self.config.settings.durable.clone()),
            deliver_policy: DeliverPolicy::All,
            ack_policy: AckPolicy::Explicit,
            ack_wait: self.config.settings.ack_wait,
            filter_subject: self.config.settings.filter_subject.clone().unwrap_or_default(),
            max_ack_pending: i64::try_from(self.config.settings.batch_size.max(ACK_PENDING_MIN)).unwrap_or(i64::MAX),
            ..pull::Config::default()
        };
        let made = match stream.create_consumer_strict(config.clone()).await {
            // The stream, the account or the server has a lower limit, which the server then sets by itself.
            Err(error) if exceeds_ack_limit(&error.kind()) => {
                stream.create_consumer_strict(pull::Config { max_ack_pending: 0, ..config }).await
            }
            made => made,
        };
        let made = made.map_err(|error| self.error(error))?;
        tracing::info!(stream = %self.config.settings.stream, durable = %self.config.settings.durable, "created the durable consumer");
        Ok(made)
    }
}

fn exceeds_ack_limit(error: &ConsumerCreateStrictErrorKind) -> bool {
    let ConsumerCreateStrictErrorKind::JetStream(refusal) = error else { return false };
    refusal.error_code() == ErrorCode::CONSUMER_MAX_PENDING_ACK_EXCESS
}

/// The subjects to which a durable is limited.
pub(super) fn filters(durable: &consumer::Config) -> Vec<&str> {
    let all = durable.filter_subjects.iter().chain([&durable.filter_subject]);
    all.map(String::as_str).filter(|filter| !matches!(*filter, "" | ">")).collect()
}

/// Whether some subject matches both patterns.
pub(super) fn overlap(left: &str, right: &str) -> bool {
    let (mut left, mut right) = (left.split('.'), right.split('.'));
    loop {
        match (left.next(), right.next()) {
            (None, None) | (Some(">"), Some(_)) | (Some(_), Some(">")) => return true,
            (Some(one), Some(other)) if one == other || one == "*" || other == "*" => {}
            _ => return false,
        }
    }
}

/// Whether the filters of a durable, if any, name every subject of its stream.
pub(super) fn has_all_subjects(durable: &consumer::Config, stream: &jetstream::stream::Config) -> bool {
    let (filters, subjects) = (filters(durable), &stream.subjects);
    filters.is_empty() || (!subjects.is_empty() && subjects.iter().all(|subject| filters.contains(&subject.as_str())))
}
