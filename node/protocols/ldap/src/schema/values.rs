//! Computes the attribute values of an account.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountKindView, AccountView, PersonView};
use posthouse_mime::utc;

use super::kinds::EntryKind;
use crate::tree::DirectoryTree;

pub(super) fn single_value(text: &str) -> Vec<String> {
    let text = text.trim();
    if text.is_empty() { Vec::new() } else { vec![text.to_owned()] }
}

pub(super) fn person<'a>(
    entry: &AccountView<'a>,
    field: impl Fn(&PersonView<'a>) -> &'a str,
) -> Vec<String> {
    single_value(field(&entry.person()))
}

/// Returns the display name, falling back to the account name.
pub(crate) fn display_name<'a>(entry: &AccountView<'a>) -> &'a str {
    let name = entry.display_name.trim();
    if name.is_empty() { entry.name } else { name }
}

pub(super) fn common_name(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    let mut names = single_value(display_name(entry));
    if matches!(entry.kind, AccountKindView::Group(_)) {
        names.push(tree.unique_name(entry));
        names.dedup();
    }
    names
}

/// Returns the surname. The `person` class requires one, so the last word of the display name is
/// the fallback.
pub(super) fn surname(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let given = person(entry, |p| p.surname);
    if !given.is_empty()
        || !matches!(entry.kind, AccountKindView::User(_) | AccountKindView::Contact(_))
    {
        return given;
    }
    display_name(entry).split_whitespace().next_back().map(single_value).unwrap_or_default()
}

pub(super) fn uid(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    match entry.kind {
        AccountKindView::User(_) => vec![tree.unique_name(entry)],
        AccountKindView::Contact(_)
        | AccountKindView::Group(_)
        | AccountKindView::Alias(_)
        | AccountKindView::Resource(_) => Vec::new(),
    }
}

/// Returns an account name that is unique across domains, so that a device that logs users in
/// through LDAP cannot confuse two users.
pub(super) fn account_name(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    match entry.kind {
        AccountKindView::Contact(_) | AccountKindView::Alias(_) => Vec::new(),
        AccountKindView::User(_) | AccountKindView::Group(_) | AccountKindView::Resource(_) => {
            vec![tree.unique_name(entry)]
        }
    }
}

/// Returns the alias from the source directory. The fallback is a user's unqualified login name or,
/// for other entries, the local part of the address.
pub(super) fn nickname(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    match entry.kind {
        _ if !entry.nickname.is_empty() => single_value(entry.nickname),
        AccountKindView::User(_) => single_value(entry.name),
        _ => entry
            .primary_address()
            .split_once('@')
            .map(|(local, _)| single_value(local))
            .unwrap_or_default(),
    }
}

pub(super) fn principal_name(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    match entry.kind {
        AccountKindView::User(_) => vec![tree.user_principal_name(entry)],
        AccountKindView::Contact(_)
        | AccountKindView::Group(_)
        | AccountKindView::Alias(_)
        | AccountKindView::Resource(_) => Vec::new(),
    }
}

pub(super) fn office(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    match &entry.kind {
        AccountKindView::Resource(resource) => single_value(resource.place),
        _ => person(entry, |p| p.office),
    }
}

/// Returns the street on one line, or the whole postal address if its parts are not known.
pub(super) fn street(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let line = |text: String| {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.collect::<Vec<_>>().join(", ")
    };
    let parts = entry.details().address;
    let street = if parts.is_known() { parts.street } else { entry.person().postal_address };
    single_value(street).into_iter().map(line).collect()
}

/// Formats a GUID as Apple's directories do.
pub(super) fn apple_guid(id: uuid::Uuid) -> String {
    id.hyphenated().to_string().to_uppercase()
}

pub(super) fn member_guids(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    tree.member_entries(entry).iter().map(|member| apple_guid(member.id().0)).collect()
}

pub(super) fn real_name(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    match entry.kind {
        AccountKindView::Group(_) => single_value(display_name(entry)),
        AccountKindView::User(_)
        | AccountKindView::Contact(_)
        | AccountKindView::Alias(_)
        | AccountKindView::Resource(_) => Vec::new(),
    }
}

/// Returns `objectCategory` as the DN that the category has in Active Directory.
pub(super) fn category(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    let name = |word: &str| {
        let (first, rest) = word.split_at(1);
        format!("CN={}{rest},CN=Schema,CN=Configuration,{}", first.to_uppercase(), tree.base)
    };
    EntryKind::from_account(&entry.kind)
        .categories()
        .first()
        .map(|word| name(word))
        .into_iter()
        .collect()
}

/// Returns the external address of a contact.
pub(super) fn target_address(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let is_external =
        matches!(entry.kind, AccountKindView::Contact(_)) && !entry.primary_address().is_empty();
    is_external.then(|| format!("SMTP:{}", entry.primary_address())).into_iter().collect()
}

/// Returns the values that are constant for the entry's kind.
pub(super) fn kind_values(
    entry: &AccountView<'_>,
    texts: impl Fn(EntryKind) -> &'static [&'static str],
) -> Vec<String> {
    texts(EntryKind::from_account(&entry.kind)).iter().map(|text| (*text).to_owned()).collect()
}

/// Returns the postal address with its lines separated by `$` (RFC 4517 §3.3.28).
pub(super) fn postal_address(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let escaped = |text: String| text.replace('\\', "\\5C").replace('$', "\\24");
    let lines = |text: String| escaped(text).lines().map(str::trim).collect::<Vec<_>>().join("$");
    person(entry, |p| p.postal_address).into_iter().map(lines).collect()
}

pub(super) fn proxy_addresses(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let kind = |at| if at == 0 { "SMTP" } else { "smtp" };
    entry.addresses().enumerate().map(|(at, a)| format!("{}:{a}", kind(at))).collect()
}

pub(super) fn structural_class(entry: &AccountView<'_>, _: &DirectoryTree) -> Vec<String> {
    let classes = EntryKind::from_account(&entry.kind).classes().iter();
    let structural = classes.rev().find(|class| !class.starts_with("apple-"));
    structural.map(|class| (*class).to_owned()).into_iter().collect()
}

/// Formats a GeneralizedTime in UTC, in whole seconds.
pub(crate) fn generalized_time(at: Timestamp) -> String {
    utc::date_time(at.seconds()).unwrap_or(utc::EPOCH).strftime("%Y%m%d%H%M%SZ").to_string()
}

/// Formats a GeneralizedTime with a fraction, as Active Directory does.
pub(super) fn ad_time(at: Timestamp) -> Vec<String> {
    vec![generalized_time(at).replace('Z', ".0Z")]
}
