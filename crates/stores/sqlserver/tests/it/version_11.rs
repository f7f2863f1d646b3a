//! Taking over the tables of the original QueueBox, at version 11 (contract 2.3, 2.5, 14).

use queuebox_conformance::store::{Insert, Setup, StoreHarness, World};
use queuebox_core::{
    Class, Uuid,
    message::{Forward, State},
    ports::{Scope, schema::MigrateOptions},
    tables::newest_version,
};

use crate::harness::{SqlServerHarness, received};

/// Types, defaults and indexes as the original program made them.
const TABLES: [&str; 10] = [
    "CREATE SEQUENCE outbox_sequence_seq AS BIGINT START WITH 1 INCREMENT BY 1",
    "CREATE TABLE outbox (
        id UNIQUEIDENTIFIER NOT NULL DEFAULT NEWID() PRIMARY KEY, topic NVARCHAR(255) NOT NULL, [key] NVARCHAR(255),
        payload NVARCHAR(MAX) NOT NULL, headers NVARCHAR(MAX) NOT NULL DEFAULT '{}', state NVARCHAR(50) NOT NULL DEFAULT 'pending',
        attempt INT NOT NULL DEFAULT 0, max_attempts INT NOT NULL DEFAULT 5, scheduled_at DATETIME2 NOT NULL DEFAULT GETUTCDATE(),
        created_at DATETIME2 NOT NULL DEFAULT GETUTCDATE(), updated_at DATETIME2 NOT NULL DEFAULT GETUTCDATE(), claimed_at DATETIME2,
        last_error NVARCHAR(MAX), claim_token UNIQUEIDENTIFIER, lease_expires_at DATETIME2, aggregate_type NVARCHAR(255),
        sequence BIGINT NOT NULL DEFAULT (NEXT VALUE FOR outbox_sequence_seq))",
    "CREATE TABLE inbox (
        id UNIQUEIDENTIFIER NOT NULL DEFAULT NEWID() PRIMARY KEY, source NVARCHAR(255) NOT NULL, idempotency_key NVARCHAR(255) NOT NULL,
        aggregate_id NVARCHAR(255), event_type NVARCHAR(255), payload NVARCHAR(MAX) NOT NULL, state NVARCHAR(50) NOT NULL DEFAULT 'pending',
        created_at DATETIME2 NOT NULL DEFAULT GETUTCDATE(), processed_at DATETIME2, claimed_at DATETIME2, correlation_id NVARCHAR(128),
        claim_token UNIQUEIDENTIFIER, lease_expires_at DATETIME2, consumption VARCHAR(4) NOT NULL DEFAULT 'push',
        scheduled_at DATETIME2 NOT NULL DEFAULT SYSUTCDATETIME(), attempt INT NOT NULL DEFAULT 0, last_error NVARCHAR(MAX),
        headers NVARCHAR(MAX) NOT NULL DEFAULT '{}', CONSTRAINT uq_inbox_source_idempotency UNIQUE (source, idempotency_key))",
    "CREATE INDEX idx_outbox_state_updated ON outbox (state, updated_at)",
    "CREATE INDEX idx_inbox_state_created ON inbox (state, created_at)",
    "CREATE INDEX idx_inbox_pull_pending ON inbox (source, scheduled_at, created_at, id) WHERE consumption = 'pull' AND state = 'pending'",
    "CREATE INDEX idx_inbox_pull_busy ON inbox (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = 'processing'",
    "CREATE TABLE flyway_schema_history (installed_rank INT NOT NULL PRIMARY KEY, version NVARCHAR(50), success BIT NOT NULL)",
    "INSERT INTO flyway_schema_history (installed_rank, version, success) VALUES (1, '1', 1), (10, '10', 1), (11, '11', 1)",
    "INSERT INTO outbox (topic, [key], payload) VALUES ('t', 'Old', '1'), ('t', 'old', '2')",
];

/// The start names the version and what to do. After the migration the rows are there, in order, and keys stay apart.
#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn the_original_tables_are_taken_over() {
    let w = World::<SqlServerHarness>::start_with(Setup { empty: true, ..Setup::default() }).await;
    for sql in TABLES {
        w.h.execute(sql).await;
    }
    let fault = w.store.check().await.unwrap_err();
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "schema_version"), "{fault}");
    let migrated = w.store.migrate(MigrateOptions::default()).await.unwrap();
    assert_eq!(
        (migrated.adopted, migrated.to, migrated.applied.len()),
        (Some(11), newest_version(), newest_version() as usize - 11)
    );
    let notes = w.store.check().await.unwrap().notes;
    assert!(notes.len() == 1 && notes[0].contains("outbox.key"), "{notes:?}");
    let fence = w.owner().await;
    w.insert(Insert::key("Old")).await;
    assert_eq!(w.pending(&fence).await.len(), 3);
    let queue = w.queue(&fence, "Old").await;
    assert_eq!(
        queue.iter().map(|row| (row.key.as_deref(), row.max_attempts)).collect::<Vec<_>>(),
        [(Some("Old"), Some(5)); 2]
    );
}

/// Its versions 12 to 14 add `inbox.updated_at`, by which its users find rows that changed.
#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn updated_at_of_the_original_0_9_follows_each_change_of_state() {
    let w = World::<SqlServerHarness>::start_with(Setup { empty: true, ..Setup::default() }).await;
    let later = [
        "ALTER TABLE inbox ADD updated_at DATETIME2 NOT NULL DEFAULT SYSUTCDATETIME()",
        "INSERT INTO flyway_schema_history (installed_rank, version, success) VALUES (14, '14', 1)",
    ];
    for sql in TABLES.into_iter().chain(later) {
        w.h.execute(sql).await;
    }
    assert_eq!(w.store.migrate(MigrateOptions::default()).await.unwrap().adopted, Some(11));
    w.store.check().await.unwrap();
    let (fence, message) = (w.owner().await, received("k"));
    let id = message.id;
    w.store.admit(&[message]).await.unwrap();
    let has_changed =
        async || w.h.execute("UPDATE inbox SET updated_at = '2020-01-01' WHERE YEAR(updated_at) > 2020").await == 1;
    assert!(has_changed().await, "stored");
    assert!(w.store.set_aside(&fence, id, None).await.unwrap() && !has_changed().await, "still pending");
    assert!(w.store.set_aside(&fence, id, Some("forward: no")).await.unwrap() && has_changed().await, "dead");
    w.store.requeue(Scope::Inbox, &[id], &[State::Dead]).await.unwrap();
    assert!(has_changed().await, "replayed");
    let forward = Forward { inbox_id: id, outbox_id: Uuid::new_v4(), topic: "t".into(), headers: "{}".into() };
    w.store.forward(&fence, &[forward]).await.unwrap();
    assert!(has_changed().await, "processed");
}
