//! What the store finds at the start, and what follows from it.

use queuebox_core::{
    Class, Uuid,
    message::{Forward, State},
    ports::{
        Inbox, MessageHistory, Outbox, Scope,
        blocker::{Blocker, Waiter},
        endpoints::EndpointTable,
        history::{Direction, HistoryCursor, HistoryFilter},
        schema::{Level, MigrateOptions, Purpose, Schema, Takeover},
    },
    tables::newest_version,
};
use queuebox_sql::{ForwardedAttempts, Names, Quote};
use queuebox_sqlserver::{SqlServerStore, as_script, creation_statements};

use super::{
    database::{Database, renamed},
    fence,
    server::{Answer, Mock, Request, Value::Number, text},
};
use crate::harness::received;

#[tokio::test]
async fn a_takeover_defers_what_names_new_columns() {
    let takeover = Takeover { sent: "done = 'y'".into(), ..Default::default() };
    let (_, store) = Database::version_14().without(&["sequence", "state", "destination", "parent_id"]).open(renamed);
    let script = store.takeover(&takeover).await.unwrap();
    let parts = [
        "LOCK_TIMEOUT",
        "BEGIN TRANSACTION",
        "ADD [sequence]",
        "done = ''y''",
        "ORDER BY [created_at], [sequence]",
        "COMMIT",
    ];
    assert!(parts.map(|part| script.find(part).expect(part)).is_sorted(), "{script}");
    assert!(!script.lines().any(|line| line.starts_with("UPDATE") || line.starts_with("WITH")), "{script}");
    for index in ["idx_outbox_dead_created", "idx_outbox_dead_key"] {
        assert!(script.contains(&format!("CREATE INDEX {index} ON [dbo].[events]")), "{script}");
    }

    let (_, store) = Database::version_14().with("outbox", "payload", "image").open(renamed);
    let fault = store.check().await.unwrap_err();
    assert!(fault.detail.contains("\"payload\" has type image"), "{fault}");
}

#[tokio::test]
async fn a_table_in_use_accepts_only_the_key_that_is_its_default() {
    let (_, store) = Database::version_14().open(renamed);
    let with_key = |key: &str| Takeover { sent: Takeover::NONE.into(), key: Some(key.into()), ..Takeover::default() };
    store.takeover(&with_key("all")).await.unwrap();
    assert!(store.takeover(&with_key("one")).await.unwrap_err().detail.contains("is taken over already"));
}

#[tokio::test]
async fn a_takeover_refuses_a_sequence_with_a_constant_default() {
    let takeover = Takeover { sent: Takeover::NONE.into(), ..Takeover::default() };
    for (definition, is_refused) in [("bigint default", true), ("bigint identity", false)] {
        let own = Database::version_14().without(&["state", "destination", "parent_id"]);
        let (_, store) = own.with("outbox", "sequence", definition).open(renamed);
        let text = store.takeover(&takeover).await.unwrap_or_else(|fault| fault.detail);
        assert_eq!(text.contains("sequence: queuebox_sequence"), is_refused, "{text}");
    }
}

#[tokio::test]
async fn a_compatibility_level_without_openjson_is_refused() {
    let (_, store) = Database { level: 120, ..Database::version_14() }.open(|_| {});
    let migrated = store.migrate(MigrateOptions::default()).await;
    for fault in [migrated.unwrap_err(), store.check().await.unwrap_err(), store.examine().await.unwrap_err()] {
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "compatibility_level"), "{fault}");
        assert!(fault.detail.ends_with("SET COMPATIBILITY_LEVEL = 130"), "{fault}");
    }
    Database { level: 130, ..Database::version_14() }.open(|_| {}).1.check().await.unwrap();
}

