//! Rows that cannot be decoded, as tables of applications allow them (rules in `queuebox_core::ports::outbox`).

use queuebox_core::{
    Uuid,
    message::{Payload, State},
    ports::{
        Fence, Scope,
        history::{Direction, HistoryFilter},
        outbox::{Outcome, Read},
    },
};

use super::{
    Insert, Setup, StoreHarness, World,
    inbox::{admit_one, message},
    world::{found_ids, ids, queues, settle},
};

/// Each such row says why it cannot be sent, and can be listed as a dead letter. The others are read as usual.
pub async fn an_unreadable_row_harms_no_other<H: StoreHarness>() {
    let h = H::start(Setup::default()).await;
    for statement in h.loosen() {
        h.execute(statement).await;
    }
    let store = h.store().await;
    store.check().await.unwrap();
    let w = World { h, store };
    let fence = w.owner().await;
    flawed_messages(&w, &fence).await;
    broken_version(&w, &fence).await;
    flawed_push_rows(&w, &fence).await;
}

async fn insert_with<H: StoreHarness>(w: &World<H>, key: &str, column: &str, value: &str) -> Uuid {
    let id = w.insert(Insert::key(key)).await;
    w.edit("outbox", id, &[(column, value)]).await;
    id
}

async fn dead_letters<H: StoreHarness>(w: &World<H>, table: Scope) -> Vec<Uuid> {
    let filter = HistoryFilter { states: vec![State::Dead], ..HistoryFilter::default() };
    let page = w.store.page(table, &filter, Direction::OldestFirst, None, 100).await.unwrap();
    for row in &page {
        assert!(w.store.entry(table, row.id, u64::MAX).await.unwrap().is_some());
    }
    page.iter().map(|row| row.id).collect()
}

async fn flawed_messages<H: StoreHarness>(w: &World<H>, fence: &Fence) {
    let null_payload = ("payload", "NULL", "");
    let mut cases = vec![null_payload, null_payload, ("topic", "NULL", "the topic is NULL")];
    if let Some(bytes) = w.h.not_utf8() {
        if !w.h.loosens_payload_to_binary() {
            cases.push(("payload", bytes, "the payload is not UTF-8 text"));
        }
        cases.push(("topic", bytes, "the topic is not UTF-8 text"));
    }
    let mut flawed = Vec::new();
    for (column, value, _) in &cases {
        flawed.push(insert_with(w, "k", column, value).await);
    }
    let good = insert_with(w, "k", "headers", "NULL").await;

    // A NULL does not count as the largest payload.
    let read = Read { bytes_max: 10_000, ..queues(["k"]) };
    let polled = w.store.poll(fence, &[], Some(&read)).await.unwrap();
    assert!(!polled.is_cut);
    assert_eq!(ids(&polled.queues[0]), [&flawed[..], &[good]].concat());
    for (row, (.., reason)) in polled.queues[0].iter().zip(&cases) {
        let expected = if reason.is_empty() { Payload::Null } else { Payload::Unreadable((*reason).to_owned()) };
        assert_eq!(row.payload, expected);
    }
    let last = polled.queues[0].last().unwrap();
    assert!(matches!(last.payload, Payload::Loaded(_)) && last.headers == "{}", "{last:?}");

    if let Some(bytes) = w.h.not_utf8() {
        let id = insert_with(w, "k", "key", bytes).await;
        assert_eq!(w.found(fence, id).await.key, None, "it has no queue that could be asked for");
        assert_eq!(w.load(fence, id).await.payload, Payload::Unreadable("the key is not UTF-8 text".to_owned()));
        flawed.push(id);
    }
    let dead = Outcome::Dead { error: "refused: unreadable".into(), counted: false };
    let outcome = |id| if id == good { Outcome::Sent } else { dead.clone() };
    let settles: Vec<_> = w.pending(fence).await.iter().map(|row| settle(row, outcome(row.position.id))).collect();
    assert!(w.settle(fence, &settles).await.is_empty());
    let mut listed = dead_letters(w, Scope::Outbox).await;
    listed.sort();
    flawed.sort();
    assert_eq!(listed, flawed);
}

/// No settle could name the row, so the store ends it, whether a scan or a queue meets it first.
async fn broken_version<H: StoreHarness>(w: &World<H>, fence: &Fence) {
    let scanned = insert_with(w, "v", "attempt", "NULL").await;
    let first = w.insert(Insert::key("v")).await;
    assert_eq!(found_ids(&w.pending(fence).await), [first]);
    let queued = insert_with(w, "v", "attempt", "NULL").await;
    w.queue(fence, "v").await;
    let second = w.insert(Insert::key("v")).await;
    assert_eq!(ids(&w.queue(fence, "v").await), [first, second]);
    let listed = dead_letters(w, Scope::Outbox).await;
    for id in [scanned, queued] {
        let error = w.columns("outbox", id, &["last_error"]).await.unwrap().remove(0).unwrap_or_default();
        assert!(listed.contains(&id) && error.starts_with("refused: ") && error.contains("attempt is NULL"), "{error}");
    }
    w.store.requeue(Scope::Outbox, &[scanned], &[State::Dead]).await.unwrap();
    assert_eq!(ids(&w.queue(fence, "v").await), [scanned, first, second]);
}

async fn flawed_push_rows<H: StoreHarness>(w: &World<H>, fence: &Fence) {
    let mut cases = vec![("crashes", "NULL", Some("crashes is NULL")), ("headers", "NULL", None)];
    cases.extend(w.h.not_utf8().map(|bytes| ("topic", bytes, Some("the topic is not UTF-8 text"))));
    let mut admitted = Vec::new();
    for (column, value, _) in &cases {
        let id = admit_one(w, message("s", column)).await;
        w.edit("inbox", id, &[(column, value)]).await;
        admitted.push(id);
    }
    // A row may be due a few microseconds after the clock of the database.
    for id in &admitted {
        w.edit("inbox", *id, &[("scheduled_at", &w.h.now_plus(-1_000_000))]).await;
    }
    let waiting = w.store.waiting(fence, w.all_lanes(), 100, &[]).await.unwrap();
    assert_eq!(waiting.len(), cases.len());
    for (id, (.., reason)) in admitted.iter().zip(&cases) {
        let row = waiting.iter().find(|row| row.id == *id).unwrap();
        match reason {
            Some(reason) => {
                assert!(row.unreadable.as_ref().is_some_and(|why| why.contains(reason)), "{row:?}");
                assert!(w.store.set_aside(fence, *id, Some("refused: unreadable")).await.unwrap());
            }
            None => assert_eq!((&row.unreadable, row.headers.as_str()), (&None, "{}")),
        }
    }
    assert_eq!(dead_letters(w, Scope::Inbox).await.len(), cases.len() - 1);
}
