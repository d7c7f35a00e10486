//! Tests of CA-issued and registered client certificates.

use std::sync::Arc;

use posthouse_directory::{Actor, Rights, SourceId, Space, State, fresh_id, key};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, OtherNameValue, SanType,
};
use rustls_pki_types::CertificateDer;

use crate::{
    Authenticator, ClientChain, Origin, Reason, Registrar, Service, Step, TlsFacts,
    fake::{Fake, authenticator, mapped, origin, user},
};

const ADMIN: Registrar = Registrar::Administrator;

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, params: CertificateParams) -> CertificateDer<'static> {
        let key = KeyPair::generate().unwrap();
        params.signed_by(&key, &self.0).unwrap().der().clone()
    }
}

fn naming(names: Vec<SanType>) -> CertificateParams {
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

fn showing(certificate: Option<&CertificateDer<'static>>) -> Origin {
    let chain = certificate.and_then(|der| ClientChain::new(std::slice::from_ref(der)));
    let facts = TlsFacts { certificate: chain, ..TlsFacts::default() };
    origin(Service::Imap, false).under_tls(facts)
}

async fn sign_on(
    auth: &Authenticator,
    certificate: &CertificateDer<'static>,
    authzid: &str,
) -> Result<String, Reason> {
    let mut exchange = auth.start("EXTERNAL", showing(Some(certificate)))?;
    match exchange.step(authzid.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity.account.name.clone()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("a challenge"),
    }
}

async fn asking() -> (Arc<Fake>, Authenticator, tempfile::TempDir, Authority) {
    let fake = Fake::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let authority = Authority::new();
    fake.set(key::CLIENT_CERTIFICATES, 1);
    fake.texts.lock().insert(key::CLIENT_AUTHORITIES, authority.0.pem());
    auth.inner.certificates.follow();
    for name in ["anna", "bert"] {
        let mut account = user(name, None);
        if let posthouse_directory::Kind::User(user) = &mut account.kind {
            user.login_names.push(format!("{name}@example.test"));
            user.rights = if name == "bert" { Rights::Full } else { Rights::None };
        }
        fake.put(account);
    }
    fake.put(mapped("alice", SourceId(fresh_id()), "alice@AD.EXAMPLE.TEST"));
    (fake, auth, folder, authority)
}

#[tokio::test]
async fn a_certificate_of_an_authority_signs_on_whom_it_names() {
    let (fake, auth, _folder, authority) = asking().await;
    let mut gone = user("gone", None);
    gone.state = State::Disabled("left".to_owned());
    fake.put(gone);
    let mut server = naming(vec![address("anna@example.test")]);
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let mut unsaid = naming(vec![address("anna@example.test")]);
    unsaid.extended_key_usages = vec![];
    let mut mail = naming(vec![address("anna@example.test")]);
    mail.extended_key_usages = vec![ExtendedKeyUsagePurpose::EmailProtection];
    let mut old = naming(vec![address("anna@example.test")]);
    (old.not_before, old.not_after) =
        (rcgen::date_time_ymd(2001, 1, 1), rcgen::date_time_ymd(2002, 1, 1));
    let dns = SanType::DnsName("anna".try_into().unwrap());
    for (what, params, expected) in [
        ("address", naming(vec![address("anna@example.test")]), Ok("anna")),
        ("UPN that is a login name", naming(vec![upn("bert@example.test")]), Ok("bert")),
        ("UPN that is a principal", naming(vec![upn("alice@AD.EXAMPLE.TEST")]), Ok("alice")),
        ("both", naming(vec![upn("anna@example.test"), address("anna@example.test")]), Ok("anna")),
        ("and one unknown", naming(vec![upn("x@y"), address("anna@example.test")]), Ok("anna")),
        (
            "two people",
            naming(vec![upn("anna@example.test"), upn("bert@example.test")]),
            Err("certificate"),
        ),
        ("nobody of ours", naming(vec![address("x@y.test")]), Err("not_mapped")),
        ("a host", naming(vec![dns]), Err("not_mapped")),
        ("no name", naming(vec![]), Err("not_mapped")),
        ("for servers", server, Err("certificate")),
        ("for mail", mail, Err("certificate")),
        ("for nothing in particular", unsaid, Err("certificate")),
        ("expired", old, Err("certificate")),
        ("disabled", naming(vec![upn("gone")]), Err("disabled")),
    ] {
        let got = sign_on(&auth, &authority.issue(params), "").await;
        assert_eq!(got.as_deref().map_err(Reason::label), expected, "{what}");
    }
    let forged = Authority::new().issue(naming(vec![address("anna@example.test")]));
    assert_eq!(sign_on(&auth, &forged, "").await.unwrap_err().label(), "certificate");
    assert!(!auth.failures(None, 1)[0].remedies.is_empty());
    let anna = authority.issue(naming(vec![address("anna@example.test")]));
    assert_eq!(sign_on(&auth, &anna, "anna").await.as_deref(), Ok("anna"));
    for authzid in ["bert", "a\0b"] {
        assert!(sign_on(&auth, &anna, authzid).await.is_err(), "{authzid}");
    }
    // Bytes that are not a certificate are also rejected.
    let junk = CertificateDer::from(vec![0x30, 0x82, 0xff, 0xff]);
    assert!(sign_on(&auth, &junk, "").await.is_err());

    fake.texts.lock().remove(&key::CLIENT_AUTHORITIES);
    auth.inner.certificates.follow();
    assert_eq!(sign_on(&auth, &anna, "").await.unwrap_err().label(), "certificate");
}

#[tokio::test]
async fn a_registered_certificate_needs_no_authority_and_ends_when_it_is_taken_back() {
    let (fake, auth, _folder, _) = asking().await;
    fake.texts.lock().remove(&key::CLIENT_AUTHORITIES);
    auth.inner.certificates.follow();
    let key = KeyPair::generate().unwrap();
    let own = CertificateParams::default().self_signed(&key).unwrap();
    let der = own.der().clone();
    assert!(sign_on(&auth, &der, "").await.is_err());
    let anna = auth.inner.people.login("anna").unwrap().id;
    let actor = || Actor::System("test".into());
    let id = auth
        .register_certificate(actor(), anna, own.pem().as_bytes(), "scanner", ADMIN)
        .await
        .unwrap();
    assert_eq!(sign_on(&auth, &der, "").await.as_deref(), Ok("anna"));
    let (listed, kept) = auth.certificates(anna).remove(0);
    assert_eq!((listed, kept.label.as_str()), (id, "scanner"));
    assert_eq!(kept.fingerprint().len(), 32 * 3 - 1);
    assert!(kept.ends.is_some_and(|ends| ends > kept.registered));

    let bert = auth.inner.people.login("bert").unwrap().id;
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
    assert_eq!(sign_on(&auth, old.der(), "").await.unwrap_err().label(), "certificate");

    assert!(!auth.remove_certificate(actor(), bert, id).await.unwrap());
    assert!(auth.remove_certificate(actor(), anna, id).await.unwrap());
    assert!(sign_on(&auth, &der, "").await.is_err(), "at once");
}

#[tokio::test]
async fn nobody_registers_the_certificate_of_somebody_else() {
    use Registrar::{Administrator, Owner};
    let (_fake, auth, _folder, authority) = asking().await;
    let bert = auth.inner.people.login("bert").unwrap().id;
    let annas = authority.issue(naming(vec![address("anna@example.test")]));
    let (anna_too, own) = (address("anna@example.test"), || upn("bert@example.test"));
    for (what, names, by, taken) in [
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
        let certificate = authority.issue(naming(names));
        let actor = Actor::Account(bert);
        let registered = auth.register_certificate(actor, bert, &certificate, "", by).await;
        assert_eq!(registered.is_ok(), taken, "{what} by {by:?}: {registered:?}");
    }
    let _ = auth.register_certificate(Actor::Account(bert), bert, &annas, "", Owner).await;
    assert_eq!(sign_on(&auth, &annas, "").await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn a_certificate_that_two_accounts_have_is_nobodys() {
    let (fake, auth, _folder, _) = asking().await;
    let own = CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap();
    let [anna, bert] = ["anna", "bert"].map(|name| auth.inner.people.login(name).unwrap().id);
    let actor = || Actor::System("test".into());
    let id = auth.register_certificate(actor(), anna, own.der(), "", ADMIN).await.unwrap();
    assert_eq!(sign_on(&auth, own.der(), "").await.as_deref(), Ok("anna"));
    // This simulates concurrent registration on two nodes.
    let key = |account| crate::credential::document_key(account, id);
    let copy = {
        let mut documents = fake.documents.lock();
        let text = documents[&(Space::Credential, key(anna))].clone();
        documents.insert((Space::Credential, key(bert)), text);
        key(bert)
    };
    auth.inner.certificates.forget();
    assert_eq!(sign_on(&auth, own.der(), "").await.unwrap_err().label(), "certificate");
    assert!(auth.register_certificate(actor(), bert, own.der(), "", ADMIN).await.is_err());
    fake.documents.lock().remove(&(Space::Credential, copy));
    auth.inner.certificates.forget();
    assert_eq!(sign_on(&auth, own.der(), "").await.as_deref(), Ok("anna"));
}

#[test]
fn authorities_are_read_when_the_setting_changed_and_not_before() {
    let mut configured = super::Configured::default();
    let pem = Authority::new().0.pem();
    for (text, anew, usable) in [
        ("", false, false),
        (pem.as_str(), true, true),
        (pem.trim(), false, true),
        ("nonsense", true, false),
        ("nonsense", false, false),
        ("", true, false),
    ] {
        assert_eq!((configured.follow(text), configured.made.is_some()), (anew, usable), "{text}");
    }
}

#[tokio::test]
async fn authorities_are_believed_and_forgotten_one_by_one() {
    let (_fake, auth, _folder, first) = asking().await;
    let actor = || Actor::System("test".into());
    let second = Authority::new();
    let anna = second.issue(naming(vec![address("anna@example.test")]));
    assert!(sign_on(&auth, &anna, "").await.is_err());
    let apply = || auth.inner.certificates.follow();
    for _ in 0..2 {
        // Text outside the PEM blocks is ignored.
        let file = format!("Bag Attributes\n{}", second.0.pem());
        auth.trust_authorities(actor(), &file).await.unwrap();
        apply();
        assert_eq!(auth.authorities().len(), 2, "one is not trusted twice");
    }
    assert_eq!(sign_on(&auth, &anna, "").await.as_deref(), Ok("anna"));
    let somebody = CertificateParams::default().self_signed(&KeyPair::generate().unwrap());
    for wrong in ["", "nonsense", &somebody.unwrap().pem()] {
        assert!(auth.trust_authorities(actor(), wrong).await.is_err(), "{wrong}");
    }
    let of =
        |authority: &Authority| super::registry::Fingerprint::of(authority.0.der()).hexadecimal();
    assert!(auth.distrust_authority(actor(), &of(&second)).await.unwrap());
    apply();
    assert!(!auth.distrust_authority(actor(), &of(&second)).await.unwrap());
    assert!(sign_on(&auth, &anna, "").await.is_err());
    let left = auth.authorities();
    assert_eq!(left.iter().map(|one| one.fingerprint.clone()).collect::<Vec<_>>(), [of(&first)]);
    assert!(left[0].ends > 0);
}

#[tokio::test]
async fn external_is_offered_to_who_shows_a_certificate_while_it_is_asked_for() {
    let (fake, auth, _folder, authority) = asking().await;
    let anna = authority.issue(naming(vec![address("anna@example.test")]));
    let offered = |origin: &Origin| auth.offered(origin).contains(&"EXTERNAL");
    assert!(offered(&showing(Some(&anna))));
    assert!(!offered(&showing(None)));
    assert!(!offered(&origin(Service::Imap, false)));
    fake.set(key::CLIENT_CERTIFICATES, 0);
    assert!(!offered(&showing(Some(&anna))));
    assert!(sign_on(&auth, &anna, "").await.is_err());
}
