//! Key queues and single rows, with their payloads (contract 4, 7.2; rules in `queuebox_core::ports::outbox`).

use std::collections::HashSet;

use queuebox_core::{
    LaneSet, Uuid,
    message::{OutboxRow, Payload, State},
    ports::{
        Scope,
        outbox::{KeyQueue, Outcome, Read},
        waiting::WaitingQuery,
    },
};

use super::{
    Insert, StoreHarness, World,
    world::{found_ids, ids, json, literal, queues, settle},
};

const MINUTE_US: i64 = 60_000_000;

fn retry(delay_us: i64) -> Outcome {
    Outcome::Retry { delay_us, error: "status 500".into() }
}

/// All columns of a row arrive, and rows come in the order of their insertion.
pub async fn a_queue_is_in_order_and_whole<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let first = Insert { topic: "order.é🚀".into(), ..Insert::key("k-1") }
        .payload(r#"{"text": "Grüße 🚀 it's"}"#)
        .with("headers", r#"'{"a": "1"}'"#)
        .with("aggregate_type", "'order'")
        .with("trace_parent", format!("'{trace}'"))
        .with("max_attempts", "7");
    let mut all = w.insert_all([first, Insert::key("k-1"), Insert::key("k-1")]).await;
    all.push(w.insert(Insert::key("k-1")).await);
    let rows = w.queue(&fence, "k-1").await;
    assert_eq!(ids(&rows), all);
    assert!(rows.windows(2).all(|pair| pair[0].sequence < pair[1].sequence));
    let row = &rows[0];
    assert_eq!((row.topic.as_str(), row.key.as_deref()), ("order.é🚀", Some("k-1")));
    assert_eq!(json(&row.payload)["text"], "Grüße 🚀 it's");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&row.headers).unwrap()["a"], "1");
    assert_eq!(row.attributes.get("aggregate_type"), Some("order"));
    assert_eq!(row.trace_parent.as_deref(), Some(trace));
    assert_eq!((row.attempt, row.max_attempts, row.crashes), (0, Some(7), 0));
    assert_eq!((row.destination.as_deref(), row.parent_id), (None, None));
    assert!(row.due_in_us <= 0);
    assert_eq!(rows[1].max_attempts, None);
    assert!(w.all_lanes().contains(row.lane));
    // created_at is a real time: within an hour of the database's now.
    let age_us = -w.us_until("outbox", row.id, "created_at").await.unwrap();
    assert!((-1_000_000..3_600_000_000).contains(&age_us));
    assert!(rows[3].created_at_us >= row.created_at_us && row.created_at_us > 1_600_000_000_000_000);
}

/// Queues are answered in the order asked, each up to the limit; a key without rows has an empty one.
pub async fn each_queue_has_its_place_and_its_limit<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..12).map(|n| Insert::key(["a", "b", "c"][n % 3]))).await;
    let read = Read { queue_limit: 3, ..queues(["c", "nobody", "a"]) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    let found: Vec<_> = polled.queues.iter().map(|queue| ids(queue)).collect();
    assert_eq!(found, [vec![all[2], all[5], all[8]], vec![], vec![all[0], all[3], all[6]]]);
    assert!(!polled.is_cut && polled.rows.is_empty() && polled.scanned.is_empty() && polled.due.is_empty());
}

/// A store may end a queue behind [`Read::queues_until`], and never before it.
pub async fn a_queue_reaches_the_sequence_that_was_asked_for<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..4).map(|_| Insert::key("k"))).await;
    let read = Read { queues_until: Some(w.queue(&fence, "k").await[1].sequence), ..queues(["k"]) };
    let found = ids(&w.store.poll(&fence, &[], Some(&read)).await.unwrap().queues[0]);
    assert!(found.len() >= 2 && all.starts_with(&found), "{found:?} of {all:?}");
}

