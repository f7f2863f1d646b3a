//! Logins at a real Keycloak, with a client secret and with the tokens of a real Kubernetes API server.

use std::{collections::BTreeSet, time::Duration};

use queuebox_testkit::{self as testkit, CANARY, Kubernetes, Process};
use serde_json::{Value, json};

use crate::support::{Answered, Kind, OutboxRow, PATIENCE, World, number, text};

const GUIDE: &str = include_str!("../../../docs/guide/fleet.md");
const TOKEN_LIFETIME: Duration = Duration::from_secs(20);

struct Keycloak {
    home: tempfile::TempDir,
    port: u16,
    cluster: Kubernetes,
}

impl Keycloak {
    /// Unpacks it, with a realm that trusts the service account `default/shop`.
    async fn install() -> Self {
        let find = || Some(testkit::cache_dir().join("keycloak/keycloak.tar.gz")).filter(|it| it.exists());
        let (archive, home) = (testkit::installed("keycloak", find).unwrap(), tempfile::tempdir().unwrap());
        let unpack = Process::program("tar").args(["--strip-components=1", "-xzf"]).arg(archive).dir(home.path());
        assert!(unpack.run(PATIENCE).await.0.success());
        let cluster = testkit::private_kubernetes().await;
        let public_keys = json!({
            "metadata": { "name": "public-keys" },
            "roleRef": { "kind": "ClusterRole", "name": "system:service-account-issuer-discovery" },
            "subjects": [{ "kind": "Group", "name": "system:unauthenticated" }],
        });
        cluster.api("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", Some(public_keys)).await;
        let account = json!({ "metadata": { "name": "shop" } });
        cluster.api("POST", "/api/v1/namespaces/default/serviceaccounts", Some(account)).await;
        let realm = json!({
            "realm": "shop", "enabled": true, "accessTokenLifespan": TOKEN_LIFETIME.as_secs(),
            "identityProviders": [{ "alias": "cluster", "providerId": "kubernetes", "config": { "issuer": cluster.url() } }],
            "clients": [
                { "clientId": "by-secret", "serviceAccountsEnabled": true, "secret": CANARY },
                { "clientId": "by-assertion", "serviceAccountsEnabled": true, "clientAuthenticatorType": "federated-jwt",
                  "attributes": {
                      "jwt.credential.issuer": "cluster", "jwt.credential.sub": "system:serviceaccount:default:shop",
                  } },
            ],
        });
        std::fs::create_dir_all(home.path().join("data/import")).unwrap();
        std::fs::write(home.path().join("data/import/shop-realm.json"), realm.to_string()).unwrap();
        Self { home, port: testkit::free_port(), cluster }
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    async fn start(&self) -> Process {
        let server = Process::program(self.home.path().join("bin/kc.sh"))
            .args(["start-dev", "--http-host=127.0.0.1", "--import-realm", &format!("--http-port={}", self.port)])
            .arg(GUIDE.split('`').find(|it| it.starts_with("--features=")).unwrap())
            .arg(format!("--truststore-paths={}", self.cluster.ca_path().display()))
            .env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1")
            .spawn();
        server.wait_ready(&format!("{}/realms/shop", self.url()), Duration::from_secs(400)).await;
        server
    }

    /// What the kubelet would write into the file of this projection.
    async fn assertion(&self, projection: &Value) -> String {
        let spec =
            json!({ "audiences": [projection["audience"]], "expirationSeconds": projection["expirationSeconds"] });
        let path = "/api/v1/namespaces/default/serviceaccounts/shop/token";
        text(&self.cluster.api("POST", path, Some(json!({ "spec": spec }))).await["status"], "token").to_owned()
    }

    /// Waits until these messages have arrived at their first attempt. Returns their tokens, which must be valid.
    async fn accepts(&self, world: &World, ids: &[String]) -> BTreeSet<String> {
        let mut tokens = BTreeSet::new();
        for index in 0..ids.len() {
            let request = world.receiver.wait_for(index + 1, PATIENCE).await.remove(index);
            let token = request.header("authorization").strip_prefix("Bearer ").unwrap();
            let question = reqwest::Client::new()
                .post(format!("{}/realms/shop/protocol/openid-connect/token/introspect", self.url()))
                .basic_auth("by-secret", Some(CANARY))
                .header("content-type", "application/x-www-form-urlencoded");
            let found = Answered::of(question.body(format!("token={token}"))).await.json();
            assert!(found["active"] == true && found["client_id"] == request.header("x-topic"), "{found}");
            tokens.insert(token.to_owned());
        }
        for id in ids {
            assert_eq!(number(&world.db.wait_outbox(id, "sent").await, "attempt"), 0);
        }
        world.receiver.clear();
        tokens
    }
}

#[tokio::test]
async fn logins_go_on_through_rotation_expiry_and_a_restart() {
    let keycloak = Keycloak::install().await;
    let server = keycloak.start().await;
    let world = World::on(Kind::Sqlite).await;
    let manifests =
        GUIDE.split("```").find(|it| it.contains("clientAssertionFrom")).unwrap().trim_start_matches("yaml");
    let manifests = manifests
        .replace("https://login.example", &keycloak.url())
        .replace("https://warehouse.example/events", &world.receiver.url())
        .replace("/identity", world.folder().to_str().unwrap());
    let specs = manifests.split("---").map(|it| serde_saphyr::from_str::<Value>(it).unwrap()["spec"].take());
    let [relay, destination]: [Value; 2] = Vec::from_iter(specs).try_into().unwrap();
    let projection = &relay["pod"]["extraVolumes"][0]["projected"]["sources"][0]["serviceAccountToken"];
    let file = format!("{}/{}", text(&relay["pod"]["extraVolumeMounts"][0], "mountPath"), text(projection, "path"));
    let by_secret = json!({
        "tokenUrl": destination["http"]["auth"]["oauth2"]["tokenUrl"],
        "clientId": "by-secret", "clientSecretFrom": { "env": "CLIENT_SECRET" },
    });
    let world = world
        .env("CLIENT_SECRET", CANARY)
        .destination("warehouse", destination)
        .destination("receiver", json!({ "http": { "auth": { "oauth2": by_secret } } }))
        .routes(&[("by-assertion", &["warehouse"]), ("by-secret", &["receiver"])]);
    let insert = async |topics: &[&str]| world.db.insert_all(topics.iter().map(|it| OutboxRow::new(it, 1))).await;
    let both = ["by-assertion", "by-secret"];

    let for_another = keycloak.assertion(&json!({ "audience": "another", "expirationSeconds": 600 })).await;
    std::fs::write(&file, &for_another).unwrap();
    let worker = world.start().await;
    let waiting = insert(&both[..1]).await;
    worker.process.wait_output("Invalid token audience", PATIENCE).await;
    assert!(!worker.process.output().contains(&for_another));
    std::fs::write(&file, keycloak.assertion(projection).await).unwrap();
    let mut tokens = keycloak.accepts(&world, &waiting).await;

    // Tokens expire by Keycloak's clock, so these times have to pass.
    for _ in 0..TOKEN_LIFETIME.as_secs() + 5 {
        tokens.extend(keycloak.accepts(&world, &insert(&both).await).await);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert!(tokens.len() >= 4, "each client has had a second token");

    server.terminate(PATIENCE).await;
    tokio::time::sleep(TOKEN_LIFETIME).await;
    let waiting = insert(&both).await;
    worker.process.wait_output("sign-in failed, no connection", PATIENCE).await;
    let server = keycloak.start().await;
    assert!(keycloak.accepts(&world, &waiting).await.is_disjoint(&tokens));
    world.finish().await;
    // A kill would end only Keycloak's script, and leave its JVM running.
    server.terminate(PATIENCE).await;
}
