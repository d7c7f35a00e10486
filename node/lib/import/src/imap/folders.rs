//! Determines the folders to import, their names and their permissions. This module performs no
//! I/O.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_mime::utf7;

use super::{
    codec::{ImapResponse, ImapValue},
    exchange,
};
use crate::{FolderRole, ImportProblem, Listing, SourceError, SourceFolder, acl::AclEntry};

const MAX_FOLDERS: usize = 100_000;
/// Maximum length of a folder name, in bytes.
const MAX_NAME: usize = 4096;
/// Maximum length of a mailbox attribute. No longer attribute is of interest.
const MAX_ATTRIBUTE_LENGTH: usize = 32;
const ROLES: [(&str, FolderRole); 6] = [
    ("\\sent", FolderRole::Sent),
    ("\\drafts", FolderRole::Drafts),
    ("\\trash", FolderRole::Trash),
    ("\\junk", FolderRole::Junk),
    ("\\spam", FolderRole::Junk),
    ("\\archive", FolderRole::Archive),
];

/// The server products that need special handling.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ServerKind {
    Exchange,
    Gmail,
    Zimbra,
    #[default]
    Other,
}

/// The classes of namespaces (RFC 2342).
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Namespace {
    #[default]
    Personal,
    OtherUsers,
    Public,
}

/// The results of NAMESPACE, LIST and LSUB.
#[derive(Default)]
pub(super) struct FolderTree {
    server: ServerKind,
    /// The class of namespace whose folders are imported.
    selected: Namespace,
    /// The namespace prefixes.
    namespaces: Vec<(Vec<u8>, Namespace)>,
    listed: BTreeMap<Vec<u8>, ListEntry>,
    subscribed: HashSet<Vec<u8>>,
    unparsed: usize,
}

struct ListEntry {
    /// The mailbox attributes, in lower case.
    attributes: Vec<String>,
    separator: Option<char>,
}

impl ListEntry {
    fn has(&self, attribute: &str) -> bool {
        self.attributes.iter().any(|one| one == attribute)
    }

    fn is_selectable(&self) -> bool {
        !self.has("\\noselect") && !self.has("\\nonexistent")
    }
}

fn bytes_to_key(name: &[u8]) -> String {
    name.iter().copied().map(char::from).collect()
}

/// Converts a folder key back to the raw name. Each character of the key represents one byte.
pub(super) fn key_to_bytes(key: &str) -> Vec<u8> {
    key.chars().filter_map(|letter| u8::try_from(letter).ok()).collect()
}

/// Decodes a name from modified UTF-7. Old servers may instead send the raw UTF-8 or Windows-1252
/// name that they have on disk.
fn decode_name(name: &[u8]) -> String {
    match std::str::from_utf8(name) {
        Ok(name) => utf7::decode(name).unwrap_or_else(|| name.to_owned()),
        Err(_) => encoding_rs::WINDOWS_1252.decode(name).0.into_owned(),
    }
}

fn name(values: &[ImapValue]) -> Option<Vec<u8>> {
    let name = match values.first()? {
        ImapValue::Text(name) => name.to_vec(),
        // Some servers send names with spaces unquoted.
        _ => {
            let words = values.iter().map_while(ImapValue::bytes).map(Bytes::as_ref);
            words.collect::<Vec<&[u8]>>().join(&b' ')
        }
    };
    let name = if name.eq_ignore_ascii_case(b"INBOX") { b"INBOX".to_vec() } else { name };
    (name.len() <= MAX_NAME).then_some(name)
}

/// Returns the entries of an ACL response (RFC 4314 §3.6).
pub(super) fn acl_entries(response: &ImapResponse) -> Option<Vec<AclEntry>> {
    let ImapResponse::Data(values) = response else { return None };
    let [word, _, pairs @ ..] = values.as_slice() else { return None };
    let text =
        |value: Option<&ImapValue>| value.and_then(ImapValue::text).unwrap_or_default().to_owned();
    let entry = |pair: &[ImapValue]| AclEntry::new(&text(pair.first()), &text(pair.get(1)));
    word.is("ACL").then(|| pairs.chunks(2).map(entry).collect())
}

impl FolderTree {
    pub(super) fn new(server: ServerKind, selected: Namespace) -> Self {
        Self { server, selected, ..Self::default() }
    }

