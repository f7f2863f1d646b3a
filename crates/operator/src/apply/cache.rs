//! The objects of the API server, kept up to date by watches: by namespace and kind, as compact JSON. Each object is
//! stored with what it belongs to, so that everything of one Relay is found without reading the others.
//!
//! Invariants:
//! - Only the three kinds of QueueBox are watched completely, everything else by the operator's label. Objects of other
//!   programs cost nothing.
//! - A namespace is visible only with all of its kinds. One that the operator may not read holds up no other.
//! - Secrets are never watched or read.
//! - A follower of a kind learns of every object that a change concerns, after the change is visible here.

mod watches;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Client, ResourceExt,
    api::{ApiResource, DynamicObject},
    core::GroupVersionKind,
    runtime::watcher,
};
use parking_lot::{Mutex, MutexGuard};
use queuebox_api::{
    Kind,
    spec::{self, status::RelayStatus},
};
use tokio::{sync::watch, task::JoinSet};

use super::trim;
use crate::plan::{
    Observed, group, names,
    object_view::{ObjectView, from_json, to_json},
    workload::Owned,
};

/// Kinds that are watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Watched {
    /// The resources that users write.
    User(Kind),
    /// The objects that the operator creates.
    Owned(Owned),
    /// Created by the Deployments.
    ReplicaSet,
    /// Created by the ReplicaSets.
    Pod,
}

impl Watched {
    fn all() -> Vec<Self> {
        let mut all: Vec<Self> = Kind::ALL.into_iter().map(Self::User).collect();
        all.extend(Owned::ALL.into_iter().map(Self::Owned));
        all.extend([Self::ReplicaSet, Self::Pod]);
        all
    }

    /// Group, version, kind and plural.
    pub fn resource(self) -> ApiResource {
        let (group, version, kind, plural) = match self {
            Self::User(Kind::Relay) => (spec::GROUP, spec::VERSION, "Relay", "relays"),
            Self::User(Kind::Source) => (spec::GROUP, spec::VERSION, "Source", "sources"),
            Self::User(Kind::Destination) => (spec::GROUP, spec::VERSION, "Destination", "destinations"),
            Self::Owned(owned) => owned.names(),
            Self::ReplicaSet => ("apps", "v1", "ReplicaSet", "replicasets"),
            Self::Pod => ("", "v1", "Pod", "pods"),
        };
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural)
    }

    fn config(self) -> watcher::Config {
        match self {
            Self::User(_) => watcher::Config::default(),
            _ => watcher::Config::default().labels(&format!("{}={}", names::MANAGED_BY, names::MANAGER)),
        }
    }

    /// The parts of an object that are kept.
    fn kept(self, mut object: ObjectView) -> ObjectView {
        object.metadata.managed_fields = None;
        match self {
            Self::ReplicaSet => {
                // Kubernetes copies this large annotation from the Deployment.
                object.metadata.annotations.get_or_insert_default().remove(names::FALLBACK_ANNOTATION);
                object
            }
            Self::Pod => to_json(trim::pod(object.to_pod())).into(),
            _ => object,
        }
    }
}

/// An object that is reconciled.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Subject {
    /// Its kind.
    pub kind: Kind,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Subject {
    /// The object of that kind.
    pub fn new(kind: Kind, object: &DynamicObject) -> Self {
        Self { kind, namespace: object.namespace().unwrap_or_default(), name: object.name_any() }
    }
}

impl std::fmt::Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// An object, and what it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    text: Arc<str>,
    /// The short name of the Relay, as in the label.
    relay: String,
    /// The Destinations that a Relay names.
    uses: BTreeSet<String>,
    /// The part of a Relay's status that its Sources and Destinations follow.
    news: String,
}

