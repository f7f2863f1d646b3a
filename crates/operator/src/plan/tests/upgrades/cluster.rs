//! A cluster in memory: the real plans and the real fleet, with a model of Deployments, their pods and the rollout check.

use queuebox_api::status::{CONFIRMED_AFTER, Part};

use super::super::{outages::REFUSED, *};
use crate::plan::{fleet::Fleet, object_view::sorted};

/// An image that cannot be pulled.
pub const BAD: &str = "bad";
/// An image that starts, but cannot connect to receivers with a private CA.
pub const NO_CA: &str = "no-ca";
/// No receiver listens on it.
pub const WRONG_PORT: u16 = 4_430;
/// No message has it. New workers notice that only next to workers that have delivered.
pub const WRONG_TOPIC: &str = "mistyped";

/// What keeps new pods of a namespace from starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lack {
    Quota,
    Node,
    /// The kubelet gives no reason for a volume that it cannot mount.
    Volume,
    /// A node has evicted the first new pod, and the next one does not start.
    Disk,
}

/// The pods of one template.
#[derive(Debug, Clone)]
struct ReplicaSet {
    template: String,
    image: String,
    created: i64,
    /// `None` until the kubelet has tried.
    is_ready: Option<bool>,
    config: String,
    is_forced: bool,
    has_wrong_topic: bool,
    has_delivered: bool,
    is_blocked: bool,
    /// Its workers can connect to the Destination.
    connects: bool,
    has_database: bool,
    /// Since when its workers cannot connect although running ones can.
    differs_since: Option<i64>,
}

/// A Relay, by default in a namespace of its own.
pub struct Team {
    pub observed: Observed,
    /// Whether new workers can log in. Those that run keep their connections.
    pub has_password: bool,
    pub needs_ca: bool,
    pub is_busy: bool,
    pub is_receiver_down: bool,
    pub shared_namespace: Option<&'static str>,
    pub lacks: Option<Lack>,
    /// Its namespace is deleted, or the operator has lost its rights there.
    pub is_unreadable: bool,
    /// The reasons of its Events.
    pub events: Vec<String>,
    memory: Memory,
    sets: Vec<ReplicaSet>,
    /// The last template that workers have checked, if it is blocked. They keep it in the database.
    verdict: Option<String>,
    /// The checked manifests, which would be most of the time of a world. `None` after a change.
    outcome: Option<Outcome>,
}

pub struct Cluster {
    pub teams: Vec<Team>,
    pub settings: Settings,
    pub second: i64,
    /// Whether configurations depend on the release, so that they must be checked in each plan.
    has_defaults: bool,
    fleet: Fleet,
}

impl ReplicaSet {
    fn is_good(&self) -> bool {
        self.connects && !self.has_wrong_topic
    }
}

impl Team {
    pub fn new(spec: Value) -> Self {
        let observed = Observed {
            subject: Some((Kind::Relay, "shop".into())),
            trial: Duration::from_secs(20),
            ..namespace(relay(spec))
        };
        Self {
            observed,
            has_password: true,
            needs_ca: false,
            is_busy: false,
            is_receiver_down: false,
            shared_namespace: None,
            lacks: None,
            is_unreadable: false,
            events: Vec::new(),
            memory: Memory::default(),
            sets: Vec::new(),
            verdict: None,
            outcome: None,
        }
    }

    pub fn without_password(self) -> Self {
        Self { has_password: false, ..self }
    }

    pub fn set(&mut self, field: &str, value: Value) {
        self.observed.relays[0].body["spec"][field] = value;
        self.observed.relays[0].metadata.generation = Some(self.relay().generation() + 1);
        self.outcome = self.outcome.take().filter(|_| ["replicas", "paused", "autoscaling"].contains(&field));
    }

    /// Changes the port of its Destination.
    pub fn commit(&mut self, port: u16) {
        self.observed.destinations[0].body["spec"]["http"]["url"] = json!(format!("https://out.example:{port}/"));
        self.outcome = None;
    }

    /// Whether the manifests in its Deployment have [`WRONG_PORT`].
    pub fn has_wrong_port(&self) -> bool {
        self.manifests().contains(&format!(":{WRONG_PORT}/"))
    }

    fn manifests(&self) -> &str {
        let name = self.deployment().text("/spec/template/spec/volumes/0/configMap/name");
        let map = self.observed.owned(Owned::ConfigMap).iter().find(|it| it.name() == name).unwrap();
        map.at("/data")[group::FILE].as_str().unwrap()
    }

