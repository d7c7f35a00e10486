//! Writes the deleted items that a legal hold has preserved.

use posthouse_import::{SourceFlags, files::mbox};
use posthouse_store::{
    FolderUse, RecoverableFilter, RecoverableItem, RecoverableItemsError, Refusal,
};

use super::{ExportError, MailboxWriter, fetch_body};

const PAGE_SIZE: u32 = 1_000;

impl MailboxWriter<'_> {
    /// Writes the messages to one mbox file, because a hold can keep more of them than a ZIP file
    /// can list. Each event, task, note and contact gets a file, because versions share their UID.
    pub(super) async fn write_recoverable_items(&mut self, root: &str) -> Result<(), ExportError> {
        let directory = format!("{root}/Recoverable items");
        self.sink.start_file(format!("{directory}/Messages.mbox"), self.export.now).await?;
        let mut objects = Vec::new();
        let mut after = None;
        loop {
            let filter = RecoverableFilter { include_replaced: true, ..Default::default() };
            let query = (filter, String::new());
            let page = self.export.stores.recoverable_items(self.mailbox, query, after, PAGE_SIZE);
            let page = match page.await {
                // The mailbox is created when the first mail arrives.
                Err(RecoverableItemsError::Refused(Refusal::NoSuchMailbox(_))) => break,
                result => result?,
            };
            for item in page.items {
                match item.from.purpose.is_mail() {
                    true => self.write_recoverable_item(&item, &directory).await?,
                    false => objects.push(item),
                }
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        for item in objects {
            self.write_recoverable_item(&item, &directory).await?;
        }
        Ok(())
    }

    async fn write_recoverable_item(
        &mut self,
        item: &RecoverableItem,
        directory: &str,
    ) -> Result<(), ExportError> {
        let bytes = match fetch_body(&self.export.stores, self.mailbox, item.body).await? {
            Some(Ok(bytes)) => bytes,
            missing => {
                let reason = missing.and_then(Result::err);
                let reason = reason.as_deref().unwrap_or("the item no longer exists");
                self.report_missing(&format!("Recoverable items, item {}", item.id), reason);
                return Ok(());
            }
        };
        let received = i64::try_from(item.received.0 / 1000).unwrap_or(0);
        if item.from.purpose.is_mail() {
            self.summary.messages += 1;
            let keywords = item.flags.keywords.clone();
            let flags = SourceFlags { system: item.flags.system, keywords };
            let message = mbox::format_message(&bytes, &flags, received);
            return Ok(self.sink.write_bytes(message).await?);
        }
        self.summary.objects += 1;
        let extension = if item.from.purpose == FolderUse::Contacts { "vcf" } else { "ics" };
        let path = format!("{directory}/{}.{extension}", item.id);
        Ok(self.sink.add_file(path, received, bytes.to_vec()).await?)
    }
}
