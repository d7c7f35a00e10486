//! Code shared by users, groups, aliases and contacts.

use std::sync::Arc;

use posthouse_api_types::{AccountInput, AccountView, PersonView};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, AccountOrigin, AccountState, Change,
    ChangeRefusedError, DomainId, MailLimits, Person, SendAs, User, key, name, new_id,
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{escalation, rights::effective_rights};
use crate::{Caller, HttpContext, Problem, context::UsageByAccount, validate};

/// Paging, filtering and sorting of a list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Page {
    /// Matches names, display names and addresses that contain this text, ignoring case.
    #[serde(default)]
    search: String,
    /// Restricts the list to this domain.
    domain: Option<Uuid>,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of items, up to 1,000.
    #[serde(default = "Page::default_limit")]
    limit: usize,
    /// The sort key for the whole list. The default is the login name.
    #[param(inline)]
    sort: Option<super::sort::SortBy>,
    /// Reverses the order given by `sort`.
    #[serde(default)]
    descending: bool,
}

impl Page {
    const MAX: usize = 1000;

    const fn default_limit() -> usize {
        50
    }

    pub(super) fn is_sorted_by_usage(&self) -> bool {
        self.sort.is_some_and(super::sort::SortBy::needs_usage)
    }
}

pub(crate) fn account_view(context: &HttpContext, account: &Account) -> AccountView {
    let domain_name = domain_name(context, account.domain);
    let mail = match account.kind {
        AccountKind::Alias(_) => format!("{}@{domain_name}", account.name),
        _ => context.directory.address_of(account).unwrap_or_default(),
    };
    let (mapped, dn) = match &account.origin {
        AccountOrigin::Local => (false, String::new()),
        AccountOrigin::Mapped { dn, .. } => (true, dn.clone()),
    };
    let (enabled, disabled_because) = match &account.state {
        AccountState::Enabled => (true, String::new()),
        AccountState::Disabled(cause) => (false, cause.clone()),
    };
    AccountView {
        id: account.id.0,
        domain: account.domain.0,
        domain_name,
        name: account.name.clone(),
        display_name: account.display_name.clone(),
        mail,
        addresses: account.addresses.clone(),
        mapped,
        dn,
        enabled,
        disabled_because,
        published: account.published,
        description: account.description.clone(),
        created: account.created.0,
        changed: account.changed.0,
    }
}

/// Returns the name of a domain, or an empty string if the domain was removed.
pub(super) fn domain_name(context: &HttpContext, id: DomainId) -> String {
    let found = context.directory.domains().into_iter().find(|domain| domain.id == id);
    found.map(|domain| domain.name.clone()).unwrap_or_default()
}

/// Returns one page of the accounts of `kind` that are visible to the caller, and their total
/// number.
pub(crate) fn list(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
) -> (Vec<Arc<Account>>, usize) {
    list_filtered(context, caller, kind, page, AccountFilter::default())
}

/// Works like [`list`], but also applies the criteria in `filter` that `page` does not set.
pub(crate) fn list_filtered(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
    filter: AccountFilter,
) -> (Vec<Arc<Account>>, usize) {
    list_with_usage(context, caller, kind, page, filter, &UsageByAccount::new())
}

/// Works like [`list_filtered`], and can sort by the given mailbox usage.
pub(super) fn list_with_usage(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
    filter: AccountFilter,
    usage: &UsageByAccount,
) -> (Vec<Arc<Account>>, usize) {
    let wanted = page.domain.map(DomainId);
    if let (Some(own), Some(wanted)) = (caller.domain_scope(), wanted)
        && own != wanted
    {
        return (Vec::new(), 0);
    }
    let listing = AccountFilter {
        domain: caller.domain_scope().or(wanted),
        contains: page.search.chars().take(validate::MAX_LINE_BYTES).collect(),
        kind: Some(kind),
        offset: page.offset,
        limit: page.limit.min(Page::MAX),
        ..filter
    };
    match page.sort {
        Some(sort) => sort.list(context, &listing, usage, page.descending),
        None => context.directory.list(&listing),
    }
}

