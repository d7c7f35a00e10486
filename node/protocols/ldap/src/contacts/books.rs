//! Selects the address books that a search reads: the user's own, shared ones and public ones.

use std::sync::Arc;

use posthouse_directory::{AccountId, Directory, MailboxAccess, Share, ShareAccess};
use posthouse_store::FolderId;

use super::{ContactCache, PersonalContacts};

/// The maximum number of other mailboxes that one search reads.
const MAX_MAILBOXES: usize = 100;
/// The maximum number of contacts that one search reads from all address books.
const MAX_TOTAL_CONTACTS: usize = 50_000;

/// The address books that a search base includes, as far as the user may read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BookSelection {
    All,
    Own,
    /// All but the user's own.
    Shared,
    Public,
    Of(AccountId),
}

/// Address books of one mailbox. Users with the same rights share the cached contacts, and a change
/// of rights takes effect at once, because it selects another source.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Source {
    pub(super) owner: AccountId,
    pub(super) is_shared: bool,
    /// The readable folders of any kind, or `None` for all.
    folders: Option<Vec<u64>>,
    /// The folders whose private contacts are included, or `None` for all.
    with_private: Option<Vec<u64>>,
}

impl Source {
    pub(super) fn includes(&self, folder: FolderId) -> bool {
        self.folders.as_ref().is_none_or(|all| all.contains(&folder.0))
    }

    pub(super) fn includes_private(&self, folder: FolderId) -> bool {
        self.with_private.as_ref().is_none_or(|all| all.contains(&folder.0))
    }

    /// Returns `None` if the user may read no folder.
    fn shared(directory: &Directory, opened: &MailboxAccess) -> Option<Self> {
        let owner = directory.account(opened.owner)?;
        let folders = folders_where(directory, opened, |access| access >= ShareAccess::Read);
        let with_private =
            folders_where(directory, opened, |access| opened.reveals_private(&owner, access));
        let has_folders = folders.as_ref().is_none_or(|all| !all.is_empty());
        has_folders.then_some(Self { owner: opened.owner, is_shared: true, folders, with_private })
    }
}

/// Returns the folders to which the user has enough access, or `None` for all.
fn folders_where(
    directory: &Directory,
    opened: &MailboxAccess,
    is_enough: impl Fn(ShareAccess) -> bool,
) -> Option<Vec<u64>> {
    let is_included = |folder: &u64| opened.access(*folder).is_some_and(&is_enough);
    (!is_included(&Share::ALL)).then(|| {
        let shares = directory.shares_of(opened.owner).into_iter();
        let mut folders: Vec<u64> = shares.map(|share| share.folder).filter(is_included).collect();
        folders.dedup();
        folders
    })
}

impl BookSelection {
    /// Returns the sources, each with the user's access unless it is the user's own.
    fn sources(
        self,
        directory: &Directory,
        user: AccountId,
    ) -> Vec<(Source, Option<MailboxAccess>)> {
        let own = Source { owner: user, is_shared: false, folders: None, with_private: None };
        if self == Self::Own {
            return vec![(own, None)];
        }
        let is_public = |owner| directory.account(owner).is_some_and(|one| one.is_public());
        let mut others = directory.shared_with(user);
        others.retain(|opened| match self {
            Self::Public => is_public(opened.owner),
            Self::Of(owner) => owner == opened.owner,
            _ => opened.is_subscribed(Share::ALL),
        });
        others.sort_by_cached_key(|opened| !is_public(opened.owner));
        let others = others
            .into_iter()
            .filter_map(|opened| Some((Source::shared(directory, &opened)?, Some(opened))));
        let own = (self == Self::All).then_some((own, None));
        own.into_iter().chain(others.take(MAX_MAILBOXES)).collect()
    }
}

impl ContactCache {
    /// Returns the contacts that a user finds in the selected address books. Returns `None` if
    /// there are none and a store has not responded.
    pub(crate) async fn select(
        self: &Arc<Self>,
        directory: &Directory,
        user: AccountId,
        selection: BookSelection,
    ) -> Option<Arc<PersonalContacts>> {
        let sources = selection.sources(directory, user);
        if let [(own, None)] = &sources[..] {
            return self.get(own).await;
        }
        // The stores are queried concurrently, so their timeouts do not add up.
        for (source, _) in &sources {
            self.start_refresh(source);
        }
        let mut all = PersonalContacts::default();
        let mut is_complete = true;
        for (source, opened) in &sources {
            let is_subscribed = |folder: FolderId| {
                opened.as_ref().is_none_or(|opened| opened.is_subscribed(folder.0))
            };
            let Some(contacts) = self.get(source).await else {
                is_complete = false;
                continue;
            };
            all.state.extend(contacts.state.iter().filter(|book| is_subscribed(book.0)));
            let entries = contacts.versions.iter().zip(&contacts.entries);
            let entries = entries.filter(|(version, _)| is_subscribed(version.folder));
            let room = MAX_TOTAL_CONTACTS - all.entries.len();
            all.entries.extend(entries.take(room).map(|(_, entry)| entry.clone()));
        }
        (is_complete || !all.entries.is_empty()).then(|| Arc::new(all))
    }
}
