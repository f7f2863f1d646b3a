//! Scans: finding keys and rows without their payloads (contract 4.7, 5.2; rules in `queuebox_core::ports::outbox`).

use std::collections::{BTreeSet, HashSet};

use queuebox_core::{
    LaneSet, Uuid,
    message::{OutboxRow, Position},
    ports::outbox::{DuePlace, DueScan, Outcome, Read, Scan, Settle},
};

use super::{
    Insert, StoreHarness, World, everything,
    world::{FIRST, found_ids, ids, literal, queues, settle},
};

const MINUTE_US: i64 = 60_000_000;

fn scan(lanes: LaneSet, after: Position, limit: u32) -> Read {
    Read { scan: Some(Scan { lanes, after, limit }), due: None, ..everything() }
}

/// A scan shows what the engine decides by.
pub async fn a_found_row_says_what_it_is<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let parent = Uuid::new_v4();
    let later = Insert { topic: "order.é🚀".into(), ..Insert::key("k") }
        .with("scheduled_at", w.h.now_plus(5 * MINUTE_US))
        .with("attempt", "2")
        .with("crashes", "1")
        .with("destination", "'d'")
        .with("parent_id", literal(&parent.to_string()));
    let all = w.insert_all([later, Insert::default(), Insert::key("")]).await;
    let rows = w.pending(&fence).await;
    assert_eq!(found_ids(&rows), all);
    assert_eq!((rows[0].topic.as_str(), rows[0].key.as_deref()), ("order.é🚀", Some("k")));
    assert_eq!((rows[0].destination.as_deref(), rows[0].parent_id), (Some("d"), Some(parent)));
    assert_eq!((rows[0].version.attempt, rows[0].crashes, rows[0].version.claimed), (2, 1, false));
    assert!((4 * MINUTE_US..=5 * MINUTE_US).contains(&rows[0].due_in_us), "{}", rows[0].due_in_us);
    assert!(rows[1].due_in_us <= 0 && rows.iter().all(|row| w.all_lanes().contains(row.lane)));
    assert!(rows[1..].iter().all(|row| row.key.is_none()), "null and the empty text both mean: no order");
    // The row itself has the same version: one can be settled as the other was read.
    let loaded = w.load(&fence, all[0]).await;
    assert_eq!((loaded.position(), loaded.version()), (rows[0].position, rows[0].version));
}

/// A scan brings a payload only if the key has no earlier row, and then the same as a read of its queue.
pub async fn a_scan_brings_only_the_fronts_of_queues<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let retry = Insert::key("retry").with("attempt", "1").with("scheduled_at", w.h.now_plus(5 * MINUTE_US));
    w.insert_all([Insert::key("behind"), retry, Insert::key("done").with("state", "'sent'"), Insert::key("")]).await;
    let earlier = w.pending(&fence).await;
    let keys = ["behind", "new", "retry", "done", "new", ""];
    let large = Insert::key("large").payload_of(100_000);
    let all = w.insert_all(keys.map(Insert::key).into_iter().chain([Insert::default(), large])).await;
    let read =
        Read { fronts_after: Some(earlier[2].position.sequence), ..scan(w.all_lanes(), earlier[1].position, 100) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    assert_eq!(found_ids(&polled.scanned[1..]), all);
    assert!(polled.scan_ended && !polled.is_cut);
    let expected = if H::HAS_FRONTS { vec![all[1], all[3], all[4], all[5], all[6]] } else { Vec::new() };
    assert_eq!(ids(&polled.fronts), expected);
    for row in polled.fronts {
        let loaded = OutboxRow { due_in_us: row.due_in_us, ..w.load(&fence, row.id).await };
        assert_eq!(format!("{row:?}"), format!("{loaded:?}"));
    }
}

/// A scan in steps meets each row once and says when it has reached the end.
pub async fn a_scan_goes_on_behind_a_position<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..7).map(|_| Insert::default())).await;
    let (mut found, mut after) = (Vec::new(), FIRST);
    loop {
        let polled = w.store.poll(&fence, &[], Some(&scan(w.all_lanes(), after, 3))).await.unwrap();
        assert!(polled.scanned.len() <= 3);
        after = polled.scanned.last().map_or(after, |row| row.position);
        found.extend(found_ids(&polled.scanned));
        if polled.scan_ended {
            break;
        }
        assert!(!polled.scanned.is_empty(), "a scan that has not ended goes on");
    }
    assert_eq!(found, all);
}

