//! The two parts of an error's text.
//!
//! Invariant: formatting and serializing give only the summary. Code that needs the whole text asks for it by name.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

/// The whole text of an error that may quote a message, a receiver, a handler or a trigger. It counts as a payload.
#[derive(Clone, PartialEq, Eq)]
pub struct Quote(Arc<String>);

impl Quote {
    pub(super) fn new(text: String) -> Self {
        Self(Arc::new(text))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Quote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Quote(..)")
    }
}

/// What is said of an error: a summary for everyone, and the whole text for those who may see payloads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct ErrorText {
    pub(super) summary: String,
    pub(super) quote: Option<Quote>,
}

impl ErrorText {
    /// An error whose `whole` text may quote data. `summary` has only our own words, codes, statuses and ids.
    pub fn quoting(summary: impl Into<String>, whole: impl Into<String>) -> Self {
        Self { summary: summary.into(), quote: Some(Quote::new(whole.into())) }
    }

    /// What the log and every status may say.
    pub fn summary(&self) -> &str {
        &self.summary
    }

    /// What a row keeps.
    pub fn whole(&self) -> &str {
        self.quote.as_ref().map_or(&self.summary, Quote::as_str)
    }

    /// Whether the whole text says more than the summary.
    pub fn quotes(&self) -> bool {
        self.quote.is_some()
    }

    /// Changes both parts in the same way.
    #[must_use]
    pub fn map(&self, reword: impl Fn(&str) -> String) -> Self {
        Self { summary: reword(&self.summary), quote: self.quote.as_ref().map(|it| Quote::new(reword(it.as_str()))) }
    }
}

/// A text that quotes no data.
impl From<String> for ErrorText {
    fn from(summary: String) -> Self {
        Self { summary, quote: None }
    }
}

impl From<&str> for ErrorText {
    fn from(summary: &str) -> Self {
        summary.to_owned().into()
    }
}

impl From<ErrorText> for String {
    fn from(text: ErrorText) -> Self {
        text.summary
    }
}

impl fmt::Display for ErrorText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)
    }
}

#[cfg(test)]
mod tests {
    use crate::Fault;

    #[test]
    fn only_the_whole_text_has_the_quote() {
        let fault = Fault::transient("http", "HTTP 422: IBAN")
            .with_advice("first")
            .summarized("HTTP 422")
            .with_advice("second");
        assert_eq!(fault.to_string(), "HTTP 422; first; second");
        assert_eq!((fault.whole(), fault.what_happened()), ("HTTP 422: IBAN; first; second", "HTTP 422: IBAN"));
        let text = fault.text().map(|text| format!("failed: {text}"));
        assert!(text.whole().starts_with("failed: HTTP 422: IBAN"));
        let shown = format!("{text} {text:?} {fault:?} {}", serde_json::to_string(&text).unwrap());
        assert!(!shown.contains("IBAN"), "{shown}");
        assert!(!Fault::refused("header", "IBAN").to_string().contains("IBAN"));
    }
}
