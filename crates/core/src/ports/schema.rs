//! Tables, migrations, and the check at start (contract 2.3 to 2.6).

use std::collections::BTreeSet;

use async_trait::async_trait;

use super::{
    Scope,
    blocker::{Blocker, Waiter},
    triggers::{PublishedTable, Search, Trigger},
    vanishing::UnseenInserts,
};
use crate::{Fault, message::State};

/// What `migrate` should do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MigrateOptions {
    /// Record versions up to this one as applied without running them, then apply the rest.
    pub baseline: Option<u32>,
    /// Change the key columns marked B to a binary collation (SQL Server).
    pub binary_keys: bool,
    /// No user has asked for it. A migration that would stop all writes of a cluster then fails with the code `needs_user`.
    pub is_automatic: bool,
}

/// What `migrate` did.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Migrated {
    /// Version before; `None` = no QueueBox tables.
    pub from: Option<u32>,
    /// Version now.
    pub to: u32,
    /// Names of the migrations that ran.
    pub applied: Vec<String>,
    /// The classic history was adopted at this version.
    pub adopted: Option<u32>,
}

/// What the check at start found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaReport {
    /// Version of the tables.
    pub version: u32,
    /// One line per warning (no wake-up, collation, newer schema).
    pub notes: Vec<String>,
}

/// What a role of the database is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Purpose {
    /// `queuebox run`.
    #[default]
    Worker,
    /// An application that publishes: it inserts into the outbox.
    App,
    /// A worker of your own that pulls messages from the inbox.
    Pull,
}

/// How serious a [`Finding`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Ok,
    Warning,
    /// `queuebox doctor` fails.
    Error,
}

/// A named finding of `queuebox doctor`.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Finding {
    /// What was looked at.
    pub check: String,
    pub level: Level,
    /// What was found.
    pub detail: String,
    /// What would fix it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
}

/// Something about the tables that hides messages or breaks their order, although every statement succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hazard {
    /// What kind.
    pub kind: HazardKind,
    /// What was found. The same text for as long as it lasts.
    pub detail: String,
    /// What to do.
    pub fix: String,
    /// Whether messages are known to be affected, or cannot be seen at all. The worker is then unhealthy. Otherwise
    /// `queuebox explain` only names it.
    pub is_blocking: bool,
}

impl Hazard {
    /// The error of a worker or a command that doesn't go on because of it.
    pub fn refusal(&self, code: &'static str) -> Fault {
        Fault::misconfigured(code, format!("{}; {}", self.detail, self.fix))
    }
}

/// Kinds of [`Hazard`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HazardKind {
    /// The login cannot see all rows, for example because of a policy.
    RowsHidden,
    /// The application seems to delete its rows before a worker can see them.
    RowsDeleted,
    /// Relays with different outboxes use one inbox.
    SharedInbox,
    /// There is a second set of tables, which applications may write to.
    OtherTables,
    /// The counter of the column `sequence` is below that of waiting rows.
    SequenceBehind,
    /// A later insert can get a lower `sequence`, because sessions or servers count on their own.
    SequenceUnordered,
    /// A time column without a zone seems to hold local times.
    LocalTimes,
    /// The triggers of an application's table don't publish what their script has recorded.
    TriggerBroken,
    /// The worker cannot tell whether they do.
    TriggerUnchecked,
    /// They publish, but their script should be printed again.
    TriggerOutdated,
    /// The type of the column `payload` rounds long numbers.
    NumbersRounded,
    /// The server has no free connection.
    DatabaseFull,
}

/// The connections of a database server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connections {
    /// How many it allows to users that are no administrators.
    pub max: i64,
    /// Those that are open.
    pub open: i64,
    /// Those of them that are QueueBox's.
    pub ours: i64,
}

/// How the rows of an application's own outbox table are taken over.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Takeover {
    /// An SQL condition for the rows that were delivered already. The store counts the rows that match it.
    pub sent: String,
    /// The column that gives the order of the rows. `None` = one that counts up, or else their time of creation.
    pub order_by: Option<String>,
    /// The topic of all messages, for a table without such a column.
    pub topic: Option<String>,
    /// The key of all messages, for a table without such a column.
    pub key: Option<String>,
    /// The header that has the key, for a table without such a column.
    pub key_header: Option<String>,
    /// The messages of a table without a key may be delivered in any order.
    pub allows_any_order: bool,
    /// The table is refused unless its rows show that the application doesn't delete them at once.
    pub demands_staying_rows: bool,
    /// The table must take these rows.
    pub inserts: OwnInserts,
}

/// The rows that a Relay inserts into its outbox.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnInserts {
    /// Received messages.
    pub forwards: bool,
    /// Copies for several destinations, or for endpoints.
    pub copies: bool,
}

impl Takeover {
    /// The condition of `--sent all`.
    pub const ALL: &str = "1 = 1";
    /// The condition of `--sent none`.
    pub const NONE: &str = "1 = 0";
}

/// Roles that stand for everybody: PostgreSQL's own, and those that Supabase, PostgREST and Neon use for requests from the
/// internet. On Supabase everybody who signs up is `authenticated`.
pub const ANONYMOUS_ROLES: [&str; 5] = ["public", "anon", "anonymous", "web_anon", "authenticated"];

/// Begins a line of a script that users must see, even if they don't read the rest.
pub const SCRIPT_WARNING: &str = "-- Warning: ";

/// Begins such a line that says what the script will do.
pub const SCRIPT_NOTE: &str = "-- Note: ";

