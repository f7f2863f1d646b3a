//! Writing outcomes (contract 3.1, 5.1, 13.4; rules in `queuebox_core::ports::outbox`).

use queuebox_core::{
    LaneSet, Uuid,
    ending::NO_SUBSCRIBER,
    message::State,
    ports::{
        Scope,
        outbox::{Destinations, Outcome, Routing},
    },
};

use super::{
    Insert, Setup, StoreHarness, World,
    world::{LEASE_MS, settle},
};

const MINUTE_US: i64 = 60_000_000;

fn retry(delay_us: i64) -> Outcome {
    Outcome::Retry { delay_us, error: "status 500".into() }
}

/// `sent`, crashes 0, no claim.
pub async fn sent_rows_are_settled<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default().with("crashes", "2").with("attempt", "1")).await;
    let settle = w.settle_of(&fence, id, Outcome::Sent).await;
    assert!(w.settle(&fence, std::slice::from_ref(&settle)).await.is_empty());
    let row = w.row(id).await;
    assert_eq!((row.state, row.attempt, row.crashes), (State::Sent, 1, 0));
    assert!(row.is_unclaimed());
    assert_eq!(w.settle(&fence, &[settle]).await, [id], "settled already");
}

/// `pending`, one attempt more, later, with the reason, crashes 0.
pub async fn failed_rows_are_settled<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default().with("crashes", "1")).await;
    let settle = w.settle_of(&fence, id, retry(5 * MINUTE_US)).await;
    assert!(w.settle(&fence, std::slice::from_ref(&settle)).await.is_empty());
    let row = w.row(id).await;
    assert_eq!((row.state, row.attempt, row.crashes), (State::Pending, 1, 0));
    assert_eq!(row.last_error.as_deref(), Some("status 500"));
    assert!((4 * MINUTE_US..=5 * MINUTE_US).contains(&row.due_in_us), "{}", row.due_in_us);
    assert!(row.is_unclaimed());
    assert_eq!(w.settle(&fence, &[settle]).await, [id], "the attempt has changed");
    assert_eq!(w.row(id).await.attempt, 1);
}

/// `dead` with the reason; `attempt` rises only when a delivery was tried.
pub async fn dead_rows_are_settled<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    for (counted, attempt) in [(true, 1), (false, 0)] {
        let id = w.insert(Insert::default()).await;
        let outcome = Outcome::Dead { error: "refused: too large".into(), counted };
        let settle = w.settle_of(&fence, id, outcome).await;
        assert!(w.settle(&fence, &[settle]).await.is_empty());
        let row = w.row(id).await;
        assert_eq!((row.state, row.attempt), (State::Dead, attempt));
        assert_eq!(row.last_error.as_deref(), Some("refused: too large"));
        assert!(row.is_unclaimed());
    }
}

/// A row that was replayed, edited, finished or deleted in between is left alone, and is told as lost.
pub async fn a_row_changed_in_between_is_left_alone<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let soon = w.h.now_plus(1);
    let edits: [&[(&str, &str)]; 4] = [
        &[("attempt", "1")],
        &[("scheduled_at", &soon)],
        &[("state", "'dead'"), ("last_error", "'by hand'")],
        &[("state", "'processing'")],
    ];
    for edit in edits {
        let id = w.insert(Insert::default()).await;
        let settle = w.settle_of(&fence, id, Outcome::Sent).await;
        w.edit("outbox", id, edit).await;
        let before = w.row(id).await;
        assert_eq!(w.settle(&fence, &[settle]).await, [id], "{edit:?}");
        let after = w.row(id).await;
        assert_eq!((after.state, after.attempt, after.last_error), (before.state, before.attempt, before.last_error));
        w.edit("outbox", id, &[("state", "'sent'")]).await;
    }
    // Sent, replayed, and the first settle comes once more: the replay stands.
    let id = w
        .insert(
            Insert::default()
                .with("created_at", w.h.now_plus(-MINUTE_US))
                .with("scheduled_at", w.h.now_plus(-MINUTE_US)),
        )
        .await;
    let first = w.settle_of(&fence, id, Outcome::Sent).await;
    assert!(w.settle(&fence, std::slice::from_ref(&first)).await.is_empty());
    let moved = w.store.requeue(queuebox_core::ports::Scope::Outbox, &[id], &[State::Sent]).await.unwrap();
    assert_eq!(moved, [id]);
    assert_eq!(w.settle(&fence, &[first]).await, [id]);
    assert_eq!(w.row(id).await.state, State::Pending);
    let gone = w.insert(Insert::default()).await;
    let settle = w.settle_of(&fence, gone, Outcome::Sent).await;
    w.delete("outbox", gone).await;
    assert_eq!(w.settle(&fence, &[settle]).await, [gone]);
}

