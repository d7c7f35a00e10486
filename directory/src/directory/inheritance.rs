//! Builds the changes that start, move and restrict the inheritance of shares.

use super::Directory;
use crate::{
    Account, AccountId, Change, DocumentSpace, Feature, Inheritance, Share, ShareAccess,
    ShareChange, inheritance::InheritanceLimit, shares::key_prefix,
};

impl Directory {
    /// Returns the changes that share a new folder. It inherits if its parent is shared (RFC 4314
    /// §4), and a top-level public folder is readable by its domain.
    pub fn initial_shares(&self, owner: &Account, parent: Option<u64>, folder: u64) -> Vec<Change> {
        let set = |grantee, access| Share::set(owner.id, folder, grantee, Some(access));
        let Some(parent) = parent else {
            let readable = || set(Share::domain(owner.domain), ShareAccess::Read);
            return Vec::from_iter(owner.is_public().then(readable));
        };
        let mut shares = self.folder_shares(owner.id, parent);
        shares.retain(|share| self.sharee_name(share.grantee).is_some());
        if shares.is_empty() || !self.supports(Feature::InheritedShares) {
            // The previous release needs copies, which `adopt_copies` replaces after the update.
            return shares.iter().map(|share| set(share.grantee, share.access)).collect();
        }
        let inheritance = Inheritance { parent: Some(parent), only: None };
        vec![Change::put(key_prefix(owner.id, folder), &inheritance)]
    }

    /// Returns the folders of a mailbox that inherit.
    pub fn inheriting_folders(&self, owner: AccountId) -> Vec<u64> {
        self.read(|index| index.inheriting_folders(owner))
    }

    /// Returns the accounts that have folders that inherit.
    pub fn inheriting_owners(&self) -> Vec<AccountId> {
        self.read(|index| index.inheriting_owners())
    }

    /// Returns whether a new grantee of the parent would get access to a folder.
    pub fn inherits_new_shares(&self, owner: AccountId, folder: u64) -> bool {
        self.read(|index| {
            let inheritance = index.inheritance(owner, folder);
            inheritance.is_some_and(|one| one.parent.is_some() && one.only.is_none())
        })
    }

    /// Returns the grantees whose share of a folder is that of its parent.
    pub fn inheriting_grantees(&self, owner: AccountId, folder: u64) -> Vec<AccountId> {
        self.read(|index| {
            let own = index.own_shares(owner, folder);
            let passed = index.passed_shares(owner, folder).into_keys();
            passed.filter(|grantee| !own.contains_key(grantee)).collect()
        })
    }

    /// Returns the change, if one is needed, that makes an inheriting folder follow `parent`.
    pub fn parent_change(
        &self,
        owner: AccountId,
        folder: u64,
        parent: Option<u64>,
    ) -> Option<Change> {
        self.edit_inheritance(owner, folder, |inheritance| inheritance.parent = parent)
    }

    /// Returns the change, if one is needed, after which these grantees inherit at most this access.
    pub(super) fn restrict_inheritance(
        &self,
        owner: AccountId,
        folder: u64,
        restrictions: &[ShareChange],
    ) -> Option<Change> {
        let passed = self.read(|index| index.passed_shares(owner, folder));
        let unlimited =
            |grantee: &AccountId| InheritanceLimit { grantee: *grantee, access: ShareAccess::Own };
        self.edit_inheritance(owner, folder, |inheritance| {
            for &(grantee, access) in restrictions.iter().filter(|one| passed.contains_key(&one.0))
            {
                let limits =
                    inheritance.only.get_or_insert_with(|| passed.keys().map(unlimited).collect());
                limits.retain(|limit| limit.grantee != grantee);
                limits.extend(access.map(|access| InheritanceLimit { grantee, access }));
            }
        })
    }

    /// The change fails if another one came first, because it could undo a restriction.
    fn edit_inheritance(
        &self,
        owner: AccountId,
        folder: u64,
        edit: impl FnOnce(&mut Inheritance),
    ) -> Option<Change> {
        let (space, key) = (DocumentSpace::Inheritance, key_prefix(owner, folder));
        let text = self.document(space, &key)?;
        let before: Inheritance = serde_json::from_str(&text).ok()?;
        let mut after = before.clone();
        edit(&mut after);
        if after == before {
            return None;
        }
        let inherits = after.only.as_ref().is_none_or(|limits| !limits.is_empty());
        Some(Change::All(vec![
            Change::IfDocument { space, key: key.clone(), value: Some(text.to_string()) },
            Change::put_or_remove(key, inherits.then_some(&after)),
        ]))
    }
}
