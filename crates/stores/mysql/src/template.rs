//! The placeholders of this store, see [`queuebox_sql::template`].

use queuebox_sql::{
    header_columns::{HeaderColumn, copied_headers, members},
    template::fragment,
};

use crate::{
    layout::Layout,
    outbox::{read, settle},
};

/// Parts that statements share, by the names of their placeholders.
const FRAGMENTS: &[(&str, &str)] = &[
    ("as_read", settle::AS_READ),
    ("children", CHILDREN),
    ("fence", crate::FENCE),
    ("next_due", read::NEXT_DUE),
    ("for_update", FOR_UPDATE),
    ("found", read::FOUND),
    ("inbox_by_id", INBOX_BY_ID),
    ("is_read_only", IS_READ_ONLY),
    ("no_open_child", NO_OPEN_CHILD),
    ("outbox_by_id", OUTBOX_BY_ID),
    ("queue", read::QUEUE),
    ("scanned", read::SCANNED),
    ("time", TIME),
    ("unchanged", settle::UNCHANGED),
    ("us", US),
    ("whole", read::WHOLE),
    ("with_attempt", queuebox_sql::history::WITH_ATTEMPT),
    ("o.lane", OUTBOX_LANE),
    ("i.lane", INBOX_LANE),
    ("by_position", BY_POSITION),
    ("by_id", BY_ID),
];

/// The lane of a row, as an integer expression; `o` and `i` are the aliases of the two tables.
const OUTBOX_LANE: &str = "(CRC32(COALESCE(NULLIF(CONCAT(o.{o.key}), ''), o.{o.parent_id}, o.{o.id})) & 63)";

const INBOX_LANE: &str = "(CRC32(COALESCE(NULLIF(i.{i.aggregate_id}, ''), i.{i.id})) & 63)";

/// Joins the outbox `o` with the rows of a list `s`. The index is named, since the server reads a small table from end to end otherwise, and waits for
/// every row in it that somebody has locked.
const BY_POSITION: &str = "STRAIGHT_JOIN {outbox} o {by_primary} ON o.{o.sequence} = s.sequence AND o.{o.id} = s.id";

/// The same where the list has ids only.
const BY_ID: &str = "STRAIGHT_JOIN {outbox} o
       FORCE INDEX (uq_outbox_id) --if indexes
    ON o.{o.id} = s.id";

/// The SQL expression for a time column as microseconds since 1970.
const US: &str = "TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', {1})";

/// The SQL expression for microseconds since 1970 as a time.
const TIME: &str = "TIMESTAMPADD(MICROSECOND, {1}, TIMESTAMP'1970-01-01 00:00:00')";

/// The outbox rows `o` that an array of ids names, and no others: neither read nor locked.
const OUTBOX_BY_ID: &str = "JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$')) s {by_id}";

/// The same for the inbox rows `i`.
const INBOX_BY_ID: &str = "JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$')) s
       STRAIGHT_JOIN {inbox} i FORCE INDEX (PRIMARY) ON i.{i.id} = s.id";

/// Locks the rows of one table in a join with a list. MySQL refuses to lock a `JSON_TABLE` (error 3569), and MariaDB has no `OF`.
const FOR_UPDATE: &str = "
   FOR UPDATE
    OF {1} --unless mariadb
";

/// The children `c` of the outbox row `o`. The index is named, since the server takes one that is mostly null for useless.
const CHILDREN: &str = "SELECT 1 FROM {outbox} c
       FORCE INDEX (idx_outbox_parent) --if indexes
 WHERE c.{o.parent_id} = o.{o.id}";

/// All children of the outbox row `o` are finished.
const NO_OPEN_CHILD: &str = "NOT EXISTS ({children} AND c.{o.state} IN ('pending', 'processing'))";

/// Whether the server refuses writes. A reader of Aurora sets only `innodb_read_only`; MariaDB 12 has words for `read_only`.
pub(crate) const IS_READ_ONLY: &str =
    "(CAST(@@global.read_only AS CHAR) NOT IN ('0', 'OFF') OR @@global.innodb_read_only)";

/// The text of a value of a column that is sent as a header.
fn header_text(column: &HeaderColumn, value: &str) -> String {
    let text_of = if column.type_name.contains("binary") { "HEX" } else { "CONCAT" };
    format!("CONVERT({text_of}({value}) USING utf8mb4)")
}

impl Layout {
    /// The text of a placeholder. Besides [`FRAGMENTS`]:
    /// - `{by_primary}`: the hint for a join by position,
    /// - `{as_key TEXT}`: the text with the collation of the key, since the server compares no two others,
    /// - `{copied_headers ALIAS}`: see [`copied_headers`],
    /// - `{header_columns}`: the names and values of the columns that are sent as headers.
    pub fn fragment(&self, name: &str, argument: &str) -> Option<String> {
        Some(match (name, &self.key_collation) {
            ("by_primary", _) => self.position_hint.unwrap_or("FORCE INDEX (PRIMARY)").to_owned(),
            ("as_key", Some(collation)) => {
                let charset = collation.split('_').next().unwrap_or_default();
                format!("CONVERT({argument} USING {charset}) COLLATE {collation}")
            }
            ("as_key", None) => argument.to_owned(),
            ("header_columns", _) => members(&self.header_columns, |it| header_text(it, &it.value())),
            ("copied_headers", _) if self.header_columns.is_empty() => format!("{argument}.{{o.headers}}"),
            ("copied_headers", _) => {
                let json = |it: &HeaderColumn| {
                    format!("JSON_QUOTE({})", header_text(it, &format!("{argument}.{}", it.column)))
                };
                let headers = format!("CONVERT({argument}.{{o.headers}} USING utf8mb4) COLLATE utf8mb4_bin");
                copied_headers(&self.header_columns, &headers, "OCTET_LENGTH", json)
            }
            _ => fragment(FRAGMENTS, name, argument)?,
        })
    }
}
