//! User endpoints.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{MailboxPurpose, PersonView, UserInput, UserPage, UserView};
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, AccountOrigin, Change, DomainId, MailLimits,
    Rights, StoreId, User,
};
use posthouse_store::{MailboxId, Quota, Request, Response};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{
    accounts::{self, Page},
    removal, templates,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    context::UsageByAccount,
    problem::{Params, PathParams},
};

/// Selects inactive users.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct IdleParams {
    /// Matches users who have existed, and have not signed in, for at least this many days.
    idle_days: Option<u32>,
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
        has_password: user.password.is_some(),
        must_change_password: password.must_change,
        password_changed: password.set_at.map(|at| at.0),
        expires: user.expires.map(|time| time.0),
        last_login: last.map(|last| last.at.0),
        last_service: last
            .and_then(|last| last.service)
            .map(|service| service.keyword().to_owned()),
        rights: user.rights.into(),
        effective_rights: context.directory.rights(account.id).into(),
        quota_bytes: user.quota_bytes.map(|bytes| if bytes < User::UNLIMITED { bytes } else { 0 }),
        effective_quota_bytes: context.directory.quota(account).0,
        quota_items: user.quota_items.filter(|items| *items > 0),
        own_domain_only: limits.own_domain_only,
        effective_own_domain_only: effective.own_domain_only,
        max_message_bytes: limits.message_bytes,
        store: user.store.map(|store| store.0),
        used_bytes: None,
        used_items: None,
        has_photo: None,
        removable: !removal::exists_in_source(context, account),
        successor: removal::ongoing_transfer(context, account.id),
    }
}

async fn user_view_with_usage(context: &HttpContext, account: &Account) -> UserView {
    let mut view = user_view(context, account);
    let request = Request::Quota { mailbox: MailboxId(account.id.0) };
    if let Ok(Response::Quota { usage, .. }) = context.stores.request(request).await {
        view.used_bytes = Some(usage.bytes);
        view.used_items = Some(usage.items);
    }
    view.has_photo = context.directory.photo(account.id).await.ok().map(|photo| photo.is_some());
    view
}

fn mail_limits(input: &UserInput) -> MailLimits {
    MailLimits {
        own_domain_only: input.own_domain_only,
        message_bytes: input.max_message_bytes.filter(|bytes| *bytes > 0),
    }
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
#[operation(GET "/users", SeeAccounts, tag = "users", params(Page, IdleParams))]
async fn list_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
    Params(IdleParams { idle_days }): Params<IdleParams>,
) -> Json<UserPage> {
    let filter = idle_days.map(|days| {
        let ago = u64::from(days) * 86_400_000;
        let since = Timestamp(context.env.clock.now().0.saturating_sub(ago));
        let excluded = context.auth.logged_in_since(since);
        AccountFilter { created_before: Some(since), excluded, ..AccountFilter::default() }
    });
    let filter = filter.unwrap_or_default();
    let mut usage = UsageByAccount::new();
    if page.is_sorted_by_usage() {
        usage = usage_of_visible_users(&context, &caller).await;
    }
    let (found, total) =
        accounts::list_with_usage(&context, &caller, "user", &page, filter, &usage);
    if !page.is_sorted_by_usage() {
        let ids: Vec<AccountId> = found.iter().map(|account| account.id).collect();
        usage = context.mailbox_usage(&ids).await;
    }
    let items = found.iter().map(|account| {
        let used = usage.get(&account.id);
        UserView {
            used_bytes: used.map(|used| used.bytes),
            used_items: used.map(|used| used.items),
            ..user_view(&context, account)
        }
    });
    Json(UserPage { items: items.collect(), total })
}

/// Returns a user with the mailbox usage.
#[operation(GET "/users/{id}", SeeAccounts, tag = "users")]
async fn get_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    Ok(Json(user_view_with_usage(&context, &account).await))
}

/// Creates a local user with a mailbox.
#[operation(POST "/users", ChangeAccounts, tag = "users",
    responses((status = 201, body = UserView)))]
