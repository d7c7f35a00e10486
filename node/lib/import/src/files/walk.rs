//! Finds the mail folders, calendars and address books among one user's files.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_remote_storage::{Entry, Kind, Place, join, shown};

use super::{
    Files, Holds, MAX_INDEX, kerio, labels, maildir, mbox, names, pst, signs, survey::Root, trouble,
};
use crate::{Folder, Listing, Problem, Role, Trouble};

const MAX_DEPTH: usize = 64;
const MAX_FOLDERS: usize = 50_000;
/// If a directory has more calendar files than this, each is treated as one event of a single
/// calendar.
const MAX_CALENDARS: usize = 200;
/// The directory in which each `.vcf` file is a separate address book.
pub const ADDRESS_BOOKS: &str = "Address books";

pub(super) fn is_maildir(entries: &[Entry]) -> bool {
    let has = |name| signs::has_folder(entries, name);
    has("cur") || (has("new") && has("tmp"))
}

/// Returns whether a top-level directory with this name contains all the mail, and so is not a
/// level of the folder hierarchy.
pub(super) fn is_wrapper(name: &str) -> bool {
    ["maildir", ".maildir", "mail", "local folders"].contains(&name.to_lowercase().as_str())
}

/// Reads the beginning of a file.
pub(super) async fn head(place: &dyn Place, path: &str) -> Result<Bytes, Trouble> {
    place.read_range(path, 0, 4096).await.map_err(trouble)
}

fn below(path: &[String], name: &str) -> Vec<String> {
    [path, &[names::level(name)]].concat()
}

/// The current position in the directory tree.
#[derive(Clone, Default)]
struct At {
    /// The path in the storage location.
    file: String,
    /// The corresponding folder name, level by level.
    path: Vec<String>,
    /// Only wrapper directories lie above this one.
    is_top: bool,
    depth: usize,
}

pub(super) struct Walk<'a> {
    pub(super) files: &'a mut Files,
    pub(super) listing: Listing<Folder>,
}

