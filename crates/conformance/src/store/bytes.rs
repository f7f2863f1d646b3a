//! Payloads that are not JSON, and tables with and without the columns for them.

use bytes::Bytes;
use queuebox_core::{
    Class, Uuid,
    message::{Format, Forward, NewInboxRow, Payload},
    ports::{Fence, Scope, outbox::Read},
};

use super::{
    Insert, StoreHarness, World,
    inbox::{admit_one, message},
    world::{json, queues},
};

fn protobuf() -> Format {
    Format::Bytes(Some("application/x-protobuf; messageType=\"shop.Order\"".to_owned()))
}

/// Every value of a byte, and so no text in any encoding.
fn every_byte(times: usize) -> Bytes {
    (0..=255).cycle().take(256 * times).collect()
}

/// The statements that the store asks for before it takes bytes.
fn additions<H: StoreHarness>(w: &World<H>) -> Vec<String> {
    let lack = w.store.lack("inbox", "payload_bytes").unwrap_or_default();
    lack.split("; ").filter_map(|part| part.strip_prefix("add it with: ")).map(str::to_owned).collect()
}

async fn forward<H: StoreHarness>(w: &World<H>, fence: &Fence, inbox_id: Uuid) -> Uuid {
    let one = Forward { inbox_id, outbox_id: Uuid::new_v4(), topic: "t".into(), headers: "{}".into() };
    assert_eq!(w.store.forward(fence, std::slice::from_ref(&one)).await.unwrap(), Default::default());
    one.outbox_id
}

async fn assert_shown<H: StoreHarness>(w: &World<H>, table: Scope, id: Uuid, bytes: &Bytes, format: &Format) {
    let entry = w.store.entry(table, id, u64::MAX).await.unwrap().unwrap();
    assert_eq!((&entry.bytes, &entry.format, entry.payload.as_str()), (bytes, format, "null"));
    let unread = w.store.entry(table, id, 0).await.unwrap().unwrap();
    let size = Some(bytes.len() as u64).filter(|size| *size > 0);
    assert_eq!((unread.bytes.len(), &unread.format, unread.omitted.payload_bytes), (0, format, size));
}

/// From the inbox into the outbox, and on into the row of a destination.
pub async fn bytes_are_stored_copied_and_read_unchanged<H: StoreHarness>() {
    let w = World::<H>::start().await;
    // No migration has reached renamed tables.
    for statement in additions(&w) {
        w.h.execute(&statement).await;
    }
    w.store.check().await.unwrap();
    let fence = w.owner().await;
    let cases = [
        (every_byte(40), protobuf()),
        (Bytes::from_static(b"{ \"n\":1.0}"), Format::Bytes(None)),
        (Bytes::new(), protobuf()),
        (Bytes::new(), Format::Absent),
    ];
    let mut children = Vec::new();
    for (n, (bytes, format)) in cases.iter().enumerate() {
        let row = NewInboxRow { payload: bytes.clone(), format: format.clone(), ..message("s", &n.to_string()) };
        let received = admit_one(&w, row).await;
        assert_shown(&w, Scope::Inbox, received, bytes, format).await;
        let child = w.expand(&fence, forward(&w, &fence, received).await, &["a", "b"]).await[1];
        assert_shown(&w, Scope::Outbox, child, bytes, format).await;
        children.push(child);
    }

    // With this bound, some stores fetch the large payload by a second statement.
    let read = Read { rows: children.clone(), bytes_max: 12_000, ..queues([]) };
    let rows = w.store.poll(&fence, &[], Some(&read)).await.unwrap().rows;
    assert_eq!(rows[0].payload, Payload::Loaded(cases[0].0.clone()));
    for (id, (bytes, format)) in children.iter().zip(cases) {
        let row = w.load(&fence, *id).await;
        assert_eq!((row.payload, row.format), (Payload::Loaded(bytes), format));
    }
    let read = Read { rows: children[..1].to_vec(), payload_max: 10_000, ..queues([]) };
    assert_eq!(w.store.poll(&fence, &[], Some(&read)).await.unwrap().rows[0].payload, Payload::TooLarge(10_240));
}