/// Scans say how far they have got in the rows of other workers, so that later ones need not pass those again.
pub async fn scans_pass_the_rows_of_other_lanes<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let due = Insert::key("k").with("created_at", w.h.now_plus(-9 * MINUTE_US));
    let due = due.with("scheduled_at", w.h.now_plus(-MINUTE_US));
    w.insert_all([due, Insert::key("k").with("scheduled_at", w.h.now_plus(5 * MINUTE_US))]).await;
    let rows = w.pending(&fence).await;
    let lanes = w.all_lanes().minus(LaneSet::from_iter([rows[0].lane]));
    let read = Read { lanes, due: Some(DueScan { after: None, limit: 9 }), ..scan(lanes, FIRST, 9) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    assert!(polled.scanned.is_empty() && polled.due.is_empty() && polled.scan_ended);
    // A store with one lane has no second worker.
    if !lanes.is_empty() {
        assert_eq!(polled.last_pending, Some(rows[1].position.sequence));
        let until = polled.due_until.unwrap().scheduled_at;
        assert!((rows[0].version.scheduled_at + 1..rows[1].version.scheduled_at).contains(&until));
        assert!((4 * MINUTE_US..=5 * MINUTE_US).contains(&polled.next_due_in_us.unwrap()));
    }
    let full = Read { due: Some(DueScan { after: None, limit: 1 }), ..everything() };
    assert_eq!(w.store.poll(&fence, &[], Some(&full)).await.unwrap().due_until, None);
}

/// Children share their parent's sequence; the id decides, also where a scan stops between them.
pub async fn rows_of_one_sequence_are_ordered_by_id<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let parent = w.insert(Insert::key("k")).await;
    let mut children = w.expand(&fence, parent, &["a", "b", "c", "d"]).await;
    children.sort();
    assert_eq!(found_ids(&w.pending(&fence).await), children);
    assert_eq!(ids(&w.queue(&fence, "k").await), children);
    let sequence = w.row(parent).await.sequence;
    for (place, id) in children.iter().enumerate() {
        let read = scan(w.all_lanes(), Position { sequence, id: *id }, 10);
        assert_eq!(found_ids(&w.store.poll(&fence, &[], Some(&read)).await.unwrap().scanned), children[place + 1..]);
    }
}

/// A row that the call writes is in none of its scans, not even when it is pending and due again.
pub async fn written_rows_are_not_scanned<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let due = || {
        Insert::default()
            .with("created_at", w.h.now_plus(-2 * MINUTE_US))
            .with("scheduled_at", w.h.now_plus(-MINUTE_US))
    };
    let all = w.insert_all((0..5).map(|_| due())).await;
    let released = w.claim(&fence, all[2], Outcome::Release).await;
    let again = Outcome::Retry { delay_us: 0, error: "status 500".into() };
    let settles = [
        w.settle_of(&fence, all[0], Outcome::Sent).await,
        w.settle_of(&fence, all[1], again).await,
        released,
        // Nothing was claimed, so nothing is written.
        w.settle_of(&fence, all[3], Outcome::Release).await,
    ];
    let polled = w.store.poll(&fence, &settles, Some(&everything())).await.unwrap();
    assert!(polled.lost.is_empty());
    assert_eq!(found_ids(&polled.scanned), all[3..]);
    assert_eq!(found_ids(&polled.due).into_iter().collect::<HashSet<_>>(), HashSet::from([all[3], all[4]]));
    assert_eq!(found_ids(&w.pending(&fence).await), all[1..]);
}

