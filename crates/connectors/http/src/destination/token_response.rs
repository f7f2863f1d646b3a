//! Reads the response of a token endpoint: an access token, or the provider's reason for a refusal (RFC 6749 5).

use std::time::Duration;

use http::StatusCode;
use queuebox_core::{Fault, redact::redact_with};
use serde_json::Value;

use super::{answer::Kept, status_name};

/// Maximum size of a token endpoint's response.
pub(super) const BYTES_MAX: usize = 64 * 1024;
/// Lifetime of a token whose response names none.
const LIFE_DEFAULT: Duration = Duration::from_secs(3600);
/// Where providers describe a refusal. Only the first is standard.
const DESCRIPTIONS: [&str; 4] = ["/error_description", "/errorSummary", "/error/message", "/message"];

/// Returns the access token and its lifetime. An error has none of the `secrets` that the request carried.
pub(super) fn parse(status: StatusCode, body: &Kept, secrets: &[&str]) -> Result<(String, Duration), Fault> {
    let json: Value = serde_json::from_str(body.text().trim_start_matches('\u{feff}')).unwrap_or_default();
    let detail = match json["access_token"].as_str() {
        Some(token) if status.is_success() && !token.is_empty() => {
            return Ok((token.to_owned(), life(json.get("expires_in"))));
        }
        _ if !status.is_success() || !json["error"].is_null() => {
            format!("the token endpoint responded {}{}", status_name(status), without_secrets(&reason(&json), secrets))
        }
        _ if body.is_cut => format!("the response of the token endpoint is larger than {} KiB", BYTES_MAX / 1024),
        _ => "the response of the token endpoint is not JSON with an access_token".to_owned(),
    };
    Err(Fault::not_connected("token", format!("OAuth2 sign-in failed, {detail}")))
}

/// Writes the code and the description of a refusal in one line, as they follow its HTTP status.
fn reason(refusal: &Value) -> String {
    let line = |text: &Value| Some(text.as_str()?.split_whitespace().collect::<Vec<_>>().join(" "));
    // Microsoft's help is ordered by these numbers.
    let numbers = refusal.get("error_codes").filter(|it| !it.is_null()).map(|it| format!(" {it}")).unwrap_or_default();
    let code = line(&refusal["error"]).map(|code| format!(" ({code}{numbers})"));
    let description = DESCRIPTIONS.iter().find_map(|path| line(refusal.pointer(path)?)).map(|it| format!(": {it}"));
    code.into_iter().chain(description).collect()
}

/// Removes the secrets, but keeps the provider's explanation.
fn without_secrets(reason: &str, secrets: &[&str]) -> String {
    // After these colons, the general redaction would take the rest of the sentence for a secret.
    let reason = reason
        .replace("redentials: ", "redentials; ")
        .replace("redential: ", "redential; ")
        .replace("ecret: ", "ecret; ");
    redact_with(&reason, secrets)
}

/// `expires_in` in seconds. Some servers send the number as a string.
fn life(expires_in: Option<&Value>) -> Duration {
    let seconds = expires_in.and_then(|value| match value {
        Value::String(text) => text.trim().parse::<f64>().ok(),
        other => other.as_f64(),
    });
    seconds
        .and_then(|seconds| Duration::try_from_secs_f64(seconds.clamp(0.0, 31_536_000.0)).ok())
        .unwrap_or(LIFE_DEFAULT)
}
