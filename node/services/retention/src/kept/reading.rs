//! Looking into a kept mailbox. Nothing in it changes, not even a flag.

use bytes::Bytes;
use mail_parser::{MessageParser, MimeHeaders};
use posthouse_cluster::GroupId;
use posthouse_mime::decode_words;
use posthouse_store::{
    Folder, FolderId, FolderUse, Item, MailAddress, MailEnvelope, MailboxId, Parts, Query, Refusal,
    Request, Response, Stores, Structure, UidSet,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::Error;

/// Messages in one answer.
const PAGE: usize = 50;
/// Bytes of a text that are shown; the file has all of it.
const MAX_TEXT: usize = 200_000;
/// Addresses of a field that are shown.
const MAX_SHOWN: usize = 20;

/// A folder of mail.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeptFolder {
    /// Its number.
    pub id: u64,
    /// Its full name.
    pub name: String,
    /// Messages in it.
    pub messages: u32,
    /// Their size.
    pub bytes: u64,
}

/// A message in a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeptLine {
    /// Its number in the folder.
    pub uid: u32,
    /// When it came, in milliseconds since the Unix epoch.
    pub received: u64,
    /// Who wrote it.
    pub from: String,
    /// To whom.
    pub to: String,
    /// Subject.
    pub subject: String,
    /// Its size.
    pub bytes: u32,
}

/// Some messages of a folder, those that came last first.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeptLines {
    /// At most 50.
    pub items: Vec<KeptLine>,
    /// How many there are in all.
    pub total: u64,
}

/// A message to read.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeptLetter {
    /// What the list says of it.
    #[serde(flatten)]
    pub line: KeptLine,
    /// Its text, without any markup; of a long one the beginning.
    pub text: String,
    /// Names of its attachments.
    pub attachments: Vec<String>,
}

/// A mailbox that is looked into.
pub struct Opened<'a> {
    stores: &'a Stores,
    mailbox: MailboxId,
    /// Where it is, if the directory does not know.
    store: Option<GroupId>,
}

fn address(one: &MailAddress) -> Option<String> {
    Some(format!("{}@{}", one.mailbox.as_ref()?, one.host.as_ref()?))
}

fn people(all: &[MailAddress]) -> String {
    let shown = |one: &MailAddress| match &one.name {
        Some(name) => Some(format!("{} <{}>", decode_words(name), address(one)?)),
        None => address(one),
    };
    all.iter().filter_map(shown).take(MAX_SHOWN).collect::<Vec<_>>().join(", ")
}

fn envelope(item: &Item) -> MailEnvelope {
    let read =
        item.structure.as_ref().and_then(|bytes| postcard::from_bytes::<Structure>(bytes).ok());
    read.unwrap_or_default().envelope
}

fn line(item: &Item) -> KeptLine {
    let envelope = envelope(item);
    KeptLine {
        uid: item.uid,
        received: item.received.0,
        from: people(&envelope.from),
        to: people(&envelope.to),
        subject: decode_words(&envelope.subject.unwrap_or_default()),
        bytes: item.size,
    }
}

impl KeptLetter {
    /// Takes up to a second for the largest message, so not for the async runtime.
    pub fn read(line: KeptLine, message: &[u8]) -> Self {
        let parsed = MessageParser::new().parse(message).unwrap_or_default();
        let texts = (0..parsed.text_body_count()).filter_map(|at| parsed.body_text(at));
        let mut text = texts.collect::<Vec<_>>().join("\n\n");
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        let names = parsed.attachments().map(|part| part.attachment_name().unwrap_or("(no name)"));
        Self { line, text, attachments: names.map(str::to_owned).collect() }
    }
}

impl<'a> Opened<'a> {
    /// Opens one.
    pub fn new(stores: &'a Stores, mailbox: MailboxId) -> Self {
        Self { stores, mailbox, store: None }
    }

    pub(super) fn in_store(stores: &'a Stores, mailbox: MailboxId, store: GroupId) -> Self {
        Self { stores, mailbox, store: Some(store) }
    }

