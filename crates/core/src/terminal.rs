//! Makes users' text safe for a terminal.
//!
//! Every byte of an export passes these functions. So they are in this crate, which is compiled for speed.

use std::borrow::Cow;

/// U+202E would reverse the text behind it, and U+200B makes two keys look alike. Joiners don't count, since emoji and
/// some scripts need them.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Writes some characters as in JSON, such as `\u202e`, so that JSON in the text keeps its meaning.
fn escaped(text: &str, is_special: impl Fn(char) -> bool + Copy) -> Cow<'_, str> {
    if !text.contains(is_special) {
        return text.into();
    }
    text.chars().map(|c| if is_special(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }).collect()
}

/// Shows invisible characters.
pub fn visible(text: &str) -> Cow<'_, str> {
    escaped(text, is_invisible)
}

/// Also shows control characters, which could affect a terminal. Topics, keys and errors come from senders and remote
/// servers.
pub fn printable(text: &str) -> Cow<'_, str> {
    let is_special = |c: char| is_invisible(c) || c.is_control() && !matches!(c, '\n' | '\t');
    if !text.contains("\r\n") {
        return escaped(text, is_special);
    }
    escaped(&text.replace("\r\n", "\n"), is_special).into_owned().into()
}

/// The same JSON in one line that a terminal can show. A stored payload may have line breaks between its values, and
/// control characters in its strings.
pub fn json_line(json: &str) -> String {
    let is_special = |c: char| c.is_control() || is_invisible(c) || matches!(c, '\u{200b}'..='\u{206f}');
    let (mut line, mut rest) = (String::with_capacity(json.len() + 1), json);
    while let Some((at, special)) = rest.char_indices().find(|(_, c)| is_special(*c)) {
        line.push_str(&rest[..at]);
        match special {
            '\n' | '\r' | '\t' => line.push(' '),
            _ => line.push_str(&format!("\\u{:04x}", u32::from(special))),
        }
        rest = &rest[at + special.len_utf8()..];
    }
    line + rest + "\n"
}

/// The text as one word of a shell's command.
pub fn shell_word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/_.,-=".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// An option of a command with its value, which must not be taken for another option.
pub fn shell_option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{name}{separator}{}", shell_word(value))
}
