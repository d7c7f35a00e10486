//! Group endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, dynamic_groups, group_senders, groups};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ConditionMatches, GroupCondition, GroupInput, GroupKind, GroupPage, GroupView, Member,
    MemberChange,
};
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountOrigin, Directory, MailLimits, MailingList,
};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::accounts::{self, Page};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// The number of users that the preview of a condition lists.
const PREVIEW_USERS: usize = 200;

/// A group with its members.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupDetail {
    #[serde(flatten)]
    group: GroupView,
    /// The direct members that are visible to the caller.
    members: Vec<Member>,
    /// The users and groups in `named_senders`.
    sender_accounts: Vec<Member>,
}

/// Selects groups.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct GroupFilter {
    /// Matches groups of this kind.
    #[param(inline)]
    kind: Option<GroupKind>,
}

fn kind_of(directory: &Directory, group: &Account) -> GroupKind {
    match group.origin {
        AccountOrigin::Mapped { .. } => GroupKind::Synchronised,
        AccountOrigin::Local if directory.is_dynamic_group(group.id) => GroupKind::Dynamic,
        AccountOrigin::Local if directory.contains::<MailingList>(group.id) => {
            GroupKind::MailingList
        }
        AccountOrigin::Local => GroupKind::Static,
    }
}

/// Describes those of the accounts that are visible to the caller.
fn member_views(
    context: &HttpContext,
    caller: &Caller,
    ids: impl IntoIterator<Item = AccountId>,
) -> Vec<Member> {
    ids.into_iter()
        .filter_map(|id| context.directory.account(id))
        .filter(|member| caller.can_see(member.domain))
        .map(|member| Member {
            id: member.id.0,
            kind: account::kind_name(&member.kind).to_owned(),
            name: member.name.clone(),
            display_name: member.display_name.clone(),
            mail: context.directory.address_of(&member).unwrap_or_default(),
        })
        .collect()
}

fn group_view(context: &HttpContext, caller: &Caller, account: &Account) -> GroupView {
    let info = groups::info(account);
    GroupView {
        account: accounts::account_view(context, account),
        kind: kind_of(&context.directory, account),
        condition: dynamic_groups::view(&context.directory, account.id),
        member_count: info.members.len(),
        rights: info.rights.into(),
        own_domain_only: context
            .directory
            .own_mail_limits(account.id)
            .unwrap_or(MailLimits::OWN_DOMAIN_ONLY)
            .own_domain_only,
        members_may_send_as: context.directory.send_as(account.id).members,
        senders: group_senders::for_group(&context.directory, account),
        named_senders: group_senders::named(&context.admin(caller), account),
        senders_decided_here: context.directory.local_sender_restrictions(account.id) != Ok(None),
    }
}

impl GroupDetail {
    fn new(context: &HttpContext, caller: &Caller, account: &Account) -> Self {
        let group = group_view(context, caller, account);
        let senders = group.named_senders.accounts.iter().copied().map(AccountId);
        let sender_accounts = member_views(context, caller, senders);
        let members = member_views(context, caller, groups::info(account).members);
        Self { group, members, sender_accounts }
    }
}

/// Lists groups.
#[operation(GET "/groups", SeeAccounts, tag = "groups", params(Page, GroupFilter))]
async fn list_groups(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
    Params(GroupFilter { kind }): Params<GroupFilter>,
) -> Json<GroupPage> {
    let directory = &context.directory;
    let among = kind.map(|kind| {
        let all = directory.list_all(&AccountFilter { kind: Some("group"), ..Default::default() });
        all.filter(|group| kind_of(directory, group) == kind).map(|group| group.id).collect()
    });
    let filter = AccountFilter { among, ..AccountFilter::default() };
    let (found, total) = accounts::list_filtered(&context, &caller, "group", &page, filter);
    let items = found.iter().map(|account| group_view(&context, &caller, account)).collect();
    Json(GroupPage { items, total })
}

/// Lists the users that a dynamic group with this condition would contain.
#[operation(GET "/group-preview", SeeAccounts, tag = "groups")]
async fn preview_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(condition): Params<GroupCondition>,
) -> Result<Json<ConditionMatches>, Problem> {
    let condition = dynamic_groups::validate(&context.admin(&caller), &condition)?;
    let users = context.directory.users_matching(&condition);
    let items = member_views(&context, &caller, users.iter().copied().take(PREVIEW_USERS));
    Ok(Json(ConditionMatches { items, total: users.len() }))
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
    let account = groups::create(&context.admin(&caller), &input).await?;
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
    let account = groups::update(&context.admin(&caller), id, &input).await?;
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
    let group = groups::change_members(&context.admin(&caller), id, &input).await?;
    Ok(Json(GroupDetail::new(&context, &caller, &group)))
}

/// Removes a group, but not its members.
#[operation(DELETE "/groups/{id}", ChangeAccounts, tag = "groups",
    responses((status = 204, description = "Removed")))]
async fn remove_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    groups::remove(&context.admin(&caller), id).await?;
    Ok(StatusCode::NO_CONTENT)
}