    async fn ask(&self, request: Request) -> Result<Response, Error> {
        Ok(match self.store {
            Some(store) => self.stores.request_in(store, request).await?,
            None => self.stores.request(request).await?,
        })
    }

    async fn mail_folders(&self) -> Result<Vec<Folder>, Error> {
        match self.ask(Request::Folders { mailbox: self.mailbox }).await? {
            Response::Folders(all) => {
                Ok(all.into_iter().filter(|one| one.is_there() && one.purpose.is_mail()).collect())
            }
            other => Err(Error::of(other)),
        }
    }

    /// Its folders of mail: INBOX, then by name.
    pub async fn folders(&self) -> Result<Vec<KeptFolder>, Error> {
        let mut all = self.mail_folders().await?;
        all.sort_by_key(|one| one.purpose != FolderUse::Inbox);
        let shown = |one: Folder| KeptFolder {
            id: one.id.0,
            name: one.name,
            messages: one.exists,
            bytes: one.size,
        };
        Ok(all.into_iter().map(shown).collect())
    }

    async fn items(&self, folder: FolderId, uids: UidSet) -> Result<Vec<Item>, Error> {
        let (mailbox, parts) = (self.mailbox, Parts { structure: true });
        match self.ask(Request::Items { mailbox, folder, uids, parts, changed_since: 0 }).await? {
            Response::Items { items, .. } => Ok(items),
            other => Err(Error::of(other)),
        }
    }

    /// A page of the items that match, and how many match.
    async fn page(
        &self,
        folder: FolderId,
        query: Query,
        offset: usize,
    ) -> Result<(Vec<Item>, u64), Error> {
        let found = loop {
            let search = Request::Search { mailbox: self.mailbox, folder, query: query.clone() };
            match self.ask(search).await? {
                Response::Found { uids, .. } => break uids,
                Response::Refused(refusal) if refusal.is_unfinished() => {}
                other => return Err(Error::of(other)),
            }
        };
        let backwards = found.0.iter().rev().flat_map(|(first, last)| (*first..=*last).rev());
        let mut wanted: Vec<u32> = backwards.skip(offset).take(PAGE).collect();
        wanted.reverse();
        let mut items = self.items(folder, UidSet::from_uids(wanted)).await?;
        items.reverse();
        Ok((items, found.count()))
    }

    /// Messages of a folder that have `words` in their subject, sender or recipients, without the first `offset`.
    pub async fn lines(
        &self,
        folder: FolderId,
        words: &str,
        offset: usize,
    ) -> Result<KeptLines, Error> {
        let field = |name: &str| Query::Header(name.to_owned(), words.to_owned());
        let query = match words.is_empty() {
            true => Query::All,
            false => Query::Or(["subject", "from", "to"].map(field).into()),
        };
        let (items, total) = self.page(folder, query, offset).await?;
        Ok(KeptLines { items: items.iter().map(line).collect(), total })
    }

    /// One message with its bytes.
    pub async fn message(&self, folder: FolderId, uid: u32) -> Result<(KeptLine, Bytes), Error> {
        let items = self.items(folder, UidSet::from_uids([uid])).await?;
        let item = items.first().ok_or(Refusal::NotFound)?;
        match self.ask(Request::Body { mailbox: self.mailbox, body: item.body }).await? {
            Response::Body(bytes) => Ok((line(item), bytes)),
            other => Err(Error::of(other)),
        }
    }

    /// Whose it seems to be: who wrote most of the last messages in Sent, or else whom most of those in INBOX are for.
    pub(super) async fn guess(&self) -> Result<String, Error> {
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
            // it is shown and logged, and strangers wrote it
            counts.retain(|one, _| {
                posthouse_directory::name::split(one).is_some() && one.len() < 256
            });
            if let Some((most, _)) = counts.into_iter().max_by_key(|(_, count)| *count) {
                return Ok(most);
            }
        }
        Ok(String::new())
    }
}
