//! Writes what a legal hold keeps beside the folders of a mailbox.

use bytes::Bytes;
use posthouse_directory::Document;
use posthouse_import::{SourceFlags, files::mbox};
use posthouse_mailbox::team::Note;
use posthouse_mime::utc;
use posthouse_store::{
    BodyHash, CallError, DocumentKeys, FolderUse, HoldTarget, RecoverableFilter, RecoverableItem,
    RecoverableItemsError, RecoverableScope, Refusal,
};
use serde_json::{Value, json};

use super::{ExportError, MailboxWriter, fetch_body};

const DIRECTORY: &str = "Recoverable items";
const PAGE_SIZE: u32 = 1_000;

impl MailboxWriter<'_> {
    /// Writes the messages to one mbox file, because a hold can keep more of them than a ZIP file
    /// can list. Each event, task, note and contact gets a file, because versions share their UID.
    pub(super) async fn write_recoverable_items(&mut self, root: &str) -> Result<(), ExportError> {
        let directory = format!("{root}/{DIRECTORY}");
        self.sink.start_file(format!("{directory}/Messages.mbox"), self.export.now).await?;
        let mut objects = Vec::new();
        let mut after = None;
        loop {
            let filter = RecoverableFilter { include_replaced: true, ..Default::default() };
            let query = (RecoverableScope::All, filter, String::new());
            let page =
                self.export.stores.recoverable_items_in(self.mailbox, query, after, PAGE_SIZE);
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
        let what = format!("{DIRECTORY}, item {}", item.id);
        let Some(bytes) = self.fetch_or_report(item.body, &what).await? else { return Ok(()) };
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

    /// Writes the quarantined messages that are addressed to the mailbox. The postmaster's mailbox
    /// also stores those of others.
    pub(super) async fn write_quarantine(&mut self, root: &str) -> Result<(), ExportError> {
        let mut all = match self.export.stores.mailbox(self.mailbox).held_messages(None).await {
            Err(CallError::Refused(Refusal::NotFound | Refusal::NoSuchMailbox(_))) => Vec::new(),
            result => result?,
        };
        all.retain(|held| matches!(held.record.target, HoldTarget::Mailbox { .. }));
        if all.is_empty() {
            return Ok(());
        }
        self.sink
            .start_file(format!("{root}/{DIRECTORY}/Quarantine.mbox"), self.export.now)
            .await?;
        for held in all {
            let what = format!("Quarantine, message {}", held.uid);
            let Some(bytes) = self.fetch_or_report(held.body, &what).await? else { continue };
            self.summary.messages += 1;
            let received = i64::try_from(held.received.seconds()).unwrap_or(0);
            let message = mbox::format_message(&bytes, &SourceFlags::default(), received);
            self.sink.write_bytes(message).await?;
        }
        Ok(())
    }

    /// Writes the internal notes of a team inbox, oldest first.
    pub(super) async fn write_team_notes(&mut self, root: &str) -> Result<(), ExportError> {
        let keys = DocumentKeys::Prefix(self.mailbox.0.as_bytes().to_vec());
        let client = self.export.stores.mailbox(self.mailbox);
        let rows = match client.documents(Note::SPACE.key(), &keys).await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
            result => result?,
        };
        let mut notes = Vec::new();
        for text in rows.into_iter().filter_map(|row| row.value) {
            match serde_json::from_str::<Note>(&text) {
                Ok(note) => notes.push(note),
                Err(_) => self.report_missing("Team notes", "a note cannot be read"),
            }
        }
        if notes.is_empty() {
            return Ok(());
        }
        notes.sort_by_key(|note| note.created);
        let entry = |note: &Note| {
            json!({
                "author": note.author.name,
                "created": utc::format(note.created.seconds(), "%FT%TZ"),
                "conversation_started": utc::format(note.received.seconds(), "%FT%TZ"),
                "text": note.text,
            })
        };
        let file = format!("{:#}\n", Value::Array(notes.iter().map(entry).collect()));
        let path = format!("{root}/Team notes.json");
        Ok(self.sink.add_file(path, self.export.now, file.into_bytes()).await?)
    }

    async fn fetch_or_report(
        &mut self,
        body: BodyHash,
        what: &str,
    ) -> Result<Option<Bytes>, ExportError> {
        match fetch_body(&self.export.stores, self.mailbox, body).await? {
            Some(Ok(bytes)) => Ok(Some(bytes)),
            missing => {
                let reason = missing.and_then(Result::err);
                self.report_missing(what, reason.as_deref().unwrap_or("the item no longer exists"));
                Ok(None)
            }
        }
    }
}
