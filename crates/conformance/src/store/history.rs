//! Finished rows: pages, replay, discard, retention (contract 3.1, 11; rules in `queuebox_core::ports::history`).

use queuebox_core::{
    Uuid,
    message::{Consumption, EXPANDED, NewInboxRow, State},
    ports::{
        Admitted, Scope,
        history::{Direction, Expansion, HistoryFilter, HistoryRow, Search, Select},
        outbox::{Child, Outcome, PruneRule},
    },
};

use super::{
    Insert, StoreHarness, World,
    inbox::{admit_one, message},
};

const MINUTE_US: i64 = 60_000_000;
const DAY_US: i64 = 24 * 60 * MINUTE_US;
const HOUR_MS: u64 = 3_600_000;

fn state(state: State) -> String {
    format!("'{}'", state.as_str())
}

fn in_state(wanted: State) -> Insert {
    Insert::default().with("state", state(wanted))
}

fn of(states: &[State]) -> HistoryFilter {
    HistoryFilter { states: states.to_vec(), ..HistoryFilter::default() }
}

async fn page<H: StoreHarness>(w: &World<H>, table: Scope, filter: &HistoryFilter) -> Vec<HistoryRow> {
    w.store.page(table, filter, Direction::OldestFirst, None, 100).await.unwrap()
}

async fn found<H: StoreHarness>(w: &World<H>, table: Scope, filter: HistoryFilter) -> Vec<Uuid> {
    page(w, table, &filter).await.iter().map(|row| row.id).collect()
}

/// All ids of a selection, in steps of two.
async fn selected<H: StoreHarness>(w: &World<H>, table: Scope, without_parents: bool) -> Vec<Uuid> {
    let mut select = Select { filter: of(&[State::Sent, State::Dead]), without_parents, after: None, limit: 2 };
    let mut ids = Vec::new();
    loop {
        let step = w.store.select(table, &select).await.unwrap();
        assert!(step.ids.len() <= 2);
        ids.extend(step.ids);
        select.after = step.next;
        if step.next.is_none() {
            return ids;
        }
    }
}

/// The outbox is selected by `sequence`, whatever its times and ids are. A step may end among the copies of a message.
pub async fn the_outbox_is_selected_in_the_order_of_delivery<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let row = |age: i64| in_state(State::Sent).with("created_at", w.h.now_plus(-age * MINUTE_US));
    let all = w.insert_all((1..=6).map(row)).await;
    w.insert_all([in_state(State::Pending)]).await;
    assert_eq!(selected(&w, Scope::Outbox, true).await, all);
    let children = ["a", "b"].map(|name| Child::new(Uuid::new_v4(), name.into())).to_vec();
    w.store.expand(&[Expansion { id: all[1], children: children.clone(), not_routed: Vec::new() }]).await.unwrap();
    assert_eq!(selected(&w, Scope::Outbox, false).await.len(), 8);
    let ids = selected(&w, Scope::Outbox, true).await;
    assert!(children.iter().all(|child| ids[1..3].contains(&child.id)));
    assert_eq!((ids[0], &ids[3..]), (all[0], &all[2..]));
}

/// Rows that were received together are selected in their order, and wait in it after a replay.
pub async fn the_inbox_is_replayed_in_its_order<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let dead =
        |n: u32| NewInboxRow { id: Uuid::new_v4(), dead: Some("topic: none".into()), ..message("s", &n.to_string()) };
    let rows: Vec<NewInboxRow> = (0..9).map(dead).collect();
    w.store.admit(&rows).await.unwrap();
    let all: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
    assert_eq!(selected(&w, Scope::Inbox, true).await, all);
    w.store.requeue(Scope::Inbox, &all, &[State::Dead]).await.unwrap();
    let mut waiting = page(&w, Scope::Inbox, &of(&[State::Pending])).await;
    waiting.sort_by_key(|row| row.scheduled_at_us);
    assert_eq!(waiting.iter().map(|row| row.id).collect::<Vec<_>>(), all);
}

