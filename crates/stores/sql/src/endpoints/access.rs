//! What `queuebox doctor` says about access to the application's table: who else can read its secrets, and what SQL Server
//! hides from the workers.

use queuebox_core::{
    Fault,
    ports::{endpoints::EndpointTable, schema::Finding},
};

use super::{Dialect, table_name};
use crate::{
    findings::{failure, ok, warning},
    portable::{Portable, texts},
    template::fill,
};

const CHECK: &str = "endpoint access";

/// Each role that may read a column with secrets.
/// Row-level security keeps a role out unless a policy names it. A view has no policies of its own.
const POSTGRES_ROLES: &str = "
WITH roles AS (
    SELECT 'public'::name AS name, 0::oid AS oid, FALSE AS bypasses
     UNION ALL SELECT rolname, oid, rolbypassrls FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_'
)
SELECT {readable r.name}
  FROM roles r, pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
 WHERE c.oid = '{table}'::regclass AND a.attname::text IN ('url', 'secret', 'previous_secret', {?})
   AND has_schema_privilege(r.name, c.relnamespace, 'USAGE') AND has_column_privilege(r.name, c.oid, a.attnum, 'SELECT')
   AND (NOT c.relrowsecurity OR r.bypasses OR pg_has_role(NULLIF(r.oid, 0), c.relowner, 'USAGE') OR EXISTS (
           SELECT FROM pg_policy p, unnest(p.polroles) AS m(oid)
            WHERE p.polrelid = c.oid AND p.polpermissive AND p.polcmd IN ('*', 'r')
              AND (m.oid = 0 OR pg_has_role(NULLIF(r.oid, 0), NULLIF(m.oid, 0), 'USAGE'))))
 GROUP BY r.name ORDER BY r.name";

/// The policies that filter the table, each with its target. Only owners may see the tables behind a view, so there
/// every policy counts.
const SQL_SERVER_POLICIES: &str = "
SELECT CONVERT(NVARCHAR(128), p.name), CONVERT(NVARCHAR(128), OBJECT_NAME(f.target_object_id))
  FROM sys.security_policies p JOIN sys.security_predicates f ON f.object_id = p.object_id
 WHERE p.is_enabled = 1 AND f.predicate_type = 0
   AND (f.target_object_id = OBJECT_ID(N'{table}') OR OBJECT_ID(N'{table}', N'U') IS NULL)
 ORDER BY 2, 1";

/// Returns a row if the catalog may hide policies from this user.
const SQL_SERVER_HIDES_POLICIES: &str = "
SELECT CONVERT(NVARCHAR(258), QUOTENAME(USER_NAME()))
 WHERE HAS_PERMS_BY_NAME(QUOTENAME(DB_NAME()), 'DATABASE', 'VIEW DEFINITION') = 0";

/// An expression of a masked column is masked too. So this finds masks behind a view, and none that `UNMASK` lifts.
const SQL_SERVER_SHOWN: &str = "SELECT TOP (1) CONCAT(N'plain', DATALENGTH({column})) FROM {table}";

/// The catalog has to answer for a table without rows.
const SQL_SERVER_MASKS: &str = "
SELECT CONVERT(NVARCHAR(128), c.name) FROM sys.columns c
 WHERE c.object_id = OBJECT_ID(N'{table}') AND c.is_masked = 1
   AND HAS_PERMS_BY_NAME(QUOTENAME(DB_NAME()), 'DATABASE', 'UNMASK') = 0";

const COLUMNS: [&str; 7] = ["id", "tenant", "url", "secret", "previous_secret", "topics", "disabled_at"];

/// Implements [`Endpoints::examine_access`](queuebox_core::ports::endpoints::Endpoints::examine_access).
pub(super) async fn examine<P: Portable>(store: &P, dialect: Dialect, table: &EndpointTable) -> Vec<Finding> {
    let results = match dialect {
        Dialect::Postgres => vec![("readers", roles(store, table).await)],
        Dialect::SqlServer => {
            vec![("security policies", policies(store, table).await), ("masks", masks(store, table).await)]
        }
        // MySQL shows a user only its own grants, and SQLite has none.
        Dialect::Mysql | Dialect::Sqlite => Vec::new(),
    };
    let unknown = |what, fault| {
        vec![warning(CHECK, &format!("cannot check the {what} of {}: {fault}", table.name), "check them manually")]
    };
    results.into_iter().flat_map(|(what, result)| result.unwrap_or_else(|fault| unknown(what, fault))).collect()
}

fn for_table(query: &str, dialect: Dialect, table: &EndpointTable) -> String {
    fill(query, &[("table", &table_name(dialect, &table.name))])
}

async fn roles<P: Portable>(store: &P, table: &EndpointTable) -> Result<Vec<Finding>, Fault> {
    let headers = table.headers_column.as_deref().unwrap_or_default();
    let mut rows: Vec<[String; 1]> =
        texts(store, &for_table(POSTGRES_ROLES, Dialect::Postgres, table), &[headers]).await?;
    // Every role has the rights of `public`, so their names would say nothing.
    if rows.iter().any(|[role]| role == "public") {
        rows.retain(|[role]| role == "public");
    }
    let readers = rows.iter().map(|[role]| role.as_str()).chain(["superusers"]).collect::<Vec<_>>().join(", ");
    Ok(vec![ok(CHECK, &format!("the secrets in {} can be read by {readers}", table.name))])
}

async fn policies<P: Portable>(store: &P, table: &EndpointTable) -> Result<Vec<Finding>, Fault> {
    let (name, mut findings) = (&table.name, Vec::new());
    for [policy, target] in texts(store, &for_table(SQL_SERVER_POLICIES, Dialect::SqlServer, table), &[]).await? {
        let detail =
            format!("the security policy {policy} on {target} may hide endpoints in {name}, which then get nothing");
        findings.push(warning(
            CHECK,
            &detail,
            "make sure that its function passes every row for the user of the workers",
        ));
    }
    for [user] in texts(store, SQL_SERVER_HIDES_POLICIES, &[]).await? {
        let detail = format!("this user cannot see whether a security policy hides endpoints in {name}");
        findings.push(warning(
            CHECK,
            &detail,
            &format!("run doctor as an administrator, or GRANT VIEW DEFINITION TO {user}"),
        ));
    }
    Ok(findings)
}

async fn masks<P: Portable>(store: &P, table: &EndpointTable) -> Result<Vec<Finding>, Fault> {
    const FIX: &str = "grant UNMASK to the user of the workers";
    let dialect = Dialect::SqlServer;
    let listed: Vec<[String; 1]> = texts(store, &for_table(SQL_SERVER_MASKS, dialect, table), &[]).await?;
    let mut findings = Vec::new();
    for column in COLUMNS.into_iter().chain(table.headers_column.as_deref()) {
        let query = fill(
            SQL_SERVER_SHOWN,
            &[("column", &dialect.quote().apply(column)), ("table", &table_name(dialect, &table.name))],
        );
        let detail = format!("the column {column} of {} is masked, so workers read wrong values", table.name);
        match texts(store, &query, &[]).await?.pop() {
            Some([shown]) if !shown.starts_with("plain") => findings.push(failure(CHECK, detail, FIX)),
            None if listed.iter().any(|[name]| name.eq_ignore_ascii_case(column)) => {
                findings.push(warning(CHECK, &detail, FIX))
            }
            _ => {}
        }
    }
    Ok(findings)
}
