//! `queuebox trigger`.

use clap::{Args, builder::NonEmptyStringValueParser};
use queuebox_catalog::open_store;
use queuebox_core::ports::{
    schema::SCRIPT_WARNING,
    triggers::{PublishedTable, Search, Trigger},
};

use crate::{
    advice,
    manifests::{self, Given},
    output::{Output, print_json},
};

/// `queuebox trigger`.
#[derive(Debug, Args)]
pub struct Options {
    /// Your table, as NAME or SCHEMA.NAME without quotes. The topics are TABLE.created, TABLE.updated and
    /// TABLE.deleted.
    #[arg(required_unless_present = "list")]
    table: Option<String>,

    #[command(flatten)]
    given: Given,

    /// The columns to publish besides the primary key, separated by commas.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', required_unless_present_any = ["remove", "list"])]
    columns: Vec<String>,

    /// Build the key from these columns instead of the primary key. They are published too.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    key_from: Vec<String>,

    /// Begin the key with this instead of TABLE. With --key-from order_id --key-prefix orders, the lines of an order
    /// share its key, and so stay in order with it.
    #[arg(long, value_name = "PREFIX", value_parser = NonEmptyStringValueParser::new())]
    key_prefix: Option<String>,

    /// Let the script also publish the rows that are in the table, as TABLE.created.
    #[arg(long)]
    existing_rows: bool,

    /// Print the SQL that removes the triggers, whatever their columns are.
    #[arg(long, conflicts_with = "existing_rows")]
    remove: bool,

    /// Print statements for a migration tool instead of the database's client. An empty line separates them.
    #[arg(long, conflicts_with = "existing_rows")]
    plain: bool,

    /// List the published tables, and what is wrong with their triggers.
    #[arg(long, conflicts_with_all = ["table", "columns", "key_from", "key_prefix", "existing_rows", "remove", "plain"])]
    list: bool,

    /// Output format of --list.
    #[arg(long, value_enum, default_value_t, conflicts_with = "table")]
    output: Output,
}

/// Prints the script or the list, and changes nothing.
///
/// # Errors
/// Invalid manifests, the database, or a table that cannot work.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    loaded.needs_database()?;
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    let Some(table) = &options.table else {
        let tables = store.published_tables(Search::All).await;
        store.close().await;
        return print_list(&tables?, options);
    };
    let trimmed = |names: &[String]| names.iter().map(|name| name.trim().to_owned()).collect();
    let trigger = Trigger {
        table: table.clone(),
        columns: trimmed(&options.columns),
        key_from: trimmed(&options.key_from),
        key_prefix: options.key_prefix.clone(),
        plain: options.plain,
        existing_rows: options.existing_rows,
        remove: options.remove,
    };
    let script = store.trigger(&trigger).await;
    store.close().await;
    let script = script?;
    outln!("{script}");
    for warning in script.lines().filter_map(|line| line.strip_prefix(SCRIPT_WARNING)) {
        eprintln!("warning: {warning}");
    }
    for event in ["created", "updated", "deleted"] {
        let topic = format!("{table}.{event}");
        let mut patterns = loaded.relay.routes.iter().flat_map(|route| &route.topics);
        if !options.remove && !patterns.any(|pattern| pattern.matches(&topic)) {
            eprintln!(
                "warning: no route matches {topic:?}, so these messages become dead letters; add it to spec.routes"
            );
        }
    }
    Ok(())
}

fn print_list(tables: &[PublishedTable], options: &Options) -> anyhow::Result<()> {
    if options.output == Output::Json {
        return print_json(&advice::in_json(&tables)?);
    }
    if tables.is_empty() {
        outln!("Found no triggers that publish into this outbox.");
    }
    for PublishedTable { table, topic_prefix, columns, key_prefix, key_from, state, problem, fix } in tables {
        outln!("{table}: {state:?}");
        outln!("  Topics:  {topic_prefix}.*");
        outln!("  Key:     {key_prefix}:<{}>", key_from.join(">:<"));
        outln!("  Columns: {}", columns.join(", "));
        if let (Some(problem), Some(fix)) = (problem, fix) {
            outln!("  Problem: {problem}\n  Fix:     {}", advice::in_text(fix));
        }
    }
    Ok(())
}
