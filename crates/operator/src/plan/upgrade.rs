//! Chooses the release that the workers of one Relay get. An upgrade replaces workers only because the operator
//! changed: its image, its options, or how it translates a manifest.
//!
//! Invariants:
//! - Until a healthy Relay has proved a release, the others keep theirs, also when they scale or their manifests change.
//! - A new Relay starts with one of theirs meanwhile.
//! - The Relay that tries it, the canary, returns to its earlier release before it would lose its old workers.
//! - A broken Relay is neither canary nor obstacle. It gets an unproven release only if no Relay could prove it, since
//!   that release may be its repair. Kubernetes keeps its old pods until new ones are ready.
//! - A Relay whose upgrade cannot go on for a reason of its own is set aside. It keeps trying, and nobody waits for it.
//! - A change that users make to their own Relay never waits, and never brings another release with it. So a
//!   blocked rollout has one cause, and the mistake of one team does not stop the upgrade of all.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{
    Kind,
    condition::{CANARY_LABEL, HOLD_UPGRADE_ANNOTATION, RESTARTED_AT_ANNOTATION},
};

use super::{
    Observed, Settings,
    cause::Cause,
    deployment::DeploymentView,
    fleet::{Rank, Role, Turn},
    names,
    object_view::ObjectView,
    reason,
    release::Release,
    timers::{Problem, ProblemTimers},
    workers::RelayView,
    workload::Workload,
};

/// How long other Relays wait for a better canary to finish a rollout of its own, or its scaling.
const SETTLE_MAX: Duration = Duration::from_secs(40);

/// What the Deployment of a Relay gets.
#[derive(Debug, Clone)]
pub struct Choice {
    /// The release of its workers.
    pub release: Release,
    /// Its pods stay exactly as they are.
    pub keeps_pods: bool,
    /// What it means for other Relays.
    pub role: Role,
    /// Why it does not get the operator's release yet.
    pub waits: Option<Cause>,
    /// Whether its workers are replaced because the operator changed, now or as soon as possible.
    pub is_upgrade: bool,
    /// The release to return to, until the new one has run here.
    previous: Option<Release>,
    /// The digest of the new pods, while other Relays wait for them.
    awaited: Option<String>,
}

impl Choice {
    fn of(release: &Release, role: Role) -> Self {
        let release = release.clone();
        Self { release, keeps_pods: false, role, waits: None, is_upgrade: false, previous: None, awaited: None }
    }

    /// The annotations from which the next choice is made.
    pub fn annotations(&self) -> Vec<(&'static str, String)> {
        let mut notes = vec![(names::RELEASE_ANNOTATION, self.release.text())];
        notes.extend(self.previous.as_ref().map(|it| (names::PREVIOUS_RELEASE_ANNOTATION, it.text())));
        notes.extend(self.awaited.clone().map(|digest| (names::UPGRADE_ANNOTATION, digest)));
        notes
    }
}

/// Whether the workers of a Relay can tell a good release from a bad one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    /// All of them are ready, and reach their database.
    Healthy,
    /// They are being started or stopped, or have had a fault for a moment.
    Changing,
    /// Something is known to be wrong.
    Broken,
}

/// One Relay with a Deployment.
struct RelayUpgrade<'a> {
    view: &'a RelayView<'a>,
    live: &'a DeploymentView<'a>,
    turn: &'a Turn,
    health: Health,
    /// The operator's release, and the digest of the pods that it makes.
    wanted: (Release, String),
    has_own_image: bool,
    /// Whether those pods have the operator's image and defaults.
    can_prove: bool,
    rank: Rank,
    /// What holds its upgrade.
    hold: Option<String>,
    now: Timestamp,
    previous: Option<Release>,
}

