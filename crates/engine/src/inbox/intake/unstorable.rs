//! Valid JSON that the database cannot hold, such as a string with U+0000. A replay stores it as bytes.

use bytes::Bytes;
use queuebox_core::{message::Format, ports::Received};

use super::{
    SourceIntake,
    binary::set_format,
    body_format::JSON,
    candidate::{Candidate, Role},
    prepare::Prepared,
};
use crate::{inbox::attributes::Attributes, json::Limits};

/// The walk over a text takes stack for each level.
const LENIENT: Limits = Limits { depth_max: 1_000, growth_max: usize::MAX };

impl SourceIntake {
    /// The attributes of a message, as far as its body lets them be read.
    pub(super) async fn read_leniently(&self, received: &Received) -> Attributes {
        let readable = Received { body: readable(&received.body), ..received.clone() };
        let read = self.reader.uncounted(&self.config).read_within(&self.config, &readable, LENIENT).await;
        read.unwrap_or_else(|_| self.reader.without_body(&self.config, received))
    }

    pub(super) async fn prepare_unstorable(&self, received: Received) -> Prepared {
        let attributes = self.read_leniently(&received).await;
        // A transform may be there to remove personal data, so the bytes must not go around it.
        if self.config.transform.is_some() {
            return self.with_attributes(&Received { body: readable(&received.body), ..received }, attributes).await;
        }
        let mut prepared = self.with_attributes(&received, attributes).await;
        if let Prepared::Row(candidate) = &mut prepared {
            store_as_bytes(candidate);
        }
        prepared
    }
}

/// Changes a message so that its JSON is stored as bytes. Returns false if it has no JSON to change.
pub(super) fn store_as_bytes(candidate: &mut Candidate) -> bool {
    let has_json = matches!(candidate.role, Role::Message) && candidate.row.format == Format::Json;
    if has_json {
        candidate.role = Role::JsonAsBytes;
        set_format(&mut candidate.row, Format::Bytes(Some(JSON.to_owned())));
    }
    has_json
}

/// A JSON text with U+FFFD instead of each U+0000 and each half of a surrogate pair that stands alone.
fn readable(json: &Bytes) -> Bytes {
    const ESCAPE: usize = br"\u0000".len();
    let unit_at = |at: usize| {
        let digits = json.get(at..at + ESCAPE)?.strip_prefix(br"\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut changed: Option<Vec<u8>> = None;
    let mut at = 0;
    while at < json.len() {
        at += match unit_at(at) {
            Some(0xd800..=0xdbff) if matches!(unit_at(at + ESCAPE), Some(0xdc00..=0xdfff)) => 2 * ESCAPE,
            Some(0 | 0xd800..=0xdfff) => {
                changed.get_or_insert_with(|| json.to_vec())[at..at + ESCAPE].copy_from_slice(br"\ufffd");
                ESCAPE
            }
            _ if json[at] == b'\\' => 2,
            _ => 1,
        };
    }
    changed.map_or_else(|| json.clone(), Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_characters_that_no_database_holds_are_replaced() {
        let given = r#"["a\u0000", "\\u0000", "\ud83d\ude00", "\uD83D\ud83d\ude00", "\ude00", "\u00e9"]"#;
        let wanted = r#"["a\ufffd", "\\u0000", "\ud83d\ude00", "\ufffd\ud83d\ude00", "\ufffd", "\u00e9"]"#;
        assert_eq!(readable(&given.into()), wanted);
    }
}
