//! The STATUS command (RFC 9051 §6.3.11). LIST sends the same response (RFC 5819).

use posthouse_store::Folder;

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
};
use crate::codec::StatusItem;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn status<W: ResponseStream>(
        &mut self,
        raw_name: &str,
        items: &[StatusItem],
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        self.enabled.condstore |= items.contains(&StatusItem::HighestModSeq);
        let mut opened = self.open(raw_name).await?;
        if let Some(view) = opened.location.shared_view() {
            let folder = &mut opened.folder;
            view.recount(self.client(view.mailbox()), std::slice::from_mut(folder)).await?;
            folder.uid_validity = view.sync_validity(folder.uid_validity);
        }
        self.write_status(&Folder { name: opened.client_name(), ..opened.folder }, items, out);
        Ok(OkResponse::ok())
    }

    pub(super) fn write_status<W: ResponseStream>(
        &self,
        folder: &Folder,
        items: &[StatusItem],
        out: &mut ResponseOutput<W>,
    ) {
        out.writer.text("* STATUS ");
        out.writer.mailbox(&folder.name);
        let values = items.iter().map(|item| {
            let value = match item {
                StatusItem::Messages => u64::from(folder.exists),
                StatusItem::Recent => 0,
                StatusItem::UidNext => u64::from(folder.uid_next),
                StatusItem::UidValidity => u64::from(folder.uid_validity),
                StatusItem::Unseen => u64::from(folder.unseen),
                StatusItem::Deleted => u64::from(folder.deleted),
                StatusItem::Size => folder.size,
                StatusItem::HighestModSeq => folder.highest_modseq.max(1),
                StatusItem::AppendLimit => self.server_info.capabilities.append_limit,
            };
            let name = StatusItem::ALL.iter().find(|(known, _)| known == item);
            format!("{} {value}", name.map_or("", |(_, name)| *name))
        });
        let values = values.collect::<Vec<_>>().join(" ");
        out.writer.text(format_args!(" ({values})\r\n"));
    }
}