/// Waiting rows keep their destination, and children always have one.
pub async fn only_finished_rows_lose_their_destination<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let routed = |state| in_state(state).with("destination", "'a'");
    let child = |state| routed(state).with("parent_id", format!("'{}'", Uuid::new_v4()));
    let rows =
        [routed(State::Sent), routed(State::Dead), routed(State::Pending), child(State::Dead), child(State::Pending)];
    let all = w.insert_all(rows).await;
    for (to, of_dead_child) in [(None, "a"), (Some("b"), "b")] {
        w.store.set_destinations(&all, to).await.unwrap();
        for (id, expected) in all.iter().zip([None, None, Some("a"), Some(of_dead_child), Some("a")]) {
            assert_eq!(
                w.store.entry(Scope::Outbox, *id, u64::MAX).await.unwrap().unwrap().row.destination.as_deref(),
                expected
            );
        }
    }
}

/// Pages in either direction meet each row once, also rows of one `created_at`, and rows that change in between.
pub async fn pages_cover_all_rows_once<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let mut expected = Vec::new();
    for group in 0..4 {
        // One transaction, one time: the id decides.
        let at = w.h.now_plus((group - 20) * MINUTE_US);
        let rows = (0..3).map(|_| in_state(State::Dead).with("created_at", at.clone()));
        let first = w.insert_all(rows).await;
        let pin = format!(
            "UPDATE {table} SET {created} = (SELECT t FROM (SELECT max({created}) AS t FROM {table}) AS x) WHERE {id} IN ({})",
            first.iter().map(|id| format!("'{id}'")).collect::<Vec<_>>().join(", "),
            table = w.h.table("outbox"),
            created = w.h.column("outbox", "created_at"),
            id = w.h.column("outbox", "id"),
        );
        w.h.execute(&pin).await;
        let mut first = first;
        first.sort();
        expected.extend(first);
    }
    w.insert_all([in_state(State::Pending), in_state(State::Sent)]).await;
    for direction in [Direction::OldestFirst, Direction::NewestFirst] {
        let (mut after, mut ids) = (None, Vec::new());
        loop {
            let rows = w.store.page(Scope::Outbox, &of(&[State::Dead]), direction, after, 5).await.unwrap();
            let Some(last) = rows.last() else { break };
            assert!(rows.len() <= 5);
            after = Some(last.cursor);
            ids.extend(rows.iter().map(|row| row.id));
        }
        if direction == Direction::NewestFirst {
            ids.reverse();
        }
        // How the ids of one time are ordered is the database's affair.
        ids.chunks_mut(3).for_each(<[_]>::sort);
        assert_eq!(ids, expected, "{direction:?}");
    }
    let everything = page(&w, Scope::Outbox, &HistoryFilter::default()).await;
    assert_eq!(everything.len(), 14, "no state named = any");
}

/// All filters of the outbox, alone and together.
pub async fn filters_are_combined<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let old = w.h.now_plus(-2 * DAY_US);
    let dead = |topic: &str, key: &str, error: &str| {
        Insert { key: Some(key.into()), ..Insert::topic(topic) }
            .with("state", "'dead'")
            .with("last_error", format!("'{error}'"))
    };
    let a = w.insert(dead("a", "k", "attempts: status 500").with("created_at", old.clone())).await;
    let b = w.insert(dead("b", "k", "refused: too large").with("created_at", w.h.now_plus(-DAY_US))).await;
    let c = w.insert(dead("a", "K", "attempts_of_old: x")).await;
    let parent = w.insert(Insert::topic("fan")).await;
    let child = w.expand(&fence, parent, &["d"]).await[0];

    let any = HistoryFilter::default;
    let now_us = page(&w, Scope::Outbox, &any()).await.last().unwrap().created_at_us;
    let cases = [
        (HistoryFilter { states: vec![State::Dead], ..any() }, vec![a, b, c]),
        (HistoryFilter { states: vec![State::Sent, State::Pending], ..any() }, vec![parent, child]),
        (HistoryFilter { ids: vec![c, a], ..any() }, vec![a, c]),
        (HistoryFilter { topics: vec!["a".into(), "zz".into()], ..any() }, vec![a, c]),
        (HistoryFilter { key: Some("k".into()), ..any() }, vec![a, b]),
        (HistoryFilter { code: Some("attempts".into()), ..any() }, vec![a]),
        (HistoryFilter { code: Some("%".into()), ..any() }, vec![]),
        (HistoryFilter { parent_id: Some(parent), ..any() }, vec![child]),
        (HistoryFilter { created_before_us: Some(now_us - DAY_US / 2), ..any() }, vec![a, b]),
        (
            HistoryFilter { created_after_us: Some(now_us - DAY_US * 3 / 2), states: vec![State::Dead], ..any() },
            vec![b, c],
        ),
        (
            HistoryFilter { topics: vec!["a".into()], key: Some("k".into()), states: vec![State::Dead], ..any() },
            vec![a],
        ),
        (HistoryFilter { topics: vec!["a".into()], key: Some("k".into()), states: vec![State::Sent], ..any() }, vec![]),
    ];
    for (filter, expected) in cases {
        let mut ids = found(&w, Scope::Outbox, filter.clone()).await;
        let mut expected = expected;
        ids.sort();
        expected.sort();
        assert_eq!(ids, expected, "{filter:?}");
    }
    let row = &page(&w, Scope::Outbox, &HistoryFilter { ids: vec![a], ..any() }).await[0];
    assert_eq!((row.topic.as_deref(), row.key.as_deref(), row.state), (Some("a"), Some("k"), State::Dead));
    assert_eq!(row.last_error.as_deref(), Some("attempts: status 500"));
    assert_eq!((row.attempt, row.crashes, row.max_attempts), (0, 0, None));
    assert!(row.sequence.is_some() && row.finished_at_us.is_some());
    // Times are exclusive.
    let exact = HistoryFilter { created_after_us: Some(row.created_at_us), ids: vec![a], ..any() };
    assert!(found(&w, Scope::Outbox, exact).await.is_empty());
    let exact = HistoryFilter { created_before_us: Some(row.created_at_us), ids: vec![a], ..any() };
    assert!(found(&w, Scope::Outbox, exact).await.is_empty());
}

