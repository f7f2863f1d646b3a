//! From PostgreSQL to Kafka with many keys, a key in each row, ten keys and one: QueueBox with its default settings, and
//! Debezium Server if it is given. Both keep running and take turns, each with its own database and topic.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    admin::{NewTopic, TopicReplication},
    consumer::{BaseConsumer, Consumer},
};
use serde_json::json;
use sqlx::Executor;

use super::{PATIENCE, Spent, Stage, waiting::Load, with_cost, workloads::STEADY_RATE};
use crate::{
    Options,
    database::Database,
    debezium,
    process::{Fleet, Program},
    relay::TOPIC,
    report::Measured,
    servers,
    sink::Seen,
};

/// A Java machine that is still compiling halves a rate.
const WARM_UP_ROUNDS: usize = 4;
/// The round with the median rate is reported.
const ROUNDS: usize = 3;
const INSERT: &str = "INSERT INTO outbox (topic, key, payload) \
    SELECT $1, 'k' || (n % $2), jsonb_build_object('n', n, 'fill', rpad('', 490, md5(n::text))) FROM generate_series(1, $3) n";

struct Relay<'a> {
    name: &'static str,
    fleet: Fleet,
    database: &'a Database,
    topic: Topic,
}

pub async fn run(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    database.require_postgres()?;
    let bootstrap = stage.servers.distant_kafka().await?;
    let topics = [(); 2].map(|()| servers::fresh_name());
    let measured = start_and_measure(stage, database, &bootstrap, &topics).await;
    for topic in &topics {
        servers::drop_kafka_topic(&bootstrap, topic).await;
    }
    measured
}

async fn start_and_measure(
    stage: &mut Stage<'_>,
    database: &Database,
    bootstrap: &str,
    topics: &[String; 2],
) -> anyhow::Result<Vec<Measured>> {
    let logical;
    let topic = Topic::create(bootstrap, &topics[0], stage.options.kafka_partitions).await?;
    let spec = json!({ "kafka": { "bootstrapServers": bootstrap, "topic": topic.name } });
    let routes = json!([{ "topics": ["**"], "destinations": ["sink-0"] }]);
    let program = Program::migrate_specs(&stage.options.program, database, vec![spec], routes).await?;
    let fleet = program.start(stage.options.workers, database).await?;
    let mut relays = vec![Relay { name: "kafka", fleet, database, topic }];
    if let Some(directory) = &stage.options.debezium {
        stage.note_fixed_workers("debezium");
        logical = Database::make(&stage.servers.logical_postgres().await?).await?;
        let topic = Topic::create(bootstrap, &topics[1], stage.options.kafka_partitions).await?;
        let fleet = debezium::start(directory, &logical, bootstrap, &topic.name, PATIENCE).await?;
        relays.push(Relay { name: "debezium", fleet, database: &logical, topic });
    }
    measure(&mut relays, stage.options).await
}

