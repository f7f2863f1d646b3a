//! The script of `queuebox generate endpoints`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Dialect, table_name};
use crate::{Catalog, Names, anonymous, tables::ENDPOINT, template::fill};

const TABLE: &str = "-- The endpoints. This table belongs to your application, which may add columns.
CREATE TABLE {table} (
    id              {varchar}(128){exact} NOT NULL PRIMARY KEY,
    tenant          {varchar}(255){exact} NOT NULL,
    url             {varchar}(2048) NOT NULL,
    secret          {varchar}(255) NOT NULL,
    previous_secret {varchar}(255),
    topics          {varchar}(4000),{headers}
    disabled_at     {time} NULL
);
CREATE INDEX {index} ON {table} (tenant);
";

const LOG_INDEX: &str = "-- For the delivery log, also in the console. Deliveries do not need this index.
CREATE INDEX {concurrently}{index} ON {outbox} ({o.destination}, {o.sequence}){partial};
";

/// Creates `tables`, each with its columns for headers, and what goes with them.
/// Without the `role` of the workers, the grants are comments.
pub fn script(
    dialect: Dialect,
    catalog: &Catalog,
    names: &Names,
    tables: &BTreeMap<&str, BTreeSet<&str>>,
    role: Option<&str>,
) -> String {
    let (varchar, exact, time, json) = match dialect {
        Dialect::Postgres => ("VARCHAR", "", "TIMESTAMPTZ", "JSONB"),
        Dialect::Mysql => ("VARCHAR", " CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "DATETIME(6)", "JSON"),
        Dialect::SqlServer => ("NVARCHAR", " COLLATE Latin1_General_100_BIN2", "DATETIME2", "NVARCHAR(MAX)"),
        Dialect::Sqlite => ("VARCHAR", "", "TEXT", "TEXT"),
    };
    let index =
        |table: &str, column: &str| dialect.quote().apply(&format!("idx_{:.45}_{column}", table.replace('.', "_")));
    let (mut parts, mut grants) = (Vec::new(), vec!["SELECT, INSERT, UPDATE, DELETE ON {endpoint}".to_owned()]);
    for (name, columns) in tables {
        let headers: Vec<_> =
            columns.iter().map(|it| format!("\n    {:15} {json} NULL,", dialect.quote().apply(it))).collect();
        let (table, index) = (table_name(dialect, name), index(name, "tenant"));
        parts.push(fill(
            TABLE,
            &[
                ("table", &table),
                ("index", &index),
                ("varchar", varchar),
                ("exact", exact),
                ("time", time),
                ("headers", &headers.concat()),
            ],
        ));
        grants.push(format!("SELECT, UPDATE (disabled_at) ON {table}"));
    }
    // No migration reaches a Relay whose tables have names of their own.
    parts.push(failing_endpoints(dialect, catalog.newest()));
    if dialect == Dialect::Postgres {
        let created = tables.keys().map(|name| table_name(dialect, name)).chain(["{endpoint}".to_owned()]);
        let comment = "-- A REST API on the database must not show the secrets to its anonymous roles.";
        parts.extend(anonymous::closing(created).map(|sql| format!("{comment}\n{sql};\n")));
    }
    let concurrently = if dialect == Dialect::Postgres { "CONCURRENTLY " } else { "" };
    let partial =
        if matches!(dialect, Dialect::Postgres | Dialect::Sqlite) { " WHERE {o.parent_id} IS NOT NULL" } else { "" };
    parts.push(fill(
        LOG_INDEX,
        &[("index", &index(names.outbox(), "delivery_log")), ("concurrently", concurrently), ("partial", partial)],
    ));

    let mut script = names.render(&parts.join("\n"), &[]);
    if dialect != Dialect::Sqlite {
        let (comment, role) = role.map_or(("-- ", "ROLE".to_owned()), |role| ("", quoted_role(dialect, role)));
        script += "\n-- For workers that do not own these tables.\n";
        script.extend(
            grants.iter().map(|grant| format!("{comment}GRANT {} TO {role};\n", names.render(grant, &[]).trim())),
        );
    }
    script
}

/// Returns the template that creates QueueBox's table of failing endpoints, unless the table exists.
fn failing_endpoints(dialect: Dialect, version: u32) -> String {
    let width = ENDPOINT.columns.iter().map(|column| column.name.len()).max().unwrap_or_default();
    let columns = ENDPOINT.columns_at(dialect, version);
    let columns =
        columns.filter_map(|column| Some(format!("{:width$} {}", column.name, column.definitions.of(dialect)?)));
    let constraints = ENDPOINT.constraints.iter().filter_map(|constraint| constraint.definitions.of(dialect));
    let elements: Vec<String> = columns.chain(constraints.map(str::to_owned)).collect();
    let verb = match dialect {
        Dialect::SqlServer => "IF OBJECT_ID(N'{endpoint}') IS NULL CREATE TABLE",
        _ => "CREATE TABLE IF NOT EXISTS",
    };
    let options = ENDPOINT.options.of(dialect).map(|sql| format!(" {sql}")).unwrap_or_default();
    format!(
        "-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.\n\
         {verb} {{endpoint}} (\n    {}\n){options};\n",
        elements.join(",\n    ")
    )
}

/// An account of MySQL may be written as `USER@HOST`.
fn quoted_role(dialect: Dialect, role: &str) -> String {
    match dialect {
        Dialect::Mysql => {
            role.splitn(2, '@').map(|part| format!("`{}`", part.replace('`', "``"))).collect::<Vec<_>>().join("@")
        }
        Dialect::SqlServer => format!("[{}]", role.replace(']', "]]")),
        Dialect::Postgres | Dialect::Sqlite => format!("\"{}\"", role.replace('"', "\"\"")),
    }
}
