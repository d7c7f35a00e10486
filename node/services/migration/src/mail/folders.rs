//! Maps source mail folders to local folders.

use std::collections::HashSet;

use posthouse_store::{BinChange, Folder, FolderUse, Refusal, Request, Response};

use super::{Mail, There};
use crate::{
    here::{Fault, refusal, wrong},
    ledger::{Hash, Link, Note},
};

impl Mail<'_> {
    /// Returns the local folder to which a source folder is mapped, even if it has been renamed.
    /// Returns `None` if it was deleted locally.
    pub(super) fn linked(&self, shelf: Hash) -> Option<&Folder> {
        self.ours.get(&self.ledger.shelves.get(&shelf)?.link.here)
    }

    /// Creates the local folder for a source folder that is seen for the first time, even an empty
    /// one, and synchronises its subscription.
    pub(super) async fn link(&mut self, there: &There<'_>) -> Result<(), Fault> {
        let Some(link) = self.ledger.shelves.get(&there.shelf).map(|it| it.link.clone()) else {
            return self.target(there).await.map(drop);
        };
        let subscribed = there.folder.subscribed;
        if link.subscribed != subscribed && self.visit.run.follows {
            if let Some(ours) = self.linked(there.shelf).filter(|_| link.is_made) {
                self.subscribe(ours, subscribed).await?;
            }
            self.ledger.note(Note::Folder(there.shelf, Some(Link { subscribed, ..link })));
        }
        Ok(())
    }

    async fn subscribe(&self, folder: &Folder, subscribed: bool) -> Result<(), Fault> {
        let (here, name) = (&self.visit.run.here, folder.name.clone());
        if folder.subscribed != subscribed {
            here.ask(Request::Subscribe { mailbox: here.mailbox, name, subscribed }).await?;
        }
        Ok(())
    }

    /// Returns the local folder for new messages. A folder that was deleted locally is recreated
    /// only when there are such messages.
    pub(super) async fn target(&mut self, there: &There<'_>) -> Result<Folder, Fault> {
        if let Some(ours) = self.linked(there.shelf) {
            return Ok(ours.clone());
        }
        let here = &self.visit.run.here;
        let (mailbox, name, subscribed) = (here.mailbox, &there.name, there.folder.subscribed);
        let mut answer = refusal(here.ask(Request::Folder { mailbox, name: name.clone() }).await)?;
        let is_made = answer == Err(Refusal::NoSuchFolder);
        if is_made {
            let (name, purpose) = (name.clone(), FolderUse::None);
            answer = Ok(here.ask(Request::CreateFolder { mailbox, name, purpose }).await?);
        }
        let Response::Folder(ours) = answer.map_err(Fault::Refused)? else { return wrong() };
        if is_made || subscribed {
            self.subscribe(&ours, subscribed).await?;
        }
        let link = Link { origin: self.visit.origin, here: ours.id.0, is_made, subscribed };
        self.ledger.note(Note::Folder(there.shelf, Some(link)));
        self.ours.insert(ours.id.0, ours.clone());
        Ok(ours)
    }

    /// Deletes the local folders that the migration created for source folders that no longer
    /// exist, provided that they are empty.
    pub(super) async fn remove_folders(&mut self, listed: &HashSet<Hash>) -> Result<(), Fault> {
        let (visit, here) = (self.visit, &self.visit.run.here);
        let mut gone = Vec::new();
        for (id, shelf) in &self.ledger.shelves {
            let is_empty = shelf.messages.is_empty() && shelf.objects.is_empty();
            let is_own =
                shelf.link.origin == visit.origin && self.ours.contains_key(&shelf.link.here);
            if is_empty && is_own && !listed.contains(id) {
                gone.push((*id, shelf.link.clone()));
            }
        }
        if gone.is_empty() {
            return Ok(());
        }
        let shelves = self.ledger.shelves.iter().filter(|(id, _)| listed.contains(id));
        let used: HashSet<u64> = shelves.map(|(_, shelf)| shelf.link.here).collect();
        let made: HashSet<u64> =
            gone.iter().filter(|it| it.1.is_made).map(|it| it.1.here).collect();
        // Children are deleted before their parents.
        for ours in here.folders().await?.into_iter().rev() {
            if made.contains(&ours.id.0) && !used.contains(&ours.id.0) && ours.exists == 0 {
                let change = BinChange::RemoveEmpty(ours.id);
                let request = Request::ChangeBin { mailbox: here.mailbox, change };
                if refusal(here.ask(request).await)?.is_ok() {
                    refusal(self.subscribe(&ours, false).await)?.ok();
                    visit.run.tally.followed(1);
                }
            }
        }
        gone.into_iter().for_each(|(id, _)| self.ledger.note(Note::Folder(id, None)));
        Ok(())
    }
}
