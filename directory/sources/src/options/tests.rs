use posthouse_cluster::Timestamp;

use super::{
    rules::{format_generalized_time, parse_generalized_time},
    *,
};
use crate::ad::LdapEntry;

const KINDS: [SourceKind; 3] =
    [SourceKind::ActiveDirectory, SourceKind::OpenDirectory, SourceKind::Ldap];

fn with(field: &str, attributes: &[&str]) -> SourceOptions {
    let attributes = attributes.iter().map(|text| (*text).to_owned()).collect();
    SourceOptions {
        attributes: [(field.to_owned(), attributes)].into(),
        ..SourceOptions::default()
    }
}

#[test]
fn defaults_of_every_kind_are_valid() {
    for kind in KINDS {
        SourceOptions::default().validate(kind).unwrap();
        for row in FIELDS.iter().filter(|row| !row.defaults(kind).is_empty()) {
            with(row.name, row.defaults(kind)).validate(kind).unwrap();
        }
        for row in CLASSES {
            validate_filter(row.default_filter(kind)).unwrap();
        }
    }
}

#[test]
fn invalid_options_are_rejected_with_a_reason() {
    let filters = |class: &str, filter: &str| SourceOptions {
        filters: [(class.to_owned(), filter.to_owned())].into(),
        ..SourceOptions::default()
    };
    let many = vec!["a"; MAX_ATTRIBUTES + 1];
    for (options, expected) in [
        (with("nonsense", &["cn"]), "unknown field \"nonsense\""),
        (with("title", &["a b"]), "title: \"a b\" is not an attribute name"),
        (with("title", &[""]), "is not an attribute name"),
        (with("title", &["cn)(uid=*"]), "is not an attribute name"),
        (with("title", &many), "more than 16 attributes for title"),
        (with("disabled", &["nsAccountLock"]), "is not a rule such as"),
        (with("disabled", &["a&none"]), "is not a rule such as"),
        (with("expires", &["shadowExpire:weeks"]), "followed by a colon and its time format"),
        (with("key", &[]), "the field key needs an attribute"),
        (with("login", &[]), "the field login needs an attribute"),
        (filters("people", "(cn=a)"), "unknown entry class \"people\""),
        (filters("users", "cn=a"), "is not an LDAP filter"),
        (filters("users", "(cn=a)(cn=b)"), "is not an LDAP filter"),
        (filters("users", "(cn=a"), "is not an LDAP filter"),
        (
            SourceOptions { bases: vec!["nowhere".into()], ..SourceOptions::default() },
            "\"nowhere\" is not a distinguished name",
        ),
        (
            SourceOptions { cached_passwords_hours: Some(8_761), ..SourceOptions::default() },
            "cached for at most 8760 hours",
        ),
        (
            SourceOptions { realm: "A B".into(), ..SourceOptions::default() },
            "is not a Kerberos realm",
        ),
    ] {
        let error = options.validate(SourceKind::Ldap).unwrap_err().to_string();
        assert!(error.contains(expected), "{error:?} does not say {expected:?}");
    }
    // An empty filter is valid and maps no groups.
    filters("groups", "").validate(SourceKind::Ldap).unwrap();
}

#[test]
fn overrides_replace_the_defaults() {
    let options = EffectiveOptions::new(SourceKind::Ldap, with("addresses", &["gosaMail"]));
    assert_eq!(options.attributes(Field::Addresses), ["gosaMail"]);
    assert_eq!(options.attributes(Field::Login), ["uid"]);
    let none = EffectiveOptions::new(SourceKind::Ldap, with("addresses", &[]));
    assert!(none.attributes(Field::Addresses).is_empty());
    assert_eq!(none.realm("ex.test."), "EX.TEST");
}

#[test]
fn fields_that_a_node_lacks_are_not_mapped() {
    let now = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
    let before = EffectiveOptions { missing: vec![Feature::PersonDetails], ..now.clone() };
    assert_eq!(now.attributes(Field::Manager), ["manager"]);
    assert!(before.attributes(Field::Manager).is_empty());
    assert_eq!(before.attributes(Field::Mobile), ["mobile"]);
    assert_ne!(now.fingerprint(), before.fingerprint(), "everybody is read again");
}

