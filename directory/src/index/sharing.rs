//! Indexes shares and delegations by grantee, so that the cost of a lookup depends on the user's
//! own grants rather than on all grants.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use super::{Index, inheritance::FolderTree};
use crate::{
    AccountId, AccountKindView, AccountStateView, BookingPolicy, Delegate, DocumentSpace,
    Inheritance, MailboxAccess, Share, ShareAccess, key,
    shares::{parse_key, parse_prefix},
};

const MIN_ID: AccountId = AccountId(Uuid::nil());
const MAX_ID: AccountId = AccountId(Uuid::max());

/// Shares, delegations and resource managers, keyed by grantee.
#[derive(Default)]
pub(super) struct SharingIndex {
    /// Keyed by grantee, owner and folder.
    shares: BTreeMap<(AccountId, AccountId, u64), ShareAccess>,
    /// Keyed by owner.
    pub(super) trees: BTreeMap<AccountId, FolderTree>,
    /// Locally configured pairs of delegate and owner.
    delegates: BTreeSet<(AccountId, AccountId)>,
    /// Those of `delegates` in which the delegate may see private items.
    private_item_delegates: BTreeSet<(AccountId, AccountId)>,
    /// Pairs of delegate and owner that a source defines.
    source_delegates: BTreeSet<(AccountId, AccountId)>,
    /// Pairs of manager and resource.
    managers: BTreeSet<(AccountId, AccountId)>,
    pub(super) rooms: BTreeSet<AccountId>,
}

impl SharingIndex {
    pub(super) fn set_share(&mut self, key: &[u8], access: Option<ShareAccess>) {
        let Some((owner, folder, grantee)) = parse_key(key) else { return };
        match access {
            Some(access) => self.shares.insert((grantee, owner, folder), access),
            None => self.shares.remove(&(grantee, owner, folder)),
        };
    }

    pub(super) fn set_inheritance(&mut self, key: &[u8], inheritance: Option<Inheritance>) {
        let Some((owner, folder, _)) = parse_prefix(key) else { return };
        let tree = self.trees.entry(owner).or_default();
        tree.set(folder, inheritance);
        if tree.is_empty() {
            self.trees.remove(&owner);
        }
    }

    /// Returns the folders that inherit a share, each with the access to it.
    fn inheriting(
        &self,
        &(grantee, owner, folder): &(AccountId, AccountId, u64),
        access: ShareAccess,
    ) -> Vec<(u64, ShareAccess)> {
        let Some(tree) = self.trees.get(&owner) else { return Vec::new() };
        let has_own = |folder| self.shares.contains_key(&(grantee, owner, folder));
        tree.descendants((folder, access), grantee, has_own)
    }

    pub(super) fn set_delegate(&mut self, key: &[u8], document: Option<&str>) {
        let Some(Delegate { owner, delegate }) = Delegate::from_key(key) else { return };
        match document.is_some_and(Delegate::permits_private_items) {
            true => self.private_item_delegates.insert((delegate, owner)),
            false => self.private_item_delegates.remove(&(delegate, owner)),
        };
        match document.is_some() {
            true => self.delegates.insert((delegate, owner)),
            false => self.delegates.remove(&(delegate, owner)),
        };
    }

    pub(super) fn set_source_delegates(
        &mut self,
        owner: AccountId,
        old: &[AccountId],
        new: &[AccountId],
    ) {
        for grantee in old {
            self.source_delegates.remove(&(*grantee, owner));
        }
        self.source_delegates.extend(new.iter().map(|grantee| (*grantee, owner)));
    }

    pub(super) fn add_room(&mut self, room: AccountId, managers: &[AccountId]) {
        self.rooms.insert(room);
        self.managers.extend(managers.iter().map(|grantee| (*grantee, room)));
    }

    pub(super) fn remove_room(&mut self, room: AccountId, managers: &[AccountId]) {
        self.rooms.remove(&room);
        for grantee in managers {
            self.managers.remove(&(*grantee, room));
        }
    }
}

