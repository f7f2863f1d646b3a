//! One webhook, from its verified request to its response.

use queuebox_core::{
    ports::{Admission, Received, source::Refusal},
    settings::BodyMode,
};
use tokio::time::Instant;

use super::{
    SourceIntake,
    candidate::{Candidate, no_response},
};
use crate::inbox::observer::{InboxEvent, Rejection};

/// When a webhook was received, and when its response is due.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receipt {
    pub(super) at_us: i64,
    pub(super) deadline: Instant,
}

impl SourceIntake {
    /// The receipt of a webhook that arrives now.
    pub(super) fn receipt(&self) -> Receipt {
        Receipt { at_us: self.parts.ids.now_us(), deadline: Instant::now() + self.config.store_within }
    }

    /// Stores the messages of a webhook, or keeps the request if the Source refuses it.
    pub(super) async fn admit_webhook(&self, request: Received) -> Admission {
        let receipt = self.receipt();
        let admission = self.store_request(&request, receipt).await;
        if let Admission::Refused { kind, reason } = &admission {
            Box::pin(self.keep_refused(&request, *kind, reason, receipt)).await;
        }
        admission
    }

    /// Stores the messages of a webhook, and returns one response for all of them.
    pub(super) async fn store_request(&self, request: &Received, receipt: Receipt) -> Admission {
        // The filter sees the attributes of each CloudEvent. Other messages have the headers of their request.
        if self.config.settings.body_mode != BodyMode::CloudEvents && self.is_filtered(request) {
            return Admission::Filtered;
        }
        match self.config.settings.body_mode {
            BodyMode::Split | BodyMode::CloudEvents => Box::pin(self.store_elements(request.clone(), receipt)).await,
            BodyMode::Whole | BodyMode::Bytes => self.store_whole(request, false, receipt).await,
        }
    }

    /// Stores a request that is one message. `is_binary` says that it is a CloudEvent in binary mode.
    pub(super) async fn store_whole(&self, request: &Received, is_binary: bool, receipt: Receipt) -> Admission {
        match self.prepared(&request.body, Box::pin(self.prepare_element(request, is_binary))).await {
            Ok(candidate) => self.store_rows(vec![candidate], receipt).await.pop().unwrap_or_else(no_response),
            Err(admission) => admission,
        }
    }

    /// The result of `preparing`, or a refusal if `body` has crashed too many workers.
    pub(super) async fn prepared<T>(
        &self,
        body: &[u8],
        preparing: impl Future<Output = Result<T, Admission>>,
    ) -> Result<T, Admission> {
        self.unless_crashing(body, preparing).await.unwrap_or_else(|reason| {
            self.count(&InboxEvent::Rejected(Rejection::TransformFailed));
            Err(Admission::Refused { kind: Refusal::Transform, reason })
        })
    }

    pub(super) async fn store_rows(&self, mut candidates: Vec<Candidate>, receipt: Receipt) -> Vec<Admission> {
        let spans = self.spans(&mut candidates, Some(receipt.at_us));
        let admissions = self.late.store(candidates, receipt).await;
        self.conclude(spans, &admissions);
        admissions
    }
}
