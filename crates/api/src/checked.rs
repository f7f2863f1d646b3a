//! Manifests after [`crate::check()`]: plain, valid values with every default resolved. Only these can be opened: the catalog maps
//! them into the configuration of engine, stores and connectors.
//!
//! Durations are `std::time::Duration`, sizes bytes, patterns and templates compiled, secrets still references.

mod auth;
mod destination;
mod source;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

pub use queuebox_core::settings::{OnError, OnSent, OutboxSettings, Pooler, TlsMode};
use queuebox_core::{
    pattern::Pattern,
    routing::{CheckedRoute, Router, Rule},
    settings::Holding,
    template::Template,
};

pub use self::{
    auth::{Accepted, Handshake, InboundAuth, OutboundAuth, Signing},
    destination::{CloudEvents, Destination},
    source::{Origins, Source},
};
pub use crate::{
    connectors::{DestinationConnector, SourceConnector},
    spec::relay::PodSpec,
};
use crate::{crd::Kind, secret::Reference};

/// Length of the column `queuebox_worker.relay_uid`.
const IDENTITY_CHARS_MAX: usize = 255;

/// A Relay with its Sources and the Destinations that its routes name.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Relay {
    /// Namespace; `default` where a manifest names none.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// UID, where the manifest comes from a cluster.
    pub uid: Option<String>,
    /// Worker pods, as long as nothing scales.
    pub replicas: i32,
    /// Scaling by the backlog.
    pub autoscaling: Option<Autoscaling>,
    /// No workers.
    pub paused: bool,
    /// Worker pods that may be away at a time; `None` = no PodDisruptionBudget.
    pub max_unavailable: Option<i32>,
    /// Changes to the worker pods.
    pub pod: PodSpec,
    /// Time from the stop signal to the end.
    pub drain_timeout: Duration,
    /// The database.
    pub database: Database,
    /// Tested in order.
    pub routes: Vec<Route>,
    /// How the outbox is read.
    pub outbox: OutboxSettings,
    /// How the inbox is filled and forwarded.
    pub inbox: Inbox,
    /// Deletes finished rows.
    pub retention: Retention,
    /// How idle workers are woken.
    pub wake_up: WakeUp,
    /// Ports and HTTP behaviour.
    pub http: Http,
    /// The admin API; `None` = off.
    pub admin: Option<Admin>,
    /// Sources of this Relay, by name.
    pub sources: Vec<Source>,
    /// Destinations that the routes name, by name.
    pub destinations: Vec<Destination>,
}

impl Relay {
    /// Which dead letters hold their keys, for each Destination.
    pub fn holdings(&self) -> impl Iterator<Item = &Holding> {
        self.destinations.iter().map(|destination| &destination.settings.holding)
    }

    /// Failed attempts until a row with this `destination` is a dead letter, unless the row has its own limit.
    pub fn max_attempts(&self, destination: Option<&str>) -> i32 {
        let name = destination.map(|name| self.routes.current_name(name));
        let endpoints =
            self.destinations.iter().find(|it| Some(it.name.as_str()) == name).and_then(Destination::endpoints);
        endpoints.map_or(self.outbox.max_attempts, |from| from.max_attempts)
    }

    /// The UID, in local runs `local/<namespace>/<name>` (contract 2.7).
    pub fn uid(&self) -> String {
        self.uid.clone().unwrap_or_else(|| format!("local/{}/{}", self.namespace, self.name))
    }

    /// How workers of other Relays see this one in the database: the UID, then for users `<namespace>/<name>` and the cluster.
    pub fn identity(&self, cluster: Option<&str>) -> String {
        let Some(uid) = &self.uid else { return self.uid() };
        let mut identity = format!("{uid} {}/{}", self.namespace, self.name);
        if let Some(cluster) = cluster {
            identity.push(' ');
            identity.push_str(cluster);
        }
        identity.chars().take(IDENTITY_CHARS_MAX).collect()
    }
}

