//! Notices fields that the installed CRD lacks, because a release has removed them or after `helm rollback`. New workers
//! would run without them.
//!
//! The API server leaves such a field out of what it serves, but keeps the object's generation. So the newest ConfigMap of
//! a Relay records which fields the generations of its objects had.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_api::{Kind, condition::FORCE_ROLLOUT_ANNOTATION};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Observed,
    cause::Cause,
    deployment::DeploymentView,
    group::named,
    history::rendering,
    names,
    object_view::{ObjectView, to_json},
    reason,
    workload::{Desired, Owned},
};

/// Users change these at any time, and every CRD has them.
const OF_SCALING: [&str; 2] = ["Relay.spec.replicas", "Relay.spec.paused"];

/// The objects of one kind that belong to a Relay.
#[derive(Serialize, Deserialize)]
struct Written {
    /// The digest of their UIDs and generations.
    generations: String,
    /// The paths that any of them sets.
    fields: BTreeSet<String>,
}

/// Adds the record to a desired ConfigMap.
pub fn record(mut desired: Desired, relay: &ObjectView, written: &Observed) -> Desired {
    if desired.kind == Owned::ConfigMap {
        let text = to_json(by_kind(relay.name(), written)).to_string();
        desired.value["metadata"]["annotations"][names::FIELDS_ANNOTATION] = text.into();
    }
    desired
}

/// Names the hidden fields of a Relay. Once that is in its status, it lasts through later generations, which scaling makes.
pub fn find(relay: &ObjectView, written: &Observed) -> Option<Cause> {
    let maps = written.owned(Owned::ConfigMap).iter().filter(|it| it.is_of(relay));
    let text = maps.max_by_key(|it| rendering(it))?.annotation(names::FIELDS_ANNOTATION)?;
    let recorded: BTreeMap<String, Written> = serde_json::from_str(text).ok()?;
    let is_known = relay.conditions().iter().any(|it| it.reason == reason::FIELDS_HIDDEN);
    let mut hidden: Vec<&str> = Vec::new();
    for (kind, now) in by_kind(relay.name(), written) {
        if let Some(before) = recorded.get(kind).filter(|it| is_known || it.generations == now.generations) {
            hidden.extend(before.fields.iter().filter(|it| !now.fields.contains(*it)).map(String::as_str));
        }
    }
    hidden.dedup_by(|inner, outer| inner.starts_with(&format!("{outer}.")));
    // `kubectl queuebox force-rollout` names the rollout. If that was forced already, its annotation must not count.
    let live = written.deployment(relay).filter(|_| !hidden.is_empty()).map(DeploymentView::new);
    let id = live.filter(|it| !it.is_forced()).map_or_else(|| names::digest(text, 8), |it| it.rollout_id().to_owned());
    if hidden.is_empty() || relay.annotation(FORCE_ROLLOUT_ANNOTATION) == Some(&id) {
        return None;
    }
    let message = format!(
        "the installed CRDs lack {}, so the workers stay: after a rollback, install the newer CRDs, and apply the manifests \
         again; after an upgrade, replace these fields as the changelog says (then annotate {FORCE_ROLLOUT_ANNOTATION}={id})",
        hidden.join(", ")
    );
    Some(Cause::new(reason::FIELDS_HIDDEN, message))
}

fn by_kind(relay: &str, written: &Observed) -> BTreeMap<&'static str, Written> {
    let relays = || written.relays.iter().filter(|it| it.name() == relay);
    let destinations: BTreeSet<String> = relays().flat_map(|it| named(it.spec())).collect();
    BTreeMap::from([
        summary(Kind::Relay, relays()),
        summary(Kind::Destination, written.destinations.iter().filter(|it| destinations.contains(it.name()))),
        summary(Kind::Source, written.sources.iter().filter(|it| it.controls().relay() == relay)),
    ])
}

fn summary<'o>(kind: Kind, objects: impl Iterator<Item = &'o ObjectView>) -> (&'static str, Written) {
    let mut generations = BTreeMap::new();
    let mut fields = BTreeSet::new();
    for object in objects {
        generations.insert(object.uid(), object.generation());
        add_paths(&format!("{kind}.spec"), object.spec(), &mut fields);
    }
    fields.retain(|it| !OF_SCALING.contains(&it.as_str()));
    (kind.as_str(), Written { generations: names::digest(&to_json(generations).to_string(), 10), fields })
}

fn add_paths(path: &str, value: &Value, paths: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        add_paths(path, item, paths);
    }
    // Other names are keys of maps, such as headers and labels, of which there may be thousands.
    let is_field = |name: &str| name.starts_with(char::is_lowercase) && name.chars().all(char::is_alphanumeric);
    for (name, member) in value.as_object().into_iter().flatten().filter(|(name, _)| is_field(name)) {
        let path = format!("{path}.{name}");
        add_paths(&path, member, paths);
        paths.insert(path);
    }
}
