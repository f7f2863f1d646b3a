//! One worker runs in a network namespace, where a packet filter cuts it off from one of its servers. These tests need
//! root and iptables like those on the node, but no Kubernetes.

use std::{collections::BTreeMap, fs::File, os::fd::AsFd};

use queuebox_testkit::{self as testkit, Process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};

use crate::{
    brokers::{Broker, BrokerKind},
    support::{Kind, OutboxRow, PATIENCE, World},
};

const KEYS: i64 = 40;

/// A namespace that has only its loopback. Some of its ports lead to the same ports outside.
struct Namespace {
    holder: Process,
}

impl Namespace {
    async fn with_ports(ports: [u16; 2]) -> Self {
        let script = "ip link set lo up && echo ready && exec sleep 600";
        let namespace = Self { holder: Process::program("unshare").args(["--net", "sh", "-c", script]).spawn() };
        namespace.holder.wait_output("ready", PATIENCE).await;
        let file = File::open(namespace.path()).unwrap();
        // A socket stays in the namespace of the thread that has made it.
        let inside = std::thread::spawn(move || {
            move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            ports.map(|port| std::net::TcpListener::bind(("127.0.0.1", port)).unwrap())
        });
        for listener in inside.join().unwrap() {
            listener.set_nonblocking(true).unwrap();
            tokio::spawn(forward(TcpListener::from_std(listener).unwrap()));
        }
        namespace
    }

    fn path(&self) -> String {
        format!("/proc/{}/ns/net", self.holder.pid())
    }

    fn enter(&self) -> testkit::ProcessBuilder {
        Process::program("nsenter").arg(format!("--net={}", self.path()))
    }

    async fn run(&self, command: &str) -> String {
        let (status, output, errors) = self.enter().args(command.split(' ')).run(PATIENCE).await;
        assert!(status.success(), "{command}: {errors}");
        output
    }

    async fn start(&self, world: &World) -> Process {
        let manifests = world.write_manifests(testkit::free_port(), testkit::free_port());
        let program = self.enter().arg(testkit::queuebox_binary()).args(["run", "-f"]).arg(manifests);
        let worker = program.env("DATABASE_URL", &world.db.address).env("HOSTNAME", "cut-off").spawn();
        worker.wait_output("worker registered", PATIENCE).await;
        worker
    }

    /// Drops the packets when they arrive, so their sender notices nothing.
    async fn cut(&self, port: u16) {
        for side in ["dport", "sport"] {
            self.run(&format!("iptables -w -A INPUT -p tcp --{side} {port} -j DROP")).await;
        }
    }

    async fn heal(&self) {
        self.run("iptables -w -F INPUT").await;
    }

    /// The connections to this port that the worker has closed, and whose data the kernel is still sending.
    async fn abandoned_with_data(&self, port: u16) -> usize {
        let table = self.run("cat /proc/net/tcp").await;
        let sockets = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
        // State 04 is FIN-WAIT-1. The FIN itself counts as one byte.
        let closed = sockets.filter(|it| it[2].ends_with(&format!(":{port:04X}")) && it[3] == "04");
        closed.filter(|it| u32::from_str_radix(&it[4][..8], 16).unwrap() > 1).count()
    }
}

async fn forward(listener: TcpListener) {
    let address = listener.local_addr().unwrap();
    while let Ok((mut inside, _)) = listener.accept().await {
        tokio::spawn(async move {
            let mut outside = TcpStream::connect(address).await?;
            inside.set_nodelay(true).and(outside.set_nodelay(true))?;
            tokio::io::copy_bidirectional(&mut inside, &mut outside).await
        });
    }
}

fn port_of(url: &str) -> u16 {
    reqwest::Url::parse(url).unwrap().port().unwrap()
}

/// Inserts the next two messages of each key, and waits until all are sent.
async fn deliver_round(world: &World, round: i64) {
    let numbers = round * 2 * KEYS..(round + 1) * 2 * KEYS;
    world.db.insert_all(numbers.clone().map(|n| OutboxRow::new("order", n).key(&format!("key-{}", n % KEYS)))).await;
    let all_sent = || async { (world.db.states("outbox").await.get("sent") == Some(&numbers.end)).then_some(()) };
    testkit::eventually("all messages are sent", 2 * PATIENCE, all_sent).await;
}

/// Repeats are allowed, but no message may be skipped, and each key must end with its last one.
fn assert_order(bodies: impl Iterator<Item = Value>) {
    let mut last = BTreeMap::new();
    for n in bodies.map(|body| body["n"].as_i64().unwrap()) {
        let before = last.insert(n % KEYS, n / KEYS).unwrap_or(-1);
        assert!(n / KEYS <= before + 1, "message {n} came early");
    }
    assert_eq!(last, (0..KEYS).map(|key| (key, 5)).collect());
}

/// Cuts one of two workers off from its destination, and heals the cut.
async fn cut_off_from_destination(world: &World, port: u16) {
    let healthy = world.start().await;
    let namespace = Namespace::with_ports([port_of(&world.db.address), port]).await;
    let _cut_off = namespace.start(world).await;
    world.spread_over(2).await;
    deliver_round(world, 0).await;
    namespace.cut(port).await;
    deliver_round(world, 1).await;
    let status = healthy.get("/status").await.body;
    assert!(
        status.contains("Worker cut-off-") && status.contains("left its lanes to others: Destination "),
        "{status}"
    );
    assert_eq!(namespace.abandoned_with_data(port).await, 0);
    namespace.heal().await;
    world.spread_over(2).await;
    deliver_round(world, 2).await;
}

#[tokio::test]
async fn a_worker_without_its_receiver_steps_aside() {
    let world = World::on(Kind::Postgres).await.lease("15s");
    cut_off_from_destination(&world, world.receiver.port()).await;
    assert_order(world.receiver.requests().iter().map(|it| it.json()));
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_without_its_broker_steps_aside() {
    let broker = Broker::shared(BrokerKind::RabbitMq).await;
    let line = broker.line().await;
    let world = World::on(Kind::Postgres).await.lease("15s");
    let world = world.destination("broker", line.as_destination()).routes(&[("**", &["broker"])]);
    cut_off_from_destination(&world, port_of(&broker.address)).await;
    let arrived = line.wait_arrived("all messages", |it| it.len() >= 6 * KEYS as usize).await;
    assert_order(arrived.iter().map(|it| serde_json::from_slice(&it.body).unwrap()));
    world.finish().await;
}

#[tokio::test]
async fn a_worker_without_its_database_is_replaced_and_comes_back() {
    let world = World::on(Kind::Postgres).await.lease("15s");
    world.start().await;
    let port = port_of(&world.db.address);
    let namespace = Namespace::with_ports([port, world.receiver.port()]).await;
    let cut_off = namespace.start(&world).await;
    world.spread_over(2).await;
    deliver_round(&world, 0).await;
    namespace.cut(port).await;
    deliver_round(&world, 1).await;
    cut_off.wait_output("lease lost", PATIENCE).await;
    namespace.heal().await;
    world.spread_over(2).await;
    deliver_round(&world, 2).await;
    assert_order(world.receiver.requests().iter().map(|it| it.json()));
    drop(cut_off);
    world.finish().await;
}
