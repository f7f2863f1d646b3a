//! Good manifests give values with every default; bad ones give all their problems at once.

use queuebox_api::{
    Manifests, Reference, Report, Target, check,
    checked::{self, Setting},
};

fn report(text: &str, target: Target) -> Report {
    let mut manifests = Manifests::default();
    manifests.add_text("m.yaml", text);
    check(&manifests, target)
}

fn problems(text: &str) -> Vec<String> {
    report(text, Target::Local).problems.iter().map(ToString::to_string).collect()
}

/// The sample of the design, all of it.
const SAMPLE: &str = r#"
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop}
spec:
  database:
    postgres:
      host: shop-db.data.svc
      database: shop
      username: queuebox
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
      tls: {mode: VerifyFull, caFrom: {configMapKeyRef: {name: shop-db-ca, key: ca.crt}}}
    migrate: Auto
  routes:
    - topics: ["order.*"]
      destinations: [warehouse]
    - topics: ["**"]
      destinations: [audit-log, analytics]
  outbox: {maxAttempts: 5, backoff: {initial: 1s, max: 60s}, claimTimeout: 30s, maxInFlight: 512}
  retention: {outbox: {maxAge: 7d}, inbox: {maxAge: 30d}}
  autoscaling: {minReplicas: 1, maxReplicas: 10, targetPending: 5000, targetOldestAge: 30s}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: warehouse}
spec:
  http: {url: "https://warehouse.example/events", timeout: 10s, auth: {bearer: {tokenFrom: {secretKeyRef: {name: wh, key: token}}}}}
  limits: {maxInFlight: 64, requestsPerSecond: 500}
  retryAfterMax: 5m
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: audit-log}
spec:
  kafka: {bootstrapServers: "k1:9092,k2:9092", topic: "audit.{{ topic }}"}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: analytics}
spec:
  rabbitmq: {url: "amqp://mq:5672", username: app, passwordFrom: {env: MQ_PASSWORD}, exchangeFrom: aggregate_type}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: stripe}
spec:
  relayRef: {name: shop}
  consumption: pull
  idempotencyKeyPath: $.id
  http: {path: /stripe, auth: {stripe: {secretFrom: {secretKeyRef: {name: stripe, key: whsec}}}}}
"#;

#[test]
fn the_sample_is_valid() {
    let report = report(SAMPLE, Target::Local);
    assert!(report.warnings.is_empty(), "{:?}", report.warnings);
    let relay = report.into_relay(None).unwrap();
    insta::assert_debug_snapshot!("sample", relay);
}

fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n")
}

/// One Relay `shop`, one Destination `out`, and the rest.
fn around(rest: &[(&str, &str, &str)]) -> String {
    let has = |kind: &str, name: &str| rest.iter().any(|(k, n, _)| *k == kind && *n == name);
    let mut all = Vec::new();
    if !has("Relay", "shop") {
        all.push(manifest("Relay", "shop", "{routes: [{topics: [\"**\"], destinations: [out]}]}"));
    }
    if !has("Destination", "out") {
        all.push(manifest("Destination", "out", "{http: {url: \"https://out.example/\"}}"));
    }
    all.extend(rest.iter().map(|(kind, name, spec)| manifest(kind, name, spec)));
    all.join("---\n")
}

/// What is wrong with one object, without file and object in front.
fn wrong(kind: &str, spec: &str) -> Vec<String> {
    let name = match kind {
        "Relay" => "shop",
        "Destination" => "out",
        _ => "in",
    };
    let prefix = format!("m.yaml: {kind}/{name}: ");
    problems(&around(&[(kind, name, spec)]))
        .into_iter()
        .map(|problem| problem.strip_prefix(&prefix).map(str::to_owned).unwrap_or(problem))
        .collect()
}

/// Each `spec`, and what is wrong with it below.
fn said_of(kind: &str, specs: &[String]) -> String {
    let said = specs.iter().map(|spec| {
        let problems: String = wrong(kind, spec).iter().map(|problem| format!("\n  {problem}")).collect();
        assert!(!problems.contains("canary"), "{problems}");
        format!("{spec}{}\n", if problems.is_empty() { "\n  OK" } else { &problems })
    });
    said.collect::<Vec<_>>().join("\n")
}

const SECRET: &str = "{secretKeyRef: {name: s, key: k}}";

