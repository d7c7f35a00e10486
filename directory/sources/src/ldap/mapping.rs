//! Maps generic LDAP entries to [`MappedEntry`] values.

use posthouse_cluster::Timestamp;
use posthouse_directory::SourceKind;

use crate::{
    ad::LdapEntry,
    attributes, dn,
    entries::KeySet,
    mail_attributes::member_from_dn,
    mapped::{MailAttributes, MappedEntry, MappedKind, MappedUser, MappingError, MemberRef},
    options::{EffectiveOptions, EntryClass, Field, expiry, parse_generalized_time, parse_key},
};

/// Returns the key of an entry. A key that is already known takes precedence over the first key
/// attribute with a value, because a server may add another key attribute to existing entries, and
/// different bind accounts may see different ones.
pub(super) fn entry_key(
    entry: &LdapEntry,
    options: &EffectiveOptions,
    known: &KeySet,
) -> Option<Vec<u8>> {
    let all = attributes::field_values(entry, options, Field::Key);
    let mut keys = all.into_iter().map(|text| parse_key(SourceKind::Ldap, text)).peekable();
    let first = keys.peek().cloned();
    keys.find(|key| known.contains(key)).or(first)
}

/// Maps an entry that matched the filter of `class`.
pub(super) fn map_entry(
    entry: &LdapEntry,
    class: EntryClass,
    options: &EffectiveOptions,
    known: &KeySet,
) -> Result<MappedEntry, MappingError> {
    let names = |field| options.attributes(field).join(" or ");
    let key = entry_key(entry, options, known)
        .ok_or_else(|| MappingError::NoKey(entry.dn.clone(), names(Field::Key)))?;
    let named = |field| match attributes::field_text(entry, options, field) {
        "" => Err(MappingError::NoName(entry.dn.clone(), names(field))),
        name => Ok(name.to_owned()),
    };
    let class = match class {
        EntryClass::Users if attributes::matches_rule(entry, options, Field::Resource) => {
            EntryClass::Resources
        }
        class => class,
    };
    let kind = match class {
        EntryClass::Users => MappedKind::User(map_user(entry, options, &named(Field::Login)?)),
        EntryClass::Groups => {
            MappedKind::Group { name: named(Field::GroupName)?, members: members(entry, options) }
        }
        EntryClass::Resources => MappedKind::Resource {
            name: named(Field::GroupName)?,
            info: attributes::resource(entry, options),
            disabled: attributes::matches_rule(entry, options, Field::Disabled),
        },
        EntryClass::Contacts => MappedKind::Contact(attributes::person(entry, options)),
    };
    let display_name = match attributes::field_text(entry, options, Field::DisplayName) {
        "" => attributes::field_text(entry, options, Field::Login),
        display_name => display_name,
    };
    attributes::enforce_limits(MappedEntry {
        key,
        dn: entry.dn.clone(),
        display_name: display_name.to_owned(),
        addresses: attributes::addresses(entry, options),
        proxy_addresses: attributes::proxy_addresses(entry, options),
        kind,
        mail: MailAttributes::from_entry(entry, options, member_from_dn),
        changed: parse_generalized_time(entry.text("modifytimestamp")).map(Timestamp),
        keys: attributes::field_values(entry, options, Field::Key)
            .into_iter()
            .map(|text| parse_key(SourceKind::Ldap, text))
            .collect(),
    })
}

fn map_user(entry: &LdapEntry, options: &EffectiveOptions, name: &str) -> MappedUser {
    let name = name.to_lowercase();
    let lower = |text: &str| text.to_lowercase();
    let mut additional: Vec<_> = attributes::field_values(entry, options, Field::FurtherLogins)
        .into_iter()
        .map(lower)
        .collect();
    additional.retain(|other| *other != name);
    let principals = attributes::field_values(entry, options, Field::Principals);
    MappedUser {
        account_name: name,
        principal_name: String::new(),
        principals: principals.into_iter().flat_map(parse_principals).collect(),
        additional_logins: additional,
        disabled: attributes::matches_rule(entry, options, Field::Disabled),
        is_state_unreadable: false,
        expires: expiry(entry, &options.attributes(Field::Expires)),
        password_set: crate::entry_access::password_set(entry),
        person: attributes::person(entry, options),
        sid: None,
    }
}

/// Parses a principal, or extracts the principals from an authAuthority value such as
/// `;Kerberosv5;GUID;anna@REALM;REALM;`.
fn parse_principals(value: &str) -> Vec<String> {
    let parts = value.split(';').map(str::trim);
    let principal = |text: &&str| {
        text.split_once('@').is_some_and(|(name, realm)| {
            let plain = |c: char| !c.is_whitespace() && !matches!(c, '@' | '/' | ':' | '\\');
            !name.is_empty()
                && !realm.is_empty()
                && text.matches('@').count() == 1
                && name.chars().all(plain)
        })
    };
    parts.filter(principal).map(str::to_owned).collect()
}

