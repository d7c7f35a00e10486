//! Creates and updates users and their mailboxes.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use posthouse_api_types::UserInput;
use posthouse_cluster::GroupId;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Change, Delegate, Directory,
    DomainId, MailLimits, RetainedMailbox, Rights, StoreId, User,
};
use posthouse_store::{MailboxId, Quota};
use uuid::Uuid;

use crate::{
    AccountError, AdminContext, Draft, account, restrictions, sites, templates, user_state,
};

fn mail_limits(input: &UserInput) -> MailLimits {
    MailLimits {
        own_domain_only: input.own_domain_only,
        message_bytes: input.max_message_bytes.filter(|bytes| *bytes > 0),
    }
}

/// Returns the limits of a user. A domain administrator cannot raise the size limit beyond that of
/// the domain, which only a full administrator can set.
fn permitted_limits(
    context: &AdminContext,
    account: &Account,
    input: &UserInput,
) -> Result<MailLimits, AccountError> {
    let (directory, limits) = (&context.directory, mail_limits(input));
    if context.caller.domain_scope.is_none() {
        return Ok(limits);
    }
    let present = directory.own_mail_limits(account.id)?.message_bytes;
    let highest = directory.domain_limits(account.domain)?.message_bytes;
    match highest.filter(|_| limits.message_bytes > highest.max(present)) {
        Some(bytes) => {
            let problem =
                format!("only a full administrator can exceed the domain's {bytes} bytes");
            Err(AccountError::invalid("max_message_bytes", problem))
        }
        None => Ok(limits),
    }
}

/// Returns the domain in which an account is created.
pub fn domain_of(context: &AdminContext, wanted: Option<Uuid>) -> Result<DomainId, AccountError> {
    let domains = context.directory.domains();
    let id = match wanted.map(DomainId).or(context.caller.domain_scope) {
        Some(id) => Some(id),
        None => domains.iter().find(|domain| domain.primary).map(|domain| domain.id),
    };
    id.filter(|id| context.caller.can_see(*id) && domains.iter().any(|domain| domain.id == *id))
        .ok_or_else(|| AccountError::unknown("domain", "domain"))
}

/// Looks up a local group by name.
pub fn group_named(directory: &Directory, domain: DomainId, name: &str) -> Option<Arc<Account>> {
    let found = directory.entries_by_name(domain, &name.to_lowercase()).into_iter();
    let mut groups = found.filter_map(|entry| entry.account());
    let is_ours =
        |a: &Account| a.origin == AccountOrigin::Local && matches!(a.kind, AccountKind::Group(_));
    groups.find(is_ours).map(Arc::new)
}

/// Returns the changes that add a new user to groups. They are stored together with the user.
fn membership_changes(groups: &[Arc<Account>], member: AccountId) -> Vec<Change> {
    let mut seen = HashSet::new();
    let groups = groups.iter().filter(|group| seen.insert(group.id));
    groups
        .map(|group| Change::EditMembers { group: group.id, add: vec![member], remove: Vec::new() })
        .collect()
}

