//! `queuebox dead-letters correct`, `try-now`, `give-up` and `cancel`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use queuebox_admin::replay::{self, Correction, Decided, Decision, RequestError};
use queuebox_core::Uuid;

use super::{TableName, checked_store, confirmation, count, open, other_table, webhook_replay};
use crate::{
    caller::caller,
    manifests::{self, Given, WrongUsage},
    output::{Output, print_json},
    sample,
};

/// `queuebox dead-letters correct`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("correction").required(true).multiple(true)))]
pub struct Correct {
    #[command(flatten)]
    given: Given,

    /// The table.
    #[arg(long, value_enum, default_value_t)]
    table: TableName,

    /// ID of the message.
    id: Uuid,

    /// The new payload.
    #[arg(long, value_name = "JSON", group = "correction")]
    payload: Option<String>,

    /// A file with the new payload.
    #[arg(long, value_name = "FILE", group = "correction", conflicts_with = "payload")]
    payload_file: Option<PathBuf>,

    /// An object that replaces all headers.
    #[arg(long, value_name = "JSON", group = "correction")]
    headers: Option<String>,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox dead-letters cancel`.
#[derive(Debug, Args)]
pub struct Cancel {
    #[command(flatten)]
    given: Given,

    /// ID of the message.
    id: Uuid,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox dead-letters try-now`.
#[derive(Debug, Args)]
pub struct TryNow {
    #[command(flatten)]
    given: Given,

    /// The table.
    #[arg(long, value_enum, default_value_t)]
    table: TableName,

    /// ID of the message.
    #[arg(required_unless_present_any = ["endpoint", "destination"])]
    id: Option<Uuid>,

    /// All retries of this endpoint of endpointsFrom, instead of one message.
    #[arg(long, value_name = "ID", conflicts_with_all = ["id", "table"])]
    endpoint: Option<String>,

    /// All retries for this destination, instead of one message.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["id", "table", "endpoint"])]
    destination: Option<String>,

    /// Send a scheduled message before its time, without asking first. The command asks only on a terminal.
    #[arg(long)]
    yes: bool,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox dead-letters give-up`.
#[derive(Debug, Args)]
pub struct Retrying {
    #[command(flatten)]
    given: Given,

    /// The table.
    #[arg(long, value_enum, default_value_t)]
    table: TableName,

    /// ID of the message.
    id: Uuid,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn try_now(options: &TryNow) -> anyhow::Result<()> {
    let (relay, store) = open(&options.given).await?;
    if let Some(id) = options.id.filter(|_| !options.yes && confirmation::has_user(options.output))
        && let Ok(Some(time)) = replay::scheduled_time(store.as_ref(), options.table.scope(), id).await
    {
        outln!("This message is scheduled for {time:.0}, and would leave early.");
        confirmation::ask()?;
    }
    let done = match (&options.endpoint, &options.destination) {
        (_, Some(name)) => replay::try_destination_now(store.as_ref(), &relay, name, &caller()).await?,
        (Some(endpoint), _) => replay::try_endpoint_now(store.as_ref(), &relay, endpoint, &caller()).await?,
        (None, None) => replay::decide(
            store.as_ref(),
            options.table.scope(),
            options.id.unwrap_or_default(),
            Decision::TryNow,
            &caller(),
        )
        .await
        .map_err(|error| with_other_table(error, options.table))?,
    };
    print_decided(done, "due now", options.output)
}

pub(super) async fn give_up(options: &Retrying) -> anyhow::Result<()> {
    let (_, store) = open(&options.given).await?;
    let done = replay::decide(store.as_ref(), options.table.scope(), options.id, Decision::GiveUp, &caller())
        .await
        .map_err(|error| with_other_table(error, options.table))?;
    print_decided(done, "given up", options.output)
}

fn with_other_table(error: RequestError, table: TableName) -> RequestError {
    let RequestError::NotFound(text) = error else { return error };
    RequestError::NotFound(format!("{text} {}", other_table(table)))
}

fn print_decided(done: Decided, what: &str, output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print_json(&done);
    }
    outln!("{} {what}.", count(done.changed, "message"));
    Ok(())
}

pub(super) async fn correct(options: &Correct) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    let read = |file: &PathBuf| sample::read_text("--payload-file", file, loaded.relay.outbox.max_payload_bytes);
    let payload = options.payload_file.as_ref().map(read).transpose()?.or_else(|| options.payload.clone());
    let payload = payload.map(|text| text.trim().to_owned());
    let correction = Correction { payload, headers: options.headers.clone() };
    let store = checked_store(&loaded).await?;
    let webhooks = webhook_replay(&loaded, &store, options.table.scope())?;
    let caller = caller();
    let done = match replay::correct(
        (store.as_ref(), store.as_ref()),
        &loaded.relay,
        &webhooks,
        options.table.scope(),
        options.id,
        &correction,
        &caller,
    )
    .await
    {
        Err(RequestError::Invalid(why)) => return Err(WrongUsage(why).into()),
        done => done.map_err(|error| with_other_table(error, options.table))?,
    };
    if options.output == Output::Json {
        return print_json(&done);
    }
    if done.moved == done.corrected {
        outln!("{} corrected and moved to pending.", count(done.corrected, "message"));
    } else {
        outln!("{} corrected, {} moved to pending.", count(done.corrected, "message"), done.moved);
    }
    Ok(())
}

pub(super) async fn cancel(options: &Cancel) -> anyhow::Result<()> {
    let (_, store) = open(&options.given).await?;
    let done = replay::cancel(store.as_ref(), options.id, &caller()).await?;
    if options.output == Output::Json {
        return print_json(&done);
    }
    outln!("{} cancelled.", count(done.cancelled, "message"));
    Ok(())
}
