//! Opens databases.

mod address;
#[cfg_attr(not(feature = "database-servers"), path = "store/without_servers.rs")]
pub(crate) mod servers;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use queuebox_api::{SecretResolver, checked};
use queuebox_core::{Fault, ports::Store};
use queuebox_sql::{
    ForwardedAttempts,
    names::{ColumnMapping, Names, Quote, TableNames, camel_case},
};
use queuebox_sqlite::SqliteConfig;

pub use self::address::Address;

/// A database, and how its worker is woken.
#[derive(Clone)]
pub struct Opened {
    /// The database.
    pub store: Arc<dyn Store>,
    /// The same, for new messages.
    pub outbox: Arc<dyn queuebox_core::ports::insert::Insert>,
    /// LISTEN: `None` = not used, else whether it stands, or why not (contract 5.5).
    pub capture: Arc<dyn Fn() -> Option<Result<(), String>> + Send + Sync>,
    /// What is odd about the database URL or the environment. It has been logged.
    pub warnings: Vec<String>,
    /// The [addresses](servers::database_addresses) at the time when it was opened.
    pub addresses: Vec<Address>,
}

/// Opens the Relay's database. It connects to no server yet; SQLite's file is made if need be.
///
/// # Errors
/// A database that cannot be configured (an unreadable URL, a file that cannot be made).
pub async fn open_store(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Result<Opened, Fault> {
    if let checked::DatabaseServer::Sqlite { path, busy_timeout, .. } = &relay.database.server {
        let store = Arc::new(queuebox_sqlite::open(sqlite(relay, path.into(), *busy_timeout)?).await?);
        let (warnings, addresses) = (Vec::new(), Vec::new());
        return Ok(Opened { outbox: store.clone(), store, capture: Arc::new(|| None), warnings, addresses });
    }
    let opened = servers::open(relay, secrets).await?;
    for warning in &opened.warnings {
        tracing::warn!("{warning}");
    }
    Ok(opened)
}

/// The same for a command that only reads, so a SQLite file is neither made nor changed.
///
/// # Errors
/// As of [`open_store`].
pub async fn open_store_to_read(
    relay: &checked::Relay,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<Arc<dyn Store>, Fault> {
    let checked::DatabaseServer::Sqlite { path, busy_timeout, .. } = &relay.database.server else {
        return Ok(open_store(relay, secrets).await?.store);
    };
    let config = SqliteConfig { is_read_only: true, ..sqlite(relay, path.into(), *busy_timeout)? };
    Ok(Arc::new(queuebox_sqlite::open(config).await?))
}

fn sqlite(relay: &checked::Relay, path: PathBuf, busy_timeout: Duration) -> Result<SqliteConfig, Fault> {
    Ok(SqliteConfig {
        path,
        busy_timeout,
        pool_size: relay.database.pool_size,
        names: Names::check(&table_names(&relay.database), Quote::Double, None)
            .map_err(|errors| names_fault(&errors))?,
        on_sent: relay.outbox.on_sent,
        forwarded_attempts: forwarded_attempts(relay),
        is_read_only: false,
    })
}

fn forwarded_attempts(relay: &checked::Relay) -> ForwardedAttempts {
    ForwardedAttempts {
        forwarding: relay.inbox.forwarding.as_ref().and_then(|forwarding| forwarding.max_attempts),
        outbox: relay.outbox.has_max_attempts.then_some(relay.outbox.max_attempts),
    }
}

pub(crate) fn names_fault(errors: &[queuebox_sql::names::NameError]) -> Fault {
    let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
    Fault::misconfigured("names", texts.join("; "))
}

/// A checked manifest has columns by their names in the contract, a store takes the keys of `columnMapping`.
pub(crate) fn table_names(database: &checked::Database) -> TableNames {
    let by_key = |columns: &BTreeMap<String, String>| {
        columns.iter().map(|(column, name)| (camel_case(column), name.clone())).collect()
    };
    TableNames {
        outbox_table_name: database.outbox_table.clone(),
        inbox_table_name: database.inbox_table.clone(),
        header_columns: database.header_columns.clone(),
        column_mapping: ColumnMapping {
            outbox: by_key(&database.outbox_columns),
            inbox: by_key(&database.inbox_columns),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use queuebox_api::{Manifests, Target, check};
    use queuebox_sql::names::{INBOX_COLUMNS, OUTBOX_COLUMNS};

    use super::*;

    pub(super) fn relay(spec: &str) -> checked::Relay {
        let mut manifests = Manifests::default();
        let object = |kind: &str, name: &str, spec: &str| {
            format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n---\n")
        };
        let destination = "{http: {url: \"http://127.0.0.1:1/\"}}";
        let text = [("Relay", "shop", spec), ("Destination", "a", destination), ("Destination", "b", destination)];
        manifests.add_text("m.yaml", &text.map(|(kind, name, spec)| object(kind, name, spec)).concat());
        check(&manifests, Target::Local).into_relay(None).unwrap()
    }

    #[test]
    fn every_column_of_a_manifest_reaches_the_store() {
        let mapping = |columns: &[&str]| {
            columns
                .iter()
                .map(|column| format!("{}: \"My_{column}\"", camel_case(column)))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let relay = relay(&format!(
            "{{database: {{migrate: Manual, columnMapping: {{outbox: {{{}}}, inbox: {{{}}}}}}}}}",
            mapping(&OUTBOX_COLUMNS),
            mapping(&INBOX_COLUMNS)
        ));
        let names = Names::check(&table_names(&relay.database), Quote::Double, None).unwrap();
        for column in OUTBOX_COLUMNS {
            assert_eq!(names.outbox_column(column), format!("My_{column}"));
        }
        for column in INBOX_COLUMNS {
            assert_eq!(names.inbox_column(column), format!("My_{column}"));
        }
    }
}
