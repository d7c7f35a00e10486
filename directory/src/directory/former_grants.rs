//! Ends the rights that still name a deleted account. They would apply again when a restore gives
//! an account the same id.

use super::Directory;
use crate::{AccountId, AccountKind, BookingPolicy, Change, DocumentSpace, SenderRestrictions};

impl Directory {
    /// Returns the changes that end the shares and delegations for `grantee`, and its rights to
    /// manage and book resources.
    pub fn revoke_grants(&self, grantee: AccountId) -> Vec<Change> {
        let mut changes = Vec::new();
        // The keys of both spaces end with the grantee.
        for space in [DocumentSpace::Share, DocumentSpace::Delegate] {
            let keys = self.documents(space, &[]).into_iter().map(|(key, _)| key);
            let granted = keys.filter(|key| key.ends_with(grantee.0.as_bytes()));
            changes.extend(granted.map(|key| Change::PutDocument { space, key, value: None }));
        }
        for mut room in self.rooms().into_iter().filter_map(|id| self.replicated_account(id)) {
            if let AccountKind::Resource(info) = &mut room.kind
                && remove(&mut info.managers, grantee)
            {
                changes.push(Change::IfUnchanged { account: room.id, changed: room.changed });
                changes.push(Change::PutAccount(Box::new(room)));
            }
        }
        for (room, mut policy) in self.get_all::<BookingPolicy>() {
            if policy.bookers.as_mut().is_some_and(|bookers| remove(bookers, grantee)) {
                changes.push(policy.set(room));
            }
        }
        changes
    }

    /// Returns the changes that remove `sender` from the named senders of all groups.
    pub fn revoke_named_sender(&self, sender: AccountId) -> Vec<Change> {
        let revoke = |(group, mut restrictions): (AccountId, SenderRestrictions)| {
            remove(restrictions.only.as_mut()?, sender)
                .then(|| SenderRestrictions::set(group, Some(&restrictions)))
        };
        self.get_all().into_iter().filter_map(revoke).collect()
    }
}

/// Returns whether the list contained the account.
fn remove(list: &mut Vec<AccountId>, account: AccountId) -> bool {
    let before = list.len();
    list.retain(|id| *id != account);
    list.len() < before
}
