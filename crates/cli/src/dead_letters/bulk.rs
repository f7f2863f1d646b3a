//! `queuebox dead-letters groups` and `export`.

use std::{io::IsTerminal as _, pin::pin};

use anyhow::ensure;
use clap::Args;
use comfy_table::{Table, presets::ASCII_MARKDOWN};
use futures::TryStreamExt as _;
use queuebox_admin::replay::{self, Summary, Verb};
use serde::Serialize;

use super::{Filters, REASON_MAX, States, TableName, count, open, short};
use crate::{
    caller::caller,
    output::{Output, Progress, print_exact, print_json},
};

/// `queuebox dead-letters groups`.
#[derive(Debug, Args)]
pub struct Groups {
    #[command(flatten)]
    filters: Filters,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox dead-letters export`.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Export {
    #[command(flatten)]
    #[serde(flatten)]
    filters: Filters,

    #[command(flatten)]
    #[serde(flatten)]
    states: States,

    /// Succeed although the content of some messages is missing.
    #[arg(long)]
    allow_incomplete: bool,
}

pub(super) async fn groups(Groups { filters, output }: &Groups) -> anyhow::Result<()> {
    let request = filters.request(Verb::Group, filters)?;
    let (relay, store) = open(&filters.given).await?;
    let progress = Progress::of_time("Grouping", *output);
    let found = replay::groups(store.as_ref(), &relay.routes, filters.table.scope(), &request).await?;
    drop(progress);
    if *output == Output::Json {
        return print_json(&found.to_json(filters.table.scope()));
    }
    if found.groups.is_empty() {
        outln!("No messages found.");
        return Ok(());
    }
    let to = if filters.table == TableName::Outbox { "destination" } else { "source" };
    let mut table = Table::new();
    let has_endpoints = found.groups.iter().any(|group| !group.endpoints.is_empty());
    let header = ["messages", to, "reason", "example"].into_iter().chain(has_endpoints.then_some("endpoints"));
    table.load_style(ASCII_MARKDOWN).set_header(header);
    for group in &found.groups {
        let to = group.to.clone().unwrap_or_default();
        let (main, others) = group.main_endpoints();
        let mut endpoints: Vec<_> =
            main.iter().map(|(id, rows)| format!("{} ({rows})", short(id, REASON_MAX))).collect();
        endpoints.extend((others > 0).then(|| format!("{others} more")));
        let cells = [group.rows.to_string(), to, group.reason.clone(), short(&group.example, REASON_MAX)];
        table.add_row(cells.into_iter().chain(has_endpoints.then(|| endpoints.join(", "))));
    }
    outln!("{table}");
    if found.others() > 0 {
        outln!("{} more in smaller groups.", count(found.others(), "message"));
    }
    if found.has_more {
        outln!("These are the newest {}. Raise --limit to include older ones.", found.rows);
    }
    Ok(())
}

pub(super) async fn export(options: &Export) -> anyhow::Result<()> {
    let request = options.filters.request(Verb::Export, options)?;
    let has_filter = request.filter.is_given();
    let (relay, history) = open(&options.filters.given).await?;
    let export = replay::Export { history, relay, table: options.filters.table.scope(), request, with_payloads: true };
    let (mut lines, mut written) = (pin!(export.lines(&caller())), 0);
    // Lines that go to the terminal show the progress themselves.
    let progress = (!std::io::stdout().is_terminal()).then(|| Progress::of_rows("Exporting", Output::Text));
    let (mut incomplete, mut exported) = (0, Summary::default());
    while let Some(line) = lines.try_next().await? {
        print_exact(&line.text);
        if let Some(lack) = line.lack {
            eprintln!("The export lacks the content of message {}, because {}", line.id, lack.explanation());
            incomplete += 1;
        }
        exported = line.exported;
        written += 1;
        progress.iter().for_each(|progress| progress.at(written));
    }
    drop(progress);
    eprintln!("{} exported.", count(written, "message"));
    ensure!(
        incomplete == 0 || options.allow_incomplete,
        "the export lacks content of {}",
        count(incomplete, "message")
    );
    // A discard needs a filter.
    if incomplete == 0 && exported.count > 0 && has_filter {
        eprintln!(
            "To discard these dead letters and no others, give discard the same filters and --confirm {exported}"
        );
    }
    Ok(())
}