    /// Whether it has ready workers, and they reach the receiver.
    pub fn can_deliver(&self) -> bool {
        self.running().is_some() && self.sets.iter().all(|it| it.is_ready != Some(true) || it.is_good())
    }

    pub fn relay(&self) -> &ObjectView {
        &self.observed.relays[0]
    }

    pub fn deployment(&self) -> &ObjectView {
        &self.observed.owned[&Owned::Deployment][0]
    }

    pub fn image(&self) -> &str {
        self.deployment().text("/spec/template/spec/containers/0/image")
    }

    /// The templates of its pods.
    pub fn templates(&self) -> Vec<String> {
        self.sets.iter().map(|it| it.template.clone()).collect()
    }

    /// The template of its ready workers.
    pub fn ready_template(&self) -> Option<String> {
        self.sets.iter().find(|it| it.is_ready == Some(true)).map(|it| it.template.clone())
    }

    /// The image of its ready workers.
    pub fn running(&self) -> Option<&str> {
        self.sets.iter().find(|it| it.is_ready == Some(true)).map(|it| it.image.as_str())
    }

    /// Whether every pod that it has was tried, and none is ready.
    pub fn is_down(&self) -> bool {
        !self.sets.is_empty() && self.sets.iter().all(|it| it.is_ready == Some(false))
    }

