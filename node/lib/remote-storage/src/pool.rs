//! A pool of idle connections.

use parking_lot::Mutex;

use crate::{Result, StorageErrorKind};

const MAX_IDLE_CONNECTIONS: usize = 8;

/// A connection is removed from the pool while in use, so a connection whose call was cancelled is
/// never reused.
pub(crate) struct ConnectionPool<C>(Mutex<Vec<C>>);

impl<C> ConnectionPool<C> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn take(&self) -> Option<C> {
        self.0.lock().pop()
    }

    /// Returns a connection to the pool if the result of its call shows that it is healthy.
    pub(crate) fn release<T>(&self, connection: C, result: Result<T>) -> Result<T> {
        let mut idle = self.0.lock();
        match result.as_ref().map_err(|error| &error.kind) {
            // The other connections are presumed to be broken too.
            Err(StorageErrorKind::Unavailable) => idle.clear(),
            Ok(_) | Err(StorageErrorKind::NotFound) if idle.len() < MAX_IDLE_CONNECTIONS => {
                idle.push(connection)
            }
            _ => {}
        }
        result
    }
}
