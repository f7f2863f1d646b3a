//! What users are told when the number of workers is not what they expect.

use super::{outages::delivering, *};

#[test]
fn the_limit_of_a_destination_is_named_and_adds_no_worker() {
    let (mut observed, mut memory) = delivering();
    observed.relays[0].body["spec"]["autoscaling"] = json!({"maxReplicas": 4});
    let mut status = working("Up", 0, 0.0);
    status["backlog"]["outbox"] = json!({
        "pending": 30_000, "oldestDueAgeSeconds": 90.0, "startable": {"rows": 0, "lanes": 0, "more": true},
    });
    status["destinations"][0]["limitedBy"] = json!("limits.maxInFlight");
    say(&mut observed, status, at(2));
    step(&mut observed, &mut memory, at(2));
    let relay = &observed.relays[0];
    assert_eq!(
        (relay.text("/status/workers"), condition(relay, "ScalingLimited")),
        ("1/1", ("True", "DestinationLimit"))
    );
    let said = relay.condition("ScalingLimited").unwrap()["message"].as_str().unwrap();
    assert!(said.ends_with("limits.maxInFlight of Destination out"), "{said}");
}

#[test]
fn messages_behind_dead_letters_are_no_work() {
    let (mut observed, _) = delivering();
    let mut status = working("Up", 0, 0.0);
    status["backlog"]["outbox"] =
        json!({"pending": 30_000, "held": 29_990, "startable": {"rows": 2, "lanes": 2, "more": true}});
    say(&mut observed, status, at(2));
    let samples = observed.samples.values().next().unwrap();
    assert_eq!(sample::work(samples, at(2)).unwrap().rows, 10);
}

#[test]
fn scaling_a_relay_with_autoscaling_causes_one_warning() {
    let (mut observed, mut memory) = delivering();
    observed.relays[0].body["spec"]["autoscaling"] = json!({"maxReplicas": 4});
    let mut warnings = |observed: &mut Observed| {
        step(observed, &mut memory, at(2)).events.iter().filter(|it| it.reason == "ReplicasIgnored").count()
    };
    assert_eq!(warnings(&mut observed), 0);
    observed.relays[0].body["spec"]["replicas"] = json!(3);
    assert_eq!([warnings(&mut observed), warnings(&mut observed)], [1, 0]);
}

#[test]
fn more_workers_than_max_in_flight_are_a_warning() {
    for kind in ["MaxInFlightExceeded", "BurstExceeded"] {
        let (mut observed, mut memory) = delivering();
        let mut status = working("Up", 0, 0.0);
        status["causes"] = json!([{"kind": kind, "name": "out", "message": "up to 4 requests at a time"}]);
        say(&mut observed, status, at(2));
        step(&mut observed, &mut memory, at(2));
        assert_eq!(condition(&observed.relays[0], "Warning"), ("True", kind));
        assert_eq!(observed.relays[0].condition("Warning").unwrap()["message"], "up to 4 requests at a time");
    }
}

#[test]
fn a_leaving_worker_is_not_needed_for_the_lane_that_it_has_handed_over() {
    let mut status = working("Up", 0, 0.0);
    status["backlog"]["outbox"]["lateLanes"] = json!(1);
    let samples = ["leaving", "staying"].map(|pod| Sample {
        pod: pod.into(),
        at: at(0),
        status: serde_json::from_value(status.clone()).unwrap(),
    });
    let needed = |replicas| backlog(&samples, Some(replicas), at(1)).unwrap()["neededWorkers"].clone();
    assert_eq!([needed(2), needed(1)], [2, 1]);
}
