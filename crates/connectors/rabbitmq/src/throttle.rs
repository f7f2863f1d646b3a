//! Limits the bytes that a source takes from its socket. RabbitMQ limits only the number of messages.
//!
//! The socket is read only as far as the source allows. While it waits for a message it allows more and more, so one of
//! any size arrives. While it has messages to store, the rest stays with the broker.

use std::{
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    task::{Context, Poll},
};

use futures::task::AtomicWaker;
use tokio::sync::Notify;

/// No limit, as for a destination.
pub(crate) const UNLIMITED: usize = usize::MAX;

/// Shared by the source and the [`Transport`](crate::transport::Transport).
pub(crate) struct Throttle {
    bytes_left: AtomicUsize,
    reader: AtomicWaker,
    wants_more: Notify,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { bytes_left: UNLIMITED.into(), reader: AtomicWaker::new(), wants_more: Notify::new() }
    }
}

impl Throttle {
    /// Reading stops after this many more bytes.
    pub(crate) fn allow(&self, bytes: usize) {
        self.bytes_left.store(bytes, SeqCst);
        self.reader.wake();
    }

    /// Allows `bytes` again and again, until something that needs the socket is done.
    pub(crate) async fn reading_for<T>(&self, bytes: usize, waiting: impl Future<Output = T>) -> T {
        let mut waiting = pin!(waiting);
        let granting = async {
            self.allow(bytes);
            loop {
                self.wants_more.notified().await;
                if self.has_stopped() {
                    self.allow(bytes);
                }
            }
        };
        tokio::select! {
            biased;
            done = &mut waiting => done,
            never = granting => never,
        }
    }

    fn has_stopped(&self) -> bool {
        self.bytes_left.load(SeqCst) == 0
    }

    pub(crate) fn poll_ready(&self, context: &Context<'_>) -> Poll<()> {
        self.reader.register(context.waker());
        if !self.has_stopped() {
            return Poll::Ready(());
        }
        self.wants_more.notify_one();
        Poll::Pending
    }

    pub(crate) fn count(&self, bytes: usize) {
        let _ =
            self.bytes_left.try_update(SeqCst, SeqCst, |left| (left != UNLIMITED).then(|| left.saturating_sub(bytes)));
    }
}
