//! Messages that are forwarded by the statement that stores them.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::{
    Uuid,
    message::{Consumption, Forward, NewInboxRow},
    ports::{Admitted, Inbox, inbox::AdmittedAndForwarded, schema::Schema},
};
use queuebox_postgres::{Pooler, PostgresConfig, PostgresStore};
use queuebox_testkit::{PoolMode, pgbouncer_with};
use sqlx::{Connection, Executor, PgConnection, Row};

use crate::harness::PostgresHarness;

async fn start() -> (PostgresHarness, PostgresStore) {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    (h, store)
}

/// Its topic is its idempotency key.
fn message(key: &str, aggregate: Option<&str>) -> NewInboxRow {
    NewInboxRow {
        id: Uuid::new_v4(),
        source: "orders".into(),
        idempotency_key: key.into(),
        aggregate_id: aggregate.map(str::to_owned),
        event_type: None,
        payload: format!(r#"{{"key": "{key}"}}"#).into(),
        format: Default::default(),
        headers: "{}".into(),
        correlation_id: None,
        consumption: Consumption::Push,
        topic: Some(key.into()),
        trace_parent: None,
        delay_us: 0,
        published_at_us: None,
        dead: None,
    }
}

async fn try_once(store: &PostgresStore, rows: &[NewInboxRow]) -> Option<AdmittedAndForwarded> {
    let pushed = rows.iter().filter(|row| row.consumption == Consumption::Push && row.dead.is_none());
    let forward = |row: &NewInboxRow| Forward {
        inbox_id: row.id,
        outbox_id: Uuid::new_v4(),
        topic: row.topic.clone().unwrap(),
        headers: format!(r#"{{"x-inbox-id": "{}"}}"#, row.id),
    };
    store.admit_and_forward(rows, &pushed.map(forward).collect::<Vec<_>>()).await.unwrap()
}

/// On a busy machine a try can take too long.
async fn receive(store: &PostgresStore, rows: &[NewInboxRow]) -> AdmittedAndForwarded {
    for _ in 0..20 {
        if let Some(done) = try_once(store, rows).await {
            return done;
        }
    }
    panic!("every try was refused");
}

const TOPICS: &str = "SELECT topic FROM outbox ORDER BY sequence";

#[tokio::test]
async fn new_push_messages_are_forwarded_once_and_in_order() {
    let (h, store) = start().await;
    let rows = [
        message("z", Some("a")),
        NewInboxRow { consumption: Consumption::Pull, ..message("pulled", Some("a")) },
        NewInboxRow { dead: Some("rejected: no".into()), ..message("dead", Some("a")) },
        message("b", Some("a")),
        message("z", Some("a")),
        NewInboxRow { published_at_us: Some(1_000_000), ..message("published earlier", Some("a")) },
    ];
    let done = receive(&store, &rows).await;
    let mut expected: Vec<_> = rows.iter().map(|row| Admitted::New(row.id)).collect();
    expected[4] = Admitted::Duplicate;
    assert_eq!((done.answers, done.forwarded.len()), (expected, 3));
    assert_eq!(h.column_of(TOPICS).await, ["published earlier", "z", "b"]);
    let states = "SELECT concat_ws(' ', topic, state, processed_at IS NOT NULL) FROM inbox ORDER BY created_at";
    let expected =
        ["z processed t", "pulled pending f", "dead dead f", "b processed t", "published earlier processed t"];
    assert_eq!(h.column_of(states).await, expected);
    let whole = "SELECT count(*)::text FROM inbox i JOIN outbox o ON o.headers ->> 'x-inbox-id' = i.id::text \
                  WHERE (o.topic, o.key, o.payload) = (i.topic, i.aggregate_id, i.payload)";
    assert_eq!(h.one(whole).await, "3");

    let again = receive(&store, &[message("b", Some("a"))]).await;
    assert_eq!((again.answers, again.forwarded), (vec![Admitted::Duplicate], Vec::new()));
    assert_eq!(h.column_of(TOPICS).await.len(), 3);
}

#[tokio::test]
async fn no_message_overtakes_a_pending_one_of_its_aggregate() {
    let (h, store) = start().await;
    let first = NewInboxRow { source: "another".into(), ..message("first", Some("a")) };
    store.admit(&[first, message("alone", None)]).await.unwrap();
    let rows = [message("second", Some("a")), message("other", Some("b")), message("none", None)];
    receive(&store, &rows).await;
    assert_eq!(h.column_of(TOPICS).await, ["other", "none"]);

    // The row of `c` stands behind more rows than the statement reads.
    let mut many: Vec<_> = (0..600).map(|n| message(&n.to_string(), Some("a"))).collect();
    many.push(message("first of c", Some("c")));
    store.admit(&many).await.unwrap();
    let done = receive(&store, &[message("second of c", Some("c"))]).await;
    assert!(done.forwarded.is_empty() && matches!(done.answers[..], [Admitted::New(_)]));
    let waiting = "SELECT topic FROM inbox WHERE topic LIKE 'second%' AND state = 'pending' ORDER BY created_at";
    assert_eq!(h.column_of(waiting).await, ["second", "second of c"]);
}

#[tokio::test]
async fn nothing_is_written_if_the_outbox_is_locked_or_slow_or_refuses_or_the_inbox_has_a_trigger() {
    let (h, store) = start().await;
    let rows = [message("m", None)];
    let mut migration = h.connect().await;
    migration.execute("BEGIN; LOCK TABLE outbox").await.unwrap();
    assert_eq!(try_once(&store, &rows).await, None);
    migration.execute("ALTER TABLE outbox ADD CONSTRAINT no CHECK (topic <> 'm'); COMMIT").await.unwrap();
    assert_eq!(try_once(&store, &rows).await, None);
    h.execute("ALTER TABLE outbox DROP CONSTRAINT no, ADD CONSTRAINT slow CHECK (pg_sleep(600)::text = '')").await;
    assert_eq!(try_once(&store, &rows).await, None);
    h.execute("ALTER TABLE outbox DROP CONSTRAINT slow").await;
    h.execute(
        "CREATE TRIGGER t BEFORE UPDATE ON inbox FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
    )
    .await;
    assert_eq!(try_once(&store, &rows).await, None);
    assert_eq!(h.one("SELECT ((SELECT count(*) FROM inbox) + (SELECT count(*) FROM outbox))::text").await, "0");
    h.execute("DROP TRIGGER t ON inbox").await;
    assert_eq!(receive(&store, &rows).await.forwarded, [rows[0].id]);
}

#[tokio::test]
async fn the_next_statement_of_the_connection_waits_for_a_lock() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = PostgresStore::open(PostgresConfig { pool_size: 1, ..h.config() }).unwrap();
    store.check().await.unwrap();
    receive(&store, &[message("first", None)]).await;
    let mut migration = h.connect().await;
    migration.execute("BEGIN; LOCK TABLE inbox").await.unwrap();
    let second = [message("second", None)];
    let (stored, ended) = tokio::join!(store.admit(&second), migration.execute("SELECT pg_sleep(1.5); COMMIT"));
    ended.unwrap();
    assert_eq!(stored.unwrap(), [Admitted::New(second[0].id)]);

    migration.execute("BEGIN; LOCK TABLE outbox").await.unwrap();
    assert_eq!(try_once(&store, &[message("third", None)]).await, None);
}

#[tokio::test]
async fn no_setting_reaches_other_clients_of_a_pooler() {
    for pooler in [Pooler::Auto, Pooler::None] {
        let h = PostgresHarness::start(Setup::default()).await;
        let pgbouncer = pgbouncer_with(&h.server, PoolMode::Transaction, 1).await;
        let url = pgbouncer.url_of(&h.database);
        let target = PostgresConfig::from_url(&url).unwrap().target;
        let store = PostgresStore::open(PostgresConfig { target, pooler, pool_size: 1, ..h.config() }).unwrap();
        store.check().await.unwrap();
        assert_eq!(receive(&store, &[message("m", None)]).await.forwarded.len(), 1);
        let mut other = PgConnection::connect(&url).await.unwrap();
        let timeout: String = other.fetch_one("SHOW lock_timeout").await.unwrap().get(0);
        assert_eq!(timeout, "0", "{pooler:?}");
    }
}
