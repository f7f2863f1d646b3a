//! What `kubectl get relay` shows in an outage. And a Relay of another cluster on the same database.
//!
//! How soon it does is tested with a fake clock, in the operator's `plan/tests/outages.rs`.

use std::time::{Duration, Instant};

use queuebox_testkit::{self as testkit, Process, ProcessBuilder};
use serde_json::{Value, json};

use super::{
    node::PATIENCE,
    team::{ROLE, Team},
};

/// Repeats that the contract allows when workers are killed: see `relays`.
const IN_FLIGHT_MAX: usize = 64;

/// Waits until `kubectl get relay` has a STATUS with this text.
async fn told(team: &Team, text: &str) {
    let begun = Instant::now();
    let has_text = |relay: &Value| relay["status"]["summary"].as_str().is_some_and(|it| it.contains(text));
    testkit::eventually(&format!("STATUS says {text:?}"), PATIENCE, || async {
        team.node.wait_object(&team.namespace, "relay/shop", has_text).await;
        let table = team.node.kubectl(&["get", "relay", "shop", "-n", &team.namespace]).await;
        table.contains(text).then_some(())
    })
    .await;
    eprintln!("STATUS says {text:?} after {:.0?}", begun.elapsed());
}

fn refused_login() -> String {
    format!("database refuses user {ROLE}: check Secret shop-db/password")
}

#[tokio::test]
async fn a_wrong_password_is_named() {
    let team = Team::new("a wrong password").await;
    let mut manifests = team.manifests(json!({"replicas": 1}));
    manifests[0] = team.secret("wrong");
    team.apply(&manifests).await;
    told(&team, &refused_login()).await;
    team.apply(&[team.secret("one")]).await;
    team.ready().await;
    let restarts = team.pods().await[0]["status"]["containerStatuses"][0]["restartCount"].clone();
    assert_eq!(restarts, 0, "a corrected password must not wait for the kubelet's back-off");
    let prober = team.probe().await;
    prober.delivered(20).await;
    team.finish(prober, 0).await;
}

#[tokio::test]
async fn a_stopped_database_is_named() {
    let team = Team::new("a stopped database").await;
    team.start(json!({"replicas": 1})).await;
    let prober = team.probe().await;
    prober.delivered(20).await;
    team.postgres.stop().await;
    told(&team, "Connection refused").await;
    team.postgres.start().await;
    told(&team, "Delivering").await;
    prober.delivered(20).await;
    team.finish(prober, IN_FLIGHT_MAX).await;
}

