//! Lists and resolves the addresses that an earlier release has given to several accounts.

#[cfg(test)]
mod tests;

use std::{collections::HashSet, sync::Arc};

use posthouse_api_types::{
    AddressConflictView, AddressOwnerInput, AliasConversion, AliasConversionInput, UserForwarding,
};
use posthouse_directory::{
    Account, AccountId, AccountState, AddressOwner, AddressTenure, Change, DeliveryTarget,
    HostedAddress,
};

use crate::{
    AccountError, AdminContext, account, address_claims, aliases, forwards, user_forwarding, users,
};

/// The aliases of a user's addresses, and the forwarding that replaces them.
struct Conversion {
    user: Arc<Account>,
    aliases: Vec<Arc<Account>>,
    view: AliasConversion,
}

/// Returns the conflicts in the domains that the caller can see.
pub fn list(context: &AdminContext) -> Vec<AddressConflictView> {
    let view = |owners: Vec<AddressOwner>| {
        Some(AddressConflictView {
            address: context.directory.full_address(&owners.first()?.address),
            convertible: plan_conversion(context, &owners).is_some(),
            owners: owners.iter().map(|owner| address_claims::view(context, owner)).collect(),
        })
    };
    let mut all: Vec<_> = visible(context).into_iter().filter_map(view).collect();
    all.sort_by(|a, b| a.address.cmp(&b.address));
    all
}

fn visible(context: &AdminContext) -> Vec<Vec<AddressOwner>> {
    let mut all = context.directory.shared_addresses();
    all.retain(|owners| owners.iter().all(|one| context.caller.can_see(one.address.domain)));
    all
}

/// Returns the owners of an address that has several.
fn owners_of(context: &AdminContext, address: &str) -> Result<Vec<AddressOwner>, AccountError> {
    let home = users::domain_of(context, None)?;
    let hosted = context.directory.hosted_address(address.trim(), home);
    let visible = hosted.filter(|one| context.caller.can_see(one.domain));
    let owners = visible.map(|one| context.directory.address_owners(&one));
    owners
        .filter(|owners| owners.len() > 1)
        .ok_or_else(|| AccountError::unknown("address with several owners", "address"))
}

/// Takes an address from all its owners but one.
pub async fn resolve(
    context: &AdminContext,
    input: &AddressOwnerInput,
) -> Result<(), AccountError> {
    let mut others = owners_of(context, &input.address)?;
    let position = others.iter().position(|one| one.account == AccountId(input.owner));
    others.remove(position.ok_or_else(|| AccountError::unknown("owner of the address", "owner"))?);
    for other in others.iter().map(|one| address_claims::view(context, one)) {
        if let Some(obstacle) = other.obstacle {
            let text = format!("another owner cannot give up {}: {obstacle}", other.address);
            return Err(AccountError::invalid("owner", text));
        }
    }
    let changes = Change::All(others.iter().map(address_claims::release).collect());
    Ok(context.directory.change(context.caller.actor.clone(), changes).await?)
}

/// Replaces the aliases that have addresses of a user with that user's forwarding.
pub async fn convert(
    context: &AdminContext,
    input: &AliasConversionInput,
) -> Result<Vec<AliasConversion>, AccountError> {
    let mut planned: Vec<Conversion> = match &input.address {
        Some(address) => {
            let text = "only an alias with the name or the primary address of a user can be \
                converted, if you may change both and no policy for leavers replaces the forwarding";
            let conversion = plan_conversion(context, &owners_of(context, address)?);
            vec![conversion.ok_or_else(|| AccountError::invalid("address", text))?]
        }
        None => visible(context).iter().filter_map(|one| plan_conversion(context, one)).collect(),
    };
    let mut seen = HashSet::new();
    planned.retain(|one| seen.insert(one.user.id));
    if !input.dry_run {
        for Conversion { user, aliases, view } in &planned {
            let wanted = UserForwarding { to: view.to.clone(), copy: view.copy };
            let mut changes = user_forwarding::changes(&context.directory, user, wanted);
            for alias in aliases {
                changes.push(Change::IfUnchanged { account: alias.id, changed: alias.changed });
                changes.push(Change::RemoveAccount(alias.id));
            }
            context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
        }
    }
    Ok(planned.into_iter().map(|one| one.view).collect())
}

/// Plans the conversion of all aliases of the user among `owners`. Whoever received mail for one
/// of the user's addresses still does.
fn plan_conversion(context: &AdminContext, owners: &[AddressOwner]) -> Option<Conversion> {
    let directory = &context.directory;
    let owner = owners.iter().find(|one| one.tenure != AddressTenure::Alias)?;
    let user = account::find_modifiable(context, "user", owner.account.0).ok()?;
    let mut aliases: Vec<Arc<Account>> = Vec::new();
    let mut unaliased: Vec<String> = Vec::new();
    let mut is_forward = false;
    for (position, address) in aliases::hosted_addresses(directory, &user).iter().enumerate() {
        let found = aliases_of(context, &user, address)?;
        // An alias of an additional address says nothing about the user's other mail.
        is_forward |= !found.is_empty() && (position == 0 || address.local == user.name);
        unaliased.extend(found.is_empty().then(|| directory.full_address(address)));
        aliases.extend(found);
    }
    if !is_forward || !forwards::is_in_effect(context, &user) {
        return None;
    }
    let mut copy = !unaliased.is_empty();
    let mut to: Vec<String> = Vec::new();
    for alias in &aliases {
        let others = aliases::forwarding_targets(directory, alias, Some(&user));
        copy |= others.len() < aliases::targets_of(alias).len();
        // A group or another alias can lead back to the user, which a forward does not follow.
        let reached = directory.resolve(&account::qualified_name(directory, alias)).targets;
        copy |= reached.contains(&DeliveryTarget::Mailbox(user.id));
        to.extend(others);
    }
    if copy {
        // This mail has reached the user, and from there any other forward.
        let own = user_forwarding::view(directory, user.id).map(|one| one.to);
        let of_source = || Vec::from_iter(forwards::of_source(context, &user).map(|one| one.to));
        to.extend(own.unwrap_or_else(of_source));
    }
    to.sort();
    to.dedup();
    let address = directory.full_address(&owner.address);
    let view = AliasConversion { address, user: user.id.0, to, copy, also_forwarded: unaliased };
    Some(Conversion { user, aliases, view })
}

/// Returns the aliases of a user's address, or `None` if one of them cannot be converted, or if a
/// group would receive the mail without them.
fn aliases_of(
    context: &AdminContext,
    user: &Account,
    address: &HostedAddress,
) -> Option<Vec<Arc<Account>>> {
    let mut others = context.directory.address_owners(address);
    others.retain(|one| one.account != user.id);
    if others.iter().all(|one| one.tenure != AddressTenure::Alias) {
        return Some(Vec::new());
    }
    let alias = |one: &AddressOwner| {
        let found = account::find_modifiable(context, "alias", one.account.0).ok();
        found.filter(|alias| alias.state == AccountState::Enabled)
    };
    others.iter().map(alias).collect()
}
