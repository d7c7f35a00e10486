//! An import source for mail, calendars and contacts in files: mbox, Maildir, `.eml`, the Kerio
//! Connect store, Outlook PST, `.ics` and `.vcf`.
//!
//! [`discover_owners`] lists the users who have files in a storage location, and [`FileSource`]
//! reads the files of one user. [`mbox`] and [`maildir`] can also write their formats.

mod detect;
mod gmail_labels;
pub(crate) mod kerio;
mod kerio_mailbox;
mod kerio_note;
mod kerio_object;
mod left_behind;
pub mod maildir;
pub mod mbox;
pub mod names;
mod owners;
mod primary_calendar;
mod pst_copy;
mod pst_folders;
mod pst_walk;
mod read;
mod status_headers;
#[cfg(test)]
mod tests;
mod walk;

use std::{collections::HashMap, path::PathBuf, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use posthouse_remote_storage::{RemoteStorage, StorageError, StorageErrorKind, display_path, join};

pub use self::{
    kerio_mailbox::KERIO_PUBLIC_USER,
    owners::{FileOwner, discover_owners},
    walk::ADDRESS_BOOKS_DIR,
};
use crate::{
    FetchResult, ImportProblem, ImportSource, ImportTarget, KerioRoute, Listing, SourceError,
    SourceFolder, SourceItem,
    acl::{self, AclEntry},
    settings::MailboxSettings,
};

/// Maximum size of a message, or of a calendar or contacts file, in bytes.
const MAX_MESSAGE_SIZE: usize = 256 << 20;
/// Maximum size of an index or keyword file, in bytes.
const MAX_INDEX_SIZE: u64 = 128 << 20;
/// Maximum size of an ACL file, in bytes.
const MAX_ACL_SIZE: u64 = 256 << 10;
/// The number of files that are read concurrently. On a network share, most of the time is latency.
const READ_CONCURRENCY: usize = 8;

/// The files of one user.
pub struct FileSource {
    storage: Arc<dyn RemoteStorage>,
    user: String,
    /// The other users who import from the same location.
    other_users: Vec<String>,
    scratch: PathBuf,
    target: ImportTarget,
    /// The layout of each folder, by folder key.
    layouts: HashMap<String, FolderLayout>,
    /// The items of the most recently listed folder, by item key.
    items: HashMap<String, read::ItemLocation>,
    /// The directories with the copies of the PST files.
    pst_copies: Vec<tempfile::TempDir>,
    notes: Vec<ImportProblem>,
    /// The notes that have not been taken yet, by item or folder key.
    conversion_notes: HashMap<String, Vec<ImportProblem>>,
    kerio: kerio_mailbox::KerioMailbox,
    route: Option<KerioRoute>,
}

/// The files that make up a folder.
enum FolderLayout {
    Maildir(String),
    Mbox(String),
    /// The messages that have a particular Gmail label in a Google Takeout file.
    Label {
        file: String,
        label: String,
        scan: Arc<Listing<mbox::MboxMessage>>,
    },
    Eml(String),
    Kerio(String),
    Objects(Vec<(String, posthouse_remote_storage::StorageEntry)>),
    Pst(pst_folders::PstFolder),
}

fn to_source_error(error: StorageError) -> SourceError {
    match error.kind {
        StorageErrorKind::Unavailable => SourceError::Transient(error.to_string()),
        StorageErrorKind::Untrusted { .. } | StorageErrorKind::Incompatible { .. } => {
            SourceError::Permanent(error.to_string())
        }
        _ => SourceError::FolderUnreadable(error.to_string()),
    }
}

fn content_hash(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..32].to_owned()
}

/// Appends a line of a message with a Unix line ending. A CR that is part of the line's content is
/// preserved.
fn push_line(text: &mut Vec<u8>, line: &[u8]) {
    match line.strip_suffix(b"\r\n").filter(|line| !line.ends_with(b"\r")) {
        Some(line) => {
            text.extend_from_slice(line);
            text.push(b'\n');
        }
        None => text.extend_from_slice(line),
    }
}

