//! Six workers that rest, and what must end their rest although the application inserts nothing.

use std::time::Duration;

use queuebox_engine::config::OutboxSettings;
use tokio::time::{Instant, sleep};

use super::{
    pod::{Pod, Surroundings},
    world::{SLOW, World, key_name},
};
use crate::{flow::SECOND, limits::row};

struct Fleet {
    around: Surroundings,
    pods: Vec<Pod>,
}

impl Fleet {
    async fn at_rest() -> Self {
        let around = Surroundings::new(&World {
            round_trip: SECOND / 1_000,
            slow_response_time: 25 * SECOND,
            waiting_rows: 0,
            forwards_directly: false,
            notifies: true,
            ..World::generate(0)
        });
        let fleet = Self { pods: (1..=6).map(|number| Pod::start(&around, number)).collect(), around };
        fleet.come_to_rest().await;
        fleet
    }

    async fn come_to_rest(&self) {
        let rests = |fleet: &Self| fleet.pods.iter().all(|pod| pod.worker.state().lease.is_resting);
        sleep(SECOND).await;
        self.until(12 * SECOND, rests).await;
        for _ in 0..80 {
            sleep(SECOND).await;
            assert!(rests(self), "the workers have woken each other");
        }
    }

    async fn until(&self, within: Duration, is_done: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !is_done(self) {
            assert!(began.elapsed() < within, "it took more than {within:?}");
            sleep(SECOND / 100).await;
        }
    }

    fn has_all_lanes(&self) -> bool {
        let lanes = self.pods.iter().map(|pod| pod.worker.state().lease.lanes);
        lanes.fold((0, 0), |sum, own| (sum.0 + own.0, sum.1 + own.1)) == (64, 64)
    }

    fn requests(&self) -> usize {
        self.around.attempts.lock().unwrap().len()
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.pods.drain(..).for_each(Pod::kill);
    }
}

#[tokio::test(start_paused = true)]
async fn resting_workers_take_over_when_the_lease_of_a_killed_one_ends() {
    let mut fleet = Fleet::at_rest().await;
    for _ in 0..5 {
        let killed = fleet.pods.remove(0);
        let name = killed.worker.state().lease.fence.unwrap().worker;
        killed.kill();
        let workers = fleet.around.database.ownership("outbox").workers;
        let left = Duration::from_millis(workers.iter().find(|it| it.worker == name).unwrap().lease_left_ms);
        assert!(left <= OutboxSettings::default().lease);
        fleet.until(left + SECOND, Fleet::has_all_lanes).await;
        fleet.come_to_rest().await;
    }
}

#[tokio::test(start_paused = true)]
async fn resting_workers_take_each_lane_of_a_stopping_one_as_soon_as_it_is_free() {
    let mut fleet = Fleet::at_rest().await;
    fleet.pods.remove(0).stop();
    fleet.until(SECOND, Fleet::has_all_lanes).await;

    fleet.come_to_rest().await;
    let (database, key) = (fleet.around.database.clone(), key_name(0));
    let lane = database.lane_of_key(&key);
    database.commit(vec![row(&database, SLOW.to_owned(), Some(key))]);
    sleep(SECOND).await;
    let owner = fleet.pods.iter().position(|pod| pod.worker.state().lease.outbox_lanes >> lane & 1 == 1);
    fleet.pods.remove(owner.unwrap()).stop();
    fleet.until(25 * SECOND, Fleet::has_all_lanes).await;
}

#[tokio::test(start_paused = true)]
async fn resting_worker_forwards_what_another_one_has_stored_also_after_the_reader_has_stopped() {
    let mut fleet = Fleet::at_rest().await;
    for number in 0..5 {
        fleet.around.broker.publish(2 * number, key_name(number));
        fleet.until(SECOND / 5, |fleet| fleet.requests() == 2 * number + 1).await;
        fleet.come_to_rest().await;

        let reader = fleet.around.database.reader_of_the_source();
        let reader = fleet.pods.iter().position(|pod| pod.worker.state().lease.fence.unwrap().worker == reader);
        fleet.pods.remove(reader.unwrap()).stop();
        fleet.around.broker.publish(2 * number + 1, key_name(number));
        fleet.until(SECOND, |fleet| fleet.requests() == 2 * number + 2).await;
        fleet.come_to_rest().await;
    }
}
