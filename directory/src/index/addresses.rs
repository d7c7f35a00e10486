//! Builds the fully qualified addresses of an account.

use super::Index;
use crate::{
    Account, AccountKind,
    claim::{ParsedAddress, is_mapped, parse_address},
    name,
};

/// Returns all addresses of an account, with the primary address first.
pub(super) fn qualified_addresses(account: &Account, index: &Index) -> Vec<String> {
    let Some(domain) = index.domain(account.domain) else { return Default::default() };
    let mut all: Vec<String> = Vec::new();
    let mut add = |address: String| {
        if !all.contains(&address) {
            all.push(address);
        }
    };
    for address in &account.addresses {
        match parse_address(address, account.domain, index) {
            Some(ParsedAddress::Local(_, local)) if !address.contains('@') => {
                add(format!("{local}@{}", domain.name));
            }
            Some(_) => add(address.clone()),
            None => {}
        }
    }
    let is_without_mailbox = account.addresses.is_empty()
        && index.source_attributes(account.id).is_some_and(|one| one.without_mailbox);
    let has_name_address = match account.kind {
        AccountKind::User(_) if is_mapped(account) => {
            let is_valid = name::local(&account.name).is_some();
            let is_taken = index.is_assigned(account.domain, &account.name)
                || index.is_name_withheld(account.id);
            is_valid && !is_without_mailbox && !is_taken
        }
        AccountKind::User(_) => name::local(&account.name).is_some() && !is_without_mailbox,
        AccountKind::Alias(_) => !name::is_wildcard(&account.name),
        AccountKind::Group(_) | AccountKind::Contact(_) | AccountKind::Resource(_) => false,
    };
    if has_name_address {
        add(format!("{}@{}", account.name, domain.name));
    }
    if let Some(position) = chosen_primary(account, &all, index) {
        all[..=position].rotate_right(1);
    }
    all
}

/// Returns the position in `all` of the address that [`crate::Addressing`] makes primary.
fn chosen_primary(account: &Account, all: &[String], index: &Index) -> Option<usize> {
    let extra = index.extra_addresses_of(account.id);
    let candidates = index.addressing(account.id)?.primary_candidates(account, extra);
    candidates.into_iter().map(Some).find_map(|wanted| {
        all.iter().position(|one| index.hosted_address(one, account.domain) == wanted)
    })
}
