//! The status while nothing can be delivered.

use super::*;

/// A Relay that is ready and delivers at second 1.
pub(super) fn delivering() -> (Observed, Memory) {
    let (mut observed, mut memory) = (namespace(relay(json!({}))), Memory::default());
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    say(&mut observed, working("Up", 0, 0.0), at(1));
    step(&mut observed, &mut memory, at(1));
    assert_eq!(condition(&observed.relays[0], "Ready"), ("True", "Ready"));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("True", "Delivering"));
    assert_eq!(summary(&observed), "Delivering");
    (observed, memory)
}

pub(super) fn summary(observed: &Observed) -> &str {
    observed.relays[0].text("/status/summary")
}

pub(super) fn deployment(observed: &mut Observed) -> &mut Value {
    &mut observed.owned.get_mut(&Owned::Deployment).unwrap()[0].body
}

/// The pods of a container that ends again and again, as the kubelet reports them.
pub(super) fn crash(observed: &mut Observed, reason: &str, message: &str) {
    for pod in &mut observed.pods {
        let containers = json!([{
            "name": "worker", "ready": false,
            "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s restarting failed container"}},
            "lastState": {"terminated": {"reason": reason, "message": message}},
        }]);
        report(pod, "containerStatuses", containers);
    }
    deployment(observed)["status"]["readyReplicas"] = json!(0);
}

pub(super) const REFUSED: &str =
    "PostgreSQL at db:5432/shop: password authentication failed for user \"shop\"; correct …";

#[test]
fn a_database_that_is_down_stops_delivering_after_twenty_seconds() {
    let (mut observed, mut memory) = delivering();
    let mut failing = |observed: &mut Observed, why: &str, seconds: f64, second: i64| {
        let mut status = working("Up", 0, 0.0);
        status["database"] = json!({"failing": why, "failingForSeconds": seconds, "loginRefused": why == REFUSED});
        status["backlog"]["countedSecondsAgo"] = json!(seconds);
        say(observed, status, at(second));
        step(observed, &mut memory, at(second))
    };
    let why = "PostgreSQL at db:5432/shop: Connection refused; is it running?";
    failing(&mut observed, why, 10.0, 11);
    assert_eq!(condition(&observed.relays[0], "Delivering").0, "True", "it may come back");
    let plan = failing(&mut observed, why, 21.0, 22);
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "DatabaseUnavailable"));
    assert_eq!(condition(&observed.destinations[0], "Delivering"), ("False", "DatabaseUnavailable"));
    assert_eq!(summary(&observed), why);
    assert!(plan.events.iter().any(|it| it.is_warning && it.reason == "DatabaseUnavailable"));
    // The last count is outdated.
    failing(&mut observed, why, 310.0, 311);
    assert!(observed.relays[0].at("/status/pending").is_null());
    failing(&mut observed, REFUSED, 320.0, 321);
    assert_eq!(summary(&observed), "database refuses user shop: check Secret shop-db/password");
    say(&mut observed, working("Up", 0, 0.0), at(330));
    step(&mut observed, &mut memory, at(330));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("True", "Delivering"));
}

/// Its lease has ended, and it waits for a connection to register again: no failure is reported meanwhile.
#[test]
fn a_worker_without_registration_has_no_database() {
    let (mut observed, mut memory) = delivering();
    for second in [10, 20, 30, 40] {
        let mut status = working("Up", 0, 0.0);
        status["database"] =
            if second == 10 { json!({"failing": "gone", "failingForSeconds": 5.0}) } else { json!({}) };
        status["worker"] = Value::Null;
        say(&mut observed, status, at(second));
        step(&mut observed, &mut memory, at(second));
    }
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "DatabaseUnavailable"));
}

#[test]
fn a_database_that_cannot_be_reached_at_first_is_named() {
    let (mut observed, mut memory) = (namespace(relay(json!({}))), Memory::default());
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    deployment(&mut observed)["status"]["availableReplicas"] = json!(0);
    let why = "PostgreSQL at db:5432/shop: Connection refused; is it running?";
    say(&mut observed, json!({"readiness": "Starting", "database": {"failing": why}}), at(1));
    step(&mut observed, &mut memory, at(1));
    assert_eq!(condition(&observed.relays[0], "Ready"), ("False", "DatabaseUnavailable"));
    assert_eq!(summary(&observed), why);
    // A wrong password ends the worker. Its last message is in the status of its pod.
    crash(&mut observed, "Error", REFUSED);
    observed.samples.clear();
    step(&mut observed, &mut memory, at(2));
    assert_eq!(condition(&observed.relays[0], "Ready"), ("False", "NoReadyWorkers"));
    assert_eq!(condition(&observed.relays[0], "Stalled").0, "False", "its role may be about to be created");
    step(&mut observed, &mut memory, at(122));
    assert_eq!(condition(&observed.relays[0], "Stalled"), ("True", "NoReadyWorkers"));
    assert_eq!(summary(&observed), "CrashLoopBackOff: database refuses user shop: check Secret shop-db/password");
}

