//! `queuebox migrate`.

use anyhow::Context;
use clap::{Args, ValueEnum};
use queuebox::migrate::migrate_and_report;
use queuebox_api::checked::Relay;
use queuebox_catalog::{creation_statements, open_store, script};
use queuebox_core::{
    Fault, FaultCode,
    ports::schema::{MigrateOptions, Migrated, Purpose},
};
use serde_json::json;

use crate::{
    manifests::{self, Given},
    output::{Output, Progress, print_exact, print_json},
};

const OWN_TABLES_EXIST: &str = "The tables queuebox_* are up to date. Migrations don't change tables with names of their \
                                own: \"queuebox doctor\" says what those lack.";

/// `queuebox migrate`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Mark migrations up to this version as applied without running them. Then apply the others.
    #[arg(long, value_name = "VERSION")]
    baseline: Option<u32>,

    /// Only print the SQL statements of the migration.
    #[arg(long, conflicts_with = "print_grants")]
    print: bool,

    /// With --print: don't connect, and print all statements for an empty database. Use it for a migration tool.
    #[arg(long, requires = "print", conflicts_with = "baseline")]
    offline: bool,

    /// With --offline: print the statements for MariaDB instead of MySQL.
    #[arg(long, requires = "offline")]
    mariadb: bool,

    /// Only print the SQL statements that grant a database role its permissions. The default role name depends on
    /// --for.
    #[arg(long, value_name = "ROLE", num_args = 0..=1)]
    print_grants: Option<Option<String>>,

    /// What the role is for.
    #[arg(long = "for", value_enum, default_value_t, requires = "print_grants")]
    purpose: For,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Purpose of a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
enum For {
    /// Workers (`queuebox run`).
    #[default]
    Worker,
    /// Your application, which inserts messages into the outbox.
    App,
    /// Workers of your application, which read the inbox.
    Pull,
}

impl For {
    fn purpose(self) -> (&'static str, Purpose) {
        match self {
            Self::Worker => ("worker", Purpose::Worker),
            Self::App => ("app", Purpose::App),
            Self::Pull => ("pull", Purpose::Pull),
        }
    }
}

/// Migrates, even if `migrate` is disabled in the manifest.
///
/// # Errors Invalid manifests, the database, or a schema that cannot be migrated.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    if options.offline {
        return print_statements(
            &loaded.relay,
            creation_statements(&loaded.relay, &loaded.secrets, options.mariadb)?,
            options.output,
        );
    }
    if options.print_grants.is_some() {
        loaded.needs_database()?;
    }
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    if let Some(role) = &options.print_grants {
        match store.check().await {
            Err(fault) if may_lack_rights(&fault, store.kind()) => eprintln!(
                "warning: the user in the manifest can't see QueueBox's tables, so these statements assume that the \
                 tables exist. Run them, then \"queuebox doctor\"."
            ),
            checked => drop(checked?),
        }
        let (name, purpose) = options.purpose.purpose();
        let role = role.as_deref().unwrap_or(name);
        let statements: Vec<String> = store
            .grants(role, purpose)
            .iter()
            .map(|statement| format!("{};", statement.trim_end_matches(';')))
            .collect();
        match options.output {
            Output::Json => print_json(&statements)?,
            Output::Text if statements.is_empty() => {
                eprintln!("Nothing to grant: this database has no roles.")
            }
            Output::Text => print_exact(&(statements.join("\n") + "\n")),
        }
        store.close().await;
        return Ok(());
    }
    let wanted = MigrateOptions { baseline: options.baseline, ..MigrateOptions::default() };
    let (outbox, inbox) = (&loaded.relay.database.outbox_table, &loaded.relay.database.inbox_table);
    let is_mapped = !loaded.relay.database.outbox_columns.is_empty() || !loaded.relay.database.inbox_columns.is_empty();
    let has_own_names = outbox != "outbox" || inbox != "inbox" || is_mapped;
    if options.print {
        let statements = store.migration_statements(wanted).await?;
        if has_own_names && statements.is_empty() && options.output == Output::Text {
            // Its error has the statements for tables that are gone.
            let checked = store.check().await;
            store.close().await;
            checked?;
            eprintln!("{OWN_TABLES_EXIST}");
            return Ok(());
        }
        store.close().await;
        return print_statements(&loaded.relay, statements, options.output);
    }
    // Indexes on large tables are built while the tables are in use, which takes time.
    let shown = Progress::of_time("Migrating", options.output);
    let done = migrate_and_report(&*store, wanted, drop).await.context("migration failed")?;
    drop(shown);
    store.close().await;
    if options.output == Output::Json {
        let Migrated { from, to, applied, adopted } = &done;
        return print_json(&json!({ "from": from, "to": to, "applied": applied, "adopted": adopted }));
    }
    if has_own_names {
        match done.from {
            None => outln!("Created the tables {outbox} and {inbox}."),
            Some(_) => outln!("{OWN_TABLES_EXIST}"),
        }
        return Ok(());
    }
    if let Some(version) = done.adopted {
        outln!("Took over the tables of the original QueueBox at version {version}.");
    }
    for name in &done.applied {
        outln!("Applied {name}.");
    }
    outln!("The tables have version {}.", done.to);
    Ok(())
}

/// The grants are for the user who asks, so it may not have them yet. MySQL and SQL Server then hide the tables.
fn may_lack_rights(fault: &Fault, database: &str) -> bool {
    let is_missing = matches!(fault.code, FaultCode::Schema | FaultCode::IncompleteSchema);
    fault.code == FaultCode::Permission || (is_missing && matches!(database, "mysql" | "sqlserver"))
}

fn print_statements(relay: &Relay, statements: Vec<String>, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print_json(&statements)?,
        Output::Text if statements.is_empty() => {
            eprintln!("Nothing to run: the tables have the newest version. --offline prints all statements.")
        }
        Output::Text => print_exact(&(script(relay, statements) + "\n")),
    }
    Ok(())
}
