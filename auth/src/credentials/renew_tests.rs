//! Tests of password changes: policy, derived credentials and expiry.

use std::sync::Arc;

use posthouse_directory::{Account, Actor, Change, Kind, Space, key};

use crate::{
    Authenticator, Identity, Reason, Service, Step, Unchanged,
    credential::{document_key, fixed},
    fake::{Fake, authenticator, joined, origin, user},
    people::People,
};

const OLD: &str = "correct horse";
const NEW: &str = "battery staple";

fn test() -> Actor {
    Actor::System("test".to_owned())
}

/// Creates the user `anna` in the same way as the web UI.
async fn site() -> (Arc<Fake>, Authenticator, tempfile::TempDir) {
    let fake = Fake::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let mut anna = user("anna", None);
    let kept = auth.new_password(OLD).await.give(&mut anna);
    fake.put(anna);
    fake.change(test(), Change::All(kept)).await.unwrap();
    (fake, auth, folder)
}

fn anna(fake: &Fake) -> Arc<Account> {
    fake.login("anna").unwrap()
}

async fn imap(auth: &Authenticator, password: &str) -> Result<Identity, Reason> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(format!("\0anna\0{password}").as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

async fn renew(
    auth: &Authenticator,
    old: &str,
    new: &str,
    code: Option<&str>,
) -> Result<Identity, Reason> {
    let renewed = auth.renew_password("anna", old, new, code, &origin(Service::Http, true)).await;
    renewed.map_err(|unchanged| match unchanged {
        Unchanged::Refused(reason) => reason,
        Unchanged::Failed(error) => panic!("{error}"),
    })
}

#[tokio::test]
async fn scram_is_offered_before_anybody_has_signed_on() {
    let (_fake, auth, _folder) = site().await;
    let offered = || auth.offered(&origin(Service::Imap, true)).contains(&"SCRAM-SHA-256");
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while !offered() {
        assert!(std::time::Instant::now() < deadline, "it is not offered");
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn a_password_that_must_be_changed_is_good_for_changing_it_only() {
    let (fake, auth, _folder) = site().await;
    let web = origin(Service::Http, true);
    assert!(auth.ask_for_new_password(test(), &anna(&fake), true).await.unwrap());
    let (other_node, _other) = joined(fake.clone(), &auth).await;
    for node in [&auth, &other_node] {
        let refused = imap(node, OLD).await.unwrap_err();
        assert!(refused.public().contains("must be changed"), "{refused}");
        assert_eq!(imap(node, "wrong").await.unwrap_err(), Reason::WrongPassword);
        let refused = node.web_password("anna", OLD, None, &web).await.unwrap_err();
        assert_eq!(refused, Reason::PasswordExpired);
    }
    assert_eq!(renew(&auth, "wrong", NEW, None).await.unwrap_err(), Reason::WrongPassword);
    let same = renew(&auth, OLD, OLD, None).await.unwrap_err();
    assert!(same.to_string().contains("the same as before"), "{same}");
    let identity = renew(&auth, OLD, NEW, None).await.unwrap();
    let session = auth.create_session(&identity, web.address.into()).await.unwrap();
    assert!(auth.session(&session, web.address).is_some());
    assert!(imap(&other_node, NEW).await.is_ok());
    assert_eq!(imap(&auth, OLD).await.unwrap_err(), Reason::WrongPassword);

    // An administrator sets an initial password. Kerberos tickets and app passwords do not depend
    // on it.
    let given = auth.new_password("from the office").await.must_change(true);
    auth.put_password(test(), &anna(&fake), &given).await.unwrap();
    let (_, app) = auth.make_app_password(test(), anna(&fake).id, "phone", vec![]).await.unwrap();
    assert_eq!(imap(&auth, "from the office").await.unwrap_err(), Reason::PasswordExpired);
    assert!(imap(&auth, &app).await.is_ok());
    assert!(auth.ask_for_new_password(test(), &anna(&fake), false).await.unwrap());
    assert!(imap(&auth, "from the office").await.is_ok());
}

#[tokio::test]
async fn a_password_gets_too_old_and_its_age_begins_when_it_counts() {
    let (fake, auth, _folder) = site().await;
    let record = (Space::Credential, document_key(anna(&fake).id, fixed::PASSWORD));
    fake.set(key::PASSWORD_MAX_AGE, 30);
    assert!(imap(&auth, OLD).await.is_ok());
    let known = fake.documents.lock().get(&record).unwrap().to_string();
    let mut old: serde_json::Value = serde_json::from_str(&known).unwrap();
    old["set"] = 1.into();
    fake.documents.lock().insert(record.clone(), old.to_string().into());
    assert_eq!(imap(&auth, OLD).await.unwrap_err(), Reason::PasswordExpired);
    fake.set(key::PASSWORD_MAX_AGE, 0);
    assert!(imap(&auth, OLD).await.is_ok());

    // A password without a record ages from its next login.
    fake.documents.lock().remove(&record);
    fake.set(key::PASSWORD_MAX_AGE, 30);
    assert!(imap(&auth, OLD).await.is_ok());
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while auth.password_state(&anna(&fake)).expires.is_none() {
        assert!(std::time::Instant::now() < deadline, "nothing was written down");
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn former_passwords_are_not_taken_again_and_not_readable() {
    let (fake, auth, _folder) = site().await;
    fake.set(key::PASSWORD_HISTORY, 3);
    let verifier = anna(&fake).user().unwrap().password.clone().unwrap().0;
    for (from, to, taken) in [
        (OLD, "the second one", true),
        ("the second one", OLD, false),
        ("the second one", "the third one", true),
        ("the third one", OLD, false),
        ("the third one", "the second one", false),
        ("the third one", "the fourth one", true),
        ("the fourth one", OLD, true),
    ] {
        let got = renew(&auth, from, to, None).await;
        assert_eq!(got.is_ok(), taken, "{to}: {got:?}");
        if let Err(reason) = got {
            assert!(reason.to_string().contains("last 3"), "{reason}");
        }
        let documents = fake.documents.lock();
        assert!(
            documents.values().all(|text| !text.contains(&verifier) && !text.contains("argon2"))
        );
    }
    let anna = anna(&fake);
    let problem = auth.new_password_problem(Some(&anna), &["anna"], "the fourth one").await;
    assert!(problem.is_some(), "the rule holds for administrators, too");
}

#[tokio::test]
async fn a_new_password_that_is_not_taken_costs_no_code() {
    let (fake, auth, _folder) = site().await;
    let id = anna(&fake).id;
    auth.begin_totp(test(), &anna(&fake), "anna@example.test").await.unwrap();
    let code = |off: i64| auth.inner.code_now(id, off).unwrap();
    auth.confirm_totp(test(), id, &code(0)).await.unwrap().unwrap();
    auth.ask_for_new_password(test(), &anna(&fake), true).await.unwrap();
    assert_eq!(renew(&auth, OLD, NEW, None).await.unwrap_err(), Reason::SecondFactorWanted);
    let next = code(1);
    let short = renew(&auth, OLD, "short", Some(&next)).await.unwrap_err();
    assert!(short.to_string().contains("at least 10"), "{short}");
    assert!(renew(&auth, OLD, NEW, Some(&next)).await.is_ok());
}

#[tokio::test]
async fn the_password_of_a_source_that_does_not_allow_it_is_not_changed_here() {
    let (fake, auth, _folder) = site().await;
    let mut bert = user("bert", None);
    assert!(!auth.can_change_password(&bert), "there is none");
    if let Kind::User(user) = &mut bert.kind {
        user.principals.push("bert@AD.EXAMPLE.TEST".to_owned());
    }
    let source = posthouse_directory::SourceId(posthouse_directory::fresh_id());
    let bert = crate::fake::mapped("bert", source, "bert@AD.EXAMPLE.TEST");
    fake.put(bert.clone());
    assert!(!auth.can_change_password(&bert), "its source is gone");
    assert!(auth.can_change_password(&anna(&fake)));
    assert!(!auth.ask_for_new_password(test(), &bert, true).await.unwrap());
}
