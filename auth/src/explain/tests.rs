//! Tests of the explanations for combinations of ticket and keytab.

use kerberos_asn1::{ApOptions, ApReq, Asn1Object, EncryptedData, PrincipalName, Ticket};

use super::*;
use crate::verify::kerberos::token::{GssToken, TicketHeader};

/// Builds an AP-REQ for the given service principal, with dummy ciphertext.
pub(crate) fn ap_req(principal: &str, kvno: u32, etype: i32) -> Vec<u8> {
    let (name, realm) = principal.rsplit_once('@').unwrap();
    let mut parts = name.split('/').map(str::to_owned);
    let mut sname = PrincipalName::new(2, parts.next().unwrap());
    parts.for_each(|part| sname.push(part));
    let data = |kvno| EncryptedData::new(etype, kvno, vec![7; 64]);
    let ticket = Ticket::new(realm.to_owned(), sname, data(Some(kvno)));
    let ap_options = ApOptions::default();
    ApReq { ap_options, ticket, authenticator: data(None), ..ApReq::default() }.build()
}

fn entry(principal: &str, kvno: u32, etype: u16) -> KeytabEntry {
    let (name, realm) = principal.rsplit_once('@').unwrap();
    let name = name.split('/').map(str::to_owned).collect();
    KeytabEntry { name, realm: realm.to_owned(), kvno, etype }
}

#[test]
fn missing_key_is_explained_by_keytab_mismatch() {
    let keytab = [
        entry("imap/mail.example.test@R", 3, 18),
        entry("imap/mail.example.test@R", 4, 18),
        entry("imap/mail.example.test@R", 4, 17),
    ];
    let service_ctx =
        ServiceContext { service_names: &["imap"], host: "mail.example.test", keytab: &keytab };
    let no_key = AuthError::NoKey("no key".into());
    for (principal, kvno, etype, cause) in [
        ("imap/mail.example.test@R", 2, 18, FailureCause::OldTicket),
        ("imap/mail.example.test@R", 5, 18, FailureCause::OldKeytab),
        ("imap/mail.example.test@R", 4, 20, FailureCause::EncryptionType),
        ("imap/mail.example.test@R", 3, 17, FailureCause::EncryptionType),
        ("imap/mail.example.test@R", 4, 23, FailureCause::WeakEncryption),
        ("imap/mail.example.test@R", 4, 18, FailureCause::KeyDoesNotFit),
        ("IMAP/MAIL.example.test@R", 2, 18, FailureCause::OldTicket),
        ("imap/mail.example.test@OTHER", 4, 18, FailureCause::OtherRealm),
        ("imap/mail.example.test@r", 4, 18, FailureCause::RealmLetters),
        ("imap/mx.example.test@R", 4, 18, FailureCause::NameNotInKeytab),
    ] {
        let explanation = ticket(&no_key, Some(&ap_req(principal, kvno, etype)), &service_ctx);
        let (sentence, remedy) = cause.description_and_remedy();
        assert_eq!(explanation.findings[0], sentence, "{principal} {kvno} {etype}");
        assert_eq!(explanation.remedies, [remedy]);
        assert!(explanation.findings[1].contains(&format!("{principal}, key version {kvno}, ")));
        assert!(
            explanation.findings[3].contains("key version 4 aes128"),
            "{:?}",
            explanation.findings
        );
    }
}

#[test]
fn wrong_service_and_wrong_host_are_distinguished() {
    let service_ctx =
        ServiceContext { service_names: &["imap"], host: "mail.example.test", keytab: &[] };
    for (principal, cause) in [
        ("HTTP/mail.example.test@R", FailureCause::OtherService),
        ("imap/mx.example.test@R", FailureCause::OtherHost),
    ] {
        let reason = AuthError::WrongService(principal.into());
        let explanation = ticket(&reason, Some(&ap_req(principal, 1, 18)), &service_ctx);
        assert_eq!(explanation.findings[0], cause.description_and_remedy().0);
        assert!(explanation.findings[1].contains(principal));
        assert!(explanation.findings[2].contains("imap/mail.example.test"));
    }
}