/// Chooses. `wanted` has the operator's options, and `written` the Relay without defaults. A canary proves the options
/// by staying healthy for the time of a trial, and a Relay is broken if its fault lasts that long.
pub fn choose(
    view: &RelayView<'_>,
    wanted: &Workload<'_>,
    written: &Observed,
    timers: &mut ProblemTimers,
    now: Timestamp,
) -> Choice {
    let release = Release::of(wanted.settings);
    let Some(live) = &view.deployment else {
        return Choice::of(&Release::of_relay(view.seen, written, wanted.settings), Role::Aside);
    };
    let (turn, trial) = (&written.turn, written.trial);
    let own = &wanted.configuration.relay.pod;
    let current = Release::read(live.object, names::RELEASE_ANNOTATION, &release);
    let digest = wanted.digest();
    let has_wanted = live.annotation(names::TEMPLATE_ANNOTATION) == Some(&digest);
    let is_changed = !has_current_manifests(view, live);
    let health = health(view, live, now);
    let healthy_for = timers.lasting(Problem::Trial, has_wanted && health == Health::Healthy, now);
    // Pods that were just given up still show their faults.
    let broken_for = timers.lasting(Problem::Broken, !has_wanted && !is_changed && health == Health::Broken, now);
    let unsettled_for =
        timers.lasting(Problem::Unsettled, !has_wanted && (is_changed || health != Health::Healthy), now);
    let has_own_image = own.image.as_ref().is_some_and(|image| *image != release.image);
    let subject = RelayUpgrade {
        view,
        live,
        turn,
        health: if health == Health::Broken && broken_for < trial { Health::Changing } else { health },
        has_own_image,
        can_prove: !has_own_image && has_all_defaults(wanted, written),
        rank: rank(view, turn, unsettled_for, now),
        hold: hold(view.seen, wanted.settings),
        now,
        previous: Release::read(live.object, names::PREVIOUS_RELEASE_ANNOTATION, &release),
        wanted: (release, digest),
    };
    if has_wanted {
        let is_awaited = live.annotation(names::UPGRADE_ANNOTATION) == Some(&subject.wanted.1);
        return subject.follow(is_awaited, subject.health == Health::Healthy && healthy_for >= trial);
    }
    let current = current.unwrap_or_else(|| subject.wanted.0.clone());
    subject.replace(&current, is_changed)
}

/// What holds the upgrade of a Relay.
pub fn hold(relay: &ObjectView, settings: &Settings) -> Option<String> {
    if is_held_alone(relay) {
        return Some(format!("the annotation {HOLD_UPGRADE_ANNOTATION}"));
    }
    settings.holds_upgrade.then(|| "upgrade.hold of the chart".to_owned())
}

fn is_held_alone(relay: &ObjectView) -> bool {
    relay.annotation(HOLD_UPGRADE_ANNOTATION).is_some_and(|it| it != "false")
}

fn set_aside(why: &str) -> Cause {
    Cause::new(reason::SET_ASIDE, format!("the upgrade goes on without this Relay: {why}"))
}

fn rank(view: &RelayView<'_>, turn: &Turn, unsettled_for: Duration, now: Timestamp) -> Rank {
    let mut attempts = view.fresh(now).flat_map(|sample| &sample.status.destinations).map(|it| it.recent);
    let is_named = view.seen.label(CANARY_LABEL).is_some_and(|it| it != "false");
    if is_named && (!turn.is_held_back || is_held_alone(view.seen)) {
        Rank::Named
    } else if turn.goes_last || unsettled_for >= SETTLE_MAX {
        Rank::Last
    } else if attempts.any(|it| it.delivered > it.failed) {
        Rank::Busy
    } else {
        Rank::Idle
    }
}

/// Whether users have neither changed the manifests nor requested a restart since the Deployment was written.
fn has_current_manifests(view: &RelayView<'_>, live: &DeploymentView<'_>) -> bool {
    view.configuration.is_some_and(|configuration| {
        live.config_hash() == Some(configuration.hash.as_str())
            && live.annotation(names::RENDERING_ANNOTATION) == Some(configuration.number.to_string().as_str())
            && live.pod_annotation(RESTARTED_AT_ANNOTATION) == view.seen.annotation(RESTARTED_AT_ANNOTATION)
    })
}

/// Whether these workers get all defaults. A Relay in its last good state still has those of that time.
fn has_all_defaults(wanted: &Workload<'_>, written: &Observed) -> bool {
    let (defaults, name) = (wanted.settings.relay_defaults.of_workers(), wanted.seen.name());
    let is_current = !wanted.configuration.last_good.contains(&(Kind::Relay, name.to_owned()));
    defaults.is_empty()
        || (is_current && written.relays.iter().any(|it| it.name() == name && defaults.all_apply_to(it)))
}

fn health(view: &RelayView<'_>, live: &DeploymentView<'_>, now: Timestamp) -> Health {
    let has_fault = view.faults.crash.is_some() || view.why_not_running().is_some() || view.unready.is_some();
    if has_fault || view.has_lost_database() || view.database_failing(now).is_some() {
        Health::Broken
    } else if has_only_current_workers(live) && live.replicas() == view.decision.replicas {
        Health::Healthy
    } else if live.is_overdue() || view.rollout_blocked(now).is_some() {
        Health::Broken
    } else {
        Health::Changing
    }
}

/// Whether there are workers, and all of them are current and ready.
fn has_only_current_workers(live: &DeploymentView<'_>) -> bool {
    live.replicas() > 0 && live.is_rolled_out()
}