/// Returns an account of `kind` if it is visible to the caller.
pub(crate) fn find(
    context: &HttpContext,
    caller: &Caller,
    kind: &str,
    id: Uuid,
) -> Result<Arc<Account>, Problem> {
    context
        .directory
        .account(AccountId(id))
        .filter(|account| kind_name(&account.kind) == kind && caller.can_see(account.domain))
        .ok_or_else(|| Problem::not_found(kind))
}

/// Works like [`find`], but fails if the account has higher rights than the caller.
pub(crate) fn find_modifiable(
    context: &HttpContext,
    caller: &Caller,
    kind: &str,
    id: Uuid,
) -> Result<Arc<Account>, Problem> {
    let account = find(context, caller, kind, id)?;
    caller.check_can_modify(&account, effective_rights(context, &account))?;
    Ok(account)
}

/// Fails if membership in the group confers higher rights than the caller has, or delivers mail
/// that is addressed to an administrator with such rights.
pub(crate) fn check_can_add_member(
    context: &HttpContext,
    caller: &Caller,
    group: &Account,
) -> Result<(), Problem> {
    caller.check_can_modify(group, effective_rights(context, group))?;
    escalation::check_no_mail_interception(context, caller, group)
}

pub(crate) const fn kind_name(kind: &AccountKind) -> &'static str {
    match kind {
        AccountKind::User(_) => "user",
        AccountKind::Contact(_) => "contact",
        AccountKind::Group(_) => "group",
        AccountKind::Alias(_) => "alias",
        AccountKind::Resource(_) => "resource",
    }
}

/// Validates the input and builds a new account, or an updated version of `before`.
pub(crate) fn build(
    context: &HttpContext,
    caller: &Caller,
    before: Option<&Account>,
    input: &AccountInput,
    kind: AccountKind,
) -> Result<Account, Problem> {
    let now = context.env.clock.now();
    let mut account = Account {
        id: before.map_or_else(|| AccountId(new_id()), |before| before.id),
        domain: domain_for(context, caller, before, input)?,
        name: validate::line("name", &input.name)?.to_lowercase(),
        display_name: validate::line("display_name", &input.display_name)?,
        addresses: Vec::new(),
        origin: before.map_or(AccountOrigin::Local, |before| before.origin.clone()),
        state: before.map_or(AccountState::Enabled, |before| before.state.clone()),
        published: input.published,
        description: validate::text("description", &input.description)?,
        kind,
        created: before.map_or(now, |before| before.created),
        changed: now,
    };
    if account.name.is_empty() {
        return Err(Problem::invalid("name", "a name is required"));
    }
    account.addresses =
        normalise_addresses(context, account.domain, "addresses", &input.addresses)?;
    if let Some(own) = caller.domain_scope() {
        check_addresses_in_domain(context, own, &account.addresses)?;
    }
    escalation::check_no_mail_interception(context, caller, &account)?;
    if matches!(account.kind, AccountKind::Group(_)) {
        escalation::check_no_cross_domain_grant(context, caller, before, &account)?;
    }
    if let Some(before) = before {
        check_unchanged_since(before, input.changed)?;
        check_mapped_fields_unchanged(before, &account)?;
    }
    Ok(account)
}

/// Returns addresses in their stored form. The domain is appended to local parts that are not valid
/// names, such as `anna+shop`.
pub(crate) fn normalise_addresses(
    context: &HttpContext,
    domain: DomainId,
    field: &'static str,
    addresses: &[String],
) -> Result<Vec<String>, Problem> {
    let mut all = validate::lines(field, addresses)?;
    for address in &mut all {
        if name::has_special_chars(address) && !address.contains('@') {
            *address = format!("{address}@{}", domain_name(context, domain));
        }
    }
    Ok(all)
}

fn domain_for(
    context: &HttpContext,
    caller: &Caller,
    before: Option<&Account>,
    input: &AccountInput,
) -> Result<DomainId, Problem> {
    let domains = context.directory.domains();
    let domain = match (input.domain.map(DomainId), before) {
        (Some(id), Some(before)) if id != before.domain => {
            return Err(Problem::invalid("domain", "an account cannot be moved to another domain"));
        }
        (_, Some(before)) => before.domain,
        (Some(id), None) => id,
        (None, None) => caller
            .domain_scope()
            .or_else(|| domains.iter().find(|domain| domain.primary).map(|domain| domain.id))
            .ok_or_else(|| Problem::not_found("domain"))?,
    };
    if !caller.can_see(domain) || !domains.iter().any(|known| known.id == domain) {
        return Err(Problem::not_found("domain").field("domain"));
    }
    Ok(domain)
}