#[test]
fn every_error_has_description_and_remedy() {
    let text = || "x".to_owned();
    for reason in [
        AuthError::WrongPassword,
        AuthError::UnknownUser,
        AuthError::NotMapped(text()),
        AuthError::SidMismatch(text(), text()),
        AuthError::NoPac(text()),
        AuthError::Disabled(text()),
        AuthError::Expired,
        AuthError::PasswordExpired,
        AuthError::OneTimePasswordExpired,
        AuthError::PasswordReported,
        AuthError::OutdatedTicket,
        AuthError::OutdatedCredential,
        AuthError::LockedOut(text()),
        AuthError::NotAvailable(text()),
        AuthError::Malformed(text()),
        AuthError::ClockSkew(text()),
        AuthError::WrongService(text()),
        AuthError::NoKey(text()),
        AuthError::TicketTime(text()),
        AuthError::ChannelBinding,
        AuthError::Replay,
        AuthError::DirectoryDown(text()),
        AuthError::NotAuthorized(text()),
        AuthError::Cancelled,
        AuthError::Busy,
        AuthError::stale_configuration(),
        AuthError::Kerberos(text()),
    ] {
        let explanation = super::reason(&reason);
        assert!(
            explanation.findings[0].ends_with('.') && explanation.remedies[0].ends_with('.'),
            "{reason:?}"
        );
    }
}

#[test]
fn both_ticket_parsers_agree() {
    for (principal, kvno, etype) in
        [("imap/mail.example.test@R", 2, 18), ("ldap/a/b@EXAMPLE.TEST", 4_000_000_000, 23)]
    {
        let bytes = ap_req(principal, kvno, etype);
        let (ours, theirs) = (TicketHeader::parse(&bytes).unwrap(), ticket::parse(&bytes).unwrap());
        assert_eq!(ours.principal(), principal);
        assert_eq!((ours.realm, ours.service), (theirs.realm, theirs.service));
        assert_eq!((ours.etype, ours.kvno), (theirs.etype, theirs.kvno));
    }
}

#[test]
fn malformed_ticket_never_reaches_kerberos_asn1() {
    let mut bytes = ap_req("imap/mail.example.test@R", 2, 18);
    assert_eq!(ticket::prevalidate(&[bytes.as_slice(), b"\xff"].concat()), Some(bytes.as_slice()));
    // An unterminated tag number in the authenticator makes `kerberos_asn1` panic.
    let cipher = bytes.len() - 66;
    bytes[cipher..].fill(0xff);
    assert!(TicketHeader::parse(&bytes).is_some());
    assert_eq!(ticket::prevalidate(&bytes), None);
    // So does a BIT STRING with more than seven unused bits.
    let mut bytes = ap_req("imap/mail.example.test@R", 2, 18);
    let flags = bytes.windows(3).position(|found| found == b"\x03\x05\0").unwrap();
    bytes[flags + 2] = 8;
    assert_eq!(ticket::prevalidate(&bytes), None);
}

#[test]
fn mutated_tickets_never_panic() {
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    let mut random = StdRng::seed_from_u64(7);
    let good = ap_req("imap/mail.example.test@R", 2, 18);
    let service_ctx =
        ServiceContext { service_names: &["imap"], host: "mail.example.test", keytab: &[] };
    let mut explained = 0;
    for _ in 0..20_000 {
        let mut bytes = good.clone();
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = random.random();
        }
        if random.random_bool(0.25) {
            bytes.truncate(random.random_range(0..=bytes.len()));
        }
        let explanation = ticket(&AuthError::NoKey(String::new()), Some(&bytes), &service_ctx);
        explained += usize::from(explanation.findings.len() > 1);
        let _ = GssToken::parse(&bytes);
    }
    assert!(explained > 100, "{explained}");
}

#[test]
fn the_guide_lists_every_cause_by_its_code() {
    let table = causes_markdown();
    let guide = include_str!("../../../docs/reference/sign-in-errors.md");
    assert!(guide.contains(&table), "put this into the guide:\n{table}");
    let mut codes: Vec<_> = FailureCause::ALL.iter().map(|cause| cause.code()).collect();
    codes.sort();
    codes.dedup();
    assert_eq!(codes.len(), FailureCause::ALL.len());
}
