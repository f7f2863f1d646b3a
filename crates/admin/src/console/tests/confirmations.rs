//! A confirmation takes the messages of its preview, and no others.

use queuebox_core::ports::history::HistoryRow;
use serde_json::json;

use super::{
    dead_letters::{link, post},
    *,
};
use crate::console::confirmation::LISTED_MAX;

const DISCARD: &str = "/console/dead-letters/discard";
/// Later than all rows of these tests were created.
const LATER_US: i64 = 1_768_000_000_000_000;

fn dead(number: u32) -> HistoryRow {
    outbox_row(number, State::Dead, "a")
}

fn change(world: &World, number: u32, change: impl FnOnce(&mut HistoryRow)) {
    change(&mut world.memory.rows.lock().unwrap().iter_mut().find(|(_, it)| it.row.id == id(number)).unwrap().1.row);
}

fn delete(world: &World, number: u32) {
    world.memory.rows.lock().unwrap().retain(|(_, entry)| entry.row.id != id(number));
}

fn dead_letters(world: &World) -> Vec<u128> {
    let rows = world.memory.rows.lock().unwrap();
    rows.iter().filter(|(_, it)| it.row.state == State::Dead).map(|(_, it)| it.row.id.as_u128()).collect()
}

#[tokio::test]
async fn a_group_loses_only_the_dead_letters_that_were_shown_as_they_are() {
    for (table, verb, button, result) in [
        (Scope::Outbox, "discard", "Discard…", "2 messages discarded"),
        (Scope::Outbox, "replay", "Send again…", "2 messages sent again"),
        (Scope::Inbox, "discard", "Discard…", "2 messages discarded"),
        (Scope::Inbox, "replay", "Send again…", "2 messages sent again"),
    ] {
        let world = open();
        let row = |n| if table == Scope::Outbox { dead(n) } else { inbox_row(n, State::Dead, "stripe", "handler") };
        (2..=5).for_each(|n| world.memory.add(table, row(n)));
        let groups = get(&world, "/console/dead-letters").await.2;
        let form = confirmation(&get(&world, &link(&groups, button)).await.2);
        // One is committed late with an early time, one dies later, one dies again, and one is deleted.
        [1, 6].into_iter().for_each(|n| world.memory.add(table, row(n)));
        change(&world, 3, |row| row.finished_at_us = Some(LATER_US));
        delete(&world, 4);

        let path = format!("/console/dead-letters/{verb}");
        let page = submit(&world, &path, &form).await.2;
        for text in [result, "Skipped 2 messages that have changed", "Left 3 messages"] {
            assert!(page.contains(text), "{text}: {page}");
        }
        assert_eq!(dead_letters(&world), [3, 1, 6]);
        assert!(get(&world, &link(&page, "Show what matches now")).await.2.contains(" 3 messages"));
        assert!(submit(&world, &path, &form).await.2.contains("Skipped 4 messages"), "a second click takes nothing");
        assert_eq!(dead_letters(&world), [3, 1, 6]);
    }
}

#[tokio::test]
async fn a_form_without_its_preview_changes_nothing() {
    let world = open();
    world.add([dead(1)]);
    let (status, _, page) = submit(&world, DISCARD, &format!("token={}&topic=a", id(9))).await;
    assert!(status == StatusCode::CONFLICT && page.contains("Nothing was changed"), "{page}");
    assert_eq!(dead_letters(&world), [1]);
}

#[tokio::test]
async fn the_longest_list_fits_into_a_form_and_a_larger_group_is_bound_too() {
    let world = open();
    let last = LISTED_MAX as u32;
    world.add((1..=last).map(dead));
    let preview = async || confirmation(&get(&world, &format!("{DISCARD}?topic=a&limit=1000000")).await.2);
    let listed = preview().await;
    world.add([dead(last + 1), dead(last + 2)]);
    let summed = preview().await;
    assert!(listed.len() > 8 * LISTED_MAX && summed.len() < 2_000);

    delete(&world, 7);
    let (status, _, page) = submit(&world, DISCARD, &summed).await;
    assert_eq!((status, dead_letters(&world).len()), (StatusCode::CONFLICT, LISTED_MAX + 1));
    assert!(get(&world, &link(&page, "Show what matches now")).await.2.contains("Discard 50,001 messages?"));
    assert!(submit(&world, DISCARD, &listed).await.2.contains("49,999 messages discarded"));
    assert_eq!(dead_letters(&world).len(), 2);
}

