//! Keeps the inheritance of shares, which is in the directory, in step with the folders in the
//! store.

use std::collections::HashMap;

use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, CopiedShares, Directory,
    ShareHistory,
};
use posthouse_store::{CallError, Folder, MailboxClient, Refusal};

use crate::{MailboxView, ancestors, error::Result};

/// How often the parents are compared while other changes of the mailbox interfere.
const MAX_COMPARISONS: usize = 5;

/// A copied share that gave more than the share of its parent folder.
#[derive(Debug, PartialEq, Eq)]
pub struct ReducedShare {
    pub folder: String,
    pub grantee: String,
}

/// The folders of one mailbox and their inheritance. It checks no rights.
pub struct ShareInheritance<'a> {
    pub directory: &'a Directory,
    pub client: MailboxClient<'a>,
    pub view: &'a MailboxView,
    pub actor: Actor,
}

impl ShareInheritance<'_> {
    /// Makes each folder that inherits follow its present parent. The parents are compared again
    /// after a change, because a folder can be moved at the same time.
    pub async fn follow_parents(&self) -> Result<()> {
        let owner = self.owner();
        if self.directory.inheriting_folders(owner).is_empty() {
            return Ok(());
        }
        for _ in 0..MAX_COMPARISONS {
            let folders = self.folders().await?;
            let change = |(folder, parent): &(Folder, Option<u64>)| {
                self.directory.parent_change(owner, folder.id.0, *parent)
            };
            let changes: Vec<_> = folders.iter().filter_map(change).collect();
            if changes.is_empty() {
                return Ok(());
            }
            match self.directory.change(self.actor.clone(), Change::All(changes)).await {
                Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification)) => {}
                result => result?,
            }
        }
        Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification).into())
    }

    /// Replaces the copies of shares that an earlier release made, and removes the mailbox's
    /// [`CopiedShares`] mark. `reduced` receives what was taken away, even if a later folder fails.
    pub async fn adopt_copies(
        &self,
        history: &ShareHistory,
        reduced: &mut Vec<ReducedShare>,
    ) -> Result<()> {
        let (directory, owner) = (self.directory, self.owner());
        if let Some(change) = directory.narrow_migrated_shares(owner, history) {
            directory.change(self.actor.clone(), change).await?;
        }
        for (folder, parent) in self.folders().await? {
            let adopt = |parent| directory.adopt_copies(owner, (parent, folder.id.0), history);
            let Some(adoption) = parent.and_then(adopt) else { continue };
            let names =
                adoption.reduced.iter().filter_map(|one| directory.sharee_name(one.grantee));
            let lost: Vec<_> = names
                .map(|grantee| ReducedShare { folder: folder.name.clone(), grantee })
                .collect();
            let mut changes = vec![adoption.change];
            changes.extend(lost.iter().map(|share| self.audit_entry(share)));
            directory.change(self.actor.clone(), Change::All(changes)).await?;
            reduced.extend(lost);
        }
        self.follow_parents().await?;
        Ok(directory.change(self.actor.clone(), Change::remove::<CopiedShares>(owner)).await?)
    }

    fn audit_entry(&self, ReducedShare { folder, grantee }: &ReducedShare) -> Change {
        let owner = self.directory.sharee_name(self.owner()).unwrap_or_default();
        Change::Audit(format!(
            "folders of {owner}: the copied share of {folder} for {grantee} now follows its parent, \
             which gives less access"
        ))
    }

    fn owner(&self) -> AccountId {
        self.view.owner.id
    }

    /// Returns the mail folders with the ids of their parents, each after its parent.
    async fn folders(&self) -> Result<Vec<(Folder, Option<u64>)>> {
        let mut all = match self.client.folders().await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
            found => found?,
        };
        all.retain(|folder| folder.is_present() && self.view.exposes(&folder.name));
        all.sort_by(|one, other| one.name.cmp(&other.name));
        let ids: HashMap<_, _> = all.iter().map(|one| (one.name.clone(), one.id.0)).collect();
        let with_parent = |folder: Folder| {
            let parent = ancestors(&folder.name).next().and_then(|name| ids.get(name)).copied();
            (folder, parent)
        };
        Ok(all.into_iter().map(with_parent).collect())
    }
}
