//! Tokens for Cloud SQL and for HTTP receivers. The caller caches and renews them.

use std::time::Duration;

use google_cloud_auth::credentials::{Builder, idtoken};
use queuebox_core::settings::auth::GoogleToken;

use crate::{
    identity::{no_token, unusable},
    key_file::KeyFile,
};

/// How long a token may be used. Google's library does not tell when one ends, and a metadata server hands out the same
/// one until about four minutes before its end.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(180);

const CLOUD_SQL_SCOPE: &str = "https://www.googleapis.com/auth/sqlservice.login";

/// Gets a token with the credentials that the worker has now.
///
/// # Errors
/// Why there is none, without any secret.
pub async fn fetch_token(token: &GoogleToken) -> Result<String, String> {
    match (token, KeyFile::read().await) {
        (GoogleToken::CloudSql, Some(key)) => key.exchange(("scope", CLOUD_SQL_SCOPE), "access_token").await,
        (GoogleToken::Id { audience }, Some(key)) => key.exchange(("target_audience", audience), "id_token").await,
        (GoogleToken::CloudSql, None) => {
            let credentials = Builder::default().with_scopes([CLOUD_SQL_SCOPE]).build_access_token_credentials();
            Ok(credentials.map_err(unusable)?.access_token().await.map_err(no_token)?.token)
        }
        (GoogleToken::Id { audience }, None) => {
            let credentials = idtoken::Builder::new(audience).with_include_email().build();
            credentials.map_err(unusable)?.id_token().await.map_err(no_token)
        }
    }
}