#[tokio::test]
async fn a_password_that_changes_under_running_workers_is_named() {
    let team = Team::new("a changed password").await;
    team.start(json!({"replicas": 1})).await;
    let prober = team.probe().await;
    prober.delivered(20).await;
    team.postgres.psql("postgres", &format!("ALTER ROLE {ROLE} PASSWORD 'two'")).await;
    let end = format!("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = '{ROLE}'");
    // A session that was just logging in with the old password is not listed yet, and one is enough for a worker.
    let end_sessions = async {
        loop {
            team.postgres.psql("postgres", &end).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    };
    let refusal = refused_login();
    tokio::select! {
        () = told(&team, &refusal) => {}
        () = end_sessions => {}
    }
    team.apply(&[team.secret("two")]).await;
    told(&team, "Delivering").await;
    prober.delivered(20).await;
    team.finish(prober, IN_FLIGHT_MAX).await;
}

#[tokio::test]
async fn all_workers_follow_their_secret_to_another_database() {
    let mut team = Team::new("a new address").await;
    let login = json!({
        "secretRef": {"name": "shop-app"}, "host": null, "port": null, "database": null, "username": null, "passwordFrom": null,
    });
    let mut secret = team.app_secret();
    team.apply(std::slice::from_ref(&secret)).await;
    team.start(json!({"replicas": 2, "database": {"postgres": login}})).await;

    let database = team.postgres.fresh_database_name().await;
    let owner = format!("ALTER DATABASE {database} OWNER TO {ROLE}; GRANT ALL ON SCHEMA public TO {ROLE}");
    team.postgres.psql(&database, &owner).await;
    secret["stringData"]["dbname"] = json!(database);
    team.apply(&[secret]).await;
    testkit::eventually("each worker has restarted once, and is ready", PATIENCE, || async {
        let has_moved = |pod: &Value| {
            let container = &pod["status"]["containerStatuses"][0];
            container["restartCount"] == 1 && container["ready"] == true
        };
        (team.pods().await.iter().filter(|pod| has_moved(pod)).count() == 2).then_some(())
    })
    .await;
    team.ready().await;
    team.db = crate::support::Db::postgres(team.postgres.url_of(&database)).await;
    let prober = team.probe().await;
    prober.delivered(20).await;
    told(&team, "Delivering").await;
    team.finish(prober, 0).await;
}

#[tokio::test]
async fn a_worker_behind_a_sidecar_reports_its_dead_letters() {
    let team = Team::new("a sidecar in first place").await;
    team.start(json!({"replicas": 1})).await;
    // As the webhook of a service mesh does it.
    let restricted = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let proxy = json!({"name": "proxy", "image": "local/pause:1", "securityContext": restricted});
    let patch = json!([{"op": "add", "path": "/spec/template/spec/containers/0", "value": proxy}]).to_string();
    team.node.kubectl(&["patch", "deployment/shop-relay", "-n", &team.namespace, "--type=json", "-p", &patch]).await;
    team.workers(1).await;
    assert_eq!(team.pods().await[0]["spec"]["containers"][0]["name"], "proxy");

    team.db.execute("INSERT INTO outbox (topic, payload, headers) VALUES ('order', '{}', '7')").await;
    team.node.wait_object(&team.namespace, "relay/shop", |relay| relay["status"]["dead"] == 1).await;
    team.leave().await;
}

/// A worker as the operator of another cluster runs it, on the same manifests.
struct OtherCluster {
    folder: tempfile::TempDir,
    management: u16,
}

impl OtherCluster {
    fn new(team: &Team) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let management = testkit::free_port();
        let http = json!({"port": testkit::free_port(), "managementPort": management});
        let mut manifests = team.manifests(json!({"http": http}));
        manifests.last_mut().unwrap()["metadata"]["uid"] = json!("uid-in-east");
        for (index, manifest) in manifests.iter_mut().enumerate() {
            manifest["metadata"]["namespace"] = json!(team.namespace);
            std::fs::write(folder.path().join(format!("{index}.json")), manifest.to_string()).unwrap();
        }
        Self { folder, management }
    }

    async fn start(&self) -> Process {
        let manifests = self.folder.path().to_str().unwrap();
        let worker: ProcessBuilder = Process::queuebox(["run", "-f", manifests, "--cluster-name", "east"]);
        let worker = worker.spawn();
        worker.wait_ready(&self.url("/readyz"), PATIENCE).await;
        worker
    }

    fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.management)
    }

    async fn stands_by(&self) {
        testkit::eventually("the other cluster stands by", PATIENCE, || async {
            let status: Value = reqwest::get(self.url("/status")).await.ok()?.json().await.ok()?;
            status["standBy"].as_str()?.contains(" works these tables").then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn two_clusters_on_one_database() {
    let team = Team::new("two clusters, one database").await;
    let other = OtherCluster::new(&team);
    let east = other.start().await;
    team.start(json!({"replicas": 2, "outbox": {"claimTimeout": "10s"}})).await;
    told(&team, &format!("standing by: Relay {}/shop of cluster east works these tables", team.namespace)).await;
    let prober = team.probe().await;
    prober.delivered(100).await;

    // The other cluster is lost.
    let lost = Instant::now();
    prober.under_load(east.kill9()).await;
    prober.delivered(1).await;
    let taken_over = lost.elapsed();
    told(&team, "Delivering").await;
    prober.delivered(100).await;

    // It comes back, stands by, and takes over on request.
    let east = other.start().await;
    other.stands_by().await;
    let pause = |paused: Value| {
        let patch = json!({"spec": {"paused": paused}}).to_string();
        let team = &team;
        async move {
            team.node.kubectl(&["patch", "relay/shop", "-n", &team.namespace, "--type=merge", "-p", &patch]).await;
        }
    };
    pause(json!(true)).await;
    testkit::eventually("the other cluster delivers", PATIENCE, || async {
        let status: Value = reqwest::get(other.url("/status")).await.ok()?.json().await.ok()?;
        status["standBy"].is_null().then_some(())
    })
    .await;
    prober.delivered(50).await;
    pause(Value::Null).await;
    told(&team, "standing by: ").await;
    prober.delivered(50).await;
    assert!(prober.under_load(east.terminate(PATIENCE)).await.success());
    told(&team, "Delivering").await;
    eprintln!("taken over {taken_over:.1?} after the loss of a cluster");
    team.finish(prober, IN_FLIGHT_MAX).await;
}
