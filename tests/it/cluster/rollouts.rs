//! A pipeline applies a team's manifests with `helm --wait`. A commit that starts but cannot work fails it, while
//! deliveries and webhooks go on, and the next good commit heals it.

use std::{sync::Arc, time::Instant};

use queuebox_testkit::{self as testkit, Authority, Recorder};
use serde_json::{Value, json};

use super::{
    layer,
    node::{HOST, has_condition},
    prober::{Prober, TOKEN},
    team::Team,
};

/// The positions in [`Team::manifests`].
const SECRET: usize = 0;
const SOURCE: usize = 1;
const DESTINATION: usize = 2;
const RELAY: usize = 3;

struct Pipeline {
    team: Team,
    good: Vec<Value>,
}

impl Pipeline {
    fn new(team: Team) -> Self {
        let mut good = team.manifests(json!({}));
        good[SECRET]["stringData"]["token"] = json!(TOKEN);
        let token = json!({"secretKeyRef": {"name": "shop-db", "key": "token"}});
        good[SOURCE]["spec"]["http"]["auth"] = json!({"bearer": {"tokenFrom": token}});
        Self { team, good }
    }

    async fn deploy(&self, manifests: &[Value]) -> Result<String, String> {
        let chart = tempfile::tempdir().unwrap();
        std::fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: shop, version: 1.0.0}").unwrap();
        std::fs::create_dir(chart.path().join("templates")).unwrap();
        for (index, manifest) in manifests.iter().enumerate() {
            std::fs::write(chart.path().join(format!("templates/{index}.yaml")), format!("{manifest:#}")).unwrap();
        }
        let (chart, namespace) = (chart.path().to_str().unwrap(), &self.team.namespace);
        let begun = Instant::now();
        let outcome =
            self.team.node.try_helm(&["upgrade", "--install", "shop", chart, "-n", namespace, "--wait"]).await;
        eprintln!("helm ended after {:.1?}: {:?}", begun.elapsed(), outcome.as_ref().err());
        outcome
    }

    async fn deploy_good(&self) {
        self.deploy(&self.good).await.unwrap();
        self.team.workers(1).await;
        self.team.ready().await;
    }

    /// Deploys the good manifests, then the same with another value of one field. Returns when that has failed.
    async fn fail(&self, manifest: usize, field: &str, value: Value, cause: &str) -> Prober {
        let team = &self.team;
        self.deploy_good().await;
        let prober = team.probe().await;
        prober.delivered(50).await;
        let old = team.pods().await.remove(0);
        let mut bad = self.good.clone();
        *bad[manifest].pointer_mut(field).unwrap() = value;
        self.deploy(&bad).await.unwrap_err();
        let relay = team.node.wait_condition(&team.namespace, "relay/shop", "Stalled", "True").await;
        let summary = relay["status"]["summary"].as_str().unwrap();
        assert!(summary.contains(cause), "{summary}");
        assert!(has_condition(&relay, "Ready", "False"), "{relay:#}");
        team.node.wait_condition(&team.namespace, "relay/shop", "Delivering", "True").await;
        prober.delivered(100).await;
        let is_old = |pod: &Value| {
            pod["metadata"]["uid"] == old["metadata"]["uid"] && pod["metadata"]["deletionTimestamp"].is_null()
        };
        assert!(team.pods().await.iter().any(is_old));
        prober
    }

    async fn heal(self, prober: Prober) {
        self.deploy_good().await;
        self.team.node.wait_condition(&self.team.namespace, "relay/shop", "Stalled", "False").await;
        prober.delivered(50).await;
        let rejections = prober.rejected_webhooks();
        eprintln!("rejected webhooks: {rejections:?}");
        // An overloaded node may store too slowly, or still send requests to a pod that stops. Senders repeat those.
        let is_overload = |it: &String| it.contains("Storage failed") || it.contains("shutting down");
        assert!(rejections.iter().all(is_overload));
        self.team.finish(prober, 0).await;
    }
}

#[tokio::test]
async fn a_wrong_key_of_a_secret() {
    let pipeline = Pipeline::new(Team::new("a wrong key of a Secret").await);
    let field = "/spec/http/auth/bearer/tokenFrom/secretKeyRef/key";
    let prober = pipeline.fail(SOURCE, field, json!("typo"), "Source hooks: Secret shop-db/typo has no value").await;
    pipeline.heal(prober).await;
}

#[tokio::test]
async fn a_destination_with_a_wrong_port() {
    let pipeline = Pipeline::new(Team::new("a wrong port").await);
    let url = json!(format!("http://{HOST}:{}/events", testkit::free_port()));
    let prober = pipeline.fail(DESTINATION, "/spec/http/url", url, "Destination receiver: ").await;
    pipeline.heal(prober).await;
}

/// The prober goes on sending to the old port.
#[tokio::test]
async fn a_wrong_route_next_to_a_new_port_for_webhooks() {
    let pipeline = Pipeline::new(Team::new("a wrong route and a new port").await);
    let mut spec = pipeline.good[RELAY]["spec"].clone();
    spec["http"] = json!({"port": 8282});
    spec["routes"][0]["topics"] = json!(["typo.**"]);
    let prober = pipeline.fail(RELAY, "/spec", spec, "the old workers keep running").await;
    let team = &pipeline.team;
    let source = team.node.get_object(&team.namespace, "source/hooks").await;
    assert_eq!(source["status"]["url"], format!("http://shop-relay.{}.svc:8080/inbox/hooks", team.namespace));
    let service = team.node.get_object(&team.namespace, "service/shop-relay").await;
    assert_eq!(service["spec"]["ports"][0]["port"], 8080);
    pipeline.heal(prober).await;
}

#[tokio::test]
async fn an_image_without_the_ca() {
    let (mut team, authority) = (Team::new("an image without the CA").await, Authority::new());
    let tls = authority.server_config(&authority.issue("receiver", &format!("IP:{HOST}"), 1));
    team.receiver = Arc::new(Recorder::start_tls_at(HOST, tls).await);
    let with_ca = layer::add_file(&team.node, "etc/ssl/certs/ca-certificates.crt", &authority.ca_pem()).await;
    let without = json!(format!("queuebox/queuebox:{}", team.node.tag));
    let mut pipeline = Pipeline::new(team);
    pipeline.good[RELAY]["spec"]["pod"] = json!({"image": with_ca});
    let prober = pipeline.fail(RELAY, "/spec/pod/image", without, "UnknownIssuer").await;
    pipeline.heal(prober).await;
}
