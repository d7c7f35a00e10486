//! Flag parsing and the STORE command.

use posthouse_store::{Flags, Item, ModSeq, Parts, Request, Response};

use super::{Fail, Out, Port, Reply, Session, Wire};
use crate::codec::{Code, Ranges, SequenceSet, StoreFlags, Writer, limits};

/// The number of messages whose flags are changed in one store request.
const STEP: u32 = 5_000;

/// Parses flag names. \Recent is ignored, because clients cannot set it.
pub(super) fn parse(names: &[String]) -> Result<Flags, Fail> {
    let mut flags = Flags::default();
    for name in names {
        match Writer::system_flag(name) {
            Some(bit) => flags.system |= bit,
            None if name.eq_ignore_ascii_case("\\Recent") => {}
            None if name.starts_with('\\') => {
                let known = Writer::all_system_flags();
                return Err(Fail::Bad(format!("there is no flag {name}, only {known}").into()));
            }
            None if !flags.keywords.iter().any(|known| known.eq_ignore_ascii_case(name)) => {
                flags.keywords.push(name.clone());
            }
            None => {}
        }
    }
    flags.keywords.sort();
    if flags.keywords.len() > Flags::MAX_KEYWORDS {
        return Err(Fail::no(Code::Limit, "too many keywords"));
    }
    Ok(flags)
}

impl<P: Port> Session<P> {
    pub(super) async fn store<W: Wire>(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        store: StoreFlags,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        self.writable()?;
        self.enabled.condstore |= store.unchanged_since.is_some();
        let flags = parse(&store.flags)?;
        let uids = self.resolve(uid, set).await?;
        let deeds = self.deeds_of_flags(&uids, store.change, &flags).await?;
        let mut conflicting = Ranges::default();
        for piece in uids.pieces(STEP) {
            let conflict = self.store_piece(&piece, &store, &flags, out).await?;
            conflicting = conflicting.union(&conflict);
        }
        for deed in deeds.into_iter().filter(|_| conflicting != uids) {
            self.note(self.place()?.0, deed).await;
        }
        if conflicting.is_empty() {
            return Ok(Reply::ok());
        }
        let shown = if uid { conflicting } else { self.number().await?.seqs_of(&conflicting) };
        Ok(Reply::code(format!("MODIFIED {shown}")))
    }

    async fn store_piece<W: Wire>(
        &mut self,
        uids: &Ranges,
        store: &StoreFlags,
        flags: &Flags,
        out: &mut Out<W>,
    ) -> Result<Ranges, Fail> {
        if store.silent && store.unchanged_since.is_none() {
            return self.store_silently(uids, store, flags, out).await;
        }
        let since = store.unchanged_since;
        let (changed, conflicting) = self.set_flags(uids, store, flags, since).await?;
        for item in &changed {
            self.tell_stored(item, store.silent, out)?;
            out.flush_full().await?;
        }
        if !store.silent {
            // The client also receives the flags of the messages that did not change
            // (RFC 9051 §6.4.6).
            let told: Ranges = changed.iter().map(|item| item.uid).collect();
            let mut others = uids.subtract(&told).subtract(&conflicting);
            while !others.is_empty() {
                let (items, rest) = self.items(others, Parts::default(), 0).await?;
                others = rest;
                for item in items {
                    self.tell_flags(&item, out)?;
                }
                out.flush_full().await?;
            }
        }
        Ok(conflicting)
    }

    /// Executes STORE with `.SILENT`. The client's own change is not reported, but earlier changes
    /// by other sessions must be. Messages whose state the client knows are therefore changed first
    /// and silently. The rest are changed afterwards and reported with all their flags.
    async fn store_silently<W: Wire>(
        &mut self,
        uids: &Ranges,
        store: &StoreFlags,
        flags: &Flags,
        out: &mut Out<W>,
    ) -> Result<Ranges, Fail> {
        let known = self.view()?.modseq;
        let (changed, mut left) = self.set_flags(uids, store, flags, Some(known)).await?;
        for item in &changed {
            self.tell_stored(item, true, out)?;
        }
        if !left.is_empty() {
            let own = self.view()?.own.clone();
            let changes = self.changes_since(known).await?;
            let by_us = changes.changed.iter().filter(|item| own.contains(&item.modseq));
            let by_us: Ranges = by_us.map(|item| item.uid).collect();
            let silent = left.intersect(&by_us);
            let since = Some(changes.modseq);
            let (changed, later) = self.set_flags(&silent, store, flags, since).await?;
            for item in &changed {
                self.tell_stored(item, true, out)?;
            }
            left = left.subtract(&silent).union(&later);
        }
        let (changed, _) = self.set_flags(&left, store, flags, None).await?;
        for item in &changed {
            self.tell_flags(item, out)?;
        }
        out.flush_full().await?;
        Ok(Ranges::default())
    }

