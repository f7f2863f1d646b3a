//! Skips a test whose server or program this machine lacks.
//!
//! Rust's test harness cannot skip a test that has begun. But nextest gives each test a process, so the test notes its
//! reason in the file that `QUEUEBOX_TEST_SKIPPED` names, and ends with success. `./dev test` sets the variable, and counts
//! these tests as skipped. Without it, as in CI, the test goes on and fails.

use std::{fs::File, io::Write};

/// Ends the test as skipped, if the run allows that.
pub(crate) fn skip_if_allowed(reason: &str) {
    skip_to_list("QUEUEBOX_TEST_SKIPPED", reason);
}

/// Ends the test as skipped in CI too, because `./dev packages` cannot install what it needs.
pub(crate) fn skip_even_in_ci(reason: &str) {
    skip_to_list("QUEUEBOX_TEST_UNAVAILABLE", reason);
}

fn skip_to_list(variable: &str, reason: &str) {
    let Some(path) = std::env::var_os(variable).filter(|path| !path.is_empty()) else { return };
    // The lock stays until the process ends, so that a test with several threads writes one line.
    static ENDING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _ending = ENDING.lock();
    let test = ["NEXTEST_BINARY_ID", "NEXTEST_TEST_NAME"].map(|name| std::env::var(name).unwrap_or_default()).join(" ");
    let mut file = File::options().create(true).append(true).open(path).expect("the list of skipped tests opens");
    file.write_all(format!("{reason}\t{test}\n").as_bytes()).expect("the list of skipped tests is writable");
    std::process::exit(0);
}

/// Lets `./dev test` skip the test on other systems than Linux, for example because it reads `/proc`.
pub fn needs_linux() {
    if !cfg!(target_os = "linux") {
        skip_if_allowed("they need Linux");
    }
}