/// All filters of the inbox.
pub async fn inbox_filters_are_combined<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let one = |source: &str, key: &str| NewInboxRow {
        aggregate_id: Some(format!("agg-{key}")),
        event_type: Some(format!("type-{key}")),
        dead: Some("bad_key: too long".into()),
        ..message(source, key)
    };
    let a = admit_one(&w, one("s", "1")).await;
    let b = admit_one(&w, NewInboxRow { consumption: Consumption::Pull, ..one("other", "1") }).await;
    let c = admit_one(&w, message("s", "2")).await;
    let any = HistoryFilter::default;
    let cases = [
        (HistoryFilter { sources: vec!["s".into()], ..any() }, vec![a, c]),
        (HistoryFilter { event_type: Some("type-1".into()), ..any() }, vec![a, b]),
        (HistoryFilter { key: Some("agg-1".into()), ..any() }, vec![a, b]),
        (HistoryFilter { consumption: Some(Consumption::Pull), ..any() }, vec![b]),
        (HistoryFilter { code: Some("bad_key".into()), sources: vec!["other".into()], ..any() }, vec![b]),
        (HistoryFilter { states: vec![State::Pending], ..any() }, vec![c]),
        (HistoryFilter { ids: vec![a, c], states: vec![State::Dead], ..any() }, vec![a]),
    ];
    for (filter, expected) in cases {
        assert_eq!(found(&w, Scope::Inbox, filter.clone()).await, expected, "{filter:?}");
    }
    let row = &page(&w, Scope::Inbox, &HistoryFilter { ids: vec![b], ..any() }).await[0];
    assert_eq!((row.source.as_deref(), row.idempotency_key.as_deref()), (Some("other"), Some("1")));
    assert_eq!((row.consumption, row.state), (Some(Consumption::Pull), State::Dead));
}

