//! Sieve scripts in the directory. Each owner can have several, of which at most one is active.

use posthouse_directory::{AccountId, Change, Directory, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::moved_addresses::AnnotatedScript;

/// Maximum number of scripts per owner.
pub const MAX_SCRIPTS: usize = 32;
/// Maximum length of a script name, in bytes (RFC 5804 §1.6).
const MAX_NAME: usize = 512;
/// The name of the script that the web UI generates.
pub const WEB_UI_SCRIPT: &str = "Rules";

/// A Sieve script as the directory stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "AnnotatedScript")]
pub struct StoredScript {
    pub name: String,
    /// The source text, which is authoritative.
    pub text: String,
    /// Whether this is the owner's active script.
    pub active: bool,
}

impl Document for StoredScript {
    const SPACE: DocumentSpace = DocumentSpace::SieveScript;
    type Key = Vec<u8>;
}

impl StoredScript {
    pub fn is_valid_name(name: &str) -> bool {
        (1..=MAX_NAME).contains(&name.len()) && !name.chars().any(char::is_control)
    }

    fn key(owner: Uuid, name: &str) -> Vec<u8> {
        let hash = blake3::hash(name.as_bytes());
        [owner.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
    }

    /// Returns the directory change that stores the script.
    pub fn put(&self, owner: Uuid) -> Change {
        Change::put(Self::key(owner, &self.name), self)
    }

    /// Returns the directory change that deletes the script.
    pub fn remove(&self, owner: Uuid) -> Change {
        Change::remove::<Self>(Self::key(owner, &self.name))
    }
}

/// Returns the scripts of an account or a domain, or the administrator's for the nil UUID, sorted
/// by name. An unreadable script is omitted, which results in the implicit keep that a failing
/// script would cause (RFC 5228 §2.10.6).
pub fn scripts(directory: &Directory, owner: Uuid) -> Vec<StoredScript> {
    let stored = directory.get_prefixed::<StoredScript>(owner.as_bytes());
    let mut scripts: Vec<_> = stored.into_iter().map(|(_, script)| script).collect();
    scripts.sort_by(|a, b| a.name.cmp(&b.name));
    scripts
}

pub fn active_script(directory: &Directory, owner: Uuid) -> Option<StoredScript> {
    scripts(directory, owner).into_iter().find(|script| script.active)
}

/// Returns whether an active script applies to the user's mail: the user's own, the domain's or the
/// global one.
pub fn has_rules(directory: &Directory, user: AccountId) -> bool {
    let domain = directory.account(user).map(|account| account.domain.0);
    let owners = [Some(Uuid::nil()), domain, Some(user.0)];
    owners.into_iter().flatten().any(|owner| active_script(directory, owner).is_some())
}

/// Returns the directory change that activates one script and deactivates all others, or `None` if
/// the script does not exist. An empty name deactivates all scripts.
pub fn activate_script(directory: &Directory, owner: Uuid, name: &str) -> Option<Change> {
    let all = scripts(directory, owner);
    if !name.is_empty() && !all.iter().any(|script| script.name == name) {
        return None;
    }
    let changed = all.into_iter().filter(|script| script.active != (script.name == name));
    let changed =
        changed.map(|script| StoredScript { active: !script.active, ..script }.put(owner));
    Some(Change::All(changed.collect()))
}
