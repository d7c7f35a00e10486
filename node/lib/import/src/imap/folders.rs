//! Determines the user's personal folders and their names. This module performs no I/O.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_mime::utf7;

use super::codec::{Answer, Value};
use crate::{Folder, Listing, Problem, Role, Trouble};

const MAX_FOLDERS: usize = 100_000;
/// Maximum length of a folder name, in bytes.
const MAX_NAME: usize = 4096;
/// Maximum length of a mailbox attribute. No longer attribute is of interest.
const MAX_MARK: usize = 32;
const ROLES: [(&str, Role); 6] = [
    ("\\sent", Role::Sent),
    ("\\drafts", Role::Drafts),
    ("\\trash", Role::Trash),
    ("\\junk", Role::Junk),
    ("\\spam", Role::Junk),
    ("\\archive", Role::Archive),
];

/// The results of NAMESPACE, LIST and LSUB.
#[derive(Default)]
pub(super) struct Tree {
    is_gmail: bool,
    /// The namespace prefixes, each with whether it is a personal namespace.
    spaces: Vec<(Vec<u8>, bool)>,
    listed: BTreeMap<Vec<u8>, Listed>,
    subscribed: HashSet<Vec<u8>>,
    unread: usize,
}

struct Listed {
    /// The mailbox attributes, in lower case.
    marks: Vec<String>,
    separator: Option<char>,
}

impl Listed {
    fn has(&self, mark: &str) -> bool {
        self.marks.iter().any(|one| one == mark)
    }
}

/// Converts a folder key back to the raw name. Each character of the key represents one byte.
pub(super) fn raw(key: &str) -> Vec<u8> {
    key.chars().filter_map(|letter| u8::try_from(letter).ok()).collect()
}

/// Decodes a name from modified UTF-7. Old servers may instead send the raw UTF-8 or Windows-1252
/// name that they have on disk.
fn readable(name: &[u8]) -> String {
    match std::str::from_utf8(name) {
        Ok(name) => utf7::decode(name).unwrap_or_else(|| name.to_owned()),
        Err(_) => encoding_rs::WINDOWS_1252.decode(name).0.into_owned(),
    }
}

fn name(values: &[Value]) -> Option<Vec<u8>> {
    let name = match values.first()? {
        Value::Text(name) => name.to_vec(),
        // Some servers send names with spaces unquoted.
        _ => {
            let words = values.iter().map_while(Value::bytes).map(Bytes::as_ref);
            words.collect::<Vec<&[u8]>>().join(&b' ')
        }
    };
    let name = if name.eq_ignore_ascii_case(b"INBOX") { b"INBOX".to_vec() } else { name };
    (name.len() <= MAX_NAME).then_some(name)
}

impl Tree {
    pub(super) fn new(is_gmail: bool) -> Self {
        Self { is_gmail, ..Self::default() }
    }

    pub(super) fn take(&mut self, answer: &Answer) -> Result<(), Trouble> {
        let Answer::Data(values) = answer else { return Ok(()) };
        match values.as_slice() {
            [word, kinds @ ..] if word.is("NAMESPACE") => {
                self.spaces.clear();
                for (place, kind) in kinds.iter().enumerate() {
                    let prefixes = kind.list().iter().filter_map(|it| it.list().first()?.bytes());
                    self.spaces.extend(prefixes.take(100).map(|it| (it.to_vec(), place == 0)));
                }
            }
            [word, _, _, rest @ ..] if word.is("LSUB") => self.subscribed.extend(name(rest)),
            [word, Value::List(marks), separator, rest @ ..] if word.is("LIST") => {
                let marks = marks.iter().filter_map(Value::text).filter(|it| it.len() <= MAX_MARK);
                let marks = marks.take(32).map(str::to_ascii_lowercase).collect();
                let separator = separator.text().filter(|_| !separator.is("NIL"));
                let separator = separator.and_then(|text| text.chars().next());
                match name(rest) {
                    Some(name) => drop(self.listed.insert(name, Listed { marks, separator })),
                    None => self.unread += 1,
                }
            }
            [word, ..] if word.is("LIST") => self.unread += 1,
            _ => {}
        }
        if self.listed.len().max(self.subscribed.len()) > MAX_FOLDERS {
            return Err(Trouble::Lasting(format!(
                "the server lists more than {MAX_FOLDERS} folders"
            )));
        }
        Ok(())
    }

    /// Returns the user's personal mail folders.
    pub(super) fn folders(&self) -> Listing<Folder> {
        let all = self.listed.iter().filter_map(|(name, listed)| self.folder(name, listed));
        let mut found: Vec<_> = all.collect();
        if !self.listed.contains_key(b"INBOX".as_slice()) {
            found.extend(self.folder(b"INBOX", &Listed { marks: Vec::new(), separator: None }));
        }
        let problem = (self.unread > 0).then(|| Problem {
            what: format!("{} folders", self.unread),
            why: "the server names them in a way that cannot be read".into(),
        });
        let none = self.listed.is_empty().then(|| Problem {
            what: "all folders but INBOX".into(),
            why: "the server lists no folder at all: look at the mailbox with a mail program"
                .into(),
        });
        Listing { found, problems: problem.or(none).into_iter().collect() }
    }

    fn folder(&self, name: &[u8], listed: &Listed) -> Option<Folder> {
        // The last two attributes mark virtual folders, whose messages are in other folders.
        let passed = ["\\noselect", "\\nonexistent", "\\flagged", "\\important"];
        let is_view = listed.has("\\all") && !self.is_gmail;
        if name.is_empty() || is_view || passed.iter().any(|mark| listed.has(mark)) {
            return None;
        }
        let is_inbox = name == b"INBOX";
        let spaces = self.spaces.iter().filter(|(prefix, _)| name.starts_with(prefix));
        let space = spaces.max_by_key(|(prefix, is_own)| (prefix.len(), *is_own));
        let own = match space {
            _ if is_inbox => name,
            Some((_, false)) => return None,
            // Only the prefix of the first personal namespace is removed.
            Some(space) if Some(space) == self.spaces.first() => name.get(space.0.len()..)?,
            _ => name,
        };
        let own = readable(own);
        let path = match listed.separator {
            Some(separator) => own.split(separator).map(str::to_owned).collect(),
            None => vec![own],
        };
        let role = match ROLES.iter().find(|(mark, _)| listed.has(mark)) {
            _ if is_inbox => Role::Inbox,
            Some((_, role)) => *role,
            None if listed.has("\\all") => Role::Archive,
            None => Role::Mail,
        };
        let subscribed = is_inbox || self.subscribed.is_empty() || self.subscribed.contains(name);
        let key = name.iter().copied().map(char::from).collect();
        Some(Folder { key, path, role, subscribed, colour: None })
    }

    /// For Gmail's All Mail folder, returns the labels whose messages are imported with other
    /// folders. A message with none of these labels exists only in All Mail.
    pub(super) fn labels_elsewhere(&self, folder: &Folder) -> Option<HashSet<Vec<u8>>> {
        self.listed.get(&raw(&folder.key)).filter(|listed| self.is_gmail && listed.has("\\all"))?;
        let label = |folder: Folder| match folder.role {
            Role::Inbox => b"\\Inbox".to_vec(),
            Role::Sent => b"\\Sent".to_vec(),
            Role::Drafts => b"\\Draft".to_vec(),
            _ => raw(&folder.key),
        };
        Some(self.folders().found.into_iter().map(label).collect())
    }
}
