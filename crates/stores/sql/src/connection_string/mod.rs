//! Connection strings as applications have them: a URL (also of JDBC, Prisma and SQLAlchemy), libpq's `host=… dbname=…`, or
//! ADO.NET's `Server=…;Database=…`.
//!
//! Invariants:
//! - A parameter about TLS ([`tls`]) or about where the tables are ([`place`]) is honoured or refused. Others only tune the
//!   application's driver.
//! - An error names the part, never its value.

mod hosts;
mod pairs;
mod place;
pub mod tls;

use queuebox_core::{Secret, host_list::around_hosts, secret::has_at_after_host};

use crate::server::{Target, Tls, UrlError};

const ONE_HOST: &str = "it has several hosts; use one name that leads to the primary";

/// The schemes of a database's URLs, and what they leave out.
#[derive(Debug, Clone, Copy)]
pub struct Scheme {
    /// Such as `postgres`.
    pub names: &'static [&'static str],
    /// The same for people: `postgres:// or postgresql://`.
    pub text: &'static str,
    /// Default port.
    pub port: u16,
}

/// A connection string in its parts.
pub struct ConnectionString {
    /// The scheme of a URL, or `None` for `name=value` pairs.
    pub scheme: Option<String>,
    /// Host and login. Port and database as far as they are no parameters.
    pub target: Target,
    /// All other parameters, in order.
    pub parameters: Vec<Parameter>,
}

/// One `name=value`. It has no debug text, since the value may be a secret.
pub struct Parameter {
    /// As written.
    pub name: String,
    /// The name in lower case and without separators: drivers write `loginTimeout`, `Login Timeout` or `login_timeout`.
    pub key: String,
    /// Decoded.
    pub value: String,
    /// It may be the rest of a password that was not escaped, so an unknown name must not be shown.
    pub follows_password: bool,
}

impl Parameter {
    /// The value in the form of [`Parameter::key`].
    pub fn word(&self) -> String {
        normalized(&self.value)
    }

    /// The value as a switch.
    pub fn is_on(&self) -> Result<bool, UrlError> {
        match self.word().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err(self.invalid()),
        }
    }

    /// The error for a value that means nothing.
    pub fn invalid(&self) -> UrlError {
        UrlError::Parameter(self.name.clone())
    }

    /// The error for a known parameter, and what to do instead.
    pub fn unsupported(&self, hint: &'static str) -> UrlError {
        UrlError::Unsupported { name: self.name.clone(), hint }
    }

    /// The error for an unknown parameter.
    pub fn unknown(&self) -> UrlError {
        if self.follows_password {
            let hint = "remove it; if it is a part of the password, percent-encode the password in a URL, put it in braces \
                        in a JDBC URL of SQL Server, or in quotes elsewhere";
            return UrlError::Unsupported { name: "after the password".to_owned(), hint };
        }
        self.unsupported("check its spelling, or remove it")
    }
}

fn normalized(name: &str) -> String {
    name.replace([' ', '_', '-'], "").to_ascii_lowercase()
}

/// Without the white space and the quotes that come along when a string is copied from a file.
pub fn unquoted(text: &str) -> &str {
    let text = text.trim();
    ['"', '\''].iter().find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(text).trim()
}

/// Whether it begins with a scheme, and not with `name=`.
pub fn is_url(text: &str) -> bool {
    text.split_once('=').is_none_or(|(name, _)| name.contains(':'))
}

impl Scheme {
    /// Splits a connection string of any form that has one host.
    pub fn read(&self, text: &str) -> Result<ConnectionString, UrlError> {
        let string = self.split(text)?;
        if string.target.host.contains(',') { Err(UrlError::Syntax(ONE_HOST)) } else { Ok(string) }
    }

    /// A list of hosts stays in `target.host` as it is written.
    fn split(&self, text: &str) -> Result<ConnectionString, UrlError> {
        let text = unquoted(text);
        if is_url(text) { self.read_url(text.strip_prefix("jdbc:").unwrap_or(text)) } else { self.read_pairs(text) }
    }

    fn read_url(&self, text: &str) -> Result<ConnectionString, UrlError> {
        // SQLAlchemy names its driver after a plus.
        let scheme = text.split([':', '+']).next().unwrap_or_default().to_ascii_lowercase();
        if !self.names.contains(&scheme.as_str()) {
            return Err(UrlError::Scheme(self.text));
        }
        if has_at_after_host(text) {
            return Err(UrlError::Invalid("there is an @ after its host".to_owned()));
        }
        let parsed = url::Url::parse(&with_one_host(text)?).map_err(|error| UrlError::Invalid(error.to_string()))?;
        if parsed.fragment().is_some_and(|rest| rest.contains('=')) {
            return Err(UrlError::Invalid("there are parameters after a #".to_owned()));
        }
        let mut username = decode(parsed.username(), "user name")?;
        let mut password = parsed.password().map(|text| decode(text, "password")).transpose()?;
        let list = around_hosts(text).map(|(_, hosts, _)| hosts).filter(|hosts| hosts.contains(','));
        let mut host =
            list.unwrap_or_else(|| parsed.host_str().unwrap_or("localhost").trim_matches(['[', ']'])).to_owned();
        let mut others = Vec::new();
        for parameter in parameters(parsed.query_pairs().into_owned()) {
            match parameter.name.as_str() {
                "user" => username = parameter.value,
                "password" => password = Some(parameter.value),
                "host" => host = parameter.value,
                name if hides_parameter(&format!("{name}={}", parameter.value)) => {
                    return Err(UrlError::Syntax("separate its parameters with &"));
                }
                _ => others.push(parameter),
            }
        }
        let port = parsed.port().unwrap_or(self.port);
        let mut target = target(decode(&host, "host")?, port, username, password)?;
        target.database = decode(parsed.path().trim_start_matches('/'), "database")?;
        Ok(ConnectionString { scheme: Some(scheme), target, parameters: others })
    }

