//! Group endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, group_senders, groups};
use posthouse_api_macros::operation;
use posthouse_api_types::{GroupInput, GroupPage, GroupView, MemberChange};
use posthouse_directory::{Account, MailLimits};
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::accounts::{self, Page};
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

fn group_view(context: &HttpContext, account: &Account) -> GroupView {
    let info = groups::info(account);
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
        senders: group_senders::for_group(&context.directory, account),
        senders_decided_here: context.directory.local_sender_restrictions(account.id) != Ok(None),
    }
}

impl GroupDetail {
    fn new(context: &HttpContext, caller: &Caller, account: &Account) -> Self {
        let members = groups::info(account)
            .members
            .iter()
            .filter_map(|id| context.directory.account(*id))
            .filter(|member| caller.can_see(member.domain))
            .map(|member| Member {
                id: member.id.0,
                kind: account::kind_name(&member.kind),
                name: member.name.clone(),
                display_name: member.display_name.clone(),
                mail: context.directory.address_of(&member).unwrap_or_default(),
            })
            .collect();
        Self { group: group_view(context, account), members }
    }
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
