//! Shares of folders of any kind.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::FOREIGN_ACCOUNT;
use posthouse_api_macros::operation;
use posthouse_api_types::{AccessLevel, ColleagueView, ShareInput, ShareView};
use posthouse_directory::{AccountId, Share};
use posthouse_mailbox::AccessUpdate;
use uuid::Uuid;

use super::mailbox_access::MailboxAccess;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn verb(level: AccessLevel) -> &'static str {
    match level {
        AccessLevel::Busy => "can view the free/busy times of",
        AccessLevel::Read => "can view",
        AccessLevel::Write => "can edit",
        AccessLevel::Own => "can manage",
    }
}

pub(crate) fn colleague_view(context: &HttpContext, id: AccountId) -> ColleagueView {
    let mail = context.directory.sharee_name(id).unwrap_or_default();
    let name = match (context.directory.account(id), mail.strip_prefix('@')) {
        (Some(account), _) => account.display_name_or_login().to_owned(),
        (None, Some(domain)) => format!("Everybody in {domain}"),
        (None, None) if id == Share::EVERYBODY => "Everybody".to_owned(),
        (None, None) => String::new(),
    };
    ColleagueView { id: id.0, name, mail }
}

/// Returns the views sorted by name, omitting removed accounts.
pub(super) fn colleague_views(
    context: &HttpContext,
    ids: impl IntoIterator<Item = AccountId>,
) -> Vec<ColleagueView> {
    let mut all: Vec<ColleagueView> =
        ids.into_iter().map(|id| colleague_view(context, id)).collect();
    all.retain(|one| !one.name.is_empty());
    all.sort_by_cached_key(|one| one.name.to_lowercase());
    all
}

/// Works like [`colleague_views`] for those who have rights in a mailbox. A domain administrator can
/// end the rights of accounts in other domains, but does not learn who they are.
pub(super) fn grantee_views(
    context: &HttpContext,
    administrator: Option<&Caller>,
    ids: impl IntoIterator<Item = AccountId>,
) -> Vec<ColleagueView> {
    let mut all = colleague_views(context, ids);
    let Some(administrator) = administrator.map(Caller::administrator) else { return all };
    for view in &mut all {
        if administrator.is_foreign(&context.directory, AccountId(view.id)) {
            (view.name, view.mail) = (FOREIGN_ACCOUNT.to_owned(), String::new());
        }
    }
    all
}

/// Returns the shares of a folder.
pub(in crate::api) fn shares(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
) -> Vec<ShareView> {
    let shares = context.directory.folder_shares(home.owner.id, folder);
    let inheriting = context.directory.inheriting_grantees(home.owner.id, folder);
    let view = |who: ColleagueView| {
        let share = shares.iter().find(|share| share.grantee.0 == who.id)?;
        let inherited = inheriting.contains(&share.grantee);
        Some(ShareView { who, access: share.access.into(), inherited })
    };
    let grantees = shares.iter().map(|share| share.grantee);
    let all = grantee_views(context, home.administrator.as_ref(), grantees);
    all.into_iter().filter_map(view).collect()
}

async fn share(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    input: ShareInput,
) -> Result<Json<Vec<ShareView>>, Problem> {
    let (what, has_events) = home.describe_folder(context, folder).await?;
    if input.access == AccessLevel::Busy && !has_events {
        return Err(Problem::invalid("access", "free/busy access applies only to calendars"));
    }
    let (owner, who) = (home.owner.id, home.resolve_sharee(context, &input.who)?);
    let mut update = AccessUpdate::new(&context.directory, owner, who);
    update.share(folder, Some(input.access.into()))?;
    let note = format!("{} {} {what}", colleague_view(context, who).name, verb(input.access));
    update.apply(home.actor.clone(), home.audit_entry(context, &note)).await?;
    Ok(Json(shares(context, home, folder)))
}

async fn unshare(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    who: Uuid,
) -> Result<StatusCode, Problem> {
    let (what, _) = home.describe_folder(context, folder).await?;
    let (owner, who) = (home.owner.id, AccountId(who));
    if !context.directory.folder_shares(owner, folder).iter().any(|share| share.grantee == who) {
        return Err(Problem::not_found("share for this user or group"));
    }
    let note = format!("{} no longer has access to {what}", colleague_view(context, who).name);
    let mut update = AccessUpdate::new(&context.directory, owner, who);
    update.share(folder, None)?;
    update.apply(home.actor.clone(), home.audit_entry(context, &note)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Shares one of the caller's mail folders, calendars or address books, or changes the access level
/// of a share. Folder 0 stands for all folders.
#[operation(POST "/session/folders/{folder}/shares", Authenticated, tag = "session")]
async fn share_own_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(folder): PathParams<u64>,
    Input(input): Input<ShareInput>,
) -> Result<Json<Vec<ShareView>>, Problem> {
    share(&context, &MailboxAccess::for_owner(&caller)?, folder, input).await
}

/// Revokes a share of one of the caller's folders.
#[operation(DELETE "/session/folders/{folder}/shares/{who}", Authenticated, tag = "session",
    responses((status = 204, description = "Share removed")))]
async fn unshare_own_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((folder, who)): PathParams<(u64, Uuid)>,
) -> Result<StatusCode, Problem> {
    unshare(&context, &MailboxAccess::for_owner(&caller)?, folder, who).await
}

/// Shares a user's mail folder, calendar or address book, or changes the access level of a share.
/// Folder 0 stands for all folders.
#[operation(POST "/users/{id}/folders/{folder}/shares", ChangeAccounts, tag = "users")]
async fn share_user_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, folder)): PathParams<(Uuid, u64)>,
    Input(input): Input<ShareInput>,
) -> Result<Json<Vec<ShareView>>, Problem> {
    share(&context, &MailboxAccess::for_update(&context, &caller, id)?, folder, input).await
}

/// Revokes a share of a user's folder.
#[operation(DELETE "/users/{id}/folders/{folder}/shares/{who}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Share removed")))]
async fn unshare_user_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, folder, who)): PathParams<(Uuid, u64, Uuid)>,
) -> Result<StatusCode, Problem> {
    unshare(&context, &MailboxAccess::for_update(&context, &caller, id)?, folder, who).await
}
