use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// The open transaction of a handler. Use it like a connection of your driver: `&mut *tx`.
///
/// The worker commits it when the handler succeeds, and rolls it back when the handler fails.
#[derive(Debug)]
pub struct Tx<T>(pub(crate) OwnedMutexGuard<T>);

impl<T> Tx<T> {
    /// The driver's own transaction, for a function that takes `&mut Transaction`.
    pub fn as_transaction(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T: Deref> Deref for Tx<T> {
    type Target = T::Target;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T: DerefMut> DerefMut for Tx<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

/// A transaction that is with a handler.
pub(crate) struct Lent<T>(Arc<Mutex<T>>);

impl<T> Lent<T> {
    pub(crate) fn new(transaction: T) -> Self {
        Self(Arc::new(Mutex::new(transaction)))
    }

    /// Waits until the previous user has dropped it.
    pub(crate) async fn borrow(&self) -> Tx<T> {
        Tx(self.0.clone().lock_owned().await)
    }

    /// Waits until the handler has dropped it.
    pub(crate) async fn returned(self) -> T {
        let mut shared = self.0;
        loop {
            drop(shared.lock().await);
            match Arc::try_unwrap(shared) {
                Ok(mutex) => return mutex.into_inner(),
                // Another thread has unlocked it and is about to drop it.
                Err(again) => shared = again,
            }
            tokio::task::yield_now().await;
        }
    }
}
