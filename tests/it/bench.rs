//! `queuebox bench` as a program: what it prints. Its figures are in `docs/guide/performance.md`.

use queuebox_testkit::{self as testkit, Process};
use serde_json::Value;

use crate::support::PATIENCE;

#[tokio::test]
async fn bench_prints_the_documented_json() {
    let url = testkit::postgres().await.url();
    let words =
        ["bench", "--suite", "null,claim-batch", "--messages", "600", "--output", "json", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites: Vec<&str> =
        report["suites"].as_array().unwrap().iter().map(|suite| suite["suite"].as_str().unwrap()).collect();
    assert_eq!(suites, ["null", "claim-batch"]);
    for suite in report["suites"].as_array().unwrap() {
        assert!(
            suite["messages_per_second"].as_f64().unwrap() > 0.0 && suite.get("cpu_us_per_message").is_some(),
            "{suite}"
        );
    }
    let (status, _, stderr) = Process::queuebox(["bench", "--suite", "speed"]).run(PATIENCE).await;
    assert_eq!(status.code(), Some(2));
    assert!(stderr.contains("unsupported value"), "{stderr}");
}

#[tokio::test]
async fn bench_needs_no_setting_of_pgbouncer() {
    let pooler = testkit::pgbouncer(&testkit::postgres().await, testkit::PoolMode::Transaction).await;
    let url = pooler.url_of("postgres");
    let words = ["bench", "--suite", "backlog,forward", "--messages", "90", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE * 3).await;
    assert!(status.success() && stdout.contains("forward"), "{stdout}{stderr}");
}

/// A suite fails by itself if a message is missing, repeated or out of order.
#[tokio::test]
async fn bench_measures_a_worker_process_under_each_workload() {
    let url = testkit::postgres().await.url();
    let wanted = "forward,fan-out,no-key,steady,idle,pull-hot,rates";
    let sizes = ["--messages", "90", "--messages-few", "16", "--keys", "8", "--idle-seconds", "1"];
    let words = ["bench", "--suite", wanted, "--output", "json", "--database-url", &url].into_iter().chain(sizes);
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    let names: Vec<&str> = suites.iter().map(|suite| suite["suite"].as_str().unwrap()).collect();
    assert_eq!(names[..7], ["forward", "fan-out", "no-key", "steady-bare", "steady", "idle", "pull-hot"]);
    assert_eq!(names[7..], ["rate-2", "rate-20", "rate-200"]);
    assert!(suites[8]["p95_ms"].as_f64().unwrap() > 0.0, "{report}");
    assert!(suites[5]["connections"].as_u64().unwrap() > 0, "{report}");
}

/// Only its owner delivers the messages of a lane, and a suite fails if one is missing.
#[tokio::test]
async fn bench_shares_the_lanes_among_several_workers() {
    let url = testkit::postgres().await.url();
    let sizes = "--workers 3 --messages 300 --messages-few 16 --keys 300 --rates 100";
    let words = ["bench", "--suite", "naive,null,backlog,rates", "--output", "json", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words.into_iter().chain(sizes.split(' '))).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    let workers: Vec<_> =
        suites.iter().map(|suite| (suite["suite"].as_str().unwrap(), suite["workers"].as_u64())).collect();
    assert_eq!(workers, [("naive", None), ("null", Some(3)), ("backlog", Some(3)), ("rate-100", Some(3))]);
    assert!(stderr.contains("note: --workers does not apply to naive"), "{stderr}");
}

#[tokio::test]
async fn bench_runs_on_sqlite_and_leaves_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}", directory.path().display());
    let wanted = ["claim-batch", "null", "latency", "forward", "fan-out", "no-key"];
    let (suites, sizes) = (wanted.join(","), ["--messages", "90", "--messages-few", "2", "--keys", "8"]);
    let words = ["bench", "--suite", &suites, "--output", "json", "--database-url", &url].into_iter().chain(sizes);
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    assert_eq!(suites.iter().map(|suite| suite["suite"].as_str().unwrap()).collect::<Vec<_>>(), wanted);
    assert!(suites.iter().all(|suite| suite["database_cpu_us_per_message"].is_null()), "{report}");

    let (status, _, stderr) =
        Process::queuebox(["bench", "--suite", "idle", "--database-url", &url]).run(PATIENCE).await;
    assert!(!status.success() && stderr.contains("needs PostgreSQL"), "{stderr}");
    let (status, _, stderr) =
        Process::queuebox(["bench", "--workers", "2", "--database-url", &url]).run(PATIENCE).await;
    assert!(!status.success() && stderr.contains("remove --workers"), "{stderr}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);

    let missing = format!("{url}/shop.db");
    let (status, _, stderr) = Process::queuebox(["bench", "--database-url", &missing]).run(PATIENCE).await;
    assert!(!status.success() && stderr.contains("must name an existing directory"), "{stderr}");
}