fn members(entry: &LdapEntry, options: &EffectiveOptions) -> Vec<MemberRef> {
    let names = attributes::field_values(entry, options, Field::MembersByName);
    let mut members: Vec<_> =
        names.into_iter().filter_map(|name| dn::normalize(name).map(MemberRef::Dn)).collect();
    let logins = attributes::field_values(entry, options, Field::MembersByLogin);
    members.extend(logins.into_iter().map(|name| MemberRef::Login(name.to_lowercase())));
    let keys = attributes::field_values(entry, options, Field::MembersByKey);
    members.extend(keys.into_iter().map(|text| MemberRef::Key(parse_key(SourceKind::Ldap, text))));
    members.sort_unstable();
    members.dedup();
    members
}

#[cfg(test)]
mod tests {
    use posthouse_directory::ResourceKind;

    use super::*;
    use crate::options::SourceOptions;

    fn options(kind: SourceKind) -> EffectiveOptions {
        EffectiveOptions::new(kind, SourceOptions::default())
    }

    fn entry(dn: &str, attributes: &[(&str, &[&str])]) -> LdapEntry {
        let values = |values: &[&str]| values.iter().map(|v| v.as_bytes().to_vec()).collect();
        LdapEntry::new(dn, attributes.iter().map(|(name, list)| ((*name).to_owned(), values(list))))
    }

    const GUID: &str = "6D7C0F26-8A2C-4F4D-9E02-3C5A1A2B3C4D";

    #[test]
    fn open_directory_user_is_keyed_by_generateduid() {
        let found = entry(
            "uid=anna,cn=users,dc=od,dc=example,dc=test",
            &[
                ("apple-generateduid", &[GUID]),
                ("entryUUID", &["11111111-2222-3333-4444-555555555555"]),
                ("uid", &["Anna", "anna.berg"]),
                ("cn", &["Anna Berg"]),
                ("mail", &["Anna@example.test"]),
                ("l", &["Berlin"]),
                (
                    "authAuthority",
                    &[
                        ";ApplePasswordServer;0x1234,1024 35 99 root@od.example.test:10.0.0.1",
                        ";Kerberosv5;0x1234;anna@OD.EXAMPLE.TEST;OD.EXAMPLE.TEST;1024",
                    ],
                ),
            ],
        );
        let mapped = map_entry(
            &found,
            EntryClass::Users,
            &options(SourceKind::OpenDirectory),
            &KeySet::new(),
        )
        .unwrap();
        assert_eq!(mapped.key, parse_key(SourceKind::OpenDirectory, GUID));
        assert_eq!(mapped.addresses, ["anna@example.test"]);
        let MappedKind::User(user) = mapped.kind else { panic!("no user") };
        assert_eq!(user.account_name, "anna");
        assert_eq!(user.additional_logins, ["anna.berg"]);
        assert_eq!(user.principals, ["anna@OD.EXAMPLE.TEST"]);
        assert!(!user.disabled);
        assert_eq!(user.person.postal_address, "Berlin");
    }

    #[test]
    fn disabled_flag_and_expiry_are_mapped_per_directory_kind() {
        use SourceKind::{Ldap, OpenDirectory};
        for (kind, attributes, disabled, expires) in [
            (
                OpenDirectory,
                ("authAuthority", ";DisabledUser;;ApplePasswordServer;0x1"),
                true,
                None,
            ),
            (OpenDirectory, ("authAuthority", ";ApplePasswordServer;0x1"), false, None),
            (OpenDirectory, ("nsAccountLock", "TRUE"), false, None),
            (Ldap, ("nsAccountLock", "TRUE"), true, None),
            (Ldap, ("nsAccountLock", "FALSE"), false, None),
            (Ldap, ("pwdAccountLockedTime", "000001010000Z"), true, None),
            (Ldap, ("pwdAccountLockedTime", "20261124120000Z"), false, None),
            (Ldap, ("shadowExpire", "1"), false, Some(Timestamp(86_400_000))),
            (
                Ldap,
                ("krbPrincipalExpiration", "19700102000000Z"),
                false,
                Some(Timestamp(86_400_000)),
            ),
        ] {
            let found = entry(
                "uid=a,dc=x",
                &[("entryUUID", &[GUID]), ("uid", &["a"]), (attributes.0, &[attributes.1])],
            );
            let mapped =
                map_entry(&found, EntryClass::Users, &options(kind), &KeySet::new()).unwrap();
            let MappedKind::User(user) = mapped.kind else { panic!("no user") };
            assert_eq!((user.disabled, user.expires), (disabled, expires), "{attributes:?}");
        }
    }

