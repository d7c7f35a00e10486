//! The rules for groups whose members follow from a condition.

use std::collections::HashSet;

use posthouse_api_types::{GroupCondition, GroupInput, validate};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, Change, Directory, DomainId, DynamicGroup, MailingList,
    Rights,
};

use crate::{AccountError, AdminContext, account, escalation, groups, rights::effective_rights};

/// Returns the condition of a group, or `None` if it has none that is readable.
pub fn view(directory: &Directory, group: AccountId) -> Option<GroupCondition> {
    let stored = directory.get::<DynamicGroup>(group).ok()??;
    Some(GroupCondition {
        domain: stored.domain.map(|domain| domain.0),
        site: stored.site.unwrap_or_default(),
        department: stored.department.unwrap_or_default(),
        company: stored.company.unwrap_or_default(),
        office: stored.office.unwrap_or_default(),
        title: stored.title.unwrap_or_default(),
    })
}

/// Validates a condition, and limits that of a domain administrator to that domain.
pub fn validate(
    context: &AdminContext,
    input: &GroupCondition,
) -> Result<DynamicGroup, AccountError> {
    let domain = input.domain.map(DomainId).or(context.caller.domain_scope);
    if let Some(domain) = domain {
        let exists = context.directory.domains().iter().any(|known| known.id == domain);
        if !exists || !context.caller.can_see(domain) {
            return Err(AccountError::unknown("domain", "condition"));
        }
    }
    let text = |text: &str| {
        validate::line("condition", text).map(|text| Some(text).filter(|text| !text.is_empty()))
    };
    let site = text(&input.site)?;
    if let Some(site) = &site
        && !context.directory.nodes().iter().any(|node| node.site == *site)
    {
        return Err(AccountError::invalid("condition", format!("there is no site {site:?}")));
    }
    Ok(DynamicGroup {
        domain,
        site,
        department: text(&input.department)?,
        company: text(&input.company)?,
        office: text(&input.office)?,
        title: text(&input.title)?,
    })
}

/// Returns the condition that a group has after `input` is applied, or `None` for a static group.
pub(crate) fn wanted(
    context: &AdminContext,
    before: Option<&Account>,
    input: &GroupInput,
) -> Result<Option<DynamicGroup>, AccountError> {
    let stored = before.map_or(Ok(None), |group| context.directory.get::<DynamicGroup>(group.id));
    if let (Some(own), Ok(Some(stored))) = (context.caller.domain_scope, &stored)
        && stored.domain != Some(own)
    {
        return Err(AccountError::forbidden(
            "this group selects users of other domains: domain administrators cannot change it",
        ));
    }
    let current = before.and_then(|group| view(&context.directory, group.id));
    let condition = match &input.condition {
        None => stored?,
        Some(None) => None,
        // An unchanged condition is not checked, so that a removed site blocks no other edit.
        Some(unchanged) if *unchanged == current => stored?,
        Some(Some(condition)) => Some(validate(context, condition)?),
    };
    if condition.is_some() {
        before.map_or(Ok(()), |group| check_can_be_dynamic(context, group))?;
        check_members_unchanged(before, input)?;
        if Rights::from(input.rights) > Rights::None {
            return Err(privilege_error("rights"));
        }
    }
    Ok(condition)
}

fn check_can_be_dynamic(context: &AdminContext, group: &Account) -> Result<(), AccountError> {
    if group.origin != AccountOrigin::Local {
        return Err(account::mapped_error("the members"));
    }
    if context.directory.contains::<MailingList>(group.id) {
        let text = "a mailing list cannot be dynamic: add a dynamic group to it as a member";
        return Err(AccountError::invalid("condition", text));
    }
    if effective_rights(context, group) > Rights::None {
        return Err(privilege_error("condition"));
    }
    escalation::check_no_cross_domain_members(context, group)
}

/// Accepts no members, or the current ones from a client that writes back what it has read.
fn check_members_unchanged(
    before: Option<&Account>,
    input: &GroupInput,
) -> Result<(), AccountError> {
    let given: HashSet<AccountId> = input.members.iter().copied().map(AccountId).collect();
    let current = HashSet::from_iter(before.map(groups::info).unwrap_or_default().members);
    match given.is_empty() || given == current {
        true => Ok(()),
        false => Err(members_error(&input.account.name)),
    }
}

/// Returns the change that stores a condition, unless it is unchanged.
pub(crate) fn change(
    directory: &Directory,
    group: AccountId,
    condition: Option<&DynamicGroup>,
) -> Option<Change> {
    let stored = directory.get::<DynamicGroup>(group);
    let is_unchanged = stored.is_ok_and(|stored| stored.as_ref() == condition);
    (!is_unchanged).then(|| Change::put_or_remove(group, condition))
}

/// Fails if members cannot be added to the group or removed from it.
pub(crate) fn check_static(directory: &Directory, group: &Account) -> Result<(), AccountError> {
    match directory.is_dynamic_group(group.id) {
        true => Err(members_error(&group.name)),
        false => Ok(()),
    }
}

fn members_error(group: &str) -> AccountError {
    let text = format!(
        "the members of the dynamic group {group} follow from its condition: change the condition \
         or the user's attributes, or make the group static"
    );
    AccountError::invalid("members", text)
}

/// Fails if one of the accounts is a dynamic group or contains one. This check precedes giving them
/// an administrative role or the right to act as other users.
pub fn check_none_among(
    directory: &Directory,
    field: &str,
    accounts: &[AccountId],
) -> Result<(), AccountError> {
    let reached = directory.with_nested_members(accounts);
    match reached.into_iter().any(|id| directory.is_dynamic_group(id)) {
        true => Err(privilege_error(field)),
        false => Ok(()),
    }
}

fn privilege_error(field: &str) -> AccountError {
    let text = "a dynamic group cannot confer an admin role or a service account permission, even \
                through another group, because whoever edits a user's attributes would gain it: use \
                a static group";
    AccountError::invalid(field, text)
}
