//! Asks the server whether the user may read a durable, without taking or acknowledging a message.
//!
//! NATS lists no permissions, but it checks the subject of a request before the body. So an invalid request shows the
//! permission, and changes nothing.

use std::time::Duration;

use tokio::time::timeout;

use crate::{
    config::SourceConfig,
    link::Link,
    permission::{ACK_PREFIX, Denied},
};

/// Neither JSON nor a kind of acknowledgement.
const INVALID: &str = "{";
/// The server denies at once, so a request that only lacks its response is permitted.
const RESPONSE_MAX: Duration = Duration::from_secs(2);

const PULL: &str = "CONSUMER.MSG.NEXT";

/// Whether a source cannot work with this denial. It reads single messages only to recover from an invalid one.
pub(super) fn is_fatal(denied: &Denied) -> bool {
    *denied == Denied::Subscribe || !denied.stops("API.STREAM.MSG.GET")
}

/// The denied subject, if a new connection would use it only after it has reported the source as up.
pub(super) fn used_while_up(denied: &Denied) -> Option<String> {
    match denied {
        Denied::Publish(subject) if subject.starts_with(ACK_PREFIX) || denied.stops(PULL) => Some(subject.clone()),
        _ => None,
    }
}

/// Sends an invalid request. The link records a denial.
pub(super) async fn try_subject(link: &Link, subject: String) {
    let _ = timeout(RESPONSE_MAX, link.client.request(subject, INVALID.into())).await;
}

/// Tries the requests that a worker would send. `Ok` has a warning, if the result depends on a setting of the server.
pub(super) async fn examine(link: &Link, config: &SourceConfig, has_durable: bool) -> Result<Option<String>, Denied> {
    let durable = format!("{}.{}", config.settings.stream, config.settings.durable);
    let api = config.connection.settings.domain.as_ref().map_or("$JS.API".to_owned(), |it| format!("$JS.{it}.API"));
    let demand = |subject| link.unless_denied(is_fatal, try_subject(link, subject));
    if !has_durable {
        let filter = config.settings.filter_subject.as_ref().map(|it| format!(".{it}")).unwrap_or_default();
        demand(format!("{api}.CONSUMER.CREATE.{durable}{filter}")).await?;
    }
    demand(format!("{api}.{PULL}.{durable}")).await?;
    let Err(denied) = demand(format!("{ACK_PREFIX}{durable}.1.1.1.0.0")).await else { return Ok(None) };
    // The second form has the domain and a hash of the account. Only a delivery shows which form the server uses.
    let second_form = try_subject(link, format!("{ACK_PREFIX}_._.{durable}.1.1.1.0.0"));
    match link.unless_denied(|it| *it != denied, second_form).await {
        Ok(()) => Ok(Some(format!("{denied}, unless the server has the feature flag js_ack_fc_v2"))),
        Err(_) => Err(denied),
    }
}