async fn create_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UserInput>,
) -> Result<(StatusCode, Json<UserView>), Problem> {
    let account = create(&context, &caller, input, &[]).await?;
    Ok((StatusCode::CREATED, Json(user_view(&context, &account))))
}

/// Returns the domain in which an account is created.
pub(super) fn domain_of(
    context: &HttpContext,
    caller: &Caller,
    wanted: Option<Uuid>,
) -> Result<DomainId, Problem> {
    let domains = context.directory.domains();
    let id = match wanted.map(DomainId).or_else(|| caller.domain_scope()) {
        Some(id) => Some(id),
        None => domains.iter().find(|domain| domain.primary).map(|domain| domain.id),
    };
    id.filter(|id| caller.can_see(*id) && domains.iter().any(|domain| domain.id == *id))
        .ok_or_else(|| Problem::not_found("domain").field("domain"))
}

/// Looks up a local group by name.
pub(super) fn group_named(
    context: &HttpContext,
    domain: DomainId,
    name: &str,
) -> Option<Arc<Account>> {
    let found = context.directory.entries_by_name(domain, &name.to_lowercase()).into_iter();
    let mut groups = found.filter_map(|entry| entry.account());
    let is_ours =
        |a: &Account| a.origin == AccountOrigin::Local && matches!(a.kind, AccountKind::Group(_));
    groups.find(is_ours).map(Arc::new)
}

/// Returns the changes that add a new user to groups. They are stored together with the user.
fn membership_changes(
    context: &HttpContext,
    groups: &[Arc<Account>],
    member: AccountId,
) -> Vec<Change> {
    let mut seen = HashSet::new();
    let groups = groups.iter().filter(|group| seen.insert(group.id));
    groups.map(|group| accounts::edit_members(context, group, &[member], &[])).collect()
}

/// Fills omitted values from the template and returns the template's groups.
fn apply_template(
    context: &HttpContext,
    domain: DomainId,
    input: &mut UserInput,
) -> Result<Vec<Uuid>, Problem> {
    let Some(id) = input.template else { return Ok(Vec::new()) };
    let template = templates::find(context, id)?;
    if template.domain.is_some_and(|only| only != domain.0) {
        return Err(Problem::invalid("template", "this template belongs to another domain"));
    }
    input.quota_bytes = input.quota_bytes.or(template.quota_bytes);
    input.quota_items = input.quota_items.or(template.quota_items);
    input.own_domain_only |= template.own_domain_only;
    input.max_message_bytes = input.max_message_bytes.or(template.max_message_bytes);
    if Rights::from(input.rights) == Rights::None {
        input.rights = template.rights;
    }
    if input.account.description.is_empty() {
        input.account.description.clone_from(&template.description);
    }
    let person = accounts::validate_person(&input.person)?;
    let name = input.account.name.to_lowercase();
    for address in
        templates::expand_addresses(&template, &name, &person.given_name, &person.surname)
    {
        if !input.account.addresses.contains(&address) {
            input.account.addresses.push(address);
        }
    }
    Ok(template.groups)
}

/// Caches the lookups and rights checks of the groups that new users join, so that an import checks
/// each group only once.
#[derive(Default)]
pub(super) struct GroupCache {
    named: HashMap<(DomainId, String), Option<Arc<Account>>>,
    of_templates: HashMap<Uuid, Option<Arc<Account>>>,
    allowed: HashMap<AccountId, Result<(), Problem>>,
}

impl GroupCache {
    /// Caches the result of [`group_named`].
    pub(super) fn named(
        &mut self,
        context: &HttpContext,
        domain: DomainId,
        name: &str,
    ) -> Option<Arc<Account>> {
        let known = self.named.entry((domain, name.to_owned()));
        known.or_insert_with(|| group_named(context, domain, name)).clone()
    }

