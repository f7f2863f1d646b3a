//! `successWhen`: a response with a successful status must also meet a condition.

use async_trait::async_trait;
use http::response;
use hyper::body::{Body, Incoming};
use queuebox_core::{Fault, FaultCode, Signal, redact::redact_with};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{
    answer::{Kept, Rule, read_on},
    status_name,
};

/// A larger body is not judged.
const BODY_BYTES_MAX: usize = 1 << 20;
/// A body of this size never waits for memory, so slow and large responses do not delay ordinary ones.
const SMALL_BODY: usize = 16 << 10;
/// A body is in memory as it arrived, as the input of the condition, and as `$body`.
const COPIES: u64 = 3;

/// Bounds the bodies that are in memory at a time. The others wait in their connections.
#[derive(Debug)]
pub(super) struct ResponseMemory(Semaphore);

impl ResponseMemory {
    pub(super) fn new(bytes: u64) -> Self {
        Self(Semaphore::new((bytes / COPIES).clamp(BODY_BYTES_MAX as u64, 1 << 28) as usize))
    }

    /// Reads a body, which counts until the permit is dropped.
    pub(super) async fn read(&self, body: &mut Incoming) -> (Kept, Option<SemaphorePermit<'_>>) {
        let size = body.size_hint().upper().unwrap_or(u64::MAX).min(BODY_BYTES_MAX as u64);
        let mut start = read_on(body, Vec::new(), BODY_BYTES_MAX, SMALL_BODY).await;
        if start.is_whole || start.is_cut || start.bytes.len() < SMALL_BODY {
            return (start, None);
        }
        let permit = self.0.acquire_many(size as u32).await.ok();
        start.bytes.reserve_exact((size as usize).saturating_sub(start.bytes.len()));
        (read_on(body, start.bytes, BODY_BYTES_MAX, BODY_BYTES_MAX + 1).await, permit)
    }
}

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
        condition.holds(head, body.bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body.bytes)).await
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
    let (is_too_large, signal) = (body.is_cut, Signal::Rejected(head.status.as_u16()));
    body.is_cut |= body.bytes.len() > rule.keep();
    body.bytes.truncate(rule.keep());
    let shown = body.redacted(rule.body_bytes_max, &rule.secrets);
    let status = status_name(head.status);
    let fault = Fault::transient(FaultCode::SuccessWhen, format!("{status}, but {reason}: {shown}"))
        .summarized(format!("{status}, but the response does not meet successWhen"));
    Fault { is_too_large, signal, status: Some(head.status.as_u16()), ..fault }
}
