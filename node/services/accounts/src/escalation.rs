//! Guards against privilege escalation by domain administrators. A domain administrator must not be
//! able to use a managed account to receive the mail of an administrator with higher rights, or to
//! grant rights in other domains.

use std::{collections::HashSet, sync::Arc};

use posthouse_directory::{
    Account, AccountId, AccountKind, DeliveryTarget, DomainId, MailLimits, Rights, SendAs, key,
    name,
};

use crate::{
    AccountError, AdminContext, account,
    rights::{ancestor_groups, effective_rights},
};

/// Fails if the account's name or one of its addresses already belongs to an administrator with
/// higher rights than the caller. The account could otherwise intercept that administrator's mail,
/// with a subaddress or with an address that an earlier release has given to both.
pub(crate) fn check_no_mail_interception(
    context: &AdminContext,
    account: &Account,
) -> Result<(), AccountError> {
    if context.caller.domain_scope.is_none() {
        return Ok(());
    }
    let domains = context.directory.domains();
    let own = domains.iter().find(|domain| domain.id == account.domain);
    let host = own.map_or("", |domain| domain.name.as_str());
    let name = matches!(account.kind, AccountKind::User(_) | AccountKind::Alias(_))
        .then_some(&account.name);
    for address in account.addresses.iter().chain(name) {
        let address = match address.contains('@') {
            true => address.clone(),
            false => format!("{address}@{host}"),
        };
        let owners = context.directory.accounts_by_address(&address);
        for owner in owners.into_iter().chain(aliases_at(context, &address)) {
            if owner.id != account.id && account::check_can_modify(context, &owner).is_err() {
                let text =
                    format!("{address} belongs to an administrator with more rights than you");
                return Err(AccountError::forbidden(&text));
            }
        }
    }
    Ok(())
}

/// Returns the aliases that are named like an address, or like the base of a subaddress.
fn aliases_at(context: &AdminContext, address: &str) -> Vec<Arc<Account>> {
    let directory = &context.directory;
    let Some((local, host)) = name::split(address) else { return Vec::new() };
    let Some(domain) = directory.domain_by_name(&host) else { return Vec::new() };
    let separator = directory.text(key::SUBADDRESS_SEPARATOR);
    let base = local.split_once(separator.as_str()).map(|(base, _)| base);
    let names = base.into_iter().chain([local.as_str()]);
    let named = names.flat_map(|name| directory.entries_by_name(domain.id, name));
    let accounts = named.filter_map(|entry| entry.account());
    accounts.filter(|one| matches!(one.kind, AccountKind::Alias(_))).map(Arc::new).collect()
}

/// Fails if the account is an alias whose mailboxes all belong to administrators with higher rights
/// than the caller. Such an alias is in effect one of their addresses.
pub(crate) fn check_not_superior_alias(
    context: &AdminContext,
    account: &Account,
) -> Result<(), AccountError> {
    let (AccountKind::Alias(alias), Some(_)) = (&account.kind, context.caller.domain_scope) else {
        return Ok(());
    };
    let directory = &context.directory;
    let host = account::domain_name(directory, account.domain);
    let resolve = |target: &String| match target.contains('@') {
        true => directory.resolve(target).targets,
        false => directory.resolve(&format!("{target}@{host}")).targets,
    };
    let user = |target| match target {
        DeliveryTarget::Mailbox(id) => directory.account(id),
        DeliveryTarget::Remote(_) => None,
    };
    let mut users = alias.targets.iter().flat_map(resolve).filter_map(user).peekable();
    if users.peek().is_some()
        && users.all(|user| effective_rights(context, &user) > context.caller.rights)
    {
        return Err(AccountError::forbidden(
            "this alias delivers only to administrators with more rights than you: ask one of them \
             to change it",
        ));
    }
    Ok(())
}

/// Rejects a group change that would give rights or limits to an account of another domain, either
/// from the group itself or from a group that contains it.
pub(crate) fn check_no_cross_domain_grant(
    context: &AdminContext,
    before: Option<&Account>,
    after: &Account,
) -> Result<(), AccountError> {
    let Some(own) = context.caller.domain_scope else { return Ok(()) };
    let (ancestors, _) = ancestor_groups(&context.directory, after.id);
    let ancestor_confers = ancestors
        .into_iter()
        .filter(|group| *group != after.id)
        .filter_map(|group| context.directory.account(group))
        .any(|group| confers_privileges(context, &group));
    let affected = |group: &Account| match ancestor_confers || confers_privileges(context, group) {
        true => cross_domain_members(context, own, group),
        false => HashSet::new(),
    };
    let affected_before = before.map(affected).unwrap_or_default();
    match affected(after).is_subset(&affected_before) {
        true => Ok(()),
        false => Err(cross_domain_members_error()),
    }
}

/// Fails if the group has members in another domain. This check precedes a change to the rights or
/// limits that the group confers on its members.
pub(crate) fn check_no_cross_domain_members(
    context: &AdminContext,
    group: &Account,
) -> Result<(), AccountError> {
    let Some(own) = context.caller.domain_scope else { return Ok(()) };
    match cross_domain_members(context, own, group).is_empty() {
        true => Ok(()),
        false => Err(cross_domain_members_error()),
    }
}

fn cross_domain_members_error() -> AccountError {
    AccountError::forbidden(
        "this group has members in another domain: domain administrators cannot assign rights or \
         restrictions to them",
    )
}

/// Returns whether the group confers rights, mail limits, send-as permission or the values of an
/// account rule on its members.
fn confers_privileges(context: &AdminContext, group: &Account) -> bool {
    let rights = match &group.kind {
        AccountKind::Group(info) => info.rights,
        _ => Rights::None,
    };
    rights > Rights::None
        || context.directory.own_mail_limits(group.id) != Ok(MailLimits::default())
        || context.directory.send_as(group.id) != SendAs::default()
        || context
            .directory
            .has_account_rule(|rule| rule.group() == Some(group.id) && rule.sets_user_values())
}

/// Returns the direct and nested members that belong to other domains.
fn cross_domain_members(
    context: &AdminContext,
    own: DomainId,
    group: &Account,
) -> HashSet<AccountId> {
    let (mut seen, mut foreign) = (HashSet::new(), HashSet::new());
    let mut pending = match &group.kind {
        AccountKind::Group(info) => info.members.clone(),
        _ => Vec::new(),
    };
    while let Some(id) = pending.pop() {
        if !seen.insert(id) {
            continue;
        }
        if let Some(entry) = context.directory.entry(id) {
            let member = entry.view();
            if member.domain != own {
                foreign.insert(id);
            }
            pending.extend(member.members());
        }
    }
    foreign
}