#[test]
fn a_refused_login_names_the_secret_that_it_is_from() {
    let database = json!({"postgres": {"secretRef": {"name": "shop-app"}}});
    let (mut observed, mut memory) = (namespace(relay(json!({"database": database}))), Memory::default());
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    deployment(&mut observed)["status"]["availableReplicas"] = json!(0);
    crash(&mut observed, "Error", REFUSED);
    step(&mut observed, &mut memory, at(2));
    let expected =
        "CrashLoopBackOff: database refuses user of Secret shop-app/username: check Secret shop-app/password";
    assert_eq!(summary(&observed), expected);
}

#[test]
fn workers_that_crash_again_and_again_are_neither_ready_nor_delivering() {
    let (mut observed, mut memory) = delivering();
    crash(&mut observed, "OOMKilled", "");
    let plan = step(&mut observed, &mut memory, at(2));
    let said = "CrashLoopBackOff: OOMKilled: workers run out of memory: raise spec.pod.resources.limits.memory";
    assert_eq!(summary(&observed), said);
    assert!(plan.events.iter().any(|it| it.is_warning && it.reason == "CrashLoopBackOff" && it.note == said));
    assert_eq!(observed.relays[0].text("/status/workers"), "0/1");
    for (kind, state) in [("Ready", "False"), ("Delivering", "False"), ("Stalled", "True")] {
        assert_eq!(condition(&observed.relays[0], kind), (state, "NoReadyWorkers"));
    }
    roll_out(&mut observed);
    say(&mut observed, working("Up", 0, 0.0), at(170));
    step(&mut observed, &mut memory, at(170));
    assert_eq!(condition(&observed.relays[0], "Ready"), ("True", "Ready"));
    assert_eq!(summary(&observed), "Delivering");
}

#[test]
fn an_upgrade_that_gets_stuck_is_told_and_the_relay_stays_ready() {
    let (mut observed, mut memory) = delivering();
    // The operator has another image; the configuration is the same.
    let status = json!({
        "observedGeneration": 1, "replicas": 2, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1,
    });
    deployment(&mut observed)["status"] = status;
    step(&mut observed, &mut memory, at(2));
    assert_eq!(condition(&observed.relays[0], "Reconciling"), ("True", "Upgrading"));
    assert_eq!(condition(&observed.relays[0], "Ready").0, "True");
    let mut new = observed.pods[0].clone();
    new.metadata.name = Some("pod-new".into());
    let waiting = json!({"reason": "ImagePullBackOff", "message": "Back-off pulling image \"queuebox:2\""});
    report(&mut new, "containerStatuses", json!([{"name": "worker", "ready": false, "state": {"waiting": waiting}}]));
    observed.pods.push(new);
    deployment(&mut observed)["status"]["conditions"] =
        json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]);
    step(&mut observed, &mut memory, at(3));
    assert_eq!(condition(&observed.relays[0], "Stalled"), ("True", "ProgressDeadlineExceeded"));
    assert_eq!(condition(&observed.relays[0], "Ready").0, "True", "the old workers go on");
    assert!(summary(&observed).contains("ImagePullBackOff"), "{}", summary(&observed));
}

#[test]
fn two_relays_of_a_cluster_on_one_database_are_a_mistake() {
    let (mut observed, mut memory) = delivering();
    let mut status = working("Up", 0, 0.0);
    status["standBy"] = json!("another Relay works these tables");
    status["tablesOwner"] = json!({"uid": "uid-first", "name": "team/first"});
    say(&mut observed, status, at(5));
    observed.others.insert("uid-first".into(), "team/first".into());
    step(&mut observed, &mut memory, at(5));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "TablesInUse"));
    assert!(summary(&observed).starts_with("Relay team/first already uses the tables"), "{}", summary(&observed));
}

