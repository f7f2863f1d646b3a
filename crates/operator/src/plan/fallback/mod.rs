//! Keeps the pod template that passed, because Kubernetes starts only the newest one from zero.
//!
//! > A stalled Relay that has any workers has its last good ones. After users have corrected it at zero, no earlier
//! > manifests run. A change that leaves the [blamed](blame) part as it is counts as a restart.
//!
//! ```text
//!   wanted template ──the stalled Relay is scaled, or has lost its good pods──► passed template
//!          ▲                                                                          │
//!          └───────────────the good workers can be compared with──────────────────────┘
//! ```
//!
//! This is the last step in making a Deployment. To all other parts, [`DeploymentView`] shows a postponed template as a
//! rollout that has no new pods yet.

mod blame;
mod record;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::status::Readiness;

pub use self::record::{Fallback, Stall, StallKind, Template};
use super::{
    Observed,
    deployment::DeploymentView,
    group, names,
    object_view::{ObjectView, sorted, to_json},
    pods,
    workers::RelayView,
    workload::{Desired, Owned},
};

/// Adds the record to a desired Deployment, and gives it the passed template while the wanted one has to wait.
pub fn apply(desired: Desired, view: &RelayView<'_>, observed: &Observed, now: Timestamp) -> Desired {
    let Some(live) = view.deployment.as_ref().filter(|_| desired.kind == Owned::Deployment) else { return desired };
    let mut object = ObjectView::from(desired.value);
    let record = Transition { view, live, wanted: &DeploymentView::new(&object), observed, now }.record();
    if let Some(record) = &record {
        if let (Some(passed), Some(_)) = (&record.passed, &record.postponed) {
            object.body["spec"]["template"] = passed.pod.clone();
        }
        let text = sorted(&to_json(record)).to_string();
        let annotations = object.metadata.annotations.get_or_insert_default();
        // Only a change of this digest shows later that the record is no longer wanted.
        let applied = annotations.entry(names::APPLIED_ANNOTATION.to_owned()).or_default();
        *applied = names::digest(&format!("{applied}{text}"), 16);
        annotations.insert(names::FALLBACK_ANNOTATION.to_owned(), text);
    }
    Desired { value: object.to_json(), is_kept: desired.is_kept && record.as_ref() == live.fallback(), ..desired }
}

/// The step from the current Deployment to the wanted one.
struct Transition<'a> {
    view: &'a RelayView<'a>,
    live: &'a DeploymentView<'a>,
    wanted: &'a DeploymentView<'a>,
    observed: &'a Observed,
    now: Timestamp,
}

