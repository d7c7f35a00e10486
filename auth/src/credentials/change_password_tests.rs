//! Tests of password changes: policy, derived credentials and expiry.

use std::sync::Arc;

use posthouse_directory::{Account, AccountKind, Actor, Change, DocumentSpace, key};

use crate::{
    AuthError, Authenticator, Identity, PasswordChangeError, Service, Step,
    credential::{document_key, fixed},
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, joined_authenticator, origin, user},
};

const OLD: &str = "correct horse staple";
const NEW: &str = "battery staple 9";

fn test_actor() -> Actor {
    Actor::System("test".to_owned())
}

/// Creates the user `anna` in the same way as the web UI.
async fn setup() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let mut anna = user("anna", None);
    let changes = auth.new_password(OLD).await.apply_to(&mut anna);
    fake.put(anna);
    fake.change(test_actor(), Change::All(changes)).await.unwrap();
    (fake, auth, folder)
}

fn anna(fake: &MemoryDirectory) -> Arc<Account> {
    fake.login("anna").unwrap()
}

async fn imap(auth: &Authenticator, password: &str) -> Result<Identity, AuthError> {
    let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
    match exchange.step(format!("\0anna\0{password}").as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("PLAIN has no challenge"),
    }
}

async fn change_password(
    auth: &Authenticator,
    old: &str,
    new: &str,
    code: Option<&str>,
) -> Result<Identity, AuthError> {
    let changed = auth.change_password("anna", old, new, code, &origin(Service::Http, true)).await;
    changed.map_err(|change_error| match change_error {
        PasswordChangeError::Refused(reason) => reason,
        PasswordChangeError::Failed(error) => panic!("{error}"),
    })
}

