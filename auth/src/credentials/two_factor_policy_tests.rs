//! Tests that the two-factor policy covers every way of signing in.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, Document, new_id};

use crate::{
    AuthError, Authenticator, DeviceKind, Identity, MECHANISMS, Mechanism, PendingLogin,
    SecondStep, Service, SessionEndReason, TwoFactorPolicy, TwoFactorScope,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, origin, user},
};

const PASSWORD: &str = "correct horse";
const PAST: Timestamp = Timestamp(1);

fn actor() -> Actor {
    Actor::System("test".to_owned())
}

struct Fixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    anna: Arc<Account>,
    _folder: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let anna = user("anna", Some(auth.hash_password(PASSWORD).await));
        fake.put(anna.clone());
        Self { fake, auth, anna: Arc::new(anna), _folder: folder }
    }

    async fn require(&self, scope: TwoFactorScope, from: Timestamp, allow_kerberos: bool) {
        let policy = TwoFactorPolicy { allow_kerberos, ..TwoFactorPolicy::default() };
        let change = Change::put(TwoFactorPolicy::KEY, &policy.with_scopes(&[scope], from));
        self.fake.change(actor(), change).await.unwrap();
    }

    async fn login(&self, password: &str, service: Service) -> Result<Identity, AuthError> {
        self.auth.verify_password("anna", password, &origin(service, true)).await
    }

    /// Returns whether a verified credential gives access, including a web session.
    async fn gives_access(&self, mechanism: Mechanism, service: Service) -> bool {
        let origin = origin(service, true);
        match self.auth.inner.admission.admit(self.anna.clone(), mechanism, &origin) {
            Ok(identity) if service == Service::Http => {
                let session = self.auth.create_session(&identity, origin.address.into()).await;
                // Basic authenticates a request without a session.
                session.is_ok() || mechanism == Mechanism::Basic
            }
            result => result.is_ok(),
        }
    }
}

#[tokio::test]
async fn no_mechanism_admits_a_single_factor() {
    let fixture = Fixture::new().await;
    let advertised = MECHANISMS.iter().map(|spec| (spec.mechanism, spec.services));
    let others = [(Mechanism::Password, Service::ALL), (Mechanism::OpenId, &[Service::Http][..])];
    let logins: Vec<_> = advertised
        .chain(others)
        .flat_map(|(mechanism, services)| services.iter().map(move |service| (mechanism, *service)))
        .collect();
    let tomorrow = fixture.auth.inner.now().after(Duration::from_secs(86_400));
    for (from, allow_kerberos) in [(tomorrow, false), (PAST, false), (PAST, true)] {
        fixture.require(TwoFactorScope::Everyone, from, allow_kerberos).await;
        for (mechanism, service) in logins.iter().copied() {
            let is_ticket = matches!(
                mechanism,
                Mechanism::Gssapi | Mechanism::GssSpnego | Mechanism::Negotiate
            );
            let expected = from == tomorrow
                || mechanism == Mechanism::External
                || (allow_kerberos && is_ticket && service != Service::Http);
            let actual = fixture.gives_access(mechanism, service).await;
            assert_eq!(actual, expected, "{mechanism:?} {service:?} {from:?} {allow_kerberos}");
        }
    }
}

#[tokio::test]
async fn enrolled_factor_applies_to_every_browser_login_without_a_policy() {
    use Mechanism::{External, Gssapi, Negotiate, Ntlm, OpenId, Password};
    let fixture = Fixture::new().await;
    let (auth, anna) = (&fixture.auth, &fixture.anna);
    let browser_logins = [Password, Negotiate, Ntlm, External, OpenId];
    for mechanism in browser_logins {
        assert!(fixture.gives_access(mechanism, Service::Http).await, "{mechanism:?}");
    }
    auth.begin_totp(actor(), anna, "anna").await.unwrap();
    let code = auth.inner.current_code(anna.id, 0).unwrap();
    auth.confirm_totp(actor(), anna.id, &code).await.unwrap().unwrap();
    for mechanism in browser_logins {
        assert!(!fixture.gives_access(mechanism, Service::Http).await, "{mechanism:?}");
    }
    for (mechanism, service) in
        [(Gssapi, Service::Imap), (Negotiate, Service::Dav), (External, Service::Imap)]
    {
        assert!(fixture.gives_access(mechanism, service).await, "{mechanism:?} {service:?}");
    }
    let web = origin(Service::Http, true);
    for (is_multi_factor, step) in [(false, Some(SecondStep::Code)), (true, None)] {
        let login =
            auth.inner.admission.admit_federated(anna.clone(), OpenId, &web, is_multi_factor);
        assert_eq!(auth.missing_step(&login.unwrap()), step);
    }
}

