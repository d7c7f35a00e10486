//! Writes the files of one mailbox.

mod recoverable;

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use posthouse_calendar::property;
use posthouse_groupware::{Calendar, ics_file};
use posthouse_import::{
    SourceFlags,
    files::{ADDRESS_BOOKS_DIR, maildir, mbox, names::escape},
};
use posthouse_store::{
    BodyHash, CallError, CallResult, Folder, FolderUse, Item, ItemParts, MailboxId, ObjectFolder,
    ObjectSelector, Property, Refusal, StoreError, Stores, UidSet,
};

use super::{ExportError, ExportFormat, ExportSummary, MailboxExport, pack::ExportSink};
use crate::entries::ZONES;

/// Maximum length of a file name in bytes, excluding suffixes. File systems allow 255.
const MAX_NAME: usize = 230;
/// The size in bytes above which a collection continues in another file. A file is assembled in
/// memory, and must be small enough to import.
const MAX_OBJECT_FILE_SIZE: usize = 30 << 20;
/// The number of messages that are fetched concurrently. Large messages are fetched one at a time.
const FETCH_CONCURRENCY: usize = 8;
const LARGE_MESSAGE_SIZE: u32 = 4 << 20;
/// How often a folder is listed whose messages vanish before they have been written.
const MAX_LISTINGS: usize = 10;

/// The paths in use, in lower case, because `Work` and `work` are the same path on Windows and
/// macOS.
#[derive(Default)]
pub(super) struct PathAllocator(HashSet<String>);

impl PathAllocator {
    fn unique(&mut self, parent: &str, name: &str) -> String {
        let name = &name[..name.floor_char_boundary(MAX_NAME)];
        let mut path = format!("{parent}{name}");
        for number in 2.. {
            if self.0.insert(path.to_lowercase()) {
                break;
            }
            path = format!("{parent}{name} ({number})");
        }
        path
    }

    /// Returns a unique, escaped path for a display name. `parent` is empty or ends with `/`.
    pub(super) fn allocate(&mut self, parent: &str, name: &str) -> String {
        self.unique(parent, &escape(if name.is_empty() { "_" } else { name }, false))
    }
}

