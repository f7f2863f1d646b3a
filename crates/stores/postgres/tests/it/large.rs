//! The console's search in an outbox that is too large to be sorted: other statements, the same results.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_conformance::{
    dialect::Dialect,
    store::{Capabilities, Insert, OpenTransaction, Setup, StoreHarness, World, endpoints, history},
};
use queuebox_core::{
    Uuid,
    ports::{Scope, Store, history::Search},
};

use crate::harness::PostgresHarness;

/// An outbox of which the server thinks that each page of its file holds a million rows.
struct LargeOutbox(PostgresHarness);

#[async_trait]
impl StoreHarness for LargeOutbox {
    const HAS_FRONTS: bool = true;
    const TELLS_LARGE_ROWS: bool = true;

    async fn start(setup: Setup) -> Self {
        let harness = PostgresHarness::start(setup).await;
        let large = "UPDATE pg_class SET reltuples = 1000000, relpages = 1 WHERE oid = 'outbox'::regclass";
        assert_eq!(harness.execute(large).await, 1);
        Self(harness)
    }

    async fn store(&self) -> Arc<dyn Store> {
        self.0.store().await
    }

    async fn execute(&self, sql: &str) -> u64 {
        self.0.execute(sql).await
    }

    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        self.0.query(sql).await
    }

    async fn begin(&self) -> Box<dyn OpenTransaction> {
        self.0.begin().await
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn dialect(&self) -> &'static dyn Dialect {
        self.0.dialect()
    }

    fn loosen(&self) -> &'static [&'static str] {
        self.0.loosen()
    }

    fn drop_identity(&self) -> String {
        self.0.drop_identity()
    }
}

#[tokio::test]
async fn search_of_a_large_outbox_finds_the_same() {
    history::search_finds_what_people_know::<LargeOutbox>().await;
    endpoints::the_copies_of_an_endpoint_are_listed_in_pages::<LargeOutbox>().await;
}

#[tokio::test]
async fn search_of_a_large_outbox_finds_the_newest_copies_first() {
    endpoints::a_search_finds_the_newest_copies_first::<LargeOutbox>().await;
}

#[tokio::test]
async fn search_of_a_large_outbox_says_if_messages_have_random_ids() {
    let random = Uuid::from_u128(u128::MAX / 2);
    let original = Insert { id: random, ..Insert::default() };
    let copy = Insert::default().with("parent_id", format!("'{random}'"));
    for row in [original, copy] {
        let w = World::<LargeOutbox>::start().await;
        let search = Search { window: 10, limit: 10, ..Search::default() };
        w.insert(Insert { id: Uuid::now_v7(), ..Insert::default() }).await;
        assert!(!w.store.search(Scope::Outbox, &search).await.unwrap().is_unordered);
        w.insert(row).await;
        let found = w.store.search(Scope::Outbox, &search).await.unwrap();
        assert!(found.is_unordered && found.rows.len() == 2, "{found:?}");
    }
}