/// `spec.autoscaling`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Autoscaling {
    /// Lower bound, at least 1.
    pub min_replicas: i32,
    /// Upper bound.
    pub max_replicas: i32,
    /// Startable pending rows per worker.
    pub target_pending: i64,
    /// Age of the oldest startable row that is aimed at.
    pub target_oldest_age: Duration,
    /// Written in the manifest; without it `Delivering` judges by 5 minutes.
    pub has_target_oldest_age: bool,
}

/// `spec.database`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    /// Which, and where.
    pub server: DatabaseServer,
    /// Brings the tables to the newest version at start.
    pub migrate: bool,
    /// Whether PostgreSQL is behind a pooler in transaction mode.
    pub pooler: Pooler,
    /// Connections per worker.
    pub pool_size: u32,
    /// Time to connect.
    pub connect_timeout: Duration,
    /// How long a start waits.
    pub startup_timeout: Duration,
    /// Name of the outbox.
    pub outbox_table: String,
    /// Name of the inbox.
    pub inbox_table: String,
    /// Renamed columns of the outbox: column of contract 2.1 → name.
    pub outbox_columns: BTreeMap<String, String>,
    /// Columns of the outbox that are sent as headers, by the name of the header.
    pub header_columns: BTreeMap<String, String>,
    /// Renamed columns of the inbox: column of contract 2.2 → name.
    pub inbox_columns: BTreeMap<String, String>,
    /// The database that a rollout may leave.
    pub moved_from: Option<String>,
}

/// A kind of database.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "there is one of it in a process")]
pub enum DatabaseServer {
    /// PostgreSQL.
    Postgres(Server),
    /// MySQL or MariaDB.
    Mysql(Server),
    /// SQL Server.
    SqlServer(Server),
    /// SQLite.
    Sqlite {
        /// Path of the file.
        path: String,
        /// How long a statement waits for another writer.
        busy_timeout: Duration,
        /// The manifest names no database at all.
        is_default: bool,
    },
}

impl DatabaseServer {
    /// `postgres`, `mysql`, `sqlserver`, `sqlite`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Postgres(_) => "postgres",
            Self::Mysql(_) => "mysql",
            Self::SqlServer(_) => "sqlserver",
            Self::Sqlite { .. } => "sqlite",
        }
    }
}

/// A database server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// Where, and who.
    pub login: DatabaseLogin,
    /// Gives the access tokens that replace the password: `oauth2` or `googleIam`.
    pub token_source: Option<Box<OutboundAuth>>,
    /// Schema of the tables; `None` = the search path.
    pub schema: Option<String>,
    /// Anonymous roles of PostgreSQL that may use the tables.
    pub allowed_anonymous_roles: Vec<String>,
    /// Protection of the connection.
    pub tls: DatabaseTls,
}

impl Server {
    /// Whether its access tokens are those of `googleIam`.
    pub fn has_google_login(&self) -> bool {
        matches!(self.token_source.as_deref(), Some(OutboundAuth::Google(_)))
    }
}

/// Where a database is and who logs in.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "there are two of it in a process")]
pub enum DatabaseLogin {
    /// All in one URL, perhaps with `jdbc:` in front.
    Url(Reference),
    /// Part by part.
    Parts {
        /// Host.
        host: Setting<String>,
        /// Port.
        port: Setting<u16>,
        /// Database.
        database: Setting<String>,
        /// User.
        username: Setting<String>,
        /// Password.
        password: Option<Reference>,
    },
    /// Part by part, with tokens of an AWS identity as the password.
    AwsIam {
        /// Host.
        host: String,
        /// Port.
        port: u16,
        /// Database.
        database: String,
        /// User.
        username: Setting<String>,
        /// Signs the tokens.
        identity: crate::connectors::aws::AwsIdentity,
    },
}