/// A merely scheduled row joins its queue when it is due; one that waits for its retry, or was recovered, holds it.
pub async fn only_scheduled_rows_are_not_in_their_queue<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let later = || Insert::key("k").with("scheduled_at", w.h.now_plus(5 * MINUTE_US));
    // A clock that was set back made it: nobody scheduled it.
    let ahead = later().with("created_at", w.h.now_plus(6 * MINUTE_US));
    let rows = [later(), later().with("attempt", "1"), later().with("crashes", "1"), ahead, Insert::key("k")];
    let all = w.insert_all(rows).await;
    let queue = w.queue(&fence, "k").await;
    assert_eq!(ids(&queue), all[1..]);
    assert!((4 * MINUTE_US..=5 * MINUTE_US).contains(&queue[0].due_in_us), "{}", queue[0].due_in_us);
    assert!(queue[3].due_in_us <= 0);
    let found = w.pending(&fence).await;
    assert_eq!(found.iter().map(|row| row.is_scheduled).collect::<Vec<_>>(), [true, true, true, false, false]);
    assert_eq!(found.iter().map(|row| row.joins_later()).collect::<Vec<_>>(), [true, false, false, false, false]);
    w.edit("outbox", all[0], &[("scheduled_at", &w.h.now_plus(-1))]).await;
    assert_eq!(ids(&w.queue(&fence, "k").await), all);
}

/// With fan-out a destination's queue holds its own rows and those that are not routed yet.
pub async fn a_destination_has_a_queue_of_its_own<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let to = |destination: &str| Insert::key("k").with("destination", literal(destination));
    let all = w.insert_all([to("a"), to("b"), Insert::key("k"), to("a"), to("A")]).await;
    let queue = |destination: Option<&str>| KeyQueue { key: "k".into(), destination: destination.map(Into::into) };
    let asked = vec![queue(Some("a")), queue(Some("b")), queue(None), queue(Some("nobody"))];
    let polled = w.store.poll(&fence, &[], Some(&Read { queues: asked, ..queues([]) })).await.unwrap();
    let found: Vec<_> = polled.queues.iter().map(|queue| ids(queue)).collect();
    assert_eq!(found, [vec![all[0], all[2], all[3]], vec![all[1], all[2]], all.clone(), vec![all[2]]]);
}

/// A replay makes such a row pending. Later copies for an endpoint must not pass it before it has its own.
pub async fn a_row_that_names_no_endpoint_is_in_the_queue_of_each<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let to = |destination: &str| Insert::key("k").with("destination", literal(destination));
    let rows = [to("a"), to("a/1"), to("b"), to("a/1/2"), Insert::key("k"), to("a"), to("a/1"), to("A"), to("a")];
    let all = w.insert_all(rows).await;
    let expected: [(&str, &[usize]); 4] =
        [("a/1", &[0, 1, 4, 5, 6, 8]), ("a/1/2", &[0, 3, 4, 5, 8]), ("a", &[0, 4, 5, 8]), ("ab/1", &[4])];
    let asked = expected.map(|(name, _)| KeyQueue { key: "k".into(), destination: Some(name.into()) });
    for queue_limit in [1, 2, 4, 100] {
        let read = Read { queues: asked.to_vec(), queue_limit, ..queues([]) };
        let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
        let front = |places: &[usize]| Vec::from_iter(places.iter().take(queue_limit as usize).map(|at| all[*at]));
        let found: Vec<_> = polled.queues.iter().map(|queue| ids(queue)).collect();
        assert_eq!(found, expected.map(|(_, places)| front(places)), "at most {queue_limit}");
    }
}

/// A store may keep the copies for each endpoint apart from the other rows of their key.
pub async fn the_copies_for_an_endpoint_take_their_places_among_other_rows<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let to = |destination: &str| Insert::key("k").with("destination", literal(destination));
    let copy = |destination| to(destination).with("parent_id", literal(&Uuid::new_v4().to_string()));
    let other_key = Insert::key("l").with("destination", literal("a/é"));
    let rows = [
        copy("a/2"),
        copy("a/é"),
        Insert::key("k"),
        copy("a/é"),
        to("a/é"),
        copy("a"),
        copy("b"),
        copy("a/é"),
        other_key,
    ];
    let all = w.insert_all(rows).await;
    let expected: [(&str, &[usize]); 4] =
        [("a/é", &[1, 2, 3, 4, 5, 7]), ("b", &[2, 6]), ("a/2", &[0, 2, 5]), ("a/3", &[2, 5])];
    let asked = expected.map(|(name, _)| KeyQueue { key: "k".into(), destination: Some(name.into()) });
    let front = |places: &[usize], limit| Vec::from_iter(places.iter().take(limit).map(|at| all[*at]));
    for queue_limit in [1, 2, 3, 5, 100] {
        let read = Read { queues: asked.to_vec(), queue_limit, ..queues([]) };
        let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
        let found: Vec<_> = polled.queues.iter().map(|queue| ids(queue)).collect();
        assert_eq!(found, expected.map(|(_, places)| front(places, queue_limit as usize)), "at most {queue_limit}");
    }
    let waiting = async |query| Vec::from_iter(w.store.waiting_rows(query).await.unwrap().iter().map(|it| it.row.id));
    for (name, places) in expected {
        assert_eq!(
            waiting(WaitingQuery::Queue { key: "k", destination: Some(name) }).await,
            front(places, 100),
            "{name}"
        );
    }
    assert_eq!(waiting(WaitingQuery::Key("k")).await, all[..8]);
}

