//! Maps generic LDAP entries to [`MappedEntry`] values.

use posthouse_cluster::Timestamp;
use posthouse_directory::SourceKind;

use crate::{
    ad::Entry,
    codec, dn,
    mail_facts::by_name,
    mapped::{MailFacts, MappedEntry, MappedKind, Member, Skipped, Users},
    options::{Class, Field, Options, expiry, generalized_time, key_bytes},
    reader::Keys,
};

/// Returns the key of an entry. A key that is already known takes precedence over the first key
/// attribute with a value, because a server may add another key attribute to existing entries, and
/// different bind accounts may see different ones.
pub(super) fn key(entry: &Entry, options: &Options, known: &Keys) -> Option<Vec<u8>> {
    let all = codec::all(entry, options, Field::Key);
    let mut keys = all.into_iter().map(|text| key_bytes(SourceKind::Ldap, text)).peekable();
    let first = keys.peek().cloned();
    keys.find(|key| known.contains(key)).or(first)
}

/// Maps an entry that matched the filter of `class`.
pub(super) fn map(
    entry: &Entry,
    class: Class,
    options: &Options,
    known: &Keys,
) -> Result<MappedEntry, Skipped> {
    let names = |field| options.attributes(field).join(" or ");
    let key = key(entry, options, known)
        .ok_or_else(|| Skipped::NoKey(entry.dn.clone(), names(Field::Key)))?;
    let named = |field| match codec::text(entry, options, field) {
        "" => Err(Skipped::NoName(entry.dn.clone(), names(field))),
        name => Ok(name.to_owned()),
    };
    let class = match class {
        Class::Users if codec::is(entry, options, Field::Resource) => Class::Resources,
        class => class,
    };
    let kind = match class {
        Class::Users => MappedKind::User(user(entry, options, &named(Field::Login)?)),
        Class::Groups => {
            MappedKind::Group { name: named(Field::GroupName)?, members: members(entry, options) }
        }
        Class::Resources => MappedKind::Resource {
            name: named(Field::GroupName)?,
            info: codec::resource(entry, options),
            disabled: codec::is(entry, options, Field::Disabled),
        },
        Class::Contacts => MappedKind::Contact(codec::person(entry, options)),
    };
    let shown = match codec::text(entry, options, Field::DisplayName) {
        "" => codec::text(entry, options, Field::Login),
        shown => shown,
    };
    codec::bounded(MappedEntry {
        key,
        dn: entry.dn.clone(),
        display_name: shown.to_owned(),
        addresses: codec::addresses(entry, options),
        proxy_addresses: codec::proxy_addresses(entry, options),
        kind,
        mail: MailFacts::of(entry, options, by_name),
        changed: generalized_time(entry.text("modifytimestamp")).map(Timestamp),
        keys: codec::all(entry, options, Field::Key)
            .into_iter()
            .map(|text| key_bytes(SourceKind::Ldap, text))
            .collect(),
    })
}

fn user(entry: &Entry, options: &Options, name: &str) -> Users {
    let name = name.to_lowercase();
    let lower = |text: &str| text.to_lowercase();
    let mut further: Vec<_> =
        codec::all(entry, options, Field::FurtherLogins).into_iter().map(lower).collect();
    further.retain(|other| *other != name);
    let principals = codec::all(entry, options, Field::Principals);
    Users {
        account_name: name,
        principal_name: String::new(),
        principals: principals.into_iter().flat_map(principals_in).collect(),
        further_names: further,
        disabled: codec::is(entry, options, Field::Disabled),
        expires: expiry(entry, &options.attributes(Field::Expires)),
        person: codec::person(entry, options),
        sid: None,
    }
}

