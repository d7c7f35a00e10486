//! Purges recoverable items in batches, on request or when they expire.

use super::super::{Outcome, Step, Stop, sweep::PORTION};
use crate::{
    Action, BinAnswer, Keep, Pick, Response, Taken, Uid, UidSet,
    rows::{
        FolderRow, MailboxRow,
        sack::{Sack, Stamp},
    },
};

impl Step<'_> {
    pub(super) fn erase_binned(&self, mut mailbox: MailboxRow, pick: &Pick, keep: Keep) -> Outcome {
        let mut taken = Taken { is_held: keep.held, ..Taken::default() };
        let mut room = PORTION;
        mailbox.modseq += 1;
        for mut sack in Sack::all(self.db, &mailbox)? {
            if keep.held || room == 0 {
                break;
            }
            let uids = sack.picked(self.db, pick)?;
            let erased = self.erase_among(&mut mailbox, &mut sack.row, &uids, &mut room)?;
            if erased > 0 {
                self.trace_many(&mailbox, Action::Erased, (sack.origin.title, None), erased)?;
            }
            taken.items += erased;
        }
        if taken.items > 0 {
            mailbox.save(self.db)?;
        }
        Ok(Response::Bin(BinAnswer::Taken(Taken { more: room == 0, ..taken })))
    }

    pub(super) fn expire(&self, mut mailbox: MailboxRow, keep: Keep) -> Outcome {
        let mut room = PORTION - self.expire_trail(&mailbox, PORTION)?;
        let Some(over) = keep.over(self.at) else { return Ok(Response::More(room == 0)) };
        mailbox.modseq += 1;
        for mut sack in FolderRow::all(self.db, &mailbox)?.into_iter().filter(FolderRow::is_sack) {
            let id = sack.folder.id;
            if room == 0 || Stamp::first(self.db, id)?.is_some_and(|first| first.at > over) {
                continue;
            }
            let young = Stamp::all(self.db, id)?.into_iter().find(|stamp| stamp.at > over);
            let last = young.map_or(Uid::MAX, |young| young.uid.saturating_sub(1));
            let old = UidSet(vec![(1, last)]);
            self.erase_among(&mut mailbox, &mut sack, &old, &mut room)?;
            if room > 0 && last < Uid::MAX {
                Stamp::forget(self.db, id, (0, last))?;
                // Raise the modseq so that a mailbox move copies the folder's properties again.
                sack.folder.highest_modseq = mailbox.modseq;
                sack.save(self.db)?;
            }
        }
        mailbox.save(self.db)?;
        Ok(Response::More(room == 0))
    }

    /// Purges as many items as the budget allows and returns their number. A whole recovery folder
    /// costs one unit, because the sweep erases its items later.
    fn erase_among(
        &self,
        mailbox: &mut MailboxRow,
        sack: &mut FolderRow,
        uids: &UidSet,
        room: &mut usize,
    ) -> Result<u64, Stop> {
        if uids.0 == [(1, Uid::MAX)] {
            self.discard_folder(mailbox, sack)?;
            *room -= 1;
            return Ok(sack.folder.exists.into());
        }
        let items = self.among(sack, uids, *room)?;
        self.unsack(mailbox, sack, &items)?;
        *room -= items.len();
        Ok(items.len() as u64)
    }
}
