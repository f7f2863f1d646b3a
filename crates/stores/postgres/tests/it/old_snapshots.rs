//! Open transactions of others: those that write to the outbox, and those that keep its dead rows.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::ports::{
    Inbox, Outbox,
    outbox::{KeyQueue, Read},
};

use crate::{
    harness::PostgresHarness,
    hazards::{drop_role, worker_role},
    worker::{owner, scan},
};

const INSERT: &str = "INSERT INTO outbox (topic, key, payload) VALUES ('t', 'k', '1')";

#[tokio::test]
async fn a_worker_sees_the_writers_and_the_snapshots_of_other_roles() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    let writers = async |after| store.writers(after).await.unwrap().unwrap();
    let (mut report, mut writer) = (h.begin().await, h.begin().await);
    report.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await;
    report.execute("SELECT FROM outbox").await;
    assert!(writers(0).await.open.is_empty());
    writer.execute(INSERT).await;
    let first = writers(0).await;
    assert_eq!((first.open.len(), first.highest), (1, 0));
    h.execute(&format!("DO $$ BEGIN FOR n IN 1..30 LOOP {INSERT}; COMMIT; END LOOP; END $$")).await;
    let second = writers(0).await;
    assert_eq!((second.open, second.highest), (first.open, 31));
    writer.commit().await;
    let third = writers(40).await;
    assert_eq!((third.open.len(), third.highest, third.oldest_snapshot.is_some()), (0, 40, true));
    report.rollback().await;
    h.execute("REVOKE SELECT ON pg_locks FROM PUBLIC").await;
    assert_eq!(store.writers(0).await.unwrap(), None);
    drop_role(&h, store).await;
}

#[tokio::test]
async fn a_read_keeps_to_its_floors_and_to_the_end_of_its_scan() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute("INSERT INTO outbox (topic, key, payload) SELECT 't', n % 2, '1' FROM generate_series(1, 6) n").await;
    let store = h.open();
    let queues = ["0", "1"].map(|key| KeyQueue { key: key.into(), destination: None }).to_vec();
    let read = Read { queues, queues_from: vec![4, i64::MIN], scan_until: Some(2), ..scan(10) };
    let polled = store.poll(&owner(&store).await, &[], Some(&read)).await.unwrap();
    assert_eq!(polled.queues.iter().flatten().map(|row| row.sequence).collect::<Vec<_>>(), [4, 6, 1, 3, 5]);
    assert_eq!((polled.scanned.len(), polled.scan_ended), (2, true));
}

#[tokio::test]
async fn the_floor_of_an_endpoint_hides_no_row_that_names_it() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute(
        "INSERT INTO outbox (topic, key, payload, destination, parent_id) SELECT 't', 'k', '1', d, p FROM (VALUES \
         (NULL, NULL), ('a/1', gen_random_uuid()), ('a/1', NULL), ('a', NULL), (NULL, NULL)) AS rows(d, p)",
    )
    .await;
    let store = h.open();
    let queues = vec![KeyQueue { key: "k".into(), destination: Some("a/1".into()) }];
    let read = Read { queues, queues_from: vec![5], ..scan(10) };
    let polled = store.poll(&owner(&store).await, &[], Some(&read)).await.unwrap();
    assert_eq!(Vec::from_iter(polled.queues[0].iter().map(|row| row.sequence)), [2, 3, 5]);
}

#[tokio::test]
async fn a_slow_count_does_not_make_messages_older() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    // Each table gets a row that is new when the count begins, and slow to read.
    for table in ["outbox", "inbox"] {
        h.execute(&format!(
            "ALTER TABLE {table} RENAME TO real_{table};
             CREATE VIEW {table} AS SELECT r.* FROM pg_sleep(0.05), jsonb_populate_record(NULL::real_{table}, jsonb_build_object(
                 'state', 'pending', 'created_at', statement_timestamp(), 'scheduled_at', statement_timestamp())) r"
        ))
        .await;
    }
    let (outbox, inbox) = (store.outbox_backlog(10).await.unwrap(), store.inbox_backlog(10).await.unwrap());
    assert_eq!((outbox.pending, outbox.oldest_due_age_us), (1, 0));
    assert_eq!((inbox[0].pending, inbox[0].oldest_pending_age_us), (1, 0));
}