/// Prevents a domain administrator from assigning addresses in other domains.
fn check_addresses_in_domain(
    context: &HttpContext,
    own: DomainId,
    addresses: &[String],
) -> Result<(), Problem> {
    let domains = context.directory.domains();
    let names: Vec<&str> = domains
        .iter()
        .filter(|domain| domain.id == own)
        .flat_map(|domain| std::iter::once(&domain.name).chain(&domain.aliases))
        .map(String::as_str)
        .collect();
    let foreign = |address: &&String| {
        address
            .rsplit_once('@')
            .is_some_and(|(_, domain)| !names.contains(&domain.to_lowercase().as_str()))
    };
    match addresses.iter().find(foreign) {
        Some(address) => {
            Err(Problem::invalid("addresses", format!("{address} is not in your domain")))
        }
        None => Ok(()),
    }
}

/// Rejects an update that is based on an outdated version of the account.
pub(crate) fn check_unchanged_since(before: &Account, changed: Option<u64>) -> Result<(), Problem> {
    if changed.is_none_or(|changed| Timestamp(changed) == before.changed) {
        return Ok(());
    }
    Err(ChangeRefusedError::ConcurrentModification.into())
}

/// Rejects changes to fields that an external directory manages, because the next sync would undo
/// them. Addresses can be added.
pub(super) fn check_mapped_fields_unchanged(
    before: &Account,
    after: &Account,
) -> Result<(), Problem> {
    if before.origin == AccountOrigin::Local {
        return Ok(());
    }
    let same_person = match (&before.kind, &after.kind) {
        (AccountKind::User(a), AccountKind::User(b)) => a.person == b.person,
        (AccountKind::Contact(a), AccountKind::Contact(b)) => a == b,
        (AccountKind::Group(a), AccountKind::Group(b)) => a.members == b.members,
        (AccountKind::Resource(a), AccountKind::Resource(b)) => {
            (a.kind, a.capacity, &a.place) == (b.kind, b.capacity, &b.place)
        }
        _ => true,
    };
    let same =
        before.name == after.name && before.display_name == after.display_name && same_person;
    if same { Ok(()) } else { Err(mapped_error("the name, members and personal data")) }
}

pub(crate) fn mapped_error(what: &str) -> Problem {
    Problem::new(
        axum::http::StatusCode::CONFLICT,
        "mapped",
        format!("the external directory manages {what} of this account"),
    )
    .remedy(
        "Make the change in the directory. It takes effect here after the next synchronisation.",
    )
}

/// Returns the changes that set an account's mail limits and write an audit entry. The list is
/// empty if the limits are unchanged.
pub(crate) fn mail_limit_changes(
    context: &HttpContext,
    account: &Account,
    limits: MailLimits,
) -> Vec<Change> {
    if context.directory.own_mail_limits(account.id) == Ok(limits) {
        return Vec::new();
    }
    let owner_name = qualified_name(context, account);
    let reach = if limits.own_domain_only { "own domain only" } else { "any domain" };
    let size = limits.message_bytes.map(|bytes| format!(", messages of at most {bytes} bytes"));
    let text =
        format!("set the mail restrictions of {owner_name}: {reach}{}", size.unwrap_or_default());
    vec![limits.set(account.id), Change::Audit(text)]
}

/// Returns `name@domain`, for the audit log.
pub(super) fn qualified_name(context: &HttpContext, account: &Account) -> String {
    format!("{}@{}", account.name, domain_name(context, account.domain))
}

/// Returns the changes that grant or revoke the members' permission to send as the group and write
/// an audit entry. The list is empty if the permission is unchanged.
pub(crate) fn send_as_changes(
    context: &HttpContext,
    group: &Account,
    wanted: SendAs,
) -> Vec<Change> {
    if context.directory.get::<SendAs>(group.id).map(Option::unwrap_or_default) == Ok(wanted) {
        return Vec::new();
    }
    let owner_name = qualified_name(context, group);
    let may = if wanted.members { "may" } else { "may not" };
    let text = format!("members of the group {owner_name} {may} send as the group");
    vec![wanted.set(group.id), Change::Audit(text)]
}