#[tokio::test]
async fn a_ticked_dead_letter_that_was_delivered_meanwhile_is_not_sent_again() {
    let world = open();
    world.add([dead(1), dead(2)]);
    let page = get(&world, &format!("/console/ticked?verb=replay&outbox={}&outbox={}", id(1), id(2))).await.2;
    change(&world, 1, |row| row.state = State::Sent);
    let page = submit(&world, "/console/ticked", &confirmation(&page)).await.2;
    assert!(page.contains("1 message sent again") && page.contains("Skipped 1 ticked message"), "{page}");
    assert_eq!(world.memory.states(), [State::Sent, State::Pending]);
}

#[tokio::test]
async fn the_value_of_a_dry_run_takes_its_messages_or_none() {
    type Event = fn(&World);
    let cases: [(Event, Option<&[u128]>); 5] = [
        (|_| {}, Some(&[])),
        (|world| world.add([dead(5), HistoryRow { finished_at_us: Some(LATER_US), ..dead(1) }]), Some(&[5, 1])),
        (|world| delete(world, 3), None),
        (|world| change(world, 3, |row| row.finished_at_us = Some(LATER_US)), None),
        (
            |world| {
                delete(world, 3);
                world.add([dead(1)]);
            },
            None,
        ),
    ];
    for (event, left) in cases {
        for (verb, word) in [("discard", "discarded"), ("requeue", "moved")] {
            let world = open();
            world.add((2..=4).map(dead));
            let path = format!("/admin/outbox/{verb}");
            let found = post(&world, &path, json!({ "topic": "a", "dryRun": true })).await.1;
            event(&world);
            let before = dead_letters(&world);
            let (status, done) = post(&world, &path, json!({ "topic": "a", "confirm": found["confirm"] })).await;
            assert_eq!(dead_letters(&world), left.unwrap_or(&before), "{done}");
            match left {
                Some([]) => assert_eq!(done, json!({ word: 3 })),
                Some(left) => assert_eq!(done, json!({ word: 3, "notShown": left.len() })),
                None => assert_eq!(status, StatusCode::CONFLICT, "{done}"),
            }
        }
    }
}

#[tokio::test]
async fn a_confirmation_with_a_limit_takes_the_oldest_that_were_shown() {
    let world = open();
    world.add((2..=5).map(dead));
    let found = post(&world, "/admin/outbox/discard", json!({ "topic": "a", "limit": 2, "dryRun": true })).await.1;
    world.add([HistoryRow { finished_at_us: Some(LATER_US), ..dead(1) }]);
    let confirmed = json!({ "topic": "a", "limit": 2, "confirm": found["confirm"] });
    assert_eq!(post(&world, "/admin/outbox/discard", confirmed).await.1, json!({ "discarded": 2 }));
    assert_eq!(dead_letters(&world), [4, 5, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_waits_for_the_dead_letters_that_are_being_committed() {
    let world = open();
    let now_us = jiff::Timestamp::now().as_microsecond();
    let died = |number, at_us| HistoryRow { finished_at_us: Some(at_us), ..dead(number) };
    world.add([died(2, now_us + 900_000)]);
    let dry_run = post(&world, "/admin/outbox/discard", json!({ "topic": "a", "dryRun": true }));
    let commit = async {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        world.add([died(1, now_us), died(3, now_us + 1_000_000)]);
    };
    let ((_, found), ()) = tokio::join!(dry_run, commit);
    let done = post(&world, "/admin/outbox/discard", json!({ "topic": "a", "confirm": found["confirm"] })).await.1;
    assert_eq!(done, json!({ "discarded": 2, "notShown": 1 }));
}

#[tokio::test]
async fn a_wrong_value_of_confirm_is_refused() {
    let world = open();
    world.add([dead(1)]);
    for confirm in [json!(true), json!(""), json!("yes"), json!("2.AAAAAAAAAAA"), json!("1.5.ff")] {
        let (status, error) = post(&world, "/admin/outbox/discard", json!({ "topic": "a", "confirm": confirm })).await;
        assert!(status == 400 && error["error"].as_str().unwrap().contains("confirm: "), "{confirm}: {error}");
    }
    assert_eq!(dead_letters(&world), [1]);
}
