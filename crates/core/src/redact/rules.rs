//! The rules that remove secrets from any text, without knowing them. The client library for Rust has a copy of this file, so it
//! must not use anything else of this crate.

use std::{error::Error, fmt::Write as _};

/// No redacted text has more characters, the marker included.
pub const MAX_CHARS: usize = 2_000;
/// Ends a text that was cut.
pub const TRUNCATION_MARKER: &str = "...[truncated]";

pub(super) const REDACTED: &str = "[REDACTED]";
const STARS: &str = "***";
/// A scheme name is at most this long.
const SCHEME_MAX: usize = 32;
/// How far a search for the end of user information goes before it gives up, in bytes.
const RUN_MAX: usize = 200;
/// Backslashes before a quote beyond this number are no escaping any more.
const ESCAPES_MAX: usize = 7;
/// Causes of an error that are written.
const CAUSES_MAX: usize = 5;

/// Secret names as their parts; the parts may be joined by nothing, `-`, `_` or `.`, and any word may stand in front, which
/// covers `x-api-key`, `proxy-authorization`, `set-cookie`, `access_token`, `client_secret` and the like.
const NAMES: [&[&str]; 20] = [
    &["authorization"],
    &["api", "key"],
    &["cookie"],
    &["token"],
    &["secret"],
    &["password"],
    &["pwd"],
    &["passwd"],
    &["credential"],
    &["credentials"],
    &["passphrase"],
    &["private", "key"],
    &["access", "key"],
    &["account", "key"],
    &["functions", "key"],
    &["sas", "key"],
    &["secret", "key"],
    &["subscription", "key"],
    &["access", "signature"],
    &["amz", "signature"],
];
/// These names are secret only directly before `=`, since errors also say `invalid signature: too old`.
const NAMES_BEFORE_EQUALS: [&[&str]; 2] = [&["sig"], &["signature"]];
/// Parameters of a URL whose value becomes `***`.
const PARAMETERS: [&str; 4] = ["password", "pwd", "secret", "token"];
const SCHEMES: [&str; 5] = ["basic", "bearer", "digest", "negotiate", "token"];

/// Removes what looks like a secret and cuts the text to [`MAX_CHARS`].
pub fn redact(text: &str) -> String {
    cut(redact_whole(text))
}

/// As [`redact`], without the cut: what a command prints for the person who called it, which may be a list of statements to run.
pub fn redact_whole(text: &str) -> String {
    printable(credentials(&names_and_urls(text)))
}

/// Control characters would act on a terminal, and a database may refuse to store them (PostgreSQL: U+0000).
fn printable(text: String) -> String {
    let acts = |c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t');
    if text.contains(acts) { text.replace(acts, "\u{fffd}") } else { text }
}

/// The message and type of an error and of its causes, at most five, redacted. A cause that only repeats the end of
/// the message before it is left out.
pub fn redact_error(error: &(dyn Error + 'static)) -> String {
    redact(&describe_error(error))
}

/// As [`redact_error`], without redaction.
pub fn describe_error(error: &(dyn Error + 'static)) -> String {
    let mut out = String::new();
    let mut previous = String::new();
    let mut next = Some(error);
    let mut depth = 0;
    while let Some(error) = next.filter(|_| depth < CAUSES_MAX) {
        let message = error.to_string();
        if depth == 0 || !previous.ends_with(&message) {
            if depth > 0 {
                out.push_str("; caused by: ");
            }
            out.push_str(&message);
            let kind = type_word(error);
            if !kind.is_empty() {
                // A writer to a String cannot fail.
                let _ = write!(out, " ({kind})");
            }
        }
        previous = message;
        next = error.source();
        depth += 1;
    }
    out
}

/// The first word of the debug form, which is the name of the type or of its variant. The rest of that form is never used:
/// it may hold anything.
fn type_word(error: &dyn Error) -> String {
    struct FirstWord(String);
    impl std::fmt::Write for FirstWord {
        fn write_str(&mut self, text: &str) -> std::fmt::Result {
            for character in text.chars() {
                if !(character.is_ascii_alphanumeric() || matches!(character, '_' | ':')) || self.0.len() >= 64 {
                    return Err(std::fmt::Error);
                }
                self.0.push(character);
            }
            Ok(())
        }
    }
    let mut word = FirstWord(String::new());
    // The error is how writing stops after the first word.
    let _ = write!(word, "{error:?}");
    word.0
}

/// Cuts to [`MAX_CHARS`], never inside a character.
fn cut(mut text: String) -> String {
    if text.char_indices().nth(MAX_CHARS).is_none() {
        return text;
    }
    let keep = MAX_CHARS - TRUNCATION_MARKER.len();
    if let Some((end, _)) = text.char_indices().nth(keep) {
        text.truncate(end);
    }
    text.push_str(TRUNCATION_MARKER);
    text
}

// ---- Names, values, URLs --------------------------------------------------------------------------------------------

/// Writes the output: what was read is either kept or replaced, from left to right.
pub(super) struct Output<'t> {
    text: &'t str,
    out: String,
    done: usize,
}

impl<'t> Output<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        Self { text, out: String::with_capacity(text.len()), done: 0 }
    }

    /// Keeps the text up to `from`, replaces `from..to` by `with`.
    pub(super) fn replace(&mut self, from: usize, to: usize, with: &str) {
        self.out.push_str(&self.text[self.done..from]);
        self.out.push_str(with);
        self.done = to;
    }

    pub(super) fn finish(mut self) -> String {
        self.out.push_str(&self.text[self.done..]);
        self.out
    }
}

