//! Generated senders and faults against every kind of Source. Each message that arrives must be stored, filtered on
//! purpose, a known repeat or a dead letter, and the counters must say which.
//!
//! `QUEUEBOX_ARRIVALS=50` runs more worlds, and `QUEUEBOX_SEED=17` begins with that one. A seed fixes the choices, but not
//! the timing.

mod entrance;
mod oracle;
mod sender;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use queuebox_testkit::{self as testkit, Proxy, ProxyMode};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::json;

use self::{
    entrance::{Entrance, Protocol, TOKEN},
    sender::{Key, Sender},
};
use crate::{
    brokers::{BrokerKind, on_every_broker},
    support::{Kind, PATIENCE, Worker, World, on_every_database},
};

/// The keys of the Sources of one world. The seeds take them in turn.
const KEYS: [&[Key]; 2] = [
    &[Key::Path, Key::Header, Key::Missing, Key::OfBroker],
    &[Key::Trusted, Key::Digest, Key::None, Key::PathDespiteHeader],
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// The database refuses connections, or its file is locked.
    Outage,
    /// The database commits, but its responses are lost.
    LostResponses,
    /// The worker is killed while it waits for such responses.
    Kill,
}

struct Run {
    world: World,
    /// Leads the workers to a database that has a server.
    proxy: Option<Proxy>,
    worker: Arc<Worker>,
    sources: Vec<(Sender, Entrance)>,
    rng: StdRng,
}

impl Run {
    async fn start(protocol: Protocol, kind: Kind, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut world = World::on(kind).await.env("TOKEN", TOKEN);
        world = world.relay(json!({ "inbox": { "storeTimeout": "1s" } }));
        let mut proxy = None;
        if kind != Kind::Sqlite {
            let mut url = reqwest::Url::parse(&world.db.address).unwrap();
            let port = proxy.insert(Proxy::to(url.port().unwrap()).await).port();
            url.set_port(Some(port)).unwrap();
            world = world.env("DATABASE_URL", url.as_str());
        }
        if protocol == Protocol::Sqs {
            world = super::aws::with_environment(world, &testkit::aws().await);
        }
        let mut sources = Vec::new();
        for key in KEYS[seed as usize % KEYS.len()].iter().filter(|key| key.suits(protocol)) {
            let sender = Sender::draw(protocol, *key, &mut rng);
            let entrance = Entrance::open(protocol).await;
            world = world.source(&sender.name, entrance.manifest()).source(&sender.name, sender.manifest());
            sources.push((sender, entrance));
        }
        let worker = world.start().await;
        Self { world, proxy, worker, sources, rng }
    }

    /// Each sender sends some messages while the fault lasts.
    async fn round(&mut self, fault: Fault) {
        let mut lock = None;
        match (&self.proxy, fault) {
            (_, Fault::None) => {}
            (Some(proxy), Fault::Outage) => {
                proxy.set(ProxyMode::Refuse);
                proxy.cut();
            }
            (Some(proxy), _) => proxy.set(ProxyMode::HoldReplies),
            (None, _) => _ = lock.insert(self.world.db.begin().await).execute("DELETE FROM inbox WHERE 1 = 0").await,
        }
        let sending = self.sources.iter_mut().map(|(sender, entrance)| {
            let messages = sender.next_messages(&mut self.rng);
            entrance.send(&self.worker, &sender.name, messages)
        });
        join_all(sending).await;
        if fault != Fault::None {
            tokio::time::sleep(Duration::from_millis(self.rng.random_range(0..600))).await;
            if fault == Fault::Kill {
                self.worker.process.kill9().await;
            }
            if let Some(proxy) = &self.proxy {
                proxy.cut();
                proxy.set(ProxyMode::Pass);
            }
        }
        if let Some(lock) = lock {
            lock.rollback().await;
        }
        if fault == Fault::Kill {
            self.worker = self.world.start().await;
        }
        for (sender, entrance) in &self.sources {
            entrance.all_acknowledged().await;
            testkit::eventually_ok("every message has a row", PATIENCE, || {
                oracle::nothing_is_lost(&self.world, sender)
            })
            .await;
        }
    }

    /// Corrects the manifests, and replays what was kept, as the guide says.
    async fn recover(mut self) {
        self.world = self.world.relay(json!({ "inbox": { "storeTimeout": "1m" } }));
        for (sender, _) in &self.sources {
            self.world = self.world.source(&sender.name, json!({ "transform": null }));
        }
        for code in ["refused_webhook", "doubtful_repeat"] {
            self.world
                .printed(&["dead-letters", "replay", "--table", "inbox", "--code", code, "--include-rejected"])
                .await;
        }
        for (sender, _) in &self.sources {
            testkit::eventually_ok("all is recovered", PATIENCE, || oracle::all_is_recovered(&self.world, sender))
                .await;
        }
        self.world.finish().await;
    }
}

async fn judge_worlds(protocol: Protocol, kind: Kind) {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse::<u64>().unwrap());
    let first = setting("QUEUEBOX_SEED", 0);
    for seed in first..first + setting("QUEUEBOX_ARRIVALS", KEYS.len() as u64) {
        eprintln!("QUEUEBOX_SEED={seed}");
        let mut run = Run::start(protocol, kind, seed).await;
        for fault in [Fault::None, Fault::Outage, Fault::LostResponses] {
            run.round(fault).await;
            for (sender, _) in &run.sources {
                let counted = || oracle::counters_agree(&run.world, &run.worker, sender);
                testkit::eventually_ok("the counters agree", PATIENCE, counted).await;
            }
        }
        // A kill takes the counters with it, and the webhooks that were not confirmed.
        if protocol != Protocol::Http {
            // Only the kill needs a short lease. A reader that loses its lease forgets what it was storing, and would
            // count those messages as repeats.
            run.worker.process.terminate(PATIENCE).await;
            run.world = run.world.short_lease();
            run.worker = run.world.start().await;
            run.round(Fault::Kill).await;
        }
        for (sender, _) in &run.sources {
            oracle::nothing_is_doubled(&run.world, sender).await;
        }
        run.recover().await;
    }
}

async fn no_webhook_is_thrown_away_unseen(kind: Kind) {
    judge_worlds(Protocol::Http, kind).await;
}

async fn no_message_of_a_broker_is_thrown_away_unseen(kind: BrokerKind) {
    judge_worlds(Protocol::Broker(kind), Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_of_sqs_is_thrown_away_unseen() {
    judge_worlds(Protocol::Sqs, Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_of_pubsub_is_thrown_away_unseen() {
    judge_worlds(Protocol::PubSub, Kind::Postgres).await;
}

on_every_database!(no_webhook_is_thrown_away_unseen);
on_every_broker!(no_message_of_a_broker_is_thrown_away_unseen);
