#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod activity;
mod admission;
mod attempt;
mod conflicts;
mod connections;
mod database;
mod error;
mod finite;
mod handler;
mod health;
mod message;
mod naming;
mod outbox;
mod pace;
mod redact;
mod rivals;
mod sessions;
#[cfg(any(feature = "sqlx-postgres", feature = "sqlx-mysql", feature = "sqlx-sqlite"))]
mod silence;
#[cfg(any(feature = "sqlx-postgres", feature = "sqlx-mysql", feature = "sqlx-sqlite"))]
mod sqlx;
mod statements;
mod testing;
mod time;
mod transaction;
mod worker;

#[cfg(feature = "sqlx-mysql")]
pub use self::sqlx::MySqlTx;
#[cfg(feature = "sqlx-postgres")]
pub use self::sqlx::PgTx;
#[cfg(feature = "sqlx-sqlite")]
pub use self::sqlx::SqliteTx;
pub use self::{
    database::{ClaimedMessage, InboxDatabase, Isolation, OutboxConnection, Statement, Value},
    error::{BoxError, DeadLetter, HandlerResult, InvalidOption, PublishError},
    handler::box_errors,
    health::Health,
    message::Message,
    outbox::{OutboxMessage, publish},
    statements::Dialect,
    testing::{PublishedMessage, ReceivedMessage, TestDatabase, TestTables},
    transaction::Tx,
    worker::InboxWorker,
};

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    #[test]
    fn contract_12_texts_lose_their_secrets_as_on_the_server() {
        // The server runs clients/redaction-corpus.json with its copy of this file.
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let [own, server] = ["src/redact.rs", "../../crates/core/src/redact/rules.rs"]
            .map(|file| fs::read_to_string(root.join(file)).unwrap());
        assert_eq!(own, server, "copy crates/core/src/redact/rules.rs to clients/rust/src/redact.rs");
    }
}
