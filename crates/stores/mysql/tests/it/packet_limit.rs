//! Payloads that the server accepts, but cannot return.

use queuebox_conformance::store::{Insert, StoreHarness as _};
use queuebox_core::{message::Payload, ports::Scope};
use queuebox_testkit::private_mysql;

use crate::harness::world;

#[tokio::test]
async fn a_payload_above_the_limit_is_unreadable_on_private_mysql() {
    let mut w = world(private_mysql().await).await;
    // The server converts this type for a response, and the limit applies to the result.
    w.h.execute("ALTER TABLE outbox DROP CHECK outbox_chk_1, MODIFY payload JSON NOT NULL").await;
    let id = w.insert(Insert::default().payload_of(100_000)).await;
    let worker = w.owner().await;
    for (limit, is_enough) in [(65_536, false), (131_072, true)] {
        w.h.server.sql(&w.h.database, &format!("SET GLOBAL max_allowed_packet = {limit}")).await;
        w.store = w.h.store().await;
        w.store.check().await.unwrap();
        match w.load(&worker, id).await.payload {
            Payload::Loaded(bytes) => assert!(is_enough && bytes.len() == 100_000, "{} bytes", bytes.len()),
            Payload::Unreadable(reason) => assert!(!is_enough && reason.contains("max_allowed_packet"), "{reason}"),
            other => panic!("{other:?}"),
        }
        let entry = w.store.entry(Scope::Outbox, id, u64::MAX).await.unwrap().unwrap();
        let expected = if is_enough { (100_000, None) } else { ("null".len(), Some(65_536)) };
        assert_eq!((entry.payload.len(), entry.omitted.payload_bytes), expected);
    }
}