#[tokio::test]
async fn scram_is_offered_before_first_login() {
    let (_fake, auth, _folder) = setup().await;
    let offered =
        || auth.offered_mechanisms(&origin(Service::Imap, true)).contains(&"SCRAM-SHA-256");
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while !offered() {
        assert!(std::time::Instant::now() < deadline, "it is not offered");
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn must_change_password_only_permits_password_change() {
    let (fake, auth, _folder) = setup().await;
    let web = origin(Service::Http, true);
    assert!(auth.set_must_change_password(test_actor(), &anna(&fake), true).await.unwrap());
    let (other_node, _other) = joined_authenticator(fake.clone(), &auth).await;
    for node in [&auth, &other_node] {
        let refused = imap(node, OLD).await.unwrap_err();
        assert!(refused.client_message().contains("must be changed"), "{refused}");
        assert_eq!(imap(node, "wrong").await.unwrap_err(), AuthError::WrongPassword);
        let refused = node.verify_web_login("anna", OLD, None, &web).await.unwrap_err();
        assert_eq!(refused, AuthError::PasswordExpired);
    }
    assert_eq!(
        change_password(&auth, "wrong", NEW, None).await.unwrap_err(),
        AuthError::WrongPassword
    );
    let same = change_password(&auth, OLD, OLD, None).await.unwrap_err();
    assert!(same.to_string().contains("the same as the current password"), "{same}");
    let identity = change_password(&auth, OLD, NEW, None).await.unwrap();
    let session = auth.create_session(&identity, web.address.into()).await.unwrap();
    assert!(auth.session(&session, web.address).is_some());
    assert!(imap(&other_node, NEW).await.is_ok());
    assert_eq!(imap(&auth, OLD).await.unwrap_err(), AuthError::WrongPassword);

    // An administrator sets an initial password. Kerberos tickets and app passwords do not depend
    // on it.
    let given = auth.new_password("from the office").await.must_change(true);
    auth.put_password(test_actor(), &anna(&fake), &given).await.unwrap();
    let (_, app) =
        auth.create_app_password(test_actor(), anna(&fake).id, "phone", vec![]).await.unwrap();
    assert_eq!(imap(&auth, "from the office").await.unwrap_err(), AuthError::PasswordExpired);
    assert!(imap(&auth, &app).await.is_ok());
    assert!(auth.set_must_change_password(test_actor(), &anna(&fake), false).await.unwrap());
    assert!(imap(&auth, "from the office").await.is_ok());
}

#[tokio::test]
async fn password_expires_and_unknown_age_starts_at_next_login() {
    let (fake, auth, _folder) = setup().await;
    let record = (DocumentSpace::Credential, document_key(anna(&fake).id, fixed::PASSWORD));
    fake.set(key::PASSWORD_MAX_AGE, 30);
    assert!(imap(&auth, OLD).await.is_ok());
    let known = fake.documents.lock().get(&record).unwrap().to_string();
    let mut old: serde_json::Value = serde_json::from_str(&known).unwrap();
    old["set"] = 1.into();
    fake.documents.lock().insert(record.clone(), old.to_string().into());
    assert_eq!(imap(&auth, OLD).await.unwrap_err(), AuthError::PasswordExpired);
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
async fn password_history_prevents_reuse_and_is_encrypted() {
    let (fake, auth, _folder) = setup().await;
    fake.set(key::PASSWORD_HISTORY, 3);
    let verifier = anna(&fake).user().unwrap().password.clone().unwrap().0;
    for (from, to, accepted) in [
        (OLD, "the second one", true),
        ("the second one", OLD, false),
        ("the second one", "the third one", true),
        ("the third one", OLD, false),
        ("the third one", "the second one", false),
        ("the third one", "the fourth one", true),
        ("the fourth one", OLD, true),
    ] {
        let got = change_password(&auth, from, to, None).await;
        assert_eq!(got.is_ok(), accepted, "{to}: {got:?}");
        if let Err(reason) = got {
            assert!(reason.to_string().contains("last 3"), "{reason}");
        }
        let documents = fake.documents.lock();
        assert!(
            documents.values().all(|text| !text.contains(&verifier) && !text.contains("argon2"))
        );
    }
    let anna = anna(&fake);
    let problem = auth.new_password_problem(&anna, "the fourth one").await;
    assert!(problem.is_some(), "the rule holds for administrators, too");
}

#[tokio::test]
async fn rejected_new_password_does_not_consume_totp_code() {
    let (fake, auth, _folder) = setup().await;
    let id = anna(&fake).id;
    auth.begin_totp(test_actor(), &anna(&fake), "anna@example.test").await.unwrap();
    let code = |step_offset: i64| auth.inner.current_code(id, step_offset).unwrap();
    auth.confirm_totp(test_actor(), id, &code(0)).await.unwrap().unwrap();
    auth.set_must_change_password(test_actor(), &anna(&fake), true).await.unwrap();
    assert_eq!(
        change_password(&auth, OLD, NEW, None).await.unwrap_err(),
        AuthError::SecondFactorWanted
    );
    let next = code(1);
    let short = change_password(&auth, OLD, "short", Some(&next)).await.unwrap_err();
    assert!(short.to_string().contains("at least 10"), "{short}");
    assert!(change_password(&auth, OLD, NEW, Some(&next)).await.is_ok());
}

#[tokio::test]
async fn password_change_requires_source_that_allows_it() {
    let (fake, auth, _folder) = setup().await;
    let mut bert = user("bert", None);
    assert!(!auth.can_change_password(&bert), "there is none");
    if let AccountKind::User(user) = &mut bert.kind {
        user.principals.push("bert@AD.EXAMPLE.TEST".to_owned());
    }
    let source = posthouse_directory::SourceId(posthouse_directory::new_id());
    let bert = crate::fake::mapped("bert", source, "bert@AD.EXAMPLE.TEST");
    fake.put(bert.clone());
    assert!(!auth.can_change_password(&bert), "its source is gone");
    assert!(auth.can_change_password(&anna(&fake)));
    assert!(!auth.set_must_change_password(test_actor(), &bert, true).await.unwrap());
}