impl Index {
    /// Returns the user and the user's groups.
    pub(crate) fn principals_of(&self, user: AccountId) -> BTreeSet<AccountId> {
        let mut all = self.groups(user);
        all.insert(user);
        all
    }

    fn is_shared_mailbox(&self, account: AccountId) -> bool {
        self.view(account).is_some_and(|view| view.state == AccountStateView::SharedMailbox)
    }

    /// See [`crate::Directory::shared_with`]. If `only` is set, the result is limited to that
    /// mailbox.
    pub(crate) fn accessible_mailboxes(
        &self,
        user: AccountId,
        only: Option<AccountId>,
    ) -> Vec<MailboxAccess> {
        let Some(domain) = self.view(user).map(|view| view.domain) else { return Vec::new() };
        let (principals, sharing) = (self.principals_of(user), &self.sharing);
        let (first, last) = only.map_or((MIN_ID, MAX_ID), |owner| (owner, owner));
        let mut found: BTreeMap<AccountId, MailboxAccess> = BTreeMap::new();
        let mut grant = |owner: AccountId, folder: u64, access: ShareAccess| {
            let new = || MailboxAccess { owner, ..MailboxAccess::default() };
            found.entry(owner).or_insert_with(new).grant(folder, access);
        };
        for grantee in principals.iter().copied().chain([Share::domain(domain), Share::EVERYBODY]) {
            for (key, access) in
                sharing.shares.range((grantee, first, 0)..=(grantee, last, u64::MAX))
            {
                grant(key.1, key.2, *access);
                for (folder, access) in sharing.inheriting(key, *access) {
                    grant(key.1, folder, access);
                }
            }
            let pairs = (grantee, first)..=(grantee, last);
            let members = sharing
                .delegates
                .range(pairs.clone())
                .chain(sharing.source_delegates.range(pairs.clone()));
            let members = members.filter(|(_, owner)| self.is_shared_mailbox(*owner));
            let all = members.chain(sharing.managers.range(pairs));
            all.for_each(|(_, owner)| grant(*owner, Share::ALL, ShareAccess::Own));
        }
        let mut unsubscribed = Vec::new();
        // A colleague is listed only after a subscription, or clients would show all of them.
        let mut colleagues = Vec::from_iter(only);
        for (key, text) in self.documents(DocumentSpace::Subscription, user.0.as_bytes()) {
            let Some((_, folder, owner)) = parse_key(&key) else { continue };
            if &*text != "true" {
                unsubscribed.push((owner, folder));
            } else if (first..=last).contains(&owner) && self.may_book(&principals, owner) {
                grant(owner, Share::ALL, ShareAccess::Busy);
            } else if only.is_none() {
                colleagues.push(owner);
            }
        }
        for owner in colleagues.into_iter().filter(|one| self.reads_default_calendar(user, *one)) {
            let new = || MailboxAccess { owner, ..MailboxAccess::default() };
            found.entry(owner).or_insert_with(new).reads_default_calendar = true;
        }
        self.apply_departures((user, only), &mut found);
        for (owner, folder) in unsubscribed {
            if let Some(mailbox) = found.get_mut(&owner) {
                mailbox.unsubscribed.insert(folder);
            }
        }
        found.retain(|owner, _| *owner != user && self.entry(*owner).is_some());
        for (owner, mailbox) in &mut found {
            mailbox.sees_private = principals.iter().any(|one| self.permits_private(*owner, *one))
                && !self.hides_private_items(user, *owner);
        }
        found.into_values().collect()
    }

