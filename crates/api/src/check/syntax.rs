//! Rules of strings that have a syntax: JSONata, templates, JSONPath and header names.

use queuebox_core::template::{Template, Vocabulary};

use super::{Checker, http, text_payload, variables};
use crate::{
    checked,
    spec::common::{PayloadAs, TransformSpec},
    value::OneOrMany,
};

/// The first number outside of strings that a double would change. The parsed expression no longer has its digits.
fn rounded_number(expression: &str) -> Option<String> {
    let (mut quote, mut is_escaped, mut code) = (None, false, String::new());
    for character in expression.chars() {
        match quote {
            Some(_) if is_escaped => is_escaped = false,
            Some(_) if character == '\\' => is_escaped = true,
            Some(open) => quote = Some(open).filter(|open| *open != character),
            None => quote = Some(character).filter(|open| matches!(open, '"' | '\'' | '`')),
        }
        code.push(if quote.is_some() { ' ' } else { character });
    }
    let mut words = code.split(|character: char| !character.is_alphanumeric() && !matches!(character, '.' | '_'));
    let is_changed = |word: &&str| {
        let is_number = word.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.')) && word.parse::<f64>().is_ok();
        is_number && !queuebox_core::json::is_double(word)
    };
    words.find(is_changed).map(str::to_owned)
}

impl Checker<'_> {
    pub(crate) fn expression(&self, path: &str, expression: &str, known: &[&str]) {
        if expression.is_empty() {
            return;
        }
        if let Err(error) = jsonata_core::parser::parse(expression) {
            return self.error(path, format!("invalid JSONata expression: {error}"));
        }
        if let Some(number) = rounded_number(expression) {
            let hint = format!(
                "write fewer digits, compare strings, as in $string(id) = \"{number}\", or send $rawJson(\"{number}\")"
            );
            return self.error(path, format!("JSONata would round the number {number}; {hint}"));
        }
        if let Some(name) = variables::unknown(expression, known).first() {
            let known = if known.is_empty() { "no variables".to_owned() } else { format!("${}", known.join(", $")) };
            self.warning(path, format!("unknown variable ${name}: this expression has {known}"));
        }
    }

    pub(crate) fn transform(&self, path: &str, transform: Option<&TransformSpec>) -> Option<checked::Transform> {
        let transform = transform?;
        let known = if self.kind == crate::crd::Kind::Source {
            variables::OF_SOURCE_TRANSFORM
        } else {
            variables::OF_TRANSFORM
        };
        text_payload::check(self, path, transform, text_payload::Input::Text);
        Some(self.transform_with(path, transform, known))
    }

    pub(crate) fn transform_with(&self, path: &str, transform: &TransformSpec, known: &[&str]) -> checked::Transform {
        self.expression(&format!("{path}.expression"), &transform.expression, known);
        checked::Transform {
            expression: transform.expression.clone(),
            takes_text: transform.payload_as == Some(PayloadAs::Text),
            timeout: transform.timeout.map_or(std::time::Duration::from_millis(100), |timeout| timeout.0),
            max_depth: transform.max_depth.unwrap_or(100),
            on_error: transform.on_error.unwrap_or_default(),
        }
    }

    pub(crate) fn template(&self, path: &str, text: &str, vocabulary: Vocabulary) -> Option<Template> {
        match Template::parse(text, vocabulary) {
            Ok(template) => Some(template),
            Err(error) => {
                self.error(path, error.to_string());
                None
            }
        }
    }

    /// Definite JSONPaths.
    pub(crate) fn paths(&self, path: &str, paths: Option<&OneOrMany>) -> Vec<String> {
        let Some(paths) = paths else { return Vec::new() };
        let texts = match paths.texts() {
            Ok(texts) => texts,
            Err(message) => {
                self.error(path, message);
                return Vec::new();
            }
        };
        let is_list = paths.0.is_array();
        for (index, text) in texts.iter().enumerate() {
            let at = if is_list { format!("{path}[{index}]") } else { path.to_owned() };
            self.json_path(&at, text);
        }
        texts.into_iter().map(str::to_owned).collect()
    }

    pub(super) fn json_path(&self, at: &str, text: &str) {
        if let Some(message) = path_problem(text) {
            self.error(at, message);
        }
    }

    pub(crate) fn header_name(&self, path: &str, name: &str) {
        if !name.is_empty() && !http::is_token(name) {
            self.error(path, format!("invalid header name {name:?}"));
        }
    }
}

/// Why `text` is no definite JSONPath; `None` = it is one.
fn path_problem(text: &str) -> Option<String> {
    if text.chars().count() > 2_048 {
        return Some("must have at most 2048 characters".to_owned());
    }
    // Looked for first, since the library's parser recurses into filters as deep as a text nests them.
    if let Some(reason) = unsupported_selector(text) {
        return Some(format!(
            "{text:?} {reason}: use only names and positions from 0, such as $.data.id or $.items[0]"
        ));
    }
    if !text.starts_with('$') {
        return Some(format!(
            "invalid JSONPath {text:?}: must begin with $, such as $.{}",
            text.trim_start_matches('.')
        ));
    }
    serde_json_path::JsonPath::parse(text).err().map(|error| format!("invalid JSONPath {text:?}: {error}"))
}

/// What the path does, outside of quoted names, that is more than a name or a position from 0.
fn unsupported_selector(text: &str) -> Option<&'static str> {
    let mut counts_from_end = false;
    let mut quote = None;
    let mut is_escaped = false;
    let mut before = ' ';
    for character in text.chars() {
        match quote {
            Some(_) if is_escaped => is_escaped = false,
            Some(_) if character == '\\' => is_escaped = true,
            Some(open) if character == open => quote = None,
            Some(_) => {}
            None if matches!(character, '"' | '\'') => quote = Some(character),
            None => {
                let several = matches!(character, '?' | '*' | ':' | ',' | '(' | '@')
                    || (before == '.' && character == '.')
                    || (before == '[' && character == '[');
                if several {
                    return Some("can match several values");
                }
                counts_from_end |= before == '[' && character == '-';
            }
        }
        if !character.is_whitespace() {
            before = character;
        }
    }
    counts_from_end.then_some("counts from the end of an array")
}
