//! What must hold for an application's own table after `Schema::takeover`. The tables differ, so each store brings its own.

use queuebox_core::{
    headers,
    message::{Forward, OutboxRow, State},
    ports::{
        Scope,
        history::{Direction, HistoryFilter},
        outbox::{Outcome, PruneRule, Settle},
        schema::{Level, Takeover},
    },
};

use super::{
    StoreHarness, World,
    inbox::{admit_one, message},
    world::json,
};

/// A table of an application, called `events`.
#[derive(Debug, Clone, Copy)]
pub struct Case<'a> {
    /// The key of its rows, as text.
    pub key: &'a str,
    /// `--order-by`.
    pub order_by: Option<&'a str>,
    /// Inserts the payload 3 as the application does. The table has 0, which has `done = 1`, then 1 and 2.
    pub insert: &'a str,
    /// `x-row-id` of the payload 3.
    pub row_id: Option<&'a str>,
    /// Rows can be copied for several destinations.
    pub fans_out: bool,
}

/// The script for a table whose delivered rows have `done = 1`.
pub async fn script<H: StoreHarness>(w: &World<H>, order_by: Option<&str>) -> Result<String, queuebox_core::Fault> {
    w.store
        .takeover(&Takeover { sent: "done = 1".into(), order_by: order_by.map(str::to_owned), ..Takeover::default() })
        .await
}

fn row_id(row: &OutboxRow) -> Option<String> {
    headers::last(&headers::parse(&row.headers).unwrap(), "x-row-id").map(str::to_owned)
}

/// The table of [`a_stopped_script_is_printed_again`], and how a database differs for that test.
#[derive(Debug, Clone, Copy)]
pub struct Interruption<'a> {
    /// Creates `events` with the columns `n`, `payload`, `headers`, `done` and `created_at`. QueueBox's id has another name.
    pub table: &'a str,
    /// Does what the end of a session does.
    pub abort: &'a str,
    /// Lists the columns, indexes and triggers of all tables.
    pub catalog: &'a str,
}

/// Splits a script into its statements. The last one of PostgreSQL only gathers statistics, and is left out.
fn statements(script: &str) -> Vec<String> {
    let mut statements = Vec::new();
    let mut statement = String::new();
    for line in script.lines().filter(|line| !line.starts_with("--") && !line.starts_with("ANALYZE")) {
        statement += &format!("{line}\n");
        if line.ends_with(';') && statement.matches("$$").count().is_multiple_of(2) {
            statements.push(std::mem::take(&mut statement));
        }
    }
    statements
}

