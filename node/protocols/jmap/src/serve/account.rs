//! Who asks, and whose mailboxes are open to them.

use std::sync::Arc;

use posthouse_auth::Identity;
use posthouse_directory::{self as directory, Access, AccountId, Actor, Opened};
use posthouse_store::{FolderId, MailboxId};
use uuid::Uuid;

use super::{Client, Context};

/// Whoever asks.
#[derive(Clone)]
pub(crate) struct Viewer {
    pub(crate) identity: Identity,
    pub(crate) client: Client,
}

impl Viewer {
    pub(crate) fn id(&self) -> AccountId {
        self.identity.account.id
    }

    /// For changes of the directory.
    pub(crate) fn actor(&self) -> Actor {
        Actor::Account(self.id())
    }
}

/// An account of JMAP: a mailbox as the viewer sees it.
#[derive(Clone)]
pub(crate) struct Account {
    /// Whose it is.
    pub(crate) owner: Arc<directory::Account>,
    /// What is open of it; `None` in the viewer's own.
    pub(crate) opened: Option<Opened>,
}

impl Account {
    /// The id of somebody's account, which is that of the principal too (RFC 9670).
    pub(crate) fn id_of(owner: AccountId) -> String {
        format!("a{}", owner.0.simple())
    }

    /// The other way.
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

    /// What the viewer may do with a folder.
    pub(crate) fn access(&self, folder: FolderId) -> Option<Access> {
        self.opened.as_ref().map_or(Some(Access::Own), |opened| opened.access(folder.0))
    }
}

impl Context {
    pub(crate) fn own_account(&self, viewer: &Viewer) -> Account {
        Account { owner: viewer.identity.account.clone(), opened: None }
    }

    /// The viewer's own first.
    pub(crate) fn accounts(&self, viewer: &Viewer) -> Vec<Account> {
        let others = self.directory.shared_with(viewer.id()).into_iter();
        let others = others.filter(|opened| opened.owner != viewer.id());
        let others = others.filter_map(|opened| self.opened(opened));
        std::iter::once(self.own_account(viewer)).chain(others).collect()
    }

    /// The account of this id, if anything in it is open to the viewer.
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
