//! Failed attempts, and the changes that users make to one row.

use queuebox_core::{
    Fault, FaultCode, Uuid,
    attempts::{FailedAttempt, FailedAttempts, LINE_MAX},
    message::State,
    ports::{
        Scope,
        history::{Edit, HistoryEntry},
        outbox::{Outcome, PruneRule, Settle},
    },
};
use serde_json::{Value, json};

use super::{
    Insert, StoreHarness, World,
    cleanup::{finish_pass, pass, target},
    inbox::{admit_one, message},
};

const HOUR_US: i64 = 3_600_000_000;

async fn entry<H: StoreHarness>(w: &World<H>, table: Scope, id: Uuid) -> HistoryEntry {
    w.store.entry(table, id, u64::MAX).await.unwrap().unwrap()
}

/// Each failure adds a line, also after a replay. A long column keeps its first and last lines. A table without
/// the column takes the failure all the same.
pub async fn failed_attempts_are_kept_and_bounded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default()).await;
    let column = async || entry(&w, Scope::Outbox, id).await.failed_attempts.unwrap();
    let attempt =
        |n: i64| FailedAttempt::new(n, 7, &Fault::transient(FaultCode::Http(500), "\"a\\b\"\n'é' ".repeat(100)));
    let end = async |outcome: Outcome, attempt: Option<FailedAttempt>| {
        let failed_attempt = attempt.as_ref().map(FailedAttempt::line);
        let settle = Settle { failed_attempt, ..w.settle_of(&fence, id, outcome).await };
        assert!(w.settle(&fence, &[settle]).await.is_empty());
    };
    let retry = || Outcome::Retry { delay_us: 0, error: "no".into() };
    let dead = |counted| Outcome::Dead { error: "refused: no".into(), counted };
    if w.store.lack("outbox", "failed_attempts").is_some() {
        end(retry(), Some(attempt(0))).await;
        let entry = entry(&w, Scope::Outbox, id).await;
        assert_eq!((entry.row.attempt, entry.failed_attempts), (1, None));
        return;
    }
    assert_eq!(column().await, "");

    end(retry(), Some(attempt(0))).await;
    end(dead(true), Some(attempt(1))).await;
    w.store.requeue(Scope::Outbox, &[id], &[State::Dead]).await.unwrap();
    end(dead(false), None).await;
    w.store.requeue(Scope::Outbox, &[id], &[State::Dead]).await.unwrap();
    assert_eq!(column().await, attempt(0).line() + &attempt(1).line());

    for n in 2..16 {
        end(retry(), Some(attempt(n))).await;
        assert!(column().await.len() <= 9 * LINE_MAX);
    }
    end(Outcome::Sent, None).await;
    let FailedAttempts { kept, gap_before } = FailedAttempts::parse(&column().await);
    let (first, last) = kept.split_at(gap_before.unwrap());
    assert!(first.len() >= 2 && last.len() >= 4, "{} and {}", first.len(), last.len());
    assert_eq!(first, (0..first.len() as i64).map(attempt).collect::<Vec<_>>());
    assert_eq!(last, (16 - last.len() as i64..16).map(attempt).collect::<Vec<_>>());
}

/// A correction changes the parts that it has, and only of a dead row.
pub async fn only_dead_rows_are_corrected<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let (payload, headers) = (json!({"name": "O'Neil \"é\" ?1 $1 {o.id}"}), json!({"x-a": "b"}));
    let texts = [payload.to_string(), headers.to_string()];
    let [new_payload, new_headers] = texts.each_ref().map(|text| Some(text.as_str()));
    let rows = [
        (Scope::Outbox, "outbox", w.insert(Insert::default()).await),
        (Scope::Inbox, "inbox", admit_one(&w, message("github", "1")).await),
    ];
    for (table, name, id) in rows {
        let edit = async |payload, headers| w.store.edit(table, id, Edit::Correct { payload, headers }).await.unwrap();
        let parts = async || {
            let entry = entry(&w, table, id).await;
            [entry.payload, entry.headers].map(|text| serde_json::from_str::<Value>(&text).unwrap())
        };
        let before = parts().await;
        assert!(!edit(new_payload, new_headers).await);
        assert_eq!(parts().await, before);
        w.edit(name, id, &[("state", "'dead'")]).await;
        assert!(edit(None, new_headers).await);
        assert_eq!(parts().await, [before[0].clone(), headers.clone()]);
        assert!(edit(new_payload, None).await);
        assert!(edit(new_payload, new_headers).await, "the same values again");
        assert_eq!(parts().await, [payload.clone(), headers.clone()]);
        assert_eq!(entry(&w, table, id).await.row.state, State::Dead);
    }
}

