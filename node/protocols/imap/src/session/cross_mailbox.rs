//! COPY and MOVE into another mailbox, which may be in another store. Messages are read from the
//! source and appended to the target.

use posthouse_directory::AccountId;
use posthouse_store::{Item, ItemParts, Message, NewItem, Refusal, Request, Response, Uid};

use super::{CommandError, ImapSession, SessionBackend, check_refusal, namespaces::FolderLocation};
use crate::codec::RangeSet;

/// The number of message bytes at which a batch is complete. A message is never split, so a batch
/// can exceed this size.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// The messages that have reached the target folder.
#[derive(Default)]
pub(super) struct CopyResult {
    pub(super) uid_validity: u32,
    /// Pairs of source UID and target UID.
    pub(super) uids: Vec<(Uid, Uid)>,
}

impl<P: SessionBackend> ImapSession<P> {
    /// Copies or moves messages to another mailbox. MOVE removes a message from the source only
    /// after the target has it, so a failure can duplicate a message but never lose it. A failed
    /// COPY is rolled back (RFC 9051 §6.4.7).
    pub(super) async fn transfer_across_mailboxes(
        &mut self,
        uids: RangeSet,
        to: &FolderLocation,
        is_move: bool,
    ) -> Result<CopyResult, CommandError> {
        let target = self.find_folder(to.mailbox, &to.name).await?.ok_or(Refusal::NoSuchFolder)?;
        let mut copied = CopyResult { uid_validity: target.uid_validity, uids: Vec::new() };
        let result = self.transfer_batches(uids, to, is_move, &mut copied).await;
        if result.is_err() && !is_move {
            let copies: RangeSet = copied.uids.iter().map(|(_, copy)| *copy).collect();
            for chunk in copies.chunks(Request::MAX_ITEMS_PER_WRITE as u32) {
                let (mailbox, folder) = (to.mailbox, target.id);
                self.call_store(Request::Remove { mailbox, folder, uids: chunk.into() }).await?;
            }
        }
        result.map(|()| copied)
    }

    async fn transfer_batches(
        &mut self,
        mut remaining: RangeSet,
        to: &FolderLocation,
        is_move: bool,
        copied: &mut CopyResult,
    ) -> Result<(), CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        while !remaining.is_empty() {
            let (items, rest) = self.load_items(remaining, ItemParts::default(), 0).await?;
            remaining = rest;
            let mut items = items.into_iter().peekable();
            while items.peek().is_some() {
                let (from, messages) = self.read_batch(&mut items).await?;
                if from.is_empty() {
                    continue;
                }
                let request =
                    Request::Append { mailbox: to.mailbox, folder: to.name.clone(), messages };
                let Response::Appended { uids, .. } = self.call_store(request).await? else {
                    return Err(CommandError::unexpected_response());
                };
                copied.uids.extend(from.iter().copied().zip(uids));
                if is_move {
                    let uids = from.into_iter().collect::<RangeSet>().into();
                    let request = Request::Remove { mailbox, folder, uids };
                    check_refusal(
                        self.backend.remove_after_move(request, self.describe_folder(to)).await?,
                    )?;
                    self.mark_dirty();
                }
            }
        }
        Ok(())
    }

    /// Returns the name under which this folder appears in the audit log of another mailbox.
    fn describe_folder(&self, folder: &FolderLocation) -> String {
        let owner = self.backend.directory().and_then(|directory| {
            directory.address_of(&*directory.account(AccountId(folder.mailbox.0))?)
        });
        owner.map_or_else(|| folder.name.clone(), |owner| format!("{} ({owner})", folder.name))
    }

    /// Reads the next batch of messages with their UIDs, skipping messages that have been expunged
    /// in the meantime.
    async fn read_batch(
        &mut self,
        items: &mut (impl Iterator<Item = Item> + Send),
    ) -> Result<(Vec<Uid>, Vec<NewItem>), CommandError> {
        let (mailbox, _) = self.require_selected()?;
        let (mut uids, mut messages, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < MAX_BATCH_BYTES
            && let Some(Item { uid, body, flags, received, .. }) = items.next()
        {
            let message = match self.backend.call(Request::Body { mailbox, body }).await? {
                Response::Body(message) => Message(message),
                Response::Refused(Refusal::NotFound) => continue,
                Response::Refused(refusal) => return Err(refusal.into()),
                _ => return Err(CommandError::unexpected_response()),
            };
            bytes += message.0.len();
            uids.push(uid);
            messages.push(NewItem { message, flags, received });
        }
        Ok((uids, messages))
    }
}
