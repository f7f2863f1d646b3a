//! `queuebox erase`: the messages of one key, directly in the Relay's database.

use clap::Args;
use queuebox_admin::erase::{Outcome, Request, erase};
use queuebox_catalog::Catalog;

use crate::{
    caller::caller,
    manifests::{self, Given, WrongUsage},
    output::{Output, Progress, print_json},
    store::checked_store,
};

/// `queuebox erase`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// The key in the outbox, which is the aggregate ID in the inbox.
    #[arg(long, value_name = "KEY")]
    key: String,

    /// Erase the messages. Without it, only show what would be erased. With the value that this prints, erase nothing if
    /// the key has other messages by now.
    #[arg(long, value_name = "PREVIEW")]
    confirm: Option<Option<String>>,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Carries it out.
///
/// # Errors
/// An invalid key, or the database.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let request = match &options.confirm {
        Some(Some(preview)) => Request::confirming(&options.key, preview),
        given => Request::new(&options.key, given.is_some()),
    };
    let request = request.map_err(|error| WrongUsage(error.to_string()))?;
    let loaded = manifests::load(&options.given)?;
    let store = checked_store(&loaded).await?;
    let shown = Progress::of_rows(if options.confirm.is_some() { "Erasing" } else { "Searching" }, options.output);
    let webhooks = Catalog::new(&loaded.relay, loaded.secrets.clone()).webhook_replay(store.clone())?;
    let outcome = erase(store.as_ref(), &webhooks, &request, &caller(), &|rows| shown.at(rows)).await?;
    drop(shown);
    match options.output {
        Output::Json => print_json(&outcome)?,
        Output::Text => print(&options.key, &outcome),
    }
    Ok(())
}

fn print(key: &str, outcome: &Outcome) {
    let Outcome { erased, outbox, inbox, cancelled, dead_letters, .. } = outcome;
    if outcome.rows() == 0 && outcome.unsearched.is_empty() {
        return outln!("Nothing to erase for the key {key:?}.");
    }
    let messages = if outcome.rows() == 1 { "message" } else { "messages" };
    let would_be = if *erased { "" } else { "would be " };
    outln!("{} {messages} with the key {key:?} {would_be}erased.", outcome.rows());
    outln!("  In the outbox: {outbox}\n  In the inbox: {inbox}");
    outln!("  Of these, waiting and {would_be}cancelled: {cancelled}\n  Of these, dead letters: {dead_letters}");
    for remark in outcome.remarks() {
        outln!("{remark}");
    }
    if let Some(preview) = outcome.confirm.filter(|_| outcome.rows() > 0) {
        outln!("Nothing was changed. To erase them for ever, repeat the command with --confirm {preview}");
    }
}
