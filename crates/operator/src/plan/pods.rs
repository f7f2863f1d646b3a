//! What is wrong with the pods of a Relay, as the kubelet reports it.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{ContainerState, ContainerStateWaiting, ContainerStatus, Pod, PodStatus},
    apimachinery::pkg::apis::meta::v1::Time,
};
use queuebox_api::checked::Relay;

use super::{
    cause::{self, Cause},
    names,
    reason::{self, CRASH_LOOP_BACK_OFF as LOOP, OOM_KILLED as OUT_OF_MEMORY},
    sample::age,
};

/// How long a crash is reported after its container has started again.
const REMEMBERED_FOR: Duration = Duration::from_secs(120);
/// After running this long, a container starts without a back-off again.
const LONG_RUN: Duration = Duration::from_secs(600);

/// The faults of all pods of a Relay.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    /// The worst crash.
    pub crash: Option<Crash>,
    /// Why a container cannot be started, such as an image that cannot be pulled.
    cannot_start: Option<String>,
    /// Why a pod has no node. A cluster autoscaler may be about to add one.
    unscheduled: Option<String>,
}

/// A container that has ended with an error.
#[derive(Debug, Clone)]
pub struct Crash {
    /// The reason is the kubelet's word for it, and the message begins with that.
    pub cause: Cause,
    /// The database refused the login.
    pub is_login_refused: bool,
    /// It has not become ready since.
    is_down: bool,
}

impl Faults {
    /// Reads them.
    pub fn of(pods: &[&Pod], relay: Option<&Relay>, now: Timestamp) -> Self {
        let present = || pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let pods = || present().filter(|pod| !has_ended(pod)).filter_map(|pod| pod.status.as_ref());
        let containers = || pods().flat_map(containers);
        let crashes = containers().filter_map(|container| crash(container, relay, now));
        Self {
            crash: crashes.min_by_key(|it| (!it.is_down, it.cause.reason != LOOP)),
            cannot_start: containers().find_map(cannot_start),
            unscheduled: pods().find_map(unscheduled),
        }
    }

    /// Why a pod is not ready.
    pub fn why(&self) -> Option<String> {
        let crash = self.crash.as_ref().filter(|it| it.is_down).map(|it| it.cause.message.clone());
        crash.or_else(|| self.cannot_start.clone()).or_else(|| self.unscheduled.clone())
    }

    /// Whether a pod has tried to start and failed, so that waiting is unlikely to help.
    pub fn are_lasting(&self) -> bool {
        self.cannot_start.is_some() || self.crash_loop().is_some()
    }

    /// The crash of a container that ends again and again.
    pub fn crash_loop(&self) -> Option<&Crash> {
        self.crash.as_ref().filter(|it| it.is_down && it.cause.reason == LOOP)
    }
}

/// Whether a pod has ended for good, as an evicted one has. It stays for days, and says nothing about the present.
pub fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Failed" | "Succeeded"))
}

/// Whether the worker of a pod is ready.
pub fn is_ready(pod: &Pod) -> bool {
    worker(pod).is_some_and(|it| it.ready)
}

/// Whether the kubelet cannot get the image of a pod's worker.
pub fn lacks_image(pod: &Pod) -> bool {
    worker(pod).and_then(waiting).is_some_and(|it| text(&it.reason).contains("Image"))
}

/// For how long a pod has existed without any start of its worker.
pub fn unstarted_for(pod: &Pod, now: Timestamp) -> Option<Duration> {
    let is_preparing = |it: &ContainerStateWaiting| {
        matches!(text(&it.reason), "ContainerCreating" | "PodInitializing" | "CreateContainerConfigError")
    };
    let is_pending = pod.status.as_ref().and_then(|it| it.phase.as_deref()).is_none_or(|phase| phase == "Pending");
    let is_unstarted = worker(pod).is_none_or(|it| waiting(it).is_some_and(is_preparing));
    let created = time(&pod.metadata.creation_timestamp).filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    (is_pending && is_unstarted).then(|| age(created, now))
}