/// A lower sequence that commits late, or is replayed, is the front of its queue from then on.
pub async fn a_queue_begins_at_its_front<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let replayed = w.insert(Insert::key("k")).await;
    let sent = w.settle_of(&fence, replayed, Outcome::Sent).await;
    assert!(w.settle(&fence, &[sent]).await.is_empty());
    let mut expected = Vec::new();
    if w.h.capabilities().concurrent_writers {
        let late = Insert::key("k");
        expected.push(late.id);
        let mut open = w.h.begin().await;
        open.execute(&w.insert_sql(&late)).await;
        let early = w.insert(Insert::key("k")).await;
        assert_eq!(ids(&w.queue(&fence, "k").await), [early], "the open one is not seen");
        open.commit().await;
        expected.push(early);
    }
    expected.push(w.insert(Insert::key("k")).await);
    assert_eq!(ids(&w.queue(&fence, "k").await), expected);
    assert_eq!(w.store.requeue(Scope::Outbox, &[replayed], &[State::Sent]).await.unwrap(), [replayed]);
    expected.insert(0, replayed);
    assert_eq!(ids(&w.queue(&fence, "k").await), expected);
}

/// Rows that the same call settles are gone from the queue, whatever the snapshot shows; a row that was replayed in between is its front,
/// and its settle is lost.
pub async fn settled_rows_have_left_their_queue<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    // A replay shows by its new due time, and a coarse clock may not have ticked since the insert.
    let all = w.insert_all((0..4).map(|_| Insert::key("k").with("scheduled_at", w.h.now_plus(-1_000_000)))).await;
    let rows = w.pending(&fence).await;
    let first = settle(&rows[0], Outcome::Sent);
    let claimed = w.claim(&fence, all[1], Outcome::Sent).await;
    let polled = w.store.poll(&fence, &[first.clone(), claimed], Some(&queues(["k"]))).await.unwrap();
    assert!(polled.lost.is_empty());
    assert_eq!(ids(&polled.queues[0]), all[2..]);
    assert_eq!(w.store.requeue(Scope::Outbox, &all[..1], &[State::Sent]).await.unwrap(), all[..1]);
    let third = settle(&rows[2], Outcome::Sent);
    let polled = w.store.poll(&fence, &[first, third], Some(&queues(["k"]))).await.unwrap();
    assert_eq!(polled.lost, all[..1]);
    assert_eq!(ids(&polled.queues[0]), [all[0], all[3]]);
}

/// Of rows asked for by their id those that are pending come, whatever the order.
pub async fn single_rows_are_loaded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..6).map(|_| Insert::default())).await;
    w.edit("outbox", all[1], &[("state", "'dead'")]).await;
    let sent = w.settle_of(&fence, all[2], Outcome::Sent).await;
    let retried = w.settle_of(&fence, all[3], retry(0)).await;
    let read = Read { rows: vec![all[4], all[3], all[2], all[1], all[0], uuid()], ..queues(["nobody"]) };
    let polled = w.store.poll(&fence, &[sent, retried], Some(&read)).await.unwrap();
    let found: HashSet<_> = ids(&polled.rows).into_iter().collect();
    assert_eq!(found, HashSet::from([all[0], all[4]]));
    assert!(polled.rows.iter().all(|row| json(&row.payload)["n"] == 1 && row.key.is_none()));
    assert!(polled.queues[0].is_empty() && !polled.is_cut);
}

fn uuid() -> queuebox_core::Uuid {
    queuebox_core::Uuid::new_v4()
}

/// Rows in every other state are read by no part.
pub async fn only_pending_rows_are_read<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let in_state = |state: &str| {
        Insert::key("k")
            .with("state", literal(state))
            .with("created_at", w.h.now_plus(-2 * MINUTE_US))
            .with("scheduled_at", w.h.now_plus(-MINUTE_US))
    };
    let all = w.insert_all(["pending", "processing", "sent", "dead"].map(in_state)).await;
    let read = Read { rows: all.clone(), queues: queues(["k"]).queues, ..super::everything() };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    assert_eq!((ids(&polled.queues[0]), ids(&polled.rows)), (all[..1].to_vec(), all[..1].to_vec()));
    assert_eq!((found_ids(&polled.scanned), found_ids(&polled.due)), (all[..1].to_vec(), all[..1].to_vec()));
}

