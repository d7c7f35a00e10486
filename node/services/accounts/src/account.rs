//! The rules that apply to accounts of every kind.

use std::sync::Arc;

use posthouse_api_types::{AccountInput, PersonView, validate};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Change,
    ChangeRefusedError, Directory, DomainId, GroupInfo, HostedAddress, ListFunction, MailLimits,
    Person, Rights, SendAs, User, key, name, new_id,
};
use posthouse_smtp_proto::Address;
use uuid::Uuid;

use crate::{
    AccountError, AdminContext, Conflict, Draft, address_claims, address_edits, domain_moves,
    escalation, rights::effective_rights,
};

/// Returns the name of a domain, or an empty string if the domain was removed.
pub fn domain_name(directory: &Directory, id: DomainId) -> String {
    let found = directory.domains().into_iter().find(|domain| domain.id == id);
    found.map(|domain| domain.name.clone()).unwrap_or_default()
}

/// Returns an account of `kind` if it is visible to the caller.
pub fn find(context: &AdminContext, kind: &str, id: Uuid) -> Result<Arc<Account>, AccountError> {
    context
        .directory
        .account(AccountId(id))
        .filter(|account| {
            kind_name(&account.kind) == kind && context.caller.can_see(account.domain)
        })
        .ok_or_else(|| AccountError::not_found(kind))
}

/// Works like [`find`], but fails if the account has higher rights than the caller.
pub fn find_modifiable(
    context: &AdminContext,
    kind: &str,
    id: Uuid,
) -> Result<Arc<Account>, AccountError> {
    let account = find(context, kind, id)?;
    check_can_modify(context, &account)?;
    Ok(account)
}

/// Fails if the account has higher rights than the caller, directly or through its groups, is an
/// alias of such accounts, or owns the caller's API token.
pub fn check_can_modify(context: &AdminContext, account: &Account) -> Result<(), AccountError> {
    context.caller.check_not_token_owner(account.id)?;
    escalation::check_not_superior_alias(context, account)?;
    let own = match &account.kind {
        AccountKind::User(user) => user.rights,
        AccountKind::Group(group) => group.rights,
        _ => Rights::None,
    };
    context.caller.check_can_grant(own.max(effective_rights(context, account)))
}

/// Fails if membership in the group confers higher rights than the caller has, or delivers mail
/// that is addressed to an administrator with such rights.
pub fn check_can_add_member(context: &AdminContext, group: &Account) -> Result<(), AccountError> {
    check_can_modify(context, group)?;
    escalation::check_no_mail_interception(context, group)
}

pub const fn kind_name(kind: &AccountKind) -> &'static str {
    match kind {
        AccountKind::User(_) => "user",
        AccountKind::Contact(_) => "contact",
        AccountKind::Group(_) => "group",
        AccountKind::Alias(_) => "alias",
        AccountKind::Resource(_) => "resource",
    }
}

/// Validates the input and builds a new account, or an updated version of `before`.
pub fn build(
    context: &AdminContext,
    before: Option<&Account>,
    input: &AccountInput,
    kind: AccountKind,
) -> Result<Draft, AccountError> {
    let domain = domain_for(context, before, input)?;
    let mut draft = build_unclaimed(context, before, (input, domain), kind)?;
    let account = &draft.account;
    // A mapped user moves, and so gains this address, only after the account has been stored.
    let moved_name = (account.user().is_some() && account.domain != domain)
        .then(|| HostedAddress { domain, local: account.name.clone() });
    draft.releases =
        address_claims::claim(context, account, moved_name.as_slice(), input.take_over)?;
    Ok(draft)
}

/// Builds the group of a new mailing list, which also needs addresses such as `news-subscribe`.
pub fn build_mailing_list(
    context: &AdminContext,
    input: &AccountInput,
) -> Result<Draft, AccountError> {
    let domain = domain_for(context, None, input)?;
    let primary_address = Some(input.name.to_lowercase());
    let input = AccountInput { primary_address, ..input.clone() };
    let kind = AccountKind::Group(GroupInfo::default());
    let mut draft = build_unclaimed(context, None, (&input, domain), kind)?;
    let name = &draft.account.name;
    let functions = ListFunction::SUFFIXES.iter().map(|(suffix, _)| format!("{name}-{suffix}"));
    let locals = std::iter::once(name.clone()).chain(functions);
    let implied: Vec<_> = locals.map(|local| HostedAddress { domain, local }).collect();
    draft.releases = address_claims::claim(context, &draft.account, &implied, input.take_over)?;
    Ok(draft)
}

