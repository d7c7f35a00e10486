//! Lists and reads the items of a folder in each supported layout.

use std::io::Read;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_mime::{Header, fields::is_mbox_from_line};
use posthouse_remote_storage::{
    RemoteStorage, StorageEntryKind, StorageErrorKind, display_path, join,
};

use super::{
    FolderLayout, MAX_MESSAGE_SIZE, READ_CONCURRENCY, content_hash, gmail_labels, kerio,
    kerio_note, kerio_object, maildir, mbox, names, pst_folders::PstFolder, read_optional,
    run_blocking, scan_mbox, to_source_error,
};
use crate::{
    FetchResult, FolderRole, ImportProblem, Listing, SourceError, SourceFlags, SourceItem,
    message::{arrival_time, preamble_length},
    text::{lines, to_crlf},
    text_file,
};

/// The number of bytes of an `.eml` file in which the arrival time is sought.
const HEADER_SIZE: u64 = 64 << 10;

/// The location of an item's bytes.
#[derive(Clone)]
pub(super) enum ItemLocation {
    File(String, FileFormat),
    Pst(PstFolder, posthouse_pst::ItemLocation),
}

/// How the content of a file is interpreted.
#[derive(Clone, Copy)]
pub(super) enum FileFormat {
    Message,
    /// One message in an mbox file.
    Mbox(mbox::MessageSpan),
    /// An event or contact that is stored as a message.
    KerioObject,
    KerioNote,
    Object,
}

pub(super) type Items = Listing<(SourceItem, ItemLocation)>;

pub(super) async fn files_in(
    storage: &dyn RemoteStorage,
    folder: &str,
) -> Result<Vec<posthouse_remote_storage::StorageEntry>, SourceError> {
    match storage.list(folder).await {
        Ok(all) => Ok(all
            .into_iter()
            .filter(|one| one.kind != StorageEntryKind::Folder && !names::is_hidden(&one.name))
            .collect()),
        // A missing directory is treated as empty, because copying tools may omit empty
        // directories.
        Err(error) if error.kind == StorageErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(to_source_error(error)),
    }
}

/// Creates an item that is keyed by its file name. The key of a message includes the size, which
/// distinguishes another message under the same name.
fn item_from_file(file: &posthouse_remote_storage::StorageEntry, is_mail: bool) -> SourceItem {
    let (key, version) = match is_mail {
        true => (format!("{}:{}", file.name, file.size), String::new()),
        false => (file.name.clone(), format!("{}:{}", file.size, file.modified.unwrap_or(0))),
    };
    SourceItem { key, version, size: file.size, ..SourceItem::default() }
}

pub(super) async fn list(
    storage: &dyn RemoteStorage,
    layout: &FolderLayout,
    role: FolderRole,
    notes: &mut Vec<ImportProblem>,
) -> Result<Items, SourceError> {
    let part = |file: &str, one: &mbox::MboxMessage| {
        (one.entry.clone(), ItemLocation::File(file.to_owned(), FileFormat::Mbox(one.span)))
    };
    let mut items = Items::from(Vec::new());
    match layout {
        FolderLayout::Mbox(file) => {
            let Listing { items: mut found, problems } = scan_mbox(storage, file).await?;
            // Messages that were appended from Google Takeout keep their flags.
            gmail_labels::apply(&mut found);
            items = Listing {
                items: found.into_iter().map(|one| part(file, &one)).collect(),
                problems,
            };
        }
        FolderLayout::Label { file, label, scan } => {
            items.items.extend(
                scan.items
                    .iter()
                    .filter(|one| one.folders.contains(label))
                    .map(|one| part(file, one)),
            );
            items.items.sort_by_key(|(entry, _)| entry.received);
        }
        FolderLayout::Maildir(folder) => {
            let keywords = read_optional(storage, &join(folder, maildir::KEYWORDS_FILE)).await?;
            let keywords = maildir::MaildirKeywords::parse(&keywords.unwrap_or_default());
            for inner in [join(folder, "new"), join(folder, "cur")] {
                for file in files_in(storage, &inner).await? {
                    items.items.push((
                        keywords.parse_file_name(&file),
                        ItemLocation::File(join(&inner, &file.name), FileFormat::Message),
                    ));
                }
            }
            let mut uids = maildir::MaildirUids::default();
            for name in maildir::UID_FILES {
                if let Some(file) = read_optional(storage, &join(folder, name)).await? {
                    uids = maildir::MaildirUids::parse(&file);
                    break;
                }
            }
            items.items.sort_by_cached_key(|(entry, _)| uids.arrival_order(entry));
        }
        FolderLayout::Eml(folder) => items = list_eml(storage, folder).await?,
        FolderLayout::Kerio(folder) => items = list_kerio(storage, folder, role).await?,
        FolderLayout::Objects(files) => {
            items.items.extend(files.iter().map(|(path, file)| {
                (item_from_file(file, false), ItemLocation::File(path.clone(), FileFormat::Object))
            }));
        }
        FolderLayout::Pst(folder) => {
            let folder = folder.clone();
            let (listed, found) = run_blocking(move || folder.list()).await??;
            items = listed;
            notes.extend(found);
        }
    }
    Ok(items)
}

