//! Statements of a migration file for tables whose columns have names of their own (contract 2.6).

use crate::names::{INBOX_COLUMNS, OUTBOX_COLUMNS};

/// A statement without comments, on one line.
pub fn one_line(sql: &str) -> String {
    let lines = sql.lines().filter(|line| !line.trim_start().starts_with("--"));
    let text = lines.collect::<Vec<_>>().join(" ");
    text.split_whitespace().collect::<Vec<_>>().join(" ").trim_end_matches(';').trim_end().to_owned()
}

/// Names of columns stand in a migration file as they are; here each becomes a placeholder of [`crate::Names::render`]. `table` is the
/// placeholder of the table that the statement is about.
pub fn with_placeholders(sql: &str, table: &str) -> String {
    let (columns, letter): (&[&str], _) = match table {
        "{outbox}" => (&OUTBOX_COLUMNS, "o"),
        "{inbox}" => (&INBOX_COLUMNS, "i"),
        _ => return sql.to_owned(),
    };
    let is_column = |word: &str| {
        columns.contains(&word) || crate::optional::columns_of(table.trim_matches(['{', '}'])).any(|it| it == word)
    };
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let mut out = String::with_capacity(sql.len());
    let (mut rest, mut quoted) = (sql, false);
    while let Some(first) = rest.chars().next() {
        let word: String = rest.chars().take_while(|character| is_word(*character)).collect();
        let taken = if word.is_empty() { first.len_utf8() } else { word.len() };
        quoted ^= first == '\'';
        // Placeholders and texts stay as they are, and so does a type or function of the same name.
        let is_name = !quoted && !out.ends_with(['{', '.']) && is_column(&word);
        if is_name {
            out.push_str(&format!("{{{letter}.{word}}}"));
        } else {
            out.push_str(&rest[..taken]);
        }
        rest = &rest[taken..];
    }
    out
}

/// What stands behind the name of a column in a CREATE TABLE, up to the comma that ends it.
pub fn definition<'a>(creation: &'a str, name: &str) -> Option<&'a str> {
    let start = [", ", "( ", "("].iter().find_map(|before| {
        let text = format!("{before}{name} ");
        creation.find(&text).map(|at| at + text.len())
    })?;
    let mut depth = 0;
    let end = creation[start..].find(|character| {
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        character == ',' && depth == 0
    })?;
    Some(creation[start..start + end].trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_become_placeholders_and_texts_stay() {
        let sql = "CREATE INDEX i ON {outbox} (state, {o.key}) WHERE state = 'state'";
        let expected = "CREATE INDEX i ON {outbox} ({o.state}, {o.key}) WHERE {o.state} = 'state'";
        assert_eq!(with_placeholders(sql, "{outbox}"), expected);
        assert_eq!(with_placeholders(sql, "{worker}"), sql);
    }
}