/// A script with wrong options stops after each of its statements. Workers refuse the table then, and the corrected script
/// gives what it gives at a first try.
pub async fn a_stopped_script_is_printed_again<H: StoreHarness>(w: &World<H>, case: Interruption<'_>) {
    let script = async |sent: &str, topic: &str, header: &str| {
        let takeover = Takeover {
            sent: sent.into(),
            topic: Some(topic.into()),
            key_header: Some(header.into()),
            ..Takeover::default()
        };
        w.store.takeover(&takeover).await.unwrap()
    };
    let insert = async |n: u32, done: u32| {
        let values = format!(r#"{n}, '{n}', '{{"k": "7"}}', {done}, '2025-01-0{n} 08:00:00'"#);
        w.h.execute(&format!("INSERT INTO events (n, payload, headers, done, created_at) VALUES ({values})")).await;
    };
    let reset = async || {
        for table in ["events", "inbox", "queuebox_worker", "queuebox_lane", "queuebox_pause"] {
            w.h.execute(&format!("DROP TABLE IF EXISTS {table}")).await;
        }
        w.h.execute(case.table).await;
        for (n, done) in [(1, 1), (3, 0), (2, 0)] {
            insert(n, done).await;
        }
    };
    let finish = async || {
        insert(4, 0).await;
        w.h.execute(&script("done = 1", "t", "k").await).await;
        insert(5, 0).await;
        w.store.check().await.unwrap();
        let queue = w.queue(&w.owner().await, "7").await;
        let waiting: Vec<String> = queue.iter().map(|row| format!("{} {}", row.topic, json(&row.payload))).collect();
        assert_eq!(waiting, ["t 2", "t 3", "t 4", "t 5"]);
        assert_eq!(w.h.query("SELECT topic FROM events WHERE state = 'sent'").await, [[Some("t".to_owned())]]);
        w.h.query(case.catalog).await
    };
    reset().await;
    let wrong = statements(&script("done = 0", "wrong", "other").await);
    let at_first_try = finish().await;
    assert!(wrong.len() > 10 && at_first_try.len() > 10, "{wrong:?} {at_first_try:?}");
    for count in 1..wrong.len() {
        reset().await;
        w.h.execute(&(wrong[..count].concat() + case.abort)).await;
        let last = &wrong[count - 1];
        let refusal = w.store.check().await.expect_err(last);
        assert!(refusal.detail.contains("queuebox takeover"), "{refusal} after {last}");
        assert_eq!(finish().await, at_first_try, "after {last}");
    }
}

/// After the script, waiting rows keep their order, and everything that a worker does with a table works.
pub async fn is_taken_over<H: StoreHarness>(w: &World<H>, case: Case<'_>) {
    let refusal = w.store.check().await.unwrap_err();
    assert!(refusal.detail.contains("queuebox takeover"), "{refusal}");
    w.h.execute(&script(w, case.order_by).await.unwrap()).await;
    let notes = w.store.check().await.unwrap().notes;
    assert!(notes.iter().all(|note| note.contains("collation") || note.contains("COLLATE ")), "{notes:?}");
    for (table, column) in [("outbox", "first_due_at"), ("outbox", "failed_attempts"), ("inbox", "payload_bytes")] {
        assert_eq!(w.store.lack(table, column), None);
    }
    assert_eq!(script(w, case.order_by).await.unwrap(), "", "a second time there is nothing to do");
    let findings = w.store.examine().await.unwrap();
    assert!(
        findings.iter().all(|it| it.level == Level::Ok || (it.level == Level::Warning && it.check != "plans")),
        "{findings:?}"
    );

    w.h.execute(case.insert).await;
    let fence = w.owner().await;
    assert_eq!(w.pending(&fence).await.iter().map(|row| row.key.as_deref()).collect::<Vec<_>>(), [Some(case.key); 3]);
    let queue = w.queue(&fence, case.key).await;
    assert_eq!(queue.iter().map(|row| json(&row.payload)).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!((queue[2].topic.as_str(), row_id(&queue[2]).as_deref()), ("t", case.row_id));
    let short = queuebox_core::ports::outbox::Read { queue_limit: 2, ..super::queues([case.key]) };
    assert_eq!(super::ids(&w.store.poll(&fence, &[], Some(&short)).await.unwrap().queues[0]), super::ids(&queue[..2]));

    let retry = Outcome::Retry { delay_us: 0, error: "é".into() };
    let settle = |row: &OutboxRow, outcome| Settle {
        position: row.position(),
        version: row.version(),
        outcome,
        failed_attempt: None,
    };
    assert!(w.settle(&fence, &[settle(&queue[0], Outcome::Sent), settle(&queue[1], retry)]).await.is_empty());
    let claimed = w.claim(&fence, queue[1].id, Outcome::Dead { error: "refused: é".into(), counted: true }).await;
    assert!(w.settle(&fence, &[claimed]).await.is_empty());
    w.store.recover(&fence, w.all_lanes(), 3).await.unwrap();
    let filter = HistoryFilter { states: vec![State::Dead], key: Some(case.key.into()), ..HistoryFilter::default() };
    let dead = w.store.page(Scope::Outbox, &filter, Direction::NewestFirst, None, 10).await.unwrap();
    assert_eq!(
        dead.iter().map(|row| (row.id, row.key.as_deref())).collect::<Vec<_>>(),
        [(queue[1].id, Some(case.key))]
    );

    let sent = HistoryFilter { states: vec![State::Sent], ..HistoryFilter::default() };
    let sent = w.store.page(Scope::Outbox, &sent, Direction::NewestFirst, None, 10).await.unwrap();
    let published = sent.iter().find(|row| row.id != queue[0].id).unwrap().id;
    w.store.requeue(Scope::Outbox, &[published], &[State::Sent]).await.unwrap();
    assert_eq!(json(&w.load(&fence, published).await.payload), 0, "a row from before the takeover can be replayed");
    assert!(w.settle(&fence, &[w.settle_of(&fence, published, Outcome::Sent).await]).await.is_empty());

    let pruned = super::cleanup::pass(&*w.store, Scope::Outbox, State::Sent, PruneRule::Beyond(0)).await;
    assert_eq!((pruned, w.count("events").await), (2, 2), "the old row and the delivered one");

    if case.fans_out {
        w.expand(&fence, queue[2].id, &["a", "b"]).await;
        w.h.execute("DELETE FROM events WHERE last_error LIKE 'expanded:%'").await;
        let children = w.queue(&fence, case.key).await;
        let of_parent = (queue[2].sequence, row_id(&queue[2]));
        assert_eq!(
            children.iter().map(|row| (row.sequence, row_id(row))).collect::<Vec<_>>(),
            [of_parent.clone(), of_parent]
        );
    }
    let mut received = message("s", "1");
    (received.aggregate_id, received.published_at_us) = (Some(case.key.into()), Some(0));
    let (inbox_id, outbox_id) = (admit_one(w, received).await, queuebox_core::Uuid::new_v4());
    let forward = Forward { inbox_id, outbox_id, topic: "t".into(), headers: "{}".into() };
    assert!(w.store.forward(&fence, &[forward]).await.unwrap().lost.is_empty());
    assert_eq!(w.queue(&fence, case.key).await.last().map(|row| row.id), Some(outbox_id));
}
