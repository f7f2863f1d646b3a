//! Rules of `spec.database` and `spec.wakeUp`.

use std::collections::BTreeMap;

use queuebox_core::{
    settings::TlsMode,
    tables::{Column, INBOX, OUTBOX, Role, Table, camel_case},
};

use queuebox_core::{
    ports::schema::ANONYMOUS_ROLES,
    settings::auth::{GoogleToken, OutboundAuth},
};

use super::{SECOND, duration};
use crate::{
    check::{Checker, Target, http},
    checked::{self, Database, DatabaseLogin, DatabaseServer, DatabaseTls, Server, Setting, WakeUp},
    connectors::aws::AwsIamSpec,
    crd::DATABASES,
    problem::Reason,
    spec::{
        common::{KeyRef, SecretRef},
        relay::{
            ColumnNames, DatabaseSpec, DatabaseTlsSpec, MigrateMode, ServerSpec, WakeUpConnectionSpec, WakeUpMode,
            WakeUpSpec,
        },
    },
};

pub(super) fn database(checker: &Checker<'_>, spec: Option<&DatabaseSpec>) -> Option<Database> {
    let Some(spec) = spec else {
        if checker.target == Target::Local {
            return Some(with_defaults(local_sqlite(), &DatabaseSpec::default()));
        }
        checker.error_with_hint("spec.database", "required", &format!("set exactly one of {}", DATABASES.join(", ")));
        return None;
    };
    let at = "spec.database";
    let given = [spec.postgres.is_some(), spec.sqlserver.is_some(), spec.mysql.is_some(), spec.sqlite.is_some()];
    let members: Vec<(&str, bool)> = DATABASES.into_iter().zip(given).collect();
    if spec.pooler.is_some() && spec.postgres.is_none() {
        checker.error("spec.database.pooler", "supported only on PostgreSQL");
    }
    let inbox_columns = spec.column_mapping.as_ref().and_then(|mapping| mapping.inbox.as_ref());
    if inbox_columns.is_some_and(|it| it.get("updatedAt").is_some_and(Option::is_some))
        && spec.postgres.is_none()
        && spec.sqlserver.is_none()
    {
        checker.error("spec.database.columnMapping.inbox.updatedAt", "supported only on PostgreSQL and SQL Server");
    }
    // A block that says other things only leaves the database itself at its default.
    if given == [false; 4] && checker.target == Target::Local {
        check_tables(checker, spec);
        return Some(with_defaults(local_sqlite(), spec));
    }
    checker.exactly_one(at, &members);
    let mut found = None;
    if let Some(it) = &spec.sqlserver {
        if it.aws_iam.is_some() {
            checker.error(&format!("{at}.sqlserver.awsIam"), "supported only on PostgreSQL and MySQL");
        }
        if it.google_iam == Some(true) {
            checker.error(&format!("{at}.sqlserver.googleIam"), "supported only on PostgreSQL and MySQL");
        }
        let mut it = it.clone();
        if let Some(oauth2) = &it.oauth2 {
            if it.username.is_some() || it.username_from.take().is_some() {
                checker.warning(
                    &format!("{at}.sqlserver.username"),
                    "has no effect with oauth2, whose token names the user",
                );
            }
            // Only error messages show this name.
            it.username = Some(oauth2.client_id.clone().unwrap_or_default());
        }
        let server = server(checker, &format!("{at}.sqlserver"), &it, 1433, TlsMode::VerifyFull);
        if server.tls.mode == TlsMode::VerifyCaOnly {
            checker.error_with_hint(
                &format!("{at}.sqlserver.tls.mode"),
                "VerifyCAOnly is not supported on SQL Server",
                "use VerifyFull",
            );
        }
        found = Some(DatabaseServer::SqlServer(server));
    }
    if let Some(it) = &spec.mysql {
        if it.schema.is_some() {
            checker.error_with_hint(
                &format!("{at}.mysql.schema"),
                "unsupported on MySQL, where a schema is a database",
                "remove it, and name the database in mysql.database",
            );
        }
        found = Some(DatabaseServer::Mysql(server(checker, &format!("{at}.mysql"), it, 3306, TlsMode::Prefer)));
    }
    if let Some(it) = &spec.postgres {
        found = Some(DatabaseServer::Postgres(server(checker, &format!("{at}.postgres"), it, 5432, TlsMode::Prefer)));
    }
    if let Some(it) = &spec.sqlite {
        if checker.target == Target::Cluster {
            checker.found(
                &checker.problems,
                &format!("{at}.sqlite"),
                "is supported only in local runs".to_owned(),
                Some("several pods cannot share a file; use postgres, mysql or sqlserver".to_owned()),
                Reason::UnsupportedDatabase,
            );
        }
        // Each connection would have a database of its own, and a URI could say anything.
        if it.path == ":memory:" || it.path.starts_with("file:") {
            checker.error_with_hint(
                &format!("{at}.sqlite.path"),
                &format!("invalid value {:?}: must be the path of a file", it.path),
                "each connection would see its own database in memory",
            );
        }
        let lower = it.path.to_lowercase();
        if ["sqlite:", "sqlite3:", "jdbc:", "file:", "data source=", "datasource="]
            .iter()
            .any(|it| lower.starts_with(it))
        {
            checker.warning(
                &format!("{at}.sqlite.path"),
                "looks like a connection string, but is used as a file name; set only the path",
            );
        }
        found = Some(DatabaseServer::Sqlite {
            path: it.path.clone(),
            busy_timeout: duration(it.busy_timeout, SECOND * 5),
            is_default: false,
        });
    }
    check_tables(checker, spec);
    Some(with_defaults(found?, spec))
}

