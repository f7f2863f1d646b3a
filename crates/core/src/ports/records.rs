//! The small records that workers keep in the database, next to their lanes.
//!
//! Migrations don't reach tables that were taken over, so a record cannot have a table or column of its own. It is a row
//! of `queuebox_lane` whose `scope` no lanes have, with its content in the column `worker`. Other releases read these
//! rows, so neither the scope nor the form of the content may ever change.

/// The most characters of a record's content, and of its scope.
pub const RECORD_MAX: usize = 255;

/// Says which record is meant. The comment of each variant gives the form of its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Record<'a> {
    /// How far a Source has read its stream, or which Kafka topics it knows. Each connector has its own form.
    Position { source: &'a str },
    /// The name of the RabbitMQ stream to which a Source's position belongs. Empty if another Source has taken it over.
    Stream { source: &'a str },
    /// The time of a Source's last message, and the webhooks that senders have to deliver again.
    Arrivals { source: &'a str },
    /// The messages that may have crashed workers: `MESSAGE COUNT TIME` for a broker, and a list of `DIGEST:COUNT:TIME`
    /// for webhooks.
    Crashes { source: &'a str },
    /// A sample of the endpoints that worked lately, as digests in base64.
    WorkingEndpoints { destination: &'a str },
    /// The name of the outbox whose Relay owns this inbox.
    InboxOwner,
    /// The name of the outbox of another Relay that uses this inbox too.
    InboxSharer,
    /// `NAMESPACE/NAME` of the Relay that served the tables last.
    LastRelay,
    /// `TIME NAMESPACE/NAME` of the Relay before the last one. The time is that of the change, in microseconds.
    FormerRelay,
    /// The pod templates that ran last, as a JSON array. `relay` is the digest of the Relay's identity.
    PassedRollouts { relay: u32 },
    /// What blocks a new pod template, as a JSON array.
    CheckedRollout { relay: u32 },
    /// The last cleanup of the table with this name: `TIME RULES OUTCOME DETAIL`. The time is that of the last complete pass,
    /// in microseconds.
    Cleanup { table: &'a str },
    /// When the script of `queuebox takeover` ran on the table with this name, in microseconds. Only a table that came
    /// with its own `updated_at` has this record.
    Takeover { table: &'a str },
    /// The console's sessions in this slot have ended if they would last until this second since 1970, or less.
    LoggedOut { slot: u16 },
}

impl Record<'_> {
    /// The column `scope` of the record's row. `inbox` is the name of the Relay's inbox table.
    pub fn scope(self, inbox: &str) -> String {
        // The name of a Source contains no spaces or brackets, so no other record can be taken for a position.
        let name = match self {
            Self::Position { source } => source.to_owned(),
            Self::Stream { source } => format!("(stream) {source}"),
            Self::Arrivals { source } => format!("arrivals {source}"),
            Self::Crashes { source } => format!("crashes {source}"),
            Self::WorkingEndpoints { destination } => format!("(working endpoints) {destination}"),
            Self::InboxOwner => "(outbox)".to_owned(),
            Self::InboxSharer => "(other outbox)".to_owned(),
            Self::LastRelay => "(relay)".to_owned(),
            Self::FormerRelay => "(former relay)".to_owned(),
            Self::PassedRollouts { relay } => format!("(passed rollouts) {relay}"),
            Self::CheckedRollout { relay } => format!("(checked rollout) {relay}"),
            Self::Cleanup { table } => format!("(cleanup) {table}"),
            Self::Takeover { table } => format!("(takeover) {table}"),
            Self::LoggedOut { slot } => format!("(logged out) {slot}"),
        };
        format!("position {inbox} {name}").chars().take(RECORD_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_the_scopes_that_releases_have_stored() {
        for (record, scope) in [
            (Record::Position { source: "orders" }, "position inbox orders"),
            (Record::Stream { source: "orders" }, "position inbox (stream) orders"),
            (Record::Arrivals { source: "orders" }, "position inbox arrivals orders"),
            (Record::Crashes { source: "orders" }, "position inbox crashes orders"),
            (Record::WorkingEndpoints { destination: "customers" }, "position inbox (working endpoints) customers"),
            (Record::InboxOwner, "position inbox (outbox)"),
            (Record::InboxSharer, "position inbox (other outbox)"),
            (Record::LastRelay, "position inbox (relay)"),
            (Record::FormerRelay, "position inbox (former relay)"),
            (Record::PassedRollouts { relay: 7 }, "position inbox (passed rollouts) 7"),
            (Record::CheckedRollout { relay: 7 }, "position inbox (checked rollout) 7"),
            (Record::Cleanup { table: "outbox" }, "position inbox (cleanup) outbox"),
            (Record::Takeover { table: "events" }, "position inbox (takeover) events"),
            (Record::LoggedOut { slot: 7 }, "position inbox (logged out) 7"),
        ] {
            assert_eq!(record.scope("inbox"), scope);
        }
        assert_eq!(Record::Position { source: &"é".repeat(300) }.scope("inbox").chars().count(), 255);
    }
}
