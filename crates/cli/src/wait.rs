//! `queuebox wait`: until everything that was committed before is delivered, by looking at the Relay's database.

use anyhow::bail;
use clap::Args;
use queuebox_admin::wait::{Request, Status, TIMEOUT, wait};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    advice,
    manifests::{self, Given, WrongUsage},
    output::{Output, Progress, print_json},
    store::checked_store,
};

/// `queuebox wait`. It is serialized with the field names of the admin API.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Options {
    #[command(flatten)]
    #[serde(skip)]
    given: Given,

    /// Only messages with this topic or topic pattern. Can be repeated.
    #[arg(long = "topic", value_name = "PATTERN")]
    topics: Vec<String>,

    /// Only messages for this destination.
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,

    /// Only messages with this key or aggregate ID.
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Only messages created after this time (ISO 8601).
    #[arg(long, value_name = "TIME")]
    created_after: Option<String>,

    /// Don't wait for messages that are scheduled for later.
    #[arg(long)]
    skip_scheduled: bool,

    /// Fail after this time. With 0s, look once.
    #[arg(long, value_name = "DURATION", default_value = TIMEOUT)]
    timeout: String,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    #[serde(skip)]
    output: Output,
}

/// Carries it out.
///
/// # Errors
/// A dead letter, the time-out, an invalid filter, or the database.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    let Value::Object(mut fields) = serde_json::to_value(options)? else { bail!("options must be a struct") };
    fields.retain(|_, value| *value != json!([]));
    let request = Request::parse(&loaded.relay, fields).map_err(|error| WrongUsage(error.to_string()))?;
    let store = checked_store(&loaded).await?;
    let progress = Progress::of_time("Waiting", options.output);
    let outcome = wait(store.as_ref(), store.as_ref(), &loaded.relay, &request).await?;
    drop(progress);
    match (options.output, outcome.status) {
        (Output::Json, _) => print_json(&advice::in_json(&outcome)?)?,
        (Output::Text, Status::Delivered) => outln!("{}", advice::in_text(&outcome.message)),
        (Output::Text, _) => {}
    }
    if outcome.status != Status::Delivered {
        bail!(outcome.message);
    }
    Ok(())
}
