//! Mailboxes without a login: shared mailboxes such as `info@`, and the mailbox for a domain's
//! public folders. They are user accounts, so that quotas, moves, backups and removal work as for
//! any mailbox.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{Draft, account, users};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AccountInput, PublicFoldersView, SharedMailboxInput, SharedMailboxPage, SharedMailboxView,
};
use posthouse_directory::{
    Account, AccountFilter, AccountKind, AccountState, Delegate, DomainId, SenderRestrictions, User,
};
use uuid::Uuid;

use super::{
    delegates::{delegates, find_delegate},
    mailbox_access::MailboxAccess,
    shares::grantee_views,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    api::accounts::{self, Page},
    problem::{Params, PathParams},
};

/// The name of the account that holds the public folders.
pub(crate) const PUBLIC_ACCOUNT_NAME: &str = "public-folders";

fn view(context: &HttpContext, caller: &Caller, account: &Account) -> SharedMailboxView {
    let of_directory = context.directory.source_attributes(account.id).delegates;
    SharedMailboxView {
        account: accounts::account_view(context, account),
        members: delegates(context, Some(caller), account.id),
        members_of_directory: grantee_views(context, Some(caller), of_directory),
    }
}

/// Builds a new account that cannot log in. Nothing is stored yet.
fn plan_account(
    context: &HttpContext,
    caller: &Caller,
    input: &AccountInput,
    state: AccountState,
) -> Result<Draft, Problem> {
    let user = User { store: Some(users::new_store(&context.admin(caller))), ..User::default() };
    let mut draft = account::build(&context.admin(caller), None, input, AccountKind::User(user))?;
    draft.account.state = state;
    draft.validate_new(&context.directory)?;
    Ok(draft)
}

/// Lists shared mailboxes, including those from external directories.
#[operation(GET "/shared-mailboxes", SeeAccounts, tag = "users")]
async fn list_shared_mailboxes(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<SharedMailboxPage> {
    let filter =
        AccountFilter { state: Some(AccountState::SharedMailbox), ..AccountFilter::default() };
    let (found, total) = accounts::list_filtered(&context, &caller, "user", &page, filter);
    Json(SharedMailboxPage {
        items: found.iter().map(|one| view(&context, &caller, one)).collect(),
        total,
    })
}

/// Creates a shared mailbox. Its members see its folders alongside their own and can send as it.
#[operation(POST "/shared-mailboxes", ChangeAccounts, tag = "users",
    responses((status = 201, body = SharedMailboxView)))]
async fn create_shared_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SharedMailboxInput>,
) -> Result<(StatusCode, Json<SharedMailboxView>), Problem> {
    if input.members.len() > Delegate::MAX {
        return Err(Problem::invalid(
            "members",
            format!("at most {} members are allowed: use a group", Delegate::MAX),
        ));
    }
    let draft = plan_account(&context, &caller, &input.account, AccountState::SharedMailbox)?;
    let home = MailboxAccess::for_administrator(&caller, Arc::new(draft.account.clone()));
    let mut members = Vec::new();
    for delegate in &input.members {
        let delegate =
            find_delegate(&context, &home, delegate).map_err(|problem| problem.field("members"))?;
        members.push(delegate);
    }
    let created = users::put_shared_mailbox(&context.admin(&caller), draft, &members).await?;
    Ok((StatusCode::CREATED, Json(view(&context, &caller, &created))))
}

pub(super) fn public_folders_view(context: &HttpContext, domain: DomainId) -> PublicFoldersView {
    let (domain, state) = (Some(domain), Some(AccountState::PublicFolders));
    let (found, _) = context.directory.list(&AccountFilter {
        domain,
        state,
        limit: 1,
        ..AccountFilter::default()
    });
    PublicFoldersView { mailbox: found.first().map(|account| account.id.0) }
}

/// Returns the mailbox that holds a domain's public folders.
#[operation(GET "/domains/{id}/public-folders", SeeAccounts, tag = "domains")]
async fn get_public_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<PublicFoldersView>, Problem> {
    Ok(Json(public_folders_view(&context, users::domain_of(&context.admin(&caller), Some(id))?)))
}

/// Creates the mailbox for a domain's public folders, unless it exists. It accepts no mail and does
/// not count towards any quota.
#[operation(POST "/domains/{id}/public-folders", ChangeAccounts, tag = "domains")]
async fn begin_public_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<PublicFoldersView>, Problem> {
    let domain = users::domain_of(&context.admin(&caller), Some(id))?;
    if public_folders_view(&context, domain).mailbox.is_none() {
        let input = AccountInput {
            domain: Some(id),
            name: PUBLIC_ACCOUNT_NAME.to_owned(),
            display_name: "Public folders".to_owned(),
            ..AccountInput::default()
        };
        let mut account =
            plan_account(&context, &caller, &input, AccountState::PublicFolders)?.account;
        if let AccountKind::User(user) = &mut account.kind {
            user.quota_bytes = Some(User::UNLIMITED);
        }
        let nobody = SenderRestrictions {
            authenticated_only: true,
            only: Some(Vec::new()),
            never: Vec::new(),
            external: Vec::new(),
        };
        let closed = vec![SenderRestrictions::set(account.id, Some(&nobody))];
        users::put_new(&context.admin(&caller), account, closed).await?;
    }
    Ok(Json(public_folders_view(&context, domain)))
}
