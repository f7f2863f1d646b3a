//! Outbox tables of applications, with the types that they have.

use std::sync::Arc;

use queuebox_conformance::store::{
    StoreHarness, World,
    takeover::{self, Case, Interruption, is_taken_over, script},
};
use queuebox_core::{
    Uuid,
    ports::schema::{Level, Purpose},
};
use queuebox_postgres::PostgresStore;

use crate::harness::PostgresHarness;

const UUID: &str = "id uuid PRIMARY KEY DEFAULT gen_random_uuid()";
const KEY: &str = "0af76519-16cd-43dd-8448-eb211c80319c";

fn open(h: &PostgresHarness, mapping: &[(&str, &str)]) -> PostgresStore {
    let mut config = h.config();
    config.names.outbox_table_name = "events".into();
    let mapping = [("topic", "kind"), ("key", "entity")].iter().chain(mapping);
    config.names.column_mapping.outbox = mapping.map(|(key, name)| ((*key).into(), (*name).into())).collect();
    PostgresStore::open(config).unwrap()
}

/// A database after `sql`, and a store on its table `events`.
async fn world(sql: &str, mapping: &[(&str, &str)]) -> World<PostgresHarness> {
    let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    h.execute(&format!("CREATE TYPE word AS ENUM ('t', 'pending'); {sql}")).await;
    World { store: Arc::new(open(&h, mapping)), h }
}

/// `table` follows the name in CREATE TABLE. `id` is an expression of the payload `n`, where the application sets it.
async fn takes_over(table: &str, mapping: &[(&str, &str)], id: &str, key: &str, row_id: Option<&str>) {
    let insert = |n: u32| {
        let (id, time) = (id.replace("@N@", &n.to_string()), format!("'2025-0{}-01'", n + 1));
        format!(
            "INSERT INTO events (id, kind, entity, payload, done, created_at) VALUES ({id}, 't', '{key}', '{n}', {}, {time})",
            u32::from(n == 0)
        )
    };
    // The old program has tried the first waiting row, which moved it behind the second.
    let rows =
        format!("{}; {}; {}; UPDATE events SET done = 0 WHERE payload::text = '1'", insert(0), insert(1), insert(2));
    let w = world(&format!("CREATE TABLE events {table}; {rows}"), mapping).await;
    is_taken_over(&w, Case { key, order_by: None, insert: &insert(3), row_id, fans_out: true }).await;
}

#[tokio::test]
async fn a_uuid_key_an_enum_topic_and_a_time_without_zone() {
    let table = format!(
        "({UUID}, kind word, entity uuid, payload json, headers jsonb, done int, created_at timestamp(3) NOT NULL)"
    );
    takes_over(&table, &[], "DEFAULT", KEY, None).await;
}

#[tokio::test]
async fn an_integer_id_and_key_and_a_state_of_its_own() {
    let table = "(id bigserial PRIMARY KEY, kind text, entity bigint, payload text, state word, done int, created_at timestamptz)";
    takes_over(table, &[("id", "queuebox_id"), ("state", "queuebox_state")], "DEFAULT", "0", Some("4")).await;
}

#[tokio::test]
async fn workers_get_the_right_to_draw_a_serial_id() {
    let table =
        "CREATE TABLE events (id serial PRIMARY KEY, old serial, kind text, entity text, payload text, done int);
                 ALTER TABLE events DROP COLUMN old";
    let w = world(table, &[("id", "queuebox_id")]).await;
    let script = script(&w, None).await.unwrap();
    assert!(script.contains("GRANT USAGE ON SEQUENCE public.events_id_seq TO"), "{script}");
    w.h.execute(&script).await;
    w.store.check().await.unwrap();

    let role = format!("worker_{}", Uuid::new_v4().simple());
    let grants = w.store.grants(&role, Purpose::Worker).join(";");
    let insert = "INSERT INTO events (kind, payload) VALUES ('t', '1')";
    w.h.execute(&format!("CREATE ROLE {role}; {grants}; SET ROLE {role}; {insert}; RESET ROLE")).await;
    assert_eq!(w.count("events").await, 1);
}

#[tokio::test]
async fn a_text_id() {
    let table =
        "(id text PRIMARY KEY, kind varchar(9), entity varchar(9), payload jsonb, done int, created_at timestamptz)";
    takes_over(table, &[("id", "queuebox_id")], "'c\"@N@'", "k", Some("c\"3")).await;
}

