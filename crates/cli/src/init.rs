//! `queuebox init`: writes the manifests for a first run, and prints the commands that deliver a first message.

mod choices;
mod questions;
mod steps;
mod templates;
#[cfg(test)]
mod tests;

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write as _},
};

use anyhow::{Context as _, bail};
use clap::Args;
use queuebox_api::{Target, json_schema};

use self::{
    choices::{Choices, Database, Destination, Job},
    questions::Questions,
};

/// The JSON Schema for editors. It doesn't end in `.json`, or `-f DIRECTORY` and kubectl would read it as a manifest.
const SCHEMA_FILE: &str = "queuebox.jsonschema";

/// `queuebox init`.
#[derive(Debug, Args)]
pub struct Options {
    /// What QueueBox is to do. Default: events.
    #[arg(long, value_enum)]
    job: Option<Job>,

    /// The database of your application. Default: sqlite, or postgres with --kubernetes.
    #[arg(long, value_enum)]
    database: Option<Database>,

    /// Where messages go. Default: http.
    #[arg(long, value_enum)]
    destination: Option<Destination>,

    /// The address of the destination, without a password: a URL, Kafka's HOST:PORT, the ARN of an SNS topic, or the
    /// path of a Pub/Sub topic. Default: a port of this machine, or an example that you replace.
    #[arg(long, value_name = "ADDRESS")]
    url: Option<String>,

    /// Write manifests for the operator, which take passwords from a Secret.
    #[arg(long)]
    kubernetes: bool,

    /// Name of the Relay. The manifests go to NAME.yaml.
    #[arg(long, default_value = "shop", value_parser = choices::name)]
    name: String,
}

/// Writes the manifests and the schema into the working directory.
///
/// # Errors
/// The choices don't fit together, the file exists, or it cannot be written.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let file = format!("{}.yaml", options.name);
    if std::fs::symlink_metadata(&file).is_ok() {
        bail!("{file} exists already; remove it, or choose another --name for a Relay with another database");
    }
    let is_terminal = io::stdin().is_terminal() && io::stderr().is_terminal();
    let choices = Choices::of(options, &mut Questions::new(is_terminal.then(|| io::stdin().lock())))?;
    warn(&choices);
    // The manifests come last, so that an interrupted run can be repeated.
    let has_new_schema = match create(SCHEMA_FILE, &json_schema::text()) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
        created => created.map(|()| true).with_context(|| format!("cannot write {SCHEMA_FILE}"))?,
    };
    create(&file, &templates::manifests(&choices)).with_context(|| format!("cannot write {file}"))?;
    if has_new_schema {
        outln!("Wrote {file}, and {SCHEMA_FILE}, from which editors complete its fields.");
    } else {
        outln!("Wrote {file}.");
    }
    for step in steps::of(&choices) {
        outln!("\n{step}");
    }
    Ok(())
}

/// Prints what `queuebox check` would warn of, and the features that this program lacks.
fn warn(choices: &Choices) {
    let report = templates::check(choices);
    for warning in &report.warnings {
        eprintln!("warning: {warning}");
    }
    // Pods run the image, not this program.
    if choices.target == Target::Local {
        for lack in report.relays.iter().flat_map(queuebox_catalog::unsupported) {
            eprintln!("warning: {lack}");
        }
    }
}

/// Writes a file that doesn't exist yet. If that fails, no part of it stays to block the next try.
fn create(path: &str, text: &str) -> io::Result<()> {
    File::create_new(path)?.write_all(text.as_bytes()).inspect_err(|_| drop(std::fs::remove_file(path)))
}
