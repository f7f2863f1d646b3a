//! Stores the messages of a webhook whose body is not simply the message: `http.split` and `http.cloudEvents`.
//!
//! Invariants:
//! - Every element is checked and transformed before one is stored. Then one transaction stores them all, in order.
//!   Only with `invalidElements: DeadLetter` is a batch that the database refuses stored in parts.
//! - The rows of a request fit into one flush, and a source holds those of a few requests only: each row repeats the
//!   headers, so rows can be far larger than the body that the data port has counted.

use std::borrow::Cow;

use bytes::Bytes;
use queuebox_core::{
    headers,
    ports::{Admission, Received, source::Refusal},
    settings::BodyMode,
};

use super::{
    SourceIntake,
    admissions::weight,
    body_format::{CONTENT_TYPE, JSON, without_byte_order_mark},
    candidate::Candidate,
    cloud_event,
    prepare::Prepared,
    split::{ELEMENTS_MAX, Split, split},
    webhook::Receipt,
};
use crate::{
    inbox::observer::{InboxEvent, Rejection},
    json::growth_of,
};

/// Requests with several elements that one source prepares and stores at the same time.
pub(super) const REQUESTS_AT_ONCE: usize = 3;

impl SourceIntake {
    /// One answer for the whole request.
    pub(super) async fn store_elements(&self, mut request: Received, receipt: Receipt) -> Admission {
        request.body = without_byte_order_mark(request.body);
        let is_binary = self.config.settings.body_mode == BodyMode::CloudEvents && cloud_event::is_binary(&request);
        let elements = match if is_binary { Split::Whole } else { self.split_body(&request.body) } {
            Split::Elements(elements) => elements,
            Split::TooMany => return self.too_large(&format!("more than {ELEMENTS_MAX} elements")),
            Split::Whole => return self.store_whole(&request, is_binary, receipt).await,
        };
        // This needs no time limit: each request that is ahead gives up its turn at its own, earlier deadline.
        let _turn = if elements.len() > 1 { self.unpacking.acquire().await.ok() } else { None };
        let count = elements.len();
        let body = request.body.clone();
        match self.prepared(&body, Box::pin(self.prepare_elements(request, elements))).await {
            Ok(rows) => summary(count, self.store_rows(rows, receipt).await),
            Err(admission) => admission,
        }
    }

    /// Finds the elements of a body. One that has no array at `splitPath` is a single message.
    pub(super) fn split_body(&self, body: &Bytes) -> Split {
        let Some(path) = &self.config.split_path else { return split(body) };
        let array = path.array_in(body);
        self.reader.report(&self.config, "http.splitPath", array.is_some());
        array.map_or(Split::Whole, |array| split(&body.slice_ref(array)))
    }

    /// The rows of the elements that the filter takes, or the answer that refuses the request.
    async fn prepare_elements(&self, mut request: Received, elements: Vec<Bytes>) -> Result<Vec<Candidate>, Admission> {
        headers::set(&mut request.headers, CONTENT_TYPE, JSON);
        let bytes_max = super::AdmissionLimits::default().flush_bytes_max;
        let (mut rows, mut bytes) = (Vec::with_capacity(elements.len()), 0);
        for (number, body) in (1..).zip(elements) {
            tokio::task::coop::consume_budget().await;
            let message_id = request.message_id.as_ref().map(|id| format!("{id}:{number}"));
            let element = Received { body, message_id, ..request.clone() };
            let prepared = match self.prepare_element(&element, false).await {
                Err(Admission::Refused { reason, .. }) if self.config.settings.keeps_invalid_elements => {
                    Ok(self.invalid_element(&element, &reason))
                }
                prepared => prepared,
            };
            match prepared {
                Ok(candidate) => {
                    bytes += weight(&candidate.row) + growth_of(&candidate.row.payload);
                    rows.push(candidate);
                }
                Err(Admission::Filtered) => {}
                Err(Admission::Refused { kind, reason }) => {
                    return Err(Admission::Refused { kind, reason: format!("Element {number}: {reason}") });
                }
                Err(admission) => return Err(admission),
            }
            if rows.len() > 1 && bytes > bytes_max {
                return Err(self.too_large(&format!(
                    "more than {bytes_max} bytes with the headers of each element and the digits of its exponents"
                )));
            }
        }
        Ok(rows)
    }

    pub(super) async fn prepare_element(&self, element: &Received, is_binary: bool) -> Result<Candidate, Admission> {
        let mut element = Cow::Borrowed(element);
        if self.config.settings.body_mode == BodyMode::CloudEvents {
            let packed = element.into_owned();
            let event = if is_binary { cloud_event::binary(packed) } else { cloud_event::structured(packed) };
            element = Cow::Owned(event.map_err(|reason| self.refusal(Refusal::BadAttribute, reason))?);
            if self.is_filtered(&element) {
                return Err(Admission::Filtered);
            }
        }
        match self.prepare_unfiltered(element).await {
            Prepared::Row(row) => Ok(*row),
            Prepared::Answered(admission) => Err(admission),
            // Only messages of brokers are stored in parts.
            Prepared::TooLarge(_) => Err(self.too_large("an element that is too large")),
        }
    }

    fn too_large(&self, what: &str) -> Admission {
        self.refusal(Refusal::TooLarge, format!("Request has {what}; send smaller batches"))
    }

    fn refusal(&self, kind: Refusal, reason: String) -> Admission {
        self.count(&InboxEvent::Rejected(Rejection::ExtractionFailed));
        Admission::Refused { kind, reason }
    }
}

/// The answer for a request of `count` elements, from the answers for those that the filter took.
fn summary(count: usize, admissions: Vec<Admission>) -> Admission {
    let (mut stored, mut duplicates) = (0, 0);
    for admission in admissions {
        match admission {
            Admission::Stored(_) => stored += 1,
            Admission::Duplicate => duplicates += 1,
            failed => return failed,
        }
    }
    Admission::Split { stored, duplicates, filtered: count - stored - duplicates }
}
