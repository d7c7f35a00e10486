//! Connects a session to the store and the directory.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory};
use posthouse_mailbox::{FolderCache, MailboxBackend, MailboxView, MailboxWriter, shared_store};
use posthouse_store::{
    Actor, CallResult, Folder, MailboxId, Request, Response, StoreError, StoreTransport,
};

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

    /// Returns the actor in whose scope the connection must run each command.
    pub(crate) fn actor(&self) -> Actor {
        self.1.lock().clone()
    }
}

impl StoreTransport for StoreBackend {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        let stores = &self.0.services.stores;
        stores.call(stores.new_call(request))
    }
}

impl SessionBackend for StoreBackend {
    fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a> {
        let services = &self.0.services;
        let backend =
            MailboxBackend::Node { directory: &services.directory, stores: &services.stores };
        let user = self.1.lock().account.unwrap_or(view.mailbox());
        MailboxWriter::new(backend, view, posthouse_directory::Actor::Account(AccountId(user.0)))
    }

    fn set_client_id(&self, client_id: String) {
        self.1.lock().user_agent = client_id;
    }

    fn now(&self) -> Timestamp {
        self.0.services.env.clock.now()
    }

    async fn shared_folders(&self, mailbox: MailboxId) -> CallResult<Vec<Folder>> {
        let stores = self.0.services.stores.with_timeout(SHORT_STORE_TIMEOUT);
        shared_store(&stores, mailbox).mailbox(mailbox).folders().await
    }

    fn folder_cache(&self) -> Option<&FolderCache> {
        self.0.services.folder_cache.as_ref()
    }

    fn directory(&self) -> Option<&Directory> {
        Some(&self.0.services.directory)
    }
}
