//! A mapped user's entry in the external directory: its bind name, and the check that a bind
//! authenticated this entry. A name can be reassigned after the last sync, so the check compares
//! the entry's *key*, a permanent identifier such as its GUID.

use data_encoding::HEXLOWER;
use ldap3::{Ldap, Scope, SearchEntry};
use posthouse_directory::{Account, AccountOrigin, SourceKind, SourceSpec};
use posthouse_sources::{
    SourceOptions, dn,
    options::{EffectiveOptions, Field, is_uuid, parse_key},
};

use super::VerifyError;

/// The attribute that holds the `name` in Active Directory's `DOMAIN\name`.
const ACCOUNT_NAME: &str = "sAMAccountName";

/// The bind name of a mapped user, and the attributes that identify the entry after the bind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UserEntry {
    kind: SourceKind,
    /// The bind name.
    pub(crate) name: String,
    /// The entry's DN at the last sync.
    pub(super) dn: String,
    pub(super) key: Vec<u8>,
    /// The attributes that identify the entry.
    pub(super) attributes: Vec<String>,
}

/// The result of comparing a directory entry with an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EntryMatch {
    /// The entry is the account's.
    Same,
    /// The entry belongs to another user.
    Different,
    /// The account's key is not among the visible keys, which are listed here. The source's bind
    /// account may be able to see more.
    Inconclusive(Vec<Vec<u8>>),
}

impl UserEntry {
    /// Returns the entry for a mapped account, or `None` if it has no bind name.
    pub(super) fn new(
        source: &SourceSpec,
        options: SourceOptions,
        account: &Account,
    ) -> Option<Self> {
        let AccountOrigin::Mapped { key, dn, .. } = &account.origin else { return None };
        let kind = source.kind;
        let attributes = match kind {
            SourceKind::ActiveDirectory => vec![ACCOUNT_NAME.to_owned()],
            SourceKind::OpenDirectory | SourceKind::Ldap => {
                let options = EffectiveOptions::new(kind, options);
                options.attributes(Field::Key).into_iter().map(str::to_owned).collect()
            }
            SourceKind::Scim => return None,
        };
        // `name@REALM` is avoided because it could be another user's userPrincipalName, which takes
        // precedence (MS-ADTS §5.1.1.1.1).
        let plain = match kind {
            SourceKind::ActiveDirectory => account.user()?.login_names.iter().find(|name| {
                name.split_once('\\').is_some_and(|(domain, name)| {
                    !domain.is_empty() && !name.is_empty() && !name.contains('\\')
                })
            }),
            SourceKind::OpenDirectory | SourceKind::Ldap | SourceKind::Scim => None,
        };
        let name = plain.unwrap_or(dn).clone();
        let (dn, key) = (dn.clone(), key.clone());
        (!name.is_empty()).then_some(Self { kind, name, dn, key, attributes })
    }

    /// Returns the same entry with a different bind name.
    pub(super) fn with_bind_name(&self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self.clone() }
    }

    /// Returns the DN by which to address the entry. Active Directory accepts the GUID
    /// (MS-ADTS §3.1.1.3.1.2.4), which survives moves.
    pub(super) fn object_dn(&self) -> String {
        if self.kind == SourceKind::ActiveDirectory {
            return guid_dn(&self.key).unwrap_or_else(|| self.dn.clone());
        }
        self.name.clone()
    }

    /// Reads the entry as the bound user. Returns `None` if it is not visible.
    pub(super) async fn read(&self, ldap: &mut Ldap) -> Option<SearchEntry> {
        let attributes = self.attributes.clone();
        let found =
            ldap.search(&self.object_dn(), Scope::Base, "(objectClass=*)", attributes).await;
        found.ok()?.0.into_iter().next().map(SearchEntry::construct)
    }

    pub(super) fn compare(&self, returned: Option<&SearchEntry>) -> EntryMatch {
        let Some(returned) = returned else { return EntryMatch::Inconclusive(Vec::new()) };
        let values = self.attributes.iter().flat_map(|wanted| {
            let named = returned.attrs.iter().filter(|(name, _)| name.eq_ignore_ascii_case(wanted));
            named.flat_map(|(_, values)| values)
        });
        if self.kind == SourceKind::ActiveDirectory {
            let mut names = values.map(|name| name.to_lowercase());
            let is_same = match (dn::normalize(&self.name), self.name.split_once('\\')) {
                (None, Some((_, name))) => names.any(|found| found == name.to_lowercase()),
                (normal, _) => dn::normalize(&returned.dn) == normal,
            };
            return if is_same { EntryMatch::Same } else { EntryMatch::Different };
        }
        let keys: Vec<_> = values.map(|value| parse_key(self.kind, value)).collect();
        if keys.contains(&self.key) { EntryMatch::Same } else { EntryMatch::Inconclusive(keys) }
    }

    /// Returns whether `keys`, which do not include the account's key, show that an entry belongs
    /// to another user. That is assumed if one of them has the same format as the account's key,
    /// and may therefore come from the same attribute.
    pub(super) fn is_contradicted_by(&self, keys: &[Vec<u8>]) -> bool {
        keys.iter().any(|key| is_uuid(key) == is_uuid(&self.key))
    }
}

/// Returns Active Directory's `<GUID=…>` name for a key.
pub(super) fn guid_dn(key: &[u8]) -> Option<String> {
    let hex = HEXLOWER.encode(key);
    (key.len() == 16).then(|| format!("<GUID={hex}>"))
}

/// Returns the error for an account that has no name to authenticate with.
pub(super) fn no_bind_name_error(text: &str) -> VerifyError {
    VerifyError::NotSent(crate::AuthError::Disabled(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_key_of_same_format_contradicts() {
        let known_by = |key: &[u8]| UserEntry {
            kind: SourceKind::Ldap,
            name: String::new(),
            dn: String::new(),
            key: key.to_vec(),
            attributes: Vec::new(),
        };
        assert!(known_by(b"999").is_contradicted_by(&[b"1000".to_vec()]));
        assert!(known_by(&[1; 16]).is_contradicted_by(&[vec![2; 16]]));
        assert!(!known_by(&[1; 16]).is_contradicted_by(&[b"0f94fac2-1dd211b2".to_vec()]));
    }
}
