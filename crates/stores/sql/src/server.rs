//! How to reach a database server: the part of a store's configuration that servers share.
//!
//! Invariant: no secret is kept in a form that can be printed. Secrets are [`Secret`]s, read again whenever a connection may be
//! opened, so that a rotated password or certificate is used without a restart.

use std::{fs::File, io::Read as _, sync::Arc};

pub use queuebox_core::settings::TlsMode;
use queuebox_core::{Secret, SecretError};

use crate::errors::{Driver, Error};

/// As for the files that manifests name.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// TLS towards the server.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// Whether, and what is verified.
    pub mode: TlsMode,
    /// The connection string demands TLS, so nothing else may turn it off.
    pub is_demanded: bool,
    /// PEM of authorities to trust besides the public ones, which the driver always trusts.
    pub ca: Option<Secret>,
    /// PEM of the client's certificate; needs `key`.
    pub cert: Option<Secret>,
    /// PEM of the client's key.
    pub key: Option<Secret>,
    /// The ways to servers whose certificate the driver cannot read.
    pub bridges: crate::tls_bridge::Bridges,
}

/// One way to a server.
#[derive(Debug, Clone)]
pub struct Target {
    /// Name, address, or directory or file of a Unix socket.
    pub host: String,
    /// Port.
    pub port: u16,
    /// Further hosts with their ports, of which one may be the primary instead. Only PostgreSQL has them.
    pub other_hosts: Vec<(String, u16)>,
    /// Database.
    pub database: String,
    /// Role. It may change with its password.
    pub username: Secret,
    /// Its password, if it has one.
    pub password: Option<Secret>,
    /// TLS.
    pub tls: Tls,
    /// The manifest has a URL instead of fields for the parts.
    pub is_from_url: bool,
}

/// What a new connection needs to know and must not keep.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    /// Role.
    pub username: Option<Arc<str>>,
    /// Its password.
    pub password: Option<Arc<str>>,
    /// PEM of authorities.
    pub ca: Option<Arc<str>>,
    /// PEM of the client's certificate.
    pub cert: Option<Arc<str>>,
    /// PEM of the client's key.
    pub key: Option<Arc<str>>,
}

impl Target {
    /// Says where the manifest has a `part` of the connection: in its URL, or in these `fields` of the `block`.
    pub fn setting(&self, block: &str, part: &str, fields: &str) -> String {
        if self.is_from_url { format!("{part} in the URL of {block}.urlFrom") } else { format!("{block}.{fields}") }
    }

    /// The advice after a refused password. It does not suggest a new password, which would lock the application out.
    pub fn login_advice(&self, block: &str) -> String {
        format!("; correct {}", self.setting(block, "the login", "username or passwordFrom"))
    }

    /// The advice for a server that does not respond.
    pub fn address_advice(&self, block: &str) -> String {
        format!("; check that it is running, and {}", self.setting(block, "the address", "host and port"))
    }

    /// Reads all secrets as they are now. The error names the field and the reference.
    pub fn credentials(&self) -> Result<Credentials, String> {
        let read = |what: &str, secret: Option<&Secret>| match secret {
            None => Ok(None),
            Some(secret) => secret.current().map(Some).map_err(|error| format!("{what}: {error}")),
        };
        Ok(Credentials {
            username: read("username", Some(&self.username))?,
            password: read("passwordFrom", self.password.as_ref())?,
            ca: read("tls.caFrom", self.tls.ca.as_ref())?,
            cert: read("tls.certFrom", self.tls.cert.as_ref())?,
            key: read("tls.keyFrom", self.tls.key.as_ref())?,
        })
    }

    /// Takes note of a failure to connect. If the login was refused, a cached token is replaced.
    pub fn report_failure<D: Driver>(&self, error: &Error<D>) {
        if error.is_of_login()
            && let Some(password) = &self.password
        {
            password.report_refusal();
        }
    }

    /// User name and password from a URL that may change: read again whenever a connection may be opened. `parse` reads the URL.
    /// The address stays, and a worker stops when the URL has another one.
    pub fn follow(
        &mut self,
        url: &Secret,
        parse: impl Fn(&str) -> Result<Self, UrlError> + Clone + Send + Sync + 'static,
    ) {
        let url = url.clone();
        let now = move || {
            parse(&url.current()?).map_err(|error| SecretError {
                reference: "the login in the database URL".to_owned(),
                reason: error.to_string(),
            })
        };
        let read = now.clone();
        self.username = Secret::from_fn(move || read()?.username.current());
        self.password =
            Some(Secret::from_fn(move || now()?.password.map_or_else(|| Ok("".into()), |password| password.current())));
    }
}

/// Why a database URL is refused. Names the part, never its value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// Not a URL.
    #[error("invalid database URL: {0}; percent-encode reserved characters in user name and password")]
    Invalid(String),
    /// Not of a form that is known; says what to change.
    #[error("invalid database URL: {0}")]
    Syntax(&'static str),
    /// The reference cannot be read; names it.
    #[error("invalid database URL: {0}")]
    Unreadable(SecretError),
    /// Another scheme.
    #[error("the database URL must begin with {0} (after an optional jdbc:), or consist of name=value pairs")]
    Scheme(&'static str),
    /// A part is missing.
    #[error("the database URL has no {0}")]
    Missing(&'static str),
    /// A part is not UTF-8 after decoding.
    #[error("the {0} of the database URL is not percent-encoded UTF-8")]
    Encoding(&'static str),
    /// A parameter whose value means nothing.
    #[error("unsupported value of the parameter {0} in the database URL")]
    Parameter(String),
    /// A parameter that asks for something that the store does not do.
    #[error("unsupported parameter {name} in the database URL: {hint}")]
    Unsupported {
        /// As written.
        name: String,
        /// Why, or what to do instead.
        hint: &'static str,
    },
}

/// The content of a file, read again whenever it is needed.
pub fn file(path: &str) -> Secret {
    let path = path.to_owned();
    Secret::from_fn(move || {
        let error = |reason: String| SecretError { reference: format!("file {path}"), reason };
        let mut text = String::new();
        let read = File::open(&path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text));
        if read.map_err(|failed| error(failed.to_string()))? as u64 > FILE_BYTES_MAX {
            return Err(error("the file is larger than 8 MiB".to_owned()));
        }
        Ok(text.trim_start_matches('\u{feff}').into())
    })
}
