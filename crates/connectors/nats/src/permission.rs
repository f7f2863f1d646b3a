//! A permission that the NATS user lacks. The server sends no response to a forbidden request, only an error of the
//! connection that names the subject.

use std::fmt;

/// What all acknowledgements of JetStream begin with.
pub(crate) const ACK_PREFIX: &str = "$JS.ACK.";
/// The subject of an acknowledgement ends with this many numbers of its message.
const ACK_NUMBERS: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Denied {
    Publish(String),
    /// The connector subscribes only to the subjects on which it gets responses.
    Subscribe,
}

impl Denied {
    /// Reads `Permissions Violation for Publish to "subject"`, or the same for a subscription.
    pub(crate) fn parse(error: &str) -> Option<Self> {
        let (action, rest) = error.split_once('"')?;
        let subject = unquote(rest)?;
        match action.to_ascii_lowercase().as_str() {
            "permissions violation for publish to " => Some(Self::Publish(subject)),
            "permissions violation for subscription to " => Some(Self::Subscribe),
            _ => None,
        }
    }

    /// Whether it leaves this request to the JetStream API without a response, in any domain.
    pub(crate) fn stops(&self, request: &str) -> bool {
        match self {
            Self::Publish(subject) => subject.starts_with("$JS.") && subject.contains(request),
            Self::Subscribe => true,
        }
    }
}

/// Reads up to the closing quote. The server escapes a subject as Go does, and no subject has a control character.
fn unquote(text: &str) -> Option<String> {
    let (mut characters, mut subject) = (text.chars(), String::new());
    loop {
        subject.push(match characters.next()? {
            '"' => return Some(subject),
            '\\' => match characters.next()? {
                kind @ ('u' | 'U') => {
                    let digits: String = characters.by_ref().take(if kind == 'u' { 4 } else { 8 }).collect();
                    char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?
                }
                escaped => escaped,
            },
            plain => plain,
        });
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Publish(subject) if subject.starts_with(ACK_PREFIX) => {
                let of_durable = subject.rsplitn(ACK_NUMBERS + 1, '.').last().unwrap_or(subject);
                write!(f, "the NATS user needs the permission to publish to {of_durable}.>")
            }
            Self::Publish(subject) => write!(f, "the NATS user needs the permission to publish to {subject}"),
            Self::Subscribe => f.write_str("the NATS user needs the permission to subscribe to _INBOX.>"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_is_read_from_the_servers_words() {
        let publish = Some(Denied::Publish("a.b".to_owned()));
        assert_eq!(Denied::parse("Permissions Violation for Publish to \"a.b\""), publish);
        assert_eq!(Denied::parse("permissions violation for publish to \"a.b\" using x"), publish);
        assert_eq!(Denied::parse("Permissions Violation for Subscription to \"a.b\""), Some(Denied::Subscribe));
        assert_eq!(Denied::parse("Permissions Violation for Publish with Reply of \"a.b\""), None);
    }
}
