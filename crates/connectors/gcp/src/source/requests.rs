//! The requests of a source.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::received::Pulled;
use crate::{
    client::{Client, RESPONSE_MAX},
    fault::{Error, Kind},
};

/// The server decides how long a pull waits. One that is given up earlier may still take messages, which then wait for
/// their deadline.
const PULL_MAX: Duration = Duration::from_secs(120);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PullResponse {
    #[serde(default)]
    received_messages: Vec<Pulled>,
}

pub(super) async fn pull(client: &Client, count: usize, may_wait: bool) -> Result<Vec<Pulled>, Error> {
    let request = json!({ "maxMessages": count, "returnImmediately": !may_wait });
    match client.call::<PullResponse>("pull", request, PULL_MAX).await {
        Err(error) if error.kind == Kind::Expired && may_wait => Ok(Vec::new()),
        result => result.map(|response| response.received_messages),
    }
}

pub(super) async fn acknowledge(client: &Client, ids: &[&str]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    client.call::<Value>("acknowledge", json!({ "ackIds": ids }), RESPONSE_MAX).await.map(drop)
}

/// Keeps the messages from all subscribers for `time` from now.
pub(super) async fn reserve(client: &Client, ids: &[&str], time: Duration) -> Result<(), Error> {
    let request = json!({ "ackIds": ids, "ackDeadlineSeconds": time.as_secs() });
    client.call::<Value>("modifyAckDeadline", request, RESPONSE_MAX).await.map(drop)
}
