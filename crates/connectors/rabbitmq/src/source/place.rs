//! Chooses where a source begins in a stream: at its own position, or at that of the Source that it replaces.

use queuebox_core::{Fault, ports::Intake};

use crate::stream::Position;

pub(super) enum Place {
    /// The source's own position, or the oldest message.
    Own(Option<Position>),
    /// The position of a Source that the Relay no longer has.
    Inherited {
        position: Position,
        from: String,
        /// No other removed Source has read the stream.
        is_certain: bool,
    },
}

impl Place {
    pub async fn find(intake: &dyn Intake, stream: &str) -> Result<Self, Fault> {
        let parse = |text: &Option<String>| text.as_deref().and_then(Position::parse);
        let offset = |position: &Option<Position>| position.as_ref().map(|it| it.offset);
        let own = parse(&intake.position().await?);
        let removed = intake.removed_readers(stream).await?;
        // Any of several may be the one that was renamed. Only the earliest position surely skips none of its messages.
        let earliest = removed.iter().map(|it| (parse(&it.position), &it.source)).min_by_key(|(it, _)| offset(it));
        Ok(match earliest {
            Some((Some(position), from)) if offset(&own) <= Some(position.offset) => {
                Self::Inherited { position, from: from.clone(), is_certain: removed.len() == 1 }
            }
            _ => Self::Own(own),
        })
    }

    pub fn position(&self) -> Option<&Position> {
        match self {
            Self::Own(position) => position.as_ref(),
            Self::Inherited { position, .. } => Some(position),
        }
    }

    /// Makes this the source's own place, and returns its position.
    pub async fn take(self, intake: &dyn Intake, stream: &str) -> Result<Option<Position>, Fault> {
        match self {
            Self::Own(position) => intake.save_stream(stream, None).await.map(|()| position),
            Self::Inherited { position, from, is_certain } => {
                intake.save_position(&position.text()).await?;
                intake.save_stream(stream, is_certain.then_some(&from)).await?;
                tracing::info!(stream, from, offset = position.offset, "going on at the position of a removed Source");
                Ok(Some(position))
            }
        }
    }
}
