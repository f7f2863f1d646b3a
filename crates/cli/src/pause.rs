//! `queuebox pause` and `queuebox resume`: one destination of running workers, through the Relay's database.

use clap::Args;
use queuebox_admin::{pause::set_paused, replay::RequestError};

use crate::{
    caller::caller,
    manifests::{self, Given, WrongUsage},
    output::{Output, print_json},
    store::checked_store,
};

/// `queuebox pause` and `queuebox resume`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Name of the destination.
    destination: String,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Carries out both.
///
/// # Errors
/// There is no such destination, or the database failed.
pub async fn run(options: &Options, is_paused: bool) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    let store = checked_store(&loaded).await?;
    let caller = caller();
    let done = set_paused(store.as_ref(), &loaded.relay, &options.destination, is_paused, &caller).await;
    let done = done.map_err(|error| match error {
        RequestError::Invalid(error) => WrongUsage(error).into(),
        error => anyhow::Error::from(error),
    })?;
    match options.output {
        Output::Json => print_json(&done)?,
        Output::Text => outln!("{}", done.message()),
    }
    Ok(())
}
