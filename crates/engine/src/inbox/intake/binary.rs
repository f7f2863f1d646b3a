//! The row of a message whose Source stores bytes. Nothing is read from its body.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    headers,
    message::{Consumption, DeadCode, Format, NewInboxRow},
    ports::{Received, source::TOMBSTONE},
};

use super::{
    SourceIntake,
    body_format::CONTENT_TYPE,
    prepare::{Prepared, dead},
};
use crate::inbox::attributes::KEY_CHARACTERS_MAX;

impl SourceIntake {
    pub(super) async fn prepare_bytes(&self, mut received: Received) -> Prepared {
        let config = self.config();
        // Statements carry the bytes as text on some databases.
        if config.kind.is_broker() && self.is_too_large_to_wrap(&received) {
            return Prepared::TooLarge(Box::new(received));
        }
        let is_tombstone = received.undecodable.take_if(|reason| reason == TOMBSTONE).is_some();
        let declared = received.content_type.as_deref().or_else(|| headers::last(&received.headers, CONTENT_TYPE));
        let content_type = declared.map(str::trim).filter(|text| !text.is_empty());
        let usable = content_type.filter(|text| fits(text));
        let problem = received.undecodable.clone().or_else(|| {
            (usable != content_type)
                .then(|| format!("the content type must be at most {KEY_CHARACTERS_MAX} characters of ASCII"))
        });
        if let Some(problem) = problem.as_ref().filter(|_| !config.kind.is_broker()) {
            return self.bad_attribute(problem.clone());
        }
        let format = if is_tombstone { Format::Absent } else { Format::Bytes(usable.map(str::to_owned)) };
        let attributes = self.reader.read_headers(config, &received);
        let mut candidate = match self.with_attributes(&received, attributes).await {
            Prepared::Row(candidate) => candidate,
            refused => return refused,
        };
        set_format(&mut candidate.row, format);
        match problem.filter(|_| candidate.row.dead.is_none()) {
            Some(problem) => dead(candidate, DeadCode::Undecodable, &problem),
            None => Prepared::Row(candidate),
        }
    }
}

/// Makes the payload of a row bytes.
pub(super) fn set_format(row: &mut NewInboxRow, format: Format) {
    row.format = format;
    if row.consumption == Consumption::Pull {
        wrap_for_pull(row);
    }
}

fn fits(content_type: &str) -> bool {
    content_type.len() <= KEY_CHARACTERS_MAX && content_type.bytes().all(|byte| (b' '..=b'~').contains(&byte))
}

/// The published statements of pull workers return only `payload`. With bytes in another column, a worker that doesn't know
/// of it would finish the message without having seen them.
fn wrap_for_pull(row: &mut NewInboxRow) {
    let format = std::mem::take(&mut row.format);
    let bytes = (format != Format::Absent).then(|| BASE64.encode(&row.payload));
    row.payload = serde_json::json!({"contentType": format.content_type(), "payloadBase64": bytes}).to_string().into();
}