/// Each row is the first of its partition, so all have one `ctid`.
#[tokio::test]
async fn a_partitioned_table() {
    let month = |n| {
        format!(
            "CREATE TABLE events_{n} PARTITION OF events FOR VALUES FROM ('2025-0{n}-01') TO ('2025-0{}-01')",
            n + 1
        )
    };
    let table = format!(
        "(id uuid DEFAULT gen_random_uuid(), kind text, entity text, payload jsonb, done int, created_at timestamptz NOT NULL,
          PRIMARY KEY (id, created_at)) PARTITION BY RANGE (created_at);
         {}; CREATE TABLE events_rest PARTITION OF events DEFAULT",
        [1, 2, 3].map(month).join("; ")
    );
    takes_over(&table, &[], "DEFAULT", "k", None).await;
}

#[tokio::test]
async fn what_cannot_work_is_refused_by_name_with_the_way_out() {
    let w = world("CREATE TABLE events (id bigserial, kind text, entity bytea, payload oid, headers oid, state word, created_at bigint)", &[]).await;
    for fault in [w.store.check().await.unwrap_err(), script(&w, None).await.unwrap_err()] {
        assert_eq!(fault.code.name(), "column_type");
        for part in [
            "\"id\" has type bigint",
            "columnMapping.outbox.id: queuebox_id",
            "\"entity\" has type bytea",
            "\"payload\" has type oid",
            "\"headers\" has type oid",
            "\"state\" has type word",
            "columnMapping.outbox.createdAt: queuebox_created_at",
        ] {
            assert!(fault.detail.contains(part), "{part}: {fault}");
        }
    }
    for (columns, order_by, part) in [
        ("body jsonb", None, "no column \"payload\"; set database.columnMapping.outbox.payload"),
        ("payload jsonb, state text DEFAULT 'NEW'", None, "state: queuebox_state"),
        ("payload jsonb, sequence int", None, "sequence: queuebox_sequence"),
        ("payload jsonb, destination text", None, "destination: queuebox_destination"),
        ("payload jsonb", Some("born"), "no column \"born\""),
    ] {
        w.h.execute(&format!("DROP TABLE events; CREATE TABLE events ({UUID}, kind text, entity text, {columns})"))
            .await;
        let fault = script(&w, order_by).await.unwrap_err();
        assert!(fault.detail.contains(part), "{part}: {fault}");
    }
}

#[tokio::test]
async fn the_statements_of_a_refused_start_number_by_creation() {
    let table = format!("CREATE TABLE events ({UUID}, kind text, entity text, payload jsonb, created_at timestamptz)");
    let rows = "INSERT INTO events (payload, created_at) VALUES ('2', '2025-02-01'), ('1', '2025-01-01')";
    let w = world(&format!("{table}; {rows}"), &[]).await;
    w.h.execute(w.store.check().await.unwrap_err().detail.split_once('\n').unwrap().1).await;
    assert_eq!(w.h.column_of("SELECT payload::text FROM events ORDER BY sequence").await, ["1", "2"]);
}

/// An index of keys in the collation of the database cannot serve a statement that compares bytes.
#[tokio::test]
async fn doctor_names_the_index_that_a_statement_lacks() {
    for key_type in ["text", "uuid"] {
        let w =
            world(&format!("CREATE TABLE events ({UUID}, kind text, entity {key_type}, payload jsonb, done int)"), &[])
                .await;
        w.h.execute(&script(&w, None).await.unwrap().replace(" COLLATE \"C\"", "")).await;
        let plans = async || w.store.examine().await.unwrap().into_iter().find(|it| it.check == "plans").unwrap();
        let finding = plans().await;
        assert!(finding.detail.ends_with(": the messages of a key (no index on outbox.entity)"), "{finding:?}");
        w.h.execute(finding.fix.unwrap().split_once('\n').unwrap().1).await;
        assert_eq!(plans().await.level, Level::Ok);

        // Dead letters by key, for destinations that hold keys.
        let rest = script(&w, None).await.unwrap();
        assert!(rest.contains("COLLATE \"C\", \"sequence\") WHERE \"state\" = 'dead'"), "{rest}");

        let rows = "INSERT INTO events (kind, entity, payload) SELECT 't', gen_random_uuid(), '1' FROM generate_series(1, 2000); ANALYZE events";
        w.h.execute(rows).await;
        let store = open(&w.h, &[]);
        let (settles, read) = crate::plans::whole();
        let plan = crate::plans::plan(&mut crate::plans::connect_as_worker(&w.h).await, &store, &settles, &read).await;
        assert!(plan.lines().any(|line| line.contains("Index Cond") && line.contains("q.key")), "{plan}");

        w.h.execute("DROP INDEX events_sequence_idx").await;
        let finding = plans().await;
        assert!(finding.detail.contains("new messages (no index on outbox.sequence)"), "{finding:?}");
    }
}

