//! How statements are written, and how they become what the server runs.
//!
//! A template is one of [`queuebox_sql::template`], with [`FRAGMENTS`] and further placeholders:
//! - `?1`, `?2`, … are its parameters, by number. Several templates may be run in one text: each has its own numbers.
//! - `{read}` and `{read INDEX}` behind a table are the hints of a read that must not wait for anybody.
//! - `{peek INDEX}` are those of a read that also sees rows which are locked or not committed.
//! - `{read_by_id}` are those of `{read}` for a join by id. Such joins have `FORCESEEK`, or the server may scan a table that
//!   was small when it made the plan. The check at start demands the index of ids.
//! - `{dead_by_key}` are those of a read of dead letters that waits for their locks, and passes no other rows.
//! - `{json COLUMN}` is a JSON text that came in brackets, since `OPENJSON` gives arrays and objects as they are, and nothing else.
//! - `{text COLUMN}` is any other text of `OPENJSON` that may have a quote, a backslash or a line end.
//! - `{is OUTBOX_KEY}` and its like behind a text that is compared with a column: both have the column's collation then, and its index is used.

use std::{fmt::Write as _, sync::Arc};

use queuebox_sql::{
    Condition, Names,
    header_columns::{HeaderColumn, copied_headers},
    snapshot::{CurrentTables, TableLayout},
    template::{expand, fragment},
};

use crate::{
    inbox, lanes,
    outbox::{read, settle},
    schema::actual,
};

/// The lane of a row, from 0 to 63; `o` and `i` are the aliases of the two tables. A key of blanks is a key: only its length tells it from an
/// empty one.
const OUTBOX_LANE: &str =
    "(CONVERT(INT, SUBSTRING(HASHBYTES('SHA2_256', CASE WHEN DATALENGTH(o.{o.key}) > 0 THEN o.{o.key}
        ELSE CONVERT(NVARCHAR(255), COALESCE(o.{o.parent_id}, o.{o.id})) END), 1, 1)) & 63)";
const INBOX_LANE: &str =
    "(CONVERT(INT, SUBSTRING(HASHBYTES('SHA2_256', CASE WHEN DATALENGTH(i.{i.aggregate_id}) > 0 THEN i.{i.aggregate_id}
        ELSE CONVERT(NVARCHAR(255), i.{i.id}) END), 1, 1)) & 63)";

/// Parts that statements share, by the names of their placeholders.
const FRAGMENTS: &[(&str, &str)] = &[
    ("as_read", settle::AS_READ),
    ("bytes", "CONVERT(VARBINARY(MAX), {payload_bytes {1}})"),
    ("commit", COMMIT),
    ("elements", settle::ELEMENTS),
    ("found", read::FOUND),
    ("has_key", read::HAS_KEY),
    ("has_pattern", read::HAS_PATTERN),
    ("is_live", IS_LIVE),
    ("lease_end", lanes::LEASE_END),
    ("lock_as_read", settle::LOCK_AS_READ),
    ("lock_lanes", lanes::LOCK_LANES),
    ("planned", settle::PLANNED),
    ("queues", read::QUEUES),
    ("scan", read::SCAN_ROWS),
    ("tables", actual::TABLES),
    ("unchanged", settle::UNCHANGED),
    ("waiting", inbox::WAITING_ROWS),
    ("whole", read::WHOLE),
    ("with_attempt", queuebox_sql::history::WITH_ATTEMPT),
    ("o.lane", OUTBOX_LANE),
    ("i.lane", INBOX_LANE),
];

/// Whether the worker `?1` has the token `?2` and an unexpired lease, and whether the database is read-only.
const IS_LIVE: &str = "(SELECT COUNT(*) FROM {worker} w WHERE w.worker = ?1 AND w.token = ?2 AND w.lease_expires_at > SYSUTCDATETIME()),
       CASE WHEN CONVERT(NVARCHAR(30), DATABASEPROPERTYEX(DB_NAME(), 'Updateability')) = N'READ_ONLY' THEN 1 ELSE 0 END";

/// Ends a transaction of the worker `?1` with the token `?2`. Its row is written, so that a takeover comes before or after the transaction, never in
/// the middle. Last, since a renewal would wait for this lock as long as we wait for others.
const COMMIT: &str = "
UPDATE {worker} SET idle = idle WHERE worker = ?1 AND token = ?2 AND lease_expires_at > SYSUTCDATETIME();
IF @@ROWCOUNT = 0 THROW 51001, 'the lease of this worker has ended', 1;
COMMIT TRANSACTION;";

