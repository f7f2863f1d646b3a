//! `spec.kafka.sasl`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::KafkaFields;
use crate::{
    check::{Checker, http::outbound_auth},
    checked::OutboundAuth,
    connectors::aws::{AwsIamSpec, AwsIdentity},
    crd::rule,
    secret::Reference,
    spec::{
        auth::{OAuth2Spec, OutboundAuthSpec},
        common::SecretRef,
    },
};

/// How a Kafka client logs in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum SaslMechanism {
    /// The password itself, so use `tls`.
    #[serde(rename = "PLAIN")]
    Plain,
    /// SCRAM with SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// SCRAM with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
    /// An access token itself, so use `tls`.
    #[serde(rename = "OAUTHBEARER")]
    OAuthBearer,
}

impl SaslMechanism {
    /// The word of the manifest and of the protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }
}

/// A login at Kafka.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "self.mechanism == 'OAUTHBEARER' \
     ? ((has(self.awsIam) ? !has(self.tokenFrom) && !has(self.oauth2) : has(self.tokenFrom) != has(self.oauth2)) \
     && !has(self.username) && !has(self.passwordFrom)) \
     : (has(self.username) && has(self.passwordFrom) && !has(self.tokenFrom) && !has(self.oauth2) && !has(self.awsIam))",
    "set one of tokenFrom, oauth2, awsIam for OAUTHBEARER, and username and passwordFrom for other mechanisms")))]
pub struct SaslSpec {
    /// PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER.
    pub mechanism: SaslMechanism,
    /// User name. Required, except with OAUTHBEARER.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Password. Required, except with OAUTHBEARER.
    pub password_from: Option<SecretRef>,
    /// Access token for OAUTHBEARER. A file is read again every few seconds.
    pub token_from: Option<SecretRef>,
    /// OAuth 2 client credentials that get the access tokens for OAUTHBEARER, instead of tokenFrom.
    pub oauth2: Option<OAuth2Spec>,
    /// Logs in to Amazon MSK with the AWS identity of the worker, for OAUTHBEARER, instead of tokenFrom.
    pub aws_iam: Option<AwsIamSpec>,
    /// Lets PLAIN or OAUTHBEARER send the password or token without tls. Default false.
    pub allow_plaintext: Option<bool>,
}

/// A SASL login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sasl {
    /// With a password.
    Password {
        /// How the password is proved.
        mechanism: SaslMechanism,
        /// User.
        username: String,
        /// Password.
        password: Reference,
    },
    /// `OAUTHBEARER`, with the bearer token that an HTTP request would have.
    Token(Box<OutboundAuth>),
    /// `OAUTHBEARER`, with tokens that this identity signs.
    AwsIam(AwsIdentity),
}

pub(super) fn check(checker: &Checker<'_>, at: &str, spec: &SaslSpec, cluster: &KafkaFields<'_>) -> Option<Sasl> {
    let is_encrypted = cluster.tls.is_some();
    let of_password = [("username", spec.username.is_some()), ("passwordFrom", spec.password_from.is_some())];
    let of_token = [
        ("tokenFrom", spec.token_from.is_some()),
        ("oauth2", spec.oauth2.is_some()),
        ("awsIam", spec.aws_iam.is_some()),
    ];
    let has_token = spec.mechanism == SaslMechanism::OAuthBearer;
    let unused = if has_token { &of_password[..] } else { &of_token[..] };
    for (field, _) in unused.iter().filter(|(_, is_set)| *is_set) {
        checker.error(&format!("{at}.{field}"), format!("has no effect with {}; remove it", spec.mechanism.as_str()));
    }
    if !is_encrypted && spec.allow_plaintext != Some(true) && (has_token || spec.mechanism == SaslMechanism::Plain) {
        let secret = if has_token { "token" } else { "password" };
        let hint = "add \"tls: {}\" next to sasl; if the cluster has no TLS, add \"allowPlaintext: true\" to sasl";
        checker.error_with_hint(at, &format!("the {secret} would be sent unencrypted"), hint);
    }
    if has_token {
        checker.exactly_one(at, &of_token);
        if let Some(iam) = &spec.aws_iam {
            let region = cluster.servers.split(':').next().and_then(|host| AwsIamSpec::region_of_host(host.trim()));
            return iam.check(checker, &format!("{at}.awsIam"), "bootstrapServers", region).map(Sasl::AwsIam);
        }
        let token = checker.optional_reference(&format!("{at}.tokenFrom"), spec.token_from.as_ref());
        let grant = OutboundAuthSpec { oauth2: spec.oauth2.clone(), ..OutboundAuthSpec::default() };
        let auth = outbound_auth(checker, at, Some(&grant)).or(token.map(OutboundAuth::Bearer));
        return auth.map(|auth| Sasl::Token(Box::new(auth)));
    }
    for (field, _) in of_password.into_iter().filter(|(_, is_set)| !is_set) {
        checker.error(&format!("{at}.{field}"), "required");
    }
    let password = checker.optional_reference(&format!("{at}.passwordFrom"), spec.password_from.as_ref());
    Some(Sasl::Password { mechanism: spec.mechanism, username: spec.username.clone()?, password: password? })
}
