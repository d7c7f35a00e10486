//! An import source for mail, calendars and contacts in files: mbox, Maildir, `.eml`, the Kerio
//! Connect store, Outlook PST, `.ics` and `.vcf`.
//!
//! [`discover_owners`] lists the users who have files in a storage location, and [`FileSource`]
//! reads the files of one user. [`mbox`] and [`maildir`] can also write their formats.

mod kerio;
mod labels;
pub mod maildir;
mod marks;
pub mod mbox;
pub mod names;
mod pst;
mod read;
mod rtf;
mod signs;
mod survey;
#[cfg(test)]
mod tests;
mod walk;

use std::{collections::HashMap, path::PathBuf, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use posthouse_remote_storage::{Error, Fault, Place, shown};

pub use self::{
    survey::{Owner, survey},
    walk::ADDRESS_BOOKS,
};
use crate::{Entry, Fetched, Folder, Listing, Problem, Source, Trouble};

/// Maximum size of a message, or of a calendar or contacts file, in bytes.
const MAX_MESSAGE: usize = 256 << 20;
/// Maximum size of an index or keyword file, in bytes.
const MAX_INDEX: u64 = 128 << 20;
/// The number of files that are read concurrently. On a network share, most of the time is latency.
const AT_ONCE: usize = 8;

/// The files of one user.
pub struct Files {
    place: Arc<dyn Place>,
    person: String,
    /// The other users who import from the same location.
    others: Vec<String>,
    scratch: PathBuf,
    readpst: PathBuf,
    /// The layout of each folder, by folder key.
    holds: HashMap<String, Holds>,
    /// The items of the most recently listed folder, by item key.
    items: HashMap<String, read::Item>,
    unpacked: Vec<tempfile::TempDir>,
}

/// The files that make up a folder.
enum Holds {
    Maildir(String),
    Mbox(String),
    /// The messages with one label in a Google Takeout file.
    Label {
        file: String,
        label: String,
        scan: Arc<Listing<mbox::Found>>,
    },
    Eml(String),
    Kerio(String),
    Texts(Vec<(String, posthouse_remote_storage::Entry)>),
    Unpacked(Vec<PathBuf>),
}

fn trouble(error: Error) -> Trouble {
    match error.fault {
        Fault::Away => Trouble::Passing(error.to_string()),
        Fault::Untrusted { .. } => Trouble::Lasting(error.to_string()),
        _ => Trouble::Folder(error.to_string()),
    }
}

fn hashed(bytes: &[u8]) -> String {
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
async fn apart<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Trouble> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Trouble::Folder(error.to_string()))
}

/// Reads an optional metadata file. Returns `None` if it is missing or unreadable.
async fn side_file(place: &dyn Place, path: &str) -> Result<Option<Bytes>, Trouble> {
    match place.read(path, MAX_INDEX).await.map_err(trouble) {
        Err(Trouble::Folder(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// Finds the messages in an mbox file.
async fn scan(place: &dyn Place, file: &str) -> Result<Listing<mbox::Found>, Trouble> {
    let Some(first) = mbox::beginning(&walk::head(place, file).await?) else {
        return Ok(Vec::new().into());
    };
    let (mut scanner, mut is_last) = (mbox::Scanner::at(first as u64), false);
    while !is_last {
        let (offset, length) = scanner.wanted();
        let piece = place.read_range(file, offset, length).await.map_err(trouble)?;
        is_last = (piece.len() as u64) < length;
        scanner = apart(move || {
            scanner.feed(&piece, is_last);
            scanner
        })
        .await?;
    }
    let problem = |offset| Problem {
        what: shown(file),
        why: format!("The message at byte {offset} has more than {} MB", MAX_MESSAGE >> 20),
    };
    Ok(Listing {
        found: scanner.found,
        problems: scanner.too_large.into_iter().map(problem).collect(),
    })
}

impl Files {
    /// Creates the source. `user` is a name as [`discover_owners`] returns it. `scratch` is a
    /// directory for the exclusive use of this server, in which PST files are unpacked.
    pub fn new(place: Arc<dyn Place>, person: &str, scratch: PathBuf) -> Self {
        let (holds, items, unpacked) = Default::default();
        Self {
            place,
            person: person.to_owned(),
            others: Vec::new(),
            scratch,
            readpst: pst::PROGRAM.into(),
            holds,
            items,
            unpacked,
        }
    }

    /// Sets the other users who import from the same location, so that no user receives the files
    /// of a user with the same name in another domain.
    #[must_use]
    pub fn beside(self, others: Vec<String>) -> Self {
        Self { others, ..self }
    }
}

impl Source for Files {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<Folder>, Trouble>> {
        Box::pin(async {
            self.close().await;
            let Listing { found, problems } =
                survey::roots(&*self.place, &self.person, &self.others).await?;
            let mut walk =
                walk::Walk { files: self, listing: Listing { found: Vec::new(), problems } };
            for root in found {
                walk.root(root).await?;
            }
            Ok(walk.listing)
        })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a Folder,
    ) -> BoxFuture<'a, Result<Listing<Entry>, Trouble>> {
        Box::pin(async {
            let holds = self
                .holds
                .get(&folder.key)
                .ok_or_else(|| Trouble::Folder("It is not there any more".into()))?;
            let Listing { found, problems } = read::list(&*self.place, holds, folder.role).await?;
            self.items.clear();
            let mut entries = Vec::with_capacity(found.len());
            for (entry, item) in found {
                // A message that is being renamed can appear in both `new` and `cur`.
                if self.items.insert(entry.key.clone(), item).is_none() {
                    entries.push(entry);
                }
            }
            Ok(Listing { found: entries, problems })
        })
    }

    fn fetch<'a>(
        &'a mut self,
        _: &'a Folder,
        entries: &'a [Entry],
        _: &'a [Entry],
    ) -> BoxFuture<'a, Result<Vec<Fetched>, Trouble>> {
        let tld = self.person.rsplit('.').next().unwrap_or_default();
        let each = entries
            .iter()
            .map(|entry| read::fetch(&*self.place, &entry.key, self.items.get(&entry.key), tld));
        Box::pin(stream::iter(each.collect::<Vec<_>>()).buffered(AT_ONCE).try_collect())
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        self.holds.clear();
        let unpacked = std::mem::take(&mut self.unpacked);
        Box::pin(async { drop(apart(|| drop(unpacked)).await) })
    }
}

/// Parses arbitrary bytes as each file format, for fuzzing.
pub(crate) fn fuzz(bytes: &[u8]) {
    let scanned = |size: usize| {
        let mut scanner = mbox::Scanner::default();
        bytes.chunks(size.max(1)).for_each(|piece| scanner.feed(piece, false));
        scanner.feed(&[], true);
        scanner.found
    };
    assert_eq!(scanned(bytes.len()), scanned(bytes.len() / 7), "where pieces end does not matter");
    let _ = (
        kerio::role(&kerio::index(bytes)),
        kerio::role_of(bytes),
        pst::message(bytes),
        pst::object(bytes),
        rtf::body(bytes),
    );
    let name = String::from_utf8_lossy(bytes).into_owned();
    let _ = maildir::levels(&name);
    let file = posthouse_remote_storage::Entry {
        name,
        kind: posthouse_remote_storage::Kind::File,
        size: 0,
        modified: None,
    };
    let _ = maildir::Keywords::read(bytes).entry(&file);
}
