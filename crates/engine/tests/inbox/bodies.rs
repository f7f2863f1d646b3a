//! Forms, arrays, NDJSON and CloudEvents, and the choice of stored headers.

use queuebox_core::{
    Fault,
    filter::{Filter, Rule, Test},
    headers,
    message::NewInboxRow,
    ports::{Admission, Received, source::Refusal},
    settings::BodyMode,
};
use queuebox_engine::inbox::intake::{Origins, SourceConfig, SourceKind};

use crate::intake::{World, message, source, with, with_headers, world};

const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded; charset=utf-8");
const STRUCTURED: (&str, &str) = ("content-type", "application/cloudevents+json");

fn splitting() -> World {
    world(with(source(SourceKind::Http), |it| it.settings.body_mode = BodyMode::Split))
}

fn events() -> SourceConfig {
    with(source(SourceKind::Http), |it| {
        it.settings.body_mode = BodyMode::CloudEvents;
        it.idempotency_key = Origins::default();
        it.event_type = Origins { header: Some("ce-type".into()), ..Origins::default() };
    })
}

fn payloads(world: &World) -> Vec<String> {
    world.inbox.rows().iter().map(|stored| String::from_utf8(stored.row.payload.to_vec()).unwrap()).collect()
}

/// As `name: value` in lower-case names, sorted.
fn header_lines(row: &NewInboxRow) -> Vec<String> {
    let pairs = headers::parse(&row.headers).unwrap();
    let mut lines: Vec<_> = pairs.iter().map(|(name, value)| format!("{}: {value}", name.to_lowercase())).collect();
    lines.sort();
    lines
}

/// Why the request is refused. Nothing may be stored.
async fn refusal(world: &World, request: Received) -> (Refusal, String) {
    let answer = world.admit(request).await;
    assert_eq!(world.inbox.rows().len(), 0);
    let Admission::Refused { kind, reason } = answer else { panic!("{answer:?}") };
    (kind, reason)
}

