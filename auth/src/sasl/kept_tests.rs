//! Tests of derived credentials and cached verifiers: their owner, source password and lifetime.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use posthouse_directory::{
    Account, Actor, DomainId, Kind, SourceId, SourceKind, SourceSpec, SourceTls, Space, fresh_id,
    key,
};

use super::password::refused;
use crate::{
    Authenticator, ProxyGrant, Reason, Service, Step,
    credential::{document_key, fixed},
    fake::{Fake, authenticator, mapped, origin, user},
    prove::password::{Unproven, text::Password},
    remember::verifiers::context,
};

fn test() -> Actor {
    Actor::System("test".to_owned())
}

async fn until(mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !done() {
        assert!(Instant::now() < deadline, "it did not happen");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn plain(auth: &Authenticator, message: String) -> Result<crate::Identity, Reason> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(message.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn keys_are_derived_from_the_accounts_own_password_alone() {
    let fake = Fake::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.texts.lock().insert(key::SCRAM, "always".to_owned());
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    let [anna, tool] = ["anna", "tool"].map(|name| (name, user(name, None)));
    for (name, account) in [&anna, &tool] {
        let verifier = auth.hash_password(&format!("of {name}")).await;
        let user = posthouse_directory::User { password: Some(verifier), ..Default::default() };
        fake.put(Account { kind: Kind::User(user), ..account.clone() });
    }
    let (anna, tool) = (anna.1.id, tool.1.id);
    auth.set_proxy(test(), tool, Some(&ProxyGrant::default())).await.unwrap();
    let (_, app) = auth.make_app_password(test(), anna, "phone", vec![]).await.unwrap();
    let kept = |id| {
        let documents = fake.documents.lock();
        let has = |what| documents.contains_key(&(Space::Credential, document_key(id, what)));
        (has(fixed::SCRAM_SHA_256), has(fixed::NT_HASH))
    };
    plain(&auth, format!("\0anna\0{}", app.as_str())).await.unwrap();
    plain(&auth, "anna\0tool\0of tool".to_owned()).await.unwrap();
    // Once this login's backfill has completed, that of the earlier logins has too.
    plain(&auth, "\0tool\0of tool".to_owned()).await.unwrap();
    until(|| kept(tool) == (true, true)).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(kept(anna), (false, false), "neither of the two is anna's password");
    plain(&auth, "\0anna\0of anna".to_owned()).await.unwrap();
    until(|| kept(anna) == (true, true)).await;

    // The NT hash becomes invalid with the password, however the password was changed.
    let account = auth.inner.people.account(anna).unwrap();
    assert!(crate::prove::ntlm::hash_of(&auth.inner, &account).is_some());
    let mut changed = (*account).clone();
    if let Kind::User(user) = &mut changed.kind {
        user.password = Some(auth.hash_password("another").await);
    }
    assert!(crate::prove::ntlm::hash_of(&auth.inner, &changed).is_none());
}

#[tokio::test]
async fn acting_as_somebody_forgets_none_of_their_failures() {
    let fake = Fake::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let verifier = auth.hash_password("secret").await;
    for name in ["anna", "tool"] {
        fake.put(user(name, Some(verifier.clone())));
    }
    let tool = auth.inner.people.login("tool").unwrap().id;
    auth.set_proxy(test(), tool, Some(&ProxyGrant::default())).await.unwrap();
    for _ in 0..3 {
        assert!(plain(&auth, "\0anna\0wrong".to_owned()).await.is_err());
        plain(&auth, "anna\0tool\0secret".to_owned()).await.unwrap();
    }
    let got = plain(&auth, "\0anna\0secret".to_owned()).await.unwrap_err();
    assert_eq!(got.label(), "locked_out");
    // The proxy user's own failures are reset.
    for _ in 0..3 {
        for _ in 0..2 {
            assert!(plain(&auth, "\0tool\0wrong".to_owned()).await.is_err());
        }
        plain(&auth, "\0tool\0secret".to_owned()).await.unwrap();
    }
}

#[tokio::test]
async fn a_changed_password_goes_on_where_it_was_changed_only() {
    let fake = Fake::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.put(user("anna", Some(auth.hash_password("correct horse").await)));
    let web = origin(Service::Http, true);
    let identity = auth.password("anna", "correct horse", &web).await.unwrap();
    let old = auth.create_session(&identity, web.address.into()).await.unwrap();
    let renewed = auth.renew_password("anna", "correct horse", "battery staple", None, &web).await;
    let identity = renewed.unwrap();
    let new = auth.create_session(&identity, web.address.into()).await.unwrap();
    assert!(auth.session(&old, web.address).is_none());
    assert!(auth.session(&new, web.address).is_some());
    assert!(auth.password("anna", "battery staple", &web).await.is_ok());
}

/// A mapped user with a cached verifier whose directory is unreachable.
struct Away {
    fake: Arc<Fake>,
    auth: Authenticator,
    anna: Account,
    password: Password,
    source: SourceId,
    _folder: tempfile::TempDir,
}

impl Away {
    /// Creates a source whose only controller refuses connections.
    async fn new(kind: SourceKind, ca: &str) -> Self {
        let fake = Fake::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let source = SourceId(fresh_id());
        let spec = SourceSpec {
            id: source,
            name: "away".to_owned(),
            kind,
            domain: DomainId(fresh_id()),
            directory_domain: "ad.example.test".to_owned(),
            controllers: vec![closed.to_string()],
            tls: SourceTls::Ldaps,
            ca: ca.to_owned(),
            bind_name: String::new(),
            bind_secret: Vec::new(),
            base: String::new(),
            user_filter: String::new(),
            removal_threshold_percent: 10,
            enabled: true,
            watermark: None,
            problem: String::new(),
        };
        fake.sources.lock().push(Arc::new(spec));
        let anna = mapped("anna", source, "anna@AD.EXAMPLE.TEST");
        fake.put(anna.clone());
        let password = Password::new("of the directory").unwrap();
        let away = Self { fake, auth, anna, password, source, _folder: folder };
        away.keep().await;
        away
    }

    async fn keep(&self) {
        self.auth.inner.cached.keep(&Arc::new(self.anna.clone()), &self.password);
        let space = "cached-password";
        until(|| self.fake.ephemerals.lock().keys().any(|(one, _)| one == space)).await;
    }

    async fn sign_on(&self) -> Result<(), &'static str> {
        let from = origin(Service::Imap, true);
        let got = self.auth.password("anna", self.password.as_sent(), &from).await;
        got.map(|_| ()).map_err(|reason| reason.label())
    }

    /// Rewrites the verifier as if it had been stored `ago` earlier.
    fn made(&self, ago: Duration) {
        let (vault, context) = (&self.auth.inner.vault, context(self.anna.id));
        for (value, _) in self.fake.ephemerals.lock().values_mut() {
            let kept = String::from_utf8(vault.unseal(&context, value).unwrap().to_vec()).unwrap();
            let (_, verifier) = kept.split_once(' ').unwrap();
            let made = self.auth.inner.now().0 - ago.as_millis() as u64;
            *value = Arc::new(vault.seal(&context, format!("{made} {verifier}").as_bytes()));
        }
    }

    async fn fits(&self) -> Option<bool> {
        self.auth.inner.cached.fits(&self.anna, &self.password).await
    }
}

#[tokio::test]
async fn only_a_silent_directory_lets_the_kept_verifier_count() {
    let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    assert_eq!(Away::new(SourceKind::ActiveDirectory, "").await.sign_on().await, Ok(()));
    let away = Away::new(SourceKind::ActiveDirectory, broken).await;
    assert_eq!(away.sign_on().await, Err("directory_down"), "the authority cannot be read");
    let away = Away::new(SourceKind::OpenDirectory, "").await;
    let mapping = (Space::SourceOptions, away.source.0.as_bytes().to_vec());
    away.fake.documents.lock().insert(mapping, "{".into());
    assert_eq!(away.sign_on().await, Err("directory_down"), "the mapping cannot be read");
    let away = Away::new(SourceKind::ActiveDirectory, "").await;
    away.fake.set(key::PASSWORD_BY_KERBEROS, 1);
    assert_eq!(away.sign_on().await, Err("directory_down"), "there is no keytab");
    away.fake.set(key::PASSWORD_BY_KERBEROS, 0);
    let turn = away.auth.inner.upstream.turn(away.anna.id).acquire().await.unwrap();
    assert_eq!(away.sign_on().await, Err("busy"), "it was not its turn");
    drop(turn);
    assert_eq!(away.sign_on().await, Ok(()));
}

#[tokio::test]
async fn what_the_directory_says_of_the_account_ends_the_kept_verifier() {
    let locked = || Reason::LockedOut("x".into());
    for (unproven, kept) in [
        (Unproven::Answered(Reason::Disabled("x".into())), false),
        (Unproven::Answered(Reason::Expired), false),
        (Unproven::Answered(Reason::PasswordExpired), false),
        (Unproven::Answered(locked()), false),
        (Unproven::Answered(Reason::WrongPassword), false),
        (Unproven::NotAsked(locked()), true),
        (Unproven::NotAsked(Reason::Disabled("no name".into())), true),
        (Unproven::Answered(Reason::DirectoryDown("80".into())), true),
    ] {
        let away = Away::new(SourceKind::ActiveDirectory, "").await;
        let said = unproven.clone().into_reason();
        let inner = &away.auth.inner;
        assert_eq!(refused(inner, &away.anna, &away.password, unproven.clone()).await, said);
        assert_eq!(away.fits().await, kept.then_some(true), "{unproven:?}");
    }
}

#[tokio::test]
async fn a_verifier_that_was_found_wrong_counts_no_more_even_if_nobody_can_be_told() {
    let away = Away::new(SourceKind::ActiveDirectory, "").await;
    for silent in [false, true] {
        away.fake.set_down(!silent);
        away.fake.set_silent(silent);
        let began = Instant::now();
        away.auth.inner.cached.forget(away.anna.id).await;
        assert!(began.elapsed() < Duration::from_secs(4));
        assert_eq!(away.fits().await, None);
    }
    away.fake.set_down(false);
    away.fake.set_silent(false);
    away.fake.ephemerals.lock().clear();
    away.keep().await;
    assert_eq!(away.fits().await, Some(true), "a new one counts");
}

#[tokio::test]
async fn guesses_of_others_do_not_keep_the_right_password_from_the_directory() {
    let away = Away::new(SourceKind::ActiveDirectory, "").await;
    let until = away.auth.inner.now().after(Duration::from_secs(600));
    for slot in 0..3_u64 {
        let key = [away.anna.id.0.as_bytes().as_slice(), &slot.to_be_bytes()].concat();
        let hash = Arc::new(vec![slot as u8; 8]);
        away.fake.ephemerals.lock().insert(("upstream-failure".to_owned(), key), (hash, until));
    }
    let from = origin(Service::Imap, true);
    let other = away.auth.password("anna", "a fourth guess", &from).await;
    assert_eq!(other.unwrap_err().label(), "locked_out");
    // The directory is contacted and found unreachable, so the cached verifier is used.
    assert_eq!(away.sign_on().await, Ok(()));
}

/// Two directories are unreachable, and each has its own caching option.
#[tokio::test]
async fn each_source_says_whether_passwords_are_kept() {
    let away = Away::new(SourceKind::ActiveDirectory, "").await;
    let other = SourceId(fresh_id());
    let spec = away.fake.sources.lock()[0].as_ref().clone();
    let spec = SourceSpec { id: other, domain: DomainId(fresh_id()), ..spec };
    away.fake.sources.lock().push(Arc::new(spec));
    let bert = mapped("bert", other, "bert@STRICT.EXAMPLE.TEST");
    away.fake.put(bert.clone());
    let options = (Space::SourceOptions, other.0.as_bytes().to_vec());
    let from = origin(Service::Imap, true);
    let mut kept = 1;
    for (hours, counts) in [(r#"{"cached_passwords_hours":0}"#, false), ("{}", true)] {
        away.fake.documents.lock().insert(options.clone(), hours.into());
        away.auth.inner.cached.keep(&Arc::new(bert.clone()), &away.password);
        kept += usize::from(counts);
        until(|| away.fake.ephemerals.lock().len() == kept).await;
        let got = away.auth.password("bert", away.password.as_sent(), &from).await;
        assert_eq!(got.is_ok(), counts, "{hours}");
        assert_eq!(away.sign_on().await, Ok(()), "the other domain allows it");
    }
}

#[tokio::test]
async fn a_kept_verifier_gets_no_older_than_is_allowed_now() {
    let away = Away::new(SourceKind::ActiveDirectory, "").await;
    let options = (Space::SourceOptions, away.source.0.as_bytes().to_vec());
    for (of_all, own, hours, counts) in [
        (72, "null", 71, true),
        (72, "null", 73, false),
        (8, "null", 9, false),
        (72, "8", 7, true),
        (72, "8", 9, false),
        (0, "8", 7, true),
        (72, "0", 0, false),
    ] {
        away.fake.set(key::CACHED_PASSWORDS_HOURS, of_all);
        let own = format!("{{\"cached_passwords_hours\":{own}}}");
        away.fake.documents.lock().insert(options.clone(), own.as_str().into());
        away.made(Duration::from_secs(hours * 3_600));
        let want = if counts { Ok(()) } else { Err("directory_down") };
        assert_eq!(away.sign_on().await, want, "{of_all} {own} after {hours} hours");
    }
}
