//! Copies the email metadata and the email change log during a move.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;

use super::{
    Export, Exported, Portion, Position,
    link::Halt,
    round::{Carrier, is_full},
};
use crate::{BodyHash, Cursor, EmailsState, Folder, FolderId, Request};

/// The email data that the target has received.
#[derive(Default)]
pub(super) struct SentEmails {
    folders: BTreeMap<FolderId, Position>,
    events: Option<Cursor>,
    state: EmailsState,
    uploads: BTreeSet<(BodyHash, Timestamp)>,
}

impl Carrier<'_> {
    /// Returns whether the cluster level supports emails. If the level is raised before this node
    /// learns of it, the digests will differ.
    fn has_emails(&self) -> bool {
        self.link.ledger.level() >= Request::EMAILS_LEVEL
    }

    /// Resumes after the emails that an earlier driver copied, because the mailbox may already be
    /// frozen.
    pub(super) async fn resume_emails(&mut self) -> Result<(), Halt> {
        if self.has_emails() {
            let (store, mailbox) = self.side(true);
            let last = self.link.export(store, Export::LastEmails { mailbox }).await?;
            let Exported::LastEmails(last) = last else { return Err(Halt::Again) };
            self.emails.folders = last.into_iter().collect();
        }
        Ok(())
    }

    /// Copies the emails that the folder had at the start of the round, whose items have already
    /// been copied.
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

    /// Reads the email state from the target or the source.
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

    /// Copies the change log, the counters and the uploads.
    pub(super) async fn carry_emails_state(&mut self, mut state: EmailsState) -> Result<(), Halt> {
        for upload in std::mem::take(&mut state.uploads) {
            if self.emails.uploads.contains(&upload) {
                continue;
            }
            // An upload that has expired in the meantime is skipped.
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

    /// Returns whether the source and the target report the same states.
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