fn names_and_urls(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut output = Output::new(text);
    // End of the URL that the scan is in, for its parameters.
    let mut url_end = 0;
    let mut at = 0;
    while let Some(separator) = find(bytes, at, |byte| byte == b'=' || byte == b':') {
        at = separator + 1;
        if let Some(name) = secret_name(bytes, output.done, separator) {
            let Some(end) = value_end(bytes, separator) else { continue };
            if separator < url_end && is_parameter(bytes, name) {
                output.replace(separator, end, "=***");
            } else {
                output.replace(name.end, end, "=[REDACTED]");
            }
            at = end;
        } else if let Some(start) = authority_start(bytes, separator) {
            // Looked for once per run without blanks, however many URLs the run holds.
            if start >= url_end {
                url_end = find(bytes, start, ends_url).unwrap_or(bytes.len());
            }
            match authority(bytes, start) {
                Authority::UserInfo(end) => {
                    output.replace(start, end, STARS);
                    at = end;
                }
                Authority::Port(colon) => at = colon + 1,
                Authority::Host => at = start,
            }
        }
    }
    output.finish()
}

fn find(bytes: &[u8], from: usize, wanted: impl Fn(u8) -> bool) -> Option<usize> {
    bytes.get(from..)?.iter().position(|byte| wanted(*byte)).map(|found| from + found)
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == 0x0b
}

fn is_quote(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'')
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn ends_url(byte: u8) -> bool {
    is_space(byte) || is_quote(byte) || matches!(byte, b'<' | b'>')
}

/// A name before `separator`: where its letters begin, and where it ends with a closing quote or bracket. Blanks, a closing
/// quote and a closing square bracket may stand between the name and the separator.
#[derive(Clone, Copy)]
struct Name {
    start: usize,
    end: usize,
}

fn secret_name(bytes: &[u8], floor: usize, separator: usize) -> Option<Name> {
    let mut end = separator;
    while end > floor && is_blank(bytes[end - 1]) {
        end -= 1;
    }
    let mut letters = end;
    if letters > floor && bytes[letters - 1] == b']' {
        letters -= 1;
    }
    if letters > floor && is_quote(bytes[letters - 1]) {
        letters -= 1;
        while letters > floor && bytes[letters - 1] == b'\\' {
            letters -= 1;
        }
    }
    let further: &[&[&str]] = if letters == separator && bytes[separator] == b'=' { &NAMES_BEFORE_EQUALS } else { &[] };
    let start = NAMES.iter().chain(further).find_map(|parts| ends_with_parts(&bytes[floor..letters], parts))? + floor;
    Some(Name { start, end })
}

/// Where the joined parts begin, if `bytes` ends with them in any case.
fn ends_with_parts(bytes: &[u8], parts: &[&str]) -> Option<usize> {
    let mut end = bytes.len();
    for (index, part) in parts.iter().rev().enumerate() {
        if index > 0 && end > 0 && matches!(bytes[end - 1], b'-' | b'_' | b'.') {
            end -= 1;
        }
        end = end.checked_sub(part.len())?;
        if !bytes[end..end + part.len()].eq_ignore_ascii_case(part.as_bytes()) {
            return None;
        }
    }
    Some(end)
}

/// A whole parameter of a URL is named so: `?token=`, `&password=`.
fn is_parameter(bytes: &[u8], name: Name) -> bool {
    name.start > 0
        && matches!(bytes[name.start - 1], b'?' | b'&')
        && PARAMETERS.iter().any(|parameter| bytes[name.start..name.end].eq_ignore_ascii_case(parameter.as_bytes()))
}

