//! Determines what the directory knows about the author of a message.

use posthouse_directory::PersonQuery;
use posthouse_filter::{lessons, rating::Known};
use posthouse_mime::{MailAddress, decode_words};

use crate::serve::Context;

/// Display names that match more entries than this are not looked up.
const MAX_EFFORT: usize = 2_000;
/// Shorter display names are too common to indicate impersonation.
const LEAST_NAME: usize = 5;

/// Formats an address as `local@domain` in lower case.
pub(super) fn written(address: &MailAddress) -> Option<String> {
    Some(format!("{}@{}", address.mailbox.as_deref()?, address.host.as_deref()?).to_lowercase())
}

/// Returns whether an address is in `domain` or one of its subdomains.
pub(super) fn is_below(address: &str, domain: &str) -> bool {
    let host = address.rsplit_once('@').map_or(address, |(_, host)| host).to_lowercase();
    let rest = host.strip_suffix(&domain.to_lowercase()).map(str::to_owned);
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl Context {
    pub(super) fn known(&self, from: &[MailAddress]) -> Known {
        let is_ours = |one: &MailAddress| {
            let host = one.host.as_deref().map(|host| host.trim_end_matches('.'));
            host.is_some_and(|host| self.directory.domain_named(host).is_some())
        };
        let first = from.first();
        let address = first.and_then(written).unwrap_or_default();
        let outside = first.is_some_and(|one| !is_ours(one));
        Known {
            is_known: outside
                && (lessons::is_known(&self.directory, &address) || self.is_contact(&address)),
            is_named_like_colleague: outside
                && first.is_some_and(|one| self.is_colleague(one, &address)),
            is_ours: from.iter().any(is_ours),
            ..Known::default()
        }
    }

    fn is_contact(&self, address: &str) -> bool {
        let query = PersonQuery { addresses: vec![address.to_owned()], ..PersonQuery::default() };
        let mut found = false;
        self.directory.people(&query, &mut |_, _| {
            found = true;
            false
        });
        found
    }

    /// Returns whether the display name is that of a person in the directory while the address is
    /// not a known one.
    fn is_colleague(&self, from: &MailAddress, address: &str) -> bool {
        let name = decode_words(from.name.as_deref().unwrap_or_default()).trim().to_lowercase();
        if name.chars().count() < LEAST_NAME || !name.contains(' ') || self.is_contact(address) {
            return false;
        }
        let query = PersonQuery { contains_any: vec![name.clone()], ..PersonQuery::default() };
        if self.directory.effort(&query) > MAX_EFFORT {
            return false;
        }
        let mut found = false;
        self.directory.people(&query, &mut |_, account| {
            found |= account.display_name.to_lowercase() == name;
            !found
        });
        found
    }
}
