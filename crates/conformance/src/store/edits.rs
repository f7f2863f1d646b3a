//! Failed attempts, and the changes that users make to one row.

use queuebox_core::{
    Fault, Uuid,
    attempts::{FailedAttempt, FailedAttempts, LINE_MAX},
    message::State,
    ports::{
        Scope,
        history::{Edit, HistoryEntry},
        outbox::{Outcome, Settle},
    },
};
use serde_json::{Value, json};

use super::{
    Insert, StoreHarness, World,
    inbox::{admit_one, message},
};

const HOUR_US: i64 = 3_600_000_000;

async fn entry<H: StoreHarness>(w: &World<H>, table: Scope, id: Uuid) -> HistoryEntry {
    w.store.entry(table, id).await.unwrap().unwrap()
}

/// Each failure adds a line, also after a replay. A long column keeps its first and last lines. A table without
/// the column takes the failure all the same.
pub async fn failed_attempts_are_kept_and_bounded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let id = w.insert(Insert::default()).await;
    let column = async || entry(&w, Scope::Outbox, id).await.failed_attempts.unwrap();
    let attempt = |n: i64| FailedAttempt::new(n, 7, &Fault::transient("http_500", "\"a\\b\"\n'é' ".repeat(100)));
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
