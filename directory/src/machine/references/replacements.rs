//! Computes the new text of a stored address.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::once,
};

use rusqlite::Connection;

use super::owners;
use crate::{
    DomainId,
    claim::{DomainLookup, ParsedAddress, mail_key, parse_address},
    key,
    machine::{context::CommandResult, rows},
    name,
};

/// A domain and a local part.
pub(super) type LocalAddress = (DomainId, String);

/// The addresses and domain names that one command replaces.
pub(super) struct Replacements<'a> {
    db: &'a Connection,
    /// The new addresses, by the claim key of the old ones.
    moved: BTreeMap<String, LocalAddress>,
    released_domain_names: BTreeMap<String, DomainId>,
    /// The names of all aliases, in the form of claim keys.
    aliases: BTreeSet<String>,
    separator: String,
}

/// References were written before the command, so a released name still denotes its former domain.
impl DomainLookup for Replacements<'_> {
    fn domain_by_name(&self, name: &str) -> Option<DomainId> {
        self.released_domain_names.get(name).copied().or_else(|| self.db.domain_by_name(name))
    }
}

impl<'a> Replacements<'a> {
    pub(super) fn new(
        db: &'a Connection,
        moved: BTreeMap<String, LocalAddress>,
        released_domain_names: BTreeMap<String, DomainId>,
    ) -> CommandResult<Self> {
        let aliases =
            rows::aliases(db)?.iter().map(|one| mail_key(one.domain, &one.name)).collect();
        let separator: String = rows::setting_value(db, key::SUBADDRESS_SEPARATOR)?;
        Ok(Self { db, moved, released_domain_names, aliases, separator })
    }

    /// Parses a local address, or a name in the domain `home`.
    pub(super) fn parse(&self, text: &str, home: Option<DomainId>) -> Option<LocalAddress> {
        if home.is_none() && !text.contains('@') {
            return None;
        }
        match parse_address(text, home.unwrap_or_default(), self)? {
            ParsedAddress::Local(domain, local) => Some((domain, local)),
            ParsedAddress::External(_) => None,
        }
    }

    pub(super) fn has_released_domain(&self, text: &str) -> bool {
        name::split(text).is_some_and(|(_, host)| self.released_domain_names.contains_key(&host))
    }

    /// Returns the new text of an address, or of a name in the domain `home`, if it must change.
    pub(super) fn get(&self, text: &str, home: Option<DomainId>) -> CommandResult<Option<String>> {
        let Some(old) = self.parse(text, home) else { return Ok(None) };
        let (domain, local) = match self.moved_address(old.0, &old.1)? {
            Some(new) => new,
            None if self.has_released_domain(text) => old,
            None => return Ok(None),
        };
        if !text.contains('@') && home == Some(domain) && name::local(&local).is_some() {
            return Ok(Some(local));
        }
        Ok(rows::domain(self.db, domain)?.map(|domain| format!("{local}@{}", domain.name)))
    }

    /// Follows an address or a subaddress. The detail is kept if the local part has room for it.
    fn moved_address(&self, domain: DomainId, local: &str) -> CommandResult<Option<LocalAddress>> {
        for base in once(local).chain(name::subaddress_bases(local, &self.separator)) {
            let key = mail_key(domain, base);
            if let Some((domain, new)) = self.moved.get(&key) {
                let detailed = local.replacen(base, new, 1);
                let fits = detailed.len() <= name::MAX_LOCAL_PART_LEN;
                return Ok(Some((*domain, if fits { detailed } else { new.clone() })));
            }
            if self.aliases.contains(&key) || !owners(self.db, &key)?.is_empty() {
                break;
            }
        }
        Ok(None)
    }
}