/// Fills omitted values from the template and returns the template's groups.
fn apply_template(
    context: &AdminContext,
    domain: DomainId,
    input: &mut UserInput,
) -> Result<Vec<Uuid>, AccountError> {
    let Some(id) = input.template else { return Ok(Vec::new()) };
    let template = templates::find(context, id)?;
    if template.domain.is_some_and(|only| only != domain.0) {
        return Err(AccountError::invalid("template", "this template belongs to another domain"));
    }
    input.quota_bytes = input.quota_bytes.or(template.quota_bytes);
    input.quota_items = input.quota_items.or(template.quota_items);
    input.own_domain_only |= template.own_domain_only;
    for (keyword, is_enabled) in &template.protocols {
        input.protocols.entry(keyword.clone()).or_insert(*is_enabled);
    }
    input.max_message_bytes = input.max_message_bytes.or(template.max_message_bytes);
    input.site = input.site.take().filter(|site| !site.is_empty()).or(template.site.clone());
    if Rights::from(input.rights) == Rights::None {
        input.rights = template.rights;
    }
    if input.account.description.is_empty() {
        input.account.description.clone_from(&template.description);
    }
    let person = account::validate_person(&input.person)?;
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
pub struct GroupCache {
    named: HashMap<(DomainId, String), Option<Arc<Account>>>,
    of_templates: HashMap<Uuid, Option<Arc<Account>>>,
    allowed: HashMap<AccountId, Result<(), AccountError>>,
}

impl GroupCache {
    /// Caches the result of [`group_named`].
    pub fn named(
        &mut self,
        directory: &Directory,
        domain: DomainId,
        name: &str,
    ) -> Option<Arc<Account>> {
        let known = self.named.entry((domain, name.to_owned()));
        known.or_insert_with(|| group_named(directory, domain, name)).clone()
    }

    /// Returns a local group of a template, or `None` if it has been removed or is dynamic.
    fn of_template(&mut self, context: &AdminContext, id: Uuid) -> Option<Arc<Account>> {
        let find = || account::find(context, "group", id).ok();
        let known = self.of_templates.entry(id).or_insert_with(find);
        known.clone().filter(|group| {
            group.origin == AccountOrigin::Local && !context.directory.is_dynamic_group(group.id)
        })
    }

    fn allowed(&mut self, context: &AdminContext, group: &Account) -> Result<(), AccountError> {
        crate::dynamic_groups::check_static(&context.directory, group)?;
        let known = self.allowed.entry(group.id);
        known.or_insert_with(|| account::check_can_add_member(context, group)).clone()
    }
}

/// A validated user that has not been stored yet.
// This type holds a secret, so it must not implement `Debug`.
pub struct PlannedUser {
    draft: Draft,
    join: Vec<Arc<Account>>,
    limits: MailLimits,
    protocols: BTreeMap<String, bool>,
    site: Option<String>,
    password: Option<String>,
    must_change_password: bool,
}

impl PlannedUser {
    fn make_shared_mailbox(&mut self) {
        self.draft.account.state = AccountState::SharedMailbox;
        self.password = None;
    }
}

/// Validates a new user as far as is possible without writing, including the directory's own
/// checks. Also returns the addresses at which the user will receive mail.
pub async fn plan(
    context: &AdminContext,
    mut input: UserInput,
    groups: &[String],
    group_cache: &mut GroupCache,
) -> Result<(PlannedUser, Vec<String>), AccountError> {
    let domain = domain_of(context, input.account.domain)?;
    let of_template = apply_template(context, domain, &mut input)?;
    let mut join: Vec<Arc<Account>> = groups
        .iter()
        .filter_map(|name| group_cache.named(&context.directory, domain, name))
        .collect();
    join.extend(of_template.into_iter().filter_map(|id| group_cache.of_template(context, id)));
    context.caller.check_can_grant(input.rights.into())?;
    for group in &join {
        group_cache.allowed(context, group)?;
    }
    let user = User {
        person: account::validate_person(&input.person)?,
        rights: input.rights.into(),
        quota_bytes: input.quota_bytes.and_then(|bytes| account::quota_bytes(context, bytes)),
        quota_items: crate::rules::own_item_quota(context, input.quota_items),
        store: Some(sites::new_store(context, input.site.as_deref())?),
        ..User::default()
    };
    let mut draft = account::build(context, None, &input.account, AccountKind::User(user))?;
    if let Some(password) = &input.password
        && let Some(problem) = context.auth.new_password_problem(&draft.account, password).await
    {
        return Err(AccountError::invalid("password", problem));
    }
    let is_enabled = input.enabled.unwrap_or(true);
    draft.account.state = user_state::state(context, &draft.account, is_enabled, "")?;
    restrictions::set_expiry(context, &mut draft.account, input.expires)?;
    let addresses = draft.validate_new(&context.directory)?;
    let limits = permitted_limits(context, &draft.account, &input)?;
    let protocols = input.protocols.clone();
    // The result is not kept, because a restored user gets another id.
    restrictions::protocol_changes(context, &draft.account, &protocols)?;
    let UserInput { site, password, must_change_password, .. } = input;
    Ok((
        PlannedUser { draft, join, limits, protocols, site, password, must_change_password },
        addresses,
    ))
}

/// Creates a local user with a mailbox, and adds the user to the named local groups and those of
/// the template.
pub async fn create(
    context: &AdminContext,
    input: UserInput,
    groups: &[String],
) -> Result<Arc<Account>, AccountError> {
    let planned = plan(context, input, groups, &mut GroupCache::default()).await?.0;
    let (account, changes) = finalise(context, planned).await?;
    put_new(context, account, changes).await
}

/// Works like [`create`], but the account is a shared mailbox without members.
pub async fn create_shared_mailbox(
    context: &AdminContext,
    input: UserInput,
    groups: &[String],
) -> Result<Arc<Account>, AccountError> {
    let mut planned = plan(context, input, groups, &mut GroupCache::default()).await?.0;
    planned.make_shared_mailbox();
    let (account, changes) = finalise(context, planned).await?;
    put_new(context, account, changes).await
}

/// Creates a local user with the id, and therefore the mailbox, of a removed user. `extra_changes`
/// are applied atomically with it.
pub async fn recreate(
    context: &AdminContext,
    input: UserInput,
    (id, former): (AccountId, &RetainedMailbox),
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, AccountError> {
    let mut planned = plan(context, input, &[], &mut GroupCache::default()).await?.0;
    planned.draft.account.id = id;
    if former.is_shared_mailbox {
        planned.make_shared_mailbox();
    }
    // Any remaining sessions of the removed user must not become valid again.
    context.auth.sign_out(context.caller.actor.clone(), id).await?;
    let (account, changes) = finalise(context, planned).await?;
    account::put_with(context, account, [changes, extra_changes].concat()).await
}

/// Hashes the password and returns the account with the changes that are stored together with it.
async fn finalise(
    context: &AdminContext,
    planned: PlannedUser,
) -> Result<(Draft, Vec<Change>), AccountError> {
    let PlannedUser { mut draft, join, limits, protocols, site, password, must_change_password } =
        planned;
    let mut changes = Vec::new();
    if let Some(password) = password {
        let password = context.auth.new_password(&password).await;
        changes = password.must_change(must_change_password).apply_to(&mut draft.account);
    }
    let account = &draft.account;
    changes.extend(membership_changes(&join, account.id));
    changes.extend(account::mail_limit_changes(context, account, limits));
    changes.extend(restrictions::protocol_changes(context, account, &protocols)?);
    changes.extend(sites::changes(context, account, site.as_deref())?);
    Ok((draft, changes))
}

/// Creates the mailbox of a new user, then stores the account together with `changes`.
pub async fn put_new(
    context: &AdminContext,
    account: impl Into<Draft>,
    changes: Vec<Change>,
) -> Result<Arc<Account>, AccountError> {
    let draft: Draft = account.into();
    create_mailbox(context, &draft.account).await?;
    let mailbox = MailboxId(draft.account.id.0);
    let store = draft.account.user().and_then(|user| user.store).unwrap_or(StoreId(1));
    match account::put_with(context, draft, changes).await {
        Ok(account) => Ok(account),
        Err(error) => {
            // Remove the mailbox that was just created. A failure is ignored, because an empty
            // mailbox whose id no account uses is harmless.
            let store = GroupId(store.0);
            let _ = context.stores.in_store(store).mailbox(mailbox).remove_mailbox().await;
            Err(error)
        }
    }
}

/// Stores a new shared mailbox together with its members.
pub async fn put_shared_mailbox(
    context: &AdminContext,
    draft: Draft,
    members: &[AccountId],
) -> Result<Arc<Account>, AccountError> {
    let owner = draft.account.id;
    let changes = members.iter().map(|&delegate| Delegate { owner, delegate }.set(true)).collect();
    put_new(context, draft, changes).await
}

/// Replaces the editable fields of a user.
pub async fn update(
    context: &AdminContext,
    id: Uuid,
    input: &UserInput,
) -> Result<Arc<Account>, AccountError> {
    context.caller.check_can_grant(input.rights.into())?;
    if input.password.is_some() {
        return Err(AccountError::invalid(
            "password",
            "the password must be set with a separate request",
        ));
    }
    let before = account::find_modifiable(context, "user", id)?;
    let known = before.user().cloned().unwrap_or_default();
    let user = User {
        person: account::validate_person(&input.person)?,
        rights: input.rights.into(),
        quota_bytes: input.quota_bytes.and_then(|bytes| account::quota_bytes(context, bytes)),
        quota_items: crate::rules::own_item_quota(context, input.quota_items),
        ..known
    };
    let mut draft =
        account::build(context, Some(&before), &input.account, AccountKind::User(user))?;
    restrictions::set_expiry(context, &mut draft.account, input.expires)?;
    let account = &draft.account;
    let limits = permitted_limits(context, account, input)?;
    let mut changes = account::mail_limit_changes(context, account, limits);
    changes.extend(restrictions::protocol_changes(context, account, &input.protocols)?);
    changes.extend(sites::changes(context, account, input.site.as_deref())?);
    let account = account::replace_with(context, &before, draft, changes).await?;
    create_mailbox(context, &account).await?;
    Ok(account)
}

/// Returns the store for new mailboxes. A store that this node leads is preferred, because it is
/// close to the administrator who creates the user.
pub fn new_store(context: &AdminContext) -> StoreId {
    let mut stores = context.directory.stores();
    stores.retain(|store| !store.retired);
    let led = context.stores.led_stores();
    let near = stores.iter().find(|store| led.contains(&GroupId(store.id.0)));
    near.or(stores.first()).map_or(StoreId(1), |store| store.id)
}

/// Creates a user's mailbox, or updates the quota of an existing one.
pub async fn create_mailbox(context: &AdminContext, account: &Account) -> Result<(), AccountError> {
    let mailbox = MailboxId(account.id.0);
    let (bytes, items) = context.directory.quota(account);
    // Take the store from the account itself, because the account may not be in the directory yet.
    let store = account.user().and_then(|user| user.store);
    let store = store.map_or_else(|| context.stores.store_of(mailbox), |id| GroupId(id.0));
    Ok(context.stores.in_store(store).mailbox(mailbox).create(Quota { bytes, items }).await?)
}
