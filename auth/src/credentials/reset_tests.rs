//! Tests what an administrator's reset of a local password ends, and what it keeps.

use std::sync::Arc;

use posthouse_directory::{Account, AccountKind, Actor, DocumentSpace, Rights, User};
use rcgen::{CertificateParams, KeyPair, SanType};

use crate::{
    AuthError, Authenticator, NewApiToken, Registrar, Service,
    credential::{document_key, fixed},
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, origin, user},
};

const GIVEN: &str = "given by the office 4";
const CHOSEN: &str = "battery staple gravel 9";

fn actor() -> Actor {
    Actor::System("test".to_owned())
}

async fn add_user(fake: &MemoryDirectory, auth: &Authenticator, name: &str) -> Arc<Account> {
    let password = Some(auth.hash_password("stolen").await);
    let login_names = vec![format!("{name}@example.test")];
    let kind =
        AccountKind::User(User { password, login_names, rights: Rights::Full, ..User::default() });
    fake.put(Account { kind, ..user(name, None) });
    fake.login(name).unwrap()
}

/// Creates an app password and an API token, and returns their texts.
async fn add_secrets(auth: &Authenticator, owner: &Account) -> [String; 2] {
    let (_, app) = auth.create_app_password(actor(), owner.id, "a", Vec::new()).await.unwrap();
    let new =
        NewApiToken { name: "a".into(), role: Rights::Full, networks: Vec::new(), valid_days: 1 };
    let (_, token) = auth.create_api_token(actor(), owner.id, new).await.unwrap();
    [app.to_string(), token.to_string()]
}

async fn are_accepted(auth: &Authenticator, name: &str, [app, token]: &[String; 2]) -> [bool; 2] {
    [
        auth.verify_password(name, app, &origin(Service::Imap, true)).await.is_ok(),
        auth.verify_api_token(token, &origin(Service::Http, true)).is_ok(),
    ]
}

#[tokio::test]
async fn reset_ends_what_the_old_password_could_create_and_keeps_the_second_factor() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (anna, bert) = (add_user(&fake, &auth, "anna").await, add_user(&fake, &auth, "bert").await);
    let (annas, berts) = (add_secrets(&auth, &anna).await, add_secrets(&auth, &bert).await);
    for (label, by) in [("own", Registrar::Owner), ("issued", Registrar::Administrator)] {
        let mut params = CertificateParams::default();
        params.subject_alt_names =
            vec![SanType::Rfc822Name("anna@example.test".try_into().unwrap())];
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        auth.register_certificate(actor(), anna.id, certificate.der(), label, by).await.unwrap();
    }
    auth.begin_totp(actor(), &anna, "anna").await.unwrap();
    let code = auth.inner.current_code(anna.id, 0).unwrap();
    auth.confirm_totp(actor(), anna.id, &code).await.unwrap().unwrap();
    assert_eq!(are_accepted(&auth, "anna", &annas).await, [true; 2]);

    auth.reset_password(actor(), &anna, &auth.new_password(GIVEN).await).await.unwrap();
    assert_eq!(are_accepted(&auth, "anna", &annas).await, [false; 2]);
    assert_eq!(are_accepted(&auth, "bert", &berts).await, [true; 2]);
    let labels: Vec<_> = auth.certificates(anna.id).into_iter().map(|(_, one)| one.label).collect();
    assert_eq!(labels, ["issued"]);
    assert!(auth.totp(anna.id).enabled);
}

#[tokio::test]
async fn own_change_ends_the_same_credentials_unless_it_replaces_a_temporary_password() {
    for is_temporary in [false, true] {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let anna = add_user(&fake, &auth, "anna").await;
        auth.set_must_change_password(actor(), &anna, is_temporary).await.unwrap();
        let secrets = add_secrets(&auth, &anna).await;
        let web = origin(Service::Http, true);
        auth.change_password("anna", "stolen", CHOSEN, None, &web).await.unwrap();
        assert_eq!(are_accepted(&auth, "anna", &secrets).await, [is_temporary; 2]);
    }
}

#[tokio::test]
async fn user_cannot_return_to_a_password_that_an_administrator_has_replaced() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    add_user(&fake, &auth, "anna").await;
    let (anna, web) = (|| fake.login("anna").unwrap(), origin(Service::Http, true));
    auth.change_password("anna", "stolen", CHOSEN, None, &web).await.unwrap();
    for given in ["the first attempt 7", GIVEN] {
        let temporary = auth.new_password(given).await.must_change(true);
        auth.reset_password(actor(), &anna(), &temporary).await.unwrap();
    }
    let refused = auth.change_password("anna", GIVEN, CHOSEN, None, &web).await.unwrap_err();
    assert!(refused.to_string().contains("an earlier password"), "{refused}");
    assert_eq!(auth.new_password_problem(&anna(), CHOSEN).await, None);
    auth.change_password("anna", GIVEN, "orchard lantern 52", None, &web).await.unwrap();
}

#[tokio::test]
async fn credential_that_is_written_after_the_reset_does_not_survive_it() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let authenticated = add_user(&fake, &auth, "anna").await;
    let password = auth.new_password(GIVEN).await;
    auth.reset_password(actor(), &authenticated, &password).await.unwrap();
    let late = add_secrets(&auth, &authenticated).await;
    for (account, is_reset) in [(fake.login("anna").unwrap(), false), (authenticated, true)] {
        assert_eq!(auth.revoke_if_reset(&account).await.unwrap(), is_reset);
        assert_eq!(are_accepted(&auth, "anna", &late).await, [!is_reset; 2]);
    }
}

#[tokio::test]
async fn one_time_password_only_chooses_another_and_only_in_time() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (anna, web) = (add_user(&fake, &auth, "anna").await, origin(Service::Http, true));
    let one_time = auth.new_password(GIVEN).await.one_time();
    let change = || auth.change_password("anna", GIVEN, CHOSEN, None, &web);
    auth.reset_password(actor(), &anna, &one_time).await.unwrap();
    let refused = auth.verify_web_login("anna", GIVEN, None, &web).await.unwrap_err();
    assert_eq!(refused, AuthError::PasswordExpired);

    let key = (DocumentSpace::Credential, document_key(anna.id, fixed::PASSWORD));
    let mut record: serde_json::Value = serde_json::from_str(&fake.documents.lock()[&key]).unwrap();
    assert!(record["valid_until"].is_u64(), "{record}");
    record["valid_until"] = 1.into();
    fake.documents.lock().insert(key, record.to_string().into());
    assert_eq!(change().await.unwrap_err().to_string(), "the one-time password has expired");

    auth.reset_password(actor(), &anna, &one_time).await.unwrap();
    let changed = change().await.unwrap();
    assert_eq!(auth.password_state(&changed.account).valid_until, None);
    assert!(change().await.is_err());
}