#[tokio::test]
async fn bench_measures_receivers_in_trouble_and_groups() {
    let url = testkit::postgres().await.url();
    let sizes = ["--messages", "90", "--keys", "8", "--receiver-seconds", "1", "--workers", "2"];
    let words = ["bench", "--suite", "import,outage,groups", "--output", "json", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words.into_iter().chain(sizes)).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    let names: Vec<&str> = suites.iter().map(|suite| suite["suite"].as_str().unwrap()).collect();
    assert_eq!(names, ["import", "outage", "groups-off", "groups"]);
    assert!(suites[0]["first_ms"].is_number() && suites[1]["delivered"] == 0, "{report}");
}

#[tokio::test]
async fn bench_measures_the_longest_wait_in_a_rollout() {
    let url = testkit::postgres().await.url();
    let words = ["bench", "--suite", "rollout", "--receiver-seconds", "1", "--output", "json", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    let names: Vec<&str> = suites.iter().map(|suite| suite["suite"].as_str().unwrap()).collect();
    assert_eq!(names, ["rollout-update", "rollout-scaling", "rollout-kill"]);
    // The messages of a killed worker wait for its lease, of which at least two thirds are left.
    assert!(suites[2]["max_ms"].as_f64().unwrap() > 5_000.0, "{report}");
}

#[tokio::test]
async fn bench_measures_bad_days() {
    let url = testkit::postgres().await.url();
    let sizes = "--messages 90 --held 90 --keys 8 --groups 3 --idle-seconds 1 --snapshot-seconds 1 --snapshot-rate 16";
    let wanted = "report,paused,discard,conditions,bare-updates";
    let words = ["bench", "--suite", wanted, "--output", "json", "--database-url", &url];
    let (status, stdout, stderr) = Process::queuebox(words.into_iter().chain(sizes.split(' '))).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    let names: Vec<&str> = suites.iter().map(|suite| suite["suite"].as_str().unwrap()).collect();
    assert_eq!(names.join(","), "report-off,report,paused,late-commit,discard,conditions-off,conditions,bare-updates");
    assert!(suites[3]["p50_ms"].is_number() && suites[4]["p50_ms"].is_number(), "{report}");
}

#[tokio::test]
async fn bench_measures_endpoints() {
    let (url, wanted) = (testkit::postgres().await.url(), "endpoints,endpoints-table,endpoints-failing");
    let sizes = ["--messages", "90", "--keys", "20", "--receiver-seconds", "1"];
    let words = ["bench", "--suite", wanted, "--output", "json", "--database-url", &url].into_iter().chain(sizes);
    let (status, stdout, stderr) = Process::queuebox(words).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let suites = serde_json::from_str::<Value>(&stdout).unwrap()["suites"].take();
    assert!(suites[0]["peak_sockets"].as_u64() > Some(3) && suites[3]["p99_ms"].is_number(), "{suites}");
}

#[tokio::test]
async fn bench_measures_each_shape_of_neighbours_at_two_sizes() {
    let url = testkit::postgres().await.url();
    let words = "bench --suite neighbours --keys 1 --receiver-seconds 1 --output json --database-url";
    let (status, stdout, stderr) = Process::queuebox(words.split(' ').chain([&*url])).run(PATIENCE * 6).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let suites = report["suites"].as_array().unwrap();
    assert_eq!(
        (suites.len(), &suites[0]["suite"], &suites[17]["suite"]),
        (18, &"huge-row-1".into(), &"restart-10".into())
    );
    assert!(
        suites.iter().all(|it| it["max_ms"].is_number() && it["buffers_per_message"].as_u64() > Some(0)),
        "{report}"
    );
}

#[tokio::test]
async fn bench_measures_kafka_with_many_and_few_keys() {
    let url = testkit::postgres().await.url();
    let words = "bench --suite kafka-keys --messages 60 --messages-few 16 --keys 20 --output json --database-url";
    let (status, stdout, stderr) = Process::queuebox(words.split(' ').chain([&*url])).run(PATIENCE * 3).await;
    assert!(status.success(), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let names: Vec<_> = report["suites"].as_array().unwrap().iter().map(|it| it["suite"].as_str().unwrap()).collect();
    assert_eq!(names, ["keys-20", "keys-60", "keys-10", "keys-1", "steady"].map(|case| format!("kafka-{case}")));
}
