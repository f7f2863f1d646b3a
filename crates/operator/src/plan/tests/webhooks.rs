//! The address at which a Relay receives webhooks.

use super::{digests::webhook, *};

fn reconcile(observed: &mut Observed) {
    let plan = plan(observed, &settings(), &mut Memory::default(), at(0));
    carry_out(observed, &plan);
}

/// The type of the Service for webhooks after a reconcile, if there is one.
fn service_type(observed: &mut Observed) -> Option<&str> {
    reconcile(observed);
    observed.owned(Owned::Service).iter().find(|it| it.name() == "shop-relay").map(|it| it.text("/spec/type"))
}

#[test]
fn a_configured_service_outlasts_the_last_source() {
    let mut observed = namespace(relay(json!({"service": {"type": "LoadBalancer"}})));
    assert_eq!(service_type(&mut observed), None, "no load balancer is ordered before a Source needs it");
    observed.sources.push(webhook());
    assert_eq!(service_type(&mut observed), Some("LoadBalancer"));
    observed.sources.clear();
    assert_eq!(service_type(&mut observed), Some("LoadBalancer"));
    observed.relays[0].body["spec"]["service"] = json!({"type": "NodePort"});
    assert_eq!(service_type(&mut observed), Some("NodePort"));
    observed.relays[0].body["spec"].as_object_mut().unwrap().remove("service");
    observed.relays[0].metadata.generation = Some(2);
    assert_eq!(service_type(&mut observed), None);
}

#[test]
fn a_source_shows_its_url() {
    let own_address = json!({"http": {"port": 81}, "inbox": {"basePath": "/hooks/"}});
    for (changes, url) in
        [(json!({}), "http://shop-relay.team.svc:8080/inbox/a"), (own_address, "http://shop-relay.team.svc:81/hooks/a")]
    {
        let mut observed = namespace(relay(changes));
        observed.sources.push(webhook());
        reconcile(&mut observed);
        assert_eq!(observed.sources[0].text("/status/url"), url);
    }
}

#[test]
fn a_refused_path_is_not_shown() {
    let mut observed = namespace(relay(json!({})));
    observed.sources.push(webhook());
    reconcile(&mut observed);
    observed.sources[0].body["spec"]["http"]["path"] = json!("/b");
    observed.sources[0].body["spec"]["transform"] = json!({"expression": "(("});
    reconcile(&mut observed);
    assert_eq!(observed.sources[0].text("/status/url"), "http://shop-relay.team.svc:8080/inbox/a");
    observed.relays.clear();
    reconcile(&mut observed);
    assert_eq!(*observed.sources[0].at("/status/url"), Value::Null);
}

/// The port of the Service and the URL of the Source, after a reconcile.
fn address(observed: &mut Observed) -> (i64, &str) {
    reconcile(observed);
    let service = observed.owned(Owned::Service).iter().find(|it| it.name() == "shop-relay").unwrap();
    (service.number("/spec/ports/0/port"), observed.sources[0].text("/status/url"))
}

fn run_workers(observed: &mut Observed) {
    roll_out(observed);
    say(observed, working("Up", 0, 0.0), at(0));
}

/// A rollout may be blocked for days, and senders reach the old workers meanwhile.
#[test]
fn the_address_changes_only_when_the_new_workers_run() {
    let mut observed = namespace(relay(json!({})));
    observed.sources.push(webhook());
    reconcile(&mut observed);
    run_workers(&mut observed);
    let old = (8080, "http://shop-relay.team.svc:8080/inbox/a");
    assert_eq!(address(&mut observed), old);

    observed.relays[0].body["spec"]["http"] = json!({"port": 8282});
    observed.sources[0].body["spec"]["http"]["path"] = json!("/b");
    assert_eq!(address(&mut observed), old);
    let status = &mut observed.owned.get_mut(&Owned::Deployment).unwrap()[0].body["status"];
    status["replicas"] = json!(2);
    assert_eq!(address(&mut observed), old, "the new worker is not ready");

    run_workers(&mut observed);
    assert_eq!(address(&mut observed), (8282, "http://shop-relay.team.svc:8282/inbox/b"));
}
