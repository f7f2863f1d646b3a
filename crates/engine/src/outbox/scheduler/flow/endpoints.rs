//! What differs for the groups that are customers' endpoints.
//!
//! Other groups share one receiver. Endpoints share only this worker's places and memory, so their failures say nothing
//! about the destination, and only those that fail slowly can harm the others.

use std::time::Duration;

use super::{Flow, LineId};

/// A failure that takes longer than this keeps its place from other endpoints for too long.
pub const QUICK_FAILURE: Duration = Duration::from_secs(1);
/// This many endpoints with a backlog must begin to hang at the same time to take all places.
const SHARES: usize = 16;

impl Flow {
    pub fn has_endpoints(&self) -> bool {
        self.config.endpoints.is_some()
    }

    /// Whether the requests of a line are expected to keep their places until they time out.
    pub(super) fn may_hang(&self, id: LineId) -> bool {
        self.is_suspect(id) && !(self.has_endpoints() && self.groups[id.group].does_not_hang)
    }

    pub(super) fn is_hanging_endpoint(&self, id: LineId) -> bool {
        self.has_endpoints() && self.may_hang(id)
    }

    pub(super) fn endpoint_has_its_share(&self, id: LineId) -> bool {
        self.has_endpoints() && self.groups[id.group].scope.limiter.in_flight() >= self.ceiling.div_ceil(SHARES)
    }

    /// Whether the endpoint is why the messages of a line wait. More workers would not help them.
    pub fn waits_for_endpoint(&self, id: LineId) -> bool {
        self.endpoint_has_its_share(id) || (self.has_endpoints() && self.is_suspect(id))
    }
}
