//! A worker never waits for its own earlier registration.

use tokio::time::sleep;

use super::SECOND;
use crate::{
    faults::Weather,
    worker::{database, line, start_with},
};

#[tokio::test(start_paused = true)]
async fn a_late_registration_or_renewal_leaves_no_second_worker() {
    for late in ["register", "response to renew"] {
        let database = database();
        let line = line(&database, Weather::CALM);
        let stuck = line.stuck.clone();
        stuck.lock().unwrap().insert(late);
        let worker = start_with(line, None, |relay| relay.outbox.lease = 15 * SECOND);
        sleep(16 * SECOND).await;
        stuck.lock().unwrap().clear();
        sleep(SECOND).await;
        let live = database.ownership("outbox").workers.iter().filter(|it| it.live).count();
        assert_eq!((live, worker.state().lease.lanes), (1, (64, 64)), "{late}");
        worker.abort();
    }
}