/// One call settles a large mixed batch, each row by its own outcome.
pub async fn a_thousand_settles_in_one_call<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    w.insert_all((0..1_000).map(|n| Insert::key(&format!("k{}", n % 7)))).await;
    let rows = w.pending(&fence).await;
    assert_eq!(rows.len(), 1_000);
    let outcome = |n: usize| match n % 4 {
        0 => Outcome::Sent,
        1 => Outcome::Retry { delay_us: 60_000_000 + n as i64, error: format!("error {n}") },
        2 => Outcome::Dead { error: format!("refused: {n}"), counted: n % 8 == 2 },
        _ => Outcome::NoSubscriber,
    };
    let settles: Vec<_> = rows.iter().enumerate().map(|(n, row)| settle(row, outcome(n))).collect();
    assert!(w.settle(&fence, &settles).await.is_empty());
    for n in [0, 1, 2, 3, 505, 506, 997, 998] {
        let row = w.row(rows[n].position.id).await;
        match outcome(n) {
            Outcome::Sent => assert_eq!((row.state, row.attempt), (State::Sent, 0), "{n}"),
            Outcome::Retry { error, .. } => {
                assert_eq!((row.state, row.attempt, row.last_error), (State::Pending, 1, Some(error)), "{n}");
            }
            Outcome::Dead { error, counted } => {
                assert_eq!((row.state, row.last_error), (State::Dead, Some(error)), "{n}");
                assert_eq!(row.attempt, i32::from(counted), "{n}");
            }
            Outcome::NoSubscriber => {
                assert_eq!((row.state, row.last_error.as_deref()), (State::Sent, Some(NO_SUBSCRIBER)))
            }
            Outcome::Release | Outcome::Postpone { .. } => unreachable!(),
        }
    }
    assert_eq!(w.pending(&fence).await.len(), 250);
}

/// `onSent: Delete`: a sent row is gone; a failed or dead one stays; a row changed in between stays too.
pub async fn sent_rows_can_be_deleted<H: StoreHarness>() {
    let w = World::<H>::start_with(Setup { on_sent_delete: true, ..Setup::default() }).await;
    let fence = w.owner().await;
    let all = w.insert_all((0..4).map(|_| Insert::default())).await;
    let rows = w.pending(&fence).await;
    w.edit("outbox", all[3], &[("attempt", "1")]).await;
    let dead = Outcome::Dead { error: "refused: e".into(), counted: true };
    let settles = [
        settle(&rows[0], Outcome::Sent),
        settle(&rows[1], retry(1)),
        settle(&rows[2], dead),
        settle(&rows[3], Outcome::Sent),
    ];
    assert_eq!(w.settle(&fence, &settles).await, [all[3]]);
    assert!(w.find(all[0]).await.is_none());
    assert_eq!(w.row(all[1]).await.state, State::Pending);
    assert_eq!(w.row(all[2]).await.state, State::Dead);
    assert_eq!(w.row(all[3]).await.state, State::Pending);
    let id = w.insert(Insert::default()).await;
    let claimed = w.claim(&fence, id, Outcome::Sent).await;
    assert!(w.settle(&fence, &[claimed]).await.is_empty());
    assert!(w.find(id).await.is_none());
}