/// `domain` is the one that the account will be in.
fn build_unclaimed(
    context: &AdminContext,
    before: Option<&Account>,
    (input, domain): (&AccountInput, DomainId),
    kind: AccountKind,
) -> Result<Draft, AccountError> {
    let now = context.env.clock.now();
    let mapped = before.filter(|before| before.origin != AccountOrigin::Local);
    let mut account = Account {
        id: before.map_or_else(|| AccountId(new_id()), |before| before.id),
        domain: mapped.map_or(domain, |before| before.domain),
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
        return Err(AccountError::invalid("name", "a name is required"));
    }
    if let Some(before) = before {
        keep_details(before, &mut account);
        check_unchanged_since(before, input.changed)?;
        check_mapped_fields_unchanged(before, &account)?;
    }
    let mut draft = Draft::from(account);
    address_edits::apply(&context.directory, before, (input, domain), &mut draft)?;
    if let Some(before) = before.filter(|before| before.domain != domain) {
        draft.follow_ups.extend(domain_moves::plan(context, before, domain)?);
    }
    check_scope(context, before, &draft.account)?;
    Ok(draft)
}

/// Fails if a domain administrator would gain something beyond the own domain and rights.
fn check_scope(
    context: &AdminContext,
    before: Option<&Account>,
    account: &Account,
) -> Result<(), AccountError> {
    if let Some(own) = context.caller.domain_scope {
        // An account that has moved keeps addresses in its former domain.
        let mut added = account.addresses.clone();
        added.retain(|address| before.is_none_or(|before| !before.addresses.contains(address)));
        check_addresses_in_domain(context, own, &added)?;
    }
    escalation::check_no_mail_interception(context, account)?;
    if matches!(account.kind, AccountKind::Group(_)) {
        escalation::check_no_cross_domain_grant(context, before, account)?;
    }
    Ok(())
}

/// Appends the name of `domain` to an address that is only a local part.
pub(crate) fn qualified(directory: &Directory, domain: DomainId, address: &str) -> String {
    match address.contains('@') {
        true => address.to_owned(),
        false => format!("{address}@{}", domain_name(directory, domain)),
    }
}

/// Restores the details of a person that no request contains.
pub(crate) fn keep_details(before: &Account, account: &mut Account) {
    if let (Some(earlier), Some(person)) = (before.person(), account.person_mut()) {
        person.keep_details_of(earlier);
    }
}

/// Returns addresses in their stored form. The domain is appended to local parts that are not valid
/// names, such as `anna+shop` or `jörg`.
pub(crate) fn normalise_addresses(
    directory: &Directory,
    domain: DomainId,
    field: &'static str,
    addresses: &[String],
) -> Result<Vec<String>, AccountError> {
    let mut all = validate::lines(field, addresses)?;
    for address in &mut all {
        let is_international = name::pattern(address).is_some_and(|local| !local.is_ascii());
        if (name::has_special_chars(address) || is_international) && !address.contains('@') {
            *address = format!("{address}@{}", domain_name(directory, domain));
        }
    }
    Ok(all)
}

/// Rejects a target that the directory would store but the queue could not send to. The directory's
/// own syntax cannot become stricter, because replicas must apply old commands as before.
pub(crate) fn check_target_syntax(field: &'static str, target: &str) -> Result<(), AccountError> {
    if name::split(target).is_some() && !Address::is_valid(target) {
        return Err(AccountError::invalid(
            field,
            format!("{target:?} is not a valid email address"),
        ));
    }
    Ok(())
}

