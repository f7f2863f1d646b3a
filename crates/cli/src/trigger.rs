//! `queuebox trigger`.

use std::collections::BTreeMap;

use clap::{Args, builder::NonEmptyStringValueParser};
use queuebox_catalog::open_store;
use queuebox_core::ports::{
    schema::SCRIPT_WARNING,
    triggers::{EventColumns, PublishedTable, Search, Trigger, topics_of_changes},
};

use crate::{
    advice,
    manifests::{self, Given},
    output::{Output, print_exact, print_json, printable},
};

/// `queuebox trigger`.
#[derive(Debug, Args)]
pub struct Options {
    /// Your table, as NAME or SCHEMA.NAME without quotes. The topics are TABLE.created, TABLE.updated and
    /// TABLE.deleted.
    #[arg(required_unless_present = "list", allow_hyphen_values = true)]
    table: Option<String>,

    #[command(flatten)]
    given: Given,

    /// The columns to publish besides the primary key, separated by commas.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', required_unless_present_any = ["remove", "list", "events"])]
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

    /// Your table is an outbox, such as that of Debezium's event router: copy each insert as one message. This also
    /// works if your application deletes the row at once.
    #[arg(long, conflicts_with_all = ["columns", "key_from", "key_prefix", "existing_rows"])]
    events: bool,

    /// The columns of --events, where they differ from Debezium's: topic=type, key=aggregateid, payload=payload,
    /// aggregateType=aggregatetype, traceParent=tracingspancontext. You can also name a contentType. Write key= for none.
    #[arg(long, value_name = "FIELD=COLUMN", value_delimiter = ',', value_parser = pair, requires = "events")]
    map: Vec<(String, String)>,

    /// The columns that --events sends as headers, besides id=id. Write id= to leave that out.
    #[arg(long, value_name = "HEADER=COLUMN", value_delimiter = ',', value_parser = pair, requires = "events")]
    header_columns: Vec<(String, String)>,

    /// Print the script although the database fires no trigger for some changes of the table.
    #[arg(long)]
    accept_gaps: bool,

    /// Print the SQL that removes the triggers, whatever their columns are.
    #[arg(long, conflicts_with = "existing_rows")]
    remove: bool,

    /// Print statements for a migration tool instead of the database's client. An empty line separates them.
    #[arg(long, conflicts_with = "existing_rows")]
    plain: bool,

    /// List the published tables, and what is wrong with their triggers.
    #[arg(long, conflicts_with_all = ["table", "columns", "key_from", "key_prefix", "existing_rows", "events", "accept_gaps", "remove", "plain"])]
    list: bool,

    /// Output format of --list.
    #[arg(long, value_enum, default_value_t, conflicts_with = "table")]
    output: Output,
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (name, column) = text.split_once('=').ok_or("write it as NAME=COLUMN")?;
    Ok((name.trim().to_owned(), column.trim().to_owned()))
}

fn by_name(option: &str, pairs: &[(String, String)]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut columns = BTreeMap::new();
    for (name, column) in pairs {
        anyhow::ensure!(columns.insert(name.clone(), column.clone()).is_none(), "{option} names {name:?} twice");
    }
    Ok(columns)
}

/// Prints the script or the list, and changes nothing.
///
/// # Errors
/// Invalid manifests, the database, or a table that cannot work.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let events = EventColumns {
        fields: by_name("--map", &options.map)?,
        headers: by_name("--header-columns", &options.header_columns)?,
    };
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
        events: options.events.then_some(events),
        accepts_gaps: options.accept_gaps,
        plain: options.plain,
        existing_rows: options.existing_rows,
        remove: options.remove,
    };
    let script = store.trigger(&trigger).await;
    store.close().await;
    let script = script?;
    print_exact(&format!("{script}\n"));
    for warning in script.lines().filter_map(|line| line.strip_prefix(SCRIPT_WARNING)) {
        eprintln!("warning: {}", printable(warning));
    }
    if options.remove || options.events {
        return Ok(());
    }
    for topic in topics_of_changes(table) {
        let mut patterns = loaded.relay.routes.iter().flat_map(|route| &route.topics);
        if !patterns.any(|pattern| pattern.matches(&topic)) {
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
    for PublishedTable { table, topic_prefix, columns, key_prefix, key_from, events, state, problem, fix } in tables {
        outln!("{table}: {state:?}");
        if let Some(EventColumns { fields, headers }) = events {
            outln!("  Events:  {}", pairs(fields));
            outln!("  Headers: {}", pairs(headers));
        } else {
            outln!("  Topics:  {topic_prefix}.*");
            outln!("  Key:     {key_prefix}:<{}>", key_from.join(">:<"));
            outln!("  Columns: {}", columns.join(", "));
        }
        if let (Some(problem), Some(fix)) = (problem, fix) {
            outln!("  Problem: {problem}\n  Fix:     {}", advice::in_text(fix));
        }
    }
    Ok(())
}

fn pairs(columns: &BTreeMap<String, String>) -> String {
    Vec::from_iter(columns.iter().map(|(name, column)| format!("{name}={column}"))).join(", ")
}
