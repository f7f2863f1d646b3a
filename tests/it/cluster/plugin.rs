//! `kubectl queuebox`, the plugin of `deploy/kubectl`.

use queuebox_testkit as testkit;
use serde_json::json;
use tokio::io::AsyncBufReadExt as _;

use super::{
    node::{PATIENCE, output},
    team::Team,
};
use crate::chart;

/// Whether `explain` names no cause. Which of the two it says depends on whether a message is due at that moment.
pub fn is_fine(explained: &str) -> bool {
    explained.contains("Messages are being delivered") || explained.contains("Nothing is blocking messages")
}

#[tokio::test]
async fn the_kubectl_plugin() {
    let team = Team::new("kubectl queuebox").await;
    let routes = json!([{"topics": ["order.*", "hook.*"], "destinations": ["receiver"]}]);
    let image = format!("queuebox/queuebox:{}", team.node.tag);
    let command = ["sh", "-c", "trap exit TERM; sleep infinity & wait"];
    let pod = json!({"sidecars": [{"name": "proxy", "image": image, "command": command}]});
    team.start(json!({"replicas": 1, "routes": routes, "admin": {"enabled": true, "insecure": true}, "pod": pod}))
        .await;
    let prober = team.probe().await;
    prober.delivered(50).await;
    let config = team.node.config();
    let kubectl = chart::tool("kubectl");
    let path = format!(
        "{}:{}",
        std::path::Path::new(kubectl.get_program()).parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    let plugin = |arguments: &[&str]| {
        let script = testkit::workspace_root().join("deploy/kubectl/kubectl-queuebox");
        let mut command = std::process::Command::new(script);
        command.env("PATH", &path).env("KUBECONFIG", &config).args(["-n", &team.namespace]).args(arguments);
        async move { output(command, None).await }
    };
    // For what a worker reports of itself, which lags and depends on the load of the machine.
    let says = async |arguments: &[&str], is_expected: fn(&str) -> bool| {
        testkit::eventually_ok(&arguments.join(" "), PATIENCE, || async {
            plugin(arguments).await.and_then(|said| if is_expected(&said) { Ok(()) } else { Err(said) })
        })
        .await;
    };
    says(&["status", "shop"], |it| it.contains("Database postgres") && it.contains("| destination | receiver | http"))
        .await;
    says(&["explain", "shop"], is_fine).await;
    says(&["logs", "shop", "--tail=-1"], |it| it.contains("ready: inbox on")).await;

    // Deliveries as they happen, until it is stopped.
    let script = testkit::workspace_root().join("deploy/kubectl/kubectl-queuebox");
    let mut followed = tokio::process::Command::new(script)
        .env("PATH", &path)
        .env("KUBECONFIG", &config)
        .args(["-n", &team.namespace, "tail", "shop"])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = tokio::io::BufReader::new(followed.stdout.take().unwrap()).lines();
    let delivery = async {
        while let Some(line) = lines.next_line().await.unwrap() {
            if line.contains(" sent ") {
                return line;
            }
            eprintln!("{line}");
        }
        panic!("tail has ended");
    };
    let line = tokio::time::timeout(PATIENCE, delivery).await.unwrap();
    assert!(line.contains(" -> receiver "), "{line}");
    let pid = followed.id().unwrap().to_string();
    tokio::process::Command::new("kill").arg(pid).status().await.unwrap();
    followed.wait().await.unwrap();
    // What it started holds the other end.
    while tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().is_some() {}

    // The console of the Relay, and the operator's page. Each command forwards until it is stopped.
    for (arguments, text) in
        [(vec!["console", "shop"], "Destinations"), (vec!["console"], "kubectl queuebox console shop")]
    {
        let mut command =
            tokio::process::Command::new(testkit::workspace_root().join("deploy/kubectl/kubectl-queuebox"));
        // The operator is in another namespace.
        let namespace = (arguments.len() > 1).then_some(["-n", &team.namespace]);
        command.env("PATH", &path).env("KUBECONFIG", &config).args(namespace.into_iter().flatten()).args(arguments);
        let mut forward = command.stdout(std::process::Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut lines = tokio::io::BufReader::new(forward.stdout.take().unwrap()).lines();
        let address = tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
        testkit::eventually_ok(&format!("{address} shows {text:?}"), PATIENCE, || async {
            let page = async { reqwest::get(&address).await?.text().await }.await.map_err(|error| error.to_string())?;
            if page.contains(text) { Ok(()) } else { Err(page) }
        })
        .await;
        forward.kill().await.unwrap();
    }
    let refused = plugin(&["console", "nobody"]).await.unwrap_err();
    assert!(refused.contains("\"nobody\" not found"), "{refused}");

    plugin(&["pause", "shop", "receiver"]).await.unwrap();
    says(&["explain", "shop"], |it| it.contains("Destination receiver paused")).await;
    let explained = plugin(&["explain", "shop"]).await.unwrap();
    let advised =
        explained.split('`').find_map(|part| part.strip_prefix("kubectl queuebox resume ")).expect(&explained);
    plugin(&Vec::from_iter(["resume"].into_iter().chain(advised.split(' ')))).await.unwrap();
    prober.delivered(50).await;

    // A message without a route is a dead letter. It is listed, and discarded on request.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"from": "a local file"}"#).unwrap();
    let file = file.path().to_str().unwrap();
    // Neither a shell, JSON nor Kubernetes may change it.
    let key = "a \"b\" 'c' \\n\t$(KUBERNETES_PORT) $$ é";
    plugin(&["send", "shop", "nobody.wants", "--key", key, "--payload", &format!("@{file}")]).await.unwrap();
    let user = team.node.kubectl(&["auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"]).await;
    says(&["logs", "shop", "--tail=-1"], |it| it.contains(r#""command":"send","user":""#)).await;
    says(&["dead-letters", "shop"], |it| it.contains("no_route")).await;
    let tried = plugin(&["dead-letters", "shop", "replay", "--code", "no_route", "--dry-run"]).await.unwrap();
    assert!(tried.starts_with("1 message "), "{tried}");
    let listed = plugin(&["dead-letters", "shop", "list", "--output", "json"]).await.unwrap();
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let id = listed["items"][0]["id"].as_str().unwrap();
    for (arguments, text) in [
        (&["dead-letters", "shop", "show", id][..], "a local file"),
        (&["doctor", "shop"], "destination receiver: connected"),
        (&["upgrade", "status"], image.as_str()),
        (&["dead-letters", "shop", "discard", "--code", "no_route", "--dry-run"], "1 message "),
    ] {
        let said = plugin(arguments).await.unwrap();
        assert!(said.contains(text), "{arguments:?}: {said}");
    }
    let gone = plugin(&["dead-letters", "shop", "discard", "--code", "no_route"]).await.unwrap();
    assert!(gone.starts_with("1 message discarded"), "{gone}");

    plugin(&["pause", "shop"]).await.unwrap();
    team.node.wait_condition(&team.namespace, "relay/shop", "Paused", "True").await;
    testkit::eventually("no worker is left", PATIENCE, || async { team.pods().await.is_empty().then_some(()) }).await;
    let refused = plugin(&["console", "shop"]).await.unwrap_err();
    assert!(refused.contains("no worker that is ready"), "{refused}");

    // Without a worker, commands run in Jobs.
    let payload = format!("--payload=@{file}");
    let send = ["send", "shop", "nobody.wants", "--key", key, &payload, "--output=json"];
    let (sent, taken_over, without_image) = tokio::join!(
        plugin(&send),
        plugin(&["takeover", "shop", "--job", "--sent", " "]),
        plugin(&["migrate", "shop", "--image", "Not An Image"]),
    );
    // The warning about its topic is not part of the output.
    let sent: serde_json::Value = serde_json::from_str(&sent.unwrap()).unwrap();
    let id = sent["id"].as_str().unwrap();
    let row = team.db.outbox(id).await;
    assert_eq!([&row["key"], &row["payload"]["from"]], [key, "a local file"]);
    assert!(taken_over.unwrap_err().contains("use all, none, or an SQL condition"));
    assert!(without_image.unwrap_err().contains("cannot start: InvalidImageName"));
    assert!(plugin(&["dead-letters", "shop", "export"]).await.unwrap_err().contains("add --job"));
    plugin(&["erase", "shop", "--key", key, "--confirm"]).await.unwrap();
    let row = team.db.outbox(id).await;
    assert!(row["last_error"].as_str().unwrap().contains(&format!("user {user:?}")), "{row}");
    plugin(&["resume", "shop"]).await.unwrap();
    team.ready().await;
    prober.delivered(50).await;
    team.finish(prober, 0).await;
}
