//! Tests of when open sessions are ended.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Account, AccountKind, AccountState, Actor, Change, DocumentSpace};
use tokio::time::timeout;

use super::SessionEndReason;
use crate::{
    Authenticator, Service,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, origin, user},
};

const END_TIMEOUT: Duration = Duration::from_secs(8);

async fn anna() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, Account) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let anna = user("anna", Some(auth.hash_password("correct horse").await));
    fake.put(anna.clone());
    (fake, auth, folder, anna)
}

fn test_actor() -> Actor {
    Actor::System("test".to_owned())
}

#[tokio::test(start_paused = true)]
async fn session_ends_when_account_becomes_invalid() {
    type Event = fn(&MemoryDirectory, Account);
    let events: [(&str, Event, SessionEndReason); 4] = [
        (
            "disabled",
            |fake, account| {
                fake.put(Account { state: AccountState::Disabled("gone".into()), ..account });
            },
            SessionEndReason::Disabled("gone".into()),
        ),
        (
            "expires by the clock",
            |fake, mut account| {
                if let AccountKind::User(user) = &mut account.kind {
                    let now = posthouse_cluster::Environment::real().clock.now();
                    user.expires = Some(now.after(Duration::from_millis(300)));
                }
                fake.put(account);
            },
            SessionEndReason::Expired,
        ),
        (
            "new password",
            |fake, mut account| {
                if let AccountKind::User(user) = &mut account.kind {
                    user.password = Some(posthouse_directory::PasswordVerifier("new".into()));
                }
                fake.put(account);
            },
            SessionEndReason::PasswordChanged,
        ),
        ("removed", |fake, account| fake.remove(account.id), SessionEndReason::Removed),
    ];
    for (what, event, cause) in events {
        let (fake, auth, _folder, anna) = anna().await;
        let from = origin(Service::Imap, true);
        let identity = auth.verify_password("anna", "correct horse", &from).await.unwrap();
        let token = auth.create_session(&identity, from.address.into()).await.unwrap();
        let session = auth.watch_session(&identity, &from);
        assert_eq!(session.check(), Ok(()));
        assert!(timeout(Duration::from_millis(50), session.ended()).await.is_err(), "{what}");
        event(&fake, anna);
        if cause == SessionEndReason::Expired {
            // The monitor handles the update first, so that only its periodic check sees the expiry.
            tokio::time::sleep(Duration::from_millis(200)).await;
            // Accounts expire by the wall clock, which the paused clock does not advance.
            std::thread::sleep(Duration::from_millis(310));
        }
        assert_eq!(timeout(END_TIMEOUT, session.ended()).await.as_ref(), Ok(&cause), "{what}");
        assert_eq!(session.check(), Err(cause.clone()), "{what}");
        assert!(auth.session(&token, from.address).is_none(), "{what}");
        let audit = fake.audit.lock().clone();
        assert!(audit.iter().any(|line| line.contains(&cause.to_string())), "{what}: {audit:?}");
    }
}

#[tokio::test]
async fn sign_out_ends_all_sessions_and_allows_new_ones() {
    let (_fake, auth, _folder, anna) = anna().await;
    let from = origin(Service::Imap, true);
    let identity = auth.verify_password("anna", "correct horse", &from).await.unwrap();
    let token = auth.create_session(&identity, from.address.into()).await.unwrap();
    let session = auth.watch_session(&identity, &from);
    auth.sign_out(test_actor(), anna.id).await.unwrap();
    assert_eq!(timeout(END_TIMEOUT, session.ended()).await, Ok(SessionEndReason::SignedOut));
    assert!(auth.session(&token, from.address).is_none());

    let again = auth.verify_password("anna", "correct horse", &from).await.unwrap();
    assert_eq!(auth.watch_session(&again, &from).check(), Ok(()));
    // A session that is registered after the sign-out ends immediately.
    let late = auth.watch_session(&identity, &from);
    assert_eq!(timeout(END_TIMEOUT, late.ended()).await, Ok(SessionEndReason::SignedOut));
}

#[tokio::test]
async fn access_rule_ends_sessions_and_rejects_new_logins() {
    let (fake, auth, _folder, _) = anna().await;
    let from = origin(Service::Imap, true);
    let identity = auth.verify_password("anna", "correct horse", &from).await.unwrap();
    let session = auth.watch_session(&identity, &from);
    let web = auth.watch_session(&identity, &origin(Service::Http, true));
    let rule = r#"{"name": "office", "services": ["imap"], "networks": ["10.0.0.0/8"]}"#;
    let change = Change::PutDocument {
        space: DocumentSpace::AccessRule,
        key: vec![1; 16],
        value: Some(rule.to_owned()),
    };
    fake.change(test_actor(), change).await.unwrap();
    assert_eq!(timeout(END_TIMEOUT, session.ended()).await, Ok(SessionEndReason::NotAllowedHere));
    assert_eq!(web.check(), Ok(()));
    let refused = auth.verify_password("anna", "correct horse", &from).await.unwrap_err();
    assert_eq!(refused.label(), "not_allowed_here");
    assert_eq!(refused.client_message(), crate::AuthError::WrongPassword.client_message());
    assert!(
        auth.verify_password("anna", "correct horse", &origin(Service::Http, true)).await.is_ok()
    );
}

#[tokio::test]
async fn session_with_a_client_certificate_lasts_an_hour() {
    use crate::Mechanism::{External, Plain};
    let (_fake, auth, _folder, anna) = anna().await;
    let (anna, from) = (Arc::new(anna), origin(Service::Imap, true));
    for (mechanism, minutes, expected) in [
        (External, 50, Ok(())),
        (External, 60, Err(SessionEndReason::CertificateCheckDue)),
        (Plain, 60, Ok(())),
    ] {
        let mut identity = auth.inner.admission.admit(anna.clone(), mechanism, &from).unwrap();
        identity.grant.logged_in_at.0 -= minutes * 60_000;
        assert_eq!(auth.watch_session(&identity, &from).check(), expected, "{mechanism:?}");
    }
}
