//! The configuration of a Relay's workers: its manifests with those of its Sources and Destinations. Each object is
//! used in its current state if that is valid, else in its last good state.
//!
//! ```text
//!   present objects ── check of the namespace ──► problems of each
//!   newest ConfigMap ── last good objects ──┐
//!                                           ├─► one group per Relay ── check ──► configuration (text, hash, number)
//!   valid present objects ──────────────────┘
//! ```
//!
//! Invariants:
//! - A configuration has passed, as a whole, the checks that workers make.
//! - It does not depend on the number of workers, so scaling and pausing restart no pod.
//! - The last good state is read from the cluster, so it survives a restart of the operator.
//! - An object that ran is left out only after a user removed it. If its last good state is refused too, as by a rule
//!   that is newer than the workers, they keep their configuration.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{Kind, Manifests, Problem, Target, check, checked, load::Object, problem::Reason, yaml};
use serde_json::{Value, json};

use super::{
    cause::Cause,
    controls::Controls,
    history::History,
    names,
    object_view::{ObjectView, from_json, sorted},
};

/// Key of the ConfigMap; also the name of the file that workers read.
pub const FILE: &str = "manifests.yaml";
/// Maximum size. etcd accepts 1.5 MiB, and the API server 1 MiB for a ConfigMap.
const RENDERED_BYTES_MAX: usize = 900 << 10;
/// Members of a Relay's spec that only the operator needs.
const NOT_FOR_WORKERS: [&str; 7] =
    ["replicas", "strategy", "autoscaling", "paused", "disruption", "networkPolicy", "service"];

/// Kind and name within the namespace.
pub type Key = (Kind, String);

/// The configuration of one Relay.
#[derive(Debug, Clone)]
pub struct Configuration {
    /// The manifests, in the format of `queuebox run -f`.
    pub text: String,
    /// Content hash, ten hexadecimal digits.
    pub hash: String,
    /// How often the configuration was rendered.
    pub number: u64,
    /// The same manifests, checked.
    pub relay: checked::Relay,
    /// Keys of the referenced Secrets and ConfigMaps.
    pub references: BTreeSet<queuebox_api::Reference>,
    /// Objects that are not used in their current state, such as invalid or deleted ones.
    pub last_good: BTreeSet<Key>,
}

/// The result for the objects of a namespace.
#[derive(Debug, Default)]
pub struct Outcome {
    /// By Relay. Missing if nothing can run.
    pub configurations: BTreeMap<String, Configuration>,
    /// Why no new configuration can be made for workers that have one, by Relay.
    pub kept: BTreeMap<String, Vec<Problem>>,
    /// The Relays that get no configuration because fields of their manifests are hidden.
    pub hidden: BTreeMap<String, Cause>,
    /// Why an object is not used in its current state.
    pub problems: BTreeMap<Key, Vec<Problem>>,
    /// Warnings: settings that look wrong, but work.
    pub warnings: BTreeMap<Key, Vec<Problem>>,
    /// Relays that use a Destination, by Destination.
    pub used_by: BTreeMap<String, BTreeSet<String>>,
}

/// Everything of one namespace that configurations depend on.
pub struct Given<'a> {
    /// The namespace.
    pub namespace: &'a str,
    /// Relays.
    pub relays: &'a [ObjectView],
    /// Sources.
    pub sources: &'a [ObjectView],
    /// Destinations.
    pub destinations: &'a [ObjectView],
    /// ConfigMaps of the operator.
    pub config_maps: &'a [ObjectView],
    /// Deployments of the operator.
    pub deployments: &'a [ObjectView],
}

/// Creates the configurations of all Relays.
pub fn configure(given: &Given<'_>) -> Outcome {
    let objects = objects(given);
    let report = check(&Manifests { objects: objects.clone(), ..Manifests::default() }, Target::Cluster);
    let mut outcome =
        Outcome { problems: by_object(report.problems), warnings: by_object(report.warnings), ..Outcome::default() };
    for relay in given.relays {
        for destination in named(relay.spec()) {
            outcome.used_by.entry(destination).or_default().insert(relay.name().to_owned());
        }
    }
    let present: BTreeMap<Key, Object> =
        objects.into_iter().map(|object| ((object.kind, object.name.clone()), object)).collect();
    for relay in given.relays {
        let history = History::of(given, relay);
        if let Some(configuration) = group(given.namespace, relay, &present, &history, &mut outcome) {
            outcome.configurations.insert(relay.name().to_owned(), configuration);
        }
    }
    outcome
}

fn by_object(problems: Vec<Problem>) -> BTreeMap<Key, Vec<Problem>> {
    let mut of_objects: BTreeMap<Key, Vec<Problem>> = BTreeMap::new();
    for problem in problems {
        if let Some(kind) = Kind::parse(&problem.kind) {
            of_objects.entry((kind, problem.name.clone())).or_default().push(problem);
        }
    }
    of_objects
}

