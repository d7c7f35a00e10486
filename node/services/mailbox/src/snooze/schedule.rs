//! Tracks when each mailbox must next be checked for snoozed messages that are due.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use posthouse_store::{CallError, Event, FolderId, MailboxId, Stores};

/// An index in one node's memory. It is built by reading each mailbox once, and change events keep
/// it current. A mailbox that is known to have no Snoozed folder has no entry.
#[derive(Default)]
pub struct SnoozeSchedule {
    entries: BTreeMap<MailboxId, Entry>,
    /// Whether all users have been added since the node started or last missed an event.
    is_complete: bool,
}

#[derive(Clone, Copy)]
enum Entry {
    /// The mailbox has not been read since it last changed.
    Stale,
    /// The mailbox has this Snoozed folder, whose first message returns at `next`.
    Current { folder: FolderId, next: Option<Timestamp> },
}

impl Entry {
    fn is_due(self, now: Timestamp) -> bool {
        match self {
            Self::Stale => true,
            Self::Current { next, .. } => next.is_some_and(|next| next <= now),
        }
    }
}

impl SnoozeSchedule {
    /// Invalidates the entries that an event concerns.
    pub fn observe(&mut self, event: &Event) {
        match *event {
            Event::Folder { mailbox, folder: changed, .. } => {
                if let Some(Entry::Current { folder, .. }) = self.entries.get(&mailbox)
                    && *folder == changed
                {
                    self.entries.insert(mailbox, Entry::Stale);
                }
            }
            Event::Folders { mailbox } => {
                self.entries.insert(mailbox, Entry::Stale);
            }
            Event::Missed => self.is_complete = false,
            Event::Spool | Event::Documents { .. } => {}
        }
    }

    /// Moves the messages that are due back to the INBOX, in the stores that this node leads, and
    /// returns the number of mailboxes that it read. The other mailboxes remain due, so this node
    /// handles them if it becomes their leader.
    pub async fn run(&mut self, directory: &Directory, stores: &Stores, now: Timestamp) -> usize {
        if !std::mem::replace(&mut self.is_complete, true) {
            self.entries.extend(directory.users().map(|user| (MailboxId(user.id.0), Entry::Stale)));
        }
        let led = stores.led_stores();
        let due: Vec<MailboxId> = self
            .entries
            .iter()
            .filter(|(id, entry)| entry.is_due(now) && led.contains(&stores.store_of(**id)))
            .map(|(id, _)| *id)
            .collect();
        for mailbox in &due {
            if let Err(error) = self.check(stores, *mailbox, now).await {
                tracing::debug!(target: "debug", %error, "return of snoozed messages deferred");
                posthouse_cluster::supervisor::fail_run(error);
            }
        }
        due.len()
    }

    async fn check(
        &mut self,
        stores: &Stores,
        mailbox: MailboxId,
        now: Timestamp,
    ) -> Result<(), CallError> {
        let Some(folder) = super::folder(stores, mailbox).await? else {
            self.entries.remove(&mailbox);
            return Ok(());
        };
        let next = super::return_due(stores, mailbox, &folder, now).await?;
        self.entries.insert(mailbox, Entry::Current { folder: folder.id, next });
        Ok(())
    }
}
