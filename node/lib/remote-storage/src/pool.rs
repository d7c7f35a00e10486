//! A pool of idle connections.

use parking_lot::Mutex;

use crate::{Fault, Result};

const IDLE: usize = 8;

/// A connection is removed from the pool while in use, so a connection whose call was cancelled is
/// never reused.
pub(crate) struct Pool<C>(Mutex<Vec<C>>);

impl<C> Pool<C> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn take(&self) -> Option<C> {
        self.0.lock().pop()
    }

    /// Returns a connection to the pool if the result of its call shows that it is healthy.
    pub(crate) fn after<T>(&self, connection: C, done: Result<T>) -> Result<T> {
        let mut idle = self.0.lock();
        match done.as_ref().map_err(|error| &error.fault) {
            // The other connections are presumed to be broken too.
            Err(Fault::Away) => idle.clear(),
            Ok(_) | Err(Fault::NotFound) if idle.len() < IDLE => idle.push(connection),
            _ => {}
        }
        done
    }
}
