//! Placeholders that bound what a statement reads of a value, so that no row can take all memory.
//!
//! - `{first N VALUE}`: the first `N` characters of a value.
//! - `{within N VALUE}`: the same with one more character, so that the reader can refuse a longer value.
//! - `{cut VALUE}`: that for a column of the outbox or inbox, with the [length](queuebox_core::tables::Column::length) of
//!   the column.
//! - `{bounded_headers VALUE}`: the headers as text, or [`TOO_LARGE`] instead.

use queuebox_core::{
    headers,
    tables::{Column, Dialect, INBOX, OUTBOX, TEXT_MAX},
};

/// What a statement reads instead of headers with more than [`headers::BYTES_MAX`].
pub(crate) const TOO_LARGE: &str = "too large";

/// SQLite would load a value into this process to cut it, so of a larger one it reads only the size.
const LOADED_BYTES_MAX: usize = 1 << 20;

/// The text of one of this module's placeholders.
pub(crate) fn fragment(dialect: Dialect, name: &str, argument: &str) -> Option<String> {
    match name {
        "cut" => Some(cut(dialect, argument)),
        "first" | "within" => {
            let (characters, value) = argument.split_once(' ')?;
            let bound = if name == "first" { first } else { within };
            Some(bound(dialect, characters.parse().ok()?, value))
        }
        "bounded_headers" => Some(bounded_headers(dialect, argument)),
        _ => None,
    }
}

/// Whether a statement may have cut this text of a column with the usual length.
pub(crate) fn is_cut(text: &str) -> bool {
    text.len() > TEXT_MAX && text.chars().count() > TEXT_MAX
}

fn cut(dialect: Dialect, value: &str) -> String {
    match column_in(value) {
        // That key may be a `uniqueidentifier`, which would get capital letters. Its index bounds it.
        Some(column) if column.name == "key" && dialect == Dialect::SqlServer => value.to_owned(),
        Some(column) => within(dialect, column.length, value),
        // A constant stands for an optional column that is missing.
        None => value.to_owned(),
    }
}

fn column_in(value: &str) -> Option<&'static Column> {
    let (alias, name) = value.split_once('{')?.1.split_once('}')?.0.split_once('.')?;
    if alias == "o" { OUTBOX.column(name) } else { INBOX.column(name) }
}

fn first(dialect: Dialect, characters: usize, value: &str) -> String {
    match dialect {
        Dialect::Postgres => format!("substr({value}::text, 1, {characters})"),
        Dialect::Mysql => format!("LEFT({value}, {characters})"),
        Dialect::SqlServer if characters <= 4_000 => format!("CONVERT(NVARCHAR({characters}), {value})"),
        Dialect::SqlServer => format!("SUBSTRING(CONVERT(NVARCHAR(MAX), {value}), 1, {characters})"),
        // A short value keeps its type, and what follows a U+0000.
        Dialect::Sqlite => format!(
            "CASE WHEN octet_length({value}) > {LOADED_BYTES_MAX} THEN '(a text of ' || octet_length({value}) || ' bytes)' \
             WHEN octet_length({value}) > {characters} THEN substr({value}, 1, {characters}) ELSE {value} END"
        ),
    }
}

fn within(dialect: Dialect, characters: usize, value: &str) -> String {
    let too_many = characters + 1;
    let start = first(dialect, too_many, value);
    if dialect != Dialect::Sqlite {
        return start;
    }
    // What stands for a value that is not loaded must be too long as well.
    format!(
        "CASE WHEN octet_length({value}) > {LOADED_BYTES_MAX} THEN printf('%-{too_many}s', {start}) ELSE {start} END"
    )
}

fn bounded_headers(dialect: Dialect, value: &str) -> String {
    let max = headers::BYTES_MAX;
    match dialect {
        Dialect::Postgres => {
            format!("CASE WHEN octet_length({value}::text) > {max} THEN '{TOO_LARGE}' ELSE {value}::text END")
        }
        Dialect::Mysql | Dialect::Sqlite => {
            format!("CASE WHEN OCTET_LENGTH({value}) > {max} THEN '{TOO_LARGE}' ELSE {value} END")
        }
        Dialect::SqlServer => {
            let text = format!("CONVERT(NVARCHAR(MAX), {value})");
            format!("CASE WHEN DATALENGTH({value}) > {max} AND LEN({text}) > {max} THEN N'{TOO_LARGE}' ELSE {text} END")
        }
    }
}