#[test]
fn sources_that_are_wrong() {
    let head = "relayRef: {name: shop}";
    let http = "idempotencyKeyPath: $.id, topic: t";
    let case = |rest: &str| format!("{{{head}, {rest}}}");
    let http_case = |rest: &str| format!("{{{head}, {http}, {rest}}}");
    let broker = |rest: &str| case(&format!("idempotencyKeyPath: [], {rest}"));
    let rabbit = |rest: &str| broker(&format!("rabbitmq: {{queueName: q, url: \"amqp://mq\"{rest}}}"));
    let kafka = |rest: &str| broker(&format!("kafka: {{bootstrapServers: \"k:9092\", groupId: g, topics: [t]{rest}}}"));
    let nats = |rest: &str| broker(&format!("nats: {{servers: \"n:4222\", stream: s, durable: d{rest}}}"));
    let specs: Vec<String> = vec![
        case("http: {path: /a, auth: {none: {}}}, idempotencyKeyPath: $.id, eventTypePath: $.type"),
        rabbit(""),
        kafka(""),
        nats(""),
        "{}".into(),
        http_case("http: {path: /a, auth: {none: {}}}, nats: {servers: \"n:4222\", stream: s, durable: d}"),
        "{relayRef: {name: shp}, idempotencyKeyPath: $.id, topic: t, http: {path: /a, auth: {none: {}}}}".into(),
        case("http: {path: /a, auth: {none: {}}}"),
        case("http: {path: /a, auth: {none: {}}}, idempotencyKeyPath: $.id, consumption: pull"),
        http_case("http: {path: /café, auth: {none: {}}}"),
        http_case("consumption: pull, http: {path: /a, auth: {none: {}}}"),
        http_case("consumption: Pull, http: {path: /a, auth: {none: {}}}"),
        rabbit("").replace("rabbitmq", "topic: \"{{ eventType }}\", rabbitmq"),
        rabbit(", eventTypeFromHeader: true").replace("rabbitmq", "topic: \"{{ eventType }}\", rabbitmq"),
        rabbit("").replace("rabbitmq", "topic: \"{{ topic }}\", rabbitmq"),
        http_case("http: {path: a}"),
        http_case("http: {path: \"/a/../b?c\"}"),
        case("topic: t, idempotencyKeyPath: \"$..id\", http: {path: /a, auth: {none: {}}}"),
        case(
            "topic: t, idempotencyKeyPath: [$.id, \"$[-1]\", \"$.a['b[-1]'][0]\", \"$.a[*]\"], http: {path: /a, auth: {none: {}}}",
        ),
        case("topic: t, idempotencyKeyPath: [], http: {path: /a, auth: {none: {}}}"),
        case("topic: t, idempotencyKeyPath: 5, http: {path: /a, auth: {none: {}}}"),
        http_case("scheduledAtHeader: x-at, http: {path: /a, auth: {none: {}}}"),
        http_case("scheduledAtPath: $.at, initialDelay: 0s, http: {path: /a, auth: {none: {}}}"),
        http_case("http: {path: /a, auth: {none: {}}, eventTypeHeader: authorization, aggregateIdHeader: \"a b\"}"),
        http_case(&format!(
            "http: {{path: /a, eventTypeHeader: x-key, auth: {{apiKey: {{keyFrom: {SECRET}, headerName: X-Key}}}}}}"
        )),
        http_case(&format!(
            "http: {{path: /a, auth: {{bearer: {{tokenFrom: {SECRET}}}, github: {{secretFrom: {SECRET}}}}}}}"
        )),
        http_case("http: {path: /a, auth: {}}"),
        http_case("http: {path: /a, auth: {bearer: {token: canary}}}"),
        http_case("http: {path: /a, auth: {bearer: {tokenFrom: canary}}}"),
        http_case("http: {path: /a, auth: {bearer: {tokenFrom: {env: A, file: /b}}}}"),
        http_case(&format!(
            "http: {{path: /a, auth: {{hmac: {{secretFrom: {SECRET}, signaturePayloadFormat: TimestampDotBody, algorithm: sha256}}}}}}"
        )),
        http_case("http: {path: /a, auth: {none: {}}, rateLimit: {requestsPerMinute: 0}}"),
        http_case("http: {path: /a, auth: {none: {}}}, transform: {expression: \"(1 +\", timeout: 0ms, onError: fail}"),
        http_case(
            "http: {path: /a, auth: {none: {}}}, filter: {require: [{header: a}, {header: b, equals: x, in: [y]}, {header: c, matches: \"***\"}, {header: d, exists: false}]}",
        ),
        broker("rabbitmq: {queueName: q, url: \"amqp://u:canary@mq/\"}"),
        broker("rabbitmq: {queueName: q, url: \"http://mq/\", username: u, prefetchCount: 70000}"),
        broker("rabbitmq: {queueName: q, prefetchCount: -1}"),
        rabbit(", idempotencyKeyFallback: Position"),
        kafka(", sasl: {mechanism: GSSAPI}"),
        broker("kafka: {bootstrapServers: \"k,\", groupId: g, topics: [a, a, \"b c\", \"\"]}"),
        nats(&format!(", username: u, tokenFrom: {SECRET}")),
        broker("nats: {servers: \"nats://u:canary@n\", stream: a.b, durable: d, ackWait: 30, batchSize: 1.5}"),
        nats(&format!(", tls: {{certFrom: {SECRET}}}")),
    ];
    insta::assert_snapshot!("sources", said_of("Source", &specs));
}

