//! Tables that users create from the statements that QueueBox prints.

use queuebox_conformance::store::{Insert, StoreHarness, found_ids, ids};
use queuebox_core::ports::schema::Schema;
use queuebox_mysql::MysqlStore;
use queuebox_testkit::MySql;

use crate::harness::{MysqlHarness, on_both, world};

/// Runs the statements that the check asks for.
async fn add_what_is_missing(h: &MysqlHarness, store: &MysqlStore) {
    let fault = store.check().await.unwrap_err();
    for statement in fault.detail.lines().skip(1) {
        h.execute(statement).await;
    }
}

async fn a_second_outbox_fits_into_the_database(server: MySql) {
    let h = world(server).await.h;
    let mut config = h.config();
    (config.names.outbox_table_name, config.names.inbox_table_name) = ("letters".into(), "received".into());
    config.names.column_mapping.outbox.insert("createdAt".into(), "born".into());
    let store = MysqlStore::open(config).unwrap();
    add_what_is_missing(&h, &store).await;
    assert_eq!(store.check().await.unwrap().notes, [""; 0]);
    let refused =
        h.server.try_sql(&h.database, "INSERT INTO letters (topic, payload, state) VALUES ('t', '1', 'new')").await;
    assert!(refused.is_err(), "the checks are gone");

    for back in [
        "DROP INDEX idx_outbox_dead_created, DROP COLUMN dead_created_at",
        "DROP INDEX idx_outbox_key, ADD INDEX idx_outbox_key (`key`, state, sequence, id)",
        "DROP COLUMN endpoint_hash",
    ] {
        h.execute(&format!("ALTER TABLE letters {back}")).await;
        let notes = store.check().await.unwrap().notes;
        h.execute(notes[0].split_once(": run ").unwrap().1).await;
        assert_eq!(store.check().await.unwrap().notes, [""; 0], "{back}");
    }
}

async fn a_binary_id_is_refused_by_name(server: MySql) {
    let h = world(server).await.h;
    h.execute("ALTER TABLE outbox ADD COLUMN event_id BINARY(16)").await;
    let mut config = h.config();
    config.names.column_mapping.outbox.insert("id".into(), "event_id".into());
    let fault = MysqlStore::open(config).unwrap().check().await.unwrap_err();
    assert_eq!(fault.code.name().as_ref(), "column_type");
    assert!(fault.detail.contains("\"event_id\" has type binary(16)"), "{fault}");
}

async fn an_id_that_is_no_uuid_harms_only_its_row(server: MySql) {
    let w = world(server).await;
    let fence = w.owner().await;
    w.h.execute("ALTER TABLE outbox DROP CONSTRAINT ck_outbox_id").await;
    let bad = "INSERT INTO outbox (id, topic, `key`, payload) VALUES ('seven', 't', 'k', '1'), (REPEAT('z', 32), 't', NULL, '1')";
    w.h.execute(bad).await;
    w.h.execute("INSERT INTO inbox (id, source, idempotency_key, payload) VALUES ('eight', 's', 'k', '1')").await;
    let good = w.insert(Insert::key("k")).await;
    assert_eq!(ids(&w.queue(&fence, "k").await), [good]);
    assert_eq!(found_ids(&w.pending(&fence).await), [good]);
    assert!(w.store.waiting(&fence, w.all_lanes(), 10, &[]).await.unwrap().is_empty());
    for (table, rows) in [("outbox", 2), ("inbox", 1)] {
        let dead =
            format!("SELECT 'dead' FROM {table} WHERE state = 'dead' AND last_error LIKE 'refused: %is not a UUID%'");
        assert_eq!(w.h.query(&dead).await.len(), rows, "{table}");
    }
}

on_both!(shared: a_second_outbox_fits_into_the_database, a_binary_id_is_refused_by_name, an_id_that_is_no_uuid_harms_only_its_row);
