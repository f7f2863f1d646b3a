//! The switch of the walk-through, next to a real Debezium Server and while an application writes.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use queuebox_testkit::{self as testkit, Kafka, Postgres, Process};
use rdkafka::{
    Message as _, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    message::Headers as _,
};
use serde_json::{Value, json};

use crate::{
    docs::blocks,
    support::{Db, PATIENCE, World, text},
};

const PAGE: &str = include_str!("../../../docs/tutorials/replace-debezium.md");
const TOPICS: [&str; 2] = ["outbox.event.order", "outbox.event.customer"];
const PARTITIONS: i32 = 3;
/// Java starts slowly next to other tests.
const START: Duration = Duration::from_secs(150);

/// With several requests in flight, its producer can reorder the first records of a new partition.
const SETTINGS: &str = "
debezium.source.connector.class=io.debezium.connector.postgresql.PostgresConnector
debezium.source.plugin.name=pgoutput
debezium.source.topic.prefix=shop
debezium.source.table.include.list=public.outboxevent
debezium.source.snapshot.mode=no_data
debezium.source.offset.storage=org.apache.kafka.connect.storage.MemoryOffsetBackingStore
debezium.source.offset.flush.interval.ms=200
debezium.source.status.update.interval.ms=200
debezium.source.extended.headers.enabled=false
debezium.source.database.hostname=127.0.0.1
debezium.transforms=outbox
debezium.transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
debezium.format.header.schemas.enable=false
debezium.sink.type=kafka
debezium.sink.kafka.producer.max.in.flight.requests.per.connection=1
debezium.sink.kafka.producer.key.serializer=org.apache.kafka.common.serialization.StringSerializer
debezium.sink.kafka.producer.value.serializer=org.apache.kafka.common.serialization.StringSerializer
quarkus.http.host=127.0.0.1
quarkus.http.port=0
quarkus.log.console.json=false";

async fn start_debezium(home: &std::path::Path, server: &Postgres, db: &Db, broker: &Kafka, format: &str) -> Process {
    let find = || Some(testkit::cache_dir().join("debezium/debezium.tar.gz")).filter(|it| it.exists());
    let archive = testkit::installed("debezium", find).unwrap();
    let unpack = Process::program("tar").args(["--strip-components=1", "-xzf"]).arg(archive).dir(home);
    assert!(unpack.run(START).await.0.success());
    let settings = format!(
        "{SETTINGS}
         {format}
         debezium.source.database.port={}
         debezium.source.database.user={}
         debezium.source.database.password={}
         debezium.source.database.dbname={}
         debezium.sink.kafka.producer.bootstrap.servers={}",
        server.port(),
        server.user(),
        server.password(),
        db.address.rsplit('/').next().unwrap(),
        broker.bootstrap(),
    );
    std::fs::write(home.join("config/application.properties"), settings).unwrap();
    let debezium = Process::program("bash").arg("run.sh").dir(home).env("JAVA_OPTS", "-XX:TieredStopAtLevel=1").spawn();
    debezium.wait_output("Processing messages", START).await;
    debezium
}

/// The manifests of the page, with the additions of the rows in its tables that begin with these words.
fn as_documented(world: World, broker: &Kafka, forms: &[&str]) -> World {
    let manifests = blocks(PAGE).into_iter().find(|(info, _)| *info == "yaml shop.yaml").unwrap().1;
    let mut destination: Value = serde_saphyr::from_str(manifests.split("---").nth(1).unwrap()).unwrap();
    let mut spec = destination["spec"].take();
    spec["http"] = Value::Null;
    spec["kafka"]["bootstrapServers"] = broker.bootstrap().into();
    spec["omitHeaders"].as_array_mut().unwrap().push("id".into());
    forms.iter().chain(&["A header `id` in quotes"]).fold(world.destination("receiver", spec), |world, form| {
        let row = PAGE.lines().find(|line| line.starts_with(&format!("| {form}"))).unwrap();
        let addition: Value =
            serde_saphyr::from_str(row.split(" | `").nth(1).unwrap().split('`').next().unwrap()).unwrap();
        world.destination("receiver", if form.starts_with("A key") { json!({ "kafka": addition }) } else { addition })
    })
}

#[derive(Debug, PartialEq)]
struct Record {
    topic: String,
    partition: i32,
    key: String,
    headers: Vec<(String, String)>,
    value: String,
}

/// All records, in the order of each partition.
fn records(broker: &Kafka) -> Vec<Record> {
    let mut config = queuebox_kafka::client_config();
    let consumer: BaseConsumer =
        config.set("bootstrap.servers", broker.bootstrap()).set("group.id", "test").create().unwrap();
    let (mut partitions, mut count) = (TopicPartitionList::new(), 0);
    for (topic, partition) in TOPICS.iter().flat_map(|topic| (0..PARTITIONS).map(move |it| (topic, it))) {
        partitions.add_partition_offset(topic, partition, Offset::Beginning).unwrap();
        count += consumer.fetch_watermarks(topic, partition, PATIENCE).unwrap().1;
    }
    consumer.assign(&partitions).unwrap();
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
    let read = |_| {
        let record = consumer.poll(PATIENCE).unwrap().unwrap();
        Record {
            topic: record.topic().to_owned(),
            partition: record.partition(),
            key: text(record.key()),
            headers: record.headers().unwrap().iter().map(|it| (it.key.to_owned(), text(it.value))).collect(),
            value: text(record.payload()),
        }
    };
    (0..count).map(read).collect()
}