    fn report_of(&self, set: &ReplicaSet) -> Option<WorkerStatus> {
        if set.is_ready == Some(true) {
            let mut status = working("Up", 0, 0.0);
            status["destinations"][0]["recent"] = json!({"delivered": u8::from(set.has_delivered)});
            return Some(typed(status));
        }
        let (reason, part) = if set.connects {
            (r#"no route for topic "order.paid""#, Part::Routes("order.paid".into()))
        } else {
            ("Destination out: refused", Part::Destination("out".into()))
        };
        let cause = json!({"kind": "RolloutBlocked", "reason": reason, "blames": [part]});
        set.is_blocked.then(|| typed(json!({"causes": [cause]})))
    }

    fn start_workers(&mut self, second: i64) {
        let running = || self.sets.iter().filter(|it| it.is_ready == Some(true));
        let has_running = running().next().is_some();
        let running_connect = running().any(|it| it.connects);
        let knows_topics = self.sets.iter().any(|it| it.has_delivered);
        for set in self.sets.iter_mut().filter(|it| it.is_ready != Some(true)) {
            let starts = self.has_password && set.image != BAD;
            set.is_ready = Some(starts);
            if !starts || set.is_forced {
                continue;
            }
            set.has_database = true;
            let has_obstacle = !set.connects && running_connect;
            set.differs_since = has_obstacle.then(|| set.differs_since.unwrap_or(second));
            set.is_blocked |=
                set.differs_since.is_some_and(|since| second.abs_diff(since) >= CONFIRMED_AFTER.as_secs())
                    || (set.has_wrong_topic && knows_topics)
                    || self.verdict.as_ref() == Some(&set.template);
            set.is_ready = Some(!has_obstacle && !set.is_blocked);
            if has_running {
                self.verdict = set.is_blocked.then(|| set.template.clone());
            }
        }
        for set in &mut self.sets {
            set.has_delivered |= self.is_busy && set.is_ready == Some(true) && set.is_good();
        }
    }

    /// The pods that its Deployment asks for.
    fn wanted_set(&self, created: i64) -> ReplicaSet {
        // Kubernetes reads none of the operator's annotations.
        let bare = ObjectView::from(json!({"spec": self.deployment().spec()}));
        let live = DeploymentView::new(&bare);
        let fails = self.is_receiver_down || self.has_wrong_port() || (self.needs_ca && self.image() == NO_CA);
        ReplicaSet {
            template: names::digest(&sorted(live.stored_template()).to_string(), 10),
            image: self.image().to_owned(),
            created,
            is_ready: None,
            config: live.config_hash().unwrap().to_owned(),
            is_forced: live.is_forced(),
            has_wrong_topic: self.manifests().contains(WRONG_TOPIC),
            has_delivered: false,
            is_blocked: false,
            connects: !fails,
            has_database: false,
            differs_since: None,
        }
    }

    /// One step of the Deployment controller and the kubelet.
    pub fn run_pods(&mut self, second: i64) {
        let wanted = self.deployment().number("/spec/replicas");
        let set = self.wanted_set(second);
        let template = set.template.clone();
        if self.lacks.is_none() {
            self.start_workers(second);
        }
        if !self.sets.iter().any(|it| it.template == template) {
            self.sets.push(set);
        }
        let current = self.sets.iter().find(|it| it.template == template).unwrap().clone();
        let is_done = current.is_ready == Some(true);
        // Old pods stay until new ones are ready. Of several old sets, Kubernetes removes those that are not ready.
        let old = self.sets.iter().filter(|it| it.template != template).max_by_key(|it| it.is_ready == Some(true));
        let old = old.filter(|_| !is_done).cloned();
        let is_overdue = !is_done && second - current.created >= 600;
        self.sets = if wanted == 0 { Vec::new() } else { old.into_iter().chain([current]).collect() };
        let (surge, ready) = (self.sets.len() > 1, if self.running().is_some() { wanted } else { 0 });
        let reason = if is_overdue { "ProgressDeadlineExceeded" } else { "ReplicaSetUpdated" };
        let deployment = &mut self.observed.owned.get_mut(&Owned::Deployment).unwrap()[0];
        deployment.body["status"] = json!({
            "observedGeneration": deployment.generation(), "replicas": wanted + i64::from(surge),
            "updatedReplicas": if surge { 1 } else { wanted }, "readyReplicas": ready, "availableReplicas": ready,
            "conditions": [{"type": "Progressing", "reason": reason}],
        });
        let is_refused = |set: &ReplicaSet| self.lacks == Some(Lack::Quota) && set.is_ready.is_none();
        if self.sets.iter().any(is_refused) {
            let status = &mut deployment.body["status"];
            status["replicas"] = json!(ready);
            status["updatedReplicas"] = json!(0);
            let failure = json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"});
            status["conditions"].as_array_mut().unwrap().push(failure);
        }
        self.observed.pods = self.sets.iter().filter(|it| !is_refused(it)).map(|it| pod(it, self.lacks)).collect();
        for set in self.sets.iter().filter(|it| self.lacks == Some(Lack::Disk) && it.is_ready.is_none()) {
            let status = typed(json!({"phase": "Failed", "reason": "Evicted"}));
            self.observed.pods.push(Pod { status, ..pod(set, None) });
        }
        self.store_replica_sets(&template);
        let sample =
            |set: &ReplicaSet| Some(Sample { pod: set.template.clone(), at: at(second), status: self.report_of(set)? });
        let samples = self.sets.iter().filter_map(sample).collect();
        self.observed.samples.insert("uid-shop".into(), samples);
    }

    /// Gives the current template the newest revision, and keeps two earlier ones without pods.
    fn store_replica_sets(&mut self, current: &str) {
        let deployment = &mut self.observed.owned.get_mut(&Owned::Deployment).unwrap()[0];
        let stored = &mut self.observed.replica_sets;
        let revision = stored.last().map_or(1, |newest| {
            let revision: u32 = newest.annotation(names::REVISION_ANNOTATION).unwrap().parse().unwrap();
            revision + u32::from(newest.name() != current)
        });
        deployment
            .metadata
            .annotations
            .as_mut()
            .unwrap()
            .insert(names::REVISION_ANNOTATION.into(), revision.to_string());
        let template = deployment.at("/spec/template");
        let generation = stored.iter().find(|it| it.name() == current).map_or(1, ObjectView::generation);
        let metadata = json!({
            "name": current, "generation": generation, "labels": template["metadata"]["labels"],
            "annotations": deployment.metadata.annotations,
        });
        stored.retain(|it| it.name() != current);
        stored.push(json!({"metadata": metadata, "spec": {"selector": {}, "template": template}}).into());
        for object in stored.iter_mut() {
            let set = self.sets.iter().find(|it| it.template == object.name());
            let pods = i64::from(set.is_some());
            let ready = i64::from(set.is_some_and(|it| it.is_ready == Some(true)));
            object.metadata.generation = Some(object.generation().max(1 + pods));
            object.body["spec"]["replicas"] = json!(pods);
            object.body["status"] = json!({"replicas": pods, "readyReplicas": ready});
        }
        if self.sets.len() <= 1 {
            stored.drain(..stored.len().saturating_sub(3));
        }
    }
}

fn pod(set: &ReplicaSet, lacks: Option<Lack>) -> Pod {
    let mut container = match set.is_ready {
        Some(true) => json!({"ready": true}),
        None => json!({"state": {"waiting": {"reason": "ContainerCreating"}}}),
        Some(false) if set.has_database => json!({"ready": false}),
        Some(false) if set.image == BAD => json!({"state": {"waiting": {"reason": "ImagePullBackOff"}}}),
        Some(false) => json!({
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"reason": "Error", "message": REFUSED}},
        }),
    };
    container["name"] = json!(names::CONTAINER);
    let metadata = json!({
        "name": set.template, "labels": {(names::RELAY_LABEL): "shop", (names::CONFIG_LABEL): set.config},
        "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set.template, "uid": set.template}],
        "creationTimestamp": at(set.created).to_string(),
    });
    if lacks == Some(Lack::Node) && set.is_ready.is_none() {
        let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "no node fits"});
        return typed(json!({"metadata": metadata, "status": {"conditions": [unscheduled]}}));
    }
    typed(json!({"metadata": metadata, "status": {"containerStatuses": [container]}}))
}

