//! Stored Sieve scripts. Each owner can have several, of which at most one is active. Those of users
//! are in their mailboxes, and those of administrators in the directory.

use posthouse_directory::{Change, Directory, Document, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_store::CallResult;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::moved_addresses::AnnotatedScript;

/// Maximum number of scripts per owner.
pub const MAX_SCRIPTS: usize = 32;
/// Maximum length of a script name, in bytes (RFC 5804 §1.6).
const MAX_NAME: usize = 512;
/// The name of the script that the web UI generates.
pub const WEB_UI_SCRIPT: &str = "Rules";

/// A Sieve script as it is stored.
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

    /// Returns the change that stores the script.
    pub fn put(&self, owner: Uuid) -> Change {
        Change::put(Self::key(owner, &self.name), self)
    }

    /// Returns the change that deletes the script.
    pub fn remove(&self, owner: Uuid) -> Change {
        Change::remove::<Self>(Self::key(owner, &self.name))
    }
}

/// An unreadable script is omitted, which results in the implicit keep that a failing script would
/// cause (RFC 5228 §2.10.6).
fn by_name(stored: Vec<(Vec<u8>, StoredScript)>) -> Vec<StoredScript> {
    let mut scripts: Vec<_> = stored.into_iter().map(|(_, script)| script).collect();
    scripts.sort_by(|a, b| a.name.cmp(&b.name));
    scripts
}

/// Returns the scripts of a user, sorted by name.
pub async fn user_scripts(documents: MailboxDocuments<'_>) -> CallResult<Vec<StoredScript>> {
    Ok(by_name(documents.load(StoredScript::SPACE).await?.get_all()))
}

/// Returns the scripts of a domain, or the global ones for the nil UUID, sorted by name.
pub fn admin_scripts(directory: &Directory, owner: Uuid) -> Vec<StoredScript> {
    by_name(directory.get_prefixed(owner.as_bytes()))
}

pub fn active_script(scripts: &[StoredScript]) -> Option<&StoredScript> {
    scripts.iter().find(|script| script.active)
}

/// Returns whether an active script applies to the user's mail: the user's own, the domain's or the
/// global one.
pub async fn has_rules(directory: &Directory, user: MailboxDocuments<'_>) -> CallResult<bool> {
    let domain = directory.account(user.owner()).map(|account| account.domain.0);
    let mut administrators = [Some(Uuid::nil()), domain].into_iter().flatten();
    if administrators.any(|owner| active_script(&admin_scripts(directory, owner)).is_some()) {
        return Ok(true);
    }
    let own = user.load_cached(StoredScript::SPACE).await?.get_all::<StoredScript>();
    Ok(own.iter().any(|(_, script)| script.active))
}

/// Returns the change that activates one of the owner's scripts and deactivates all others, or
/// `None` if the script does not exist. An empty name deactivates all scripts.
pub fn activate_script(owner: Uuid, all: Vec<StoredScript>, name: &str) -> Option<Change> {
    if !name.is_empty() && !all.iter().any(|script| script.name == name) {
        return None;
    }
    let changed = all.into_iter().filter(|script| script.active != (script.name == name));
    let changed =
        changed.map(|script| StoredScript { active: !script.active, ..script }.put(owner));
    Some(Change::All(changed.collect()))
}
