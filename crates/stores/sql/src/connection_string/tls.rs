//! Parameters about TLS, in the words of the drivers for PostgreSQL and MySQL.
//!
//! Invariant: a string in which one parameter demands TLS never gives a mode that may connect without it.

use queuebox_core::{Secret, SecretError};

use super::Parameter;
use crate::server::{Tls, TlsMode, UrlError, file};

const VERSIONS: &str = "QueueBox uses TLS 1.2 or 1.3, as the server offers; set the minimum on the server";
const CIPHERS: &str = "QueueBox uses the ciphers of rustls; restrict them on the server";
const REVOCATION: &str = "QueueBox does not check whether a certificate is revoked";
const LOGIN: &str = "QueueBox logs in with a password or a certificate, as the server asks";

/// Whose drivers wrote the string. Some words differ between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drivers {
    /// PostgreSQL's.
    Postgres,
    /// MySQL's.
    Mysql,
    /// MariaDB's own.
    Mariadb,
}

pub(super) fn is_about_tls(key: &str) -> bool {
    ["ssl", "tls", "cert", "encrypt", "cipher", "keystore", "truststore"].iter().any(|word| key.contains(word))
}

/// What the parameters say together.
pub fn read(parameters: &[Parameter], drivers: Drivers) -> Result<Tls, UrlError> {
    let mut given = TlsParameters::default();
    for parameter in parameters {
        let is_known = given.switch(parameter, drivers)? || given.file(parameter);
        if !is_known {
            check(parameter)?;
        }
    }
    given.conclude(drivers)
}

#[derive(Default)]
struct TlsParameters<'p> {
    tls: Tls,
    /// `sslmode`, which overrides the older switches as long as it encrypts.
    mode: Option<TlsMode>,
    /// `useSSL=false`.
    is_off: bool,
    /// `requireSSL=false`.
    is_optional: bool,
    /// An older switch that demands TLS, and the mode that it stands for.
    demand: Option<(&'p Parameter, TlsMode)>,
    /// Demands a verified certificate whatever `sslmode` says.
    strict: Option<&'p Parameter>,
    /// `verifyServerCertificate=true`, which counts only while TLS is on.
    verifies: bool,
    /// Every certificate is accepted.
    trusts: bool,
    /// The parameter with a client's certificate.
    cert: Option<&'p Parameter>,
    /// There is an `sslkey`.
    has_pem_key: bool,
}

impl<'p> TlsParameters<'p> {
    fn demand(&mut self, parameter: &'p Parameter, mode: TlsMode) {
        // Connector/J's two switches can take each other back, so any other demand counts for more.
        let weight =
            |(by, mode): (&Parameter, TlsMode)| (mode != TlsMode::Require, by.key != "usessl", by.key != "requiressl");
        if self.demand.is_none_or(|before| weight(before) < weight((parameter, mode))) {
            self.demand = Some((parameter, mode));
        }
    }