#[tokio::test]
async fn workers_run_on_version_14_and_migration_15_adds_an_index() {
    let (mock, store) = Database::version_14().open(|_| {});
    let notes = store.check().await.unwrap().notes;
    assert!(notes.len() == 1 && notes[0].contains("pending migrations: 15"), "{notes:?}");
    assert_eq!(
        store.migrate(MigrateOptions::default()).await.unwrap().applied[..7],
        [
            "15 dead_letter_index",
            "16 bytes_and_attempts",
            "17 pull_aggregates",
            "18 expiry_and_health",
            "19 failure_times",
            "20 notices",
            "21 endpoint_ranges"
        ]
    );
    assert_eq!(mock.requests("CREATE INDEX idx_outbox_dead_created ON [dbo].[outbox] (created_at, id)").len(), 1);
    let record = &mock.requests("INSERT INTO [dbo].[queuebox_schema_history]")[0].parameters;
    assert_eq!((record[0].as_str(), record[3].as_str()), ("15", "14"), "version and oldest reader");
}

/// The server uses a filtered index only if the text has its condition, and avoids a sort only for the columns as they are.
#[tokio::test]
async fn a_page_of_dead_letters_is_asked_for_as_its_index_has_it() {
    let (mock, store) = Database::version_14().open(|_| {});
    let dead = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
    let after = HistoryCursor { created_at: 0, id: Uuid::nil() };
    store.page(Scope::Outbox, &dead, Direction::OldestFirst, Some(after), 5).await.unwrap();
    let sql = &mock.requests("FETCH NEXT 5")[0].sql;
    assert!(
        sql.contains("o.[state] = N'dead'") && sql.contains("ORDER BY o.[created_at] ASC, o.[id] ASC OFFSET"),
        "{sql}"
    );
}

#[tokio::test]
async fn constraints_of_a_second_outbox_have_its_name() {
    let (_, store) = Database::version_14().without(&["outbox", "inbox"]).open(renamed);
    let script = store.check().await.unwrap_err().detail;
    let names: Vec<_> = script.split("CONSTRAINT ").skip(1).filter_map(|rest| rest.split(' ').next()).collect();
    assert_eq!(
        names.join(" "),
        "pk_events ck_events_state pk_received uq_received_source_idempotency ck_received_state ck_received_consumption"
    );
    assert!(script.contains("IS NULL CREATE SEQUENCE") && script.contains("idx_outbox_dead_created"), "{script}");
}

#[tokio::test]
async fn a_missing_sequence_column_gets_a_default_that_fan_out_can_replace() {
    let (_, store) = Database::version_14().without(&["sequence"]).open(renamed);
    let script = store.check().await.unwrap_err().detail;
    let lines: Vec<_> = script.lines().skip(1).collect();
    assert!(lines[0].contains("CREATE SEQUENCE [dbo].[outbox_sequence_seq]"), "{script}");
    assert!(lines[1].ends_with("ADD [sequence] BIGINT NOT NULL DEFAULT (NEXT VALUE FOR [dbo].[outbox_sequence_seq]);"));
}

#[tokio::test]
async fn fan_out_writes_into_an_identity_column() {
    for (definition, count) in [("bigint identity", 1), ("bigint default", 0)] {
        let (mock, store) = Database::version_14().with("outbox", "sequence", definition).open(renamed);
        let notes = store.check().await.unwrap().notes;
        assert_eq!(notes.iter().filter(|note| note.contains("GRANT ALTER ON [dbo].[events]")).count(), count);
        store.route(&fence(), &[]).await.unwrap();
        assert_eq!(mock.requests("SET IDENTITY_INSERT [dbo].[events] ON").len(), count);
    }
}

#[tokio::test]
async fn a_key_column_without_one_text_for_each_value_is_refused() {
    let (_, store) = Database::version_14().with("outbox", "key", "float").open(renamed);
    let fault = store.check().await.unwrap_err();
    assert!(fault.code.name() == "column_type" && fault.detail.contains("\"key\" has type float"), "{fault}");
}

