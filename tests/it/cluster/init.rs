//! The commands that `queuebox init --kubernetes` prints lead to a first message.

use std::{path::Path, process::Command};

use queuebox_testkit as testkit;

use super::{
    node::{HOST, PATIENCE, output},
    team::{ROLE, Team},
};
use crate::{chart, support::text};

/// Runs `init` and its commands in one shell, with real values instead of their examples.
async fn follow(team: &Team, options: &str) {
    let home = tempfile::tempdir().unwrap();
    let config = home.path().join("kubeconfig");
    std::fs::copy(team.node.config(), &config).unwrap();
    let (kubectl, program) = (chart::tool("kubectl"), testkit::queuebox_binary());
    let plugin = testkit::workspace_root().join("deploy/kubectl/kubectl-queuebox");
    let folders = [Path::new(kubectl.get_program()), &program, &plugin].map(|it| it.parent().unwrap().display());
    let path = format!("{}:{}:{}:{}", folders[0], folders[1], folders[2], std::env::var("PATH").unwrap());
    let shell = async |script: &str| {
        let mut command = Command::new("bash");
        command.args(["-eo", "pipefail", "-c", script]).current_dir(home.path());
        command.env("PATH", &path).env("KUBECONFIG", &config);
        output(command, None).await.unwrap_or_else(|error| panic!("{script}\n{error}"))
    };
    shell(&format!("kubectl config set-context --current --namespace={}", team.namespace)).await;
    let printed = shell(&format!("queuebox init --kubernetes {options}")).await;
    let commands: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let database = team.db.address.rsplit('/').next().unwrap();
    let login = format!("{ROLE}:one@{HOST}:{}/{database}", team.postgres.port());
    // A user is slower with the next command than the operator is with the Relay.
    let pause = "apply -f shop.yaml\nkubectl wait relay/shop --for=jsonpath='{.status.selector}' --timeout=2m";
    let script = commands.join("\n").replace("apply -f shop.yaml", pause);
    let script = script.replace("USER:PASSWORD@HOST:5432/DATABASE", &login);
    let script = script.replace("HOST/PATH", &format!("{HOST}:{}", team.receiver.port()));
    shell(&script.replace("--timeout=2m", &format!("--timeout={}s", PATIENCE.as_secs()))).await;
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
