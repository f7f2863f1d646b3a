//! The section `database`.

use serde_json::{Map, Value, json};
use url::Url;

use super::{
    Block, Reading,
    fields::{property, url_scheme},
    tree::{norm, same},
};
use crate::crd::{Kind, spec_schema};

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

    /// A URL with credentials is a secret. A URL without login and parameters is split into its parts.
    fn database_url(&mut self, path: &str, url: &str, server: &mut Map<String, Value>) {
        let plain = url.strip_prefix("jdbc:").unwrap_or(url);
        let parsed = Url::parse(plain).ok().filter(|it| it.host_str().is_some_and(|host| !host.is_empty()));
        let Some(mut parsed) = parsed.filter(|_| !plain.contains(';')) else {
            server.insert("urlFrom".to_owned(), self.secret(path, url));
            return;
        };
        let has_login = !parsed.username().is_empty() || parsed.password().is_some();
        if !has_login && parsed.query().is_none() {
            server.entry("host").or_insert(json!(parsed.host_str()));
            if let Some(port) = parsed.port() {
                server.entry("port").or_insert(json!(port));
            }
            server.entry("database").or_insert(json!(parsed.path().trim_start_matches('/')));
            return;
        }
        // The manifest contains either a complete URL or its parts, so the login is added to the URL.
        let username = server.remove("username");
        let password = server.remove("passwordFrom").and_then(|reference| self.take_secret(&reference));
        if !has_login && let Some(username) = username.as_ref().and_then(Value::as_str) {
            let is_set = parsed.set_username(username).is_ok() && parsed.set_password(password.as_deref()).is_ok();
            if !is_set {
                self.problem(path, "cannot add the credentials to the URL", None);
            }
        }
        for part in ["host", "port", "database"] {
            server.remove(part);
        }
        server.insert("urlFrom".to_owned(), self.secret(path, parsed.as_str()));
    }
}
