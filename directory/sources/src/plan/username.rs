//! Chooses the username of a synchronised user. A username is also the local part of an address,
//! whereas a directory allows spaces, apostrophes and non-ASCII letters in login names.

use posthouse_directory::{Account, name};

use super::{AccountBuilder, PlanConfig};
use crate::mapped::{MappedEntry, MappedUser};

impl AccountBuilder<'_> {
    /// Returns the login name if it is a valid username. Otherwise returns the first usable one of
    /// the local parts of the hosted addresses, the prefix of the UPN and the transliterated login
    /// name. If none is usable, the login name is returned, and the directory reports the conflict.
    pub(super) fn username(
        &self,
        user: &MappedUser,
        entry: &MappedEntry,
        before: Option<&Account>,
    ) -> String {
        if let Some(valid) = name::local(&user.account_name) {
            return valid;
        }
        // Another user's login name is never chosen. A user who had the name first keeps it,
        // because losing it would disable a mailbox that is in use.
        let is_available = |candidate: &String| {
            before.is_some_and(|before| before.name == *candidate)
                || !self.login_owners.belongs_to_another(candidate, &entry.key)
        };
        let usable = candidates(self.config, user, entry).into_iter().find(is_available);
        usable.unwrap_or_else(|| user.account_name.clone())
    }
}

/// Returns the usernames that can replace an invalid login name, the preferred one first.
pub(super) fn candidates(
    config: &PlanConfig,
    user: &MappedUser,
    entry: &MappedEntry,
) -> Vec<String> {
    let addresses = entry.addresses.iter().filter_map(|address| address.rsplit_once('@'));
    let hosted = addresses.filter(|(_, domain)| config.mail_domains.contains(*domain));
    hosted
        .chain(user.principal_name.rsplit_once('@'))
        .filter_map(|(local, _)| name::local(local))
        .chain(transliterate(&user.account_name))
        .collect()
}

/// Removes accents and apostrophes, and joins the words with dots. Returns `None` if the name has
/// letters without an ASCII form, because omitting them would produce an unrecognisable name.
fn transliterate(login: &str) -> Option<String> {
    let plain = name::search_form(login).replace(['\'', '’'], "");
    let is_separator = |c: char| c.is_ascii() && !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let words: Vec<&str> = plain.split(is_separator).filter(|word| !word.is_empty()).collect();
    name::local(&words.join("."))
}