async fn measure(relays: &mut [Relay<'_>], options: &Options) -> anyhow::Result<Vec<Measured>> {
    for _ in 0..WARM_UP_ROUNDS {
        for relay in relays.iter_mut() {
            relay.burst(options.messages, options.keys).await.context(relay.name)?;
        }
    }
    let mut measured = Vec::new();
    for keys in [options.keys, options.messages, 10, 1] {
        let mut rounds = vec![Vec::new(); relays.len()];
        for _ in 0..ROUNDS {
            for (relay, rounds) in relays.iter_mut().zip(&mut rounds) {
                rounds.push(relay.burst(options.messages, keys).await.context(relay.name)?);
            }
        }
        for mut rounds in rounds {
            rounds.sort_by(|a, b| a.messages_per_second.total_cmp(&b.messages_per_second));
            measured.push(rounds.swap_remove(ROUNDS / 2));
        }
    }
    for relay in relays {
        measured.push(relay.steady(Load::new(STEADY_RATE, options.messages_few, options.keys)).await?);
    }
    Ok(measured)
}

impl Relay<'_> {
    /// Commits all messages in one transaction.
    async fn burst(&mut self, count: u64, keys: u64) -> anyhow::Result<Measured> {
        let mut connection = self.database.connect().await?;
        let insert = sqlx::query(INSERT).bind(TOPIC).bind(i64::try_from(keys)?).bind(i64::try_from(count)?);
        self.round(&format!("keys-{keys}"), count, keys, async { Ok(insert.execute(&mut connection).await?) }).await
    }

    /// Commits each message by itself. The memory is the most that the relay has had in any round.
    async fn steady(&mut self, load: Load) -> anyhow::Result<Measured> {
        let measured = self.round("steady", load.count(), load.keys, load.insert(self.database.url.clone())).await?;
        Ok(Measured { peak_memory_bytes: self.fleet.peak_memory_bytes(), ..measured })
    }

    async fn round<T>(
        &mut self,
        name: &str,
        count: u64,
        keys: u64,
        insert: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<Measured> {
        let from = self.topic.ends()?;
        let spent = Spent::begin_with(&self.fleet, self.database).await?;
        insert.await?;
        self.fleet.during(self.topic.wait_for(from.iter().sum::<i64>() + i64::try_from(count)?)).await?;
        let (cost, own) = (self.database.cost().await?, self.fleet.cpu());
        let measured = Measured::new(format!("{}-{name}", self.name), count, self.topic.read(&from, count, keys)?);
        // Otherwise autovacuum would do this in the round of another relay.
        self.database.connect().await?.execute("VACUUM ANALYZE outbox").await?;
        Ok(with_cost(measured, spent, cost, own, Duration::ZERO))
    }
}

/// Its calls block, which delays nothing because the relays are other processes.
struct Topic {
    name: String,
    partitions: i32,
    consumer: BaseConsumer,
}

impl Topic {
    async fn create(bootstrap: &str, name: &str, partitions: i32) -> anyhow::Result<Self> {
        let topic = NewTopic::new(name, partitions, TopicReplication::Fixed(1));
        servers::create_kafka_topic(bootstrap, topic.set("message.timestamp.type", "LogAppendTime")).await?;
        let mut config = queuebox_kafka::client_config();
        config.set("bootstrap.servers", bootstrap).set("group.id", name).set("enable.auto.commit", "false");
        let topic =
            Self { name: name.to_owned(), partitions, consumer: config.set("fetch.wait.max.ms", "10").create()? };
        topic.wait_for(0).await?;
        Ok(topic)
    }

    /// The next offset of each partition.
    fn ends(&self) -> anyhow::Result<Vec<i64>> {
        let mut latest = TopicPartitionList::new();
        (0..self.partitions)
            .try_for_each(|partition| latest.add_partition_offset(&self.name, partition, Offset::End))?;
        let ends = self.consumer.offsets_for_times(latest, PATIENCE)?;
        ends.elements().iter().map(|end| end.offset().to_raw().filter(|it| *it >= 0).context("no leader")).collect()
    }

    /// Waits until it has this many records. It reads none, which would take processor time from the relay.
    async fn wait_for(&self, records: i64) -> anyhow::Result<()> {
        let (mut stored, mut since) = (-1, Instant::now());
        while stored < records {
            ensure!(since.elapsed() < PATIENCE, "the topic has {stored} of {records} records, and gets no more");
            tokio::time::sleep(Duration::from_millis(200)).await;
            if let Some(now) = self.ends().ok().map(|ends| ends.iter().sum()).filter(|now| *now > stored) {
                (stored, since) = (now, Instant::now());
            }
        }
        Ok(())
    }

    /// Checks the order of each key, and returns the time from the first record to the last by the broker's clock.
    fn read(&self, from: &[i64], count: u64, keys: u64) -> anyhow::Result<Duration> {
        let mut offsets = TopicPartitionList::new();
        for (partition, offset) in (0..).zip(from) {
            offsets.add_partition_offset(&self.name, partition, Offset::Offset(*offset))?;
        }
        self.consumer.assign(&offsets)?;
        let (seen, mut first, mut last) = (Seen::new(count, false), i64::MAX, i64::MIN);
        for _ in 0..count {
            let record = self.consumer.poll(PATIENCE).context("records are missing")??;
            let at = record.timestamp().to_millis().context("a record has no time")?;
            (first, last) = (first.min(at), last.max(at));
            seen.take_body(record.payload().unwrap_or_default(), keys);
        }
        self.consumer.unassign()?;
        seen.verdict()?;
        Ok(Duration::from_millis(last.abs_diff(first).max(1)))
    }
}