/// One row whole, of either table; `None` for an unknown id.
pub async fn an_entry_is_whole<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let id = w.insert(Insert::key("k").payload(r#"{"n": 42}"#).with("headers", r#"'{"h": "1"}'"#)).await;
    let entry = w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().unwrap();
    assert_eq!((entry.row.id, entry.row.key.as_deref()), (id, Some("k")));
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    assert_eq!((json(&entry.payload)["n"].as_i64(), json(&entry.headers)["h"].as_str()), (Some(42), Some("1")));
    let id = admit_one(&w, message("s", "k")).await;
    let entry = w.store.entry(Scope::Inbox, id, u64::MAX).await.unwrap().unwrap();
    assert_eq!((entry.row.source.as_deref(), json(&entry.payload)["n"].as_i64()), (Some("s"), Some(1)));
    assert!(w.store.entry(Scope::Inbox, Uuid::new_v4(), u64::MAX).await.unwrap().is_none());
    assert!(w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().is_none());
}

/// Of a payload or headers above the bound, an entry has the size and none of the content.
pub async fn an_entry_omits_what_is_too_large<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let payload = format!(r#""{}""#, "x".repeat(5_000));
    let outbox_id = w.insert(Insert::key("k").payload(&payload).with("headers", r#"'{"h": "1"}'"#)).await;
    let mut received = message("s", "k");
    received.payload = payload.clone().into();
    for (table, id) in [(Scope::Outbox, outbox_id), (Scope::Inbox, admit_one(&w, received).await)] {
        let whole = w.store.entry(table, id, u64::MAX).await.unwrap().unwrap();
        let entry = w.store.entry(table, id, 5_000).await.unwrap().unwrap();
        assert_eq!((entry.payload.as_str(), &entry.headers, &entry.format), ("null", &whole.headers, &whole.format));
        let size = entry.omitted.payload_bytes.unwrap();
        // SQL Server sends UTF-16.
        assert!([5_002, 10_004].contains(&size), "{size}");
        let fitting = w.store.entry(table, id, size).await.unwrap().unwrap();
        assert_eq!((&fitting.payload, fitting.omitted.is_nothing()), (&payload, true));
    }

    let headers = format!(r#"'{{"h": "{}"}}'"#, "x".repeat(1 << 20));
    let id = w.insert(Insert::key("k").payload("1").with("headers", headers)).await;
    let entry = w.store.entry(Scope::Outbox, id, 5_000).await.unwrap().unwrap();
    assert_eq!((entry.payload.as_str(), entry.headers.as_str()), ("1", "{}"));
    assert!(entry.omitted.header_bytes > Some(1 << 20), "{:?}", entry.omitted);
    assert!(w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().unwrap().headers.len() > 1 << 20);
}

/// conformance 113, 114: only rows in the named finished states move; they start anew and are due now, behind their time.
pub async fn requeue_moves_finished_rows_only<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let finished = |state| {
        in_state(state)
            .with("attempt", "5")
            .with("crashes", "2")
            .with("last_error", "'attempts: e'")
            .with("created_at", w.h.now_plus(-DAY_US))
            .with("scheduled_at", w.h.now_plus(-DAY_US))
    };
    let all = w.insert_all([State::Dead, State::Sent, State::Pending, State::Processing].map(finished)).await;
    let sequence = w.row(all[0]).await.sequence;
    let requeue = |states: &'static [State]| {
        let (store, all) = (w.store.clone(), all.clone());
        async move { store.requeue(Scope::Outbox, &all, states).await.unwrap() }
    };
    assert!(requeue(&[State::Pending, State::Processing]).await.is_empty());
    assert_eq!(requeue(&[State::Dead]).await, all[..1]);
    let row = w.row(all[0]).await;
    assert_eq!((row.state, row.attempt, row.crashes, row.last_error), (State::Pending, 0, 0, None));
    assert_eq!(row.sequence, sequence);
    assert!((-MINUTE_US..=0).contains(&row.due_in_us), "{}", row.due_in_us);
    // It is found at once, although its place in the order was passed long ago.
    assert!(w.read(&fence).await.due.iter().any(|row| row.position.id == all[0]));
    assert_eq!(w.row(all[1]).await.state, State::Sent);
    assert_eq!(requeue(&[State::Dead, State::Sent]).await, all[1..2]);
    for (id, state) in [(all[2], State::Pending), (all[3], State::Processing)] {
        let row = w.row(id).await;
        assert_eq!((row.state, row.attempt), (state, 5), "never touched");
    }
    assert!(w.store.requeue(Scope::Outbox, &[Uuid::new_v4()], &[State::Dead]).await.unwrap().is_empty());
}

/// A cancelled row that was scheduled waits for its time again. One that waited for a retry is due at once.
pub async fn requeue_keeps_a_scheduled_time<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let cancelled = |attempt| in_state(State::Dead).with("attempt", attempt).with("scheduled_at", w.h.now_plus(DAY_US));
    let all = w.insert_all(["0", "3"].map(cancelled)).await;
    assert_eq!(w.store.requeue(Scope::Outbox, &all, &[State::Dead]).await.unwrap().len(), 2);
    assert!(w.row(all[0]).await.due_in_us > DAY_US - MINUTE_US);
    assert!(w.row(all[1]).await.due_in_us <= 0);
}

/// conformance 66: a parent that was expanded is never moved; its children are.
pub async fn requeue_spares_expanded_parents<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let parent = w.insert(Insert::key("k")).await;
    let child = w.expand(&fence, parent, &["d"]).await[0];
    let settle = w.settle_of(&fence, child, Outcome::Sent).await;
    w.settle(&fence, &[settle]).await;
    let moved = w.store.requeue(Scope::Outbox, &[parent, child], &[State::Sent]).await.unwrap();
    assert_eq!(moved, [child]);
    assert_eq!(w.row(parent).await.state, State::Sent);
    // Its children are gone, by retention or by hand.
    let (outbox, own) = (w.h.table("outbox"), w.h.column("outbox", "id"));
    w.h.execute(&format!("DELETE FROM {outbox} WHERE {own} = '{}'", child)).await;
    assert!(w.store.requeue(Scope::Outbox, &[parent], &[State::Sent, State::Dead]).await.unwrap().is_empty());
    let row = w.row(parent).await;
    assert_eq!((row.state, row.last_error.as_deref()), (State::Sent, Some("expanded: copied for d")));
}

