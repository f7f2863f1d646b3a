//! The syntax of connection strings that are not URLs.

use crate::server::UrlError;

const NO_PAIR: UrlError = UrlError::Syntax("expected name=value; put a value with spaces or semicolons in quotes");
const OPEN_QUOTE: UrlError = UrlError::Syntax("a quote is not closed");

/// Names and values, in order.
pub(super) fn split(text: &str) -> Result<Vec<(String, String)>, UrlError> {
    // Braces are quotes for ODBC, but a part of the value for ADO.NET.
    let is_odbc = text.split(';').any(|pair| super::normalized(pair).starts_with("driver="));
    let is_libpq = is_libpq(text, is_odbc);
    let (mut pairs, mut rest) = (Vec::new(), text);
    loop {
        rest = rest.trim_start_matches(|it: char| it.is_whitespace() || it == ';');
        if rest.is_empty() {
            return Ok(pairs);
        }
        let (name, after) = rest.split_once('=').ok_or(NO_PAIR)?;
        let name = name.trim();
        if name.contains(';') || (is_libpq && name.contains(char::is_whitespace)) {
            return Err(NO_PAIR);
        }
        let after = after.trim_start();
        let (value, next) = if is_libpq { libpq_value(after)? } else { ado_net_value(after, is_odbc)? };
        // As in `host=h password=a;sslmode=require`, which mixes the two forms.
        if is_libpq && !after.starts_with('\'') && super::hides_parameter(&value) {
            return Err(UrlError::Syntax("separate its parameters with spaces or with semicolons, not with both"));
        }
        pairs.push((name.to_owned(), value));
        rest = next;
    }
}

/// Only libpq has a second pair before the first semicolon. Neither counts inside the quotes of the first value.
fn is_libpq(text: &str, is_odbc: bool) -> bool {
    let has_second_pair = |text: &str| {
        let before_semicolon = text.split(';').next().unwrap_or_default();
        before_semicolon.split_once(char::is_whitespace).is_some_and(|(_, rest)| rest.contains('='))
    };
    let first = text.split_once('=').map_or("", |(_, value)| value.trim_start());
    if first.starts_with('\'')
        && libpq_value(first).is_ok_and(|(_, rest)| rest.starts_with(char::is_whitespace) && has_second_pair(rest))
    {
        return true;
    }
    let is_quoted_for_ado_net = first.starts_with(['"', '\'', '{'])
        && ado_net_value(first, is_odbc).is_ok_and(|(_, rest)| rest.trim_start().starts_with(';'));
    !is_quoted_for_ado_net && has_second_pair(first)
}

/// Up to white space, or in single quotes. A backslash escapes the next character.
fn libpq_value(text: &str) -> Result<(String, &str), UrlError> {
    let quoted = text.strip_prefix('\'');
    let (mut characters, mut value) = (quoted.unwrap_or(text).chars(), String::new());
    while let Some(character) = characters.next() {
        match character {
            '\\' => value.extend(characters.next()),
            '\'' if quoted.is_some() => return Ok((value, characters.as_str())),
            _ if quoted.is_none() && character.is_whitespace() => return Ok((value, characters.as_str())),
            _ => value.push(character),
        }
    }
    if quoted.is_some() { Err(OPEN_QUOTE) } else { Ok((value, "")) }
}

/// Up to a semicolon, or in quotes, of which two stand for one.
fn ado_net_value(text: &str, is_odbc: bool) -> Result<(String, &str), UrlError> {
    let mut characters = text.chars();
    let end = match characters.next() {
        Some(quote @ ('"' | '\'')) => quote,
        Some('{') if is_odbc => '}',
        _ => {
            let (value, rest) = text.split_once(';').unwrap_or((text, ""));
            return Ok((value.trim_end().to_owned(), rest));
        }
    };
    let mut value = String::new();
    while let Some(character) = characters.next() {
        if character == end {
            if !characters.as_str().starts_with(end) {
                return Ok((value, characters.as_str()));
            }
            characters.next();
        }
        value.push(character);
    }
    Err(OPEN_QUOTE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_unquoted_as_their_drivers_do() {
        for (text, password) in [
            (r"host=h password=a;b", "a;b"),
            (r"host = h  password = 'a \'b\\' port=1", r"a 'b\"),
            ("password='' host=h", ""),
            ("Host=h;Password=a b=c;", "a b=c"),
            ("Password=YQ==;Host=h", "YQ=="),
            ("password='a;b' host=h", "a;b"),
            (r#"password="a" host=h"#, r#""a""#),
            (r#"Password="a b=c";Host=h"#, "a b=c"),
            (r#"Host=h; Password = "a;""b" ;Port=1"#, "a;\"b"),
            (r"Host=h;Password='a''\'", r"a'\"),
            ("Server=h;Password={a}", "{a}"),
            ("Driver={ODBC Driver 18 for SQL Server};Password={a;}}}", "a;}"),
        ] {
            let pairs = split(text).unwrap();
            let found = pairs.iter().find(|(name, _)| name.eq_ignore_ascii_case("password"));
            assert_eq!(found.unwrap().1, password, "{text}");
        }
        for text in [
            "host=h password='a",
            "Host=h;Password=a;b",
            "Host=h;Password=a;b;Port=1",
            "host=h password=a b port=1",
            "host=h user=u;sslmode=require",
        ] {
            assert!(split(text).is_err(), "{text}");
        }
    }
}
