//! The rules for aliases and their targets.

use std::sync::Arc;

use posthouse_api_types::{AliasInput, InvalidField};
use posthouse_directory::{
    Account, AccountId, AccountKind, AliasInfo, Change, Directory, DomainId, HostedAddress, name,
    new_id,
};
use posthouse_filter::rules::reaches_external;
use uuid::Uuid;

use crate::{AccountError, AdminContext, account, escalation, users};

/// Creates an alias.
pub async fn create(
    context: &AdminContext,
    input: &AliasInput,
) -> Result<Arc<Account>, AccountError> {
    let domain = users::domain_of(context, input.account.domain)?;
    let kind = kind(context, domain, (input, None))?;
    let account = account::build(context, None, &input.account, kind)?;
    account::put(context, account).await
}

/// Updates an alias.
pub async fn update(
    context: &AdminContext,
    id: Uuid,
    input: &AliasInput,
) -> Result<Arc<Account>, AccountError> {
    let before = account::find_modifiable(context, "alias", id)?;
    let kind = kind(context, before.domain, (input, Some(&before)))?;
    let account = account::build(context, Some(&before), &input.account, kind)?;
    account::replace(context, &before, account).await
}

fn kind(
    context: &AdminContext,
    domain: DomainId,
    (input, before): (&AliasInput, Option<&Account>),
) -> Result<AccountKind, AccountError> {
    Ok(AccountKind::Alias(AliasInfo {
        targets: validate_targets(context, domain, &input.targets, before)?,
    }))
}

/// Checks that the caller may use the targets and returns them in their stored form.
pub fn validate_targets(
    context: &AdminContext,
    domain: DomainId,
    wanted: &[String],
    before: Option<&Account>,
) -> Result<Vec<String>, AccountError> {
    let targets = account::normalise_addresses(&context.directory, domain, "targets", wanted)?;
    if targets.is_empty() {
        return Err(AccountError::invalid("targets", "an alias needs at least one target"));
    }
    check_new_targets(context, "targets", &targets, before.map(targets_of).unwrap_or_default())?;
    Ok(targets)
}

/// Checks the targets of an alias or a forwarding that are not among the `known` ones.
pub(crate) fn check_new_targets(
    context: &AdminContext,
    field: &'static str,
    targets: &[String],
    known: &[String],
) -> Result<(), AccountError> {
    let mut new = targets.iter().filter(|target| !known.contains(target));
    new.clone().try_for_each(|target| account::check_target_syntax(field, target))?;
    if new.any(|target| is_restricted_list_in_other_domain(context, target)) {
        let text = "a target in another domain does not accept mail from all senders";
        return Err(AccountError::forbidden(text));
    }
    Ok(())
}

/// Returns whether `address` is a list with sender restrictions in a domain that the caller does
/// not manage.
pub fn is_restricted_list_in_other_domain(context: &AdminContext, address: &str) -> bool {
    // If the restrictions are unreadable, the list's domain is unknown, so every caller who is
    // limited to one domain is refused.
    let Ok(closed) = context.directory.restricted_recipient(address, None) else {
        return context.caller.domain_scope.is_some();
    };
    let list = closed.and_then(|list| context.directory.account(list));
    list.is_some_and(|list| !context.caller.can_see(list.domain))
}

pub(crate) fn targets_of(alias: &Account) -> &[String] {
    match &alias.kind {
        AccountKind::Alias(info) => &info.targets,
        _ => &[],
    }
}

fn qualified_target(directory: &Directory, alias: &Account, target: &str) -> String {
    account::qualified(directory, alias.domain, target)
}

/// Returns the targets of an alias as full addresses, except those of `user`.
pub(crate) fn forwarding_targets(
    directory: &Directory,
    alias: &Account,
    user: Option<&Account>,
) -> Vec<String> {
    let all = targets_of(alias).iter().map(|target| qualified_target(directory, alias, target));
    all.filter(|to| user.is_none_or(|user| !directory.is_address_of(user.id, to))).collect()
}

/// Returns the aliases of an earlier release that have one of the user's addresses, and thereby
/// forward that user's mail.
pub(crate) fn forwarding(context: &AdminContext, user: AccountId) -> Vec<Account> {
    let all = context.directory.aliases_with_owners().into_iter();
    let own = all.filter(|(_, owner)| owner.as_ref().is_some_and(|owner| owner.id == user));
    own.map(|(alias, _)| alias).filter(|alias| context.caller.can_see(alias.domain)).collect()
}

/// Removes the external targets of the aliases that forward a user's mail, unless the domain allows
/// them for leavers. They are suspended only as long as the account exists.
pub(crate) async fn remove_external_forwards(
    context: &AdminContext,
    user: &Account,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    if directory.leaver_policy(user.domain).is_ok_and(|policy| policy.outside) {
        return Ok(());
    }
    for mut alias in forwarding(context, user.id) {
        let mut kept = targets_of(&alias).to_vec();
        kept.retain(|target| {
            let to = qualified_target(directory, &alias, target);
            directory.is_address_of(user.id, &to) || !reaches_external(directory, &to)
        });
        if kept.len() == targets_of(&alias).len() {
            continue;
        }
        alias.kind = AccountKind::Alias(AliasInfo { targets: kept });
        alias.changed = context.env.clock.now();
        let change = match forwarding_targets(directory, &alias, Some(user)).is_empty() {
            true => Change::RemoveAccount(alias.id),
            false => Change::PutAccount(Box::new(alias)),
        };
        directory.change(context.caller.actor.clone(), change).await?;
    }
    Ok(())
}

/// Returns the aliases that redirect a user's addresses to `recipient`. They are not stored yet.
pub(crate) fn plan_redirection(
    context: &AdminContext,
    user: &Account,
    recipient: &Account,
) -> Result<Vec<Account>, AccountError> {
    let target = context.directory.address_of(recipient).ok_or_else(|| {
        AccountError::invalid(
            "mail_to",
            "the recipient has no address to which an alias could deliver",
        )
    })?;
    let directory = &context.directory;
    // A user who has already given up the name has one that ends with a part of the id.
    let id_tail = user.id.0.simple().to_string().split_off(24);
    let mut planned = Vec::new();
    for address in hosted_addresses(directory, user) {
        let is_shared = directory.address_owners(&address).iter().any(|one| one.account != user.id);
        if is_shared || address.local.ends_with(&id_tail) {
            continue;
        }
        if name::pattern(&address.local).is_none()
            || name::is_wildcard(&address.local)
            || !context.caller.can_see(address.domain)
        {
            let address = directory.full_address(&address);
            let text = format!("you cannot create an alias for the address {address}");
            return Err(InvalidField::new("keep_addresses", text)
                .remedy("Remove this address from the user, or do not keep the addresses.")
                .into());
        }
        let kind = AccountKind::Alias(AliasInfo { targets: vec![target.clone()] });
        let alias = Account::new(AccountId(new_id()), address.domain, address.local, kind);
        escalation::check_no_mail_interception(context, &alias)?;
        planned.push(alias);
    }
    Ok(planned)
}

/// Returns the distinct addresses of an account in hosted domains, with the primary one first.
pub(crate) fn hosted_addresses(directory: &Directory, account: &Account) -> Vec<HostedAddress> {
    let mut all: Vec<HostedAddress> = Vec::new();
    for address in directory.addresses_of(account.id) {
        let hosted = directory.hosted_address(&address, account.domain);
        let new = hosted.filter(|one| !all.contains(one));
        all.extend(new);
    }
    all
}
