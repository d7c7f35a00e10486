//! Reports changes in the selected folder to the client, at the points where the protocol allows
//! it.

use posthouse_store::{Item, Request};

use super::{
    CommandError, ImapSession, ResponseOutput, ResponseStream, SessionBackend,
    condstore_qresync::FolderChanges, view::SequenceMap,
};
use crate::codec::{RangeSet, SeqNumber, SequenceSet};

impl<P: SessionBackend> ImapSession<P> {
    async fn unreported_changes(&mut self) -> Result<FolderChanges, CommandError> {
        let since = self.view()?.modseq;
        let changes = self.changes_since(since).await?;
        if changes.modseq.saturating_sub(since) >= Request::RENEWAL_GAP.into() {
            self.check_uid_validity().await?;
        }
        Ok(changes)
    }

    /// Ends the session if the selected folder has a new UIDVALIDITY, which clients read only when
    /// they select a folder (RFC 9051 §2.3.1.1).
    async fn check_uid_validity(&mut self) -> Result<(), CommandError> {
        let (mailbox, id) = self.require_selected()?;
        let known = self.view()?.folder.uid_validity;
        let folders = self.client(mailbox).folders().await?;
        if folders.iter().any(|folder| folder.id == id && folder.uid_validity != known) {
            return Err(CommandError::Bye("UIDVALIDITY has changed, select the mailbox again"));
        }
        Ok(())
    }

    /// Returns the sequence numbers as the client knows them, loading them on first use.
    pub(super) async fn load_seq_map(&mut self) -> Result<&SequenceMap, CommandError> {
        if self.view()?.seq_map.is_none() {
            let (mailbox, folder) = self.require_selected()?;
            let uids = self.client(mailbox).uids(folder).await?.uids;
            // The changes are requested after the UIDs, so that no expunge between the two requests
            // is missed.
            let vanished = self.unreported_changes().await?.vanished;
            let view = self.view()?;
            view.dirty = true;
            if !view.init_seq_map(uids.into(), &vanished) {
                tracing::error!(target: "error", folder = ?folder, "the folder counters do not match the UID list");
                return Err(CommandError::Bye("the mailbox has changed too much, select it again"));
            }
        }
        self.view()?.seq_map.as_ref().ok_or_else(CommandError::unexpected_response)
    }

    /// Resolves a sequence set to the UIDs of messages that the client knows.
    pub(super) async fn resolve_uids(
        &mut self,
        uid: bool,
        set: &SequenceSet,
    ) -> Result<RangeSet, CommandError> {
        let saved = self.view()?.saved_search.clone();
        let seq_map = self.load_seq_map().await?;
        let SequenceSet::Ranges(ranges) = set else {
            return Ok(saved.intersect(seq_map.uids()));
        };
        if uid {
            let last = seq_map.uids().last().unwrap_or(0);
            let requested = set.resolve(last).unwrap_or_default();
            return Ok(requested.intersect(seq_map.uids()));
        }
        let uids = seq_map.uids_of(&set.resolve(seq_map.len()).unwrap_or_default());
        let has_wildcard = ranges.iter().any(|(a, b)| [a, b].contains(&&SeqNumber::Last));
        if uids.is_empty() && !has_wildcard {
            Err(CommandError::bad("no such message"))
        } else {
            Ok(uids)
        }
    }

    /// Reports all changes that the client has not seen yet. Returns whether the session continues.
    pub async fn report_changes<W: ResponseStream>(
        &mut self,
        out: &mut ResponseOutput<W>,
    ) -> Result<bool, super::ClosedError> {
        match self.sync(out).await {
            Err(error) if !self.try_defer_sync(&error) => {
                error.write_response("*", &mut out.writer)
            }
            _ => Ok(true),
        }
    }

    pub(super) async fn sync<W: ResponseStream>(
        &mut self,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        if !self.selected.as_ref().is_some_and(|view| view.dirty) {
            return Ok(());
        }
        self.check_rights()?;
        self.view()?.dirty = false;
        let mut changes = self.unreported_changes().await?;
        let uid_next = self.view()?.uid_next;
        let is_known = |item: &Item| item.uid < uid_next;
        let needs_seq_map = changes.changed.iter().any(is_known) || !changes.vanished.is_empty();
        if needs_seq_map && self.view()?.seq_map.is_none() {
            self.load_seq_map().await?;
            changes = self.unreported_changes().await?;
            self.view()?.dirty = false;
        }
        self.report_expunged(&changes.vanished, out).await?;
        let new = changes.changed.iter().map(|item| item.uid).filter(|uid| *uid >= uid_next);
        self.report_new_messages(&new.collect(), out)?;
        let own_modseqs = std::mem::take(&mut self.view()?.own_modseqs);
        for item in changes.changed.iter().filter(|item| is_known(item)) {
            if !own_modseqs.contains(&item.modseq) {
                self.report_flags(item, out)?;
                out.flush_if_full().await?;
            }
        }
        self.view()?.modseq = changes.modseq;
        Ok(())
    }

    async fn report_expunged<W: ResponseStream>(
        &mut self,
        vanished: &RangeSet,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let qresync = self.enabled.qresync;
        let view = self.view()?;
        let Some(seq_map) = &mut view.seq_map else { return Ok(()) };
        let expunged = seq_map.uids().intersect(vanished);
        if expunged.is_empty() {
            return Ok(());
        }
        let seqs = seq_map.remove(&expunged);
        view.exists = seq_map.len();
        view.saved_search = view.saved_search.subtract(&expunged);
        if qresync {
            out.writer.untagged(format_args!("VANISHED {expunged}"));
            return Ok(());
        }
        for seq in seqs {
            out.writer.untagged(format_args!("{seq} EXPUNGE"));
            out.flush_if_full().await?;
        }
        Ok(())
    }

    fn report_new_messages<W: ResponseStream>(
        &mut self,
        new: &RangeSet,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let view = self.view()?;
        let Some(last) = new.last() else { return Ok(()) };
        view.uid_next = last.saturating_add(1);
        view.exists = view.exists.saturating_add(u32::try_from(new.count()).unwrap_or(u32::MAX));
        if let Some(seq_map) = &mut view.seq_map {
            seq_map.add(new);
        }
        out.writer.untagged(format_args!("{} EXISTS", view.exists));
        Ok(())
    }

    /// Sends `* n FETCH (UID … FLAGS …)` if the client knows the message.
    pub(super) fn report_flags<W: ResponseStream>(
        &mut self,
        item: &Item,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        self.report_new_keywords(item, out)?;
        let condstore = self.enabled.condstore;
        let seq = self.view()?.seq_map.as_ref().and_then(|seq_map| seq_map.seq(item.uid));
        if let Some(seq) = seq {
            out.writer.text(format_args!("* {seq} FETCH (UID {} FLAGS ", item.uid));
            out.writer.flags(&item.flags);
            if condstore {
                out.writer.text(format_args!(" MODSEQ ({})", item.modseq));
            }
            out.writer.text(")\r\n");
        }
        Ok(())
    }
}
