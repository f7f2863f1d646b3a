//! The statements that create a Relay's tables in an empty database, without a connection to one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use queuebox_api::{
    SecretResolver,
    checked::{self, DatabaseLogin, DatabaseServer},
};
use queuebox_core::Fault;
use queuebox_sql::{
    Names, Quote,
    endpoints::{self, Dialect},
    migrations::refuse_renamed,
};

use crate::store::{
    names_fault,
    servers::{postgres, sqlserver},
    table_names,
};

/// All statements in order, with those that fill the history. `is_mariadb` selects between the two servers of `mysql`.
///
/// # Errors
/// Renamed tables or columns, `is_mariadb` for another database, or a schema that only an unreadable URL can name.
pub fn creation_statements(
    relay: &checked::Relay,
    secrets: &Arc<dyn SecretResolver>,
    is_mariadb: bool,
) -> Result<Vec<String>, Fault> {
    let server = &relay.database.server;
    if is_mariadb && !matches!(server, DatabaseServer::Mysql(_)) {
        let detail = format!("--mariadb needs database.mysql, but this Relay uses {}", server.kind());
        return Err(Fault::misconfigured("database_kind", detail));
    }
    let names = |quote: Quote, schema: Option<&str>| {
        let names =
            Names::check(&table_names(&relay.database), quote, schema).map_err(|errors| names_fault(&errors))?;
        refuse_renamed(&names)?;
        Ok::<_, Fault>(names)
    };
    match server {
        DatabaseServer::Sqlite { .. } => Ok(queuebox_sqlite::creation_statements(&names(Quote::Double, None)?)),
        DatabaseServer::Mysql(_) => Ok(queuebox_mysql::creation_statements(&names(Quote::Backtick, None)?, is_mariadb)),
        DatabaseServer::Postgres(server) => {
            let schema = schema(server, "postgres", || Ok(postgres(relay, server, secrets)?.schema))?;
            Ok(queuebox_postgres::creation_statements(&names(Quote::Double, schema.as_deref())?))
        }
        DatabaseServer::SqlServer(server) => {
            let schema = schema(server, "sqlserver", || Ok(sqlserver(relay, server, secrets)?.schema))?;
            Ok(queuebox_sqlserver::creation_statements(&names(Quote::Bracket, schema.as_deref())?))
        }
        other => Err(Fault::misconfigured("database_kind", format!("this release does not support {}", other.kind()))),
    }
}

/// The script that creates the tables of the Relay's `endpointsFrom`, with grants for `role`.
///
/// # Errors
/// No Destination has `endpointsFrom`, SQLite is given a role, or only an unreadable URL can name the schema.
pub fn endpoints_script(
    relay: &checked::Relay,
    secrets: &Arc<dyn SecretResolver>,
    role: Option<&str>,
) -> Result<String, Fault> {
    let mut tables = BTreeMap::<&str, BTreeSet<&str>>::new();
    for from in relay.destinations.iter().filter_map(checked::Destination::endpoints) {
        tables.entry(&from.table).or_default().extend(from.headers_column.as_deref());
    }
    let refuse = |detail| Err(Fault::misconfigured("endpoints", detail));
    let (dialect, catalog, schema) = match &relay.database.server {
        _ if tables.is_empty() => return refuse("no route leads to a Destination with http.endpointsFrom"),
        DatabaseServer::Sqlite { .. } if role.is_some() => return refuse("SQLite has no roles; remove --role"),
        DatabaseServer::Sqlite { .. } => (Dialect::Sqlite, &queuebox_sqlite::CATALOG, None),
        DatabaseServer::Mysql(_) => (Dialect::Mysql, &queuebox_mysql::CATALOG, None),
        DatabaseServer::Postgres(server) => (
            Dialect::Postgres,
            &queuebox_postgres::CATALOG,
            schema(server, "postgres", || Ok(postgres(relay, server, secrets)?.schema))?,
        ),
        DatabaseServer::SqlServer(server) => (
            Dialect::SqlServer,
            &queuebox_sqlserver::CATALOG,
            schema(server, "sqlserver", || Ok(sqlserver(relay, server, secrets)?.schema))?
                .or_else(|| Some("dbo".to_owned())),
        ),
        _ => return refuse("this release does not support the database"),
    };
    let names = Names::check(&table_names(&relay.database), dialect.quote(), schema.as_deref())
        .map_err(|errors| names_fault(&errors))?;
    Ok(endpoints::script(dialect, catalog, &names, &tables, role))
}

/// The statements of a migration as one text for the database's command-line client.
pub fn script(relay: &checked::Relay, mut statements: Vec<String>) -> String {
    if matches!(relay.database.server, DatabaseServer::SqlServer(_)) {
        statements = queuebox_sqlserver::as_script(statements);
    }
    format!("{};", statements.join(";\n\n"))
}

/// The schema of the manifest, else that of its URL.
fn schema(
    server: &checked::Server,
    kind: &str,
    of_url: impl FnOnce() -> Result<Option<String>, Fault>,
) -> Result<Option<String>, Fault> {
    if server.schema.is_some() || !matches!(server.login, DatabaseLogin::Url(_)) {
        return Ok(server.schema.clone());
    }
    of_url().map_err(|mut fault| {
        fault.detail +=
            &format!("; the URL can name a schema, so provide it, or set Relay.spec.database.{kind}.schema");
        fault
    })
}