    pub(super) fn handle(&mut self, response: &ImapResponse) -> Result<(), SourceError> {
        let ImapResponse::Data(values) = response else { return Ok(()) };
        match values.as_slice() {
            [word, kinds @ ..] if word.is("NAMESPACE") => {
                self.namespaces.clear();
                let classes = [Namespace::Personal, Namespace::OtherUsers, Namespace::Public];
                for (class, kind) in classes.into_iter().zip(kinds) {
                    let prefixes = kind.list().iter().filter_map(|it| it.list().first()?.bytes());
                    self.namespaces.extend(prefixes.take(100).map(|it| (it.to_vec(), class)));
                }
            }
            [word, _, _, rest @ ..] if word.is("LSUB") => self.subscribed.extend(name(rest)),
            [word, ImapValue::List(attributes), separator, rest @ ..] if word.is("LIST") => {
                let attributes = attributes
                    .iter()
                    .filter_map(ImapValue::text)
                    .filter(|it| it.len() <= MAX_ATTRIBUTE_LENGTH);
                let attributes = attributes.take(32).map(str::to_ascii_lowercase).collect();
                let separator = separator.text().filter(|_| !separator.is("NIL"));
                let separator = separator.and_then(|text| text.chars().next());
                match name(rest) {
                    Some(name) => {
                        drop(self.listed.insert(name, ListEntry { attributes, separator }))
                    }
                    None => self.unparsed += 1,
                }
            }
            [word, ..] if word.is("LIST") => self.unparsed += 1,
            _ => {}
        }
        if self.listed.len().max(self.subscribed.len()) > MAX_FOLDERS {
            return Err(SourceError::Permanent(format!(
                "the server lists more than {MAX_FOLDERS} folders"
            )));
        }
        Ok(())
    }

    /// Returns the mail folders to import, and notes on what is left out.
    pub(super) fn folders(&self) -> (Listing<SourceFolder>, Vec<ImportProblem>) {
        let (mut items, mut notes) = (Vec::new(), self.server_notes());
        for (name, listed) in &self.listed {
            if name.is_empty() || !listed.is_selectable() {
                continue;
            }
            match self.folder(name, listed) {
                Ok(folder) => items.push(folder),
                Err(reason) => {
                    notes.extend(reason.map(|it| ImportProblem::new(decode_name(name), it)))
                }
            }
        }
        if !self.listed.contains_key(b"INBOX".as_slice()) {
            items.extend(
                self.folder(b"INBOX", &ListEntry { attributes: Vec::new(), separator: None }),
            );
        }
        if self.server == ServerKind::Exchange {
            let exists = |name: &str| items.iter().any(|folder| folder.path == [name]);
            let names = exchange::non_mail_folders(exists);
            let reason = "the folder was skipped, because Exchange does not provide events, \
                contacts, tasks or journal entries over IMAP: export it from Outlook";
            let skipped = items.extract_if(.., |folder| names.contains(&folder.path[0].as_str()));
            notes.extend(skipped.map(|folder| ImportProblem::new(folder.path.join("/"), reason)));
        }
        (Listing { items, problems: self.problems() }, notes)
    }

    /// Returns the folders that exist but are not imported. Only their keys are set.
    pub(super) fn skipped_folders(&self) -> Vec<SourceFolder> {
        let imported: HashSet<_> = self.folders().0.items.into_iter().map(|it| it.key).collect();
        let selectable = self.listed.iter().filter(|(_, listed)| listed.is_selectable());
        let keys = selectable.map(|(name, _)| bytes_to_key(name));
        let skipped = keys.filter(|key| !imported.contains(key));
        skipped.map(|key| SourceFolder { key, ..SourceFolder::default() }).collect()
    }

    fn hides_gmail_folder(&self, attributes: &[&str]) -> bool {
        self.server == ServerKind::Gmail
            && !self.listed.values().any(|listed| attributes.iter().any(|one| listed.has(one)))
    }

    fn problems(&self) -> Vec<ImportProblem> {
        let mut problems = Vec::new();
        if self.unparsed > 0 {
            let reason = "the server listed them with names that cannot be parsed";
            problems.push(ImportProblem::new(format!("{} folders", self.unparsed), reason));
        } else if self.listed.is_empty() {
            let reason = "the server listed no folders: check the mailbox with a mail client";
            problems.push(ImportProblem::new("all folders except INBOX", reason));
        }
        if self.hides_gmail_folder(&["\\all"]) {
            let reason = "Gmail hides this folder, so archived messages without a visible label \
                are missing: enable Show in IMAP for it in Gmail's label settings";
            problems.push(ImportProblem::new("All Mail", reason));
        }
        problems
    }

