use std::{error::Error, fmt};

/// Any error. Every error type becomes one with `?`.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// What a handler returns. An error rolls back everything that the handler wrote, and the message is tried again later.
pub type HandlerResult = Result<(), BoxError>;

/// The error of a handler that gives up on its message at once.
///
/// ```
/// use queuebox_inbox::{DeadLetter, HandlerResult, Message};
///
/// fn check(message: &Message) -> HandlerResult {
///     let order: u64 = message.json().map_err(DeadLetter::new)?;
///     if order == 0 {
///         return Err(DeadLetter::new("there is no order 0").into());
///     }
///     Ok(())
/// }
/// # let mut message = Message::default();
/// # message.payload = "0".into();
/// # assert_eq!(check(&message).unwrap_err().to_string(), "there is no order 0");
/// ```
#[derive(Debug)]
pub struct DeadLetter(Reason);

/// Stands among the causes of a [`DeadLetter`], since libraries such as `anyhow` hide the outermost error.
#[derive(Debug)]
struct Reason(BoxError);

impl DeadLetter {
    /// Gives up because of this error or text.
    pub fn new(reason: impl Into<BoxError>) -> Self {
        Self(Reason(reason.into()))
    }

    pub(crate) fn is_in(error: &(dyn Error + 'static)) -> bool {
        let mut next = Some(error);
        while let Some(error) = next {
            if error.is::<Self>() || error.is::<Reason>() {
                return true;
            }
            next = error.source();
        }
        false
    }
}

impl fmt::Display for DeadLetter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for DeadLetter {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for Reason {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

/// A statement of the worker has reached its deadline.
#[derive(Debug)]
pub(crate) struct NoResponse;

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the database did not respond in time")
    }
}

impl Error for NoResponse {}

/// An option of an [`InboxWorker`](crate::InboxWorker) that cannot be used. Its text names the option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidOption(pub(crate) String);

impl fmt::Display for InvalidOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for InvalidOption {}

/// Why a message was not written to the outbox.
#[derive(Debug)]
#[non_exhaustive]
pub enum PublishError {
    /// The topic is empty.
    NoTopic,
    /// The payload cannot be written as JSON.
    Payload(serde_json::Error),
    /// The database refused the message. Roll your transaction back.
    Database(BoxError),
    /// The name of the schema is invalid.
    Schema(InvalidOption),
}

impl fmt::Display for PublishError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTopic => f.write_str("topic: required"),
            Self::Payload(_) => f.write_str("payload: cannot be written as JSON"),
            Self::Database(_) => f.write_str("cannot write to the outbox"),
            Self::Schema(error) => error.fmt(f),
        }
    }
}

impl Error for PublishError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            Self::NoTopic | Self::Schema(_) => None,
            Self::Payload(error) => Some(error),
            Self::Database(error) => Some(&**error),
        }
    }
}
