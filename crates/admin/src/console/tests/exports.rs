//! An export that lacks content can't be taken for a complete one.

use futures::StreamExt as _;
use queuebox_core::ports::{erasure::ERASED_PREFIX, history::HistoryRow};
use serde_json::{Value, json};

use super::{dead_letters::link, *};

#[tokio::test]
async fn an_export_that_lacks_content_fails_unless_that_is_allowed() {
    let with_size = |payload_bytes, header_bytes| {
        let world = open();
        world.add([outbox_row(1, State::Dead, "a")]);
        world.memory.rows.lock().unwrap()[0].1.omitted =
            queuebox_core::ports::history::Omitted { payload_bytes, header_bytes };
        world
    };
    let manifests = crate::tests::MANIFESTS.replace("insecure: true,", "insecure: true, showPayloads: false,");
    let mut hiding = World::with(&manifests, crate::tests::working);
    hiding.parts.console = ConsoleAccess::Open;
    hiding.add([outbox_row(1, State::Dead, "a")]);
    let erased = open();
    erased.add([HistoryRow { last_error: Some(ERASED_PREFIX.to_owned()), ..outbox_row(1, State::Sent, "a") }]);
    let discard = get(&hiding, "/console/dead-letters/discard?topic=a").await.2;
    assert!(discard.contains("its exports have none") && !discard.contains("Export 1 message"), "{discard}");

    for (world, why, omitted) in [
        (with_size(Some(9), None), "too large", json!({ "payloadBytes": 9 })),
        (with_size(None, Some(9)), "too large", json!({ "headerBytes": 9 })),
        (hiding, "showPayloads", json!({ "payload": "hidden" })),
        (erased, "erased", json!({ "payload": "erased" })),
    ] {
        let (status, _, error) = get(&world, "/admin/outbox/export?state=dead,sent").await;
        assert!(status == 409 && error.contains(why) && error.contains(&id(1).to_string()), "{error}");
        let (status, _, page) = get(&world, "/console/dead-letters/export?state=dead,sent").await;
        assert!(status == 409 && page.contains("Nothing was exported") && page.contains(why), "{page}");

        let (_, headers, file) = get(&world, &link(&page, "Download an incomplete export")).await;
        assert!(headers[header::CONTENT_DISPOSITION].to_str().unwrap().ends_with("-incomplete.jsonl\""));
        let line: Value = serde_json::from_str(&file).unwrap();
        assert_eq!(line["omitted"], omitted);
        assert_eq!(line.get("payload").is_some(), omitted.get("headerBytes").is_some(), "{line}");
    }
}

#[tokio::test]
async fn a_long_export_that_lacks_a_payload_says_so_and_breaks_off() {
    let world = open();
    world.add((1..=3).map(|number| outbox_row(number, State::Dead, "a")));
    {
        let mut rows = world.memory.rows.lock().unwrap();
        rows[0].1.payload = json!("a".repeat(3 << 20)).to_string();
        rows[2].1.omitted.payload_bytes = Some(9);
    }
    let response = world.router().oneshot(Request::get("/admin/outbox/export").body(Body::empty()).unwrap()).await;
    let parts: Vec<_> = response.unwrap().into_body().into_data_stream().collect().await;
    let [Ok(_), Ok(_), Ok(last), Err(_)] = parts.as_slice() else { panic!("{} parts", parts.len()) };
    let last: Value = serde_json::from_slice(last).unwrap();
    assert!(last["error"].as_str().unwrap().starts_with("This export is incomplete."), "{last}");
}

#[tokio::test]
async fn the_export_of_a_preview_has_what_its_discard_deletes() {
    let world = open();
    world.add((2..=3).map(|number| outbox_row(number, State::Dead, "a")));
    let form = confirmation(&get(&world, "/console/dead-letters/discard?topic=a").await.2);
    world.add([1, 4].map(|number| outbox_row(number, State::Dead, "a")));
    let file = submit(&world, "/console/dead-letters/export", &form).await.2;
    let ids = file.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["id"].clone());
    assert_eq!(Value::from_iter(ids), json!([id(2), id(3)]));
}
