//! The inbox as a broker source sees it: when it may take messages, and which of them it may acknowledge.

use std::time::Duration;

use queuebox_core::{
    Fault, FaultCode,
    ports::{Admission, Intake, Received},
    redact::redact,
    retry::Backoff,
};
use tokio::time::{sleep, timeout};

/// An insert that takes longer waits for something.
const SLOW: Duration = Duration::from_secs(3);

/// Returns once the inbox accepts inserts. Until then `down` is told why it does not.
///
/// A broker may count deliveries and drop a message at a limit, so a worker that cannot store must not take any.
pub async fn until_writable(intake: &dyn Intake, down: impl Fn(&str)) {
    let say = |reason: &str| {
        tracing::warn!(reason = %redact(reason), "taking no messages from the broker until the inbox is writable");
        down(&format!("taking no messages until the inbox is writable: {reason}"));
    };
    let mut backoff = Backoff::connecting();
    loop {
        let mut proof = intake.prove_writable();
        let result = match timeout(SLOW, &mut proof).await {
            Ok(result) => result,
            Err(_) => {
                say("the database does not respond to an insert; another transaction may hold a lock on the table");
                proof.await
            }
        };
        let Err(fault) = result else { return };
        say(&fault.detail);
        sleep(backoff.pause()).await;
    }
}

/// Like [`Intake::admit`], but keeps trying while the inbox is down as a whole, and tells `down` why. A message that was
/// given back instead would use up the deliveries that its broker allows.
pub async fn admit_through_outage<M>(
    intake: &dyn Intake,
    messages: &[M],
    received: impl Fn(&M) -> Received,
    down: impl Fn(&str),
) -> Vec<Admission> {
    let mut admissions = intake.admit(messages.iter().map(&received).collect()).await;
    let mut backoff = Backoff::storing();
    while let Some(fault) = inbox_outage(intake, &admissions).await {
        down(&format!("cannot store a message: {fault}"));
        sleep(backoff.pause()).await;
        until_writable(intake, &down).await;
        let failed: Vec<usize> =
            (0..admissions.len()).filter(|at| matches!(admissions[*at], Admission::Failed(_))).collect();
        let again = failed.iter().map(|at| received(&messages[*at])).collect();
        for (admission, at) in intake.admit(again).await.into_iter().zip(failed) {
            admissions[at] = admission;
        }
    }
    admissions
}

/// The fault of a message that was not stored because the inbox is down as a whole. `None` if all are stored, or if the
/// others may have failed for reasons of their own.
pub async fn inbox_outage(intake: &dyn Intake, admissions: &[Admission]) -> Option<Fault> {
    let faults: Vec<Fault> = admissions.iter().filter_map(|admission| not_stored(Some(admission.clone()))).collect();
    // The proof inserts no row, so it succeeds on a full disk. MySQL then lets inserts wait instead of failing them.
    let is_full =
        |fault: &&Fault| matches!(fault.code, FaultCode::Resources | FaultCode::DiskFull | FaultCode::Timeout);
    if let Some(fault) = faults.iter().find(is_full) {
        return Some(fault.clone());
    }
    let first = faults.into_iter().next()?;
    intake.prove_writable().await.is_err().then_some(first)
}

/// Why a message must not be acknowledged, given the result of the intake for it.
pub fn not_stored(admission: Option<Admission>) -> Option<Fault> {
    match admission {
        Some(Admission::Stored(_) | Admission::Duplicate | Admission::Filtered | Admission::Split { .. }) => None,
        Some(Admission::Failed(fault)) => Some(fault),
        Some(Admission::Refused { reason, .. }) => {
            Some(Fault::transient("refused", reason).summarized("the Source has refused it"))
        }
        None => Some(Fault::transient("intake", "the intake returned fewer results than messages")),
    }
}