/// Workers run well without this index, so it is looked for by itself.
pub const PULL_INDEX: &str = "idx_inbox_pull_pending";

const SKIP_LOCKED: &str = "ROWLOCK, READPAST, READCOMMITTEDLOCK";

/// The collation of tables that QueueBox makes.
pub const BINARY: &str = "Latin1_General_100_BIN2";

/// Types of keys that are not text. Each value has one text, and that text gives the value back.
pub const KEY_TYPES: [&str; 5] = ["uniqueidentifier", "bigint", "int", "smallint", "tinyint"];

/// The text of [`HeaderColumn::value`] in this dialect. The subquery converts it, because it cannot return the type `text`.
fn header_value(column: &HeaderColumn) -> String {
    let [own, parents] = ["o", "p"].map(|alias| header_text(column, &format!("{alias}.{}", column.column)));
    format!(
        "CASE WHEN o.{{o.parent_id}} IS NULL THEN {own} \
         ELSE (SELECT TOP (1) {parents} FROM {{outbox}} p {{peek}} WHERE p.{{o.id}} = o.{{o.parent_id}}) END"
    )
}

/// The text of a value of a column that is sent as a header.
fn header_text(column: &HeaderColumn, value: &str) -> String {
    match column.type_name.as_str() {
        "uniqueidentifier" => format!("LOWER(CONVERT(NVARCHAR(36), {value}))"),
        "binary" | "varbinary" | "money" | "smallmoney" => format!("CONVERT(NVARCHAR(4000), {value}, 2)"),
        // The catalog calls a `rowversion` a `timestamp`.
        "timestamp" | "rowversion" | "image" => {
            format!("CONVERT(NVARCHAR(4000), CONVERT(VARBINARY(2000), {value}), 2)")
        }
        "datetime" | "smalldatetime" => format!("CONVERT(NVARCHAR(4000), {value}, 126)"),
        "float" | "real" => format!("CONVERT(NVARCHAR(4000), {value}, 3)"),
        // These fail instead of being cut.
        "xml" | "geometry" | "geography" => format!("CONVERT(NVARCHAR(4000), CONVERT(NVARCHAR(MAX), {value}))"),
        _ => format!("CONVERT(NVARCHAR(4000), {value})"),
    }
}

/// Babelfish leaves the escapes of JSON texts as they are. One line, so that `--if` can drop it.
const UNESCAPED: &str = r#"REPLACE(REPLACE(REPLACE(REPLACE(REPLACE(@, N'\\', NCHAR(57344)), N'\"', N'"'), N'\n', NCHAR(10)), N'\t', NCHAR(9)), NCHAR(57344), N'\')"#;

/// What the check at start found out about database and tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Features {
    /// The tables have the indexes that statements name; a table made manually may lack them.
    pub has_indexes: bool,
    /// The outbox has the index of dead letters by key.
    pub has_dead_key_index: bool,
    /// The inbox has the index of waiting pull messages.
    pub has_pull_index: bool,
    /// Reads see the last commit and never wait (`READ_COMMITTED_SNAPSHOT`).
    pub has_versions: bool,
    /// The server is Babelfish, a PostgreSQL that speaks the protocol: hints do not lock, and texts are UTF-8. Tests run on it.
    pub is_babelfish: bool,
    /// Indexes can be built while the table is written.
    pub builds_online: bool,
    /// Such a build can wait for its locks without holding up others.
    pub has_low_priority: bool,
    /// `outbox.sequence` is an identity column, as it may be in a table made manually.
    pub has_identity: bool,
    /// The inbox has `updated_at`, as that of the original QueueBox 0.9 has.
    pub has_inbox_updated_at: bool,
    /// What is written into `max_attempts` of forwarded rows; `None` = nothing.
    pub forwarded_attempts: Option<i32>,
    /// Collations of `outbox.key`, `inbox.source` and `inbox.idempotency_key`.
    pub collations: [String; 3],
    /// The type of `outbox.key`, if it is one of [`KEY_TYPES`].
    pub key_type: Option<&'static str>,
    /// The columns that are sent as headers.
    pub header_columns: Vec<HeaderColumn>,
}

