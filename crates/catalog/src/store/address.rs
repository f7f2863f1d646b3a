//! Where a database is, in a form that is equal for all logins and spellings.

use std::collections::BTreeSet;

use queuebox_sql::server::Target;

/// The servers, the database and the schema that one field of a Relay names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The path of that field.
    pub field: &'static str,
    /// Each as `HOST:PORT`.
    servers: BTreeSet<String>,
    database: String,
    schema: Option<String>,
    is_complete: bool,
}

impl Address {
    pub(super) fn new(field: &'static str, target: &Target, schema: Option<&str>) -> Self {
        let server = |host: &str, port: u16| {
            let is_socket = host.starts_with('/');
            format!("{}:{port}", if is_socket { host.to_owned() } else { host.to_ascii_lowercase() })
        };
        let others = target.other_hosts.iter().map(|(host, port)| server(host, *port));
        Self {
            field,
            servers: others.chain([server(&target.host, target.port)]).collect(),
            database: target.database.clone(),
            schema: schema.map(str::to_owned),
            is_complete: !target.host.is_empty() && !target.database.is_empty(),
        }
    }

    /// Whether it has a host and a database. The keys of a Secret may be empty.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let servers: Vec<&str> = self.servers.iter().map(String::as_str).collect();
        write!(f, "{}/{}", servers.join(","), self.database)?;
        self.schema.iter().try_for_each(|schema| write!(f, " (schema {schema})"))
    }
}
