//! Which Relays an upgrade has not finished with. It is read from the Deployments, because statuses may still be those
//! of the operator before.

use queuebox_api::condition::{ConditionType, RECONCILE_ANNOTATION};
use serde::Serialize;

use super::{
    Settings,
    conditions::{State, find_in_state},
    deployment::DeploymentView,
    names,
    object_view::ObjectView,
    reason,
    release::Release,
    upgrade::hold,
};

/// The state of an upgrade. Relays are named as `namespace/name`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    unfinished: Vec<Unfinished>,
    stopped_at: Vec<String>,
    set_aside: Vec<String>,
    unreadable_namespaces: Vec<String>,
    #[serde(skip)]
    has_run: bool,
}

impl Progress {
    /// Begins with the namespaces whose Relays cannot be seen. Like a Relay that is set aside, they hold up no other.
    pub fn without(unreadable_namespaces: Vec<String>) -> Self {
        Self { unreadable_namespaces, ..Self::default() }
    }

    /// Adds one Relay.
    pub fn add(&mut self, relay: &ObjectView, deployment: &ObjectView, settings: &Settings) {
        let name = format!("{}/{}", relay.namespace(), relay.name());
        self.unfinished.extend(unfinished(relay, deployment, settings));
        if has_stopped(relay, deployment, settings) {
            self.stopped_at.push(name.clone());
        }
        if relay.conditions().iter().any(|it| it.reason == reason::SET_ASIDE) {
            self.set_aside.push(name);
        }
        let live = DeploymentView::new(deployment);
        let image = live.pod_spec().and_then(names::worker).and_then(|it| it.image.as_ref());
        let is_upgraded =
            !is_behind(deployment, settings) && deployment.annotation(names::UPGRADE_ANNOTATION).is_none();
        let is_running = live.ready_pods() > 0 && live.is_rolled_out();
        self.has_run |= is_upgraded && is_running && image == Some(&Release::of(settings).image);
    }

    /// Leaves out the Relays that are set aside, unless the release runs nowhere. Returns whether nothing is left.
    pub fn conclude(&mut self) -> bool {
        let has_others = self.unfinished.iter().any(|it| !self.set_aside.contains(&it.relay));
        if self.has_run || has_others {
            self.unfinished.retain(|it| !self.set_aside.contains(&it.relay));
            self.stopped_at.retain(|it| !self.set_aside.contains(it));
        }
        self.unfinished.is_empty() && self.stopped_at.is_empty() && (self.has_run || self.set_aside.is_empty())
    }
}

/// A Relay whose workers are being replaced, or wait for that.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Unfinished {
    /// `namespace/name`.
    pub relay: String,
    /// Whether its new workers cannot go on without a user. The port has no login, so it does not say why.
    pub stalled: bool,
}

/// `None` also for a Relay without ready workers, and for one that users hold or have taken from the operator.
pub fn unfinished(relay: &ObjectView, deployment: &ObjectView, settings: &Settings) -> Option<Unfinished> {
    let is_behind = is_behind(deployment, settings);
    let is_open =
        deployment.annotation(names::UPGRADE_ANNOTATION).is_some() || (is_behind && hold(relay, settings).is_none());
    let is_managed = relay.annotation(RECONCILE_ANNOTATION) != Some("false");
    (is_open && is_managed && DeploymentView::new(deployment).ready_pods() > 0).then(|| Unfinished {
        relay: format!("{}/{}", relay.namespace(), relay.name()),
        stalled: find_in_state(&relay.conditions(), ConditionType::Stalled, State::True).is_some(),
    })
}

/// Whether the upgrade of this Relay cannot finish without a user.
pub fn has_stopped(relay: &ObjectView, deployment: &ObjectView, settings: &Settings) -> bool {
    let conditions = relay.conditions();
    let Some(stalled) = find_in_state(&conditions, ConditionType::Stalled, State::True) else { return false };
    if relay.annotation(RECONCILE_ANNOTATION) == Some("false") {
        return false;
    }
    if is_behind(deployment, settings) {
        // If it does not wait for its turn, the checks or the API server refuse its new workers.
        let waits = find_in_state(&conditions, ConditionType::UpgradePending, State::True)
            .is_some_and(|it| it.reason != reason::SET_ASIDE);
        return !waits && unfinished(relay, deployment, settings).is_some();
    }
    let of_workers = [reason::ROLLOUT_BLOCKED, reason::PROGRESS_DEADLINE_EXCEEDED, reason::NO_READY_WORKERS];
    let has_stall = DeploymentView::new(deployment).fallback().is_some_and(|it| it.stall.is_some());
    deployment.annotation(names::UPGRADE_ANNOTATION).is_some() && (has_stall || of_workers.contains(&&*stalled.reason))
}

fn is_behind(deployment: &ObjectView, settings: &Settings) -> bool {
    let wanted = Release::of(settings);
    Release::read(deployment, names::RELEASE_ANNOTATION, &wanted).is_none_or(|it| it != wanted)
}
