//! Scripts as the directory keeps them: several for each owner, of which one is in use.

use posthouse_directory::{AccountId, Change, Directory, Space};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Most scripts of one owner.
pub const MAX_SCRIPTS: usize = 32;
/// Longest name in bytes (RFC 5804 §1.6).
const MAX_NAME: usize = 512;
/// The one that the pages write.
pub const PAGES: &str = "Rules";

/// A script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stored {
    /// Its name.
    pub name: String,
    /// Its text, which is what counts.
    pub text: String,
    /// Whether it is in use.
    pub active: bool,
}

impl Stored {
    /// Whether a script can have this name.
    pub fn is_name(name: &str) -> bool {
        (1..=MAX_NAME).contains(&name.len()) && !name.chars().any(char::is_control)
    }

    fn key(owner: Uuid, name: &str) -> Vec<u8> {
        let hash = blake3::hash(name.as_bytes());
        [owner.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
    }

    /// The change that stores it.
    pub fn put(&self, owner: Uuid) -> Change {
        let value = serde_json::to_string(self).ok();
        Change::PutDocument { space: Space::Script, key: Self::key(owner, &self.name), value }
    }

    /// The change that removes it.
    pub fn remove(&self, owner: Uuid) -> Change {
        Change::PutDocument { space: Space::Script, key: Self::key(owner, &self.name), value: None }
    }
}

/// All scripts of an account, of a domain or (nought) of the administrator, by name.
pub fn scripts(directory: &Directory, owner: Uuid) -> Vec<Stored> {
    let documents = directory.documents(Space::Script, owner.as_bytes());
    let read = documents.iter().filter_map(|(_, text)| serde_json::from_str::<Stored>(text).ok());
    let mut scripts: Vec<Stored> = read.collect();
    scripts.sort_by(|a, b| a.name.cmp(&b.name));
    scripts
}

/// The one in use.
pub fn script_in_use(directory: &Directory, owner: Uuid) -> Option<Stored> {
    scripts(directory, owner).into_iter().find(|script| script.active)
}

/// Whether mail of this user is sorted by rules: his own, or those of his domain.
pub fn has_rules(directory: &Directory, user: AccountId) -> bool {
    let domain = directory.account(user).map(|account| account.domain.0);
    let owners = [Some(Uuid::nil()), domain, Some(user.0)];
    owners.into_iter().flatten().any(|owner| script_in_use(directory, owner).is_some())
}

/// Changes that bring one script into use, and all others out of it. An empty name: none is in use.
pub fn use_script(directory: &Directory, owner: Uuid, name: &str) -> Option<Change> {
    let all = scripts(directory, owner);
    if !name.is_empty() && !all.iter().any(|script| script.name == name) {
        return None;
    }
    let changed = all.into_iter().filter(|script| script.active != (script.name == name));
    let changed = changed.map(|script| Stored { active: !script.active, ..script }.put(owner));
    Some(Change::All(changed.collect()))
}
