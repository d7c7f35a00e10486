//! The SELECT, EXAMINE, CLOSE and UNSELECT commands.

use posthouse_directory::ShareAccess;
use posthouse_store::{ItemPage, ItemParts};

use super::{
    CommandError, FolderView, ImapSession, OkResponse, ResponseOutput, ResponseStream,
    SessionBackend, namespaces::OpenFolder,
};
use crate::codec::{RangeSet, ResponseCode, SelectArgs};

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn select<W: ResponseStream>(
        &mut self,
        select: SelectArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        // Even a failed SELECT closes the selected mailbox (RFC 9051 §6.3.2).
        if self.selected.take().is_some() {
            out.writer.untagged("OK [CLOSED] previous mailbox closed");
        }
        if select.qresync.is_some() && !self.enabled.qresync {
            return Err(CommandError::bad("enable QRESYNC first"));
        }
        self.enabled.condstore |= select.condstore;
        let opened = self.open(&select.mailbox).await?;
        let name = opened.client_name();
        let OpenFolder { location, folder, access } = opened;
        let (mailbox, read_only) =
            (location.mailbox, select.read_only || access < ShareAccess::Write);
        // A failure to load the keywords is ignored, because the mailbox can be read without them.
        let keywords = self.client(mailbox).keywords(folder.id).await.unwrap_or_default();
        let uid_validity = location.uid_validity(folder.uid_validity);
        let mut view = FolderView::new(mailbox, folder, keywords, read_only);
        if location.shared_view().is_some_and(|shared| !shared.sees_private()) {
            let visible = self.client(mailbox).uids(view.folder.id).await?;
            view.restrict_to(visible.uids.into(), visible.modseq);
        }
        let FolderView { exists, uid_next, modseq, .. } = view;
        self.selected = Some(view);
        self.report_keywords(out)?;
        let w = &mut out.writer;
        w.untagged(format_args!("{exists} EXISTS"));
        if !self.enabled.rev2 {
            w.untagged("0 RECENT");
        }
        w.untagged(format_args!("OK [UIDVALIDITY {uid_validity}] UIDs valid"));
        w.untagged(format_args!("OK [UIDNEXT {uid_next}] predicted next UID"));
        let modseq = modseq.max(1);
        w.untagged(format_args!("OK [HIGHESTMODSEQ {modseq}] highest modseq"));
        if self.enabled.rev2 {
            w.text("* LIST () \"/\" ");
            w.mailbox(&name);
            w.text("\r\n");
        }
        if let Some(qresync) = select.qresync.filter(|q| q.uid_validity == uid_validity) {
            self.resynchronise(&qresync, out).await?;
        }
        let code = if read_only { ResponseCode::ReadOnly } else { ResponseCode::ReadWrite };
        Ok(OkResponse::code(code.as_str()))
    }

    pub(super) async fn close(&mut self, expunge: bool) -> Result<OkResponse, CommandError> {
        let should_expunge = expunge && !self.view()?.read_only;
        let result = if should_expunge { self.expunge(None).await } else { Ok(OkResponse::ok()) };
        self.selected = None;
        result
    }

    /// Loads one page of items from the selected folder, and also returns the UIDs that remain to
    /// be loaded.
    pub(super) async fn load_items(
        &mut self,
        uids: RangeSet,
        parts: ItemParts,
        changed_since: u64,
    ) -> Result<(Vec<posthouse_store::Item>, RangeSet), CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        let uid_set = uids.clone().into();
        let ItemPage { items, more } =
            self.client(mailbox).items_page(folder, uid_set, parts, changed_since).await?;
        let next = items.last().filter(|_| more).and_then(|item| item.uid.checked_add(1));
        let rest = next.map(|next| uids.intersect(&RangeSet::span(next, u32::MAX)));
        Ok((items, rest.unwrap_or_default()))
    }
}