#[tokio::test(start_paused = true)]
async fn form_becomes_json_and_json_stays() {
    for (body, payload) in [
        (
            "id=1&to=%2B49+30&a=x&a=Zo%C3%AB&a=&flag&e=a=b\n",
            r#"{"id":"1","to":"+49 30","a":["x","Zoë",""],"flag":"","e":"a=b"}"#,
        ),
        ("payload=%7B%22id%22%3A+1.10%7D", r#"{"id": 1.10}"#),
        ("payload=%7B%7D&id=1", r#"{"payload":"{}","id":"1"}"#),
        (r#"{"id": "a=b&c+d"}"#, r#"{"id": "a=b&c+d"}"#),
    ] {
        for world in [world(source(SourceKind::Http)), splitting()] {
            assert!(matches!(world.admit(with_headers(body, &[FORM])).await, Admission::Stored(_)), "{body}");
            assert_eq!(payloads(&world), [payload]);
            let content_type = if body == payload { FORM.1 } else { "application/json" };
            assert_eq!(header_lines(&world.inbox.only_row().row), [format!("content-type: {content_type}")]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn broken_form_or_json_declared_as_form_is_refused() {
    let world = world(source(SourceKind::Http));
    for (body, reason) in [
        (r#"{"url":"a?b=c""#, "Invalid JSON"),
        ("[a=1]", "Invalid JSON"),
        ("text", "Invalid JSON"),
        ("name=Zo%EB", "send UTF-8"),
        ("name=%00", "U+0000"),
        (&"a=1&".repeat(10_001), "more than 10000 fields"),
    ] {
        let (_, said) = refusal(&world, with_headers(body, &[FORM, ("x-idempotency-key", "k")])).await;
        assert!(said.contains(reason), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_element_is_a_message_and_repeats_are_recognized() {
    let world = splitting();
    let split = |stored, duplicates| Admission::Split { stored, duplicates, filtered: 0 };
    assert_eq!(world.admit(message("[ {\"id\":2, \"s\":\"],\"} ,\n{\"id\":1.10}]")).await, split(2, 0));
    let lines = with_headers("{\"id\":2}\r\n\n{\"id\":3}\n{\"id\":3}", &[("Content-Type", "application/x-ndjson")]);
    assert_eq!(world.admit(lines).await, split(1, 2));
    assert_eq!(world.admit(message("[]")).await, split(0, 0));
    assert!(matches!(world.admit(message("{\n\"id\":4\n}")).await, Admission::Stored(_)));
    assert_eq!(payloads(&world), [r#"{"id":2, "s":"],"}"#, r#"{"id":1.10}"#, r#"{"id":3}"#, "{\n\"id\":4\n}"]);
    assert_eq!(header_lines(&world.inbox.rows()[2].row), ["content-type: application/json"]);
}

fn array(count: usize) -> String {
    format!("[{}]", (0..count).map(|id| format!(r#"{{"id":{id}}}"#)).collect::<Vec<_>>().join(","))
}

#[tokio::test(start_paused = true)]
async fn one_bad_element_refuses_the_request() {
    let world = splitting();
    for (body, kind, begins) in [
        (r#"[{"id":1},{}]"#, Refusal::BadAttribute, "Element 2: No idempotency key"),
        (r#"[{"id":1},{"id":"\ud800"}]"#, Refusal::BadAttribute, "Element 2: JSON with an unpaired surrogate"),
        ("{\"id\":1}\n{\"id\":", Refusal::NotJson, "Element 2: Invalid JSON"),
        (r#"[{"id":1},"#, Refusal::NotJson, "Invalid JSON"),
        (&array(4_001), Refusal::TooLarge, "Request has more than 4000 elements"),
        (&"{}\n".repeat(4_001), Refusal::TooLarge, "Request has more than 4000 elements"),
    ] {
        let said = refusal(&world, message(body.to_owned())).await;
        assert!(said.0 == kind && said.1.starts_with(begins), "{said:?}");
    }
    let repeated = with_headers(&array(200), &[("x-large", &"h".repeat(60_000))]);
    assert_eq!(refusal(&world, repeated).await.0, Refusal::TooLarge);
}

#[tokio::test(start_paused = true)]
async fn elements_are_stored_together_or_not_at_all() {
    let world = splitting();
    *world.inbox.on_admit.lock().unwrap() = Some(Box::new(|rows| {
        if rows.iter().any(|row| row.idempotency_key == "bad") { Err(Fault::refused("value", "no")) } else { Ok(()) }
    }));
    let (before, bad, many, after) = tokio::join!(
        world.admit(message(r#"{"id":"before"}"#)),
        world.admit(message(r#"[{"id":"good"},{"id":"bad"}]"#)),
        world.admit(message(array(600))),
        world.admit(message(r#"{"id":"after"}"#)),
    );
    assert!(matches!((before, after), (Admission::Stored(_), Admission::Stored(_))));
    assert!(matches!(bad, Admission::Refused { .. }), "{bad:?}");
    assert_eq!(many, Admission::Split { stored: 600, duplicates: 0, filtered: 0 });
    assert!(world.inbox.batches.lock().unwrap().contains(&600), "in one transaction");
    assert!(!world.inbox.keys().contains(&"good".to_owned()));
}

/// The requests are those of the Python SDK 2.2, and one of the JavaScript SDK 10, which encodes no header.
#[tokio::test(start_paused = true)]
async fn cloud_event_is_the_same_message_in_both_modes() {
    let binary = |id| {
        let headers = [
            ("ce-type", "order.paid"),
            ("ce-source", "https://shop.example/eu"),
            ("ce-id", id),
            ("ce-subject", "Zo%C3%AB"),
            ("ce-sequence", "7"),
            ("content-type", "application/json"),
            ("ce-specversion", "1.0"),
        ];
        with_headers(r#"{"total": 1.5}"#, &headers)
    };
    let structured = |data: &str, content_type| {
        let attributes = r#""type": "order.paid", "source": "https://shop.example/eu", "id": "a 1", "subject": "Zo\u00eb",
            "sequence": 7, "datacontenttype": "application/json", "specversion": "1.0""#;
        with_headers(&format!("{{{attributes}, {data}}}"), &[content_type])
    };
    for request in [
        binary("a%201"),
        binary("a 1"),
        structured(r#""data": {"total": 1.5}"#, STRUCTURED),
        structured(r#""data": {"total": 1.5}"#, ("content-type", "application/json")),
        structured(r#""data_base64": "eyJ0b3RhbCI6IDEuNX0=""#, STRUCTURED),
    ] {
        let world = world(events());
        assert!(matches!(world.admit(request).await, Admission::Stored(_)));
        let row = world.inbox.only_row().row;
        assert_eq!(row.idempotency_key, "https://shop.example/eu a%201");
        assert_eq!(row.event_type.as_deref(), Some("order.paid"));
        assert_eq!(row.payload, r#"{"total": 1.5}"#);
        let expected = [
            "ce-id: a%201",
            "ce-sequence: 7",
            "ce-source: https://shop.example/eu",
            "ce-specversion: 1.0",
            "ce-subject: Zo%C3%AB",
            "ce-type: order.paid",
            "content-type: application/json",
        ];
        assert_eq!(header_lines(&row), expected);
    }
}

fn event(source: &str, kind: &str, more: &str) -> String {
    format!(r#"{{"specversion":"1.0","id":"1","source":"{source}","type":"{kind}"{more}}}"#)
}

#[tokio::test(start_paused = true)]
async fn cloud_events_are_identified_by_source_and_id() {
    let ping = Rule { header: "ce-type".into(), test: Test::Equals("ping".into()) };
    let world = world(with(events(), |it| it.settings.filter = Filter { require: vec![], exclude: vec![ping] }));
    let batch = [("/a", "t"), ("/b", "t"), ("/a", "other"), ("/c", "ping"), (&"s".repeat(300), "t")];
    let batch = format!("[{}]", batch.map(|(source, kind)| event(source, kind, "")).join(","));
    let answer = world.admit(with_headers(&batch, &[("content-type", "application/cloudevents-batch+json")])).await;
    assert_eq!(answer, Admission::Split { stored: 3, duplicates: 1, filtered: 1 });
    let keys = world.inbox.keys();
    assert!(keys[..2] == ["/a 1", "/b 1"] && keys[2].starts_with("sha256:"), "{keys:?}");
    assert_eq!(payloads(&world), ["{}"; 3], "events without data");
}

#[tokio::test(start_paused = true)]
async fn invalid_cloud_event_is_refused() {
    let world = world(events());
    for (body, reason) in [
        ("text".to_owned(), "send the header ce-specversion"),
        ("{}".to_owned(), "specversion is required"),
        (event("", "t", ""), "source is required"),
        (event("/a", "t", "").replace("1.0", "0.3"), "must be 1.0"),
        (event("/a", "t", r#","datacontenttype":"text/plain","data":"hi""#), "data must be JSON"),
        (event("/a", "t", r#","data_base64":"?""#), "not Base64"),
        (event("/a", "t", r#","a b":1"#), "name of an attribute"),
        (event("/a", "t", r#","datacontenttype":"a\n/json""#), "media type"),
    ] {
        let (_, said) = refusal(&world, with_headers(&body, &[STRUCTURED])).await;
        assert!(said.starts_with("Invalid CloudEvent: ") && said.contains(reason), "{said}");
    }
    let (_, said) = refusal(&world, with_headers("{}", &[("ce-specversion", "1.0"), ("ce-id", "1")])).await;
    assert_eq!(said, "Invalid CloudEvent: the attribute type is required");
}

#[tokio::test(start_paused = true)]
async fn only_the_chosen_headers_are_stored() {
    let given = [("X-Tenant", "t"), ("X-Tenant-2", "u"), ("X-Shop-Id", "s"), ("x-idempotency-key", "k")];
    let stored_headers = Some(vec!["x-tenant".to_owned(), "x-shop-*".to_owned()]);
    for kind in [SourceKind::Http, SourceKind::Kafka] {
        let world = world(with(source(kind), |it| it.settings.stored_headers = stored_headers.clone()));
        world.admit(with_headers("{}", &given)).await;
        let row = world.inbox.only_row().row;
        assert_eq!(header_lines(&row), ["x-shop-id: s", "x-tenant: t"]);
        assert_eq!(row.idempotency_key, "k", "attributes are read from all headers");
    }
    let world = world(with(events(), |it| it.settings.stored_headers = Some(Vec::new())));
    world.admit(with_headers(&event("/a", "t", ""), &given)).await;
    let attributes = ["ce-id: 1", "ce-source: /a", "ce-specversion: 1.0", "ce-type: t"];
    assert_eq!(header_lines(&world.inbox.only_row().row), attributes);
}
