//! The outbox to a FIFO queue at a mock of SQS that takes 20 ms for each request, about as long as the real one.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use axum::{Router, body::Bytes, extract::State, http::StatusCode};
use parking_lot::Mutex;
use queuebox_aws::{AwsDestination, Credentials, DestinationConfig, Identity, Service, Target};
use queuebox_core::settings::aws::DestinationSettings;
use serde::Deserialize;
use serde_json::json;
use tokio::net::TcpListener;

use super::{
    Stage,
    outbox::{Drain, all_settled},
};
use crate::{
    database::Database,
    relay::{Plan, Wish},
    report::Measured,
    sink::number,
    traffic::Aside,
};

const RESPONSE_TIME: Duration = Duration::from_millis(20);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Batch {
    #[serde(default)]
    entries: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    id: String,
    message_body: String,
    message_group_id: String,
}

/// What the mock has seen.
#[derive(Default)]
struct Queue {
    /// The last number of each group.
    last: HashMap<String, u64>,
    disorder: Option<String>,
}

pub async fn run(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let (aside, queue) = (Aside::start()?, Arc::<Mutex<Queue>>::default());
    let listener = aside.run(TcpListener::bind("127.0.0.1:0")).await??;
    let endpoint = format!("http://{}", listener.local_addr()?);
    let mock = Router::new().fallback(respond).with_state(queue.clone());
    aside.begin(async { _ = axum::serve(listener, mock).await });
    let queue_url = format!("{endpoint}/123456789012/bench.fifo");
    let manifest = json!({ "sqs": { "queueUrl": queue_url, "region": "eu-west-1", "endpoint": endpoint } });
    // Not the connector of the manifest, which would look for real credentials.
    let identity = Identity::with_credentials("eu-west-1", Credentials::new("bench", "bench", None, None, "bench"));
    let destination = AwsDestination::new(DestinationConfig {
        target: Target::Queue(queue_url),
        service: Service { identity, endpoint: Some(endpoint) },
        headers: Vec::new(),
        omitted_headers: Default::default(),
        settings: DestinationSettings { message_attributes: None, timeout: Duration::from_secs(30) },
    });
    // The manifest gives the limits, such as `maxInFlight`.
    let mut plan = Plan::new(&Wish { database: database.url.clone(), destination: Some(manifest), ..Wish::default() })?;
    plan.replacement = Some(Arc::new(destination));
    plan.migrate().await?;
    let drain = Drain { aside: Some(&aside), ..Drain::new(stage, "sqs", database, &plan) };
    let measured = drain.run().await?;
    all_settled(database).await?;
    match queue.lock().disorder.take() {
        Some(group) => anyhow::bail!("messages of {group} arrived twice, out of order or in one batch"),
        None => Ok(measured),
    }
}

async fn respond(State(queue): State<Arc<Mutex<Queue>>>, body: Bytes) -> Result<String, StatusCode> {
    let Batch { entries } = serde_json::from_slice(&body).map_err(|_| StatusCode::BAD_REQUEST)?;
    let mut groups = HashSet::new();
    for Entry { message_body, message_group_id: group, .. } in &entries {
        let (mut queue, number) = (queue.lock(), number(message_body.as_bytes()));
        if queue.last.insert(group.clone(), number) >= Some(number) || !groups.insert(group) {
            queue.disorder = Some(group.clone());
        }
    }
    tokio::time::sleep(RESPONSE_TIME).await;
    let accepted = entries.iter().map(|entry| json!({ "Id": entry.id, "MessageId": "0", "MD5OfMessageBody": "0" }));
    Ok(json!({ "Successful": accepted.collect::<Vec<_>>() }).to_string())
}
