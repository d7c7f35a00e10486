//! Connects a session to the store and to the memory limit for messages.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_store::{Actor, Request, Response, StoreError};
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use super::{MEMORY_UNIT, Pop3Context};
use crate::{codec::limits, session::SessionBackend};

/// Sends requests to the leader of the store, and waits for a new leader if there is none.
pub(crate) struct StoreBackend(Arc<Pop3Context>, Mutex<Actor>);

impl StoreBackend {
    pub(crate) fn new(context: Arc<Pop3Context>) -> Self {
        Self(context, Mutex::default())
    }

    /// Sets the actor that the audit log records from now on.
    pub(crate) fn set_actor(&self, actor: Actor) {
        *self.1.lock() = actor;
    }
}

impl SessionBackend for StoreBackend {
    type MemoryPermit = OwnedSemaphorePermit;

    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let actor = self.1.lock().clone();
        actor.scope(self.0.services.stores.request(request)).await
    }

    async fn reserve_memory(&self, bytes: u32) -> Option<Self::MemoryPermit> {
        let units =
            (bytes as usize).div_ceil(MEMORY_UNIT).min(limits::MAX_MESSAGE_MEMORY / MEMORY_UNIT);
        let memory = self.0.message_memory.clone().acquire_many_owned(u32::try_from(units).ok()?);
        timeout(limits::MEMORY_TIMEOUT, memory).await.ok()?.ok()
    }

    fn supports_remove(&self) -> bool {
        self.0.services.stores.level() >= Request::REMOVE_LEVEL
    }
}