/// A table of an application. JSON in its binary column stays JSON, and received bytes have no place.
pub async fn a_binary_payload_column_works_without_the_optional_columns<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let (outbox, payload) = (w.h.table("outbox"), w.h.column("outbox", "payload"));
    if additions(&w).is_empty() {
        w.h.execute(&format!("ALTER TABLE {outbox} DROP COLUMN payload_bytes")).await;
        w.store.check().await.unwrap();
    }
    let bytes = NewInboxRow { payload: every_byte(1), format: protobuf(), ..message("s", "bytes") };
    let fault = w.store.admit(&[bytes]).await.unwrap_err();
    assert!(fault.class == Class::Misconfigured && fault.detail.contains("no column \"payload_bytes\""), "{fault}");

    let addition = additions(&w).remove(0);
    let binary = addition.rsplit(' ').next().unwrap();
    w.h.execute(&format!("ALTER TABLE {outbox} DROP COLUMN {payload}")).await;
    w.h.execute(&format!("ALTER TABLE {outbox} ADD {payload} {binary}")).await;
    // Connections have prepared their statements for the type before.
    let w = World { store: w.other_process().await, h: w.h };
    let fence = w.owner().await;
    for (bytes, format) in [
        (every_byte(1), Format::Bytes(None)),
        (Bytes::new(), Format::Bytes(None)),
        (Bytes::from("{\"é\":  1}"), Format::Json),
    ] {
        let id = w.insert(Insert::default().with("payload", w.h.dialect().bytes(&bytes))).await;
        let row = w.load(&fence, w.expand(&fence, id, &["a", "b"]).await[0]).await;
        assert_eq!((row.payload, &row.format), (Payload::Loaded(bytes), &format));
        assert_eq!(w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().unwrap().format, format);
    }
    let received = admit_one(&w, NewInboxRow { payload: "[\"é\"]".into(), ..message("s", "json") }).await;
    let row = w.load(&fence, forward(&w, &fence, received).await).await;
    assert_eq!((json(&row.payload), row.format), (serde_json::json!(["é"]), Format::Json));
}

/// Each handle has checked the tables before the columns were added, and meets the bytes on another path.
pub async fn columns_that_are_added_later_lose_no_content<H: StoreHarness>() {
    let mut w = World::<H>::start().await;
    if additions(&w).is_empty() {
        w.h.execute(&format!("ALTER TABLE {} DROP COLUMN payload_bytes", w.h.table("outbox"))).await;
        w.store.check().await.unwrap();
    }
    let mut earlier = Vec::new();
    for _ in 0..5 {
        earlier.push(w.other_process().await);
    }
    for statement in additions(&w) {
        w.h.execute(&statement).await;
    }
    w.store.hazards().await.unwrap();
    let (fence, bytes, current) = (w.owner().await, every_byte(1), w.store.clone());
    let received = admit_one(&w, NewInboxRow { payload: bytes.clone(), format: protobuf(), ..message("s", "1") }).await;

    w.store = earlier.remove(0);
    let forwarded = forward(&w, &fence, received).await;
    w.store = earlier.remove(0);
    let child = w.expand(&fence, forwarded, &["a", "b"]).await[0];
    w.store = earlier.remove(0);
    assert_eq!(w.load(&fence, child).await.payload, Payload::Loaded(bytes.clone()));
    w.store = earlier.remove(0);
    assert_shown(&w, Scope::Outbox, child, &bytes, &protobuf()).await;
    earlier.remove(0).erase(Scope::Outbox, &[child], "test").await.unwrap();
    assert!(current.entry(Scope::Outbox, child, u64::MAX).await.unwrap().unwrap().bytes.is_empty());
}