/// What a local run uses where no database is named.
fn local_sqlite() -> DatabaseServer {
    DatabaseServer::Sqlite { path: "./queuebox.db".to_owned(), busy_timeout: SECOND * 5, is_default: true }
}

fn with_defaults(server: DatabaseServer, spec: &DatabaseSpec) -> Database {
    let mapping = spec.column_mapping.clone().unwrap_or_default();
    let renamed = |table: &Table, names: Option<&ColumnNames>| -> BTreeMap<String, String> {
        let renamed = table.mappable_columns().filter_map(|column| Some((column.name, new_name(names, column)?)));
        // Naming one of these two says what the content type describes, even if the name is the default.
        renamed
            .filter(|(column, name)| column != name || matches!(*column, "content_type" | "payload_bytes"))
            .map(|(column, name)| (column.to_owned(), name.to_owned()))
            .collect()
    };
    Database {
        server,
        migrate: spec.migrate.unwrap_or_default() == MigrateMode::Auto,
        pooler: spec.pooler.unwrap_or_default(),
        pool_size: spec.pool_size.unwrap_or(5),
        connect_timeout: duration(spec.connect_timeout, SECOND * 30),
        startup_timeout: duration(spec.startup_timeout, SECOND * 60),
        outbox_table: spec.outbox_table_name.clone().unwrap_or_else(|| "outbox".to_owned()),
        inbox_table: spec.inbox_table_name.clone().unwrap_or_else(|| "inbox".to_owned()),
        outbox_columns: renamed(&OUTBOX, mapping.outbox.as_ref()),
        header_columns: spec.header_columns.clone().unwrap_or_default(),
        moved_from: spec.moved_from.clone(),
        inbox_columns: renamed(&INBOX, mapping.inbox.as_ref()),
    }
}

fn new_name<'n>(names: Option<&'n ColumnNames>, column: &Column) -> Option<&'n str> {
    names?.get(&camel_case(column.name))?.as_deref()
}

