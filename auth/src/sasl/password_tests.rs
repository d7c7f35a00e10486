//! Tests of password logins through the public API: results, information disclosure and lockout.

use std::time::{Duration, Instant};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountKind, AccountState, Actor, key};

use crate::{
    AuthError, Authenticator, Identity, Service, Step,
    fake::{
        MemoryDirectory, authenticator, joined_authenticator, origin, tuned_authenticator, user,
    },
};

const CLIENT_ADDRESS: std::net::IpAddr =
    std::net::IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

async fn with_ada() -> (std::sync::Arc<MemoryDirectory>, Authenticator, tempfile::TempDir) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    fake.put(user("ada", Some(auth.hash_password("correct horse").await)));
    (fake, auth, folder)
}

async fn login(auth: &Authenticator, name: &str, password: &str) -> Result<Identity, AuthError> {
    auth.verify_password(name, password, &origin(Service::Imap, true)).await
}

fn edit(fake: &MemoryDirectory, change: impl FnOnce(&mut Account)) {
    let mut account = Account::clone(&fake.accounts.lock()[0]);
    change(&mut account);
    fake.put(account);
}

#[tokio::test]
async fn failures_have_specific_errors_and_generic_client_message() {
    let (_fake, auth, _folder) = with_ada().await;
    let long = "x".repeat(2_000);
    for (name, password, reason, text) in [
        ("ada", "wrong", AuthError::WrongPassword, "authentication failed"),
        ("ada", "", AuthError::WrongPassword, "authentication failed"),
        ("bob", "correct horse", AuthError::UnknownUser, "authentication failed"),
        ("*", "correct horse", AuthError::UnknownUser, "authentication failed"),
        ("ada)(uid=*", "correct horse", AuthError::UnknownUser, "authentication failed"),
        (
            "",
            "x",
            AuthError::Malformed("the name is empty or too long".into()),
            "malformed authentication request",
        ),
        (
            "ada\0",
            "x",
            AuthError::Malformed("the name contains NUL".into()),
            "malformed authentication request",
        ),
        (
            "ada",
            "x\0",
            AuthError::Malformed("the password contains NUL".into()),
            "malformed authentication request",
        ),
        (
            "ada",
            &long,
            AuthError::Malformed("the password is too long".into()),
            "malformed authentication request",
        ),
    ] {
        let got = login(&auth, name, password).await.unwrap_err();
        assert_eq!((got.client_message(), got), (text, reason), "{name:?}");
    }
    assert!(login(&auth, "ADA", "correct horse").await.is_ok());
}

#[tokio::test]
async fn password_that_is_typed_as_the_name_is_masked_but_can_be_searched_for() {
    let (_fake, auth, _folder) = with_ada().await;
    let too_long = "correct horse".repeat(200);
    for (name, has_tls, shown) in [
        ("correct horse", true, "(unknown)"),
        ("adacorrect horse", true, "(unknown)"),
        ("correct horse", false, "(unknown)"),
        (too_long.as_str(), true, "(unknown)"),
        ("ADA", true, "ADA"),
        ("ADA", false, "ADA"),
    ] {
        auth.verify_password(name, "wrong", &origin(Service::Imap, has_tls)).await.unwrap_err();
        assert_eq!(auth.failures(None, 1)[0].name, shown, "{name}");
    }
    assert_eq!(auth.failures(Some("Correct Horse"), 10).len(), 2);
    let recorded = format!("{:?}", auth.failures(None, 10));
    assert!(!recorded.contains("horse"), "{recorded}");
}

#[tokio::test]
async fn password_that_an_earlier_release_logged_as_the_name_is_masked() {
    let (_fake, auth, _folder) = with_ada().await;
    let reason = " reason=no such user";
    for (mechanism, name, end, is_masked) in [
        ("PLAIN", "correct horse", reason, true),
        ("password", "ada reason=horse name=ada", reason, true),
        ("Basic", "correct ho", "", true),
        ("PLAIN", "ada", reason, false),
        ("GSSAPI", "stranger@AD.EXAMPLE.TEST", reason, false),
    ] {
        let start = r#"login failed service="imap" address=192.0.2.1"#;
        let line = |name: &str| format!("{start} mechanism={mechanism:?} name={name}{end}");
        assert_eq!(auth.mask_log_line(&line(name)), is_masked.then(|| line("(unknown)")), "{name}");
    }
}