/// Parses a principal, or extracts the principals from an authAuthority value such as
/// `;Kerberosv5;GUID;anna@REALM;REALM;`.
fn principals_in(value: &str) -> Vec<String> {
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

fn members(entry: &Entry, options: &Options) -> Vec<Member> {
    let names = codec::all(entry, options, Field::MembersByName);
    let mut members: Vec<_> =
        names.into_iter().filter_map(|name| dn::normal(name).map(Member::Dn)).collect();
    let logins = codec::all(entry, options, Field::MembersByLogin);
    members.extend(logins.into_iter().map(|name| Member::Login(name.to_lowercase())));
    let keys = codec::all(entry, options, Field::MembersByKey);
    members.extend(keys.into_iter().map(|text| Member::Key(key_bytes(SourceKind::Ldap, text))));
    members.sort_unstable();
    members.dedup();
    members
}

#[cfg(test)]
mod tests {
    use posthouse_directory::ResourceKind;

    use super::*;
    use crate::options::SourceOptions;

    fn options(kind: SourceKind) -> Options {
        Options::new(kind, SourceOptions::default())
    }

    fn entry(dn: &str, attributes: &[(&str, &[&str])]) -> Entry {
        let values = |values: &[&str]| values.iter().map(|v| v.as_bytes().to_vec()).collect();
        Entry::new(dn, attributes.iter().map(|(name, list)| ((*name).to_owned(), values(list))))
    }

    const GUID: &str = "6D7C0F26-8A2C-4F4D-9E02-3C5A1A2B3C4D";

    #[test]
    fn an_open_directory_user_is_known_by_its_generateduid() {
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
        let mapped =
            map(&found, Class::Users, &options(SourceKind::OpenDirectory), &Keys::new()).unwrap();
        assert_eq!(mapped.key, key_bytes(SourceKind::OpenDirectory, GUID));
        assert_eq!(mapped.addresses, ["anna@example.test"]);
        let MappedKind::User(user) = mapped.kind else { panic!("no user") };
        assert_eq!(user.account_name, "anna");
        assert_eq!(user.further_names, ["anna.berg"]);
        assert_eq!(user.principals, ["anna@OD.EXAMPLE.TEST"]);
        assert!(!user.disabled);
        assert_eq!(user.person.postal_address, "Berlin");
    }

    #[test]
    fn who_is_disabled_and_when_accounts_end_is_told_by_each_kind() {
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
            let mapped = map(&found, Class::Users, &options(kind), &Keys::new()).unwrap();
            let MappedKind::User(user) = mapped.kind else { panic!("no user") };
            assert_eq!((user.disabled, user.expires), (disabled, expires), "{attributes:?}");
        }
    }

    #[test]
    fn keys_of_all_servers_are_found() {
        for (attribute, value) in [
            ("entryUUID", GUID),
            ("nsUniqueId", "3c9dd8c1-66c411e9-8a2ff1c2-1a2b3c4d"),
            ("ipaUniqueID", "6d7c0f26-8a2c-4f4d-9e02-3c5a1a2b3c4d"),
        ] {
            let found = entry("uid=a,dc=x", &[(attribute, &[value]), ("uid", &["a"])]);
            let mapped =
                map(&found, Class::Users, &options(SourceKind::Ldap), &Keys::new()).unwrap();
            assert_eq!(mapped.key, key_bytes(SourceKind::Ldap, value));
        }
        let both = entry(
            "uid=a,dc=x",
            &[("entryUUID", &[GUID]), ("nsUniqueId", &["3C9DD8C1-66c411e9"]), ("uid", &["a"])],
        );
        let options_of = options(SourceKind::Ldap);
        let old = key_bytes(SourceKind::Ldap, "3c9dd8c1-66c411e9");
        for (known, want) in
            [(Keys::new(), key_bytes(SourceKind::Ldap, GUID)), (Keys::from([old.clone()]), old)]
        {
            assert_eq!(
                key(&both, &options_of, &known),
                Some(want),
                "it is still known by {known:?}"
            );
        }
        let none = entry("uid=a,dc=x", &[("uid", &["a"])]);
        let skipped =
            map(&none, Class::Users, &options(SourceKind::Ldap), &Keys::new()).unwrap_err();
        assert_eq!(skipped.to_string(), "uid=a,dc=x has no entryUUID or nsUniqueId or ipaUniqueID");
        let nameless = entry("cn=a,dc=x", &[("entryUUID", &[GUID])]);
        assert!(map(&nameless, Class::Users, &options(SourceKind::Ldap), &Keys::new()).is_err());
    }

    #[test]
    fn members_are_named_by_dn_login_and_key() {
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
        let mapped =
            map(&found, Class::Groups, &options(SourceKind::OpenDirectory), &Keys::new()).unwrap();
        let MappedKind::Group { members, .. } = mapped.kind else { panic!("no group") };
        assert_eq!(members.len(), 5);
        assert!(members.contains(&Member::Login("anna".into())));
        assert!(members.contains(&Member::Dn(dn::normal("cn=berg\\, anna,dc=x").unwrap())));
    }

    #[test]
    fn people_of_one_branch_or_with_a_mark_can_be_rooms() {
        let rules = ["entryDN~,ou=rooms,", "employeeType=Room"].map(str::to_owned).to_vec();
        let given = SourceOptions {
            attributes: [("resource".to_owned(), rules)].into(),
            ..SourceOptions::default()
        };
        let options = Options::new(SourceKind::Ldap, given);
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
            let mapped = map(&found, Class::Users, &options, &Keys::new()).unwrap();
            let is_room =
                matches!(&mapped.kind, MappedKind::Resource { name, .. } if name == "Pine");
            assert_eq!(is_room, room, "{name}={value}");
        }
    }

    #[test]
    fn rooms_and_equipment_are_told_apart() {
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
            let mapped =
                map(&found, Class::Resources, &options(SourceKind::OpenDirectory), &Keys::new())
                    .unwrap();
            let MappedKind::Resource { name, info, .. } = mapped.kind else {
                panic!("no resource")
            };
            assert_eq!((name.as_str(), info.kind, info.capacity), ("Pine", want, Some(12)));
        }
    }
}
