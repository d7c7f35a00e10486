//! Tests of the second factor: session revocation, lockout and exemptions.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Account, AccountId, Actor, key};

use crate::{
    AuthError, Authenticator, Mechanism, ProxyGrant, Service, Step,
    credential::{document_key, fixed},
    fake::{MemoryDirectory, authenticator, origin, user},
};

fn test_actor() -> Actor {
    Actor::System("test".to_owned())
}

struct TotpFixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    account: Account,
    recovery: Vec<String>,
    _folder: tempfile::TempDir,
}

impl TotpFixture {
    /// Creates the user `anna` with TOTP enabled.
    async fn new() -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let account = user("anna", Some(auth.hash_password("correct horse").await));
        fake.put(account.clone());
        let mut anna = Self { fake, auth, account, recovery: Vec::new(), _folder: folder };
        anna.recovery = anna.enable_totp().await.1;
        anna
    }

    /// Returns the code that confirmed the second factor, and the recovery codes.
    async fn enable_totp(&self) -> (String, Vec<String>) {
        self.auth.begin_totp(test_actor(), &self.account, "anna").await.unwrap();
        let code = self.code(0);
        let recovery = self.auth.confirm_totp(test_actor(), self.id(), &code).await.unwrap();
        (code, recovery.unwrap())
    }

    fn id(&self) -> AccountId {
        self.account.id
    }

    fn code(&self, step_offset: i64) -> String {
        self.auth.inner.current_code(self.id(), step_offset).unwrap()
    }

    async fn login(&self, code: &str) -> Result<(), AuthError> {
        let web = origin(Service::Http, true);
        self.auth.verify_web_login("anna", "correct horse", Some(code), &web).await.map(|_| ())
    }
}