/// `onSent: Delete`: an expanded parent stays while a child of it is unfinished, and goes with the last one, also where each is settled by a call
/// of its own.
pub async fn a_deleted_parent_waits_for_its_children<H: StoreHarness>() {
    let w = World::<H>::start_with(Setup { on_sent_delete: true, ..Setup::default() }).await;
    let fence = w.owner().await;
    let parent = w.insert(Insert::key("k")).await;
    let children = w.expand(&fence, parent, &["a", "b"]).await;
    assert_eq!(w.row(parent).await.state, State::Sent);
    let first = w.settle_of(&fence, children[0], Outcome::Sent).await;
    assert!(w.settle(&fence, &[first]).await.is_empty());
    assert!(w.find(children[0]).await.is_none());
    assert_eq!(w.row(parent).await.state, State::Sent);
    let last = w.settle_of(&fence, children[1], Outcome::Sent).await;
    assert!(w.settle(&fence, &[last]).await.is_empty());
    assert_eq!(w.count("outbox").await, 0);
    // Children that are settled together take their parent along.
    let parent = w.insert(Insert::default()).await;
    w.expand(&fence, parent, &["a", "b", "c"]).await;
    let settles: Vec<_> = w.pending(&fence).await.iter().map(|row| settle(row, Outcome::Sent)).collect();
    assert!(w.settle(&fence, &settles).await.is_empty());
    assert_eq!(w.count("outbox").await, 0);
}

/// With `onSent: Delete` only dead rows and parents with open children stay (contract 13.4), whatever ended the last open child.
pub async fn a_deleted_parent_goes_with_a_dead_child<H: StoreHarness>() {
    let w = World::<H>::start_with(Setup { on_sent_delete: true, ..Setup::default() }).await;
    let fence = w.owner().await;
    let dead = || Outcome::Dead { error: "attempts: no".to_owned(), counted: true };
    // One dies while the other is open, the other one last.
    let parent = w.insert(Insert::key("k")).await;
    let children = w.expand(&fence, parent, &["a", "b"]).await;
    let first = w.settle_of(&fence, children[0], dead()).await;
    assert!(w.settle(&fence, &[first]).await.is_empty());
    assert!(w.find(parent).await.is_some(), "a child is open");
    let last = w.settle_of(&fence, children[1], dead()).await;
    assert!(w.settle(&fence, &[last]).await.is_empty());
    assert!(w.find(parent).await.is_none());
    assert_eq!(w.store.discard(Scope::Outbox, &children).await.unwrap().len(), 2);
    assert_eq!(w.count("outbox").await, 0);
    // One is sent and one dies in the same call.
    let parent = w.insert(Insert::key("k")).await;
    let children = w.expand(&fence, parent, &["a", "b"]).await;
    let settles =
        [w.settle_of(&fence, children[0], Outcome::Sent).await, w.settle_of(&fence, children[1], dead()).await];
    assert!(w.settle(&fence, &settles).await.is_empty());
    assert_eq!((w.count("outbox").await, w.row(children[1]).await.state), (1, State::Dead));
    w.store.discard(Scope::Outbox, &children).await.unwrap();
    // The last one dies for its crashes.
    let parent = w.insert(Insert::key("k")).await;
    let child = w.expand(&fence, parent, &["a"]).await[0];
    let over = w.h.now_plus(-1_000_000);
    w.edit("outbox", child, &[("state", "'processing'"), ("lease_expires_at", &over)]).await;
    assert_eq!(w.store.recover(&fence, w.all_lanes(), 1).await.unwrap().dead.len(), 1);
    assert_eq!((w.find(parent).await.is_none(), w.row(child).await.state), (true, State::Dead));
    w.store.discard(Scope::Outbox, &[child]).await.unwrap();
    // What an earlier release left behind goes with the last dead child.
    let parent = w.insert(Insert::key("k")).await;
    let child = w.expand(&fence, parent, &["a"]).await[0];
    w.edit("outbox", child, &[("state", "'dead'")]).await;
    assert_eq!(w.store.discard(Scope::Outbox, &[child]).await.unwrap(), [child]);
    assert_eq!(w.count("outbox").await, 0);
}