impl Walk<'_> {
    pub(super) async fn root(&mut self, root: Root) -> Result<(), Trouble> {
        let file = root.path;
        let done = match root.entry.kind {
            Kind::Folder => {
                self.folder(At { file: file.clone(), is_top: true, ..At::default() }).await
            }
            _ => match names::extension(&root.entry.name).1.as_str() {
                "ics" | "vcf" => {
                    self.texts(
                        file.rsplit_once('/').map_or("", |(above, _)| above),
                        &[],
                        &[root.entry],
                    )
                    .await
                }
                _ => self.file(&file, Vec::new(), &root.entry, true).await.map(drop),
            },
        };
        self.go_on(&file, done)
    }

    /// Records an error that affects only one file as a problem, so that the walk continues. Other
    /// errors are returned.
    fn go_on(&mut self, file: &str, done: Result<(), Trouble>) -> Result<(), Trouble> {
        match done {
            Err(Trouble::Folder(why)) => {
                self.listing.problems.push(Problem { what: shown(file), why });
                Ok(())
            }
            other => other,
        }
    }

    fn add(&mut self, key: String, path: Vec<String>, role: Role, holds: Holds) {
        let (path, role) = match (path.is_empty(), role) {
            (true, Role::Mail) => (vec!["INBOX".to_owned()], Role::Inbox),
            (true, Role::Contacts) => (vec!["Contacts".to_owned()], role),
            (true, _) => (vec!["Calendar".to_owned()], role),
            (_, Role::Mail) if path.len() == 1 && path[0].eq_ignore_ascii_case("inbox") => {
                (path, Role::Inbox)
            }
            _ if role.is_mail() => (path, role),
            // Calendars and address books have no hierarchy.
            _ => (path[path.len() - 1..].to_vec(), role),
        };
        self.files.holds.insert(key.clone(), holds);
        self.listing.found.push(Folder { key, path, role, subscribed: true, colour: None });
    }

    fn folder(&mut self, at: At) -> BoxFuture<'_, Result<(), Trouble>> {
        Box::pin(async move {
            if at.depth > MAX_DEPTH || self.listing.found.len() > MAX_FOLDERS {
                return Err(Trouble::Folder(
                    "There are too many folders, or too many levels".into(),
                ));
            }
            let entries = self.files.place.list(&at.file).await.map_err(trouble)?;
            // Object storage and many copying tools omit empty directories.
            let own = at.file.rsplit('/').next().unwrap_or_default();
            let is_called_so = own.starts_with('.') || own.eq_ignore_ascii_case("maildir");
            let is_maildir =
                is_maildir(&entries) || (is_called_so && signs::has_folder(&entries, "new"));
            let is_kerio = entries.iter().any(|entry| entry.name == kerio::MESSAGES);
            let is_apple = at.file.ends_with(".mbox");
            if is_maildir {
                self.add(
                    format!("maildir:{}", at.file),
                    at.path.clone(),
                    Role::Mail,
                    Holds::Maildir(at.file.clone()),
                );
                let is_added = |entry: &&Entry| {
                    ["pst", "ost", "mbox", "mbx", "eml", "ics", "vcf"]
                        .contains(&names::extension(&entry.name).1.as_str())
                };
                let added: Vec<_> = entries.iter().filter(is_added).cloned().collect();
                self.plain_files(&at, &added, false).await?;
            } else if is_kerio {
                let role = self.kerio_role(&at).await?;
                self.add(
                    format!("kerio:{}", at.file),
                    at.path.clone(),
                    role,
                    Holds::Kerio(at.file.clone()),
                );
            } else {
                self.plain_files(&at, &entries, is_apple).await?;
            }
            // Next to an inbox, `Mail` is an ordinary folder.
            let has_inbox =
                is_maildir || entries.iter().any(|entry| entry.name.eq_ignore_ascii_case("inbox"));
            for entry in entries.iter().filter(|entry| entry.kind == Kind::Folder) {
                let (name, (stem, extension)) =
                    (entry.name.as_str(), names::extension(&entry.name));
                let is_top = at.is_top && !has_inbox;
                let (file, place) = (join(&at.file, name), self.files.place.clone());
                let path = match name {
                    "cur" | "new" | "tmp" if is_maildir => continue,
                    "courierimapkeywords" | "courierimaphieracl" => continue,
                    "__MACOSX" | "__keriomapi__STORE" => continue,
                    kerio::MESSAGES if is_kerio => continue,
                    // The directory is internal to Kerio, unless it is a user's folder with such a
                    // name.
                    _ if is_kerio && name.starts_with('#') => {
                        if !signs::holds(&*place, &file, &[kerio::MESSAGES]).await? {
                            continue;
                        }
                        below(&at.path, name)
                    }
                    _ if is_top && (is_wrapper(name) || name == "Takeout") => Vec::new(),
                    _ if name.starts_with('.') => {
                        if !is_maildir && !signs::holds(&*place, &file, &["cur", "new"]).await? {
                            continue;
                        }
                        [at.path.clone(), maildir::levels(name)].concat()
                    }
                    _ if matches!(extension.as_str(), "sbd" | "mbox") => below(&at.path, stem),
                    _ => below(&at.path, name),
                };
                let inner = At {
                    file: file.clone(),
                    path,
                    is_top: is_top && name == "Takeout",
                    depth: at.depth + 1,
                };
                let done = self.folder(inner).await;
                self.go_on(&file, done)?;
            }
            for entry in entries
                .iter()
                .filter(|entry| entry.kind == Kind::Other && !entry.name.starts_with('.'))
            {
                let why =
                    "It is a link, or neither a file nor a folder, and is not read".to_owned();
                self.go_on(&join(&at.file, &entry.name), Err(Trouble::Folder(why)))?;
            }
            Ok(())
        })
    }

    async fn plain_files(
        &mut self,
        at: &At,
        entries: &[Entry],
        is_apple: bool,
    ) -> Result<(), Trouble> {
        let files = entries
            .iter()
            .filter(|entry| entry.kind == Kind::File && !names::is_hidden(&entry.name));
        let has = |name: String| entries.binary_search_by(|entry| entry.name.cmp(&name)).is_ok();
        let (mut texts, mut has_messages, mut unread) = (Vec::new(), false, BTreeSet::new());
        let mut unknown = 0;
        for entry in files {
            let (stem, extension) = names::extension(&entry.name);
            let (path, is_sure) = match extension.as_str() {
                "eml" => {
                    has_messages = true;
                    continue;
                }
                "ics" | "vcf" => {
                    texts.push(entry.clone());
                    continue;
                }
                "msg" | "emlx" | "olm" | "dbx" | "nsf" | "zip" | "tgz" | "gz" | "7z" => {
                    unread.insert(extension);
                    continue;
                }
                "msf" | "fld" => continue,
                "pst" | "ost" => (at.path.clone(), true),
                "mbox" | "mbx" => (below(&at.path, stem), true),
                _ if is_apple && entry.name == "mbox" => (at.path.clone(), true),
                // Thunderbird keeps an index file next to each mbox file.
                _ => (below(&at.path, &entry.name), has(format!("{}.msf", entry.name))),
            };
            let file = join(&at.file, &entry.name);
            let done = self.file(&file, path, entry, is_sure).await;
            self.go_on(&file, done.map(|is_left| unknown += u64::from(is_left)))?;
        }
        if unknown > 0 {
            let why = format!(
                "{unknown} files have mail in a form that is not read. Call single messages .eml, or move by IMAP"
            );
            self.go_on(&at.file, Err(Trouble::Folder(why)))?;
        }
        if has_messages {
            self.add(
                format!("eml:{}", at.file),
                at.path.clone(),
                Role::Mail,
                Holds::Eml(at.file.clone()),
            );
        }
        for extension in unread {
            let why =
                "Such files are not read. Unpack archives, and export mail as mbox, .eml or .pst"
                    .to_owned();
            self.go_on(&join(&at.file, &format!("*.{extension}")), Err(Trouble::Folder(why)))?;
        }
        self.texts(&at.file, &at.path, &texts).await
    }

    /// Visits a file that may contain many messages. `is_known_mailbox` is true if its name shows
    /// that it does. Returns whether the file contains mail in an unsupported format.
    async fn file(
        &mut self,
        file: &str,
        path: Vec<String>,
        entry: &Entry,
        is_sure: bool,
    ) -> Result<bool, Trouble> {
        if matches!(names::extension(&entry.name).1.as_str(), "pst" | "ost") {
            return self.outlook(file, entry.size, &path).await.map(|()| false);
        }
        let head =
            if entry.size == 0 { Bytes::new() } else { head(&*self.files.place, file).await? };
        match mbox::beginning(&head) {
            // The whole file would be parsed as the separator line.
            _ if head.starts_with(b"From ") && head.contains(&b'\r') && !head.contains(&b'\n') => {
                let why = "Its lines end with CR alone, as on old Macs. Save it with LF or CR LF";
                return Err(Trouble::Folder(why.into()));
            }
            Some(at) if mbox::is_gmail(&head[at..]) => {
                let mut scan = super::scan(&*self.files.place, file).await?;
                // Messages that Google did not write have no labels, as in concatenated files.
                for found in scan.found.iter_mut().filter(|found| found.folders.is_empty()) {
                    found.folders.push(labels::WITHOUT.to_owned());
                }
                let scan = Arc::new(scan);
                self.listing.problems.extend(scan.problems.clone());
                let all: BTreeSet<&String> =
                    scan.found.iter().flat_map(|found| &found.folders).collect();
                for label in all {
                    let holds = Holds::Label {
                        file: file.to_owned(),
                        label: label.clone(),
                        scan: scan.clone(),
                    };
                    let path = label.split('/').map(str::to_owned).collect();
                    self.add(format!("label:{file}:{label}"), path, labels::role(label), holds);
                }
            }
            None if !is_sure => return Ok(signs::is_mail(&head)),
            None if !head.trim_ascii().is_empty() => {
                return Err(Trouble::Folder(
                    "This is no mbox: it does not begin with a line \"From …\"".into(),
                ));
            }
            _ => self.add(format!("mbox:{file}"), path, Role::Mail, Holds::Mbox(file.to_owned())),
        }
        Ok(false)
    }

    async fn outlook(&mut self, file: &str, size: u64, above: &[String]) -> Result<(), Trouble> {
        let files = &*self.files;
        let unpacked =
            pst::unpack(&*files.place, (file, size), &files.scratch, &files.readpst).await?;
        self.files.unpacked.push(unpacked.home);
        self.listing
            .problems
            .extend(unpacked.left_out.into_iter().map(|why| Problem { what: shown(file), why }));
        for ((path, extension), all) in unpacked.folders {
            let key = format!("pst:{file}:{}:{extension}", path.join("/"));
            self.add(
                key,
                [above, &path].concat(),
                pst::role(&extension).unwrap_or_default(),
                Holds::Unpacked(all),
            );
        }
        Ok(())
    }

    /// Adds the calendar and contact files of a directory. A file that names its calendar becomes
    /// that calendar. The remaining files form one calendar and one address book.
    async fn texts(
        &mut self,
        folder: &str,
        path: &[String],
        entries: &[Entry],
    ) -> Result<(), Trouble> {
        let last = path.last().map(String::as_str).unwrap_or_default();
        let of_events = match last {
            "Tasks" => Role::Tasks,
            "Notes" => Role::Notes,
            _ => Role::Calendar,
        };
        for (wanted, role) in [("ics", of_events), ("vcf", Role::Contacts)] {
            let mut rest = Vec::new();
            for entry in entries.iter().filter(|entry| names::extension(&entry.name).1 == wanted) {
                let file = join(folder, &entry.name);
                let (name, colour) = match role {
                    Role::Contacts if last == ADDRESS_BOOKS => {
                        (Some(names::level(names::extension(&entry.name).0)), None)
                    }
                    _ if role == Role::Contacts || entries.len() > MAX_CALENDARS => (None, None),
                    _ => match head(&*self.files.place, &file).await {
                        // The error is reported when the file is fetched.
                        Err(Trouble::Folder(_)) => (None, None),
                        head => signs::calendar(&head?),
                    },
                };
                match name {
                    Some(name) => {
                        self.add(
                            format!("{wanted}:{file}"),
                            vec![name],
                            role,
                            Holds::Texts(vec![(file, entry.clone())]),
                        );
                        self.listing
                            .found
                            .last_mut()
                            .into_iter()
                            .for_each(|folder| folder.colour.clone_from(&colour));
                    }
                    None => rest.push((file, entry.clone())),
                }
            }
            if !rest.is_empty() {
                self.add(format!("{wanted}:{folder}/"), path.to_vec(), role, Holds::Texts(rest));
            }
        }
        Ok(())
    }

    async fn kerio_role(&mut self, at: &At) -> Result<Role, Trouble> {
        if let Some(role) = kerio::usual(&at.path) {
            return Ok(role);
        }
        let place = &*self.files.place;
        let index = kerio::index(
            &super::side_file(place, &join(&at.file, kerio::INDEX)).await?.unwrap_or_default(),
        );
        if !index.is_empty() {
            return Ok(kerio::role(&index));
        }
        let messages = join(&at.file, kerio::MESSAGES);
        let mut roles = Vec::new();
        for entry in place
            .list(&messages)
            .await
            .map_err(trouble)?
            .iter()
            .filter(|entry| entry.size < MAX_INDEX)
            .take(5)
        {
            roles.extend(
                super::side_file(place, &join(&messages, &entry.name))
                    .await?
                    .map(|bytes| kerio::role_of(&bytes)),
            );
        }
        roles.dedup();
        Ok(if let [only] = roles[..] { only } else { Role::Mail })
    }
}