#[tokio::test]
async fn disabled_or_expired_state_is_hidden_from_client() {
    let (fake, auth, _folder) = with_ada().await;
    edit(&fake, |a| a.state = AccountState::Disabled("by administrator".into()));
    let disabled = AuthError::Disabled("by administrator".into());
    assert_eq!(login(&auth, "ada", "correct horse").await.unwrap_err(), disabled);
    assert_eq!(login(&auth, "ada", "wrong").await.unwrap_err(), AuthError::WrongPassword);
    edit(&fake, |a| {
        a.state = AccountState::Enabled;
        let AccountKind::User(user) = &mut a.kind else { return };
        user.expires = Some(Timestamp(1));
    });
    let reason = login(&auth, "ada", "correct horse").await.unwrap_err();
    assert_eq!((reason.client_message(), reason), ("authentication failed", AuthError::Expired));
}

#[tokio::test]
async fn passwords_require_tls() {
    let (_fake, auth, _folder) = with_ada().await;
    let origin = origin(Service::Imap, false);
    assert!(auth.offered_mechanisms(&origin).is_empty());
    let refused = auth.verify_password("ada", "correct horse", &origin).await.unwrap_err();
    assert!(matches!(refused, AuthError::NotAvailable(_)));
    for mechanism in ["PLAIN", "LOGIN", "GSSAPI", "NTLM", ""] {
        assert!(auth.start(mechanism, origin.clone()).is_err(), "{mechanism}");
    }
}

#[tokio::test]
async fn only_submission_from_exempt_networks_accepts_a_password_without_tls() {
    let (fake, auth, _folder) = with_ada().await;
    for (networks, service, is_accepted) in [
        ("", Service::Submission, false),
        ("198.51.100.0/24", Service::Submission, false),
        ("not a network", Service::Submission, false),
        ("192.0.2.0/24", Service::Submission, true),
        ("192.0.2.0/24", Service::Imap, false),
        ("192.0.2.0/24", Service::Ldap, false),
        ("192.0.2.0/24", Service::Http, false),
    ] {
        fake.texts.lock().insert(key::SMTP_PLAINTEXT_AUTH_NETWORKS, networks.to_owned());
        let origin = origin(service, false);
        let offered: &[&str] = if is_accepted { &["PLAIN", "LOGIN"] } else { &[] };
        assert_eq!(auth.offered_mechanisms(&origin), offered, "{networks} {service:?}");
        let login = auth.verify_password("ada", "correct horse", &origin).await;
        assert_eq!(login.is_ok(), is_accepted, "{networks} {service:?}");
    }
}

/// Each case holds the mechanism, the client's messages and the expected final step.
#[tokio::test]
async fn plain_and_login_exchanges() {
    let (fake, auth, _folder) = with_ada().await;
    fake.put(user("bob", None));
    for (mechanism, messages, outcome) in [
        ("plain", &["\0ada\0correct horse"][..], "done"),
        ("PLAIN", &["ada\0ada\0correct horse"], "done"),
        ("PLAIN", &["bob\0ada\0correct horse"], "not authorised to act as bob"),
        ("PLAIN", &["nobody\0ada\0correct horse"], "not authorised to act as nobody"),
        ("PLAIN", &["\0ada\0wrong"], "incorrect user name or password"),
        ("PLAIN", &["\0bob\0"], "incorrect user name or password"),
        ("PLAIN", &["ada"], "malformed"),
        ("PLAIN", &["\0ada\0wrong", "\0ada\0correct horse"], "malformed"), // An exchange allows only one attempt.
        ("LOGIN", &["ada"], "Password:"),
        ("login", &["ada", "correct horse"], "done"),
        ("LOGIN", &["ada", "wrong"], "incorrect user name or password"),
        ("LOGIN", &["", "wrong"], "malformed"),
        ("LOGIN", &["ada", "correct horse", "x"], "malformed"),
    ] {
        let mut exchange = auth.start(mechanism, origin(Service::Imap, true)).unwrap();
        let mut last = String::new();
        for message in messages {
            last = match exchange.step(message.as_bytes()).await {
                Step::Challenge(text) => String::from_utf8(text).unwrap(),
                Step::Done { identity, last: None } if identity.account.name == "ada" => {
                    "done".to_owned()
                }
                Step::Done { .. } => "somebody else".to_owned(),
                Step::Failed(reason) => reason.to_string(),
            };
        }
        assert!(last.contains(outcome), "{mechanism} {messages:?}: {last}");
    }
}