/// Where the value behind `separator` ends; `None` = there is no value.
fn value_end(bytes: &[u8], separator: usize) -> Option<usize> {
    let mut start = separator;
    // `=>`, `:=` and `==` separate as well.
    while start < bytes.len() && matches!(bytes[start], b'=' | b':' | b'>') {
        start += 1;
    }
    while start < bytes.len() && is_blank(bytes[start]) {
        start += 1;
    }
    let first = *bytes.get(start)?;
    let end = if let Some(opener) = opening_quote(bytes, start) {
        closing_quote(bytes, opener).unwrap_or_else(|| line_end(bytes, start))
    } else if matches!(first, b'[' | b'{') {
        closing_bracket(bytes, start)
    } else if bytes[separator] == b':' && !starts_with_scheme(bytes, start, &["digest"]) {
        find(bytes, start, ends_value).unwrap_or(bytes.len())
    } else {
        word_value_end(bytes, start)
    };
    (end > start).then_some(end)
}

/// Ends a value after `:`.
fn ends_value(byte: u8) -> bool {
    matches!(byte, b',' | b';' | b'}' | b']' | b'&' | b'\n' | b'\r') || is_quote(byte)
}

/// Ends a value after `=`.
fn ends_word(byte: u8) -> bool {
    ends_value(byte) || is_space(byte)
}

/// A value after `=`: up to white space, but a scheme takes its credential along, and `Digest` its whole list.
fn word_value_end(bytes: &[u8], start: usize) -> usize {
    if starts_with_scheme(bytes, start, &["digest"]) {
        return line_end(bytes, start);
    }
    let end = find(bytes, start, ends_word).unwrap_or(bytes.len());
    if !starts_with_scheme(bytes, start, &SCHEMES) {
        return end;
    }
    let credential = find(bytes, end, |byte| !is_blank(byte)).unwrap_or(bytes.len());
    find(bytes, credential, ends_word).unwrap_or(bytes.len())
}

/// One of `schemes` stands at `at`, and a blank behind it.
fn starts_with_scheme(bytes: &[u8], at: usize, schemes: &[&str]) -> bool {
    schemes.iter().any(|scheme| {
        bytes.get(at..at + scheme.len()).is_some_and(|word| word.eq_ignore_ascii_case(scheme.as_bytes()))
            && bytes.get(at + scheme.len()).is_some_and(|byte| is_blank(*byte))
    })
}

fn line_end(bytes: &[u8], from: usize) -> usize {
    find(bytes, from, |byte| matches!(byte, b'\n' | b'\r')).unwrap_or(bytes.len())
}

#[derive(Clone, Copy)]
struct Opener {
    quote: u8,
    /// Backslashes before it: the text is itself inside a quoted text.
    escapes: usize,
    /// First byte of the value.
    inner: usize,
}

fn opening_quote(bytes: &[u8], at: usize) -> Option<Opener> {
    let quote = find(bytes, at, |byte| byte != b'\\')?;
    (is_quote(bytes[quote]) && quote - at <= ESCAPES_MAX).then(|| Opener {
        quote: bytes[quote],
        escapes: quote - at,
        inner: quote + 1,
    })
}

/// Behind the quote that closes `opener`. A quote inside has more backslashes than the opener (of an opener without any: an
/// odd number). Each kind of opener can fail only once in a text, since a later opener of that kind would have closed it.
fn closing_quote(bytes: &[u8], opener: Opener) -> Option<usize> {
    let mut backslashes = 0;
    for (offset, byte) in bytes.get(opener.inner..)?.iter().enumerate() {
        if *byte == b'\\' {
            backslashes += 1;
            continue;
        }
        if *byte == opener.quote {
            let closes = if opener.escapes == 0 { backslashes % 2 == 0 } else { backslashes <= opener.escapes };
            if closes {
                return Some(opener.inner + offset + 1);
            }
        }
        backslashes = 0;
    }
    None
}

/// Behind the bracket that closes the one at `open`, on the same line; else the end of the line.
fn closing_bracket(bytes: &[u8], open: usize) -> usize {
    let (opening, closing) = if bytes[open] == b'[' { (b'[', b']') } else { (b'{', b'}') };
    let end = line_end(bytes, open);
    let mut depth = 0_usize;
    for (offset, byte) in bytes[open..end].iter().enumerate() {
        if *byte == opening {
            depth += 1;
        } else if *byte == closing {
            depth -= 1;
            if depth == 0 {
                return open + offset + 1;
            }
        }
    }
    end
}

/// What stands behind `scheme://`.
pub(super) enum Authority {
    /// User information up to this `@`.
    UserInfo(usize),
    /// No user information, and this colon is before a port number.
    Port(usize),
    /// No user information.
    Host,
}

/// First byte behind the slashes, if `colon` ends a URL scheme and one or more slashes follow. One letter is a drive.
fn authority_start(bytes: &[u8], colon: usize) -> Option<usize> {
    if bytes.get(colon + 1) != Some(&b'/') || !ends_with_url_scheme(&bytes[..colon]) {
        return None;
    }
    Some(find(bytes, colon + 1, |byte| byte != b'/').unwrap_or(bytes.len()))
}

