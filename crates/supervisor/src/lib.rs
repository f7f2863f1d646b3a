//! Watches the long-lived tasks of a worker or the operator.
//!
//! A process that has lost a task would keep its leases without doing its work. So the program ends on the first
//! [`failure`], and `/livez` fails while a task is [`stuck`]. Waiting for a server is neither of the two.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, LazyLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::watch, task::JoinHandle, time::Instant};

/// A task that has made no progress for this long is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(60);

static PROCESS: LazyLock<Supervisor> = LazyLock::new(Supervisor::default);

/// Spawns a task that may return only once `may_end` is true. Aborting it is no failure.
pub fn spawn<T: Send + 'static>(
    name: &'static str,
    may_end: impl FnOnce() -> bool + Send + 'static,
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    tokio::spawn(supervise(name, may_end, task))
}

/// Watches a task like [`spawn`], and leaves it to the caller to run it.
pub fn supervise<T>(
    name: &'static str,
    may_end: impl FnOnce() -> bool,
    task: impl Future<Output = T>,
) -> impl Future<Output = T> {
    PROCESS.supervise(name, may_end, Box::pin(task))
}

/// Resolves when a task has panicked or returned too early, with a sentence that names it.
pub async fn failure() -> String {
    let mut failure = PROCESS.failure.subscribe();
    failure.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()).unwrap_or_default()
}

/// Names a task that blocks its thread, or whose [`Heartbeat`] has stopped.
pub fn stuck() -> Option<String> {
    PROCESS.stuck()
}

/// Shows the progress of a loop that comes round every few seconds, whatever servers do. It counts until it is dropped.
pub struct Heartbeat(Arc<Progress>);

impl Heartbeat {
    /// The first beat starts the clock.
    pub fn new(name: &'static str) -> Self {
        PROCESS.heartbeat(name)
    }

    /// Records that the loop has come round.
    pub fn beat(&self, now: Instant) {
        *self.0.expected_since.lock() = Some(now);
    }
}

struct Progress {
    name: &'static str,
    /// `None` while the task may wait for any length of time.
    expected_since: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Supervisor {
    failure: watch::Sender<Option<String>>,
    tasks: Mutex<Vec<Weak<Progress>>>,
}

impl Supervisor {
    async fn supervise<T>(
        &self,
        name: &'static str,
        may_end: impl FnOnce() -> bool,
        mut task: impl Future<Output = T> + Unpin,
    ) -> T {
        let heartbeat = self.heartbeat(name);
        let output = poll_fn(|context| {
            heartbeat.beat(Instant::now());
            let polled = catch_unwind(AssertUnwindSafe(|| std::pin::Pin::new(&mut task).poll(context)));
            *heartbeat.0.expected_since.lock() = None;
            polled.unwrap_or_else(|panic| {
                self.fail(name, "panicked");
                resume_unwind(panic)
            })
        })
        .await;
        if !may_end() {
            self.fail(name, "ended unexpectedly");
        }
        output
    }

    /// Keeps the first failure, because later ones are usually its effects.
    fn fail(&self, name: &str, what: &str) {
        self.failure.send_modify(|failure| _ = failure.get_or_insert(format!("the task {name:?} {what}")));
    }

    fn heartbeat(&self, name: &'static str) -> Heartbeat {
        let progress = Arc::new(Progress { name, expected_since: Mutex::default() });
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| task.strong_count() > 0);
        tasks.push(Arc::downgrade(&progress));
        Heartbeat(progress)
    }

    fn stuck(&self) -> Option<String> {
        self.tasks.lock().iter().filter_map(Weak::upgrade).find_map(|task| {
            let lasted = task.expected_since.lock().map(|since| since.elapsed()).filter(|it| *it >= STUCK_AFTER)?;
            Some(format!("the task {:?} has made no progress for {}s", task.name, lasted.as_secs()))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test]
    async fn the_first_panic_is_the_failure_of_the_process() {
        assert!(spawn("first", || true, async { panic!("a bug") }).await.is_err());
        spawn("second", || false, async {}).await.unwrap();
        assert_eq!(failure().await, "the task \"first\" panicked");
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_early_return_is_a_failure() {
        let supervisor = Supervisor::default();
        supervisor.supervise("stopped", || true, ready(())).await;
        timeout(STUCK_AFTER, supervisor.supervise("aborted", || false, pending::<()>())).await.unwrap_err();
        assert_eq!(*supervisor.failure.borrow(), None);
        supervisor.supervise("early", || false, ready(())).await;
        assert_eq!(supervisor.failure.borrow().as_deref(), Some("the task \"early\" ended unexpectedly"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_loop_without_a_beat_is_stuck_and_a_waiting_task_is_not() {
        let supervisor = Supervisor::default();
        let mut waiting = Box::pin(supervisor.supervise("waiting", || false, pending::<()>()));
        timeout(STUCK_AFTER, &mut waiting).await.unwrap_err();
        let heartbeat = supervisor.heartbeat("loop");
        heartbeat.beat(Instant::now());
        assert_eq!(supervisor.stuck(), None);
        sleep(STUCK_AFTER).await;
        assert_eq!(supervisor.stuck().unwrap(), "the task \"loop\" has made no progress for 60s");
        drop(heartbeat);
        assert_eq!(supervisor.stuck(), None);
    }
}