fn domain_for(
    context: &AdminContext,
    before: Option<&Account>,
    input: &AccountInput,
) -> Result<DomainId, AccountError> {
    let domains = context.directory.domains();
    let domain = match (input.domain.map(DomainId), before) {
        (Some(id), _) => id,
        (None, Some(before)) => before.domain,
        (None, None) => context
            .caller
            .domain_scope
            .or_else(|| domains.iter().find(|domain| domain.primary).map(|domain| domain.id))
            .ok_or_else(|| AccountError::not_found("domain"))?,
    };
    if !context.caller.can_see(domain) || !domains.iter().any(|known| known.id == domain) {
        return Err(AccountError::unknown("domain", "domain"));
    }
    Ok(domain)
}

/// Prevents a domain administrator from assigning addresses in other domains.
fn check_addresses_in_domain(
    context: &AdminContext,
    own: DomainId,
    addresses: &[String],
) -> Result<(), AccountError> {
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
            .is_some_and(|(_, domain)| !names.iter().any(|own| name::is_same(own, domain)))
    };
    match addresses.iter().find(foreign) {
        Some(address) => {
            Err(AccountError::invalid("addresses", format!("{address} is not in your domain")))
        }
        None => Ok(()),
    }
}

/// Rejects an update that is based on an outdated version of the account.
pub fn check_unchanged_since(before: &Account, changed: Option<u64>) -> Result<(), AccountError> {
    if changed.is_none_or(|changed| Timestamp(changed) == before.changed) {
        return Ok(());
    }
    Err(ChangeRefusedError::ConcurrentModification.into())
}

