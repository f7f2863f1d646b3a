//! `docs/guide/kubernetes.md` as a newcomer follows it: every command and statement, on a cluster that never saw QueueBox.

use std::{io::Write as _, os::unix::fs::PermissionsExt as _, path::Path, time::Instant};

use queuebox_testkit::{self as testkit, Recorder};
use serde_json::json;

use super::{
    installation::bare,
    node::{HOST, Node, PATIENCE, note},
    plugin::is_fine,
    terminal::Terminal,
};
use crate::{chart, docs::blocks};

const PAGE: &str = "docs/guide/kubernetes.md";
const DEMO: &str = "deploy/demo.yaml";

/// `docker build -t NAME .` and `docker push NAME`, on a machine without Docker and a node without a registry.
fn docker(file: &Path, node: &Node) {
    let cluster = testkit::workspace_root().join("tests/cluster/cluster");
    let script = format!(
        "#!/bin/sh -e\n[ \"$1\" = build ] || exit 0\n[ \"$2 $4\" = '-t .' ]\n\
         export CLUSTER_DIR={} QUEUEBOX_IMAGE_BINARY={}\n{cluster} image image.tar \"$3\"\n{cluster} load image.tar\n",
        node.config().parent().unwrap().display(),
        testkit::queuebox_binary().display(),
        cluster = cluster.display(),
    );
    std::fs::write(file, script).unwrap();
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// The words of an output, without the ages and the count of waiting messages, which differ from run to run.
fn words(output: &str) -> Vec<&str> {
    let varies = |word: &str| word.chars().all(|it| it.is_ascii_digit() || "ms".contains(it));
    output.split_whitespace().filter(|word| !varies(word)).collect()
}

/// The demo delivers its orders and payments, and its Source is at the address that `kubectl get` shows.
async fn judge_demo(terminal: &Terminal, shown: &str) {
    let url = shown.split_whitespace().find(|word| word.starts_with("http://")).unwrap();
    let post = format!(
        r#"import os, urllib.request as web
headers = {{"Authorization": "Bearer " + os.environ["TOKEN"], "Content-Type": "application/json"}}
web.urlopen(web.Request("{url}", b"{{\"id\": \"to-the-shown-url\"}}", headers))"#
    );
    terminal.run(&format!("kubectl exec deployment/demo-traffic -c payments -- python3 -c '{post}'")).await;
    testkit::eventually("the warehouse has orders and payments", PATIENCE, || async {
        let log = terminal.try_run("kubectl logs deployment/demo-warehouse").await.ok()?;
        let is_steady = ["order.created {", "payment-"].iter().all(|text| log.matches(text).count() >= 3);
        (is_steady && log.contains("to-the-shown-url")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_kubernetes_page_word_by_word() {
    let node = Node::get().await;
    bare(&node).await;
    node.load_stand_in(&["postgres:17", "python:3-alpine"]).await;
    let begun = Instant::now();
    let (addresses, rules) = (format!("127.0.0.1,{HOST}"), "host all all 0.0.0.0/0 scram-sha-256\n");
    let postgres = testkit::private_postgres_with(&[("listen_addresses", &addresses), ("pg_hba", rules)]).await;
    let receiver = Recorder::start_at(HOST).await;
    let namespace = testkit::unique("newcomer-");
    node.kubectl(&["create", "namespace", &namespace]).await;
    node.kubectl(&["label", "namespace", &namespace, "pod-security.kubernetes.io/enforce=restricted"]).await;
    let terminal = Terminal::open(&node, &namespace).await;
    docker(&terminal.file("docker"), &node);
    let page = chart::read(PAGE).replace(".default.svc", &format!(".{namespace}.svc"));
    let mut last_command = String::new();
    for (language, text) in blocks(&page) {
        match language {
            "sql" if text.contains("CREATE ROLE") => {
                for statement in text.lines() {
                    postgres.psql("postgres", statement).await;
                }
            }
            "sql" => {
                postgres.psql("shop", &text).await;
                receiver.wait_for(1, PATIENCE).await;
            }
            "yaml" => {
                let mut file = std::fs::File::options().append(true).open(terminal.file("shop.yaml")).unwrap();
                file.write_all(text.as_bytes()).unwrap();
            }
            // The output of the last command, once the operator has heard from the workers.
            "text" => {
                testkit::eventually(&text, PATIENCE, || async {
                    (words(&terminal.run(&last_command).await) == words(&text)).then_some(())
                })
                .await;
                if text.contains("demo-payments") {
                    judge_demo(&terminal, &text).await;
                }
            }
            "sh" => {
                for line in text.lines() {
                    // A worker on a busy machine may have something to explain for a moment.
                    testkit::eventually(line, PATIENCE, || async {
                        Some(terminal.run(line).await).filter(|said| !line.contains(" explain ") || is_fine(said))
                    })
                    .await;
                    // "edit it"
                    if line.starts_with("cp ") {
                        let database = format!("host: {HOST}\n      port: {}", postgres.port());
                        terminal.edit("shop.yaml", "host: shop-db.data.svc", &database);
                        terminal.edit("shop.yaml", "https://warehouse.example/events", &receiver.url_for("/events"));
                    }
                    line.clone_into(&mut last_command);
                }
            }
            other => panic!("a block of {other}"),
        }
    }
    let requests = receiver.wait_for(2, PATIENCE).await;
    assert_eq!(requests[0].json(), json!({"order": 7}));
    assert!(!requests[0].header("webhook-signature").is_empty(), "{:?}", requests[0].headers);
    assert_eq!((requests[1].header("x-source"), requests[1].header("x-topic")), ("payments", "order.paid"));
    note("docs/guide/kubernetes.md, word by word", begun, "the demo, a row and a webhook");
    node.kubectl(&["delete", "namespace", &namespace, "--wait=false"]).await;
}

/// So the test above follows the README too.
#[test]
fn the_readme_begins_with_lines_of_the_page_and_its_demo() {
    let (readme, followed) = (chart::read("README.md"), chart::read(PAGE) + &chart::read(DEMO));
    let first = &blocks(&readme)[..4];
    assert_eq!(Vec::from_iter(first.iter().map(|(language, _)| *language)), ["sql", "yaml", "sh", "text"]);
    for line in first.iter().flat_map(|(_, text)| text.lines()).filter(|line| !line.starts_with('#')) {
        assert!(followed.lines().any(|it| it == line), "neither {PAGE} nor {DEMO} has the line {line}");
    }
}
