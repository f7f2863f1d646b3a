//! Deprecated names mean what their replacements mean, and a warning names these.

use std::path::Path;

use queuebox_api::{Kind, Manifests, Object, Report, Target, check, check::schema_problems, crd::crd, load};
use serde_json::{Value, json};

fn old_forms() -> Vec<(String, Manifests)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/releases/a2c93e5/old-forms");
    let names = ["brokers", "http", "off", "relay"];
    names.map(|name| (name.to_owned(), load([folder.join(format!("{name}.yaml"))]))).into()
}

/// Checks `spec` next to the other objects that it needs.
fn report(kind: Kind, spec: &Value) -> Report {
    let object = |kind: Kind, name: &str, spec: Value| Object {
        file: String::new(),
        kind,
        namespace: "default".into(),
        name: name.into(),
        uid: None,
        spec,
        single_file: false,
    };
    let mut relay = json!({
        "database": {"postgres": {"host": "h", "database": "d", "username": "u"}},
        "routes": [{"topics": ["**"], "destinations": ["out"]}]
    });
    let mut destination = json!({"http": {"url": "https://out.example"}});
    let mut objects = Vec::new();
    match kind {
        Kind::Relay => relay.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone()),
        Kind::Destination => destination = spec.clone(),
        Kind::Source => objects.push(object(kind, "in", spec.clone())),
    }
    objects.extend([object(Kind::Relay, "shop", relay), object(Kind::Destination, "out", destination)]);
    check(&Manifests { objects, ..Manifests::default() }, Target::Cluster)
}

fn lines(problems: &[queuebox_api::Problem]) -> Vec<String> {
    problems.iter().map(|problem| format!("{}: {}", problem.path, problem.message)).collect()
}

fn assert_same(kind: Kind, old: &Value, new: &Value) {
    let (translated, current) = (report(kind, old), report(kind, new));
    assert_eq!((lines(&translated.problems), lines(&current.problems)), (vec![], vec![]), "{old}");
    assert_eq!(format!("{:#?}", translated.relays), format!("{:#?}", current.relays), "{old}");
    let deprecations = |report: &Report| report.warnings.iter().filter(|it| it.message.contains("deprecated")).count();
    assert!(deprecations(&translated) > 0 && deprecations(&current) == 0, "{old}");
}

fn secret() -> Value {
    json!({"secretKeyRef": {"name": "s", "key": "k"}})
}

/// A Destination and a Source with these fields in `kafka`.
fn kafka(fields: &Value) -> [(Kind, Value); 2] {
    let with = |mut kafka: Value| {
        kafka.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        kafka
    };
    let source = with(json!({"bootstrapServers": "k:9092", "groupId": "g", "topics": ["t"]}));
    [
        (Kind::Destination, json!({"kafka": with(json!({"bootstrapServers": "k:9092", "topic": "t"}))})),
        (Kind::Source, json!({"relayRef": {"name": "shop"}, "idempotencyKeyPath": "$.id", "kafka": source})),
    ]
}

#[test]
fn manifests_of_a2c93e5_pass_with_warnings() {
    let mut warnings = Vec::new();
    for (name, mut manifests) in old_forms() {
        // The changelog's step for a broker's Source without a key.
        for source in manifests.objects.iter_mut().filter(|it| it.kind == Kind::Source) {
            source.spec.as_object_mut().unwrap().entry("idempotencyKeyPath").or_insert(json!("$.id"));
        }
        // SQLite is only for local runs.
        let targets: &[Target] = if name == "off" { &[Target::Local] } else { &[Target::Local, Target::Cluster] };
        for target in targets {
            let report = check(&manifests, *target);
            assert_eq!(lines(&report.problems), [""; 0], "{name}");
            let relay = &report.relays[0];
            assert_eq!(1 + relay.sources.len() + relay.destinations.len(), manifests.objects.len(), "{name}");
        }
        let of_file = check(&manifests, Target::Local).warnings.into_iter();
        warnings.extend(of_file.map(|it| format!("{name}: {}/{}: {}: {}", it.kind, it.name, it.path, it.message)));
    }
    insta::assert_snapshot!("warnings", warnings.join("\n"));
}