/// Runs slow work on the blocking thread pool.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, SourceError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| SourceError::FolderUnreadable(error.to_string()))
}

/// Reads an optional metadata file. Returns `None` if it is missing or unreadable.
async fn read_optional(
    storage: &dyn RemoteStorage,
    path: &str,
) -> Result<Option<Bytes>, SourceError> {
    match storage.read(path, MAX_INDEX_SIZE).await.map_err(to_source_error) {
        Err(SourceError::FolderUnreadable(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// Finds the messages in an mbox file.
async fn scan_mbox(
    storage: &dyn RemoteStorage,
    file: &str,
) -> Result<Listing<mbox::MboxMessage>, SourceError> {
    let Some(first) = mbox::first_message_offset(&detect::read_head(storage, file).await?) else {
        return Ok(Vec::new().into());
    };
    let (mut scanner, mut is_last) = (mbox::MboxScanner::starting_at(first as u64), false);
    while !is_last {
        let (offset, length) = scanner.next_range();
        let chunk = storage.read_range(file, offset, length).await.map_err(to_source_error)?;
        is_last = (chunk.len() as u64) < length;
        scanner = run_blocking(move || {
            scanner.feed(&chunk, is_last);
            scanner
        })
        .await?;
    }
    let problem = |offset| ImportProblem {
        subject: display_path(file),
        reason: format!(
            "The message at byte {offset} is larger than {} MB",
            MAX_MESSAGE_SIZE >> 20
        ),
    };
    Ok(Listing {
        items: scanner.found,
        problems: scanner.too_large.into_iter().map(problem).collect(),
    })
}

impl FileSource {
    /// Creates the source. `user` is a name as [`discover_owners`] returns it. `scratch` is a
    /// directory for the exclusive use of this server, to which PST files are copied.
    pub fn new(storage: Arc<dyn RemoteStorage>, user: &str, scratch: PathBuf) -> Self {
        let (layouts, items, pst_copies, notes) = Default::default();
        Self {
            storage,
            user: user.to_owned(),
            other_users: Vec::new(),
            scratch,
            target: ImportTarget::default(),
            layouts,
            items,
            pst_copies,
            notes,
            conversion_notes: HashMap::new(),
            kerio: kerio_mailbox::KerioMailbox::default(),
            route: None,
        }
    }

    /// Sets the other users who import from the same location, so that no user receives the files
    /// of a user with the same name in another domain.
    #[must_use]
    pub fn with_other_users(self, other_users: Vec<String>) -> Self {
        Self { other_users, ..self }
    }
}

impl ImportSource for FileSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        Box::pin(async {
            self.close().await;
            self.notes.clear();
            self.kerio = kerio_mailbox::KerioMailbox::default();
            let Listing { items, problems } =
                owners::find_roots(&*self.storage, &self.user, &self.other_users).await?;
            let mut walk = walk::FolderWalker {
                files: self,
                listing: Listing { items: Vec::new(), problems },
                primary_calendars: Vec::new(),
            };
            for root in items {
                walk.visit_root(root).await?;
            }
            let folders = &mut walk.listing.items;
            primary_calendar::rename(folders, &walk.primary_calendars, &walk.files.user);
            walk.files.leave_mail_to_imap(folders);
            Ok(walk.listing)
        })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        Box::pin(async {
            self.notes.clear();
            let layout = self.layouts.get(&folder.key).ok_or_else(|| {
                SourceError::FolderUnreadable("The folder no longer exists".into())
            })?;
            let Listing { items, problems } =
                read::list(&*self.storage, layout, folder.role, &mut self.notes).await?;
            self.items.clear();
            self.conversion_notes.clear();
            let mut entries = Vec::with_capacity(items.len());
            for (entry, item) in items {
                // A message that is being renamed can appear in both `new` and `cur`.
                if self.items.insert(entry.key.clone(), item).is_none() {
                    entries.push(entry);
                }
            }
            Ok(Listing { items: entries, problems })
        })
    }

    fn fetch<'a>(
        &'a mut self,
        _: &'a SourceFolder,
        entries: &'a [SourceItem],
        _: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        Box::pin(async move {
            let tld = self.user.rsplit('.').next().unwrap_or_default();
            let mut notes = vec![Vec::new(); entries.len()];
            let each = entries.iter().zip(&mut notes).map(|(entry, notes)| {
                read::fetch(&*self.storage, &entry.key, self.items.get(&entry.key), tld, notes)
            });
            let each = stream::iter(each.collect::<Vec<_>>());
            let fetched = each.buffered(READ_CONCURRENCY).try_collect().await?;
            let keys = entries.iter().map(|entry| entry.key.clone());
            self.conversion_notes.extend(keys.zip(notes).filter(|(_, notes)| !notes.is_empty()));
            Ok(fetched)
        })
    }

    fn take_conversion_notes(&mut self, key: &str) -> Vec<ImportProblem> {
        self.conversion_notes.remove(key).unwrap_or_default()
    }

    fn notes(&self) -> Vec<ImportProblem> {
        self.notes.clone()
    }

    fn acl<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async {
            let directory = match self.layouts.get(&folder.key) {
                Some(FolderLayout::Maildir(directory)) => directory,
                Some(FolderLayout::Kerio(directory)) if !self.kerio.is_root(folder) => {
                    return self.kerio_acl(directory).await;
                }
                _ => return Ok(None),
            };
            for name in acl::ACL_FILES {
                match self.storage.read(&join(directory, name), MAX_ACL_SIZE).await {
                    Ok(file) => return Ok(Some(acl::parse_file(&file))),
                    Err(error) if error.kind == StorageErrorKind::NotFound => {}
                    Err(error) => return Err(to_source_error(error)),
                }
            }
            Ok(Some(Vec::new()))
        })
    }

    fn settings(&mut self) -> BoxFuture<'_, Result<Option<MailboxSettings>, SourceError>> {
        Box::pin(self.kerio_settings())
    }

    fn select_public_folders(&mut self) -> bool {
        self.select_kerio_public_folders()
    }

    fn is_listed_first(&self) -> bool {
        self.route.is_some()
    }

    fn set_target(&mut self, target: ImportTarget) {
        self.target = target;
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        self.layouts.clear();
        self.items.clear();
        let pst_copies = std::mem::take(&mut self.pst_copies);
        Box::pin(async { drop(run_blocking(|| drop(pst_copies)).await) })
    }
}