#[test]
fn destinations_that_are_wrong() {
    let specs = [
        "{}",
        "{http: {}}",
        "{http: {url: wh.example}}",
        "{http: {url: \"ftp://wh/\"}}",
        "{http: {url: \"https://u:canary@wh/\"}}",
        "{http: {url: \"https://wh/a/%2e%2E/b\"}}",
        "{http: {url: \"https://wh/a?x=../b\"}}",
        "{http: {url: \"https://wh/\", timeout: 0s, permanentStatuses: [404, 4xx, 5xx, 200, 3xx, 408, 1.5]}}",
        "{http: {url: \"https://wh/\"}, headers: {\"a b\": x, c: \"d\\r\\ne\", f: 5}}",
        "{http: {url: \"https://wh/\"}, limits: {burst: 5}, backoff: {initial: 20m}, breaker: {mode: false}}",
        "{http: {url: \"https://wh/\"}, breaker: {mode: Never}}",
        "{http: {url: \"https://wh/\", auth: {oauth2: {clientId: a, tokenUrl: x}}}}",
        "{http: {url: \"https://wh/\", queueName: x, ulr: y, path: z}}",
        "{rabbitmq: {url: \"amqp://mq\", exchange: \"{{ tpoic }}\", exchangeType: hash}}",
        "{rabbitmq: {url: \"amqp://mq\"}}",
        "{rabbitmq: {url: \"amqp://mq\", exchangeFrom: topic, routingKey: \"{{ what }}\"}}",
        "{kafka: {bootstrapServers: \"k:9092\", topicFrom: aggregateType, timeout: 1s, keyTemplate: \"{{ payload.a }}\"}}",
        "{nats: {servers: \"http://n\", subject: s}}",
        "{rabbitmq: {url: \"amqp://mq\", exchange: e, tls: {}}}",
        "{http: {url: \"http://wh/\", tls: {caFrom: {env: CA}}}}",
        "{http: {url: \"http://wh/\", tls: {caFrom: {env: CA}}, auth: {oauth2: {clientId: a, clientSecretFrom: {env: B}, tokenUrl: \"https://id/\"}}}}",
    ]
    .map(str::to_owned);
    insta::assert_snapshot!("destinations", said_of("Destination", &specs));
}

#[test]
fn relays_that_are_wrong() {
    let server = "host: h, database: d, username: u";
    let specs: Vec<String> = vec![
        "{}".into(),
        format!("{{database: {{postgres: {{{server}}}, sqlite: {{path: a}}}}}}"),
        format!("{{database: {{mysql: {{{server}, schema: x}}}}}}"),
        format!("{{database: {{sqlserver: {{{server}}}}}, retention: {{outbox: {{maxAge: 1d, batchSize: 5000}}}}}}"),
        "{database: {postgres: {host: h}}}".into(),
        format!("{{database: {{postgres: {{urlFrom: {SECRET}, {server}, password: canary}}}}}}"),
        format!("{{database: {{postgres: {{{server}, port: 70000, tls: {{mode: verifyFull}}}}, poolSize: 2}}}}"),
        format!("{{database: {{postgres: {{{server}, tls: {{mode: Prefer, caFrom: {SECRET}}}}}}}}}"),
        format!("{{database: {{postgres: {{{server}, tls: {{mode: Disable, certFrom: {SECRET}, keyFrom: {SECRET}}}}}}}}}"),
        format!("{{database: {{postgres: {{secretRef: {{name: s}}, usernameFrom: {SECRET}}}}}}}"),
        format!("{{database: {{postgres: {{{server}, usernameFrom: {SECRET}}}}}}}"),
        "{database: {outboxTableName: my_outbox, columnMapping: {outbox: {maxAttempts: tries, topic: topic}, inbox: {id: \"a-b\", evenType: x}}}}".into(),
        "{database: {migrate: Manual, outboxTableName: inbox, columnMapping: {outbox: {key: topic}}}}".into(),
        "{routes: [{topics: [a, \"a.***\"], destinations: [out, out, uot]}, {}]}".into(),
        "{routes: [{topics: [], destinations: []}]}".into(),
        "{routes: [{topics: [a], when: 'a >', destinations: [out], drop: true}, {topics: [a], drop: false}]}".into(),
        "{routes: [{topics: [a], when: 'id = 1234567890123456789', destinations: [out]}]}".into(),
        "{routes: [{topics: [a], destinations: [out], routingKey: \"{{ a\"}]}".into(),
        "{outbox: {claimTimeout: 2s, backoff: {initial: 20m}, maxPayloadSize: 128MiB, pollInterval: 100, batchSize: many}}".into(),
        "{database: {postgres: {host: h, database: d, username: u, schema: my.schema}}}".into(),
        "{database: {sqlite: {path: \":memory:\"}}}".into(),
        "{database: {sqlite: {path: \"file:a.db\"}}}".into(),
        "{inbox: {basePath: /entrées}}".into(),
        "{inbox: {maxBodySize: 128MiB, basePath: inbox, storeRetryWindow: 0s, storeTimeout: 0s}}".into(),
        "{retention: {outbox: {maxAge: 0s}, inbox: {maxAge: -1d}}}".into(),
        "{retention: {outbox: {maxAge: 7d, maxCount: 5}, inbox: {maxCount: 5}}}".into(),
        "{retention: {outbox: {deadMaxAge: 7d, deadMaxCount: 5}}}".into(),
        "{http: {port: 9090}, drainTimeout: 16m}".into(),
        "{http: {shutdownDelay: 30s}}".into(),
        "{admin: {enabled: true}}".into(),
        "{autoscaling: {minReplicas: 5, maxReplicas: 2}, replicas: -1}".into(),
        "{pod: {extraVolumes: [{name: a, hostPath: {path: /}}], resources: {limits: 5}, tolerations: {}}}".into(),
        "[]".into(),
    ];
    insta::assert_snapshot!("relays", said_of("Relay", &specs));
}

