//! Stores a broker message that is too large for the memory of the worker.
//!
//! One insert needs several copies of its payload, so it would end every worker. Left at the broker, the message would
//! block those behind it. So it is stored in parts, one after the other, and each part is a dead letter.

use queuebox_core::{
    headers,
    message::DeadCode,
    ports::{Admission, Received},
};

use super::{
    SourceIntake,
    candidate::Role,
    prepare::{in_base64, unread_key},
};
use crate::{
    inbox::{
        attributes::{Attributes, stored_headers},
        observer::Arrival,
    },
    json,
};

/// The same in every worker, so that the parts of a message that comes again are duplicates.
const PART_BYTES: usize = 1 << 20;

impl SourceIntake {
    pub(super) fn is_too_large(&self, received: &Received) -> bool {
        self.config.kind.is_broker() && (received.body.len() > self.body_max() || has_large_headers(received))
    }

    /// A body that is not JSON is copied twice more, and grows.
    pub(super) fn is_too_large_to_wrap(&self, received: &Received) -> bool {
        received.body.len() > (self.body_max() / 3).max(PART_BYTES)
    }

    fn body_max(&self) -> usize {
        usize::try_from(self.config.expression_bounds.memory.payload_max()).unwrap_or(usize::MAX)
    }

    /// Fails unless all parts are stored.
    pub(super) async fn store_in_parts(&self, received: Received) -> Admission {
        let key = unread_key(&self.config, &received);
        let headers = json::object_of_strings(&stored_headers(&received));
        let problem = if has_large_headers(&received) {
            format!("the headers have more than {} MiB: send smaller ones", headers::BYTES_MAX >> 20)
        } else {
            format!(
                "the body has {} bytes, too many for the memory limit of the worker: raise that and publish the \
                 message again, or send a reference instead of the data",
                received.body.len()
            )
        };
        let mut answer = Admission::Duplicate;
        for (name, bytes) in [("headers", headers.as_bytes()), ("body", &received.body[..])] {
            let count = bytes.len().div_ceil(PART_BYTES);
            for (number, part) in (1..).zip(bytes.chunks(PART_BYTES)) {
                let key = format!("{key}:{name}:{number:04}");
                let mut part = self.row(&Received::default(), key, Attributes::default(), in_base64(part));
                let reason = format!("{problem}. This is part {number} of {count} of its {name}");
                part.role = Role::Part;
                part.row.dead = Some(DeadCode::NotJson.because(&reason));
                match self.store(vec![*part], Vec::new()).await.pop() {
                    Some(Admission::Duplicate) => {}
                    Some(stored @ Admission::Stored(_)) => answer = stored,
                    Some(failed) => return failed,
                    None => {
                        return Admission::Failed(queuebox_core::Fault::transient("admit", "a part was not stored"));
                    }
                }
            }
        }
        self.writer.arrived(if answer == Admission::Duplicate { Arrival::Repeat } else { Arrival::DeadLetter });
        answer
    }
}

fn has_large_headers(received: &Received) -> bool {
    received.headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > headers::BYTES_MAX
}
