//! Connects a session to the store and to the memory limit for messages.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_directory::AccountId;
use posthouse_mailbox::{MailboxBackend, MailboxView, MailboxWriter};
use posthouse_store::{Actor, Request, Response, StoreError, StoreTransport};

use super::Pop3Context;
use crate::session::SessionBackend;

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
}