/// Retries, scheduled and replayed rows come when they are due, longest due first, and no others.
pub async fn rows_come_due_by_time<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let at = |created: i64, scheduled: i64| {
        Insert::key("k").with("created_at", w.h.now_plus(created)).with("scheduled_at", w.h.now_plus(scheduled))
    };
    let rows = w
        .insert_all([
            at(-9 * MINUTE_US, -MINUTE_US),
            at(-9 * MINUTE_US, -3 * MINUTE_US),
            at(-9 * MINUTE_US, MINUTE_US),
            at(-9 * MINUTE_US, -2 * MINUTE_US),
            at(-MINUTE_US, -MINUTE_US * 5),
        ])
        .await;
    let due = w.read(&fence).await.due;
    assert_eq!(found_ids(&due), [rows[1], rows[3], rows[0]]);
    // What a scan shows is in its queue.
    let queue = ids(&w.queue(&fence, "k").await);
    assert!(found_ids(&due).iter().all(|id| queue.contains(id)), "{queue:?}");
    let after = |limit, after| Read { due: Some(DueScan { after, limit }), scan: None, ..everything() };
    let polled = w.store.poll(&fence, &[], Some(&after(2, None))).await.unwrap();
    assert_eq!(found_ids(&polled.due), [rows[1], rows[3]]);
    let last = &polled.due[1];
    let place = DuePlace { scheduled_at: last.version.scheduled_at, id: last.position.id };
    let polled = w.store.poll(&fence, &[], Some(&after(2, Some(place)))).await.unwrap();
    assert_eq!(found_ids(&polled.due), rows[..1]);
    let polled = w.store.poll(&fence, &[], Some(&scan(w.all_lanes(), FIRST, 1))).await.unwrap();
    assert!(polled.due.is_empty() && polled.next_due_in_us.is_none());
}

/// Rows of one due time are told apart by their id, in an order of the database's own.
pub async fn a_due_scan_stops_between_rows_of_one_time<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let mut all =
        w.insert_all((0..5).map(|_| Insert::default().with("created_at", w.h.now_plus(-9 * MINUTE_US)))).await;
    let (table, at) = (w.h.table("outbox"), w.h.column("outbox", "scheduled_at"));
    // One statement may still give each row a time of its own.
    let moment = w.h.now_plus(-MINUTE_US);
    w.h.execute(&format!("UPDATE {table} SET {at} = {moment}")).await;
    w.h.execute(&format!("UPDATE {table} SET {at} = (SELECT t FROM (SELECT max({at}) AS t FROM {table}) AS x)")).await;
    all.sort();
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let read = Read { due: Some(DueScan { after, limit: 2 }), scan: None, ..everything() };
        let due = w.store.poll(&fence, &[], Some(&read)).await.unwrap().due;
        let Some(last) = due.last() else { break };
        after = Some(DuePlace { scheduled_at: last.version.scheduled_at, id: last.position.id });
        found.extend(found_ids(&due));
    }
    found.sort();
    assert_eq!(found, all);
}

/// The time until the next row comes due.
pub async fn the_next_due_row_is_told<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    w.insert(Insert::default()).await;
    assert_eq!(w.read(&fence).await.next_due_in_us, None);
    for minutes in [9, 5, 7] {
        w.insert(Insert::default().with("scheduled_at", w.h.now_plus(minutes * MINUTE_US))).await;
    }
    let next = w.read(&fence).await.next_due_in_us.unwrap();
    assert!((4 * MINUTE_US..=5 * MINUTE_US).contains(&next), "{next}");
}

/// Counts go up to the bound; ages are those of the oldest pending and of the longest due row.
pub async fn the_outbox_backlog_is_bounded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    assert_eq!(w.store.outbox_backlog(100).await.unwrap(), Default::default());
    let future = Insert::default()
        .with("created_at", w.h.now_plus(-7 * MINUTE_US))
        .with("scheduled_at", w.h.now_plus(60 * MINUTE_US));
    w.insert(future).await;
    let backlog = w.store.outbox_backlog(100).await.unwrap();
    assert_eq!((backlog.pending, backlog.dead, backlog.oldest_due_age_us), (1, 0, 0));
    assert!((55 * MINUTE_US..61 * MINUTE_US).contains(&backlog.next_due_in_us), "{backlog:?}");
    assert!((7 * MINUTE_US..8 * MINUTE_US).contains(&backlog.oldest_pending_age_us), "{backlog:?}");
    w.insert_all((0..5).map(|_| Insert::default().with("scheduled_at", w.h.now_plus(-3 * MINUTE_US)))).await;
    w.insert_all((0..4).map(|_| Insert::default().with("state", "'dead'"))).await;
    w.insert(Insert::default().with("state", "'sent'")).await;
    let backlog = w.store.outbox_backlog(100).await.unwrap();
    assert_eq!((backlog.pending, backlog.dead, backlog.next_due_in_us), (6, 4, 0));
    assert!((3 * MINUTE_US..4 * MINUTE_US).contains(&backlog.oldest_due_age_us), "{backlog:?}");
    let backlog = w.store.outbox_backlog(3).await.unwrap();
    assert_eq!((backlog.pending, backlog.dead), (3, 3));
}