/// The children of a finished row are finished like it, and each can be replayed alone.
pub async fn finished_rows_are_expanded_once<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let dead = Insert::key("k").with("state", "'dead'").with("attempt", "5").with("last_error", "'attempts: e'");
    let rows = [dead.with("destination", "'old'"), in_state(State::Sent), in_state(State::Processing)];
    let rows = w.insert_all(rows).await;
    let expansions = |ids: &[Uuid]| -> Vec<Expansion> {
        let child = |name: &str| Child::new(Uuid::new_v4(), name.to_owned());
        ids.iter()
            .map(|id| Expansion { id: *id, children: vec![child("old"), child("new")], not_routed: Vec::new() })
            .collect()
    };
    let asked = expansions(&rows);
    let mut expanded = w.store.expand(&asked).await.unwrap();
    expanded.sort_by_key(|id| rows.iter().position(|row| row == id));
    assert_eq!(expanded, rows[..2]);
    for (expansion, state, attempt) in [(&asked[0], State::Dead, 5), (&asked[1], State::Sent, 0)] {
        let parent = w.row(expansion.id).await;
        assert_eq!(
            (parent.state, parent.last_error.as_deref(), parent.destination),
            (State::Sent, Some(EXPANDED), None)
        );
        for child in &expansion.children {
            let row = w.row(child.id).await;
            assert_eq!((row.state, row.attempt, row.sequence), (state, attempt, parent.sequence));
            assert_eq!((row.parent_id, row.destination), (Some(expansion.id), Some(child.destination.clone())));
        }
    }
    let (old, new) = (asked[0].children[0].id, asked[0].children[1].id);
    assert!(w.store.expand(&expansions(&[rows[0], rows[1], old])).await.unwrap().is_empty());
    assert_eq!(w.count("outbox").await, 7);
    assert_eq!(w.store.requeue(Scope::Outbox, &[new], &[State::Dead]).await.unwrap(), [new]);
    assert_eq!(super::ids(&w.queue(&fence, "k").await), [new]);
    assert_eq!(w.row(old).await.last_error.as_deref(), Some("attempts: e"));
}

/// conformance 117: finished inbox rows of both kinds are pending again.
pub async fn inbox_requeue<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let push = admit_one(&w, NewInboxRow { dead: Some("empty_topic: e".into()), ..message("s", "push") }).await;
    let pull = NewInboxRow { consumption: Consumption::Pull, dead: Some("handler: e".into()), ..message("s", "pull") };
    let pull = admit_one(&w, pull).await;
    let done = admit_one(&w, message("s", "done")).await;
    w.edit("inbox", done, &[("state", "'processed'"), ("processed_at", &w.h.now_plus(0))]).await;
    let live = admit_one(&w, message("s", "live")).await;
    w.edit("inbox", pull, &[("attempt", "4"), ("crashes", "1")]).await;
    let ids = [push, pull, done, live];
    let mut moved = w.store.requeue(Scope::Inbox, &ids, &[State::Dead]).await.unwrap();
    moved.sort_by_key(|id| ids.iter().position(|other| other == id));
    assert_eq!(moved, [push, pull]);
    let names = ["state", "attempt", "crashes", "last_error", "claim_token", "processed_at"];
    for id in [push, pull] {
        let row = w.columns("inbox", id, &names).await.unwrap();
        let row: Vec<_> = row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect();
        assert_eq!(row, ["pending", "0", "0", "NULL", "NULL", "NULL"]);
    }
    assert_eq!(w.store.requeue(Scope::Inbox, &ids, &[State::Processed]).await.unwrap(), [done]);
    let waiting = w.store.waiting(&fence, w.all_lanes(), 10, &[]).await.unwrap();
    assert!(waiting.iter().any(|row| row.id == push) && waiting.iter().all(|row| row.id != pull));
}

