//! The hot statements are answered by the indexes that were made for them: without that they read the whole table.

use queuebox_core::{
    message::State,
    ports::{
        Scope,
        schema::{MigrateOptions, Schema as _},
    },
};
use queuebox_sql::retention::{Cursor, Statements};
use sqlx::Row as _;

use crate::{SqliteConfig, SqliteStore, chunks, inbox, moves, open, outbox, read, route};

#[tokio::test]
async fn every_hot_statement_uses_its_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(SqliteConfig::new(folder.path().join("queuebox.db"))).await.unwrap();
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    let mut session = store.read(None).await.unwrap();
    let by_id = "INDEX sqlite_autoindex_outbox_1 (id=?)";
    let [sent, dead] = [State::Sent, State::Dead].map(|state| Statements::<SqliteStore>::new(Scope::Outbox, state));
    let processed = Statements::<SqliteStore>::new(Scope::Inbox, State::Processed);
    let in_segment = Cursor { segment: Some(0), ..Cursor::default() };
    let by_range = "INTEGER PRIMARY KEY (rowid>? AND rowid<?)";
    let statements = [
        (read::SCAN, "INDEX idx_outbox_pending (sequence>?)"),
        (read::LOADED, "INDEX idx_outbox_key (key=? AND <expr>=? AND sequence<?)"),
        (read::LOADED, by_id),
        (read::DUE, "INDEX idx_outbox_later (scheduled_at>?"),
        (read::NEXT_DUE, "INDEX idx_outbox_later (scheduled_at>?)"),
        (outbox::SENT, by_id),
        (outbox::SENT_AND_RECORDED, by_id),
        (outbox::SENT_AND_DELETED, by_id),
        (outbox::RETRY, by_id),
        (outbox::DEAD, by_id),
        (outbox::RELEASE, by_id),
        (outbox::CLAIM, by_id),
        (chunks::LARGEST_IN_OUTBOX, by_id),
        (chunks::LARGEST_IN_INBOX, "INDEX sqlite_autoindex_inbox_1 (id=?)"),
        (route::ROUTED, by_id),
        (route::EXPANDED_PARENT, by_id),
        (route::CHILDREN, by_id),
        (moves::UNCHANGED, by_id),
        (moves::UPDATED, by_id),
        (moves::MERGED, by_id),
        (moves::ADDED, by_id),
        (outbox::CHILDLESS, "INDEX idx_outbox_parent (parent_id=?)"),
        (outbox::RECOVER, "INDEX idx_outbox_processing"),
        (outbox::ABANDONED, "INDEX idx_outbox_processing"),
        (outbox::PENDING, "INDEX idx_outbox_pending"),
        (outbox::LONGEST_DUE_LATER, "INDEX idx_outbox_later (scheduled_at<?)"),
        (outbox::DEAD_ROWS, "INDEX idx_outbox_dead"),
        (&queuebox_sql::dead_keys::statement::<SqliteStore>(&[]).template, "INDEX idx_outbox_dead_key (key=?)"),
        (inbox::WAITING, "INDEX idx_inbox_push_pending (scheduled_at<?)"),
        (inbox::FORWARD, "INDEX sqlite_autoindex_inbox_1 (id=?)"),
        (inbox::FORWARDED, "INDEX sqlite_autoindex_inbox_1 (id=?)"),
        (inbox::NEXT_DUE, "INDEX idx_inbox_push_pending"),
        (inbox::BACKLOG, "INDEX idx_inbox_state_created (state=?)"),
        (&sent.segments().template, by_range),
        (&sent.segment(0).template, by_range),
        (&sent.page(in_segment, Some(0), 1, false).template, by_range),
        (&sent.choose(Vec::new(), 0).template, "INDEX idx_outbox_parent (parent_id=?)"),
        (&dead.page(Cursor::default(), Some(0), 1, true).template, "INDEX idx_outbox_dead (updated_at<?)"),
        (&dead.newest(0, 1).template, "INDEX idx_outbox_dead (updated_at<?)"),
        (&processed.page(Cursor::default(), Some(0), 1, false).template, "(state=? AND created_at<?)"),
        (&processed.delete(Vec::new(), 0).template, "INTEGER PRIMARY KEY (rowid=?)"),
        (inbox::STORED, "INDEX uq_inbox_source_idempotency (source=? AND idempotency_key=?)"),
    ];
    for (template, index) in statements {
        let sql = store.render(&format!("EXPLAIN QUERY PLAN {template}"), &[]);
        let sql = queuebox_sql::statement(sql);
        let rows = sqlx::query(sql).fetch_all(session.connection()).await.unwrap();
        let plan: Vec<String> = rows.iter().map(|row| row.get(3)).collect();
        let plan = plan.join("\n");
        assert!(plan.contains(index), "{template}\nneeds {index}, has\n{plan}");
        if [read::LOADED, route::CHILDREN, inbox::FORWARD].contains(&template) {
            let mut outermost = rows.iter().filter(|row| row.get::<i64, _>(1) == 0);
            let sorts = outermost.any(|row| row.get::<&str, _>(3).contains("ORDER BY"));
            assert!(!sorts, "{template}\nsorts payloads in memory:\n{plan}");
        }
        for line in plan.lines().filter(|line| line.starts_with("SCAN")) {
            let small = [
                "VIRTUAL TABLE",
                "CONSTANT",
                "SCAN (subquery",
                "SCAN d",
                "SCAN s",
                "SCAN w",
                "SCAN picked",
                "SCAN summed",
            ];
            let small = small.iter().any(|what| line.contains(what))
                || line.contains("USING INDEX")
                || line.contains("USING COVERING INDEX");
            assert!(small, "{template}\nreads a whole table: {line}\n{plan}");
        }
    }
}