/// The schema of one database.
#[async_trait]
pub trait Schema: Send + Sync + 'static {
    /// `postgres`, `mysql`, `sqlite`, `sqlserver`.
    fn kind(&self) -> &'static str;

    /// Cheap round trip, for readiness. Also says when the server is read-only.
    async fn ping(&self) -> Result<(), Fault>;

    /// Brings the tables to the newest version. One migrator at a time; others wait.
    async fn migrate(&self, options: MigrateOptions) -> Result<Migrated, Fault>;

    /// The statements that [`migrate`](Self::migrate) would run now, in order, for users who run them with other permissions.
    async fn migration_statements(&self, _options: MigrateOptions) -> Result<Vec<String>, Fault> {
        Ok(Vec::new())
    }

    /// Checks version, columns and unique constraints. One fault names everything that is missing, with the statements that add it. Must
    /// run once before the other ports are used.
    async fn check(&self) -> Result<SchemaReport, Fault>;

    /// After [`Schema::check`]: why an optional column of `outbox` or `inbox` cannot be used, and what adds it.
    fn lack(&self, _table: &str, _column: &str) -> Option<String> {
        None
    }

    /// After [`Schema::check`]: the columns of the outbox that are too short for forwarded messages, each with what to do.
    fn forwarding_problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// After [`Schema::check`]: why the outbox would refuse these rows, and what to do.
    fn refusal_of(&self, _inserts: OwnInserts) -> Option<String> {
        None
    }

    /// The version of the tables at the last check. It rises when they are migrated while the store is in use.
    fn version(&self) -> Option<u32> {
        None
    }

    /// An SQL script that adds all that is missing to an application's own outbox table; empty if nothing is.
    async fn takeover(&self, _takeover: &Takeover) -> Result<String, Fault> {
        Err(Fault::misconfigured("takeover", format!("tables on {} cannot be taken over", self.kind())))
    }

    /// An SQL script with triggers that publish the changes of an application's table.
    async fn trigger(&self, _trigger: &Trigger) -> Result<String, Fault> {
        Err(Fault::misconfigured("trigger", "triggers are printed only for PostgreSQL, MySQL, MariaDB and SQLite"))
    }

    /// The tables whose triggers publish into this outbox, each compared with the catalog. It works without the outbox.
    async fn published_tables(&self, _search: Search) -> Result<Vec<PublishedTable>, Fault> {
        Ok(Vec::new())
    }

    /// The topics of the changes that triggers publish, by their records. Without records, this is one cheap statement.
    async fn change_topics(&self) -> Result<BTreeSet<String>, Fault> {
        Ok(BTreeSet::new())
    }

    /// The topics of the changes in the outbox that have this state. It reads up to 100,000 rows, but few payloads.
    async fn stored_change_topics(&self, _state: State) -> Result<BTreeSet<String>, Fault> {
        Ok(BTreeSet::new())
    }

    /// A warning if the server is another product that speaks this protocol. It works where other statements fail.
    async fn unsupported_server(&self) -> Option<Finding> {
        None
    }

    /// Statements that give a role what it needs.
    fn grants(&self, role: &str, purpose: Purpose) -> Vec<String>;

    /// Findings for `queuebox doctor`.
    async fn examine(&self) -> Result<Vec<Finding>, Fault>;

    /// Current hazards. A running worker asks every few seconds, so it must be cheap and wait for no lock.
    /// A counter that is behind is raised instead, if the login may. So commands that only read must not call this.
    async fn hazards(&self) -> Result<Vec<Hazard>, Fault> {
        Ok(Vec::new())
    }

    /// Names the time columns of a table that the application's sessions and QueueBox would read in different zones.
    async fn local_times(&self, _table: Scope) -> Result<Option<Hazard>, Fault> {
        Ok(None)
    }

    /// The counters of an application's own outbox, if its newest rows are gone although workers keep delivered ones.
    async fn unseen_inserts(&self) -> Result<Option<UnseenInserts>, Fault> {
        Ok(None)
    }

    /// Fails with the code `open_tables` if an anonymous role can use QueueBox's tables or these tables of endpoints, unless
    /// the manifest allows that role. The text has the statements that close them.
    async fn check_access(&self, _endpoint_tables: &[&str]) -> Result<(), Fault> {
        Ok(())
    }

    /// Fails with the code `shared_inbox` if the inbox belongs to a Relay with another outbox, or returns a hazard if the
    /// two have shared it before. With `may_claim`, an inbox without an owner becomes this Relay's.
    async fn check_inbox_owner(&self, _may_claim: bool) -> Result<Option<Hazard>, Fault> {
        Ok(None)
    }

    /// The login that owns the tables, if it is one that may be replaced: it expires, or it has its rights from another role.
    async fn replaceable_owner(&self) -> Result<Option<String>, Fault> {
        Ok(None)
    }

    /// What is in the way of `waiter`, if the database shows it. It works while all connections of the pool hang, so it may
    /// open another one: ask only when something is slow.
    async fn blocker(&self, _waiter: Waiter) -> Option<Blocker> {
        None
    }

    /// The connections of the server, if there is a server.
    async fn connections(&self) -> Result<Option<Connections>, Fault> {
        Ok(None)
    }

    /// Open connections, idle ones, callers that wait: for the pool's gauges.
    fn pool(&self) -> (u32, u32, u32);

    /// Closes every connection.
    async fn close(&self);
}
