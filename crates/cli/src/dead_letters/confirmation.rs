//! Shows what a replay, discard or cancellation would take, and binds the command to that.

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, ensure};
use clap::Args;
use queuebox_admin::replay::{DryRun, Outcome, Request};
use serde::Serialize;

use super::count;
use crate::output::Output;

/// The options that say whether, and after which preview, a command changes messages.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Confirmation {
    /// Only show how many messages match, with a sample and a value for --confirm.
    #[arg(long)]
    dry_run: bool,

    /// Take only the messages of the dry run that has printed this value.
    #[arg(long, value_name = "PREVIEW", conflicts_with = "dry_run")]
    confirm: Option<String>,

    /// Take all messages that match, without asking first. The command asks only on a terminal.
    #[arg(long, conflicts_with = "confirm")]
    #[serde(skip)]
    yes: bool,
}

impl Confirmation {
    /// Carries out `request` with `act`. A user at a terminal first sees what it would take, and is asked. `done` says what
    /// becomes of the messages, such as "discarded".
    pub(super) async fn carry_out(
        &self,
        mut request: Request,
        output: Output,
        done: &str,
        act: impl AsyncFn(&Request) -> anyhow::Result<Outcome>,
    ) -> anyhow::Result<Outcome> {
        if has_user(output) && !self.dry_run && !self.yes && self.confirm.is_none() {
            let mut dry_run = request.clone();
            dry_run.dry_run = true;
            // This preview stays in memory, so it can name each message.
            dry_run.listed_max = usize::MAX;
            let found = act(&dry_run).await?.dry_run.unwrap_or_default();
            if found.matched > 0 {
                print_found(&found, done, "");
                ask()?;
            }
            request.confirm = Some(found.preview);
        }
        act(&request).await
    }
}

pub(super) fn has_user(output: Output) -> bool {
    output == Output::Text && io::stdin().is_terminal() && io::stdout().is_terminal()
}

pub(super) fn ask() -> anyhow::Result<()> {
    out!("Go on? [y/N] ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    ensure!(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()), "not confirmed, so nothing was changed");
    Ok(())
}

pub(super) fn print_dry_run(found: &DryRun, done: &str) {
    print_found(found, done, " Nothing was changed.");
    if found.matched > 0 {
        outln!("To take these messages and no others, replace --dry-run by --confirm {}", found.preview);
    }
}

fn print_found(found: &DryRun, done: &str, remark: &str) {
    let keys = match (found.matched, found.keys) {
        (0, _) => String::new(),
        (_, 0) => " without a key".to_owned(),
        (_, keys) => format!(" with {}", count(keys, "key")),
    };
    outln!("{}{keys} would be {done}.{remark}", count(found.matched, "message"));
    for id in &found.sample {
        outln!("  {id}");
    }
}
