//! Writes the files of one mailbox.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use posthouse_groupware::{Calendar, files};
use posthouse_import::{
    Flags,
    files::{ADDRESS_BOOKS, maildir, mbox, names::escaped},
};
use posthouse_store::{
    BodyHash, Folder, FolderUse, Item, MailboxId, ObjectFolder, Parts, Property, Refusal, Request,
    Response, StoreError, Stores, UidSet, Which,
};

use super::{Export, Format, Stop, Written, pack::Sink};
use crate::entries::ZONES;

/// Maximum length of a file name in bytes, excluding suffixes. File systems allow 255.
const MAX_NAME: usize = 230;
/// The size in bytes above which a collection continues in another file. A file is assembled in
/// memory, and must be small enough to import.
const MAX_OBJECTS: usize = 30 << 20;
/// The number of messages that are fetched concurrently. Large messages are fetched one at a time.
const AT_ONCE: usize = 8;
const LARGE: u32 = 4 << 20;

/// The paths in use, in lower case, because `Work` and `work` are the same path on Windows and
/// macOS.
#[derive(Default)]
pub(super) struct Names(HashSet<String>);

impl Names {
    fn free(&mut self, above: &str, name: &str) -> String {
        let name = &name[..name.floor_char_boundary(MAX_NAME)];
        let mut path = format!("{above}{name}");
        for number in 2.. {
            if self.0.insert(path.to_lowercase()) {
                break;
            }
            path = format!("{above}{name} ({number})");
        }
        path
    }

    /// Returns a unique, escaped path for a display name. `parent` is empty or ends with `/`.
    pub(super) fn level(&mut self, above: &str, name: &str) -> String {
        self.free(above, &escaped(if name.is_empty() { "_" } else { name }, false))
    }
}

pub(super) async fn mail_folders(
    stores: &Stores,
    mailbox: MailboxId,
) -> Result<Result<Vec<Folder>, String>, StoreError> {
    Ok(match stores.request(Request::Folders { mailbox }).await? {
        Response::Folders(all) => {
            Ok(all.into_iter().filter(|one| one.is_there() && one.purpose.is_mail()).collect())
        }
        // The mailbox is created when the first mail arrives.
        Response::Refused(Refusal::NoSuchMailbox(_)) => Ok(Vec::new()),
        other => Err(why(other)),
    })
}

fn why(answer: Response) -> String {
    match answer {
        Response::Refused(refusal) => refusal.to_string(),
        _ => "another answer than was asked for".to_owned(),
    }
}

struct Writer<'a> {
    export: &'a Export,
    mailbox: MailboxId,
    sink: &'a mut Sink,
    written: &'a mut Written,
    names: Names,
    /// The content of `Not exported.txt`.
    notes: String,
}

pub(super) async fn write(
    export: &Export,
    mailbox: MailboxId,
    top: &str,
    sink: &mut Sink,
    written: &mut Written,
) -> Result<(), Stop> {
    let mut writer =
        Writer { export, mailbox, sink, written, names: Names::default(), notes: String::new() };
    writer.sink.folder(top).await?;
    let mut paths = HashMap::new();
    for folder in mail_folders(&export.stores, mailbox).await?.map_err(Stop::Refused)? {
        let path = writer.path(top, &folder, &mut paths);
        writer.mail(&folder, &path).await?;
    }
    match export.stores.request(Request::ObjectFolders { mailbox, viewer: Some(mailbox) }).await? {
        Response::ObjectFolders(folders) => {
            for folder in folders {
                writer.objects(&folder, top).await?;
            }
        }
        Response::Refused(Refusal::NoSuchMailbox(_)) => {}
        other => return Err(Stop::Refused(why(other))),
    }
    if !writer.notes.is_empty() {
        writer
            .sink
            .whole(format!("{top}/Not exported.txt"), export.now, writer.notes.into_bytes())
            .await?;
    }
    Ok(())
}

/// Fetches a message. Returns `None` if it has since been deleted, and an inner error if it is
/// damaged.
async fn body(
    stores: &Stores,
    mailbox: MailboxId,
    body: BodyHash,
) -> Result<Option<Result<Bytes, String>>, Stop> {
    match stores.request(Request::Body { mailbox, body }).await {
        Ok(Response::Body(bytes)) => Ok(Some(Ok(bytes))),
        Ok(Response::Refused(Refusal::NotFound)) => Ok(None),
        Ok(other) => Err(Stop::Refused(why(other))),
        Err(error @ StoreError::Damaged(_)) => Ok(Some(Err(error.to_string()))),
        Err(error) => Err(error.into()),
    }
}

