//! Tests of CA-issued and registered client certificates.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use posthouse_directory::{
    AccountState, Actor, DocumentSpace, PasswordSet, Rights, SourceAccess, SourceAttributes,
    SourceId, SourcePassword, key, new_id,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, OtherNameValue, SanType,
};
use rustls_pki_types::CertificateDer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    AuthError, Authenticator, ClientChain, LoginOrigin, Registrar, Service, Step, TlsSessionInfo,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, mapped, origin, user},
};

const ADMIN: Registrar = Registrar::Administrator;

struct TestCa(CertifiedIssuer<'static, KeyPair>);

impl TestCa {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, params: CertificateParams) -> CertificateDer<'static> {
        let key = KeyPair::generate().unwrap();
        params.signed_by(&key, &self.0).unwrap().der().clone()
    }
}

/// Returns a list that revokes the serial number 2 and expires at the start of `year`.
fn revocation_list(ca: &TestCa, year: i32) -> Vec<u8> {
    let this_update = rcgen::date_time_ymd(2000, 1, 1);
    let revoked = rcgen::RevokedCertParams {
        serial_number: 2.into(),
        revocation_time: this_update,
        reason_code: None,
        invalidity_date: None,
    };
    let params = rcgen::CertificateRevocationListParams {
        this_update,
        next_update: rcgen::date_time_ymd(year, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    params.signed_by(&ca.0).unwrap().der().to_vec()
}

/// A web server on the loopback interface that answers every request with `body`.
#[derive(Default)]
struct ListServer {
    body: parking_lot::Mutex<Vec<u8>>,
    requests: AtomicUsize,
}

impl ListServer {
    /// Returns the server and its URL.
    async fn start() -> (Arc<Self>, String) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/ca.crl", listener.local_addr().unwrap());
        let server = Arc::new(Self::default());
        let shared = server.clone();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                shared.requests.fetch_add(1, SeqCst);
                let body = shared.body.lock().clone();
                let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
                stream.write_all(&[head.as_bytes(), &body].concat()).await.unwrap();
            }
        });
        (server, url)
    }
}

#[tokio::test]
async fn certificate_needs_a_current_list_of_its_ca_that_does_not_revoke_it() {
    let (fake, auth, _folder, ca) = setup().await;
    let (server, url) = ListServer::start().await;
    let issue = |ca: &TestCa, serial: u64| {
        let mut params = params_with_names(vec![address("anna@example.test")]);
        params.serial_number = Some(serial.into());
        // The first URL is unusable, because no directory is connected.
        let uris = vec!["ldap:///CN=ca,DC=ad?certificateRevocationList".to_owned(), url.clone()];
        params.crl_distribution_points = vec![rcgen::CrlDistributionPoint { uris }];
        ca.issue(params)
    };
    let (good, revoked) = (issue(&ca, 1), issue(&ca, 2));
    let outcome =
        async |certificate| login(&auth, certificate, "").await.unwrap_or_else(|it| it.to_string());
    let (unusable, is_revoked) = ("none of its revocation lists is usable", "has revoked it");
    for (what, list, for_valid, for_revoked) in [
        ("no list", b"<html>".to_vec(), unusable, unusable),
        ("of another CA", revocation_list(&TestCa::new(), 3000), unusable, unusable),
        ("expired", revocation_list(&ca, 2001), unusable, unusable),
        ("current", revocation_list(&ca, 3000), "anna", is_revoked),
        ("no list, after a current one", Vec::new(), "anna", is_revoked),
    ] {
        *server.body.lock() = list;
        auth.inner.certificates.revocation_lists.expire();
        let outcomes = (outcome(&good).await, outcome(&revoked).await);
        assert!(outcomes.0.contains(for_valid), "{what}: {outcomes:?}");
        assert!(outcomes.1.contains(for_revoked), "{what}: {outcomes:?}");
        assert_eq!(server.requests.swap(0, SeqCst), 1, "{what}");
    }

    let (anna, own) = (fake.login("anna").unwrap().id, issue(&TestCa::new(), 2));
    for certificate in [&own, &revoked] {
        auth.register_certificate(Actor::Account(anna), anna, certificate, "", ADMIN)
            .await
            .unwrap();
    }
    auth.inner.certificates.revocation_lists.expire();
    assert_eq!((outcome(&own).await.as_str(), server.requests.load(SeqCst)), ("anna", 0));
    assert!(outcome(&revoked).await.contains(is_revoked), "registration does not override the CA");
}

