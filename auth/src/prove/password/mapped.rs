//! Verifies the passwords of mapped users against their external directory.

use std::sync::Arc;

use posthouse_directory::{Account, Origin, SourceKind, SourceSpec, Space, key};
use posthouse_sources::SourceOptions;
use tokio::time::Instant;

use crate::{
    Reason,
    ground::Ground,
    prove::{
        kerberos::{self, principal},
        password::{
            Directories, DirectoryRefusal, entry::nameless, reader, text::Password,
            unproven::Unproven,
        },
    },
};

/// Verifies a password with a single attempt at the account's source, so that a typo counts only
/// once there. A second attempt is made only if the entry has been moved or renamed.
pub(crate) async fn verify(
    directories: &Directories,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> Result<(), Unproven> {
    let source = source_of(&directories.ground, account)
        .ok_or_else(|| Unproven::misconfigured("the account's source was removed"))?;
    // A generic LDAP directory need not have a Kerberos realm.
    let has_realm = source.kind != SourceKind::Ldap;
    if has_realm && directories.ground.people.flag(key::PASSWORD_BY_KERBEROS) {
        return by_kerberos(directories, account, password, deadline).await;
    }
    let entry = reader::entry_of(directories, &source, account)?;
    let sent = password.as_sent();
    let refused = match directories.binder.bind(&source, &entry, sent, deadline).await {
        Ok(shown) => {
            let seen = (&entry, shown.as_ref());
            return reader::confirm(directories, &source, account, seen, deadline).await;
        }
        Err(Unproven::Answered(reason)) if is_of_the_name(&reason) => reason,
        Err(unproven) => return Err(unproven),
    };
    let seen = (&entry, &refused);
    match reader::look_for(directories, &source, account, seen, deadline).await {
        // The entry was found by its key, so it is the right one, and the first attempt did not
        // count against it.
        Some(present) => {
            directories.binder.bind(&source, &present, sent, deadline).await.map(|_| ())
        }
        None => Err(Unproven::Answered(refused)),
    }
}

/// Returns whether the error could be caused by a stale bind name. Most directories report an
/// unknown name in the same way as a wrong password.
fn is_of_the_name(reason: &Reason) -> bool {
    matches!(reason, Reason::WrongPassword | Reason::Directory(DirectoryRefusal::Gone))
}

/// Returns the options that an administrator has configured for a source.
pub(crate) fn options_of(ground: &Ground, source: &SourceSpec) -> Result<SourceOptions, Unproven> {
    match ground.people.document(Space::SourceOptions, source.id.0.as_bytes()) {
        None => Ok(SourceOptions::default()),
        Some(text) => serde_json::from_str(&text)
            .map_err(|e| Unproven::misconfigured(format!("the mapping of the source: {e}"))),
    }
}

pub(crate) fn source_of(ground: &Ground, account: &Account) -> Option<Arc<SourceSpec>> {
    let Origin::Mapped { source, .. } = &account.origin else { return None };
    ground.people.sources().into_iter().find(|spec| spec.id == *source)
}

/// Returns the account's first principal, which corresponds to its login name.
pub(super) fn principal_of(account: &Account) -> Option<&str> {
    account.user()?.principals.first().map(String::as_str)
}

/// Obtains a ticket for a local service with the password and verifies it with the keytab. A
/// spoofed KDC cannot produce such a ticket.
async fn by_kerberos(
    directories: &Directories,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> Result<(), Unproven> {
    let acceptor = directories
        .keytabs
        .acceptor()
        .ok_or_else(|| Unproven::misconfigured("there is no keytab to prove with"))?;
    let name = principal_of(account).ok_or_else(|| nameless("no Kerberos principal"))?.to_owned();
    let password = password.clone();
    let prove = move || match kerberos::prove_password(&name, password.as_sent(), acceptor) {
        // Some KDCs report expiry without checking the password.
        Err(expired @ Unproven::Answered(Reason::PasswordExpired)) => {
            kerberos::kpasswd::prove_old(&name, password.as_sent())?;
            Err(expired)
        }
        proven => proven,
    };
    let work = directories.kdc.run(prove);
    let proven = tokio::time::timeout_at(deadline, work)
        .await
        .map_err(|_| Unproven::Unheard("no KDC answered in time".to_owned()))?
        .map_err(|_| Unproven::NotAsked(Reason::Busy))??;
    let proven =
        principal::account(&*directories.ground.people, &proven).map_err(Unproven::Answered)?;
    let same = proven.id == account.id;
    if same { Ok(()) } else { Err(Unproven::Answered(Reason::WrongPassword)) }
}
