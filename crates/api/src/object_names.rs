//! Names of Kubernetes objects that both the operator and its workers derive from the name of a Relay.

use sha2::{Digest, Sha256};

/// Maximum length of a short name. With the longest suffix it is still a valid name of a Service (63).
const SHORT_MAX: usize = 45;

/// The first `digits` hexadecimal digits of the SHA-256 of a text.
pub fn digest(text: &str, digits: usize) -> String {
    let hash = Sha256::digest(text.as_bytes());
    let mut hex = hex::encode(hash);
    hex.truncate(digits);
    hex
}

/// The Relay's name, shortened to the length of a label.
pub fn short(relay: &str) -> String {
    let is_label = relay.len() <= SHORT_MAX && !relay.contains('.');
    // A Service's name begins with a letter.
    if is_label && relay.starts_with(|first: char| first.is_ascii_lowercase()) {
        return relay.to_owned();
    }
    let plain: String = relay.chars().map(|it| if it == '.' { '-' } else { it }).take(SHORT_MAX - 11).collect();
    let plain = plain.trim_end_matches('-');
    format!("r-{plain}-{}", digest(relay, 8))
}

/// Headless Service of the management port.
pub fn management(relay: &str) -> String {
    format!("{}-relay-management", short(relay))
}
