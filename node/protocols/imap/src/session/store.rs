//! The STORE command (RFC 9051 §6.4.6), with UNCHANGEDSINCE (RFC 7162 §3.1.3).

use posthouse_mailbox::FlagUpdate;
use posthouse_store::{Flagged, Flags, Item, ItemParts, ModSeq, Uid};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend, flags,
};
use crate::codec::{RangeSet, ResponseCode, SequenceSet, StoreArgs};

/// The number of messages whose flags are changed in one store request.
const STORE_BATCH_SIZE: u32 = 5_000;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn store<W: ResponseStream>(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        store: StoreArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        self.require_writable()?;
        self.enabled.condstore |= store.unchanged_since.is_some();
        let flags = flags::parse(&store.flags)?;
        let uids = self.resolve_uids(uid, set).await?;
        let mut conflicting = RangeSet::default();
        for chunk in uids.chunks(STORE_BATCH_SIZE) {
            let conflict = self.store_chunk(&chunk, &store, &flags, out).await?;
            conflicting = conflicting.union(&conflict);
        }
        if conflicting.is_empty() {
            return Ok(OkResponse::ok());
        }
        let modified =
            if uid { conflicting } else { self.load_seq_map().await?.seqs_of(&conflicting) };
        Ok(OkResponse::code(format!("MODIFIED {modified}")))
    }

    async fn store_chunk<W: ResponseStream>(
        &mut self,
        uids: &RangeSet,
        store: &StoreArgs,
        flags: &Flags,
        out: &mut ResponseOutput<W>,
    ) -> Result<RangeSet, CommandError> {
        if store.silent && store.unchanged_since.is_none() {
            return self.store_silently(uids, store, flags, out).await;
        }
        let since = store.unchanged_since;
        let (changed, conflicting) = self.set_flags(uids, store, flags, since).await?;
        for item in &changed {
            self.report_stored(item, store.silent, out)?;
            out.flush_if_full().await?;
        }
        if !store.silent {
            // The client also receives the flags of the messages that did not change
            // (RFC 9051 §6.4.6).
            let reported: RangeSet = changed.iter().map(|item| item.uid).collect();
            let mut others = uids.subtract(&reported).subtract(&conflicting);
            while !others.is_empty() {
                let (items, rest) = self.load_items(others, ItemParts::default(), 0).await?;
                others = rest;
                for item in items {
                    self.report_flags(&item, out)?;
                }
                out.flush_if_full().await?;
            }
        }
        Ok(conflicting)
    }

    /// Executes STORE with `.SILENT`, which suppresses the response for the client's own change but
    /// not for earlier changes by other sessions. Messages without unreported changes are therefore
    /// updated first, silently. The remaining messages are updated afterwards and reported with all
    /// their flags.
    async fn store_silently<W: ResponseStream>(
        &mut self,
        uids: &RangeSet,
        store: &StoreArgs,
        flags: &Flags,
        out: &mut ResponseOutput<W>,
    ) -> Result<RangeSet, CommandError> {
        let known = self.view()?.modseq;
        let (changed, mut remaining) = self.set_flags(uids, store, flags, Some(known)).await?;
        for item in &changed {
            self.report_stored(item, true, out)?;
        }
        if !remaining.is_empty() {
            let own = self.view()?.own_modseqs.clone();
            let changes = self.changes_since(known).await?;
            let own_changes = changes.changed.iter().filter(|item| own.contains(&item.modseq));
            let own_changes: RangeSet = own_changes.map(|item| item.uid).collect();
            let silent = remaining.intersect(&own_changes);
            let since = Some(changes.modseq);
            let (changed, later) = self.set_flags(&silent, store, flags, since).await?;
            for item in &changed {
                self.report_stored(item, true, out)?;
            }
            remaining = remaining.subtract(&silent).union(&later);
        }
        let (changed, _) = self.set_flags(&remaining, store, flags, None).await?;
        for item in &changed {
            self.report_flags(item, out)?;
        }
        out.flush_if_full().await?;
        Ok(RangeSet::default())
    }

    /// Changes flags in the store. Returns the items that changed, and the UIDs that were skipped
    /// because they were modified after `since`.
    async fn set_flags(
        &mut self,
        uids: &RangeSet,
        store: &StoreArgs,
        flags: &Flags,
        since: Option<ModSeq>,
    ) -> Result<(Vec<Item>, RangeSet), CommandError> {
        let update = FlagUpdate::new(store.change, flags.clone());
        self.update_flags(uids, FlagUpdate { unchanged_since: since, ..update }).await
    }

    /// Changes flags in the selected folder, and notes that the caller reports these changes.
    pub(super) async fn update_flags(
        &mut self,
        uids: &RangeSet,
        update: FlagUpdate,
    ) -> Result<(Vec<Item>, RangeSet), CommandError> {
        if uids.is_empty() {
            return Ok((Vec::new(), RangeSet::default()));
        }
        let (folder, view) = self.selected_with_view()?;
        let uids: Vec<Uid> = uids.iter().collect();
        let Flagged { changed, conflicting } =
            self.backend.writer(&view).change_flags(&folder, &uids, update).await?;
        self.mark_dirty();
        let view = self.view()?;
        for modseq in changed.iter().map(|item| item.modseq) {
            view.own_modseqs.insert(modseq);
            // No other change lies between consecutive modseqs, so this one need not be read back.
            if modseq == view.modseq + 1 {
                view.modseq = modseq;
            }
        }
        Ok((changed, conflicting.into()))
    }

    fn report_stored<W: ResponseStream>(
        &mut self,
        item: &Item,
        silent: bool,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        if !silent {
            return self.report_flags(item, out);
        }
        self.report_new_keywords(item, out)?;
        let seq = self.view()?.seq_map.as_ref().and_then(|seq_map| seq_map.seq(item.uid));
        if let (true, Some(seq)) = (self.enabled.condstore, seq) {
            // With CONDSTORE, even a silent STORE reports the new modseq (RFC 7162 §3.1.3).
            let (uid, modseq) = (item.uid, item.modseq);
            out.writer.untagged(format_args!("{seq} FETCH (UID {uid} MODSEQ ({modseq}))"));
        }
        Ok(())
    }

    pub(super) fn require_writable(&mut self) -> Result<(), CommandError> {
        if self.view()?.read_only {
            Err(CommandError::no(ResponseCode::ReadOnly, "the mailbox is selected read-only"))
        } else {
            Ok(())
        }
    }
}
