//! `queuebox cancel`: makes dead letters of waiting messages, directly in the Relay's database.

use clap::Args;
use queuebox_admin::replay::{NotStopped, Request, Verb, cancel_matching};
use serde::Serialize;

use super::{Confirmation, Filters, TableName, count, open, print_dry_run};
use crate::{
    advice,
    caller::caller,
    manifests::WrongUsage,
    output::{Output, Progress, print_json},
};

/// `queuebox cancel`.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Options {
    #[command(flatten)]
    #[serde(flatten)]
    filters: Filters,

    /// Cancel every waiting message of the table, instead of those of a filter.
    #[arg(long)]
    all: bool,

    /// Delete the messages, instead of keeping them as dead letters.
    #[arg(long)]
    delete: bool,

    #[command(flatten)]
    #[serde(flatten)]
    confirmation: Confirmation,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    #[serde(skip)]
    output: Output,
}

/// Carries it out.
///
/// # Errors
/// An invalid filter, or the database.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let Options { filters, output, .. } = options;
    let request = filters.request(Verb::Cancel, options)?;
    if !request.filter.is_given() && !request.all {
        return Err(
            WrongUsage("set a filter such as --topic, or --all to cancel every waiting message".to_owned()).into()
        );
    }
    let (relay, store) = open(&filters.given).await?;
    let act = async |request: &Request| -> anyhow::Result<_> {
        let shown = Progress::of_rows(if request.dry_run { "Searching" } else { "Cancelling" }, *output);
        let (table, progress) = (filters.table.scope(), |rows| shown.at(rows));
        Ok(cancel_matching(store.as_ref(), &relay.routes, table, request, &caller(), &progress).await?)
    };
    let word = if request.delete { "deleted" } else { "cancelled" };
    let outcome = options.confirmation.carry_out(request.clone(), *output, word, act).await?;
    match (&outcome.dry_run, outcome.done) {
        _ if *output == Output::Json => print_json(&outcome.to_json())?,
        (Some(found), _) if found.matched > 0 => print_dry_run(found, word),
        (_, 0) if outcome.differences.not_shown > 0 => outln!("Nothing was changed."),
        (_, 0) => outln!("No waiting message matches. Nothing was changed."),
        (_, done) if request.delete => outln!("{} cancelled and deleted.", count(done, "message")),
        (_, done) => {
            let table = if filters.table == TableName::Inbox { " --table inbox" } else { "" };
            outln!("{} cancelled.", count(done, "message"));
            let undo = format!("`queuebox dead-letters replay{table} --code cancelled`");
            outln!("To undo that, run {} with the same filters.", advice::in_text(&undo));
        }
    }
    if *output != Output::Json {
        if outcome.dry_run.is_none() && outcome.done > 0 && filters.table != TableName::Inbox {
            outln!("Unless their destination was paused, a worker may have sent some of them meanwhile.");
        }
        for warning in outcome.differences.sentences().into_iter().chain(outcome.not_stopped.warnings()) {
            outln!("{warning}");
        }
        if filters.table != TableName::Inbox && relay.destinations.iter().any(|it| it.endpoints().is_some()) {
            outln!("{}", NotStopped::WITHOUT_SUBSCRIBER);
        }
    }
    Ok(())
}
