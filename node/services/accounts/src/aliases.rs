//! The rules for aliases and their targets.

use std::sync::Arc;

use posthouse_api_types::{AccountInput, AliasInput, InvalidField};
use posthouse_directory::{Account, AccountKind, AliasInfo, DomainId, name};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account, users};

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
    let old_targets = match before.map(|before| &before.kind) {
        Some(AccountKind::Alias(info)) => info.targets.as_slice(),
        _ => &[],
    };
    let mut new = targets.iter().filter(|target| !old_targets.contains(target));
    new.clone().try_for_each(|target| account::check_target_syntax("targets", target))?;
    if new.any(|target| is_restricted_list_in_other_domain(context, target)) {
        let text = "a target in another domain does not accept mail from all senders";
        return Err(AccountError::forbidden(text));
    }
    Ok(targets)
}

/// Returns whether `address` is a list with sender restrictions in a domain that the caller does
/// not manage. An alias or forward to such a list would not enforce those restrictions.
pub fn is_restricted_list_in_other_domain(context: &AdminContext, address: &str) -> bool {
    // If the restrictions are unreadable, the list's domain is unknown, so every caller who is
    // limited to one domain is refused.
    let Ok(closed) = context.directory.restricted_recipient(address, None) else {
        return context.caller.domain_scope.is_some();
    };
    let list = closed.and_then(|list| context.directory.account(list));
    list.is_some_and(|list| !context.caller.can_see(list.domain))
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
    let mut planned: Vec<Account> = Vec::new();
    for address in context.directory.addresses_of(user.id) {
        let Some((local, host)) = name::split(&address) else { continue };
        let Some(domain) = context.directory.domain_by_name(&host) else { continue };
        let is_planned =
            planned.iter().any(|alias| alias.domain == domain.id && alias.name == local);
        if is_planned || has_alias_or_group(context, domain.id, &local, &address) {
            continue;
        }
        if name::pattern(&local).is_none()
            || name::is_wildcard(&local)
            || !context.caller.can_see(domain.id)
        {
            let text = format!("you cannot create an alias for the address {address}");
            return Err(InvalidField::new("keep_addresses", text)
                .remedy("Remove this address from the user, or do not keep the addresses.")
                .into());
        }
        let input = AccountInput { domain: Some(domain.id.0), ..AccountInput::named(local) };
        let kind = AccountKind::Alias(AliasInfo { targets: vec![target.clone()] });
        planned.push(account::build(context, None, &input, kind)?);
    }
    Ok(planned)
}

/// Returns whether an address already reaches other recipients. A new alias would add a target to
/// an existing alias, and would take the mail away from a group.
fn has_alias_or_group(
    context: &AdminContext,
    domain: DomainId,
    local: &str,
    address: &str,
) -> bool {
    let named = context.directory.entries_by_name(domain, local);
    let owners = context.directory.accounts_by_address(address);
    named
        .iter()
        .filter_map(|entry| entry.account())
        .any(|account| matches!(account.kind, AccountKind::Alias(_)))
        || owners.iter().any(|account| matches!(account.kind, AccountKind::Group(_)))
}
