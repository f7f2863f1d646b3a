//! Compares what a sender has sent with the rows, the counters and the requests of the receiver.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use super::{
    entrance::Protocol,
    sender::{Content, Key, Sender, Sent},
};
use crate::{
    brokers::BrokerKind,
    support::{Worker, World, text},
};

struct Row<'a> {
    sent: &'a Sent,
    /// The code of a dead letter.
    code: Option<String>,
}

async fn rows<'a>(world: &World, sender: &'a Sender) -> Vec<Row<'a>> {
    let query = format!("SELECT state, headers, last_error FROM inbox WHERE source = '{}'", sender.name);
    let row = |row| Row {
        code: (text(&row, "state") == "dead").then(|| text(&row, "last_error").split(':').next().unwrap().to_owned()),
        sent: &sender.sent[text(&row["headers"], "x-n").parse::<usize>().unwrap()],
    };
    world.db.rows(&query).await.into_iter().map(row).collect()
}

/// Two messages are one event if this is the same. Only then may a Source drop one of them.
fn event(sender: &Sender, sent: &Sent) -> String {
    match sender.key {
        Key::Trusted => format!("id {}", sent.id),
        // The body decides while such a webhook waits for the database, and when it is refused.
        Key::None if sender.protocol == Protocol::Http => sent.body.clone(),
        Key::Missing | Key::OfBroker | Key::None => format!("message {}", sent.n),
        Key::Path | Key::Header | Key::PathDespiteHeader | Key::Digest => sent.body.clone(),
    }
}

/// Of the usable messages for which this is the same, exactly one is passed on without a replay.
fn key(sender: &Sender, sent: &Sent) -> String {
    match sender.key {
        Key::Digest => sent.body.clone(),
        Key::Missing | Key::OfBroker | Key::None => format!("message {}", sent.n),
        _ => format!("id {}", sent.id),
    }
}

fn same_events<'a>(
    sender: &Sender,
    found: impl Iterator<Item = &'a Sent>,
    is_expected: impl Fn(Content) -> bool,
) -> Result<(), String> {
    let found: BTreeSet<String> = found.map(|sent| event(sender, sent)).collect();
    let expected =
        sender.sent.iter().filter(|sent| is_expected(sent.content)).map(|sent| event(sender, sent)).collect();
    if found == expected {
        return Ok(());
    }
    Err(format!("Source {} lacks {:?}, and must not have {:?}", sender.name, &expected - &found, &found - &expected))
}

pub async fn nothing_is_lost(world: &World, sender: &Sender) -> Result<(), String> {
    same_events(sender, rows(world, sender).await.iter().map(|row| row.sent), |content| content != Content::Filtered)
}

/// Each event has one row, with the right code, and each key has one row that is no dead letter.
pub async fn nothing_is_doubled(world: &World, sender: &Sender) {
    // A queue of RabbitMQ has nothing by which a Source without a key could know a redelivered message.
    let lacks_key = matches!(sender.key, Key::Missing | Key::OfBroker | Key::None);
    let may_repeat = lacks_key && sender.protocol == Protocol::Broker(BrokerKind::RabbitMq);
    let mut events = BTreeSet::new();
    let mut passed_on: BTreeMap<String, usize> = BTreeMap::new();
    for Row { sent, code } in rows(world, sender).await {
        // Usable messages without a key may be alike. `passed_on` counts each of them.
        let may_be_alike = sender.key == Key::None && sent.content == Content::Usable;
        assert!(events.insert(event(sender, sent)) || may_repeat || may_be_alike, "{} has {sent:?} twice", sender.name);
        let expected = match sent.content {
            Content::Usable => {
                *passed_on.entry(key(sender, sent)).or_default() += usize::from(code.is_none());
                code.as_ref().map(|_| "doubtful_repeat")
            }
            _ if sender.protocol == Protocol::Http => Some("refused_webhook"),
            Content::FailsTransform => Some("rejected"),
            _ => Some("not_json"),
        };
        assert_eq!(code.as_deref(), expected, "{}: {sent:?}", sender.name);
    }
    let query = format!("SELECT * FROM inbox WHERE source = '{}'", sender.name);
    let is_once = passed_on.values().all(|rows| *rows == 1 || (may_repeat && *rows > 1));
    let stored = world.db.rows(&query).await;
    assert!(is_once, "{}: {passed_on:?}\nsent: {:?}\nstored: {stored:?}", sender.name, sender.sent);
}

/// Of a webhook and its repeats, only one waits for the database, and the others are counted as repeats at once. If the
/// insert of another one has succeeded without a response, the one that waits is a repeat too.
fn may_count_as_repeat(sender: &Sender, sent: &Sent) -> bool {
    let is_alike = |other: &Sent| other.n != sent.n && event(sender, other) == event(sender, sent);
    sender.protocol == Protocol::Http && sender.round_of(sent).iter().any(is_alike)
}

fn outcome_of(row: &Row) -> &'static str {
    match row.code.as_deref() {
        None => "stored",
        Some("doubtful_repeat") => "doubtful_repeat",
        Some(_) => "dead_letter",
    }
}

/// Each message is counted, under the outcome that its row shows.
pub async fn counters_agree(world: &World, worker: &Worker, sender: &Sender) -> Result<(), String> {
    let require = async |outcome: &str, expected: RangeInclusive<usize>| {
        let labels = [("source", sender.name.as_str()), ("outcome", outcome)];
        let counted = worker.metric("queuebox_source_messages_total", &labels).await.unwrap() as usize;
        if expected.contains(&counted) {
            return Ok(counted);
        }
        Err(format!("Source {} counts {counted} as {outcome}, and not {expected:?}", sender.name))
    };
    let rows = rows(world, sender).await;
    let mut counted_rows = 0;
    for outcome in ["stored", "doubtful_repeat", "dead_letter"] {
        let own = Vec::from_iter(rows.iter().filter(|row| outcome_of(row) == outcome));
        let certain = own.iter().filter(|row| !may_count_as_repeat(sender, row.sent)).count();
        counted_rows += require(outcome, certain..=own.len()).await?;
    }
    let filtered = sender.sent.iter().filter(|sent| sent.content == Content::Filtered).count();
    let repeats = sender.sent.len().saturating_sub(counted_rows + filtered);
    for (outcome, expected) in [("filtered", filtered), ("repeat", repeats)] {
        // A broker may deliver a message again at any time.
        let most = if sender.protocol == Protocol::Http { expected } else { usize::MAX };
        require(outcome, expected..=most).await?;
    }
    for outcome in ["refused", "given_up"] {
        require(outcome, 0..=0).await?;
    }
    Ok(())
}

/// After the replays, the handler or the receiver has every event that can be used.
pub async fn all_is_recovered(world: &World, sender: &Sender) -> Result<(), String> {
    let is_expected = |content| match content {
        Content::Usable => true,
        Content::Unstorable | Content::FailsTransform => sender.protocol == Protocol::Http,
        Content::Filtered | Content::NotJson => false,
    };
    if sender.is_pulled {
        let rows = rows(world, sender).await;
        return same_events(sender, rows.iter().filter(|row| row.code.is_none()).map(|row| row.sent), is_expected);
    }
    let requests = world.receiver.requests();
    let own = requests.iter().filter(|request| request.header("x-source") == sender.name);
    same_events(sender, own.map(|request| &sender.sent[request.header("x-n").parse::<usize>().unwrap()]), is_expected)
}
