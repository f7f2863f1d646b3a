//! A worker in a few lines: registers, takes every lane, scans and settles.

use queuebox_core::{
    LaneSet, Uuid,
    message::Position,
    ports::{
        Fence, Lanes, Outbox, Scope,
        lanes::{Registration, Take},
        outbox::{DueScan, FoundRow, Outcome, Read, Scan, Settle},
    },
};
use queuebox_postgres::PostgresStore;

pub fn fence() -> Fence {
    Fence { worker: format!("worker-{}", Uuid::new_v4()), token: Uuid::new_v4() }
}

pub async fn register(store: &PostgresStore) -> Fence {
    let fence = fence();
    let new = Registration {
        fence: fence.clone(),
        relay_uid: "relay".into(),
        config: "1/a".into(),
        health: String::new(),
        lease_ms: 600_000,
    };
    store.register(&new).await.unwrap();
    fence
}

/// A worker that owns every lane of the outbox.
pub async fn owner(store: &PostgresStore) -> Fence {
    let fence = register(store).await;
    let ownership = store.ownership(Scope::Outbox).await.unwrap();
    let wanted: Vec<Take> = (0..64)
        .map(|lane| {
            let row = ownership.lanes.iter().find(|row| row.lane == lane);
            Take { lane, owner: row.and_then(|row| row.worker.clone()), term: row.map_or(0, |row| row.term) }
        })
        .collect();
    assert_eq!(store.take(&fence, Scope::Outbox, &wanted).await.unwrap().len(), 64);
    fence
}

/// A scan from the start, and what came due by time.
pub fn scan(limit: u32) -> Read {
    let after = Position { sequence: i64::MIN, id: Uuid::nil() };
    let lanes = LaneSet::first(64);
    Read {
        lanes,
        queue_limit: limit,
        bytes_max: 64 << 20,
        payload_max: 16 << 20,
        scan: Some(Scan { lanes, after, limit }),
        due: Some(DueScan { after: None, limit }),
        ..Read::default()
    }
}

pub fn sent(row: &FoundRow) -> Settle {
    Settle { position: row.position, version: row.version, outcome: Outcome::Sent, failed_attempt: None }
}

/// Sends everything that is pending, `batch` rows at a time; returns how many rows.
pub async fn drain(store: &PostgresStore, fence: &Fence, batch: u32) -> usize {
    let (mut settles, mut total) = (Vec::new(), 0);
    loop {
        let polled = store.poll(fence, &settles, Some(&scan(batch))).await.unwrap();
        assert!(polled.lost.is_empty(), "nobody else settles");
        settles = polled.scanned.iter().map(sent).collect();
        total += settles.len();
        if settles.is_empty() {
            return total;
        }
    }
}
