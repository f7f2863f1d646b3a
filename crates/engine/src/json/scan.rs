//! One pass over a JSON text (RFC 8259): is it JSON, and can every database store it?

use std::borrow::Cow;

/// What a text may be on the database at hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Deepest nesting: 100, on MariaDB 31 (contract 6.4).
    pub depth_max: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { depth_max: 100 }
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
    /// Too many levels.
    #[error("JSON nested deeper than {depth_max} levels is not supported")]
    TooDeep {
        /// The limit.
        depth_max: u32,
    },
}

/// The inside of a JSON string, as written.
#[derive(Debug, Clone, Copy)]
pub struct Text<'a> {
    raw: &'a str,
    escaped: bool,
}

impl<'a> Text<'a> {
    /// The text with its escapes resolved. Borrowed when there are none.
    pub fn decoded(self) -> Cow<'a, str> {
        if self.escaped { Cow::Owned(unescape(self.raw)) } else { Cow::Borrowed(self.raw) }
    }

    /// Is it this text?
    pub fn is(self, other: &str) -> bool {
        if self.escaped { unescape(self.raw) == other } else { self.raw == other }
    }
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
    /// A string.
    Text(Text<'a>),
}

/// Is told what the scan meets, in order.
pub trait Sink<'a> {
    /// The name of the next value of the innermost object.
    fn name(&mut self, name: Text<'a>);
    /// A value.
    fn scalar(&mut self, value: Scalar<'a>);
    /// A container begins as the next value.
    fn open(&mut self, is_object: bool);
    /// The innermost container ends.
    fn close(&mut self, is_object: bool);
}

/// A sink for who only wants to know whether the text is usable.
impl Sink<'_> for () {
    fn name(&mut self, _: Text<'_>) {}
    fn scalar(&mut self, _: Scalar<'_>) {}
    fn open(&mut self, _: bool) {}
    fn close(&mut self, _: bool) {}
}

/// Walks over `text` and tells `sink` what it meets. That a text is no JSON wins over every other reason; of those the first
/// counts. After an error the sink has seen only a part.
///
/// # Errors
/// [`Unusable`] says why the text cannot be stored.
pub fn scan<'a>(text: &'a [u8], limits: Limits, sink: &mut impl Sink<'a>) -> Result<(), Unusable> {
    let text = std::str::from_utf8(text).map_err(|error| Unusable::NotJson { offset: error.valid_up_to() })?;
    let mut scanner = Scanner { text, bytes: text.as_bytes(), at: 0, limits, problem: None, objects: Vec::new() };
    match scanner.document(sink) {
        Err(NotJson) => Err(Unusable::NotJson { offset: scanner.at }),
        Ok(()) => scanner.problem.map_or(Ok(()), Err),
    }
}

struct NotJson;

struct Scanner<'a> {
    text: &'a str,
    bytes: &'a [u8],
    at: usize,
    limits: Limits,
    problem: Option<Unusable>,
    /// The open containers: is it an object?
    objects: Vec<bool>,
}

impl<'a> Scanner<'a> {
    fn document(&mut self, sink: &mut impl Sink<'a>) -> Result<(), NotJson> {
        loop {
            self.blanks();
            let container_opened = self.value(sink)?;
            if container_opened {
                continue;
            }
            if !self.after_value(sink)? {
                return if self.at == self.bytes.len() { Ok(()) } else { Err(NotJson) };
            }
        }
    }

    /// One value, or the beginning of a container that is not empty (`true`): its first value is next.
    fn value(&mut self, sink: &mut impl Sink<'a>) -> Result<bool, NotJson> {
        match self.peek() {
            Some(b'{') => self.open(true, b'}', sink),
            Some(b'[') => self.open(false, b']', sink),
            Some(b'"') => {
                let text = self.string()?;
                sink.scalar(Scalar::Text(text));
                Ok(false)
            }
            Some(b'-' | b'0'..=b'9') => {
                let digits = self.number()?;
                sink.scalar(Scalar::Number(digits));
                Ok(false)
            }
            Some(b't') => self.word("true", Scalar::Bool(true), sink),
            Some(b'f') => self.word("false", Scalar::Bool(false), sink),
            Some(b'n') => self.word("null", Scalar::Null, sink),
            _ => Err(NotJson),
        }
    }

    fn open(&mut self, is_object: bool, end: u8, sink: &mut impl Sink<'a>) -> Result<bool, NotJson> {
        self.at += 1;
        sink.open(is_object);
        self.objects.push(is_object);
        if self.objects.len() > self.limits.depth_max as usize {
            self.note(Unusable::TooDeep { depth_max: self.limits.depth_max });
        }
        self.blanks();
        if self.peek() == Some(end) {
            self.at += 1;
            self.objects.pop();
            sink.close(is_object);
            return Ok(false);
        }
        if is_object {
            self.member_name(sink)?;
        }
        Ok(true)
    }

    /// What stands behind a value: the end of containers, then a comma (`true`: a value is next) or the end of the text.
    fn after_value(&mut self, sink: &mut impl Sink<'a>) -> Result<bool, NotJson> {
        loop {
            self.blanks();
            let Some(&is_object) = self.objects.last() else { return Ok(false) };
            match (self.peek(), is_object) {
                (Some(b','), _) => {
                    self.at += 1;
                    if is_object {
                        self.blanks();
                        self.member_name(sink)?;
                    }
                    return Ok(true);
                }
                (Some(b'}'), true) | (Some(b']'), false) => {
                    self.at += 1;
                    self.objects.pop();
                    sink.close(is_object);
                }
                _ => return Err(NotJson),
            }
        }
    }

