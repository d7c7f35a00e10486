//! The authenticated user of a request, and the accounts that this user can access.

use std::sync::Arc;

use posthouse_auth::Identity;
use posthouse_directory::{self as directory, AccountId, Actor, MailboxAccess, ShareAccess};
use posthouse_store::{FolderId, MailboxId};
use uuid::Uuid;

use super::{ClientIp, JmapContext};

/// The authenticated user who made the request.
#[derive(Clone)]
pub(crate) struct Viewer {
    pub(crate) identity: Identity,
    pub(crate) client: ClientIp,
}

impl Viewer {
    pub(crate) fn id(&self) -> AccountId {
        self.identity.account.id
    }

    /// Returns the actor to which directory changes are attributed.
    pub(crate) fn actor(&self) -> Actor {
        Actor::Account(self.id())
    }
}

/// A JMAP account: a mailbox together with the viewer's access to it.
#[derive(Clone)]
pub(crate) struct JmapAccount {
    /// The directory account that owns the mailbox.
    pub(crate) owner: Arc<directory::Account>,
    /// The access that has been granted to the viewer, or `None` for the viewer's own account.
    pub(crate) shared_access: Option<MailboxAccess>,
}

impl JmapAccount {
    /// Returns the JMAP account id of a directory account, which is also its principal id
    /// (RFC 9670).
    pub(crate) fn format_id(owner: AccountId) -> String {
        format!("a{}", owner.0.simple())
    }

    /// Parses a JMAP account id. Only the canonical form is accepted.
    pub(crate) fn parse_id(id: &str) -> Option<AccountId> {
        let owner = AccountId(Uuid::try_parse(id.strip_prefix('a')?).ok()?);
        (Self::format_id(owner) == id).then_some(owner)
    }

    pub(crate) fn id(&self) -> String {
        Self::format_id(self.owner.id)
    }

    pub(crate) fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.id.0)
    }

    pub(crate) fn is_own(&self) -> bool {
        self.shared_access.is_none()
    }

    /// Returns the viewer's access to a folder.
    pub(crate) fn access(&self, folder: FolderId) -> Option<ShareAccess> {
        self.shared_access
            .as_ref()
            .map_or(Some(ShareAccess::Own), |shared_access| shared_access.access(folder.0))
    }
}

impl JmapContext {
    pub(crate) fn own_account(&self, viewer: &Viewer) -> JmapAccount {
        JmapAccount { owner: viewer.identity.account.clone(), shared_access: None }
    }

    /// Returns the accounts that the viewer can access, starting with the viewer's own.
    pub(crate) fn accessible_accounts(&self, viewer: &Viewer) -> Vec<JmapAccount> {
        let others = self.directory.shared_with(viewer.id()).into_iter();
        let others = others.filter(|opened| opened.owner != viewer.id());
        let others = others.filter_map(|opened| self.shared_account(opened));
        std::iter::once(self.own_account(viewer)).chain(others).collect()
    }

    /// Returns the account with the given id if the viewer has access to any part of it.
    pub(crate) fn account(&self, viewer: &Viewer, id: &str) -> Option<JmapAccount> {
        match JmapAccount::parse_id(id)? {
            own if own == viewer.id() => Some(self.own_account(viewer)),
            other => self.shared_account(self.directory.mailbox_access(viewer.id(), other)?),
        }
    }

    fn shared_account(&self, shared_access: MailboxAccess) -> Option<JmapAccount> {
        Some(JmapAccount {
            owner: self.directory.account(shared_access.owner)?,
            shared_access: Some(shared_access),
        })
    }
}
