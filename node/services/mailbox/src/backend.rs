//! The stores and the directory in which a writer makes its changes.

use futures_util::future::BoxFuture;
use posthouse_directory::Directory;
use posthouse_store::{
    Call, MailboxClient, MailboxId, Request, RequestId, Response, StoreError, StoreTransport,
    Stores,
};

use crate::MailboxView;

#[derive(Clone, Copy)]
pub enum MailboxBackend<'a> {
    Node {
        directory: &'a Directory,
        stores: &'a Stores,
    },
    /// A store for testing protocol sessions without I/O. It has no shares, mail rules, activity
    /// log or email ids.
    Simulated {
        store: &'a dyn StoreTransport,
    },
}

impl<'a> MailboxBackend<'a> {
    pub(crate) fn directory(self) -> Option<&'a Directory> {
        match self {
            Self::Node { directory, .. } => Some(directory),
            Self::Simulated { .. } => None,
        }
    }

    pub(crate) fn client(self, mailbox: MailboxId) -> MailboxClient<'a> {
        match self {
            Self::Node { stores, .. } => stores.mailbox(mailbox),
            Self::Simulated { store, .. } => MailboxClient::new(store, mailbox),
        }
    }
}

/// Sends a single write under the caller's request id, if there is one. The store answers a
/// repetition with its first response.
pub(crate) struct SingleWrite<'a> {
    pub(crate) backend: MailboxBackend<'a>,
    pub(crate) view: &'a MailboxView,
    pub(crate) id: Option<RequestId>,
}

impl SingleWrite<'_> {
    pub(crate) fn client(&self) -> MailboxClient<'_> {
        self.view.restrict(MailboxClient::new(self, self.view.mailbox()))
    }
}

impl StoreTransport for SingleWrite<'_> {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        match self.backend {
            MailboxBackend::Node { stores, .. } => {
                let call = stores.new_call(request);
                stores.call(Call { id: self.id.unwrap_or(call.id), ..call })
            }
            MailboxBackend::Simulated { store, .. } => store.send(request),
        }
    }
}