/// The API server refuses the whole Deployment for these, with words that do not say where the mistake is.
#[test]
fn mistakes_in_a_pod_are_named() {
    for (pod, expected) in [
        ("env: [{name: A, vale: a}]", "spec.pod.env[0].vale"),
        ("env: [{name: A, value: a}, {name: A, value: b}]", "spec.pod.env[1].name"),
        ("extraVolumes: [{name: tmp, emptyDir: {}}]", "spec.pod.extraVolumes[0].name"),
        ("extraVolumeMounts: [{name: a, mountPath: /tmp}]", "spec.pod.extraVolumeMounts[0].mountPath"),
        ("serviceAccountName: a, serviceAccountAnnotations: {b: c}", "spec.pod.serviceAccountAnnotations"),
        ("sidecars: [{name: a}]", "spec.pod.sidecars[0].image: required"),
        ("sidecars: [{name: worker, image: a}]", "spec.pod.sidecars[0].name"),
        ("sidecars: [{name: a, image: a, arg: [b]}]", "spec.pod.sidecars[0].arg: unknown field"),
        ("sidecars: [{name: a, image: a, restartPolicy: Never}]", "spec.pod.sidecars[0].restartPolicy"),
        ("sidecars: [{name: a, image: a, ports: [{name: data, containerPort: 1}]}]", "ports[0].name"),
        ("sidecars: [{name: a, image: a, ports: [{hostPort: 1, containerPort: 1}]}]", "hostPort: not allowed"),
        ("sidecars: [{name: a, image: a, securityContext: {privileged: true}}]", "privileged: not allowed"),
        ("sidecars: [{name: a, image: a, securityContext: {capabilities: {add: [NET_ADMIN]}}}]", "add: not allowed"),
    ] {
        let problems = wrong("Relay", &format!("{{pod: {{{pod}}}}}"));
        assert!(problems.iter().any(|problem| problem.contains(expected)), "{pod}: {problems:?}");
    }
}

#[test]
fn an_authority_is_verified_against_and_a_secret_fills_in_what_is_not_said() {
    let spec = "{database: {postgres: {secretRef: {name: shop-app}, host: pooler, tls: {caFrom: {env: CA}}}}}";
    let relay = report(&around(&[("Relay", "shop", spec)]), Target::Local).into_relay(None).unwrap();
    let checked::DatabaseServer::Postgres(server) = relay.database.server else { panic!("no PostgreSQL") };
    assert!(server.tls.has_mode && server.tls.mode == checked::TlsMode::VerifyFull);
    let key = |key: &str| Reference::SecretKey { name: "shop-app".into(), key: key.into() };
    let expected = checked::DatabaseLogin::Parts {
        host: Setting::Value("pooler".into()),
        port: Setting::From(key("port")),
        database: Setting::From(key("dbname")),
        username: Setting::From(key("username")),
        password: Some(key("password")),
    };
    assert_eq!(server.login, expected);
}

