//! The authenticated user of a request, and the accounts that this user can access.

use std::sync::Arc;

use posthouse_auth::Identity;
use posthouse_directory::{self as directory, Access, AccountId, Actor, Opened};
use posthouse_store::{FolderId, MailboxId};
use uuid::Uuid;

use super::{Client, Context};

/// The authenticated user who made the request.
#[derive(Clone)]
pub(crate) struct Viewer {
    pub(crate) identity: Identity,
    pub(crate) client: Client,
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
pub(crate) struct Account {
    /// The directory account that owns the mailbox.
    pub(crate) owner: Arc<directory::Account>,
    /// The access that has been granted to the viewer, or `None` for the viewer's own account.
    pub(crate) opened: Option<Opened>,
}

impl Account {
    /// Returns the JMAP account id of a directory account, which is also its principal id
    /// (RFC 9670).
    pub(crate) fn id_of(owner: AccountId) -> String {
        format!("a{}", owner.0.simple())
    }

    /// Parses a JMAP account id. Only the canonical form is accepted.
    pub(crate) fn owner_of(id: &str) -> Option<AccountId> {
        let owner = AccountId(Uuid::try_parse(id.strip_prefix('a')?).ok()?);
        (Self::id_of(owner) == id).then_some(owner)
    }

    pub(crate) fn id(&self) -> String {
        Self::id_of(self.owner.id)
    }

    pub(crate) fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.id.0)
    }

    pub(crate) fn is_own(&self) -> bool {
        self.opened.is_none()
    }

    /// Returns the viewer's access to a folder.
    pub(crate) fn access(&self, folder: FolderId) -> Option<Access> {
        self.opened.as_ref().map_or(Some(Access::Own), |opened| opened.access(folder.0))
    }
}

impl Context {
    pub(crate) fn own_account(&self, viewer: &Viewer) -> Account {
        Account { owner: viewer.identity.account.clone(), opened: None }
    }

    /// Returns the accounts that the viewer can access, starting with the viewer's own.
    pub(crate) fn accounts(&self, viewer: &Viewer) -> Vec<Account> {
        let others = self.directory.shared_with(viewer.id()).into_iter();
        let others = others.filter(|opened| opened.owner != viewer.id());
        let others = others.filter_map(|opened| self.opened(opened));
        std::iter::once(self.own_account(viewer)).chain(others).collect()
    }

    /// Returns the account with the given id if the viewer has access to any part of it.
    pub(crate) fn account(&self, viewer: &Viewer, id: &str) -> Option<Account> {
        match Account::owner_of(id)? {
            own if own == viewer.id() => Some(self.own_account(viewer)),
            other => self.opened(self.directory.opened(viewer.id(), other)?),
        }
    }

    fn opened(&self, opened: Opened) -> Option<Account> {
        Some(Account { owner: self.directory.account(opened.owner)?, opened: Some(opened) })
    }
}