/// Only dead rows can be discarded, of either table.
pub async fn discard_takes_dead_rows_only<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let all = w.insert_all([State::Dead, State::Sent, State::Pending, State::Processing].map(in_state)).await;
    assert_eq!(w.store.discard(Scope::Outbox, &all).await.unwrap(), all[..1]);
    assert_eq!(w.count("outbox").await, 3);
    let dead = admit_one(&w, NewInboxRow { dead: Some("not_json: e".into()), ..message("s", "dead") }).await;
    let live = admit_one(&w, message("s", "live")).await;
    assert_eq!(w.store.discard(Scope::Inbox, &[dead, live]).await.unwrap(), [dead]);
    assert_eq!(w.count("inbox").await, 1);
}

/// Steps until one deletes something, or the pass is over; returns how many rows went.
async fn prune<H: StoreHarness>(w: &World<H>, table: Scope, state: State, rule: PruneRule, batch: u32) -> u64 {
    let mut cleanup = w.store.cleanup(super::cleanup::target(table, state, rule, batch));
    loop {
        let step = cleanup.step().await.unwrap();
        assert!(step.deleted <= u64::from(batch), "a batch is a bound");
        if step.deleted > 0 || step.is_last {
            return step.deleted;
        }
    }
}

/// D32: of old rows in every state only the named finished one goes, by `updated_at`, in batches.
pub async fn prune_by_age<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let old = |state| {
        in_state(state).with("created_at", w.h.now_plus(-40 * DAY_US)).with("updated_at", w.h.now_plus(-40 * DAY_US))
    };
    let rows = [State::Pending, State::Processing, State::Sent, State::Sent, State::Sent, State::Dead].map(old);
    let all = w.insert_all(rows).await;
    let fresh = in_state(State::Sent).with("created_at", w.h.now_plus(-40 * DAY_US));
    let fresh = w.insert(fresh).await;
    let rule = PruneRule::OlderThan(30 * 24 * HOUR_MS);
    let prune = async |state, batch| prune(&w, Scope::Outbox, state, rule, batch).await;
    assert_eq!((prune(State::Sent, 2).await, prune(State::Sent, 2).await, prune(State::Sent, 2).await), (2, 1, 0));
    assert!(w.find(fresh).await.is_some(), "finished lately, created long ago");
    assert!(w.find(all[5]).await.is_some(), "dead rows have an age of their own");
    assert_eq!(prune(State::Dead, 10).await, 1);
    assert_eq!(prune(State::Pending, 10).await + prune(State::Processing, 10).await, 0, "never");
    assert_eq!(w.count("outbox").await, 3);
    // No row is a thousand years old, and the time that long ago is one that the database knows.
    let rule = PruneRule::OlderThan(1_000 * 365 * 24 * HOUR_MS);
    assert_eq!(super::history::prune(&w, Scope::Outbox, State::Dead, rule, 10).await, 0);
}

/// All but the newest so many of each finished state, by `updated_at`.
pub async fn prune_by_count<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let at = |state, minutes: i64| in_state(state).with("updated_at", w.h.now_plus(-minutes * MINUTE_US));
    let sent = w.insert_all([3, 1, 5, 2, 4].map(|minutes| at(State::Sent, minutes))).await;
    w.insert_all([9, 8].map(|minutes| at(State::Dead, minutes))).await;
    w.insert(at(State::Pending, 9)).await;
    let prune = async |rule, batch| prune(&w, Scope::Outbox, State::Sent, rule, batch).await;
    assert_eq!(prune(PruneRule::Beyond(2), 2).await, 2);
    assert_eq!(prune(PruneRule::Beyond(2), 2).await, 1);
    assert_eq!(prune(PruneRule::Beyond(2), 2).await, 0);
    assert!(w.find(sent[1]).await.is_some() && w.find(sent[3]).await.is_some(), "the newest stay");
    assert_eq!(w.count("outbox").await, 5);
    assert_eq!(prune(PruneRule::Beyond(0), 10).await, 2);
}

