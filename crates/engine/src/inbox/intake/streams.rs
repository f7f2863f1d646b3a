//! Finds the place of a renamed Source in a stream. A position is saved under the name of its Source.

use queuebox_core::{
    Fault,
    ports::{Inbox, Record, source::RemovedReader},
};

use super::SourceConfig;

pub(super) async fn removed_readers(
    inbox: &dyn Inbox,
    config: &SourceConfig,
    stream: &str,
) -> Result<Vec<RemovedReader>, Fault> {
    let mut removed = Vec::new();
    if has_own_place(inbox, &config.name).await? {
        return Ok(removed);
    }
    for source in inbox.stream_readers(stream).await? {
        if !config.sources_of_relay.contains(&source) {
            removed.push(RemovedReader { position: inbox.record(Record::Position { source: &source }).await?, source });
        }
    }
    Ok(removed)
}

async fn has_own_place(inbox: &dyn Inbox, source: &str) -> Result<bool, Fault> {
    Ok(match inbox.record(Record::Stream { source }).await? {
        Some(stream) => !stream.is_empty(),
        // Releases up to 0.3 saved only the position.
        None => inbox.record(Record::Position { source }).await?.is_some(),
    })
}
