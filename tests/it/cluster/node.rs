//! The node, the operator on it, and a team's namespace with a Relay: what these tests have in common.

use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use queuebox_testkit as testkit;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::io::AsyncWriteExt as _;

use crate::chart::{self, release};

/// Time limit for everything that tests wait for. Nothing should take so long.
pub const PATIENCE: Duration = Duration::from_secs(300);
/// Where pods reach this machine.
pub const HOST: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 1);
/// Namespace of the operator.
pub const SYSTEM: &str = "queuebox";

/// Compiles the Dockerfile's release profile without optimisation. Only flags override what it sets for single packages.
static QUICK: [(&str, &str); 3] =
    [("CARGO_BUILD_RUSTFLAGS", "-Copt-level=0"), ("CFLAGS", "-O0 -g0"), ("CXXFLAGS", "-O0 -g0")];

/// The running node.
#[derive(Debug, Clone)]
pub struct Node {
    folder: PathBuf,
    /// For reading objects. Waiting with `kubectl` would take the processor from the pods that a test waits for.
    api: reqwest::Client,
    /// Tag of the image with the built program.
    pub tag: String,
}

impl Node {
    /// The node that `tests/cluster/cluster up` started, with the image of the built program.
    pub async fn get() -> Node {
        testkit::init();
        let folder = std::env::var_os("CLUSTER_DIR")
            .map_or_else(|| testkit::workspace_root().join("target/cluster"), PathBuf::from);
        let config = folder.join("admin.kubeconfig");
        assert!(
            config.exists(),
            "no node runs: `./dev test gate-node node`, or `tests/cluster/cluster up` as root and then the test"
        );
        let binary = testkit::queuebox_binary();
        let built = std::fs::metadata(&binary).unwrap();
        let mut digest = Sha256::new_with_prefix(format!("{} {:?}", built.len(), built.modified().unwrap()));
        digest.update(std::fs::read(testkit::workspace_root().join("Dockerfile")).unwrap());
        let digest: String = digest.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect();
        // Helm would read digits alone as a number.
        let node = Node { api: api_client(&folder), folder, tag: format!("test-{digest}") };
        let _one_at_a_time = node.lock();
        node.load(&binary).await;
        node
    }

    /// Held by the test that loads the image or installs the operator, for all of them.
    fn lock(&self) -> std::fs::File {
        let lock = std::fs::File::create(self.folder.join("lock")).unwrap();
        lock.lock().unwrap();
        lock
    }

    /// The administrator's kubeconfig.
    pub fn config(&self) -> PathBuf {
        self.folder.join("admin.kubeconfig")
    }

    async fn load(&self, binary: &Path) {
        let marker = self.folder.join(format!("image-{}", self.tag));
        if marker.exists() {
            return;
        }
        let archive = tempfile::NamedTempFile::new_in(&self.folder).unwrap();
        let names = [self.tag.clone(), format!("{}-next", self.tag)].map(|tag| format!("queuebox/queuebox:{tag}"));
        // The tested program, in an image that follows the Dockerfile except for the compilation.
        self.image(archive.path(), &names, Some(binary)).await;
        std::fs::write(marker, "").unwrap();
    }

    /// Builds the image of the Dockerfile and loads it into the node. A given program is not compiled again.
    pub async fn image(&self, archive: &Path, names: &[String], binary: Option<&Path>) {
        let archive_name = archive.to_string_lossy();
        let mut arguments = vec!["image", &archive_name];
        arguments.extend(names.iter().map(String::as_str));
        let environment: Vec<(&str, &std::ffi::OsStr)> = match binary {
            Some(binary) => vec![("QUEUEBOX_IMAGE_BINARY", binary.as_os_str())],
            None => QUICK.iter().map(|(name, value)| (*name, std::ffi::OsStr::new(*value))).collect(),
        };
        self.cluster(&arguments, &environment).await;
        self.cluster(&["load", &archive_name], &[]).await;
    }

