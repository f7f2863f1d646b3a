//! Order on a database without `READ_COMMITTED_SNAPSHOT`, where reads skip locked rows.

use queuebox_conformance::store::{Insert, StoreHarness, World, ids};
use queuebox_core::ports::{Fence, blocker::Waiter, outbox::Outcome};
use queuebox_testkit::eventually;

use crate::harness::{LockingHarness, received};

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_locked_row_holds_back_its_key_and_no_other() {
    let w = World::<LockingHarness>::start().await;
    let fence = w.owner().await;
    let first = w.insert(Insert::key("k")).await;
    let (second, mut open) = (Insert::key("k"), w.h.begin().await);
    open.execute(&w.insert_sql(&second)).await;
    let (third, other) = (w.insert(Insert::key("k")).await, w.insert(Insert::key("other")).await);
    assert_eq!(ids(&w.queue(&fence, "k").await), [first]);
    open.execute(&format!("UPDATE outbox SET payload = '2' WHERE id = '{first}'")).await;
    assert!(w.queue(&fence, "k").await.is_empty());
    assert_eq!(ids(&w.queue(&fence, "other").await), [other]);
    open.commit().await;
    assert_eq!(ids(&w.queue(&fence, "k").await), [first, second.id, third]);
}

async fn waiting(w: &World<LockingHarness>, fence: &Fence) -> Vec<String> {
    let rows = w.store.waiting(fence, w.all_lanes(), 10, &[]).await.unwrap();
    rows.into_iter().map(|row| row.idempotency_key).collect()
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_locked_message_holds_back_its_aggregate() {
    let w = World::<LockingHarness>::start().await;
    let fence = w.owner().await;
    let messages = ["1", "2", "3"].map(received);
    w.store.admit(&messages).await.unwrap();
    let soon = std::time::Duration::from_secs(60);
    eventually("all are due", soon, async || (waiting(&w, &fence).await.len() == 3).then_some(())).await;
    let mut open = w.h.begin().await;
    open.execute(&format!("UPDATE inbox SET payload = '2' WHERE id = '{}'", messages[1].id)).await;
    assert_eq!(waiting(&w, &fence).await, ["1"]);
    open.commit().await;
    assert_eq!(waiting(&w, &fence).await, ["1", "2", "3"]);
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn a_lock_on_the_outbox_is_found() {
    let w = World::<LockingHarness>::start().await;
    let mut open = w.h.begin().await;
    open.execute("ALTER TABLE outbox ADD note INT").await;
    let soon = std::time::Duration::from_secs(60);
    eventually("the lock is found", soon, || w.store.blocker(Waiter::Worker)).await;
    open.commit().await;
    assert_eq!(w.store.blocker(Waiter::Worker).await, None);
}

/// A renewal of the lease writes the claimed rows, as the open transaction does here.
#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn an_outcome_that_waits_for_a_renewal_is_written() {
    let w = World::<LockingHarness>::start().await;
    let fence = w.owner().await;
    let sent = [w.claim(&fence, w.insert(Insert::key("k")).await, Outcome::Sent).await];
    let mut open = w.h.begin().await;
    open.execute("UPDATE outbox SET updated_at = SYSUTCDATETIME()").await;
    let mut settling = std::pin::pin!(w.settle(&fence, &sent));
    tokio::time::timeout(std::time::Duration::from_secs(1), &mut settling).await.expect_err("the row is locked");
    open.commit().await;
    assert!(settling.await.is_empty());
    assert_eq!(w.h.server.sql(&w.h.database, "SELECT state FROM outbox").await, "sent");
}