/// Rows that applications insert and commit in any order, some rolled back, while the worker scans from the start, reads the queues of the
/// keys that it finds and settles them: each committed row is found once, no other is (D04, conformance 73).
pub async fn nothing_is_skipped_under_load<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let writers = if w.h.capabilities().concurrent_writers { 6 } else { 2 };
    let done = std::sync::atomic::AtomicUsize::new(0);
    let write = async |writer: usize| {
        let mut committed = Vec::new();
        for n in 0..20 {
            let rows: Vec<_> = (0..=n % 3).map(|_| Insert::key(&format!("k{}", (writer + n) % 4))).collect();
            let mut open = w.h.begin().await;
            for row in &rows {
                open.execute(&w.insert_sql(row)).await;
                // Others commit in between.
                for _ in 0..(writer * 7 + n) % 5 {
                    tokio::task::yield_now().await;
                }
            }
            if (writer + n) % 10 == 9 {
                open.rollback().await;
            } else {
                open.commit().await;
                committed.extend(rows.iter().map(|row| row.id));
            }
        }
        done.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        committed
    };
    let poll = async {
        let (mut found, mut settles, mut keys) = (Vec::new(), Vec::<Settle>::new(), BTreeSet::<String>::new());
        loop {
            let finished = done.load(std::sync::atomic::Ordering::SeqCst) == writers;
            let asked = queues(keys.iter().map(String::as_str));
            let read = Read { queue_limit: 3, queues: asked.queues, ..scan(w.all_lanes(), FIRST, 3) };
            let polled = w.store.poll(&fence, &settles, Some(&read)).await.unwrap();
            assert!(polled.lost.is_empty());
            let rows: Vec<OutboxRow> = polled.queues.concat();
            let sent = |row: &OutboxRow| Settle {
                position: row.position(),
                version: row.version(),
                outcome: Outcome::Sent,
                failed_attempt: None,
            };
            settles = rows.iter().map(sent).collect();
            found.extend(ids(&rows));
            keys = polled.scanned.iter().filter_map(|row| row.key.clone()).collect();
            if finished && settles.is_empty() && keys.is_empty() {
                return found;
            }
        }
    };
    let (written, found) = futures::join!(futures::future::join_all((0..writers).map(write)), poll);
    let written: HashSet<_> = written.into_iter().flatten().collect();
    assert_eq!(found.len(), written.len(), "each row once");
    assert_eq!(found.into_iter().collect::<HashSet<_>>(), written);
}

/// A lower sequence that commits after a higher one is found by a scan that begins at the start.
pub async fn a_late_commit_is_found<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let late = Insert::default();
    let id = late.id;
    let mut open = w.h.begin().await;
    open.execute(&w.insert_sql(&late)).await;
    w.insert(Insert::default()).await;
    let rows = w.pending(&fence).await;
    assert_eq!(rows.len(), 1, "the open one is not seen");
    assert!(w.settle(&fence, &[settle(&rows[0], Outcome::Sent)]).await.is_empty());
    open.commit().await;
    assert_eq!(found_ids(&w.pending(&fence).await), [id]);
}

/// A scan may tell that a row is large, but never of a small one.
pub async fn only_a_large_row_is_found_as_large<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let random = String::from_iter((0..2_000).map(|_| Uuid::new_v4().simple().to_string()));
    w.insert_all([Insert::default(), Insert::default().payload(format!("\"{random}\""))]).await;
    let are_large = Vec::from_iter(w.pending(&fence).await.iter().map(|row| row.is_large));
    assert_eq!(are_large, [false, H::TELLS_LARGE_ROWS]);
}