impl Cluster {
    /// These Relays after their workers have started with an image.
    pub fn new(image: &str, teams: Vec<Team>) -> Self {
        let mut cluster = Self { teams, settings: settings(), second: 0, has_defaults: false, fleet: Fleet::default() };
        cluster.install(image);
        cluster.rounds(3);
        cluster
    }

    /// Starts another operator process, which remembers nothing.
    pub fn install(&mut self, image: &str) {
        self.settings.worker_image = image.to_owned();
        self.fleet = Fleet::default();
        self.teams.iter_mut().for_each(|team| team.memory = Memory::default());
    }

    /// Starts another operator process with these defaults.
    pub fn install_defaults(&mut self, defaults: Value) {
        self.settings.relay_defaults = defaults::RelayDefaults::parse(&defaults.to_string()).unwrap();
        self.has_defaults = true;
        self.install(&self.settings.worker_image.clone());
    }

    fn deployments(&self) -> Vec<ObjectView> {
        self.teams.iter().flat_map(|team| team.observed.owned(Owned::Deployment)).cloned().collect()
    }

    pub fn reconcile(&mut self, index: usize) {
        let name = match self.teams[index].shared_namespace {
            Some(namespace) => format!("{namespace}/shop-{index}"),
            None => format!("team-{index}/shop"),
        };
        if self.teams[index].is_unreadable {
            return self.fleet.record(&name, None);
        }
        let turn = self.fleet.turn(&name, self.teams.iter().filter(|it| !it.is_unreadable).count());
        if self.teams[index].observed.owned(Owned::Deployment).is_empty() {
            self.teams[index].observed.fallback = Release::fallback(&self.deployments(), &self.settings);
        }
        let team = &mut self.teams[index];
        team.observed.turn = turn;
        let before = team.observed.owned.get(&Owned::Deployment).map(|it| it[0].clone());
        let plan = if self.has_defaults {
            plan(&team.observed, &self.settings, &mut team.memory, at(self.second))
        } else {
            let outcome = team.outcome.get_or_insert_with(|| configure(&team.observed));
            plan_with(&team.observed, &team.observed, outcome, &self.settings, &mut team.memory, at(self.second))
        };
        self.fleet.record(&name, Some(plan.role));
        team.events.extend(plan.events.iter().map(|it| it.reason.clone()));
        carry_out(&mut team.observed, &plan);
        let after = &mut team.observed.owned.get_mut(&Owned::Deployment).unwrap()[0];
        if let Some(revision) = before.as_ref().and_then(|it| it.annotation(names::REVISION_ANNOTATION)) {
            after.metadata.annotations.as_mut().unwrap().insert(names::REVISION_ANNOTATION.into(), revision.into());
        }
        let generation = before.map_or(1, |it| it.generation() + i64::from(it.spec() != after.spec()));
        after.metadata.generation = Some(generation);
    }

    /// In each round every Relay is reconciled, and its pods move.
    pub fn rounds(&mut self, rounds: usize) {
        for _ in 0..rounds {
            self.second += 20;
            for index in 0..self.teams.len() {
                self.reconcile(index);
                self.teams[index].run_pods(self.second);
            }
        }
    }

    pub fn images(&self) -> Vec<&str> {
        self.teams.iter().map(Team::image).collect()
    }
}
