//! Guards against privilege escalation by domain administrators. They must not use the accounts
//! that they manage to receive the mail of higher administrators, or to grant rights in other
//! domains.

use std::collections::HashSet;

use posthouse_directory::{Account, AccountId, DomainId, Kind, MailLimits, Rights, SendAs};

use super::accounts::{effective_rights, groups_above};
use crate::{Caller, Context, Problem};

/// Rejects a name or address at which a higher administrator receives mail. Aliases take precedence
/// over users, and a group receives mail alongside a user with the same address.
pub(super) fn mail_stays(
    context: &Context,
    caller: &Caller,
    account: &Account,
) -> Result<(), Problem> {
    if caller.only_domain().is_none() {
        return Ok(());
    }
    let domains = context.directory.domains();
    let own = domains.iter().find(|domain| domain.id == account.domain);
    let host = own.map_or("", |domain| domain.name.as_str());
    let name = matches!(account.kind, Kind::User(_) | Kind::Alias(_)).then_some(&account.name);
    for address in account.addresses.iter().chain(name) {
        let address = match address.contains('@') {
            true => address.clone(),
            false => format!("{address}@{host}"),
        };
        for owner in context.directory.with_address(&address) {
            let rights = || effective_rights(context, &owner);
            if owner.id != account.id && caller.may_change(&owner, rights()).is_err() {
                let text = format!("{address} is the address of an administrator above you");
                return Err(Problem::forbidden(&text));
            }
        }
    }
    Ok(())
}

/// Rejects a group change that would give rights or limits to an account of another domain, either
/// from the group itself or from a group that contains it.
pub(super) fn rights_stay_within(
    context: &Context,
    caller: &Caller,
    before: Option<&Account>,
    after: &Account,
) -> Result<(), Problem> {
    let Some(own) = caller.only_domain() else { return Ok(()) };
    let (above, _) = groups_above(context, after.id);
    let above_gives = above
        .into_iter()
        .filter(|group| *group != after.id)
        .filter_map(|group| context.directory.account(group))
        .any(|group| gives(context, &group));
    let have = |group: &Account| match above_gives || gives(context, group) {
        true => foreigners(context, own, group),
        false => HashSet::new(),
    };
    let had = before.map(have).unwrap_or_default();
    match have(after).is_subset(&had) {
        true => Ok(()),
        false => Err(foreign_members()),
    }
}

/// Fails if the group has members in another domain. It guards changes to what the group confers on
/// its members.
pub(super) fn gifts_stay_within(
    context: &Context,
    caller: &Caller,
    group: &Account,
) -> Result<(), Problem> {
    let Some(own) = caller.only_domain() else { return Ok(()) };
    match foreigners(context, own, group).is_empty() {
        true => Ok(()),
        false => Err(foreign_members()),
    }
}

fn foreign_members() -> Problem {
    Problem::forbidden(
        "members of another domain are in this group: administrators of one domain cannot give them rights or limits",
    )
}

/// Returns whether the group confers rights, mail limits or send-as permission on its members.
fn gives(context: &Context, group: &Account) -> bool {
    let rights = match &group.kind {
        Kind::Group(info) => info.rights,
        _ => Rights::None,
    };
    rights > Rights::None
        || context.directory.own_mail_limits(group.id) != MailLimits::default()
        || context.directory.send_as(group.id) != SendAs::default()
}

/// Returns the direct and nested members that belong to other domains.
fn foreigners(context: &Context, own: DomainId, group: &Account) -> HashSet<AccountId> {
    let (mut seen, mut foreign) = (HashSet::new(), HashSet::new());
    let mut open = match &group.kind {
        Kind::Group(info) => info.members.clone(),
        _ => Vec::new(),
    };
    while let Some(id) = open.pop() {
        if !seen.insert(id) {
            continue;
        }
        if let Some(entry) = context.directory.entry(id) {
            let member = entry.view();
            if member.domain != own {
                foreign.insert(id);
            }
            open.extend(member.members());
        }
    }
    foreign
}
