//! What `queuebox erase` and `queuebox wait` ask of a database.

use queuebox_core::{
    Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    message::{Consumption, Format, Forward, NewInboxRow, State},
    ports::{
        Admitted, Scope,
        erasure::{BODY_DIGEST, marks},
        history::{Direction, HistoryFilter},
        outbox::{Outcome, Settle},
        undelivered::UndeliveredFilter,
    },
};
use serde_json::{Value, json};

use super::{
    Insert, Setup, StoreHarness, World,
    inbox::{admit_one, message},
};

const HOUR_US: i64 = 3_600_000_000;

/// Neither a late outcome nor a replay brings an erased row back.
pub async fn erased_rows_stay_erased<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let secret = || Insert::key("ada").payload(r#"{"name":"Ada"}"#).with("headers", r#"'{"mail":"ada@example.com"}'"#);
    let [delivered, dead, read, claimed, other] = w.insert_all([(); 5].map(|()| secret())).await[..] else { panic!() };
    let failed = |settle: Settle| {
        let attempt = FailedAttempt::new(1, 1, &Fault::transient(FaultCode::Http(500), "no Ada"));
        Settle { failed_attempt: Some(attempt.line()), ..settle }
    };
    let retry = || Outcome::Retry { delay_us: 0, error: "no Ada".into() };
    let given_up = Outcome::Dead { error: "attempts: no Ada".into(), counted: true };
    let ended =
        [w.settle_of(&fence, delivered, Outcome::Sent).await, failed(w.settle_of(&fence, dead, given_up).await)];
    assert!(w.settle(&fence, &ended).await.is_empty());
    let late = [failed(w.settle_of(&fence, read, retry()).await), failed(w.claim(&fence, claimed, retry()).await)];

    let erased = [delivered, dead, read, claimed];
    w.store.erase(Scope::Outbox, &erased, "o'neil").await.unwrap();
    assert_eq!(w.settle(&fence, &late).await.len(), 2, "outcomes are lost");
    assert!(w.store.requeue(Scope::Outbox, &erased, &[State::Sent, State::Dead]).await.unwrap().is_empty());
    for id in erased {
        let entry = w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().unwrap();
        assert!(entry.row.is_erased() && w.row(id).await.is_unclaimed());
        assert_eq!(entry.row.last_error.as_ref(), Some(&marks("o'neil")[usize::from(id != delivered)]));
        assert_eq!([&entry.payload, &entry.headers, &entry.failed_attempts.unwrap_or_default()], ["{}", "{}", ""]);
    }
    assert!(w.store.entry(Scope::Outbox, other, u64::MAX).await.unwrap().unwrap().payload.contains("Ada"));

    let received = |key: &str, headers: Value| NewInboxRow {
        aggregate_id: Some("ada".into()),
        headers: headers.to_string(),
        correlation_id: Some("ada".into()),
        ..message("shop", key)
    };
    let kept = [json!({}), json!({ BODY_DIGEST: "5f3a" })];
    // Tables that were made manually may lack the columns for bytes.
    let has_bytes = w.store.lack("inbox", "payload_bytes").is_none();
    let format = if has_bytes { Format::Bytes(Some("text/ada".into())) } else { Format::Json };
    let binary = NewInboxRow { format, ..received("1", json!({ "a": "Ada" })) };
    let forwarded =
        admit_one(&w, NewInboxRow { id: Uuid::new_v4(), idempotency_key: "0".into(), ..binary.clone() }).await;
    let ids =
        [admit_one(&w, binary).await, admit_one(&w, received("2", json!({ "a": "Ada", BODY_DIGEST: "5f3a" }))).await];
    let forward = |inbox_id| Forward { inbox_id, outbox_id: Uuid::new_v4(), topic: "t".into(), headers: "{}".into() };
    let forwards = [forward(forwarded), forward(ids[0])];
    w.store.erase(Scope::Inbox, &ids, "ada").await.unwrap();
    assert_eq!(w.store.forward(&fence, &forwards).await.unwrap().lost, [ids[0]]);
    assert!(w.store.requeue(Scope::Inbox, &ids, &[State::Processed]).await.unwrap().is_empty());
    w.store.erase(Scope::Outbox, &[forwards[0].outbox_id], "ada").await.unwrap();
    let rows = [
        (Scope::Inbox, ids[0], &kept[0]),
        (Scope::Inbox, ids[1], &kept[1]),
        (Scope::Outbox, forwards[0].outbox_id, &kept[0]),
    ];
    for (table, id, headers) in rows {
        let entry = w.store.entry(table, id, u64::MAX).await.unwrap().unwrap();
        assert!(entry.row.is_erased() && entry.row.finished_at_us.is_some());
        assert_eq!((entry.payload.as_str(), entry.format), ("{}", Format::Json));
        assert_eq!(&serde_json::from_str::<Value>(&entry.headers).unwrap(), headers);
    }
    for column in ["correlation_id"].into_iter().chain(has_bytes.then_some("content_type")) {
        assert_eq!(w.columns("inbox", ids[0], &[column]).await.unwrap(), [None]);
    }
    assert_eq!(w.store.admit(&[message("shop", "1")]).await.unwrap(), [Admitted::Duplicate]);
}

