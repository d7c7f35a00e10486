//! Tests of the second factor: session revocation, lockout and exemptions.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Account, AccountId, Actor, key};

use crate::{
    Authenticator, Mechanism, ProxyGrant, Reason, Service, Step,
    credential::{document_key, fixed},
    fake::{Fake, authenticator, origin, user},
};

fn test() -> Actor {
    Actor::System("test".to_owned())
}

struct Anna {
    fake: Arc<Fake>,
    auth: Authenticator,
    account: Account,
    recovery: Vec<String>,
    _folder: tempfile::TempDir,
}

impl Anna {
    /// Creates the user `anna` with TOTP enabled.
    async fn new() -> Self {
        let fake = Fake::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let account = user("anna", Some(auth.hash_password("correct horse").await));
        fake.put(account.clone());
        let mut anna = Self { fake, auth, account, recovery: Vec::new(), _folder: folder };
        anna.recovery = anna.turn_on().await;
        anna
    }

    async fn turn_on(&self) -> Vec<String> {
        self.auth.begin_totp(test(), &self.account, "anna").await.unwrap();
        let code = self.code(0);
        self.auth.confirm_totp(test(), self.id(), &code).await.unwrap().unwrap()
    }

    fn id(&self) -> AccountId {
        self.account.id
    }

    fn code(&self, off: i64) -> String {
        self.auth.inner.code_now(self.id(), off).unwrap()
    }

    async fn sign_on(&self, code: &str) -> Result<(), Reason> {
        let web = origin(Service::Http, true);
        self.auth.web_password("anna", "correct horse", Some(code), &web).await.map(|_| ())
    }
}