impl Transition<'_> {
    /// The record after this step. There is none between rollouts.
    fn record(&self) -> Option<Fallback> {
        let Fallback { mut passed, mut stall, .. } = self.current_record()?;
        let id = self.wanted.rollout_id();
        let is_at_zero = self.live.replicas() == 0 || self.wanted.replicas() == 0;
        // This configuration has the defaults of the Deployment's release, so only users change it.
        let is_changed = self.view.configuration.is_some_and(|it| Some(&*it.hash) != self.live.config_hash());
        let is_correction = is_changed
            && stall.as_mut().zip(passed.as_ref()).is_none_or(|(stall, passed)| self.corrects(stall, passed));
        if is_correction && is_at_zero {
            passed = None;
        }
        let is_return = passed.as_ref().is_some_and(|it| it.id == id);
        // Users choose such a strategy to free a rollout that waits for a spare pod.
        let is_freed = stall.as_ref().is_some_and(|it| it.kind == StallKind::Overdue) && self.wanted.stops_all_pods();
        if is_correction || is_return || is_freed || self.wanted.is_forced() {
            stall = None;
        }
        let mut postponed = None;
        if let (Some(stall), Some(passed)) = (&mut stall, &passed) {
            let starts_again = is_at_zero || self.live.ready_pods() == 0;
            stall.awaits_delivery = starts_again || (stall.awaits_delivery && !self.has_delivered());
            if self.keeps_good_pods() && self.can_compare(stall, passed) {
                stall.rollout.take_if(|stalled| stalled != id);
            } else {
                postponed = Some(self.wanted.stored_template().clone());
            }
        }
        Some(Fallback { passed, stall, postponed })
    }

    /// Whether the changed manifests may have removed the cause of a stall.
    fn corrects(&self, stall: &mut Stall, passed: &Template) -> bool {
        let Self { view, live, observed, .. } = self;
        let mut maps = observed.owned(Owned::ConfigMap).iter().filter(|it| it.is_of(view.seen));
        let stalled = maps.find(|it| it.label(names::CONFIG_LABEL) == live.config_hash());
        let stalled = stalled.and_then(|it| it.body["data"][group::FILE].as_str());
        let (Some(stalled), Some(changed)) = (stalled, view.configuration) else { return true };
        // Manifests that have passed are not at fault, and good workers that no longer start need any repair.
        if [live.config_hash(), Some(&changed.hash)].contains(&passed.config_hash()) || view.unready.is_some() {
            return true;
        }
        let blamed = stall.blamed.take().unwrap_or_else(|| blame::blamed(stall, stalled));
        blame::is_corrected(stall.blamed.insert(blamed), &changed.text)
    }

    /// The record with what the pods have shown since it was written. `None` if no rollout is going on or begins.
    fn current_record(&self) -> Option<Fallback> {
        let Self { view, live, wanted, now, .. } = *self;
        let has_passed = view.has_ready_new_worker();
        if !has_passed && let Some(record) = live.fallback().cloned() {
            let is_known = record.stall.as_ref().is_some_and(|it| it.is_of(live.rollout_id()));
            let awaits_delivery = record.stall.as_ref().is_some_and(|it| it.awaits_delivery);
            let found = view.find_stall(now).filter(|_| !is_known).map(|it| Stall { awaits_delivery, ..it });
            return Some(Fallback { stall: found.or(record.stall), ..record });
        }
        let is_proven = view.status.config_hash.as_deref() == live.config_hash();
        let is_ending = live.fallback().is_some() && (live.has_old_pods() || !is_proven);
        let current = || Template { id: live.rollout_id().to_owned(), pod: live.stored_template().clone() };
        (is_ending || wanted.rollout_id() != live.rollout_id())
            .then(|| Fallback { passed: (has_passed || is_proven).then(current), ..Fallback::default() })
    }

    /// Whether Kubernetes would keep the good pods next to those of the wanted template. It scales both kinds in
    /// proportion, so blocked pods would take the place of working ones.
    fn keeps_good_pods(&self) -> bool {
        let Self { live, wanted, .. } = self;
        let has_good_pods = if live.is_postponed() { live.has_returned() } else { live.has_old_pods() };
        // The status counts the good pods as current until Kubernetes has seen the wanted template.
        let has_just_begun = !live.is_postponed() && !live.is_observed();
        wanted.replicas() > 0
            && wanted.replicas() == live.replicas()
            && !wanted.stops_all_pods()
            && (has_good_pods || has_just_begun)
    }

    /// Whether a worker of the wanted template would find the fault again, if it still exists.
    fn can_compare(&self, stall: &Stall, passed: &Template) -> bool {
        let Self { view, live, wanted, .. } = self;
        if !live.is_postponed() && live.rollout_id() == wanted.rollout_id() {
            return true;
        }
        let are_ready = live.ready_pods() > 0;
        if stall.is_of(wanted.rollout_id()) || passed.config_hash() == wanted.config_hash() {
            // It has its stored verdict or the good routes, so it may also repair workers that no longer start.
            return are_ready || view.unready.is_some();
        }
        are_ready && !stall.awaits_delivery
    }

    /// Whether a running worker has delivered a message, or could never report one.
    fn has_delivered(&self) -> bool {
        let running = self.view.pods.iter().filter(|it| pods::is_ready(it) && it.metadata.deletion_timestamp.is_none());
        let running: Vec<&String> = running.filter_map(|pod| pod.metadata.name.as_ref()).collect();
        let reports = self.view.fresh(self.now).filter(|it| running.contains(&&it.pod)).map(|it| &it.status);
        reports.filter(|it| it.readiness == Readiness::Ready).any(|report| {
            report.destinations.is_empty() || report.destinations.iter().any(|it| it.recent.delivered > 0)
        })
    }
}
