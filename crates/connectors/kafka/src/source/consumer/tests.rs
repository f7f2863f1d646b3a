use std::sync::{Mutex, mpsc::channel};

use queuebox_conformance::source::FakeIntake;
use queuebox_core::{Secret, settings::kafka::SourceSettings};

use super::*;
use crate::config::{Cluster, OffsetReset, Sasl};

/// Needs no broker, since the consumer connects in the background.
#[tokio::test]
async fn consumer_with_an_old_login_is_replaced_without_waiting() {
    let password = Arc::new(Mutex::new("old"));
    let current = password.clone();
    let password_from = Secret::from_fn(move || Ok((*current.lock().unwrap()).into()));
    let sasl = Sasl::Password { mechanism: "PLAIN".to_owned(), username: "u".to_owned(), password: password_from };
    let cluster = Cluster { bootstrap_servers: "127.0.0.1:1".to_owned(), sasl: Some(sasl), ..Cluster::default() };
    let config = SourceConfig {
        cluster,
        settings: SourceSettings {
            group_id: "g".to_owned(),
            topics: vec!["orders".to_owned()],
            auto_offset_reset: OffsetReset::Earliest,
            max_poll_records: 10,
        },
    };
    let (wake, wakes) = channel();
    let health = Arc::new(Health::new(String::new()));
    let mut worker = Worker::new(config, health, FakeIntake::new(), wake, wakes, Handle::current());
    let mut session = Session::open(&mut worker).expect("a consumer");
    let refused = || Err(Wrong::Other("login refused".to_owned()));

    session.next_check = None;
    assert!(session.checked(refused()).is_none(), "the login is still the same");
    *password.lock().unwrap() = "new";
    session.next_check = None;
    assert!(matches!(session.checked(refused()), Some(End::CutOff(_))));
    assert!(session.next_check.is_some(), "the end of the session would wait for a check that has ended");
}
