//! Creates a user with a retained mailbox, and restores what the removed user had.

use std::sync::Arc;

use posthouse_api_types::{AccountInput, PersonView, UserInput};
use posthouse_directory::{
    Account, AccountId, AccountKind, Change, DomainId, Person, RetainedMailbox, Rights, User, name,
};
use posthouse_documents::MailboxDocuments;
use posthouse_retention::retained;

use crate::{AccountError, AdminContext, account, address_claims, rights::effective_rights, users};

/// Creates the user, and returns the former addresses and groups that were not restored.
///
/// `is_same_person` says whether the former addresses, groups and contact details are restored. By
/// default they are if the name and the domain stay the same.
pub async fn restore(
    context: &AdminContext,
    (id, former): (AccountId, &RetainedMailbox),
    mut input: UserInput,
    is_same_person: Option<bool>,
) -> Result<(Arc<Account>, Vec<String>), AccountError> {
    let label = former.label(id);
    retained::check_no_transfer(&context.directory, id, &label)?;
    let domain = users::domain_of(context, input.account.domain)?;
    let has_same_name =
        input.account.name.trim().to_lowercase() == former.name && Some(domain) == former.domain;
    let mut changes = retained::reattach_changes(&context.directory, id, &label);
    let mut omitted = Vec::new();
    if former.is_shared_mailbox && input.password.take().is_some() {
        omitted.push("the password: a shared mailbox has none".to_owned());
    }
    if is_same_person.unwrap_or(has_same_name) {
        omitted.extend(restore_addresses(context, former, domain, &mut input.account));
        if account::validate_person(&input.person)? == Person::default() {
            input.person = PersonView::from(&former.person);
        }
        // A group that has become dynamic selects the user by its condition.
        let groups = former.groups.iter().filter(|id| !context.directory.is_dynamic_group(**id));
        for group in groups.filter_map(|id| context.directory.account(*id)) {
            match rejoin(context, &group, id) {
                Ok(change) => changes.push(change),
                Err(error) => omitted.push(format!("the group {}: {error}", group.name)),
            }
        }
    } else {
        changes.extend(context.directory.revoke_named_sender(id));
    }
    // Even the same person must not inherit a forward or a device that nobody has reviewed.
    MailboxDocuments::new(&context.directory, &context.stores, id).clear().await?;
    Ok((users::recreate(context, input, (id, former), changes).await?, omitted))
}

/// Adds the former addresses that are still free, and returns the others with the reason.
fn restore_addresses(
    context: &AdminContext,
    former: &RetainedMailbox,
    domain: DomainId,
    input: &mut AccountInput,
) -> Vec<String> {
    // An earlier release recorded only the addresses at which the user received mail.
    let own_prefix = format!("{}@", former.name);
    let received = former.addresses.iter().filter(|address| !address.starts_with(&own_prefix));
    let addresses: Vec<&String> = match former.assigned_addresses.is_empty() {
        true => received.collect(),
        false => former.assigned_addresses.iter().filter(|one| **one != former.name).collect(),
    };
    let mut omitted = Vec::new();
    for address in addresses {
        if input.addresses.iter().any(|given| name::is_same(given, address)) {
            continue;
        }
        match check_address(context, input, domain, address) {
            Ok(()) => input.addresses.push(address.clone()),
            Err(error) => omitted.push(format!("the address {address}: {error}")),
        }
    }
    let hosted = |address: &String| context.directory.hosted_address(address, domain);
    if let Some(primary) = former.addresses.first().and_then(hosted)
        && input.primary_address.as_ref().is_none_or(String::is_empty)
    {
        let restored = input.addresses.iter().find(|one| hosted(one).as_ref() == Some(&primary));
        input.primary_address = restored.cloned();
    }
    omitted
}

/// A former address is never taken over, because the request does not name it.
fn check_address(
    context: &AdminContext,
    input: &AccountInput,
    domain: DomainId,
    address: &str,
) -> Result<(), AccountError> {
    let hosted = context.directory.hosted_address(address, domain);
    let hosted =
        hosted.ok_or_else(|| AccountError::invalid("addresses", "its domain is not hosted"))?;
    let input = AccountInput { addresses: vec![address.to_owned()], ..input.clone() };
    account::build(context, None, &input, AccountKind::User(User::default()))?;
    match (hosted.domain, &hosted.local) == (domain, &input.name.trim().to_lowercase()) {
        true => Ok(()),
        false => address_claims::check_free(context, &hosted),
    }
}

fn rejoin(
    context: &AdminContext,
    group: &Account,
    user: AccountId,
) -> Result<Change, AccountError> {
    if !context.caller.can_see(group.domain) {
        return Err(AccountError::forbidden("it belongs to another domain"));
    }
    if effective_rights(context, group) > Rights::None {
        return Err(AccountError::forbidden("it confers administrative rights"));
    }
    account::check_can_add_member(context, group)?;
    Ok(Change::EditMembers { group: group.id, add: vec![user], remove: Vec::new() })
}