impl Entry {
    fn new(kind: Watched, object: ObjectView) -> Self {
        let seen = kind.kept(object);
        let relay = match kind {
            Watched::User(Kind::Relay) => names::short(seen.name()),
            Watched::User(Kind::Source) => names::short(seen.controls().relay()),
            Watched::User(Kind::Destination) => String::new(),
            _ => seen.label(names::RELAY_LABEL).unwrap_or_default().to_owned(),
        };
        let (uses, status) = if kind == Watched::User(Kind::Relay) {
            (group::named(seen.spec()), from_json(seen.status()))
        } else {
            (BTreeSet::new(), RelayStatus::default())
        };
        let news = [status.config_hash, status.summary].into_iter().flatten().collect();
        Self { text: seen.to_json().to_string().into(), relay, uses, news }
    }
}

type Objects = BTreeMap<String, Entry>;
type Kinds = HashMap<Watched, Objects>;

#[derive(Default)]
struct Inner {
    namespaces: HashMap<String, Kinds>,
    /// The namespaces of which a list is forbidden, with what is known of them. They are not in `namespaces`.
    unreadable: BTreeMap<String, Kinds>,
    /// The followers of changes, by kind.
    followers: HashMap<Kind, UnboundedSender<Subject>>,
    /// Watches that have not received their complete list yet.
    missing: BTreeSet<(Watched, Option<String>)>,
}

/// The cache. Cheap to clone.
#[derive(Clone)]
pub struct Cache {
    inner: Arc<Mutex<Inner>>,
    synced: watch::Sender<bool>,
}

impl Default for Cache {
    fn default() -> Self {
        Self { inner: Arc::default(), synced: watch::Sender::new(false) }
    }
}

impl Cache {
    /// Returns all current objects of a kind, then those that changes concern. A kind has one follower: the last one
    /// wins.
    pub fn follow(&self, kind: Kind) -> UnboundedReceiver<Subject> {
        let (follower, subjects) = unbounded();
        let mut inner = self.lock();
        for (namespace, kinds) in &inner.namespaces {
            for name in kinds.get(&Watched::User(kind)).into_iter().flat_map(BTreeMap::keys) {
                let subject = Subject { kind, namespace: namespace.clone(), name: name.clone() };
                let _ = follower.unbounded_send(subject);
            }
        }
        inner.followers.insert(kind, follower);
        subjects
    }

