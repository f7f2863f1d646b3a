//! The list of messages: its tabs, its filters, and actions on ticked rows.

use queuebox_core::{message::EXPANDED, ports::history::HistoryRow};
use serde_json::json;

use super::{
    dead_letters::{link, post},
    *,
};

fn dead(number: u32, error: &str) -> HistoryRow {
    HistoryRow { last_error: Some(error.to_owned()), ..outbox_row(number, State::Dead, "a") }
}

fn lines(page: &str) -> usize {
    page.matches("class=\"message\"").count()
}

#[tokio::test]
async fn stopped_messages_have_their_own_tabs_and_do_not_look_like_failures() {
    let world = open();
    world.add([dead(1, "cancelled: by ada"), dead(2, "expired: late"), dead(3, "expired: late")]);
    for path in ["/console/messages", "/console/dead-letters", &format!("/console/messages/outbox/{}", id(2))] {
        let page = get(&world, path).await.2.replace("Given up <small>0<", "an empty tab");
        assert!(!["badge bad", "Fix the cause", "Given up"].iter().any(|it| page.contains(it)), "{page}");
    }
    let page = get(&world, "/console/messages?state=expired").await.2;
    assert_eq!(lines(&page), 2);
    for tab in ["All <small>3<", "Given up <small>0<", "Cancelled <small>1<", "Expired <small>2<"] {
        assert!(page.contains(tab), "{tab}: {page}");
    }
}

#[tokio::test]
async fn filters_hold_over_pages_and_counts_are_bounded() {
    let world = open();
    let topic = |n: u32| if n.is_multiple_of(20) { "order.made" } else { "a" };
    world.add((1..=1_200).map(|n| HistoryRow { key: Some(format!("k{n}")), ..outbox_row(n, State::Sent, topic(n)) }));
    assert!(get(&world, "/console/messages").await.2.contains("Done <small>1,000+<"));
    let first = get(&world, "/console/messages?topic=order.made").await.2;
    let of_all = get(&world, &link(&first, "search all messages")).await.2;
    for page in [first, of_all] {
        let next = get(&world, &link(&page, "Look further back")).await.2;
        assert_eq!((lines(&page), lines(&next)), (50, 10));
    }
    for (query, count) in [
        ("key=k20&topic=order.*", 1),
        ("key=k21&topic=order.*", 0),
        ("key=k20&destination=other", 0),
        ("key=k20&createdBefore=2100-01-01T00:00", 1),
        ("createdAfter=2100-01-01T00:00", 0),
    ] {
        assert_eq!(lines(&get(&world, &format!("/console/messages?{query}")).await.2), count, "{query}");
    }
    for query in ["topik=a", "createdAfter=noon", "state=lost"] {
        assert_eq!(get(&world, &format!("/console/messages?{query}")).await.0, StatusCode::BAD_REQUEST, "{query}");
    }
}

#[tokio::test]
async fn an_action_changes_only_the_ticked_rows_that_allow_it() {
    let world = open();
    world.add([dead(1, "no"), dead(2, "no"), outbox_row(3, State::Sent, "a")]);
    world.memory.add(Scope::Inbox, inbox_row(4, State::Dead, "stripe", "bad_key"));
    let ticked = format!("verb=discard&outbox={}&outbox={}&inbox={}", id(1), id(3), id(4));
    let (_, headers, page) = get(&world, &format!("/console/ticked?{ticked}")).await;
    assert!(page.contains("Discard 2 messages?") && page.contains("skips 1 ticked message"), "{page}");
    let own = cookie(&headers, "queuebox-form");
    let post = async |body: &str| send(&world, form("/console/ticked").header("cookie", &own), body).await.0;
    assert_eq!(post(&ticked).await, StatusCode::FORBIDDEN);
    let token = own.split_once('=').unwrap().1;
    assert_eq!(post(&format!("token={token}&verb=replay")).await, StatusCode::SEE_OTHER);
    assert!(submit(&world, "/console/ticked", &confirmation(&page)).await.2.contains("2 messages discarded"));
    assert_eq!(world.memory.states(), [State::Dead, State::Sent]);
}

/// A copy of the message `parent`. Its number is its id and its time.
fn copy(number: u32, parent: u32, state: State, destination: &str) -> HistoryRow {
    HistoryRow {
        parent_id: Some(id(parent)),
        destination: Some(destination.to_owned()),
        ..outbox_row(number, state, "a")
    }
}

