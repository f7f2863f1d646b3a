//! The store against real servers: MySQL and MariaDB.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod applications;
mod guides;
mod harness;
mod hazards;
mod listed;
mod logins;
mod own_tables;
mod packet_limit;
mod plans;
mod scripts;
mod server;
mod takeover;

/// The contract of the store ports.
mod on_mysql {
    use crate::harness::OnMysql;
    queuebox_conformance::store_tests!(OnMysql);
    queuebox_conformance::store_tests!(OnMysql, concurrent writers);
}

mod on_mariadb {
    use crate::harness::OnMariaDb;
    queuebox_conformance::store_tests!(OnMariaDb);
    queuebox_conformance::store_tests!(OnMariaDb, concurrent writers);
}