#[test]
fn a_password_is_sent_without_encryption_only_if_the_manifest_says_so() {
    let kafka = |mechanism: &str, in_sasl: &str, tls: &str| {
        let sasl = format!("sasl: {{mechanism: {mechanism}, username: u, passwordFrom: {{env: P}}{in_sasl}}}");
        format!("{{kafka: {{bootstrapServers: \"k:9092\", topic: t, {sasl}{tls}}}}}")
    };
    let nats = |servers: &str| format!("{{nats: {{servers: {servers}, subject: s, tokenFrom: {{env: T}}}}}}");
    for (spec, refused) in [
        (kafka("PLAIN", "", ""), Some("spec.kafka.sasl")),
        (kafka("PLAIN", ", allowPlaintext: false", ""), Some("spec.kafka.sasl")),
        (kafka("PLAIN", ", allowPlaintext: true", ""), None),
        (kafka("PLAIN", "", ", tls: {}"), None),
        (kafka("SCRAM-SHA-256", "", ""), None),
        (nats("'n:4222'"), Some("spec.nats.servers")),
        (nats("'tls://m,n'"), Some("spec.nats.servers")),
        (nats("'n:4222', tls: {}"), None),
        (nats("'nats://n'"), None),
    ] {
        let report = report(&around(&[("Destination", "out", &spec)]), Target::Local);
        assert_eq!(
            Vec::from_iter(report.problems.iter().map(|it| it.path.as_str())),
            Vec::from_iter(refused),
            "{spec}"
        );
        assert!(report.warnings.is_empty(), "{:?}", report.warnings);
    }
}

#[test]
fn broker_settings_that_cannot_work_are_named() {
    for (spec, expected) in [
        ("rabbitmq: {url: \"amqp://mq\", exchange: \"\"}", ""),
        ("rabbitmq: {url: \"amqp://mq/\", exchange: e}", "spec.rabbitmq.url: the / at the end selects"),
        ("rabbitmq: {url: \"amqp://mq\", exchange: \"\", declareExchange: true}", "cannot be declared"),
        ("nats: {servers: n, subject: s, domain: hub}", ""),
        ("nats: {servers: n, subject: s, domain: a.b}", "spec.nats.domain: must not contain"),
        ("nats: {servers: n, subject: s, domain: hub, jetStream: false}", "spec.nats.domain: has no effect"),
        ("nats: {servers: n, subject: s, credentialsFrom: {env: C}, tlsFirst: true}", ""),
        ("nats: {servers: n, subject: s, tokenFrom: {env: T}, nkeyFrom: {env: K}}", "one of tokenFrom and nkeyFrom"),
        ("kafka: {bootstrapServers: 'k:1', topic: t, sasl: {mechanism: OAUTHBEARER}}", "one of tokenFrom, oauth2"),
        (
            "kafka: {bootstrapServers: 'k:1', topic: t, sasl: {mechanism: OAUTHBEARER}}",
            "token would be sent unencrypted",
        ),
        ("kafka: {bootstrapServers: 'k:1', topic: t, sasl: {mechanism: PLAIN, tokenFrom: {env: T}}}", "no effect"),
        ("cloudEvents: {}, headers: {ce-tenant: a, Content-Type: a/b+json}, nats: {servers: n, subject: s}", ""),
        ("cloudEvents: {source: 'a b'}, nats: {servers: n, subject: s}", "spec.cloudEvents.source: must be a URI"),
        ("cloudEvents: {}, headers: {ce-id: a}, nats: {servers: n, subject: s}", "cloudEvents sets this attribute"),
        ("cloudEvents: {}, headers: {ce-a.b: a}, nats: {servers: n, subject: s}", "letters and digits"),
        ("cloudEvents: {}, headers: {content-type: text/xml}, nats: {servers: n, subject: s}", "ends in +json"),
        ("cloudEvents: {}, http: {url: 'https://h/', method: GET}", "GET sends none"),
    ] {
        let report = report(&around(&[("Destination", "out", &format!("{{{spec}}}"))]), Target::Local);
        let said: String = report.problems.iter().chain(&report.warnings).map(ToString::to_string).collect();
        assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{spec}: {said}");
    }
}

/// conformance 126
#[test]
fn all_errors_at_once() {
    let text = around(&[
        (
            "Source",
            "a",
            "{relayRef: {name: shop}, idempotencyKeyPath: $.id, topic: t, http: {path: /x, auth: {none: {}}, queueName: q}}",
        ),
        (
            "Source",
            "b",
            "{relayRef: {name: shop}, idempotencyKeyPaht: $.id, topic: t, idempotencyKeyPath: $.id, http: {path: /x, auth: {none: {}}}}",
        ),
        ("Destination", "c", "{}"),
        ("Destinaton", "d", "{}"),
    ]);
    let text = format!(
        "{text}---\n{{a: 1, a: 2}}\n---\n{}---\nkind: [\n",
        manifest("Source", "E", "{relayRef: {name: shop}, nats: {}}")
    );
    insta::assert_snapshot!(problems(&text).join("\n"));
}