    /// Returns whether the default calendar permission opens the calendar of `owner` to `user`. It
    /// covers the enabled users whom `user` finds in the address book.
    fn reads_default_calendar(&self, user: AccountId, owner: AccountId) -> bool {
        if self.configuration.text(key::CALENDAR_DEFAULT_PERMISSION) != "read" {
            return false;
        }
        let (Some(user), Some(owner)) = (self.view(user), self.view(owner)) else { return false };
        let sees_all_domains =
            self.configuration.setting(key::LDAP_OWN_DOMAIN_ONLY).as_deref() == Some("false");
        owner.user().is_some()
            && owner.state == AccountStateView::Enabled
            && owner.is_in_address_book()
            && (sees_all_domains || owner.domain == user.domain)
    }

    /// Returns whether `owner` has permitted exactly this user or group to see private items.
    pub(crate) fn permits_private(&self, owner: AccountId, delegate: AccountId) -> bool {
        self.sharing.private_item_delegates.contains(&(delegate, owner))
    }

    /// Returns the existing users and groups that are configured locally as delegates of `owner`.
    pub(crate) fn delegates(&self, owner: AccountId) -> Vec<AccountId> {
        let all = self.documents(DocumentSpace::Delegate, owner.0.as_bytes()).into_iter();
        let all = all.filter_map(|(key, _)| Some(Delegate::from_key(&key)?.delegate));
        all.filter(|grantee| self.entry(*grantee).is_some()).collect()
    }

    /// See [`crate::Directory::delegators_of`].
    pub(crate) fn delegators(&self, user: AccountId, now: Timestamp) -> BTreeSet<AccountId> {
        let owners_of =
            |one: AccountId| self.sharing.delegates.range((one, MIN_ID)..=(one, MAX_ID));
        let owners = self.principals_of(user).into_iter().flat_map(owners_of).map(|pair| pair.1);
        owners
            .filter(|owner| !self.is_shared_mailbox(*owner) && self.acts_for(user, *owner, now))
            .collect()
    }

    /// See [`crate::Directory::shared_mailbox_members`]. The delegates of a person cannot open that
    /// person's mailbox.
    pub(crate) fn shared_mailbox_members(&self, account: AccountId) -> Vec<AccountId> {
        let mut all = self
            .source_attributes(account)
            .map(|attributes| attributes.delegates.clone())
            .unwrap_or_default();
        if self.is_shared_mailbox(account) {
            all.extend(self.delegates(account));
        }
        all
    }

    /// See [`crate::Directory::acts_for`]. Nobody may act on behalf of a leaver.
    pub(crate) fn acts_for(&self, user: AccountId, owner: AccountId, now: Timestamp) -> bool {
        let SharingIndex { delegates, source_delegates, managers, .. } = &self.sharing;
        let is_delegate = |grantee: &AccountId| {
            [delegates, source_delegates, managers]
                .iter()
                .any(|pairs| pairs.contains(&(*grantee, owner)))
        };
        user != owner
            && self.view(owner).is_some_and(|view| view.state.is_in_use() && !view.has_left(now))
            && self.principals_of(user).iter().any(is_delegate)
    }

    /// Returns the resource's booking policy, or the default policy. If the policy is unreadable,
    /// every request needs the approval of a manager.
    pub(crate) fn booking_policy(&self, room: AccountId) -> BookingPolicy {
        match self.get(room) {
            Ok(policy) => policy.unwrap_or_default(),
            Err(_) => BookingPolicy {
                bookers: Some(Vec::new()),
                ask_managers: true,
                ..BookingPolicy::default()
            },
        }
    }

    /// See [`crate::Directory::may_book`].
    pub(crate) fn may_book(&self, principals: &BTreeSet<AccountId>, room: AccountId) -> bool {
        let Some(AccountKindView::Resource(resource)) = self.view(room).map(|view| view.kind)
        else {
            return false;
        };
        let has = |some: &[AccountId]| some.iter().any(|grantee| principals.contains(grantee));
        has(&resource.managers)
            || self.booking_policy(room).bookers.is_none_or(|bookers| has(&bookers))
    }
}

#[cfg(test)]
mod tests;
