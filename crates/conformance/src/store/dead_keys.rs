//! What `onDeadLetter: HoldKey` needs of a store.

use queuebox_core::{Uuid, ports::Scope};

use super::{Insert, StoreHarness, World, world::literal};

/// One for each key, topic and destination, and no two texts count as one. The clock is that of their times.
pub async fn the_first_dead_letters_of_keys_are_found<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let dead = |key: &str, topic: &str| Insert { topic: topic.into(), ..Insert::key(key) }.with("state", "'dead'");
    let child =
        |to| dead("k", "t").with("parent_id", literal(&Uuid::new_v4().to_string())).with("destination", literal(to));
    w.insert_all([Insert::key("k"), Insert::key("k").with("state", "'sent'"), dead("other", "t")]).await;
    let odd = "it's \"é\"";
    let rows =
        [dead("k", "t"), dead("k", "T"), dead("K", "t"), dead("k ", "t"), dead(odd, "t"), child("east"), child("west")];
    let ids = w.insert_all(rows).await;
    w.insert_all([dead("k", "t"), child("west")]).await;

    let mut found = w.store.first_dead_letters(&["k", "K", "k ", odd, "none"]).await.unwrap();
    found.sort_by_key(|dead| dead.position);
    assert_eq!(found.iter().map(|dead| dead.position.id).collect::<Vec<_>>(), ids);
    let said: Vec<_> = found.iter().map(|dead| (&*dead.key, &*dead.topic, dead.destination.as_deref())).collect();
    let own = [("k", "t", None), ("k", "T", None), ("K", "t", None), ("k ", "t", None), (odd, "t", None)];
    assert_eq!(said, [&own[..], &[("k", "t", Some("east")), ("k", "t", Some("west"))]].concat());
    assert!(found.iter().all(|dead| dead.is_child == dead.destination.is_some()), "{found:?}");
    assert_eq!(found[0].position.sequence, w.row(ids[0]).await.sequence);

    let died_us = w.store.entry(Scope::Outbox, ids[0], u64::MAX).await.unwrap().unwrap().row.finished_at_us.unwrap();
    let age_us = w.store.now_us().await.unwrap() - died_us;
    assert!((0..1_800_000_000).contains(&age_us), "{age_us}");
}