#[tokio::test]
async fn a_missing_index_is_named() {
    let database = Database { lacks_index: "idx_outbox_key", ..Database::version_14() };
    let (_, store) = database.with("outbox", "queuebox_id", "uniqueidentifier").open(|config| {
        config.names.column_mapping.outbox.insert("id".into(), "queuebox_id".into());
    });
    let notes = store.check().await.unwrap().notes.join("\n");
    assert!(notes.contains("with:\nCREATE INDEX idx_outbox_key ON [dbo].[outbox] ([key], [sequence])"), "{notes}");
    assert!(!notes.contains("idx_outbox_pending"), "{notes}");

    // Also those that no statement names.
    for index in ["idx_outbox_parent", "idx_inbox_pull_busy", "idx_outbox_dead_key"] {
        let (_, store) = Database { lacks_index: index, ..Database::version_14() }.open(renamed);
        let notes = store.check().await.unwrap().notes.join("\n");
        assert!(notes.contains(&format!("\nCREATE INDEX {index} ON ")), "{notes}");
    }
}

#[tokio::test]
async fn grants_for_own_tables_do_not_count_on_the_sequence() {
    let sequence = "GRANT UPDATE ON [dbo].[outbox_sequence_seq] TO [a]]b]";
    let grants = Database::version_14().open(|_| {}).1.grants("a]b", Purpose::App);
    assert_eq!(
        grants,
        ["GRANT INSERT ON [dbo].[outbox] TO [a]]b]", sequence, "GRANT SELECT ([id]) ON [dbo].[outbox] TO [a]]b]"]
    );
    let grants = Database::version_14().open(renamed).1.grants("a]b", Purpose::App);
    let conditional = format!("IF OBJECT_ID(N'[dbo].[outbox_sequence_seq]') IS NOT NULL {sequence}");
    assert_eq!(
        grants,
        ["GRANT INSERT ON [dbo].[events] TO [a]]b]", &conditional, "GRANT SELECT ([id]) ON [dbo].[events] TO [a]]b]"]
    );
}

#[tokio::test]
async fn a_policy_and_a_second_outbox_are_named_and_the_sequence_is_raised() {
    for may_raise in [true, false] {
        let mock = Mock::start(move |Request { sql, .. }: &Request| match sql {
            _ if sql.contains("sys.security_policies") => Answer::rows(vec![vec![text("tenants"), text("outbox")]]),
            _ if sql.contains("sys.tables") => Answer::rows(vec![vec![text("copy"), Number(0)]]),
            _ if sql.contains("FROM [copy].[outbox]") => Answer::rows(vec![vec![Number(1)]]),
            _ if sql.contains("sys.sequences") => Answer::rows(vec![vec![Number(500), Number(1)]]),
            _ if sql.contains("sp_sequence_get_range") && !may_raise => Answer::Error(229),
            _ => Answer::OK,
        });
        let hazards = SqlServerStore::open(mock.config()).unwrap().hazards().await.unwrap();
        assert!(hazards[0].detail.contains("policy tenants on outbox"), "{hazards:?}");
        assert!(hazards[1].detail.starts_with("messages wait in [copy].[outbox]"), "{hazards:?}");
        assert_eq!(mock.requests("sp_sequence_get_range")[0].parameters, ["1499"]);
        assert_eq!(hazards.get(2).map(|it| it.fix.ends_with("RESTART WITH 1500")), (!may_raise).then_some(true));
    }
}

#[tokio::test]
async fn missing_shared_tables_are_refused_with_their_statements() {
    for (lacking, statement) in
        [("pause", "CREATE TABLE [dbo].[queuebox_pause]"), ("health", "ALTER TABLE [dbo].[queuebox_worker] ADD health")]
    {
        let (_, store) = Database::version_14().without(&[lacking]).open(renamed);
        let refusal = store.check().await.unwrap_err().detail;
        assert!(refusal.contains(statement), "{refusal}");
    }
}

#[tokio::test]
async fn the_original_0_9_is_taken_over() {
    let original = Database::version_14().without(&["history", "worker", "lane", "pause"]);
    let (_, store) =
        original.with("classic", "version", "nvarchar").with("inbox", "updated_at", "datetime2").open(|_| {});
    let migrated = store.migrate(MigrateOptions::default()).await.unwrap();
    assert_eq!(
        (migrated.adopted, migrated.to, migrated.applied.len()),
        (Some(11), newest_version(), newest_version() as usize - 11)
    );
}

