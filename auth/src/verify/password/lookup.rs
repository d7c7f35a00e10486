//! Lookups that answer two questions after a user's bind: which entry was authenticated, and where
//! an entry has moved. They run as the source's bind account.
//!
//! The first is needed because users may be able to read less of their own entry than the bind
//! account can. The second is needed because renaming a subtree does not modify the entries in it.

use std::time::Duration;

use ldap3::{Ldap, Scope, SearchEntry, ldap_escape};
use posthouse_directory::{Account, SourceKind, SourceSpec};
use posthouse_sources::{SourceError, UnboundConnection, dn, options::format_key};
use tokio::time::{Instant, timeout_at};

use super::{
    DirectoryAuthError, ExternalDirectories, VerifyError,
    controllers::Attempt,
    directories::source_options,
    entry::{EntryMatch, UserEntry, no_bind_name_error},
};
use crate::{AuthError, machine_account::bind_password};

/// How long a confirmed entry is trusted without another lookup.
const CONFIRMATION_TTL: Duration = Duration::from_secs(3_600);

/// Returns the account's entry with its most recently known bind name.
pub(super) fn user_entry(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
) -> Result<UserEntry, VerifyError> {
    let entry = UserEntry::new(source, source_options(&directories.ctx, source)?, account);
    let entry = entry.ok_or_else(|| no_bind_name_error("it has no bind name"))?;
    let mut moved = directories.entry_cache.moved.lock();
    match moved.get(&account.id) {
        Some((before, current)) if *before == entry.name => Ok(entry.with_bind_name(current)),
        // A sync has changed the entry's name since the move was cached, so the cached name is
        // obsolete.
        Some(_) => {
            moved.remove(&account.id);
            Ok(entry)
        }
        None => Ok(entry),
    }
}

/// Confirms that a successful bind authenticated the account's own entry. `visible` is the entry as
/// the user could read it.
pub(super) async fn confirm_identity(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    (entry, visible): (&UserEntry, Option<&SearchEntry>),
    deadline: Instant,
) -> Result<(), VerifyError> {
    let mismatch = || Err(VerifyError::Rejected(DirectoryAuthError::NameOfAnother.into()));
    let visible = match entry.compare(visible) {
        EntryMatch::Same => return Ok(()),
        EntryMatch::Different => return mismatch(),
        EntryMatch::Inconclusive(keys) => keys,
    };
    if directories
        .entry_cache
        .confirmed_until(account.id, entry, &visible)
        .is_some_and(|until| until > directories.ctx.now())
    {
        return Ok(());
    }
    let lookup = async {
        let Some(mut ldap) = connect(directories, source, deadline).await? else {
            return Ok(None);
        };
        Ok(entry.read(&mut ldap).await)
    };
    let returned = timeout_at(deadline, lookup).await.unwrap_or_else(|_| Err(timeout_error()));
    // Active Directory lets every user read their own entry, so a user who could not read this
    // entry there is presumed to be a different user.
    let contradicted =
        source.kind == SourceKind::ActiveDirectory || entry.is_contradicted_by(&visible);
    let is_same = match returned {
        Ok(Some(returned)) => match entry.compare(Some(&returned)) {
            EntryMatch::Same => true,
            EntryMatch::Different => false,
            // The bind account may see a different type of key from the one with which the account
            // was imported, so a missing key alone does not prove a mismatch.
            EntryMatch::Inconclusive(keys) => !contradicted && !entry.is_contradicted_by(&keys),
        },
        Err(error) if contradicted => return Err(error),
        // The lookup failed or found nothing, so the result depends only on the keys that the user
        // could see.
        Ok(None) | Err(_) => !contradicted,
    };
    if !is_same {
        return mismatch();
    }
    let until = directories.ctx.now().after(CONFIRMATION_TTL);
    let confirmed = (entry.name.clone(), visible, until);
    directories.entry_cache.confirmed.lock().insert(account.id, confirmed);
    Ok(())
}

/// Returns the entry with its new bind name if it has been moved or renamed. Returns `None` if the
/// rejection stands and no further attempt is to be made.
pub(super) async fn find_moved_entry(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    (entry, refused): (&UserEntry, &AuthError),
    deadline: Instant,
) -> Option<UserEntry> {
    let lookup = async {
        let mut ldap = connect(directories, source, deadline).await.ok()??;
        let returned = entry.read(&mut ldap).await;
        let is_unmoved = entry.compare(returned.as_ref()) == EntryMatch::Same;
        if source.kind == SourceKind::ActiveDirectory {
            // If the entry has not moved but the directory does not recognise its bind name, the
            // directory uses a different name for the domain. The bind is then retried with the DN.
            let is_known = *refused != DirectoryAuthError::Gone.into();
            return returned.filter(|_| !(is_unmoved && is_known)).map(|returned| returned.dn);
        }
        if is_unmoved { None } else { search(directories, source, &mut ldap, entry).await }
    };
    let name = timeout_at(deadline, lookup).await.ok()??;
    if name == entry.name {
        return None;
    }
    let before =
        UserEntry::new(source, source_options(&directories.ctx, source).ok()?, account)?.name;
    directories.entry_cache.moved.lock().insert(account.id, (before, name.clone()));
    Some(entry.with_bind_name(&name))
}

/// Searches the source's bases for an entry by its key, and returns its DN.
async fn search(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    ldap: &mut Ldap,
    entry: &UserEntry,
) -> Option<String> {
    let mut bases = source_options(&directories.ctx, source).ok()?.bases;
    if bases.is_empty() && !source.base.trim().is_empty() {
        bases.push(source.base.trim().to_owned());
    }
    if bases.is_empty() {
        let root = read(ldap, "", &["namingContexts"]).await?;
        let contexts = root.attrs.into_values().flatten();
        bases = contexts.filter(|context| dn::is_in_subtree(&entry.dn, context)).collect();
    }
    let key = ldap_escape(format_key(source.kind, &entry.key)).into_owned();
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

/// Returns a connection that is bound as the source's bind account. Returns `None` if that
/// account's password is not available.
pub(super) async fn connect(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    deadline: Instant,
) -> Result<Option<Ldap>, VerifyError> {
    let attempt = |mut connection: UnboundConnection| async move {
        match bind_as_source(directories, source, &mut connection).await {
            Ok(bound) => Attempt::Final(Ok(bound)),
            Err(error) => {
                let cause = format!("the bind account cannot authenticate: {error}");
                match error.should_fail_over_for(&source.bind_name) {
                    true => Attempt::Undecided(VerifyError::Unreachable(cause)),
                    false => Attempt::Final(Err(VerifyError::misconfigured(cause))),
                }
            }
        }
    };
    directories.controllers.ask_ldap(source, deadline, attempt).await
}

/// Binds as the source's bind account. Returns `None` if its password is not available.
pub(super) async fn bind_as_source(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    connection: &mut UnboundConnection,
) -> Result<Option<Ldap>, SourceError> {
    let Some(password) = bind_password(&directories.ctx, source) else { return Ok(None) };
    let bind = connection.bind(&source.bind_name, &password);
    let bound = directories.ctx.unless_refused(source, bind).await;
    Ok(Some(bound?.ldap))
}

fn timeout_error() -> VerifyError {
    VerifyError::Unreachable("the directory did not respond in time".to_owned())
}
