//! Copies and moves messages, within a mailbox or to another one. UIDs that do not exist are
//! omitted from the result.
//!
//! Two mailboxes may be in different stores. A message is removed from the source only after the
//! destination has it, so a failure can duplicate a message but never lose it.

use std::collections::VecDeque;

use futures_util::future::BoxFuture;
use posthouse_directory::ShareAccess;
use posthouse_store::{
    Actor, CallError, Copied, Folder, FolderId, Item, ItemParts, Message, NewItem, QuotaUsage,
    Refusal, Request, RequestId, Uid, UidSet,
};

use super::{MailboxWriter, messages::batches};
use crate::{MailboxView, activity_log::ActivityLogAction, error::Result};

/// The number of message bytes at which a batch is complete. A message is never split, so a batch
/// can exceed this size.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// The folder that receives messages.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    /// The same user's view of the mailbox that contains the folder.
    pub view: &'a MailboxView,
    pub name: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Copy,
    Move,
}

impl MailboxWriter<'_> {
    /// Copies any number of messages. A failed copy to another mailbox is rolled back
    /// (RFC 9051 §6.4.7).
    pub fn copy_messages<'a>(
        &'a self,
        from: &'a Folder,
        uids: &'a [Uid],
        to: Destination<'a>,
    ) -> BoxFuture<'a, Result<Copied>> {
        Box::pin(async move {
            let mut transfer = Transfer::begin(self, from, to, Mode::Copy).await?;
            transfer.run(uids).await?;
            Ok(transfer.done)
        })
    }

    /// Moves any number of messages. After a failure, some of them may have moved.
    pub fn move_messages<'a>(
        &'a self,
        from: &'a Folder,
        uids: &'a [Uid],
        to: Destination<'a>,
    ) -> BoxFuture<'a, Result<Copied>> {
        Box::pin(async move {
            let mut transfer = Transfer::begin(self, from, to, Mode::Move).await?;
            let sample = self.sample(from, uids).await?;
            let result = transfer.run(uids).await;
            let moved = UidSet::from_uids(transfer.done.uids.iter().map(|(old, _)| *old));
            self.record_messages(sample.as_ref(), transfer.action(), &moved).await;
            result.map(|()| transfer.done)
        })
    }

    /// Moves one message and returns its new UID. A call that is repeated with the same `id` returns
    /// the same UID and has no effect.
    pub fn move_message_once<'a>(
        &'a self,
        from: &'a Folder,
        uid: Uid,
        to: Destination<'a>,
        id: RequestId,
    ) -> BoxFuture<'a, Result<Uid>> {
        Box::pin(async move {
            let transfer = Transfer::begin(self, from, to, Mode::Move).await?;
            let sample = self.sample(from, &[uid]).await?;
            let uids = UidSet::from_uids([uid]);
            let new = transfer.move_once(uids.clone(), id).await?.ok_or(Refusal::NotFound)?;
            self.record_messages(sample.as_ref(), transfer.action(), &uids).await;
            Ok(new)
        })
    }
}

/// A copy or move for which the user has the rights.
struct Transfer<'a> {
    source: &'a MailboxWriter<'a>,
    from: FolderId,
    target: MailboxWriter<'a>,
    to: &'a str,
    mode: Mode,
    /// The messages that have been transferred so far.
    done: Copied,
}

impl<'a> Transfer<'a> {
    async fn begin(
        source: &'a MailboxWriter<'a>,
        from: &Folder,
        to: Destination<'a>,
        mode: Mode,
    ) -> Result<Self> {
        let needed = if mode == Mode::Move { ShareAccess::Write } else { ShareAccess::Read };
        source.check_access(from, needed)?;
        let target = MailboxWriter::new(source.backend, to.view, source.actor.clone());
        target.check_destination(to.name).await?;
        let done = Copied { uid_validity: 0, uids: Vec::new() };
        Ok(Self { source, from: from.id, target, to: to.name, mode, done })
    }

    fn is_within_mailbox(&self) -> bool {
        self.source.view.mailbox() == self.target.view.mailbox()
    }

