//! The alerts and the dashboard of `deploy/monitoring`, evaluated by Prometheus.

use queuebox_testkit::{self as testkit, Answer, Process, Recorder};
use serde_json::{Value, json};

use super::{
    endpoints::with_printed_table,
    pull::{claim, receive, settle},
};
use crate::{
    chart::read,
    support::{Kind, OutboxRow, PATIENCE, World},
};

/// What the operator exports of a Relay with workers, and of one without.
const CONDITIONS: &str = r#"
queuebox_condition{kind="Relay",namespace="team",name="shop",type="Delivering",status="True",reason="Delivering"} 1
queuebox_condition{kind="Relay",namespace="team",name="asleep",type="Delivering",status="Unknown",reason="NoWorkers"} 1
"#;

struct Prometheus {
    _process: Process,
    client: reqwest::Client,
    url: String,
}

impl Prometheus {
    /// It scrapes a worker and an operator at these ports.
    fn start(world: &World, worker: u16, operator: u16) -> Prometheus {
        let targets = json!([
            { "targets": [format!("127.0.0.1:{worker}")], "labels": { "namespace": "team", "relay": "shop" } },
            { "targets": [format!("127.0.0.1:{operator}")] },
        ]);
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [testkit::workspace_root().join("deploy/monitoring/alerts.yaml")],
            "scrape_configs": [{ "job_name": "queuebox", "static_configs": targets }],
        });
        std::fs::write(world.folder().join("prometheus.json"), config.to_string()).unwrap();
        let address = format!("127.0.0.1:{}", testkit::free_port());
        let process = Process::program(testkit::on_path("prometheus").unwrap())
            .args(["--config.file=prometheus.json", "--storage.tsdb.path=samples", "--web.listen-address", &address])
            .dir(world.folder())
            .spawn();
        Prometheus { _process: process, client: reqwest::Client::new(), url: format!("http://{address}/api/v1/query") }
    }

    /// Waits until a query has series, and the sorted values of their `label` are as expected.
    async fn shows(&self, query: &str, label: &str, expected: &[&str]) {
        let variables = [("$namespace", "team"), ("$relay", ".+"), ("$__rate_interval", "1m"), ("$__range", "1h")];
        let query = variables.iter().fold(query.to_owned(), |query, (name, value)| query.replace(name, value));
        testkit::eventually_ok(&query, PATIENCE, || async {
            let request = self.client.post(&self.url).form(&[("query", &query)]);
            let response = async { request.send().await?.json::<Value>().await }.await.map_err(|it| it.to_string())?;
            let series = response["data"]["result"].as_array().cloned().unwrap_or_default();
            let mut values: Vec<&str> = series.iter().filter_map(|it| it["metric"][label].as_str()).collect();
            values.sort_unstable();
            if !series.is_empty() && values == expected { Ok(()) } else { Err(response.to_string()) }
        })
        .await;
    }
}

#[tokio::test]
async fn every_alert_passes_its_test() {
    let files = ["tests/alerts/minutes.yaml", "tests/alerts/hours.yaml"];
    let promtool = Process::program(testkit::on_path("promtool").unwrap()).dir(testkit::workspace_root());
    let (status, out, log) = promtool.args(["test", "rules"]).args(files).run(2 * PATIENCE).await;
    assert!(status.success(), "{out}{log}");
    let (alerts, tests) = (read("deploy/monitoring/alerts.yaml"), files.map(read).concat());
    for name in alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(tests.contains(&format!("\"{name}\"")), "{name} fires in no test of tests/alerts");
    }
}

