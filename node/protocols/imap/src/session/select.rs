//! The SELECT, EXAMINE, CLOSE and UNSELECT commands.

use posthouse_directory::Access;
use posthouse_store::{Parts, Request, Response};

use super::{Fail, Out, Port, Reply, Session, View, Wire, mounts::Open, sync::Changes};
use crate::codec::{Code, Qresync, Ranges, Select};

impl<P: Port> Session<P> {
    pub(super) async fn select<W: Wire>(
        &mut self,
        select: Select,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        // Even a failed SELECT closes the selected mailbox (RFC 9051 §6.3.2).
        if self.selected.take().is_some() {
            out.writer.untagged("OK [CLOSED] the mailbox that was selected is closed");
        }
        if select.qresync.is_some() && !self.enabled.qresync {
            return Err(Fail::bad("enable QRESYNC first"));
        }
        self.enabled.condstore |= select.condstore;
        let Open { spot, folder, access } = self.open(&select.mailbox).await?;
        let (mailbox, read_only) = (spot.mailbox, select.read_only || access < Access::Write);
        // A failure to load the keywords is ignored, because the mailbox can be read without them.
        let asked = self.port.call(Request::Keywords { mailbox, folder: folder.id }).await;
        let keywords = match asked {
            Ok(Response::Keywords(keywords)) => keywords,
            _ => Vec::new(),
        };
        self.selected = Some(View::new(mailbox, folder.clone(), keywords, read_only));
        self.tell_keywords(out)?;
        let w = &mut out.writer;
        w.untagged(format_args!("{} EXISTS", folder.exists));
        if !self.enabled.rev2 {
            w.untagged("0 RECENT");
        }
        w.untagged(format_args!("OK [UIDVALIDITY {}] uids are valid", folder.uid_validity));
        w.untagged(format_args!("OK [UIDNEXT {}] the next uid", folder.uid_next));
        let modseq = folder.highest_modseq.max(1);
        w.untagged(format_args!("OK [HIGHESTMODSEQ {modseq}] the highest modseq"));
        if self.enabled.rev2 {
            w.text("* LIST () \"/\" ");
            w.mailbox(&folder.name);
            w.text("\r\n");
        }
        if let Some(qresync) = select.qresync.filter(|q| q.uid_validity == folder.uid_validity) {
            self.catch_up(&qresync, out).await?;
        }
        let code = if read_only { Code::ReadOnly } else { Code::ReadWrite };
        Ok(Reply::code(code.text()))
    }

    /// Reports the changes since the modseq in the QRESYNC parameter (RFC 7162 §3.2.5.1).
    async fn catch_up<W: Wire>(&mut self, q: &Qresync, out: &mut Out<W>) -> Result<(), Fail> {
        self.number().await?;
        let uid_next = self.view()?.uid_next;
        let Changes { changed, vanished, .. } = self.changes_since(q.modseq).await?;
        let told = Ranges::span(1, uid_next.saturating_sub(1));
        let known = q.known.as_ref().and_then(|set| set.resolve(u32::MAX)).unwrap_or(told.clone());
        let gone = vanished.intersect(&known).intersect(&told);
        if !gone.is_empty() {
            out.writer.untagged(format_args!("VANISHED (EARLIER) {gone}"));
        }
        for item in changed.iter().filter(|item| known.contains(item.uid)) {
            self.tell_flags(item, out)?;
            out.flush_full().await?;
        }
        Ok(())
    }

    pub(super) async fn close(&mut self, expunge: bool) -> Result<Reply, Fail> {
        let (mailbox, folder) = self.place()?;
        let has_deleted = expunge && !self.view()?.read_only;
        self.selected = None;
        if has_deleted {
            self.expunge_all(mailbox, folder).await?;
        }
        Ok(Reply::ok())
    }

    /// Loads one page of items from the selected folder, and also returns the UIDs that remain to
    /// be loaded.
    pub(super) async fn items(
        &mut self,
        uids: Ranges,
        parts: Parts,
        changed_since: u64,
    ) -> Result<(Vec<posthouse_store::Item>, Ranges), Fail> {
        let (mailbox, folder) = self.place()?;
        let asked = uids.clone().into();
        let request = Request::Items { mailbox, folder, uids: asked, parts, changed_since };
        let Response::Items { items, more } = self.ask(request).await? else {
            return Err(Fail::unexpected());
        };
        let next = items.last().filter(|_| more).and_then(|item| item.uid.checked_add(1));
        let rest = next.map(|next| uids.intersect(&Ranges::span(next, u32::MAX)));
        Ok((items, rest.unwrap_or_default()))
    }
}