    /// Starts to watch everywhere, or in these namespaces. Forgets everything known before.
    pub fn start(&self, client: &Client, namespaces: &[String]) -> JoinSet<()> {
        let scopes: Vec<Option<String>> =
            if namespaces.is_empty() { vec![None] } else { namespaces.iter().cloned().map(Some).collect() };
        let watches: Vec<(Watched, Option<String>)> =
            Watched::all().into_iter().flat_map(|kind| scopes.iter().map(move |scope| (kind, scope.clone()))).collect();
        {
            let mut inner = self.lock();
            let followers = std::mem::take(&mut inner.followers);
            *inner = Inner { missing: watches.iter().cloned().collect(), followers, ..Inner::default() };
            self.synced.send_replace(false);
        }
        let mut tasks = JoinSet::new();
        for (kind, scope) in watches {
            tasks.spawn(queuebox_supervisor::supervise(
                "watch",
                || false,
                self.clone().watch(client.clone(), kind, scope),
            ));
        }
        tasks
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// The namespaces that the operator is told to watch, but may not read.
    pub fn unreadable(&self) -> Vec<String> {
        self.lock().unreadable.keys().cloned().collect()
    }

    /// Whether the lists of all readable namespaces are complete, and there is such a namespace.
    pub fn synced(&self) -> watch::Receiver<bool> {
        self.synced.subscribe()
    }

    /// Hides a namespace until this kind has been listed again.
    fn leave_out(&self, kind: Watched, namespace: &str, why: &str) {
        let mut inner = self.lock();
        inner.missing.insert((kind, Some(namespace.to_owned())));
        if !inner.unreadable.contains_key(namespace) {
            let advice = "restore the operator's Role there, or remove it from watch.namespaces";
            tracing::warn!(namespace, why, "cannot read a namespace, so it is not served: {advice}");
            inner.tell_all(namespace);
            let kinds = inner.namespaces.remove(namespace).unwrap_or_default();
            inner.unreadable.insert(namespace.to_owned(), kinds);
        }
        self.report_synced(&inner);
    }

    /// It needs the lock: if two watches complete their lists together, the one that saw the other incomplete must not
    /// report last.
    fn report_synced(&self, inner: &Inner) {
        let is_left_out = |scope: &Option<String>| scope.as_ref().is_some_and(|it| inner.unreadable.contains_key(it));
        let has_any = inner.unreadable.is_empty() || !inner.namespaces.is_empty();
        let synced = has_any && inner.missing.iter().all(|(_, scope)| is_left_out(scope));
        self.synced.send_if_modified(|known| std::mem::replace(known, synced) != synced);
    }

    fn put(&self, kind: Watched, namespace: &str, name: String, entry: Option<Entry>) {
        let mut inner = self.lock();
        let objects = inner.kinds_of(namespace).entry(kind).or_default();
        let before = match &entry {
            Some(entry) => objects.insert(name.clone(), entry.clone()),
            None => objects.remove(&name),
        };
        if before != entry {
            inner.tell(kind, namespace, &name, before.iter().chain(&entry));
        }
    }

    /// Replaces the objects of a kind by a complete list.
    fn replace(&self, kind: Watched, scope: Option<&str>, listing: HashMap<String, Objects>) {
        let mut inner = self.lock();
        let mut before: HashMap<String, Objects> = HashMap::new();
        let within = scope.map_or_else(|| inner.namespaces.keys().cloned().collect(), |it| vec![it.to_owned()]);
        for namespace in within {
            before.extend(inner.kinds_of(&namespace).remove(&kind).map(|old| (namespace, old)));
        }
        for (namespace, objects) in &listing {
            inner.kinds_of(namespace).insert(kind, objects.clone());
        }
        inner.missing.remove(&(kind, scope.map(str::to_owned)));
        if inner.missing.iter().all(|(_, other)| other.as_deref() != scope)
            && let Some((namespace, kinds)) = scope.and_then(|it| inner.unreadable.remove_entry(it))
        {
            tracing::info!(namespace, "serving a namespace that could not be read before");
            inner.namespaces.insert(namespace.clone(), kinds);
            inner.tell_all(&namespace);
        }
        self.report_synced(&inner);
        for (namespace, objects) in before.iter().chain(&listing) {
            for (name, entry) in objects {
                inner.tell(kind, namespace, name, std::iter::once(entry));
            }
        }
    }

    /// All namespaces with a Relay, Source or Destination.
    pub fn namespaces(&self) -> Vec<String> {
        let inner = self.lock();
        let has_own = |kinds: &HashMap<Watched, Objects>| {
            Kind::ALL.into_iter().any(|kind| kinds.get(&Watched::User(kind)).is_some_and(|objects| !objects.is_empty()))
        };
        inner.namespaces.iter().filter(|(_, kinds)| has_own(kinds)).map(|(namespace, _)| namespace.clone()).collect()
    }

    /// Number of objects of a kind.
    pub fn count(&self, kind: Kind) -> usize {
        let inner = self.lock();
        inner.namespaces.values().filter_map(|kinds| kinds.get(&Watched::User(kind))).map(BTreeMap::len).sum()
    }

    /// Objects of one kind in all namespaces.
    pub fn all(&self, kind: Watched) -> Vec<ObjectView> {
        let texts: Vec<Arc<str>> = {
            let inner = self.lock();
            inner
                .namespaces
                .values()
                .filter_map(|kinds| kinds.get(&kind))
                .flat_map(BTreeMap::values)
                .map(|it| it.text.clone())
                .collect()
        };
        texts.iter().filter_map(|text| serde_json::from_str(text).ok()).collect()
    }

    /// An object with everything that its plan depends on.
    pub fn observe(&self, subject: &Subject) -> Observed {
        let found = self.lock().found(subject);
        let parsed = |kind: Watched| -> Vec<ObjectView> {
            let texts = found.get(&kind).map(Vec::as_slice).unwrap_or_default();
            texts.iter().filter_map(|text| serde_json::from_str(text).ok()).collect()
        };
        Observed {
            subject: Some((subject.kind, subject.name.clone())),
            namespace: subject.namespace.clone(),
            relays: parsed(Watched::User(Kind::Relay)),
            sources: parsed(Watched::User(Kind::Source)),
            destinations: parsed(Watched::User(Kind::Destination)),
            owned: Owned::ALL.into_iter().map(|kind| (kind, parsed(Watched::Owned(kind)))).collect(),
            replica_sets: parsed(Watched::ReplicaSet),
            pods: parsed(Watched::Pod).iter().map(ObjectView::to_pod).collect(),
            ..Observed::default()
        }
    }

    /// The pods of workers in one namespace.
    pub fn pods(&self, namespace: &str) -> Vec<Pod> {
        self.list(namespace, Watched::Pod).iter().map(ObjectView::to_pod).collect()
    }

    /// Objects of one kind in one namespace.
    pub fn list(&self, namespace: &str, kind: Watched) -> Vec<ObjectView> {
        let texts: Vec<Arc<str>> = {
            let inner = self.lock();
            let objects = inner.namespaces.get(namespace).and_then(|kinds| kinds.get(&kind));
            objects.map(|objects| objects.values().map(|it| it.text.clone()).collect()).unwrap_or_default()
        };
        texts.iter().filter_map(|text| serde_json::from_str(text).ok()).collect()
    }
}

impl Inner {
    fn kinds_of(&mut self, namespace: &str) -> &mut Kinds {
        match self.unreadable.get_mut(namespace) {
            Some(kinds) => kinds,
            None => self.namespaces.entry(namespace.to_owned()).or_default(),
        }
    }

