//! Determines the user's personal folders and their names. This module performs no I/O.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_mime::utf7;

use super::codec::{ImapResponse, ImapValue};
use crate::{FolderRole, ImportProblem, Listing, SourceError, SourceFolder};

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

/// The results of NAMESPACE, LIST and LSUB.
#[derive(Default)]
pub(super) struct FolderTree {
    is_gmail: bool,
    /// The namespace prefixes, each with whether it is a personal namespace.
    namespaces: Vec<(Vec<u8>, bool)>,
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

impl FolderTree {
    pub(super) fn new(is_gmail: bool) -> Self {
        Self { is_gmail, ..Self::default() }
    }

    pub(super) fn handle(&mut self, response: &ImapResponse) -> Result<(), SourceError> {
        let ImapResponse::Data(values) = response else { return Ok(()) };
        match values.as_slice() {
            [word, kinds @ ..] if word.is("NAMESPACE") => {
                self.namespaces.clear();
                for (index, kind) in kinds.iter().enumerate() {
                    let prefixes = kind.list().iter().filter_map(|it| it.list().first()?.bytes());
                    self.namespaces.extend(prefixes.take(100).map(|it| (it.to_vec(), index == 0)));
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

    /// Returns the user's personal mail folders.
    pub(super) fn folders(&self) -> Listing<SourceFolder> {
        let all = self.listed.iter().filter_map(|(name, listed)| self.folder(name, listed));
        let mut items: Vec<_> = all.collect();
        if !self.listed.contains_key(b"INBOX".as_slice()) {
            items.extend(
                self.folder(b"INBOX", &ListEntry { attributes: Vec::new(), separator: None }),
            );
        }
        let problem = (self.unparsed > 0).then(|| ImportProblem {
            subject: format!("{} folders", self.unparsed),
            reason: "the server listed them with names that cannot be parsed".into(),
        });
        let none = self.listed.is_empty().then(|| ImportProblem {
            subject: "all folders except INBOX".into(),
            reason: "the server listed no folders: check the mailbox with a mail client".into(),
        });
        Listing { items, problems: problem.or(none).into_iter().collect() }
    }

    fn folder(&self, name: &[u8], listed: &ListEntry) -> Option<SourceFolder> {
        // The last two attributes mark virtual folders, whose messages are in other folders.
        let skipped = ["\\noselect", "\\nonexistent", "\\flagged", "\\important"];
        let is_view = listed.has("\\all") && !self.is_gmail;
        if name.is_empty() || is_view || skipped.iter().any(|attribute| listed.has(attribute)) {
            return None;
        }
        let is_inbox = name == b"INBOX";
        let namespaces = self.namespaces.iter().filter(|(prefix, _)| name.starts_with(prefix));
        let namespace = namespaces.max_by_key(|(prefix, is_personal)| (prefix.len(), *is_personal));
        let relative = match namespace {
            _ if is_inbox => name,
            Some((_, false)) => return None,
            // Only the prefix of the first personal namespace is removed.
            Some(namespace) if Some(namespace) == self.namespaces.first() => {
                name.get(namespace.0.len()..)?
            }
            _ => name,
        };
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
        let key = name.iter().copied().map(char::from).collect();
        Some(SourceFolder { key, path, role, subscribed, colour: None, description: None })
    }

    /// For Gmail's All Mail folder, returns the labels whose messages are imported with other
    /// folders. A message with none of these labels exists only in All Mail.
    pub(super) fn labels_of_other_folders(
        &self,
        folder: &SourceFolder,
    ) -> Option<HashSet<Vec<u8>>> {
        self.listed
            .get(&key_to_bytes(&folder.key))
            .filter(|listed| self.is_gmail && listed.has("\\all"))?;
        let label = |folder: SourceFolder| match folder.role {
            FolderRole::Inbox => b"\\Inbox".to_vec(),
            FolderRole::Sent => b"\\Sent".to_vec(),
            FolderRole::Drafts => b"\\Draft".to_vec(),
            _ => key_to_bytes(&folder.key),
        };
        Some(self.folders().items.into_iter().map(label).collect())
    }
}
