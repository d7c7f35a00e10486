//! Derives the shares that mail folders inherit.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::Index;
use crate::{
    AccountId, DocumentSpace, Inheritance, ShareAccess,
    shares::{key_prefix, parse_key},
};

/// The folders of one mailbox that inherit.
#[derive(Default)]
pub(super) struct FolderTree {
    folders: BTreeMap<u64, Inheritance>,
    /// Pairs of parent and folder.
    children: BTreeSet<(u64, u64)>,
}

impl FolderTree {
    pub(super) fn set(&mut self, folder: u64, inheritance: Option<Inheritance>) {
        if let Some(parent) = self.folders.remove(&folder).and_then(|old| old.parent) {
            self.children.remove(&(parent, folder));
        }
        if let Some(inheritance) = inheritance {
            self.children.extend(inheritance.parent.map(|parent| (parent, folder)));
            self.folders.insert(folder, inheritance);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.folders.is_empty()
    }

    /// Returns the folders that inherit the grantee's share of `root`, each with the access to it.
    /// `has_own` must hold for `root`, which also ends a cycle.
    pub(super) fn descendants(
        &self,
        (root, access): (u64, ShareAccess),
        grantee: AccountId,
        has_own: impl Fn(u64) -> bool,
    ) -> Vec<(u64, ShareAccess)> {
        let mut found = Vec::new();
        let (mut next, mut visited) = (Some((root, access)), 0);
        while let Some((parent, access)) = next {
            let children = self.children.range((parent, 0)..=(parent, u64::MAX));
            let inherit = |&(_, folder): &(u64, u64)| {
                let access = self.folders.get(&folder)?.pass(grantee, access)?;
                (!has_own(folder)).then_some((folder, access))
            };
            found.extend(children.filter_map(inherit));
            next = found.get(visited).copied();
            visited += 1;
        }
        found
    }
}

impl Index {
    pub(crate) fn inheritance(&self, owner: AccountId, folder: u64) -> Option<&Inheritance> {
        self.sharing.trees.get(&owner)?.folders.get(&folder)
    }

    /// Returns the folders of a mailbox that inherit.
    pub(crate) fn inheriting_folders(&self, owner: AccountId) -> Vec<u64> {
        let tree = self.sharing.trees.get(&owner);
        tree.into_iter().flat_map(|tree| tree.folders.keys().copied()).collect()
    }

    /// Returns the accounts that have folders that inherit.
    pub(crate) fn inheriting_owners(&self) -> Vec<AccountId> {
        self.sharing.trees.keys().copied().collect()
    }

    /// Returns the shares that were granted on the folder itself.
    pub(crate) fn own_shares(
        &self,
        owner: AccountId,
        folder: u64,
    ) -> BTreeMap<AccountId, ShareAccess> {
        let share = |(key, text): (Vec<u8>, Arc<str>)| {
            Some((parse_key(&key)?.2, self.decode::<ShareAccess>(&key, &text).ok()?))
        };
        let documents = self.documents(DocumentSpace::Share, &key_prefix(owner, folder));
        documents.into_iter().filter_map(share).collect()
    }

    /// Returns what the parent passes on to a folder, whatever shares that has of its own.
    pub(crate) fn passed_shares(
        &self,
        owner: AccountId,
        folder: u64,
    ) -> BTreeMap<AccountId, ShareAccess> {
        let mut chain: Vec<(u64, &Inheritance)> = Vec::new();
        let mut current = folder;
        while let Some(inheritance) = self.inheritance(owner, current)
            && let Some(parent) = inheritance.parent
            && parent != folder
            && chain.iter().all(|(known, _)| *known != parent)
        {
            chain.push((parent, inheritance));
            current = parent;
        }
        let mut shares = BTreeMap::new();
        for (parent, inheritance) in chain.into_iter().rev() {
            shares.extend(self.own_shares(owner, parent));
            let pass = |(grantee, access)| Some((grantee, inheritance.pass(grantee, access)?));
            shares = shares.into_iter().filter_map(pass).collect();
        }
        shares
    }
}