    /// Informs followers of all Relays, Sources and Destinations of a namespace.
    fn tell_all(&self, namespace: &str) {
        for kind in Kind::ALL.map(Watched::User) {
            let objects = self.namespaces.get(namespace).and_then(|kinds| kinds.get(&kind));
            for name in objects.into_iter().flat_map(BTreeMap::keys) {
                self.tell(kind, namespace, name, std::iter::empty());
            }
        }
    }

    /// Informs followers of everything that a change of this object concerns. `states`: before and after.
    fn tell<'e>(&self, kind: Watched, namespace: &str, name: &str, states: impl Iterator<Item = &'e Entry>) {
        let Some(kinds) = self.namespaces.get(namespace).filter(|_| !self.followers.is_empty()) else { return };
        let mut subjects: BTreeSet<(Kind, &str)> = BTreeSet::new();
        if let Watched::User(kind) = kind {
            subjects.insert((kind, name));
        }
        let of = |kind: Kind| kinds.get(&Watched::User(kind)).into_iter().flatten();
        let states: Vec<&Entry> = states.collect();
        for state in &states {
            // Everything that belongs to a Relay concerns the Relay. Its Sources and Destinations are reconciled again
            // soon anyway, so they only need to know when a Relay appears, disappears, names other Destinations or
            // has news.
            if kind == Watched::User(Kind::Relay) {
                if states.len() == 2 && (&states[0].uses, &states[0].news) == (&states[1].uses, &states[1].news) {
                    break;
                }
                subjects.extend(state.uses.iter().map(|name| (Kind::Destination, name.as_str())));
                let sources = of(Kind::Source).filter(|(_, source)| source.relay == state.relay);
                subjects.extend(sources.map(|(name, _)| (Kind::Source, name.as_str())));
            } else if kind != Watched::User(Kind::Destination) {
                let relays = of(Kind::Relay).filter(|(_, relay)| relay.relay == state.relay);
                subjects.extend(relays.map(|(name, _)| (Kind::Relay, name.as_str())));
            }
        }
        if kind == Watched::User(Kind::Destination) {
            let relays = of(Kind::Relay).filter(|(_, relay)| relay.uses.contains(name));
            subjects.extend(relays.map(|(name, _)| (Kind::Relay, name.as_str())));
        }
        for (kind, name) in subjects {
            if let Some(follower) = self.followers.get(&kind) {
                let subject = Subject { kind, namespace: namespace.to_owned(), name: name.to_owned() };
                let _ = follower.unbounded_send(subject);
            }
        }
    }