impl Writer<'_> {
    /// Returns the path for a folder. `known` maps folder names to the paths that they already
    /// have.
    fn path(&mut self, top: &str, folder: &Folder, known: &mut HashMap<String, String>) -> String {
        match self.export.format {
            Format::Maildir if folder.name == "INBOX" => format!("{top}/Maildir"),
            Format::Maildir => {
                let name: String = folder.name.split('/').map(maildir::folder_level).collect();
                self.names.free(&format!("{top}/Maildir/"), &name)
            }
            Format::Mbox => {
                let (mut name, mut path) = (String::new(), format!("{top}/Mail"));
                for level in folder.name.split('/') {
                    name = format!("{name}/{level}");
                    let entry = known.entry(name.clone());
                    path = entry
                        .or_insert_with(|| self.names.level(&format!("{path}/"), level))
                        .clone();
                }
                path + ".mbox"
            }
        }
    }

    fn miss(&mut self, what: &str, why: &str) {
        self.written.missing += 1;
        self.notes += &format!("{what}: {why}\n");
    }

    async fn mail(&mut self, folder: &Folder, path: &str) -> Result<(), Stop> {
        let (stores, mailbox, now) = (&self.export.stores, self.mailbox, self.export.now);
        match self.export.format {
            Format::Mbox => self.sink.file(path.to_owned(), now).await?,
            Format::Maildir => {
                for inner in ["cur", "new", "tmp"] {
                    self.sink.folder(&format!("{path}/{inner}")).await?;
                }
            }
        }
        let (mut keywords, mut from) = (maildir::Keywords::default(), 1);
        // The UID range is fixed in advance, so that arriving mail cannot keep the export from
        // finishing.
        while from < folder.uid_next {
            let (uids, parts) = (UidSet(vec![(from, folder.uid_next - 1)]), Parts::default());
            let request =
                Request::Items { mailbox, folder: folder.id, uids, parts, changed_since: 0 };
            let items = match stores.request(request).await? {
                Response::Items { items, .. } => items,
                Response::Refused(Refusal::NoSuchFolder) => break,
                other => return Err(Stop::Refused(why(other))),
            };
            from = items.last().map_or(folder.uid_next, |last| last.uid + 1);
            for some in items.chunk_by(|one, next| one.size.max(next.size) < LARGE) {
                let asked: Vec<_> =
                    some.iter().map(|item| body(stores, mailbox, item.body)).collect();
                let mut bodies = stream::iter(asked).buffered(AT_ONCE);
                for item in some {
                    match bodies.next().await.transpose()?.flatten() {
                        Some(Ok(bytes)) => {
                            self.message(folder, path, (item, &bytes), &mut keywords).await?
                        }
                        Some(Err(why)) => {
                            self.miss(&format!("{}, message {}", folder.name, item.uid), &why)
                        }
                        None => {}
                    }
                }
            }
        }
        let keywords = keywords.written();
        if !keywords.is_empty() {
            self.sink
                .whole(format!("{path}/{}", maildir::KEYWORDS), now, keywords.into_bytes())
                .await?;
        }
        Ok(())
    }

    async fn message(
        &mut self,
        folder: &Folder,
        path: &str,
        (item, bytes): (&Item, &[u8]),
        keywords: &mut maildir::Keywords,
    ) -> Result<(), Stop> {
        let flags = Flags { system: item.flags.system, keywords: item.flags.keywords.clone() };
        let received = i64::try_from(item.received.0 / 1000).unwrap_or(0);
        self.written.messages += 1;
        if self.export.format == Format::Mbox {
            return Ok(self.sink.bytes(mbox::written(bytes, &flags, received)).await?);
        }
        let (name, left) = keywords.file_name(received, item.uid, &flags);
        if !left.is_empty() {
            let (folder, left) = (&folder.name, left.join(" "));
            self.notes +=
                &format!("{folder}, {name}: the keywords {left}; a folder of a Maildir has 26\n");
        }
        Ok(self.sink.whole(format!("{path}/cur/{name}"), received, maildir::written(bytes)).await?)
    }

    async fn objects(&mut self, folder: &ObjectFolder, top: &str) -> Result<(), Stop> {
        let (stores, mailbox) = (&self.export.stores, self.mailbox);
        let above = match folder.purpose {
            FolderUse::Calendar => "Calendars",
            FolderUse::Tasks => "Tasks",
            FolderUse::Notes => "Notes",
            FolderUse::Contacts => ADDRESS_BOOKS,
            _ => return Ok(()),
        };
        let name = folder.property(Property::NAME).unwrap_or(&folder.slug);
        let (above, mut after) = (format!("{top}/{above}/"), String::new());
        let (mut texts, mut size) = (Vec::new(), 0);
        loop {
            let request = Request::Objects {
                mailbox,
                folder: folder.id,
                which: Which::All,
                after,
                content: true,
            };
            let (objects, more) = match stores.request(request).await? {
                Response::Objects { objects, more } => (objects, more),
                Response::Refused(Refusal::NoSuchFolder) => (Vec::new(), false),
                other => return Err(Stop::Refused(why(other))),
            };
            after = objects.last().map(|last| last.row.name.clone()).unwrap_or_default();
            size += objects.iter().map(|object| object.size as usize).sum::<usize>();
            texts.extend(objects.into_iter().filter_map(|object| object.content));
            let is_last = !more || after.is_empty();
            if !texts.is_empty() && (is_last || size > MAX_OBJECTS) {
                self.joined(
                    &above,
                    name,
                    folder.purpose == FolderUse::Contacts,
                    std::mem::take(&mut texts),
                )
                .await?;
                size = 0;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    async fn joined(
        &mut self,
        above: &str,
        name: &str,
        is_cards: bool,
        texts: Vec<Bytes>,
    ) -> Result<(), Stop> {
        let (all, now, title) = (texts.len(), self.export.now, name.to_owned());
        let made = tokio::task::spawn_blocking(move || match is_cards {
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
                (files::joined(&calendars, &title, &ZONES, now), calendars.len())
            }
        });
        let (file, count) = made.await.map_err(std::io::Error::other)?;
        self.written.objects += count as u64;
        (count..all).for_each(|_| self.miss(name, "an entry cannot be read"));
        let path =
            format!("{}.{}", self.names.level(above, name), if is_cards { "vcf" } else { "ics" });
        Ok(self.sink.whole(path, now, file).await?)
    }
}
