//! Keeps each event of the text log on one line, because a response of a remote server must not look like another
//! event.

use std::io::{self, Write};

use crate::{advice, output::visible};

/// Writes line breaks inside an event as `\n` and `\r`, and shows invisible characters. The log passes each event as a
/// whole, with its own line break.
pub struct OneLine<W>(pub W);

impl<W: Write> Write for OneLine<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let (text, end) = event.split_at(event.len() - usize::from(event.ends_with(b"\n")));
        let line = visible(&advice::in_log(&String::from_utf8_lossy(text))).replace('\n', "\\n").replace('\r', "\\r");
        self.0.write_all(&[line.as_bytes(), end].concat())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
