//! Finds the messages of an aggregate in a body that was kept as it came, so that `queuebox erase` can remove them.

use bytes::Bytes;
use queuebox_core::{headers, ports::Received, settings::BodyMode};

use super::{
    SourceIntake,
    body_format::{CONTENT_TYPE, JSON, without_byte_order_mark},
    cloud_event,
    prepare::wrapped,
    split::Split,
};

/// The result of a search.
pub struct KeptBody {
    pub found: Found,
    /// It has messages whose aggregate id cannot be read.
    pub has_unknown_keys: bool,
    /// What stays of it contains the aggregate id. So a corrected Source may read it as a message of that aggregate.
    pub mentions_key: bool,
}

/// What of a body belongs to the aggregate.
pub enum Found {
    Nothing,
    /// Some elements of a batch. `remaining` is the payload of the dead letter without them.
    Part {
        remaining: String,
    },
    All,
}

impl SourceIntake {
    pub(super) async fn search(&self, mut request: Received, aggregate_id: &str) -> KeptBody {
        let body = without_byte_order_mark(request.body.clone());
        let split = match self.config.settings.body_mode {
            BodyMode::CloudEvents if cloud_event::is_binary(&request) => Split::Whole,
            BodyMode::Split | BodyMode::CloudEvents => self.split_body(&body),
            BodyMode::Whole | BodyMode::Bytes => Split::Whole,
        };
        let elements = if let Split::Elements(elements) = split {
            headers::set(&mut request.headers, CONTENT_TYPE, JSON);
            elements
        } else {
            vec![body.clone()]
        };
        let mut others = Vec::new();
        let mut has_unknown_keys = false;
        for element in &elements {
            request.body = element.clone();
            let key = self.identify(&request).await.aggregate_id;
            has_unknown_keys |= key.is_none();
            if key.as_deref() != Some(aggregate_id) {
                others.push(&element[..]);
            }
        }
        let found = match others.len() {
            count if count == elements.len() => Found::Nothing,
            0 => Found::All,
            _ => Found::Part {
                remaining: String::from_utf8_lossy(&wrapped(&only(&others, &elements, &body))).into_owned(),
            },
        };
        let bare_id = aggregate_id.strip_prefix(&self.config.settings.aggregate_id_prefix).unwrap_or(aggregate_id);
        let mentions_key = match &found {
            Found::Nothing => has_word(&String::from_utf8_lossy(&body), bare_id),
            Found::Part { remaining } => has_word(remaining, bare_id),
            Found::All => false,
        };
        KeptBody { found, has_unknown_keys, mentions_key }
    }
}

fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric) && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

/// Returns `body` with only the `kept` ones of its `elements`, which are two or more slices of it.
fn only(kept: &[&[u8]], elements: &[Bytes], body: &[u8]) -> Vec<u8> {
    let start = |place: usize| elements[place].as_ptr().addr() - body.as_ptr().addr();
    let end = |place: usize| start(place) + elements[place].len();
    let separator = &body[end(0)..start(1)];
    [&body[..start(0)], &kept.join(separator), &body[end(elements.len() - 1)..]].concat()
}
