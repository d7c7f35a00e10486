//! Records that two accounts stand for different people or groups.

use std::collections::BTreeSet;

use posthouse_api_types::{DismissMatchInput, DismissedMatchView};
use posthouse_directory::{
    Account, AccountId, AddressTenure, Change, Directory, DismissedMatch, HostedAddress, name,
};

use super::check_permitted;
use crate::{AccountError, AdminContext, account};

/// Ends a proposal. A disabled user gives up the name and the addresses that the new entry lacks.
pub async fn dismiss(
    context: &AdminContext,
    input: &DismissMatchInput,
) -> Result<DismissedMatchView, AccountError> {
    check_permitted(context)?;
    let directory = &context.directory;
    let find = |id, field| {
        directory.account(AccountId(id)).ok_or_else(|| AccountError::unknown("account", field))
    };
    let (keep, other) = (find(input.keep, "keep")?, find(input.other, "other")?);
    if keep.id == other.id {
        return Err(AccountError::invalid("other", "both are the same account"));
    }
    let [kept_name, other_name] = [&keep, &other].map(|it| account::qualified_name(directory, it));
    let mut changes = vec![
        Change::IfUnchanged { account: keep.id, changed: keep.changed },
        Change::put((other.id.0, keep.id.0), &DismissedMatch { at: context.env.clock.now() }),
        Change::Audit(format!("dismissed the match between {kept_name} and {other_name}")),
    ];
    let contested = contested_addresses(directory, &keep, &other);
    let released = contested.iter().map(|address| directory.full_address(address)).collect();
    let release = |address| Change::ReleaseAddress { account: keep.id, address };
    changes.extend(contested.into_iter().map(release));
    directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    Ok(DismissedMatchView { released })
}

/// Returns the addresses of a disabled user that the entry of a new user wants.
fn contested_addresses(
    directory: &Directory,
    leaver: &Account,
    new: &Account,
) -> BTreeSet<HostedAddress> {
    let is_leaver = leaver.user().is_some() && !leaver.state.is_in_use() && !leaver.is_public();
    if !is_leaver || new.user().is_none() {
        return BTreeSet::new();
    }
    let is_leavers = |address: &HostedAddress| {
        let owners = directory.address_owners(address);
        owners.iter().any(|it| it.account == leaver.id && it.tenure == AddressTenure::Leaver)
    };
    let mut contested: BTreeSet<_> =
        directory.wanted_addresses(new.id).into_iter().filter(is_leavers).collect();
    let wanted = directory.wanted_name(new.id).map(|it| name::fold(&it));
    if leaver.domain == new.domain && wanted.as_ref() == Some(&leaver.name) {
        contested.insert((leaver.domain, leaver.name.clone()).into());
    }
    contested
}