#[tokio::test]
async fn mail_certificate_is_checked_only_with_a_trusted_ca() {
    use crate::RevocationStatus::{NotRevoked, Revoked, Unchecked};
    let (fake, auth, _folder, ca) = setup().await;
    let (server, url) = ListServer::start().await;
    *server.body.lock() = revocation_list(&ca, 3000);
    let issue = |ca: &TestCa, serial: u64, uri: &str| {
        let mut params = params_with_names(vec![address("anna@example.test")]);
        params.serial_number = Some(serial.into());
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::EmailProtection];
        params.crl_distribution_points =
            vec![rcgen::CrlDistributionPoint { uris: vec![uri.to_owned()] }];
        ca.issue(params)
    };
    for (certificate, expected, requests) in [
        (issue(&TestCa::new(), 2, &url), Unchecked, 0),
        (issue(&ca, 2, "ldap:///CN=ca,DC=ad"), Unchecked, 0),
        (issue(&ca, 1, &url), NotRevoked, 1),
        (issue(&ca, 2, &url), Revoked, 1),
    ] {
        assert_eq!(auth.revocation_status(&[certificate]).await, expected);
        assert_eq!(server.requests.load(SeqCst), requests);
    }
    let (anna, revoked) = (fake.login("anna").unwrap().id, issue(&ca, 2, &url));
    auth.register_certificate(Actor::Account(anna), anna, &revoked, "", ADMIN).await.unwrap();
    let refused = login(&auth, &revoked, "").await.unwrap_err().to_string();
    assert!(refused.contains("has revoked it"), "{refused}");
}

#[tokio::test]
async fn omitting_the_intermediate_does_not_evade_revocation() {
    let (fake, auth, _folder, root) = setup().await;
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "Issuing CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let issuer = CertifiedIssuer::signed_by(params, KeyPair::generate().unwrap(), &root.0);
    let (issuer, (server, url)) = (TestCa(issuer.unwrap()), ListServer::start().await);
    *server.body.lock() = revocation_list(&issuer, 3000);
    let mut params = params_with_names(vec![address("anna@example.test")]);
    params.crl_distribution_points = vec![rcgen::CrlDistributionPoint { uris: vec![url] }];
    let (leaf, anna) = (issuer.issue(params), fake.login("anna").unwrap().id);
    auth.register_certificate(Actor::Account(anna), anna, &leaf, "", ADMIN).await.unwrap();
    assert!(login(&auth, &leaf, "").await.is_ok(), "the issuer is not known yet");

    let certificate = ClientChain::new(&[leaf.clone(), issuer.0.der().clone()]);
    let tls = TlsSessionInfo { certificate, ..TlsSessionInfo::default() };
    let mut exchange = auth.start("EXTERNAL", origin(Service::Imap, false).with_tls(tls)).unwrap();
    assert!(matches!(exchange.step(b"").await, Step::Done { .. }));
    let refusal = login(&auth, &leaf, "").await.unwrap_err().to_string();
    assert!(refusal.contains("no longer leads to a trusted CA"), "{refusal}");
}

#[tokio::test]
async fn new_directory_password_ends_only_the_users_own_registrations() {
    let (fake, auth, _folder, ca) = setup().await;
    let (anna, other_ca) = (fake.login("anna").unwrap().id, TestCa::new());
    let mut cases = Vec::new();
    for (issuer, registrar, expected) in [
        (&other_ca, Registrar::Owner, Some(AuthError::OutdatedCredential)),
        (&other_ca, ADMIN, None),
        (&ca, Registrar::Owner, None),
    ] {
        let leaf = issuer.issue(params_with_names(vec![address("anna@example.test")]));
        auth.register_certificate(Actor::Account(anna), anna, &leaf, "", registrar).await.unwrap();
        assert!(login(&auth, &leaf, "").await.is_ok());
        cases.push((leaf, expected));
    }
    let set = PasswordSet::MustChange;
    let password = Some(SourcePassword { set, changes: 1, noticed: None, replaced: None });
    let access = SourceAccess { password, ..SourceAccess::default() };
    let attributes = SourceAttributes { access, ..SourceAttributes::default() };
    fake.change(Actor::Account(anna), attributes.set(anna)).await.unwrap();
    for (leaf, expected) in cases {
        assert_eq!(login(&auth, &leaf, "").await.err(), expected);
    }
}

