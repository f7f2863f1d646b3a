//! What the store makes of rows with broken text, and of reads that skipped a locked row.

use queuebox_conformance::store::{everything, queues};
use queuebox_core::{
    Uuid,
    message::{OutboxRow, Payload},
    ports::{
        Inbox, Outbox,
        outbox::{DueScan, Read},
    },
    tables::ATTRIBUTES,
};
use queuebox_sqlserver::SqlServerStore;

use super::{
    fence,
    server::{
        Answer, Mock, Rows,
        Value::{self, Id, Null, Number, Text, Time},
        text,
    },
};

fn id(number: i64) -> Value {
    Id(Uuid::from_u64_pair(0, number.unsigned_abs()))
}

/// `start`, and the first half of an emoji.
fn cut(start: &str) -> Value {
    Text(start.encode_utf16().chain([0xD83D]).collect())
}

/// A row of the queue at `place`.
fn row(place: i64, sequence: i64, key: Value, payload: Value) -> Vec<Value> {
    let found = [id(sequence), Number(sequence), Number(0), text("t"), key, Null, Null, Number(0), Number(0)];
    let rest = [text("{}"), Null, Null, Number(2), payload, Null, Null];
    [&[Number(place)][..], &found, &[Time(0), Time(0), Null], &ATTRIBUTES.map(|_| Null), &rest].concat()
}

/// The same rows as a look without locks shows them.
fn peeked(rows: &Rows) -> Rows {
    rows.iter().map(|row| row[..3].to_vec()).collect()
}

/// Reads the queues of `keys` from a server that has these results, and no row versions.
async fn read(keys: &[&str], results: Vec<Rows>) -> (Mock, Vec<Vec<OutboxRow>>) {
    let results = [vec![vec![vec![Time(0), Number(1), Number(0)]]], results].concat();
    let mock = Mock::start(move |request| match request.sql.contains("idx_outbox_key") {
        true => Answer::Results(results.clone()),
        false => Answer::OK,
    });
    let store = SqlServerStore::open(mock.config()).unwrap();
    let polled = store.poll(&fence(), &[], Some(&queues(keys.iter().copied()))).await.unwrap();
    (mock, polled.queues)
}

fn sequences(queues: &[Vec<OutboxRow>]) -> Vec<Vec<i64>> {
    queues.iter().map(|queue| queue.iter().map(|row| row.sequence).collect()).collect()
}

#[tokio::test]
async fn half_a_surrogate_pair_in_a_payload_stops_nothing() {
    let rows = vec![row(0, 1, text("a"), cut("1")), row(1, 2, text("b"), text("2"))];
    let (_, queues) = read(&["a", "b"], vec![rows.clone(), peeked(&rows)]).await;
    assert_eq!(sequences(&queues), [[1], [2]]);
    assert!(matches!(&queues[0][0].payload, Payload::Loaded(bytes) if bytes == "1\u{FFFD}"), "{queues:?}");
}

#[tokio::test]
async fn a_null_harms_only_its_row() {
    let mut rows: Rows = (1..=4).map(|sequence| row(0, sequence, text("a"), text("1"))).collect();
    // The size and the payload, the topic, the attempt.
    let size = 16 + ATTRIBUTES.len();
    (rows[0][size], rows[0][size + 1], rows[1][4], rows[3][8]) = (Null, Null, Null, Null);
    let (mock, queues) = read(&["a"], vec![rows.clone(), peeked(&rows)]).await;
    let payloads: Vec<_> = queues[0].iter().map(|row| row.payload.clone()).collect();
    let unreadable = |reason: &str| Payload::Unreadable(reason.to_owned());
    assert_eq!(payloads, [Payload::Null, unreadable("the topic is NULL"), Payload::Loaded("1".into())]);
    let ended = mock.requests("N'dead'");
    assert!(ended[0].parameters.iter().any(|text| text.contains("attempt is NULL")), "{:?}", ended[0].parameters);
}