/// Parses arbitrary bytes as each file format, for fuzzing.
pub(crate) fn fuzz(bytes: &[u8]) {
    let scanned = |size: usize| {
        let mut scanner = mbox::MboxScanner::default();
        bytes.chunks(size.max(1)).for_each(|chunk| scanner.feed(chunk, false));
        scanner.feed(&[], true);
        scanner.found
    };
    assert_eq!(scanned(bytes.len()), scanned(bytes.len() / 7), "where pieces end does not matter");
    let _ = gmail_labels::apply(&mut scanned(bytes.len()));
    let _ = (maildir::MaildirUids::parse(bytes), crate::arrival_time(bytes));
    let _: Vec<_> = acl::parse_file(bytes).iter().map(AclEntry::subject).collect();
    let _ = (
        kerio::role(&kerio::parse_index(bytes)),
        kerio::role_of_message(bytes),
        kerio::parse_acl(bytes),
        kerio_note::convert(bytes, ""),
    );
    let name = String::from_utf8_lossy(bytes).into_owned();
    let _ = maildir::decode_levels(&name);
    let file = posthouse_remote_storage::StorageEntry {
        name,
        kind: posthouse_remote_storage::StorageEntryKind::File,
        size: 0,
        modified: None,
    };
    let _ = maildir::MaildirKeywords::parse(bytes).parse_file_name(&file);
}
