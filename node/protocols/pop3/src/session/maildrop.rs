//! The maildrop (RFC 1939 §5): the contents of the INBOX at the start of the session.

use bytes::Bytes;
use posthouse_directory::ShareAccess;
use posthouse_mailbox::MailboxView;
use posthouse_store::{
    FlagChange, Flags, Folder, FolderId, Item, ItemParts, MailboxId, Refusal, Request, Response,
    Uid, UidSet,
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
#[derive(Debug)]
pub(super) struct Maildrop {
    mailbox: MailboxId,
    folder: FolderId,
    uid_validity: u32,
    messages: Vec<MaildropMessage>,
}

impl Maildrop {
    /// Loads the current contents of the INBOX. Messages that another client has flagged as
    /// \Deleted are omitted, because the user has deleted them.
    pub(super) async fn load<P: SessionBackend>(
        backend: &P,
        view: &MailboxView,
    ) -> Result<Self, CommandError> {
        let mailbox = view.mailbox();
        let folder = find_inbox(backend, mailbox).await?;
        // POP3 has no read-only mode, so a session needs the right to delete messages.
        if view.folder_access(&folder) < Some(ShareAccess::Write) {
            return Err(Refusal::NoSuchFolder.into());
        }
        let (folder, uid_validity) = (folder.id, folder.uid_validity);
        let mut maildrop = Self { mailbox, folder, uid_validity, messages: Vec::new() };
        let mut from = 1;
        loop {
            let uids = UidSet(vec![(from, Uid::MAX)]);
            let (items, more) = maildrop.load_items(backend, uids).await?;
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
        format!("{:08x}{:08x}", self.uid_validity, message.uid)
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
        let (items, _) = self.load_items(backend, UidSet(vec![(message.uid, message.uid)])).await?;
        let Some(item) = items.first() else { return Err(Refusal::NotFound.into()) };
        let (mailbox, body) = (self.mailbox, item.body);
        match backend.call(Request::Body { mailbox, body }).await? {
            Response::Body(bytes) => Ok(bytes),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(CommandError::unexpected_response()),
        }
    }

    /// Removes the messages that are marked as deleted and returns their number. Each batch of up
    /// to [`Request::MAX_ITEMS_PER_WRITE`] messages is removed in one request.
    pub(super) async fn update<P: SessionBackend>(
        mut self,
        backend: &P,
    ) -> Result<usize, CommandError> {
        let deleted = self.messages.iter().filter(|message| message.is_deleted);
        let uids: Vec<Uid> = deleted.map(|message| message.uid).collect();
        for chunk in uids.chunks(Request::MAX_ITEMS_PER_WRITE) {
            let uids = UidSet::from_uids(chunk.iter().copied());
            self.remove(backend, uids).await?;
        }
        Ok(uids.len())
    }

    async fn remove<P: SessionBackend>(
        &mut self,
        backend: &P,
        uids: UidSet,
    ) -> Result<(), CommandError> {
        let mailbox = self.mailbox;
        let response = if backend.supports_remove() {
            let request = |folder| Request::Remove { mailbox, folder, uids: uids.clone() };
            self.call_store(backend, request).await?
        } else {
            // Nodes that run an older release need two requests: one to flag the messages as
            // \Deleted and one to expunge them. A crash between the two leaves the messages
            // flagged, and POP3 does not list such messages.
            let mark = |folder| Request::SetFlags {
                mailbox,
                folder,
                uids: uids.clone(),
                change: FlagChange::Add,
                flags: Flags { system: Flags::DELETED, keywords: Vec::new() },
                unchanged_since: None,
            };
            self.call_store(backend, mark).await?;
            let request = |folder| Request::Expunge { mailbox, folder, uids: Some(uids.clone()) };
            self.call_store(backend, request).await?
        };
        match response {
            Response::Expunged { .. } => Ok(()),
            _ => Err(CommandError::unexpected_response()),
        }
    }

    async fn load_items<P: SessionBackend>(
        &mut self,
        backend: &P,
        uids: UidSet,
    ) -> Result<(Vec<Item>, bool), CommandError> {
        let mailbox = self.mailbox;
        let request = |folder| Request::Items {
            mailbox,
            folder,
            uids: uids.clone(),
            parts: ItemParts::default(),
            changed_since: 0,
        };
        match self.call_store(backend, request).await? {
            Response::Items { items, more } => Ok((items, more)),
            _ => Err(CommandError::unexpected_response()),
        }
    }

    /// Sends a request about the INBOX. After the mailbox moves to another store, the folder has a
    /// new id but the same UIDVALIDITY, so the request is retried with that id.
    async fn call_store<P: SessionBackend>(
        &mut self,
        backend: &P,
        request: impl Fn(FolderId) -> Request,
    ) -> Result<Response, CommandError> {
        let response = backend.call(request(self.folder)).await?;
        let response = match response {
            Response::Refused(Refusal::NoSuchFolder) => {
                let folder = find_inbox(backend, self.mailbox).await?;
                if folder.uid_validity != self.uid_validity {
                    return Err(Refusal::NotFound.into());
                }
                self.folder = folder.id;
                backend.call(request(self.folder)).await?
            }
            response => response,
        };
        match response {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }
}

fn index(number: u32) -> Option<usize> {
    usize::try_from(number).ok()?.checked_sub(1)
}

async fn find_inbox<P: SessionBackend>(
    backend: &P,
    mailbox: MailboxId,
) -> Result<Folder, CommandError> {
    let name = INBOX.to_owned();
    match backend.call(Request::Folder { mailbox, name }).await? {
        Response::Folder(folder) => Ok(folder),
        Response::Refused(refusal) => Err(refusal.into()),
        _ => Err(CommandError::unexpected_response()),
    }
}
