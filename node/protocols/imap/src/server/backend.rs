//! Connects a session to the store and the directory.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use posthouse_store::{Actor, MailboxId, Request, Response, SharedMailboxAuditEntry, StoreError};

use super::ImapContext;
use crate::session::SessionBackend;

/// The timeout for optional store requests, whose failure does not stop the session. It is long
/// enough for a leader election to complete.
const SHORT_STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends requests to the leader of the store, and waits for a new leader if there is none.
pub(crate) struct StoreBackend(Arc<ImapContext>, Mutex<Actor>);

impl StoreBackend {
    pub(crate) fn new(context: Arc<ImapContext>) -> Self {
        Self(context, Mutex::default())
    }

    /// Sets the actor that the audit log records from now on. The client name is preserved, because
    /// ID can come before or after login.
    pub(crate) fn set_actor(&self, actor: Actor) {
        let mut current = self.1.lock();
        *current = Actor { user_agent: std::mem::take(&mut current.user_agent), ..actor };
    }

    async fn call_as_actor(
        &self,
        request: Request,
        moved_to: Option<String>,
    ) -> Result<Response, StoreError> {
        let actor = Actor { copied_to: moved_to, ..self.1.lock().clone() };
        actor.scope(self.0.services.stores.request(request)).await
    }
}

impl SessionBackend for StoreBackend {
    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let stores = &self.0.services.stores;
        if matches!(request, Request::Keywords { .. }) && stores.level() < Request::FOLDERS_LEVEL {
            return Ok(Response::Keywords(Vec::new()));
        }
        if matches!(request, Request::Bodies { .. }) && stores.level() < Request::COMPRESSION_LEVEL
        {
            return Ok(Response::Bodies(Vec::new()));
        }
        if request.is_write() {
            return Box::pin(self.call_as_actor(request, None)).await;
        }
        stores.request(request).await
    }

    async fn remove_after_move(
        &self,
        request: Request,
        to: String,
    ) -> Result<Response, StoreError> {
        Box::pin(self.call_as_actor(request, Some(to))).await
    }

    fn set_client_id(&self, client_id: String) {
        self.1.lock().user_agent = client_id;
    }

    fn now(&self) -> Timestamp {
        self.0.services.env.clock.now()
    }

    async fn call_with_short_timeout(&self, request: Request) -> Result<Response, StoreError> {
        Box::pin(self.0.services.stores.with_timeout(SHORT_STORE_TIMEOUT).request(request)).await
    }

    fn directory(&self) -> Option<&Directory> {
        Some(&self.0.services.directory)
    }

    async fn record_audit_entry(&self, mailbox: MailboxId, entry: SharedMailboxAuditEntry) {
        let stores = self.0.services.stores.with_timeout(SHORT_STORE_TIMEOUT);
        Box::pin(stores.record_audit_entry(mailbox, &entry, self.now())).await;
    }
}
