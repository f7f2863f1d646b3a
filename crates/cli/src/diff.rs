//! `queuebox diff`: what a change of the manifests would do to recent messages.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use comfy_table::{Table, presets::ASCII_MARKDOWN};
use queuebox_admin::diff::{Comparison, Lines, Report, Version};
use queuebox_api::{checked::Relay, text_file};
use queuebox_catalog::{Catalog, open_store_to_read};
use queuebox_core::ports::{MessageHistory, Store};
use queuebox_engine::{metrics::Metrics, outbox::preview::Preview};

use crate::{
    manifests::{self, Given, Loaded, WrongUsage},
    output::{Output, Progress, print_json, printable},
};

/// `queuebox diff`.
#[derive(Debug, Args)]
pub struct Options {
    /// The manifests that run now: a file, a directory, or - for standard input. Can be repeated.
    #[arg(long, value_name = "PATH", required = true)]
    from: Vec<PathBuf>,

    /// The changed manifests. Can be repeated.
    #[arg(short = 'f', long = "file", value_name = "PATH", required = true)]
    files: Vec<PathBuf>,

    /// Directory with the values for secretKeyRef and configMapKeyRef, as files NAME/KEY. Only the database needs them.
    #[arg(long, value_name = "DIR")]
    secrets: Option<PathBuf>,

    /// Name of the Relay, if the manifests contain several.
    #[arg(long, value_name = "NAME")]
    relay: Option<String>,

    /// Read the messages from this file in JSON Lines, or - for standard input, instead of from the database.
    #[arg(long, value_name = "FILE")]
    messages: Option<PathBuf>,

    /// How many of the newest rows to read from the database.
    #[arg(long, value_name = "ROWS", default_value_t = 10_000, conflicts_with = "messages")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,

    /// Show the bodies, addresses, tenants and errors of the examples.
    #[arg(long)]
    show_payloads: bool,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Prints the differences.
///
/// # Errors
/// There are differences, which gives exit code 1. Every other error gives 2, as with `diff`.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let report = compare(options).await.map_err(|error| WrongUsage(format!("{error:#}")))?;
    match options.output {
        Output::Json => print_json(&report)?,
        Output::Text => print(&report),
    }
    ensure!(report.changed == 0, "the manifests treat messages differently");
    Ok(())
}

async fn compare(options: &Options) -> anyhow::Result<Report> {
    let paths = options.from.iter().chain(&options.files).chain(&options.messages);
    ensure!(
        paths.filter(|path| text_file::is_standard_input(path)).count() <= 1,
        "only one option can read standard input"
    );
    let load = |files: &[PathBuf]| {
        manifests::load(&Given {
            files: files.to_vec(),
            config: None,
            secrets: options.secrets.clone(),
            relay: options.relay.clone(),
        })
    };
    let (old, new) = (load(&options.from).context("--from")?, load(&options.files).context("--file")?);
    let (before, after) = (&old.relay.database, &new.relay.database);
    if before.server != after.server || before.outbox_table != after.outbox_table {
        eprintln!("note: the connection or the table in spec.database changes, which is not compared");
    }
    let comparison = |store: Option<&Arc<dyn Store>>| {
        anyhow::Ok(Comparison {
            old: version(&old, store)?,
            new: version(&new, store)?,
            shows_payloads: options.show_payloads,
        })
    };
    if let Some(path) = &options.messages {
        return compare_file(&comparison(None)?, path).await.with_context(|| text_file::name_of_argument(path));
    }

    let _progress = Progress::of_time("Comparing", options.output);
    old.needs_database()?;
    let store = open(&old.relay, &old).await.context("cannot read the database; without one, use --messages")?;
    let mut remapped = Relay::clone(&old.relay);
    remapped.database.header_columns.clone_from(&after.header_columns);
    remapped.database.outbox_columns.clone_from(&after.outbox_columns);
    let reads_other_columns = remapped.database != *before && before.outbox_table == after.outbox_table;
    let second = if reads_other_columns { Some(open(&remapped, &old).await.context("--file")?) } else { None };
    let second = second.as_deref().map(|store| store as &dyn MessageHistory);
    let report = comparison(Some(&store))?.compare_newest(store.as_ref(), second, options.limit).await?;
    ensure!(report.messages > 0, "the outbox has no message to compare; use --messages");
    Ok(report)
}

async fn open(relay: &Relay, loaded: &Loaded) -> anyhow::Result<Arc<dyn Store>> {
    let store = open_store_to_read(relay, &loaded.secrets).await?;
    store.check().await?;
    Ok(store)
}

fn version(loaded: &Loaded, store: Option<&Arc<dyn Store>>) -> anyhow::Result<Version> {
    let worker =
        Catalog::new(&loaded.relay, loaded.secrets.clone()).worker(loaded.version.clone(), String::new(), None)?;
    let metrics = Arc::new(Metrics::new(env!("CARGO_PKG_VERSION"))?);
    Ok(Version { relay: loaded.relay.clone(), preview: Preview::new(worker.relay, store, &metrics) })
}

async fn compare_file(comparison: &Comparison, path: &Path) -> anyhow::Result<Report> {
    let source: Box<dyn Read> =
        if text_file::is_standard_input(path) { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let (mut lines, mut report) = (Lines::default(), Report::default());
    for (line, number) in BufReader::new(source).lines().zip(1..) {
        match line.map_err(|error| error.to_string()).and_then(|line| lines.read(number, &line)) {
            Ok(Some(row)) => report.add(comparison.compare(row.clone(), row).await?),
            Ok(None) => {}
            Err(problem) => bail!("line {number}: {problem}"),
        }
    }
    if !lines.unknown_fields.is_empty() {
        eprintln!("note: ignoring unknown fields: {}", printable(&Vec::from_iter(lines.unknown_fields).join(", ")));
    }
    ensure!(report.messages > 0, "no message to compare");
    Ok(report)
}

fn print(report: &Report) {
    let changes = report.topics.iter().flat_map(|(name, topic)| topic.changes.iter().map(move |it| (name, topic, it)));
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(["topic", "messages", "change", "detail", "example"]);
    for (name, topic, counted) in changes.clone() {
        // A topic must not begin a line of its own, which a pipeline could take for a command.
        let (name, messages) =
            (name.replace(char::is_control, "\u{fffd}"), format!("{} of {}", counted.messages, topic.messages));
        table.add_row([
            &*name,
            &messages,
            counted.change.kind.as_str(),
            &counted.change.detail,
            &counted.example.to_string(),
        ]);
    }
    if report.changed > 0 {
        outln!("{table}\n");
    }
    for (_, _, counted) in changes {
        if let Some(values) = &counted.change.values {
            let (before, after) = (values.before.replace('\n', "\n- "), values.after.replace('\n', "\n+ "));
            outln!("{}: {}\n- {before}\n+ {after}\n", counted.example, counted.change.kind.as_str());
        }
    }
    outln!("{} of {} messages would change.", report.changed, report.messages);
    if report.never_sent > 0 {
        outln!("{} would be dropped or fail with both sets of manifests.", report.never_sent);
    }
}
