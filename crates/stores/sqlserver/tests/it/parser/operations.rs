//! Makes the store send or print the statements that it assembles from parts.
//!
//! Most calls fail, because the mock returns no rows. They have sent their statement by then.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_conformance::store::{everything, queues};
use queuebox_core::{
    Uuid,
    attempts::FailedAttempt,
    message::{Consumption, State},
    ports::{
        Inbox, Lanes, MessageHistory, Outbox, Scope,
        blocker::Waiter,
        endpoints::{By, Endpoint, EndpointTable, FailingEndpoint, FailureTime, LogPage, LogRows, NoticeStage, Topics},
        history::{Direction, Edit, EndpointFilter, HistoryCursor, HistoryFilter, Place, Select},
        insert::{Insert, NewMessage},
        lanes::Registration,
        outbox::Read,
        schema::{MigrateOptions, Purpose, Schema, Takeover},
        undelivered::UndeliveredFilter,
        waiting::WaitingQuery,
    },
};
use queuebox_sql::{
    Names, Quote,
    endpoints::{self, Dialect},
};
use queuebox_sql::{
    portable::Portable as _,
    retention::{Cursor, Statements},
};
use queuebox_sqlserver::{CATALOG, SqlServerStore, as_script, creation_statements};

use crate::mock::fence;

const IDS: &[Uuid] = &[Uuid::nil()];

const MESSAGE: NewMessage<'static> =
    NewMessage { id: Uuid::nil(), topic: "t", key: "k", payload: "1", headers: "{}", binary: None };

/// Calls the operations of workers and commands.
pub async fn run_all(store: &SqlServerStore) {
    deliver(store).await;
    for table in [Scope::Outbox, Scope::Inbox] {
        list_rows(store, table).await;
        change_rows(store, table).await;
    }
    read_endpoints(store).await;
    record_failing_endpoints(store).await;
    store.examine().await.ok();
    store.stream_readers("orders").await.ok();
    store.hazards().await.ok();
    store.connections().await.ok();
    store.check_inbox_owner(true).await.ok();
    store.blocker(Waiter::Worker).await;
    store.blocker(Waiter::Migration).await;
}

async fn deliver(store: &SqlServerStore) {
    let registration = Registration {
        fence: fence(),
        relay_uid: "relay".into(),
        config: "config".into(),
        lease_ms: 1_000,
        health: "{}".into(),
    };
    store.register(&registration).await.ok();
    // The second key is looked up by a pattern.
    let read = Read { queues: queues(["k", "\u{FFFD}"]).queues, rows: IDS.to_vec(), ..everything() };
    store.poll(&fence(), &[], Some(&read)).await.ok();
    store.first_dead_letters(&["k"]).await.ok();
    for query in [
        WaitingQuery::Ids(Scope::Outbox, &[Uuid::max()]),
        WaitingQuery::Ids(Scope::Inbox, &[Uuid::max()]),
        WaitingQuery::Newest,
        WaitingQuery::Queue { key: "k", destination: Some("d") },
        WaitingQuery::Key("k"),
        WaitingQuery::Aggregate { source: "s", id: "k" },
    ] {
        store.waiting_rows(query).await.ok();
    }
    store.ages(IDS).await.ok();
    store.now_us().await.ok();
    store.insert(MESSAGE).await.ok();
    store.insert(NewMessage { binary: Some((b"1", None)), ..MESSAGE }).await.ok();
    store.waiting(&fence(), everything().lanes, 1, &[]).await.ok();
    store.stored_digests("s", &["k"]).await.ok();
    store.pull_backlog("s", 1).await.ok();
}

async fn list_rows(store: &SqlServerStore, table: Scope) {
    let filter = HistoryFilter {
        states: vec![State::Dead],
        ids: IDS.to_vec(),
        topics: vec!["a".into(), "b".into()],
        key: Some("k".into()),
        sources: vec!["s".into()],
        idempotency_key: Some("k".into()),
        event_type: Some("e".into()),
        consumption: Some(Consumption::Pull),
        code: Some("refused".into()),
        created_after_us: Some(0),
        created_before_us: Some(1),
        parent_id: Some(Uuid::nil()),
        endpoint: Some(EndpointFilter { ids: vec!["1".into()], columns: vec!["a/1".into()], includes_uncopied: true }),
        includes_locked: true,
    };
    let cursor = Some(HistoryCursor { created_at: 0, id: Uuid::nil() });
    store.page(table, &HistoryFilter::default(), Direction::NewestFirst, None, 1).await.ok();
    store.page(table, &filter, Direction::OldestFirst, cursor, 1).await.ok();
    for includes_locked in [false, true] {
        let any_state = HistoryFilter { states: Vec::new(), includes_locked, ..filter.clone() };
        store.page(table, &any_state, Direction::HighestSequenceFirst, cursor, 1).await.ok();
    }
    store.newest(table, &[State::Sent], cursor, 1).await.ok();
    let after = Some(Place { number: 0, id: Uuid::nil() });
    store.select(table, &Select { filter, without_parents: true, after, limit: 1 }).await.ok();
    store.entry(table, Uuid::nil(), u64::MAX).await.ok();
    store.count_failed(table, 1).await.ok();
    store.count_expired(1).await.ok();
    let filter =
        UndeliveredFilter { key: Some("k".into()), created_after_us: Some(0), up_to: Some(1), only_dropped: true };
    store.undelivered(table, &filter).await.ok();
    store.undelivered(table, &UndeliveredFilter::default()).await.ok();
}

