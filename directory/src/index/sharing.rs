//! Indexes shares and delegations by grantee, so that the cost of a lookup depends on the user's
//! own grants rather than on all grants.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use super::Index;
use crate::{
    Access, AccountId, Booking, Deputy, KindView, Opened, Share, Space, State, StateView,
    shares::read_key,
};

const FIRST: AccountId = AccountId(Uuid::nil());
const LAST: AccountId = AccountId(Uuid::max());

/// Shares, delegations and resource managers, keyed by grantee.
#[derive(Default)]
pub(super) struct Sharing {
    /// Keyed by grantee, owner and folder.
    shares: BTreeMap<(AccountId, AccountId, u64), Access>,
    /// Locally configured pairs of delegate and owner.
    deputies: BTreeSet<(AccountId, AccountId)>,
    /// Pairs of delegate and owner that a source defines.
    delegates: BTreeSet<(AccountId, AccountId)>,
    /// Pairs of manager and resource.
    managers: BTreeSet<(AccountId, AccountId)>,
    pub(super) rooms: BTreeSet<AccountId>,
}

impl Sharing {
    pub(super) fn put_document(&mut self, space: Space, key: &[u8], text: Option<&str>) {
        if space == Space::Share
            && let Some((owner, folder, who)) = read_key(key)
        {
            match text.and_then(|text| Share::read(key, text)) {
                Some(share) => self.shares.insert((who, owner, folder), share.access),
                None => self.shares.remove(&(who, owner, folder)),
            };
        }
        if space == Space::Deputy
            && let Some(Deputy { owner, who }) = Deputy::read(key)
        {
            match text {
                Some(_) => self.deputies.insert((who, owner)),
                None => self.deputies.remove(&(who, owner)),
            };
        }
    }

    pub(super) fn set_delegates(&mut self, owner: AccountId, old: &[AccountId], new: &[AccountId]) {
        for who in old {
            self.delegates.remove(&(*who, owner));
        }
        self.delegates.extend(new.iter().map(|who| (*who, owner)));
    }

    pub(super) fn add_room(&mut self, room: AccountId, managers: &[AccountId]) {
        self.rooms.insert(room);
        self.managers.extend(managers.iter().map(|who| (*who, room)));
    }

    pub(super) fn remove_room(&mut self, room: AccountId, managers: &[AccountId]) {
        self.rooms.remove(&room);
        for who in managers {
            self.managers.remove(&(*who, room));
        }
    }
}

impl Index {
    /// Returns the user and the user's groups.
    pub(crate) fn selves(&self, user: AccountId) -> BTreeSet<AccountId> {
        let mut all = self.groups(user);
        all.insert(user);
        all
    }

    fn is_shared_mailbox(&self, account: AccountId) -> bool {
        self.view(account).is_some_and(|view| view.state == StateView::Disabled(State::SHARED))
    }

    /// See [`crate::Directory::shared_with`]. If `only` is set, the result is limited to that
    /// mailbox.
    pub(crate) fn opened(&self, user: AccountId, only: Option<AccountId>) -> Vec<Opened> {
        let Some(domain) = self.view(user).map(|view| view.domain) else { return Vec::new() };
        let (selves, sharing) = (self.selves(user), &self.sharing);
        let (first, last) = only.map_or((FIRST, LAST), |owner| (owner, owner));
        let mut found: BTreeMap<AccountId, Opened> = BTreeMap::new();
        let mut grant = |owner: AccountId, folder: u64, access: Access| {
            let new = || Opened { owner, ..Opened::default() };
            found.entry(owner).or_insert_with(new).grant(folder, access);
        };
        for who in selves.iter().copied().chain([Share::domain(domain), Share::EVERYBODY]) {
            for (key, access) in sharing.shares.range((who, first, 0)..=(who, last, u64::MAX)) {
                grant(key.1, key.2, *access);
            }
            let pairs = (who, first)..=(who, last);
            let members =
                sharing.deputies.range(pairs.clone()).chain(sharing.delegates.range(pairs.clone()));
            let members = members.filter(|(_, owner)| self.is_shared_mailbox(*owner));
            let all = members.chain(sharing.managers.range(pairs));
            all.for_each(|(_, owner)| grant(*owner, Share::ALL, Access::Own));
        }
        let mut unsubscribed = Vec::new();
        for (key, text) in self.documents(Space::Subscription, user.0.as_bytes()) {
            let Some((_, folder, owner)) = read_key(&key) else { continue };
            if &*text != "true" {
                unsubscribed.push((owner, folder));
            } else if (first..=last).contains(&owner) && self.may_book(&selves, owner) {
                grant(owner, Share::ALL, Access::Read);
            }
        }
        for (owner, folder) in unsubscribed {
            if let Some(opened) = found.get_mut(&owner) {
                opened.unsubscribed.insert(folder);
            }
        }
        found.retain(|owner, _| *owner != user && self.entry(*owner).is_some());
        found.into_values().collect()
    }

    /// Returns the existing users and groups that are configured locally as delegates of `owner`.
    pub(crate) fn deputies(&self, owner: AccountId) -> Vec<AccountId> {
        let all = self.documents(Space::Deputy, owner.0.as_bytes()).into_iter();
        let all = all.filter_map(|(key, _)| Some(Deputy::read(&key)?.who));
        all.filter(|who| self.entry(*who).is_some()).collect()
    }

    /// See [`crate::Directory::shared_mailbox_members`]. The delegates of a person cannot open that
    /// person's mailbox.
    pub(crate) fn members(&self, account: AccountId) -> Vec<AccountId> {
        let mut all = self.said(account).map(|said| said.delegates.clone()).unwrap_or_default();
        if self.is_shared_mailbox(account) {
            all.extend(self.deputies(account));
        }
        all
    }

    /// See [`crate::Directory::acts_for`]. Nobody may act on behalf of a leaver.
    pub(crate) fn acts_for(&self, user: AccountId, owner: AccountId, now: Timestamp) -> bool {
        let Sharing { deputies, delegates, managers, .. } = &self.sharing;
        let is_named = |who: &AccountId| {
            [deputies, delegates, managers].iter().any(|pairs| pairs.contains(&(*who, owner)))
        };
        user != owner
            && self.view(owner).is_some_and(|view| view.state.is_in_use() && !view.has_left(now))
            && self.selves(user).iter().any(is_named)
    }

    /// Returns the resource's booking policy, or the default policy.
    pub(crate) fn booking(&self, room: AccountId) -> Booking {
        let text = self.document(Space::Booking, room.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// See [`crate::Directory::may_book`].
    pub(crate) fn may_book(&self, selves: &BTreeSet<AccountId>, room: AccountId) -> bool {
        let Some(KindView::Resource(resource)) = self.view(room).map(|view| view.kind) else {
            return false;
        };
        let has = |some: &[AccountId]| some.iter().any(|who| selves.contains(who));
        has(&resource.managers) || self.booking(room).bookers.is_none_or(|bookers| has(&bookers))
    }
}

#[cfg(test)]
mod tests;
