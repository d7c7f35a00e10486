//! Finds the mail folders, calendars and address books among one user's files.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_remote_storage::{StorageEntry, StorageEntryKind, display_path, join};

use super::{
    FileSource, FolderLayout, MAX_INDEX_SIZE,
    detect::{self, is_mail_root, is_maildir, read_head},
    gmail_labels, kerio, left_behind, maildir, mbox, names,
    owners::UserRoot,
    primary_calendar::PrimaryCalendar,
    to_source_error,
};
use crate::{
    FolderRole, ImportProblem, Listing, SourceError, SourceFolder, calendar_head::CalendarHead,
    message::looks_like_mail,
};

const MAX_DEPTH: usize = 64;
const MAX_FOLDERS: usize = 50_000;
/// If a directory has more calendar files than this, each is treated as one event of a single
/// calendar.
const MAX_CALENDARS: usize = 200;
/// The directory in which each `.vcf` file is a separate address book.
pub const ADDRESS_BOOKS_DIR: &str = "Address books";

fn child_path(path: &[String], name: &str) -> Vec<String> {
    [path, &[names::unescape(name)]].concat()
}

/// The current position in the directory tree.
#[derive(Clone, Default)]
struct WalkPosition {
    /// The path in the storage location.
    file: String,
    /// The corresponding folder name, level by level.
    path: Vec<String>,
    /// Whether this is the top of the user's files, not counting enclosing `Takeout` directories.
    is_top: bool,
    depth: usize,
}

pub(super) struct FolderWalker<'a> {
    pub(super) files: &'a mut FileSource,
    pub(super) listing: Listing<SourceFolder>,
    pub(super) primary_calendars: Vec<PrimaryCalendar>,
}

