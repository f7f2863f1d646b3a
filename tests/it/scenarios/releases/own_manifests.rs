//! The small dumps, each of which has manifests of its own.

use queuebox_testkit::{self as testkit, ProcessBuilder};

use super::{load, releases};
use crate::support::{PATIENCE, Worker, World, number, text};

const TAKEOVER: &str = "3f908950/takeover.sql";
const ROLLOUT: &str = "3f908950/rollout.sql";
pub(super) const DUMPS: [&str; 2] = [TAKEOVER, ROLLOUT];

/// A dump in a database of its own. Its manifests have the same name.
struct Sample {
    world: World,
    http: u16,
    management: u16,
}

impl Sample {
    async fn load(dump: &str) -> Self {
        let world = load(dump).await;
        let http = testkit::free_port();
        let management = testkit::free_port();
        let manifests = std::fs::read_to_string(releases().join(dump).with_extension("yaml"))
            .unwrap()
            .replace("port: 21520, managementPort: 21521", &format!("port: {http}, managementPort: {management}"))
            .replace("http://127.0.0.1:21510", &world.receiver.url_for(""));
        std::fs::write(world.folder().join("shop.yaml"), manifests).unwrap();
        Self { world, http, management }
    }

    fn program(&self, words: &[&str]) -> ProcessBuilder {
        self.world.program(&[words, &["-f", "shop.yaml"]].concat())
    }

    async fn printed(&self, words: &[&str]) -> String {
        let (status, out, log) = self.program(words).run(PATIENCE).await;
        assert!(status.success(), "{words:?}: {out}{log}");
        out
    }

    async fn start(&self, program: ProcessBuilder) -> Worker {
        let worker = Worker::of(program.spawn(), self.http, self.management);
        worker.ready().await;
        worker
    }

    /// Waits until no message waits in this table. Returns the path and the name of each request after the `known` ones.
    async fn delivered(&self, outbox: &str, known: &mut usize) -> Vec<String> {
        let unfinished = format!("SELECT count(*) AS n FROM {outbox} WHERE state IN ('pending', 'processing')");
        self.world.db.wait_row(&unfinished, |row| number(row, "n") == 0).await;
        let requests = self.world.receiver.requests().split_off(*known);
        *known += requests.len();
        requests.iter().map(|request| format!("{} {}", request.path(), text(&request.json(), "name"))).collect()
    }

    async fn finish(self, worker: Worker) {
        assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
        self.world.finish().await;
    }
}

#[tokio::test]
async fn a_table_that_was_taken_over_is_served_again_on_postgres() {
    let sample = Sample::load(TAKEOVER).await;
    let worker = sample.start(sample.program(&["run"])).await;
    let mut known = 0;
    let mut delivered = async || sample.delivered("outboxevent", &mut known).await;
    assert_eq!(delivered().await, ["/warehouse pending", "/warehouse event-pending", "/warehouse pending-last"]);

    assert!(sample.printed(&["trigger", "--list"]).await.contains("events: Publishing"));
    let event = r#"gen_random_uuid(), 'order', 'customer-9', 'order.created', '{"name": "new-event"}'"#;
    sample.world.db.execute(&format!("INSERT INTO events VALUES ({event})")).await;
    assert_eq!(delivered().await, ["/warehouse new-event"]);
    assert_eq!(sample.world.receiver.requests().pop().unwrap().header("x-message-key"), "customer-9");

    sample.printed(&["dead-letters", "replay", "--code", "refused"]).await;
    assert_eq!(delivered().await, ["/warehouse dead-refused"]);
    sample.printed(&["dead-letters", "replay", "--key", "customer-1", "--state", "sent"]).await;
    assert_eq!(delivered().await, ["/warehouse published-before", "/warehouse sent"]);
    sample.finish(worker).await;
}

#[tokio::test]
async fn copies_for_a_replaced_destination_go_to_the_new_one_on_postgres() {
    let sample = Sample::load(ROLLOUT).await;
    let secret = sample.world.folder().join("db");
    std::fs::create_dir(&secret).unwrap();
    std::fs::write(secret.join("url"), &sample.world.db.address).unwrap();
    let others = format!("--other-workers=127.0.0.1:{}", testkit::free_port());
    let run = ["run", "--cluster", "--secrets=.", "--address=127.0.0.1", "--config-version=2/hash2", &others];
    let worker = sample.start(sample.program(&run).env("HOSTNAME", "shop-2-abcde")).await;
    assert_eq!(sample.delivered("outbox", &mut 0).await, ["/partner-v2 copy-first", "/partner-v2 copy-second"]);
    assert_eq!(sample.world.db.count("SELECT count(*) FROM outbox WHERE state = 'dead'").await, 0);
    sample.finish(worker).await;
}