/// Objects in the order of their age. If two exclude each other, the younger one is at fault.
fn objects(given: &Given<'_>) -> Vec<Object> {
    let mut list: Vec<(Option<Timestamp>, Object)> = Vec::new();
    let kinds = [(Kind::Relay, given.relays), (Kind::Destination, given.destinations), (Kind::Source, given.sources)];
    for (kind, seen) in kinds {
        for object in seen {
            list.push((object.created(), as_object(kind, object)));
        }
    }
    list.sort_by(|(a, a_object), (b, b_object)| {
        (a_object.kind, *a, &a_object.name).cmp(&(b_object.kind, *b, &b_object.name))
    });
    list.into_iter().map(|(_, object)| object).collect()
}

fn as_object(kind: Kind, seen: &ObjectView) -> Object {
    let mut spec = sorted(seen.spec());
    if spec.is_null() {
        spec = json!({});
    }
    if kind == Kind::Relay
        && let Some(spec) = spec.as_object_mut()
    {
        spec.retain(|field, _| !NOT_FOR_WORKERS.contains(&field.as_str()));
    }
    Object {
        file: String::new(),
        kind,
        namespace: seen.namespace().to_owned(),
        name: seen.name().to_owned(),
        uid: (kind == Kind::Relay).then(|| seen.uid().to_owned()),
        spec,
        single_file: false,
    }
}

/// Names of Destinations in the routes of a Relay's spec.
pub fn named(spec: &Value) -> BTreeSet<String> {
    let routes = spec.get("routes").and_then(Value::as_array).into_iter().flatten();
    routes
        .flat_map(|route| route.get("destinations").and_then(Value::as_array).into_iter().flatten())
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// The objects of one Relay while its configuration is built.
struct Group<'a> {
    namespace: &'a str,
    relay: &'a ObjectView,
    present: &'a BTreeMap<Key, Object>,
    history: &'a History,
    chosen: BTreeMap<Key, Object>,
    last_good: BTreeSet<Key>,
}

fn group(
    namespace: &str,
    relay: &ObjectView,
    present: &BTreeMap<Key, Object>,
    history: &History,
    outcome: &mut Outcome,
) -> Option<Configuration> {
    let mut group = Group { namespace, relay, present, history, chosen: BTreeMap::new(), last_good: BTreeSet::new() };
    group.choose(&outcome.problems);
    let settled = group.settle(&mut outcome.problems).unwrap_or_else(|faults| {
        outcome.kept.insert(relay.name().to_owned(), faults);
        None
    });
    settled.or_else(|| group.whole_last_good())
}

