//! A URL with placeholders in its path and query.
//!
//! Invariant: a value never changes the structure of the URL. The origin is not rendered at all, every reserved
//! character of a value is percent-encoded, and a value that would make its segment empty, `.` or `..` is refused:
//! servers remove such segments, also if the dots are encoded.

use std::fmt;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{Part, Placeholder, Template, TemplateContext, TemplateError, Vocabulary};

/// Longest path and query. Common servers accept no more, and some close the connection without a response.
const TARGET_BYTES_MAX: usize = 8_192;

/// Everything but the unreserved characters of RFC 3986.
const VALUE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// What a request line cannot contain.
const LITERAL: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'\\').add(b'`').add(b'{').add(b'}');

/// A checked URL template.
#[derive(Clone, PartialEq, Eq)]
pub struct UrlTemplate {
    text: String,
    origin: String,
    /// Path and query. The literals are encoded, and the first begins with a slash.
    target: Vec<Part>,
}

/// Why a URL template is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlTemplateError {
    /// An invalid placeholder.
    #[error(transparent)]
    Template(#[from] TemplateError),
    /// A placeholder in the scheme, host, port or fragment.
    #[error("placeholders are allowed only in the path and the query")]
    Misplaced,
    /// A value could complete it to an escape.
    #[error("\"%\" must be followed by two hexadecimal digits; write %25 for the character itself")]
    Percent,
}

/// Why a message has no URL. Never contains a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlValueError {
    /// It is missing or null, or empty in the path.
    #[error("the message has no value for {0}")]
    Missing(Placeholder),
    /// It would lead to another path.
    #[error("the values of the message make a segment of the path \".\" or \"..\"")]
    DotSegment,
    /// The values are too long.
    #[error("with the values of the message, path and query have more than {TARGET_BYTES_MAX} bytes")]
    TooLong,
}

impl UrlTemplate {
    /// Rendering reads the payload.
    pub fn needs_payload(&self) -> bool {
        self.target.iter().any(|part| matches!(part, Part::Value(placeholder) if placeholder.reads_payload()))
    }

    /// Checks the placeholders of `text`. The caller checks [`origin`](Self::origin) as a URL.
    pub fn parse(text: &str) -> Result<Self, UrlTemplateError> {
        let mut target = Template::parse(text.trim(), Vocabulary::Address)?.parts;
        let Some(Part::Literal(first)) = target.first_mut() else { return Err(UrlTemplateError::Misplaced) };
        let host = first.find("://").ok_or(UrlTemplateError::Misplaced)? + 3;
        let length = first[host..].find(['/', '?']).filter(|length| *length > 0).ok_or(UrlTemplateError::Misplaced)?;
        let origin: String = first.drain(..host + length).collect();
        if first.starts_with('?') {
            first.insert(0, '/');
        }
        if origin.contains(['#', '\\']) {
            return Err(UrlTemplateError::Misplaced);
        }
        let last = target.len() - 1;
        for (index, part) in target.iter_mut().enumerate() {
            let Part::Literal(literal) = part else { continue };
            match literal.find('#') {
                Some(fragment) if index == last => literal.truncate(fragment),
                Some(_) => return Err(UrlTemplateError::Misplaced),
                None => {}
            }
            let is_escape = |rest: &str| rest.get(..2).is_some_and(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
            if !literal.split('%').skip(1).all(is_escape) {
                return Err(UrlTemplateError::Percent);
            }
            *literal = utf8_percent_encode(literal, LITERAL).to_string();
        }
        Ok(Self { text: text.trim().to_owned(), origin, target })
    }

    /// The template as written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Scheme, host and port, as written.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Path and query for one message.
    pub fn render(&self, context: &TemplateContext<'_>) -> Result<String, UrlValueError> {
        let mut target = String::with_capacity(self.text.len() + 64);
        let mut is_query = false;
        for part in &self.target {
            match part {
                Part::Literal(literal) => {
                    is_query |= literal.contains('?');
                    target.push_str(literal);
                }
                Part::Value(placeholder) => {
                    let value = placeholder.value(context).filter(|value| is_query || !value.is_empty());
                    let value = value.ok_or_else(|| UrlValueError::Missing(placeholder.clone()))?;
                    if value.len() > TARGET_BYTES_MAX {
                        return Err(UrlValueError::TooLong);
                    }
                    target.extend(utf8_percent_encode(&value, VALUE));
                }
            }
        }
        if target.len() > TARGET_BYTES_MAX {
            return Err(UrlValueError::TooLong);
        }
        if target.split('?').next().unwrap_or_default().split('/').any(is_dot_segment) {
            return Err(UrlValueError::DotSegment);
        }
        Ok(target)
    }
}

/// Servlet containers ignore what follows a semicolon.
fn is_dot_segment(segment: &str) -> bool {
    let name = segment.split(';').next().unwrap_or_default();
    [".", "..", "%2e", ".%2e", "%2e.", "%2e%2e"].iter().any(|dots| name.eq_ignore_ascii_case(dots))
}

impl fmt::Debug for UrlTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(template: &str, key: Option<&str>) -> Result<String, UrlValueError> {
        let context = TemplateContext { topic: "a.b", key, payload: br#"{"n":1.50,"a/b":"x"}"#, ..Default::default() };
        UrlTemplate::parse(template).unwrap().render(&context)
    }