#[tokio::test]
async fn lockout_applies_on_all_nodes_until_unlocked() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let (other_node, _other) = authenticator(fake.clone()).await;
    for _ in 0..3 {
        assert_eq!(login(&auth, "ada", "wrong").await.unwrap_err(), AuthError::WrongPassword);
    }
    let reason = login(&auth, "ada", "correct horse").await.unwrap_err();
    assert!(matches!(reason, AuthError::LockedOut(_)));
    assert_eq!(reason.client_message(), AuthError::WrongPassword.client_message());
    wait_until(|| fake.ephemerals.lock().keys().any(|(space, _)| space == "lockout")).await;
    assert!(matches!(
        login(&other_node, "ada", "correct horse").await.unwrap_err(),
        AuthError::LockedOut(_)
    ));
    other_node.unlock("ada").await;
    assert!(login(&auth, "ada", "correct horse").await.is_ok());
    assert!(login(&other_node, "ada", "correct horse").await.is_ok());
}

#[tokio::test]
async fn guesses_lock_only_the_kind_of_address_from_which_they_come() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let (office, hotel, internet) = (1, 2, 3);
    let attempt = async |last: u8, password: &str| {
        let mut from = origin(Service::Imap, true);
        from.address = [192, 0, 2, last].into();
        let result = auth.verify_password("ada", password, &from).await;
        result.map_or_else(|reason| reason.label(), |_| "admitted")
    };
    for _ in 0..3 {
        assert_eq!(attempt(office, "correct horse").await, "admitted");
        assert_eq!(attempt(internet, "wrong").await, "wrong_password");
    }
    assert_eq!(attempt(office, "correct horse").await, "admitted");
    assert_eq!(attempt(internet, "correct horse").await, "locked_out", "nothing reset the count");
    assert_eq!(attempt(hotel, "correct horse").await, "locked_out");

    auth.unlock("ada").await;
    for _ in 0..3 {
        assert_eq!(attempt(office, "wrong").await, "wrong_password");
    }
    assert_eq!(attempt(office, "correct horse").await, "locked_out");
    assert!(auth.locked_until(fake.accounts.lock()[0].id).is_some());
    assert_eq!(attempt(hotel, "correct horse").await, "admitted");
}

#[tokio::test]
async fn app_password_neither_causes_nor_suffers_a_lockout_of_the_account() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let ada = fake.accounts.lock()[0].id;
    let create = |name| auth.create_app_password(Actor::Account(ada), ada, name, Vec::new());
    let ((id, revoked), (_, valid)) = (create("old").await.unwrap(), create("new").await.unwrap());
    auth.revoke_app_password(Actor::Account(ada), ada, id).await.unwrap();
    for (password, locks) in [(revoked.as_str(), false), ("wrong", true)] {
        for _ in 0..3 {
            assert_eq!(login(&auth, "ada", password).await.unwrap_err(), AuthError::WrongPassword);
        }
        assert_eq!(auth.locked_until(ada).is_some(), locks);
    }
    assert!(login(&auth, "ada", &valid).await.is_ok());
}

