//! Workers that run objects which an earlier version accepted and the checks now refuse.

use super::*;

fn source(name: &str, path: &str) -> ObjectView {
    let spec = json!({"relayRef": {"name": "shop"}, "topic": "t", "idempotencyKeyPath": "$.id", "http": {"path": path, "auth": {"none": {}}}});
    object("Source", name, spec)
}

/// A ready Relay with a Source and a Destination. Each of the three has a transform with its kind as the expression.
fn running() -> (Observed, Memory) {
    let transform = |kind: &str| json!({"expression": format!("of{kind}")});
    let routes = json!([{"topics": ["**"], "destinations": ["out"], "transform": transform("Relay")}]);
    let (mut observed, mut memory) = (namespace(relay(json!({"routes": routes}))), Memory::default());
    observed.sources.push(source("in", "/in"));
    observed.sources[0].body["spec"]["transform"] = transform("Source");
    observed.destinations[0].body["spec"]["transform"] = transform("Destination");
    step(&mut observed, &mut memory, at(0));
    roll_out(&mut observed);
    say(&mut observed, working("Up", 0, 0.0), at(0));
    say(&mut observed, working("Up", 0, 0.0), at(1));
    step(&mut observed, &mut memory, at(1));
    (observed, memory)
}

/// Replaces a text in the manifests and in the configuration that the workers run.
fn replace_everywhere(observed: &mut Observed, from: &str, to: &str) {
    let maps = observed.owned.get_mut(&Owned::ConfigMap).unwrap();
    for it in observed.relays.iter_mut().chain(&mut observed.sources).chain(&mut observed.destinations).chain(maps) {
        *it = serde_json::from_str(&it.to_json().to_string().replace(from, to)).unwrap();
    }
}

/// A running Relay whose object of this kind is refused, also in its last good state.
fn refused(kind: Kind) -> (Observed, Memory) {
    let (mut observed, memory) = running();
    replace_everywhere(&mut observed, &format!("of{kind}"), "unfinished(");
    (observed, memory)
}

fn stalled(seen: &ObjectView) -> &str {
    assert_eq!(condition(seen, "Stalled").0, "True");
    seen.condition("Stalled").unwrap()["message"].as_str().unwrap()
}

fn deployment(observed: &Observed) -> ObjectView {
    observed.owned[&Owned::Deployment][0].clone()
}

fn newest_manifests(observed: &Observed) -> &str {
    observed.owned[&Owned::ConfigMap].last().unwrap().at("/data")[group::FILE].as_str().unwrap()
}

#[test]
fn an_upgrade_leaves_the_workers_alone_and_the_relay_names_the_object() {
    for (kind, named) in [
        (Kind::Destination, "Destination out: spec.transform.expression"),
        (Kind::Source, "Source in: spec.transform.expression"),
        (Kind::Relay, "spec.routes[0].transform.expression"),
    ] {
        let (mut observed, mut memory) = refused(kind);
        let next = Settings { worker_image: "queuebox/queuebox:2".into(), ..settings() };
        let plan = plan(&observed, &next, &mut memory, at(2));
        assert_eq!((&plan.desired, &plan.garbage, plan.is_upgrade), (&vec![], &vec![], false), "{kind}");
        carry_out(&mut observed, &plan);
        let relay = &observed.relays[0];
        assert!(stalled(relay).starts_with(named), "{}", stalled(relay));
        assert_eq!(condition(relay, "Stalled").1, "InvalidSpec");
        assert_eq!(condition(relay, "ResolvedRefs").0, "True", "{kind}");
        assert_eq!(condition(relay, "Delivering").0, "True", "{kind}");
        assert_eq!(condition(relay, "Ready").0 == "True", kind != Kind::Relay, "{kind}");
        assert_eq!(condition(&observed.sources[0], "Accepted").0 == "False", kind == Kind::Source);
        assert_eq!(condition(&observed.destinations[0], "Accepted").0 == "False", kind == Kind::Destination);
        assert_eq!(step(&mut observed, &mut memory, at(3)).statuses, vec![], "{kind}");
    }
}

#[test]
fn kept_workers_are_scaled_and_paused() {
    let (mut observed, mut memory) = refused(Kind::Destination);
    let before = deployment(&observed);
    for (field, value, replicas) in [("replicas", json!(3), 3), ("paused", json!(true), 0)] {
        observed.relays[0].body["spec"][field] = value;
        step(&mut observed, &mut memory, at(2));
        let after = deployment(&observed);
        assert_eq!(
            (after.number("/spec/replicas"), DeploymentView::new(&after).asked_for()),
            (i64::from(replicas), replicas)
        );
        assert_eq!(after.at("/spec/template"), before.at("/spec/template"));
    }
}

#[test]
fn failures_of_kept_workers_are_reported() {
    let (mut observed, mut memory) = refused(Kind::Source);
    say(&mut observed, working("Up", 5, 61.0), at(2));
    step(&mut observed, &mut memory, at(2));
    assert_eq!(condition(&observed.relays[0], "Delivering"), ("False", "DestinationFailing"));
}

#[test]
fn fixing_or_deleting_the_refused_source_starts_a_rollout() {
    for sources in [vec![source("in", "/in")], vec![]] {
        let (mut observed, mut memory) = refused(Kind::Source);
        let before = deployment(&observed);
        step(&mut observed, &mut memory, at(2));
        observed.sources = sources;
        observed.sources.iter_mut().for_each(|it| it.metadata.generation = Some(2));
        step(&mut observed, &mut memory, at(3));
        assert_ne!(deployment(&observed).at("/spec/template"), before.at("/spec/template"));
        assert_eq!(newest_manifests(&observed).contains("kind: Source"), !observed.sources.is_empty());
        assert_eq!(condition(&observed.relays[0], "Stalled").0, "False");
    }
}

#[test]
fn a_change_of_the_relay_that_invalidates_a_running_object_is_not_rolled_out() {
    let mut observed = namespace(relay(json!({"pod": {"env": [{"name": "TOKEN", "value": "t"}]}})));
    observed.destinations[0].body["spec"]["http"]["auth"] = json!({"bearer": {"tokenFrom": {"env": "TOKEN"}}});
    let mut memory = Memory::default();
    step(&mut observed, &mut memory, at(0));
    let before = deployment(&observed);
    observed.relays[0].body["spec"]["pod"] = json!({});
    observed.relays[0].metadata.generation = Some(2);
    step(&mut observed, &mut memory, at(1));
    assert_eq!(deployment(&observed).spec(), before.spec());
    let said = stalled(&observed.relays[0]);
    assert!(said.starts_with("Destination out: ") && said.contains("TOKEN"), "{said}");
}

#[test]
fn a_new_source_does_not_take_the_path_of_one_in_its_last_good_state() {
    let (mut observed, mut memory) = running();
    observed.sources[0].body["spec"]["http"]["path"] = json!("/moved");
    observed.sources[0].body["spec"]["transform"]["expression"] = json!("unfinished(");
    observed.sources.extend([source("first", "/in"), source("other", "/other")]);
    step(&mut observed, &mut memory, at(2));
    assert_eq!(condition(&observed.sources[1], "Accepted"), ("False", "PathConflict"));
    let text = newest_manifests(&observed);
    assert!(text.contains("ofSource") && text.contains("/other") && !text.contains("name: first"), "{text}");
}
