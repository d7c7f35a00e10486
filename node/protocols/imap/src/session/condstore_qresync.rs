//! CONDSTORE and QRESYNC (RFC 7162): the changes since a modseq, HIGHESTMODSEQ, and quick
//! resynchronisation with VANISHED (EARLIER).

use std::collections::BTreeMap;

use posthouse_store::{CallError, Item, ItemChanges, Request};

use super::{CommandError, ImapSession, ResponseOutput, ResponseStream, SessionBackend};
use crate::codec::{QresyncArgs, RangeSet, SequenceSet};

/// All changes since a modseq.
#[derive(Default)]
pub(super) struct FolderChanges {
    /// The changed items in ascending UID order, without duplicates.
    pub(super) changed: Vec<Item>,
    pub(super) vanished: RangeSet,
    /// The modseq up to which the changes are complete.
    pub(super) modseq: u64,
}

impl<P: SessionBackend> ImapSession<P> {
    /// Loads all changes since a modseq. All pages are collected first, because a page can contain
    /// a newer message before an older one.
    pub(super) async fn changes_since(
        &mut self,
        since: u64,
    ) -> Result<FolderChanges, CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        let mut all = FolderChanges { modseq: since, ..FolderChanges::default() };
        let mut items = BTreeMap::new();
        loop {
            let ItemChanges { changed, vanished, modseq } =
                match self.client(mailbox).changes(folder, all.modseq).await {
                    Err(CallError::Refused(_)) => {
                        return Err(CommandError::Bye("the selected mailbox no longer exists"));
                    }
                    result => result?,
                };
            let is_last = changed.len() < Request::MAX_CHANGES || modseq <= all.modseq;
            all.modseq = modseq;
            all.vanished = all.vanished.union(&vanished.into());
            items.extend(changed.into_iter().map(|item| (item.uid, item)));
            if is_last {
                items.retain(|uid, _| !all.vanished.contains(*uid));
                all.changed = items.into_values().collect();
                return Ok(all);
            }
        }
    }

    /// Returns the HIGHESTMODSEQ code with the modseq up to which all changes have been reported.
    /// The client resynchronises from that value (RFC 7162 §3.2.7, RFC 6851 §4.4).
    pub(super) fn highest_modseq_code(&self) -> Option<String> {
        self.selected.as_ref().map(|view| format!("HIGHESTMODSEQ {}", view.modseq.max(1)))
    }

    /// Reports the changes since the modseq in the QRESYNC parameter (RFC 7162 §3.2.5.1).
    pub(super) async fn resynchronise<W: ResponseStream>(
        &mut self,
        q: &QresyncArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        self.load_seq_map().await?;
        let uid_next = self.view()?.uid_next;
        let FolderChanges { changed, vanished, .. } = self.changes_since(q.modseq).await?;
        let existing_range = RangeSet::span(1, uid_next.saturating_sub(1));
        let known = q
            .known_uids
            .as_ref()
            .and_then(|set| set.resolve(u32::MAX))
            .unwrap_or(existing_range.clone());
        let expunged = vanished.intersect(&known).intersect(&existing_range);
        if !expunged.is_empty() {
            out.writer.untagged(format_args!("VANISHED (EARLIER) {expunged}"));
        }
        for item in changed.iter().filter(|item| known.contains(item.uid)) {
            self.report_flags(item, out)?;
            out.flush_if_full().await?;
        }
        Ok(())
    }

    /// Sends VANISHED (EARLIER) for the VANISHED modifier (RFC 7162 §3.2.6).
    pub(super) async fn report_vanished_earlier<W: ResponseStream>(
        &mut self,
        set: &SequenceSet,
        since: u64,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let vanished = self.changes_since(since).await?.vanished;
        let requested = set.resolve(u32::MAX).unwrap_or_default();
        // Messages that the client still believes to exist are reported with the next mailbox
        // update instead.
        let seq_map = self.load_seq_map().await?.uids();
        let expunged = vanished.intersect(&requested).subtract(seq_map);
        if !expunged.is_empty() {
            out.writer.untagged(format_args!("VANISHED (EARLIER) {expunged}"));
        }
        Ok(())
    }
}
