//! Lookups as the source's bind account that resolve what a user's bind leaves open: which entry
//! was authenticated, and where an entry has moved.
//!
//! Users may be able to read less of their own entry than that account can, and renaming a subtree
//! does not modify the entries in it.

use std::{collections::HashMap, time::Duration};

use ldap3::{Ldap, Scope, SearchEntry, ldap_escape};
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, SourceId, SourceKind, SourceSpec};
use posthouse_sources::{dn, options::key_text};
use tokio::{
    sync::SemaphorePermit,
    time::{Instant, timeout_at},
};
use zeroize::Zeroizing;

use super::{
    Directories, DirectoryRefusal, Unproven,
    answer::verdict,
    entry::{Entry, Whose, nameless},
    mapped::options_of,
};
use crate::Reason;

/// How long a confirmed entry is trusted without another lookup.
const RECOGNIZED_FOR: Duration = Duration::from_secs(3_600);
/// How long a rejected password of a source's bind account is not retried.
const REFUSED_FOR: Duration = Duration::from_secs(300);
/// The maximum number of cached entries.
const MAX_REMEMBERED: usize = 65_536;

/// The bind name of a confirmed entry, the keys visible to the user, and the expiry time.
type Recognized = (String, Vec<Vec<u8>>, Timestamp);

/// An in-memory cache of lookup results, which is rebuilt after a restart.
#[derive(Default)]
pub(crate) struct Places {
    recognized: Mutex<HashMap<AccountId, Recognized>>,
    /// For each moved entry, its bind name at the last sync and its current name.
    moved: Mutex<HashMap<AccountId, (String, String)>>,
    /// The encrypted bind passwords that were rejected, and until when they are not retried. This
    /// prevents unauthenticated clients from getting the bind account locked.
    refused: Mutex<HashMap<SourceId, (Vec<u8>, Timestamp)>>,
}

fn remember<T>(map: &Mutex<HashMap<AccountId, T>>, account: AccountId, value: T) {
    let mut map = map.lock();
    if map.len() >= MAX_REMEMBERED {
        map.clear();
    }
    map.insert(account, value);
}

impl Places {
    fn recognizes(
        &self,
        account: AccountId,
        entry: &Entry,
        shown: &[Vec<u8>],
    ) -> Option<Timestamp> {
        let recognized = self.recognized.lock();
        let (name, keys, until) = recognized.get(&account)?;
        (*name == entry.name && keys == shown).then_some(*until)
    }
}

/// Returns the account's entry with its most recently known bind name.
pub(super) fn entry_of(
    directories: &Directories,
    source: &SourceSpec,
    account: &Account,
) -> Result<Entry, Unproven> {
    let entry = Entry::of(source, options_of(&directories.ground, source)?, account);
    let entry = entry.ok_or_else(|| nameless("no name to bind as"))?;
    let mut moved = directories.places.moved.lock();
    match moved.get(&account.id) {
        Some((before, present)) if *before == entry.name => Ok(entry.at(present)),
        // The directory has been synced since the move was cached.
        Some(_) => {
            moved.remove(&account.id);
            Ok(entry)
        }
        None => Ok(entry),
    }
}

/// Confirms that a successful bind authenticated the account's own entry. `visible` is the entry as
/// the user could read it.
pub(super) async fn confirm(
    directories: &Directories,
    source: &SourceSpec,
    account: &Account,
    (entry, shown): (&Entry, Option<&SearchEntry>),
    deadline: Instant,
) -> Result<(), Unproven> {
    let another = || Err(Unproven::Answered(DirectoryRefusal::NameOfAnother.into()));
    let shown = match entry.judge(shown) {
        Whose::His => return Ok(()),
        Whose::Another => return another(),
        Whose::Open(keys) => keys,
    };
    if directories
        .places
        .recognizes(account.id, entry, &shown)
        .is_some_and(|until| until > directories.ground.now())
    {
        return Ok(());
    }
    let look = async {
        let Some((_place, mut ldap)) = connect(directories, source, deadline).await? else {
            return Ok(None);
        };
        Ok(entry.read(&mut ldap).await)
    };
    let seen = timeout_at(deadline, look).await.unwrap_or_else(|_| Err(late()));
    // Active Directory lets every user read their own entry, so an invisible entry belongs to
    // another user.
    let contradicted =
        source.kind == SourceKind::ActiveDirectory || entry.is_contradicted_by(&shown);
    let is_his = match seen {
        Ok(Some(seen)) => match entry.judge(Some(&seen)) {
            Whose::His => true,
            Whose::Another => false,
            // The bind account may see a different type of key from the one with which the account
            // was imported.
            Whose::Open(keys) => !contradicted && !entry.is_contradicted_by(&keys),
        },
        Err(unproven) if contradicted => return Err(unproven),
        // Nothing was found, so only the keys visible to the user decide.
        Ok(None) | Err(_) => !contradicted,
    };
    if !is_his {
        return another();
    }
    let until = directories.ground.now().after(RECOGNIZED_FOR);
    remember(&directories.places.recognized, account.id, (entry.name.clone(), shown, until));
    Ok(())
}