/// Sorts messages whose file names say nothing about their order. Undated messages come last,
/// because they are stored with the current time.
fn sort_by_arrival(items: &mut Items) {
    items.items.sort_by_key(|(entry, _)| entry.received.unwrap_or(i64::MAX));
}

async fn list_eml(storage: &dyn RemoteStorage, folder: &str) -> Result<Items, SourceError> {
    let mut files = files_in(storage, folder).await?;
    files.retain(|file| names::extension(&file.name).1 == "eml");
    let each: Vec<_> = files.iter().map(|file| eml_item(storage, folder, file)).collect();
    let all: Vec<_> = stream::iter(each).buffered(READ_CONCURRENCY).try_collect().await?;
    let mut items = Items::from(all);
    sort_by_arrival(&mut items);
    Ok(items)
}

async fn eml_item(
    storage: &dyn RemoteStorage,
    folder: &str,
    file: &posthouse_remote_storage::StorageEntry,
) -> Result<(SourceItem, ItemLocation), SourceError> {
    let path = join(folder, &file.name);
    let received = match storage.read_range(&path, 0, HEADER_SIZE).await.map_err(to_source_error) {
        // The error is reported when the file is fetched.
        Err(SourceError::FolderUnreadable(_)) => None,
        head => read_message(head?).ok().and_then(|head| arrival_time(&head)),
    };
    // An `.eml` file has no flags. It is marked as seen to avoid thousands of unread messages.
    let flags = SourceFlags { system: SourceFlags::SEEN, keywords: Vec::new() };
    let item = SourceItem { flags, received, ..item_from_file(file, true) };
    Ok((item, ItemLocation::File(path, FileFormat::Message)))
}

/// Lists a Kerio folder. The files determine which items exist, and the index only adds metadata.
async fn list_kerio(
    storage: &dyn RemoteStorage,
    folder: &str,
    role: FolderRole,
) -> Result<Items, SourceError> {
    let (path, messages) = (join(folder, kerio::INDEX_FILE), join(folder, kerio::MESSAGES_DIR));
    let index = kerio::parse_index(&read_optional(storage, &path).await?.unwrap_or_default());
    let (mut items, mut unknown) = (Items::from(Vec::new()), 0);
    for file in files_in(storage, &messages).await? {
        let (stem, extension) = names::extension(&file.name);
        if extension != "eml" {
            continue;
        }
        let mut entry = item_from_file(&file, role.is_mail());
        match kerio::file_number(stem).and_then(|number| index.get(&number)) {
            _ if !role.is_mail() => {}
            Some(line) => (entry.flags, entry.received) = (line.flags.clone(), line.received),
            None => unknown += 1,
        }
        let format_kind = match role {
            FolderRole::Notes => FileFormat::KerioNote,
            _ if role.is_mail() => FileFormat::Message,
            _ => FileFormat::KerioObject,
        };
        items.items.push((entry, ItemLocation::File(join(&messages, &file.name), format_kind)));
    }
    if unknown > 0 {
        let reason = format!(
            "The file is missing, damaged or out of date: {unknown} messages are imported \
             without their flags"
        );
        items.problems.push(ImportProblem { subject: display_path(&path), reason });
    }
    Ok(items)
}