    /// What the plan of an object depends on: Relays with everything that belongs to them.
    fn found(&self, subject: &Subject) -> HashMap<Watched, Vec<Arc<str>>> {
        let Some(kinds) = self.namespaces.get(&subject.namespace) else { return HashMap::new() };
        let of = |kind: Kind| kinds.get(&Watched::User(kind)).into_iter().flatten();
        let own = kinds.get(&Watched::User(subject.kind)).and_then(|objects| objects.get(&subject.name));
        let is_wanted = |relay: &Entry| match subject.kind {
            Kind::Destination => relay.uses.contains(&subject.name),
            Kind::Relay | Kind::Source => own.is_some_and(|own| own.relay == relay.relay),
        };
        let relays: Vec<&Entry> = of(Kind::Relay).map(|(_, relay)| relay).filter(|relay| is_wanted(relay)).collect();
        let groups: BTreeSet<&str> = relays.iter().map(|relay| relay.relay.as_str()).collect();
        let mut uses: BTreeSet<&str> = relays.iter().flat_map(|relay| &relay.uses).map(String::as_str).collect();
        let is_there = |name: &&str| of(Kind::Destination).any(|(known, _)| known == name);
        // A missing name may be misspelt. Then everything that could be meant is needed, for the hint.
        let lacks_one = !uses.iter().all(is_there);
        if subject.kind == Kind::Destination {
            uses.insert(&subject.name);
        }
        let is_needed = |kind: Watched, name: &str, entry: &Entry| match kind {
            Watched::User(Kind::Destination) => lacks_one || uses.contains(name),
            Watched::User(Kind::Relay) if groups.is_empty() => subject.kind == Kind::Source,
            Watched::User(Kind::Source) if subject.kind == Kind::Source && name == subject.name => true,
            _ => groups.contains(entry.relay.as_str()),
        };
        let needed = |kind: Watched, objects: &Objects| -> Vec<Arc<str>> {
            let needed = objects.iter().filter(|(name, entry)| is_needed(kind, name, entry));
            needed.map(|(_, entry)| entry.text.clone()).collect()
        };
        kinds.iter().map(|(kind, objects)| (*kind, needed(*kind, objects))).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A worker between two starts, as the kubelet reports it.
    #[test]
    fn the_last_words_of_a_crashing_worker_are_kept() {
        let said = "{\"fields\": {\"message\": \"starting\"}}\nqueuebox: PostgreSQL at db:5432/shop: no such database; create it\n";
        let pod = json!({"status": {"containerStatuses": [{
            "name": "worker", "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 20s restarting failed container"}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error", "message": said}},
        }]}});
        let pod = Watched::Pod.kept(pod.into()).to_pod();
        let why = crate::plan::pods::Faults::of(&[&pod], None, k8s_openapi::jiff::Timestamp::UNIX_EPOCH).why();
        assert_eq!(why.as_deref(), Some("CrashLoopBackOff: PostgreSQL at db:5432/shop: no such database; create it"));
    }

    /// Lists that end at the same time on many threads: in the end the cache is complete, and stays so.
    #[test]
    fn lists_that_end_together_leave_it_synced() {
        for _ in 0..200 {
            let cache = Cache::default();
            cache.lock().missing = Watched::all().into_iter().map(|kind| (kind, None)).collect();
            let barrier = std::sync::Barrier::new(Watched::all().len());
            std::thread::scope(|scope| {
                for kind in Watched::all() {
                    let (cache, barrier) = (&cache, &barrier);
                    scope.spawn(move || {
                        barrier.wait();
                        cache.replace(kind, None, HashMap::new());
                    });
                }
            });
            assert!(*cache.synced().borrow());
        }
    }
}
