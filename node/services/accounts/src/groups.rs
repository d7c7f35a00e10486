//! The rules for groups and their members.

use std::{collections::HashSet, sync::Arc};

use posthouse_api_types::{GroupInput, MemberChange};
use posthouse_auth::AccessRule;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Directory, GroupInfo, MailLimits,
    Rights, SendAs,
};
use uuid::Uuid;

use crate::{
    AccountError, AdminContext, Conflict, Draft, account, dynamic_groups, escalation, group_senders,
};

/// Creates a group.
pub async fn create(
    context: &AdminContext,
    input: &GroupInput,
) -> Result<Arc<Account>, AccountError> {
    context.caller.check_can_grant(input.rights.into())?;
    let (account, changes) = plan(context, None, input)?;
    account::put_with(context, account, changes).await
}

/// Updates a group.
pub async fn update(
    context: &AdminContext,
    id: Uuid,
    input: &GroupInput,
) -> Result<Arc<Account>, AccountError> {
    context.caller.check_can_grant(input.rights.into())?;
    let before = account::find_modifiable(context, "group", id)?;
    let (account, changes) = plan(context, Some(&before), input)?;
    account::replace_with(context, &before, account, changes).await
}

/// Validates the input, and returns the group with the changes that are stored together with it.
fn plan(
    context: &AdminContext,
    before: Option<&Account>,
    input: &GroupInput,
) -> Result<(Draft, Vec<Change>), AccountError> {
    let condition = dynamic_groups::wanted(context, before, input)?;
    let members = match condition {
        Some(_) => Vec::new(),
        None => members(context, before, &input.members)?,
    };
    let rights = Rights::from(input.rights);
    if rights > Rights::None || before.is_some_and(|group| is_privileged_by_others(context, group))
    {
        dynamic_groups::check_none_among(&context.directory, "members", &members)?;
    }
    let kind = AccountKind::Group(GroupInfo { members, rights });
    let draft = account::build(context, before, &input.account, kind)?;
    let mut changes = mail_policy_changes(context, &draft.account, input)?;
    let id = draft.account.id;
    changes.extend(dynamic_groups::change(&context.directory, id, condition.as_ref()));
    Ok((draft, changes))
}

/// Returns whether the members have privileges other than the group's own role.
fn is_privileged_by_others(context: &AdminContext, group: &Account) -> bool {
    let parents = context.directory.memberships(group.id);
    let has_role = |id: &AccountId| {
        context.directory.account(*id).is_some_and(|parent| info(&parent).rights > Rights::None)
    };
    let mut proxies = context.auth.proxies().into_iter().map(|(account, _)| account);
    parents.iter().any(has_role) || proxies.any(|id| id == group.id || parents.contains(&id))
}

/// Adds and removes members, and returns the updated group.
pub async fn change_members(
    context: &AdminContext,
    id: Uuid,
    input: &MemberChange,
) -> Result<Arc<Account>, AccountError> {
    let add = members(context, None, &input.add)?;
    let remove = members(context, None, &input.remove)?;
    let change = member_change(context, id, &add, &remove)?;
    context.directory.change(context.caller.actor.clone(), change).await?;
    account::find(context, "group", id)
}

/// Removes a group, unless an access rule applies to it.
pub async fn remove(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "group", id)?;
    let rules = access_rules(&context.directory);
    if let Some((rule, _)) = rules.iter().find(|(_, group)| *group == account.id) {
        let text = format!("the access rule {:?} applies to this group", rule.name);
        return Err(AccountError::conflict(
            Conflict::HasAccessRule,
            text,
            "Without the group, the rule would no longer restrict its members. Delete \
                the rule first, or assign another group to it.",
        ));
    }
    account::remove(context, &account).await
}

/// Returns the access rules that are restricted to a group, each with the id of that group. Rules
/// that cannot be parsed are skipped.
pub fn access_rules(directory: &Directory) -> Vec<(AccessRule, AccountId)> {
    let rules = directory.get_all::<AccessRule>().into_iter();
    rules.filter_map(|(_, rule)| Some((rule.clone(), AccountId(rule.group?)))).collect()
}

fn mail_limits(input: &GroupInput) -> MailLimits {
    MailLimits { own_domain_only: input.own_domain_only, message_bytes: None }
}

pub fn info(account: &Account) -> GroupInfo {
    match &account.kind {
        AccountKind::Group(info) => info.clone(),
        _ => GroupInfo::default(),
    }
}

/// Validates the requested members. Existing members that are not visible to the caller are kept.
fn members(
    context: &AdminContext,
    before: Option<&Account>,
    wanted: &[Uuid],
) -> Result<Vec<AccountId>, AccountError> {
    let mut seen = HashSet::new();
    let mut members = Vec::new();
    for id in wanted {
        let member = context
            .directory
            .account(AccountId(*id))
            .filter(|member| {
                context.caller.can_see(member.domain)
                    && !matches!(member.kind, AccountKind::Alias(_))
            })
            .ok_or_else(|| AccountError::invalid("members", format!("there is no account {id}")))?;
        if seen.insert(member.id) {
            members.push(member.id);
        }
    }
    let hidden = before.map(info).unwrap_or_default().members.into_iter().filter(|id| {
        context.directory.account(*id).is_some_and(|member| !context.caller.can_see(member.domain))
    });
    members.extend(hidden);
    Ok(members)
}

/// Returns the changes to the members' mail limits, their send-as permission and the group's sender
/// restrictions.
fn mail_policy_changes(
    context: &AdminContext,
    group: &Account,
    input: &GroupInput,
) -> Result<Vec<Change>, AccountError> {
    let limits = account::mail_limit_changes(context, group, mail_limits(input));
    let may_send = input.members_may_send_as.map(|members| SendAs { members });
    let may_send = may_send.map(|wanted| account::send_as_changes(context, group, wanted));
    let changes = [limits, may_send.unwrap_or_default()].concat();
    if !changes.is_empty() {
        escalation::check_no_cross_domain_members(context, group)?;
    }
    Ok([changes, group_senders::changes(context, group, input)?].concat())
}

/// Checks the caller's rights and returns the change that adds and removes members of a local
/// group. The accounts must be visible to the caller.
pub fn member_change(
    context: &AdminContext,
    group: Uuid,
    add: &[AccountId],
    remove: &[AccountId],
) -> Result<Change, AccountError> {
    let group = account::find_modifiable(context, "group", group)?;
    if group.origin != AccountOrigin::Local {
        return Err(account::mapped_error("members"));
    }
    dynamic_groups::check_static(&context.directory, &group)?;
    if info(&group).rights > Rights::None || is_privileged_by_others(context, &group) {
        dynamic_groups::check_none_among(&context.directory, "members", add)?;
    }
    let after = account::with_members(&group, add, remove);
    escalation::check_no_mail_interception(context, &after)?;
    escalation::check_no_cross_domain_grant(context, Some(&group), &after)?;
    Ok(Change::EditMembers { group: group.id, add: add.to_vec(), remove: remove.to_vec() })
}