impl RelayUpgrade<'_> {
    /// The Deployment has the wanted pods. `has_passed`: they have been healthy for the time of a trial.
    fn follow(&self, is_awaited: bool, has_passed: bool) -> Choice {
        let (wanted, digest) = &self.wanted;
        let previous = self.previous.clone().filter(|_| is_awaited || !self.turn.is_proven);
        if self.view.decision.replicas == 0 {
            return Choice::of(previous.as_ref().unwrap_or(wanted), Role::Aside);
        }
        let is_done = if self.turn.is_proven { has_only_current_workers(self.live) } else { has_passed };
        if is_done || (!is_awaited && previous.is_none()) {
            let proves = self.can_prove && self.health == Health::Healthy;
            return Choice::of(wanted, if proves { Role::Proof } else { Role::Aside });
        }
        let waits = self.why_set_aside().filter(|_| is_awaited).map(|why| set_aside(&why));
        let role = if !is_awaited {
            Role::Aside
        } else if waits.is_some() {
            Role::SetAside { is_down: self.live.ready_pods() == 0 }
        } else if self.live.is_overdue() || self.view.rollout_blocked(self.now).is_some() {
            Role::Stuck
        } else {
            Role::Upgrading
        };
        Choice { previous, waits, awaited: is_awaited.then(|| digest.clone()), ..Choice::of(wanted, role) }
    }

    fn why_set_aside(&self) -> Option<String> {
        let is_held = is_held_alone(self.view.seen) && (self.rank != Rank::Named || self.turn.has_run);
        let held = || is_held.then(|| format!("it has the annotation {HOLD_UPGRADE_ANNOTATION}"));
        self.view.own_fault(self.live, self.has_own_image || self.turn.has_run, self.now).or_else(held)
    }

    /// The Deployment has other pods than the wanted ones. `is_changed`: by users.
    fn replace(&self, current: &Release, is_changed: bool) -> Choice {
        let (wanted, digest) = &self.wanted;
        let Turn { is_proven, obstacle, candidate, has_outage, .. } = self.turn;
        // If the pods of a release fit nowhere, each Relay without a spare pod would go down in turn.
        let is_at_risk = *has_outage && self.live.stops_all_pods();
        let is_healthy = self.health == Health::Healthy;
        let is_idle = self.view.decision.replicas == 0 || self.live.replicas() == 0;
        let has_run = is_healthy && (*is_proven || current != wanted);
        let safe = self.previous.as_ref().filter(|_| !has_run).unwrap_or(current);
        if is_changed && safe == wanted {
            return Choice::of(wanted, Role::Aside);
        }
        let may_begin = if *is_proven {
            is_idle || (!is_changed && (self.health == Health::Broken || (is_healthy && obstacle.is_none())))
        } else {
            let is_next = match self.health {
                Health::Healthy => candidate.as_ref().is_none_or(|(_, best)| self.can_prove && self.rank >= *best),
                Health::Changing => false,
                Health::Broken => candidate.is_none(),
            };
            is_next && obstacle.is_none() && !is_changed && !is_idle && !is_at_risk && safe == current
        };
        if may_begin && self.hold.is_none() {
            return Choice {
                is_upgrade: true,
                waits: self
                    .view
                    .refused
                    .as_ref()
                    .filter(|it| it.reason == reason::REFUSED)
                    .map(|it| set_aside(&it.message)),
                previous: (is_healthy || !is_proven).then(|| current.clone()),
                awaited: is_healthy.then(|| digest.clone()),
                ..Choice::of(wanted, if is_healthy { Role::Upgrading } else { Role::Aside })
            };
        }
        // New pods, of its own change or of its earlier release, may repair it.
        let keeps_pods = !is_changed && safe == current;
        let may_recover = self.health != Health::Broken || !keeps_pods;
        // Others wait for a held Relay only if users have named it.
        let is_available = self.hold.is_none() || self.rank == Rank::Named;
        let is_candidate = is_available
            && self.can_prove
            && self.view.decision.replicas > 0
            && may_recover
            && !is_at_risk
            && self.view.refused.is_none();
        let waits = obstacle.clone().unwrap_or_else(|| match candidate {
            _ if *is_proven => "the upgrade waits until its workers are ready".to_owned(),
            Some((candidate, _)) => format!("the upgrade waits for Relay {candidate}"),
            None if is_at_risk => "the upgrade waits, since it has left another Relay without workers".to_owned(),
            None => "the upgrade waits for a Relay with ready workers".to_owned(),
        });
        let waits = match &self.hold {
            Some(hold) => Cause::new(reason::HELD, format!("the upgrade is held by {hold}")),
            None => Cause::new(reason::WAITING_FOR_TURN, waits),
        };
        let role = if is_candidate { Role::Candidate(self.rank) } else { Role::Aside };
        Choice { keeps_pods, waits: Some(waits), is_upgrade: !is_changed, ..Choice::of(safe, role) }
    }
}
