//! Looks up shares, published calendars, delegates and booking policies.

use super::Directory;
use crate::{
    Account, AccountId, BookingPolicy, Change, Delegate, DelegateOptions, DocumentSpace,
    MailboxAccess, Publication, Share, ShareAccess, ShareChange,
    shares::{key_prefix, parse_key},
};

impl Directory {
    fn shares(&self, prefix: &[u8]) -> Vec<Share> {
        let share = |(key, access): (Vec<u8>, ShareAccess)| {
            let (owner, folder, grantee) = parse_key(&key)?;
            Some(Share { owner, folder, grantee, access })
        };
        self.get_prefixed(prefix).into_iter().filter_map(share).collect()
    }

    pub fn folder_shares(&self, owner: AccountId, folder: u64) -> Vec<Share> {
        self.shares(&key_prefix(owner, folder))
    }

    /// Returns all shares that `owner` has granted.
    pub fn shares_of(&self, owner: AccountId) -> Vec<Share> {
        self.shares(owner.0.as_bytes())
    }

    /// Returns the other mailboxes to which `user` has any access, sorted by id.
    pub fn shared_with(&self, user: AccountId) -> Vec<MailboxAccess> {
        self.read(|index| index.accessible_mailboxes(user, None))
    }

    /// Returns the access that `user` has to the mailbox of `owner`.
    pub fn mailbox_access(&self, user: AccountId, owner: AccountId) -> Option<MailboxAccess> {
        self.read(|index| index.accessible_mailboxes(user, Some(owner))).pop()
    }

    /// Returns the changes that give a new folder the shares of its parent (RFC 4314 §4). A
    /// top-level public folder is readable by its domain.
    pub fn initial_shares(&self, owner: &Account, parent: Option<u64>, folder: u64) -> Vec<Change> {
        let set = |grantee, access| Share::set(owner.id, folder, grantee, Some(access));
        match parent {
            Some(parent) => self
                .folder_shares(owner.id, parent)
                .iter()
                .map(|one| set(one.grantee, one.access))
                .collect(),
            None if owner.is_public() => vec![set(Share::domain(owner.domain), ShareAccess::Read)],
            None => Vec::new(),
        }
    }

    /// Returns the changes that grant and revoke access to a folder of any kind, or `None` if the
    /// folder would have more than [`Share::MAX`] shares.
    pub fn share_changes(
        &self,
        owner: AccountId,
        folder: u64,
        requested: &[ShareChange],
    ) -> Option<Vec<Change>> {
        let before: Vec<AccountId> =
            self.folder_shares(owner, folder).iter().map(|share| share.grantee).collect();
        let mut grantees = before.clone();
        let mut changes = Vec::new();
        for &(id, access) in requested {
            grantees.retain(|other| *other != id);
            grantees.extend(access.map(|_| id));
            changes.push(Share::set(owner, folder, id, access));
            // A newly invited user sees the folder again, even after unsubscribing from it earlier.
            let is_new = access.is_some() && !before.contains(&id);
            if is_new && folder != Share::ALL && self.account(id).is_some() {
                changes.push(Share::subscribe(id, owner, folder, None));
            }
        }
        // A folder that already exceeds the limit can still lose shares.
        let limit = before.len().max(Share::MAX);
        (grantees.len() <= limit && requested.len() <= 2 * limit).then_some(changes)
    }

    /// Returns the changes that remove the shares and the publication of a folder that is being
    /// deleted.
    pub fn unshare(&self, owner: AccountId, folder: u64) -> Vec<Change> {
        let prefix = key_prefix(owner, folder);
        let shares = self.scan::<ShareAccess>(&prefix).into_iter();
        let shares = shares.map(|(key, _)| Change::remove::<ShareAccess>(key));
        let is_published = self.contains::<Publication>(prefix);
        shares.chain(is_published.then(|| Publication::set(owner, folder, None))).collect()
    }

    /// Returns the publication of a calendar, or `None` if it is not published. An unreadable
    /// publication grants no access.
    pub fn publication(&self, owner: AccountId, folder: u64) -> Option<Publication> {
        self.get(key_prefix(owner, folder)).ok().flatten()
    }

    /// Returns the users and groups that are configured locally as delegates of `owner`.
    pub fn delegates_of(&self, owner: AccountId) -> Vec<AccountId> {
        self.read(|index| index.delegates(owner))
    }

    /// Returns the options of exactly this user or group, or `None` if it is not a delegate.
    pub fn delegate_options(
        &self,
        owner: AccountId,
        delegate: AccountId,
    ) -> Option<DelegateOptions> {
        let key = Delegate { owner, delegate }.key();
        let (_, document) = self.documents(DocumentSpace::Delegate, &key).pop()?;
        Some(DelegateOptions::from_document(&document))
    }

    /// Returns those of [`Self::delegates_of`] that may see private items.
    pub fn private_item_delegates(&self, owner: AccountId) -> Vec<AccountId> {
        self.read(|index| {
            let all = index.delegates(owner).into_iter();
            all.filter(|one| index.permits_private(owner, *one)).collect()
        })
    }

    /// Returns whether `owner` has permitted `user`, directly or through a group, to see private
    /// mail, events, tasks, notes and contacts. The permission opens no folder by itself.
    pub fn sees_private_items(&self, user: AccountId, owner: AccountId) -> bool {
        self.read(|index| {
            index.principals_of(user).into_iter().any(|one| index.permits_private(owner, one))
        })
    }

    /// Returns the users and groups that can open a shared mailbox, whether defined by its source
    /// or configured locally.
    pub fn shared_mailbox_members(&self, account: AccountId) -> Vec<AccountId> {
        self.read(|index| index.shared_mailbox_members(account))
    }

    /// Returns whether `user` may act on behalf of `owner`: as a delegate, as a member of a shared
    /// mailbox, or as a resource manager.
    pub fn acts_for(&self, user: AccountId, owner: AccountId) -> bool {
        let now = self.environment().clock.now();
        self.read(|index| index.acts_for(user, owner, now))
    }

    /// Returns the accounts whose delegate `user` is, sorted by id. Shared mailboxes are excluded.
    pub fn delegators_of(&self, user: AccountId) -> Vec<AccountId> {
        let now = self.environment().clock.now();
        self.read(|index| index.delegators(user, now)).into_iter().collect()
    }

    /// Returns the owner of `address` if it is another account on whose behalf `user` may act.
    pub fn sends_for(&self, user: AccountId, address: &str) -> Option<AccountId> {
        let now = self.environment().clock.now();
        self.read(|index| index.sends_for(user, address, now))
    }

    pub fn booking_policy(&self, room: AccountId) -> BookingPolicy {
        self.read(|index| index.booking_policy(room))
    }

    /// Returns whether `user` may book `room` without approval.
    pub fn may_book(&self, user: AccountId, room: AccountId) -> bool {
        self.read(|index| index.may_book(&index.principals_of(user), room))
    }

    /// Returns whether `listed` contains an account or one of its direct or indirect groups.
    pub fn is_listed(&self, account: AccountId, listed: &[AccountId]) -> bool {
        let principals = self.read(|index| index.principals_of(account));
        listed.iter().any(|id| principals.contains(id))
    }
}
