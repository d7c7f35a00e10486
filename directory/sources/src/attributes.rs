//! Extracts field values from an entry according to the mapping table, for all kinds of directory.

use std::collections::BTreeMap;

use posthouse_directory::{
    Person, ResourceInfo, ResourceKind,
    name::{self, smtp_address},
};

pub(crate) use crate::address_book::person;
use crate::{
    ad::LdapEntry,
    mapped::{AddressKind, MappedEntry, MappedKind, MappingError},
    options::{EffectiveOptions, EntryRule, Field},
};

/// The maximum length of a value taken from an entry, in bytes. It equals the limit of the
/// cluster's directory.
pub(crate) const MAX_TEXT: usize = 1_024;
/// The maximum number of names taken from one list. It is slightly above the number that an account
/// can store, so that an overlong list is reported instead of being silently truncated.
const MAX_NAMES: usize = 64;
/// The maximum number of addresses taken from an entry. Like `MAX_NAMES`, it is slightly above the
/// number that an account can store.
const MAX_ADDRESSES: usize = 512;

/// Applies the size limits to an entry. Texts and lists are truncated. Overlong names are dropped,
/// because a prefix would be a different name.
///
/// # Errors
/// Returns [`MappingError::TooLong`] if the key or the DN is too long.
pub(crate) fn enforce_limits(mut entry: MappedEntry) -> Result<MappedEntry, MappingError> {
    if entry.key.len() > MAX_TEXT || entry.dn.len() > MAX_TEXT {
        truncate_text(&mut entry.dn);
        return Err(MappingError::TooLong(entry.dn, MAX_TEXT));
    }
    truncate_text(&mut entry.display_name);
    truncate_text(&mut entry.mail.site_attribute);
    truncate_list(&mut entry.addresses, MAX_ADDRESSES);
    entry.proxy_addresses.retain(|address, _| entry.addresses.contains(address));
    match &mut entry.kind {
        MappedKind::User(user) => {
            truncate_text(&mut user.account_name);
            if user.principal_name.len() > MAX_TEXT {
                user.principal_name.clear();
            }
            truncate_list(&mut user.principals, MAX_NAMES);
            truncate_list(&mut user.additional_logins, MAX_NAMES);
            truncate_person(&mut user.person);
        }
        MappedKind::Group { name, .. } => truncate_text(name),
        MappedKind::Contact(person) => truncate_person(person),
        MappedKind::Resource { name, info, .. } => {
            truncate_text(name);
            truncate_text(&mut info.place);
        }
    }
    Ok(entry)
}

fn truncate_text(text: &mut String) {
    text.truncate(text.floor_char_boundary(MAX_TEXT));
}

fn truncate_list(names: &mut Vec<String>, limit: usize) {
    names.retain(|name| name.len() <= MAX_TEXT);
    names.truncate(limit);
}

fn truncate_person(person: &mut Person) {
    for text in text_fields(person) {
        truncate_text(text);
    }
    person.details.texts_mut().for_each(truncate_text);
}

fn text_fields(person: &mut Person) -> [&mut String; 11] {
    [
        &mut person.given_name,
        &mut person.surname,
        &mut person.title,
        &mut person.department,
        &mut person.company,
        &mut person.office,
        &mut person.phone,
        &mut person.mobile,
        &mut person.fax,
        &mut person.home_phone,
        &mut person.postal_address,
    ]
}

/// Returns the trimmed first value of the first attribute that has one, or an empty string.
pub(crate) fn first_value<'a>(entry: &'a LdapEntry, attributes: &[&str]) -> &'a str {
    attributes
        .iter()
        .map(|name| entry.text(&name.to_ascii_lowercase()))
        .find(|text| !text.is_empty())
        .unwrap_or_default()
}

/// Returns all values of all attributes of a field.
pub(crate) fn field_values<'a>(
    entry: &'a LdapEntry,
    options: &EffectiveOptions,
    field: Field,
) -> Vec<&'a str> {
    let mut found = Vec::new();
    for name in options.attributes(field) {
        found.extend(entry.texts(&name.to_ascii_lowercase()).map(str::trim));
    }
    found.retain(|text| !text.is_empty());
    found
}

/// Returns the first value of a field.
pub(crate) fn field_text<'a>(
    entry: &'a LdapEntry,
    options: &EffectiveOptions,
    field: Field,
) -> &'a str {
    first_value(entry, &options.attributes(field))
}

/// Returns the entry's addresses in lower case and without duplicates: those with the `SMTP:`
/// prefix first, then the others in the order of the mapping table. Other address types, such as
/// `X400:`, are ignored.
pub(crate) fn addresses(entry: &LdapEntry, options: &EffectiveOptions) -> Vec<String> {
    let values = field_values(entry, options, Field::Addresses);
    let primary = values.iter().filter_map(|value| value.strip_prefix("SMTP:"));
    let others = values.iter().copied().filter_map(smtp_address);
    let mut found: Vec<String> = Vec::new();
    for address in primary.chain(others) {
        let address = normalize_address(address);
        if address.contains('@') && !found.contains(&address) {
            found.push(address);
        }
    }
    found
}