async fn forward(store: &SqlServerStore) {
    let forward = Forward { inbox_id: Uuid::nil(), outbox_id: Uuid::nil(), topic: "t".into(), headers: "{}".into() };
    store.forward(&fence(), &[forward]).await.unwrap();
}

#[tokio::test]
async fn updated_at_of_the_inbox_is_set_only_where_it_exists() {
    let original = Database::version_14().with("inbox", "updated_at", "datetime2");
    for (database, count) in [(original, 3), (Database::version_14(), 0)] {
        let (mock, store) = database.open(|_| {});
        store.check().await.unwrap();
        store.admit(&[received("k")]).await.unwrap();
        store.set_aside(&fence(), Uuid::nil(), Some("forward: no")).await.unwrap();
        store.requeue(Scope::Inbox, &[Uuid::nil()], &[State::Dead]).await.unwrap();
        forward(&store).await;
        assert_eq!(mock.requests("[updated_at] =").len(), count);
    }
    let (_, store) = Database::version_14().open(|config| {
        config.names.column_mapping.inbox.insert("updatedAt".into(), "changed".into());
    });
    assert!(store.check().await.unwrap_err().detail.contains("ADD [changed] DATETIME2"));
}

#[tokio::test]
async fn forwarded_rows_get_the_limit_of_attempts_where_a_default_would_win() {
    for (definition, forwarding, expected) in
        [("int default", None, Some("20")), ("int", Some(3), Some("3")), ("int", None, None)]
    {
        let attempts = ForwardedAttempts { forwarding, outbox: Some(20) };
        let database = Database::version_14().with("outbox", "max_attempts", definition);
        let (mock, store) = database.open(|config| config.forwarded_attempts = attempts);
        store.check().await.unwrap();
        forward(&store).await;
        assert_eq!(mock.requests("[max_attempts]").first().map(|request| request.parameters[4].as_str()), expected);
    }
}

#[tokio::test]
async fn a_printed_upgrade_defers_its_statements_and_limits_their_waits() {
    let (_mock, store) = Database::version_14().open(|_| {});
    let statements = store.migration_statements(MigrateOptions::default()).await.unwrap();
    assert_eq!(statements[..2], ["SET QUOTED_IDENTIFIER ON", "SET XACT_ABORT ON"]);
    assert!(statements[2..].iter().all(|sql| sql.contains("EXEC (N'SET LOCK_TIMEOUT 100;")), "{statements:?}");
    assert!(statements.iter().any(|sql| sql.contains("WHERE state = N''dead''")), "{statements:?}");
}

#[tokio::test]
async fn a_key_that_no_index_can_have_is_refused_before_the_takeover() {
    let takeover = Takeover { sent: "1 = 1".into(), ..Default::default() };
    let table = Database::version_14().without(&["sequence", "state", "destination", "parent_id"]);
    let (_mock, store) = table.with("outbox", "key", "nvarchar max").open(renamed);
    let fault = store.takeover(&takeover).await.unwrap_err();
    assert!(fault.detail.ends_with("ALTER TABLE [dbo].[events] ALTER COLUMN [key] NVARCHAR(255) NULL"), "{fault}");
}

#[tokio::test]
async fn only_a_script_that_creates_the_tables_is_one_transaction() {
    let script = as_script(creation_statements(&Names::new(Quote::Bracket)));
    assert_eq!(script[1..3], ["SET XACT_ABORT ON", "BEGIN TRANSACTION"]);
    assert_eq!(script.last().unwrap(), "COMMIT TRANSACTION");
    let (_mock, store) = Database::version_14().open(|_| {});
    let upgrade = store.migration_statements(MigrateOptions::default()).await.unwrap();
    assert_eq!(as_script(upgrade.clone()), upgrade);
}

