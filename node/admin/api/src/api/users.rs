//! User endpoints.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use posthouse_accounts::{
    directory_state::UserStates,
    memberships, permissions,
    removal::{self, RemovalParams},
    restrictions, sites, user_forwarding,
    user_patch::{self, UserChange},
    user_state::{self, Applied},
    users,
};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    MailboxPurpose, Memberships, PersonView, RemovalView, UserForwarding, UserInput, UserOverrides,
    UserPage, UserView,
};
use posthouse_archive::MailboxHolds;
use posthouse_auth::Service;
use posthouse_directory::{
    Account, AccountId, LeaverExemption, MailLimits, RetentionPolicy, RetentionScope, Rights,
    RuleExceptions, User,
};
use posthouse_filter::rules::sending_lock;
use posthouse_store::{MailboxId, QuotaUsage};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{
    accounts::{self, Page},
    leavers,
    user_filter::UserFilter,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    context::UsageByAccount,
    help_desk,
    problem::{Params, PathParams},
};

/// Selects what is returned with a user.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserParams {
    /// Returns `overrides` in place of the usage, and so does not wait for a mailbox store.
    #[serde(default)]
    configuration: bool,
}

pub(super) fn user_view(context: &HttpContext, account: &Account) -> UserView {
    let none = User::default();
    let user = account.user().unwrap_or(&none);
    let password = context.auth.password_state(account);
    let last = context.auth.last_login(account.id);
    let limits =
        context.directory.own_mail_limits(account.id).unwrap_or(MailLimits::OWN_DOMAIN_ONLY);
    let effective =
        context.directory.mail_limits(account.id).unwrap_or(MailLimits::OWN_DOMAIN_ONLY);
    let states =
        UserStates::of(&context.directory, &context.auth, account, context.env.clock.now());
    let protocols = restrictions::protocols(&context.auth, account.id);
    let is_own = |keyword: &str| {
        let own = context.auth.own_disabled_services(account.id);
        Service::from_keyword(keyword).is_some_and(|service| own.contains(service))
    };
    let off_by_rule = protocols.iter().filter(|(keyword, is_on)| !**is_on && !is_own(keyword));
    let protocols_off_by_rule = off_by_rule.map(|(keyword, _)| keyword.clone()).collect();
    UserView {
        account: accounts::account_view(context, account),
        purpose: match account {
            one if one.is_shared_mailbox() => MailboxPurpose::Shared,
            one if one.is_public() => MailboxPurpose::Public,
            _ => MailboxPurpose::Person,
        },
        person: PersonView::from(&user.person),
        principals: user.principals.clone(),
        login_names: user.login_names.clone(),
        conflicts: context.directory.conflicts_of(account.id).into_iter().map(Into::into).collect(),
        forwarding: user_forwarding::view(&context.directory, account.id),
        deleted_recipients: user_forwarding::deleted_recipients(&context.directory, account.id),
        directory_state: states.directory,
        enabled_locally: states.is_enabled_locally,
        password_reported: context.auth.is_password_reported(account.id),
        has_password: user.password.is_some(),
        must_change_password: password.must_change,
        password_changed: password.set_at.map(|at| at.0),
        expires: user.expires.map(|time| time.0),
        last_login: last.map(|last| last.at.0),
        last_service: last
            .and_then(|last| last.service)
            .map(|service| service.keyword().to_owned()),
        last_sign_ins: restrictions::last_sign_ins(&context.auth, account.id),
        protocols,
        protocols_off_by_rule,
        locked_until: context.auth.locked_until(account.id).map(|until| until.0),
        sending_locked: sending_lock::is_locked(&context.directory, account.id),
        on_hold: None,
        not_restored: Vec::new(),
        overrides: None,
        rights: user.rights.into(),
        effective_rights: context.directory.rights(account.id).into(),
        quota_bytes: user.quota_bytes.map(|bytes| if bytes < User::UNLIMITED { bytes } else { 0 }),
        effective_quota_bytes: context.directory.quota(account).0,
        quota_items: user
            .quota_items
            .filter(|items| *items > 0)
            .map(|items| if items < User::UNLIMITED { items } else { 0 }),
        own_domain_only: limits.own_domain_only,
        effective_own_domain_only: effective.own_domain_only,
        max_message_bytes: limits.message_bytes,
        store: user.store.map(|store| store.0),
        site: sites::view(&context.directory, account),
        used_bytes: None,
        used_items: None,
        has_photo: None,
        changeable: None,
        removable: !removal::exists_in_source(&context.directory, account),
        successor: removal::ongoing_transfer(&context.directory, account.id),
    }
}