/// Each write of QueueBox sets `updated_at` (contract 2.1), the column that retention goes by.
pub async fn every_write_is_dated<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let old = w.h.now_plus(-60 * MINUTE_US);
    let age = async |id| -w.us_until("outbox", id, "updated_at").await.unwrap();
    for outcome in [Outcome::Sent, retry(1), Outcome::Dead { error: "refused: e".into(), counted: true }] {
        let id = w.insert(Insert::default().with("updated_at", old.clone())).await;
        let settle = w.settle_of(&fence, id, outcome).await;
        assert!(age(id).await > 59 * MINUTE_US, "reading writes nothing");
        assert!(w.settle(&fence, std::slice::from_ref(&settle)).await.is_empty());
        assert!(age(id).await < 30 * MINUTE_US, "{settle:?}");
    }
    let id = w.insert(Insert::default().with("updated_at", old.clone())).await;
    let release = w.claim(&fence, id, Outcome::Release).await;
    assert!(age(id).await < 30 * MINUTE_US, "claim");
    w.edit("outbox", id, &[("updated_at", &old)]).await;
    assert!(w.settle(&fence, &[release]).await.is_empty());
    assert!(age(id).await < 30 * MINUTE_US, "release");
    w.edit("outbox", id, &[("updated_at", &old), ("state", "'processing'")]).await;
    assert_eq!(w.store.recover(&fence, w.all_lanes(), 5).await.unwrap().pending, 1);
    assert!(age(id).await < 30 * MINUTE_US, "recover");
    w.edit("outbox", id, &[("updated_at", &old), ("state", "'dead'")]).await;
    w.store.requeue(queuebox_core::ports::Scope::Outbox, &[id], &[State::Dead]).await.unwrap();
    assert!(age(id).await < 30 * MINUTE_US, "requeue");
    for to in [Destinations::One("a".into()), Destinations::Each(Vec::new())] {
        w.edit("outbox", id, &[("updated_at", &old)]).await;
        let row = w.found(&fence, id).await;
        let routing = Routing { position: row.position, version: row.version, to };
        assert!(w.store.route(&fence, &[routing]).await.unwrap().is_empty());
        assert!(age(id).await < 30 * MINUTE_US, "route");
    }
}

/// An application's open transaction holds up no call of the worker.
pub async fn an_open_insert_blocks_nobody<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    w.insert_all((0..5).map(|_| Insert::key("k"))).await;
    let mut open = w.h.begin().await;
    open.execute(&w.insert_sql(&Insert::key("k"))).await;
    let work = async {
        let push = super::inbox::admit_one(&w, super::inbox::message("s", "k")).await;
        let rows = w.pending(&fence).await;
        assert_eq!(rows.len(), 5);
        let settles = [settle(&rows[0], Outcome::Sent), settle(&rows[1], retry(1)), settle(&rows[2], Outcome::Sent)];
        assert!(w.settle(&fence, &settles).await.is_empty());
        assert_eq!(w.store.claim(&fence, &[(rows[3].position, rows[3].version)]).await.unwrap().len(), 1);
        let to = Destinations::One("a".into());
        let routing = Routing { position: rows[4].position, version: rows[4].version, to };
        assert!(w.store.route(&fence, &[routing]).await.unwrap().is_empty());
        assert_eq!(w.queue(&fence, "k").await.len(), 2);
        w.store.recover(&fence, w.all_lanes(), 5).await.unwrap();
        w.store.renew(&fence, LEASE_MS).await.unwrap();
        while w.store.next_push_due_in_us(w.all_lanes()).await.unwrap() != Some(0) {}
        let forward = queuebox_core::message::Forward {
            inbox_id: push,
            outbox_id: Uuid::new_v4(),
            topic: "t".into(),
            headers: "{}".into(),
        };
        assert_eq!(w.store.forward(&fence, &[forward]).await.unwrap(), Default::default());
        w.store.retire(&fence, LaneSet::EMPTY).await.unwrap();
    };
    tokio::time::timeout(std::time::Duration::from_secs(30), work).await.expect("a call waits for the application");
    open.rollback().await;
}
