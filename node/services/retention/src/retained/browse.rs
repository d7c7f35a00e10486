//! Browses a retained mailbox without modifying it, not even its flags.

use bytes::Bytes;
use mail_parser::{MessageParser, MimeHeaders};
use posthouse_cluster::GroupId;
use posthouse_mime::{body_text, decode_words};
use posthouse_store::{
    CallError, Folder, FolderId, FolderUse, Item, ItemParts, MailAddress, MailEnvelope,
    MailboxClient, MailboxId, MessageStructure, Query, Refusal, Stores, UidSet,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::RetentionError;

const PAGE_SIZE: usize = 50;
/// The maximum size of the text that is shown. The downloadable message is complete.
const MAX_TEXT_BYTES: usize = 200_000;
/// The maximum number of addresses that are shown for a header field.
const MAX_ADDRESSES: usize = 20;

/// A mail folder.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RetainedFolder {
    /// The folder id.
    pub id: u64,
    /// The full name of the folder.
    pub name: String,
    /// The number of messages.
    pub messages: u32,
    /// Their total size in bytes.
    pub bytes: u64,
}

/// A message in a list.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RetainedMessageSummary {
    /// The UID of the message in its folder.
    pub uid: u32,
    /// When the message was received, in milliseconds since the Unix epoch.
    pub received: u64,
    /// The sender.
    pub from: String,
    /// The recipients.
    pub to: String,
    /// The subject.
    pub subject: String,
    /// The size in bytes.
    pub bytes: u32,
}

/// A page of the messages in a folder, newest first.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RetainedMessagePage {
    /// The messages on this page, at most 50.
    pub items: Vec<RetainedMessageSummary>,
    /// The total number of matching messages.
    pub total: u64,
}

/// A message with its text.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RetainedMessage {
    /// The summary of the message.
    #[serde(flatten)]
    pub summary: RetainedMessageSummary,
    /// The body as plain text, truncated if it is long.
    pub text: String,
    /// The names of the attachments.
    pub attachments: Vec<String>,
}

/// Read-only access to a retained mailbox.
pub struct RetainedMailboxReader<'a> {
    client: MailboxClient<'a>,
}

fn address(one: &MailAddress) -> Option<String> {
    Some(format!("{}@{}", one.mailbox.as_ref()?, one.host.as_ref()?))
}

fn format_addresses(all: &[MailAddress]) -> String {
    let shown = |one: &MailAddress| match &one.name {
        Some(name) => Some(format!("{} <{}>", decode_words(name), address(one)?)),
        None => address(one),
    };
    all.iter().filter_map(shown).take(MAX_ADDRESSES).collect::<Vec<_>>().join(", ")
}

fn envelope(item: &Item) -> MailEnvelope {
    let read = item
        .structure
        .as_ref()
        .and_then(|bytes| postcard::from_bytes::<MessageStructure>(bytes).ok());
    read.unwrap_or_default().envelope
}

fn summarise(item: &Item) -> RetainedMessageSummary {
    let envelope = envelope(item);
    RetainedMessageSummary {
        uid: item.uid,
        received: item.received.0,
        from: format_addresses(&envelope.from),
        to: format_addresses(&envelope.to),
        subject: decode_words(&envelope.subject.unwrap_or_default()),
        bytes: item.size,
    }
}

impl RetainedMessage {
    /// Parses a message. This takes up to a second for the largest message and must not run on the
    /// async runtime.
    pub fn parse(summary: RetainedMessageSummary, message: &[u8]) -> Self {
        let parsed = MessageParser::new().parse(message).unwrap_or_default();
        let mut text = body_text(&parsed);
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        let names = parsed.attachments().map(|part| part.attachment_name().unwrap_or("(no name)"));
        Self { summary, text, attachments: names.map(str::to_owned).collect() }
    }
}

impl<'a> RetainedMailboxReader<'a> {
    pub fn new(stores: &'a Stores, mailbox: MailboxId) -> Self {
        Self { client: stores.mailbox(mailbox) }
    }

