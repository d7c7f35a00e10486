//! The authenticated user of a request, and the accounts that this user can access.

use std::ops::Deref;

use posthouse_auth::{Identity, WebSessionId};
use posthouse_directory::{AccountId, Actor};
use posthouse_documents::MailboxDocuments;
use posthouse_mailbox::MailboxView;
use uuid::Uuid;

use super::{ClientIp, JmapContext};

/// The authenticated user who made the request.
#[derive(Clone)]
pub(crate) struct Viewer {
    pub(crate) identity: Identity,
    pub(crate) client: ClientIp,
    /// The web session, if the request was authenticated with its cookie.
    pub(crate) session: Option<WebSessionId>,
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
pub(crate) struct JmapAccount(MailboxView);

impl Deref for JmapAccount {
    type Target = MailboxView;

    fn deref(&self) -> &MailboxView {
        &self.0
    }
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
}

impl JmapContext {
    /// Returns the settings in a mailbox. The caller checks the rights.
    pub(crate) fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, owner)
    }

    pub(crate) fn own_account(&self, viewer: &Viewer) -> JmapAccount {
        JmapAccount(MailboxView::for_owner(viewer.identity.account.clone()))
    }

    /// Returns the accounts that the viewer can access, starting with the viewer's own.
    pub(crate) fn accessible_accounts(&self, viewer: &Viewer) -> Vec<JmapAccount> {
        let others =
            MailboxView::all_shared(&self.directory, viewer.id()).into_iter().map(JmapAccount);
        std::iter::once(self.own_account(viewer)).chain(others).collect()
    }

    /// Returns the account with the given id if the viewer has access to any part of it.
    pub(crate) fn account(&self, viewer: &Viewer, id: &str) -> Option<JmapAccount> {
        match JmapAccount::parse_id(id)? {
            own if own == viewer.id() => Some(self.own_account(viewer)),
            other => MailboxView::shared(&self.directory, viewer.id(), other).map(JmapAccount),
        }
    }
}
