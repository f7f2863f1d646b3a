//! Exchanges the key of a service account for a token (RFC 7523).
//!
//! Google's library would sign its own access token, while Cloud SQL documents only those of OAuth 2. For ID tokens, it
//! would ignore the `token_uri` of the file.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use google_cloud_auth::credentials::service_account;
use serde_json::{Value, json};

use crate::{
    client::http_client,
    identity::{FILE_VARIABLE, failed_login, no_token},
};

/// Google demands this audience, whichever address gets the request.
const AUDIENCE: &str = "https://oauth2.googleapis.com/token";
const ASSERTION_SECONDS: i64 = 600;

pub(crate) struct KeyFile(Value);

impl KeyFile {
    /// Returns `None` for other credentials, and for an unreadable file, which Google's library then reports.
    pub async fn read() -> Option<Self> {
        let bytes = tokio::fs::read(std::env::var_os(FILE_VARIABLE)?).await.ok()?;
        serde_json::from_slice::<Value>(&bytes).ok().filter(|file| file["type"] == "service_account").map(Self)
    }

    /// Asks for the token that `claim` describes, and returns the `field` of the response.
    pub async fn exchange(&self, claim: (&str, &str), field: &str) -> Result<String, String> {
        let url = self.0["token_uri"].as_str().ok_or_else(|| failed_login("token_uri is required"))?;
        let assertion = self.assertion(claim).await?;
        let form = [("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"), ("assertion", &assertion)];
        let response = http_client(url).map_err(no_token)?.post(url).form(&form).send().await.map_err(no_token)?;
        let status = response.status();
        let body: Value = response.json().await.unwrap_or_default();
        body[field].as_str().map(str::to_owned).ok_or_else(|| {
            let reason = body["error_description"].as_str().unwrap_or("no details").replace(&assertion, "***");
            failed_login(&format!("{} got no {field} (HTTP status {status}, {reason})", self.0["client_email"]))
        })
    }

    async fn assertion(&self, (claim, value): (&str, &str)) -> Result<String, String> {
        let now = jiff::Timestamp::now().as_second();
        let header = json!({ "alg": "RS256", "typ": "JWT", "kid": self.0["private_key_id"] });
        let claims = json!({
            "iss": self.0["client_email"], "aud": AUDIENCE, "iat": now, "exp": now + ASSERTION_SECONDS, claim: value,
        });
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signer = service_account::Builder::new(self.0.clone()).build_signer().map_err(no_token)?;
        let signature = signer.sign(&signed).await.map_err(no_token)?;
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}
