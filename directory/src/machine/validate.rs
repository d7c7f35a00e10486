//! Validates and normalises an account before it is checked for conflicts with other accounts.

use crate::{
    Account, AccountKind, AccountState, ChangeRefusedError, DomainId, Person,
    claim::{DomainLookup, ParsedAddress, normalise_address, parse_address},
    name,
};

/// The maximum number of addresses of one account, not counting its name.
pub(crate) const MAX_ADDRESSES: usize = 500;
/// The maximum number of members of one group.
pub(crate) const MAX_MEMBERS: usize = 200_000;
/// The maximum number of managers of one resource.
const MAX_MANAGERS: usize = 1_000;
/// The maximum number of targets of one alias.
pub(crate) const MAX_TARGETS: usize = 1_000;
/// The maximum number of login names, and separately of principals, of one user.
const MAX_LOGINS: usize = 50;
/// The maximum length of a text field, in bytes.
const MAX_TEXT_LEN: usize = 1_024;

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

fn text_fields(account: &mut Account) -> Vec<(&'static str, &mut String)> {
    let mut texts = vec![
        ("display name", &mut account.display_name),
        ("description", &mut account.description),
    ];
    let person = match &mut account.kind {
        AccountKind::User(user) => &mut user.person,
        AccountKind::Contact(person) => person,
        AccountKind::Resource(resource) => {
            texts.push(("place", &mut resource.place));
            return texts;
        }
        AccountKind::Group(_) | AccountKind::Alias(_) => return texts,
    };
    texts.extend([
        ("given name", &mut person.given_name),
        ("surname", &mut person.surname),
        ("title", &mut person.title),
        ("department", &mut person.department),
        ("company", &mut person.company),
        ("office", &mut person.office),
        ("phone", &mut person.phone),
        ("mobile", &mut person.mobile),
        ("fax", &mut person.fax),
        ("home telephone", &mut person.home_phone),
        ("postal address", &mut person.postal_address),
    ]);
    texts.extend(person.details.texts_mut().map(|text| ("address book detail", text)));
    texts
}

fn is_forbidden_control(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t')
}

/// Returns the normal form of the account's name according to its kind, or `None` if the name is
/// invalid.
pub(crate) fn normalised_name(account: &Account) -> Option<String> {
    match &account.kind {
        AccountKind::User(_) => name::local(&account.name),
        AccountKind::Alias(_) => name::pattern(&account.name),
        AccountKind::Group(_) | AccountKind::Contact(_) | AccountKind::Resource(_) => {
            name::group_name(&account.name)
        }
    }
}

/// Normalises an account in place, or returns the reason why it is invalid.
pub(crate) fn validate_account(
    account: &mut Account,
    domains: &dyn DomainLookup,
) -> Result<(), ChangeRefusedError> {
    account.name = normalised_name(account)
        .ok_or_else(|| ChangeRefusedError::BadName(account.name.clone()))?;
    validate_fields(account, domains)
}

/// Works like [`validate_account`], but skips the name.
pub(crate) fn validate_fields(
    account: &mut Account,
    domains: &dyn DomainLookup,
) -> Result<(), ChangeRefusedError> {
    for (field, text) in text_fields(account) {
        if text.len() > MAX_TEXT_LEN {
            return Err(invalid(format!("the {field} is longer than {MAX_TEXT_LEN} bytes")));
        }
        if text.contains(is_forbidden_control) {
            return Err(invalid(format!("the {field} contains control characters")));
        }
    }
    validate_state(&account.state)?;
    if account.addresses.len() > MAX_ADDRESSES {
        return Err(invalid(format!("an account cannot have more than {MAX_ADDRESSES} addresses")));
    }
    let contact = matches!(account.kind, AccountKind::Contact(_));
    account.addresses = normalise_addresses(&account.addresses, account.domain, contact, domains)?;
    let domain = account.domain;
    match &mut account.kind {
        AccountKind::User(user) => {
            if user.login_names.len() > MAX_LOGINS || user.principals.len() > MAX_LOGINS {
                return Err(invalid(format!(
                    "a user cannot have more than {MAX_LOGINS} sign-in names"
                )));
            }
            user.login_names = normalise_all(&user.login_names, normalise_login_name)?;
            user.principals = normalise_all(&user.principals, name::principal)?;
            validate_person(&mut user.person)
        }
        AccountKind::Contact(person) => validate_person(person),
        AccountKind::Group(group) => {
            group.members.sort_unstable();
            group.members.dedup();
            let fits = group.members.len() <= MAX_MEMBERS;
            fits.then_some(()).ok_or_else(|| {
                invalid(format!("a group cannot have more than {MAX_MEMBERS} members"))
            })
        }
        AccountKind::Alias(alias) => {
            alias.targets = normalise_targets(&alias.targets, domain, domains)?;
            Ok(())
        }
        AccountKind::Resource(resource) => {
            resource.managers.sort_unstable();
            resource.managers.dedup();
            let fits = resource.managers.len() <= MAX_MANAGERS;
            fits.then_some(()).ok_or_else(|| {
                invalid(format!("a resource cannot have more than {MAX_MANAGERS} managers"))
            })
        }
    }
}