fn params_with_names(names: Vec<SanType>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.subject_alt_names = names;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

fn upn(name: &str) -> SanType {
    let oid = vec![1, 3, 6, 1, 4, 1, 311, 20, 2, 3];
    SanType::OtherName((oid, OtherNameValue::Utf8String(name.to_owned())))
}

fn address(name: &str) -> SanType {
    SanType::Rfc822Name(name.try_into().unwrap())
}

fn origin_with_certificate(certificate: Option<&CertificateDer<'static>>) -> LoginOrigin {
    let chain = certificate.and_then(|der| ClientChain::new(std::slice::from_ref(der)));
    let tls_info = TlsSessionInfo { certificate: chain, ..TlsSessionInfo::default() };
    origin(Service::Imap, false).with_tls(tls_info)
}

async fn login(
    auth: &Authenticator,
    certificate: &CertificateDer<'static>,
    authzid: &str,
) -> Result<String, AuthError> {
    let mut exchange = auth.start("EXTERNAL", origin_with_certificate(Some(certificate)))?;
    match exchange.step(authzid.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity.account.name.clone()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("a challenge"),
    }
}

async fn setup() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, TestCa) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let ca = TestCa::new();
    fake.set(key::CLIENT_CERTIFICATES, 1);
    fake.texts.lock().insert(key::CLIENT_CAS, ca.0.pem());
    auth.inner.certificates.apply_settings();
    for name in ["anna", "bert"] {
        let mut account = user(name, None);
        if let posthouse_directory::AccountKind::User(user) = &mut account.kind {
            user.login_names.push(format!("{name}@example.test"));
            user.rights = if name == "bert" { Rights::Full } else { Rights::None };
        }
        fake.put(account);
    }
    fake.put(mapped("alice", SourceId(new_id()), "alice@AD.EXAMPLE.TEST"));
    (fake, auth, folder, ca)
}

#[tokio::test]
async fn ca_issued_certificate_authenticates_named_user() {
    let (fake, auth, _folder, ca) = setup().await;
    let mut gone = user("gone", None);
    gone.state = AccountState::Disabled("left".to_owned());
    fake.put(gone);
    let mut server = params_with_names(vec![address("anna@example.test")]);
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let mut no_usage = params_with_names(vec![address("anna@example.test")]);
    no_usage.extended_key_usages = vec![];
    let mut mail = params_with_names(vec![address("anna@example.test")]);
    mail.extended_key_usages = vec![ExtendedKeyUsagePurpose::EmailProtection];
    let mut old = params_with_names(vec![address("anna@example.test")]);
    (old.not_before, old.not_after) =
        (rcgen::date_time_ymd(2001, 1, 1), rcgen::date_time_ymd(2002, 1, 1));
    let dns = SanType::DnsName("anna".try_into().unwrap());
    for (what, params, expected) in [
        ("address", params_with_names(vec![address("anna@example.test")]), Ok("anna")),
        ("UPN that is a login name", params_with_names(vec![upn("bert@example.test")]), Ok("bert")),
        (
            "UPN that is a principal",
            params_with_names(vec![upn("alice@AD.EXAMPLE.TEST")]),
            Ok("alice"),
        ),
        (
            "both",
            params_with_names(vec![upn("anna@example.test"), address("anna@example.test")]),
            Ok("anna"),
        ),
        (
            "and one unknown",
            params_with_names(vec![upn("x@y"), address("anna@example.test")]),
            Ok("anna"),
        ),
        (
            "two people",
            params_with_names(vec![upn("anna@example.test"), upn("bert@example.test")]),
            Err("certificate"),
        ),
        ("nobody of ours", params_with_names(vec![address("x@y.test")]), Err("not_mapped")),
        ("a host", params_with_names(vec![dns]), Err("not_mapped")),
        ("no name", params_with_names(vec![]), Err("not_mapped")),
        ("for servers", server, Err("certificate")),
        ("for mail", mail, Err("certificate")),
        ("for nothing in particular", no_usage, Err("certificate")),
        ("expired", old, Err("certificate")),
        ("disabled", params_with_names(vec![upn("gone")]), Err("disabled")),
    ] {
        let got = login(&auth, &ca.issue(params), "").await;
        assert_eq!(got.as_deref().map_err(AuthError::label), expected, "{what}");
    }
    let forged = TestCa::new().issue(params_with_names(vec![address("anna@example.test")]));
    assert_eq!(login(&auth, &forged, "").await.unwrap_err().label(), "certificate");
    assert!(!auth.failures(None, 1)[0].remedies.is_empty());
    let anna = ca.issue(params_with_names(vec![address("anna@example.test")]));
    assert_eq!(login(&auth, &anna, "anna").await.as_deref(), Ok("anna"));
    for authzid in ["bert", "a\0b"] {
        assert!(login(&auth, &anna, authzid).await.is_err(), "{authzid}");
    }
    // Bytes that are not a certificate are also rejected.
    let junk = CertificateDer::from(vec![0x30, 0x82, 0xff, 0xff]);
    assert!(login(&auth, &junk, "").await.is_err());

    fake.texts.lock().remove(&key::CLIENT_CAS);
    auth.inner.certificates.apply_settings();
    assert_eq!(login(&auth, &anna, "").await.unwrap_err().label(), "certificate");
}

