//! Group endpoints.

use std::{collections::HashSet, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{GroupInput, GroupPage, GroupView, MemberChange};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, GroupInfo, MailLimits, SendAs,
};
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    accounts::{self, Page},
    credentials, escalation, group_senders,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// A group with its members.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupDetail {
    #[serde(flatten)]
    group: GroupView,
    /// The direct members that are visible to the caller.
    members: Vec<Member>,
}

/// A member of a group.
#[derive(Serialize, ToSchema)]
pub(crate) struct Member {
    /// The account ID.
    id: Uuid,
    /// `user`, `group` or `contact`.
    kind: &'static str,
    /// The account name.
    name: String,
    /// The display name.
    display_name: String,
    /// The primary address.
    mail: String,
}

fn mail_limits(input: &GroupInput) -> MailLimits {
    MailLimits { own_domain_only: input.own_domain_only, message_bytes: None }
}

fn group_view(context: &HttpContext, account: &Account) -> GroupView {
    let info = info(account);
    GroupView {
        account: accounts::account_view(context, account),
        member_count: info.members.len(),
        rights: info.rights.into(),
        own_domain_only: context
            .directory
            .own_mail_limits(account.id)
            .unwrap_or(MailLimits::OWN_DOMAIN_ONLY)
            .own_domain_only,
        members_may_send_as: context.directory.send_as(account.id).members,
        senders: group_senders::for_group(context, account),
        senders_decided_here: context.directory.local_sender_restrictions(account.id) != Ok(None),
    }
}

impl GroupDetail {
    fn new(context: &HttpContext, caller: &Caller, account: &Account) -> Self {
        let members = info(account)
            .members
            .iter()
            .filter_map(|id| context.directory.account(*id))
            .filter(|member| caller.can_see(member.domain))
            .map(|member| Member {
                id: member.id.0,
                kind: accounts::kind_name(&member.kind),
                name: member.name.clone(),
                display_name: member.display_name.clone(),
                mail: context.directory.address_of(&member).unwrap_or_default(),
            })
            .collect();
        Self { group: group_view(context, account), members }
    }
}

fn info(account: &Account) -> GroupInfo {
    match &account.kind {
        AccountKind::Group(info) => info.clone(),
        _ => GroupInfo::default(),
    }
}

/// Validates the requested members. Existing members that are not visible to the caller are kept.
fn members(
    context: &HttpContext,
    caller: &Caller,
    before: Option<&Account>,
    wanted: &[Uuid],
) -> Result<Vec<AccountId>, Problem> {
    let mut seen = HashSet::new();
    let mut members = Vec::new();
    for id in wanted {
        let member = context
            .directory
            .account(AccountId(*id))
            .filter(|member| {
                caller.can_see(member.domain) && !matches!(member.kind, AccountKind::Alias(_))
            })
            .ok_or_else(|| Problem::invalid("members", format!("there is no account {id}")))?;
        if seen.insert(member.id) {
            members.push(member.id);
        }
    }
    let hidden = before.map(info).unwrap_or_default().members.into_iter().filter(|id| {
        context.directory.account(*id).is_some_and(|member| !caller.can_see(member.domain))
    });
    members.extend(hidden);
    Ok(members)
}

/// Returns the changes to the members' mail limits, their send-as permission and the group's sender
/// restrictions.
fn mail_policy_changes(
    context: &HttpContext,
    caller: &Caller,
    group: &Account,
    input: &GroupInput,
) -> Result<Vec<Change>, Problem> {
    let limits = accounts::mail_limit_changes(context, group, mail_limits(input));
    let may_send = input.members_may_send_as.map(|members| SendAs { members });
    let may_send = may_send.map(|wanted| accounts::send_as_changes(context, group, wanted));
    let changes = [limits, may_send.unwrap_or_default()].concat();
    if !changes.is_empty() {
        escalation::check_no_cross_domain_members(context, caller, group)?;
    }
    let senders =
        input.senders.map(|senders| group_senders::set(senders, context, group)).transpose()?;
    Ok([changes, senders.unwrap_or_default()].concat())
}

