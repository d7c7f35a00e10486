//! Translates between the primary and additional addresses of a request, and their stored form.
//!
//! A local account stores its primary address first, which for a user can be the name. The choice
//! for a mapped account is its [`ManualAddressing`], because a sync replaces the list.

use posthouse_api_types::AccountInput;
use posthouse_directory::{
    Account, AccountKind, AccountOrigin, Change, Directory, DomainId, HostedAddress,
    ManualAddressing, name,
};

use crate::{
    AccountError, Draft,
    account::{normalise_addresses, qualified},
};

/// Returns the address that was chosen as the primary one, or an empty string if that follows the
/// username or the external directory.
pub fn chosen_primary(directory: &Directory, account: &Account) -> String {
    let chosen = match account.origin {
        AccountOrigin::Local if is_name_first(account) => None,
        AccountOrigin::Local => account.addresses.first().cloned(),
        AccountOrigin::Mapped { .. } => {
            directory.addressing(account.id).manual.primary.map(|one| directory.full_address(&one))
        }
    };
    chosen.unwrap_or_default()
}

/// Returns the stored addresses, without the username that only keeps its place as the primary one.
pub fn listed(account: &Account) -> &[String] {
    account.addresses.get(usize::from(is_name_first(account))..).unwrap_or_default()
}

fn is_name_first(account: &Account) -> bool {
    account.origin == AccountOrigin::Local
        && account.user().is_some()
        && account.addresses.first() == Some(&account.name)
}

/// Gives the draft the addresses of the request. `domain` is the one that the account will be in.
pub(crate) fn apply(
    directory: &Directory,
    before: Option<&Account>,
    (input, domain): (&AccountInput, DomainId),
    draft: &mut Draft,
) -> Result<(), AccountError> {
    let home = draft.account.domain;
    draft.account.addresses = normalise_addresses(directory, home, "addresses", &input.addresses)?;
    let is_echo = |text: &String| {
        input.changed.is_some() && before.is_some_and(|one| chosen_primary(directory, one) == *text)
    };
    let requested = match input.primary_address.clone().filter(|text| !is_echo(text)) {
        Some(text) => {
            let mut normal = normalise_addresses(directory, domain, "primary_address", &[text])?;
            let text = normal.pop().unwrap_or_default();
            let is_contact = matches!(draft.account.kind, AccountKind::Contact(_));
            if !is_contact
                && name::split(&text).is_some()
                && directory.hosted_address(&text, domain).is_none()
            {
                let problem = format!("{text} is not an address in a hosted domain");
                return Err(AccountError::invalid("primary_address", problem));
            }
            Some(text)
        }
        None => None,
    };
    match before {
        Some(before) if before.origin != AccountOrigin::Local => {
            return edit_mapped(directory, before, (requested, domain), draft);
        }
        Some(before) => edit_local(directory, before, requested, draft),
        None => put_first(directory, &mut draft.account, requested),
    }
    Ok(())
}

fn edit_local(
    directory: &Directory,
    before: &Account,
    requested: Option<String>,
    draft: &mut Draft,
) {
    let account = &mut draft.account;
    let is_renamed = (before.domain, &before.name) != (account.domain, &account.name);
    if !is_renamed && requested.is_none() && account.addresses == listed(before) {
        account.addresses.clone_from(&before.addresses);
        return;
    }
    if before.domain != account.domain {
        // A local part would otherwise move too, and stop working in the former domain.
        for address in account.addresses.iter_mut().filter(|one| before.addresses.contains(one)) {
            *address = qualified(directory, before.domain, address);
        }
    }
    let wanted = requested.as_ref().and_then(|one| directory.hosted_address(one, account.domain));
    draft.keeps_name_primary = is_renamed
        && account.user().is_some()
        && wanted == Some(HostedAddress { domain: before.domain, local: before.name.clone() });
    let primary = requested.or_else(|| kept_primary(directory, before, account));
    put_first(directory, account, primary);
}