/// Returns an address in lower case, with its domain in the form in which hosted domains are stored.
fn normalize_address(address: &str) -> String {
    let address = address.trim().to_lowercase();
    let international = address.rsplit_once('@').filter(|(_, domain)| !domain.is_ascii());
    let encoded = international
        .and_then(|(local, domain)| Some(format!("{local}@{}", name::domain(domain)?)));
    encoded.unwrap_or(address)
}

/// Returns the kind of each address that has an `SMTP:` or `smtp:` prefix. If an address is listed with both, `SMTP:` counts.
pub(crate) fn proxy_addresses(
    entry: &LdapEntry,
    options: &EffectiveOptions,
) -> BTreeMap<String, AddressKind> {
    let mut found: BTreeMap<String, AddressKind> = BTreeMap::new();
    for value in field_values(entry, options, Field::Addresses) {
        let (kind, address) = match value.split_once(':') {
            Some(("SMTP", address)) => (AddressKind::Primary, address),
            Some((prefix, address)) if prefix.eq_ignore_ascii_case("smtp") => {
                (AddressKind::Secondary, address)
            }
            _ => continue,
        };
        let strongest = found.entry(normalize_address(address)).or_default();
        *strongest = (*strongest).max(kind);
    }
    found
}

/// Returns the details of a room or equipment resource.
pub(crate) fn resource(entry: &LdapEntry, options: &EffectiveOptions) -> ResourceInfo {
    let kind = field_text(entry, options, Field::ResourceKind).to_lowercase();
    // 7 is the msExchRecipientDisplayType of a room.
    let room =
        matches!(kind.as_str(), "" | "7") || kind.contains("room") || kind.contains("location");
    ResourceInfo {
        kind: if room { ResourceKind::Room } else { ResourceKind::Equipment },
        capacity: field_text(entry, options, Field::Capacity).parse().ok(),
        place: field_text(entry, options, Field::Office).to_owned(),
        managers: Vec::new(),
    }
}

/// Returns whether the entry matches any rule of a field such as [`Field::Disabled`] or
/// [`Field::Resource`].
pub(crate) fn matches_rule(entry: &LdapEntry, options: &EffectiveOptions, field: Field) -> bool {
    let rules = options.attributes(field);
    rules.iter().filter_map(|rule| EntryRule::parse(rule)).any(|rule| rule.matches(entry))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapped::{MailAttributes, MappedUser};

    #[test]
    fn international_domains_match_the_hosted_ones() {
        for (address, expected) in [
            (" Anna@Müller.test", "anna@xn--mller-kva.test"),
            ("Zoë@Example.test", "zoë@example.test"),
            ("anna@ü..test", "anna@ü..test"),
        ] {
            assert_eq!(normalize_address(address), expected);
        }
    }

    #[test]
    fn oversized_values_are_truncated_or_dropped() {
        let long = "ä".repeat(4_500_000);
        let user = MappedUser {
            account_name: "anna".into(),
            principal_name: format!("{long}@ad.test"),
            principals: vec![format!("{long}@AD.TEST"), "anna@AD.TEST".into()],
            additional_logins: (0..1_000).map(|n| format!("anna{n}")).collect(),
            person: Person { title: long.clone(), ..Person::default() },
            ..MappedUser::default()
        };
        let entry = MappedEntry {
            key: vec![1; 16],
            dn: "CN=Anna".into(),
            display_name: format!("a{long}"),
            addresses: vec![format!("{long}@ad.test"), "anna@ad.test".into()],
            proxy_addresses: BTreeMap::new(),
            kind: MappedKind::User(user),
            mail: MailAttributes::default(),
            changed: None,
            keys: Vec::new(),
        };
        let limited = enforce_limits(entry.clone()).unwrap();
        assert_eq!(limited.display_name.len(), MAX_TEXT - 1);
        assert_eq!(limited.addresses, ["anna@ad.test"]);
        let MappedKind::User(user) = limited.kind else { panic!("no user") };
        assert_eq!((user.person.title.len(), user.additional_logins.len()), (MAX_TEXT, MAX_NAMES));
        assert_eq!((user.principal_name.as_str(), user.principals.len()), ("", 1));
        for entry in [
            MappedEntry { dn: format!("CN={long}"), ..entry.clone() },
            MappedEntry { key: vec![1; MAX_TEXT + 1], ..entry },
        ] {
            let skipped = enforce_limits(entry).unwrap_err().to_string();
            assert!(skipped.len() < 2 * MAX_TEXT && skipped.contains("longer"), "{skipped}");
        }
    }
}
