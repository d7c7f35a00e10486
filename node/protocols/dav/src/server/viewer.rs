//! The authenticated user of a request.

use std::sync::Arc;

use posthouse_auth::Identity;
use posthouse_directory::Account;
use posthouse_store::MailboxId;
use uuid::Uuid;

use crate::codec::{DavPath, Home, HomeKind, ProxyAccess};

/// The user who makes the request.
#[derive(Clone)]
pub(super) struct Viewer {
    pub(super) account: Arc<Account>,
    /// The mailbox's used bytes and limit. They are loaded only if a quota property is requested.
    pub(super) quota: Option<(u64, Option<u64>)>,
    /// Whether the client is told of the accounts whose proxy the viewer is.
    pub(super) uses_proxies: bool,
    /// Those accounts. They are loaded only if a property lists them.
    pub(super) proxy_for: Option<Vec<(Uuid, ProxyAccess)>>,
    /// The `calendar-availability` of the inbox that a PROPFIND covers, if it is requested.
    pub(super) availability: Option<String>,
}

impl Viewer {
    pub(super) fn new(identity: &Identity) -> Self {
        Self {
            account: identity.account.clone(),
            quota: None,
            uses_proxies: true,
            proxy_for: None,
            availability: None,
        }
    }

    pub(super) fn id(&self) -> Uuid {
        self.account.id.0
    }

    pub(super) fn mailbox(&self) -> MailboxId {
        MailboxId(self.id())
    }

    pub(super) fn home(&self, kind: HomeKind) -> Home {
        Home { kind, owner: self.id() }
    }

    pub(super) fn principal(&self) -> String {
        DavPath::Principal(self.id()).to_string()
    }
}
