//! The original letter case of received header names.
//!
//! hyper converts names to lower case, but transforms see them as received (contract 9). So this keeps the bytes of
//! each header block until it is parsed, and takes only the letter case from them: a name counts if it equals a parsed
//! one apart from case. Nothing else is read from these bytes, so a mistake here can only change the case of a letter.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use http::HeaderName;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::budget::{ByteBudget, Taken};

/// Header blocks above this size get 431 (contract 6.8).
pub(super) const HEAD_BYTES_MAX: usize = 64 * 1024;
/// A larger buffer is not kept for the next request, since most connections are idle.
const KEPT_BYTES_MAX: usize = 4 * 1024;

/// The bytes that a connection has received since the last request ended.
#[derive(Clone)]
pub(super) struct HeadLog(Arc<Mutex<Log>>);

struct Log {
    bytes: Vec<u8>,
    /// Counts until the request has ended.
    taken: Taken,
    /// Nothing is kept while a request is handled, since what arrives belongs to its body.
    asleep: bool,
}

impl HeadLog {
    /// Starts the log of a new connection. `budget` limits the header blocks of all connections.
    pub(super) fn new(budget: &ByteBudget) -> Self {
        Self(Arc::new(Mutex::new(Log { bytes: Vec::new(), taken: Taken::of(budget), asleep: false })))
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock()
    }

    /// The header block of the request that was just parsed.
    pub(super) fn take(&self) -> HeaderCase {
        let mut log = self.lock();
        log.asleep = true;
        HeaderCase { bytes: std::mem::take(&mut log.bytes), log: self.clone() }
    }

    /// A header block has begun to arrive but is not complete, so there is no request yet.
    pub(super) fn holds_half_a_head(&self) -> bool {
        let log = self.lock();
        !log.asleep && !log.bytes.is_empty()
    }

    fn keep(&self, read: &[u8]) -> io::Result<()> {
        let mut log = self.lock();
        if log.asleep {
            return Ok(());
        }
        let room = HEAD_BYTES_MAX.saturating_sub(log.bytes.len()).min(read.len());
        if !log.taken.grow(room) {
            return Err(io::Error::other("the headers of all requests together are too large"));
        }
        log.bytes.extend_from_slice(&read[..room]);
        Ok(())
    }
}

/// A header block as received. It is dropped when its request has ended, with its body: the next bytes belong to a
/// new request.
pub(super) struct HeaderCase {
    bytes: Vec<u8>,
    log: HeadLog,
}

impl Drop for HeaderCase {
    fn drop(&mut self) {
        let mut log = self.log.lock();
        log.asleep = false;
        log.taken.clear();
        if self.bytes.capacity() <= KEPT_BYTES_MAX {
            self.bytes.clear();
            log.bytes = std::mem::take(&mut self.bytes);
        }
    }
}

impl HeaderCase {
    /// The header names in their order.
    pub(super) fn names(&self) -> Vec<&str> {
        let lines = self.bytes.split(|byte| *byte == b'\n').skip(1);
        lines
            .map(<[u8]>::trim_ascii_end)
            .take_while(|line| !line.is_empty())
            .filter_map(|line| std::str::from_utf8(&line[..line.iter().position(|byte| *byte == b':')?]).ok())
            .collect()
    }
}

/// `name` as written among `names`, else in lower case.
pub(super) fn spelled(names: &[&str], name: &HeaderName) -> String {
    let found = names.iter().find(|given| given.eq_ignore_ascii_case(name.as_str()));
    found.map_or_else(|| name.as_str().to_owned(), |given| (*given).to_owned())
}

/// hyper doubles the buffer of a connection whenever a read fills it, up to 400 KiB that no budget counts. Reads of this
/// size keep it at 16 KiB.
const READ_BYTES_MAX: usize = 16 * 1024 - 1;

/// A stream that passes what it reads to a [`HeadLog`].
pub(super) struct Logged<S> {
    inner: S,
    log: HeadLog,
}

impl<S> Logged<S> {
    pub(super) fn new(inner: S, log: HeadLog) -> Self {
        Self { inner, log }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Logged<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let mut part = ReadBuf::new(buf.initialize_unfilled_to(buf.remaining().min(READ_BYTES_MAX)));
        let polled = Pin::new(&mut this.inner).poll_read(cx, &mut part);
        this.log.keep(part.filled())?;
        let read = part.filled().len();
        buf.advance(read);
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Logged<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().inner).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_spelled_as_they_came() {
        let log = HeadLog::new(&ByteBudget::new(1000));
        log.keep(b"POST /inbox/x HTTP/1.1\r\nHost: a\r\nX-GitHub-Event: push\r\nx-a:b:c\r\n\r\nX-Body: no\r\n")
            .unwrap();
        let spelling = log.take();
        let names = spelling.names();
        assert_eq!(names, ["Host", "X-GitHub-Event", "x-a"]);
        assert_eq!(spelled(&names, &HeaderName::from_static("x-github-event")), "X-GitHub-Event");
        assert_eq!(spelled(&names, &HeaderName::from_static("x-body")), "x-body");
        log.keep(b"body bytes").unwrap();
        assert!(!log.holds_half_a_head());
        drop(spelling);
        log.keep(b"POST / HTTP/1.1\r\nX-Next: 1\r\n\r\n").unwrap();
        assert!(log.holds_half_a_head());
        assert_eq!(log.take().names(), ["X-Next"]);
    }

    #[test]
    fn heads_of_all_connections_are_bounded() {
        let budget = ByteBudget::new(100);
        let (first, second) = (HeadLog::new(&budget), HeadLog::new(&budget));
        first.keep(&[b'x'; 60]).unwrap();
        assert!(second.keep(&[b'x'; 60]).is_err());
        let request = first.take();
        assert!(second.keep(&[b'x'; 60]).is_err(), "the request is still worked on");
        drop(request);
        second.keep(&[b'x'; 60]).unwrap();
        drop(second);
        assert_eq!(budget.used(), 0);
    }
}