/// Reads an item. What its conversion has left out is added to `notes`.
pub(super) async fn fetch(
    storage: &dyn RemoteStorage,
    key: &str,
    item: Option<&ItemLocation>,
    tld: &str,
    notes: &mut Vec<ImportProblem>,
) -> Result<FetchResult, SourceError> {
    let (path, format_kind) = match item.cloned() {
        None => return Ok(FetchResult::Gone),
        Some(ItemLocation::Pst(folder, item)) => {
            return run_blocking(move || folder.fetch(item)).await;
        }
        Some(ItemLocation::File(path, format_kind)) => (path, format_kind),
    };
    let read = match format_kind {
        FileFormat::Mbox(span) => storage.read_range(&path, span.offset, span.length).await,
        _ => storage.read(&path, MAX_MESSAGE_SIZE as u64).await,
    };
    let bytes = match read {
        Ok(bytes) => bytes,
        Err(error) if error.kind == StorageErrorKind::NotFound => return Ok(FetchResult::Gone),
        Err(error) if error.kind == StorageErrorKind::Unavailable => {
            return Err(to_source_error(error));
        }
        Err(error) => return Ok(FetchResult::Unreadable(error.to_string())),
    };
    let (key, tld) = (key.to_owned(), tld.to_owned());
    let file = path.clone();
    let (converted, left_out) = run_blocking(move || {
        let mut left_out = Vec::new();
        (convert(bytes, format_kind, &file, &key, &tld, &mut left_out), left_out)
    })
    .await?;
    notes.extend(left_out);
    Ok(match converted {
        Ok(bytes) => FetchResult::Bytes(bytes),
        Err(reason) => FetchResult::Unreadable(format!("{}: {reason}", display_path(&path))),
    })
}

fn convert(
    bytes: Bytes,
    format_kind: FileFormat,
    path: &str,
    key: &str,
    tld: &str,
    notes: &mut Vec<ImportProblem>,
) -> Result<Bytes, String> {
    let text = |bytes: &[u8], notes: &mut Vec<ImportProblem>| -> Result<Bytes, String> {
        let file = text_file::read(bytes, None, tld).map_err(|error| match error.remedy {
            Some(remedy) => format!("{}. {remedy}", error.reason),
            None => error.reason,
        })?;
        notes.extend(file.guess.map(|it| ImportProblem::new(display_path(path), it.to_string())));
        Ok(file.text.into())
    };
    match format_kind {
        FileFormat::Message => read_message(bytes),
        FileFormat::Mbox(span) => {
            let (_, message) = mbox::message(&bytes, span);
            let changed =
                "the file changed while it was being read. The next run imports the message";
            if key.starts_with(&content_hash(&message)) { Ok(message) } else { Err(changed.into()) }
        }
        FileFormat::KerioObject => {
            let object = kerio_object::convert(&bytes, notes);
            text(&object.ok_or("the file contains no event, task or contact")?, notes)
        }
        FileFormat::KerioNote => match kerio::extract_object(&bytes) {
            Some(object) => text(object.as_bytes(), notes),
            None => kerio_note::convert(&bytes, path).map(Bytes::from),
        },
        FileFormat::Object => text(&bytes, notes),
    }
}

/// Reads a file that contains a single message.
fn read_message(mut bytes: Bytes) -> Result<Bytes, String> {
    // Dovecot can be configured to compress message files.
    if bytes.starts_with(b"\x1f\x8b") {
        let mut whole = Vec::new();
        let mut reader = flate2::read::GzDecoder::new(&bytes[..]).take(MAX_MESSAGE_SIZE as u64 + 1);
        match reader
            .read_to_end(&mut whole)
            .map_err(|error| format!("the file cannot be decompressed: {error}"))?
        {
            length if length > MAX_MESSAGE_SIZE => {
                return Err(format!(
                    "the decompressed file is larger than {} MB",
                    MAX_MESSAGE_SIZE >> 20
                ));
            }
            _ => bytes = whole.into(),
        }
    }
    // Classic Mac OS ends lines with a bare CR.
    if !bytes.contains(&b'\n') {
        bytes = bytes.iter().map(|byte| if *byte == b'\r' { b'\n' } else { *byte }).collect();
    }
    let rest = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    let first = lines(rest).next().filter(|line| is_mbox_from_line(line)).map_or(0, <[u8]>::len);
    let rest = &rest[first..];
    let bytes = bytes.slice_ref(&rest[preamble_length(rest)..]);
    if bytes.is_empty() {
        return Err("the file is empty".into());
    }
    // A file without a header is still imported, unless it looks binary.
    if Header::parse(&bytes).fields().next().is_none()
        && bytes.iter().take(512).any(|byte| *byte < 9)
    {
        return Err(
            "the file is not a mail message. If the old server compresses or encrypts its files, \
             migrate over IMAP"
                .into(),
        );
    }
    Ok(to_crlf(bytes))
}
