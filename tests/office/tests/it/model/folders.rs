//! The rules for subfolders. Each user can have one.

use super::{Inapplicable, Model, Result, applies};
use crate::script::{Access, Folder, Place, Role};

#[derive(Clone, Copy)]
pub(super) struct Subfolder {
    pub(super) parent: Folder,
    /// It was created in a shared folder, and therefore has the shares of its present parent.
    pub(super) inherits: bool,
}

fn can_be_parent(folder: Folder) -> bool {
    matches!(folder, Folder::Inbox | Folder::Archive)
}

impl Model {
    /// Returns the folder whose shares apply to `at`.
    pub(super) fn source_of_shares(&self, at: Place) -> Place {
        match self.subfolders.get(&at.mailbox) {
            Some(one) if at.folder == Folder::Cases && one.inherits => at.mailbox.at(one.parent),
            _ => at,
        }
    }

    pub(super) fn add_folder(&mut self, owner: Role, parent: Folder) -> Result {
        applies(can_be_parent(parent) && self.folders.insert(owner.at(Folder::Cases)))?;
        let mut shares = self.shares.iter();
        let inherits =
            shares.any(|(key, level)| key.0 == owner.at(parent) && *level > Access::None);
        self.subfolders.insert(owner, Subfolder { parent, inherits });
        Ok(())
    }

    pub(super) fn move_folder(&mut self, owner: Role, parent: Folder) -> Result {
        let subfolder = self.subfolders.get_mut(&owner).ok_or(Inapplicable)?;
        applies(can_be_parent(parent) && subfolder.parent != parent)?;
        subfolder.parent = parent;
        Ok(())
    }

    pub(super) fn remove_folder(&mut self, owner: Role) -> Result {
        let at = owner.at(Folder::Cases);
        self.subfolders.remove(&owner);
        self.shares.retain(|(place, _), _| *place != at);
        self.messages.retain(|one| one.at != at);
        applies(self.folders.remove(&at))
    }
}
