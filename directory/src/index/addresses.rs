//! Builds the fully qualified addresses of an account.

use super::Index;
use crate::{
    Account, Kind,
    claim::{Place, is_mapped, place},
    name,
};

/// Returns all addresses of an account, with the primary address first.
pub(super) fn spelled(account: &Account, index: &Index) -> Vec<String> {
    let Some(domain) = index.domain(account.domain) else { return Default::default() };
    let mut all: Vec<String> = Vec::new();
    let mut add = |address: String| {
        if !all.contains(&address) {
            all.push(address);
        }
    };
    for address in &account.addresses {
        match place(address, account.domain, index) {
            Some(Place::Ours(_, local)) if !address.contains('@') => {
                add(format!("{local}@{}", domain.name));
            }
            Some(_) => add(address.clone()),
            None => {}
        }
    }
    let named = match account.kind {
        Kind::User(_) if is_mapped(account) => {
            let called = name::local(&account.name).is_some();
            called && !index.is_given(account.domain, &account.name)
        }
        Kind::User(_) => name::local(&account.name).is_some(),
        Kind::Alias(_) => !name::is_wildcard(&account.name),
        Kind::Group(_) | Kind::Contact(_) | Kind::Resource(_) => false,
    };
    if named {
        add(format!("{}@{}", account.name, domain.name));
    }
    all
}
