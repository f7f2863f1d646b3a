//! Where rows go, written into the table (contract 7.2).

use queuebox_core::{
    Uuid,
    message::State,
    ports::outbox::{Child, Destinations, FoundRow, KeyQueue, Move, Outcome, Read, Routing},
};

use super::{
    Insert, StoreHarness, World,
    world::{found_ids, ids, json, queues, settle},
};

/// A row as it is found, to one child for each of `destinations`.
fn each(row: &FoundRow, destinations: &[&str]) -> Routing {
    let child = |name: &&str| Child::new(Uuid::new_v4(), (*name).into());
    let to = Destinations::Each(destinations.iter().map(child).collect());
    Routing { position: row.position, version: row.version, to }
}

const MINUTE_US: i64 = 60_000_000;

/// One destination is written into the row, which stays as it is otherwise and is found again.
pub async fn one_destination_is_written<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all([Insert::key("k").with("attempt", "1"), Insert::key("k"), Insert::default()]).await;
    let rows = w.pending(&fence).await;
    w.edit("outbox", all[1], &[("attempt", "1")]).await;
    let one = |row: &FoundRow| {
        let to = Destinations::One("a".into());
        Routing { position: row.position, version: row.version, to }
    };
    let routings: Vec<_> = rows.iter().map(one).collect();
    assert_eq!(w.store.route(&fence, &routings).await.unwrap(), all[1..2], "changed in between");
    assert!(w.store.route(&fence, &routings[..1]).await.unwrap().is_empty(), "a reply may have been lost");
    let routed = w.pending(&fence).await;
    assert_eq!(found_ids(&routed), all);
    assert_eq!(
        routed[0],
        FoundRow { destination: Some("a".into()), due_in_us: routed[0].due_in_us, ..rows[0].clone() }
    );
    assert_eq!((routed[1].destination.as_deref(), routed[2].destination.as_deref()), (None, Some("a")));
    let of = |destination: &str| KeyQueue { key: "k".into(), destination: Some(destination.into()) };
    let read = Read { queues: vec![of("a"), of("b")], ..queues([]) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    assert_eq!((ids(&polled.queues[0]), ids(&polled.queues[1])), (all[..2].to_vec(), all[1..2].to_vec()));
    // A claimed row is routed under its token and stays claimed.
    let claim = w.claim(&fence, all[1], Outcome::Sent).await;
    let routing = Routing { position: claim.position, version: claim.version, to: Destinations::One("b".into()) };
    assert!(w.store.route(&fence, &[routing]).await.unwrap().is_empty());
    assert_eq!(w.row(all[1]).await.destination.as_deref(), Some("b"));
    assert!(w.settle(&fence, &[claim]).await.is_empty());
}

