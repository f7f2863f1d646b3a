//! Recognizes distributed databases that speak the protocol of PostgreSQL or MySQL.

use queuebox_core::ports::schema::Finding;

use crate::findings::warning;

const VITESS: &str = "it refuses FOR UPDATE OF, which retries and replays need, and with shards also JSON_TABLE";

/// A part of `version()`, the name of the server, and what does not hold there.
const SERVERS: [(&str, &str, &str); 5] = [
    ("-TiDB", "TiDB", "by default each of its servers numbers rows on its own, so messages of a key lose their order"),
    ("-Vitess", "Vitess", VITESS),
    ("-PlanetScale", "Vitess", VITESS),
    ("CockroachDB", "CockroachDB", "it lacks LISTEN and other parts of PostgreSQL that workers and migrations use"),
    (
        "-YB-",
        "YugabyteDB",
        "by default each session takes 100 numbers in advance, so messages of a key lose their order",
    ),
];

/// The warning for a server with this `version()`.
pub fn recognize(version: &str) -> Option<Finding> {
    let (_, name, limit) = SERVERS.iter().find(|(mark, ..)| version.contains(mark))?;
    Some(warning(
        "server",
        &format!("{name} is not supported: {limit}"),
        "keep the outbox in PostgreSQL, MySQL or MariaDB",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distributed_servers_are_named() {
        for (version, name) in [
            ("8.0.11-TiDB-v8.5.3-serverless", "TiDB"),
            ("8.0.30-Vitess", "Vitess"),
            ("CockroachDB CCL v24.1.0 (x86_64-pc-linux-gnu)", "CockroachDB"),
            ("PostgreSQL 11.2-YB-2.20.1.0-b0 on x86_64-pc-linux-gnu", "YugabyteDB"),
        ] {
            assert!(recognize(version).unwrap().detail.starts_with(name));
        }
        for version in ["8.4.2", "10.11.6-MariaDB-1", "PostgreSQL 15.8 (Debian 15.8-0+deb12u1)"] {
            assert_eq!(recognize(version), None);
        }
    }
}
