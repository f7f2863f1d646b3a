//! The statements about customers' endpoints that need no table of an application.

use std::collections::HashSet;

use queuebox_core::{
    Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    message::State,
    ports::{
        Scope,
        endpoints::{
            FailingEndpoint, FailureTime, LogPage, LogRows,
            NoticeStage::{Announced, Closed, Due, Early},
            NoticeState,
        },
        history::{Direction, EndpointFilter, HistoryFilter, Search, Select},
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
        (w.store.endpoints().unwrap(), LogPage { destination: "east/a", before: None, rows: LogRows::All, limit: 9 });
    let log = [(ids[2], String::new()), (ids[1], "log".to_owned())];
    let before = Some(w.row(ids[2]).await.sequence);
    for (page, expected) in [
        (all, &log[..]),
        (LogPage { limit: 1, ..all }, &log[..1]),
        (LogPage { before, ..all }, &log[1..]),
        (LogPage { rows: LogRows::Tried, ..all }, &log[1..]),
        (LogPage { rows: LogRows::Retrying, ..all }, &[]),
    ] {
        assert_eq!(tables.deliveries(page).await.unwrap(), expected, "{page:?}");
    }

    let (mut search, mut seen) = (Search { window: 2, limit: 2, ..Search::default() }, Vec::new());
    for _ in 0..=2 * ids.len() {
        let found = w.store.search(Scope::Outbox, &search).await.unwrap();
        seen.extend(found.rows.first().map(|row| row.id));
        search.after = found.places.first().copied().or(found.next.map(|(place, _)| place));
        if search.after.is_none() {
            break;
        }
    }
    assert_eq!(seen[0], ids[4], "the newest is first");
    seen.sort_unstable();
    ids.sort_unstable();
    assert_eq!(seen, ids);
}

/// Copies are found under the names of the filter. Rows that are not `sent` are found under any name, also if they are no copies.
pub async fn pages_and_selections_find_the_rows_of_an_endpoint<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let addressed = |state, to| Insert::key("k").with("state", literal(state)).with("destination", literal(to));
    let copy = |state, to| addressed(state, to).with("parent_id", literal(&Uuid::new_v4().to_string()));
    let own = [
        copy("sent", "east/[7]"),
        copy("sent", "west/[7]"),
        copy("dead", "removed/[7]"),
        addressed("dead", "east/[7]"),
        copy("processing", "east/[7]"),
        addressed("pending", "east/[7]"),
    ];
    let own = w.insert_all(own).await;
    let others = [copy("sent", "east/7"), copy("dead", "east/7"), copy("pending", "east/[7]7"), Insert::key("k")];
    let uncopied = w.insert_all(others).await[3];
    let endpoint = EndpointFilter {
        ids: vec!["[7]".into(), "other spelling".into()],
        columns: vec!["east/[7]".into(), "west/[7]".into()],
        includes_uncopied: false,
    };
    let with_uncopied = EndpointFilter { includes_uncopied: true, ..endpoint.clone() };
    let without_names = EndpointFilter { columns: Vec::new(), ..endpoint.clone() };
    for (states, endpoint, expected) in [
        (vec![], &endpoint, own.clone()),
        (vec![State::Sent], &endpoint, own[..2].to_vec()),
        (vec![State::Sent], &without_names, own[..2].to_vec()),
        (vec![State::Dead], &endpoint, own[2..4].to_vec()),
        (vec![State::Pending, State::Dead], &with_uncopied, vec![own[2], own[3], own[5], uncopied]),
    ] {
        let filter =
            HistoryFilter { states, key: Some("k".into()), endpoint: Some(endpoint.clone()), ..Default::default() };
        let (mut after, mut listed) = (None, Vec::new());
        loop {
            let page = w.store.page(Scope::Outbox, &filter, Direction::HighestSequenceFirst, after, 2).await.unwrap();
            let Some(last) = page.last() else { break };
            after = Some(last.place_by_sequence());
            listed.extend(page.iter().map(|row| row.id));
        }
        listed.reverse();
        assert_eq!(listed, expected, "{filter:?}");
        let by_time = w.store.page(Scope::Outbox, &filter, Direction::NewestFirst, None, 9).await.unwrap();
        assert_eq!(by_time.len(), expected.len(), "{filter:?}");
        let select = Select { filter, without_parents: true, after: None, limit: 9 };
        assert_eq!(w.store.select(Scope::Outbox, &select).await.unwrap().ids, expected, "{select:?}");
    }
}

/// Copies have random ids, and are listed with the age of their message all the same. A page may end among them.
pub async fn a_search_finds_the_newest_copies_first<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let mut messages = Vec::new();
    for age in (1..=4).rev() {
        let original = Insert { id: Uuid::now_v7(), ..Insert::default() };
        let id = w.insert(original.with("created_at", w.h.now_plus(-age * 60_000_000))).await;
        w.expand(&fence, id, &["east/a", "east/b"]).await;
        messages.extend([id; 3]);
    }
    messages.reverse();
    let (mut search, mut rows) = (Search { window: 2, limit: 2, ..Search::default() }, Vec::new());
    loop {
        let found = w.store.search(Scope::Outbox, &search).await.unwrap();
        assert!(!found.is_unordered || rows.len() + found.rows.len() == messages.len());
        rows.extend(found.rows);
        let Some((place, _)) = found.next else { break };
        search.after = Some(place);
    }
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.parent_id.unwrap_or(row.id))), messages);
    assert_eq!(HashSet::<Uuid>::from_iter(rows.iter().map(|row| row.id)).len(), rows.len());
}
