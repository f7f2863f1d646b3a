//! What goes wrong in a world, and the bugs that a world can be built with to show that the oracle finds them.

/// A classic bug, reintroduced on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sabotage {
    #[default]
    None,
    /// Only a position is remembered: what appears before it is never found.
    OnlyNewRows,
    /// A settle does not repeat what it read, so it marks a row that was replayed meanwhile.
    SettleIgnoresReplay,
    /// The destination says done before the receiver has it.
    MarkBeforeSend,
    /// A settle does not ask whether its worker still has its lease.
    UnfencedSettle,
    /// The lease of a claimed row is not renewed with that of its worker.
    RowLeaseNotRenewed,
    /// Every scan begins at the oldest row, so that rows that may not go fill it.
    HeldHidesFree,
    /// A key is read from where its last batch ended, not from the front of its queue.
    QueueReadFromItsPlace,
    /// A scan takes a row for the front of its queue, although the key has earlier ones.
    EveryNewRowIsFront,
    /// A takeover judges the lease of the last owner by what it read before that one renewed it, and does not lock it.
    TakeoverReadsEarly,
    /// No dead letter of a key is found, so none holds it.
    DeadLettersHidden,
    /// A message is forwarded while it is stored, although an earlier one of its aggregate is pending.
    DirectForwardOvertakes,
    /// A poll that reads queues shows no due rows, so nothing lowers their floors in time.
    DueRowsHiddenFromReads,
}

/// How much goes wrong.
#[derive(Debug, Clone, Copy)]
pub struct Weather {
    /// The store names its open transactions, as PostgreSQL does.
    pub lists_writers: bool,
    /// It also reports an old snapshot.
    pub old_snapshot: bool,
    /// Chance that a transaction stays open for seconds.
    pub long_transactions: f64,
    /// Chance that a call of a port fails before it did anything.
    pub lost_request: f64,
    /// Chance that the answer of a call is lost after it did everything.
    pub lost_reply: f64,
    /// Chance that a call is carried out twice, and the second answer comes back.
    pub doubled: f64,
    /// Chance that a statement with outcomes waits for a lock, while other statements go on.
    pub locked: f64,
    /// Chance that a publish fails before it arrives.
    pub publish_fails: f64,
    /// Chance that a publish arrives and its answer is lost.
    pub answer_lost: f64,
    /// Chance that a publish hangs until its time-out.
    pub publish_hangs: f64,
    /// Kills of workers over the whole run.
    pub kills: u32,
    /// Clean stops and starts over the whole run.
    pub stops: u32,
    /// Jumps of the database's clock over the whole run.
    pub clock_jumps: u32,
    /// Times a destination cannot be reached.
    pub outages: u32,
    /// Times that users pause a destination.
    pub pauses: u32,
    /// Replays of finished rows.
    pub replays: u32,
    /// Pending or claimed rows whose time is moved, or that are deleted, manually.
    pub edits: u32,
    /// Messages that are received, next to those that applications insert.
    pub received: u32,
    /// Messages that kill their worker whenever they are published.
    pub poison_messages: u32,
    /// Rows of a hundred whose writes a trigger refuses until the end, alone or in a batch.
    pub refused: u8,
    /// Chance that a message is refused for good. Both destinations have `HoldKey` then, and users replay or discard dead letters.
    pub dead_letters: f64,
    /// `south` is away until the end; the others must not wait for it.
    pub held: bool,
    /// `south` takes three seconds for each message; the others must not wait for it.
    pub slow: bool,
    /// The destination `south` has a `maxAge`.
    pub expiry: bool,
}

impl Weather {
    pub const CALM: Self = Self {
        lists_writers: false,
        old_snapshot: false,
        long_transactions: 0.0,
        lost_request: 0.0,
        lost_reply: 0.0,
        doubled: 0.0,
        locked: 0.0,
        publish_fails: 0.0,
        answer_lost: 0.0,
        publish_hangs: 0.0,
        kills: 0,
        stops: 0,
        clock_jumps: 0,
        outages: 0,
        pauses: 0,
        replays: 0,
        edits: 0,
        received: 0,
        poison_messages: 0,
        refused: 0,
        dead_letters: 0.0,
        held: false,
        slow: false,
        expiry: false,
    };

    /// Does no lease end while its owner works? Then one message of a key is in flight at a time, whichever worker sends it.
    pub fn keeps_leases(&self) -> bool {
        self.kills == 0 && self.poison_messages == 0 && self.clock_jumps == 0 && self.publish_hangs == 0.0
    }

    /// Can a message arrive twice in this weather?
    pub fn allows_duplicates(&self) -> bool {
        self.answer_lost > 0.0
            || self.publish_hangs > 0.0
            || self.kills > 0
            || self.poison_messages > 0
            || self.clock_jumps > 0
            || self.replays > 0
            || self.edits > 0
            || self.lost_request > 0.0
            || self.lost_reply > 0.0
            || self.doubled > 0.0
            || self.stops > 0
            || self.refused > 0
    }
}