#[tokio::test]
async fn dav_client_with_an_old_password_locks_only_its_address() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    fake.set(key::LOCKOUT_ADDRESS, 12);
    let dav = origin(Service::Dav, true);
    for (passwords, locked) in
        [(&["old"; 6][..], ""), (&["a", "b", "c"], "this account"), (&["old"; 3], "this address")]
    {
        for password in passwords {
            assert!(auth.verify_password("ada", password, &dav).await.is_err());
        }
        match login(&auth, "ada", "correct horse").await {
            Ok(_) => assert_eq!(locked, ""),
            Err(error) => {
                assert!(!locked.is_empty() && error.to_string().contains(locked), "{error}")
            }
        }
        auth.unlock("ada").await;
    }
}

#[tokio::test]
async fn successful_login_resets_failure_count() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    for _ in 0..4 {
        for _ in 0..2 {
            assert_eq!(login(&auth, "ada", "wrong").await.unwrap_err(), AuthError::WrongPassword);
        }
        assert!(login(&auth, "ada", "correct horse").await.is_ok());
    }
}

#[tokio::test]
async fn password_spraying_locks_address_with_few_writes() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ADDRESS, 20);
    for n in 0..60 {
        let _ = login(&auth, &format!("user{n}"), "Winter2026").await;
    }
    let reason = login(&auth, "ada", "correct horse").await.unwrap_err();
    assert!(matches!(reason, AuthError::LockedOut(_)));
    wait_until(|| auth.inner.lockout.is_settled()).await;
    assert!(*fake.writes.lock() <= 6, "a fifth of the limit each, and the lock");
    auth.unlock("192.0.2.1").await;
    assert!(login(&auth, "ada", "correct horse").await.is_ok());
}

#[tokio::test]
async fn failures_add_up_across_nodes_and_success_resets_them() {
    let (fake, first, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 10);
    let (second, _second) = joined_authenticator(fake.clone(), &first).await;
    let (third, _third) = joined_authenticator(fake.clone(), &first).await;
    let nodes = [&first, &second, &third];
    let settled = || nodes.iter().all(|node| node.inner.lockout.is_settled());
    let guess = async |number: usize| {
        let refused = login(nodes[number % 3], "ada", "wrong").await.unwrap_err();
        wait_until(settled).await;
        refused
    };
    // All nodes count alike once they know the address.
    assert!(login(&third, "ada", "correct horse").await.is_ok());
    wait_until(|| fake.ephemerals.lock().keys().any(|(space, _)| space == "known-addresses")).await;
    // Each node publishes two failures, and a correct password on any node resets them all.
    for _ in 0..3 {
        for number in 0..6 {
            assert_eq!(guess(number).await, AuthError::WrongPassword);
        }
        assert!(login(&third, "ada", "correct horse").await.is_ok());
        wait_until(|| !fake.ephemerals.lock().keys().any(|(space, _)| space == "failures")).await;
    }
    let mut tried = 0;
    while guess(tried).await == AuthError::WrongPassword {
        tried += 1;
        assert!(tried <= 13, "the limit, and on each node one that was not told");
    }
    assert!(tried >= 10, "{tried}");
    wait_until(|| fake.ephemerals.lock().keys().any(|(space, _)| space == "lockout")).await;
    for node in nodes {
        let refused = login(node, "ada", "correct horse").await.unwrap_err();
        assert!(matches!(refused, AuthError::LockedOut(_)));
    }
    second.unlock("ada").await;
    for node in nodes {
        assert!(login(node, "ada", "correct horse").await.is_ok());
    }
}

#[tokio::test]
async fn concurrent_guesses_do_not_outrun_lockout() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 5);
    let guesses = (0..40).map(|_| {
        let auth = auth.clone();
        tokio::spawn(async move { login(&auth, "ada", "wrong").await.unwrap_err() })
    });
    let mut tried = 0;
    for guess in guesses.collect::<Vec<_>>() {
        tried += usize::from(guess.await.unwrap() == AuthError::WrongPassword);
    }
    assert!((5..=7).contains(&tried), "{tried}");
}