/// conformance 135
#[test]
fn unknown_route_target_is_refused() {
    let found = wrong("Relay", "{routes: [{topics: [\"**\"], destinations: [warehose]}]}");
    assert_eq!(
        found,
        ["spec.routes[0].destinations[0]: Destination \"warehose\" not found in namespace default (available: out)"]
    );
}

/// conformance 129
#[test]
fn renames_exclude_migrations() {
    let found =
        wrong("Relay", "{database: {inboxTableName: messages_in, columnMapping: {inbox: {lastError: problem}}}}");
    assert_eq!(
        found,
        [
            "spec.database.migrate: migrations support only the default names, but inboxTableName, columnMapping.inbox.lastError changed \
         (set migrate: Manual and change the tables yourself)"
        ]
    );
}

#[test]
fn a_cluster_has_no_sqlite_no_default_and_no_local_files() {
    let source = "{relayRef: {name: shop}, consumption: pull, idempotencyKeyPath: $.id, http: {path: /a, auth: {bearer: {tokenFrom: {env: TOKEN}, previousTokenFrom: {file: /run/t}}}}}";
    let all = |relay: &str| {
        let text = around(&[("Relay", "shop", relay), ("Source", "in", source)]);
        report(&text, Target::Cluster).problems.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let postgres = "database: {postgres: {host: h, database: d, username: u}}";
    assert_eq!(
        all(&format!("{{{postgres}}}")),
        [
            "m.yaml: Source/in: spec.http.auth.bearer.tokenFrom: Relay shop does not supply the variable TOKEN (use secretKeyRef, or \
         add it to spec.pod of the Relay)",
            "m.yaml: Source/in: spec.http.auth.bearer.previousTokenFrom: Relay shop does not supply the file /run/t (use \
         secretKeyRef, or add it to spec.pod of the Relay)",
        ]
    );
    let pod = "pod: {env: [{name: TOKEN, value: x}], extraVolumes: [{name: v, secret: {secretName: s}}], extraVolumeMounts: [{name: v, mountPath: /run}]}";
    assert!(all(&format!("{{{postgres}, {pod}}}")).is_empty());
    assert_eq!(
        all(&format!("{{database: {{sqlite: {{path: /a}}}}, {pod}}}")),
        [
            "m.yaml: Relay/shop: spec.database.sqlite: is supported only in local runs (several pods cannot share a file; use postgres, mysql or sqlserver)",
        ]
    );
    assert_eq!(
        all(&format!("{{{pod}}}")),
        ["m.yaml: Relay/shop: spec.database: required (set exactly one of postgres, sqlserver, mysql, sqlite)",]
    );
}

#[test]
fn one_bad_object_leaves_the_others() {
    let text = around(&[
        (
            "Source",
            "good",
            "{relayRef: {name: shop}, consumption: pull, idempotencyKeyPath: $.id, http: {path: /a, auth: {none: {}}}}",
        ),
        (
            "Source",
            "bad",
            "{relayRef: {name: shop}, consumption: pull, idempotencyKeyPath: $.id, http: {path: b, auth: {none: {}}}}",
        ),
        (
            "Source",
            "twin",
            "{relayRef: {name: shop}, consumption: pull, idempotencyKeyPath: $.id, http: {path: /a, auth: {none: {}}}}",
        ),
    ]);
    let report = report(&text, Target::Local);
    let sources: Vec<&str> = report.relays[0].sources.iter().map(|source| source.name.as_str()).collect();
    assert_eq!(sources, ["good"]);
    let reasons: Vec<&str> = report.problems.iter().map(|problem| problem.reason.as_str()).collect();
    assert_eq!(reasons, ["InvalidSpec", "PathConflict"]);
    assert_eq!(report.problems_of(queuebox_api::Kind::Source, "default", "twin").count(), 1);
}

#[test]
fn what_can_never_work_is_a_warning() {
    let text = around(&[(
        "Relay",
        "shop",
        "{routes: [{topics: [\"order.**\"], destinations: [out]}, {topics: [order.created, \"**\"], destinations: [out]}]}",
    )]);
    let warnings: Vec<String> = report(&text, Target::Local).warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        ["m.yaml: Relay/shop: spec.routes[1].topics[0]: never matches: spec.routes[0] matches \"order.**\" first",]
    );
}

