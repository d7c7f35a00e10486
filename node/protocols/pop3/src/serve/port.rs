//! Connects a session to the store and to the memory limit for messages.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_store::{Actor, Request, Response, StoreError};
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use super::{Context, MEMORY_UNIT};
use crate::{codec::limits, session::Port};

/// Sends requests to the leader of the store, and waits for a new leader if there is none.
pub(crate) struct StorePort(Arc<Context>, Mutex<Actor>);

impl StorePort {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self(context, Mutex::default())
    }

    /// Sets the actor that the audit log records from now on.
    pub(crate) fn acts_for(&self, actor: Actor) {
        *self.1.lock() = actor;
    }
}

impl Port for StorePort {
    type Room = OwnedSemaphorePermit;

    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let actor = self.1.lock().clone();
        actor.does(self.0.services.stores.request(request)).await
    }

    async fn room(&self, bytes: u32) -> Option<Self::Room> {
        let units = (bytes as usize).div_ceil(MEMORY_UNIT).min(limits::MEMORY / MEMORY_UNIT);
        let memory = self.0.memory.clone().acquire_many_owned(u32::try_from(units).ok()?);
        timeout(limits::WAIT_MEMORY, memory).await.ok()?.ok()
    }

    fn can_remove(&self) -> bool {
        self.0.services.stores.level() >= Request::REMOVE_LEVEL
    }
}
