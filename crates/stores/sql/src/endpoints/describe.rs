//! Finds out whether the application's table can be read correctly, so that nothing unreadable passes for "no match".

use queuebox_core::{
    Fault, FaultCode,
    ports::endpoints::{EndpointTable, KeyType},
};

use super::{Dialect, table_name};
use crate::{
    portable::{Portable, texts},
    template::fill,
};

/// A domain has the output function of its base type.
const POSTGRES_TYPES: &str = "
SELECT {readable a.attname}, {readable (CASE WHEN t.typcategory = 'A' THEN 'array' WHEN t.typcategory = 'E' THEN 'enum'
                                             ELSE regexp_replace(t.typoutput::text, '_?out$', '') END)}
  FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
 WHERE a.attrelid = '{table}'::regclass AND a.attnum > 0";

const MYSQL_TYPES: &str = "SHOW COLUMNS FROM {table}";

const SQL_SERVER_TYPES: &str = "
SELECT CONVERT(NVARCHAR(128), c.name), CONVERT(NVARCHAR(128), TYPE_NAME(c.system_type_id))
  FROM sys.columns c WHERE c.object_id = OBJECT_ID(N'{table}')";

/// In SQLite only values have types, so the first row stands for the table.
const SQLITE_TYPES: &str = "
WITH one_row AS (SELECT id, tenant, topics FROM {table} WHERE tenant IS NOT NULL LIMIT 1)
SELECT name, CASE WHEN kind = 'blob' AND size = 16 THEN 'binary(16)' ELSE kind END
  FROM (SELECT 'id' AS name, typeof(id) AS kind, length(id) AS size FROM one_row
        UNION ALL SELECT 'tenant', typeof(tenant), length(tenant) FROM one_row
        UNION ALL SELECT 'topics', typeof(topics), 0 FROM one_row)";

/// The tables whose policies may hide endpoints, each with the role that reads it. Behind a view, that is usually the owner
/// of the view. Only a policy `USING (true)` is known to hide nothing.
const POSTGRES_POLICIES: &str = "
WITH RECURSIVE me AS (SELECT oid FROM pg_roles WHERE rolname = current_user), used(relation, reader) AS (
    SELECT '{table}'::regclass::oid, me.oid FROM me
     UNION
    SELECT d.refobjid, CASE WHEN (SELECT option_value::boolean FROM pg_options_to_table(v.reloptions)
                                   WHERE option_name = 'security_invoker') THEN (SELECT oid FROM me) ELSE v.relowner END
      FROM used u JOIN pg_class v ON v.oid = u.relation AND v.relkind = 'v'
      JOIN pg_rewrite w ON w.ev_class = v.oid AND w.ev_type = '1'
      JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = w.oid AND d.refclassid = 'pg_class'::regclass
)
SELECT {readable c.oid::regclass}, {readable quote_ident(r.rolname)}
  FROM used u JOIN pg_class c ON c.oid = u.relation JOIN pg_roles r ON r.oid = u.reader
 WHERE c.relrowsecurity AND NOT r.rolsuper AND NOT r.rolbypassrls
   AND (c.relforcerowsecurity OR NOT pg_has_role(r.oid, c.relowner, 'USAGE'))
   AND (SELECT bool_or(p.polpermissive AND q.is_open) AND bool_and(p.polpermissive OR q.is_open)
          FROM pg_policy p, LATERAL (SELECT pg_get_expr(p.polqual, p.polrelid) = 'true' AS is_open) q
         WHERE p.polrelid = c.oid AND p.polcmd IN ('r', '*')
           AND EXISTS (SELECT FROM unnest(p.polroles) AS m(oid)
                        WHERE CASE WHEN m.oid = 0 THEN TRUE ELSE pg_has_role(r.oid, m.oid, 'USAGE') END)) IS NOT TRUE";

/// Stands for the column of headers, whatever its name is.
const HEADERS: &str = "(headers)";

/// What QueueBox makes of a type.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    Text,
    Uuid,
    BinaryUuid,
    /// Up to 16 bytes, which may be a UUID or a text.
    ShortBytes,
    Array,
    Json,
    Flag,
    PlainTime,
    /// Its text is not its value.
    Opaque,
    /// Numbers, and other types that are read as the database prints them.
    Other,
}