    /// Returns a local group of a template, or `None` if it has been removed.
    fn of_template(
        &mut self,
        context: &HttpContext,
        caller: &Caller,
        id: Uuid,
    ) -> Option<Arc<Account>> {
        let find = || accounts::find(context, caller, "group", id).ok();
        let known = self.of_templates.entry(id).or_insert_with(find);
        known.clone().filter(|group| group.origin == AccountOrigin::Local)
    }

    fn allowed(
        &mut self,
        context: &HttpContext,
        caller: &Caller,
        group: &Account,
    ) -> Result<(), Problem> {
        let known = self.allowed.entry(group.id);
        known.or_insert_with(|| accounts::check_can_add_member(context, caller, group)).clone()
    }
}

/// A validated user that has not been stored yet.
// This type holds a secret, so it must not implement `Debug`.
pub(super) struct PlannedUser {
    pub(super) account: Account,
    join: Vec<Arc<Account>>,
    limits: MailLimits,
    password: Option<String>,
    must_change_password: bool,
}

/// Validates a new user as far as is possible without writing, including the directory's own
/// checks. Also returns the addresses at which the user will receive mail.
pub(super) async fn plan(
    context: &HttpContext,
    caller: &Caller,
    mut input: UserInput,
    groups: &[String],
    group_cache: &mut GroupCache,
) -> Result<(PlannedUser, Vec<String>), Problem> {
    let domain = domain_of(context, caller, input.account.domain)?;
    let of_template = apply_template(context, domain, &mut input)?;
    let mut join: Vec<Arc<Account>> =
        groups.iter().filter_map(|name| group_cache.named(context, domain, name)).collect();
    join.extend(
        of_template.into_iter().filter_map(|id| group_cache.of_template(context, caller, id)),
    );
    caller.check_can_grant(input.rights.into())?;
    for group in &join {
        group_cache.allowed(context, caller, group)?;
    }
    if let Some(password) = &input.password {
        let names = [input.account.name.as_str()];
        let problem = context.auth.new_password_problem(None, &names, password).await;
        if let Some(problem) = problem {
            return Err(Problem::invalid("password", problem));
        }
    }
    let user = User {
        person: accounts::validate_person(&input.person)?,
        rights: input.rights.into(),
        quota_bytes: match input.quota_bytes {
            Some(bytes) => accounts::quota_bytes(context, bytes),
            None => default_quota(context),
        },
        quota_items: input.quota_items.filter(|items| *items > 0),
        store: Some(new_store(context)),
        ..User::default()
    };
    let account = accounts::build(context, caller, None, &input.account, AccountKind::User(user))?;
    let addresses = context.directory.validate_new_account(&account)?;
    let limits = mail_limits(&input);
    let UserInput { password, must_change_password, .. } = input;
    Ok((PlannedUser { account, join, limits, password, must_change_password }, addresses))
}

/// Creates a local user with a mailbox, and adds the user to the named local groups and those of
/// the template.
pub(super) async fn create(
    context: &HttpContext,
    caller: &Caller,
    input: UserInput,
    groups: &[String],
) -> Result<Arc<Account>, Problem> {
    let planned = plan(context, caller, input, groups, &mut GroupCache::default()).await?.0;
    let (account, changes) = finalise(context, planned).await;
    put_new(context, caller, account, changes).await
}

