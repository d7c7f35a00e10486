//! The maildrop (RFC 1939 §5): the contents of the INBOX at the start of the session.

use bytes::Bytes;
use posthouse_mailbox::{MailboxError, MailboxView};
use posthouse_store::{
    CallError, Flags, Folder, ItemPage, ItemParts, MailboxClient, Refusal, Uid, UidSet,
};

use super::{CommandError, SessionBackend};
use crate::codec::limits::MAX_MESSAGES;

const NO_SUCH_MESSAGE: CommandError = CommandError::new("no such message");
const INBOX: &str = "INBOX";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MaildropMessage {
    uid: Uid,
    pub(super) size: u32,
    is_deleted: bool,
}

/// The messages, indexed by message number. A number refers to the same message for the whole
/// session, even if other clients change the folder.
pub(super) struct Maildrop {
    view: MailboxView,
    folder: Folder,
    messages: Vec<MaildropMessage>,
}

impl Maildrop {
    /// Loads the current contents of the INBOX. Messages that another client has flagged as
    /// \Deleted are omitted, because the user has deleted them.
    pub(super) async fn load<P: SessionBackend>(
        backend: &P,
        view: &MailboxView,
    ) -> Result<Self, CommandError> {
        let folder = MailboxClient::new(backend, view.mailbox()).folder(INBOX).await?;
        // POP3 has no read-only mode, so a session needs the right to delete messages.
        if !view.may_write(&folder) {
            return Err(Refusal::NoSuchFolder.into());
        }
        let mut maildrop = Self { view: view.clone(), folder, messages: Vec::new() };
        let mut from = 1;
        loop {
            let uids = UidSet(vec![(from, Uid::MAX)]);
            let ItemPage { items, more } = maildrop.load_items(backend, uids).await?;
            let last = items.last().map_or(Uid::MAX, |item| item.uid);
            let visible = items.iter().filter(|item| item.flags.system & Flags::DELETED == 0);
            let capacity_left = MAX_MESSAGES - maildrop.messages.len();
            maildrop.messages.extend(visible.take(capacity_left).map(|item| MaildropMessage {
                uid: item.uid,
                size: item.size,
                is_deleted: false,
            }));
            if !more || last == Uid::MAX || maildrop.messages.len() >= MAX_MESSAGES {
                return Ok(maildrop);
            }
            from = last + 1;
        }
    }

    /// Returns the number and total size of the messages that are not marked as deleted.
    pub(super) fn total(&self) -> (usize, u64) {
        let present = self.messages.iter().filter(|message| !message.is_deleted);
        present.fold((0, 0), |(count, size), m| (count + 1, size + u64::from(m.size)))
    }

    /// Iterates over the messages that are not marked as deleted, with their numbers.
    pub(super) fn messages(&self) -> impl Iterator<Item = (usize, &MaildropMessage)> {
        let numbered = self.messages.iter().enumerate();
        numbered.filter(|(_, message)| !message.is_deleted).map(|(at, message)| (at + 1, message))
    }

    /// Returns the message with this number, unless it is marked as deleted.
    pub(super) fn message(&self, number: u32) -> Result<&MaildropMessage, CommandError> {
        let message = index(number).and_then(|at| self.messages.get(at));
        message.filter(|message| !message.is_deleted).ok_or(NO_SUCH_MESSAGE)
    }

    /// Returns the unique id for UIDL. The id survives a move of the mailbox to another store and
    /// is never reused.
    pub(super) fn unique_id(&self, message: &MaildropMessage) -> String {
        format!("{:08x}{:08x}", self.folder.uid_validity, message.uid)
    }

    pub(super) fn mark_deleted(&mut self, number: u32) -> Result<(), CommandError> {
        let message = index(number).and_then(|at| self.messages.get_mut(at));
        let message = message.filter(|message| !message.is_deleted).ok_or(NO_SUCH_MESSAGE)?;
        message.is_deleted = true;
        Ok(())
    }

    /// Clears all deletion marks.
    pub(super) fn reset(&mut self) {
        self.messages.iter_mut().for_each(|message| message.is_deleted = false);
    }

    /// Loads the content of a message.
    pub(super) async fn body<P: SessionBackend>(
        &mut self,
        backend: &P,
        message: MaildropMessage,
    ) -> Result<Bytes, CommandError> {
        let page = self.load_items(backend, UidSet(vec![(message.uid, message.uid)])).await?;
        let Some(item) = page.items.first() else { return Err(Refusal::NotFound.into()) };
        Ok(MailboxClient::new(backend, self.view.mailbox()).body(item.body).await?)
    }

    /// Removes the messages that are marked as deleted and returns their number.
    pub(super) async fn update<P: SessionBackend>(
        mut self,
        backend: &P,
    ) -> Result<usize, CommandError> {
        let deleted = self.messages.iter().filter(|message| message.is_deleted);
        let uids: Vec<Uid> = deleted.map(|message| message.uid).collect();
        let mut result = backend.writer(&self.view).delete_messages(&self.folder, &uids).await;
        if matches!(result, Err(MailboxError::Refused(Refusal::NoSuchFolder))) {
            self.reopen(backend).await?;
            result = backend.writer(&self.view).delete_messages(&self.folder, &uids).await;
        }
        result?;
        Ok(uids.len())
    }

    async fn load_items<P: SessionBackend>(
        &mut self,
        backend: &P,
        uids: UidSet,
    ) -> Result<ItemPage, CommandError> {
        let client = MailboxClient::new(backend, self.view.mailbox());
        let parts = ItemParts::default();
        let mut result = client.items_page(self.folder.id, uids.clone(), parts, 0).await;
        if matches!(result, Err(CallError::Refused(Refusal::NoSuchFolder))) {
            self.reopen(backend).await?;
            result = client.items_page(self.folder.id, uids, parts, 0).await;
        }
        Ok(result?)
    }

    /// Looks up the INBOX again. After the mailbox moves to another store, the folder has a new id
    /// but the same UIDVALIDITY.
    async fn reopen<P: SessionBackend>(&mut self, backend: &P) -> Result<(), CommandError> {
        let folder = MailboxClient::new(backend, self.view.mailbox()).folder(INBOX).await?;
        if folder.uid_validity != self.folder.uid_validity {
            return Err(Refusal::NotFound.into());
        }
        self.folder = folder;
        Ok(())
    }
}

fn index(number: u32) -> Option<usize> {
    usize::try_from(number).ok()?.checked_sub(1)
}
