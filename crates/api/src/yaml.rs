//! YAML in and out, by serde-saphyr.
//!
//! Errors carry a line and a reason, never a value of the text: it may be a Secret.

use serde::{
    Serialize, Serializer,
    ser::{SerializeMap, SerializeSeq},
};
use serde_json::Value;
use serde_saphyr::{Error, Location, NonFiniteFloatPolicy, Spanned};

/// A parsed document.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    /// Line of the file in which it begins, from 1.
    pub line: usize,
    /// Its content.
    pub value: Value,
}

/// A document that is no YAML.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct SyntaxError {
    /// Line of the file, from 1.
    pub line: usize,
    /// Why.
    pub message: String,
}

/// Parses the documents of `text`, except empty ones. Broken syntax hides the documents after it.
pub fn read(text: &str) -> Vec<Result<Document, SyntaxError>> {
    // Files that were joined have a byte order mark each.
    let text = text.replace("\n\u{feff}", "\n");
    let options = serde_saphyr::options! {
        strict_booleans: true,
        with_snippet: false,
        non_finite_float_policy: NonFiniteFloatPolicy::Reject,
    };
    let mut bytes = text.as_bytes();
    let documents = serde_saphyr::read_with_options::<_, Spanned<Value>>(&mut bytes, options).map(|read| match read {
        Ok(document) => Ok(Document { line: line(Some(document.referenced)), value: document.value }),
        Err(error) => Err(SyntaxError { line: line(error.location()), message: reason(&error, &text) }),
    });
    documents.collect()
}

fn line(location: Option<Location>) -> usize {
    location.and_then(|place| usize::try_from(place.line()).ok()).unwrap_or(1).max(1)
}

/// Causes that the parser reports as something else, often in another line.
fn hint(text: &str, reason: &str) -> &'static str {
    if text.contains('\u{a0}') {
        " (the file contains a no-break space, U+00A0; replace it with a space)"
    } else if text.lines().any(|line| line.trim_start().starts_with("//")) {
        " (comments begin with #, not with //)"
    } else if reason.contains("<document start>") {
        " (separate documents with a line \"---\", or put them into one array)"
    } else if reason.contains("unexpected document indicator") {
        " (look for an unclosed quote before it)"
    } else {
        ""
    }
}

/// The reason without the place.
fn reason(error: &Error, text: &str) -> String {
    if let Error::DuplicateMappingKey { key, .. } = error.without_snippet() {
        return format!("duplicate key {:?}", key.as_deref().unwrap_or_default());
    }
    let words = error.without_snippet().to_string();
    let first = words.lines().next().unwrap_or("invalid YAML");
    if first.starts_with("budget breached") {
        return "too large, or its aliases make it too large".to_owned();
    }
    let end = first.rfind(" at line ").unwrap_or(first.len());
    queuebox_core::redact::redact(&first[..end]) + hint(text, first)
}

/// Writes one document.
pub fn write(value: &Value) -> String {
    serde_saphyr::to_string(&Plain(value)).unwrap_or_default()
}

/// Writes documents, separated by `---`.
pub fn write_all<'v>(values: impl IntoIterator<Item = &'v Value>) -> String {
    let texts: Vec<String> = values.into_iter().map(write).collect();
    texts.join("---\n")
}

/// A JSON value whose numbers are numbers to every serializer (serde_json keeps their digits in a form of its own).
struct Plain<'v>(&'v Value);

