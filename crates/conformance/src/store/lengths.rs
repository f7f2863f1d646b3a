//! No call returns more of a text than the list of tables allows for its column.

use queuebox_core::{
    Uuid,
    message::Payload,
    ports::{
        Fence, Scope,
        history::{Direction, HistoryFilter, Search},
        outbox::Read,
        undelivered::UndeliveredFilter,
        waiting::WaitingQuery,
    },
    tables::{Column, INBOX, OUTBOX, TEXT_MAX, Table},
};

use super::{
    Insert, StoreHarness, World,
    inbox::{admit_one, message},
    world::{everything, literal},
};

/// Longer than any column is read. It compresses well enough for an index.
const LONG: usize = 100_000;

/// The columns that hold free text.
fn texts(table: &Table) -> impl Iterator<Item = &'static Column> + use<> {
    let is_text = |sql: &str| (sql == "TEXT" || sql.starts_with("VARCHAR")) && !sql.contains("CHECK");
    table.columns.iter().filter(move |column| is_text(column.definitions.postgres))
}

/// Each text column in turn gets a long value, if the database can hold one there.
pub async fn no_column_is_read_beyond_its_length<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let mut columns = Vec::new();
    for (scope, table) in [(Scope::Outbox, &OUTBOX), (Scope::Inbox, &INBOX)] {
        for column in texts(table) {
            if column.definitions.postgres == "TEXT" || w.h.allow_any_length(table.key, column.name).await {
                columns.push((scope, table.key, column));
            }
        }
    }
    assert!(columns.len() >= 3, "{columns:?}");
    let w = World { store: w.other_process().await, ..w };
    let fence = w.owner().await;
    for (scope, table, column) in columns {
        let id = match scope {
            Scope::Outbox => w.insert(Insert::key("k")).await,
            Scope::Inbox => admit_one(&w, message("s", column.name)).await,
        };
        let (long, due) = (literal(&"x".repeat(LONG)), w.h.now_plus(-1_000_000));
        w.edit(table, id, &[(column.name, &long), ("scheduled_at", &due)]).await;
        if column.name == "content_type" {
            w.edit(table, id, &[("payload_bytes", &w.h.dialect().bytes(b"a"))]).await;
        }
        let mut results = read_pending(&w, &fence, scope, id, column).await;
        results.extend(read_history(&w, scope, id).await);
        w.edit(table, id, &[("state", "'dead'")]).await;
        results.extend(read_history(&w, scope, id).await);
        for (call, result) in results {
            let longest = result.split(|character| character != 'x').map(str::len).max().unwrap();
            assert!(longest <= column.length + 1, "{call} returns {longest} characters of {table}.{}", column.name);
        }
        w.store.discard(scope, &[id]).await.unwrap();
    }
}

/// What a worker reads to deliver or forward the row. It refuses a message of which it has only a part.
async fn read_pending<H: StoreHarness>(
    w: &World<H>,
    fence: &Fence,
    scope: Scope,
    id: Uuid,
    column: &Column,
) -> Vec<(&'static str, String)> {
    let (result, is_refused) = if scope == Scope::Outbox {
        let polled = w.store.poll(fence, &[], Some(&Read { rows: vec![id], ..everything() })).await.unwrap();
        (format!("{polled:?}"), matches!(polled.rows[0].payload, Payload::Unreadable(_)))
    } else {
        let waiting = w.store.waiting(fence, w.all_lanes(), 10, &[]).await.unwrap();
        (format!("{waiting:?}"), waiting[0].unreadable.is_some())
    };
    let is_read = result.contains(&"x".repeat(TEXT_MAX)) || column.name == "key";
    assert_eq!(is_refused, is_read, "{}", column.name);
    let stored = w.store.stored_message("s", column.name).await.unwrap();
    vec![("a worker's read", result), ("stored_message", format!("{stored:?}"))]
}

async fn read_history<H: StoreHarness>(w: &World<H>, scope: Scope, id: Uuid) -> Vec<(&'static str, String)> {
    let (store, all) = (&w.store, HistoryFilter::default());
    let search = Search { window: 10, limit: 10, ..Search::default() };
    let undelivered = UndeliveredFilter::default();
    vec![
        ("page", format!("{:?}", store.page(scope, &all, Direction::NewestFirst, None, 10).await.unwrap())),
        ("search", format!("{:?}", store.search(scope, &search).await.unwrap())),
        ("entry", format!("{:?}", store.entry(scope, id, 1 << 20).await.unwrap().unwrap())),
        ("waiting_rows", format!("{:?}", store.waiting_rows(WaitingQuery::Ids(scope, &[id])).await.unwrap())),
        ("undelivered", format!("{:?}", store.undelivered(scope, &undelivered).await.unwrap())),
        ("first_dead_letters", format!("{:?}", store.first_dead_letters(&["k"]).await.unwrap())),
        ("count_failed", format!("{:?}", store.count_failed(scope, 10).await.unwrap())),
    ]
}

/// A page has what a worker writes of an error, and a list of many rows only its start.
pub async fn lists_have_the_start_of_each_error<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let id = w.insert(Insert::default().with("state", "'dead'").with("last_error", literal(&"x".repeat(30_000)))).await;
    for (limit, length) in [(1_000, 2_500), (10_000, 300)] {
        let search = Search { window: limit, limit, ..Search::default() };
        let found = w.store.search(Scope::Outbox, &search).await.unwrap().rows;
        let page = w.store.page(Scope::Outbox, &HistoryFilter::default(), Direction::NewestFirst, None, limit).await;
        for rows in [found, page.unwrap()] {
            assert_eq!(rows[0].last_error.as_ref().unwrap().len(), length);
        }
    }
    let entry = w.store.entry(Scope::Outbox, id, 1 << 20).await.unwrap().unwrap();
    assert_eq!(entry.row.last_error.unwrap().len(), 2_500);
}

/// Such a message is reported as unreadable instead.
pub async fn huge_headers_of_the_inbox_are_never_loaded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let (fence, id) = (w.owner().await, admit_one(&w, message("s", "a")).await);
    let headers = literal(&format!(r#"{{"a": "{}"}}"#, "x".repeat(1 << 20)));
    w.edit("inbox", id, &[("headers", &headers), ("scheduled_at", &w.h.now_plus(-1_000_000))]).await;
    let row = w.store.waiting(&fence, w.all_lanes(), 10, &[]).await.unwrap().remove(0);
    assert!(row.headers.len() < 100 && row.unreadable.is_some_and(|why| why.contains("more than 1 MiB")));
}
