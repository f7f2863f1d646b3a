//! `successWhen`: a response with a successful status must also meet a condition.

use async_trait::async_trait;
use http::response;
use queuebox_core::{Fault, Signal, redact::redact_with};

use super::{
    answer::{Kept, Rule},
    status_name,
};

/// A larger body is not judged. Each request in flight may hold this much.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;

/// The condition. This crate evaluates no expressions itself.
#[async_trait]
pub trait SuccessCondition: std::fmt::Debug + Send + Sync {
    /// Whether the response is a success, or why that cannot be said.
    async fn holds(&self, head: &response::Parts, body: &[u8]) -> Result<bool, String>;
}

/// Says why a response is no success.
pub(super) async fn judge(condition: &dyn SuccessCondition, head: &response::Parts, body: &Kept) -> Result<(), String> {
    let result = if body.is_cut {
        Err(format!("it has more than {} MiB", BODY_BYTES_MAX >> 20))
    } else if body.is_whole {
        condition.holds(head, &body.bytes).await
    } else {
        Err("the connection ended before the body".to_owned())
    };
    match result {
        Ok(true) => Ok(()),
        Ok(false) => Err("successWhen is false".to_owned()),
        Err(reason) => Err(format!("successWhen cannot judge the response ({reason})")),
    }
}

pub(super) fn fault(reason: &str, head: &response::Parts, mut body: Kept, rule: &Rule<'_>) -> Fault {
    /// The error of an expression can quote the body.
    const REASON_CHARS_MAX: usize = 300;
    let reason = redact_with(reason, &rule.secrets);
    let reason: String = reason.chars().filter(|it| !it.is_control()).take(REASON_CHARS_MAX).collect();
    body.is_cut |= body.bytes.len() > rule.keep();
    body.bytes.truncate(rule.keep());
    let shown = body.redacted(rule.body_bytes_max, &rule.secrets);
    Fault::transient("success_when", format!("{}, but {reason}: {shown}", status_name(head.status)))
        .with_signal(Signal::Rejected(head.status.as_u16()))
}
