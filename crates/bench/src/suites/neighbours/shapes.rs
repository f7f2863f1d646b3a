//! What one row or one tenant does in the suite `neighbours`. The healthy messages have the keys `k0` and `k1`.

/// One thing that could stop the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// A row has numbers whose exponents stand for 131,072 digits each.
    HugeRow,
    /// Four people list dead letters with long errors in the console.
    LongErrors,
    /// An event of 100 KB has many subscribers.
    LargeEvent,
    /// Many Destinations get a burst, and keep their connections.
    Destinations,
    /// Twenty events of one key have many subscribers.
    Subscribers,
    /// Ten events, each with a key of its own, have many subscribers that take half a second to respond.
    SlowSubscribers,
    /// The second endpoint of the healthy tenant refuses connections, and has a backlog.
    DeadEndpoint,
    /// The keys of the healthy messages have many that are scheduled for tomorrow.
    Scheduled,
    /// Endpoints that were hanging before the workers were replaced get a further message each.
    Restart,
}

/// The topic of messages for customers' endpoints. The header `tenant` says whose.
pub const CUSTOMERS: &str = "customers";
/// The topic of messages for a plain Destination.
pub const OWN: &str = "own";
/// The messages of a burst.
const BURST: u64 = 100;
/// The events of [`Shape::Subscribers`].
const EVENTS: u64 = 20;
/// The events of [`Shape::SlowSubscribers`].
const SLOW_EVENTS: u64 = 10;

impl Shape {
    pub const ALL: [Self; 9] = [
        Self::HugeRow,
        Self::LongErrors,
        Self::LargeEvent,
        Self::Destinations,
        Self::Subscribers,
        Self::SlowSubscribers,
        Self::DeadEndpoint,
        Self::Scheduled,
        Self::Restart,
    ];

    /// Its name in reports, and its smaller size for 10,000 `--keys`.
    pub fn name_and_size(self) -> (&'static str, u64) {
        match self {
            Self::HugeRow => ("huge-row", 85),
            Self::LongErrors => ("long-errors", 3_000),
            Self::LargeEvent => ("large-event", 100),
            Self::Destinations => ("destinations", 3),
            Self::Subscribers => ("subscribers", 200),
            Self::SlowSubscribers => ("slow-subscribers", 200),
            Self::DeadEndpoint => ("dead-endpoint", 6_000),
            Self::Scheduled => ("scheduled", 2_000),
            Self::Restart => ("restart", 50),
        }
    }

    /// The plain Destinations that this shape adds. They have the topics `burst-0` and so on.
    pub fn destinations(self, size: u64) -> u64 {
        match self {
            Self::HugeRow => 1,
            Self::Destinations => size,
            _ => 0,
        }
    }

    /// A query for the id and the tenant of each endpoint that this shape adds.
    pub fn endpoints(self, size: u64) -> Option<String> {
        match self {
            Self::LargeEvent | Self::Subscribers | Self::SlowSubscribers => {
                Some(format!("SELECT n::text, 'crowd' FROM generate_series(1, {size}) n"))
            }
            Self::DeadEndpoint => Some("SELECT 'dead', 'k0'".to_owned()),
            Self::Restart => Some(format!("SELECT n::text, 'hangs-' || n FROM generate_series(1, {size}) n")),
            Self::HugeRow | Self::LongErrors | Self::Destinations | Self::Scheduled => None,
        }
    }

    /// The statement that fills the outbox before the first workers start.
    pub fn earlier_rows(self, size: u64) -> Option<String> {
        let insert = |columns: &str, values: &str| {
            format!(
                "INSERT INTO outbox (payload, topic, key, {columns}) SELECT '{{}}', {values} FROM generate_series(1, {size}) n"
            )
        };
        match self {
            Self::LongErrors => {
                Some(insert("state, last_error", &format!("'{OWN}', n, 'dead', repeat('<p>Bad Gateway</p>', 110)")))
            }
            Self::DeadEndpoint => Some(insert(
                "destination, parent_id, headers",
                &format!("'{CUSTOMERS}', 'k0', 'sink-0/dead', gen_random_uuid(), jsonb_build_object('tenant', 'k0')"),
            )),
            Self::Scheduled => {
                Some(insert("scheduled_at", &format!("'{OWN}', 'k' || n % 2, now() + interval '1 day'")))
            }
            Self::Restart => self.new_rows(size),
            Self::HugeRow | Self::LargeEvent | Self::Destinations | Self::Subscribers | Self::SlowSubscribers => None,
        }
    }

    /// The statement that runs when the stream of healthy messages begins.
    pub fn new_rows(self, size: u64) -> Option<String> {
        let rows = match self {
            Self::HugeRow => {
                format!("'burst-0', 'huge', jsonb_agg('1e131071'::numeric) FROM generate_series(1, {size})")
            }
            Self::LargeEvent => format!(
                "'{CUSTOMERS}', 'crowd', jsonb_build_object('file', string_agg(md5(n::text), '')) FROM generate_series(1, 3125) n"
            ),
            Self::Destinations => {
                format!("'burst-' || (n - 1) / {BURST}, n, '{{}}' FROM generate_series(1, {size} * {BURST}) n")
            }
            Self::Subscribers => format!("'{CUSTOMERS}', 'crowd', '{{}}' FROM generate_series(1, {EVENTS})"),
            Self::SlowSubscribers => {
                format!("'{CUSTOMERS}', n, '{{}}' FROM generate_series(1, {SLOW_EVENTS}) n")
            }
            Self::Restart => format!("'{CUSTOMERS}', 'hangs-' || n, '{{}}' FROM generate_series(1, {size}) n"),
            Self::LongErrors | Self::DeadEndpoint | Self::Scheduled => return None,
        };
        let tenant = if self == Self::SlowSubscribers { "'crowd'" } else { "key" };
        Some(format!(
            "INSERT INTO outbox (topic, key, payload, headers)
             SELECT topic, key, payload::jsonb, jsonb_build_object('tenant', {tenant}) FROM (SELECT {rows}) r(topic, key, payload)"
        ))
    }

    /// The requests that its receiver accepts.
    pub fn deliveries(self, size: u64) -> u64 {
        match self {
            Self::LargeEvent => size,
            Self::Destinations => size * BURST,
            Self::Subscribers => size * EVENTS,
            Self::SlowSubscribers => size * SLOW_EVENTS,
            Self::HugeRow | Self::LongErrors | Self::DeadEndpoint | Self::Scheduled | Self::Restart => 0,
        }
    }
}