/// Creates a local user with the id, and therefore the mailbox, of a removed user. `extra_changes`
/// are applied atomically with it.
pub(super) async fn recreate(
    context: &HttpContext,
    caller: &Caller,
    input: UserInput,
    id: AccountId,
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, Problem> {
    let mut planned = plan(context, caller, input, &[], &mut GroupCache::default()).await?.0;
    planned.account.id = id;
    // Any remaining sessions of the removed user must not become valid again.
    context.auth.sign_out(caller.actor.clone(), id).await?;
    let (account, changes) = finalise(context, planned).await;
    accounts::put_with(context, caller, account, [changes, extra_changes].concat()).await
}

/// Hashes the password and returns the account with the changes that are stored together with it.
async fn finalise(context: &HttpContext, planned: PlannedUser) -> (Account, Vec<Change>) {
    let PlannedUser { mut account, join, limits, password, must_change_password } = planned;
    let mut changes = Vec::new();
    if let Some(password) = password {
        let password = context.auth.new_password(&password).await;
        changes = password.must_change(must_change_password).apply_to(&mut account);
    }
    changes.extend(membership_changes(context, &join, account.id));
    changes.extend(accounts::mail_limit_changes(context, &account, limits));
    (account, changes)
}

/// Creates the mailbox of a new user, then stores the account together with `changes`.
pub(super) async fn put_new(
    context: &HttpContext,
    caller: &Caller,
    account: Account,
    changes: Vec<Change>,
) -> Result<Arc<Account>, Problem> {
    create_mailbox(context, &account).await?;
    let mailbox = MailboxId(account.id.0);
    let store = account.user().and_then(|user| user.store).unwrap_or(StoreId(1));
    match accounts::put_with(context, caller, account, changes).await {
        Ok(account) => Ok(account),
        Err(problem) => {
            // Remove the mailbox that was just created. A failure is ignored, because an empty
            // mailbox whose id no account uses is harmless.
            let store = GroupId(store.0);
            let _ = context.stores.request_in(store, Request::RemoveMailbox { mailbox }).await;
            Err(problem)
        }
    }
}

/// Updates a user. For a user from an external directory, the quotas, rights, description and
/// address book visibility are changed here, and everything else is changed in the directory.
#[operation(PUT "/users/{id}", ChangeAccounts, tag = "users")]
async fn update_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<UserInput>,
) -> Result<Json<UserView>, Problem> {
    caller.check_can_grant(input.rights.into())?;
    if input.password.is_some() {
        return Err(Problem::invalid(
            "password",
            "the password must be set with a separate request",
        ));
    }
    let before = accounts::find_modifiable(&context, &caller, "user", id)?;
    let known = before.user().cloned().unwrap_or_default();
    let user = User {
        person: accounts::validate_person(&input.person)?,
        rights: input.rights.into(),
        quota_bytes: input.quota_bytes.and_then(|bytes| accounts::quota_bytes(&context, bytes)),
        quota_items: input.quota_items.filter(|items| *items > 0),
        ..known
    };
    let account =
        accounts::build(&context, &caller, Some(&before), &input.account, AccountKind::User(user))?;
    let limits = accounts::mail_limit_changes(&context, &account, mail_limits(&input));
    let account = accounts::replace_with(&context, &caller, &before, account, limits).await?;
    create_mailbox(&context, &account).await?;
    Ok(Json(user_view(&context, &account)))
}

fn default_quota(context: &HttpContext) -> Option<u64> {
    let bytes = context.directory.integer(posthouse_directory::key::QUOTA_BYTES);
    (bytes > 0).then_some(bytes)
}

/// Returns the store for new mailboxes. A store that this node leads is preferred, because it is
/// close to the administrator who creates the user.
pub(crate) fn new_store(context: &HttpContext) -> StoreId {
    let mut stores = context.directory.stores();
    stores.retain(|store| !store.retired);
    let led = context.stores.led_stores();
    let near = stores.iter().find(|store| led.contains(&GroupId(store.id.0)));
    near.or(stores.first()).map_or(StoreId(1), |store| store.id)
}

/// Creates a user's mailbox, or updates the quota of an existing one.
pub(crate) async fn create_mailbox(
    context: &HttpContext,
    account: &Account,
) -> Result<(), Problem> {
    let mailbox = MailboxId(account.id.0);
    let (bytes, items) = context.directory.quota(account);
    let request = Request::CreateMailbox { mailbox, quota: Quota { bytes, items } };
    // Take the store from the account itself, because the account may not be in the directory yet.
    let store = account.user().and_then(|user| user.store);
    let store = store.map_or_else(|| context.stores.store_of(mailbox), |id| GroupId(id.0));
    match context.stores.request_in(store, request).await? {
        Response::Refused(refusal) => Err(refusal.into()),
        _ => Ok(()),
    }
}
