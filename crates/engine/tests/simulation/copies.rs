//! The copies of large messages for several destinations take turns with other work.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    message::State,
    ports::{Delivery, Destination},
};
use tokio::time::sleep;

use crate::{
    faults::Weather,
    freshness::count,
    limits::row,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

/// A destination that takes everything.
pub struct Accepting;

#[async_trait]
impl Destination for Accepting {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn small_messages_pass_large_ones_for_several_destinations() {
    let database = database();
    database.payload.set(format!("1{}", " ".repeat(1_000_000)).into()).unwrap();
    database.topic_of_payload.set("large").unwrap();
    let mut slow = line(&database, Weather::CALM);
    slow.copy_takes = SECOND / 50;
    let _worker = start_with(slow, Some(Arc::new(Accepting)), |relay| {
        relay.outbox = Default::default();
        relay.destinations.insert("west".to_owned(), relay.destinations["east"].clone());
        relay.routes[0].destinations.push("west".to_owned());
    });
    sleep(5 * SECOND).await;
    database.commit((0..200).map(|_| row(&database, "large".to_owned(), Some("large".to_owned()))).collect());
    for key in 0..10 {
        database.commit(vec![row(&database, "small".to_owned(), Some(key.to_string()))]);
        sleep(SECOND).await;
        assert!(database.lock().rows.values().all(|row| row.topic == "large" || row.state == State::Sent), "{key}");
    }
    sleep(60 * SECOND).await;
    assert_eq!((count(&database, State::Sent), count(&database, State::Pending)), (3 * 210, 0));
}