/// Other names exclude migrations (contract 2.6).
fn check_tables(checker: &Checker<'_>, spec: &DatabaseSpec) {
    let database = with_defaults(local_sqlite(), spec);
    if database.outbox_table.eq_ignore_ascii_case(&database.inbox_table) {
        checker.error("spec.database.inboxTableName", "must differ from outboxTableName");
    }
    let is_word = |name: &str, signs: &str| {
        (1..=63).contains(&name.len()) && name.chars().all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
    };
    for (header, column) in &database.header_columns {
        let at = format!("spec.database.headerColumns.{header}");
        if !is_word(header, "_-.") {
            checker.error(&at, "invalid header name: use up to 63 letters, digits, \"_\", \"-\" and \".\"");
        }
        if !is_word(column, "_") || column.starts_with(|it: char| it.is_ascii_digit()) {
            checker.error(&at, format!("invalid column name {column:?}"));
        }
    }
    let mut renamed: Vec<String> = Vec::new();
    renamed.extend((database.outbox_table != "outbox").then(|| "outboxTableName".to_owned()));
    renamed.extend((database.inbox_table != "inbox").then(|| "inboxTableName".to_owned()));
    let mapping = spec.column_mapping.clone().unwrap_or_default();
    let tables = [
        (&OUTBOX, mapping.outbox.as_ref(), &database.outbox_columns),
        (&INBOX, mapping.inbox.as_ref(), &database.inbox_columns),
    ];
    for (listed, new_names, columns) in tables {
        let table = listed.key;
        let changed = columns.iter().filter(|(column, name)| column != name);
        renamed.extend(changed.map(|(column, _)| format!("columnMapping.{table}.{}", camel_case(column))));
        // Another column may have the default name of one that workers can run without.
        let name_of = |it: &Column| new_name(new_names, it).or((it.role == Role::Required).then_some(it.name));
        let names = Vec::from_iter(listed.mappable_columns().filter_map(|it| Some((it.name, name_of(it)?))));
        for (index, (column, name)) in names.iter().enumerate() {
            if let Some((other, _)) = names[..index].iter().find(|(_, earlier)| earlier.eq_ignore_ascii_case(name)) {
                let at = format!("spec.database.columnMapping.{table}.{}", camel_case(column));
                checker.error(&at, format!("duplicate column name {name:?}: {} has it already", camel_case(other)));
            }
        }
    }
    if database.migrate && !renamed.is_empty() {
        checker.error_with_hint(
            "spec.database.migrate",
            &format!("migrations support only the default names, but {} changed", renamed.join(", ")),
            "set migrate: Manual and change the tables yourself",
        );
    }
}

fn server(checker: &Checker<'_>, at: &str, spec: &ServerSpec, port: u16, mode: TlsMode) -> Server {
    let has_token = spec.aws_iam.is_some() || spec.google_iam == Some(true) || spec.oauth2.is_some();
    let mode = if has_token { TlsMode::VerifyFull } else { mode };
    let tls = database_tls(checker, &format!("{at}.tls"), spec.tls.as_ref(), mode);
    let login = login(checker, at, spec, port);
    let login = spec.aws_iam.as_ref().and_then(|iam| aws_login(checker, at, iam, &login)).unwrap_or(login);
    if spec.oauth2.is_some() && !matches!(login, DatabaseLogin::Parts { password: None, .. }) {
        let hint = "set no passwordFrom, secretRef, urlFrom or awsIam";
        checker.error_with_hint(&format!("{at}.oauth2"), "replaces the password", hint);
    }
    let oauth2 = spec.oauth2.as_ref().and_then(|it| http::oauth2(checker, &format!("{at}.oauth2"), it)).map(Box::new);
    let google = (spec.google_iam == Some(true)).then(|| Box::new(OutboundAuth::Google(GoogleToken::CloudSql)));
    if google.is_some() && (spec.oauth2.is_some() || !matches!(login, DatabaseLogin::Parts { password: None, .. })) {
        let hint = "set no passwordFrom, secretRef, urlFrom, awsIam or oauth2";
        checker.error_with_hint(&format!("{at}.googleIam"), "replaces the password", hint);
    }
    if spec.allowed_anonymous_roles.is_some() && !at.ends_with(".postgres") {
        checker.error(&format!("{at}.allowedAnonymousRoles"), "only PostgreSQL has such roles; remove it");
    }
    let allowed_anonymous_roles = spec.allowed_anonymous_roles.clone().unwrap_or_default();
    for role in allowed_anonymous_roles.iter().filter(|role| !ANONYMOUS_ROLES.contains(&role.as_str())) {
        let problem = format!("unknown role {role:?}: must be one of {}", ANONYMOUS_ROLES.join(", "));
        checker.error(&format!("{at}.allowedAnonymousRoles"), problem);
    }
    let server =
        Server { login, token_source: oauth2.or(google), schema: spec.schema.clone(), allowed_anonymous_roles, tls };
    check_token_is_encrypted(checker, at, &server);
    server
}

fn aws_login(checker: &Checker<'_>, at: &str, iam: &AwsIamSpec, login: &DatabaseLogin) -> Option<DatabaseLogin> {
    let at = format!("{at}.awsIam");
    let DatabaseLogin::Parts { host, port, database, username, password: None } = login else {
        let hint = "set host, database and username, and no passwordFrom, secretRef or urlFrom";
        checker.error_with_hint(&at, "replaces the password", hint);
        return None;
    };
    let host = host.value()?.clone();
    let identity = iam.check(checker, &at, "host", AwsIamSpec::region_of_host(&host))?;
    let (port, database) = (*port.value()?, database.value()?.clone());
    Some(DatabaseLogin::AwsIam { host, port, database, username: username.clone(), identity })
}