#[tokio::test]
async fn a_key_with_half_a_surrogate_pair_is_looked_up_by_a_pattern() {
    let whole = vec![row(1, 2, text("b"), text("1"))];
    let matches = vec![row(0, 1, cut("[5%_"), text("1")), row(2, 3, text("😀"), text("1"))];
    let results = vec![whole.clone(), peeked(&whole), matches.clone(), peeked(&matches)];
    let (mock, queues) = read(&["[5%_\u{FFFD}", "b", "\u{FFFD}\u{FFFD}"], results).await;
    assert_eq!(sequences(&queues), [vec![1], vec![2], vec![]], "a whole emoji is another key");
    let parameters = &mock.requests(" LIKE ")[0].parameters;
    let patterns = "[[0,\"[[]5[%][_]\u{FFFD}\",null,null],[2,\"\u{FFFD}\u{FFFD}\",null,null]]";
    assert_eq!((parameters[3].as_str(), parameters[9].as_str()), (r#"[[1,"b",null,null]]"#, patterns));
}

#[tokio::test]
async fn a_queue_ends_before_a_row_that_the_read_skipped() {
    let rows = |rows: &[(u8, i64)]| -> Rows {
        let key = |place: u8| text(["a", "b", "c", "d"][usize::from(place)]);
        rows.iter().map(|(place, sequence)| row((*place).into(), *sequence, key(*place), text("1"))).collect()
    };
    let skipping = rows(&[(0, 2), (1, 3), (1, 5), (2, 6), (3, 8), (3, 9)]);
    let all = rows(&[(0, 1), (0, 2), (1, 3), (1, 4), (1, 5), (2, 6), (2, 7), (3, 9)]);
    let (mock, queues) = read(&["a", "b", "c", "d"], vec![skipping, peeked(&all)]).await;
    assert_eq!(sequences(&queues), [vec![], vec![3], vec![6], vec![8, 9]]);
    let sql = &mock.requests("idx_outbox_key")[0].sql;
    assert!(sql.find("READPAST").unwrap() < sql.find("READUNCOMMITTED").unwrap(), "the look comes last: {sql}");
}

#[tokio::test]
async fn an_aggregate_ends_before_a_message_that_the_read_skipped() {
    let at = |number: i64| [Time(number.unsigned_abs()), Time(number.unsigned_abs())];
    let waiting = move |(number, aggregate): (i64, &str)| {
        let row = [id(number), text("s"), text(&number.to_string()), text(aggregate), Null, Null, text("{}"), Null];
        [&row[..], &[Number(0), Null], &at(number)].concat()
    };
    let peeked = move |(number, aggregate): (i64, &str)| [[id(number), text(aggregate)], at(number)].concat();
    let mock = Mock::start(move |request| {
        if request.sql.contains("READUNCOMMITTED") {
            Answer::rows([(1, "a"), (2, "a"), (3, "b"), (4, "a"), (5, "b")].map(peeked).into())
        } else {
            Answer::Results(vec![vec![vec![Number(1), Number(0)]], [(1, "a"), (4, "a"), (5, "b")].map(waiting).into()])
        }
    });
    let store = SqlServerStore::open(mock.config()).unwrap();
    // Row 2 was skipped. Row 3 is left out on purpose.
    let rows = store.waiting(&fence(), everything().lanes, 10, &[Uuid::from_u64_pair(0, 3)]).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.idempotency_key.as_str()).collect::<Vec<_>>(), ["1", "5"]);
}

#[tokio::test]
async fn only_a_due_scan_that_reaches_the_present_says_so() {
    let due = vec![row(0, 1, text("a"), Null)[1..12].to_vec()];
    let results = vec![vec![vec![Time(0), Number(1), Number(0)]], due, vec![vec![Time(0)]]];
    let mock = Mock::start(move |request| match request.sql.contains("idx_outbox_later") {
        true => Answer::Results(results.clone()),
        false => Answer::OK,
    });
    let store = SqlServerStore::open(mock.config()).unwrap();
    for limit in [1, 2] {
        let read = Read { due: Some(DueScan { after: None, limit }), scan: None, ..everything() };
        let polled = store.poll(&fence(), &[], Some(&read)).await.unwrap();
        let now = polled.due[0].version.scheduled_at;
        assert_eq!(polled.due_until.map(|place| place.scheduled_at), (limit == 2).then_some(now));
    }
}
