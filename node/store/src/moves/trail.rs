//! Carrying over the trail, and since when items are in their folders. Bins need nothing of their own: they are folders.

use super::{Export, Exported, Portion, link::Halt, round::Carrier};
use crate::{Folder, Request};

impl Carrier<'_> {
    fn has_trail(&self) -> bool {
        self.link.ledger.level() >= Request::BIN_LEVEL
    }

    /// Goes on behind what an earlier driver has brought.
    pub(super) async fn resume_trail(&mut self) -> Result<(), Halt> {
        if self.has_trail() {
            let (store, mailbox) = self.side(true);
            let there = self.link.export(store, Export::Trail { mailbox, after: u64::MAX }).await?;
            let Exported::Trail { last, .. } = there else { return Err(Halt::Again) };
            self.trail = last;
        }
        Ok(())
    }

    /// Up to where it ended when it was first asked for: a mailbox that never rests must not hold the driver here.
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

    /// A note that is missed only makes items look younger, so nobody waits for them.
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
