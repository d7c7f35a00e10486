//! Replaces the copies of shares that earlier releases gave new subfolders with inheritance.
//!
//! Nothing marks a copy. A share of a subfolder counts as one if the parent gives the grantee at
//! least as much, or if the audit log shows that the grantee has lost such a share in this mailbox.

use std::collections::BTreeMap;

use super::{Directory, MAX_AUDIT_RESULTS};
use crate::{
    AccountId, AuditEntry, Change, ChangeError, Difference, DocumentSpace, Inheritance, Share,
    ShareAccess, ValueChange,
    inheritance::InheritanceLimit,
    shares::{key, key_prefix},
};

/// The highest access that has been revoked or lowered, by owner and grantee.
#[derive(Default)]
pub struct RevokedShares(BTreeMap<(AccountId, AccountId), ShareAccess>);

impl RevokedShares {
    fn add(&mut self, entry: &AuditEntry) {
        let Some(access) = revoked_access(entry) else { return };
        let mut ids = entry.details.objects.iter().filter_map(|object| object.id.map(AccountId));
        let Some(owner) = ids.next() else { return };
        let mut grantees: Vec<_> = ids.collect();
        if grantees.is_empty() {
            // This grantee is not an object.
            grantees.push(Share::EVERYBODY);
        }
        for grantee in grantees {
            let known = self.0.entry((owner, grantee)).or_insert(access);
            *known = access.max(*known);
        }
    }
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
    pub async fn revoked_shares(&self) -> Result<RevokedShares, ChangeError> {
        let (mut revoked, mut before) = (RevokedShares::default(), None);
        loop {
            let is_revocation = |entry: &AuditEntry| revoked_access(entry).is_some();
            let page = self.search_audit_log(before, MAX_AUDIT_RESULTS, is_revocation).await?;
            let Some(last) = page.last() else { return Ok(revoked) };
            before = Some(last.sequence);
            page.iter().for_each(|entry| revoked.add(entry));
        }
    }

    /// Returns `None` if the folder has no copies. The parent must have been handled before. Nobody
    /// gains access, and the folder stays closed to future grantees of the parent.
    pub fn adopt_copies(
        &self,
        owner: AccountId,
        (parent, folder): (u64, u64),
        revoked: &RevokedShares,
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
                if revoked.0.get(&(owner, grantee)) < Some(&access) {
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
}