#[test]
fn rules_identify_disabled_accounts() {
    let entry = |name: &str, value: &str| {
        LdapEntry::new("uid=a,dc=x", [(name.to_owned(), vec![value.as_bytes().to_vec()])])
    };
    for (rule, name, value, disabled) in [
        ("nsAccountLock=TRUE", "nsaccountlock", "true", true),
        ("nsAccountLock=TRUE", "nsaccountlock", "false", false),
        ("nsAccountLock=TRUE", "other", "true", false),
        ("authAuthority~;DisabledUser;", "authAuthority", ";DisabledUser;;Kerberosv5;;a", true),
        ("authAuthority~;DisabledUser;", "authAuthority", ";Kerberosv5;;a", false),
        ("a=*", "a", "x", true),
        ("a=*", "b", "x", false),
        ("userAccountControl&2", "userAccountControl", "514", true),
        ("userAccountControl&2", "userAccountControl", "512", false),
        ("userAccountControl&2", "userAccountControl", "x", false),
    ] {
        let rule = EntryRule::parse(rule).unwrap();
        assert_eq!(rule.matches(&entry(name, value)), disabled, "{rule:?} {value}");
    }
}

#[test]
fn all_time_formats_are_parsed() {
    let entry = LdapEntry::new(
        "uid=a,dc=x",
        [
            ("d", "20000"),
            ("never", "-1"),
            ("f", "133485408000000000"),
            ("g", "20261124161530Z"),
            ("bad", "soon"),
        ]
        .map(|(name, value)| (name.to_owned(), vec![value.as_bytes().to_vec()])),
    );
    for (rules, want) in [
        (&["d:days"][..], Some(20_000 * 86_400_000)),
        (&["never:days"], None),
        (&["f:filetime"], Some(1_704_067_200_000)),
        (&["g"], Some(1_795_536_930_000)),
        (&["bad", "missing:days"], None),
        (&["g", "d:days"], Some(20_000 * 86_400_000)),
    ] {
        assert_eq!(expiry(&entry, rules), want.map(Timestamp), "{rules:?}");
    }
    for text in ["19700101000000Z", "20240229235959Z", "20261124161530Z", "21000301000000Z"] {
        assert_eq!(format_generalized_time(parse_generalized_time(text).unwrap()), text);
    }
    assert_eq!(
        parse_generalized_time("20240229235959.123456Z"),
        parse_generalized_time("20240229235959Z")
    );
    for text in ["", "2024", "20241329235959Z", "2024022923595Z", "20240229235959+0100"] {
        assert!(parse_generalized_time(text).is_none(), "{text}");
    }
}

#[test]
fn keys_are_formatted_as_in_directory_tools() {
    let text = "04030201-0605-0807-090a-0b0c0d0e0f10";
    for kind in KINDS {
        assert_eq!(format_key(kind, &parse_key(kind, text)), text);
    }
    assert_eq!(parse_key(SourceKind::Ldap, text.to_uppercase().as_str())[..4], [4, 3, 2, 1]);
    assert_eq!(parse_key(SourceKind::ActiveDirectory, text)[..4], [1, 2, 3, 4]);
    let unique = "3c9dd8c1-66c411e9-8a2ff1c2-1a2b3c4d";
    assert_eq!(format_key(SourceKind::Ldap, &parse_key(SourceKind::Ldap, unique)), unique);
}

/// If `UPDATE_GUIDE` is set, this test rewrites the tables in the reference.
#[test]
fn reference_tables_match_the_code() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/directory-attributes.md");
    for (marker, kind) in
        [("open-directory", SourceKind::OpenDirectory), ("ldap", SourceKind::Ldap)]
    {
        let (start, end) = (format!("<!-- {marker} -->\n"), format!("<!-- /{marker} -->"));
        let text = std::fs::read_to_string(path).unwrap();
        let (before, rest) = text.split_once(start.as_str()).unwrap();
        let (present, after) = rest.split_once(end.as_str()).unwrap();
        let wanted = format!("\n{}\n", mapping_markdown(kind));
        if std::env::var_os("UPDATE_GUIDE").is_some() {
            std::fs::write(path, format!("{before}{start}{wanted}{end}{after}")).unwrap();
        } else {
            assert!(present == wanted, "{marker}: run this test with UPDATE_GUIDE=1");
        }
    }
}
