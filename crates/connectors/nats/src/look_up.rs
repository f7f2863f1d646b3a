//! Asks JetStream about the stream of a subject. A publish gets the same response whether no stream has its subject or
//! the stream has no leader, and only the first may be the fault of the message.

use async_nats::jetstream::{context::GetStreamByNameErrorKind, stream::ClusterInfo};
use tokio::time::{Instant, timeout_at};

use crate::{link::Link, permission::Denied};

pub(crate) const NO_LEADER: &str = "it has no leader; a majority of its replicas must be running";

pub(crate) enum Found {
    Stream(String),
    NoStream,
    /// JetStream cannot tell, for this reason.
    Unavailable(String),
    /// The user may not ask.
    Forbidden(Denied),
}

pub(crate) async fn stream_of(link: &Link, subject: &str, deadline: Instant) -> Found {
    let asking = link.unless_denied(|it| it.stops("API.STREAM.NAMES"), link.context.stream_by_subject(subject));
    let reason = match timeout_at(deadline, asking).await {
        Ok(Err(denied)) => return Found::Forbidden(denied),
        Ok(Ok(Ok(name))) => return Found::Stream(name),
        Ok(Ok(Err(error))) if error.kind() == GetStreamByNameErrorKind::NotFound => return Found::NoStream,
        Ok(Ok(Err(error))) => error.to_string(),
        Err(_) => "no response".to_owned(),
    };
    Found::Unavailable(format!("JetStream has no leader, or is off for this account ({reason})"))
}

/// Why a stream that exists can confirm no message, if there is a reason.
pub(crate) async fn problem_of(link: &Link, stream: &str, deadline: Instant) -> Result<Option<String>, Denied> {
    let asking = link.unless_denied(|it| it.stops("API.STREAM.INFO"), link.context.get_stream(stream));
    let reason = match timeout_at(deadline, asking).await {
        Ok(Err(denied)) => return Err(denied),
        Ok(Ok(Ok(found))) => match found.cached_info() {
            info if lacks_leader(info.cluster.as_ref()) => NO_LEADER.to_owned(),
            info if info.config.sealed => "it is sealed, and takes no more messages".to_owned(),
            info if info.config.no_ack => "it acknowledges no message; set no_ack to false".to_owned(),
            _ => return Ok(None),
        },
        Ok(Ok(Err(error))) => error.to_string(),
        Err(_) => NO_LEADER.to_owned(),
    };
    Ok(Some(format!("stream \"{stream}\": {reason}")))
}

pub(crate) fn lacks_leader(cluster: Option<&ClusterInfo>) -> bool {
    cluster.is_some_and(|cluster| cluster.leader.is_none() && !cluster.replicas.is_empty())
}