impl Default for Features {
    fn default() -> Self {
        Self {
            has_indexes: true,
            has_dead_key_index: false,
            has_pull_index: false,
            has_versions: false,
            is_babelfish: false,
            builds_online: false,
            has_low_priority: false,
            has_identity: false,
            has_inbox_updated_at: false,
            forwarded_attempts: None,
            collations: [BINARY; 3].map(str::to_owned),
            key_type: None,
            header_columns: Vec::new(),
        }
    }
}

impl Features {
    fn fragment(&self, name: &str, argument: &str) -> Option<String> {
        Some(match name {
            "is" => {
                let column = ["OUTBOX_KEY", "SOURCE", "IDEMPOTENCY_KEY"].iter().position(|known| *known == argument)?;
                format!("COLLATE {}", self.collations[column])
            }
            // In brackets, so that it stays the column, and its index is used.
            "has_key" if self.key_type.is_some() => {
                format!("[o].{{o.key}} = TRY_CONVERT({}, k.name)", self.key_type?)
            }
            "header_columns" => self.header_columns.iter().map(header_value).collect::<Vec<_>>().join(", "),
            "copied_headers" if self.header_columns.is_empty() => format!("{argument}.{{o.headers}}"),
            "copied_headers" => {
                let json = |it: &HeaderColumn| {
                    let text = header_text(it, &format!("{argument}.{}", it.column));
                    format!(r#"(N'"' + STRING_ESCAPE({text}, 'json') + N'"') COLLATE {BINARY}"#)
                };
                let headers = format!("CONVERT(NVARCHAR(MAX), {argument}.{{o.headers}}) COLLATE {BINARY}");
                copied_headers(&self.header_columns, &headers, "LEN", json)
            }
            "json" => format!("SUBSTRING({argument}, 2, LEN({argument}) - 2)"),
            "text" if self.is_babelfish => UNESCAPED.replace('@', argument),
            "text" => argument.to_owned(),
            "read" => self.hints(argument, (!self.has_versions).then_some(SKIP_LOCKED)),
            "read_by_id" if self.has_versions => "WITH (FORCESEEK)".to_owned(),
            "read_by_id" => format!("WITH (FORCESEEK, {SKIP_LOCKED})"),
            "dead_by_key" if self.has_dead_key_index => "WITH (INDEX (idx_outbox_dead_key))".to_owned(),
            "dead_by_key" => self.hints("idx_outbox_state_updated", None),
            "peek" => self.hints(argument, Some("READUNCOMMITTED")),
            _ => fragment(FRAGMENTS, name, argument)?,
        })
    }

    fn hints(&self, index: &str, locking: Option<&str>) -> String {
        let exists = if index == PULL_INDEX { self.has_pull_index } else { self.has_indexes };
        let index = (exists && !index.is_empty()).then(|| format!("INDEX ({index})"));
        let hints: Vec<&str> = index.as_deref().into_iter().chain(locking).collect();
        if hints.is_empty() { String::new() } else { format!("WITH ({})", hints.join(", ")) }
    }
}

impl TableLayout for Features {
    const DIALECT: queuebox_sql::Dialect = queuebox_sql::Dialect::SqlServer;

    fn expand(&self, template: &str) -> String {
        let sql = expand(template, &|name, argument| self.fragment(name, argument));
        if self.key_type.is_some() { sql.replace("o.{o.key}", "LOWER(CONVERT(NVARCHAR(255), o.{o.key}))") } else { sql }
    }

    fn conditions(&self) -> Vec<(bool, Condition)> {
        vec![
            (self.builds_online, Condition::Online),
            (self.has_identity, Condition::Identity),
            (!self.header_columns.is_empty(), Condition::HeaderColumns),
            (self.has_inbox_updated_at, Condition::UpdatedAt),
            (self.forwarded_attempts.is_some(), Condition::Attempts),
        ]
    }
}

/// Renders templates from the snapshot of the tables, and numbers their parameters.
pub struct Templates {
    pub tables: CurrentTables<Features>,
    /// The words of conditional lines that follow from the settings.
    conditions: &'static [Condition],
}

impl Templates {
    pub fn new(names: Names, on_sent_delete: bool) -> Self {
        Self {
            tables: CurrentTables::new(names, Features::default()),
            conditions: if on_sent_delete { &[Condition::Delete] } else { &[] },
        }
    }