async fn plain(auth: &Authenticator, message: &str) -> Result<crate::Identity, AuthError> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(message.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn web_login_always_requires_second_factor() {
    let anna = TotpFixture::new().await;
    anna.fake.set(key::TOTP_APP_PASSWORDS_ONLY, 0);
    let account = Arc::new(anna.account.clone());
    for (mechanism, service, allowed) in [
        (Mechanism::Ntlm, Service::Http, false),
        (Mechanism::ScramSha256, Service::Http, false),
        (Mechanism::Ntlm, Service::Imap, true),
        (Mechanism::Negotiate, Service::Http, true),
    ] {
        let from = origin(service, true);
        let got = anna.auth.inner.admission.admit(account.clone(), mechanism, &from);
        assert_eq!(got.is_ok(), allowed, "{mechanism:?} {service:?}");
    }
    let web = origin(Service::Http, true);
    let got = anna.auth.verify_password("anna", "correct horse", &web).await;
    assert_eq!(got.unwrap_err(), AuthError::SecondFactorWanted);
}

#[tokio::test]
async fn recovery_codes_are_single_use_even_concurrently() {
    let anna = TotpFixture::new().await;
    let [one, other] = [anna.recovery[0].as_str(), anna.recovery[1].as_str()];
    let (a, b) = tokio::join!(anna.login(one), anna.login(other));
    assert_eq!((a, b), (Ok(()), Ok(())));
    assert_eq!(anna.auth.totp(anna.id()).recovery_codes, 8);
    let (a, b) = tokio::join!(anna.login(&anna.recovery[2]), anna.login(&anna.recovery[2]));
    assert_ne!(a.is_ok(), b.is_ok(), "whoever comes second is refused");
    assert_eq!(anna.login(one).await, Err(AuthError::SecondFactorWrong));
    let year = posthouse_cluster::Environment::real().clock.now();
    let year = year.after(Duration::from_secs(366 * 24 * 3_600));
    let marks = |fake: &MemoryDirectory| {
        let all = fake.ephemerals.lock();
        let of = all.iter().filter(|((space, _), _)| space == "totp-recovery-used");
        of.map(|(_, (_, expires))| *expires).collect::<Vec<_>>()
    };
    assert_eq!(marks(&anna.fake).len(), 3);
    assert!(marks(&anna.fake).iter().all(|expires| *expires > year), "as long as the factor");
    anna.auth.remove_totp(test_actor(), anna.id()).await.unwrap();
    assert!(marks(&anna.fake).is_empty());
}

#[tokio::test]
async fn correct_password_does_not_reset_totp_failures() {
    let anna = TotpFixture::new().await;
    let (_, app) =
        anna.auth.create_app_password(test_actor(), anna.id(), "phone", vec![]).await.unwrap();
    for _ in 0..10 {
        assert_eq!(anna.login("000000x").await, Err(AuthError::SecondFactorWrong));
        assert_eq!(anna.login("").await, Err(AuthError::SecondFactorWanted));
        plain(&anna.auth, &format!("\0anna\0{}", app.as_str())).await.unwrap();
    }
    assert_eq!(anna.login(&anna.code(1)).await.unwrap_err().label(), "locked_out");
    // The account itself is not locked.
    plain(&anna.auth, &format!("\0anna\0{}", app.as_str())).await.unwrap();
    anna.auth.unlock("anna").await;
    assert_eq!(anna.login(&anna.code(1)).await, Ok(()));
    // A missing code does not count towards the lockout. Only the last prompt was answered.
    let failures = anna.auth.failures(Some("anna"), 100);
    let code_required = failures.iter().filter(|one| one.reason == AuthError::SecondFactorWanted);
    assert_eq!(code_required.count(), 9);
}

#[tokio::test]
async fn setup_accepts_a_code_as_sign_in_does() {
    let anna = TotpFixture::new().await;
    for separator in [" ", "-", "\u{a0}"] {
        anna.auth.remove_totp(test_actor(), anna.id()).await.unwrap();
        anna.fake.ephemerals.lock().retain(|(space, _), _| space != "totp-used");
        anna.auth.begin_totp(test_actor(), &anna.account, "anna").await.unwrap();
        let mut code = anna.code(0);
        code.insert_str(3, separator);
        let confirmed = anna.auth.confirm_totp(test_actor(), anna.id(), &code).await.unwrap();
        assert!(confirmed.is_some(), "{code:?}");
    }
}

#[tokio::test]
async fn enabling_totp_ends_other_sessions_and_consumes_code() {
    let anna = TotpFixture::new().await;
    anna.auth.remove_totp(test_actor(), anna.id()).await.unwrap();
    let web = origin(Service::Http, true);
    let login = || anna.auth.verify_web_login("anna", "correct horse", None, &web);
    let (this, other) = (login().await.unwrap(), login().await.unwrap());
    let other = anna.auth.create_session(&other, web.address.into()).await.unwrap();
    anna.fake.ephemerals.lock().retain(|(space, _), _| space != "totp-used");
    let (used, _) = anna.enable_totp().await;
    assert!(anna.auth.session(&other, web.address).is_none());
    let here = anna
        .auth
        .create_session(&anna.auth.after_totp_enrolment(this), web.address.into())
        .await
        .unwrap();
    assert!(anna.auth.session(&here, web.address).is_some());
    assert_eq!(anna.login(&used).await, Err(AuthError::SecondFactorWrong));
    assert_eq!(anna.login(&anna.code(1)).await, Ok(()));
}

#[tokio::test]
async fn totp_secret_is_bound_to_its_account() {
    let anna = TotpFixture::new().await;
    let bert = user("bert", None);
    anna.fake.put(bert.clone());
    let key = |id| document_key(id, fixed::TOTP);
    let space = posthouse_directory::DocumentSpace::Credential;
    let copied = anna.fake.documents.lock().get(&(space, key(anna.id()))).cloned().unwrap();
    anna.fake.documents.lock().insert((space, key(bert.id)), copied);
    assert!(anna.auth.totp(bert.id).enabled);
    assert!(anna.auth.inner.current_code(bert.id, 0).is_none());
}

#[tokio::test(start_paused = true)]
async fn proxy_login_depends_only_on_proxy_user_credentials() {
    let anna = TotpFixture::new().await;
    let (fake, auth) = (&anna.fake, &anna.auth);
    let tool = user("tool", Some(auth.hash_password("secret").await));
    fake.put(tool.clone());
    auth.set_proxy(test_actor(), tool.id, Some(&ProxyGrant::default())).await.unwrap();
    let proxied = plain(auth, "anna\0tool\0secret").await.unwrap();
    let open = auth.watch_session(&proxied, &origin(Service::Imap, true));
    assert_eq!(open.check(), Ok(()));
    auth.set_password(test_actor(), &tool, "another secret").await.unwrap();
    assert_eq!(open.check(), Err(crate::SessionEndReason::ProxyRevoked));
    let ended = tokio::time::timeout(Duration::from_secs(3), open.ended()).await;
    assert_eq!(ended, Ok(crate::SessionEndReason::ProxyRevoked), "at once, not with the next look");

    // The proxy user's own second factor still applies.
    auth.begin_totp(test_actor(), &tool, "tool").await.unwrap();
    let code = auth.inner.current_code(tool.id, 0).unwrap();
    auth.confirm_totp(test_actor(), tool.id, &code).await.unwrap().unwrap();
    let refused = plain(auth, "anna\0tool\0another secret").await;
    assert_eq!(refused.unwrap_err(), AuthError::AppPasswordNeeded);
}

#[tokio::test]
async fn app_password_creation_and_revocation_are_audited() {
    let anna = TotpFixture::new().await;
    let made = anna.auth.create_app_password(test_actor(), anna.id(), "phone", vec![]).await;
    anna.auth.revoke_app_password(test_actor(), anna.id(), made.unwrap().0).await.unwrap();
    let audit = anna.fake.audit.lock().clone();
    for line in [
        "created the app password \"phone\" for anna",
        "revoked the app password \"phone\" of anna",
    ] {
        assert!(audit.iter().any(|one| one == line), "{audit:?}");
    }
}
