//! Connections that wait for their next call.

use parking_lot::Mutex;

use crate::{Fault, Result};

/// Most that are kept.
const IDLE: usize = 8;

/// A connection is out of the pool while it is used, so one whose call was given up is never used again.
pub(crate) struct Pool<C>(Mutex<Vec<C>>);

impl<C> Pool<C> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn take(&self) -> Option<C> {
        self.0.lock().pop()
    }

    /// Keeps a connection if what came of its call shows that it is sound.
    pub(crate) fn after<T>(&self, connection: C, done: Result<T>) -> Result<T> {
        let mut idle = self.0.lock();
        match done.as_ref().map_err(|error| &error.fault) {
            // the others have ended with it
            Err(Fault::Away) => idle.clear(),
            Ok(_) | Err(Fault::NotFound) if idle.len() < IDLE => idle.push(connection),
            _ => {}
        }
        done
    }
}