impl FolderWalker<'_> {
    pub(super) async fn visit_root(&mut self, root: UserRoot) -> Result<(), SourceError> {
        let file = root.path;
        let result = match root.entry.kind {
            StorageEntryKind::Folder => {
                self.visit_directory(WalkPosition {
                    file: file.clone(),
                    is_top: true,
                    ..WalkPosition::default()
                })
                .await
            }
            _ => match names::extension(&root.entry.name).1.as_str() {
                "ics" | "vcf" | "csv" => {
                    self.visit_object_files(
                        file.rsplit_once('/').map_or("", |(parent, _)| parent),
                        &[],
                        &[root.entry],
                    )
                    .await
                }
                _ => self.visit_mailbox_file(&file, Vec::new(), &root.entry, true).await.map(drop),
            },
        };
        self.report_error(&file, result)
    }

    /// Records an error that affects only one file as a problem, so that the walk continues. Other
    /// errors are returned.
    fn report_error(
        &mut self,
        file: &str,
        result: Result<(), SourceError>,
    ) -> Result<(), SourceError> {
        match result {
            Err(SourceError::FolderUnreadable(reason)) => {
                self.listing.problems.push(ImportProblem { subject: display_path(file), reason });
                Ok(())
            }
            other => other,
        }
    }

    pub(super) fn note(&mut self, file: &str, reason: &str) {
        self.files.notes.push(ImportProblem::new(display_path(file), reason));
    }

    pub(super) fn add(
        &mut self,
        key: String,
        path: Vec<String>,
        role: FolderRole,
        layout: FolderLayout,
    ) {
        let (path, role) = match (path.is_empty(), role) {
            (true, FolderRole::Mail) => (vec!["INBOX".to_owned()], FolderRole::Inbox),
            (true, FolderRole::Contacts) => (vec!["Contacts".to_owned()], role),
            (true, _) => (vec!["Calendar".to_owned()], role),
            (_, FolderRole::Mail) if path.len() == 1 && path[0].eq_ignore_ascii_case("inbox") => {
                (path, FolderRole::Inbox)
            }
            _ if role.is_mail() => (path, role),
            // Calendars and address books cannot be nested, so only the last level of the path is
            // kept.
            _ => (path[path.len() - 1..].to_vec(), role),
        };
        self.files.layouts.insert(key.clone(), layout);
        let folder = SourceFolder { key, path, role, subscribed: true, ..SourceFolder::default() };
        self.listing.items.push(folder);
    }

    fn visit_directory(&mut self, at: WalkPosition) -> BoxFuture<'_, Result<(), SourceError>> {
        Box::pin(async move {
            if at.depth > MAX_DEPTH || self.listing.items.len() > MAX_FOLDERS {
                return Err(SourceError::FolderUnreadable(
                    "There are too many folders, or they are nested too deeply".into(),
                ));
            }
            let entries = self.files.storage.list(&at.file).await.map_err(to_source_error)?;
            // Object storage and many copying tools omit empty directories, so a directory with a
            // typical Maildir name counts as a Maildir even if it has only `new`.
            let own = at.file.rsplit('/').next().unwrap_or_default();
            let has_maildir_name = own.starts_with('.') || own.eq_ignore_ascii_case("maildir");
            let is_maildir =
                is_maildir(&entries) || (has_maildir_name && detect::has_folder(&entries, "new"));
            let is_kerio = entries.iter().any(|entry| entry.name == kerio::MESSAGES_DIR);
            let is_apple = at.file.ends_with(".mbox");
            if is_maildir {
                self.add(
                    format!("maildir:{}", at.file),
                    at.path.clone(),
                    FolderRole::Mail,
                    FolderLayout::Maildir(at.file.clone()),
                );
                let is_added = |entry: &&StorageEntry| {
                    ["pst", "ost", "mbox", "mbx", "eml", "ics", "vcf", "csv"]
                        .contains(&names::extension(&entry.name).1.as_str())
                };
                let added: Vec<_> = entries.iter().filter(is_added).cloned().collect();
                self.visit_files(&at, &added, false).await?;
            } else if is_kerio {
                self.add_kerio_folder(&at).await?;
            } else {
                self.visit_files(&at, &entries, is_apple).await?;
            }
            let others = at.is_top.then(|| self.files.kerio.take_filters(&at.file, &entries));
            let others = others.as_deref().unwrap_or(&entries);
            let rules = left_behind::rules_notes(&*self.files.storage, &at.file, others).await?;
            self.files.notes.extend(rules);
            self.visit_subdirectories(&at, &entries, is_maildir, is_kerio).await?;
            // In a Maildir, a link whose name begins with a dot is usually a shared folder.
            let may_be_folder =
                |name: &str| !name.starts_with('.') || (is_maildir && !name.ends_with(".sieve"));
            for entry in entries
                .iter()
                .filter(|entry| entry.kind == StorageEntryKind::Other && may_be_folder(&entry.name))
            {
                let reason =
                    "The entry is a symbolic link or a special file and was skipped".to_owned();
                self.report_error(
                    &join(&at.file, &entry.name),
                    Err(SourceError::FolderUnreadable(reason)),
                )?;
            }
            Ok(())
        })
    }

    /// Visits the subdirectories that are folders, and skips those that belong to the storage
    /// format.
    async fn visit_subdirectories(
        &mut self,
        at: &WalkPosition,
        entries: &[StorageEntry],
        is_maildir: bool,
        is_kerio: bool,
    ) -> Result<(), SourceError> {
        // A top-level directory such as `Mail` normally holds all folders and adds no level to
        // their names. Next to an inbox, it is an ordinary folder instead.
        let has_inbox =
            is_maildir || entries.iter().any(|entry| entry.name.eq_ignore_ascii_case("inbox"));
        for entry in entries.iter().filter(|entry| entry.kind == StorageEntryKind::Folder) {
            let (name, (stem, extension)) = (entry.name.as_str(), names::extension(&entry.name));
            let is_top = at.is_top && !has_inbox;
            let (file, storage) = (join(&at.file, name), self.files.storage.clone());
            let path = match name {
                "cur" | "new" | "tmp" if is_maildir => continue,
                "courierimapkeywords" | "courierimaphieracl" => continue,
                "__MACOSX" | "__keriomapi__STORE" => continue,
                kerio::MESSAGES_DIR if is_kerio => continue,
                // A directory whose name begins with `#` is internal to Kerio and is skipped,
                // unless it has a message directory and is therefore a user's folder.
                _ if is_kerio && name.starts_with('#') => {
                    if !detect::has_any_subfolder(&*storage, &file, &[kerio::MESSAGES_DIR]).await? {
                        continue;
                    }
                    child_path(&at.path, name)
                }
                _ if is_top && (is_mail_root(name) || name == "Takeout") => Vec::new(),
                _ if name.starts_with('.')
                    && (is_maildir
                        || detect::has_any_subfolder(&*storage, &file, &["cur", "new"])
                            .await?) =>
                {
                    [at.path.clone(), maildir::decode_levels(name)].concat()
                }
                _ if matches!(extension.as_str(), "sbd" | "mbox") => child_path(&at.path, stem),
                _ if name.starts_with('.') => {
                    let reason = "The hidden directory was skipped. If it contains mail, remove \
                        the dot from the beginning of its name";
                    self.note(&file, reason);
                    continue;
                }
                _ => child_path(&at.path, name),
            };
            let inner = WalkPosition {
                file: file.clone(),
                path,
                is_top: is_top && name == "Takeout",
                depth: at.depth + 1,
            };
            let result = self.visit_directory(inner).await;
            self.report_error(&file, result)?;
        }
        Ok(())
    }

    async fn visit_files(
        &mut self,
        at: &WalkPosition,
        entries: &[StorageEntry],
        is_apple: bool,
    ) -> Result<(), SourceError> {
        let files = entries.iter().filter(|entry| {
            entry.kind == StorageEntryKind::File && !names::is_apple_double(&entry.name)
        });
        let has = |name: String| entries.binary_search_by(|entry| entry.name.cmp(&name)).is_ok();
        let (mut texts, mut has_messages, mut unsupported) = (Vec::new(), false, BTreeSet::new());
        let mut unknown = 0;
        for entry in files {
            let (stem, extension) = names::extension(&entry.name);
            let (path, is_known_mailbox) = match extension.as_str() {
                "eml" => {
                    has_messages = true;
                    continue;
                }
                "ics" | "vcf" => {
                    texts.push(entry.clone());
                    continue;
                }
                "csv" => {
                    let file = join(&at.file, &entry.name);
                    if detect::is_address_book(&*self.files.storage, &file).await? {
                        texts.push(entry.clone());
                    } else {
                        let reason = "The file is not an address book with English or German \
                            column titles";
                        self.report_error(
                            &file,
                            Err(SourceError::FolderUnreadable(reason.into())),
                        )?;
                    }
                    continue;
                }
                "msg" | "emlx" | "olm" | "dbx" | "nsf" | "zip" | "tgz" | "gz" | "7z" => {
                    unsupported.insert(extension);
                    continue;
                }
                "msf" | "fld" => continue,
                "pst" | "ost" => (at.path.clone(), true),
                "mbox" | "mbx" => (child_path(&at.path, stem), true),
                _ if is_apple && entry.name == "mbox" => (at.path.clone(), true),
                // Any other file is known to be an mbox file if Thunderbird's `.msf` index file
                // lies next to it.
                _ => (child_path(&at.path, &entry.name), has(format!("{}.msf", entry.name))),
            };
            let file = join(&at.file, &entry.name);
            let result = self.visit_mailbox_file(&file, path, entry, is_known_mailbox).await;
            self.report_error(&file, result.map(|is_skipped| unknown += u64::from(is_skipped)))?;
        }
        if unknown > 0 {
            let reason = format!(
                "{unknown} files contain mail in an unsupported format. Give single messages the \
                 extension .eml, or migrate over IMAP"
            );
            self.report_error(&at.file, Err(SourceError::FolderUnreadable(reason)))?;
        }
        if has_messages {
            self.add(
                format!("eml:{}", at.file),
                at.path.clone(),
                FolderRole::Mail,
                FolderLayout::Eml(at.file.clone()),
            );
        }
        for extension in unsupported {
            let reason = left_behind::UNSUPPORTED_TYPE.to_owned();
            self.report_error(
                &join(&at.file, &format!("*.{extension}")),
                Err(SourceError::FolderUnreadable(reason)),
            )?;
        }
        self.visit_object_files(&at.file, &at.path, &texts).await
    }

    /// Visits a file that may contain many messages. `is_known_mailbox` is true if its name shows
    /// that it does. Returns whether the file contains mail in an unsupported format.
    async fn visit_mailbox_file(
        &mut self,
        file: &str,
        path: Vec<String>,
        entry: &StorageEntry,
        is_known_mailbox: bool,
    ) -> Result<bool, SourceError> {
        if matches!(names::extension(&entry.name).1.as_str(), "pst" | "ost") {
            return self.visit_pst(file, entry.size, &path).await.map(|()| false);
        }
        let head = if entry.size == 0 {
            Bytes::new()
        } else {
            read_head(&*self.files.storage, file).await?
        };
        match mbox::first_message_offset(&head) {
            // A file with bare CR line endings is rejected, because all of it would be parsed as
            // one separator line.
            _ if head.starts_with(b"From ") && head.contains(&b'\r') && !head.contains(&b'\n') => {
                let reason = "The file has CR line endings (classic Mac OS). Save it with LF or \
                    CRLF line endings";
                return Err(SourceError::FolderUnreadable(reason.into()));
            }
            Some(at) if mbox::is_gmail(&head[at..]) => {
                let mut scan = super::scan_mbox(&*self.files.storage, file).await?;
                if let Some(reason) = gmail_labels::apply(&mut scan.items) {
                    self.note(file, &reason);
                }
                // This includes the messages of a concatenated file that are not from Google.
                for found in scan.items.iter_mut().filter(|found| found.folders.is_empty()) {
                    found.folders.push(gmail_labels::UNLABELLED_FOLDER.to_owned());
                }
                let scan = Arc::new(scan);
                self.listing.problems.extend(scan.problems.clone());
                let all: BTreeSet<&String> =
                    scan.items.iter().flat_map(|found| &found.folders).collect();
                for label in all {
                    let layout = FolderLayout::Label {
                        file: file.to_owned(),
                        label: label.clone(),
                        scan: scan.clone(),
                    };
                    let path = label.split('/').map(str::to_owned).collect();
                    self.add(
                        format!("label:{file}:{label}"),
                        path,
                        gmail_labels::role(label),
                        layout,
                    );
                }
            }
            None if !is_known_mailbox => return Ok(looks_like_mail(&head)),
            None if !head.trim_ascii().is_empty() => {
                return Err(SourceError::FolderUnreadable(
                    "The file is not in mbox format: it does not begin with a \"From …\" line"
                        .into(),
                ));
            }
            _ => self.add(
                format!("mbox:{file}"),
                path,
                FolderRole::Mail,
                FolderLayout::Mbox(file.to_owned()),
            ),
        }
        Ok(false)
    }

    /// Adds the calendar and contact files of a directory. A file that names its calendar becomes
    /// that calendar. The remaining files form one calendar and one address book.
    async fn visit_object_files(
        &mut self,
        folder: &str,
        path: &[String],
        entries: &[StorageEntry],
    ) -> Result<(), SourceError> {
        let last = path.last().map(String::as_str).unwrap_or_default();
        let calendar_role = match last {
            "Tasks" => FolderRole::Tasks,
            "Notes" => FolderRole::Notes,
            _ => FolderRole::Calendar,
        };
        for (wanted, role) in [("ics", calendar_role), ("vcf", FolderRole::Contacts)] {
            let mut rest = Vec::new();
            let is_wanted = |entry: &&StorageEntry| {
                let extension = names::extension(&entry.name).1;
                extension == wanted || (role == FolderRole::Contacts && extension == "csv")
            };
            for entry in entries.iter().filter(is_wanted) {
                let file = join(folder, &entry.name);
                let head = match role {
                    FolderRole::Contacts if last == ADDRESS_BOOKS_DIR => CalendarHead {
                        name: Some(names::unescape(names::extension(&entry.name).0)),
                        ..CalendarHead::default()
                    },
                    _ if role == FolderRole::Contacts || entries.len() > MAX_CALENDARS => {
                        CalendarHead::default()
                    }
                    _ => match detect::read_text_head(&*self.files.storage, &file).await {
                        // The error is reported when the file is fetched.
                        Err(SourceError::FolderUnreadable(_)) => CalendarHead::default(),
                        head => CalendarHead::parse(&head?),
                    },
                };
                if let Some(warning) = &head.range_warning {
                    self.note(&file, warning);
                }
                match head.name {
                    Some(name) => {
                        if head.is_primary {
                            self.primary_calendars.push(PrimaryCalendar {
                                index: self.listing.items.len(),
                                file_name: entry.name.clone(),
                                owner: head.owner,
                            });
                        }
                        self.add(
                            format!("{wanted}:{file}"),
                            vec![name],
                            role,
                            FolderLayout::Objects(vec![(file, entry.clone())]),
                        );
                        if let Some(folder) = self.listing.items.last_mut() {
                            (folder.colour, folder.description) = (head.colour, head.description);
                        }
                    }
                    None => rest.push((file, entry.clone())),
                }
            }
            if !rest.is_empty() {
                self.add(
                    format!("{wanted}:{folder}/"),
                    path.to_vec(),
                    role,
                    FolderLayout::Objects(rest),
                );
            }
        }
        Ok(())
    }

    async fn add_kerio_folder(&mut self, at: &WalkPosition) -> Result<(), SourceError> {
        let key = format!("kerio:{}", at.file);
        let mut folder = SourceFolder { key, path: at.path.clone(), ..SourceFolder::default() };
        let role = self.kerio_role(at).await?;
        // Earlier releases imported notes as messages, and they must not arrive a second time.
        if role != FolderRole::Notes || !(self.files.target.is_imported)(&folder) {
            folder.role = role;
        }
        let layout = FolderLayout::Kerio(at.file.clone());
        self.add(folder.key.clone(), folder.path.clone(), folder.role, layout);
        self.files.kerio.folders.push(folder);
        Ok(())
    }

    async fn kerio_role(&mut self, at: &WalkPosition) -> Result<FolderRole, SourceError> {
        if let Some(role) = kerio::standard_role(&at.path) {
            return Ok(role);
        }
        let storage = &*self.files.storage;
        let index = kerio::parse_index(
            &super::read_optional(storage, &join(&at.file, kerio::INDEX_FILE))
                .await?
                .unwrap_or_default(),
        );
        if !index.is_empty() {
            return Ok(kerio::role(&index));
        }
        let messages = join(&at.file, kerio::MESSAGES_DIR);
        let mut roles = Vec::new();
        for entry in storage
            .list(&messages)
            .await
            .map_err(to_source_error)?
            .iter()
            .filter(|entry| entry.size < MAX_INDEX_SIZE)
            .take(5)
        {
            roles.extend(
                super::read_optional(storage, &join(&messages, &entry.name))
                    .await?
                    .map(|bytes| kerio::role_of_message(&bytes)),
            );
        }
        roles.dedup();
        Ok(if let [only] = roles[..] { only } else { FolderRole::Mail })
    }
}