#[test]
fn a_run_serves_one_relay() {
    let none = manifest("Destination", "out", "{http: {url: \"https://out.example/\"}}");
    let message =
        |text: &str, name: Option<&str>| report(text, Target::Local).into_relay(name).unwrap_err().to_string();
    assert_eq!(message(&none, None), "no Relay found (define one with the routes of your messages)");
    let two = around(&[("Relay", "two", "{}")]);
    assert_eq!(message(&two, None), "found several Relays: shop, two (choose one with --relay NAME)");
    assert_eq!(message(&two, Some("shpo")), "Relay \"shpo\" not found (did you mean shop?)");
    assert_eq!(report(&two, Target::Local).into_relay(Some("two")).unwrap().name, "two");
}

#[test]
fn defaults_are_those_of_the_contract() {
    let text = around(&[(
        "Source",
        "in",
        "{relayRef: {name: shop}, idempotencyKeyPath: $.id, kafka: {bootstrapServers: \"k:1\", groupId: g, topics: [t]}}",
    )]);
    insta::assert_debug_snapshot!("defaults", report(&text, Target::Local).into_relay(None).unwrap());
}

/// Everything that is printed passes redaction; what a problem says must survive that.
#[test]
fn problems_survive_redaction() {
    let text = around(&[
        (
            "Source",
            "in",
            "{relayRef: {name: shop}, consumption: pull, idempotencyKeyPath: $.id, http: {path: /a, auth: {bearer: {token: canary}, apiKey: 5}}}",
        ),
        ("Relay", "shop", "{database: {columnMapping: {outbox: {claimToken: \"a-b\"}}}}"),
    ]);
    for problem in problems(&text) {
        assert_eq!(queuebox_core::redact::redact(&problem), problem);
        assert!(!problem.contains("canary"), "{problem}");
    }
}

#[test]
fn hostile_texts_are_refused_and_break_nothing() {
    let deep = |open: &str, close: &str, n: usize| format!("{}{}", open.repeat(n), close.repeat(n));
    let source = |field: &str, text: &str| {
        let text = serde_json::to_string(text).unwrap();
        format!(
            "{{relayRef: {{name: shop}}, topic: t, idempotencyKeyPath: $.id, {field}: {text}, http: {{path: /a, auth: {{none: {{}}}}}}}}"
        )
    };
    for (field, text) in [
        ("eventTypeExpression", deep("(", ")", 8_000)),
        ("eventTypeExpression", deep("[", "]", 8_000)),
        ("eventTypeExpression", deep("function(){", "}", 1_000)),
        ("eventTypePath", format!("$[?{}@.a{}]", "(".repeat(900), ")".repeat(900))),
        ("eventTypePath", format!("$[?{}@.a]", "!".repeat(1_900))),
        ("eventTypePath", "$[?@".repeat(400)),
        ("topic", "{{".repeat(8_000)),
        ("initialDelay", "9".repeat(5_000)),
    ] {
        assert!(!wrong("Source", &source(field, &text)).is_empty(), "{field}");
    }
    for text in [
        deep("[", "]", 100_000),
        deep("{a: ", "}", 100_000),
        "- ".repeat(100_000),
        "a: &a [*a]".to_owned(),
        "\u{feff}\u{0}".to_owned(),
    ] {
        assert!(!problems(&text).is_empty());
    }
    let bomb = "a: &a [x, x, x, x, x, x, x, x]\nb: &b [*a, *a, *a, *a, *a, *a, *a, *a]\nc: &c [*b, *b, *b, *b, *b, *b, *b, *b]\nd: &d [*c, *c, *c, *c, *c, *c, *c, *c]\ne: &e [*d, *d, *d, *d, *d, *d, *d, *d]\nf: &f [*e, *e, *e, *e, *e, *e, *e, *e]\ng: [*f, *f, *f, *f, *f, *f, *f, *f]\n";
    let found = problems(bomb);
    assert!(found[0].contains("its aliases make it too large"), "{found:?}");
}

#[test]
fn missing_api_version_hides_no_other_problem() {
    let found =
        problems("kind: Destination\nmetadata: {name: out}\nspec: {http: {urll: \"https://wh/\"}}\n").join("\n");
    assert!(found.contains("apiVersion: required") && found.contains("urll"), "{found}");
}