    fn read_pairs(&self, text: &str) -> Result<ConnectionString, UrlError> {
        let first = text.split_once('=').filter(|(name, _)| !is_password(&normalized(name)));
        if first.is_some_and(|(_, value)| value.split([' ', ';']).next().is_some_and(|it| it.contains("://"))) {
            return Err(UrlError::Syntax("remove the name and the = before the URL"));
        }
        let (mut server, mut username, mut password, mut others) = (None, String::new(), None, Vec::new());
        for parameter in parameters(pairs::split(text)?) {
            match parameter.key.as_str() {
                "host" | "server" | "datasource" | "address" | "addr" | "networkaddress" => {
                    server = Some(parameter.value);
                }
                "user" | "userid" | "username" | "uid" => username = parameter.value,
                key if is_password(key) => password = Some(parameter.value),
                _ => others.push(parameter),
            }
        }
        if server.is_none() && !others.iter().any(|parameter| parameter.key == "hostaddr") {
            return Err(UrlError::Missing("host"));
        }
        let server = server.as_deref().unwrap_or("localhost");
        let (host, port) =
            Some(host_and_port(server)?).filter(|(host, _)| !host.contains(',')).unwrap_or((server, None));
        let other_port =
            others.iter().find(|it| it.key == "port" && port.is_some_and(|port| it.value != port.to_string()));
        if let Some(parameter) = other_port {
            return Err(parameter.unsupported("the host has another port as well; remove one of them"));
        }
        let target = target(host.to_owned(), port.unwrap_or(self.port), username, password)?;
        Ok(ConnectionString { scheme: None, target, parameters: others })
    }
}

fn target(host: String, port: u16, username: String, password: Option<String>) -> Result<Target, UrlError> {
    if username.is_empty() {
        return Err(UrlError::Missing("user name; QueueBox logs in with a name and a password"));
    }
    let (username, password) = (Secret::fixed(username), password.map(Secret::fixed));
    Ok(Target {
        is_from_url: true,
        host,
        port,
        other_hosts: Vec::new(),
        database: String::new(),
        username,
        password,
        tls: Tls::default(),
    })
}

fn is_password(key: &str) -> bool {
    matches!(key, "password" | "pwd" | "psw")
}

fn parameters(pairs: impl IntoIterator<Item = (String, String)>) -> impl Iterator<Item = Parameter> {
    pairs.into_iter().scan(false, |after_password, (name, value)| {
        let key = normalized(&name);
        let follows_password = std::mem::replace(after_password, is_password(&key));
        Some(Parameter { name, key, value, follows_password })
    })
}

/// As in `?application_name=shop?sslmode=require`, where a parameter was appended with the wrong character.
fn hides_parameter(value: &str) -> bool {
    let names = value.split(['?', ';']).skip(1).filter_map(|rest| rest.split_once('='));
    names.map(|(name, _)| normalized(name)).any(|key| tls::is_about_tls(&key) || place::is_about_place(&key))
}

/// libpq allows a login without a host, as in `postgresql://app@/shop?host=/run/postgresql`.
fn with_one_host(url: &str) -> Result<String, UrlError> {
    let before_query = url.split('?').next().unwrap_or_default();
    let Some((scheme, rest)) = before_query.split_once("://") else { return Ok(url.to_owned()) };
    let authority = rest.split('/').next().unwrap_or_default();
    let server = authority.rsplit('@').next().unwrap_or_default();
    // `mysql:replication://` and its like.
    if scheme.contains(':') {
        return Err(UrlError::Syntax(ONE_HOST));
    }
    // The parser of URLs knows no lists.
    if let Some((before, _, rest)) = around_hosts(url).filter(|_| server.contains(',')) {
        return Ok(format!("{before}localhost{rest}"));
    }
    let mut url = url.to_owned();
    if server.is_empty() || server.starts_with(':') {
        url.insert_str(scheme.len() + "://".len() + authority.len() - server.len(), "localhost");
    }
    Ok(url)
}

/// `host`, `host:port`, `[::1]:port`, or SQL Server's `tcp:host,port`.
fn host_and_port(server: &str) -> Result<(&str, Option<u16>), UrlError> {
    let server = server.strip_prefix("tcp:").unwrap_or(server);
    let is_ipv6 = !server.contains(']') && server.matches(':').count() > 1;
    let separators: &[char] = if is_ipv6 { &[','] } else { &[',', ':'] };
    let (host, port) = match server.rsplit_once(separators).map(|(host, port)| (host, port.trim())) {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            (host, Some(port.parse().map_err(|_| UrlError::Syntax("invalid port number"))?))
        }
        _ => (server, None),
    };
    Ok((if matches!(host, "." | "(local)") { "localhost" } else { host.trim_matches(['[', ']']) }, port))
}

fn decode(text: &str, part: &'static str) -> Result<String, UrlError> {
    percent_encoding::percent_decode_str(text)
        .decode_utf8()
        .map(std::borrow::Cow::into_owned)
        .map_err(|_| UrlError::Encoding(part))
}