    /// What is known of the database.
    pub fn features(&self) -> Features {
        self.tables.get().layout.clone()
    }

    /// The text of several templates in a row; their parameters follow each other.
    pub fn text(&self, templates: &[&'static str]) -> Arc<str> {
        self.tables.get().statement(templates, 0, |tables| {
            let (mut text, mut parameters) = (String::new(), 0);
            for template in templates {
                let (numbered, count) = number(&tables.render(template, self.conditions), parameters);
                let _ = writeln!(text, "{};", numbered.trim().trim_end_matches(';'));
                parameters += count;
            }
            text
        })
    }

    /// A statement that is not run again.
    pub fn render(&self, template: &str) -> String {
        number(&self.tables.get().render(template, self.conditions), 0).0.trim().to_owned()
    }
}

/// Names parameters as the driver does, behind `before` others; also returns their number.
fn number(template: &str, before: usize) -> (String, usize) {
    let (mut sql, mut count) = (String::with_capacity(template.len()), 0);
    let mut parts = template.split('?');
    sql.push_str(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.len() - part.trim_start_matches(|character: char| character.is_ascii_digit()).len();
        match part[..digits].parse::<usize>() {
            Ok(number) => {
                count = count.max(number);
                let _ = write!(sql, "@P{}{}", before + number, &part[digits..]);
            }
            Err(_) => {
                let _ = write!(sql, "?{part}");
            }
        }
    }
    (sql, count)
}

#[cfg(test)]
mod tests {
    use queuebox_sql::Quote;

    use super::*;

    /// No compiler checks the names of placeholders, and most statements of this store run in no test.
    #[test]
    fn every_placeholder_is_known() {
        let templates = Templates::new(Names::new(Quote::Bracket), true);
        let (mut paths, mut statements) = (vec![std::path::PathBuf::from("src")], 0);
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
                continue;
            }
            let source = std::fs::read_to_string(&path).unwrap();
            for constant in source.split("mod tests").next().unwrap().split(": &str =").skip(1) {
                let Some(text) = constant.trim_start().strip_prefix('"') else { continue };
                let sql = templates.render(text.split("\";").next().unwrap());
                assert!(!sql.split('{').skip(1).any(|rest| rest.starts_with(char::is_alphabetic)), "{sql}");
                statements += 1;
            }
        }
        assert!(statements > 50, "{statements}");
    }

    #[test]
    fn a_key_that_is_no_text_is_read_as_text_and_found_by_its_value() {
        let templates = Templates::new(Names::new(Quote::Bracket), true);
        let header_columns =
            vec![HeaderColumn { header: "x-row-id".into(), column: "[id]".into(), type_name: "bigint".into() }];
        templates
            .tables
            .amend(|found| *found = Features { key_type: Some("int"), header_columns, ..Features::default() });
        let sql = templates.render("{queues {whole} | {read} | {has_key}}");
        assert!(sql.contains("o.[topic]), LOWER(CONVERT(NVARCHAR(255), o.[key])), "), "{sql}");
        assert!(sql.contains("WHERE [o].[key] = TRY_CONVERT(int, k.name) AND"), "{sql}");
        assert!(sql.contains("ELSE (SELECT TOP (1) CONVERT(NVARCHAR(4000), p.[id]) FROM [outbox] p"), "{sql}");
    }

    #[test]
    fn templates_follow_what_was_found() {
        let templates = Templates::new(Names::new(Quote::Bracket), true);
        let (first, second) =
            ("SELECT ?1, ?2 FROM {outbox} o {read idx_a}", "DELETE FROM {inbox} WHERE x = ?1 {is SOURCE}");
        assert_eq!(
            &*templates.text(&[first, second]),
            "SELECT @P1, @P2 FROM [outbox] o WITH (INDEX (idx_a), ROWLOCK, READPAST, READCOMMITTEDLOCK);\nDELETE FROM [inbox] WHERE x = @P3 COLLATE Latin1_General_100_BIN2;\n"
        );
        let features = Features { has_indexes: false, has_versions: true, ..Features::default() };
        templates.tables.amend(|found| *found = features);
        assert_eq!(&*templates.text(&[first]), "SELECT @P1, @P2 FROM [outbox] o;\n");
        assert_eq!(templates.render("x --if delete\ny --if online"), "x");
    }
}
