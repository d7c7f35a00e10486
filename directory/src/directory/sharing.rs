//! Looks up shares, published calendars, delegates and booking policies.

use std::collections::BTreeSet;

use super::Directory;
use crate::{
    AccountId, BookingPolicy, Change, Delegate, DelegateOptions, DocumentSpace, Inheritance,
    MailboxAccess, Publication, Share, ShareAccess, ShareChange,
    shares::{key_prefix, parse_key},
};

impl Directory {
    /// Returns the shares of a folder, including those that it inherits, sorted by grantee.
    pub fn folder_shares(&self, owner: AccountId, folder: u64) -> Vec<Share> {
        let all = self.read(|index| {
            let mut all = index.passed_shares(owner, folder);
            all.extend(index.own_shares(owner, folder));
            all
        });
        all.into_iter().map(|(grantee, access)| Share { owner, folder, grantee, access }).collect()
    }

    /// Returns all shares that `owner` has granted, without those that folders inherit from them.
    pub fn shares_of(&self, owner: AccountId) -> Vec<Share> {
        let share = |(key, access): (Vec<u8>, ShareAccess)| {
            let (owner, folder, grantee) = parse_key(&key)?;
            Some(Share { owner, folder, grantee, access })
        };
        self.get_prefixed(owner.0.as_bytes()).into_iter().filter_map(share).collect()
    }

    /// Returns the [`Self::folder_shares`] of all folders, sorted by folder.
    pub fn all_folder_shares(&self, owner: AccountId) -> Vec<Share> {
        let mut folders = BTreeSet::from_iter(self.inheriting_folders(owner));
        folders.extend(self.shares_of(owner).iter().map(|share| share.folder));
        folders.into_iter().flat_map(|folder| self.folder_shares(owner, folder)).collect()
    }

    /// Returns the other mailboxes to which `user` has any access, sorted by id.
    pub fn shared_with(&self, user: AccountId) -> Vec<MailboxAccess> {
        self.read(|index| index.accessible_mailboxes(user, None))
    }

    /// Returns the access that `user` has to the mailbox of `owner`.
    pub fn mailbox_access(&self, user: AccountId, owner: AccountId) -> Option<MailboxAccess> {
        self.read(|index| index.accessible_mailboxes(user, Some(owner))).pop()
    }

    /// Returns the changes that grant and revoke access to a folder of any kind, or `None` if the
    /// folder would have more than [`Share::MAX`] shares. An inherited share that is lowered still
    /// ends with that of the parent. Any other grant is the folder's own.
    pub fn share_changes(
        &self,
        owner: AccountId,
        folder: u64,
        requested: &[ShareChange],
    ) -> Option<Vec<Change>> {
        let before = self.folder_shares(owner, folder);
        let inheriting = self.inheriting_grantees(owner, folder);
        let mut grantees: Vec<_> = before.iter().map(|share| share.grantee).collect();
        let (mut changes, mut restrictions) = (Vec::new(), Vec::new());
        for &(id, access) in requested {
            grantees.retain(|other| *other != id);
            grantees.extend(access.map(|_| id));
            let current = before.iter().find(|share| share.grantee == id).map(|share| share.access);
            let lowers_inherited = inheriting.contains(&id) && access < current;
            if lowers_inherited || access.is_none() {
                restrictions.push((id, access));
            }
            if !lowers_inherited {
                changes.push(Share::set(owner, folder, id, access));
            }
            // A newly invited user sees the folder again, even after unsubscribing from it earlier.
            let is_new = access.is_some() && current.is_none();
            if is_new && folder != Share::ALL && self.account(id).is_some() {
                changes.push(Share::subscribe(id, owner, folder, None));
            }
        }
        changes.extend(self.restrict_inheritance(owner, folder, &restrictions));
        // A folder that already exceeds the limit can still lose shares.
        let limit = before.len().max(Share::MAX);
        (grantees.len() <= limit && requested.len() <= 2 * limit).then_some(changes)
    }

    /// Returns the changes that remove the shares, the inheritance and the publication of a folder
    /// that is being deleted.
    pub fn unshare(&self, owner: AccountId, folder: u64) -> Vec<Change> {
        let prefix = key_prefix(owner, folder);
        let shares = self.scan::<ShareAccess>(&prefix).into_iter();
        let mut all: Vec<_> = shares.map(|(key, _)| Change::remove::<ShareAccess>(key)).collect();
        if self.contains::<Publication>(prefix.clone()) {
            all.push(Publication::set(owner, folder, None));
        }
        if self.contains::<Inheritance>(prefix.clone()) {
            all.push(Change::remove::<Inheritance>(prefix));
        }
        all
    }

    /// Returns the publication of a calendar, or `None` if it is not published. An unreadable
    /// publication grants no access, and the leaver policy can suspend one.
    pub fn publication(&self, owner: AccountId, folder: u64) -> Option<Publication> {
        let stored: Publication = self.get(key_prefix(owner, folder)).ok().flatten()?;
        (!self.is_leaver_step_in_force(owner, crate::LeaverStep::EndShares)).then_some(stored)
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
                && !index.hides_private_items(user, owner)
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