async fn plain(auth: &Authenticator, message: &str) -> Result<crate::Identity, Reason> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(message.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn a_page_session_is_never_begun_with_the_password_alone_whatever_the_setting() {
    let anna = Anna::new().await;
    anna.fake.set(key::TOTP_APP_PASSWORDS_ONLY, 0);
    let account = Arc::new(anna.account.clone());
    for (mechanism, service, allowed) in [
        (Mechanism::Ntlm, Service::Http, false),
        (Mechanism::ScramSha256, Service::Http, false),
        (Mechanism::Ntlm, Service::Imap, true),
        (Mechanism::Negotiate, Service::Http, true),
    ] {
        let from = origin(service, true);
        let got = anna.auth.inner.admission.identity(account.clone(), mechanism, &from);
        assert_eq!(got.is_ok(), allowed, "{mechanism:?} {service:?}");
    }
    let web = origin(Service::Http, true);
    let got = anna.auth.password("anna", "correct horse", &web).await;
    assert_eq!(got.unwrap_err(), Reason::SecondFactorWanted);
}

#[tokio::test]
async fn recovery_codes_work_once_for_good_also_when_two_are_used_at_the_same_time() {
    let anna = Anna::new().await;
    let [one, other] = [anna.recovery[0].as_str(), anna.recovery[1].as_str()];
    let (a, b) = tokio::join!(anna.sign_on(one), anna.sign_on(other));
    assert_eq!((a, b), (Ok(()), Ok(())));
    assert_eq!(anna.auth.totp(anna.id()).recovery_codes, 8);
    let (a, b) = tokio::join!(anna.sign_on(&anna.recovery[2]), anna.sign_on(&anna.recovery[2]));
    assert_ne!(a.is_ok(), b.is_ok(), "whoever comes second is refused");
    assert_eq!(anna.sign_on(one).await, Err(Reason::SecondFactorWrong));
    let year = posthouse_cluster::Environment::real().clock.now();
    let year = year.after(Duration::from_secs(366 * 24 * 3_600));
    let marks = |fake: &Fake| {
        let all = fake.ephemerals.lock();
        let of = all.iter().filter(|((space, _), _)| space == "totp-recovery-used");
        of.map(|(_, (_, expires))| *expires).collect::<Vec<_>>()
    };
    assert_eq!(marks(&anna.fake).len(), 3);
    assert!(marks(&anna.fake).iter().all(|expires| *expires > year), "as long as the factor");
    anna.auth.remove_totp(test(), anna.id()).await.unwrap();
    assert!(marks(&anna.fake).is_empty());
}

#[tokio::test]
async fn a_right_password_between_wrong_codes_forgets_none_of_them() {
    let anna = Anna::new().await;
    let (_, app) = anna.auth.make_app_password(test(), anna.id(), "phone", vec![]).await.unwrap();
    for _ in 0..10 {
        assert_eq!(anna.sign_on("000000x").await, Err(Reason::SecondFactorWrong));
        assert_eq!(anna.sign_on("").await, Err(Reason::SecondFactorWanted));
        plain(&anna.auth, &format!("\0anna\0{}", app.as_str())).await.unwrap();
    }
    assert_eq!(anna.sign_on(&anna.code(1)).await.unwrap_err().label(), "locked_out");
    // The account itself is not locked.
    plain(&anna.auth, &format!("\0anna\0{}", app.as_str())).await.unwrap();
    anna.auth.unlock("anna").await;
    assert_eq!(anna.sign_on(&anna.code(1)).await, Ok(()));
    // A missing code is recorded as a failure but does not count towards the lockout.
    let failures = anna.auth.failures(Some("anna"), 100);
    let wanted = failures.iter().filter(|one| one.reason == Reason::SecondFactorWanted);
    assert_eq!(wanted.count(), 10);
}

#[tokio::test]
async fn turning_it_on_ends_the_other_sessions_and_uses_the_code_up() {
    let anna = Anna::new().await;
    anna.auth.remove_totp(test(), anna.id()).await.unwrap();
    let web = origin(Service::Http, true);
    let sign_on = || anna.auth.web_password("anna", "correct horse", None, &web);
    let (this, other) = (sign_on().await.unwrap(), sign_on().await.unwrap());
    let other = anna.auth.create_session(&other, web.address.into()).await.unwrap();
    anna.fake.ephemerals.lock().retain(|(space, _), _| space != "totp-used");
    anna.turn_on().await;
    assert!(anna.auth.session(&other, web.address).is_none());
    let here = anna.auth.create_session(&anna.auth.go_on(this), web.address.into()).await.unwrap();
    assert!(anna.auth.session(&here, web.address).is_some());
    assert_eq!(anna.sign_on(&anna.code(0)).await, Err(Reason::SecondFactorWrong));
    assert_eq!(anna.sign_on(&anna.code(1)).await, Ok(()));
}

#[tokio::test]
async fn a_secret_of_one_account_is_of_no_use_in_another() {
    let anna = Anna::new().await;
    let bert = user("bert", None);
    anna.fake.put(bert.clone());
    let key = |id| document_key(id, fixed::TOTP);
    let space = posthouse_directory::Space::Credential;
    let copied = anna.fake.documents.lock().get(&(space, key(anna.id()))).cloned().unwrap();
    anna.fake.documents.lock().insert((space, key(bert.id)), copied);
    assert!(anna.auth.totp(bert.id).on);
    assert!(anna.auth.inner.code_now(bert.id, 0).is_none());
}

#[tokio::test]
async fn who_acts_as_somebody_needs_no_second_factor_of_theirs_and_goes_with_its_own_password() {
    let anna = Anna::new().await;
    let (fake, auth) = (&anna.fake, &anna.auth);
    let tool = user("tool", Some(auth.hash_password("secret").await));
    fake.put(tool.clone());
    auth.set_proxy(test(), tool.id, Some(&ProxyGrant::default())).await.unwrap();
    let acting = plain(auth, "anna\0tool\0secret").await.unwrap();
    let open = auth.watch(&acting, &origin(Service::Imap, true));
    assert_eq!(open.check(), Ok(()));
    auth.set_password(test(), &tool, "another secret").await.unwrap();
    assert_eq!(open.check(), Err(crate::Ended::ProxyRevoked));
    let ended = tokio::time::timeout(Duration::from_secs(3), open.ended()).await;
    assert_eq!(ended, Ok(crate::Ended::ProxyRevoked), "at once, not with the next look");

    // The proxy user's own second factor still applies.
    auth.begin_totp(test(), &tool, "tool").await.unwrap();
    let code = auth.inner.code_now(tool.id, 0).unwrap();
    auth.confirm_totp(test(), tool.id, &code).await.unwrap().unwrap();
    let refused = plain(auth, "anna\0tool\0another secret").await;
    assert_eq!(refused.unwrap_err(), Reason::AppPasswordNeeded);
}

#[tokio::test]
async fn the_audit_log_says_whose_application_password_was_made_and_taken_back() {
    let anna = Anna::new().await;
    let made = anna.auth.make_app_password(test(), anna.id(), "phone", vec![]).await;
    anna.auth.revoke_app_password(test(), anna.id(), made.unwrap().0).await.unwrap();
    let audit = anna.fake.audit.lock().clone();
    for line in [
        "made the application password \"phone\" of anna",
        "took back the application password \"phone\" of anna",
    ] {
        assert!(audit.iter().any(|one| one == line), "{audit:?}");
    }
}
