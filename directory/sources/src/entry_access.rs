//! What an entry says about its user's access, whether or not the entry is in scope.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::PasswordSet;

use crate::{
    ad::LdapEntry,
    attributes,
    options::{EffectiveOptions, Field, expiry, parse_generalized_time},
};

/// The entries that a lookup has found, by key.
pub(crate) type FoundEntries = HashMap<Vec<u8>, EntryAccess>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryAccess {
    pub(crate) is_disabled: bool,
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