    /// Whether it is a parameter that turns TLS or verification on or off.
    fn switch(&mut self, parameter: &'p Parameter, drivers: Drivers) -> Result<bool, UrlError> {
        let word = parameter.word();
        match (parameter.key.as_str(), word.as_str()) {
            ("sslmode", _) => self.mode = Some(mode(&word).ok_or_else(|| parameter.invalid())?),
            // Node's drivers take JSON.
            ("ssl", r#"{"rejectunauthorized":true}"#) | ("sslaccept", "strict") => self.strict = Some(parameter),
            ("ssl", r#"{"rejectunauthorized":false}"# | "{}") | ("sslnegotiation", "direct") => {
                self.demand(parameter, TlsMode::Require);
            }
            ("ssl" | "tls" | "usessl" | "encrypt", _) => match mode(&word) {
                Some(TlsMode::Disable | TlsMode::Prefer) => {}
                Some(mode) => self.demand(parameter, mode),
                None if word.is_empty() || parameter.is_on()? => {
                    // MySQL's own drivers do not verify unless they are told to. Go's, with `tls`, does.
                    let verifies = drivers != Drivers::Mysql || parameter.key == "tls";
                    self.demand(parameter, if verifies { TlsMode::VerifyFull } else { TlsMode::Require });
                }
                // Other drivers read `false` as "not required", and it is safe to encrypt all the same.
                None => self.is_off |= parameter.key == "usessl" && drivers != Drivers::Postgres,
            },
            ("requiressl", _) if !parameter.is_on()? => self.is_optional = true,
            ("requiressl", _) => self.demand(parameter, TlsMode::Require),
            ("verifyservercertificate", _) => {
                self.verifies = parameter.is_on()?;
                self.trusts |= !self.verifies;
            }
            ("sslverifycert" | "sslverifyidentity" | "sslverifyservercert" | "sslcheckhostname", _) => {
                self.strict = parameter.is_on()?.then_some(parameter).or(self.strict);
            }
            // The driver has no channel binding. A verified certificate proves the same: that the server is the right one.
            ("channelbinding", "require") | ("sslrootcert", "system") => self.strict = Some(parameter),
            ("trustservercertificate", _) => self.trusts |= parameter.is_on()?,
            ("sslfactory", "org.postgresql.ssl.nonvalidatingfactory") => self.trusts = true,
            ("sslaccept", "acceptinvalidcerts") => {
                self.trusts = true;
                // Prisma has no other way to turn TLS on for MySQL.
                if drivers != Drivers::Postgres {
                    self.demand(parameter, TlsMode::Require);
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Whether it is a parameter that names a file.
    fn file(&mut self, parameter: &'p Parameter) -> bool {
        let pem = || file(&parameter.value);
        let (place, content) = match parameter.key.as_str() {
            "sslrootcert" | "sslca" | "serversslcert" | "rootcertificate" | "cacertificatefile" => {
                (&mut self.tls.ca, pem())
            }
            "sslcert" | "sslcertificate" => {
                self.cert = Some(parameter).filter(|parameter| !parameter.value.is_empty());
                (&mut self.tls.cert, pem())
            }
            "sslkey" => {
                self.has_pem_key = !parameter.value.is_empty();
                (&mut self.tls.key, pem())
            }
            "trustcertificatekeystoreurl" | "truststore" | "sslcapath" => {
                (&mut self.tls.ca, unreadable(parameter, "QueueBox reads only PEM files; set tls.caFrom"))
            }
            "clientcertificatekeystoreurl" | "keystore" | "sslidentity" | "certificatefile" => {
                let hint = "QueueBox reads only PEM files; set tls.certFrom and tls.keyFrom";
                (&mut self.tls.key, unreadable(parameter, hint))
            }
            _ => return false,
        };
        if !parameter.value.is_empty() {
            *place = Some(content);
        }
        true
    }

    fn conclude(mut self, drivers: Drivers) -> Result<Tls, UrlError> {
        let has_ca = self.tls.ca.is_some();
        match self.cert {
            Some(cert) if self.is_prismas_authority(cert) => {
                self.tls.ca = self.tls.cert.take();
                if drivers != Drivers::Postgres {
                    self.demand(cert, TlsMode::Require);
                }
            }
            Some(cert) if self.tls.key.is_none() => {
                self.tls.key = Some(unreadable(cert, "its private key is missing; add sslkey"));
            }
            _ => {}
        }
        // For Connector/J, `useSSL=true&requireSSL=false` is the explicit way to say "preferred".
        if self.is_optional && drivers == Drivers::Mysql && self.demand.is_some_and(|(by, _)| by.key == "usessl") {
            self.demand = None;
        }
        let is_off = self.mode.map_or(self.is_off, |mode| mode == TlsMode::Disable);
        let demand = self.demand.map(|(parameter, _)| parameter).filter(|by| by.key != "requiressl" || !self.is_off);
        if let Some(parameter) = self.strict.or(demand).filter(|_| is_off) {
            return Err(parameter.unsupported("it demands TLS, which another parameter turns off; remove one of them"));
        }
        let mode = match (self.mode, self.demand) {
            _ if is_off => TlsMode::Disable,
            _ if self.strict.is_some() => TlsMode::VerifyFull,
            (None | Some(TlsMode::Prefer), _) if self.verifies => TlsMode::VerifyFull,
            // As libpq does: with an authority, the certificate is verified.
            (Some(TlsMode::Require), _) if has_ca && !self.trusts && drivers == Drivers::Postgres => {
                TlsMode::VerifyFull
            }
            (Some(TlsMode::Prefer), Some(_)) => TlsMode::Require,
            (Some(mode), _) => mode,
            (None, Some(_)) if self.trusts => TlsMode::Require,
            (None, _) if has_ca => TlsMode::VerifyFull,
            (None, Some((_, mode))) => mode,
            (None, None) => TlsMode::Prefer,
        };
        Ok(Tls { mode, is_demanded: !matches!(mode, TlsMode::Disable | TlsMode::Prefer), ..self.tls })
    }

    /// For Prisma, `sslcert` is the authority, and the client's certificate is in `sslidentity`.
    fn is_prismas_authority(&self, cert: &Parameter) -> bool {
        cert.name == "sslcert" && self.tls.ca.is_none() && !self.has_pem_key
    }
}

fn mode(word: &str) -> Option<TlsMode> {
    Some(match word {
        "disable" | "disabled" | "none" => TlsMode::Disable,
        "allow" | "prefer" | "preferred" => TlsMode::Prefer,
        "require" | "required" | "trust" | "noverify" | "skipverify" => TlsMode::Require,
        "verifyca" => TlsMode::VerifyCa,
        "verifyfull" | "verifyidentity" => TlsMode::VerifyFull,
        _ => return None,
    })
}

/// A file that fails the first connection, unless a field of the manifest replaces it.
fn unreadable(parameter: &Parameter, reason: &'static str) -> Secret {
    let reference = format!("the file of the parameter {} in the database URL", parameter.name);
    Secret::from_fn(move || Err(SecretError { reference: reference.clone(), reason: reason.to_owned() }))
}

/// Fails unless the connection is as safe as the parameter asks without acting on it.
fn check(parameter: &Parameter) -> Result<(), UrlError> {
    let word = parameter.word();
    let (accepted, hint): (&[&str], _) = match parameter.key.as_str() {
        "sslminprotocolversion" | "tlsversion" | "tlsversions" | "enabledtlsprotocols" | "enabledsslprotocolsuites" => {
            let digits = word.replace('.', "");
            let needs_newest = digits.contains("13") && !digits.contains("12");
            return if needs_newest { Err(parameter.unsupported(VERSIONS)) } else { Ok(()) };
        }
        "sslcrl" | "sslcrldir" | "sslcrlpath" => (&[], REVOCATION),
        "checkcertificaterevocation" => (&["false"], REVOCATION),
        "gssencmode" | "gssencryptionmode" => {
            (&["disable", "allow", "prefer"], "use sslmode instead of GSS encryption")
        }
        "requireauth" | "requirepeer" => (&[], LOGIN),
        "integratedsecurity" => (&["false", "no"], LOGIN),
        "channelbinding" => (&["disable", "prefer"], "must be one of disable, prefer, require"),
        "sslaccept" => (&[], "must be one of strict, accept_invalid_certs"),
        "sslnegotiation" => (&["postgres"], "must be one of postgres, direct"),
        "sslcertmode" => (&["allow"], "QueueBox sends a certificate if it has one"),
        "certificatestorelocation" => (&["none"], "set tls.certFrom and tls.keyFrom instead"),
        "fallbacktosystemtruststore" => (&["true"], "QueueBox always trusts the public authorities too"),
        "sslfactory" => (
            &["org.postgresql.ssl.defaultjavasslfactory", "org.postgresql.ssl.libpqfactory"],
            "QueueBox runs no Java classes; use sslmode and sslrootcert instead",
        ),
        // These allow more than QueueBox does, or describe a file that it does not read.
        "sslmaxprotocolversion"
        | "sslsni"
        | "sslcompression"
        | "sslresponsetimeout"
        | "ssldisabled"
        | "sslpassword"
        | "disablesslhostnameverification"
        | "certificatepassword"
        | "fallbacktosystemkeystore" => return Ok(()),
        key if key.ends_with("storepassword") || key.ends_with("storetype") => return Ok(()),
        key if key.contains("cipher") && !parameter.follows_password => (&[], CIPHERS),
        key if is_about_tls(key) => return Err(parameter.unknown()),
        _ => return Ok(()),
    };
    if word.is_empty() || accepted.contains(&word.as_str()) { Ok(()) } else { Err(parameter.unsupported(hint)) }
}