    /// Changes flags in the store. Returns the items that changed, and the UIDs that were skipped
    /// because they were modified after `since`.
    async fn set_flags(
        &mut self,
        uids: &Ranges,
        store: &StoreFlags,
        flags: &Flags,
        since: Option<ModSeq>,
    ) -> Result<(Vec<Item>, Ranges), Fail> {
        if uids.is_empty() {
            return Ok((Vec::new(), Ranges::default()));
        }
        let (mailbox, folder) = self.place()?;
        let request = Request::SetFlags {
            mailbox,
            folder,
            uids: uids.clone().into(),
            change: store.change,
            flags: flags.clone(),
            unchanged_since: since,
        };
        let Response::Flagged { changed, conflicting } = self.ask(request).await? else {
            return Err(Fail::unexpected());
        };
        self.touch();
        let told = changed.iter().map(|item| item.modseq);
        self.view()?.own.extend(told);
        Ok((changed, conflicting.into()))
    }

    /// Sends FLAGS and PERMANENTFLAGS with the keywords that are in use (RFC 9051 §7.3.5).
    pub(super) fn tell_keywords<W: Wire>(&mut self, out: &mut Out<W>) -> Result<(), Fail> {
        let view = self.view()?;
        let mut flags = Writer::all_system_flags();
        for keyword in &view.keywords {
            flags.push(' ');
            flags.push_str(keyword);
        }
        let w = &mut out.writer;
        w.untagged(format_args!("FLAGS ({flags})"));
        if view.read_only {
            w.untagged("OK [PERMANENTFLAGS ()] nothing can be changed");
        } else {
            w.untagged(format_args!("OK [PERMANENTFLAGS ({flags} \\*)] flags can be changed"));
        }
        Ok(())
    }

    /// Sends FLAGS again if the item has a keyword that is new to the client. This must precede the
    /// response for the item.
    pub(super) fn tell_new_keywords<W: Wire>(
        &mut self,
        item: &Item,
        out: &mut Out<W>,
    ) -> Result<(), Fail> {
        let known = &mut self.view()?.keywords;
        let before = known.len();
        for keyword in &item.flags.keywords {
            let is_known = known.iter().any(|other| other.eq_ignore_ascii_case(keyword));
            if !is_known && known.len() < limits::KEYWORDS {
                known.push(keyword.clone());
            }
        }
        if known.len() > before { self.tell_keywords(out) } else { Ok(()) }
    }

    fn tell_stored<W: Wire>(
        &mut self,
        item: &Item,
        silent: bool,
        out: &mut Out<W>,
    ) -> Result<(), Fail> {
        if !silent {
            return self.tell_flags(item, out);
        }
        self.tell_new_keywords(item, out)?;
        let seq = self.view()?.numbering.as_ref().and_then(|numbering| numbering.seq(item.uid));
        if let (true, Some(seq)) = (self.enabled.condstore, seq) {
            // With CONDSTORE, even a silent STORE reports the new modseq (RFC 7162 §3.1.3).
            let (uid, modseq) = (item.uid, item.modseq);
            out.writer.untagged(format_args!("{seq} FETCH (UID {uid} MODSEQ ({modseq}))"));
        }
        Ok(())
    }

    pub(super) fn writable(&mut self) -> Result<(), Fail> {
        if self.view()?.read_only {
            Err(Fail::no(Code::ReadOnly, "the mailbox is selected read-only"))
        } else {
            Ok(())
        }
    }
}
