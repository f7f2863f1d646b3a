//! An older CRD hides the fields that it doesn't know, and leaves the generation as it is.

use super::*;

fn reconcile(observed: &mut Observed) {
    let plan = plan(observed, &settings(), &mut Memory::default(), at(0));
    carry_out(observed, &plan);
}

fn running() -> Observed {
    let mut observed = namespace(relay(json!({"networkPolicy": {"enabled": true}})));
    observed.destinations[0].body["spec"]["omitHeaders"] = json!(["X-Secret"]);
    reconcile(&mut observed);
    roll_out(&mut observed);
    reconcile(&mut observed);
    observed
}

fn remove(object: &mut ObjectView, field: &str) {
    object.body["spec"].as_object_mut().unwrap().shift_remove(field).unwrap();
}

fn template(observed: &Observed) -> Value {
    observed.owned(Owned::Deployment)[0].at("/spec/template").clone()
}

#[test]
fn workers_and_their_objects_stay_and_scale_until_the_fields_are_back() {
    let mut observed = running();
    let before = observed.clone();
    remove(&mut observed.destinations[0], "omitHeaders");
    remove(&mut observed.relays[0], "networkPolicy");
    reconcile(&mut observed);
    let summary = observed.relays[0].text("/status/summary");
    assert!(summary.contains("Destination.spec.omitHeaders, Relay.spec.networkPolicy"), "{summary}");

    observed.destinations = before.destinations.clone();
    observed.relays[0].body["spec"]["replicas"] = json!(3);
    observed.relays[0].metadata.generation = Some(2);
    reconcile(&mut observed);
    assert_eq!(condition(&observed.relays[0], "Stalled"), ("True", "FieldsHidden"));
    assert_eq!(observed.owned(Owned::Deployment)[0].number("/spec/replicas"), 3);
    assert_eq!((template(&observed), observed.owned(Owned::NetworkPolicy).len()), (template(&before), 1));

    observed.relays[0].body["spec"]["networkPolicy"] = json!({"enabled": true});
    reconcile(&mut observed);
    assert_eq!((condition(&observed.relays[0], "Stalled").0, template(&observed)), ("False", template(&before)));
}

#[test]
fn users_can_remove_a_field_or_do_without_a_hidden_one() {
    for is_hidden in [false, true] {
        let mut observed = running();
        let before = template(&observed);
        remove(&mut observed.destinations[0], "omitHeaders");
        if is_hidden {
            reconcile(&mut observed);
            assert_eq!(template(&observed), before);
            let advice = observed.relays[0].text("/status/summary").trim_end_matches(')').rsplit(' ').next().unwrap();
            let (name, value) = advice.split_once('=').unwrap();
            observed.relays[0].metadata.annotations = typed(json!({name: value}));
        } else {
            observed.destinations[0].metadata.generation = Some(2);
        }
        reconcile(&mut observed);
        reconcile(&mut observed);
        assert_ne!(template(&observed), before);
        assert_eq!(condition(&observed.relays[0], "Stalled").0, "False");
    }
}
