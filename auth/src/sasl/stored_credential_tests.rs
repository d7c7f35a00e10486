//! Tests of derived credentials and cached verifiers: their owner, source password and lifetime.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use posthouse_directory::{
    Account, AccountKind, Actor, DocumentSpace, DomainId, SourceId, SourceKind, SourceSpec, key,
    new_id,
};

use super::password::handle_rejection;
use crate::{
    AuthError, Authenticator, ProxyGrant, Service, Step,
    credential::{document_key, fixed},
    fake::{MemoryDirectory, authenticator, mapped, origin, user},
    state::verifier_cache::context,
    verify::password::{VerifyError, text::Password},
};

fn test_actor() -> Actor {
    Actor::System("test".to_owned())
}

async fn wait_until(mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !done() {
        assert!(Instant::now() < deadline, "it did not happen");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn plain(auth: &Authenticator, message: String) -> Result<crate::Identity, AuthError> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(message.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn keys_are_derived_only_from_account_password() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.texts.lock().insert(key::SCRAM, "always".to_owned());
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    let [anna, tool] = ["anna", "tool"].map(|name| (name, user(name, None)));
    for (name, account) in [&anna, &tool] {
        let verifier = auth.hash_password(&format!("of {name}")).await;
        let user = posthouse_directory::User { password: Some(verifier), ..Default::default() };
        fake.put(Account { kind: AccountKind::User(user), ..account.clone() });
    }
    let (anna, tool) = (anna.1.id, tool.1.id);
    auth.set_proxy(test_actor(), tool, Some(&ProxyGrant::default())).await.unwrap();
    let (_, app) = auth.create_app_password(test_actor(), anna, "phone", vec![]).await.unwrap();
    let stored = |id| {
        let documents = fake.documents.lock();
        let has =
            |what| documents.contains_key(&(DocumentSpace::Credential, document_key(id, what)));
        (has(fixed::SCRAM_SHA_256), has(fixed::NT_HASH))
    };
    plain(&auth, format!("\0anna\0{}", app.as_str())).await.unwrap();
    plain(&auth, "anna\0tool\0of tool".to_owned()).await.unwrap();
    // Once this login's backfill has completed, that of the earlier logins has too.
    plain(&auth, "\0tool\0of tool".to_owned()).await.unwrap();
    wait_until(|| stored(tool) == (true, true)).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(stored(anna), (false, false), "neither of the two is anna's password");
    plain(&auth, "\0anna\0of anna".to_owned()).await.unwrap();
    wait_until(|| stored(anna) == (true, true)).await;

    // The NT hash becomes invalid with the password, however the password was changed.
    let account = auth.inner.directory.account(anna).unwrap();
    assert!(crate::verify::ntlm::stored_hash(&auth.inner, &account).is_some());
    let mut changed = (*account).clone();
    if let AccountKind::User(user) = &mut changed.kind {
        user.password = Some(auth.hash_password("another").await);
    }
    assert!(crate::verify::ntlm::stored_hash(&auth.inner, &changed).is_none());
}

#[tokio::test]
async fn proxy_login_does_not_reset_target_failures() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let verifier = auth.hash_password("secret").await;
    for name in ["anna", "tool"] {
        fake.put(user(name, Some(verifier.clone())));
    }
    let tool = auth.inner.directory.login("tool").unwrap().id;
    auth.set_proxy(test_actor(), tool, Some(&ProxyGrant::default())).await.unwrap();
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
async fn password_change_keeps_only_new_session() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    fake.put(user("anna", Some(auth.hash_password("correct horse").await)));
    let web = origin(Service::Http, true);
    let identity = auth.verify_password("anna", "correct horse", &web).await.unwrap();
    let old = auth.create_session(&identity, web.address.into()).await.unwrap();
    let changed =
        auth.change_password("anna", "correct horse", "battery staple 9", None, &web).await;
    let identity = changed.unwrap();
    let new = auth.create_session(&identity, web.address.into()).await.unwrap();
    assert!(auth.session(&old, web.address).is_none());
    assert!(auth.session(&new, web.address).is_some());
    assert!(auth.verify_password("anna", "battery staple 9", &web).await.is_ok());
}

/// A mapped user with a cached verifier whose directory is unreachable.
struct OutageFixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    anna: Account,
    password: Password,
    source: SourceId,
    /// Reserves the controller's port without listening on it.
    _socket: tokio::net::TcpSocket,
    _folder: tempfile::TempDir,
}