/// The token is sent as it is, and anyone who reads it can log in.
fn check_token_is_encrypted(checker: &Checker<'_>, at: &str, server: &Server) {
    let field = if server.has_google_login() {
        "googleIam"
    } else if server.token_source.is_some() {
        "oauth2"
    } else {
        "awsIam"
    };
    if (server.token_source.is_some() || matches!(server.login, DatabaseLogin::AwsIam { .. }))
        && matches!(server.tls.mode, TlsMode::Disable | TlsMode::Prefer)
    {
        checker.error_with_hint(&format!("{at}.tls.mode"), &format!("{field} requires TLS"), "use VerifyFull");
    }
}

fn login(checker: &Checker<'_>, at: &str, spec: &ServerSpec, port: u16) -> DatabaseLogin {
    let place = [("host", spec.host.is_some()), ("port", spec.port.is_some()), ("database", spec.database.is_some())];
    let user = [
        ("username", spec.username.is_some()),
        ("usernameFrom", spec.username_from.is_some()),
        ("passwordFrom", spec.password_from.is_some()),
    ];
    let alone = |holder: &str, others: &[(&str, bool)]| {
        let others: Vec<&str> = others.iter().filter(|(_, given)| *given).map(|(field, _)| *field).collect();
        if !others.is_empty() {
            checker.error(at, format!("{holder} already contains them: remove {}", others.join(", ")));
        }
    };
    if let Some(url) = &spec.url_from {
        alone("urlFrom", &[&place[..], &user[..], &[("secretRef", spec.secret_ref.is_some())]].concat());
        return DatabaseLogin::Url(checker.reference(&format!("{at}.urlFrom"), url));
    }
    if let Some(secret) = &spec.secret_ref {
        alone("secretRef", &user);
        // The names of CloudNativePG.
        let key = |key: &str| {
            let key_ref = KeyRef { name: secret.name.clone(), key: key.to_owned() };
            checker.reference(
                &format!("{at}.secretRef"),
                &SecretRef { secret_key_ref: Some(key_ref), ..SecretRef::default() },
            )
        };
        return DatabaseLogin::Parts {
            host: spec.host.clone().map_or_else(|| Setting::From(key("host")), Setting::Value),
            port: spec.port.map_or_else(|| Setting::From(key("port")), Setting::Value),
            database: spec.database.clone().map_or_else(|| Setting::From(key("dbname")), Setting::Value),
            username: Setting::From(key("username")),
            password: Some(key("password")),
        };
    }
    let has_user = spec.username.is_some() || spec.username_from.is_some();
    for (field, given) in [("host", spec.host.is_some()), ("database", spec.database.is_some()), ("username", has_user)]
    {
        if !given {
            let hint = "set host, database and username, or only secretRef or urlFrom";
            checker.error_with_hint(&format!("{at}.{field}"), "required", hint);
        }
    }
    checker.at_most_one(at, &user[..2]);
    let username_from = checker.optional_reference(&format!("{at}.usernameFrom"), spec.username_from.as_ref());
    DatabaseLogin::Parts {
        host: Setting::Value(spec.host.clone().unwrap_or_default()),
        port: Setting::Value(spec.port.unwrap_or(port)),
        database: Setting::Value(spec.database.clone().unwrap_or_default()),
        username: username_from
            .map_or_else(|| Setting::Value(spec.username.clone().unwrap_or_default()), Setting::From),
        password: checker.optional_reference(&format!("{at}.passwordFrom"), spec.password_from.as_ref()),
    }
}

