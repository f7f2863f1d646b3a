//! The placeholders of this store, see [`queuebox_sql::template`].

use queuebox_sql::{
    header_columns::{HeaderColumn, copied_headers, members},
    template::fragment,
};

use crate::{
    inbox,
    layout::Layout,
    outbox::{poll, read, settle},
};

/// Parts that statements share, by the names of their placeholders.
const FRAGMENTS: &[(&str, &str)] = &[
    ("condition", settle::CONDITION),
    ("fence", poll::FENCE),
    ("found", read::FOUND),
    ("outbox_rows", inbox::OUTBOX_ROWS),
    ("pending", read::PENDING),
    ("queue", read::QUEUE),
    ("range", read::RANGE),
    ("range_of", read::RANGE_OF),
    ("received", inbox::RECEIVED),
    ("scanned", read::SCANNED),
    ("store", inbox::STORE),
    ("stored_size", read::STORED_SIZE),
    ("text_size", read::TEXT_SIZE),
    ("wake_others", crate::wake::WAKE_OTHERS),
    ("whole", read::WHOLE),
    ("with_attempt", queuebox_sql::history::WITH_ATTEMPT),
    ("o.lane", OUTBOX_LANE),
    ("i.lane", INBOX_LANE),
];

/// The lane of a row, as an integer expression; `o` and `i` are the aliases of the two tables.
const OUTBOX_LANE: &str =
    "(hashtextextended(coalesce(nullif(o.{o.key}::text, ''), o.{o.parent_id}::text, o.{o.id}::text), 0) & 63)::integer";

const INBOX_LANE: &str =
    "(hashtextextended(coalesce(nullif(i.{i.aggregate_id}, ''), i.{i.id}::text), 0) & 63)::integer";

impl Layout {
    /// The text of a placeholder. Besides [`FRAGMENTS`]:
    /// - `{encoding}`: the one in which `convert_to` gives a text's bytes without failing,
    /// - `{may_fit}` and `{fits}`: see [`read::ByteBound`],
    /// - `{copied_headers ALIAS}`: see [`copied_headers`],
    /// - `{header_columns}`: the names and values of the columns that are sent as headers,
    /// - `{in_zone}` behind `created_at`: gives it the type of `scheduled_at`,
    /// - `{as_topic}` and `{as_key}` behind a text: give it the type of that column.
    pub fn fragment(&self, name: &str, argument: &str) -> Option<String> {
        let cast = |type_name: &Option<String>| type_name.as_ref().map(|name| format!("::{name}")).unwrap_or_default();
        let bound = if self.may_set_config { read::BY_SETTING } else { read::BY_WINDOWS };
        Some(match name {
            "encoding" => if self.is_sql_ascii { "'SQL_ASCII'" } else { "'UTF8'" }.to_owned(),
            "may_fit" => bound.may_fit.to_owned(),
            "fits" => bound.fits.to_owned(),
            "in_zone" => if self.has_mixed_times { " AT TIME ZONE 'UTC'" } else { "" }.to_owned(),
            "header_columns" => members(&self.header_columns, |it| format!("{}::text", it.value())),
            "copied_headers" if self.header_columns.is_empty() => format!("{argument}.{{o.headers}}"),
            "copied_headers" => {
                let json = |it: &HeaderColumn| format!("to_json({argument}.{}::text)::text", it.column);
                let headers = format!("{argument}.{{o.headers}}::text");
                copied_headers(&self.header_columns, &headers, "octet_length", json) + &cast(&self.headers_type)
            }
            "as_topic" => cast(&self.topic_type),
            "as_key" => cast(&self.key_type),
            _ => fragment(FRAGMENTS, name, argument)?,
        })
    }
}
