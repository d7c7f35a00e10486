//! Replaces the copies of shares that earlier releases gave new subfolders with inheritance.
//!
//! Nothing marks a copy. A share of a subfolder counts as one if the parent gives the grantee at
//! least as much, or if the audit log shows that the grantee has lost such a share in this mailbox.
//!
//! Earlier migrations also shared with `anyone` what the source had shared with its own users.

use std::collections::{BTreeMap, BTreeSet};

use super::Directory;
use crate::{
    AccountId, Actor, AuditEntry, Change, ChangeError, Difference, DocumentSpace, Inheritance,
    Share, ShareAccess, ValueChange,
    inheritance::InheritanceLimit,
    shares::{key, key_prefix},
};

/// What the audit log tells about the shares of earlier releases.
#[derive(Default)]
pub struct ShareHistory {
    /// The highest access that has been revoked or lowered, by owner and grantee.
    revoked: BTreeMap<(AccountId, AccountId), ShareAccess>,
    /// The owners for whom a migration has shared a folder with `anyone`.
    opened_by_migration: BTreeSet<AccountId>,
}

impl ShareHistory {
    fn add(&mut self, entry: &AuditEntry) {
        let mut ids = entry.details.objects.iter().filter_map(|object| object.id.map(AccountId));
        let Some(owner) = ids.next() else { return };
        self.opened_by_migration.extend(is_opened_by_migration(entry).then_some(owner));
        let Some(access) = revoked_access(entry) else { return };
        let mut grantees: Vec<_> = ids.collect();
        if grantees.is_empty() {
            // This grantee is not an object.
            grantees.push(Share::EVERYBODY);
        }
        for grantee in grantees {
            let known = self.revoked.entry((owner, grantee)).or_insert(access);
            *known = access.max(*known);
        }
    }
}

/// The text of an entry names every grantee but `anyone`.
fn is_opened_by_migration(entry: &AuditEntry) -> bool {
    matches!(&entry.actor, Actor::System(name) if name == "migration")
        && entry.text.contains("added the shared folder of ")
}

/// Returns the highest access that an entry takes away. Entries do not name the folder.
fn revoked_access(entry: &AuditEntry) -> Option<ShareAccess> {
    let level = |text: &str| serde_json::from_value::<ShareAccess>(text.into()).ok();
    let revoked = |change: &ValueChange| match &change.difference {
        Difference::Replaced { old, new } if change.field.ends_with("value") => {
            level(old).filter(|old| level(new) < Some(*old))
        }
        _ => None,
    };
    entry.details.changes.iter().filter_map(revoked).max()
}

/// The change that makes the copies in one folder follow its parent.
pub struct Adoption {
    pub change: Change,
    /// The copies that give more than the parent does now, and thereby end or are lowered.
    pub reduced: Vec<Share>,
}

impl Directory {
    /// Reads the whole audit log.
    pub async fn share_history(&self) -> Result<ShareHistory, ChangeError> {
        let is_relevant =
            |entry: &AuditEntry| revoked_access(entry).is_some() || is_opened_by_migration(entry);
        let mut history = ShareHistory::default();
        self.scan_audit_log(is_relevant, |entry| history.add(entry)).await?;
        Ok(history)
    }

    /// Returns the change that limits a migration's shares with `anyone` to the owner's domain. It
    /// must precede [`Self::adopt_copies`], which records the grantees that a folder inherits.
    pub fn narrow_migrated_shares(
        &self,
        owner: AccountId,
        history: &ShareHistory,
    ) -> Option<Change> {
        let account = history.opened_by_migration.get(&owner).and_then(|id| self.account(*id))?;
        let (domain, shares) = (Share::domain(account.domain), self.shares_of(owner));
        let (mut changes, mut keys) = (Vec::new(), Vec::new());
        for open in shares.iter().filter(|share| share.grantee == Share::EVERYBODY) {
            let is_higher = |other: &Share| {
                (other.folder, other.grantee) == (open.folder, domain) && other.access > open.access
            };
            if !shares.iter().any(is_higher) {
                changes.push(Share::set(owner, open.folder, domain, Some(open.access)));
            }
            keys.push(key(owner, open.folder, Share::EVERYBODY));
        }
        if keys.is_empty() {
            return None;
        }
        let name = self.sharee_name(owner).unwrap_or_default();
        // An audit entry for each share would look like a revocation.
        changes.push(Change::ReleaseDocuments { space: DocumentSpace::Share, keys });
        changes.push(Change::Audit(format!(
            "folders of {name}: the shares with anyone, which a migration created, now cover only \
             the owner's domain"
        )));
        Some(Change::All(changes))
    }

    /// Returns `None` if the folder has no copies. The parent must have been handled before. Nobody
    /// gains access, and the folder stays closed to future grantees of the parent.
    pub fn adopt_copies(
        &self,
        owner: AccountId,
        (parent, folder): (u64, u64),
        history: &ShareHistory,
    ) -> Option<Adoption> {
        if self.contains::<Inheritance>(key_prefix(owner, folder)) {
            return None;
        }
        let space = DocumentSpace::Share;
        let above = self.folder_shares(owner, parent);
        let (mut changes, mut keys) = (Vec::new(), Vec::new());
        let (mut limits, mut reduced) = (Vec::new(), Vec::new());
        for (grantee, access) in self.read(|index| index.own_shares(owner, folder)) {
            let passed = above.iter().find(|one| one.grantee == grantee).map(|one| one.access);
            if passed < Some(access) {
                if self.revoked_from(history, owner, grantee) < Some(access) {
                    continue;
                }
                reduced.push(Share { owner, folder, grantee, access });
            }
            // Less access than to the parent may have been chosen.
            let limit = if passed > Some(access) { access } else { ShareAccess::Own };
            limits.extend(passed.map(|_| InheritanceLimit { grantee, access: limit }));
            let (key, value) = (key(owner, folder, grantee), serde_json::to_string(&access).ok());
            changes.push(Change::IfDocument { space, key: key.clone(), value });
            keys.push(key);
        }
        if keys.is_empty() {
            return None;
        }
        // An audit entry for each copy would look like a revocation.
        changes.push(Change::ReleaseDocuments { space, keys });
        if !limits.is_empty() {
            let inheritance = Inheritance { parent: Some(parent), only: Some(limits) };
            changes.push(Change::put(key_prefix(owner, folder), &inheritance));
        }
        Some(Adoption { change: Change::All(changes), reduced })
    }

    /// A share with the owner's domain may have been one with `anyone`.
    fn revoked_from(
        &self,
        history: &ShareHistory,
        owner: AccountId,
        grantee: AccountId,
    ) -> Option<ShareAccess> {
        let revoked = |grantee| history.revoked.get(&(owner, grantee)).copied();
        let is_domain = self.account(owner).is_some_and(|one| Share::domain(one.domain) == grantee);
        revoked(grantee).max(revoked(Share::EVERYBODY).filter(|_| is_domain))
    }
}