/// The API server would remove a field that the CRD lacks, and refuse a value.
#[test]
fn crds_keep_every_field_and_value_of_a2c93e5() {
    fn assert_kept(schema: &Value, value: &Value, path: &str) {
        assert!(schema.is_object(), "{path} is not in the CRD");
        if let Some(choices) = schema["enum"].as_array() {
            assert!(choices.contains(value), "{path}: {value}");
        }
        if value.is_f64() {
            assert_eq!(schema, &json!({"x-kubernetes-preserve-unknown-fields": true}), "{path}");
        }
        for (name, member) in value.as_object().into_iter().flatten() {
            let field = schema.get("additionalProperties").unwrap_or(&schema["properties"][name]);
            assert_kept(field, member, &format!("{path}.{name}"));
        }
    }
    let crds = Kind::ALL.map(crd);
    for object in old_forms().iter().flat_map(|(_, manifests)| &manifests.objects) {
        let schema = &crds[object.kind as usize]["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        assert_kept(&schema["properties"]["spec"], &object.spec, &object.name);
        assert_eq!(schema_problems(object.kind, &object.spec), [""; 0]);
    }
}

#[test]
fn renamed_values_mean_the_same() {
    let same =
        |kind: Kind, spec: &dyn Fn(&str) -> Value, old: &str, new: &str| assert_same(kind, &spec(old), &spec(new));
    let postgres = json!({"host": "h", "database": "d", "username": "u"});
    same(Kind::Relay, &|mode| json!({"database": {"postgres": postgres, "migrate": mode}}), "Off", "Manual");
    let breaker = |mode: &str| json!({"http": {"url": "https://o"}, "breaker": {"mode": mode}});
    same(Kind::Destination, &breaker, "Off", "Disabled");
    let hmac = |format: &str| json!({"hmac": {"secretFrom": secret(), "timestampHeader": "X-Time", "signaturePayloadFormat": format}});
    let webhook = |format: &str| {
        let http = json!({"path": "/a", "auth": hmac(format)});
        json!({"relayRef": {"name": "shop"}, "topic": "t", "idempotencyKeyPath": "$.id", "http": http})
    };
    for (old, new) in [("BODY", "Body"), ("TIMESTAMP_DOT_BODY", "TimestampDotBody")] {
        same(Kind::Relay, &|format| json!({"admin": {"enabled": true, "auth": hmac(format)}}), old, new);
        same(Kind::Destination, &|format| json!({"http": {"url": "https://o", "signing": hmac(format)}}), old, new);
        same(Kind::Source, &webhook, old, new);
    }
    for (old, new) in [("digest", "Digest"), ("position", "Position")] {
        same(Kind::Source, &|fallback| kafka(&json!({"idempotencyKeyFallback": fallback}))[1].1.clone(), old, new);
    }
}

#[test]
fn renamed_fields_mean_the_same() {
    let wake_up = json!({"mode": "Auto", "connection": {"host": "direct", "passwordFrom": secret()}});
    assert_same(Kind::Relay, &json!({"capture": wake_up, "wakeUp": null}), &json!({"wakeUp": wake_up}));
    for forwarding in [json!({"enabled": false}), json!({"pollInterval": "1s", "batchSize": 5, "maxAttempts": 7})] {
        let (old, new) = (json!({"inbox": {"relay": forwarding}}), json!({"inbox": {"forwarding": forwarding}}));
        assert_same(Kind::Relay, &old, &new);
    }
    let relay = report(Kind::Relay, &json!({"inbox": {"relay": {"maxAttempts": 7}}})).relays.remove(0);
    assert_eq!(relay.inbox.forwarding.unwrap().max_attempts, Some(7));
}

#[test]
fn security_protocol_decides_on_encryption_and_login() {
    let tls = json!({"caFrom": secret()});
    let sasl = json!({"mechanism": "SCRAM-SHA-256", "username": "u", "passwordFrom": secret()});
    let old = |protocol: Option<&str>, tls: Option<&Value>| {
        json!({
            "securityProtocol": protocol, "tls": tls,
            "saslMechanism": "SCRAM-SHA-256", "saslUsername": "u", "saslPasswordFrom": secret()
        })
    };
    for (old, new) in [
        (old(None, None), json!({})),
        (old(None, Some(&tls)), json!({"tls": tls})),
        (old(Some("PLAINTEXT"), Some(&tls)), json!({})),
        (old(Some("SSL"), None), json!({"tls": {}})),
        (old(Some("SSL"), Some(&tls)), json!({"tls": tls})),
        (old(Some("SASL_PLAINTEXT"), Some(&tls)), json!({"sasl": sasl})),
        (old(Some("SASL_SSL"), None), json!({"tls": {}, "sasl": sasl})),
        (old(Some("SASL_SSL"), Some(&tls)), json!({"tls": tls, "sasl": sasl})),
    ] {
        for ((kind, old), (_, new)) in kafka(&old).into_iter().zip(kafka(&new)) {
            assert_same(kind, &old, &new);
        }
    }
}

#[test]
fn old_and_new_form_together_are_refused() {
    let refused = |kind: Kind, spec: &Value| lines(&report(kind, spec).problems);
    assert_eq!(
        refused(Kind::Relay, &json!({"capture": {}, "wakeUp": {}, "inbox": {"relay": {}, "forwarding": {}}})),
        [
            "spec.capture: must not be set together with wakeUp, which replaces it; remove capture",
            "spec.inbox.relay: must not be set together with forwarding, which replaces it; remove relay"
        ]
    );
    let sasl = json!({"mechanism": "PLAIN", "username": "u", "passwordFrom": secret(), "allowPlaintext": true});
    for (old, value) in [("securityProtocol", "SSL"), ("saslUsername", "u")] {
        for (kind, spec) in kafka(&json!({"sasl": sasl, old: value})) {
            let message =
                format!("spec.kafka.{old}: must not be set together with sasl, which replaces it; remove {old}");
            assert_eq!(refused(kind, &spec), [message]);
        }
    }
}

#[test]
fn errors_name_fields_as_they_were_written() {
    let relay = json!({"capture": {"mode": 1}, "inbox": {"relay": {"batchSize": 0}}});
    let paths = |kind: Kind, spec: &Value| -> Vec<String> {
        report(kind, spec).problems.into_iter().map(|problem| problem.path).collect()
    };
    let mut found = paths(Kind::Relay, &relay);
    found.sort();
    assert_eq!(found, ["spec.capture.mode", "spec.inbox.relay.batchSize"]);
    let [(kind, spec), _] = kafka(&json!({"securityProtocol": "SASL_SSL", "saslPasswordFrom": secret()}));
    assert_eq!(paths(kind, &spec), ["spec.kafka.saslMechanism", "spec.kafka.saslUsername"]);
    let [(kind, spec), _] = kafka(&json!({"securityProtocol": "TLS"}));
    assert_eq!(paths(kind, &spec), ["spec.kafka.securityProtocol"]);
}

#[test]
fn a_quantity_may_be_any_number() {
    let resources = |limits: Value| report(Kind::Relay, &json!({"pod": {"resources": {"limits": limits}}}));
    let mut accepted = resources(json!({"cpu": 0.5, "memory": 4_294_967_296_u64, "example.com/gpu": 1}));
    assert_eq!((lines(&accepted.problems), lines(&accepted.warnings)), (vec![], vec![]));
    assert_eq!(
        accepted.relays.remove(0).pod.resources.unwrap().0,
        json!({"limits": {"cpu": "0.5", "memory": "4294967296", "example.com/gpu": 1}})
    );
    assert_eq!(
        lines(&resources(json!({"cpu": true})).problems),
        ["spec.pod.resources.limits.cpu: expected a quantity such as 0.5 or \"256Mi\", found true"]
    );
}
