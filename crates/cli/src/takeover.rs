//! `queuebox takeover`.

use clap::Args;
use queuebox_catalog::open_store;
use queuebox_core::{
    FaultCode,
    ports::schema::{SCRIPT_NOTE, SCRIPT_WARNING, Takeover},
};

use crate::{
    manifests::{self, Given},
    output::{print_exact, printable},
    serve::own_inserts,
};

/// `queuebox takeover`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Which of the rows in the table were delivered already: "all", "none", or an SQL condition such as
    /// "published_at IS NOT NULL". QueueBox delivers the others.
    #[arg(long, value_name = "ROWS", value_parser = condition)]
    sent: String,

    /// The column that gives the order of the waiting rows. Default: one that counts up, or else their time of creation.
    #[arg(long, value_name = "COLUMN")]
    order_by: Option<String>,

    /// The topic of all messages, if the table has no column for it.
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,

    /// The key of all messages, if the table has no column for it. They are then delivered in one order.
    #[arg(long, value_name = "KEY", conflicts_with = "key_header")]
    key: Option<String>,

    /// The header that has the key of each message, if the table has no column for it.
    #[arg(long, value_name = "HEADER")]
    key_header: Option<String>,

    /// Deliver the messages in any order, if the table has no column for their key.
    #[arg(long, conflicts_with_all = ["key", "key_header"])]
    any_order: bool,

    /// Confirm that your application leaves its rows in the table when it commits. This is needed if the table is empty,
    /// or if nearly all its rows have been deleted.
    #[arg(long)]
    rows_stay: bool,
}

fn condition(rows: &str) -> Result<String, String> {
    match rows.trim() {
        "" => Err("use all, none, or an SQL condition".to_owned()),
        rows if rows.eq_ignore_ascii_case("all") => Ok(Takeover::ALL.to_owned()),
        rows if rows.eq_ignore_ascii_case("none") => Ok(Takeover::NONE.to_owned()),
        rows => Ok(rows.to_owned()),
    }
}

/// Prints the script, and changes nothing.
///
/// # Errors
/// Invalid manifests, the database, or a table that cannot work.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    loaded.needs_database()?;
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    let takeover = Takeover {
        sent: options.sent.clone(),
        order_by: options.order_by.clone(),
        topic: options.topic.clone(),
        key: options.key.clone(),
        key_header: options.key_header.clone(),
        allows_any_order: options.any_order,
        demands_staying_rows: !options.rows_stay,
        inserts: own_inserts(&loaded.relay),
    };
    let script = store.takeover(&takeover).await;
    // Any other failure means that QueueBox's tables are not there yet, or that the script has yet to grant them.
    let clash = match script {
        Ok(_) => store.check_inbox_owner(false).await.err().filter(|fault| fault.code == FaultCode::SharedInbox),
        Err(_) => None,
    };
    store.close().await;
    clash.map_or(Ok(()), Err)?;
    let script = script?;
    for line in script.lines() {
        if let Some(note) = line.strip_prefix(SCRIPT_NOTE) {
            eprintln!("note: {}", printable(note));
        } else if let Some(warning) = line.strip_prefix(SCRIPT_WARNING) {
            eprintln!("warning: {}", printable(warning));
        }
    }
    if script.lines().all(|line| line.is_empty() || line.starts_with("--")) {
        eprintln!("Nothing to run: the tables are complete.");
    } else {
        print_exact(&(script + "\n"));
    }
    Ok(())
}
