//! Parameters that say where the tables are: port, database and schema.

use super::{ConnectionString, Parameter};
use crate::server::UrlError;

pub(super) fn is_about_place(key: &str) -> bool {
    is_port(key) || is_database(key) || matches!(key, "schema" | "currentschema" | "searchpath")
}

pub(super) fn is_port(key: &str) -> bool {
    matches!(key, "port" | "portnumber" | "pgport")
}

fn is_database(key: &str) -> bool {
    matches!(key, "database" | "dbname" | "db" | "databasename" | "initialcatalog" | "pgdbname")
}

impl ConnectionString {
    /// Acts on the parameters for port and database. As in libpq, they override the parts of a URL.
    pub fn read_port_and_database(&mut self) -> Result<(), UrlError> {
        for parameter in self.parameters.iter().filter(|parameter| !parameter.value.is_empty()) {
            if is_port(&parameter.key) {
                self.target.port = port(parameter)?;
            } else if is_database(&parameter.key) {
                self.target.database.clone_from(&parameter.value);
            }
        }
        Ok(())
    }
}

fn port(parameter: &Parameter) -> Result<u16, UrlError> {
    parameter.value.parse().map_err(|_| parameter.invalid())
}