impl OutageFixture {
    /// Creates a source whose only controller refuses connections.
    async fn new(kind: SourceKind, ca: &str) -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let closed = socket.local_addr().unwrap();
        let source = SourceId(new_id());
        let spec = SourceSpec {
            directory_domain: "ad.example.test".to_owned(),
            controllers: vec![closed.to_string()],
            ca: ca.to_owned(),
            ..SourceSpec::new(source, DomainId(new_id()), "away", kind)
        };
        fake.sources.lock().push(Arc::new(spec));
        let anna = mapped("anna", source, "anna@AD.EXAMPLE.TEST");
        fake.put(anna.clone());
        let password = Password::new("of the directory").unwrap();
        let outage = Self { fake, auth, anna, password, source, _socket: socket, _folder: folder };
        outage.cache_password().await;
        outage
    }

    async fn cache_password(&self) {
        self.auth.inner.verifier_cache.store(&Arc::new(self.anna.clone()), &self.password);
        let space = "cached-password";
        wait_until(|| self.fake.ephemerals.lock().keys().any(|(one, _)| one == space)).await;
    }

    async fn login(&self) -> Result<(), &'static str> {
        let from = origin(Service::Imap, true);
        let got = self.auth.verify_password("anna", self.password.as_sent(), &from).await;
        got.map(|_| ()).map_err(|reason| reason.label())
    }

    /// Rewrites the verifier as if it had been stored `ago` earlier.
    fn backdate_verifier(&self, ago: Duration) {
        let (vault, context) = (&self.auth.inner.vault, context(self.anna.id, 0));
        for (value, _) in self.fake.ephemerals.lock().values_mut() {
            let stored =
                String::from_utf8(vault.unseal(&context, value).unwrap().to_vec()).unwrap();
            let (_, verifier) = stored.split_once(' ').unwrap();
            let created = self.auth.inner.now().0 - ago.as_millis() as u64;
            *value = Arc::new(vault.seal(&context, format!("{created} {verifier}").as_bytes()));
        }
    }

    async fn matches_cache(&self) -> Option<bool> {
        self.auth.inner.verifier_cache.verify(&self.anna, &self.password).await
    }
}

#[tokio::test]
async fn cached_verifier_ends_with_a_new_password_or_a_missing_entry() {
    use posthouse_directory::{PasswordSet, SourceAccess, SourceAttributes, SourcePassword};
    let password = |changes| SourceAccess {
        password: Some(SourcePassword {
            set: PasswordSet::MustChange,
            changes,
            noticed: None,
            replaced: None,
        }),
        ..SourceAccess::default()
    };
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    let missing =
        SourceAccess { missing_since: Some(outage.auth.inner.now()), ..SourceAccess::default() };
    for (access, expected) in [
        (password(0), Ok(())),
        (password(1), Err("directory_down")),
        (missing, Err("directory_down")),
    ] {
        let change = SourceAttributes { access, ..Default::default() }.set(outage.anna.id);
        let actor = posthouse_directory::Actor::System("test".to_owned());
        outage.auth.inner.directory.change(actor, change).await.unwrap();
        assert_eq!(outage.login().await, expected, "{access:?}");
    }
}

#[tokio::test]
async fn cached_verifier_is_used_only_if_directory_is_unreachable() {
    let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    assert_eq!(OutageFixture::new(SourceKind::ActiveDirectory, "").await.login().await, Ok(()));
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, broken).await;
    assert_eq!(outage.login().await, Err("directory_down"), "the authority cannot be read");
    let outage = OutageFixture::new(SourceKind::OpenDirectory, "").await;
    let mapping = (DocumentSpace::SourceOptions, outage.source.0.as_bytes().to_vec());
    outage.fake.documents.lock().insert(mapping, "{".into());
    assert_eq!(outage.login().await, Err("directory_down"), "the mapping cannot be read");
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    outage.fake.set(key::PASSWORD_BY_KERBEROS, 1);
    assert_eq!(outage.login().await, Err("directory_down"), "there is no keytab");
    outage.fake.set(key::PASSWORD_BY_KERBEROS, 0);
    let permit = outage.auth.inner.upstream.account_queue(outage.anna.id).acquire().await.unwrap();
    assert_eq!(outage.login().await, Err("busy"), "it was not its turn");
    drop(permit);
    assert_eq!(outage.login().await, Ok(()));
}

