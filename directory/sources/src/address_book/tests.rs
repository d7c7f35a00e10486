use posthouse_directory::{Certificates, SourceKind};
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose as Purpose, KeyPair, KeyUsagePurpose};

use super::*;
use crate::options::{OptionsError, SourceOptions};

fn overrides(fields: &[(&str, &[&str])]) -> SourceOptions {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let attributes = fields.iter().map(|(field, list)| ((*field).to_owned(), names(list)));
    SourceOptions { attributes: attributes.collect(), ..SourceOptions::default() }
}

fn map(kind: SourceKind, fields: &[(&str, &[&str])], values: &[(&str, &str)]) -> Person {
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), vec![Vec::from(*value)]));
    person(&LdapEntry::new("cn=a", values), &EffectiveOptions::new(kind, overrides(fields)))
}

fn numbers(person: &Person) -> Vec<(NumberKind, &str)> {
    person.details.numbers.iter().map(|(kind, number)| (*kind, number.as_str())).collect()
}

const WINDOWS_USER: &[(&str, &str)] = &[
    ("telephoneNumber", "030 1"),
    ("otherTelephone", "030 2"),
    ("ipPhone", "214"),
    ("otherMobile", "0171 1"),
    ("homePhone", "030 8"),
    ("otherHomePhone", "030 9"),
    ("streetAddress", "Weg 1\r\nHof"),
    ("l", "Berlin"),
    ("co", "Germany"),
    ("c", "DE"),
];

#[test]
fn further_numbers_and_address_parts_are_mapped_by_default() {
    let person = map(SourceKind::ActiveDirectory, &[], WINDOWS_USER);
    assert_eq!((&*person.phone, &*person.mobile), ("030 1", ""));
    assert_eq!(
        numbers(&person),
        [
            (NumberKind::Extension, "214"),
            (NumberKind::Business, "030 2"),
            (NumberKind::Mobile, "0171 1"),
            (NumberKind::Home, "030 9")
        ]
    );
    let address = &person.details.address;
    assert_eq!(
        [&address.street, &address.city, &address.country_code],
        ["Weg 1\nHof", "Berlin", "DE"]
    );
    assert_eq!(person.postal_address, "Weg 1\nHof\nBerlin\nGermany");

    for kind in [SourceKind::OpenDirectory, SourceKind::Ldap] {
        let person = map(kind, &[], &[("telephoneNumber", "030 1"), ("telephoneNumber", "030 2")]);
        assert_eq!(numbers(&person), [(NumberKind::Business, "030 2")], "{kind:?}");
    }
}

#[test]
fn an_emptied_field_also_withholds_its_further_values() {
    let fields: &[(&str, &[&str])] = &[("home_phone", &[]), ("country", &[])];
    let person = map(SourceKind::ActiveDirectory, fields, WINDOWS_USER);
    assert!(numbers(&person).iter().all(|(kind, _)| *kind != NumberKind::Home));
    assert_eq!((&*person.home_phone, &*person.details.address.country_code), ("", ""));
}

#[test]
fn extra_attributes_are_mapped_without_password_hashes() {
    let values =
        [("employeeNumber", "7"), ("info", "{SSHA}c2VjcmV0"), ("info", "{x} "), ("o", "x")];
    let fields: &[(&str, &[&str])] = &[("extra_attributes", &["employeeNumber", "info", "url"])];
    let expected = [("employeeNumber", "7"), ("info", "{x}")].map(|(a, b)| (a.into(), b.into()));
    assert_eq!(map(SourceKind::Ldap, fields, &values).details.attributes, expected);
}

#[test]
fn secrets_cannot_be_mapped_into_the_address_book() {
    let check = |field, name| overrides(&[(field, &[name])]).validate(SourceKind::Ldap);
    for name in [
        "userPassword",
        "unicodePwd",
        "sambaNTPassword",
        "ipaNTHash",
        "krbPrincipalKey",
        "krb5Key",
        "ms-Mcs-AdmPwd",
        "supplementalCredentials",
        "userPKCS12",
        "authAuthority",
        "oathSecret",
    ] {
        for field in ["extra_attributes", "title", "display_name", "certificates", "photo"] {
            let refusal = check(field, name);
            assert!(matches!(refusal, Err(OptionsError::Secret { .. })), "{field}: {name}");
        }
    }
    for (field, name) in [("extra_attributes", "secretary"), ("principals", "authAuthority")] {
        assert_eq!(check(field, name), Ok(()), "{field}: {name}");
    }
}

#[test]
fn only_valid_mail_certificates_are_kept_with_the_best_first() {
    let key = KeyPair::generate().unwrap();
    let issue = |purpose, usage, year| {
        let mut params = CertificateParams::default();
        params.extended_key_usages = vec![purpose];
        params.key_usages = vec![usage];
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        params.self_signed(&key).unwrap().der().to_vec()
    };
    let encrypting = |year| issue(Purpose::EmailProtection, KeyUsagePurpose::KeyAgreement, year);
    let signing = issue(Purpose::EmailProtection, KeyUsagePurpose::DigitalSignature, 2400);
    let logon = issue(Purpose::ClientAuth, KeyUsagePurpose::KeyAgreement, 2400);
    let (older, newer, expired) = (encrypting(2200), encrypting(2300), encrypting(2020));
    let values = vec![signing.clone(), logon, older.clone(), expired, vec![0x30], newer.clone()];
    let entry = LdapEntry::new("cn=a", [("userCertificate;binary".to_owned(), values)]);
    let expected = Certificates::new([newer, older, signing]);
    for kind in [SourceKind::ActiveDirectory, SourceKind::OpenDirectory, SourceKind::Ldap] {
        let person = person(&entry, &EffectiveOptions::new(kind, SourceOptions::default()));
        assert_eq!(person.details.certificates, expected, "{kind:?}");
    }
}