impl Group<'_> {
    /// Uses the current state of each valid object, and the last good state of the others.
    fn choose(&mut self, problems: &BTreeMap<Key, Vec<Problem>>) {
        let relay = (Kind::Relay, self.relay.name().to_owned());
        // A deleted Destination stays, paused, as long as a route names it.
        let is_usable = problems.get(&relay).is_none_or(|found| {
            found.iter().all(|problem| problem.reason == Reason::DestinationNotFound)
                && named(self.relay.spec()).into_iter().all(|name| {
                    let key = (Kind::Destination, name);
                    self.present.contains_key(&key) || self.history.objects.contains_key(&key)
                })
        });
        self.take(&relay, is_usable);
        let destinations = self.chosen.get(&relay).map(|relay| named(&relay.spec)).unwrap_or_default();
        for name in destinations {
            let key = (Kind::Destination, name);
            self.take(&key, !problems.contains_key(&key));
        }
        let belongs = |object: &Object| {
            object.kind == Kind::Source && from_json::<Controls>(&object.spec).relay() == self.relay.name()
        };
        let sources: Vec<Key> =
            self.present.iter().filter(|(_, object)| belongs(object)).map(|(key, _)| key.clone()).collect();
        for key in sources {
            self.take(&key, !problems.contains_key(&key));
        }
    }

    fn take(&mut self, key: &Key, is_usable: bool) {
        if let Some(object) = self.present.get(key).filter(|_| is_usable) {
            self.chosen.insert(key.clone(), object.clone());
        } else {
            self.take_back(key);
        }
    }

    /// Returns an object to its last good state. Without one it is left out.
    fn take_back(&mut self, key: &Key) {
        match self.history.objects.get(key) {
            Some(object) => {
                self.chosen.insert(key.clone(), self.paused_if_deleted(key, object));
                self.last_good.insert(key.clone());
            }
            None => {
                self.chosen.remove(key);
            }
        }
    }

    /// Deleting a Destination cuts its receiver off. Its messages wait.
    fn paused_if_deleted(&self, key: &Key, last_good: &Object) -> Object {
        let mut object = last_good.clone();
        let is_deleted = key.0 == Kind::Destination && !self.present.contains_key(key);
        if let Some(spec) = object.spec.as_object_mut().filter(|_| is_deleted) {
            spec.insert("paused".to_owned(), json!(true));
        }
        object
    }

    /// Checks the selected objects as a whole, and returns objects to their last good state until nothing is wrong.
    /// It ends, because each round takes back a current state and notes its problem, so that it is not taken again.
    ///
    /// # Errors
    /// The problems of objects that are in their last good state already.
    fn settle(&mut self, problems: &mut BTreeMap<Key, Vec<Problem>>) -> Result<Option<Configuration>, Vec<Problem>> {
        let relay = (Kind::Relay, self.relay.name().to_owned());
        loop {
            if !self.chosen.contains_key(&relay) {
                return Ok(None);
            }
            let mut objects: Vec<Object> = self.chosen.values().cloned().collect();
            // Of two objects that exclude each other the later one is at fault, and only a current state can give way.
            objects.sort_by_key(|object| (object.kind, !self.last_good.contains(&(object.kind, object.name.clone()))));
            let report = check(&Manifests { objects, ..Manifests::default() }, Target::Cluster);
            if report.problems.is_empty() {
                return Ok(self.finish(report, problems));
            }
            let mut current = by_object(report.problems.clone());
            current.retain(|key, _| self.chosen.contains_key(key) && !self.last_good.contains(key));
            if current.is_empty() {
                return Err(report.problems);
            }
            for (key, faults) in current {
                for fault in faults {
                    note(problems, &key, fault);
                }
                self.take_back(&key);
            }
            // In its last good state a Relay may name other Destinations.
            let destinations = self.chosen.get(&relay).map(|relay| named(&relay.spec)).unwrap_or_default();
            self.chosen.retain(|key, _| key.0 != Kind::Destination || destinations.contains(&key.1));
            for name in destinations {
                let key = (Kind::Destination, name);
                if !self.chosen.contains_key(&key) {
                    self.take(&key, !problems.contains_key(&key));
                }
            }
        }
    }

    fn finish(
        &self,
        report: queuebox_api::Report,
        problems: &mut BTreeMap<Key, Vec<Problem>>,
    ) -> Option<Configuration> {
        let text = render(self.chosen.values());
        if text.len() > RENDERED_BYTES_MAX {
            let key = (Kind::Relay, self.relay.name().to_owned());
            let problem = Problem {
                file: String::new(),
                kind: key.0.as_str().to_owned(),
                namespace: self.namespace.to_owned(),
                name: key.1.clone(),
                path: String::new(),
                message: format!(
                    "the manifests of this Relay, its Sources and Destinations have {} KiB together, but the limit is 900 KiB",
                    text.len() >> 10
                ),
                hint: Some("split the Relay, or shorten its expressions".to_owned()),
                reason: Reason::TooLarge,
            };
            note(problems, &key, problem);
            return None;
        }
        let hash = names::digest(&text, 10);
        let relay = report.relays.into_iter().find(|relay| relay.name == self.relay.name())?;
        let used = self.last_good.iter().filter(|key| self.chosen.contains_key(key)).cloned().collect();
        Some(Configuration {
            number: self.history.number(&hash),
            hash,
            text,
            relay,
            references: report.references.into_iter().map(|used| used.reference).collect(),
            last_good: used,
        })
    }

    /// Uses the last good state of everything, if no mixture of old and new is valid.
    fn whole_last_good(&self) -> Option<Configuration> {
        let objects: Vec<Object> =
            self.history.objects.iter().map(|(key, it)| self.paused_if_deleted(key, it)).collect();
        let is_unchanged = objects.iter().zip(self.history.objects.values()).all(|(new, old)| new.spec == old.spec);
        let text = if is_unchanged { self.history.text.clone() } else { render(objects.iter()) };
        let report = check(&Manifests { objects, ..Manifests::default() }, Target::Cluster);
        // New workers would refuse it.
        if !report.problems.is_empty() {
            return None;
        }
        let relay = report.relays.into_iter().find(|relay| relay.name == self.relay.name())?;
        let hash = names::digest(&text, 10);
        Some(Configuration {
            number: self.history.number(&hash),
            text,
            hash,
            relay,
            references: report.references.into_iter().map(|used| used.reference).collect(),
            last_good: self.history.objects.keys().chain(self.chosen.keys()).cloned().collect(),
        })
    }
}

fn note(problems: &mut BTreeMap<Key, Vec<Problem>>, key: &Key, problem: Problem) {
    let list = problems.entry(key.clone()).or_default();
    if !list.iter().any(|known| known.path == problem.path && known.reason == problem.reason) {
        list.push(problem);
    }
}

fn render<'o>(objects: impl Iterator<Item = &'o Object>) -> String {
    let values: Vec<Value> = objects
        .map(|object| {
            let mut metadata = json!({"name": object.name, "namespace": object.namespace});
            if let (Some(uid), Some(metadata)) = (&object.uid, metadata.as_object_mut()) {
                metadata.insert("uid".to_owned(), json!(uid));
            }
            json!({
                "apiVersion": queuebox_api::spec::API_VERSION,
                "kind": object.kind.as_str(),
                "metadata": metadata,
                "spec": sorted(&object.spec),
            })
        })
        .collect();
    yaml::write_all(values.iter())
}
