//! Tests of Kerberos exchanges without a KDC: mechanism availability, and rejection before and by
//! the library. Valid tickets are covered by the lab test (`tests/tests/it/lab/kerberos.rs`).

use std::sync::Arc;

use posthouse_directory::{Actor, Change, key};

use crate::{
    AuthError, Authenticator, Service, Step,
    directory_access::DirectoryAccess,
    explain::tests::ap_req,
    fake::{MemoryDirectory, authenticator, joined_authenticator, origin},
    verify::{
        kerberos::token::tests::{framed_krb5, spnego},
        keytab::parse::tests::file,
    },
};

const KRB5: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const NTLMSSP: &[u8] = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";

async fn with_keytab() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let keytab = file(&[
        ("imap/mail.example.test@R", 2, 18),
        ("imap/mail.example.test@R", 2, 23),
        ("HTTP/mail.example.test@R", 2, 18),
    ]);
    let entries = auth.put_keytab(Actor::System("test".into()), &keytab).await.unwrap();
    assert_eq!(entries, auth.keytab());
    (fake, auth, folder)
}

#[tokio::test]
async fn kerberos_is_offered_only_with_usable_keytab() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (clear, tls) = (origin(Service::Imap, false), origin(Service::Imap, true));
    assert_eq!(auth.offered_mechanisms(&tls), ["PLAIN", "LOGIN"]);
    assert_eq!(auth.offered_mechanisms(&origin(Service::Http, true)), ["Basic"]);
    drop(auth);

    let (fake, auth, _folder) = with_keytab().await;
    assert!(auth.offered_mechanisms(&clear).is_empty());
    assert_eq!(auth.offered_mechanisms(&tls), ["GSSAPI", "GSS-SPNEGO", "PLAIN", "LOGIN"]);
    assert_eq!(
        auth.offered_mechanisms(&origin(Service::Ldap, true)),
        ["GSSAPI", "GSS-SPNEGO", "PLAIN"]
    );
    assert_eq!(auth.offered_mechanisms(&origin(Service::Http, true)), ["Negotiate", "Basic"]);
    assert!(auth.offered_mechanisms(&origin(Service::Http, false)).is_empty());

    let change = Change::PutSecret { name: "keytab".into(), ciphertext: b"not ours".to_vec() };
    fake.change(Actor::System("test".into()), change).await.unwrap();
    for _ in 0..500 {
        if auth.keytab().is_empty() {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert_eq!(auth.offered_mechanisms(&tls), ["PLAIN", "LOGIN"]);
}

#[tokio::test]
async fn keytab_is_unreadable_without_vault_key() {
    let (fake, auth, folder) = with_keytab().await;
    let (foreign_node, _other) = authenticator(fake.clone()).await;
    assert!(foreign_node.keytab().is_empty());
    let stored = fake.secret("keytab").unwrap();
    assert!(!stored.windows(7).any(|w| w == b"example"));
    for entry in std::fs::read_dir(folder.path()).unwrap() {
        let bytes = std::fs::read(entry.unwrap().path()).unwrap();
        assert!(!bytes.windows(7).any(|w| w == b"example"));
    }
    assert_eq!(auth.keytab().len(), 3);
}

#[tokio::test]
async fn joined_node_loads_replicated_keytab_and_secrets() {
    let actor = || Actor::System("test".into());
    let (fake, first, _folder) = with_keytab().await;
    first.put_secret(actor(), "cluster.authority", b"a key").await.unwrap();
    let (second, _other) = joined_authenticator(fake.clone(), &first).await;
    assert_eq!(second.keytab(), first.keytab());
    assert_eq!(second.secret("cluster.authority").unwrap().as_slice(), b"a key");
    assert!(second.secret("cluster.other").is_none());
    assert!(!fake.secret("cluster.authority").unwrap().windows(5).any(|w| w == b"a key"));

    // Later changes are loaded too.
    let newer = file(&[("imap/mail.example.test@R", 3, 18)]);
    let entries = first.put_keytab(actor(), &newer).await.unwrap();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while second.keytab() != entries {
        assert!(std::time::Instant::now() < deadline, "{:?}", second.keytab());
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    let (foreign_node, _third) = authenticator(fake).await;
    assert!(foreign_node.secret("cluster.authority").is_none());
}

#[tokio::test]
async fn invalid_keytab_is_rejected_and_current_one_kept() {
    let (_fake, auth, _folder) = with_keytab().await;
    for bytes in [&b""[..], b"hello", &file(&[("imap/m@R", 1, 23)])] {
        assert!(auth.put_keytab(Actor::System("test".into()), bytes).await.is_err());
    }
    assert_eq!(auth.keytab().len(), 3);
}

/// Each case holds the mechanism, the service, the client's first token and the expected error
/// label.
#[tokio::test]
async fn invalid_tokens_are_rejected() {
    let (_fake, auth, _folder) = with_keytab().await;
    let ap_req = |principal, kvno, etype| {
        framed_krb5(&[b"\x01\x00".as_slice(), &ap_req(principal, kvno, etype)].concat())
    };
    let good = ap_req("imap/mail.example.test@R", 2, 18);
    let ntlm = b"NTLMSSP\0\x01\0\0\0".to_vec();
    for (mechanism, service, token, label) in [
        ("GSSAPI", Service::Imap, b"".to_vec(), "malformed"),
        ("GSSAPI", Service::Imap, b"\x60\x02\x06\x00".to_vec(), "malformed"),
        ("GSSAPI", Service::Imap, vec![0x60; 70_000], "malformed"),
        ("GSSAPI", Service::Imap, spnego(&[KRB5], Some(&good)), "malformed"),
        ("GSSAPI", Service::Imap, framed_krb5(b"\x01\x00"), "malformed"),
        ("GSSAPI", Service::Imap, framed_krb5(b"\x02\x00"), "malformed"),
        ("GSSAPI", Service::Imap, ap_req("HTTP/mail.example.test@R", 2, 18), "wrong_service"),
        ("GSSAPI", Service::Imap, ap_req("imap/other.example.test@R", 2, 18), "wrong_service"),
        ("GSSAPI", Service::Imap, ap_req("imap@R", 2, 18), "wrong_service"),
        ("GSSAPI", Service::Imap, ap_req("imap/mail.example.test@R", 3, 18), "no_key"),
        ("GSSAPI", Service::Imap, ap_req("imap/mail.example.test@R", 2, 23), "no_key"),
        ("GSSAPI", Service::Imap, ap_req("imap/mail.example.test@X", 2, 18), "no_key"),
        ("GSSAPI", Service::Imap, good.clone(), "no_key"), // The ticket has dummy ciphertext.
        ("GSS-SPNEGO", Service::Imap, spnego(&[KRB5], Some(&good)), "no_key"),
        ("GSS-SPNEGO", Service::Imap, spnego(&[NTLMSSP], Some(&ntlm)), "not_available"),
        ("GSS-SPNEGO", Service::Imap, ntlm.clone(), "not_available"),
        ("GSS-SPNEGO", Service::Imap, spnego(&[b"\x2a\x03"], None), "not_available"),
        ("Negotiate", Service::Http, ntlm.clone(), "not_available"),
        ("Negotiate", Service::Http, spnego(&[KRB5], Some(&good)), "wrong_service"),
    ] {
        let mut exchange = auth.start(mechanism, origin(service, true)).unwrap();
        let got = exchange.step(&token).await;
        let Step::Failed(reason) = got else {
            panic!("{mechanism} {}: {got:?}", token.escape_ascii())
        };
        assert_eq!(reason.label(), label, "{mechanism}: {reason}");
        assert!(!auth.failures(None, 1)[0].remedies.is_empty());
        // A finished exchange rejects further messages.
        assert!(matches!(exchange.step(&token).await, Step::Failed(AuthError::Malformed(_))));
    }
}

/// The tickets have dummy ciphertext, so one for an accepted service name fails with `no_key`.
#[tokio::test]
async fn sieve_tickets_are_accepted_only_by_managesieve() {
    let (_fake, auth, _folder) = with_keytab().await;
    let imap = origin(Service::Imap, true);
    let managesieve = crate::LoginOrigin { is_managesieve: true, ..imap.clone() };
    for (origin, principal, label) in [
        (&managesieve, "sieve/mail.example.test@R", "no_key"),
        (&managesieve, "imap/mail.example.test@R", "no_key"),
        (&managesieve, "sieve/other.example.test@R", "wrong_service"),
        (&managesieve, "HTTP/mail.example.test@R", "wrong_service"),
        (&imap, "sieve/mail.example.test@R", "wrong_service"),
    ] {
        let token = framed_krb5(&[b"\x01\x00".as_slice(), &ap_req(principal, 2, 18)].concat());
        let mut exchange = auth.start("GSSAPI", origin.clone()).unwrap();
        let Step::Failed(reason) = exchange.step(&token).await else { panic!("{principal}") };
        assert_eq!(reason.label(), label, "{principal}: {reason}");
    }
}

/// A client that offers Kerberos without an optimistic ticket is asked for one, once.
#[tokio::test]
async fn spnego_selects_kerberos_when_client_prefers_ntlm() {
    let (_fake, auth, _folder) = with_keytab().await;
    let token = spnego(&[NTLMSSP, KRB5], Some(b"NTLMSSP\0\x01\0\0\0"));
    let mut exchange = auth.start("GSS-SPNEGO", origin(Service::Imap, true)).unwrap();
    let Step::Challenge(response) = exchange.step(&token).await else { panic!("no challenge") };
    assert!(response.windows(KRB5.len()).any(|w| w == KRB5), "{response:02x?}");
    assert!(matches!(exchange.step(&token).await, Step::Failed(_)));
}

#[tokio::test]
async fn mutated_tokens_never_authenticate_or_crash() {
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    let (_fake, auth, _folder) = with_keytab().await;
    let mut random = StdRng::seed_from_u64(19);
    let ap_req = ap_req("imap/mail.example.test@R", 2, 18);
    let good = framed_krb5(&[b"\x01\x00".as_slice(), &ap_req].concat());
    let seeds = [spnego(&[KRB5], Some(&good)), good];
    for round in 0..1_500 {
        let mut bytes = seeds[round % seeds.len()].clone();
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = random.random();
        }
        let mut exchange = auth.start("GSS-SPNEGO", origin(Service::Imap, true)).unwrap();
        let got = exchange.step(&bytes).await;
        assert!(!matches!(got, Step::Done { .. }), "{got:?}");
    }
}

#[tokio::test]
async fn kerberos_requires_tls() {
    let (fake, auth, _folder) = with_keytab().await;
    // The exemption for devices that submit mail covers only passwords.
    fake.texts.lock().insert(key::SMTP_PLAINTEXT_AUTH_NETWORKS, "192.0.2.0/24".to_owned());
    for service in [Service::Imap, Service::Pop3, Service::Submission, Service::Ldap] {
        for mechanism in ["GSSAPI", "GSS-SPNEGO"] {
            for tls in [false, true] {
                let (from, case) = (origin(service, tls), (mechanism, service, tls));
                assert_eq!(auth.offered_mechanisms(&from).contains(&mechanism), tls, "{case:?}");
                let refusal = auth.start(mechanism, from).err().map(|error| error.label());
                assert_eq!(refusal, (!tls).then_some("not_available"), "{case:?}");
            }
        }
    }
}

/// Replaces the last occurrence of `from` with `to`.
fn altered(bytes: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let at = bytes.windows(from.len()).rposition(|window| window == from).unwrap();
    [&bytes[..at], to, &bytes[at + from.len()..]].concat()
}

#[tokio::test]
async fn precheck_rejects_user_to_user_and_weak_session_keys() {
    let (fake, auth, _folder) = with_keytab().await;
    let good = ap_req("imap/mail.example.test@R", 2, 18);
    let user_to_user = altered(&good, b"\x03\x05\0\0\0\0\0", b"\x03\x05\0\x40\0\0\0");
    let etype = |number| [0xa0, 3, 2, 1, number];
    let with_session = |number| altered(&good, &etype(18), &etype(number));
    for (what, ap_req, rc4, label) in [
        ("good but for its encryption", good.clone(), false, "no_key"),
        ("user-to-user", user_to_user, false, "kerberos"),
        ("RC4 session key", with_session(23), false, "weak_encryption"),
        ("RC4 session key, allowed", with_session(23), true, "no_key"),
        ("DES session key", with_session(3), true, "weak_encryption"),
        ("no authenticator", altered(&good, b"\xa4", b"\xa5"), false, "malformed"),
    ] {
        fake.set(key::KERBEROS_RC4, rc4.into());
        auth.inner.reload_kerberos().await;
        let token = framed_krb5(&[b"\x01\x00".as_slice(), &ap_req].concat());
        let mut exchange = auth.start("GSSAPI", origin(Service::Imap, true)).unwrap();
        let got = exchange.step(&token).await;
        let Step::Failed(reason) = got else { panic!("{what}: {got:?}") };
        assert_eq!(reason.label(), label, "{what}: {reason}");
    }
    assert!(auth.keytab().iter().any(|entry| entry.contains("RC4")));
}
