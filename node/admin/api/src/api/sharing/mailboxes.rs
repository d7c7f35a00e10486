//! Mailboxes without a login: shared mailboxes such as `info@`, and the mailbox for a domain's
//! public folders. They are user accounts, so that quotas, moves, backups and removal work as for
//! any mailbox.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{
    Account, AccountFilter, AccountKind, AccountState, Delegate, DomainId, SenderRestrictions, User,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    ColleagueView,
    delegates::{delegates, find_delegate},
    mailbox_access::MailboxAccess,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    api::{
        accounts::{self, AccountInput, AccountView, Page},
        users,
    },
    problem::{Params, PathParams},
};

/// The name of the account that holds the public folders.
const PUBLIC_ACCOUNT_NAME: &str = "public-folders";

/// A shared mailbox. It is updated and removed through the user with the same ID.
#[derive(Serialize, ToSchema)]
pub(crate) struct SharedMailboxView {
    #[serde(flatten)]
    account: AccountView,
    /// The members that were added locally.
    members: Vec<ColleagueView>,
    /// The members that come from the external directory.
    members_of_directory: Vec<ColleagueView>,
}

/// A page of shared mailboxes.
#[derive(Serialize, ToSchema)]
pub(crate) struct SharedMailboxPage {
    /// The shared mailboxes on this page.
    items: Vec<SharedMailboxView>,
    /// The total number of shared mailboxes.
    total: usize,
}

/// A shared mailbox to create.
#[derive(Deserialize, ToSchema)]
pub(crate) struct SharedMailboxInput {
    #[serde(flatten)]
    account: AccountInput,
    /// The users and groups who can open the mailbox and send as it, by address, name or ID.
    #[serde(default)]
    members: Vec<String>,
}

/// The public folders of a domain.
#[derive(Serialize, ToSchema)]
pub(crate) struct PublicFoldersView {
    /// The ID of the user whose `folders` and `calendars` are the public folders; null until they
    /// are set up.
    mailbox: Option<Uuid>,
}

fn view(context: &HttpContext, account: &Account) -> SharedMailboxView {
    let of_directory = context.directory.source_attributes(account.id).delegates;
    SharedMailboxView {
        account: AccountView::new(context, account),
        members: delegates(context, account.id),
        members_of_directory: ColleagueView::from_ids(context, of_directory),
    }
}

/// Builds a new account that cannot log in. Nothing is stored yet.
fn plan_account(
    context: &HttpContext,
    caller: &Caller,
    input: &AccountInput,
    cause: &str,
) -> Result<MailboxAccess, Problem> {
    let user = User { store: Some(users::new_store(context)), ..User::default() };
    let mut account = accounts::build(context, caller, None, input, AccountKind::User(user))?;
    account.state = AccountState::Disabled(cause.to_owned());
    context.directory.validate_new_account(&account)?;
    MailboxAccess::for_administrator(context, caller, Arc::new(account))
}

/// Lists shared mailboxes, including those from external directories.
#[utoipa::path(get, path = "/shared-mailboxes", tag = "users", params(Page),
    responses((status = 200, body = SharedMailboxPage)))]
pub(crate) async fn list_shared_mailboxes(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<SharedMailboxPage> {
    let filter =
        AccountFilter { disabled_reason: Some(AccountState::SHARED), ..AccountFilter::default() };
    let (found, total) = accounts::list_filtered(&context, &caller, "user", &page, filter);
    Json(SharedMailboxPage { items: found.iter().map(|one| view(&context, one)).collect(), total })
}

/// Creates a shared mailbox. Its members see its folders alongside their own and can send as it.
#[utoipa::path(post, path = "/shared-mailboxes", tag = "users", request_body = SharedMailboxInput,
    responses((status = 201, body = SharedMailboxView)))]
pub(crate) async fn create_shared_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SharedMailboxInput>,
) -> Result<(StatusCode, Json<SharedMailboxView>), Problem> {
    if input.members.len() > Delegate::MAX {
        return Err(Problem::invalid("members", format!("at most {}: use a group", Delegate::MAX)));
    }
    let home = plan_account(&context, &caller, &input.account, AccountState::SHARED)?;
    let mut members = Vec::new();
    for delegate in &input.members {
        let delegate =
            find_delegate(&context, &home, delegate).map_err(|problem| problem.field("members"))?;
        members.push(Delegate { owner: home.owner.id, delegate }.set(true));
    }
    let created = users::put_new(&context, &caller, Account::clone(&home.owner), members).await?;
    Ok((StatusCode::CREATED, Json(view(&context, &created))))
}

fn public_folders_view(context: &HttpContext, domain: DomainId) -> PublicFoldersView {
    let (domain, disabled_reason) = (Some(domain), Some(AccountState::PUBLIC));
    let (found, _) = context.directory.list(&AccountFilter {
        domain,
        disabled_reason,
        limit: 1,
        ..AccountFilter::default()
    });
    PublicFoldersView { mailbox: found.first().map(|account| account.id.0) }
}

/// Returns the mailbox that holds a domain's public folders.
#[utoipa::path(get, path = "/domains/{id}/public-folders", tag = "domains", params(("id" = Uuid, Path)),
    responses((status = 200, body = PublicFoldersView)))]
pub(crate) async fn get_public_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<PublicFoldersView>, Problem> {
    Ok(Json(public_folders_view(&context, users::domain_of(&context, &caller, Some(id))?)))
}

/// Creates the mailbox for a domain's public folders, unless it exists. It accepts no mail and does
/// not count towards any quota.
#[utoipa::path(post, path = "/domains/{id}/public-folders", tag = "domains", params(("id" = Uuid, Path)),
    responses((status = 200, body = PublicFoldersView)))]
pub(crate) async fn begin_public_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<PublicFoldersView>, Problem> {
    let domain = users::domain_of(&context, &caller, Some(id))?;
    if public_folders_view(&context, domain).mailbox.is_none() {
        let input = AccountInput {
            domain: Some(id),
            name: PUBLIC_ACCOUNT_NAME.to_owned(),
            display_name: "Public folders".to_owned(),
            ..AccountInput::default()
        };
        let home = plan_account(&context, &caller, &input, AccountState::PUBLIC)?;
        let mut account = Account::clone(&home.owner);
        if let AccountKind::User(user) = &mut account.kind {
            user.quota_bytes = Some(User::UNLIMITED);
        }
        let nobody = SenderRestrictions {
            authenticated_only: true,
            only: Some(Vec::new()),
            never: Vec::new(),
        };
        let closed = vec![SenderRestrictions::set(account.id, Some(&nobody))];
        users::put_new(&context, &caller, account, closed).await?;
    }
    Ok(Json(public_folders_view(&context, domain)))
}