/// Fails for an unreadable document, because omitting it would let the general policy apply.
fn overrides(
    context: &HttpContext,
    caller: &Caller,
    id: AccountId,
) -> Result<UserOverrides, Problem> {
    if caller.rights == Rights::HelpDesk {
        return Err(Problem::forbidden("the help desk cannot read a user's overrides"));
    }
    let directory = &context.directory;
    let retention = directory.configured_retention(RetentionScope::User(id))?;
    let exceptions = directory.get::<RuleExceptions>(id)?.unwrap_or_default();
    Ok(UserOverrides {
        retention: (retention != RetentionPolicy::default()).then(|| retention.into()),
        leaver_mail: directory.leaver_mail(id)?.map(|mail| leavers::mail_input(Some(&mail))),
        leaver_exempt: directory.contains::<LeaverExemption>(id),
        rule_exemptions: exceptions.exempt.into_iter().collect(),
        activesync: !context.devices.user_options(id).disabled,
    })
}

async fn user_view_with_usage(context: &HttpContext, account: &Account) -> UserView {
    let mut view = user_view(context, account);
    let mailbox = context.stores.mailbox(MailboxId(account.id.0));
    if let Ok(QuotaUsage { usage, .. }) = mailbox.quota().await {
        view.used_bytes = Some(usage.bytes);
        view.used_items = Some(usage.items);
    }
    view.on_hold = Some(MailboxHolds::for_account(&context.directory, account.id).any());
    view.has_photo = context.directory.photo(account.id).await.ok().map(|photo| photo.is_some());
    view
}

/// Returns the mailbox usage of all users who are visible to the caller.
async fn usage_of_visible_users(context: &HttpContext, caller: &Caller) -> UsageByAccount {
    let ids: Vec<AccountId> = context
        .directory
        .users()
        .filter(|user| caller.can_see(user.domain))
        .map(|user| user.id)
        .collect();
    context.mailbox_usage(&ids).await
}

/// Lists users with their mailbox usage. If more than 1,000 users are sorted by usage, the usage
/// can be up to a minute old.
#[operation(GET "/users", SeeAccounts, tag = "users", params(Page, UserFilter, UserParams))]
async fn list_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
    Params(filter): Params<UserFilter>,
    Params(UserParams { configuration }): Params<UserParams>,
) -> Result<Json<UserPage>, Problem> {
    let filter = filter.to_account_filter(&context, &caller)?;
    let mut usage = UsageByAccount::new();
    if page.is_sorted_by_usage() {
        usage = usage_of_visible_users(&context, &caller).await;
    }
    let (found, total) =
        accounts::list_with_usage(&context, &caller, "user", &page, filter, &usage);
    if !page.is_sorted_by_usage() && !configuration {
        let ids: Vec<AccountId> = found.iter().map(|account| account.id).collect();
        usage = context.mailbox_usage(&ids).await;
    }
    let admin = context.admin(&caller);
    let items = found.iter().map(|account| -> Result<UserView, Problem> {
        let used = usage.get(&account.id);
        let view = UserView {
            changeable: Some(permissions::may_change(&admin, account)),
            used_bytes: used.map(|used| used.bytes),
            used_items: used.map(|used| used.items),
            overrides: configuration
                .then(|| overrides(&context, &caller, account.id))
                .transpose()?,
            ..user_view(&context, account)
        };
        Ok(help_desk::redact(&caller, view))
    });
    Ok(Json(UserPage { items: items.collect::<Result<_, _>>()?, total }))
}

