//! The statements about customers' endpoints that need no table of an application.

use queuebox_core::{
    Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    ports::{
        Scope,
        endpoints::{
            FailingEndpoint, FailureTime, LogPage,
            NoticeStage::{Announced, Closed, Due, Early},
            NoticeState,
        },
        history::Search,
    },
};

use super::{Insert, StoreHarness, World, world::literal};

/// A worker that comes late changes nothing, and a new URL keeps the notices.
pub async fn the_notices_of_an_endpoint_change_only_from_the_expected_stage<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let (tables, notice_id, names) = (w.store.endpoints().unwrap(), Uuid::new_v4(), ["east/1"]);
    let record = FailingEndpoint {
        destination: names[0].to_owned(),
        url_digest: "old".to_owned(),
        first_error: "HTTP 500".to_owned(),
        failing_for_us: 0,
        notice_id,
        disable_reason: None,
        is_announced: false,
    };
    tables.add_failing(&record).await.unwrap();
    assert_eq!(tables.notice_states(&names).await.unwrap(), [(notice_id, NoticeState::default())]);

    let attempt = FailedAttempt::new(1, 2, &Fault::transient(FaultCode::Http(503), "it's 🙂".repeat(500)));
    tables.set_last_failure(&record, &attempt).await.unwrap();
    let earlier = FailingEndpoint { notice_id: Uuid::new_v4(), ..record.clone() };
    for (record, from, to) in [(&record, Early, Due), (&record, Early, Closed), (&earlier, Due, Announced)] {
        tables.advance_notice(record, from, to).await.unwrap();
    }
    let time = FailureTime { first_message: Some(notice_id), counted_until_us: Some(7), counted_us: 5 };
    tables.set_failure_time(&record, time).await.unwrap();
    assert_eq!(tables.failure_times(&names).await.unwrap(), [(notice_id, time)]);

    tables.restart_failing(&record, "new").await.unwrap();
    assert_eq!(
        tables.notice_states(&names).await.unwrap(),
        [(notice_id, NoticeState { stage: Due, last_failure: Some(attempt) })]
    );
    assert_eq!(tables.failure_times(&names).await.unwrap(), [(notice_id, FailureTime::default())]);
    assert_eq!(tables.failing_among(&names).await.unwrap()[0].url_digest, "new");
}

/// The log has only the copies of exactly this endpoint. A search finds each row once, whatever its id is.
pub async fn the_copies_of_an_endpoint_are_listed_in_pages<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let addressed = |id, to| Insert { id, ..Insert::key("k") }.with("destination", literal(to));
    let copy = |to| addressed(Uuid::new_v4(), to).with("parent_id", literal(&Uuid::new_v4().to_string()));
    let tried = copy("east/a").with("failed_attempts", "'log'").with("state", "'sent'");
    let original = addressed(Uuid::now_v7(), "east/a").with("created_at", w.h.now_plus(60_000_000));
    let mut ids = w.insert_all([copy("east/A"), tried, copy("east/a"), copy("west/a"), original]).await;
    let (tables, all) =
        (w.store.endpoints().unwrap(), LogPage { destination: "east/a", before: None, only_tried: false, limit: 9 });
    let log = [(ids[2], String::new()), (ids[1], "log".to_owned())];
    let before = Some(w.row(ids[2]).await.sequence);
    for (page, expected) in [
        (all, &log[..]),
        (LogPage { limit: 1, ..all }, &log[..1]),
        (LogPage { before, ..all }, &log[1..]),
        (LogPage { only_tried: true, ..all }, &log[1..]),
    ] {
        assert_eq!(tables.deliveries(page).await.unwrap(), expected, "{page:?}");
    }

    let (mut search, mut seen) = (Search { window: 2, limit: 2, ..Search::default() }, Vec::new());
    for _ in 0..=ids.len() {
        let found = w.store.search(Scope::Outbox, &search).await.unwrap();
        seen.extend(found.rows.first().map(|row| row.id));
        search.after = found.places.first().copied();
    }
    assert_eq!(seen[0], ids[4], "the newest is first");
    seen.sort_unstable();
    ids.sort_unstable();
    assert_eq!(seen, ids);
}