/// Of dead rows as well exactly the newest stay, and of rows that finished in one moment exactly so many as there is room for.
pub async fn prune_by_count_is_exact<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let moment = w.h.now_plus(-MINUTE_US);
    w.insert_all((0..50).map(|_| in_state(State::Sent).with("updated_at", moment.clone()))).await;
    let at = |minutes: i64| in_state(State::Dead).with("updated_at", w.h.now_plus(-minutes * MINUTE_US));
    let dead = w.insert_all((1..=9).map(at)).await;
    let all = async |state, rule| {
        let mut gone = 0;
        while let rows @ 1.. = prune(&w, Scope::Outbox, state, rule, 4).await {
            gone += rows;
        }
        gone
    };
    assert_eq!(all(State::Sent, PruneRule::Beyond(7)).await, 43);
    assert_eq!(all(State::Dead, PruneRule::Beyond(3)).await, 6);
    assert_eq!(all(State::Dead, PruneRule::Beyond(3)).await, 0);
    for newest in &dead[..3] {
        assert!(w.find(*newest).await.is_some(), "the newest stay");
    }
    assert_eq!(all(State::Dead, PruneRule::Beyond(0)).await, 3);
}

/// The inbox prunes by `created_at`, finished rows only.
pub async fn prune_of_the_inbox_is_by_receipt<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let old = w.h.now_plus(-40 * DAY_US);
    let mut ids = Vec::new();
    for state in ["pending", "processing", "processed", "dead"] {
        let id = admit_one(&w, message("s", state)).await;
        w.edit("inbox", id, &[("state", &format!("'{state}'")), ("created_at", &old), ("processed_at", &old)]).await;
        ids.push(id);
    }
    let fresh = admit_one(&w, message("s", "fresh")).await;
    w.edit("inbox", fresh, &[("state", "'processed'")]).await;
    let rule = PruneRule::OlderThan(30 * 24 * HOUR_MS);
    let prune = async |state| prune(&w, Scope::Inbox, state, rule, 10).await;
    assert_eq!((prune(State::Processed).await, prune(State::Dead).await), (1, 1));
    assert_eq!(prune(State::Pending).await + prune(State::Processing).await, 0);
    assert_eq!(w.count("inbox").await, 3);
}

/// A parent stays while a child of it is unfinished.
pub async fn prune_keeps_parents_with_open_children<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let parent = w.insert(Insert::default()).await;
    let child = w.expand(&fence, parent, &["d"]).await[0];
    w.edit("outbox", parent, &[("updated_at", &w.h.now_plus(-DAY_US))]).await;
    let prune = async || prune(&w, Scope::Outbox, State::Sent, PruneRule::OlderThan(HOUR_MS), 10).await;
    assert_eq!(prune().await, 0);
    let settle = w.settle_of(&fence, child, Outcome::Sent).await;
    w.settle(&fence, &[settle]).await;
    assert_eq!(prune().await, 1);
    assert!(w.find(parent).await.is_none());
    assert!(w.pending(&fence).await.is_empty());
}

/// conformance 122: once its row is gone, a key is new again.
pub async fn the_end_of_a_row_ends_its_deduplication<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let id = admit_one(&w, NewInboxRow { dead: Some("not_json: e".into()), ..message("s", "k") }).await;
    assert_eq!(w.store.admit(&[message("s", "k")]).await.unwrap(), [Admitted::Duplicate]);
    let yesterday = w.h.now_plus(-DAY_US);
    w.edit("inbox", id, &[("created_at", &yesterday), ("processed_at", &yesterday)]).await;
    assert_eq!(prune(&w, Scope::Inbox, State::Dead, PruneRule::OlderThan(HOUR_MS), 10).await, 1);
    admit_one(&w, message("s", "k")).await;
}