pub(super) async fn mail_folders(stores: &Stores, mailbox: MailboxId) -> CallResult<Vec<Folder>> {
    match stores.mailbox(mailbox).folders().await {
        Ok(all) => {
            Ok(all.into_iter().filter(|one| one.is_present() && one.purpose.is_mail()).collect())
        }
        // The mailbox is created when the first mail arrives.
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

struct MailboxWriter<'a> {
    export: &'a MailboxExport,
    mailbox: MailboxId,
    sink: &'a mut ExportSink,
    summary: &'a mut ExportSummary,
    paths_in_use: PathAllocator,
    /// The content of `Not exported.txt`.
    notes: String,
}

pub(super) async fn write(
    export: &MailboxExport,
    mailbox: MailboxId,
    root: &str,
    sink: &mut ExportSink,
    summary: &mut ExportSummary,
) -> Result<(), ExportError> {
    let mut writer = MailboxWriter {
        export,
        mailbox,
        sink,
        summary,
        paths_in_use: PathAllocator::default(),
        notes: String::new(),
    };
    writer.sink.add_directory(root).await?;
    let mut paths = HashMap::new();
    for folder in mail_folders(&export.stores, mailbox).await? {
        let path = writer.path(root, &folder, &mut paths);
        writer.write_mail_folder(&folder, &path).await?;
    }
    match export.stores.mailbox(mailbox).object_folders(Some(mailbox)).await {
        Ok(folders) => {
            for folder in folders {
                writer.write_collection(&folder, root).await?;
            }
        }
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {}
        Err(error) => return Err(error.into()),
    }
    if export.includes_held_items && export.stores.deleted_item_retention(mailbox).on_hold {
        writer.write_recoverable_items(root).await?;
        writer.write_quarantine(root).await?;
    }
    writer.write_team_notes(root).await?;
    if !writer.notes.is_empty() {
        writer
            .sink
            .add_file(format!("{root}/Not exported.txt"), export.now, writer.notes.into_bytes())
            .await?;
    }
    Ok(())
}

/// Fetches a message. Returns `None` if it has since been deleted, and an inner error if it is
/// damaged.
async fn fetch_body(
    stores: &Stores,
    mailbox: MailboxId,
    body: BodyHash,
) -> Result<Option<Result<Bytes, String>>, ExportError> {
    match stores.mailbox(mailbox).body(body).await {
        Ok(bytes) => Ok(Some(Ok(bytes))),
        Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
        Err(CallError::Failed(error @ StoreError::Damaged(_))) => Ok(Some(Err(error.to_string()))),
        Err(error) => Err(error.into()),
    }
}

/// Returns the UIDs above `after` that a folder has now, in ascending order.
async fn uids_after(
    stores: &Stores,
    mailbox: MailboxId,
    folder: &Folder,
    after: u32,
) -> CallResult<Vec<u32>> {
    match stores.mailbox(mailbox).uids(folder.id).await {
        Err(CallError::Refused(Refusal::NoSuchFolder)) => Ok(Vec::new()),
        found => Ok(found?.uids.iter().filter(|uid| *uid > after).collect()),
    }
}

impl MailboxWriter<'_> {
    /// Returns the path for a folder. `known` maps folder names to the paths that they already
    /// have.
    fn path(&mut self, root: &str, folder: &Folder, known: &mut HashMap<String, String>) -> String {
        match self.export.format {
            ExportFormat::Maildir if folder.name == "INBOX" => format!("{root}/Maildir"),
            ExportFormat::Maildir => {
                let name: String = folder.name.split('/').map(maildir::encode_level).collect();
                self.paths_in_use.unique(&format!("{root}/Maildir/"), &name)
            }
            ExportFormat::Mbox => {
                let (mut name, mut path) = (String::new(), format!("{root}/Mail"));
                for level in folder.name.split('/') {
                    name = format!("{name}/{level}");
                    let entry = known.entry(name.clone());
                    path = entry
                        .or_insert_with(|| self.paths_in_use.allocate(&format!("{path}/"), level))
                        .clone();
                }
                path + ".mbox"
            }
        }
    }

    fn report_missing(&mut self, what: &str, reason: &str) {
        self.summary.missing += 1;
        self.notes += &format!("{what}: {reason}\n");
    }

    async fn write_mail_folder(&mut self, folder: &Folder, path: &str) -> Result<(), ExportError> {
        let (stores, mailbox, now) = (&self.export.stores, self.mailbox, self.export.now);
        match self.export.format {
            ExportFormat::Mbox => self.sink.start_file(path.to_owned(), now).await?,
            ExportFormat::Maildir => {
                for inner in ["cur", "new", "tmp"] {
                    self.sink.add_directory(&format!("{path}/{inner}")).await?;
                }
            }
        }
        let (mut keywords, mut after) = (maildir::MaildirKeywords::default(), 0);
        // A draft that is saved again gets a new UID. The folder is listed again only if a message
        // has vanished, so that arriving mail cannot keep the export from finishing.
        for listing in 1..=MAX_LISTINGS {
            let uids = uids_after(stores, mailbox, folder, after).await?;
            let Some(&last) = uids.last() else { break };
            let found = self.write_range(folder, path, (after, last), &mut keywords).await?;
            if found >= uids.len() {
                break;
            }
            if listing == MAX_LISTINGS {
                self.report_missing(&folder.name, "messages kept changing while they were read");
            }
            after = last;
        }
        let keywords = keywords.to_text();
        if !keywords.is_empty() {
            self.sink
                .add_file(format!("{path}/{}", maildir::KEYWORDS_FILE), now, keywords.into_bytes())
                .await?;
        }
        Ok(())
    }

    /// Writes the messages with UIDs above `after` and up to `last`. Returns how many still existed.
    async fn write_range(
        &mut self,
        folder: &Folder,
        path: &str,
        (mut after, last): (u32, u32),
        keywords: &mut maildir::MaildirKeywords,
    ) -> Result<usize, ExportError> {
        let (stores, mailbox, mut found) = (&self.export.stores, self.mailbox, 0);
        while after < last {
            let (uids, parts) = (UidSet(vec![(after + 1, last)]), ItemParts::default());
            let items = match stores.mailbox(mailbox).items_page(folder.id, uids, parts, 0).await {
                Err(CallError::Refused(Refusal::NoSuchFolder)) => break,
                result => result?.items,
            };
            after = items.last().map_or(last, |item| item.uid);
            for group in items.chunk_by(|one, next| one.size.max(next.size) < LARGE_MESSAGE_SIZE) {
                let requests: Vec<_> =
                    group.iter().map(|item| fetch_body(stores, mailbox, item.body)).collect();
                let mut bodies = stream::iter(requests).buffered(FETCH_CONCURRENCY);
                for item in group {
                    match bodies.next().await.transpose()?.flatten() {
                        Some(Ok(bytes)) => {
                            self.write_message(folder, path, (item, &bytes), keywords).await?
                        }
                        Some(Err(reason)) => self.report_missing(
                            &format!("{}, message {}", folder.name, item.uid),
                            &reason,
                        ),
                        None => continue,
                    }
                    found += 1;
                }
            }
        }
        Ok(found)
    }

    async fn write_message(
        &mut self,
        folder: &Folder,
        path: &str,
        (item, bytes): (&Item, &[u8]),
        keywords: &mut maildir::MaildirKeywords,
    ) -> Result<(), ExportError> {
        let flags =
            SourceFlags { system: item.flags.system, keywords: item.flags.keywords.clone() };
        let received = i64::try_from(item.received.0 / 1000).unwrap_or(0);
        self.summary.messages += 1;
        if self.export.format == ExportFormat::Mbox {
            return Ok(self
                .sink
                .write_bytes(mbox::format_message(bytes, &flags, received))
                .await?);
        }
        let (name, left) = keywords.file_name(received, item.uid, &flags);
        if !left.is_empty() {
            let (folder, left) = (&folder.name, left.join(" "));
            self.notes += &format!(
                "{folder}, {name}: the keywords {left} were omitted, because a Maildir folder \
                 supports only 26\n"
            );
        }
        Ok(self
            .sink
            .add_file(format!("{path}/cur/{name}"), received, maildir::format_message(bytes))
            .await?)
    }

    async fn write_collection(
        &mut self,
        folder: &ObjectFolder,
        root: &str,
    ) -> Result<(), ExportError> {
        let client = self.export.stores.mailbox(self.mailbox);
        let parent = match folder.purpose {
            FolderUse::Calendar => "Calendars",
            FolderUse::Tasks => "Tasks",
            FolderUse::Notes => "Notes",
            FolderUse::Contacts => ADDRESS_BOOKS_DIR,
            _ => return Ok(()),
        };
        let (parent, mut after) = (format!("{root}/{parent}/"), String::new());
        let (mut texts, mut size) = (Vec::new(), 0);
        loop {
            let page = client.objects_page(folder.id, ObjectSelector::All, after, true).await;
            let (objects, more) = match page {
                Ok(page) => (page.objects, page.more),
                Err(CallError::Refused(Refusal::NoSuchFolder)) => (Vec::new(), false),
                Err(error) => return Err(error.into()),
            };
            after = objects.last().map(|last| last.row.name.clone()).unwrap_or_default();
            size += objects.iter().map(|object| object.size as usize).sum::<usize>();
            texts.extend(objects.into_iter().filter_map(|object| object.content));
            let is_last = !more || after.is_empty();
            if !texts.is_empty() && (is_last || size > MAX_OBJECT_FILE_SIZE) {
                self.write_object_file(&parent, folder, std::mem::take(&mut texts)).await?;
                size = 0;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    async fn write_object_file(
        &mut self,
        parent: &str,
        folder: &ObjectFolder,
        texts: Vec<Bytes>,
    ) -> Result<(), ExportError> {
        let name = folder.property(Property::NAME).unwrap_or(&folder.slug);
        let is_cards = folder.purpose == FolderUse::Contacts;
        let (all, now, properties) = (texts.len(), self.export.now, property::for_export(folder));
        let task = tokio::task::spawn_blocking(move || match is_cards {
            true => (
                texts
                    .iter()
                    .flat_map(|text| [text.trim_ascii_end(), b"\r\n"])
                    .collect::<Vec<_>>()
                    .concat(),
                all,
            ),
            false => {
                let calendars: Vec<_> =
                    texts.iter().filter_map(|text| Calendar::parse(text).ok()).collect();
                (ics_file::join(&calendars, &properties, &ZONES, now), calendars.len())
            }
        });
        let (file, count) = task.await.map_err(std::io::Error::other)?;
        self.summary.objects += count as u64;
        (count..all).for_each(|_| self.report_missing(name, "an entry cannot be read"));
        let path = format!(
            "{}.{}",
            self.paths_in_use.allocate(parent, name),
            if is_cards { "vcf" } else { "ics" }
        );
        Ok(self.sink.add_file(path, now, file).await?)
    }
}