/// Returns a user with the mailbox usage.
#[operation(GET "/users/{id}", SeeAccounts, tag = "users")]
async fn get_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<UserParams>,
) -> Result<Json<UserView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    if params.configuration {
        let overrides = Some(overrides(&context, &caller, account.id)?);
        return Ok(Json(UserView { overrides, ..user_view(&context, &account) }));
    }
    Ok(Json(help_desk::redact(&caller, user_view_with_usage(&context, &account).await)))
}

/// Returns a user's groups, and the other mailboxes in which the user has rights.
#[operation(GET "/users/{id}/memberships", SeeAccounts, tag = "users")]
async fn get_user_memberships(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<Memberships>, Problem> {
    Ok(Json(memberships::of_user(&context.admin(&caller), id)?))
}

/// Creates a local user with a mailbox.
#[operation(POST "/users", ChangeAccounts, tag = "users",
    responses((status = 201, body = UserView)))]
async fn create_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UserInput>,
) -> Result<(StatusCode, Json<UserView>), Problem> {
    let account = users::create(&context.admin(&caller), input, &[]).await?;
    Ok((StatusCode::CREATED, Json(user_view(&context, &account))))
}

/// Updates a user. For a user from an external directory, the quotas, rights, description, domain,
/// addresses and address book visibility are changed here, and everything else is changed in the directory.
#[operation(PUT "/users/{id}", ChangeAccounts, tag = "users")]
async fn update_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<UserInput>,
) -> Result<Json<UserView>, Problem> {
    let account = users::update(&context.admin(&caller), id, &input).await?;
    Ok(Json(user_view(&context, &account)))
}

/// Forwards the mail for all addresses of a user, or turns the forwarding off.
#[operation(PUT "/users/{id}/forwarding", ChangeAccounts, tag = "users")]
async fn set_user_forwarding(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<UserForwarding>,
) -> Result<Json<UserView>, Problem> {
    let account = user_forwarding::set(&context.admin(&caller), id, &input).await?;
    Ok(Json(user_view(&context, &account)))
}

/// Updates some fields of a user atomically. Omitted fields are left unchanged. An update of only
/// `enabled` and `because` also works without a quorum, like `PUT /users/{id}/state`.
#[operation(PATCH "/users/{id}", ChangeAccounts, without_quorum, tag = "users")]
async fn change_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<UserChange>,
) -> Result<Json<UserView>, Problem> {
    let admin = context.admin(&caller);
    let Some(state) = input.only_state() else {
        super::check_writable(&context)?;
        let account = user_patch::apply(&admin, id, &input).await?;
        return Ok(Json(user_view(&context, &account)));
    };
    if user_state::set_state(&admin, id, &state).await? == Applied::Locally {
        context.cluster.share_blocks().await;
    }
    let account = accounts::find(&context, &caller, "user", id)?;
    Ok(Json(user_view(&context, &account)))
}

/// Removes a user. A user who still exists in an external directory is only disabled, because the
/// next sync would recreate the account.
///
/// With `mail_to`, the account is disabled immediately and removed once the target user has all
/// messages. The user's `successor` field shows the progress. If the request is repeated with a
/// different `mail_to`, that user receives the remainder.
#[operation(DELETE "/users/{id}", ChangeAccounts, tag = "users",
    responses((status = 200, body = RemovalView, description = "The result of `dry_run`, or the \
        account has not been deleted yet"), (status = 204, description = "Removed")))]
async fn remove_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(removal): Params<RemovalParams>,
) -> Result<Response, Problem> {
    let admin = context.admin(&caller);
    Ok(match removal::remove_user(&admin, &context.calendar, id, &removal).await? {
        Some(view) => Json(view).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}