fn ends_with_url_scheme(bytes: &[u8]) -> bool {
    let length = bytes
        .iter()
        .rev()
        .take(SCHEME_MAX)
        .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'.' | b'-'))
        .count();
    length > 1 && bytes[bytes.len() - length..].iter().any(u8::is_ascii_alphabetic)
}

pub(super) fn authority(bytes: &[u8], start: usize) -> Authority {
    let Some(stop) =
        find(bytes, start, |byte| ends_url(byte) || matches!(byte, b'/' | b'?' | b'#' | b':' | b'@' | b',' | b';'))
    else {
        return Authority::Host;
    };
    let first = match bytes[stop] {
        b'@' => stop,
        b':' if is_port(bytes, stop + 1) => return Authority::Port(stop),
        b':' if bytes[stop..].starts_with(b"://") => return Authority::Host,
        b':' => match next_at(bytes, stop + 1) {
            Some(at) => at,
            None => return Authority::Host,
        },
        _ => return Authority::Host,
    };
    let mut last = first;
    while let Some(next) = next_at(bytes, last + 1).filter(|next| continues(bytes, last + 1, *next)) {
        last = next;
    }
    Authority::UserInfo(last)
}

/// One to five digits, and then something that may follow a port.
fn is_port(bytes: &[u8], start: usize) -> bool {
    let end = find(bytes, start, |byte| !byte.is_ascii_digit()).unwrap_or(bytes.len());
    (1..=5).contains(&(end - start))
        && bytes.get(end).is_none_or(|byte| {
            ends_url(*byte)
                || matches!(byte, b'/' | b'?' | b'#' | b',' | b';' | b':' | b'.' | b')' | b']' | b'}' | b'&')
        })
}

/// The next `@`, within [`RUN_MAX`] and before the next `scheme://`.
fn next_at(bytes: &[u8], from: usize) -> Option<usize> {
    let window = &bytes[from..bytes.len().min(from + RUN_MAX)];
    for (offset, byte) in window.iter().enumerate() {
        match byte {
            b'@' => return Some(from + offset),
            b':' if bytes[from + offset..].starts_with(b"://") && ends_with_url_scheme(&bytes[..from + offset]) => {
                return None;
            }
            _ => {}
        }
    }
    None
}

/// Does the user information go on to the `@` at `next`? It does unless what stands between two `@` reads like
/// the host at its end: then the later `@` is in a path, a query, or a mail address in the text behind.
fn continues(bytes: &[u8], from: usize, next: usize) -> bool {
    let between = &bytes[from..next];
    if between.ends_with(b"/") {
        return false;
    }
    let has_query = find(between, 0, |byte| byte == b'?').is_some_and(|mark| between[mark..].contains(&b'='));
    let may_end = has_query || between.iter().any(|byte| ends_url(*byte) || *byte == b')');
    !(may_end && reads_like_host(between))
}

/// A host, perhaps with a port, before a path, a query, a blank or punctuation.
fn reads_like_host(text: &[u8]) -> bool {
    let ends = |byte| ends_url(byte) || matches!(byte, b'/' | b'?' | b'#' | b',' | b';' | b')' | b']' | b'}');
    let end = if text.first() == Some(&b'[') {
        find(text, 0, |byte| byte == b']').map_or(text.len(), |close| close + 1)
    } else {
        find(text, 0, |byte| ends(byte) || byte == b':').unwrap_or(text.len())
    };
    let is_name = text[..end]
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_' | b'[' | b']' | b':'));
    let rest = &text[end..];
    let rest = match rest.first() {
        Some(b':') => &rest[1 + rest[1..].iter().take_while(|byte| byte.is_ascii_digit()).count()..],
        _ => rest,
    };
    is_name && rest.first().is_none_or(|byte| ends(*byte) || *byte == b':')
}

// ---- Schemes --------------------------------------------------------------------------------------------------------

fn credentials(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut output = Output::new(text);
    let mut at = 0;
    while let Some(start) = find(bytes, at, is_word) {
        let end = find(bytes, start, |byte| !is_word(byte)).unwrap_or(bytes.len());
        at = end;
        if !SCHEMES.iter().any(|scheme| bytes[start..end].eq_ignore_ascii_case(scheme.as_bytes())) {
            continue;
        }
        let Some(credential) = find(bytes, end, |byte| !is_blank(byte)).filter(|credential| *credential > end) else {
            continue;
        };
        let credential_end = find(bytes, credential, ends_word).unwrap_or(bytes.len());
        if !looks_like_credential(&text[credential..credential_end]) {
            continue;
        }
        let list =
            bytes[start..end].eq_ignore_ascii_case(b"digest") && bytes[credential..credential_end].contains(&b'=');
        at = if list { line_end(bytes, credential) } else { credential_end };
        output.replace(credential, at, REDACTED);
    }
    output.finish()
}

fn looks_like_credential(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit() || byte == b'=') || word.chars().count() >= 16
}