/// Lists groups.
#[operation(GET "/groups", SeeAccounts, tag = "groups")]
async fn list_groups(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<GroupPage> {
    let (found, total) = accounts::list(&context, &caller, "group", &page);
    let items = found.iter().map(|account| group_view(&context, account)).collect();
    Json(GroupPage { items, total })
}

/// Returns a group with its members.
#[operation(GET "/groups/{id}", SeeAccounts, tag = "groups")]
async fn get_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<GroupDetail>, Problem> {
    let account = accounts::find(&context, &caller, "group", id)?;
    Ok(Json(GroupDetail::new(&context, &caller, &account)))
}

/// Creates a group. The group receives mail only if it has an address.
#[operation(POST "/groups", ChangeAccounts, tag = "groups",
    responses((status = 201, body = GroupDetail)))]
async fn create_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<GroupInput>,
) -> Result<(StatusCode, Json<GroupDetail>), Problem> {
    caller.check_can_grant(input.rights.into())?;
    let kind = AccountKind::Group(GroupInfo {
        members: members(&context, &caller, None, &input.members)?,
        rights: input.rights.into(),
    });
    let account = accounts::build(&context, &caller, None, &input.account, kind)?;
    let limits = mail_policy_changes(&context, &caller, &account, &input)?;
    let account = accounts::put_with(&context, &caller, account, limits).await?;
    Ok((StatusCode::CREATED, Json(GroupDetail::new(&context, &caller, &account))))
}

/// Updates a group.
#[operation(PUT "/groups/{id}", ChangeAccounts, tag = "groups")]
async fn update_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<GroupInput>,
) -> Result<Json<GroupDetail>, Problem> {
    caller.check_can_grant(input.rights.into())?;
    let before = accounts::find_modifiable(&context, &caller, "group", id)?;
    let kind = AccountKind::Group(GroupInfo {
        members: members(&context, &caller, Some(&before), &input.members)?,
        rights: input.rights.into(),
    });
    let account = accounts::build(&context, &caller, Some(&before), &input.account, kind)?;
    let limits = mail_policy_changes(&context, &caller, &account, &input)?;
    let account = accounts::replace_with(&context, &caller, &before, account, limits).await?;
    Ok(Json(GroupDetail::new(&context, &caller, &account)))
}

/// Adds and removes group members. Other members are unaffected, even if they are changed
/// concurrently.
#[operation(POST "/groups/{id}/members", ChangeAccounts, tag = "groups")]
async fn change_members(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MemberChange>,
) -> Result<Json<GroupDetail>, Problem> {
    let add = members(&context, &caller, None, &input.add)?;
    let remove = members(&context, &caller, None, &input.remove)?;
    let change = member_change(&context, &caller, id, &add, &remove)?;
    context.directory.change(caller.actor.clone(), change).await?;
    let group = accounts::find(&context, &caller, "group", id)?;
    Ok(Json(GroupDetail::new(&context, &caller, &group)))
}

/// Checks the caller's rights and returns the change that adds and removes members of a local
/// group. The accounts must be visible to the caller.
pub(super) fn member_change(
    context: &HttpContext,
    caller: &Caller,
    group: Uuid,
    add: &[AccountId],
    remove: &[AccountId],
) -> Result<Change, Problem> {
    let group = accounts::find_modifiable(context, caller, "group", group)?;
    if group.origin != AccountOrigin::Local {
        return Err(accounts::mapped_error("members"));
    }
    let after = accounts::with_members(&group, add, remove);
    escalation::check_no_mail_interception(context, caller, &after)?;
    escalation::check_no_cross_domain_grant(context, caller, Some(&group), &after)?;
    Ok(accounts::edit_members(context, &group, add, remove))
}

/// Removes a group, but not its members.
#[operation(DELETE "/groups/{id}", ChangeAccounts, tag = "groups",
    responses((status = 204, description = "Removed")))]
async fn remove_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "group", id)?;
    let rules = credentials::group_access_rules(&context);
    if let Some((rule, _)) = rules.iter().find(|(_, group)| *group == account.id) {
        let text = format!("the access rule {:?} applies to this group", rule.name);
        return Err(Problem::new(StatusCode::CONFLICT, "has_access_rule", text).remedy(
            "Without the group, the rule would no longer restrict its members. Delete \
                the rule first, or assign another group to it.",
        ));
    }
    accounts::remove(&context, &caller, &account).await?;
    Ok(StatusCode::NO_CONTENT)
}
