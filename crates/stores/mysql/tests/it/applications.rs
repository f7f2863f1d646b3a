//! What ORMs write, and what `queuebox doctor` says about indexes that users made.

use queuebox_conformance::store::{Insert, StoreHarness, found_ids, ids};
use queuebox_core::{
    Uuid,
    message::NewInboxRow,
    ports::{Scope, history::Edit, schema::Level},
};
use queuebox_testkit::MySql;

use crate::harness::{on_both, world};

fn insert(id: Uuid, key: &str) -> String {
    format!("INSERT INTO outbox (id, topic, `key`, payload) VALUES ('{}', 't', {key}, '1')", id.simple())
}

async fn an_id_without_hyphens_keeps_its_value_and_its_place(server: MySql) {
    let w = world(server).await;
    let fence = w.owner().await;
    let (first, keyless) = (Uuid::new_v4(), Uuid::new_v4());
    w.h.execute(&insert(first, "'k'")).await;
    let second = w.insert(Insert::key("k")).await;
    assert_eq!(ids(&w.queue(&fence, "k").await), [first, second]);

    w.h.execute(&[insert(first, "'k'"), insert(keyless, "NULL")].join("; ")).await;
    assert_eq!(found_ids(&w.pending(&fence).await), [first, second, keyless]);
    let dead = w.h.query("SELECT CAST(last_error AS CHAR) FROM outbox WHERE state = 'dead'").await;
    assert_eq!(dead, [[Some(format!("refused: another message already has the id {first}"))]]);

    let other = "INSERT INTO outbox (id, topic, payload) VALUES (REPEAT('z', 32), 't', '1')";
    assert!(w.h.server.try_sql(&w.h.database, other).await.is_err(), "other ids fail the insert");
}

async fn doctor_says_how_an_earlier_outbox_keeps_all_digits(server: MySql) {
    const NUMBER: &str = "12.345678901234567891";
    let w = world(server).await;
    let finding = async || w.store.examine().await.unwrap().into_iter().find(|it| it.check == "numbers");
    assert!(finding().await.is_none());
    w.h.execute("ALTER TABLE outbox MODIFY payload JSON NOT NULL").await;
    assert_eq!(finding().await.is_some(), !w.h.is_mariadb);
    if let Some(fix) = finding().await.and_then(|it| it.fix) {
        w.h.execute(fix.split_once(": ").unwrap().1).await;
    }
    assert!(finding().await.is_none());
    w.insert(Insert::default().payload(NUMBER.to_owned())).await;
    assert_eq!(w.h.query("SELECT CAST(payload AS CHAR) FROM outbox").await, [[Some(NUMBER.to_owned())]]);
    let invalid = "INSERT INTO outbox (topic, payload) VALUES ('t', '{')";
    assert!(w.h.server.try_sql(&w.h.database, invalid).await.is_err());
}

async fn a_correction_replaces_a_payload_with_long_numbers(server: MySql) {
    let w = world(server).await;
    let row = NewInboxRow {
        payload: "[12.345678901234567891]".into(),
        dead: Some("test".into()),
        ..queuebox_conformance::store::inbox::message("s", "k")
    };
    w.store.admit(std::slice::from_ref(&row)).await.unwrap();
    let correction = Edit::Correct { payload: Some("[2]"), headers: None };
    assert!(w.store.edit(Scope::Inbox, row.id, correction).await.unwrap());
    assert_eq!(w.store.entry(Scope::Inbox, row.id, 1_000).await.unwrap().unwrap().payload, "[2]");
}

async fn an_index_with_the_right_name_and_wrong_columns_is_named(server: MySql) {
    let w = world(server).await;
    let plans = async || w.store.examine().await.unwrap().into_iter().find(|it| it.check == "plans").unwrap();
    w.h.execute(
        "INSERT INTO outbox (topic, `key`, payload, state)
         WITH RECURSIVE d (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM d WHERE n < 99)
         SELECT 't', CONCAT('k', a.n), '1', IF(b.n = 0, 'pending', 'sent') FROM d a CROSS JOIN d b",
    )
    .await;
    let found = plans().await;
    assert_eq!(found.level, Level::Ok, "{found:?}");
    w.h.execute("ALTER TABLE outbox DROP INDEX idx_outbox_key, ADD INDEX idx_outbox_key (topic)").await;
    let found = plans().await;
    assert!(
        found.level == Level::Warning && found.detail.ends_with(": the messages of a key (needs idx_outbox_key)"),
        "{found:?}"
    );
}

async fn doctor_says_how_an_earlier_table_accepts_ids_without_hyphens(server: MySql) {
    let w = world(server).await;
    let ids = async || w.store.examine().await.unwrap().into_iter().find(|it| it.check == "ids");
    w.h.execute(
        "ALTER TABLE outbox DROP CONSTRAINT ck_outbox_id, ADD CONSTRAINT ck_outbox_id
         CHECK (id REGEXP '^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$')",
    )
    .await;
    w.h.execute(ids().await.unwrap().detail.split_once(": ").unwrap().1).await;
    w.h.execute(&insert(Uuid::new_v4(), "NULL")).await;
    assert_eq!(ids().await, None);
}

/// The machine of the test's servers is five hours behind UTC.
async fn a_young_transaction_is_not_old_in_another_zone(server: MySql) {
    let w = world(server).await;
    let mut open = w.h.begin().await;
    open.execute(&insert(Uuid::new_v4(), "NULL")).await;
    let found = w.store.examine().await.unwrap().into_iter().find(|it| it.check == "transactions").unwrap();
    assert_eq!(found.level, Level::Ok, "{found:?}");
    open.commit().await;
}

on_both!(
    shared: doctor_says_how_an_earlier_table_accepts_ids_without_hyphens,
    a_correction_replaces_a_payload_with_long_numbers,
    a_young_transaction_is_not_old_in_another_zone,
    doctor_says_how_an_earlier_outbox_keeps_all_digits,
    an_id_without_hyphens_keeps_its_value_and_its_place,
    an_index_with_the_right_name_and_wrong_columns_is_named,
);