    pub(super) fn in_store(stores: &'a Stores, mailbox: MailboxId, store: GroupId) -> Self {
        Self { client: stores.in_store(store).mailbox(mailbox) }
    }

    async fn mail_folders(&self) -> Result<Vec<Folder>, RetentionError> {
        let mut all = self.client.folders().await?;
        all.retain(|one| one.is_present() && one.purpose.is_mail());
        Ok(all)
    }

    /// Returns the mail folders: INBOX first, then the others by name.
    pub async fn folders(&self) -> Result<Vec<RetainedFolder>, RetentionError> {
        let mut all = self.mail_folders().await?;
        all.sort_by_key(|one| one.purpose != FolderUse::Inbox);
        let shown = |one: Folder| RetainedFolder {
            id: one.id.0,
            name: one.name,
            messages: one.exists,
            bytes: one.size,
        };
        Ok(all.into_iter().map(shown).collect())
    }

    async fn items(&self, folder: FolderId, uids: UidSet) -> Result<Vec<Item>, RetentionError> {
        Ok(self.client.items(folder, uids, ItemParts { structure: true }).await?)
    }

    /// Returns a page of matching items and the total number of matches.
    async fn page(
        &self,
        folder: FolderId,
        query: Query,
        offset: usize,
    ) -> Result<(Vec<Item>, u64), RetentionError> {
        let found = loop {
            match self.client.search(folder, query.clone()).await {
                Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
                result => break result?.uids,
            }
        };
        let backwards = found.0.iter().rev().flat_map(|(first, last)| (*first..=*last).rev());
        let mut wanted: Vec<u32> = backwards.skip(offset).take(PAGE_SIZE).collect();
        wanted.reverse();
        let mut items = self.items(folder, UidSet::from_uids(wanted)).await?;
        items.reverse();
        Ok((items, found.count()))
    }

    /// Returns a page of the messages whose subject, sender or recipients contain `words`, starting
    /// at `offset`.
    pub async fn list_messages(
        &self,
        folder: FolderId,
        words: &str,
        offset: usize,
    ) -> Result<RetainedMessagePage, RetentionError> {
        let field = |name: &str| Query::Header(name.to_owned(), words.to_owned());
        let query = match words.is_empty() {
            true => Query::All,
            false => Query::Or(["subject", "from", "to"].map(field).into()),
        };
        let (items, total) = self.page(folder, query, offset).await?;
        Ok(RetainedMessagePage { items: items.iter().map(summarise).collect(), total })
    }

    /// Returns the summary and the raw content of a message.
    pub async fn message(
        &self,
        folder: FolderId,
        uid: u32,
    ) -> Result<(RetainedMessageSummary, Bytes), RetentionError> {
        let items = self.items(folder, UidSet::from_uids([uid])).await?;
        let item = items.first().ok_or(Refusal::NotFound)?;
        let bytes = self.client.body(item.body).await?;
        Ok((summarise(item), bytes))
    }

    /// Guesses the owner's address: the most frequent sender of recent messages in Sent, or else
    /// the most frequent recipient in INBOX.
    pub(super) async fn guess_owner(&self) -> Result<String, RetentionError> {
        let folders = self.mail_folders().await?;
        for purpose in [FolderUse::Sent, FolderUse::Inbox] {
            let Some(folder) = folders.iter().find(|one| one.purpose == purpose) else { continue };
            let mut counts = std::collections::BTreeMap::<String, usize>::new();
            for envelope in self.page(folder.id, Query::All, 0).await?.0.iter().map(envelope) {
                let named = if purpose == FolderUse::Sent { envelope.from } else { envelope.to };
                for one in named.iter().filter_map(address) {
                    *counts.entry(one.to_lowercase()).or_default() += 1;
                }
            }
            // The address is untrusted input that will be displayed and logged.
            counts.retain(|one, _| {
                posthouse_directory::name::split(one).is_some() && one.len() < 256
            });
            if let Some((most_frequent, _)) = counts.into_iter().max_by_key(|(_, count)| *count) {
                return Ok(most_frequent);
            }
        }
        Ok(String::new())
    }
}
