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