impl Serialize for Plain<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(value) => serializer.serialize_bool(*value),
            Value::String(text) => serializer.serialize_str(text),
            Value::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
                (Some(number), _, _) => serializer.serialize_i64(number),
                (_, Some(number), _) => serializer.serialize_u64(number),
                (_, _, Some(number)) => serializer.serialize_f64(number),
                _ => serializer.serialize_str(&number.to_string()),
            },
            Value::Array(items) => {
                let mut list = serializer.serialize_seq(Some(items.len()))?;
                for item in items {
                    list.serialize_element(&Plain(item))?;
                }
                list.end()
            }
            Value::Object(members) => {
                let mut map = serializer.serialize_map(Some(members.len()))?;
                for (name, member) in members {
                    map.serialize_entry(name, &Plain(member))?;
                }
                map.end()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn values(text: &str) -> Vec<Value> {
        read(text).into_iter().map(|document| document.unwrap().value).collect()
    }

    #[test]
    fn documents_are_read_one_by_one() {
        assert_eq!(values("a: 1\n---\nb: x\n---\n# nothing\n---\n"), [json!({"a": 1}), json!({"b": "x"})]);
        assert_eq!(values("# head\n---\na: 1"), [json!({"a": 1})]);
        assert_eq!(values("text: |\n  ---\n  x\n"), [json!({"text": "---\nx\n"})]);
        assert_eq!(values("--- {a: [1, two]}\n"), [json!({"a": [1, "two"]})]);
        assert!(values("").is_empty());
    }

    #[test]
    fn documents_are_found_however_they_are_separated() {
        for text in [
            "--- # first\n---\na: 1\n---\nnull\n--- ~\n--- # second\nb: 2\n--- # end\n",
            "a: 1\r---\rb: 2\r",
            "a: 1\n...\nb: 2\n...\n",
            "a: 1\n... # first\nb: 2\n",
            "\u{feff}a: 1\r\n---\r\n\u{feff}b: 2\r\n",
            "{\"a\": 1}\n---\n{\n\t\"b\": 2\n}\n",
        ] {
            assert_eq!(values(text), [json!({"a": 1}), json!({"b": 2})], "{text:?}");
        }
    }

    #[test]
    fn a_mistake_has_its_line_in_the_file() {
        let documents = read("a: 1\n---\nb: [1\nc: 2\n");
        assert_eq!(documents[0], Ok(Document { line: 1, value: json!({"a": 1}) }));
        let error = documents[1].as_ref().unwrap_err();
        assert!((3..=5).contains(&error.line), "{error}");
    }

    #[test]
    fn no_value_of_a_stream_of_json_is_passed_over() {
        for text in ["{\"a\": 1}\n{\"b\": 2}\n", "{\"a\":1}{\"b\":2}"] {
            assert!(read(text).iter().any(Result::is_err), "{text}");
        }
        let error = read("{\"a\": 1}\n{\"b\": 2}\n").into_iter().find_map(Result::err).unwrap();
        assert!(error.message.contains("separate documents"), "{error}");
    }

    #[test]
    fn an_invisible_cause_is_named() {
        let message = |text: &str| read(text).into_iter().find_map(Result::err).unwrap().message;
        assert!(message("a:\u{a0}1\nb: 2\n").contains("no-break space"));
        assert!(message("a: \"x\n---\nb: 2\n").contains("unclosed quote"));
        assert!(message("// exported\n{\n \"a\": 1\n}").contains("comments begin with #"));
    }

    #[test]
    fn a_repeated_key_is_refused_and_leaves_the_other_documents() {
        let documents = read("a: 1\nb:\n  c: 1\n  c: 2\n---\nd: 3\n");
        let error = SyntaxError { line: 4, message: "duplicate key \"c\"".to_owned() };
        assert_eq!(documents, [Err(error), Ok(Document { line: 6, value: json!({"d": 3}) })]);
    }

    #[test]
    fn bare_words_are_text() {
        assert_eq!(
            values("a: Off\nb: yes\nc: 'Off'\nd: true\ne: 1.5\nf: ~\ng: 12\nh: 2024-01-01\n5: x\n"),
            [
                json!({"a": "Off", "b": "yes", "c": "Off", "d": true, "e": 1.5, "f": null, "g": 12, "h": "2024-01-01", "5": "x"})
            ]
        );
    }

    #[test]
    fn an_error_never_quotes_the_text() {
        let error = read("data:\n  password: \"canary-7731\n").remove(0).unwrap_err();
        assert!(!error.to_string().contains("canary"), "{error}");
        let error = read("data: {password: canary-7731\n").remove(0).unwrap_err();
        assert!(!error.to_string().contains("canary"), "{error}");
    }

    #[test]
    fn what_is_written_reads_the_same() {
        let value = json!({
            "mode": "Off", "n": 1, "f": 1.5, "big": 12345678901_i64, "t": "true", "num": "12", "empty": {}, "none": null, "list": [1, {"a": "b: c"}],
            "lines": "a\nb\n", "colon": "x: y", "star": "*", "template": "{{ topic }}", "tilde": "~", "yes": "yes", "dash": "- a", "é": "ü 🐘"
        });
        assert_eq!(values(&write(&value)), std::slice::from_ref(&value));
        assert_eq!(values(&write_all([&value, &value])), [value.clone(), value]);
    }
}
