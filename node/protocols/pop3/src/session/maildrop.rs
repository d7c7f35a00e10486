//! The maildrop (RFC 1939 §5): what was in the INBOX when the session began.

use bytes::Bytes;
use posthouse_store::{
    FlagChange, Flags, Folder, FolderId, Item, MailboxId, Parts, Refusal, Request, Response, Uid,
    UidSet,
};

use super::{Fail, Port};
use crate::codec::limits::MESSAGES;

const NO_MESSAGE: Fail = Fail::new("no such message");
const INBOX: &str = "INBOX";

/// One message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Message {
    uid: Uid,
    pub(super) size: u32,
    is_deleted: bool,
}

/// Messages by their numbers. A number stands for the same message until the end of the session, whatever others do
/// to the folder.
#[derive(Debug)]
pub(super) struct Maildrop {
    mailbox: MailboxId,
    folder: FolderId,
    uid_validity: u32,
    messages: Vec<Message>,
}

impl Maildrop {
    /// What is there now. Messages that another program has marked with \Deleted are left out: their user has deleted
    /// them.
    pub(super) async fn load<P: Port>(port: &P, mailbox: MailboxId) -> Result<Self, Fail> {
        let folder = inbox(port, mailbox).await?;
        let (folder, uid_validity) = (folder.id, folder.uid_validity);
        let mut maildrop = Self { mailbox, folder, uid_validity, messages: Vec::new() };
        let mut from = 1;
        loop {
            let uids = UidSet(vec![(from, Uid::MAX)]);
            let (items, more) = maildrop.items(port, uids).await?;
            let last = items.last().map_or(Uid::MAX, |item| item.uid);
            let shown = items.iter().filter(|item| item.flags.system & Flags::DELETED == 0);
            let left = MESSAGES - maildrop.messages.len();
            maildrop.messages.extend(shown.take(left).map(|item| Message {
                uid: item.uid,
                size: item.size,
                is_deleted: false,
            }));
            if !more || last == Uid::MAX || maildrop.messages.len() >= MESSAGES {
                return Ok(maildrop);
            }
            from = last + 1;
        }
    }

    /// Number and size of the messages that are not marked as deleted.
    pub(super) fn total(&self) -> (usize, u64) {
        let present = self.messages.iter().filter(|message| !message.is_deleted);
        present.fold((0, 0), |(count, size), m| (count + 1, size + u64::from(m.size)))
    }

    /// Those messages with their numbers.
    pub(super) fn messages(&self) -> impl Iterator<Item = (usize, &Message)> {
        let numbered = self.messages.iter().enumerate();
        numbered.filter(|(_, message)| !message.is_deleted).map(|(at, message)| (at + 1, message))
    }

    /// One of them.
    pub(super) fn message(&self, number: u32) -> Result<&Message, Fail> {
        let message = index(number).and_then(|at| self.messages.get(at));
        message.filter(|message| !message.is_deleted).ok_or(NO_MESSAGE)
    }

    /// Stays with a message wherever its mailbox goes, and is never given to another one.
    pub(super) fn unique_id(&self, message: &Message) -> String {
        format!("{:08x}{:08x}", self.uid_validity, message.uid)
    }

    /// Marks a message as deleted.
    pub(super) fn delete(&mut self, number: u32) -> Result<(), Fail> {
        let message = index(number).and_then(|at| self.messages.get_mut(at));
        let message = message.filter(|message| !message.is_deleted).ok_or(NO_MESSAGE)?;
        message.is_deleted = true;
        Ok(())
    }

    /// Takes all marks back.
    pub(super) fn reset(&mut self) {
        self.messages.iter_mut().for_each(|message| message.is_deleted = false);
    }

    /// The bytes of a message.
    pub(super) async fn body<P: Port>(
        &mut self,
        port: &P,
        message: Message,
    ) -> Result<Bytes, Fail> {
        let (items, _) = self.items(port, UidSet(vec![(message.uid, message.uid)])).await?;
        let Some(item) = items.first() else { return Err(Refusal::NotFound.into()) };
        let (mailbox, body) = (self.mailbox, item.body);
        match port.call(Request::Body { mailbox, body }).await? {
            Response::Body(bytes) => Ok(bytes),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(Fail::unexpected()),
        }
    }

    /// Removes what is marked as deleted: at once, up to [`Request::MAX_CHANGED`] messages. How many.
    pub(super) async fn update<P: Port>(mut self, port: &P) -> Result<usize, Fail> {
        let deleted = self.messages.iter().filter(|message| message.is_deleted);
        let uids: Vec<Uid> = deleted.map(|message| message.uid).collect();
        for piece in uids.chunks(Request::MAX_CHANGED) {
            let uids = UidSet::from_uids(piece.iter().copied());
            self.remove(port, uids).await?;
        }
        Ok(uids.len())
    }

    async fn remove<P: Port>(&mut self, port: &P, uids: UidSet) -> Result<(), Fail> {
        let mailbox = self.mailbox;
        let response = if port.can_remove() {
            let request = |folder| Request::Remove { mailbox, folder, uids: uids.clone() };
            self.ask(port, request).await?
        } else {
            // until every node is up to date: a crash between the two leaves the mark, and POP3 does not show those
            let mark = |folder| Request::SetFlags {
                mailbox,
                folder,
                uids: uids.clone(),
                change: FlagChange::Add,
                flags: Flags { system: Flags::DELETED, keywords: Vec::new() },
                unchanged_since: None,
            };
            self.ask(port, mark).await?;
            let request = |folder| Request::Expunge { mailbox, folder, uids: Some(uids.clone()) };
            self.ask(port, request).await?
        };
        match response {
            Response::Expunged { .. } => Ok(()),
            _ => Err(Fail::unexpected()),
        }
    }

    async fn items<P: Port>(&mut self, port: &P, uids: UidSet) -> Result<(Vec<Item>, bool), Fail> {
        let mailbox = self.mailbox;
        let request = |folder| Request::Items {
            mailbox,
            folder,
            uids: uids.clone(),
            parts: Parts::default(),
            changed_since: 0,
        };
        match self.ask(port, request).await? {
            Response::Items { items, more } => Ok((items, more)),
            _ => Err(Fail::unexpected()),
        }
    }

    /// Asks about the folder. It has another number after a move to another store, but uids of the same validity.
    async fn ask<P: Port>(
        &mut self,
        port: &P,
        request: impl Fn(FolderId) -> Request,
    ) -> Result<Response, Fail> {
        let response = port.call(request(self.folder)).await?;
        let response = match response {
            Response::Refused(Refusal::NoSuchFolder) => {
                let folder = inbox(port, self.mailbox).await?;
                if folder.uid_validity != self.uid_validity {
                    return Err(Refusal::NotFound.into());
                }
                self.folder = folder.id;
                port.call(request(self.folder)).await?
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

async fn inbox<P: Port>(port: &P, mailbox: MailboxId) -> Result<Folder, Fail> {
    let name = INBOX.to_owned();
    match port.call(Request::Folder { mailbox, name }).await? {
        Response::Folder(folder) => Ok(folder),
        Response::Refused(refusal) => Err(refusal.into()),
        _ => Err(Fail::unexpected()),
    }
}