/// By a whole column, a word of the headers or the payload; and on from where the window ended, until every row was looked at.
pub async fn search_finds_what_people_know<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let mut ids = Vec::new();
    for n in 0..7 {
        let payload = if n == 1 { r#"{"who": "Ada Lovelace"}"# } else { "{}" }.to_owned();
        // Where nothing else knows it, an id says when its row was made.
        let id = Uuid::now_v7();
        let row = Insert { id, key: Some(format!("k{n}")), payload, ..Insert::topic("order.created") };
        ids.push(w.insert(row.with("created_at", w.h.now_plus((n - 10) * MINUTE_US))).await);
    }
    let search = Search { in_payloads: true, payload_max: u64::MAX, window: 100, limit: 100, ..Search::default() };
    let found = async |search: Search| {
        let result = w.store.search(Scope::Outbox, &search).await.unwrap();
        assert_eq!(result.next, None, "{search:?}");
        result.rows.iter().map(|row| row.id).collect::<Vec<_>>()
    };
    let of = |text: &str| Search { text: text.to_owned(), ..search.clone() };
    let none: [Uuid; 0] = [];
    assert_eq!(found(of("k3")).await, [ids[3]]);
    assert_eq!(found(of("lovelace")).await, [ids[1]]);
    assert_eq!(found(Search { in_payloads: false, ..of("lovelace") }).await, none);
    assert_eq!(found(of("Order.c")).await.len(), 7, "a part of a topic");
    assert_eq!(found(of("ord_r%")).await, none, "a text is no pattern");
    for text in [r#""who":"ada"#, r#""who": "ada"#, &ids[1].to_string()[..35]] {
        assert!(found(of(text)).await.contains(&ids[1]), "{text}");
    }
    let trace = "'00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'";
    w.edit("outbox", ids[2], &[("last_error", "'HTTP 422: sku unknown'"), ("trace_parent", trace)]).await;
    for text in ["SKU", "4bf92f3577b34da6a3ce929d0e0e4736"] {
        assert_eq!(found(of(text)).await, [ids[2]], "{text}");
    }
    assert_eq!(found(Search { states: vec![State::Dead], ..of("") }).await, none);

    let newest: Vec<Uuid> = ids.iter().rev().copied().collect();
    assert_eq!(found(of("order.created")).await, newest);
    for (n, now) in [(1, State::Dead), (2, State::Sent), (4, State::Processing), (5, State::Dead)] {
        w.edit("outbox", ids[n], &[("state", &state(now))]).await;
    }
    for (states, numbers) in [
        (vec![], vec![6, 5, 4, 3, 2, 1, 0]),
        (vec![State::Dead], vec![5, 1]),
        (vec![State::Sent], vec![2]),
        (vec![State::Pending], vec![6, 3, 0]),
        (vec![State::Pending, State::Processing], vec![6, 4, 3, 0]),
    ] {
        let expected: Vec<Uuid> = numbers.into_iter().map(|n: usize| ids[n]).collect();
        for (window, limit) in [(2, 100), (100, 2), (3, 2)] {
            let (mut after, mut seen) = (None, Vec::new());
            loop {
                let search = Search { states: states.clone(), after, window, limit, ..of("") };
                let page = w.store.search(Scope::Outbox, &search).await.unwrap();
                assert!(page.rows.len() <= limit as usize);
                seen.extend(page.rows.iter().map(|row| row.id));
                let Some((place, _)) = page.next else { break };
                after = Some(place);
            }
            assert_eq!(seen, expected, "{states:?}, window {window}, limit {limit}");
        }
    }

    let received = admit_one(&w, message("github", "delivery-42")).await;
    admit_one(&w, message("github", "delivery-43")).await;
    let by_key = HistoryFilter { idempotency_key: Some("delivery-42".to_owned()), ..HistoryFilter::default() };
    assert_eq!(self::found(&w, Scope::Inbox, by_key).await, [received]);
    for text in ["delivery-42", "github"] {
        let result = w.store.search(Scope::Inbox, &of(text)).await.unwrap();
        assert!(result.rows.iter().any(|row| row.id == received), "{text}");
        assert_eq!(result.rows.len(), if text == "github" { 2 } else { 1 });
    }
}

/// They are the same as when each is read alone. Large headers are left out.
pub async fn small_entries_are_read_together<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let headers = super::world::literal(&format!(r#"{{"a": "{}"}}"#, "x".repeat(20_000)));
    let large = [Insert::default().payload_of(20_000), Insert::default().with("headers", headers)];
    let ids = w.insert_all([Insert::key("k"), Insert::default()].into_iter().chain(large)).await;
    let mut entries = w.store.small_entries(Scope::Outbox, &ids[1..], 1_000).await.unwrap();
    entries.sort_by_key(|entry| entry.row.sequence);
    assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.row.id)), ids[1..3]);
    for entry in entries {
        let alone = w.store.entry(Scope::Outbox, entry.row.id, 1_000).await.unwrap().unwrap();
        assert_eq!(format!("{entry:?}"), format!("{alone:?}"));
    }
    assert!(w.store.small_entries(Scope::Inbox, &ids, 1_000).await.unwrap().is_empty());
}
