//! What the result of an attempt writes into its row.

use std::time::Duration;

use queuebox_core::{
    Class, Fault,
    attempts::{FailedAttempt, success_line},
    message::DeadCode,
    ports::outbox::Outcome,
    redact::redact,
};

use crate::config::DestinationConfig;

/// What becomes of a row that has failed after `attempt` earlier failures. An outage costs it only its first attempt.
pub fn outcome_of(
    fault: &Fault,
    is_outage: bool,
    attempt: i32,
    max_attempts: i32,
    delay: impl FnOnce() -> Duration,
) -> Outcome {
    let delay_us = || i64::try_from(delay().as_micros()).unwrap_or(i64::MAX);
    let dead = |code: DeadCode, why: &str| Outcome::Dead { error: code.because(why), counted: true };
    match fault.class {
        Class::NotConnected => Outcome::Release,
        _ if is_outage && attempt > 0 => Outcome::Postpone { delay_us: delay_us(), error: redact(fault.whole()) },
        // A row without any attempt would look like a scheduled one, which later messages of its key overtake.
        _ if is_outage => Outcome::Retry { delay_us: delay_us(), error: redact(fault.whole()) },
        Class::Refused => dead(DeadCode::Refused, fault.whole()),
        _ if attempt.saturating_add(1) >= max_attempts => dead(DeadCode::Attempts, fault.whole()),
        _ => Outcome::Retry { delay_us: delay_us(), error: redact(fault.whole()) },
    }
}

/// The line of an attempt that has just failed.
pub fn failed_attempt(fault: &Fault, took: Duration, to: &DestinationConfig) -> String {
    let attempt = if to.endpoints.is_some() { FailedAttempt::at_endpoint } else { FailedAttempt::new };
    attempt(began_us(took), milliseconds(took), fault).line()
}

/// The line of an attempt that has just succeeded.
pub fn successful_attempt(status: u16, took: Duration) -> String {
    success_line(began_us(took), milliseconds(took), status)
}

/// When an attempt began that has just ended. That is only shown to users, so the worker's clock is good enough.
fn began_us(took: Duration) -> i64 {
    jiff::Timestamp::now().as_microsecond() - i64::try_from(took.as_micros()).unwrap_or_default()
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