/// Rejects changes to fields that an external directory manages, because the next sync would undo
/// them. Addresses can be added.
pub(crate) fn check_mapped_fields_unchanged(
    before: &Account,
    after: &Account,
) -> Result<(), AccountError> {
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

pub fn mapped_error(what: &str) -> AccountError {
    AccountError::conflict(
        Conflict::Mapped,
        format!("the external directory manages {what} of this account"),
        "Make the change in the directory. It takes effect here after the next synchronisation.",
    )
}

/// Returns the changes that set an account's mail limits and write an audit entry. The list is
/// empty if the limits are unchanged.
pub(crate) fn mail_limit_changes(
    context: &AdminContext,
    account: &Account,
    limits: MailLimits,
) -> Vec<Change> {
    if context.directory.own_mail_limits(account.id) == Ok(limits) {
        return Vec::new();
    }
    let owner_name = qualified_name(&context.directory, account);
    let reach = if limits.own_domain_only { "own domain only" } else { "any domain" };
    let size = limits.message_bytes.map(|bytes| format!(", messages of at most {bytes} bytes"));
    let text =
        format!("set the mail restrictions of {owner_name}: {reach}{}", size.unwrap_or_default());
    vec![limits.set(account.id), Change::Audit(text)]
}

/// Returns `name@domain`, for the audit log.
pub fn qualified_name(directory: &Directory, account: &Account) -> String {
    format!("{}@{}", account.name, domain_name(directory, account.domain))
}

/// Returns the name of an actor as the audit log and the server log show it.
pub fn actor_name(directory: &Directory, actor: &Actor) -> String {
    actor.describe(|id| {
        let account = directory.account(id);
        let address = account.and_then(|account| directory.address_of(&account));
        address.unwrap_or_else(|| format!("deleted account {}", id.0))
    })
}

/// Returns the changes that grant or revoke the members' permission to send as the group and write
/// an audit entry. The list is empty if the permission is unchanged.
pub(crate) fn send_as_changes(
    context: &AdminContext,
    group: &Account,
    wanted: SendAs,
) -> Vec<Change> {
    if context.directory.get::<SendAs>(group.id).map(Option::unwrap_or_default) == Ok(wanted) {
        return Vec::new();
    }
    let owner_name = qualified_name(&context.directory, group);
    let may = if wanted.members { "may" } else { "may not" };
    let text = format!("members of the group {owner_name} {may} send as the group");
    vec![wanted.set(group.id), Change::Audit(text)]
}

/// Converts an entered quota to its stored form. 0 means unlimited, even when a default quota is
/// configured.
pub(crate) fn quota_bytes(context: &AdminContext, given: u64) -> Option<u64> {
    match (given, context.directory.integer(key::QUOTA_BYTES)) {
        (0, 0) if !crate::rules::uses_templates(context) => None,
        (0, _) => Some(User::UNLIMITED),
        (given, _) => Some(given.min(User::UNLIMITED)),
    }
}

/// Stores an updated account, unless it has been modified since `before` was read.
pub async fn replace(
    context: &AdminContext,
    before: &Account,
    account: impl Into<Draft>,
) -> Result<Arc<Account>, AccountError> {
    replace_with(context, before, account, Vec::new()).await
}

/// Works like [`replace`], and applies `extra_changes` atomically with the update.
pub async fn replace_with(
    context: &AdminContext,
    before: &Account,
    account: impl Into<Draft>,
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, AccountError> {
    let changes = [guarded_changes(context, before, account), extra_changes].concat();
    store(context, before.id, changes).await
}

/// Returns the changes that store an updated account. They are rejected as a whole if the account
/// has been modified since `before` was read.
pub(crate) fn guarded_changes(
    context: &AdminContext,
    before: &Account,
    account: impl Into<Draft>,
) -> Vec<Change> {
    let mut draft: Draft = account.into();
    // The state of `before` may come from a pending block, which an edit must not make permanent.
    if draft.account.state == before.state
        && let Some(replicated) = context.directory.replicated_account(before.id)
    {
        draft.account.state = replicated.state;
    }
    let same = Change::IfUnchanged { account: before.id, changed: before.changed };
    [vec![same], draft.into_changes()].concat()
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
pub async fn put(
    context: &AdminContext,
    account: impl Into<Draft>,
) -> Result<Arc<Account>, AccountError> {
    put_with(context, account, Vec::new()).await
}

/// Stores an account and applies `extra_changes` atomically with it.
pub async fn put_with(
    context: &AdminContext,
    account: impl Into<Draft>,
    extra_changes: Vec<Change>,
) -> Result<Arc<Account>, AccountError> {
    let draft: Draft = account.into();
    let id = draft.account.id;
    store(context, id, [draft.into_changes(), extra_changes].concat()).await
}

async fn store(
    context: &AdminContext,
    id: AccountId,
    changes: Vec<Change>,
) -> Result<Arc<Account>, AccountError> {
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    context.directory.account(id).ok_or_else(|| AccountError::not_found("account"))
}

pub async fn remove(context: &AdminContext, account: &Account) -> Result<(), AccountError> {
    let change = Change::RemoveAccount(account.id);
    context.directory.change(context.caller.actor.clone(), change).await?;
    Ok(())
}

pub fn validate_person(person: &PersonView) -> Result<Person, AccountError> {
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
        details: Box::default(),
    })
}

/// Returns the accounts of these kinds that have `text` as their address or name. A name without a
/// domain is in the domain `default`, or else in the primary one.
pub fn named(
    directory: &Directory,
    kinds: &[&str],
    text: &str,
    default: Option<DomainId>,
) -> Vec<Arc<Account>> {
    let (name, domain) = match text.rsplit_once('@') {
        Some((name, host)) => (name, directory.domain_by_name(host).map(|domain| domain.id)),
        None => {
            let primary = directory.domains().into_iter().find(|domain| domain.primary);
            (text, default.or(primary.map(|domain| domain.id)))
        }
    };
    let Some(domain) = domain else { return Vec::new() };
    let by_name = directory.entries_by_name(domain, name);
    let mut found: Vec<_> = by_name.iter().filter_map(|one| one.account()).map(Arc::new).collect();
    // A subaddress must not select the account of its base address for a deletion.
    let address = format!("{name}@{}", domain_name(directory, domain));
    let is_own = |account: &Arc<Account>| {
        directory.addresses_of(account.id).iter().any(|own| name::is_same(own, &address))
    };
    found.extend(directory.accounts_by_address(&address).into_iter().filter(is_own));
    found.retain(|account| kinds.contains(&kind_name(&account.kind)));
    found.sort_by_key(|account| account.id);
    found.dedup_by_key(|account| account.id);
    found
}
