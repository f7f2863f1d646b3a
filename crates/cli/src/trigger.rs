//! `queuebox trigger`.

use clap::Args;
use queuebox_catalog::open_store;
use queuebox_core::ports::schema::Trigger;

use crate::manifests::{self, Given};

/// `queuebox trigger`.
#[derive(Debug, Args)]
pub struct Options {
    /// Your table, as NAME or SCHEMA.NAME without quotes. The topics are TABLE.created, TABLE.updated and
    /// TABLE.deleted.
    table: String,

    #[command(flatten)]
    given: Given,

    /// The columns to publish besides the primary key, separated by commas.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', required_unless_present = "remove")]
    columns: Vec<String>,

    /// Let the script also publish the rows that are in the table, as TABLE.created.
    #[arg(long)]
    existing_rows: bool,

    /// Print the SQL that removes the triggers, whatever their columns are.
    #[arg(long, conflicts_with = "existing_rows")]
    remove: bool,
}

/// Prints the script, and changes nothing.
///
/// # Errors
/// Invalid manifests, the database, or a table that cannot work.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    loaded.needs_database()?;
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    let trigger = Trigger {
        table: options.table.clone(),
        columns: options.columns.iter().map(|name| name.trim().to_owned()).collect(),
        existing_rows: options.existing_rows,
        remove: options.remove,
    };
    let script = store.trigger(&trigger).await;
    store.close().await;
    outln!("{}", script?);
    for event in ["created", "updated", "deleted"] {
        let topic = format!("{}.{event}", options.table);
        let mut patterns = loaded.relay.routes.iter().flat_map(|route| &route.topics);
        if !options.remove && !patterns.any(|pattern| pattern.matches(&topic)) {
            eprintln!(
                "warning: no route matches {topic:?}, so these messages become dead letters; add it to spec.routes"
            );
        }
    }
    Ok(())
}