/// Only rows of the given lanes, and each row of a key in one lane.
pub async fn only_rows_of_the_lanes_are_read<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let due = |row: Insert| {
        row.with("created_at", w.h.now_plus(-2 * MINUTE_US)).with("scheduled_at", w.h.now_plus(-MINUTE_US))
    };
    let keys: Vec<String> = (0..20).map(|n| format!("k{n}")).collect();
    w.insert_all((0..60).map(|n| due(if n % 3 == 0 { Insert::default() } else { Insert::key(&keys[n % 20]) }))).await;
    let all = w.pending(&fence).await;
    let some: LaneSet = w.all_lanes().iter().filter(|lane| lane % 2 == 1).collect();
    for lanes in [some, w.all_lanes().minus(some), LaneSet::EMPTY] {
        let mut read = Read { lanes, rows: found_ids(&all), ..super::everything() };
        read.queues = queues(keys.iter().map(String::as_str)).queues;
        read.scan.as_mut().unwrap().lanes = w.all_lanes().minus(lanes);
        let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
        let of =
            |lanes: LaneSet| found_ids(&all.iter().filter(|row| lanes.contains(row.lane)).cloned().collect::<Vec<_>>());
        assert_eq!(found_ids(&polled.scanned), of(w.all_lanes().minus(lanes)), "a scan has lanes of its own");
        assert!(polled.scan_ended);
        let sorted = |mut ids: Vec<_>| {
            ids.sort();
            ids
        };
        assert_eq!(sorted(found_ids(&polled.due)), sorted(of(lanes)), "{lanes:?}");
        assert_eq!(sorted(ids(&polled.rows)), sorted(of(lanes)), "{lanes:?}");
        let queued = polled.queues.concat();
        assert!(queued.iter().all(|row| lanes.contains(row.lane)));
        assert_eq!(queued.len(), all.iter().filter(|row| row.key.is_some() && lanes.contains(row.lane)).count());
    }
    let lane_of = |key: &str| {
        all.iter().filter(|row| row.key.as_deref() == Some(key)).map(|row| row.lane).collect::<HashSet<_>>()
    };
    assert!(keys.iter().all(|key| lane_of(key).len() <= 1));
}

/// The read stops after the row that reaches the sum of bytes, give or take what a database adds to a payload, over all queues and rows. It
/// returns at least one.
pub async fn a_read_stops_at_its_bytes<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let row = |key| Insert { key, ..Insert::default() }.payload_of(1_000);
    let keyed = w.insert_all((0..4).map(|n| row(Some(["a", "b"][n % 2].to_owned())))).await;
    let plain = w.insert_all((0..2).map(|_| row(None))).await;
    let order = [keyed[0], keyed[2], keyed[1], keyed[3], plain[0], plain[1]];
    for (bytes_max, rows) in [(0, 1), (1, 1), (900, 1), (1_500, 2), (2_500, 3), (4_500, 5), (5_500, 6)] {
        let read = Read { bytes_max, rows: plain.clone(), ..queues(["a", "b"]) };
        let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
        let found = [ids(&polled.queues.concat()), ids(&polled.rows)].concat();
        assert_eq!(found, order[..rows], "{bytes_max} bytes");
        assert_eq!(polled.is_cut, rows < 6, "{bytes_max} bytes");
    }
}

/// A small row never passes a large one for which no bytes were left, and each read counts its bytes from zero.
pub async fn a_small_row_stays_behind_one_that_does_not_fit<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all([10, 600_000, 10, 600_000, 10].map(|size| Insert::key("k").payload_of(size))).await;
    let read = Read { bytes_max: 100_000, queue_limit: 5, ..queues(["k"]) };
    for _ in 0..3 {
        let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
        let found = ids(&polled.queues[0]);
        assert!(polled.is_cut && (found == all[..2] || found == all[..3]), "{found:?} of {all:?}");
    }
}