/// Converts an entered quota to its stored form. 0 means unlimited, even when a default quota is
/// configured.
pub(crate) fn quota_bytes(context: &HttpContext, given: u64) -> Option<u64> {
    match (given, context.directory.integer(key::QUOTA_BYTES)) {
        (0, 0) => None,
        (0, _) => Some(User::UNLIMITED),
        (given, _) => Some(given.min(User::UNLIMITED)),
    }
}

/// Stores an updated account, unless it has been modified since `before` was read.
pub(crate) async fn replace(
    context: &HttpContext,
    caller: &Caller,
    before: &Account,
    account: Account,
) -> Result<Arc<Account>, Problem> {
    replace_with(context, caller, before, account, Vec::new()).await
}

/// Works like [`replace`], and applies `extra_changes` atomically with the update.
pub(crate) async fn replace_with(
    context: &HttpContext,
    caller: &Caller,
    before: &Account,
    account: Account,
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, Problem> {
    let changes = [guarded_changes(context, before, account), extra_changes].concat();
    store(context, caller, before.id, changes).await
}

/// Returns the changes that store an updated account. They are rejected as a whole if the account
/// has been modified since `before` was read.
pub(super) fn guarded_changes(
    context: &HttpContext,
    before: &Account,
    account: Account,
) -> Vec<Change> {
    let same = Change::IfUnchanged { account: before.id, changed: before.changed };
    // The precondition is omitted while the cluster has nodes whose older version does not support
    // it.
    let guard = context.directory.supports_level(same.level()).then_some(same);
    guard.into_iter().chain([Change::PutAccount(Box::new(account))]).collect()
}

/// Returns the change that adds and removes group members.
pub(crate) fn edit_members(
    context: &HttpContext,
    group: &Account,
    add: &[AccountId],
    remove: &[AccountId],
) -> Change {
    let change =
        Change::EditMembers { group: group.id, add: add.to_vec(), remove: remove.to_vec() };
    if context.directory.supports_level(change.level()) {
        return change;
    }
    // Nodes that run an older version can only replace the whole group.
    Change::PutAccount(Box::new(with_members(group, add, remove)))
}

/// Returns a copy of the group with the membership changes applied.
pub(crate) fn with_members(group: &Account, add: &[AccountId], remove: &[AccountId]) -> Account {
    let mut group = group.clone();
    if let AccountKind::Group(info) = &mut group.kind {
        info.edit(add, remove);
    }
    group
}

/// Stores a new account.
pub(crate) async fn put(
    context: &HttpContext,
    caller: &Caller,
    account: Account,
) -> Result<Arc<Account>, Problem> {
    put_with(context, caller, account, Vec::new()).await
}

/// Stores an account and applies `extra_changes` atomically with it.
pub(crate) async fn put_with(
    context: &HttpContext,
    caller: &Caller,
    account: Account,
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, Problem> {
    let id = account.id;
    let put = Change::PutAccount(Box::new(account));
    store(context, caller, id, [vec![put], extra_changes].concat()).await
}

async fn store(
    context: &HttpContext,
    caller: &Caller,
    id: AccountId,
    changes: Vec<Change>,
) -> Result<Arc<Account>, Problem> {
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    context.directory.account(id).ok_or_else(|| Problem::not_found("account"))
}

pub(crate) async fn remove(
    context: &HttpContext,
    caller: &Caller,
    account: &Account,
) -> Result<(), Problem> {
    let change = Change::RemoveAccount(account.id);
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(())
}

pub(crate) fn validate_person(person: &PersonView) -> Result<Person, Problem> {
    Ok(Person {
        given_name: validate::line("given_name", &person.given_name)?,
        surname: validate::line("surname", &person.surname)?,
        title: validate::line("title", &person.title)?,
        department: validate::line("department", &person.department)?,
        company: validate::line("company", &person.company)?,
        office: validate::line("office", &person.office)?,
        phone: validate::line("phone", &person.phone)?,
        mobile: validate::line("mobile", &person.mobile)?,
        fax: validate::line("fax", &person.fax)?,
        home_phone: validate::line("home_phone", &person.home_phone)?,
        postal_address: validate::text("postal_address", &person.postal_address)?,
        // `None` keeps the photo, which is not edited here.
        photo: None,
    })
}
