//! Rows that are claimed before they are published, and what becomes of them when their worker is gone (contract 3.3, 5.4).

use queuebox_core::{
    LaneSet, Uuid,
    message::{RowVersion, State},
    ports::outbox::{Outcome, Settle},
};

use super::{
    Insert, StoreHarness, World,
    world::{found_ids, literal},
};

const MINUTE_US: i64 = 60_000_000;

fn retry(delay_us: i64) -> Outcome {
    Outcome::Retry { delay_us, error: "status 500".into() }
}

/// A claimed row is settled by its token, and by nobody after it was recovered or taken over.
pub async fn claimed_rows_are_settled_by_token<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    for outcome in [Outcome::Sent, retry(1), Outcome::Dead { error: "attempts: e".into(), counted: true }] {
        let id = w.insert(Insert::default()).await;
        let settle = w.claim(&fence, id, outcome).await;
        let unclaimed = Settle { version: RowVersion { claimed: false, ..settle.version }, ..settle.clone() };
        assert_eq!(w.settle(&fence, &[unclaimed]).await, [id], "it is not pending");
        // A user's update of all unfinished rows also hits the claimed ones.
        w.edit("outbox", id, &[("attempt", "3"), ("scheduled_at", &w.h.now_plus(-MINUTE_US))]).await;
        let backlog = w.store.outbox_backlog(10).await.unwrap();
        assert!(backlog.pending > 0 && backlog.oldest_due_age_us > MINUTE_US / 2, "{backlog:?}");
        assert_eq!(w.store.claim(&fence, &[(settle.position, settle.version)]).await.unwrap(), [id]);
        assert!(w.settle(&fence, &[settle]).await.is_empty());
        assert!(w.row(id).await.is_unclaimed());
    }
    let id = w.insert(Insert::default()).await;
    let settle = w.claim(&fence, id, Outcome::Sent).await;
    w.edit("outbox", id, &[("claim_token", &literal(&Uuid::new_v4().to_string()))]).await;
    assert_eq!(w.settle(&fence, &[settle]).await, [id], "another token");
    assert_eq!(w.row(id).await.state, State::Processing);
}

/// A released row is pending as before.
pub async fn a_release_counts_nothing<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default().with("crashes", "1").with("attempt", "2")).await;
    let settle = w.claim(&fence, id, Outcome::Release).await;
    assert!(w.settle(&fence, &[settle]).await.is_empty());
    let row = w.row(id).await;
    assert_eq!((row.state, row.attempt, row.crashes), (State::Pending, 2, 1));
    assert!(row.is_unclaimed());
    w.found(&fence, id).await;
}

/// A claim writes token and lease, only where the row is as it was read, and lasts until the worker's own lease ends.
pub async fn rows_are_claimed_as_they_were_read<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..3).map(|_| Insert::default().with("crashes", "1"))).await;
    let rows = w.pending(&fence).await;
    w.edit("outbox", all[1], &[("attempt", "1")]).await;
    w.edit("outbox", all[2], &[("state", "'sent'")]).await;
    let wishes: Vec<_> = rows.iter().map(|row| (row.position, row.version)).collect();
    assert_eq!(w.store.claim(&fence, &wishes).await.unwrap(), all[..1]);
    let row = w.row(all[0]).await;
    assert_eq!((row.state, row.attempt, row.crashes), (State::Processing, 0, 1));
    assert_eq!(row.claim_token, Some(fence.token));
    assert!(row.claimed && row.lease_in_us.unwrap() > 60_000_000);
    assert_eq!(w.row(all[1]).await.state, State::Pending);
    assert_eq!(w.row(all[2]).await.state, State::Sent);
    assert_eq!(found_ids(&w.pending(&fence).await), all[1..2]);
    let again = w.store.claim(&fence, &wishes).await.unwrap();
    assert_eq!(again, all[..1], "the reply of the first try may have been lost");
    let other = literal(&Uuid::new_v4().to_string());
    w.edit("outbox", all[0], &[("claim_token", &other)]).await;
    assert!(w.store.claim(&fence, &wishes).await.unwrap().is_empty(), "somebody else's");
}

/// Rows found `processing` with an ended or null lease come back with one crash more and are due at once; live ones stay.
pub async fn abandoned_rows_are_recovered<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let claimed = |lease: String| {
        Insert::default()
            .with("state", "'processing'")
            .with("attempt", "2")
            .with("created_at", w.h.now_plus(-9 * MINUTE_US))
            .with("scheduled_at", w.h.now_plus(-9 * MINUTE_US))
            .with("claim_token", literal(&Uuid::new_v4().to_string()))
            .with("claimed_at", w.h.now_plus(-MINUTE_US))
            .with("lease_expires_at", lease)
    };
    let rows = w
        .insert_all([
            claimed(w.h.now_plus(-1_000_000)),
            Insert::default().with("state", "'processing'").with("created_at", w.h.now_plus(-MINUTE_US)),
            claimed(w.h.now_plus(5 * MINUTE_US)),
        ])
        .await;
    assert_eq!(w.store.recover(&fence, LaneSet::EMPTY, 5).await.unwrap(), Default::default());
    let recovered = w.store.recover(&fence, w.all_lanes(), 5).await.unwrap();
    assert_eq!((recovered.pending, recovered.dead.len(), recovered.unexpired), (2, 0, 1));
    assert_eq!(recovered.waiting.len(), 1, "only the lane of that row waits");
    let first = w.row(rows[0]).await;
    assert_eq!((first.state, first.attempt, first.crashes), (State::Pending, 2, 1));
    assert!(first.is_unclaimed() && (-MINUTE_US..=0).contains(&first.due_in_us), "{first:?}");
    assert_eq!(w.read(&fence).await.due.len(), 2, "they are found, although their places were passed");
    assert_eq!((w.row(rows[1]).await.state, w.row(rows[1]).await.crashes), (State::Pending, 1));
    assert_eq!((w.row(rows[2]).await.state, w.row(rows[2]).await.crashes), (State::Processing, 0));
    // What we have claimed ourselves holds nobody up.
    w.claim(&fence, rows[0], Outcome::Sent).await;
    let recovered = w.store.recover(&fence, w.all_lanes(), 5).await.unwrap();
    assert_eq!((recovered.pending, recovered.dead.len(), recovered.unexpired), (0, 0, 1));
}

/// The crash that reaches the limit makes the row dead, with the code.
pub async fn crashing_rows_end_dead<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default()).await;
    for crash in 1..=3 {
        w.claim(&fence, id, Outcome::Sent).await;
        w.edit("outbox", id, &[("lease_expires_at", &w.h.now_plus(-1))]).await;
        let recovered = w.store.recover(&fence, w.all_lanes(), 3).await.unwrap();
        let row = w.row(id).await;
        assert_eq!((row.crashes, row.attempt), (crash, 0));
        assert!(row.is_unclaimed());
        if crash < 3 {
            assert_eq!((recovered.pending, recovered.dead.len(), row.state), (1, 0, State::Pending));
        } else {
            assert_eq!((recovered.pending, recovered.dead.len(), row.state), (0, 1, State::Dead));
            let error = row.last_error.unwrap();
            assert!(error.starts_with("crashes: "));
            let letter = &recovered.dead[0];
            assert_eq!((letter.id, letter.attempt, &letter.error), (id, 0, &error));
            assert!(!letter.topic.is_empty() && letter.created_at_us > 1_700_000_000_000_000, "{letter:?}");
        }
    }
}