    /// Loads an image with PostgreSQL and Python under these names, because the node reaches no registry.
    pub async fn load_stand_in(&self, names: &[&str]) {
        let archive = tempfile::NamedTempFile::new_in(&self.folder).unwrap();
        let archive = archive.path().to_str().unwrap();
        self.cluster(&[&["stand-in", archive], names].concat(), &[]).await;
        self.cluster(&["load", archive], &[]).await;
    }

    async fn cluster(&self, arguments: &[&str], environment: &[(&str, &std::ffi::OsStr)]) {
        let mut command = std::process::Command::new(testkit::workspace_root().join("tests/cluster/cluster"));
        command.env("CLUSTER_DIR", &self.folder).args(arguments).envs(environment.iter().copied());
        output(command, None).await.unwrap_or_else(|error| panic!("cluster {arguments:?}: {error}"));
    }

    /// `kubectl`. An error contains its output.
    pub async fn try_kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        self.kubectl_with(arguments, None).await
    }

    /// `kubectl`. Panics with its output if it fails.
    pub async fn kubectl(&self, arguments: &[&str]) -> String {
        self.try_kubectl(arguments).await.unwrap_or_else(|error| panic!("kubectl {arguments:?}: {error}"))
    }

    async fn kubectl_with(&self, arguments: &[&str], input: Option<String>) -> Result<String, String> {
        let mut command = chart::tool("kubectl");
        command.env("KUBECONFIG", self.config()).args(arguments);
        output(command, input).await
    }

    /// `helm`. An error contains its output.
    pub async fn try_helm(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = chart::tool("helm");
        command.env("KUBECONFIG", self.config()).args(arguments);
        output(command, None).await
    }

    /// `helm`. Panics with its output if it fails.
    pub async fn helm(&self, arguments: &[&str]) -> String {
        self.try_helm(arguments).await.unwrap_or_else(|error| panic!("helm {arguments:?}: {error}"))
    }

    /// `helm upgrade --install` of the chart as release `queuebox`, with the built image.
    pub async fn release(&self, namespace: &str, tag: &str, more: &[&str]) {
        let (chart, tag) = (chart::chart(), format!("image.tag={tag}"));
        let chart = chart.to_string_lossy();
        let mut arguments =
            vec!["upgrade", "--install", "queuebox", &chart, "--namespace", namespace, "--create-namespace"];
        arguments.extend([chart::IMAGE, "--set", &tag, "--wait", "--timeout", "5m"]);
        arguments.push("--set=readinessProbe.periodSeconds=1");
        arguments.extend(more);
        self.helm(&arguments).await;
    }

    /// Removes the cluster-wide operator, if there is one.
    pub async fn uninstall(&self) {
        self.helm(&["uninstall", "queuebox", "--namespace", SYSTEM, "--ignore-not-found", "--wait"]).await;
        // It loses its rights before it can release its Lease, for whose end the next operator would wait.
        self.kubectl(&["delete", "leases", "--all", "-n", SYSTEM]).await;
    }

    /// Installs the chart as a release publishes it: packaged, with the image by its digest.
    pub async fn published_release(&self) {
        let _one_at_a_time = self.lock();
        let (name, digest) = &self.name_and_digest().await;
        let (image, _tag) = name.rsplit_once(':').unwrap();
        self.ctr(&["images", "tag", "--force", name, &format!("{image}@{digest}")]).await;
        let files = tempfile::tempdir().unwrap();
        let directory = files.path().to_str().unwrap();
        release::release(&testkit::workspace_root(), &["chart", release::VERSION, image, digest, directory]).unwrap();
        let chart = format!("{directory}/queuebox-{}.tgz", release::VERSION);
        let namespace = ["--namespace", SYSTEM, "--create-namespace"];
        self.helm(&[&["install", "queuebox", &chart, "--wait", "--timeout", "5m"], &namespace[..]].concat()).await;
    }

    /// The image of the built program, as the container runtime knows it.
    pub async fn name_and_digest(&self) -> (String, String) {
        let short_name = format!("/queuebox/queuebox:{}", self.tag);
        // containerd puts its default registry in front.
        let images = self.ctr(&["images", "ls", "--quiet"]).await;
        let name = images.lines().find(|name| name.ends_with(&short_name)).unwrap();
        let listed = self.ctr(&["images", "ls", &format!("name=={name}")]).await;
        let digest = listed.split_whitespace().find(|word| word.starts_with("sha256:")).unwrap();
        (name.to_owned(), digest.to_owned())
    }

    /// The container runtime's own client.
    pub async fn ctr(&self, arguments: &[&str]) -> String {
        let mut command = std::process::Command::new("ctr");
        command
            .arg("--address")
            .arg(self.folder.join("containerd.sock"))
            .args(["--namespace", "k8s.io"])
            .args(arguments);
        output(command, None).await.unwrap_or_else(|error| panic!("ctr {arguments:?}: {error}"))
    }

    /// The cluster-wide operator, installed if it is not.
    pub async fn operator(&self) {
        let _one_at_a_time = self.lock();
        let ready = r"jsonpath={.items[*].spec.template.spec.containers[0].image} {.items[*].status.readyReplicas}";
        let selector = "app.kubernetes.io/component=operator";
        let found = self.kubectl(&["get", "deployments", "-n", SYSTEM, "-l", selector, "-o", ready]).await;
        if !found.ends_with(&format!(":{} 1", self.tag)) {
            // The workers that an earlier test has left would be upgraded, and new Relays would start with their release.
            testkit::eventually("deleted namespaces are gone", PATIENCE, || async {
                let phases = self.kubectl(&["get", "namespaces", "-o", "jsonpath={.items[*].status.phase}"]).await;
                (!phases.contains("Terminating")).then_some(())
            })
            .await;
            self.release(SYSTEM, &self.tag, &[]).await;
            // It would start workers of its own version.
            testkit::eventually("the earlier operator is gone", PATIENCE, || async {
                (self.list(SYSTEM, "pod", selector).await.len() == 1).then_some(())
            })
            .await;
        }
    }

    /// Applies objects to a namespace, server-side.
    pub async fn try_apply(&self, namespace: &str, objects: &[Value]) -> Result<String, String> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
        let arguments = ["apply", "--server-side", "--force-conflicts", "-n", namespace, "-f", "-"];
        self.kubectl_with(&arguments, Some(list)).await
    }

    /// [`Node::try_apply`], which has to work.
    pub async fn apply(&self, namespace: &str, objects: &[Value]) {
        self.try_apply(namespace, objects).await.unwrap_or_else(|error| panic!("apply {objects:#?}: {error}"));
    }

    async fn read(&self, url: &str) -> reqwest::Result<Value> {
        self.api.get(url).send().await?.error_for_status()?.json().await
    }

    /// Waits until an object, such as `relay/shop`, exists, and returns it.
    pub async fn get_object(&self, namespace: &str, what: &str) -> Value {
        self.wait_object(namespace, what, |_| true).await
    }

    /// Objects of a kind with a selector.
    pub async fn list(&self, namespace: &str, kind: &str, selector: &str) -> Vec<Value> {
        let url = format!("{}?labelSelector={selector}", url(namespace, kind));
        let list = testkit::eventually_ok("the API server responds", PATIENCE, || self.read(&url)).await;
        list["items"].as_array().unwrap().clone()
    }

    /// Waits until an object is as it should be, and returns it.
    pub async fn wait_object(&self, namespace: &str, what: &str, enough: impl Fn(&Value) -> bool) -> Value {
        let (kind, name) = what.split_once('/').unwrap();
        let url = format!("{}/{name}", url(namespace, kind));
        let mut last = Value::Null;
        let looking = async {
            loop {
                if let Ok(object) = self.read(&url).await {
                    last = object;
                    if enough(&last) {
                        return;
                    }
                }
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        };
        if tokio::time::timeout(PATIENCE, looking).await.is_err() {
            self.report(namespace).await;
            panic!("{what} in {namespace} did not become as expected: {:#}", last["status"]);
        }
        last
    }

    /// Waits for a condition of the object's present generation.
    pub async fn wait_condition(&self, namespace: &str, what: &str, kind: &str, status: &str) -> Value {
        self.wait_object(namespace, what, |object| has_condition(object, kind, status)).await
    }

    /// What a user would check.
    pub async fn report(&self, namespace: &str) {
        for arguments in [
            vec!["get", "-n", namespace, "queuebox,deployments,replicasets,pods,configmaps", "-o", "wide"],
            vec!["get", "-n", namespace, "events", "--sort-by=.lastTimestamp"],
            vec!["get", "-n", namespace, "relays", "-o", "yaml"],
            vec!["logs", "-n", namespace, "-l", "queuebox.io/relay", "--tail=60", "--prefix"],
            vec!["logs", "-n", SYSTEM, "-l", "app.kubernetes.io/component=operator", "--tail=60"],
        ] {
            eprintln!(
                "--- kubectl {arguments:?}\n{}",
                self.try_kubectl(&arguments).await.unwrap_or_else(|error| error)
            );
        }
    }
}