#[test]
fn stand_by_and_refused_login_are_read_from_fields_not_words() {
    let (mut observed, mut memory) = delivering();
    let mut status = working("Up", 0, 0.0);
    status["standBy"] = json!("in other words");
    status["causes"] = json!([{"kind": "StandingBy"}]);
    status["tablesOwner"] = json!({"uid": "uid-east", "name": "team/shop", "cluster": "east"});
    say(&mut observed, status, at(5));
    step(&mut observed, &mut memory, at(5));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "StandingBy"));
    assert_eq!(summary(&observed), "standing by: Relay team/shop of cluster east works these tables");
    let database = json!({"failing": "in other words", "failingForSeconds": 60.0, "loginRefused": true});
    say(&mut observed, json!({"readiness": "Ready", "database": database}), at(6));
    step(&mut observed, &mut memory, at(6));
    assert!(summary(&observed).starts_with("database refuses "), "{}", summary(&observed));
}

#[test]
fn stall_of_one_worker_ends_delivering_at_once_but_not_ready() {
    let (mut observed, mut memory) = delivering();
    for (kind, components, seconds, expected) in [
        ("OutboxStalled", json!(["outbox-poller"]), 10, ("False", "OutboxStalled")),
        ("OtherTables", json!([]), 60, ("True", "Delivering")),
        ("RowsHidden", json!(["outbox-poller"]), 0, ("False", "RowsHidden")),
        ("RowsDeleted", json!(["outbox-poller"]), 0, ("False", "RowsDeleted")),
        ("ForwardingFailing", json!(["inbox-relay"]), 2, ("True", "Delivering")),
        ("OfALaterRelease", json!(["outbox-poller"]), 20, ("False", "Blocked")),
        ("OutboxRowsRefused", json!([]), 60, ("True", "Delivering")),
    ] {
        let mut status = working("Up", 0, 0.0);
        status["causes"] = json!([{"kind": kind, "reason": "why", "forSeconds": seconds, "components": components}]);
        say(&mut observed, status, at(5));
        step(&mut observed, &mut memory, at(5));
        assert_eq!(condition(&observed.relays[0], "Delivering"), expected, "{kind}");
        assert_eq!(condition(&observed.relays[0], "Ready").0, "True", "{kind}");
    }
}

#[test]
fn a_relay_of_another_cluster_is_stood_by_for() {
    let (mut observed, mut memory) = delivering();
    let mut say_stand_by = |cluster: Option<&str>, second: i64| {
        let mut status = working("Up", 0, 0.0);
        status["standBy"] = json!("another Relay works these tables");
        status["tablesOwner"] = json!({"uid": "uid-other", "name": "team/shop", "cluster": cluster});
        say(&mut observed, status, at(second));
        let plan = step(&mut observed, &mut memory, at(second));
        assert_eq!(condition(&observed.relays[0], "Ready").0, "True");
        let (state, reason) = condition(&observed.relays[0], "Delivering");
        (format!("{state} {reason}"), summary(&observed).to_owned(), plan.events)
    };
    let (condition, summary, events) = say_stand_by(Some("east"), 5);
    assert_eq!(condition, "False StandingBy");
    assert_eq!(summary, "standing by: Relay team/shop of cluster east works these tables");
    assert!(events.iter().all(|event| !event.is_warning), "it is meant so: {events:?}");
    // It is not known that these run elsewhere.
    for cluster in [Some("west"), None] {
        assert_eq!(say_stand_by(cluster, 6).0, "False TablesInUse");
    }
}

#[test]
fn workers_that_the_operator_cannot_reach_are_named() {
    let (mut observed, mut memory) = delivering();
    let why = "cannot reach pod-0 at 10.0.3.7:9090: timed out";
    observed.unreachable.insert("uid-shop".into(), [("pod-0".to_owned(), why.to_owned())].into());
    step(&mut observed, &mut memory, at(22));
    assert_eq!(condition(&observed.relays[0], "Delivering").0, "True", "not long enough");
    step(&mut observed, &mut memory, at(32));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("Unknown", "NotReporting"));
    assert_eq!(condition(&observed.relays[0], "Ready").0, "True");
    assert_eq!(summary(&observed), why);
    // Another operator process has not asked yet.
    (observed.samples, observed.unreachable) = Default::default();
    assert_eq!(step(&mut observed, &mut Memory::default(), at(40)).statuses, vec![]);
}

#[test]
fn another_operator_process_keeps_a_failing_destination() {
    let (mut observed, mut memory) = delivering();
    let mut status = working("Down", 0, 0.0);
    status["backlog"]["outbox"]["oldestDueAgeSeconds"] = json!(900.0);
    for second in [10, 31] {
        say(&mut observed, status.clone(), at(second));
        step(&mut observed, &mut memory, at(second));
    }
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "DestinationFailing"));
    assert_eq!(step(&mut observed, &mut Memory::default(), at(35)).statuses, vec![]);
}

