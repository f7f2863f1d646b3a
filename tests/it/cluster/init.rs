//! The commands that `queuebox init --kubernetes` prints lead to a first message, and notice a blocked change.

use std::time::Duration;

use queuebox_testkit as testkit;

use super::{
    node::{HOST, PATIENCE},
    team::{ROLE, Team},
    terminal::Terminal,
};
use crate::{
    chart,
    support::{OutboxRow, text},
};

/// Runs `init` and its commands in one shell, with real values instead of their examples. Returns what `init` printed.
async fn follow(team: &Team, options: &str) -> (Terminal, String) {
    let terminal = Terminal::open(&team.node, &team.namespace).await;
    terminal.run("ln -s deploy/kubectl/kubectl-queuebox .").await;
    let printed = terminal.run(&format!("queuebox init --kubernetes {options}")).await;
    let commands: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let database = team.db.address.rsplit('/').next().unwrap();
    let login = format!("{ROLE}:one@{HOST}:{}/{database}", team.postgres.port());
    let script = commands.join("\n").replace("USER:PASSWORD@HOST:5432/DATABASE", &login);
    let script = script.replace("HOST/PATH", &format!("{HOST}:{}", team.receiver.port()));
    terminal.run(&patiently(&script)).await;
    (terminal, printed)
}

fn patiently(script: &str) -> String {
    script.replace("--timeout=2m", &format!("--timeout={}s", PATIENCE.as_secs()))
}

#[tokio::test]
async fn a_test_webhook_is_delivered() {
    let team = Team::new("queuebox init, webhooks").await;
    follow(&team, &format!("--job webhooks --url {}", team.receiver.url_for("/events"))).await;
    assert_eq!(team.receiver.wait_for(1, PATIENCE).await[0].header("x-topic"), "stripe.test");
    team.leave().await;
}

/// Workers can't start without the table of endpoints, so the plugin prepares the database in Jobs.
#[tokio::test]
async fn a_customer_on_a_private_address_is_tried_and_refused() {
    let team = Team::new("queuebox init, customers").await;
    follow(&team, "--job customer-webhooks").await;
    let failure = "SELECT max(last_error) AS error FROM outbox WHERE destination = 'shop-customers/1'";
    let row = team.db.wait_row(failure, |row| row["error"].is_string()).await;
    assert!(text(&row, "error").contains("no public address") && team.receiver.connections() == 0, "{row}");
    team.leave().await;
}

/// A change of a Destination leaves the Relay's generation as it is, so the Relay alone would still be ready.
#[tokio::test]
async fn the_advised_wait_fails_on_a_blocked_change() {
    let team = Team::new("kubectl wait in a pipeline").await;
    team.receiver.answer_with(|request| testkit::Answer::status(if request.path() == "/events" { 200 } else { 404 }));
    let (terminal, printed) = follow(&team, &format!("--job events --url {}", team.receiver.url_for("/events"))).await;
    let advice = printed.lines().map(str::trim).find(|line| line.starts_with("kubectl wait")).unwrap();
    for page in ["docs/guide/kubernetes.md", "docs/guide/upgrades.md"] {
        assert!(chart::read(page).contains(advice), "{page} lacks {advice}");
    }
    let db = team.db.clone();
    let traffic = tokio::spawn(async move {
        loop {
            db.insert(OutboxRow::new("order.created", 0)).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });
    team.receiver.wait_for(20, PATIENCE).await;
    let pipeline = format!("queuebox check -f shop.yaml\nkubectl apply -f shop.yaml\n{advice}");
    assert!(chart::read("docs/guide/upgrades.md").contains(&pipeline));

    terminal.edit("shop.yaml", "/events", "/evnets");
    let error = terminal.try_run(&pipeline).await.unwrap_err();
    assert!(error.contains("timed out waiting for the condition on destinations/"), "{error}");
    team.node.wait_condition(&team.namespace, "relay/shop", "Stalled", "True").await;

    terminal.edit("shop.yaml", "/evnets", "/events");
    terminal.run(&patiently(&pipeline)).await;
    traffic.abort();

    // Nothing that is left would get a new generation, so only the first command is sure to notice this.
    let manifests = std::fs::read_to_string(terminal.file("shop.yaml")).unwrap();
    let destination = manifests.split("---\n").find(|it| it.contains("kind: Destination")).unwrap();
    terminal.edit("shop.yaml", destination, "");
    let error = terminal.try_run(&pipeline).await.unwrap_err();
    assert!(error.contains("there is no Destination"), "{error}");
    team.leave().await;
}