/// A value that stands in the manifest, or in a Secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setting<T> {
    /// This value.
    Value(T),
    /// The value behind this reference.
    From(Reference),
}

impl<T> Setting<T> {
    /// The value, where the manifest says it.
    pub fn value(&self) -> Option<&T> {
        match self {
            Self::Value(value) => Some(value),
            Self::From(_) => None,
        }
    }
}

impl<T: std::fmt::Display> std::fmt::Display for Setting<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Value(value) => value.fmt(f),
            Self::From(reference) => write!(f, "of {reference}"),
        }
    }
}

/// Protection of a connection to a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseTls {
    /// How much is checked.
    pub mode: TlsMode,
    /// Written in the manifest; otherwise a parameter of the URL may decide.
    pub has_mode: bool,
    /// CA and client certificate.
    pub files: Tls,
}

/// A private CA and a client certificate.
pub type Tls = queuebox_core::TlsFiles<Reference>;

/// One of `spec.routes`.
#[derive(Clone, PartialEq)]
pub struct Route {
    /// Any of these.
    pub topics: Vec<Pattern>,
    /// A JSONata condition, which compiles.
    pub when: Option<String>,
    /// Names of Destinations; several = fan-out, none = the route drops its messages.
    pub destinations: Vec<String>,
    /// Their `formerNames`, each with the current name.
    pub former_names: BTreeMap<String, String>,
    /// Which dead letters hold their keys, for each of its Destinations.
    pub holdings: BTreeMap<String, Holding>,
    /// Those of its Destinations that have `endpointsFrom`.
    pub with_endpoints: Vec<String>,
    /// Reshapes the payload first.
    pub transform: Option<Transform>,
    /// Wins over the destination's; carries its default for missing fields.
    pub routing_key: Option<Template>,
}

impl CheckedRoute for Route {
    fn rule(&self, index: usize) -> Rule<'_> {
        let Self { topics, when, destinations, former_names, .. } = self;
        Rule { index, topics, has_condition: when.is_some(), destinations, former_names }
    }

    fn with_endpoints(&self) -> &[String] {
        &self.with_endpoints
    }

    fn holdings(&self) -> &BTreeMap<String, Holding> {
        &self.holdings
    }
}

/// The hash of a configuration is taken from this text, so it mentions conditions and former names only if there are any.
impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { topics, when, destinations, former_names, transform, routing_key, holdings: _, with_endpoints: _ } =
            self;
        let mut route = f.debug_struct("Route");
        route.field("topics", topics);
        if let Some(when) = when {
            route.field("when", when);
        }
        if !former_names.is_empty() {
            route.field("former_names", former_names);
        }
        route
            .field("destinations", destinations)
            .field("transform", transform)
            .field("routing_key", routing_key)
            .finish()
    }
}

/// A transform; its expression compiles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transform {
    /// JSONata.
    pub expression: String,
    /// `payloadAs: Text`.
    pub takes_text: bool,
    /// Longest time of one evaluation.
    pub timeout: Duration,
    /// Deepest nesting.
    pub max_depth: u32,
    /// What a failure means.
    pub on_error: OnError,
}

/// `spec.inbox`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inbox {
    /// In front of every path; begins with a slash and does not end with one (the root is empty).
    pub base_path: String,
    /// Largest body in bytes.
    pub max_body_bytes: u64,
    /// The manifest sets it.
    pub has_max_body_bytes: bool,
    /// Time to read a body.
    pub body_timeout: Duration,
    /// Bodies being read or stored, in bytes.
    pub max_bytes_in_flight: u64,
    /// The manifest sets it.
    pub has_max_bytes_in_flight: bool,
    /// How long an HTTP source tries to store.
    pub store_timeout: Duration,
    /// How long a broker source tries to store; zero = once.
    pub store_retry_window: Duration,
    /// Crashes until a row is dead.
    pub max_crashes: i32,
    /// Forwarding; `None` = off.
    pub forwarding: Option<Forwarding>,
    /// How often the gauges are counted.
    pub pending_gauge_interval: Duration,
}

