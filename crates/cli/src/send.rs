//! `queuebox send`: inserts one message into the outbox, as an application would, or sends a [`webhook`].

mod event;
mod follow;
mod webhook;

use anyhow::Context as _;
use clap::Args;
use queuebox_catalog::open_store;
use queuebox_core::{Uuid, message::TOMBSTONE_TYPE, ports::insert::NewMessage, routing::Router};
use serde_json::json;

use crate::{
    manifests::{self, Given, WrongUsage},
    output::{Output, print_json},
    sample::Sample,
};

/// The length of the columns `topic` and `key`. Some databases would cut a longer text.
const TEXT_MAX: usize = 255;

/// `queuebox send`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Topic of the message.
    #[arg(required_unless_present = "source")]
    topic: Option<String>,

    /// Send a webhook to this Source of a running worker, with the signature or login that the Source requires, and
    /// print what became of it. Without --payload, it is a new event of the type "test".
    #[arg(long, value_name = "NAME", conflicts_with_all = ["topic", "key", "tombstone"])]
    source: Option<String>,

    /// Where the workers receive webhooks, such as https://hooks.example.com. Default: their port on this machine.
    #[arg(long, requires = "source", conflicts_with = "topic")]
    url: Option<reqwest::Url>,

    #[command(flatten)]
    message: Sample,

    /// Send the payload unchanged, as bytes of this type, such as application/x-protobuf.
    #[arg(long, value_name = "TYPE", requires = "payload")]
    content_type: Option<String>,

    /// Send a message without a payload, which deletes its key from a compacted Kafka topic.
    #[arg(long, conflicts_with_all = ["payload", "content_type"])]
    tombstone: bool,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Prints the id of the message, or what became of the webhook.
///
/// # Errors
/// The message is invalid, the database failed, or the webhook was refused.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    if options.message.reads_standard_input() && options.given.reads_standard_input() {
        return Err(WrongUsage("the manifests and --payload cannot both come from standard input".to_owned()).into());
    }
    match &options.source {
        Some(name) => webhook::run(options, name, &manifests::load(&options.given)?).await,
        None => insert(options, options.topic.as_deref().unwrap_or_default()).await,
    }
}

async fn insert(options: &Options, topic: &str) -> anyhow::Result<()> {
    let key = options.message.key.as_deref().unwrap_or_default();
    if !(1..=TEXT_MAX).contains(&topic.chars().count()) {
        return Err(WrongUsage(format!("the topic must have 1 to {TEXT_MAX} characters")).into());
    }
    if key.chars().count() > TEXT_MAX {
        return Err(WrongUsage(format!("--key must have at most {TEXT_MAX} characters")).into());
    }
    let content_type = options.content_type.as_deref();
    if content_type.is_some_and(|text| !(1..=TEXT_MAX).contains(&text.trim().len())) {
        return Err(WrongUsage(format!("--content-type must have 1 to {TEXT_MAX} characters")).into());
    }
    let headers = options.message.headers()?;
    let loaded = manifests::load(&options.given)?;
    let max_bytes = loaded.relay.outbox.max_payload_bytes;
    let bytes = (content_type.is_some() || options.tombstone).then(|| options.message.bytes(max_bytes)).transpose()?;
    let payload = if bytes.is_some() { "null".to_owned() } else { options.message.payload(max_bytes)? };
    loaded.needs_database()?;
    let database = open_store(&loaded.relay, &loaded.secrets).await?;
    database.store.check().await.context("cannot use the database")?;
    let lack = ["payload_bytes", "content_type"].into_iter().find_map(|column| database.store.lack("outbox", column));
    if let Some(lack) = lack.filter(|_| bytes.is_some()) {
        anyhow::bail!("cannot insert a message that is not JSON; {lack}; then restart the workers");
    }
    let content_type = if options.tombstone { Some(TOMBSTONE_TYPE) } else { content_type.map(str::trim) };
    let (id, binary) = (Uuid::new_v4(), bytes.as_deref().map(|bytes| (bytes, content_type)));
    let inserted =
        database.outbox.insert(NewMessage { id, topic, key, payload: &payload, headers: &headers, binary }).await;
    database.store.close().await;
    inserted.context("cannot insert the message")?;
    if loaded.relay.routes.candidates(topic, None).next().is_none() {
        eprintln!("warning: no route matches topic {topic:?}: the message will become a dead letter (no_route)");
    }
    match options.output {
        Output::Json => print_json(&json!({ "id": id }))?,
        Output::Text => outln!("Inserted message {id}."),
    }
    Ok(())
}