#[tokio::test]
async fn registered_certificate_needs_no_ca_and_can_be_removed() {
    let (fake, auth, _folder, _) = setup().await;
    fake.texts.lock().remove(&key::CLIENT_CAS);
    auth.inner.certificates.apply_settings();
    let key = KeyPair::generate().unwrap();
    let own = CertificateParams::default().self_signed(&key).unwrap();
    let der = own.der().clone();
    assert!(login(&auth, &der, "").await.is_err());
    let anna = auth.inner.directory.login("anna").unwrap().id;
    let actor = || Actor::System("test".into());
    let id = auth
        .register_certificate(actor(), anna, own.pem().as_bytes(), "scanner", ADMIN)
        .await
        .unwrap();
    assert_eq!(login(&auth, &der, "").await.as_deref(), Ok("anna"));
    let (listed, stored) = auth.certificates(anna).remove(0);
    assert_eq!((listed, stored.label.as_str()), (id, "scanner"));
    assert_eq!(stored.fingerprint().len(), 32 * 3 - 1);
    assert!(stored.ends.is_some_and(|ends| ends > stored.registered));

    let bert = auth.inner.directory.login("bert").unwrap().id;
    assert!(
        auth.register_certificate(actor(), bert, &der, "", ADMIN).await.is_err(),
        "it is anna's"
    );
    assert!(auth.register_certificate(actor(), anna, b"hello", "", ADMIN).await.is_err());
    let mut old = CertificateParams::default();
    (old.not_before, old.not_after) =
        (rcgen::date_time_ymd(2001, 1, 1), rcgen::date_time_ymd(2002, 1, 1));
    let old = old.self_signed(&key).unwrap();
    auth.register_certificate(actor(), bert, old.der(), "", ADMIN).await.unwrap();
    assert_eq!(login(&auth, old.der(), "").await.unwrap_err().label(), "certificate");

    assert!(!auth.remove_certificate(actor(), bert, id).await.unwrap());
    assert!(auth.remove_certificate(actor(), anna, id).await.unwrap());
    assert!(login(&auth, &der, "").await.is_err(), "at once");
}