/// `spec.inbox.forwarding`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarding {
    /// Longest idle wait.
    pub poll_interval: Duration,
    /// The manifest sets `pollInterval`.
    pub has_poll_interval: bool,
    /// Rows per round trip.
    pub batch_size: u32,
    /// Attempts of forwarded rows; `None` = `outbox.maxAttempts`.
    pub max_attempts: Option<i32>,
}

/// `spec.retention`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Retention {
    /// Of the outbox; `None` = off.
    pub outbox: Option<TableRetention>,
    /// Of the inbox; `None` = off.
    pub inbox: Option<TableRetention>,
}

/// Retention of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableRetention {
    /// What is kept of the `sent` or `processed` rows; `None` = all of them.
    pub finished: Option<Keep>,
    /// What is kept of the dead letters; `None` = all of them.
    pub dead: Option<Keep>,
    /// Time between two runs.
    pub cleanup_interval: Duration,
    /// Rows per statement.
    pub batch_size: u32,
}

/// What a retention keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// Younger rows.
    Age(Duration),
    /// This number of the newest rows.
    Count(u64),
}

/// `spec.wakeUp`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WakeUp {
    /// Woken by the database where it can.
    pub auto: bool,
    /// A direct connection, complete.
    pub connection: Option<Server>,
}

/// `spec.http`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Http {
    /// Where the inbox routes listen; `None` = this machine alone, or everywhere in a cluster.
    pub address: Option<IpAddr>,
    /// Likewise health, metrics, status and admin.
    pub management_address: Option<IpAddr>,
    /// Port of the inbox routes.
    pub port: u16,
    /// Port of health, metrics, status and admin; equal to `port` in single-file configurations without one.
    pub management_port: u16,
    /// This much of a failed answer is kept, in bytes.
    pub max_error_body_bytes: u64,
    /// Refuses private addresses.
    pub block_private_addresses: bool,
    /// Requests are still accepted for this long while stopping.
    pub shutdown_delay: Duration,
    /// A connection without a request is closed after this time.
    pub idle_timeout: Duration,
}

/// `spec.admin`, enabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admin {
    /// Who may use it; `None` = anyone (`insecure: true`).
    pub auth: Option<InboundAuth>,
    /// The bearer token of those who may only read.
    pub read_only: Option<Accepted>,
    /// Longest time of a tested transform.
    pub max_transform_timeout: Duration,
    /// Largest request in bytes.
    pub max_payload_bytes: u64,
    /// Payloads of messages are shown.
    pub show_payloads: bool,
}

/// A reference with the field that holds it, for code that makes its value available (mounts, conditions).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsedReference {
    /// Kind of the object.
    pub kind: Kind,
    /// Name of the object.
    pub name: String,
    /// Field.
    pub path: String,
    /// What it refers to.
    pub reference: Reference,
}

impl UsedReference {
    /// Whether it is the previous secret of a rotation. A worker starts without its value.
    pub fn is_previous(&self) -> bool {
        self.path.rsplit('.').next().is_some_and(|field| field.starts_with("previous") && field.ends_with("From"))
    }

    /// Whether its object cannot work without its value. Requests with the current secret are accepted without the
    /// previous one. A Destination signs with both, because its receiver may know only the previous one.
    pub fn is_needed(&self) -> bool {
        !self.is_previous() || self.kind == Kind::Destination
    }

    /// What a worker does while the reference has no value, as the end of a sentence about that.
    pub fn effect_of_absence(&self) -> &'static str {
        match (self.is_previous(), self.is_needed()) {
            (false, _) => "`queuebox run` requires it",
            (true, true) => "the messages of this Destination wait until you set it or remove the field",
            (true, false) => "only the current secret is accepted, and other requests get 503",
        }
    }
}
