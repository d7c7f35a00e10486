//! The rules for legal holds, the removal of a message, and backups.

use std::{collections::BTreeMap, rc::Rc};

use super::{Inapplicable, Model, Result, applies, folders::Subfolder, mail::Message};
use crate::script::{Folder, Place, Role};

/// A user under a hold cannot be removed, so some must remain without one.
const MAX_HOLDS: usize = 2;

#[derive(Clone, Default)]
pub(super) struct Backup {
    /// The saved mailboxes, each with the parent of its subfolder.
    parents: BTreeMap<Role, Option<Folder>>,
    messages: Rc<Vec<Message>>,
}

impl Backup {
    pub(super) fn forget(&mut self, who: Role) {
        self.parents.remove(&who);
    }
}

impl Model {
    pub(super) fn hold(&mut self, who: Role) -> Result {
        applies(self.folders.contains(&who.at(Folder::Inbox)) && self.holds.len() < MAX_HOLDS)?;
        applies(self.holds.insert(who))
    }

    /// The administrator finds the message by its subject, which must therefore not be private. The
    /// model has no removal of queued copies, and none of messages that were returned.
    pub(super) fn recall(&mut self, id: u32) -> Result {
        let copies: Vec<_> = self.messages.extract_if(.., |one| one.topic.id == id).collect();
        applies(!copies.is_empty())?;
        for copy in copies {
            let is_delivered = self.folders.contains(&copy.at) && copy.at.folder != Folder::Drafts;
            applies(is_delivered && copy.is_ordinary() && !copy.is_private)?;
            self.log(copy);
        }
        applies(self.recalled.insert(id))
    }

    pub(super) fn back_up(&mut self) -> Result {
        let inboxes = self.folders.iter().filter(|at| at.folder == Folder::Inbox);
        let parent = |who: Role| self.subfolders.get(&who).map(|one| one.parent);
        let parents: BTreeMap<_, _> = inboxes.map(|at| (at.mailbox, parent(at.mailbox))).collect();
        self.backup = Backup { parents, messages: Rc::new(self.messages.clone()) };
        Ok(())
    }

    /// A restore revives no share and no removed message.
    pub(super) fn restore(&mut self, at: Place) -> Result {
        let parent = *self.backup.parents.get(&at.mailbox).ok_or(Inapplicable)?;
        let folders = self.folders.len();
        let mut places = vec![at];
        match parent {
            Some(parent) if at.folder == parent || at.folder == Folder::Cases => {
                places.push(at.mailbox.at(Folder::Cases));
                self.restore_subfolder(at.mailbox, parent)?;
            }
            _ => applies(matches!(at.folder, Folder::Inbox | Folder::Archive))?,
        }
        let is_present =
            |saved: &Message| self.messages.iter().any(|one| one.serial == saved.serial);
        let saved = self.backup.messages.iter().filter(|one| places.contains(&one.at));
        let missing: Vec<_> = saved.copied().filter(|one| !is_present(one)).collect();
        applies(!missing.is_empty() || self.folders.len() > folders)?;
        for message in missing {
            if !self.recalled.contains(&message.topic.id) {
                self.restore_message(message)?;
            }
        }
        Ok(())
    }

    /// The model has no second subfolder, which the restore of a moved one would create.
    fn restore_subfolder(&mut self, owner: Role, parent: Folder) -> Result {
        self.folders.insert(owner.at(Folder::Cases));
        let restored = Subfolder { parent, inherits: false };
        applies(self.subfolders.entry(owner).or_insert(restored).parent == parent)
    }

    /// The model does not decide whether a message is missing if its mailbox has another copy.
    fn restore_message(&mut self, saved: Message) -> Result {
        let key = |one: &Message| (one.at.mailbox, one.topic.id);
        applies(saved.is_ordinary() && self.messages.iter().all(|one| key(one) != key(&saved)))?;
        self.messages.push(saved);
        Ok(())
    }
}