/// A payload above `payload_max` is not loaded, one of just that size is, and it does not use up the sum.
pub async fn a_huge_payload_is_never_loaded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let sizes = [1_000, 100_000, 1_000, 1_001];
    let all = w.insert_all(sizes.map(|size| Insert::key("k").payload_of(size))).await;
    let read = Read { payload_max: 1_000, bytes_max: 50_000, rows: all.clone(), ..queues(["k"]) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    for rows in [&polled.queues[0], &polled.rows] {
        assert_eq!(ids(rows), all);
        for (row, size) in rows.iter().zip(sizes) {
            match &row.payload {
                Payload::Loaded(bytes) => assert!(size == 1_000 && bytes.len() == size),
                Payload::TooLarge(bytes) => assert!(size > 1_000 && *bytes == size as u64, "{bytes} for {size}"),
                other => panic!("{other:?}"),
            }
        }
    }
}

/// Headers count towards the bound on bytes, and those above their own limit are not loaded.
pub async fn huge_headers_are_never_loaded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..3).map(|_| Insert::key("k"))).await;
    for (id, size) in all.iter().zip([100_000, queuebox_core::headers::BYTES_MAX]) {
        w.edit("outbox", *id, &[("headers", &format!(r#"'{{"h":"{}"}}'"#, "x".repeat(size)))]).await;
    }
    let rows = w.queue(&fence, "k").await;
    assert_eq!(ids(&rows), all);
    assert!(rows[0].headers.len() > 100_000 && matches!(rows[0].payload, Payload::Loaded(_)));
    assert_eq!(rows[1].payload, Payload::Unreadable("the headers have more than 1 MiB".to_owned()));
    assert!(rows[1].headers.len() < 100 && matches!(rows[2].payload, Payload::Loaded(_)));
    let polled = w.store.poll(&fence, &[], Some(&Read { bytes_max: 50_000, ..queues(["k"]) })).await.unwrap();
    assert_eq!((ids(&polled.queues[0]), polled.is_cut), (vec![all[0]], true));
}

/// Whatever a payload looks like in the database, a bounded read goes on until the queue has ended.
pub async fn small_steps_reach_the_end<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    // Numbers of one digit take far more room in a binary form than as text.
    let digits = format!("[{}]", vec!["1"; 20_000].join(","));
    let all = w.insert_all((0..6).map(|_| Insert::key("k").payload(digits.clone()))).await;
    let (mut found, mut settles) = (Vec::new(), Vec::new());
    let read = Read { bytes_max: 30_000, ..queues(["k"]) };
    loop {
        let polled = w.store.poll(&fence, &settles, Some(&read)).await.unwrap();
        assert!(polled.lost.is_empty());
        let rows = &polled.queues[0];
        found.extend(ids(rows));
        let sent = |row: &OutboxRow| queuebox_core::ports::outbox::Settle {
            position: row.position(),
            version: row.version(),
            outcome: Outcome::Sent,
            failed_attempt: None,
        };
        settles = rows.iter().map(sent).collect();
        if !polled.is_cut {
            break;
        }
        assert!(!rows.is_empty());
    }
    assert_eq!(found, all);
}

/// Keys are equal only when their bytes are (contract 2.4).
pub async fn outbox_keys_never_merge<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let keys = ["key", "Key", "kéy", "ke\u{301}y", "key ", " key", "ｋey", "straße", "strasse"];
    let all = w.insert_all(keys.map(Insert::key)).await;
    let polled = w.store.poll(&fence, &[], Some(&queues(keys))).await.unwrap();
    for ((key, id), queue) in keys.iter().zip(&all).zip(&polled.queues) {
        assert_eq!(ids(queue), [*id], "{key:?}");
        assert_eq!(queue[0].key.as_deref(), Some(*key));
    }
}

/// Numbers keep all of their digits on the way out.
pub async fn outbox_payloads_keep_their_digits<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let digits = super::LONG_NUMBER;
    let id = w.insert(Insert::default().payload(format!(r#"{{"n": {digits}}}"#))).await;
    match w.load(&fence, id).await.payload {
        Payload::Loaded(bytes) => assert!(String::from_utf8(bytes.to_vec()).unwrap().contains(digits)),
        other => panic!("{other:?}"),
    }
}

/// What stands in `headers` and `payload` is handed on unchecked: the engine says what is wrong with it.
pub async fn odd_headers_and_payloads_are_handed_on<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    for odd in ["[1, 2]", "7", "\"text\"", "null", "{}", "{\"a\": {\"b\": null}}"] {
        let id = w.insert(Insert::default().payload(odd).with("headers", literal(odd))).await;
        let row = w.load(&fence, id).await;
        let expected: serde_json::Value = serde_json::from_str(odd).unwrap();
        assert_eq!(json(&row.payload), expected);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&row.headers).unwrap(), expected);
    }
}