/// The outcome of an attempt with the old payload is lost, so the row is sent again.
pub async fn a_correction_in_a_pause_outlasts_an_attempt<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default().with("scheduled_at", w.h.now_plus(-HOUR_US))).await;
    let correction = Edit::CorrectPaused { payload: Some("[2]"), headers: None };

    let old_attempt = w.settle_of(&fence, id, Outcome::Sent).await;
    assert!(w.store.edit(Scope::Outbox, id, correction).await.unwrap());
    assert_eq!(w.settle(&fence, &[old_attempt]).await, [id]);
    let corrected = entry(&w, Scope::Outbox, id).await;
    assert_eq!((corrected.row.state, corrected.payload.as_str()), (State::Pending, "[2]"));

    let new_attempt = w.settle_of(&fence, id, Outcome::Sent).await;
    assert!(w.settle(&fence, &[new_attempt]).await.is_empty());
    assert!(!w.store.edit(Scope::Outbox, id, correction).await.unwrap());
}

/// A row that is due, waits for a retry or is finished cannot be cancelled.
pub async fn only_scheduled_rows_are_cancelled<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let later = || Insert::default().with("scheduled_at", w.h.now_plus(HOUR_US));
    for (row, is_cancelled, is_parent) in [
        (later(), true, false),
        (Insert::default(), false, false),
        (later().with("attempt", "1"), false, false),
        (later().with("crashes", "1"), false, false),
        (later().with("state", "'dead'"), false, false),
        (later().with("state", "'sent'"), false, true),
    ] {
        let id = w.insert(row).await;
        assert_eq!(w.store.edit(Scope::Outbox, id, Edit::Cancel).await.unwrap(), is_cancelled);
        assert_eq!(w.store.edit(Scope::Outbox, id, Edit::DeleteParent).await.unwrap(), is_parent);
        assert_eq!(w.find(id).await.is_none(), is_cancelled || is_parent);
    }
}

/// Only waiting rows are cancelled. They can be deleted like other dead letters.
pub async fn cancelled_rows_hold_nothing_and_count_as_no_failure<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let dead = |error: &str| Insert::key("k").with("state", "'dead'").with("last_error", error);
    let rows =
        [Insert::key("k"), Insert::key("k").with("state", "'sent'"), dead("'expired: e'"), dead("'attempts: e'")];
    let ids = w.insert_all(rows).await;
    assert_eq!(w.store.cancel(Scope::Outbox, &ids, "O'Neil").await.unwrap(), ids[..1]);
    assert_eq!(w.row(ids[0]).await.last_error.as_deref(), Some("cancelled: by O'Neil"));
    assert_eq!(w.store.first_dead_letters(&["k"]).await.unwrap()[0].position.id, ids[2]);
    assert_eq!(w.store.count_failed(Scope::Outbox, 9).await.unwrap(), [(String::new(), 1)]);
    let expired = w.store.count_expired(9).await.unwrap();
    assert_eq!(Vec::from_iter(expired.iter().map(|it| (it.rows, it.example, it.is_child))), [(1, ids[2], false)]);
    let missed = w.insert(dead("'endpoint_disabled: e'")).await;
    assert_eq!(w.store.cancel(Scope::Outbox, &[missed], "ada").await.unwrap(), [missed]);
    let mut all = target(Scope::Outbox, State::Dead, PruneRule::Beyond(0), 10);
    all.holds_key = Some(Box::new(|_| true));
    assert_eq!(finish_pass(w.store.cleanup(all).as_mut()).await, 2, "only the cancelled ones hold no key");

    let ids = [admit_one(&w, message("github", "1")).await, admit_one(&w, message("github", "2")).await];
    w.edit("inbox", ids[1], &[("state", "'dead'")]).await;
    assert_eq!(w.store.cancel(Scope::Inbox, &ids, "ada").await.unwrap(), ids[..1]);
    assert_eq!(w.store.count_failed(Scope::Inbox, 9).await.unwrap(), [("github".to_owned(), 1)]);
    assert_eq!(pass(&*w.store, Scope::Inbox, State::Dead, PruneRule::OlderThan(3_600_000)).await, 0);
    assert!(entry(&w, Scope::Inbox, ids[1]).await.row.finished_at_us.is_some());
}

/// The age counts from the first due time, not from the creation. A table without the column says what adds it.
pub async fn age_outlasts_retries_and_crashes_but_not_a_replay<H: StoreHarness>() {
    let w = World::<H>::start().await;
    if let Some(lack) = w.store.lack("outbox", "first_due_at") {
        return assert!(lack.contains("ALTER TABLE"), "{lack}");
    }
    let fence = w.owner().await;
    let hours = async |id| (w.store.ages(&[id]).await.unwrap()[0].1 + HOUR_US / 2) / HOUR_US;
    for state in ["'pending'", "'processing'"] {
        let row = Insert::default().with("created_at", w.h.now_plus(-5 * HOUR_US)).with("state", state);
        let id = w.insert(row.with("scheduled_at", w.h.now_plus(-2 * HOUR_US))).await;
        w.store.recover(&fence, w.all_lanes(), 9).await.unwrap();
        for expected in [2, 0] {
            for _ in 0..3 {
                assert_eq!(hours(id).await, expected);
                let retry = w.settle_of(&fence, id, Outcome::Retry { delay_us: 0, error: "no".into() }).await;
                assert!(w.settle(&fence, &[retry]).await.is_empty());
            }
            w.store.cancel(Scope::Outbox, &[id], "ada").await.unwrap();
            w.store.requeue(Scope::Outbox, &[id], &[State::Dead]).await.unwrap();
        }
    }
}