#[tokio::test]
async fn a_lock_is_named_as_far_as_the_user_sees_it() {
    let age = Some(std::time::Duration::from_secs(40));
    let holder = Blocker::Connection { id: "57".into(), application: Some("report".into()), age };
    for (may_see, is_locked, wanted) in
        [(true, true, Some(holder)), (false, true, Some(Blocker::UnknownConnection)), (false, false, None)]
    {
        let mock = Mock::start(move |Request { sql, .. }: &Request| match sql.contains("sys.dm_tran_locks") {
            true if may_see => Answer::rows(vec![["57", "9", "report", "40"].map(text).into()]),
            true => Answer::Error(300),
            false if is_locked && sql.contains("FROM [dbo].[outbox]") => Answer::Error(1222),
            false => Answer::OK,
        });
        assert_eq!(SqlServerStore::open(mock.config()).unwrap().blocker(Waiter::Worker).await, wanted);
    }
}

#[tokio::test]
async fn an_online_build_waits_at_low_priority_or_longer_after_each_loss() {
    for (version, edition, expected) in
        [("15.0.1", 3, "TIMEOUT 200;"), ("16.0.1", 3, "LOW_PRIORITY"), ("12.0.1", 5, "LOW_PRIORITY")]
    {
        let mock = Mock::start(move |request| match &request.sql {
            sql if sql.contains("@@VERSION") => {
                Answer::rows(vec![vec![text(""), text(version), Number(edition), Number(1), Number(150)]])
            }
            sql if sql.contains("idx_inbox_pull_blocked") && sql.contains("TIMEOUT 100;") => Answer::Error(1222),
            _ => Database::version_14().answer(request),
        });
        SqlServerStore::open(mock.config()).unwrap().migrate(MigrateOptions::default()).await.unwrap();
        let build = mock.requests("idx_inbox_pull_blocked").pop().unwrap().sql;
        assert!(build.contains(expected), "{build}");
    }
}

#[tokio::test]
async fn a_local_default_is_named_with_its_conversion() {
    let mock = Mock::start(|request| match &request.sql {
        sql if sql.contains("TZOFFSET") => Answer::rows(vec![vec![text("[due]"), text("[df_due]"), Number(60)]]),
        _ => Database::version_14().answer(request),
    });
    let hazards = SqlServerStore::open(mock.config()).unwrap().hazards().await.unwrap();
    assert!(hazards[0].fix.contains("SET [due] = DATEADD(MINUTE, -60, [due])"), "{hazards:?}");
}

#[tokio::test]
async fn the_count_of_pull_messages_names_its_index() {
    let (mock, store) = Database::version_14().open(|_| {});
    store.check().await.unwrap();
    store.pull_backlog("orders", 10).await.unwrap();
    assert_eq!(mock.requests("WITH (INDEX (idx_inbox_pull_pending), READUNCOMMITTED)").len(), 1);
}

#[tokio::test]
async fn policies_and_masks_on_endpoints_are_named() {
    let mock = Mock::start(|request| {
        let row = |cells: &[&str]| Answer::rows(vec![cells.iter().map(|cell| text(cell)).collect()]);
        match &request.sql {
            sql if sql.contains("sys.security_predicates") => row(&["by_tenant", "hooks"]),
            sql if sql.contains("VIEW DEFINITION") => row(&["[relay]"]),
            sql if sql.contains("is_masked") => row(&["url"]),
            sql if sql.contains("DATALENGTH([secret])) FROM [dbo].[hooks]") => row(&["xxxx"]),
            sql if sql.contains("N'plain'") => row(&["plain8"]),
            _ => Database::version_14().answer(request),
        }
    });
    let store = SqlServerStore::open(mock.config()).unwrap();
    store.check().await.unwrap();
    let table = EndpointTable { name: "hooks".to_owned(), ..EndpointTable::default() };
    let findings = store.endpoints().unwrap().examine_access(&table).await;
    // The user may unmask the URL, so only the secret counts.
    let expected = [
        (Level::Warning, "by_tenant on hooks"),
        (Level::Warning, "cannot see"),
        (Level::Error, "secret of hooks is masked"),
    ];
    assert_eq!(findings.len(), expected.len(), "{findings:?}");
    for (finding, (level, part)) in findings.iter().zip(expected) {
        assert!(finding.level == level && finding.detail.contains(part), "{finding:?}");
    }
}
