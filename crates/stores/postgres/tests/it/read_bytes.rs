//! The bound on the bytes of a read, with and without the right to change settings.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::ports::{
    Outbox,
    outbox::{KeyQueue, Read},
    schema::Schema,
};

use crate::{
    harness::PostgresHarness,
    hazards::{drop_role, worker_role},
    worker::{owner, scan},
};

#[tokio::test]
async fn a_read_ends_at_its_bytes_also_after_the_role_has_lost_set_config() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    h.execute(
        "INSERT INTO outbox (topic, key, payload) \
         SELECT 't', 'k', to_jsonb(repeat('x', size)) FROM unnest(ARRAY[10, 1500, 1500, 1500, 10]) size",
    )
    .await;
    let queues = vec![KeyQueue { key: "k".into(), destination: None }];
    let read = Read { queues, queue_limit: 5, bytes_max: 2_500, ..scan(10) };
    let fence = owner(&store).await;
    store.check().await.unwrap();
    for may_set_config in [true, false] {
        if !may_set_config {
            h.execute("REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC").await;
        }
        for _ in 0..3 {
            let polled = store.poll(&fence, &[], Some(&read)).await.unwrap();
            let sequences = Vec::from_iter(polled.queues[0].iter().map(|row| row.sequence));
            assert_eq!((sequences, polled.is_cut, polled.scanned.len()), (vec![1, 2, 3], true, 5));
        }
        assert_eq!(store.poll_statement(&[], &read).contains("set_config"), may_set_config);
    }
    drop_role(&h, store).await;
}

#[tokio::test]
async fn a_row_counts_with_its_length_as_text() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    // Such a number is stored in a few bytes, and written with all of its digits.
    h.execute(
        "INSERT INTO outbox (topic, key, payload, headers) \
         SELECT 't', key, payload::jsonb, headers::jsonb \
           FROM (VALUES ('payload', '[1e4000]', '{}'), ('headers', '1', '{\"n\": 1e4000}')) v(key, payload, headers), \
                generate_series(1, 20)",
    )
    .await;
    let fence = owner(&store).await;
    store.check().await.unwrap();
    for may_set_config in [true, false] {
        if !may_set_config {
            h.execute("REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC").await;
        }
        for key in ["payload", "headers"] {
            let queues = vec![KeyQueue { key: key.into(), destination: None }];
            let read = Read { queues, queue_limit: 20, bytes_max: 10_000, ..scan(10) };
            let polled = store.poll(&fence, &[], Some(&read)).await.unwrap();
            assert_eq!((polled.queues[0].len(), polled.is_cut), (3, true), "{key}, {may_set_config}");
        }
    }
    drop_role(&h, store).await;
}