/// What users write first, with what to write instead.
#[test]
fn usual_mistakes_say_what_to_write() {
    let relay = "{routes: [{topics: [\"order.*\"], destinations: [d]}]}";
    let text = |relay: &str, source: &str, url: &str| {
        [
            manifest("Relay", "shop", relay),
            manifest("Source", "s", source),
            manifest("Destination", "d", &format!("{{http: {{url: \"{url}\"}}}}")),
        ]
        .join("---\n")
    };
    let said = problems(&text(
        relay,
        "{relayRef: shop, topic: order.a, idempotencyKeyPath: id, http: {path: /a, auth: {none: {}}}}",
        "127.0.0.1:8099",
    ));
    for part in [
        "spec.relayRef: expected an object, found a string (use {name: shop})",
        "spec.idempotencyKeyPath: invalid JSONPath \"id\": must begin with $, such as $.id",
        "spec.http.url: must be an absolute URL (did you mean http://127.0.0.1:8099?)",
    ] {
        assert!(said.iter().any(|problem| problem.contains(part)), "{part}: {said:#?}");
    }
    let warnings = |topic: &str| {
        let source = format!(
            "{{relayRef: {{name: shop}}, topic: {topic}, idempotencyKeyPath: $.id, http: {{path: /a, auth: {{none: {{}}}}}}}}"
        );
        let report = report(&text(relay, &source, "http://h/p"), Target::Local);
        assert!(report.problems.is_empty(), "{:?}", report.problems);
        report.warnings.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert!(warnings("order.paid").is_empty());
    assert!(warnings("\"{{ source }}\"").is_empty(), "only a run knows");
    assert!(warnings("invoice.paid")[0].contains("no route matches \"invoice.paid\", the topic of Source s"));
}

#[test]
fn pooler_and_updated_at_of_the_inbox_need_a_database_that_has_them() {
    let relay = |database: &str| {
        format!(
            "apiVersion: queuebox.io/v1alpha1\nkind: Relay\nmetadata: {{name: r}}\nspec: {{database: {{{database}}}}}"
        )
    };
    let postgres = |inbox: &str| {
        let server = "postgres: {urlFrom: {env: URL}}, pooler: Transaction, migrate: Manual";
        relay(&format!("{server}, columnMapping: {{inbox: {{{inbox}}}}}"))
    };
    let database = report(&postgres("updatedAt: changed"), Target::Local).into_relay(None).unwrap().database;
    assert_eq!(
        (database.pooler, database.inbox_columns["updated_at"].as_str()),
        (checked::Pooler::Transaction, "changed")
    );
    assert_eq!(problems(&postgres("processedAt: updated_at")), [""; 0]);
    assert_eq!(problems(&postgres("processedAt: updated_at, updatedAt: updated_at")).len(), 1);
    assert_eq!(
        problems(&relay("pooler: None, migrate: Manual, columnMapping: {inbox: {updatedAt: changed}}")),
        [
            "m.yaml: Relay/r: spec.database.pooler: supported only on PostgreSQL",
            "m.yaml: Relay/r: spec.database.columnMapping.inbox.updatedAt: supported only on PostgreSQL and SQL Server"
        ]
    );
}

#[test]
fn a_misplaced_field_is_sent_to_a_block_that_the_manifest_has() {
    for (kind, spec, place) in [
        ("Destination", "{timeout: 5s, http: {url: 'https://a.example'}}", "spec.http"),
        ("Destination", "{timeout: 5s, rabbitmq: {url: 'amqp://a.example', exchange: e}}", "spec.rabbitmq"),
        ("Relay", "{database: {host: db, sqlserver: {database: d, username: u}}}", "spec.database.sqlserver"),
    ] {
        let found = problems(&format!(
            "{{apiVersion: queuebox.io/v1alpha1, kind: {kind}, metadata: {{name: a}}, spec: {spec}}}"
        ));
        assert!(found.iter().any(|it| it.ends_with(&format!("(it belongs to {kind}.{place})"))), "{found:#?}");
    }
}

#[test]
fn a_quantity_may_be_any_number() {
    let resources = |limits: serde_json::Value| {
        let relay = serde_json::json!({
            "apiVersion": "queuebox.io/v1alpha1", "kind": "Relay", "metadata": {"name": "shop"},
            "spec": {"pod": {"resources": {"limits": limits}}},
        });
        let mut manifests = queuebox_api::Manifests::default();
        manifests.add_text("relay.json", &relay.to_string());
        queuebox_api::check(&manifests, queuebox_api::Target::Local)
    };
    let mut accepted = resources(serde_json::json!({"cpu": 0.5, "memory": 4_294_967_296_u64, "example.com/gpu": 1}));
    assert_eq!(
        accepted.relays.remove(0).pod.resources.unwrap().0,
        serde_json::json!({"limits": {"cpu": "0.5", "memory": "4294967296", "example.com/gpu": 1}})
    );
    let refused = resources(serde_json::json!({"cpu": true})).problems.remove(0);
    assert_eq!(refused.path, "spec.pod.resources.limits.cpu");
    assert_eq!(refused.message, "expected a quantity such as 0.5 or \"256Mi\", found true");
}
