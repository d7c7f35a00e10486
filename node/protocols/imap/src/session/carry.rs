//! COPY and MOVE into another mailbox, which may be in another store. Messages are read from the
//! source and appended to the target.

use posthouse_directory::AccountId;
use posthouse_store::{Item, Message, NewItem, Parts, Refusal, Request, Response, Uid};

use super::{Fail, Port, Session, answered, mounts::Spot};
use crate::codec::Ranges;

/// The number of message bytes at which a batch is complete. A message is never split, so a batch
/// can exceed this size.
const PORTION_BYTES: usize = 8 << 20;

/// The messages that have reached the target folder.
#[derive(Default)]
pub(super) struct Carried {
    pub(super) uid_validity: u32,
    /// Pairs of source UID and target UID.
    pub(super) uids: Vec<(Uid, Uid)>,
}

impl<P: Port> Session<P> {
    /// Copies or moves messages to another mailbox. MOVE removes a message from the source only
    /// after the target has it, so a failure can duplicate a message but never lose it. A failed
    /// COPY is rolled back (RFC 9051 §6.4.7).
    pub(super) async fn carry(
        &mut self,
        uids: Ranges,
        to: &Spot,
        moves: bool,
    ) -> Result<Carried, Fail> {
        let target = self.folder_named(to.mailbox, &to.name).await?.ok_or(Refusal::NoSuchFolder)?;
        let mut carried = Carried { uid_validity: target.uid_validity, uids: Vec::new() };
        let done = self.carry_all(uids, to, moves, &mut carried).await;
        if done.is_err() && !moves {
            let copies: Ranges = carried.uids.iter().map(|(_, copy)| *copy).collect();
            for piece in copies.pieces(Request::MAX_CHANGED as u32) {
                let (mailbox, folder) = (to.mailbox, target.id);
                self.ask(Request::Remove { mailbox, folder, uids: piece.into() }).await?;
            }
        }
        done.map(|()| carried)
    }

    async fn carry_all(
        &mut self,
        mut left: Ranges,
        to: &Spot,
        moves: bool,
        carried: &mut Carried,
    ) -> Result<(), Fail> {
        let (mailbox, folder) = self.place()?;
        while !left.is_empty() {
            let (items, rest) = self.items(left, Parts::default(), 0).await?;
            left = rest;
            let mut items = items.into_iter().peekable();
            while items.peek().is_some() {
                let (from, messages) = self.portion(&mut items).await?;
                if from.is_empty() {
                    continue;
                }
                let request =
                    Request::Append { mailbox: to.mailbox, folder: to.name.clone(), messages };
                let Response::Appended { uids, .. } = self.ask(request).await? else {
                    return Err(Fail::unexpected());
                };
                carried.uids.extend(from.iter().copied().zip(uids));
                if moves {
                    let uids = from.into_iter().collect::<Ranges>().into();
                    let request = Request::Remove { mailbox, folder, uids };
                    answered(self.port.call_moved(request, self.in_words(to)).await?)?;
                    self.touch();
                }
            }
        }
        Ok(())
    }

    /// Describes a folder for the audit log of another mailbox.
    fn in_words(&self, folder: &Spot) -> String {
        let owner = self.port.directory().and_then(|directory| {
            directory.address_of(&*directory.account(AccountId(folder.mailbox.0))?)
        });
        owner.map_or_else(|| folder.name.clone(), |owner| format!("{} ({owner})", folder.name))
    }

    /// Reads the next batch of messages with their UIDs, skipping messages that have been expunged
    /// in the meantime.
    async fn portion(
        &mut self,
        items: &mut (impl Iterator<Item = Item> + Send),
    ) -> Result<(Vec<Uid>, Vec<NewItem>), Fail> {
        let (mailbox, _) = self.place()?;
        let (mut uids, mut messages, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < PORTION_BYTES
            && let Some(Item { uid, body, flags, received, .. }) = items.next()
        {
            let message = match self.port.call(Request::Body { mailbox, body }).await? {
                Response::Body(message) => Message(message),
                Response::Refused(Refusal::NotFound) => continue,
                Response::Refused(refusal) => return Err(refusal.into()),
                _ => return Err(Fail::unexpected()),
            };
            bytes += message.0.len();
            uids.push(uid);
            messages.push(NewItem { message, flags, received });
        }
        Ok((uids, messages))
    }
}