#[test]
fn a_worker_that_ran_out_of_memory_is_named_although_it_is_ready_again() {
    let (mut observed, mut memory) = delivering();
    let containers = json!([{
        "name": "worker", "ready": true, "restartCount": 1, "state": {"running": {"startedAt": at(2).to_string()}},
        "lastState": {"terminated": {"reason": "OOMKilled"}},
    }]);
    report(&mut observed.pods[0], "containerStatuses", containers);
    let plan = step(&mut observed, &mut memory, at(3));
    assert!(summary(&observed).starts_with("OOMKilled: workers run out of memory"), "{}", summary(&observed));
    assert!(plan.events.iter().any(|it| it.is_warning && it.reason == "OOMKilled"), "{:?}", plan.events);
    assert_eq!(condition(&observed.relays[0], "Ready").0, "True", "one restart is no outage");
    say(&mut observed, working("Up", 0, 0.0), at(122));
    step(&mut observed, &mut memory, at(122));
    assert_eq!(summary(&observed), "Delivering");
}

#[test]
fn faults_of_pods_are_named_at_once_and_end_with_their_cause() {
    let waiting = |name: &str, reason: &str, message: &str| json!([{"name": name, "ready": false, "state": {"waiting": {"reason": reason, "message": message}}}]);
    let pull = format!("failed to pull {}: pull access denied for relay", "registry.example/relay:2, ".repeat(20));
    let ended = json!({"terminated": {"reason": "Error", "message": "no credentials"}});
    let proxy = json!([{"name": "proxy", "ready": false, "restartCount": 1, "state": ended}]);
    for (list, containers, head, tail) in [
        ("containerStatuses", waiting("worker", "ErrImagePull", &pull), "ErrImagePull: ", "access denied for relay"),
        ("containerStatuses", waiting("mesh", "InvalidImageName", "x"), "InvalidImageName: container mesh", ": x"),
        ("initContainerStatuses", proxy, "CrashLoopBackOff: container proxy", ": no credentials"),
    ] {
        let (mut observed, mut memory) = delivering();
        report(&mut observed.pods[0], list, containers);
        deployment(&mut observed)["status"]["readyReplicas"] = json!(0);
        step(&mut observed, &mut memory, at(2));
        let said = summary(&observed);
        assert!(said.starts_with(head) && said.ends_with(tail), "{said}");
        assert_eq!(condition(&observed.relays[0], "Stalled"), ("True", "NoReadyWorkers"));
        // It was evicted, and another one is ready.
        report(&mut observed.pods[0], "phase", json!("Failed"));
        deployment(&mut observed)["status"]["readyReplicas"] = json!(1);
        step(&mut observed, &mut memory, at(3));
        assert_eq!(summary(&observed), "Delivering");
    }
}

#[test]
fn a_relay_names_the_missing_secret_of_a_destination_at_once() {
    let (mut observed, mut memory) = delivering();
    let mut status = working("Up", 0, 0.0);
    status["destinations"][0]["missing"] = json!(["secretKeyRef out/token"]);
    say(&mut observed, status, at(2));
    step(&mut observed, &mut memory, at(2));
    assert_eq!(summary(&observed), "Destination out: workers wait for Secret out/token");
}

#[test]
fn a_deleted_secret_is_a_warning_and_a_missing_one_ends_receiving() {
    let (mut observed, mut memory) = delivering();
    observed.sources.push(digests::webhook());
    let mut status = working("Up", 0, 0.0);
    status["sources"] = json!([{"name": "in", "state": "Up", "missing": ["secretKeyRef in/token"]}]);
    status["causes"] = json!([{"kind": "SecretMissing", "name": "in"}, {"kind": "SecretDeleted", "reason": "gone"}]);
    say(&mut observed, status, at(2));
    step(&mut observed, &mut memory, at(2));
    assert_eq!(condition(&observed.relays[0], "Warning"), ("True", "SecretDeleted"));
    assert_eq!(condition(&observed.relays[0], "Delivering").0, "True");
    assert_eq!(condition(&observed.sources[0], "Receiving"), ("False", "NotReceiving"));
}