fn family(dialect: Dialect, type_name: &str) -> Family {
    match type_name.split(['(', ' ']).next().unwrap_or_default() {
        "binary" | "varbinary" if dialect == Dialect::SqlServer => Family::Opaque,
        _ if type_name == "binary(16)" => Family::BinaryUuid,
        _ if type_name == "varbinary(16)" => Family::ShortBytes,
        _ if type_name == "tinyint(1)" => Family::Flag,
        "uuid" | "uniqueidentifier" => Family::Uuid,
        "array" => Family::Array,
        "json" | "jsonb" => Family::Json,
        "bool" | "bit" => Family::Flag,
        "datetime" | "smalldatetime" => Family::PlainTime,
        "bytea" | "record" => Family::Opaque,
        "enum" | "set" | "name" | "null" => Family::Text,
        name if ["char", "text", "binary", "blob"].iter().any(|end| name.ends_with(end)) => Family::Text,
        _ => Family::Other,
    }
}

/// What a column must hold, if it cannot have a type of this family.
fn demand(dialect: Dialect, column: &str, family: Family) -> Option<&'static str> {
    use Family::{Array, Flag, Json, Opaque, Other, ShortBytes, Text};
    match (column, family) {
        ("id" | "tenant", ShortBytes) => Some("BINARY(16) for a UUID, or CHAR for a text"),
        ("id" | "tenant", Array | Json | Opaque) => Some("a text, a number or a UUID"),
        ("url" | "secret" | "previous_secret", Array | Json | Flag | Opaque) => Some("a text"),
        ("topics", Text | ShortBytes | Array | Json) => None,
        // SQL Server gives `NULL AS topics` the type int.
        ("topics" | HEADERS, Other) if dialect == Dialect::SqlServer => None,
        (HEADERS, Text | Json) => None,
        (HEADERS, _) => Some("a JSON object"),
        ("topics", _) => Some("a text, an array or a JSON array"),
        ("disabled_at", Array | Json | Flag | Opaque) => {
            Some("a time or NULL, such as CASE WHEN NOT active THEN updated_at END")
        }
        _ => None,
    }
}

/// Implements [`Endpoints::describe`](queuebox_core::ports::endpoints::Endpoints::describe).
pub(super) async fn describe<P: Portable>(
    store: &P,
    dialect: Dialect,
    name: &str,
    headers_column: Option<&str>,
) -> Result<EndpointTable, Fault> {
    let for_table = |query| fill(query, &[("table", &table_name(dialect, name))]);
    let types = for_table(match dialect {
        Dialect::Postgres => POSTGRES_TYPES,
        Dialect::Mysql => MYSQL_TYPES,
        Dialect::SqlServer => SQL_SERVER_TYPES,
        Dialect::Sqlite => SQLITE_TYPES,
    });
    let (mut table, mut problems) = (
        EndpointTable {
            name: name.to_owned(),
            headers_column: headers_column.map(str::to_owned),
            ..EndpointTable::default()
        },
        Vec::new(),
    );
    for [column, type_name] in texts(store, &types, &[]).await? {
        let (column, family) = (column.to_lowercase(), family(dialect, &type_name));
        let has_headers = headers_column.is_some_and(|name| name.eq_ignore_ascii_case(&column));
        if let Some(wanted) = demand(dialect, if has_headers { HEADERS } else { &column }, family) {
            problems.push(format!(
                "column {column} has the unsupported type {type_name}: use a view that makes it {wanted}"
            ));
        }
        let key_type = match family {
            Family::Uuid => KeyType::Uuid,
            Family::BinaryUuid => KeyType::BinaryUuid,
            _ => KeyType::Text,
        };
        match column.as_str() {
            "id" => table.id = key_type,
            "tenant" => table.tenant = key_type,
            "topics" => table.has_array_of_topics = family == Family::Array,
            "disabled_at" => table.has_plain_time = family == Family::PlainTime,
            _ => {}
        }
    }
    if dialect == Dialect::Postgres {
        for [guarded, role] in texts(store, &for_table(POSTGRES_POLICIES), &[]).await? {
            problems.push(format!(
                "row-level security may hide rows of {guarded} from {role}: exempt that role from restrictive policies, \
                 and run CREATE POLICY queuebox ON {guarded} TO {role} USING (true)"
            ));
        }
    }
    if problems.is_empty() {
        Ok(table)
    } else {
        Err(Fault::misconfigured(FaultCode::EndpointTable, problems.join("; ")))
    }
}