    /// Returns notes on data that this kind of server omits or duplicates without any indication.
    fn server_notes(&self) -> Vec<ImportProblem> {
        let (subject, reason) = match self.server {
            ServerKind::Exchange => (
                "Online Archive",
                "IMAP cannot reach an archive mailbox. If the user has one, export it as a PST \
                 file and import that file",
            ),
            ServerKind::Zimbra => (
                "shared folders and saved searches",
                "Zimbra lists them among the user's own folders, so they are copied into this \
                 mailbox. Exclude them with `posthouse migration set NAME --exclude FOLDER`",
            ),
            _ if self.hides_gmail_folder(&["\\trash"])
                || self.hides_gmail_folder(&["\\junk", "\\spam"]) =>
            {
                ("Trash or Spam", "Gmail hides the folder from IMAP, so it is not imported")
            }
            _ => return Vec::new(),
        };
        vec![ImportProblem::new(subject, reason)]
    }

    /// Returns the folder to import. An error has the reason to report for skipping it, if any.
    fn folder(
        &self,
        name: &[u8],
        listed: &ListEntry,
    ) -> Result<SourceFolder, Option<&'static str>> {
        let is_inbox = name == b"INBOX";
        let namespaces = self.namespaces.iter().filter(|(prefix, _)| name.starts_with(prefix));
        let namespace = namespaces
            .max_by_key(|(prefix, class)| (prefix.len(), *class == Namespace::Personal))
            .filter(|_| !is_inbox);
        match namespace.map_or(Namespace::Personal, |(_, class)| *class) {
            class if class == self.selected => {}
            _ if self.selected == Namespace::Public => return Err(None),
            Namespace::Public => {
                return Err(Some(
                    "the public folder is not copied into this mailbox: it is migrated with \
                     the account public-folders",
                ));
            }
            _ => {
                return Err(Some(
                    "the shared folder is not copied into this mailbox: it is migrated with its \
                     owner",
                ));
            }
        }
        let is_all = listed.has("\\all") && self.server != ServerKind::Gmail;
        if is_all || listed.has("\\flagged") || listed.has("\\important") {
            return Err(Some("the virtual folder was skipped: its messages are in other folders"));
        }
        // Only the prefix of the first namespace of its class is removed.
        let first = self.namespaces.iter().find(|(_, class)| *class == self.selected);
        let prefix = namespace.filter(|_| namespace == first).map_or(0, |(prefix, _)| prefix.len());
        let relative = &name[prefix..];
        let relative = decode_name(relative);
        let path = match listed.separator {
            Some(separator) => relative.split(separator).map(str::to_owned).collect(),
            None => vec![relative],
        };
        let role = match ROLES.iter().find(|(attribute, _)| listed.has(attribute)) {
            _ if is_inbox => FolderRole::Inbox,
            Some((_, role)) => *role,
            None if listed.has("\\all") => FolderRole::Archive,
            None => FolderRole::Mail,
        };
        let subscribed = is_inbox || self.subscribed.is_empty() || self.subscribed.contains(name);
        let key = bytes_to_key(name);
        Ok(SourceFolder { key, path, role, subscribed, colour: None, description: None })
    }

    /// For Gmail's All Mail folder, returns the labels whose messages are imported with other
    /// folders. A message with none of these labels exists only in All Mail.
    pub(super) fn labels_of_other_folders(
        &self,
        folder: &SourceFolder,
    ) -> Option<HashSet<Vec<u8>>> {
        self.listed
            .get(&key_to_bytes(&folder.key))
            .filter(|listed| self.server == ServerKind::Gmail && listed.has("\\all"))?;
        let label = |folder: SourceFolder| match folder.role {
            FolderRole::Inbox => b"\\Inbox".to_vec(),
            FolderRole::Sent => b"\\Sent".to_vec(),
            FolderRole::Drafts => b"\\Draft".to_vec(),
            _ => key_to_bytes(&folder.key),
        };
        Some(self.folders().0.items.into_iter().map(label).collect())
    }
}