#[tokio::test]
async fn the_dashboard_has_data_and_first_events_raise_alerts_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await)
        .await
        .routes(&[("webhook.*", &["customers"]), ("**", &["receiver"])])
        .relay(json!({
            "outbox": { "pendingGaugeInterval": "1s" },
            "inbox": { "forwarding": { "pendingGaugeInterval": "1s" } },
            "retention": { "outbox": { "maxAge": "1h" } },
        }))
        .source("hooks", json!({}))
        .source("tasks", json!({ "consumption": "pull", "topic": null }));
    let (worker, operator) = (world.start().await, Recorder::start().await);
    operator.answer_always(Answer::ok().header("content-type", "text/plain; version=0.0.4").body(CONDITIONS));
    // Prometheus never sees this counter at 0.
    assert_eq!(worker.post("hooks", "not JSON").await.status, 400);
    let prometheus = Prometheus::start(&world, worker.management, operator.port());
    prometheus.shows("queuebox_inbox_source_dead == 0", "source", &["hooks", "tasks"]).await;
    prometheus.shows("queuebox_destination_up == 1", "destination", &["customers", "receiver"]).await;
    prometheus
        .shows(
            r#"queuebox_outbox_destination_messages_total{destination="receiver"} == 0"#,
            "outcome",
            &["endpoint_failure", "failure", "success"],
        )
        .await;

    world.db.insert(OutboxRow::new("order", 1)).await;
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    for target in panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten() {
        prometheus.shows(target["expr"].as_str().unwrap(), "", &[]).await;
    }
    prometheus.shows(panels[0]["targets"][0]["expr"].as_str().unwrap(), "relay", &["asleep"]).await;
    let relays = dashboard["templating"]["list"][2]["query"].as_str().unwrap();
    prometheus.shows(relays.strip_prefix("query_result").unwrap(), "relay", &["asleep", "shop"]).await;
    let firing = r#"ALERTS{alertstate="firing"}"#;
    prometheus.shows(firing, "alertname", &["QueueBoxWebhooksRejected"]).await;

    world.receiver.answer_always(Answer::status(500));
    world.db.insert(OutboxRow::new("order", 2).max_attempts(1)).await;
    receive(&world.db, "tasks", &[Some("dies"), Some("hangs")]).await;
    settle(&world.db, "block", &claim(&world.db, "tasks", 2).await[0]).await;
    let (earlier, later) = (world.db.in_seconds(-3600), world.db.in_seconds(3600));
    let hangs =
        format!("UPDATE inbox SET claimed_at = {earlier}, lease_expires_at = {later} WHERE state = 'processing'");
    world.db.execute(&hangs).await;
    let all = ["QueueBoxDeadLetters", "QueueBoxInboxDeadLetters", "QueueBoxWebhooksRejected"];
    prometheus.shows(firing, "alertname", &all).await;
    prometheus.shows(r#"ALERTS{alertname="QueueBoxHandlerStuck"}"#, "state", &["running"]).await;
    drop(prometheus);
    world.finish().await;
}

#[tokio::test]
async fn a_source_is_down_until_its_secret_exists_on_postgres() {
    let secret = |key: &str| json!({ "secretKeyRef": { "name": "shop", "key": key } });
    let world = World::on(Kind::Postgres)
        .await
        .relay(
            json!({ "pod": { "env": [{ "name": "DATABASE_URL", "value": "" }] }, "http": { "shutdownDelay": "0s" } }),
        )
        .source("receiver", json!({ "http": { "auth": { "bearer": { "tokenFrom": secret("token") } } } }));
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let manifests = world.write_manifests(http, management);
    let arguments = ["run", "--cluster", "--address=127.0.0.1", "--secrets=.", "-f", manifests.to_str().unwrap()];
    let worker = crate::support::Worker::of(world.program(&arguments).spawn(), http, management);
    worker.ready().await;
    assert_eq!(worker.metric("queuebox_source_up", &[]).await, Some(0.0));
    assert_eq!(worker.metric("queuebox_destination_up", &[]).await, Some(1.0), "it only has the same name");
    std::fs::create_dir(world.folder().join("shop")).unwrap();
    std::fs::write(world.folder().join("shop/token"), testkit::CANARY).unwrap();
    worker.wait_metric("queuebox_source_up", &[], |up| up == 1.0).await;
    worker.process.terminate(PATIENCE).await;
    world.finish().await;
}
