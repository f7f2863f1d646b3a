//! A set of messages that can fail together: a destination, a group, or a part of a broker.

use queuebox_core::Signal;

use super::{breaker::Breaker, limiter::Limiter};

/// After this many new messages in a row were rejected with the same status, the receiver is to blame and not the
/// messages. Its path may be wrong, or it may refuse our certificate.
const REJECTIONS_MAX: u32 = 20;

#[derive(Default)]
pub struct Scope {
    pub breaker: Breaker,
    pub limiter: Limiter,
    /// The status of the last rejections, and their number.
    rejections: (u16, u32),
}

impl Scope {
    /// Takes note of a failure, and returns whether it is the fault of the receiver.
    pub fn blames_receiver(&mut self, signal: Signal, is_first_attempt: bool) -> bool {
        let Signal::Rejected(status) = signal else { return signal != Signal::None };
        let earlier = if self.rejections.0 == status { self.rejections.1 } else { 0 };
        if is_first_attempt {
            self.rejections = (status, earlier.saturating_add(1));
        }
        earlier >= REJECTIONS_MAX
    }

    pub fn forget_rejections(&mut self) {
        self.rejections = Default::default();
    }
}
