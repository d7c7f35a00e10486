//! Tests of app passwords, second factors and directory outages.

use std::{
    net::TcpListener,
    sync::Arc,
    time::{Duration, Instant},
};

use posthouse_directory::{
    Account, AccountId, Actor, DomainId, PasswordVerifier, SourceId, SourceKind, SourceSpec,
    SourceTls, State, fresh_id, key,
};

use crate::{
    Authenticator, Reason, Service, Step,
    fake::{Fake, authenticator, mapped, origin, user},
};

fn test() -> Actor {
    Actor::System("test".to_owned())
}

async fn anna() -> (Arc<Fake>, Authenticator, tempfile::TempDir, AccountId) {
    let fake = Fake::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let anna = user("anna", Some(auth.hash_password("correct horse").await));
    let id = anna.id;
    fake.put(anna);
    (fake, auth, folder, id)
}

async fn plain(auth: &Authenticator, service: Service, password: &str) -> Result<(), Reason> {
    let mut exchange = auth.start("PLAIN", origin(service, true)).unwrap();
    match exchange.step(format!("\0anna\0{password}").as_bytes()).await {
        Step::Done { .. } => Ok(()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

#[tokio::test]
async fn an_application_password_works_where_it_is_for_until_it_is_taken_back() {
    let (fake, auth, _folder, anna) = anna().await;
    let (id, all) = auth.make_app_password(test(), anna, "phone", Vec::new()).await.unwrap();
    let only = vec!["smtp".to_owned()];
    let (_, scanner) = auth.make_app_password(test(), anna, "scanner", only).await.unwrap();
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
    let web = auth.web_password("anna", &all, None, &origin(Service::Http, true)).await;
    assert_eq!(web.unwrap_err().label(), "not_allowed_here");
    // An app password does not work for another user.
    fake.put(user("bert", None));
    let bert = auth.password("bert", &all, &origin(Service::Imap, true)).await;
    assert_eq!(bert.unwrap_err(), Reason::WrongPassword);

    let listed = auth.app_passwords(anna);
    assert_eq!(listed.len(), 2);
    let used = listed.iter().find(|one| one.id == id).unwrap().last_use.clone().unwrap();
    assert_eq!((used.service.as_str(), used.address), ("imap", [192, 0, 2, 1].into()));
    assert!(fake.documents.lock().values().all(|text| !text.contains(&all[..9])));
    let before = *fake.writes.lock();
    plain(&auth, Service::Imap, &all).await.unwrap();
    assert_eq!(*fake.writes.lock(), before, "a use within the hour writes nothing");

    let from = origin(Service::Imap, true);
    let identity = auth.password("anna", &all, &from).await.unwrap();
    let standing = auth.watch(&identity, &from);
    assert!(auth.revoke_app_password(test(), anna, id).await.unwrap());
    assert!(!auth.revoke_app_password(test(), anna, id).await.unwrap());
    assert_eq!(plain(&auth, Service::Imap, &all).await, Err(Reason::WrongPassword));
    let ended = tokio::time::timeout(Duration::from_secs(8), standing.ended()).await;
    assert_eq!(ended, Ok(crate::Ended::CredentialRevoked));
    assert!(plain(&auth, Service::Submission, &scanner).await.is_ok());
    // The app passwords of a disabled account do not work.
    let account = fake.accounts.lock().iter().find(|a| a.id == anna).cloned().unwrap();
    fake.put(Account { state: State::Disabled("gone".into()), ..(*account).clone() });
    assert_eq!(plain(&auth, Service::Submission, &scanner).await.unwrap_err().label(), "disabled");
}

#[tokio::test]
async fn a_second_factor_is_asked_for_on_the_pages_and_shuts_the_password_out_elsewhere() {
    let (fake, auth, _folder, anna) = anna().await;
    let web = origin(Service::Http, true);
    let account = fake.accounts.lock().first().cloned().unwrap();
    let new = auth.begin_totp(test(), &account, "anna@example.test").await.unwrap();
    assert!(new.uri.contains(new.secret.as_str()));
    // The second factor has no effect until a code confirms it.
    assert!(auth.web_password("anna", "correct horse", None, &web).await.is_ok());
    assert_eq!(auth.confirm_totp(test(), anna, "000000").await.unwrap(), None);
    let code = |off: i64| auth.inner.code_now(anna, off).unwrap();
    let recovery = auth.confirm_totp(test(), anna, &code(0)).await.unwrap().unwrap();
    assert_eq!(recovery.len(), 10);
    assert!(auth.totp(anna).on);

    let sign_on = |code: Option<String>| {
        let (auth, web) = (auth.clone(), web.clone());
        async move { auth.web_password("anna", "correct horse", code.as_deref(), &web).await }
    };
    assert_eq!(sign_on(None).await.unwrap_err(), Reason::SecondFactorWanted);
    assert_eq!(sign_on(Some("x".into())).await.unwrap_err(), Reason::SecondFactorWrong);
    let wrong = auth.web_password("anna", "wrong", Some(&code(0)), &web).await;
    assert_eq!(wrong.unwrap_err(), Reason::WrongPassword, "the code tells nothing of the password");
    let present = code(1);
    assert!(sign_on(Some(present.clone())).await.is_ok());
    assert_eq!(sign_on(Some(present)).await.unwrap_err(), Reason::SecondFactorWrong, "once only");
    assert!(sign_on(Some(recovery[3].clone())).await.is_ok());
    let again = sign_on(Some(recovery[3].clone())).await;
    assert_eq!(again.unwrap_err(), Reason::SecondFactorWrong);
    assert_eq!(auth.totp(anna).recovery_codes, 9);

    let refused = plain(&auth, Service::Imap, "correct horse").await.unwrap_err();
    assert_eq!(refused, Reason::AppPasswordNeeded);
    let (_, app) = auth.make_app_password(test(), anna, "phone", Vec::new()).await.unwrap();
    assert!(plain(&auth, Service::Imap, &app).await.is_ok());
    fake.set(key::TOTP_APP_PASSWORDS_ONLY, 0);
    assert!(plain(&auth, Service::Imap, "correct horse").await.is_ok());

    // Wrong codes cause a lockout even though the password is correct each time.
    for _ in 0..10 {
        let _ = sign_on(Some("000000x".into())).await;
    }
    assert_eq!(sign_on(Some(recovery[4].clone())).await.unwrap_err().label(), "locked_out");
    assert!(auth.remove_totp(test(), anna).await.unwrap());
    auth.unlock("anna").await;
    assert!(sign_on(None).await.is_ok());
}

/// Adds a source whose domain controllers accept connections and never respond.
fn black_holes(fake: &Fake, number: usize) -> (SourceId, Vec<TcpListener>) {
    let holes: Vec<_> = (0..number).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let id = SourceId(fresh_id());
    let controllers = holes.iter().map(|hole| hole.local_addr().unwrap().to_string()).collect();
    let spec = SourceSpec {
        id,
        name: "away".to_owned(),
        kind: SourceKind::ActiveDirectory,
        domain: DomainId(fresh_id()),
        directory_domain: "ad.example.test".to_owned(),
        controllers,
        tls: SourceTls::Ldaps,
        ca: String::new(),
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
    (id, holes)
}

#[tokio::test]
async fn with_the_directory_away_the_last_password_counts_and_nobody_waits_longer_than_five_seconds()
 {
    let fake = Fake::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (source, _holes) = black_holes(&fake, 8);
    let anna = mapped("anna", source, "anna@AD.EXAMPLE.TEST");
    let other = mapped("bert", source, "bert@AD.EXAMPLE.TEST");
    for account in [anna.clone(), other] {
        fake.put(account);
    }
    let password = crate::prove::password::text::Password::new("of the directory").unwrap();
    auth.inner.cached.keep(&Arc::new(anna.clone()), &password);
    let deadline = Instant::now() + Duration::from_secs(5);
    while auth.inner.cached.fits(&anna, &password).await.is_none() {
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
        let began = Instant::now();
        let got = auth.password(name, tried, &from).await.map(|_| ());
        let took = began.elapsed();
        println!("{name}: {:?} after {took:?}", got.as_ref().map_err(Reason::label));
        assert_eq!(got.map_err(|reason| reason.label()), outcome, "{name} {tried}");
        assert!(took < Duration::from_secs(5), "{name}: {took:?}");
    }
    // A later login does not wait, because the circuit breakers are open.
    let began = Instant::now();
    assert!(auth.password("anna", "of the directory", &from).await.is_ok());
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());

    fake.put(Account { state: State::Disabled("gone".into()), ..anna.clone() });
    let gone = auth.password("anna", "of the directory", &from).await;
    assert_eq!(gone.unwrap_err().label(), "disabled");
    fake.put(anna);
    fake.set(key::CACHED_PASSWORDS_HOURS, 0);
    let off = auth.password("anna", "of the directory", &from).await;
    assert_eq!(off.unwrap_err().label(), "directory_down");
}

#[tokio::test]
async fn a_password_that_cannot_be_read_is_no_password() {
    let (fake, auth, _folder, id) = anna().await;
    let broken = PasswordVerifier("broken".to_owned());
    let account = fake.accounts.lock().iter().find(|a| a.id == id).cloned().unwrap();
    let mut account = (*account).clone();
    if let posthouse_directory::Kind::User(user) = &mut account.kind {
        user.password = Some(broken);
    }
    fake.put(account);
    assert!(plain(&auth, Service::Imap, "broken").await.is_err());
}