/// Returns the entry with its new bind name if it has been moved or renamed. Returns `None` if the
/// rejection stands and no further attempt is to be made.
pub(super) async fn look_for(
    directories: &Directories,
    source: &SourceSpec,
    account: &Account,
    (entry, refused): (&Entry, &Reason),
    deadline: Instant,
) -> Option<Entry> {
    let look = async {
        let (_place, mut ldap) = connect(directories, source, deadline).await.ok()??;
        let seen = entry.read(&mut ldap).await;
        let is_there = entry.judge(seen.as_ref()) == Whose::His;
        if source.kind == SourceKind::ActiveDirectory {
            // If the name is the entry's but the directory does not know it, the domain has a
            // different name there, so the DN is used.
            let is_known = *refused != DirectoryRefusal::Gone.into();
            return seen.filter(|_| !(is_there && is_known)).map(|seen| seen.dn);
        }
        if is_there { None } else { search(directories, source, &mut ldap, entry).await }
    };
    let name = timeout_at(deadline, look).await.ok()??;
    if name == entry.name {
        return None;
    }
    let before = Entry::of(source, options_of(&directories.ground, source).ok()?, account)?.name;
    remember(&directories.places.moved, account.id, (before, name.clone()));
    Some(entry.at(&name))
}

/// Searches the source's bases for an entry by its key, and returns its DN.
async fn search(
    directories: &Directories,
    source: &SourceSpec,
    ldap: &mut Ldap,
    entry: &Entry,
) -> Option<String> {
    let mut bases = options_of(&directories.ground, source).ok()?.bases;
    if bases.is_empty() && !source.base.trim().is_empty() {
        bases.push(source.base.trim().to_owned());
    }
    if bases.is_empty() {
        let root = read(ldap, "", &["namingContexts"]).await?;
        let contexts = root.attrs.into_values().flatten();
        bases = contexts.filter(|context| dn::is_below(&entry.dn, context)).collect();
    }
    let key = ldap_escape(key_text(source.kind, &entry.key)).into_owned();
    let one = |name: &String| format!("({name}={key})");
    let filter = format!("(|{})", entry.attributes.iter().map(one).collect::<String>());
    for base in bases {
        let found = ldap.search(&base, Scope::Subtree, &filter, vec!["1.1"]).await;
        if let Some(found) = found.ok().and_then(|found| found.0.into_iter().next()) {
            return Some(SearchEntry::construct(found).dn);
        }
    }
    None
}

/// Reads the visible attributes of one entry.
pub(super) async fn read(ldap: &mut Ldap, dn: &str, attributes: &[&str]) -> Option<SearchEntry> {
    let found = ldap.search(dn, Scope::Base, "(objectClass=*)", attributes.to_vec()).await.ok()?;
    found.0.into_iter().next().map(SearchEntry::construct)
}

/// Returns a permit and a connection that is bound as the source's bind account. Returns `None` if
/// that account's password is not available.
pub(super) async fn connect<'a>(
    directories: &'a Directories,
    source: &SourceSpec,
    deadline: Instant,
) -> Result<Option<(SemaphorePermit<'a>, Ldap)>, Unproven> {
    let (place, mut ldap) = directories.binder.connection(source, deadline).await?;
    Ok(sign_on(directories, source, &mut ldap).await?.then_some((place, ldap)))
}

/// Binds as the source's bind account. Returns `false` if its password is not available.
pub(super) async fn sign_on(
    directories: &Directories,
    source: &SourceSpec,
    ldap: &mut Ldap,
) -> Result<bool, Unproven> {
    let secret = directories.ground.vault.unseal(SourceSpec::SECRET_CONTEXT, &source.bind_secret);
    let secret = secret.and_then(|secret| String::from_utf8(secret.to_vec()).ok());
    let secret = Zeroizing::new(secret.unwrap_or_default());
    if secret.is_empty() {
        return Ok(false);
    }
    let (now, refused) = (directories.ground.now(), &directories.places.refused);
    let known = refused.lock().get(&source.id).cloned();
    if known.is_some_and(|(secret, until)| secret == source.bind_secret && until > now) {
        return Err(Unproven::misconfigured("the password of the source's account was refused"));
    }
    let answer = ldap.simple_bind(&source.bind_name, &secret).await;
    let answer = answer.map_err(|error| Unproven::NotReached(error.to_string()))?;
    verdict(&answer).map_err(|reason| {
        if reason.is_guess() {
            refused.lock().insert(source.id, (source.bind_secret.clone(), now.after(REFUSED_FOR)));
        }
        Unproven::misconfigured(format!("the source's account cannot sign on: {reason}"))
    })?;
    Ok(true)
}

fn late() -> Unproven {
    Unproven::NotReached("the directory did not answer in time".to_owned())
}
