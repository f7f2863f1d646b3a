//! The servers, tables and settings for which the store writes different statements.

use queuebox_core::{
    Uuid,
    tables::{Kind, OF_MESSAGES, Role},
};
use queuebox_sql::ForwardedAttempts;
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore};

use crate::mock::{
    database::{Database, renamed},
    server::{
        Answer, Mock, Request,
        Value::{Id, Number},
        text,
    },
};

/// A store, and the mock that it is connected to.
pub struct Variant {
    pub mock: Mock,
    pub store: SqlServerStore,
    /// The mock says that it is SQL Server 2022.
    pub is_2022: bool,
}

/// What a server says about itself.
#[derive(Clone, Copy)]
struct Server {
    name: &'static str,
    version: &'static str,
    edition: i64,
    has_row_versions: bool,
}

const STANDARD_2019: Server = Server { name: "Microsoft", version: "15.0.1", edition: 2, has_row_versions: false };
const ENTERPRISE_2019: Server = Server { edition: 3, has_row_versions: true, ..STANDARD_2019 };
const ENTERPRISE_2022: Server = Server { version: "16.0.1", ..ENTERPRISE_2019 };
const BABELFISH: Server = Server { name: "Babelfish", ..STANDARD_2019 };

/// The columns of an application that are sent as headers, one for each way to convert a value.
const HEADER_COLUMNS: [(&str, &str); 7] = [
    ("of_id", "uniqueidentifier"),
    ("of_bytes", "varbinary"),
    ("of_version", "timestamp"),
    ("of_time", "datetime"),
    ("of_number", "float"),
    ("of_document", "xml"),
    ("of_text", "nvarchar"),
];

/// Opens stores whose tables pass the check.
pub fn usable() -> Vec<Variant> {
    let with_all_options = |config: &mut SqlServerConfig| {
        renamed(config);
        config.on_sent_delete = true;
        config.forwarded_attempts = ForwardedAttempts { forwarding: Some(3), outbox: Some(20) };
        config.names.header_columns.extend(HEADER_COLUMNS.map(|(column, _)| (column.to_owned(), column.to_owned())));
        config.names.column_mapping.outbox.insert("contentType".into(), "content_type".into());
    };
    let binary_payload = || Database::version_14().with("outbox", "payload", "varbinary");
    vec![
        open(STANDARD_2019, Database::version_14(), |_| {}),
        open(ENTERPRISE_2019, with_optional_columns(Database::version_14()), |_| {}),
        open(ENTERPRISE_2022, with_optional_columns(binary_payload()), |_| {}),
        open(BABELFISH, binary_payload(), |_| {}),
        open(STANDARD_2019, with_optional_columns(of_an_application()), with_all_options),
        open(ENTERPRISE_2022, of_an_application(), with_all_options),
    ]
}

/// Opens stores that print scripts to create or complete their tables.
pub fn incomplete() -> Vec<Variant> {
    let empty = || Database { columns: Vec::new(), ..Database::version_14() };
    let original = || {
        let tables = Database::version_14().without(&["history", "worker", "lane", "pause"]);
        tables.with("classic", "version", "nvarchar").with("inbox", "updated_at", "datetime2")
    };
    let bare = || Database { lacks_index: "idx_", ..empty() }.with("outbox", "payload", "nvarchar");
    let for_takeover = bare().with("outbox", "headers", "nvarchar").with("outbox", "created_at", "datetime2");
    vec![
        open(STANDARD_2019, empty(), |_| {}),
        open(STANDARD_2019, empty(), renamed),
        open(STANDARD_2019, original(), |_| {}),
        open(ENTERPRISE_2022, original(), |_| {}),
        open(STANDARD_2019, bare().with("inbox", "note", "nvarchar"), renamed),
        open(STANDARD_2019, for_takeover, renamed),
        open(STANDARD_2019, bare().with("outbox", "updated_at", "datetime2"), renamed),
    ]
}

fn with_optional_columns(mut database: Database) -> Database {
    for table in OF_MESSAGES {
        for column in table.columns {
            let type_name = match column.role {
                Role::Optional(Kind::Binary) => "varbinary",
                Role::Optional(Kind::Time) => "datetime2",
                Role::Optional(_) => "nvarchar",
                _ => continue,
            };
            database = database.with(table.key, column.name, type_name);
        }
    }
    database
}

/// Describes tables that differ from QueueBox's own wherever workers can adapt.
fn of_an_application() -> Database {
    let database = Database { lacks_index: "idx_", ..Database::version_14() }
        .with("outbox", "key", "bigint")
        .with("outbox", "sequence", "bigint identity")
        .with("outbox", "content_type", "nvarchar")
        .with("inbox", "updated_at", "datetime2");
    HEADER_COLUMNS
        .into_iter()
        .fold(database, |database, (column, type_name)| database.with("outbox", column, type_name))
}

fn open(server: Server, database: Database, change: impl FnOnce(&mut SqlServerConfig)) -> Variant {
    let mock = Mock::start(move |request| answer(server, request).unwrap_or_else(|| database.answer(request)));
    let mut config = mock.config();
    change(&mut config);
    Variant { mock, store: SqlServerStore::open(config).unwrap(), is_2022: server.version == ENTERPRISE_2022.version }
}

/// Gives the answers after which the store sends a further statement.
fn answer(server: Server, Request { sql, .. }: &Request) -> Option<Answer> {
    let row = if sql.contains("@@VERSION") {
        let has_row_versions = Number(server.has_row_versions.into());
        vec![text(server.name), text(server.version), Number(server.edition), has_row_versions, Number(150)]
    } else if sql.contains("sys.tables") {
        vec![text("other"), Number(1)]
    } else if sql.contains("sys.default_constraints") {
        vec![text("[created_at]"), text("[df_created_at]"), Number(60)]
    } else if sql.starts_with("SELECT t.[id] FROM") {
        vec![Id(Uuid::nil())]
    } else if sql.starts_with("SELECT [id], [destination] FROM") {
        vec![Id(Uuid::nil()), text("hooks/1")]
    } else {
        return None;
    };
    Some(Answer::rows(vec![row]))
}
