//! Tests of when open sessions are ended.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Account, Actor, Change, Kind, Space, State};
use tokio::time::timeout;

use super::Ended;
use crate::{
    Authenticator, Service,
    fake::{Fake, authenticator, origin, user},
    people::People,
};

const SOON: Duration = Duration::from_secs(8);

async fn anna() -> (Arc<Fake>, Authenticator, tempfile::TempDir, Account) {
    let fake = Fake::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let anna = user("anna", Some(auth.hash_password("correct horse").await));
    fake.put(anna.clone());
    (fake, auth, folder, anna)
}

fn test() -> Actor {
    Actor::System("test".to_owned())
}

#[tokio::test]
async fn a_session_ends_as_soon_as_its_account_is_not_what_it_was() {
    type Event = fn(&Fake, Account);
    let events: [(&str, Event, Ended); 4] = [
        (
            "disabled",
            |fake, account| {
                fake.put(Account { state: State::Disabled("gone".into()), ..account });
            },
            Ended::Disabled("gone".into()),
        ),
        (
            "expires by the clock",
            |fake, mut account| {
                if let Kind::User(user) = &mut account.kind {
                    let now = posthouse_cluster::Environment::real().clock.now();
                    user.expires = Some(now.after(Duration::from_millis(300)));
                }
                fake.put(account);
            },
            Ended::Expired,
        ),
        (
            "new password",
            |fake, mut account| {
                if let Kind::User(user) = &mut account.kind {
                    user.password = Some(posthouse_directory::PasswordVerifier("new".into()));
                }
                fake.put(account);
            },
            Ended::PasswordChanged,
        ),
        ("removed", |fake, account| fake.remove(account.id), Ended::Removed),
    ];
    for (what, event, cause) in events {
        let (fake, auth, _folder, anna) = anna().await;
        let from = origin(Service::Imap, true);
        let identity = auth.password("anna", "correct horse", &from).await.unwrap();
        let token = auth.create_session(&identity, from.address.into()).await.unwrap();
        let standing = auth.watch(&identity, &from);
        assert_eq!(standing.check(), Ok(()));
        assert!(timeout(Duration::from_millis(50), standing.ended()).await.is_err(), "{what}");
        event(&fake, anna);
        assert_eq!(timeout(SOON, standing.ended()).await.as_ref(), Ok(&cause), "{what}");
        assert_eq!(standing.check(), Err(cause.clone()), "{what}");
        assert!(auth.session(&token, from.address).is_none(), "{what}");
        let audit = fake.audit.lock().clone();
        assert!(audit.iter().any(|line| line.contains(&cause.to_string())), "{what}: {audit:?}");
    }
}

#[tokio::test]
async fn all_sessions_can_be_ended_at_once_and_new_ones_begun() {
    let (_fake, auth, _folder, anna) = anna().await;
    let from = origin(Service::Imap, true);
    let identity = auth.password("anna", "correct horse", &from).await.unwrap();
    let token = auth.create_session(&identity, from.address.into()).await.unwrap();
    let standing = auth.watch(&identity, &from);
    auth.sign_out(test(), anna.id).await.unwrap();
    assert_eq!(timeout(SOON, standing.ended()).await, Ok(Ended::SignedOut));
    assert!(auth.session(&token, from.address).is_none());

    let again = auth.password("anna", "correct horse", &from).await.unwrap();
    assert_eq!(auth.watch(&again, &from).check(), Ok(()));
    // A session that is registered after the sign-out ends immediately.
    let late = auth.watch(&identity, &from);
    assert_eq!(timeout(SOON, late.ended()).await, Ok(Ended::SignedOut));
}

#[tokio::test]
async fn a_rule_that_forbids_the_place_ends_sessions_there_and_refuses_new_ones() {
    let (fake, auth, _folder, _) = anna().await;
    let from = origin(Service::Imap, true);
    let identity = auth.password("anna", "correct horse", &from).await.unwrap();
    let standing = auth.watch(&identity, &from);
    let web = auth.watch(&identity, &origin(Service::Http, true));
    let rule = r#"{"name": "office", "services": ["imap"], "networks": ["10.0.0.0/8"]}"#;
    let change = Change::PutDocument {
        space: Space::AccessRule,
        key: vec![1; 16],
        value: Some(rule.to_owned()),
    };
    fake.change(test(), change).await.unwrap();
    assert_eq!(timeout(SOON, standing.ended()).await, Ok(Ended::NotAllowedHere));
    assert_eq!(web.check(), Ok(()));
    let refused = auth.password("anna", "correct horse", &from).await.unwrap_err();
    assert_eq!(refused.label(), "not_allowed_here");
    assert_eq!(refused.public(), crate::Reason::WrongPassword.public());
    assert!(auth.password("anna", "correct horse", &origin(Service::Http, true)).await.is_ok());
}