/// `customers` has endpoints, and was called `clients`.
fn with_endpoints() -> World {
    let customers = "{formerNames: [clients], http: {endpointsFrom: {table: hooks, tenant: '{{ key }}'}}}";
    let manifests = crate::tests::MANIFESTS.replace(r#"{http: {url: "https://receiver.example/in"}}"#, customers);
    let manifests = manifests.replace("[hook]", "[customers]").replace("{name: hook}", "{name: customers}");
    let mut world = World::with(&manifests, crate::tests::working);
    world.parts.console = ConsoleAccess::Open;
    world
}

#[tokio::test]
async fn filters_and_previews_for_an_endpoint_read_no_rows_of_others() {
    let world = with_endpoints();
    let addressed = |n, state| HistoryRow { parent_id: None, ..copy(n, 0, state, "customers/7") };
    world.add([
        copy(1, 0, State::Sent, "customers/7"),
        copy(2, 0, State::Sent, "clients/7"),
        copy(3, 0, State::Dead, "customers/7"),
        copy(4, 0, State::Dead, "removed/7"),
        addressed(5, State::Dead),
        addressed(6, State::Pending),
        outbox_row(7, State::Pending, "a"),
    ]);
    let states = [State::Sent, State::Dead, State::Pending];
    world.add((10..12_010).map(|n| copy(n, 0, states[n as usize % 3], "customers/77")));

    let page = get(&world, "/console/messages?endpoint=7").await.2;
    assert!(lines(&page) == 6 && !page.contains("Look further back"), "{page}");
    for tab in ["All <small>6<", "Given up <small>3<", "Done <small>2<"] {
        assert!(page.contains(tab), "{tab}: {page}");
    }
    let preview = get(&world, "/console/dead-letters/replay?destination=customers&endpoint=7").await.2;
    assert!(preview.contains("Send 2 messages again?"), "{preview}");
    assert_eq!(world.get("/admin/outbox?endpoint=7&state=sent").await.1["items"].as_array().unwrap().len(), 2);
    assert_eq!(world.get("/admin/outbox/groups?endpoint=7").await.1["messages"], 3);
    assert_eq!(get(&world, "/admin/outbox/export?endpoint=7").await.2.lines().count(), 3);
    let cancelled = post(&world, "/admin/outbox/cancel", json!({ "endpoint": "7", "dryRun": true })).await.1;
    assert_eq!(cancelled["matched"], 1);
    assert_eq!(cancelled["notStopped"], json!({ "deadLetters": 3, "withoutCopies": 1 }));
    let rows_read = world.memory.rows_read.load(Ordering::SeqCst);
    assert!(rows_read < 50, "{rows_read} rows");
}

#[tokio::test]
async fn the_pages_of_an_endpoint_have_each_row_once_and_say_what_they_have_not_read() {
    let world = with_endpoints();
    let kinds = [(State::Sent, "customers/7"), (State::Sent, "clients/7"), (State::Dead, "customers/7")];
    let row = |n: u32| {
        let (state, destination) = kinds[n as usize % 3];
        HistoryRow { key: Some(format!("k{n}")), ..copy(n, 0, state, destination) }
    };
    world.add((1..=1_100).map(row));
    let mut page = get(&world, "/console/messages?endpoint=7").await.2;
    let mut listed = Vec::new();
    loop {
        listed
            .extend(page.split("<code>k").skip(1).map(|rest| rest.split('<').next().unwrap().parse::<u32>().unwrap()));
        if !page.contains("Look further back") {
            break;
        }
        page = get(&world, &link(&page, "Look further back")).await.2;
    }
    assert_eq!(listed, Vec::from_iter((1..=1_100).rev()));

    let page = get(&world, "/console/messages?endpoint=7&key=k1").await.2;
    assert!(page.contains("It has not read all of them") && !page.contains("No such message"), "{page}");
    assert_eq!(lines(&get(&world, &link(&page, "search all messages")).await.2), 1);
}

#[tokio::test]
async fn copies_stand_for_their_original_in_lists_and_counts() {
    let world = open();
    let original = HistoryRow { last_error: Some(EXPANDED.to_owned()), ..outbox_row(1, State::Sent, "a") };
    world.add([original, copy(2, 1, State::Sent, "hook"), copy(3, 1, State::Dead, "events")]);
    let page = get(&world, "/console/messages").await.2;
    assert!(lines(&page) == 2 && page.contains("All <small>2<") && page.contains("Done <small>1<"), "{page}");
    assert!(get(&world, "/console/messages?q=expanded").await.2.contains("Routed"));
}

#[tokio::test]
async fn the_counts_of_one_page_agree_while_the_last_count_of_the_worker_is_old() {
    let mut world = World::with(crate::tests::MANIFESTS, || {
        let mut state = crate::tests::working();
        state.backlog.outbox.dead = 17;
        state.backlog.outbox.pending = 19;
        state.backlog.counted_at = Some(tokio::time::Instant::now());
        state
    });
    world.parts.console = ConsoleAccess::Open;
    world.add([dead(1, "attempts: no"), dead(2, "attempts: no"), dead(3, "cancelled: by a route with `drop: true`")]);
    world.add([outbox_row(4, State::Pending, "a"), outbox_row(5, State::Processing, "a")]);
    let in_menu = r#"Dead letters <span class="count">3<"#;
    for (path, texts) in [
        ("/console/messages", [in_menu, "Given up <small>2<", "Cancelled <small>1<"]),
        ("/console/dead-letters", [in_menu, "Not delivered <small>2<", "Cancelled or expired <small>1<"]),
        (
            "/console",
            ["inbox=end\">2<", "unfinished&amp;destination=hook\">2<", "unfinished&amp;destination=events\">0<"],
        ),
    ] {
        let page = get(&world, path).await.2;
        assert!(texts.iter().all(|text| page.contains(text)) && !page.contains('`'), "{path}: {page}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_overview_says_when_its_rates_cover_less_than_a_minute() {
    let world = open();
    for seconds in (0..=60).step_by(10) {
        world.parts.rates.sample(&world.parts.relay, &world.parts.metrics, &Default::default());
        let page = get(&world, "/console").await.2;
        assert_eq!(page.contains(&format!("rates cover only {seconds}s")), seconds < 60, "{page}");
        tokio::time::advance(std::time::Duration::from_secs(10)).await;
    }
}

#[tokio::test]
async fn the_totals_of_dead_letters_include_those_without_a_destination() {
    let world = open();
    world.add([dead(1, "attempts: no"), HistoryRow { topic: None, ..dead(2, "no_route: none") }]);
    let page = get(&world, "/console/dead-letters").await.2;
    assert!(page.contains(r#"<strong>No destination</strong><span class="count">1<"#), "{page}");
    assert!(get(&world, &link(&page, "Send all again…")).await.2.contains("Send 1 message again?"));
}

#[tokio::test]
async fn a_received_message_whose_outbox_row_is_gone_is_listed_and_says_so() {
    let world = open();
    world.memory.add(Scope::Inbox, inbox_row(1, State::Processed, "stripe", ""));
    world.add((2..600).map(|n| outbox_row(n, State::Sent, "a")));
    let path = format!("/console/messages/inbox/{}", id(1));
    assert!(get(&world, "/console/messages?source=stripe").await.2.contains(&path));
    assert!(get(&world, &path).await.2.contains("The outbox no longer has this message"));
}

#[tokio::test]
async fn pages_of_both_tables_follow_each_other_in_time() {
    let world = open();
    world.add((101..=220).map(|n| outbox_row(n, State::Dead, "a")));
    (1..=60).for_each(|n| world.memory.add(Scope::Inbox, inbox_row(n, State::Dead, "stripe", "bad_key")));
    let (mut path, mut times) = ("/console/messages?state=dead".to_owned(), Vec::new());
    loop {
        let page = get(&world, &path).await.2;
        times.extend(page.split("datetime=\"").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned()));
        if !page.contains("Look further back") {
            break;
        }
        path = link(&page, "Look further back");
    }
    assert!(times.len() == 180 && times.is_sorted_by(|one, next| one >= next), "{times:?}");
}

#[tokio::test]
async fn a_forwarded_webhook_is_listed_once_and_the_overview_leads_to_its_lists() {
    let world = open();
    let finished_at_us = Some(jiff::Timestamp::now().as_microsecond());
    world.memory.add(Scope::Inbox, HistoryRow { finished_at_us, ..inbox_row(1, State::Processed, "stripe", "none") });
    world.add([outbox_row(2, State::Pending, "payments")]);
    world.memory.rows.lock().unwrap()[1].1.headers = json!({ "x-inbox-id": id(1), "x-source": "stripe" }).to_string();
    let listed = async |path: &str| {
        let page = get(&world, path).await.2;
        [1, 2].map(|number| page.contains(&id(number).to_string()))
    };
    assert_eq!(listed("/console/messages").await, [false, true]);
    assert_eq!(listed("/console/messages?source=stripe").await, [false, true]);
    assert_eq!(listed("/console/messages?q=k1").await, [false, true]);
    let overview = get(&world, "/console").await.2;
    for (filter, has_it) in [("&inbox=end", true), ("&destination=hook", true), ("&destination=events", false)] {
        let path = format!("/console/messages?state=unfinished{filter}");
        assert!(overview.contains(&format!("href=\"{}\"", path.replace('&', "&amp;"))), "{overview}");
        assert_eq!(listed(&path).await, [false, has_it]);
    }
}