async fn change_rows(store: &SqlServerStore, table: Scope) {
    let edits = [
        Edit::Correct { payload: Some("1"), headers: Some("{}") },
        Edit::TryNow { payload: Some("1"), headers: Some("{}") },
        Edit::GiveUp { error: "given up" },
        Edit::Cancel,
        Edit::DeleteParent,
    ];
    for edit in edits {
        store.edit(table, Uuid::nil(), edit).await.ok();
    }
    store.edit(Scope::Outbox, Uuid::nil(), Edit::CorrectPaused { payload: Some("1"), headers: None }).await.ok();
    store.set_destinations(IDS, Some("hooks")).await.ok();
    store.requeue(table, IDS, &[State::Sent, State::Dead]).await.ok();
    for is_paused in [true, false] {
        queuebox_sql::pauses::set(store, "outbox", "new", is_paused, "me").await.ok();
    }
    store.set_destinations(IDS, None).await.ok();
    store.erase(table, IDS, "me").await.ok();
    store.cancel(table, IDS, "me").await.ok();
    let cleanup = Statements::<SqlServerStore>::new(table, State::Dead);
    for statement in [
        cleanup.page(Cursor::default(), Some(0), 1, table == Scope::Outbox),
        cleanup.choose(Vec::new(), 0),
        cleanup.delete(Vec::new(), 0),
        cleanup.newest(0, 1),
        cleanup.count(0, 1),
        Statements::<SqlServerStore>::date(IDS),
        queuebox_sql::backdate::statement::<SqlServerStore>("shop", 0, &[("k", 0)]),
    ] {
        store.count_changed(statement).await.ok();
    }
}

async fn read_endpoints(store: &SqlServerStore) {
    let endpoints = store.endpoints().unwrap();
    let table = EndpointTable {
        name: "app.hooks".into(),
        headers_column: Some("headers".into()),
        has_plain_time: true,
        ..EndpointTable::default()
    };
    let endpoint = Endpoint {
        id: "1".into(),
        tenant: "t".into(),
        url: String::new(),
        secret: String::new(),
        previous_secret: None,
        headers: None,
        topics: Topics::All,
        disabled_for: None,
    };
    endpoints.describe("hooks", None).await.ok();
    endpoints.examine_access(&table).await;
    endpoints.sample(&table).await.ok();
    endpoints.find(&table, By::Tenant, &["t"]).await.ok();
    endpoints.disable(&table, &endpoint).await.ok();
    endpoints.disabled(&table, 1).await.ok();
    endpoints.tenants_like(&table, "t").await.ok();
    for rows in [LogRows::Tried, LogRows::Retrying] {
        endpoints.deliveries(LogPage { destination: "hooks/1", before: Some(1), rows, limit: 1 }).await.ok();
    }
    endpoints.retry_now("hooks/1", Some(1)).await.ok();
    endpoints.announce(MESSAGE).await.ok();
}

async fn record_failing_endpoints(store: &SqlServerStore) {
    let endpoints = store.endpoints().unwrap();
    let failing = FailingEndpoint {
        destination: "hooks/1".into(),
        url_digest: String::new(),
        first_error: String::new(),
        failing_for_us: 0,
        notice_id: Uuid::nil(),
        disable_reason: None,
        is_announced: false,
    };
    let attempt = FailedAttempt { at_us: 0, duration_ms: 0, status: None, error: String::new() };
    endpoints.failing_among(&["hooks/1"]).await.ok();
    endpoints.failing_after("hooks/1", 1).await.ok();
    endpoints.add_failing(&failing).await.ok();
    endpoints.update_failing(&failing).await.ok();
    endpoints.forget_failing(&["hooks/1"]).await.ok();
    endpoints.failure_times(&["hooks/1"]).await.ok();
    endpoints.set_failure_time(&failing, FailureTime::default()).await.ok();
    endpoints.notice_states(&["hooks/1"]).await.ok();
    endpoints.set_last_failure(&failing, &attempt).await.ok();
    endpoints.advance_notice(&failing, NoticeStage::Early, NoticeStage::Due).await.ok();
    endpoints.restart_failing(&failing, "digest").await.ok();
}

/// Returns the scripts that the store prints for its tables, and then migrates them.
pub async fn printed_scripts(store: &SqlServerStore) -> Vec<String> {
    // A message has its statements on the lines that follow the first.
    let messages = store.check().await.map_or_else(|fault| vec![fault.detail], |report| report.notes);
    let mut scripts: Vec<String> = messages.iter().filter_map(|it| Some(it.split_once(":\n")?.1.to_owned())).collect();
    let plain = Takeover { sent: "1 = 1".into(), ..Takeover::default() };
    let with_options = Takeover { topic: Some("t".into()), key_header: Some("key".into()), ..plain.clone() };
    scripts.extend(store.takeover(&plain).await);
    scripts.extend(store.takeover(&Takeover { allows_any_order: true, ..plain }).await);
    scripts.extend(store.takeover(&with_options).await);
    scripts.extend(store.takeover(&Takeover { key: Some("all".into()), key_header: None, ..with_options }).await);
    scripts.extend(store.migration_statements(MigrateOptions::default()).await.map(as_script).unwrap_or_default());
    for purpose in [Purpose::Worker, Purpose::App, Purpose::Pull] {
        scripts.extend(store.grants("relay", purpose));
    }
    store.migrate(MigrateOptions::default()).await.ok();
    scripts
}

/// Returns the scripts that commands print without a connection.
pub fn offline_scripts() -> Vec<String> {
    let names = Names::new(Quote::Bracket).in_schema("app");
    let tables = BTreeMap::from([("hooks", BTreeSet::from(["headers"]))]);
    let mut scripts = as_script(creation_statements(&names));
    scripts.push(endpoints::script(Dialect::SqlServer, &CATALOG, &names, &tables, Some("relay")));
    scripts
}