#[test]
fn a_deleted_destination_is_paused_until_it_is_created_again() {
    let (mut observed, mut memory) = delivering();
    let is_paused = |plan: &Plan| {
        let deployment = plan.desired.iter().find(|it| it.kind == Owned::Deployment).unwrap().value.to_string();
        let is_mounted = |it: &&Value| deployment.contains(it["metadata"]["name"].as_str().unwrap());
        let maps = plan.desired.iter().filter(|it| it.kind == Owned::ConfigMap).map(|it| &it.value);
        maps.filter(is_mounted).any(|it| it["data"].to_string().contains("paused: true"))
    };
    let deleted = std::mem::take(&mut observed.destinations);
    assert!(is_paused(&step(&mut observed, &mut memory, at(2))));
    assert!(summary(&observed).starts_with("messages wait for the deleted Destination out"), "{}", summary(&observed));
    observed.destinations = deleted;
    assert!(!is_paused(&step(&mut observed, &mut memory, at(3))));
}

#[test]
fn a_status_shows_when_the_operator_last_wrote_it() {
    let (mut observed, mut memory) = delivering();
    observed.report_interval = Some(Duration::from_secs(60));
    for (second, written) in [(60, 1), (61, 61), (70, 61), (121, 121)] {
        say(&mut observed, working("Up", 0, 0.0), at(second));
        let plan = step(&mut observed, &mut memory, at(second));
        assert_eq!(observed.relays[0].text("/status/reportedAt"), at(written).to_string());
        assert_eq!((plan.statuses.len(), plan.events.len()), (usize::from(second == written), 0));
    }
}

/// As a restore from a backup, or `kubectl delete --cascade=orphan`, leaves the objects behind.
#[test]
fn objects_without_an_owner_are_taken_over() {
    let (mut observed, mut memory) = delivering();
    for object in observed.owned.values_mut().flatten() {
        object.metadata.owner_references = None;
    }
    observed.relays = vec![relay(json!({"drainTimeout": "31s"}))];
    observed.relays[0].metadata.uid = Some("uid-restored".into());
    let plan = step(&mut observed, &mut memory, at(9));
    let deployment = plan.desired.iter().find(|it| it.kind == Owned::Deployment).unwrap();
    let metadata = &deployment.value["metadata"];
    assert_eq!(metadata["ownerReferences"][0]["uid"], "uid-restored");
    assert_eq!(metadata["annotations"][names::RENDERING_ANNOTATION], "2", "the old workers run the first one");
    step(&mut observed, &mut memory, at(100));
    assert_eq!(condition(&observed.relays[0], "Stalled").0, "False");
}

#[test]
fn objects_of_an_earlier_relay_that_stay_are_told() {
    let (mut observed, mut memory) = delivering();
    observed.relays = vec![relay(json!({}))];
    observed.relays[0].metadata.uid = Some("uid-second".into());
    let plan = step(&mut observed, &mut memory, at(10));
    assert_eq!((plan.desired, plan.garbage), (vec![], vec![]), "the garbage collector comes first");
    assert_eq!(condition(&observed.relays[0], "Stalled").0, "False");
    step(&mut observed, &mut memory, at(70));
    assert_eq!(condition(&observed.relays[0], "Stalled"), ("True", "Leftover"));
}

#[test]
fn a_source_that_rejects_every_webhook_has_a_warning_and_one_event() {
    let spec = json!({"relayRef": {"name": "shop"}, "topic": "paid", "idempotencyKeyPath": "$.id", "http": {"path": "/pay", "auth": {"none": {}}}});
    let (mut observed, mut memory) = (namespace(relay(json!({}))), Memory::default());
    observed.sources.push(object("Source", "pay", spec));
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    for (second, (rejects_all, events)) in (1..).zip([(false, 0), (true, 1), (true, 0), (false, 0)]) {
        let mut status = working("Up", 0, 0.0);
        status["sources"] = json!([{"name": "pay", "state": "Up", "rejectsAll": rejects_all}]);
        say(&mut observed, status, at(second));
        let plan = step(&mut observed, &mut memory, at(second));
        assert_eq!(plan.events.iter().filter(|it| it.is_warning && it.reason == "WebhooksRejected").count(), events);
        assert_eq!(observed.sources[0].text("/status/summary").starts_with("rejects every webhook"), rejects_all);
        assert_eq!(condition(&observed.sources[0], "Receiving").0, "True");
    }
}

#[test]
fn dead_letters_of_both_tables_count() {
    let (mut observed, mut memory) = (namespace(relay(json!({}))), Memory::default());
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    let mut status = working("Up", 0, 0.0);
    status["backlog"]["outbox"]["dead"] = json!(1);
    status["backlog"]["inbox"] = json!([{"source": "pay", "dead": 240}, {"source": "tickets", "dead": 2}]);
    say(&mut observed, status, at(1));
    step(&mut observed, &mut memory, at(1));
    assert_eq!(observed.relays[0].status()["dead"], 243);
    assert_eq!(condition(&observed.relays[0], "DeadLettering").0, "True");
}
