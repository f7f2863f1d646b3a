//! The list of messages: its tabs, its filters, and actions on ticked rows.

use queuebox_core::ports::history::HistoryRow;

use super::{dead_letters::link, *};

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
        let page = get(&world, path).await.2;
        assert!(!["badge bad", "Fix the cause", "Given up"].iter().any(|it| page.contains(it)), "{page}");
    }
    let page = get(&world, "/console/messages?state=expired").await.2;
    assert_eq!(lines(&page), 2);
    for tab in ["All <small>3<", "Dead letters <small>0<", "Cancelled <small>1<", "Expired <small>2<"] {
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
    for fields in ["verb=replay", &ticked] {
        assert_eq!(post(&format!("token={}&{fields}", own.split_once('=').unwrap().1)).await, StatusCode::SEE_OTHER);
    }
    assert_eq!(world.memory.states(), [State::Dead, State::Sent]);
}
