//! Lets the scheduler of each simulated worker check its own sums and indexes between events.
//!
//! A check takes time for each buffer. So a scheduler with more than [`CHECKED_PER_EVENT`] buffers, messages and groups
//! is checked less often, which still finds a sum that stays wrong. `QUEUEBOX_CHECK_EACH_EVENT=1` checks after each
//! event at any size, and so finds the event that is to blame.

use std::{
    cell::{Cell, RefCell},
    io::Write,
    sync::{LazyLock, Once},
};

use queuebox_engine::config::RelayConfig;

use crate::tiers::setting;

const CHECKED_PER_EVENT: usize = 16;

static CHECKS_EACH_EVENT: LazyLock<bool> = LazyLock::new(|| setting("QUEUEBOX_CHECK_EACH_EVENT") == Some(1));

// All workers of a world run on the thread of their test.
thread_local! {
    static EVENTS: Cell<usize> = const { Cell::new(0) };
    static WORLD: RefCell<String> = const { RefCell::new(String::new()) };
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Runs a world, and fails it if any of its tasks has panicked. Such a panic would end a real worker.
pub fn without_panics<T>(world: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
            print(panic);
        }));
    });
    PANICS.take();
    let result = world();
    PANICS.take().into_iter().next().map_or(result, Err)
}

/// Makes the worker with this configuration check its invariants.
pub fn watch(relay: &mut RelayConfig) {
    relay.bounds.after_event = Some(check_some_events);
}

/// Like [`watch`], but after each event at any size.
pub fn watch_each_event(relay: &mut RelayConfig) {
    relay.bounds.after_event = Some(check_event);
}

/// Names the world that this thread runs next, for the report of a broken invariant.
pub fn begin_world(name: String) {
    WORLD.set(name);
    EVENTS.set(0);
}

fn check_some_events(size: usize, check: &dyn Fn() -> Result<(), String>) {
    EVENTS.set(EVENTS.get() + 1);
    if *CHECKS_EACH_EVENT || EVENTS.get().is_multiple_of(size.div_ceil(CHECKED_PER_EVENT).max(1)) {
        check_event(size, check);
    }
}

/// Ends the process if an invariant is broken. A panic would end only the worker's task, and worlds survive such
/// crashes.
fn check_event(_: usize, check: &dyn Fn() -> Result<(), String>) {
    let Err(broken) = check() else { return };
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let report = format!("an invariant is broken in {test}: {broken}\n{}\n", WORLD.take());
    // The test runner would keep the output of `eprintln!` for a summary that never comes.
    std::io::stderr().write_all(report.as_bytes()).unwrap();
    std::process::exit(1);
}