#[tokio::test]
async fn a_stopped_script_is_printed_again() {
    let case = Interruption {
        table: "CREATE TABLE events (n int PRIMARY KEY, payload jsonb, headers jsonb, done int, created_at timestamptz)",
        abort: "ROLLBACK",
        catalog: "SELECT concat_ws(' ', table_name, column_name, data_type, column_default, is_identity)
                    FROM information_schema.columns WHERE table_schema = 'public'
                  UNION SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'
                  UNION SELECT pg_get_triggerdef(oid) FROM pg_trigger ORDER BY 1",
    };
    takeover::a_stopped_script_is_printed_again(&world("", &[("topic", "topic"), ("key", "key")]).await, case).await;
}

#[tokio::test]
async fn published_rows_are_not_written_and_a_rewrite_is_announced() {
    for (id, is_rewritten) in [(UUID, false), ("n int", true)] {
        let table = format!("CREATE TABLE events ({id}, kind text, entity text, payload jsonb, done int, attempt int)");
        let rows = "INSERT INTO events (payload, done) VALUES ('0', 1), ('1', 0), ('2', NULL)";
        let guard = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''written''; END';
                     CREATE TRIGGER guard BEFORE UPDATE ON events FOR EACH ROW WHEN (OLD.done = 1) EXECUTE FUNCTION refuse()";
        let w = world(&format!("{table}; {rows}; {guard}"), &[]).await;
        let file = async || w.h.column_of("SELECT pg_relation_filenode('events')::text").await;
        let before = file().await;
        let script = script(&w, None).await.unwrap();
        w.h.execute(&script).await;
        assert_eq!(file().await != before, is_rewritten);
        assert_eq!(script.contains("the script rewrites the table"), is_rewritten, "{script}");
        assert_eq!(
            w.h.column_of("SELECT state::text FROM events ORDER BY payload").await,
            ["sent", "pending", "pending"]
        );
    }
}

/// `now()` is the start of a transaction, so the later insert can have the earlier time.
#[tokio::test]
async fn a_column_that_counts_up_wins_over_a_time() {
    for counter in ["bigserial", "int GENERATED ALWAYS AS IDENTITY"] {
        let columns =
            format!("{UUID}, place {counter}, kind text, entity text, payload jsonb, done int, created_at timestamptz");
        let rows = "INSERT INTO events (payload, created_at) VALUES ('1', '2025-02-01'), ('2', '2025-01-01');
                    UPDATE events SET done = 0 WHERE payload = '1'";
        let table = format!("DROP TABLE IF EXISTS events; CREATE TABLE events ({columns}); {rows}");
        let w = world(&table, &[]).await;
        let order = async || w.h.column_of("SELECT payload::text FROM events ORDER BY sequence").await;
        w.h.execute(w.store.check().await.unwrap_err().detail.split_once('\n').unwrap().1).await;
        assert_eq!(order().await, ["1", "2"], "by the statements of a refused start");
        for (order_by, expected) in [(None, ["1", "2"]), (Some("created_at"), ["2", "1"])] {
            w.h.execute(&table).await;
            w.h.execute(&script(&w, order_by).await.unwrap()).await;
            assert_eq!(order().await, expected);
        }
    }
}

#[tokio::test]
async fn a_published_table_without_a_primary_key_can_be_updated() {
    let partitions = "PARTITION BY LIST (done); CREATE TABLE rest PARTITION OF events DEFAULT";
    for layout in ["", partitions] {
        let table = format!("CREATE TABLE events (id uuid, kind text, entity text, payload jsonb, done int) {layout}");
        let rows = "INSERT INTO events VALUES (gen_random_uuid(), 't', 'k', '1', 0)";
        let w = world(&format!("{table}; {rows}; CREATE PUBLICATION debezium FOR ALL TABLES"), &[]).await;
        w.h.execute(&script(&w, None).await.unwrap()).await;
        assert_eq!(w.h.execute("DELETE FROM events WHERE state = 'pending'").await, 1);
    }
}

#[tokio::test]
async fn a_table_with_heirs_needs_a_counter_that_they_share() {
    let tables =
        "CREATE TABLE events (kind text, entity text, payload jsonb, done int); CREATE TABLE heir () INHERITS (events)";
    let w = world(tables, &[("sequence", "place")]).await;
    assert!(script(&w, None).await.unwrap_err().detail.contains("add a bigserial column"));
    w.h.execute("ALTER TABLE events ADD place bigserial").await;
    w.h.execute(&script(&w, None).await.unwrap()).await;
    w.h.execute("INSERT INTO heir (payload) VALUES ('1')").await;
    assert_eq!(w.h.column_of("SELECT state || place FROM events").await, ["pending1"]);
}