    fn member_name(&mut self, sink: &mut impl Sink<'a>) -> Result<(), NotJson> {
        if self.peek() != Some(b'"') {
            return Err(NotJson);
        }
        let name = self.string()?;
        sink.name(name);
        self.blanks();
        if self.peek() != Some(b':') {
            return Err(NotJson);
        }
        self.at += 1;
        Ok(())
    }

    fn string(&mut self) -> Result<Text<'a>, NotJson> {
        self.at += 1;
        let start = self.at;
        let mut escaped = false;
        loop {
            match self.peek() {
                Some(b'"') => {
                    let raw = &self.text[start..self.at];
                    self.at += 1;
                    return Ok(Text { raw, escaped });
                }
                Some(b'\\') => {
                    escaped = true;
                    self.escape()?;
                }
                None | Some(0..=0x1f) => return Err(NotJson),
                Some(_) => self.at += 1,
            }
        }
    }

    fn escape(&mut self) -> Result<(), NotJson> {
        self.at += 1;
        match self.peek() {
            Some(b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't') => {
                self.at += 1;
                Ok(())
            }
            Some(b'u') => {
                self.at += 1;
                match self.unit()? {
                    0 => self.note(Unusable::Nul),
                    0xdc00..=0xdfff => self.note(Unusable::LoneSurrogate),
                    0xd800..=0xdbff => self.second_half()?,
                    _ => {}
                }
                Ok(())
            }
            _ => Err(NotJson),
        }
    }

    /// The low surrogate that has to follow a high one. Anything else is left to be read as what it is.
    fn second_half(&mut self) -> Result<(), NotJson> {
        let behind = self.at;
        if self.bytes[behind..].starts_with(b"\\u") {
            self.at += 2;
            if (0xdc00..=0xdfff).contains(&self.unit()?) {
                return Ok(());
            }
            self.at = behind;
        }
        self.note(Unusable::LoneSurrogate);
        Ok(())
    }

    fn unit(&mut self) -> Result<u16, NotJson> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.peek().and_then(|byte| char::from(byte).to_digit(16)).ok_or(NotJson)?;
            unit = unit << 4 | digit as u16;
            self.at += 1;
        }
        Ok(unit)
    }

    fn number(&mut self) -> Result<&'a str, NotJson> {
        let start = self.at;
        if self.peek() == Some(b'-') {
            self.at += 1;
        }
        match self.peek() {
            Some(b'0') => self.at += 1,
            _ => self.digits()?,
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if let Some(b'e' | b'E') = self.peek() {
            self.at += 1;
            if let Some(b'+' | b'-') = self.peek() {
                self.at += 1;
            }
            self.digits()?;
        }
        Ok(&self.text[start..self.at])
    }

    /// One digit or more.
    fn digits(&mut self) -> Result<(), NotJson> {
        let start = self.at;
        while let Some(b'0'..=b'9') = self.peek() {
            self.at += 1;
        }
        if self.at > start { Ok(()) } else { Err(NotJson) }
    }

    fn word(&mut self, word: &str, value: Scalar<'a>, sink: &mut impl Sink<'a>) -> Result<bool, NotJson> {
        if !self.bytes[self.at..].starts_with(word.as_bytes()) {
            return Err(NotJson);
        }
        self.at += word.len();
        sink.scalar(value);
        Ok(false)
    }

    fn blanks(&mut self) {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.peek() {
            self.at += 1;
        }
    }

    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    fn note(&mut self, problem: Unusable) {
        self.problem.get_or_insert(problem);
    }
}

/// Resolves the escapes of a string that [`scan`] has read. Half a surrogate pair becomes U+FFFD; such a text is
/// refused at the end of its scan.
fn unescape(raw: &str) -> String {
    let mut out = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        let escape = rest.as_bytes().get(at + 1).copied().unwrap_or(b'\\');
        let mut used = at + 2;
        match escape {
            b'b' => out.push('\u{8}'),
            b'f' => out.push('\u{c}'),
            b'n' => out.push('\n'),
            b'r' => out.push('\r'),
            b't' => out.push('\t'),
            b'u' => {
                let (character, length) = unicode_escape(&rest[at..]);
                out.push(character);
                used = at + length;
            }
            other => out.push(char::from(other)),
        }
        rest = rest.get(used..).unwrap_or("");
    }
    out.push_str(rest);
    out
}

/// The character of the `\u` escape at the start of `text`, and how many bytes it takes.
fn unicode_escape(text: &str) -> (char, usize) {
    let unit = |at: usize| text.get(at..at + 4).and_then(|digits| u32::from_str_radix(digits, 16).ok());
    let first = unit(2).unwrap_or(0xfffd);
    let is_pair = (0xd800..=0xdbff).contains(&first) && text.get(6..8) == Some("\\u");
    let second = unit(8).filter(|second| is_pair && (0xdc00..=0xdfff).contains(second));
    let (code, length) = match second {
        Some(second) => (0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00), 12),
        None => (first, 6),
    };
    (char::from_u32(code).unwrap_or('\u{fffd}'), length)
}

#[cfg(test)]
mod tests;
