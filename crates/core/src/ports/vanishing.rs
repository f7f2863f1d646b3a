//! Rows that an application deletes in the transaction that inserts them. That suits a program which reads the database's
//! log, but no worker ever sees them.

use super::schema::{Hazard, HazardKind};

/// What to do about such an application, on a database for which `queuebox trigger --events` works. In the same schema,
/// QueueBox's own tables would meet what a takeover has left, or a table that is called `outbox`.
pub const COPY_INSTEAD: &str = "in the Relay's database, name a new schema (on MySQL a new database) and remove \
                                outboxTableName, columnMapping and headerColumns; run `queuebox migrate`; and let \
                                `queuebox trigger SCHEMA.TABLE --events` print a trigger that copies each insert";

/// The counters of an outbox in which no row has one of the newest numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UnseenInserts {
    /// The last number that an insert got.
    pub numbered: i64,
    /// The rows that were deleted, if the database counts them. Otherwise the inserts may have been rolled back, or be open.
    pub deleted: Option<i64>,
}

impl UnseenInserts {
    /// The hazard, if inserts have vanished since `earlier`.
    pub fn since(self, earlier: Self) -> Option<Hazard> {
        let inserted = self.numbered - earlier.numbered;
        let deleted = self.deleted.map(|deleted| deleted - earlier.deleted.unwrap_or_default());
        (inserted > 0 && deleted.is_none_or(|deleted| deleted * 2 >= inserted)).then(|| Hazard {
            kind: HazardKind::RowsDeleted,
            detail:
                "the newest rows of the outbox are gone; if your application deletes each row in the transaction that \
                     inserts it, none of them is delivered"
                    .to_owned(),
            fix: COPY_INSTEAD.to_owned(),
            is_blocking: deleted.is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollbacks_and_a_quiet_table_are_no_hazard() {
        let earlier = UnseenInserts { numbered: 100, deleted: Some(500) };
        let blocks = |numbered, deleted| UnseenInserts { numbered, deleted }.since(earlier).map(|it| it.is_blocking);
        assert_eq!(blocks(100, Some(900)), None);
        assert_eq!(blocks(200, Some(500)), None);
        assert_eq!(blocks(200, Some(600)), Some(true));
        assert_eq!(blocks(200, None), Some(false));
    }
}