fn worker(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.iter().flat_map(containers).find(|it| it.name == names::CONTAINER)
}

fn text(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or_default()
}

fn time(field: &Option<Time>) -> Option<Timestamp> {
    field.as_ref().map(|time| time.0)
}

/// Sidecars may be containers or init containers.
fn containers(pod: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    pod.init_container_statuses.iter().chain(&pod.container_statuses).flatten()
}

/// The name of a container that is not the worker.
fn sidecar(container: &ContainerStatus) -> Option<&str> {
    (container.name != names::CONTAINER).then_some(&container.name)
}

fn waiting(container: &ContainerStatus) -> Option<&ContainerStateWaiting> {
    container.state.as_ref()?.waiting.as_ref()
}

fn crash(container: &ContainerStatus, relay: Option<&Relay>, now: Timestamp) -> Option<Crash> {
    let ContainerState { running, terminated, .. } = container.state.clone().unwrap_or_default();
    let ended = terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref())?;
    let (reason, said) = (text(&ended.reason), text(&ended.message));
    let (is_down, is_backing_off) = (!container.ready, waiting(container).is_some_and(|it| text(&it.reason) == LOOP));
    let is_old = running.and_then(|it| time(&it.started_at)).is_some_and(|at| age(at, now) >= REMEMBERED_FOR);
    // A worker that is ready again has got over a refused login, but it may meet the same large message again.
    if is_old || (!is_down && reason != OUT_OF_MEMORY) || (reason == "Completed" && !is_backing_off) {
        return None;
    }
    // The kubelet reports its back-off only for a part of the time between two starts.
    let ends = container.restart_count + i32::from(terminated.is_some());
    let ran = time(&ended.started_at).zip(time(&ended.finished_at)).map(|(from, to)| age(from, to));
    let is_loop = is_backing_off || (ends >= 2 && ran.is_none_or(|ran| ran < LONG_RUN));
    let is_out_of_memory = reason == OUT_OF_MEMORY;
    let what = match sidecar(container) {
        None if is_out_of_memory => "workers run out of memory: raise spec.pod.resources.limits.memory".to_owned(),
        Some(name) if is_out_of_memory => format!("container {name} runs out of memory"),
        None if said.is_empty() => "a worker has ended: see kubectl logs --previous".to_owned(),
        Some(name) if said.is_empty() => format!("container {name} has ended: see kubectl logs --previous"),
        None => cause::of_database(said, relay),
        Some(name) => format!("container {name}: {said}"),
    };
    let cause = match (is_loop, is_out_of_memory) {
        (true, true) => Cause::new(LOOP, format!("{LOOP}: {OUT_OF_MEMORY}: {what}")),
        (true, false) => Cause::new(LOOP, format!("{LOOP}: {what}")),
        (false, true) => Cause::new(OUT_OF_MEMORY, format!("{OUT_OF_MEMORY}: {what}")),
        (false, false) => Cause::new(reason::ERROR, what),
    };
    Some(Crash { cause, is_login_refused: cause::mentions_refused_login(said), is_down })
}

fn cannot_start(container: &ContainerStatus) -> Option<String> {
    let waiting = waiting(container)?;
    let reason = text(&waiting.reason);
    let message = match reason {
        "" | "ContainerCreating" | "PodInitializing" => return None,
        // The waiting time and the name of the pod change all the time.
        LOOP => "see kubectl logs",
        _ => text(&waiting.message),
    };
    let name = sidecar(container).map(|name| format!("container {name}: ")).unwrap_or_default();
    Some(format!("{reason}: {name}{message}").trim_end_matches([':', ' ']).to_owned())
}

fn unscheduled(pod: &PodStatus) -> Option<String> {
    let scheduled = pod.conditions.iter().flatten().find(|it| it.type_ == "PodScheduled" && it.status == "False")?;
    Some(format!("a worker cannot be scheduled: {}", text(&scheduled.message)))
}
