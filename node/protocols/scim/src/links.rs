//! Translates between the ids that a client knows and those of the accounts.
//!
//! The id of a resource is the key of its entry. It equals the account's id until an administrator
//! links another account to the entry.

use std::sync::Arc;

use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountOriginView, Change, Feature, FormerEntry,
};
use serde_json::{Value, json};

use crate::{schema::ResourceType, tenant::Tenant};

fn id_of_key(key: &[u8]) -> Option<AccountId> {
    Some(AccountId(key.to_vec().try_into().ok()?))
}

impl Tenant<'_> {
    /// Returns the id of the account that has a resource.
    pub(crate) fn account_id(&self, resource: AccountId) -> AccountId {
        let account = self.directory.mapped_account(self.source.id, resource.0.as_bytes());
        account.map_or(resource, |account| account.id)
    }

    /// Returns the id by which the client knows an account.
    pub(crate) fn resource_id(&self, account: AccountId) -> AccountId {
        let present = self.directory.entry(account).and_then(|entry| match entry.view().origin {
            AccountOriginView::Mapped { source, key, .. } if source == self.source.id => {
                id_of_key(key)
            }
            _ => None,
        });
        let former = || {
            let all = self.directory.get_prefixed::<FormerEntry>(account.0.as_bytes());
            let (_, entry) = all.into_iter().find(|(_, entry)| entry.source == self.source.id)?;
            id_of_key(&entry.key)
        };
        present.or_else(former).unwrap_or(account)
    }

    /// Returns the account that was unlinked from a resource.
    pub(crate) fn unlinked_account(&self, resource: AccountId) -> Option<AccountId> {
        let key = resource.0.as_bytes();
        let account = self.directory.successor_of(resource);
        let former = self.directory.get::<FormerEntry>(FormerEntry::document_key(account, key));
        former.ok()??.source.eq(&self.source.id).then_some(account)
    }

    /// Returns the account that a group contains if it lists this resource.
    pub(crate) fn member_account(&self, resource: AccountId) -> Option<AccountId> {
        let own = Some(self.account_id(resource)).filter(|id| self.contains(*id));
        own.or_else(|| self.unlinked_account(resource))
    }

    /// Returns the representation of an unlinked resource, which has no attributes.
    pub(crate) fn render_unlinked(kind: ResourceType, resource: AccountId) -> Value {
        json!({"schemas": [kind.definition().schema], "id": resource.0})
    }

    /// Returns the change that forgets an unlinked resource, which the client has deleted.
    pub(crate) fn forget_unlinked(account: AccountId, resource: AccountId) -> Change {
        Change::remove::<FormerEntry>(FormerEntry::document_key(account, resource.0.as_bytes()))
    }

    /// Returns the local or disconnected user who has the name of a new user. The new user is then
    /// created as a disabled twin, which an administrator can link.
    pub(crate) fn linkable_namesake(&self, new: &Account) -> Option<Arc<Account>> {
        if new.user().is_none() || !self.directory.supports(Feature::AccountLinks) {
            return None;
        }
        let named = self.directory.entries_by_name(new.domain, &new.name);
        let user = named.iter().find(|entry| entry.view().user().is_some())?;
        self.directory.account(user.id()).filter(|user| match &user.origin {
            AccountOrigin::Local => !user.is_public(),
            AccountOrigin::Mapped { source, .. } => {
                self.directory.sources().iter().all(|one| one.id != *source)
            }
        })
    }
}
