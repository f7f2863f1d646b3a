//! Removes what is left of a secret that a server has shortened, as in `sk_live_51Hq8x****9fKd`.

use std::collections::HashSet;

use super::rules::{Output, REDACTED};

/// A word that shares this many consecutive bytes with a secret is taken for a quotation of it.
const QUOTATION_MIN: usize = 8;

/// Removes each word that quotes a part of one of the secrets.
pub(super) fn without_quotations(text: &str, secrets: &[String]) -> String {
    let parts: HashSet<&[u8]> =
        secrets.iter().flat_map(|it| after_host(it).as_bytes().windows(QUOTATION_MIN)).collect();
    let bytes = text.as_bytes();
    let mut is_quoted = vec![false; bytes.len()];
    for (at, _) in bytes.windows(QUOTATION_MIN).enumerate().filter(|(_, window)| parts.contains(window)) {
        is_quoted[at..at + QUOTATION_MIN].fill(true);
    }
    let mut output = Output::new(text);
    let mut start = 0;
    let ends = (0..bytes.len()).filter(|at| ends_word(bytes[*at]) && !is_quoted[*at]);
    for end in ends.chain([bytes.len()]) {
        if is_quoted[start..end].contains(&true) {
            output.replace(start, end, REDACTED);
        }
        start = end + 1;
    }
    output.finish()
}

/// The punctuation of JSON and HTML ends a word too, so that a body without spaces keeps its other fields. Square
/// brackets do not, because a part of the word may have become `[REDACTED]` already.
fn ends_word(byte: u8) -> bool {
    byte.is_ascii_whitespace() || b"\"'`<>(){},".contains(&byte)
}

/// Leaves out the scheme and the host of a URL, which harmless links have too.
fn after_host(secret: &str) -> &str {
    let Some(rest) = secret.strip_prefix("https://").or_else(|| secret.strip_prefix("http://")) else { return secret };
    rest.find(['/', '?']).map_or("", |end| &rest[end..])
}
