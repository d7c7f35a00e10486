//! Claims the addresses of an account, for every operation that gives it one.
//!
//! The state machine enforces the same rule, but only from cluster level 68 on, and it knows
//! neither what the caller may see nor whose addresses the caller may take.

use posthouse_api_types::AddressOwnerView;
use posthouse_directory::{
    Account, AccountKind, AddressOwner, Change, Directory, HostedAddress, MailingList,
};

use crate::{AccountError, AdminContext, account};

/// Fails if the account gains an address of another one, or needs one in `implied`. With
/// `take_over`, it returns the changes that free these addresses, if the caller may free all.
pub(crate) fn claim(
    context: &AdminContext,
    account: &Account,
    implied: &[HostedAddress],
    take_over: bool,
) -> Result<Vec<Change>, AccountError> {
    let directory = &context.directory;
    let mut rivals = directory.rival_owners(account);
    for owner in implied.iter().flat_map(|address| directory.address_owners(address)) {
        if owner.account != account.id && !rivals.contains(&owner) {
            rivals.push(owner);
        }
    }
    let Some(first) = rivals.first() else { return Ok(Vec::new()) };
    let owners: Vec<_> = rivals.iter().map(|owner| view(context, owner)).collect();
    if take_over && owners.iter().all(|owner| owner.obstacle.is_none()) {
        return Ok(rivals.iter().map(release).collect());
    }
    let field = match implied.contains(&first.address) {
        true => "name",
        false => field_of(directory, account, &first.address),
    };
    let message = describe_all(context, &rivals);
    Err(AccountError::AddressTaken { field, message, remedy: remedy(account, &owners), owners })
}

/// Fails if any account has the address.
pub(crate) fn check_free(
    context: &AdminContext,
    address: &HostedAddress,
) -> Result<(), AccountError> {
    match context.directory.address_owners(address).as_slice() {
        [] => Ok(()),
        owners => Err(AccountError::invalid("addresses", describe_all(context, owners))),
    }
}

pub(crate) fn release(owner: &AddressOwner) -> Change {
    Change::ReleaseAddress { account: owner.account, address: owner.address.clone() }
}

/// Describes an owner as far as the caller may see it.
pub(crate) fn view(context: &AdminContext, owner: &AddressOwner) -> AddressOwnerView {
    let directory = &context.directory;
    let address = directory.full_address(&owner.address);
    let visible = directory.account(owner.account).filter(|one| context.caller.can_see(one.domain));
    let Some(holder) = visible else {
        let obstacle = Some("its owner is in another domain".to_owned());
        let (kind, name) = Default::default();
        return AddressOwnerView { address, id: None, kind, name, obstacle };
    };
    let forbidden = || account::check_can_modify(context, &holder).err().map(|it| it.to_string());
    AddressOwnerView {
        address,
        id: Some(holder.id.0),
        kind: account::kind_name(&holder.kind).to_owned(),
        name: account::qualified_name(directory, &holder),
        obstacle: owner.tenure.obstacle().map(str::to_owned).or_else(forbidden),
    }
}

/// Names an account with its kind, such as `the alias info@example.com`.
pub fn owner_label(directory: &Directory, owner: &Account) -> String {
    let kind = match &owner.kind {
        AccountKind::Group(_) if directory.contains::<MailingList>(owner.id) => "mailing list",
        AccountKind::User(_) if owner.is_shared_mailbox() => "shared mailbox",
        kind => account::kind_name(kind),
    };
    format!("the {kind} {}", account::qualified_name(directory, owner))
}

fn describe_all(context: &AdminContext, owners: &[AddressOwner]) -> String {
    let directory = &context.directory;
    let describe = |owner: &AddressOwner| {
        let label = match directory.account(owner.account) {
            Some(holder) if context.caller.can_see(holder.domain) => {
                owner_label(directory, &holder)
            }
            _ => "an account in another domain".to_owned(),
        };
        format!("{} belongs to {label} already", directory.full_address(&owner.address))
    };
    owners.iter().map(describe).collect::<Vec<_>>().join("; ")
}

/// Returns the input field from which an address comes.
fn field_of(directory: &Directory, account: &Account, address: &HostedAddress) -> &'static str {
    let is_name = (account.domain, &account.name) == (address.domain, &address.local);
    let first = account.addresses.first();
    let primary = first.and_then(|first| directory.hosted_address(first, account.domain));
    match account.kind {
        AccountKind::Alias(_) => "name",
        AccountKind::User(_) if is_name => "name",
        AccountKind::User(_) if primary.as_ref() == Some(address) => "primary_address",
        _ => "addresses",
    }
}

fn remedy(account: &Account, owners: &[AddressOwnerView]) -> String {
    let choice = match owners.iter().find_map(|owner| owner.obstacle.as_ref()) {
        Some(obstacle) => format!("Choose another address. It cannot be taken over: {obstacle}."),
        None => "Choose another address, or take it over (--take-over).".to_owned(),
    };
    let AccountKind::Alias(alias) = &account.kind else { return choice };
    match owners.iter().find(|owner| owner.kind == "user") {
        Some(user) => format!(
            "{choice} To forward the user's mail, set the user's forwarding instead: posthouse \
             user forward {} {}",
            user.name,
            alias.targets.join(" ")
        ),
        None => choice,
    }
}
