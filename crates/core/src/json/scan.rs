//! One pass over a JSON text (RFC 8259): is it JSON, and can every database store it?

use jiter::{Jiter, JiterError, JiterErrorType, JsonErrorType, Peek};
use serde_json::value::RawValue;

/// What a text may be on the database at hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Deepest nesting: 100, on MariaDB 31 (contract 6.4).
    pub depth_max: u32,
    /// PostgreSQL prints `1e300` with all its digits. Such numbers may double a text, or add this many bytes if that is more.
    pub growth_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { depth_max: 100, growth_max: 1 << 20 }
    }
}

/// Why a text cannot be used. The sentences are answered to senders.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// Not JSON at all.
    #[error("invalid JSON: unexpected text at byte {offset}")]
    NotJson {
        /// Where it stops being JSON, counted from 0.
        offset: usize,
    },
    /// A string or name holds U+0000.
    #[error("JSON with the character U+0000 is not supported; remove it from the text")]
    Nul,
    /// A string or name holds half of a surrogate pair.
    #[error("JSON with an unpaired surrogate (\\ud800 to \\udfff) is not supported; write the whole pair")]
    LoneSurrogate,
    /// The parser reads no longer number.
    #[error("JSON with a number of more than 4300 digits is not supported; write it as a string")]
    LongNumber,
    /// Its numbers exceed [`Limits::growth_max`].
    #[error("the exponents of this JSON stand for more than {digits_max} digits; write such numbers as strings")]
    Exponents {
        /// The limit for this text.
        digits_max: usize,
    },
    /// Too many levels.
    #[error("JSON nested deeper than {depth_max} levels is not supported")]
    TooDeep {
        /// The limit.
        depth_max: u32,
    },
}

/// A value that is no container.
#[derive(Debug, Clone, Copy)]
pub enum Scalar<'a> {
    /// `null`
    Null,
    /// `true`, `false`
    Bool(bool),
    /// Its digits as written.
    Number(&'a str),
    /// A string, with its escapes resolved.
    Text(&'a str),
}

/// Is told what the scan meets, in order.
pub trait Sink {
    /// The name of the next value of the innermost object.
    fn name(&mut self, _name: &str) {}
    /// A value that is no container.
    fn scalar(&mut self, _value: Scalar<'_>) {}
    /// A container begins as the next value.
    fn open(&mut self, _is_object: bool) {}
    /// The innermost container ends.
    fn close(&mut self) {}
}

/// For callers that only want to know whether the text is usable.
impl Sink for () {}

/// Whether `text` is one JSON value, though perhaps none that can be stored.
pub fn is_json(text: &[u8]) -> bool {
    serde_json::from_slice::<&RawValue>(text).is_ok()
}

/// Walks over `text` and tells `sink` what it meets. That a text is no JSON wins over every other reason; of those the first
/// counts. After an error the sink has seen only a part.
///
/// # Errors
/// [`Unusable`] says why the text cannot be stored.
pub fn scan(text: &[u8], limits: Limits, sink: &mut impl Sink) -> Result<(), Unusable> {
    let text = str::from_utf8(text).map_err(|error| Unusable::NotJson { offset: error.valid_up_to() })?;
    let mut walk = Walk { text, parser: Jiter::new(text.as_bytes()), limits, growth: 0, sink };
    walk.document().map_err(|problem| end_of_json(text).map_or(problem, |offset| Unusable::NotJson { offset }))
}

/// Where a text stops being JSON, if it does. Unlike the walk, this passes over values that cannot be stored.
fn end_of_json(text: &str) -> Option<usize> {
    let error = serde_json::from_str::<&RawValue>(text).err()?;
    if error.is_eof() {
        return Some(text.len());
    }
    let lines_before: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    Some((lines_before + error.column()).saturating_sub(1))
}

/// The parser refuses two things that are JSON by the grammar.
impl From<JiterError> for Unusable {
    fn from(error: JiterError) -> Self {
        use JsonErrorType::{LoneLeadingSurrogateInHexEscape, NumberOutOfRange, UnexpectedEndOfHexEscape};
        match error.error_type {
            JiterErrorType::JsonError(NumberOutOfRange) => Self::LongNumber,
            JiterErrorType::JsonError(LoneLeadingSurrogateInHexEscape | UnexpectedEndOfHexEscape) => {
                Self::LoneSurrogate
            }
            _ => Self::NotJson { offset: error.index },
        }
    }
}

struct Walk<'a, S> {
    text: &'a str,
    parser: Jiter<'a>,
    limits: Limits,
    /// The bytes that the exponents so far add.
    growth: usize,
    sink: &'a mut S,
}

impl<S: Sink> Walk<'_, S> {
    fn document(&mut self) -> Result<(), Unusable> {
        let first = self.parser.peek()?;
        self.value(first, 0)?;
        Ok(self.parser.finish()?)
    }

    /// Reads the value that begins with `first`, within `depth` containers.
    fn value(&mut self, first: Peek, depth: u32) -> Result<(), Unusable> {
        let scalar = match first {
            Peek::Array | Peek::Object if depth >= self.limits.depth_max => {
                return Err(Unusable::TooDeep { depth_max: self.limits.depth_max });
            }
            Peek::Array => return self.array(depth + 1),
            Peek::Object => return self.object(depth + 1),
            Peek::Null => self.parser.known_null().map(|()| Scalar::Null)?,
            Peek::True | Peek::False => Scalar::Bool(self.parser.known_bool(first)?),
            Peek::String => Scalar::Text(storable(self.parser.known_str()?)?),
            _ => {
                let start = self.parser.current_index();
                let length = self.parser.known_number_bytes(first)?.len();
                let digits = &self.text[start..start + length];
                self.count_growth(digits)?;
                Scalar::Number(digits)
            }
        };
        self.sink.scalar(scalar);
        Ok(())
    }

    fn count_growth(&mut self, number: &str) -> Result<(), Unusable> {
        self.growth = self.growth.saturating_add(growth(number));
        let digits_max = self.limits.growth_max.max(self.text.len());
        if self.growth > digits_max { Err(Unusable::Exponents { digits_max }) } else { Ok(()) }
    }

    fn array(&mut self, depth: u32) -> Result<(), Unusable> {
        self.sink.open(false);
        let mut next = self.parser.known_array()?;
        while let Some(first) = next {
            self.value(first, depth)?;
            next = self.parser.array_step()?;
        }
        self.sink.close();
        Ok(())
    }

    fn object(&mut self, depth: u32) -> Result<(), Unusable> {
        self.sink.open(true);
        let mut next = self.parser.known_object()?;
        while let Some(name) = next {
            self.sink.name(storable(name)?);
            let first = self.parser.peek()?;
            self.value(first, depth)?;
            next = self.parser.next_key()?;
        }
        self.sink.close();
        Ok(())
    }
}

/// About how many bytes longer a number is without its exponent.
pub(super) fn growth(number: &str) -> usize {
    let Some(at) = number.bytes().position(|byte| matches!(byte, b'e' | b'E')) else { return 0 };
    let places = number[at + 1..].trim_start_matches(['+', '-']).parse().unwrap_or(usize::MAX);
    places.saturating_sub(number.len() - at)
}

fn storable(text: &str) -> Result<&str, Unusable> {
    if text.contains('\0') { Err(Unusable::Nul) } else { Ok(text) }
}

#[cfg(test)]
mod tests;