    fn action(&self) -> ActivityLogAction<'a> {
        match self.is_within_mailbox() {
            true => ActivityLogAction::MovedTo(self.to),
            false => ActivityLogAction::MovedOut,
        }
    }

    async fn run(&mut self, uids: &[Uid]) -> Result<()> {
        if self.is_within_mailbox() && !uids.is_empty() {
            return self.run_within_mailbox(uids).await;
        }
        // A missing destination is an error even if there are no messages.
        let folder = self.target.client().folder(self.to).await?;
        self.done.uid_validity = folder.uid_validity;
        let result = self.run_across_mailboxes(uids).await;
        if result.is_err() && self.mode == Mode::Copy {
            let copies: Vec<Uid> = self.done.uids.iter().map(|(_, copy)| *copy).collect();
            for batch in batches(&copies) {
                self.target.remove(folder.id, batch, None).await?;
            }
        }
        result
    }

    async fn run_within_mailbox(&mut self, uids: &[Uid]) -> Result<()> {
        let client = self.source.client();
        for batch in batches(uids) {
            let copied = match self.mode {
                Mode::Copy => client.copy_items(self.from, batch, self.to).await?,
                Mode::Move => client.move_items(self.from, batch, self.to).await?,
            };
            self.done.uid_validity = copied.uid_validity;
            self.done.uids.extend(copied.uids);
        }
        Ok(())
    }

    async fn run_across_mailboxes(&mut self, uids: &[Uid]) -> Result<()> {
        for chunk in uids.chunks(Request::MAX_MESSAGES) {
            let chunk = UidSet::from_uids(chunk.iter().copied());
            let mut items = self.read_items(chunk).await?;
            loop {
                let (old, messages) = self.read_batch(&mut items).await?;
                if old.is_empty() {
                    break;
                }
                let new = self.target.client().append(self.to, messages).await?.uids;
                if self.mode == Mode::Move {
                    self.remove_originals(UidSet::from_uids(old.clone())).await?;
                }
                self.done.uids.extend(old.into_iter().zip(new));
            }
        }
        Ok(())
    }

    /// Moves the single message in `uids`. Returns `None` if it does not exist.
    async fn move_once(&self, uids: UidSet, id: RequestId) -> Result<Option<Uid>> {
        let write = self.target.single_write(Some(id));
        if self.is_within_mailbox() {
            let moved = write.client().move_items(self.from, uids, self.to).await?;
            return Ok(moved.uids.first().map(|(_, new)| *new));
        }
        let mut items = self.read_items(uids.clone()).await?;
        if let Some(item) = items.front() {
            self.check_quota(item.size).await?;
        }
        let (found, messages) = self.read_batch(&mut items).await?;
        // If the source is gone, the append is empty. The store refuses it, unless it has the response
        // to an earlier attempt with this id.
        let appended = match write.client().append(self.to, messages).await {
            Err(CallError::Refused(Refusal::Limit(_))) if found.is_empty() => return Ok(None),
            result => result?,
        };
        self.remove_originals(uids).await?;
        Ok(appended.uids.first().copied())
    }

    /// The store would also remember a refusal under the id of the move, and repeat it after the user
    /// has made room. The quota is therefore checked beforehand.
    async fn check_quota(&self, size: u32) -> Result<()> {
        let client = self.target.client();
        let QuotaUsage { usage, quota } = client.quota().await?;
        let fits = quota.bytes.is_none_or(|max| usage.bytes + u64::from(size) <= max)
            && quota.items.is_none_or(|max| usage.items < max);
        if fits { Ok(()) } else { Err(Refusal::OverQuota(vec![client.id()]).into()) }
    }

    async fn read_items(&self, uids: UidSet) -> Result<VecDeque<Item>> {
        Ok(self.source.client().items(self.from, uids, ItemParts::default()).await?.into())
    }

    /// Takes the next batch from `items`, and skips messages that were deleted in the meantime.
    async fn read_batch(&self, items: &mut VecDeque<Item>) -> Result<(Vec<Uid>, Vec<NewItem>)> {
        let mut uids = Vec::new();
        let mut messages = Vec::new();
        let mut size = 0;
        while size < MAX_BATCH_BYTES
            && let Some(Item { uid, body, flags, received, .. }) = items.pop_front()
        {
            let bytes = match self.source.client().body(body).await {
                Err(CallError::Refused(Refusal::NotFound)) => continue,
                result => result?,
            };
            size += bytes.len();
            uids.push(uid);
            messages.push(NewItem { message: Message(bytes), flags, received });
        }
        Ok((uids, messages))
    }

    /// Removes messages in such a way that the mailbox audit log records a move.
    async fn remove_originals(&self, uids: UidSet) -> Result<()> {
        let directory = self.target.backend.directory();
        let destination = match directory.and_then(|all| all.address_of(&self.target.view.owner)) {
            Some(owner) => format!("{} ({owner})", self.to),
            None => self.to.to_owned(),
        };
        let actor = Actor { copied_to: Some(destination), ..Actor::current() };
        actor.scope(self.source.remove(self.from, uids, None)).await.map(drop)
    }
}
