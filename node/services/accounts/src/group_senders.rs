//! Sender restrictions of groups.

use posthouse_api_types::{GroupInput, NamedSenders, Senders, validate};
use posthouse_directory::{
    Account, AccountId, AccountKind, Change, Directory, SenderRestrictions, name,
};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account::qualified_name};

/// The input field that holds the named senders.
const FIELD: &str = "named_senders";
/// The maximum number of named senders of each kind. It keeps the list within the size of a document.
const MAX_NAMED: usize = 500;

/// Returns who may send mail to a group. A stored restriction that cannot be decoded is reported as
/// [`Senders::Some`], so that it is replaced only if the administrator selects another value.
pub fn for_group(directory: &Directory, group: &Account) -> Senders {
    let restrictions = directory.sender_restrictions(group.id);
    restrictions.map_or(Senders::Some, |restrictions| from_restrictions(group, &restrictions))
}

fn from_restrictions(group: &Account, writers: &SenderRestrictions) -> Senders {
    match (writers.authenticated_only, writers.only.as_deref(), writers.never.as_slice()) {
        _ if !writers.external.is_empty() => Senders::Some,
        (false, None, []) => Senders::Anyone,
        (true, None, []) => Senders::Inside,
        (_, Some([only]), []) if *only == group.id => Senders::Members,
        _ => Senders::Some,
    }
}

/// Returns the named senders that exist and are visible to the caller.
pub fn named(context: &AdminContext, group: &Account) -> NamedSenders {
    let stored = stored_names(&context.directory, group);
    let accounts = stored.only.into_iter().flatten().filter(|id| {
        context.directory.entry(*id).is_some_and(|one| context.caller.can_see(one.view().domain))
    });
    NamedSenders { accounts: accounts.map(|id| id.0).collect(), external: stored.external }
}

/// Returns the group's restrictions if they name senders.
fn stored_names(directory: &Directory, group: &Account) -> SenderRestrictions {
    let stored = directory.sender_restrictions(group.id).ok();
    stored.filter(|stored| from_restrictions(group, stored) == Senders::Some).unwrap_or_default()
}

/// Returns the changes that set the requested restriction and write an audit entry. The list is
/// empty if the restriction is unchanged.
pub(crate) fn changes(
    context: &AdminContext,
    group: &Account,
    input: &GroupInput,
) -> Result<Vec<Change>, AccountError> {
    let directory = &context.directory;
    // A client may write back the names that it has read, together with any value of `senders`.
    let names = input.named_senders.as_ref().filter(|names| **names != named(context, group));
    let has_names = names.is_some_and(|names| *names != NamedSenders::default());
    let current = for_group(directory, group);
    let senders = input.senders.unwrap_or(if has_names { Senders::Some } else { current });
    let (restrictions, text) = match (senders, names) {
        (Senders::Some, Some(names)) => {
            let restrictions = validate_names(context, group, names)?;
            let text = describe(directory, &restrictions);
            (Some(restrictions), text)
        }
        _ if has_names => {
            return Err(AccountError::invalid(FIELD, "named senders require senders=some"));
        }
        _ if senders == current => return Ok(Vec::new()),
        (Senders::Directory, _) if directory.local_sender_restrictions(group.id) == Ok(None) => {
            return Ok(Vec::new());
        }
        (Senders::Directory, _) => (None, "as defined in the directory".into()),
        (Senders::Anyone, _) => (Some(SenderRestrictions::default()), "everybody".into()),
        (Senders::Inside, _) => (
            Some(SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() }),
            "authenticated users".into(),
        ),
        (Senders::Members, _) => (
            Some(SenderRestrictions {
                only: Some(vec![group.id]),
                ..SenderRestrictions::default()
            }),
            "group members".into(),
        ),
        (Senders::Some, None) => {
            return Err(AccountError::invalid(FIELD, "name at least one sender"));
        }
    };
    let text = format!(
        "set the allowed senders of the group {}: {text}",
        qualified_name(directory, group)
    );
    Ok(vec![SenderRestrictions::set(group.id, restrictions.as_ref()), Change::Audit(text)])
}

/// Validates the requested senders. Existing senders that are not visible to the caller are kept.
fn validate_names(
    context: &AdminContext,
    group: &Account,
    names: &NamedSenders,
) -> Result<SenderRestrictions, AccountError> {
    let directory = &context.directory;
    if names.accounts.len().max(names.external.len()) > MAX_NAMED {
        let text = format!("name at most {MAX_NAMED} accounts and {MAX_NAMED} external senders");
        return Err(AccountError::invalid(FIELD, text));
    }
    let mut only = stored_names(directory, group).only.unwrap_or_default();
    only.retain(|id| {
        directory.entry(*id).is_some_and(|one| !context.caller.can_see(one.view().domain))
    });
    for id in &names.accounts {
        only.push(sender_account(context, *id)?);
    }
    only.sort_unstable();
    only.dedup();
    let mut external = Vec::new();
    for text in &names.external {
        external.push(external_sender(directory, text)?);
    }
    external.sort_unstable();
    external.dedup();
    Ok(SenderRestrictions { only: Some(only), external, ..SenderRestrictions::default() })
}

fn sender_account(context: &AdminContext, id: Uuid) -> Result<AccountId, AccountError> {
    let account = context.directory.account(AccountId(id)).filter(|account| {
        context.caller.can_see(account.domain)
            && matches!(account.kind, AccountKind::User(_) | AccountKind::Group(_))
    });
    let unknown = || AccountError::invalid(FIELD, format!("there is no user or group {id}"));
    account.map(|account| account.id).ok_or_else(unknown)
}

/// Returns the stored form of an external address, or of a domain with or without a leading `@`.
fn external_sender(directory: &Directory, text: &str) -> Result<String, AccountError> {
    let text = validate::line(FIELD, text)?;
    let parsed = match name::domain(text.strip_prefix('@').unwrap_or(&text)) {
        Some(host) => Some((host.clone(), host)),
        None => name::split(&text).map(|(local, host)| (format!("{local}@{host}"), host)),
    };
    let is_plain = |(_, host): &(String, String)| host.contains('.') && !name::is_wildcard(&text);
    let Some((sender, host)) = parsed.filter(is_plain) else {
        let text = format!("{text:?} is neither an email address nor a domain");
        return Err(AccountError::invalid(FIELD, text));
    };
    if directory.domain_by_name(&host).is_some() {
        let text = format!("{sender} is not external: name the user or a group instead");
        return Err(AccountError::invalid(FIELD, text));
    }
    Ok(sender)
}

fn describe(directory: &Directory, restrictions: &SenderRestrictions) -> String {
    let accounts = restrictions.only.iter().flatten().filter_map(|id| directory.account(*id));
    let names = accounts.map(|account| qualified_name(directory, &account));
    let names: Vec<String> = names.chain(restrictions.external.iter().cloned()).collect();
    if names.is_empty() { "nobody".into() } else { names.join(", ") }
}