/// One child per destination with the parent's columns, parent `sent`, all at once and once only.
pub async fn a_parent_is_expanded_once<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let scheduled = Insert { key: Some("k".into()), ..Insert::topic("order.created") }
        .payload(r#"{"n": 42}"#)
        .with("headers", r#"'{"h": "1"}'"#)
        .with("aggregate_type", "'order'")
        .with("trace_parent", format!("'{trace}'"))
        .with("max_attempts", "3")
        .with("created_at", w.h.now_plus(-9 * MINUTE_US))
        .with("scheduled_at", w.h.now_plus(-2 * MINUTE_US));
    let parent = w.insert(scheduled).await;
    let row = w.load(&fence, parent).await;
    let found = w.found(&fence, parent).await;
    let routing = each(&found, &["a", "b", "c"]);
    assert!(w.store.route(&fence, std::slice::from_ref(&routing)).await.unwrap().is_empty());
    assert_eq!(w.store.route(&fence, &[each(&found, &["a"])]).await.unwrap(), [parent]);
    assert_eq!(w.row(parent).await.state, State::Sent);
    assert_eq!(w.count("outbox").await, 4);

    let Destinations::Each(made) = routing.to else { unreachable!() };
    let children = w.queue(&fence, "k").await;
    assert_eq!(children.len(), 3);
    for copy in &children {
        let made = made.iter().find(|child| child.id == copy.id).unwrap();
        assert_eq!(copy.destination.as_ref(), Some(&made.destination));
        assert_eq!(copy.parent_id, Some(parent));
        assert_eq!((copy.sequence, copy.lane, &copy.topic, &copy.key), (row.sequence, row.lane, &row.topic, &row.key));
        assert_eq!((json(&copy.payload), &copy.headers), (json(&row.payload), &row.headers));
        assert_eq!((&copy.attributes, &copy.trace_parent), (&row.attributes, &row.trace_parent));
        assert_eq!((copy.attempt, copy.max_attempts, copy.crashes), (0, Some(3), 0));
        assert_eq!((copy.scheduled_at, copy.created_at_us), (row.scheduled_at, row.created_at_us));
    }
    // A child is settled like any other row.
    let settles: Vec<_> = w.pending(&fence).await.iter().map(|child| settle(child, Outcome::Sent)).collect();
    assert!(w.settle(&fence, &settles).await.is_empty());
    // Children of a parent without a key are in its lane too.
    let plain = w.insert(Insert::default()).await;
    let lane = w.found(&fence, plain).await.lane;
    w.expand(&fence, plain, &["a", "b"]).await;
    assert!(w.pending(&fence).await.iter().all(|child| child.lane == lane && child.key.is_none()));
    // A claimed parent is expanded under its token.
    let claimed = w.insert(Insert::default()).await;
    let mut row = w.found(&fence, claimed).await;
    row.version = w.claim(&fence, claimed, Outcome::Sent).await.version;
    assert!(w.store.route(&fence, &[each(&row, &["a"])]).await.unwrap().is_empty());
    assert!(w.row(claimed).await.is_unclaimed());
}

/// A parent that changed in between gets no children; the others of the call do.
pub async fn a_changed_parent_is_not_expanded<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let all = w.insert_all((0..3).map(|_| Insert::key("k"))).await;
    let rows = w.pending(&fence).await;
    w.edit("outbox", all[0], &[("attempt", "1")]).await;
    w.edit("outbox", all[1], &[("state", "'dead'")]).await;
    let routings: Vec<_> = rows.iter().map(|row| each(row, &["a"])).collect();
    let mut lost = w.store.route(&fence, &routings).await.unwrap();
    lost.sort_by_key(|id| all.iter().position(|other| other == id));
    assert_eq!(lost, all[..2]);
    assert_eq!(w.count("outbox").await, 4);
    assert_eq!(w.row(all[0]).await.state, State::Pending);
    assert_eq!(w.row(all[1]).await.state, State::Dead);
    assert_eq!(w.row(all[2]).await.state, State::Sent);
}

/// Two expansions of one parent at once make one set of children (conformance 64).
pub async fn two_expansions_at_once<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let other = w.other_process().await;
    let fence = w.owner().await;
    for _ in 0..5 {
        let parent = w.insert(Insert::key("k")).await;
        let row = w.found(&fence, parent).await;
        let (left, right) = ([each(&row, &["a", "b"])], [each(&row, &["a", "b"])]);
        let (a, b) = futures::join!(w.store.route(&fence, &left), other.route(&fence, &right));
        let mut lost = [a.unwrap(), b.unwrap()].concat();
        assert_eq!(lost.pop(), Some(parent));
        assert!(lost.is_empty());
        let children = w.pending(&fence).await;
        assert_eq!(children.len(), 2);
        let settles: Vec<_> = children.iter().map(|child| settle(child, Outcome::Sent)).collect();
        assert!(w.settle(&fence, &settles).await.is_empty());
    }
}