#[tokio::test]
async fn certificate_of_another_user_cannot_be_registered() {
    use Registrar::{Administrator, Owner};
    let (_fake, auth, _folder, ca) = setup().await;
    let bert = auth.inner.directory.login("bert").unwrap().id;
    let annas = ca.issue(params_with_names(vec![address("anna@example.test")]));
    let (anna_too, own) = (address("anna@example.test"), || upn("bert@example.test"));
    for (what, names, by, accepted) in [
        ("anna's", vec![address("anna@example.test")], Owner, false),
        ("anna's", vec![address("anna@example.test")], Administrator, false),
        ("both of them", vec![own(), anna_too.clone()], Owner, false),
        ("both of them", vec![own(), anna_too], Administrator, false),
        ("alice of the directory", vec![upn("alice@AD.EXAMPLE.TEST")], Owner, false),
        ("nobody", vec![], Owner, false),
        ("nobody of ours", vec![address("x@y.test")], Owner, false),
        ("nobody", vec![], Administrator, true),
        ("his own", vec![own()], Owner, true),
        ("his own", vec![own()], Administrator, true),
    ] {
        let certificate = ca.issue(params_with_names(names));
        let actor = Actor::Account(bert);
        let registered = auth.register_certificate(actor, bert, &certificate, "", by).await;
        assert_eq!(registered.is_ok(), accepted, "{what} by {by:?}: {registered:?}");
    }
    let _ = auth.register_certificate(Actor::Account(bert), bert, &annas, "", Owner).await;
    assert_eq!(login(&auth, &annas, "").await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn certificate_registered_for_two_accounts_is_rejected() {
    let (fake, auth, _folder, _) = setup().await;
    let own = CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap();
    let [anna, bert] = ["anna", "bert"].map(|name| auth.inner.directory.login(name).unwrap().id);
    let actor = || Actor::System("test".into());
    let id = auth.register_certificate(actor(), anna, own.der(), "", ADMIN).await.unwrap();
    assert_eq!(login(&auth, own.der(), "").await.as_deref(), Ok("anna"));
    // This simulates concurrent registration on two nodes.
    let key = |account| crate::credential::document_key(account, id);
    let copy = {
        let mut documents = fake.documents.lock();
        let text = documents[&(DocumentSpace::Credential, key(anna))].clone();
        documents.insert((DocumentSpace::Credential, key(bert)), text);
        key(bert)
    };
    auth.inner.certificates.invalidate_registry();
    assert_eq!(login(&auth, own.der(), "").await.unwrap_err().label(), "certificate");
    assert!(auth.register_certificate(actor(), bert, own.der(), "", ADMIN).await.is_err());
    fake.documents.lock().remove(&(DocumentSpace::Credential, copy));
    auth.inner.certificates.invalidate_registry();
    assert_eq!(login(&auth, own.der(), "").await.as_deref(), Ok("anna"));
}

#[test]
fn cas_are_reloaded_only_when_setting_changes() {
    let mut configured = super::ConfiguredCas::default();
    let pem = TestCa::new().0.pem();
    for (text, rebuilt, usable) in [
        ("", false, false),
        (pem.as_str(), true, true),
        (pem.trim(), false, true),
        ("nonsense", true, false),
        ("nonsense", false, false),
        ("", true, false),
    ] {
        assert_eq!(
            (configured.update(text), configured.verifier.is_some()),
            (rebuilt, usable),
            "{text}"
        );
    }
}

#[tokio::test]
async fn cas_are_added_and_removed_individually() {
    let (_fake, auth, _folder, first) = setup().await;
    let actor = || Actor::System("test".into());
    let second = TestCa::new();
    let anna = second.issue(params_with_names(vec![address("anna@example.test")]));
    assert!(login(&auth, &anna, "").await.is_err());
    let apply = || auth.inner.certificates.apply_settings();
    for _ in 0..2 {
        // Text outside the PEM blocks is ignored.
        let file = format!("Bag Attributes\n{}", second.0.pem());
        auth.trust_cas(actor(), &file).await.unwrap();
        apply();
        assert_eq!(auth.trusted_cas().len(), 2, "one is not trusted twice");
    }
    assert_eq!(login(&auth, &anna, "").await.as_deref(), Ok("anna"));
    let end_entity = CertificateParams::default().self_signed(&KeyPair::generate().unwrap());
    for wrong in ["", "nonsense", &end_entity.unwrap().pem()] {
        assert!(auth.trust_cas(actor(), wrong).await.is_err(), "{wrong}");
    }
    let of = |ca: &TestCa| super::registry::Fingerprint::from_der(ca.0.der()).to_hex();
    assert!(auth.distrust_ca(actor(), &of(&second)).await.unwrap());
    apply();
    assert!(!auth.distrust_ca(actor(), &of(&second)).await.unwrap());
    assert!(login(&auth, &anna, "").await.is_err());
    let left = auth.trusted_cas();
    assert_eq!(left.iter().map(|one| one.fingerprint.clone()).collect::<Vec<_>>(), [of(&first)]);
    assert!(left[0].not_after > 0);
}

#[tokio::test]
async fn external_is_offered_only_if_enabled_and_certificate_presented() {
    let (fake, auth, _folder, ca) = setup().await;
    let anna = ca.issue(params_with_names(vec![address("anna@example.test")]));
    let offered = |origin: &LoginOrigin| auth.offered_mechanisms(origin).contains(&"EXTERNAL");
    assert!(offered(&origin_with_certificate(Some(&anna))));
    assert!(!offered(&origin_with_certificate(None)));
    assert!(!offered(&origin(Service::Imap, false)));
    fake.set(key::CLIENT_CERTIFICATES, 0);
    assert!(!offered(&origin_with_certificate(Some(&anna))));
    assert!(login(&auth, &anna, "").await.is_err());
}
