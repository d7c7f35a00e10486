//! The names of newsgroups. A name is derived from the folder's path once and is then stored, so
//! that it survives renames.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    AccountId, Directory, Document, DocumentKey, DocumentSpace, DomainId, name::search_form,
};
use posthouse_store::{Folder, FolderId};
use serde::{Deserialize, Serialize};

use super::Newsgroup;

/// The maximum length of a derived name. A name must fit into a command line of 512 bytes.
const MAX_NAME_LEN: usize = 200;

/// The stored name and options of a newsgroup. The record outlives its folder, because a new folder
/// that took the name would repeat article numbers, and NNTP has no UIDVALIDITY.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewsgroupRecord {
    pub name: String,
    /// The time at which the name was assigned, in seconds since the Unix epoch.
    pub created: u64,
    /// Whether clients may read the group without authentication.
    #[serde(default)]
    pub anonymous: bool,
}

impl Document for NewsgroupRecord {
    const SPACE: DocumentSpace = DocumentSpace::Newsgroup;
    type Key = Vec<u8>;
}

pub(super) fn key(owner: AccountId, folder: FolderId) -> Vec<u8> {
    [&owner.encode()[..], &folder.0.to_be_bytes()].concat()
}

pub(super) fn owner(key: &[u8]) -> Option<AccountId> {
    AccountId::decode(key.get(..16)?)
}

/// The stored names, and the provisional names that have been derived so far.
#[derive(Default)]
pub(super) struct NameRegistry {
    /// The records by key. `None` stands for an unreadable record.
    records: HashMap<Vec<u8>, Option<NewsgroupRecord>>,
    taken: HashSet<String>,
    now: u64,
}

impl NameRegistry {
    pub(super) fn load(directory: &Directory) -> Self {
        let records = directory.scan::<NewsgroupRecord>(&[]).into_iter();
        let records: HashMap<_, _> = records.map(|(key, record)| (key, record.ok())).collect();
        let taken = records.values().flatten().map(|record| record.name.clone()).collect();
        Self { records, taken, now: directory.environment().clock.now().seconds() }
    }

    /// Returns the group of a folder, or `None` if its record is unreadable.
    pub(super) fn group(
        &mut self,
        owner: AccountId,
        (domain, domain_name): (DomainId, &str),
        folder: Folder,
    ) -> Option<Newsgroup> {
        let stored = self.records.remove(&key(owner, folder.id));
        let is_stored = stored.is_some();
        let record = stored.unwrap_or_else(|| {
            let name = self.reserve(derive(domain_name, &folder))?;
            Some(NewsgroupRecord { name, created: self.now, anonymous: false })
        })?;
        Some(Newsgroup { record, owner, domain, folder, is_stored })
    }

    fn reserve(&mut self, name: String) -> Option<String> {
        let numbered = (2..u32::MAX).map(|number| format!("{name}-{number}"));
        std::iter::once(name.clone()).chain(numbered).find(|name| self.taken.insert(name.clone()))
    }
}

/// Joins the domain and the levels of the folder's path, using only the characters that RFC 5536
/// §3.1.4 allows.
fn derive(domain: &str, folder: &Folder) -> String {
    let mut name = domain.to_owned();
    for level in folder.name.split('/').skip(1).map(transliterate) {
        let words = level.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '+'));
        let component = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
        name.push('.');
        name.push_str(if component.is_empty() { "folder" } else { &component });
    }
    let name: String = name.chars().take(MAX_NAME_LEN).collect();
    name.trim_end_matches('.').to_owned()
}

/// Returns a text in lower case, without accents, and with the letters of other scripts in ASCII.
fn transliterate(text: &str) -> String {
    let mut result = String::new();
    for c in search_form(text).chars() {
        match deunicode::deunicode_char(c).filter(|_| !c.is_ascii() && c.is_alphanumeric()) {
            // Some letters become punctuation, which would divide the word.
            Some(ascii) => result.extend(ascii.chars().filter(char::is_ascii_alphanumeric)),
            None => result.push(c),
        }
    }
    result.to_ascii_lowercase()
}