/// The children of a row that waits for its retry keep its place at the front of their queues.
pub async fn children_of_a_retry_are_not_overtaken<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let retry = Insert::key("k").with("attempt", "1").with("scheduled_at", w.h.now_plus(60 * MINUTE_US));
    let all = w.insert_all([retry, Insert::key("k")]).await;
    w.store.route(&fence, &[each(&w.pending(&fence).await[0], &["a", "b"])]).await.unwrap();
    let read = Read { queues: vec![KeyQueue { key: "k".into(), destination: Some("a".into()) }], ..queues([]) };
    let polled = w.store.poll(&fence, &[], Some(&read)).await.unwrap();
    assert_eq!(polled.queues[0].iter().map(|row| row.parent_id.unwrap_or(row.id)).collect::<Vec<_>>(), all);
}

/// One write moves, merges and adds the copies of a message, and renews the note of their parent.
pub async fn the_copies_of_a_message_move_together_and_once<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let fence = w.owner().await;
    let message = Insert::key("k").payload(r#"{"n": 42}"#).with("headers", r#"'{"h": "1"}'"#).with("max_attempts", "3");
    let parent = w.insert(message).await;
    let copies = w.expand(&fence, parent, &["a", "b", "c", "d", "e"]).await;
    assert_eq!(w.row(parent).await.last_error.as_deref(), Some("expanded: copied for a, b, c, d, e"));
    w.edit("outbox", copies[0], &[("attempt", "1"), ("scheduled_at", &w.h.now_plus(60 * MINUTE_US))]).await;
    for cancelled in &copies[3..] {
        w.edit("outbox", *cancelled, &[("state", "'dead'")]).await;
    }
    let (first, added) = (w.found(&fence, copies[0]).await, Uuid::new_v4());
    let change = Move {
        position: first.position,
        version: first.version,
        from: "a".to_owned(),
        parent_id: parent,
        note: "expanded: moved".to_owned(),
        moved: [(0, "x"), (1, "y"), (3, "never")].map(|(index, to)| Child::new(copies[index], to.to_owned())).into(),
        merged: vec![copies[2], copies[4]],
        added: vec![Child::new(added, "z".to_owned())],
    };
    let mut outdated = change.clone();
    outdated.version.attempt = 0;
    assert_eq!(w.store.move_copies(&fence, &[outdated]).await.unwrap(), [copies[0]]);
    assert_eq!(w.row(copies[1]).await.destination.as_deref(), Some("b"));
    let stranger = queuebox_core::ports::Fence { token: Uuid::new_v4(), ..fence.clone() };
    assert!(w.store.move_copies(&stranger, std::slice::from_ref(&change)).await.unwrap_err().is_fenced());

    assert!(w.store.move_copies(&fence, std::slice::from_ref(&change)).await.unwrap().is_empty());
    assert_eq!(w.store.move_copies(&fence, &[change]).await.unwrap(), [copies[0]], "a reply may have been lost");
    let mut queue = w.queue(&fence, "k").await;
    queue.sort_by_key(|row| row.destination.clone());
    let summary = Vec::from_iter(queue.iter().map(|row| (row.id, row.destination.as_deref(), row.attempt)));
    assert_eq!(summary, [(copies[0], Some("x"), 1), (copies[1], Some("y"), 0), (added, Some("z"), 0)]);
    let (old, new) = (&queue[1], &queue[2]);
    assert_eq!(
        (new.parent_id, new.sequence, new.lane, new.max_attempts),
        (Some(parent), old.sequence, old.lane, Some(3))
    );
    assert_eq!((json(&new.payload), &new.headers, &new.topic), (json(&old.payload), &old.headers, &old.topic));
    assert!(new.due_in_us <= 0, "it would look merely scheduled, and be overtaken");
    for (copy, destination) in copies[3..].iter().zip(["d", "e"]) {
        assert_eq!(w.row(*copy).await.destination.as_deref(), Some(destination));
    }
    assert_eq!(w.count("outbox").await, 6);
    let parent = w.row(parent).await;
    assert_eq!((parent.last_error.as_deref(), parent.destination), (Some("expanded: moved"), None));
}
