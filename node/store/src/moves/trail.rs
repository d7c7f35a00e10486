//! Copies the audit log and the arrival times of items during a move. Recoverable items need no
//! special handling, because they are stored in folders.

use super::{Export, Exported, Portion, link::Halt, round::Carrier};
use crate::{Folder, Request};

impl Carrier<'_> {
    fn has_trail(&self) -> bool {
        self.link.ledger.level() >= Request::BIN_LEVEL
    }

    /// Resumes after the rows that an earlier driver copied.
    pub(super) async fn resume_trail(&mut self) -> Result<(), Halt> {
        if self.has_trail() {
            let (store, mailbox) = self.side(true);
            let there = self.link.export(store, Export::Trail { mailbox, after: u64::MAX }).await?;
            let Exported::Trail { last, .. } = there else { return Err(Halt::Again) };
            self.trail = last;
        }
        Ok(())
    }

    /// Copies the audit log up to the end that it had at the first request, so that a constantly
    /// changing mailbox cannot stall the driver.
    pub(super) async fn carry_trail(&mut self) -> Result<(), Halt> {
        let mut end = None;
        while self.has_trail() && end.is_none_or(|end| self.trail < end) {
            let what = Export::Trail { mailbox: self.link.source, after: self.trail };
            let Some(Exported::Trail { rows, last }) = self.source(what).await? else { break };
            let Some(until) = rows.last().map(|row| row.number) else { break };
            self.import(Portion::Trail(rows)).await?;
            (self.trail, end) = (until, end.or(Some(last)));
        }
        Ok(())
    }

    /// Copies the arrival times of a folder. A missed stamp only makes items look newer, so this is
    /// skipped while the mailbox is frozen.
    pub(super) async fn carry_entries(&mut self, folder: &Folder) -> Result<(), Halt> {
        if !self.has_trail() || self.frozen || folder.exists == 0 {
            return Ok(());
        }
        let (mailbox, folder) = (self.link.source, folder.id);
        match self.source(Export::Properties { mailbox, folder }).await? {
            Some(Exported::Properties(properties)) if !properties.is_empty() => {
                self.import(Portion::Properties { folder, properties }).await
            }
            _ => Ok(()),
        }
    }
}
