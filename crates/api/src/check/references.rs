//! Rules of references to secrets and certificates.

use super::{Checker, Target};
use crate::{
    checked,
    secret::Reference,
    spec::common::{CaRef, KeyRef, SecretRef, TlsSpec},
};

impl Checker<'_> {
    fn key_ref(&self, path: &str, key_ref: &KeyRef) -> (String, String) {
        for (field, value) in [("name", &key_ref.name), ("key", &key_ref.key)] {
            let is_file_name = !value.contains(['/', '\\', '\0']) && !matches!(value.as_str(), "." | "..");
            if !is_file_name {
                self.error(&format!("{path}.{field}"), "must not contain a slash".to_owned());
            }
        }
        (key_ref.name.clone(), key_ref.key.clone())
    }

    pub(crate) fn reference(&self, path: &str, secret: &SecretRef) -> Reference {
        self.any_reference(
            path,
            &CaRef {
                secret_key_ref: secret.secret_key_ref.clone(),
                config_map_key_ref: None,
                env: secret.env.clone(),
                file: secret.file.clone(),
            },
            false,
        )
    }

    fn any_reference(&self, path: &str, reference: &CaRef, may_be_config_map: bool) -> Reference {
        let mut members = vec![
            ("secretKeyRef", reference.secret_key_ref.is_some()),
            ("env", reference.env.is_some()),
            ("file", reference.file.is_some()),
        ];
        if may_be_config_map {
            members.insert(1, ("configMapKeyRef", reference.config_map_key_ref.is_some()));
        }
        self.exactly_one(path, &members);
        let reference = if let Some(key_ref) = &reference.secret_key_ref {
            let (name, key) = self.key_ref(&format!("{path}.secretKeyRef"), key_ref);
            Reference::SecretKey { name, key }
        } else if let Some(key_ref) = &reference.config_map_key_ref {
            let (name, key) = self.key_ref(&format!("{path}.configMapKeyRef"), key_ref);
            Reference::ConfigMapKey { name, key }
        } else if let Some(env) = &reference.env {
            Reference::Env(env.clone())
        } else if let Some(file) = &reference.file {
            if !file.starts_with('/') && self.target == Target::Cluster {
                self.error(&format!("{path}.file"), "must be an absolute path".to_owned());
            }
            Reference::File(file.into())
        } else {
            // Reported above; an object with a problem is never opened.
            return Reference::Env(String::new());
        };
        self.references.borrow_mut().push((path.to_owned(), reference.clone()));
        reference
    }

    pub(crate) fn optional_reference(&self, path: &str, secret: Option<&SecretRef>) -> Option<Reference> {
        secret.map(|secret| self.reference(path, secret))
    }

    pub(crate) fn accepted(
        &self,
        path: &str,
        field: &str,
        current: &SecretRef,
        previous: Option<&SecretRef>,
    ) -> checked::Accepted {
        let mut letters = field.chars();
        let upper: String = letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect();
        checked::Accepted {
            current: self.reference(&format!("{path}.{field}From"), current),
            previous: self.optional_reference(&format!("{path}.previous{upper}From"), previous),
        }
    }

    pub(crate) fn tls(&self, path: &str, tls: Option<&TlsSpec>) -> Option<checked::Tls> {
        let tls = tls?;
        Some(self.tls_files(path, tls.ca_from.as_ref(), tls.cert_from.as_ref(), tls.key_from.as_ref()))
    }

    /// A `tls` block means that the connection must be encrypted.
    pub(crate) fn unused_tls(&self, at: &str, tls: Option<&TlsSpec>, url: &url::Url, encrypted: &str) {
        if tls.is_some() && url.scheme() != encrypted {
            let message = format!("has no effect with {}://", url.scheme());
            self.error_with_hint(&format!("{at}.tls"), &message, &format!("use {encrypted}:// in url"));
        }
    }

    pub(crate) fn tls_files(
        &self,
        path: &str,
        ca: Option<&CaRef>,
        cert: Option<&SecretRef>,
        key: Option<&SecretRef>,
    ) -> checked::Tls {
        if cert.is_some() != key.is_some() {
            self.error(path, "certFrom and keyFrom must be set together".to_owned());
        }
        checked::Tls {
            ca: ca.map(|ca| self.any_reference(&format!("{path}.caFrom"), ca, true)),
            cert: self.optional_reference(&format!("{path}.certFrom"), cert),
            key: self.optional_reference(&format!("{path}.keyFrom"), key),
        }
    }
}
