//! What an entry says about its user's access, whether or not the entry is in scope.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::PasswordSet;

use crate::{
    SourceError,
    ad::{self, LdapEntry},
    attributes,
    options::{EffectiveOptions, Field, expiry, parse_generalized_time},
    reader::SourceReader,
};

/// The entries that a lookup has found, by key.
pub(crate) type FoundEntries = HashMap<Vec<u8>, EntryAccess>;
/// The result of [`look_up_users`] for each key. It is `None` if the entry was not found.
pub(crate) type Lookups = HashMap<Vec<u8>, Option<EntryAccess>>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryAccess {
    pub(crate) is_disabled: bool,
    pub(crate) is_state_unreadable: bool,
    pub(crate) expires: Option<Timestamp>,
    pub(crate) password_set: Option<PasswordSet>,
    /// The time of the entry's last change, according to the server.
    pub(crate) changed: Option<Timestamp>,
}

impl EntryAccess {
    pub(crate) fn new(entry: &LdapEntry, options: &EffectiveOptions) -> Self {
        let time = |name| parse_generalized_time(entry.text(name)).map(Timestamp);
        Self {
            is_disabled: attributes::matches_rule(entry, options, Field::Disabled),
            is_state_unreadable: ad::is_unreadable(entry, options),
            expires: expiry(entry, &options.attributes(Field::Expires)),
            password_set: password_set(entry),
            changed: time("whenchanged").or_else(|| time("modifytimestamp")),
        }
    }

    pub(crate) fn is_shut_out(&self, now: Timestamp) -> bool {
        self.is_disabled || self.expires.is_some_and(|expires| expires <= now)
    }
}

/// Reads Active Directory's `pwdLastSet`, or `pwdChangedTime` of an LDAP password policy.
pub(crate) fn password_set(entry: &LdapEntry) -> Option<PasswordSet> {
    match entry.number("pwdlastset") {
        Some(0) => Some(PasswordSet::MustChange),
        _ => expiry(entry, &["pwdLastSet:filetime", "pwdChangedTime"]).map(PasswordSet::At),
    }
}

/// Looks up users, to learn whether the directory still admits them. A user whose state cannot be
/// read counts as not found, and never as enabled.
pub(crate) async fn look_up_users(
    reader: &mut SourceReader,
    missing: Vec<Vec<u8>>,
) -> Result<Lookups, SourceError> {
    let keys: Vec<&[u8]> = missing.iter().map(Vec::as_slice).collect();
    let mut found = match reader.look_up(&keys).await {
        // A bind account that is confined to the search base gets this answer every time.
        Err(error @ (SourceError::NoSuchBase(_) | SourceError::Refused { .. })) => {
            tracing::warn!(target: "warning", %error, "cannot look up the missing users");
            FoundEntries::new()
        }
        found => found?,
    };
    let with_result = |key: Vec<u8>| {
        let access = found.remove(&key).filter(|one| one.is_disabled || !one.is_state_unreadable);
        (key, access)
    };
    Ok(missing.into_iter().map(with_result).collect())
}
