//! The section `database`.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};
use url::Url;

use super::{
    Block, Reading,
    fields::{property, url_scheme},
    tree::{norm, same},
};
use crate::{
    Reference,
    crd::{Kind, spec_schema},
    secret::{SecretResolver as _, Secrets},
};

impl Reading<'_> {
    pub(super) fn database(&mut self, block: Block<'_>, relay: &mut Map<String, Value>) {
        let schema = property(spec_schema(Kind::Relay), "database");
        let given = |name: &str| block.iter().find(|(key, _)| same(key, name)).map(|(_, value)| value);
        let url = ["url", "jdbcUrl", "connectionUrl"].into_iter().find_map(|name| {
            given(name).and_then(Value::as_str).map(|url| (format!("database.{name}"), url.to_owned()))
        });
        let word = ["type", "kind", "driver"].into_iter().find_map(given).and_then(Value::as_str).map(norm);
        let word = word.or_else(|| url.as_ref().map(|(_, url)| url_scheme(url)));
        // What comes before the first colon of such a string may be its password.
        if word.as_ref().is_some_and(|word| word.contains('=')) {
            let hint = "a connection string with name=value does not say which database it is for";
            return self.problem("database.type", "required", Some(hint.into()));
        }
        let has_server = ["host", "database", "username"].into_iter().any(|name| given(name).is_some());
        let kind = match word.as_deref() {
            Some("postgres" | "postgresql") => "postgres",
            Some("sqlserver" | "mssql") => "sqlserver",
            Some("mysql" | "mariadb") => "mysql",
            Some("sqlite") => "sqlite",
            Some(other) => {
                self.problem(
                    "database.type",
                    format!("unsupported value {other:?}"),
                    Some("known: postgres, sqlserver, mysql, sqlite".into()),
                );
                return;
            }
            None if has_server => "postgres",
            None => "sqlite",
        };
        let mut rest = block.clone();
        rest.retain(|key, _| {
            !["type", "kind", "driver", "url", "jdbcUrl", "connectionUrl"].iter().any(|name| same(name, key))
        });
        let server = property(schema, kind);
        let (of_server, of_database): (Map<_, _>, Map<_, _>) =
            rest.into_iter().partition(|(key, value)| self.resolve(server, key, value).is_some());
        let mut converted = self.fields("database", schema, &of_database);
        let mut server_block = self.fields("database", server, &of_server);
        match url {
            Some((_, url)) if kind == "sqlite" => {
                let path = url.trim_start_matches("jdbc:").trim_start_matches("sqlite:").trim_start_matches("//");
                server_block.insert("path".to_owned(), json!(path));
            }
            Some((path, url)) => self.database_url(&path, &url, &mut server_block),
            None => {}
        }
        if kind != "sqlite" || !server_block.is_empty() {
            if kind == "sqlite" {
                server_block.entry("path").or_insert(json!("./queuebox.db"));
            }
            converted.insert(kind.to_owned(), Value::Object(server_block));
        }
        if !converted.is_empty() {
            relay.insert("database".to_owned(), Value::Object(converted));
        }
    }

    /// A URL without login and parameters is split into its parts. Any other one is a secret.
    fn database_url(&mut self, path: &str, url: &str, server: &mut Map<String, Value>) {
        let plain = url.strip_prefix("jdbc:").unwrap_or(url);
        let Some((scheme, rest)) = plain.split_once("://").filter(|(scheme, _)| !scheme.contains('=')) else {
            server.insert("urlFrom".to_owned(), self.secret(path, url));
            return;
        };
        let has_login = rest.split(['/', '?', ';']).next().is_some_and(|authority| authority.contains('@'));
        let parsed = Url::parse(plain).ok().filter(|it| it.host_str().is_some_and(|host| !host.is_empty()));
        if let Some(parsed) = parsed.filter(|_| !has_login && !rest.contains(['?', ';'])) {
            server.entry("host").or_insert(json!(parsed.host_str()));
            if let Some(port) = parsed.port() {
                server.entry("port").or_insert(json!(port));
            }
            server.entry("database").or_insert(json!(parsed.path().trim_start_matches('/')));
            return;
        }
        // The manifest contains either a complete URL or its parts, so the login is added to the URL.
        let username = server.remove("username");
        let password = server.remove("passwordFrom").and_then(|reference| self.password(&reference));
        let mut whole = plain.to_owned();
        if let Some(username) = username.as_ref().and_then(Value::as_str).filter(|_| !has_login) {
            whole = with_login(scheme, rest, username, password.as_deref());
        }
        for part in ["host", "port", "database"] {
            server.remove(part);
        }
        server.insert("urlFrom".to_owned(), self.secret(path, &whole));
    }

    /// The password for a URL. As in the original, a file is read once.
    fn password(&mut self, reference: &Value) -> Option<String> {
        let Some(file) = reference.get("file").and_then(Value::as_str) else { return self.take_secret(reference) };
        let read = Secrets::default().resolve(&Reference::File(file.into()));
        let read =
            read.inspect_err(|error| self.warning("database.password", format!("{error}; `queuebox run` requires it")));
        Some(read.ok()?.expose().to_owned())
    }
}

/// Returns `scheme://rest` with a login. It may have several hosts, or SQL Server's `;name=value`.
fn with_login(scheme: &str, rest: &str, username: &str, password: Option<&str>) -> String {
    let has_properties = rest.split('?').next().is_some_and(|server| server.contains(';'));
    if has_properties {
        let property = |name: &str, value: &str| format!(";{name}={{{}}}", value.replace('}', "}}"));
        let password = password.map(|password| property("password", password)).unwrap_or_default();
        return format!("{scheme}://{}{}{password}", rest.trim_end_matches(';'), property("user", username));
    }
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let password = password.map(|password| format!(":{}", encode(password))).unwrap_or_default();
    format!("{scheme}://{}{password}@{rest}", encode(username))
}