#[tokio::test]
async fn open_sessions_end_with_the_grace_period_but_app_passwords_continue() {
    let fixture = Fixture::new().await;
    let (auth, address) = (&fixture.auth, IpAddr::from([192, 0, 2, 1]));
    let created = auth.create_app_password(actor(), fixture.anna.id, "phone", Vec::new()).await;
    let app_password = created.unwrap().1;
    let web = fixture.login(PASSWORD, Service::Http).await.unwrap();
    let token = auth.create_session(&web, address.into()).await.unwrap();
    let imap = fixture.login(PASSWORD, Service::Imap).await.unwrap();
    let watch = auth.watch_session(&imap, &origin(Service::Imap, true));

    let group = AccountId(new_id());
    fixture.require(TwoFactorScope::Administrators, PAST, false).await;
    assert!(auth.session(&token, address).is_some());
    fixture.require(TwoFactorScope::Group(group.0), PAST, false).await;
    assert!(auth.session(&token, address).is_some() && watch.check().is_ok());

    fixture.fake.disabled_groups.lock().insert(fixture.anna.id, vec![group]);
    assert!(auth.session(&token, address).is_none());
    assert_eq!(watch.check(), Err(SessionEndReason::SecondFactorRequired));
    assert_eq!(
        fixture.login(PASSWORD, Service::Imap).await.err(),
        Some(AuthError::AppPasswordNeeded)
    );
    assert!(fixture.login(&app_password, Service::Imap).await.is_ok());
}

#[tokio::test]
async fn ticket_is_completed_by_a_code_that_works_once() {
    let fixture = Fixture::new().await;
    let (auth, anna, web) = (&fixture.auth, &fixture.anna, origin(Service::Http, true));
    auth.begin_totp(actor(), anna, "anna").await.unwrap();
    let code = |offset| auth.inner.current_code(anna.id, offset).unwrap();
    auth.confirm_totp(actor(), anna.id, &code(0)).await.unwrap().unwrap();

    let identity = auth.inner.admission.admit(anna.clone(), Mechanism::Negotiate, &web).unwrap();
    assert_eq!(auth.missing_step(&identity), Some(SecondStep::Code));
    let token = auth.suspend_login(&PendingLogin { identity, device: DeviceKind::Public });
    assert!(auth.session(&token, web.address).is_none());
    let resume = || auth.resume_login(&token, &web).unwrap().identity;
    let next = code(1);
    let complete = auth.complete_login(resume(), &next, &web).await.unwrap();
    assert_eq!(auth.missing_step(&complete), None);
    let replayed = auth.complete_login(resume(), &next, &web).await;
    assert_eq!(replayed.err(), Some(AuthError::SecondFactorWrong));
    assert_eq!(auth.failures(None, 1)[0].reason, AuthError::SecondFactorWrong);

    auth.sign_out(actor(), anna.id).await.unwrap();
    assert!(auth.resume_login(&token, &web).is_none());
}

#[tokio::test]
async fn unreadable_policy_applies_to_everyone() {
    let fixture = Fixture::new().await;
    let key = (TwoFactorPolicy::SPACE, TwoFactorPolicy::KEY.as_bytes().to_vec());
    fixture.fake.documents.lock().insert(key, "{".into());
    assert!(!fixture.gives_access(Mechanism::Plain, Service::Imap).await);
}

#[test]
fn edit_never_postpones_a_requirement() {
    use TwoFactorScope::{Administrators, Everyone};
    let deadlines = |policy: &TwoFactorPolicy| {
        Vec::from_iter(policy.requirements.iter().map(|one| one.enforced_from.0))
    };
    let first = TwoFactorPolicy::default().with_scopes(&[Administrators], Timestamp(10));
    let second = first.with_scopes(&[Everyone, Administrators], Timestamp(20));
    assert_eq!(deadlines(&second), [20, 10]);
    assert_eq!(deadlines(&second.with_scopes(&[Everyone], Timestamp(15))), [15]);
}
