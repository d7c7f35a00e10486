//! Tests of app passwords, second factors and directory outages.

use std::{net::TcpListener, sync::Arc, time::Duration};

use posthouse_directory::{
    Account, AccountId, AccountState, Actor, DomainId, PasswordVerifier, SourceId, SourceKind,
    SourceSpec, key, new_id,
};
use tokio::time::Instant;

use crate::{
    AuthError, Authenticator, Service, Step,
    fake::{MemoryDirectory, authenticator, mapped, origin, user},
};

fn test_actor() -> Actor {
    Actor::System("test".to_owned())
}

async fn anna() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, AccountId) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let anna = user("anna", Some(auth.hash_password("correct horse").await));
    let id = anna.id;
    fake.put(anna);
    (fake, auth, folder, id)
}

async fn plain(auth: &Authenticator, service: Service, password: &str) -> Result<(), AuthError> {
    let mut exchange = auth.start("PLAIN", origin(service, true)).unwrap();
    match exchange.step(format!("\0anna\0{password}").as_bytes()).await {
        Step::Done { .. } => Ok(()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn app_password_works_for_its_services_until_revoked() {
    let (fake, auth, _folder, anna) = anna().await;
    let (id, all) =
        auth.create_app_password(test_actor(), anna, "phone", Vec::new()).await.unwrap();
    let only = vec!["smtp".to_owned()];
    let (_, scanner) = auth.create_app_password(test_actor(), anna, "scanner", only).await.unwrap();
    for (service, password, works) in [
        (Service::Imap, &all, true),
        (Service::Pop3, &all, true),
        (Service::Submission, &all, true),
        (Service::Ldap, &all, true),
        (Service::Submission, &scanner, true),
        (Service::Imap, &scanner, false),
    ] {
        let got = plain(&auth, service, password).await;
        assert_eq!(got.is_ok(), works, "{service:?}: {got:?}");
    }
    // The web UI rejects app passwords, because a session there could create more of them.
    let web = auth.verify_web_login("anna", &all, None, &origin(Service::Http, true)).await;
    assert_eq!(web.unwrap_err().label(), "not_allowed_here");
    // An app password does not work for another user.
    fake.put(user("bert", None));
    let bert = auth.verify_password("bert", &all, &origin(Service::Imap, true)).await;
    assert_eq!(bert.unwrap_err(), AuthError::WrongPassword);

    let listed = auth.app_passwords(anna);
    assert_eq!(listed.len(), 2);
    let used = listed.iter().find(|one| one.id == id).unwrap().last_use.clone().unwrap();
    assert_eq!((used.service.as_str(), used.address), ("imap", [192, 0, 2, 1].into()));
    assert!(fake.documents.lock().values().all(|text| !text.contains(&all[..9])));
    let before = *fake.writes.lock();
    plain(&auth, Service::Imap, &all).await.unwrap();
    assert_eq!(*fake.writes.lock(), before, "a use within the hour writes nothing");

    let from = origin(Service::Imap, true);
    let identity = auth.verify_password("anna", &all, &from).await.unwrap();
    let session = auth.watch_session(&identity, &from);
    assert!(auth.revoke_app_password(test_actor(), anna, id).await.unwrap());
    assert!(!auth.revoke_app_password(test_actor(), anna, id).await.unwrap());
    assert_eq!(plain(&auth, Service::Imap, &all).await, Err(AuthError::WrongPassword));
    let ended = tokio::time::timeout(Duration::from_secs(8), session.ended()).await;
    assert_eq!(ended, Ok(crate::SessionEndReason::CredentialRevoked));
    assert!(plain(&auth, Service::Submission, &scanner).await.is_ok());
    // The app passwords of a disabled account do not work.
    let account = fake.accounts.lock().iter().find(|a| a.id == anna).cloned().unwrap();
    fake.put(Account { state: AccountState::Disabled("gone".into()), ..(*account).clone() });
    assert_eq!(plain(&auth, Service::Submission, &scanner).await.unwrap_err().label(), "disabled");
}

#[tokio::test]
async fn totp_is_required_on_web_and_blocks_password_elsewhere() {
    let (fake, auth, _folder, anna) = anna().await;
    let web = origin(Service::Http, true);
    let account = fake.accounts.lock().first().cloned().unwrap();
    let new = auth.begin_totp(test_actor(), &account, "anna@example.test").await.unwrap();
    assert!(new.uri.contains(new.secret.as_str()));
    // The second factor has no effect until a code confirms it.
    assert!(auth.verify_web_login("anna", "correct horse", None, &web).await.is_ok());
    assert_eq!(auth.confirm_totp(test_actor(), anna, "000000").await.unwrap(), None);
    let code = |step_offset: i64| auth.inner.current_code(anna, step_offset).unwrap();
    let recovery = auth.confirm_totp(test_actor(), anna, &code(0)).await.unwrap().unwrap();
    assert_eq!(recovery.len(), 10);
    assert!(auth.totp(anna).enabled);

    let login = |code: Option<String>| {
        let (auth, web) = (auth.clone(), web.clone());
        async move { auth.verify_web_login("anna", "correct horse", code.as_deref(), &web).await }
    };
    assert_eq!(login(None).await.unwrap_err(), AuthError::SecondFactorWanted);
    assert_eq!(login(Some("x".into())).await.unwrap_err(), AuthError::SecondFactorWrong);
    let wrong = auth.verify_web_login("anna", "wrong", Some(&code(0)), &web).await;
    assert_eq!(
        wrong.unwrap_err(),
        AuthError::WrongPassword,
        "the code tells nothing of the password"
    );
    let present = code(1);
    assert!(login(Some(present.clone())).await.is_ok());
    assert_eq!(login(Some(present)).await.unwrap_err(), AuthError::SecondFactorWrong, "once only");
    assert!(login(Some(recovery[3].clone())).await.is_ok());
    let again = login(Some(recovery[3].clone())).await;
    assert_eq!(again.unwrap_err(), AuthError::SecondFactorWrong);
    assert_eq!(auth.totp(anna).recovery_codes, 9);

    let refused = plain(&auth, Service::Imap, "correct horse").await.unwrap_err();
    assert_eq!(refused, AuthError::AppPasswordNeeded);
    let (_, app) = auth.create_app_password(test_actor(), anna, "phone", Vec::new()).await.unwrap();
    assert!(plain(&auth, Service::Imap, &app).await.is_ok());
    fake.set(key::TOTP_APP_PASSWORDS_ONLY, 0);
    assert!(plain(&auth, Service::Imap, "correct horse").await.is_ok());

    // Wrong codes cause a lockout even though the password is correct each time.
    for _ in 0..10 {
        let _ = login(Some("000000x".into())).await;
    }
    assert_eq!(login(Some(recovery[4].clone())).await.unwrap_err().label(), "locked_out");
    assert!(auth.remove_totp(test_actor(), anna).await.unwrap());
    auth.unlock("anna").await;
    assert!(login(None).await.is_ok());
}

/// Adds a source whose domain controllers accept connections and never respond.
fn black_holes(fake: &MemoryDirectory, number: usize) -> (SourceId, Vec<TcpListener>) {
    let holes: Vec<_> = (0..number).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let id = SourceId(new_id());
    let controllers = holes.iter().map(|hole| hole.local_addr().unwrap().to_string()).collect();
    let spec = SourceSpec {
        directory_domain: "ad.example.test".to_owned(),
        controllers,
        ..SourceSpec::new(id, DomainId(new_id()), "away", SourceKind::ActiveDirectory)
    };
    fake.sources.lock().push(Arc::new(spec));
    (id, holes)
}

#[tokio::test(start_paused = true)]
async fn directory_outage_uses_cached_password_within_five_seconds() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (source, _holes) = black_holes(&fake, 8);
    let anna = mapped("anna", source, "anna@AD.EXAMPLE.TEST");
    let other = mapped("bert", source, "bert@AD.EXAMPLE.TEST");
    for account in [anna.clone(), other] {
        fake.put(account);
    }
    let password = crate::verify::password::text::Password::new("of the directory").unwrap();
    auth.inner.verifier_cache.store(&Arc::new(anna.clone()), &password);
    let deadline = Instant::now() + Duration::from_secs(5);
    while auth.inner.verifier_cache.verify(&anna, &password).await.is_none() {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let from = origin(Service::Imap, true);
    for (name, tried, outcome) in [
        ("anna", "of the directory", Ok(())),
        ("anna", "another", Err("wrong_password")),
        ("bert", "of the directory", Err("directory_down")),
        ("carl", "of the directory", Err("unknown_user")),
        ("anna", "of the directory", Ok(())),
    ] {
        let started = Instant::now();
        let got = auth.verify_password(name, tried, &from).await.map(|_| ());
        let took = started.elapsed();
        println!("{name}: {:?} after {took:?}", got.as_ref().map_err(AuthError::label));
        assert_eq!(got.map_err(|reason| reason.label()), outcome, "{name} {tried}");
        assert!(took < Duration::from_secs(5), "{name}: {took:?}");
    }
    // A later login does not wait, because the circuit breakers are open.
    let started = Instant::now();
    assert!(auth.verify_password("anna", "of the directory", &from).await.is_ok());
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());

    fake.put(Account { state: AccountState::Disabled("gone".into()), ..anna.clone() });
    let gone = auth.verify_password("anna", "of the directory", &from).await;
    assert_eq!(gone.unwrap_err().label(), "disabled");
    fake.put(anna);
    fake.set(key::CACHED_PASSWORDS_HOURS, 0);
    let step_offset = auth.verify_password("anna", "of the directory", &from).await;
    assert_eq!(step_offset.unwrap_err().label(), "directory_down");
}

#[tokio::test]
async fn malformed_verifier_matches_no_password() {
    let (fake, auth, _folder, id) = anna().await;
    let broken = PasswordVerifier("broken".to_owned());
    let account = fake.accounts.lock().iter().find(|a| a.id == id).cloned().unwrap();
    let mut account = (*account).clone();
    if let posthouse_directory::AccountKind::User(user) = &mut account.kind {
        user.password = Some(broken);
    }
    fake.put(account);
    assert!(plain(&auth, Service::Imap, "broken").await.is_err());
}