/// Returns the chosen primary address if the account still has it. It follows a move.
fn kept_primary(directory: &Directory, before: &Account, account: &Account) -> Option<String> {
    let chosen = Some(chosen_primary(directory, before)).filter(|one| !one.is_empty())?;
    let full = qualified(directory, before.domain, &chosen);
    let is_chosen =
        |one: &&String| name::is_same(&qualified(directory, account.domain, one), &full);
    let kept = account.addresses.iter().find(is_chosen)?;
    Some(match directory.hosted_address(&full, before.domain) {
        Some(old) if old.domain == before.domain && old.domain != account.domain => {
            let new = HostedAddress { domain: account.domain, ..old };
            name::local(&new.local).unwrap_or_else(|| directory.full_address(&new))
        }
        _ => kept.clone(),
    })
}

/// Stores the primary address first. A user's own name is stored as such, to follow renames.
fn put_first(directory: &Directory, account: &mut Account, primary: Option<String>) {
    let domain = account.domain;
    let full = |address: &str| name::canonical(&qualified(directory, domain, address));
    let is_user = account.user().is_some();
    let first = match primary.filter(|one| !one.is_empty()) {
        Some(chosen) if !is_user || full(&chosen) != full(&account.name) => chosen,
        _ if is_user && !account.addresses.is_empty() => account.name.clone(),
        _ => return,
    };
    account.addresses.retain(|one| full(one) != full(&first));
    account.addresses.insert(0, first);
}

fn edit_mapped(
    directory: &Directory,
    before: &Account,
    (requested, domain): (Option<String>, DomainId),
    draft: &mut Draft,
) -> Result<(), AccountError> {
    let addresses = &mut draft.account.addresses;
    let position = |one: &String| before.addresses.iter().position(|known| known == one);
    addresses.sort_by_key(|one| position(one).unwrap_or(usize::MAX));
    let lists = |all: &[String], wanted: &HostedAddress| {
        all.iter().any(|one| directory.hosted_address(one, before.domain).as_ref() == Some(wanted))
    };
    let known = directory.addressing(before.id).manual;
    let mut manual = match domain == before.domain {
        true => known.clone(),
        false => moved(directory, before, domain),
    };
    match requested.as_deref() {
        Some("") => manual.primary = None,
        Some(text) => {
            let problem = format!("{text} is not an address in a hosted domain");
            let hosted = directory.hosted_address(text, domain);
            manual.primary =
                Some(hosted.ok_or_else(|| AccountError::invalid("primary_address", problem))?);
        }
        None => {
            manual.primary.take_if(|one| lists(&before.addresses, one) && !lists(addresses, one));
        }
    }
    if let Some(primary) = &manual.primary
        && (requested.is_some() || manual.primary != known.primary)
        && !lists(addresses, primary)
    {
        addresses.push(directory.full_address(primary));
    }
    if manual != known {
        draft.follow_ups.push(Change::SetManualAddressing { account: before.id, manual });
    }
    Ok(())
}

/// Returns the choices that move a mapped account. What the entry or the rules decide anyway is
/// not recorded, so that the account keeps following them.
fn moved(directory: &Directory, account: &Account, domain: DomainId) -> ManualAddressing {
    let addressing = directory.addressing(account.id);
    let source = directory.sources().into_iter().find(
        |one| matches!(account.origin, AccountOrigin::Mapped { source, .. } if source == one.id),
    );
    let assigned = addressing.rules.domain.or(source.map(|source| source.domain));
    let hosted = |address: &String| directory.hosted_address(address, account.domain);
    let of_entry = directory.entry_addresses(account).first().and_then(hosted);
    let chosen = addressing.manual.primary;
    let follows_name = |one: &HostedAddress| {
        account.user().is_some() && one.local == account.name && of_entry.is_none()
    };
    let primary = match directory.address_of(account).as_ref().and_then(hosted) {
        Some(old) if old.domain == account.domain && (chosen.is_some() || !follows_name(&old)) => {
            Some(HostedAddress { domain, ..old }).filter(|new| Some(new) != of_entry.as_ref())
        }
        _ => chosen,
    };
    ManualAddressing { domain: (assigned != Some(domain)).then_some(domain), primary }
}