#[tokio::test]
async fn directory_rejection_invalidates_cached_verifier() {
    let locked = || AuthError::LockedOut("x".into());
    for (error, stored) in [
        (VerifyError::Rejected(AuthError::Disabled("x".into())), false),
        (VerifyError::Rejected(AuthError::Expired), false),
        (VerifyError::Rejected(AuthError::PasswordExpired), false),
        (VerifyError::Rejected(locked()), false),
        (VerifyError::Rejected(AuthError::WrongPassword), false),
        (VerifyError::NotSent(locked()), true),
        (VerifyError::NotSent(AuthError::Disabled("no name".into())), true),
        (VerifyError::Rejected(AuthError::DirectoryDown("80".into())), true),
    ] {
        let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
        let expected = error.clone().into_auth_error();
        let inner = &outage.auth.inner;
        assert_eq!(
            handle_rejection(inner, &outage.anna, &outage.password, error.clone()).await,
            expected
        );
        assert_eq!(outage.matches_cache().await, stored.then_some(true), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn verifier_is_invalidated_locally_without_quorum() {
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    for silent in [false, true] {
        outage.fake.set_down(!silent);
        outage.fake.set_silent(silent);
        let started = tokio::time::Instant::now();
        outage.auth.inner.verifier_cache.invalidate(outage.anna.id).await;
        assert!(started.elapsed() < Duration::from_secs(4));
        assert_eq!(outage.matches_cache().await, None);
    }
    outage.fake.set_down(false);
    outage.fake.set_silent(false);
    outage.fake.ephemerals.lock().clear();
    outage.cache_password().await;
    assert_eq!(outage.matches_cache().await, Some(true), "a new one counts");
}

#[tokio::test]
async fn correct_password_bypasses_upstream_throttle() {
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    let expires = outage.auth.inner.now().after(Duration::from_secs(600));
    for slot in 0..3_u64 {
        let key = [outage.anna.id.0.as_bytes().as_slice(), &slot.to_be_bytes()].concat();
        let hash = Arc::new(vec![slot as u8; 8]);
        outage.fake.ephemerals.lock().insert(("upstream-failure".to_owned(), key), (hash, expires));
    }
    let from = origin(Service::Imap, true);
    let other = outage.auth.verify_password("anna", "a fourth guess", &from).await;
    assert_eq!(other.unwrap_err().label(), "locked_out");
    // The directory is contacted and found unreachable, so the cached verifier is used.
    assert_eq!(outage.login().await, Ok(()));
}

/// Two directories are unreachable, and each has its own caching option.
#[tokio::test]
async fn password_caching_is_configured_per_source() {
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    let other = SourceId(new_id());
    let spec = outage.fake.sources.lock()[0].as_ref().clone();
    let spec = SourceSpec { id: other, domain: DomainId(new_id()), ..spec };
    outage.fake.sources.lock().push(Arc::new(spec));
    let bert = mapped("bert", other, "bert@STRICT.EXAMPLE.TEST");
    outage.fake.put(bert.clone());
    let options = (DocumentSpace::SourceOptions, other.0.as_bytes().to_vec());
    let from = origin(Service::Imap, true);
    let mut stored = 1;
    for (hours, counts) in [(r#"{"cached_passwords_hours":0}"#, false), ("{}", true)] {
        outage.fake.documents.lock().insert(options.clone(), hours.into());
        outage.auth.inner.verifier_cache.store(&Arc::new(bert.clone()), &outage.password);
        stored += usize::from(counts);
        wait_until(|| outage.fake.ephemerals.lock().len() == stored).await;
        let got = outage.auth.verify_password("bert", outage.password.as_sent(), &from).await;
        assert_eq!(got.is_ok(), counts, "{hours}");
        assert_eq!(outage.login().await, Ok(()), "the other domain allows it");
    }
}

#[tokio::test]
async fn cached_verifier_expires_by_current_setting() {
    let outage = OutageFixture::new(SourceKind::ActiveDirectory, "").await;
    let options = (DocumentSpace::SourceOptions, outage.source.0.as_bytes().to_vec());
    for (global_hours, own, hours, counts) in [
        (72, "null", 71, true),
        (72, "null", 73, false),
        (8, "null", 9, false),
        (72, "8", 7, true),
        (72, "8", 9, false),
        (0, "8", 7, true),
        (72, "0", 0, false),
    ] {
        outage.fake.set(key::CACHED_PASSWORDS_HOURS, global_hours);
        let own = format!("{{\"cached_passwords_hours\":{own}}}");
        outage.fake.documents.lock().insert(options.clone(), own.as_str().into());
        outage.backdate_verifier(Duration::from_secs(hours * 3_600));
        let want = if counts { Ok(()) } else { Err("directory_down") };
        assert_eq!(outage.login().await, want, "{global_hours} {own} after {hours} hours");
    }
}
