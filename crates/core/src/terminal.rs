//! Makes users' text safe for a terminal.
//!
//! Every byte of an export passes these functions. So they are in this crate, which is compiled for speed.

use std::borrow::Cow;

/// Writes invisible characters as in JSON, such as `\u202e`, so that JSON keeps its meaning. U+202E would reverse the
/// text behind it, and U+200B makes two keys look alike. Joiners stay, since emoji and some scripts need them.
pub fn visible(text: &str) -> Cow<'_, str> {
    let is_invisible = |c: char| matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
    if !text.contains(is_invisible) {
        return text.into();
    }
    text.chars().map(|c| if is_invisible(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }).collect()
}

/// Removes control characters, which could affect a terminal, and shows invisible ones. Topics, keys and errors come
/// from senders and remote servers.
pub fn printable(text: &str) -> Cow<'_, str> {
    let acts = |c: char| c.is_control() && !matches!(c, '\n' | '\t');
    if !text.contains(acts) {
        return visible(text);
    }
    visible(&text.replace("\r\n", "\n").replace(acts, "\u{fffd}")).into_owned().into()
}

/// The same JSON in one line that a terminal can show. A stored payload may have line breaks between its values, and
/// control characters in its strings.
pub fn json_line(json: &str) -> String {
    let is_special = |c: char| c.is_control() || matches!(c, '\u{200b}'..='\u{206f}' | '\u{feff}');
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