/// `onSent: Delete` keeps no finished rows.
pub async fn erased_rows_are_deleted_like_sent_ones<H: StoreHarness>() {
    let w = World::<H>::start_with(Setup { on_sent_delete: true, ..Setup::default() }).await;
    let ids = w.insert_all([Insert::key("ada"), Insert::key("bob")]).await;
    w.store.erase(Scope::Outbox, &ids[..1], "ada").await.unwrap();
    let filter = HistoryFilter { includes_locked: true, ..HistoryFilter::default() };
    let left = w.store.page(Scope::Outbox, &filter, Direction::OldestFirst, None, 10).await.unwrap();
    assert_eq!(left.iter().map(|row| row.id).collect::<Vec<_>>(), ids[1..]);
}

/// Copies are within the bound of their message, and later rows are not.
pub async fn undelivered_rows_are_counted_up_to_a_bound<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let count = async |table, filter: UndeliveredFilter| {
        let groups = w.store.undelivered(table, &filter).await.unwrap();
        let words = groups.iter().map(|group| {
            let (target, later) =
                (group.target.as_deref().unwrap_or("-"), if group.is_scheduled { " later" } else { "" });
            format!("{} {} {target}{later}", group.rows, group.state.as_str())
        });
        let mut words: Vec<String> = words.collect();
        words.sort();
        (words.join(", "), groups.iter().map(|group| group.last).max())
    };
    let in_state = |state: &str| Insert::key("bob").with("state", format!("'{state}'"));
    let later = || Insert::key("bob").with("scheduled_at", w.h.now_plus(HOUR_US));
    let old = in_state("dead").with("created_at", w.h.now_plus(-2 * HOUR_US));
    w.insert_all([in_state("sent"), in_state("processing"), old, later(), later().with("attempt", "1")]).await;
    let parent = w.insert(Insert::key("ada")).await;
    let (all, up_to) = count(Scope::Outbox, UndeliveredFilter::default()).await;
    assert_eq!(all, "1 dead -, 1 pending - later, 1 processing -, 2 pending -");
    let copies = w.expand(&fence, parent, &["a", "b"]).await;
    w.insert(Insert::key("ada")).await;
    let of_ada = UndeliveredFilter { key: Some("ada".into()), up_to, ..UndeliveredFilter::default() };
    assert_eq!(count(Scope::Outbox, of_ada.clone()).await.0, "1 pending a, 1 pending b");
    let group = w.store.undelivered(Scope::Outbox, &of_ada).await.unwrap().remove(0);
    let row = w.store.entry(Scope::Outbox, group.example, u64::MAX).await.unwrap().unwrap().row;
    assert!(copies.contains(&row.id) && row.topic == group.topic);
    let recent =
        UndeliveredFilter { created_after_us: Some(row.created_at_us - HOUR_US), ..UndeliveredFilter::default() };
    let recent = count(Scope::Outbox, recent).await.0;
    assert!(recent.contains("processing") && !recent.contains("dead"), "{recent}");

    let pulled = NewInboxRow { consumption: Consumption::Pull, aggregate_id: Some("ada".into()), ..message("s", "1") };
    w.store.admit(&[pulled, NewInboxRow { delay_us: HOUR_US, ..message("s", "2") }]).await.unwrap();
    let (all, up_to) = count(Scope::Inbox, UndeliveredFilter::default()).await;
    assert_eq!(all, "1 pending pull, 1 pending push later");
    let next = admit_one(&w, message("s", "3")).await;
    w.edit("inbox", next, &[("created_at", &w.h.now_plus(HOUR_US))]).await;
    assert_eq!(count(Scope::Inbox, UndeliveredFilter { up_to, ..UndeliveredFilter::default() }).await.0, all);
    assert_eq!(count(Scope::Inbox, UndeliveredFilter { up_to, ..of_ada }).await.0, "1 pending pull");
}