/// Publishes until it is stopped, and returns the ids of the events in their order.
async fn application(db: &Db, is_stopped: &AtomicBool) -> Vec<String> {
    let mut ids = Vec::new();
    while !is_stopped.load(Relaxed) {
        let (n, id) = (ids.len(), uuid::Uuid::new_v4().to_string());
        let (kind, payload) = (["order", "customer"][n % 2], json!({ "n": n, "note": "Größe \"XL\"\n\\ / €" }));
        let mut tx = db.begin().await;
        tx.execute(&format!("INSERT INTO outboxevent VALUES ('{id}', '{kind}', '{}', 'Changed', '{payload}')", n % 7))
            .await;
        tx.execute(&format!("DELETE FROM outboxevent WHERE id = '{id}'")).await;
        tx.commit().await;
        ids.push(id);
        // This only limits the load.
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    ids
}

async fn wait_for_more_events(db: &Db) {
    let enough = db.count("SELECT count(*) FROM outbox").await + 100;
    db.wait_row("SELECT count(*) AS n FROM outbox", |row| row["n"].as_i64() > Some(enough)).await;
}

async fn wait_for_debezium(db: &Db) {
    let position = db.row("SELECT pg_current_wal_lsn()::text AS position").await;
    let query = blocks(PAGE).into_iter().find(|(_, code)| code.contains("confirmed_flush_lsn")).unwrap().1;
    let query = query.replace("0/1A2B3C4", text(&position, "position")).replace(" FROM", " AS done FROM");
    db.wait_row(query.trim().trim_end_matches(';'), |row| row["done"] == true).await;
}

async fn consumers_see_the_same_records(format: &str, forms: &[&str]) {
    let settings = [("wal_level", "logical"), ("max_wal_senders", "4"), ("max_prepared_transactions", "0")];
    let (server, broker) = tokio::join!(testkit::private_postgres_with(&settings), testkit::private_kafka());
    let world = World::with(Db::postgres(server.fresh_database().await).await, tempfile::tempdir().unwrap()).await;
    let world = as_documented(world, &broker, forms);
    let (db, home, is_stopped) = (&world.db, tempfile::tempdir().unwrap(), AtomicBool::new(false));
    db.execute(&blocks(PAGE).into_iter().find(|(info, _)| *info == "sql table.sql").unwrap().1).await;
    for topic in TOPICS {
        broker.create_topic(topic, PARTITIONS.cast_unsigned()).await;
    }
    let debezium = start_debezium(home.path(), &server, db, &broker, format).await;

    let switch = async {
        world.start().await;
        world.printed(&["pause", "receiver"]).await;
        world.psql(&world.printed(&["trigger", "outboxevent", "--events"]).await).await.unwrap();
        // Both deliver these, so they can be compared.
        wait_for_more_events(db).await;
        wait_for_debezium(db).await;
        debezium.terminate(PATIENCE).await;
        world.printed(&["resume", "receiver"]).await;
        wait_for_more_events(db).await;
        is_stopped.store(true, Relaxed);
    };
    let (ids, ()) = tokio::join!(application(db, &is_stopped), switch);
    world.printed(&["wait"]).await;

    let records = records(&broker);
    let (mut first, mut last_of_key) = (BTreeMap::new(), BTreeMap::new());
    for record in &records {
        let n = ids.iter().position(|id| record.headers.iter().any(|(_, value)| value.contains(id))).unwrap();
        if let Some(of_debezium) = first.get(&n) {
            assert_eq!(&record, of_debezium);
        } else {
            assert!(last_of_key.insert((&record.topic, &record.key), n) < Some(n), "{record:?} was overtaken");
            first.insert(n, record);
        }
    }
    let (copied, repeated) =
        (usize::try_from(db.count("SELECT count(*) FROM outbox").await).unwrap(), records.len() - ids.len());
    assert_eq!((first.len(), last_of_key.len()), (ids.len(), 14));
    assert!(100 <= repeated && repeated < copied && copied < ids.len(), "{repeated} of {copied} of {}", ids.len());
    world.finish().await;
}

/// Each has a broker and a server in Java, which take both cores.
mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn texts_stay_the_same() {
        consumers_see_the_same_records("debezium.format.key=simplestring\ndebezium.format.value=simplestring", &[])
            .await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn json_stays_the_same() {
        let format = "debezium.format.key.schemas.enable=false\ndebezium.format.value.schemas.enable=false";
        consumers_see_the_same_records(format, &["A key such as", "A value that is the payload"]).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn json_with_schemas_stays_the_same() {
        consumers_see_the_same_records("", &["A key with a schema", "A value with a schema"]).await;
    }
}