/// Returns the normal form of an additional login name, such as `DOMAIN\name` or `name@realm`.
pub(crate) fn normalise_login_name(text: &str) -> Option<String> {
    let name = name::fold(text.trim());
    (!name.is_empty() && name.len() <= 320 && !name.chars().any(char::is_control)).then_some(name)
}

/// Checks the length of a disabled account's reason.
pub(crate) fn validate_state(state: &AccountState) -> Result<(), ChangeRefusedError> {
    match state {
        AccountState::Disabled(cause) if cause.len() > MAX_TEXT_LEN => {
            Err(invalid(format!("the reason for disabling is longer than {MAX_TEXT_LEN} bytes")))
        }
        _ => Ok(()),
    }
}

fn validate_person(person: &mut Person) -> Result<(), ChangeRefusedError> {
    if person.details.truncate_lists() {
        return Err(invalid("the person has too many numbers, attributes or certificates"));
    }
    match &person.photo {
        Some(photo) if photo.len() > Person::MAX_PHOTO => {
            Err(invalid(format!("the photo is larger than {} bytes", Person::MAX_PHOTO)))
        }
        _ => Ok(()),
    }
}

/// Normalises each text and removes duplicates.
fn normalise_all(
    texts: &[String],
    normalise: impl Fn(&str) -> Option<String>,
) -> Result<Vec<String>, ChangeRefusedError> {
    let mut out: Vec<String> = Vec::with_capacity(texts.len());
    for text in texts {
        let text = normalise(text).ok_or_else(|| ChangeRefusedError::BadName(text.clone()))?;
        if !out.contains(&text) {
            out.push(text);
        }
    }
    Ok(out)
}

/// Normalises an account's addresses. Unless `allow_external` is set, they must be in local
/// domains.
fn normalise_addresses(
    addresses: &[String],
    domain: DomainId,
    allow_external: bool,
    domains: &dyn DomainLookup,
) -> Result<Vec<String>, ChangeRefusedError> {
    normalise_all(addresses, |text| {
        let found = parse_address(text, domain, domains)?;
        let allowed = allow_external || matches!(found, ParsedAddress::Local(..));
        allowed.then(|| normalise_address(text, domain, domains)).flatten()
    })
}

fn normalise_targets(
    targets: &[String],
    domain: DomainId,
    domains: &dyn DomainLookup,
) -> Result<Vec<String>, ChangeRefusedError> {
    if targets.is_empty() {
        return Err(invalid("an alias needs a target"));
    }
    if targets.len() > MAX_TARGETS {
        return Err(invalid(format!("an alias cannot have more than {MAX_TARGETS} targets")));
    }
    normalise_all(targets, |text| {
        normalise_address(text, domain, domains).filter(|t| !name::is_wildcard(t))
    })
}

/// Adjusts an account from a source so that it passes [`validate_account`]: truncates and cleans
/// texts, and drops unusable values. The name is not checked. Anything that an administrator should
/// know is added to `problems`.
pub(crate) fn sanitise(
    account: &mut Account,
    domains: &dyn DomainLookup,
    problems: &mut Vec<String>,
) {
    for (_, text) in text_fields(account) {
        text.retain(|c| !is_forbidden_control(c));
        if text.len() > MAX_TEXT_LEN {
            text.truncate(text.floor_char_boundary(MAX_TEXT_LEN));
        }
    }
    if let AccountState::Disabled(cause) = &mut account.state {
        cause.truncate(cause.floor_char_boundary(MAX_TEXT_LEN));
    }
    let contact = matches!(account.kind, AccountKind::Contact(_));
    let domain = account.domain;
    account.addresses.retain(|text| match parse_address(text, domain, domains) {
        Some(ParsedAddress::Local(..)) => true,
        Some(ParsedAddress::External(_)) => contact,
        None => {
            problems.push(format!("{text:?} is not a valid address"));
            false
        }
    });
    account.addresses.truncate(MAX_ADDRESSES);
    if let Some(person) = account.person_mut() {
        person.details.truncate_lists();
        person.photo.take_if(|photo| photo.len() > Person::MAX_PHOTO);
    }
    match &mut account.kind {
        AccountKind::User(user) => {
            user.login_names.retain(|n| normalise_login_name(n).is_some());
            user.login_names.truncate(MAX_LOGINS);
            user.principals.retain(|p| name::principal(p).is_some());
            user.principals.truncate(MAX_LOGINS);
        }
        AccountKind::Group(group) if group.members.len() > MAX_MEMBERS => {
            problems.push(format!("it has more than {MAX_MEMBERS} members"));
            group.members.truncate(MAX_MEMBERS);
        }
        AccountKind::Group(_)
        | AccountKind::Contact(_)
        | AccountKind::Alias(_)
        | AccountKind::Resource(_) => {}
    }
}
