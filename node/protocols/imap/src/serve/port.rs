//! Connects a session to the store and the directory.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use posthouse_store::{Actor, Deed, MailboxId, Request, Response, StoreError};

use super::Context;
use crate::session::Port;

/// The timeout for store requests that a session can do without. It is longer than a leader
/// election takes.
const BRIEFLY: Duration = Duration::from_secs(3);

/// Sends requests to the leader of the store, and waits for a new leader if there is none.
pub(crate) struct StorePort(Arc<Context>, Mutex<Actor>);

impl StorePort {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self(context, Mutex::default())
    }

    /// Sets the actor that the audit log records from now on. The client name is preserved, because
    /// ID can come before or after login.
    pub(crate) fn acts_for(&self, actor: Actor) {
        let mut known = self.1.lock();
        *known = Actor { program: std::mem::take(&mut known.program), ..actor };
    }

    async fn act(&self, request: Request, onward: Option<String>) -> Result<Response, StoreError> {
        let actor = Actor { onward, ..self.1.lock().clone() };
        actor.does(self.0.services.stores.request(request)).await
    }
}

impl Port for StorePort {
    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let stores = &self.0.services.stores;
        if matches!(request, Request::Keywords { .. }) && stores.level() < Request::FOLDERS_LEVEL {
            return Ok(Response::Keywords(Vec::new()));
        }
        if request.is_change() {
            return Box::pin(self.act(request, None)).await;
        }
        stores.request(request).await
    }

    async fn call_moved(&self, request: Request, to: String) -> Result<Response, StoreError> {
        Box::pin(self.act(request, Some(to))).await
    }

    fn is_called(&self, program: String) {
        self.1.lock().program = program;
    }

    fn now(&self) -> Timestamp {
        self.0.services.env.clock.now()
    }

    async fn call_briefly(&self, request: Request) -> Result<Response, StoreError> {
        Box::pin(self.0.services.stores.patient(BRIEFLY).request(request)).await
    }

    fn directory(&self) -> Option<&Directory> {
        Some(&self.0.services.directory)
    }

    async fn note(&self, mailbox: MailboxId, deed: Deed) {
        let stores = self.0.services.stores.patient(BRIEFLY);
        Box::pin(stores.note_deed(mailbox, &deed, self.now())).await;
    }
}