    #[test]
    fn key_attributes_of_all_servers_are_supported() {
        for (attribute, value) in [
            ("entryUUID", GUID),
            ("nsUniqueId", "3c9dd8c1-66c411e9-8a2ff1c2-1a2b3c4d"),
            ("ipaUniqueID", "6d7c0f26-8a2c-4f4d-9e02-3c5a1a2b3c4d"),
        ] {
            let found = entry("uid=a,dc=x", &[(attribute, &[value]), ("uid", &["a"])]);
            let mapped =
                map_entry(&found, EntryClass::Users, &options(SourceKind::Ldap), &KeySet::new())
                    .unwrap();
            assert_eq!(mapped.key, parse_key(SourceKind::Ldap, value));
        }
        let both = entry(
            "uid=a,dc=x",
            &[("entryUUID", &[GUID]), ("nsUniqueId", &["3C9DD8C1-66c411e9"]), ("uid", &["a"])],
        );
        let options_of = options(SourceKind::Ldap);
        let old = parse_key(SourceKind::Ldap, "3c9dd8c1-66c411e9");
        for (known, want) in
            [(KeySet::new(), parse_key(SourceKind::Ldap, GUID)), (KeySet::from([old.clone()]), old)]
        {
            assert_eq!(
                entry_key(&both, &options_of, &known),
                Some(want),
                "it is still known by {known:?}"
            );
        }
        let none = entry("uid=a,dc=x", &[("uid", &["a"])]);
        let skipped =
            map_entry(&none, EntryClass::Users, &options(SourceKind::Ldap), &KeySet::new())
                .unwrap_err();
        assert_eq!(skipped.to_string(), "uid=a,dc=x has no entryUUID or nsUniqueId or ipaUniqueID");
        let nameless = entry("cn=a,dc=x", &[("entryUUID", &[GUID])]);
        assert!(
            map_entry(&nameless, EntryClass::Users, &options(SourceKind::Ldap), &KeySet::new())
                .is_err()
        );
    }

    #[test]
    fn members_are_referenced_by_dn_login_and_key() {
        let found = entry(
            "cn=staff,dc=x",
            &[
                ("apple-generateduid", &[GUID]),
                ("cn", &["staff"]),
                ("memberUid", &["Anna", "ben"]),
                ("apple-group-memberguid", &[GUID]),
                ("apple-group-nestedgroup", &["11111111-2222-3333-4444-555555555555"]),
                ("member", &["cn=Berg\\2C Anna,dc=x", "nonsense"]),
            ],
        );
        let mapped = map_entry(
            &found,
            EntryClass::Groups,
            &options(SourceKind::OpenDirectory),
            &KeySet::new(),
        )
        .unwrap();
        let MappedKind::Group { members, .. } = mapped.kind else { panic!("no group") };
        assert_eq!(members.len(), 5);
        assert!(members.contains(&MemberRef::Login("anna".into())));
        assert!(members.contains(&MemberRef::Dn(dn::normalize("cn=berg\\, anna,dc=x").unwrap())));
    }

    #[test]
    fn resource_rules_map_users_to_rooms() {
        let rules = ["entryDN~,ou=rooms,", "employeeType=Room"].map(str::to_owned).to_vec();
        let given = SourceOptions {
            attributes: [("resource".to_owned(), rules)].into(),
            ..SourceOptions::default()
        };
        let options = EffectiveOptions::new(SourceKind::Ldap, given);
        for (name, value, room) in [
            ("entryDN", "uid=pine,ou=Rooms,dc=x", true),
            ("entryDN", "uid=pine,ou=people,dc=x", false),
            ("employeeType", "room", true),
            ("employeeType", "roommate", false),
        ] {
            let found = entry(
                "uid=pine,dc=x",
                &[("entryUUID", &[GUID]), ("uid", &["pine"]), ("cn", &["Pine"]), (name, &[value])],
            );
            let mapped = map_entry(&found, EntryClass::Users, &options, &KeySet::new()).unwrap();
            let is_room =
                matches!(&mapped.kind, MappedKind::Resource { name, .. } if name == "Pine");
            assert_eq!(is_room, room, "{name}={value}");
        }
    }

    #[test]
    fn rooms_and_equipment_are_distinguished() {
        for (kind, want) in [
            ("", ResourceKind::Room),
            ("ConferenceRoom", ResourceKind::Room),
            ("Automobile", ResourceKind::Equipment),
        ] {
            let found = entry(
                "cn=Pine,cn=resources,dc=x",
                &[
                    ("apple-generateduid", &[GUID]),
                    ("cn", &["Pine"]),
                    ("apple-resource-type", &[kind]),
                    ("apple-resource-capacity", &["12"]),
                ],
            );
            let mapped = map_entry(
                &found,
                EntryClass::Resources,
                &options(SourceKind::OpenDirectory),
                &KeySet::new(),
            )
            .unwrap();
            let MappedKind::Resource { name, info, .. } = mapped.kind else {
                panic!("no resource")
            };
            assert_eq!((name.as_str(), info.kind, info.capacity), ("Pine", want, Some(12)));
        }
    }
}