    #[test]
    fn values_are_percent_encoded() {
        for (template, key, expected) in [
            ("https://h/t/{{ key }}/hook", "a-1_~.", "/t/a-1_~./hook"),
            ("https://h/{{key}}", "../x?y#z", "/..%2Fx%3Fy%23z"),
            ("https://h/{{key}}", "/u@h\\%2e é\r\n", "/%2Fu%40h%5C%252e%20%C3%A9%0D%0A"),
            ("https://h:1?k={{key}}&t={{topic}}", "a&b=c+d", "/?k=a%26b%3Dc%2Bd&t=a.b"),
            ("https://h/a?k={{key}}", "", "/a?k="),
            ("https://h/a?k=/{{key}}", "..", "/a?k=/.."),
            ("https://h/v{{key}}", "..", "/v.."),
            ("https://h/é %41/{{ payload.n }}/{{ payload.a/b }}#top", "", "/%C3%A9%20%41/1.50/x"),
        ] {
            assert_eq!(render(template, Some(key)).as_deref(), Ok(expected), "{template}");
        }
    }

    #[test]
    fn a_value_that_would_change_the_path_is_refused() {
        for (template, key) in [
            ("https://h/a/{{key}}/b", "."),
            ("https://h/a/{{key}}?q", ".."),
            ("https://h/a/{{key}}{{key}}", "."),
            ("https://h/a/%2E{{key}}", "."),
            ("https://h/a/{{key}};v=1/b", ".."),
        ] {
            assert_eq!(render(template, Some(key)), Err(UrlValueError::DotSegment), "{template}");
        }
        for (template, key) in
            [("https://h/{{key}}/b", Some("")), ("https://h/{{key}}", None), ("http://h?{{key}}", None)]
        {
            let error = render(template, key).unwrap_err();
            assert_eq!(error.to_string(), "the message has no value for {{ key }}");
        }
        assert_eq!(render("https://h/{{key}}", Some(&"x".repeat(8_191))).unwrap().len(), 8_192);
        assert_eq!(render("https://h/{{key}}", Some(&" ".repeat(2_731))), Err(UrlValueError::TooLong));
    }

    #[test]
    fn placeholders_stand_only_in_path_and_query() {
        for text in [
            "{{key}}",
            "{{key}}://h/",
            "https://{{key}}/",
            "https://h{{key}}/",
            "https://h:{{key}}/",
            "https:///{{key}}",
            "https://h/#{{key}}",
            "https://h#/{{key}}",
        ] {
            assert_eq!(UrlTemplate::parse(text), Err(UrlTemplateError::Misplaced), "{text}");
        }
        assert_eq!(UrlTemplate::parse("https://h/%2{{key}}"), Err(UrlTemplateError::Percent));
    }
}