#[tokio::test]
async fn attempt_counts_even_if_client_disconnects() {
    let (fake, auth, _folder) = with_ada().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    for n in 1..=3 {
        let abandoned = login(&auth, "ada", "wrong");
        let _ = tokio::time::timeout(Duration::ZERO, abandoned).await;
        wait_until(|| auth.failures(Some("ada"), 10).len() == n).await;
    }
    let reason = login(&auth, "ada", "correct horse").await.unwrap_err();
    assert!(matches!(reason, AuthError::LockedOut(_)));
}

/// The hash dominates the time of an attempt, so equal hashes keep the time from revealing whether
/// an account exists, even on a node so busy that the minimum failure delay hides nothing.
#[tokio::test]
async fn every_failure_computes_one_hash_of_the_same_cost() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = tuned_authenticator(fake.clone(), 512, Duration::ZERO).await;
    let verifier = auth.hash_password("correct horse").await;
    let cost = verifier.0.split('$').nth(3).unwrap().to_owned();
    assert!(cost.starts_with("m=512,"), "{cost}");
    fake.put(user("ada", Some(verifier)));
    fake.put(user("cleo", None));
    for (name, reason) in [
        ("ada", AuthError::WrongPassword),
        ("bob", AuthError::UnknownUser),
        ("cleo", AuthError::WrongPassword),
    ] {
        assert_eq!(login(&auth, name, "wrong").await.unwrap_err(), reason);
        let verified = std::mem::take(&mut *auth.inner.hasher.verified.lock());
        assert_eq!(verified, [cost.as_str()], "{name}");
    }
}

#[tokio::test]
async fn failure_takes_at_least_minimum_delay() {
    let (auth, _folder) =
        tuned_authenticator(MemoryDirectory::new(), 64, Duration::from_millis(60)).await;
    for (name, password) in [("nobody", "x"), ("nobody", ""), ("", "x")] {
        let started = Instant::now();
        assert!(login(&auth, name, password).await.is_err());
        assert!(started.elapsed() >= Duration::from_millis(60), "{name:?} {password:?}");
    }
}

async fn wait_until(mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !done() {
        assert!(Instant::now() < deadline, "it did not happen");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn web_session_follows_account_state_on_every_node() {
    let (fake, auth, _folder) = with_ada().await;
    let (other_node, _other) = authenticator(fake.clone()).await;
    let identity = login(&auth, "ada", "correct horse").await.unwrap();
    let token = auth.create_session(&identity, CLIENT_ADDRESS.into()).await.unwrap();
    assert!(token.len() >= 43);
    assert!(fake.ephemerals.lock().keys().all(|(_, key)| key != token.as_bytes()));
    assert_eq!(other_node.session(&token, CLIENT_ADDRESS).unwrap().account.name, "ada");
    assert!(other_node.session(&token[1..], CLIENT_ADDRESS).is_none());
    edit(&fake, |a| a.state = AccountState::Disabled("gone".into()));
    assert!(other_node.session(&token, CLIENT_ADDRESS).is_none());
    edit(&fake, |a| a.state = AccountState::Enabled);
    assert!(auth.session(&token, CLIENT_ADDRESS).is_some());
    other_node.end_session(&token).await;
    assert!(auth.session(&token, CLIENT_ADDRESS).is_none());
}

#[tokio::test]
async fn web_session_ends_on_password_change() {
    let (fake, auth, _folder) = with_ada().await;
    let identity = login(&auth, "ada", "correct horse").await.unwrap();
    let token = auth.create_session(&identity, CLIENT_ADDRESS.into()).await.unwrap();
    edit(&fake, |a| a.display_name = "Countess".to_owned());
    assert!(auth.session(&token, CLIENT_ADDRESS).is_some());
    let new = auth.hash_password("correct horse").await;
    edit(&fake, |a| {
        if let AccountKind::User(user) = &mut a.kind {
            user.password = Some(new.clone());
        }
    });
    assert!(auth.session(&token, CLIENT_ADDRESS).is_none(), "even if the new one is the same");
}