/// A client with the administrator's certificate.
fn api_client(folder: &Path) -> reqwest::Client {
    let read = |name: &str| std::fs::read(folder.join("pki").join(name)).unwrap();
    let authority = reqwest::Certificate::from_pem(&read("ca.crt")).unwrap();
    let identity = reqwest::Identity::from_pem(&[read("admin.key"), read("admin.crt")].concat()).unwrap();
    reqwest::Client::builder().no_proxy().tls_certs_only([authority]).identity(identity).build().unwrap()
}

/// Address of the objects of a kind.
fn url(namespace: &str, kind: &str) -> String {
    let (group, plural) = match kind {
        "relay" | "source" | "destination" => ("apis/queuebox.io/v1alpha1", format!("{kind}s")),
        "deployment" => ("apis/apps/v1", format!("{kind}s")),
        "networkpolicy" => ("apis/networking.k8s.io/v1", "networkpolicies".to_owned()),
        "pod" | "service" | "configmap" => ("api/v1", format!("{kind}s")),
        _ => panic!("unsupported kind {kind:?}"),
    };
    format!("https://127.0.0.1:6443/{group}/namespaces/{namespace}/{plural}")
}

/// Whether the object, in its present generation, has this condition.
pub fn has_condition(object: &Value, kind: &str, status: &str) -> bool {
    let generation = &object["metadata"]["generation"];
    let conditions = object["status"]["conditions"].as_array();
    conditions.is_some_and(|conditions| {
        conditions
            .iter()
            .any(|it| it["type"] == kind && it["status"] == status && it["observedGeneration"] == *generation)
    })
}

/// Runs a command to its end. Returns standard output, or in case of an error all output.
pub async fn output(mut command: std::process::Command, input: Option<String>) -> Result<String, String> {
    command
        .stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = tokio::process::Command::from(command).kill_on_drop(true).spawn().unwrap();
    if let (Some(mut pipe), Some(input)) = (child.stdin.take(), input) {
        pipe.write_all(input.as_bytes()).await.unwrap();
    }
    let output = child.wait_with_output().await.unwrap();
    let (out, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if output.status.success() { Ok(out.into_owned()) } else { Err(format!("{out}{error}")) }
}

/// Tells how long a test took and what the prober found.
pub fn note(name: &str, started: Instant, text: &str) {
    eprintln!("{name}: {:.1} s, {text}", started.elapsed().as_secs_f64());
}