/// A CA without a mode means that the certificate is verified.
fn database_tls(checker: &Checker<'_>, at: &str, spec: Option<&DatabaseTlsSpec>, default: TlsMode) -> DatabaseTls {
    let Some(spec) = spec else {
        return DatabaseTls { mode: default, has_mode: false, files: checked::Tls::default() };
    };
    let files = checker.tls_files(at, spec.ca_from.as_ref(), spec.cert_from.as_ref(), spec.key_from.as_ref());
    let mode = spec.mode.or(spec.ca_from.as_ref().map(|_| TlsMode::VerifyFull));
    if mode == Some(TlsMode::VerifyCaOnly) && spec.ca_from.is_none() {
        checker.error(&format!("{at}.caFrom"), "required with the mode VerifyCAOnly");
    }
    let unused = match mode {
        Some(TlsMode::Disable) if spec.ca_from.is_some() || spec.cert_from.is_some() => "Disable does not encrypt",
        Some(TlsMode::Prefer | TlsMode::Require) if spec.ca_from.is_some() => "this mode does not verify certificates",
        _ => "",
    };
    if !unused.is_empty() {
        let message = format!("{unused}, so the certificates have no effect");
        checker.error_with_hint(&format!("{at}.mode"), &message, "use VerifyFull");
    }
    DatabaseTls { mode: mode.unwrap_or(default), has_mode: mode.is_some(), files }
}

pub(super) fn wake_up(checker: &Checker<'_>, spec: Option<&WakeUpSpec>, database: Option<&Database>) -> WakeUp {
    let Some(spec) = spec else { return WakeUp { auto: true, connection: None } };
    let auto = spec.mode.unwrap_or_default() == WakeUpMode::Auto;
    let connection = spec.connection.as_ref().and_then(|it| wake_up_connection(checker, it, database));
    if spec.connection.is_some() && !auto {
        checker.warning("spec.wakeUp.connection", "has no effect with mode Polling");
    }
    WakeUp { auto, connection }
}

/// A direct connection: what it does not say is the database's.
fn wake_up_connection(
    checker: &Checker<'_>,
    spec: &WakeUpConnectionSpec,
    database: Option<&Database>,
) -> Option<Server> {
    let at = "spec.wakeUp.connection";
    let password = checker.optional_reference(&format!("{at}.passwordFrom"), spec.password_from.as_ref());
    let mut tls = database_tls(checker, &format!("{at}.tls"), spec.tls.as_ref(), TlsMode::Prefer);
    let Some(DatabaseServer::Postgres(server)) = database.map(|database| &database.server) else {
        if database.is_some() {
            checker.warning(at, "has an effect only on PostgreSQL");
        }
        return None;
    };
    let token_source = server.token_source.clone().filter(|_| password.is_none());
    if token_source.is_some() && !tls.has_mode {
        tls.mode = TlsMode::VerifyFull;
    }
    let login = match &server.login {
        DatabaseLogin::Parts { host, port, database, username, password: own } => DatabaseLogin::Parts {
            host: spec.host.clone().map_or_else(|| host.clone(), Setting::Value),
            port: spec.port.map_or_else(|| port.clone(), Setting::Value),
            database: spec.database.clone().map_or_else(|| database.clone(), Setting::Value),
            username: spec.username.clone().map_or_else(|| username.clone(), Setting::Value),
            password: password.or_else(|| own.clone()),
        },
        DatabaseLogin::AwsIam { host, port, database, username, identity } => {
            let (host, port) = (spec.host.as_ref().unwrap_or(host).clone(), spec.port.unwrap_or(*port));
            let database = spec.database.as_ref().unwrap_or(database).clone();
            let username = spec.username.clone().map_or_else(|| username.clone(), Setting::Value);
            if password.is_some() {
                let (host, port, database) = (Setting::Value(host), Setting::Value(port), Setting::Value(database));
                DatabaseLogin::Parts { host, port, database, username, password }
            } else {
                tls.mode = if tls.has_mode { tls.mode } else { TlsMode::VerifyFull };
                DatabaseLogin::AwsIam { host, port, database, username, identity: identity.clone() }
            }
        }
        DatabaseLogin::Url(url) => match (&spec.host, &spec.database, &spec.username) {
            (Some(host), Some(database), Some(username)) => DatabaseLogin::Parts {
                host: Setting::Value(host.clone()),
                port: Setting::Value(spec.port.unwrap_or(5432)),
                database: Setting::Value(database.clone()),
                username: Setting::Value(username.clone()),
                password,
            },
            (None, None, None) if spec.port.is_none() && password.is_none() => DatabaseLogin::Url(url.clone()),
            _ => {
                checker.error(at, "set host, database and username: those of the database are inside urlFrom");
                return None;
            }
        },
    };
    let tls = if spec.tls.is_some() { tls } else { server.tls.clone() };
    let direct = Server { login, token_source, tls, ..server.clone() };
    if spec.tls.is_some() {
        check_token_is_encrypted(checker, at, &direct);
    }
    Some(direct)
}
