//! Carrying over what makes emails of items, and what became of them.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;

use super::{
    Export, Exported, Portion, Position,
    link::Halt,
    round::{Carrier, is_full},
};
use crate::{BodyHash, Cursor, EmailsState, Folder, FolderId, Request};

/// What the target has of them.
#[derive(Default)]
pub(super) struct SentEmails {
    folders: BTreeMap<FolderId, Position>,
    events: Option<Cursor>,
    state: EmailsState,
    uploads: BTreeSet<(BodyHash, Timestamp)>,
}

impl Carrier<'_> {
    /// Whether all stores know of emails. If that begins while this node has not heard of it, the digests differ.
    fn has_emails(&self) -> bool {
        self.link.ledger.level() >= Request::EMAILS_LEVEL
    }

    /// Goes on behind those that an earlier driver has brought: the mailbox may be frozen already.
    pub(super) async fn resume_emails(&mut self) -> Result<(), Halt> {
        if self.has_emails() {
            let (store, mailbox) = self.side(true);
            let last = self.link.export(store, Export::LastEmails { mailbox }).await?;
            let Exported::LastEmails(last) = last else { return Err(Halt::Again) };
            self.emails.folders = last.into_iter().collect();
        }
        Ok(())
    }

    /// Those that the folder had when the round began: their items have been carried over.
    pub(super) async fn carry_emails(&mut self, folder: &Folder) -> Result<(), Halt> {
        let (mailbox, upto, folder) = (self.link.source, folder.highest_modseq, folder.id);
        while self.emails_are_begun {
            let after = self.emails.folders.get(&folder).copied().unwrap_or_default();
            let what = Export::Emails { mailbox, folder, after, upto };
            let Some(Exported::Emails(emails)) = self.source(what).await? else { break };
            let Some(last) = emails.last() else { break };
            let (until, full) =
                (Position { modseq: last.modseq, uid: last.uid }, is_full(emails.len()));
            self.import(Portion::Emails { folder, emails }).await?;
            self.emails.folders.insert(folder, until);
            if !full {
                break;
            }
        }
        Ok(())
    }

    /// At one of the sides.
    pub(super) async fn emails_state(&self, target: bool) -> Result<EmailsState, Halt> {
        if !self.has_emails() {
            return Ok(EmailsState::default());
        }
        let (store, mailbox) = self.side(target);
        match self.link.export(store, Export::EmailsState { mailbox }).await? {
            Exported::EmailsState(state) => Ok(state),
            _ => Err(Halt::Again),
        }
    }

    /// Events, numbers and uploads.
    pub(super) async fn carry_emails_state(&mut self, mut state: EmailsState) -> Result<(), Halt> {
        for upload in std::mem::take(&mut state.uploads) {
            if self.emails.uploads.contains(&upload) {
                continue;
            }
            // one that has had its time meanwhile is not missed
            for (_, message) in self.link.bodies(vec![upload.0]).await? {
                let Some(message) = message else { continue };
                self.import(Portion::Upload { body: upload.0, at: upload.1, message }).await?;
            }
            self.emails.uploads.insert(upload);
        }
        if state == self.emails.state {
            return Ok(());
        }
        loop {
            let (mailbox, after) = (self.link.source, self.emails.events.unwrap_or(0.into()));
            let what = Export::EmailEvents { mailbox, after };
            let Some(Exported::EmailEvents(events)) = self.source(what).await? else { break };
            let Some(last) = events.last().copied() else { break };
            let full = is_full(events.len());
            self.import(Portion::EmailEvents(events)).await?;
            self.emails.events = Some(Cursor { modseq: last.modseq, within: Some(last.id) });
            if !full {
                break;
            }
        }
        self.import(Portion::EmailsState(state.clone())).await?;
        self.emails.state = state;
        Ok(())
    }

    /// Whether both sides tell the same states.
    pub(super) async fn emails_are_equal(&self) -> Result<bool, Halt> {
        if !self.emails_are_begun {
            return Ok(true);
        }
        let both =
            futures_util::future::try_join(self.emails_state(false), self.emails_state(true));
        let (here, there) = both.await?;
        Ok((here.numbers, here.folders) == (there.numbers, there.folders))
    }
}
