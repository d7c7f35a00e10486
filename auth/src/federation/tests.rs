//! Tests the validation of tokens and the mapping of their users, through the SASL mechanisms.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_directory::{
    Account, AccountKind, AccountState, Actor, Change, DocumentSpace, Rights, SourceId, new_id,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair},
};
use serde_json::{Value, json};

use crate::{
    Authenticator, OidcProvider, Service, Step, TwoFactorPolicy, TwoFactorScope,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, mapped, origin, sid, user},
};

const ISSUER: &str = "https://id.example.test/tenant-a/v2.0";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn new_key() -> EcdsaKeyPair {
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &SystemRandom::new()).unwrap();
    EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &SystemRandom::new()).unwrap()
}

fn sign(key: &EcdsaKeyPair, header: &Value, claims: &Value) -> String {
    let signed = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
    format!("{signed}.{}", encode(key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap()))
}

struct Fixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    key: EcdsaKeyPair,
    provider: OidcProvider,
    _folder: tempfile::TempDir,
}

impl Fixture {
    /// Configures a provider as for Entra ID, and creates anna, bert and the administrator root.
    async fn new() -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let mut root = user("root", None);
        if let AccountKind::User(user) = &mut root.kind {
            user.rights = Rights::ReadOnly;
        }
        [user("anna", None), user("bert", None), root].into_iter().for_each(|one| fake.put(one));
        let provider = OidcProvider {
            enabled: true,
            issuer: ISSUER.into(),
            subject_claim: "oid".into(),
            login_claim: "upn".into(),
            mail_audience: "posthouse".into(),
            mail_scope: "api://posthouse/mail".into(),
            ..OidcProvider::default()
        };
        let fixture = Self { fake, auth, key: new_key(), provider, _folder: folder };
        assert!(fixture.auth.start("XOAUTH2", origin(Service::Imap, true)).is_err());
        fixture.save_provider().await;
        fixture
    }

    async fn apply(&self, change: Change) {
        self.fake.change(Actor::System("test".into()), change).await.unwrap();
    }

    async fn save_provider(&self) {
        self.apply(Change::put(OidcProvider::KEY, &self.provider)).await;
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
        let keys = json!([{ "kty": "EC", "kid": "k1", "x": encode(x), "y": encode(y) }]);
        let keys = serde_json::from_value(keys).unwrap();
        self.auth.inner.oidc_metadata.preload(&self.provider, keys).await;
    }

    /// Returns valid claims for anna, with `changes` applied.
    fn claims(&self, changes: Value) -> Value {
        let expires = self.auth.inner.now().seconds() + 600;
        let mut claims = json!({
            "iss": self.provider.issuer, "aud": "posthouse", "exp": expires, "scp": "mail", "oid": "1", "upn": "anna",
        });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        claims
    }

    fn token(&self, changes: Value) -> String {
        sign(&self.key, &json!({ "alg": "ES256", "kid": "k1" }), &self.claims(changes))
    }

    /// Returns the account's name, or the status for the client and the recorded reason.
    async fn login_as(&self, authzid: &str, token: &str) -> String {
        let mut exchange = self.auth.start("XOAUTH2", origin(Service::Imap, true)).unwrap();
        let message = format!("user={authzid}\u{1}auth=Bearer {token}\u{1}\u{1}");
        let challenge = match exchange.step(message.as_bytes()).await {
            Step::Done { identity, .. } => return identity.account.name.clone(),
            Step::Challenge(challenge) => serde_json::from_slice::<Value>(&challenge).unwrap(),
            Step::Failed(reason) => return reason.to_string(),
        };
        assert_eq!(challenge["scope"], self.provider.mail_scope);
        // The failure is recorded before the client replies, and only once.
        let recorded = self.auth.failures(None, 1000);
        assert!(matches!(exchange.step(b"").await, Step::Failed(it) if it == recorded[0].reason));
        assert_eq!(self.auth.failures(None, 1000).len(), recorded.len());
        format!("{}: {}", challenge["status"], recorded[0].reason)
    }

    async fn expect(&self, changes: Value, expected: &str) {
        let outcome = self.login_as("", &self.token(changes.clone())).await;
        let is_refusal = expected.contains(' ');
        assert!(
            if is_refusal { outcome.contains(expected) } else { outcome == expected },
            "{changes}: {outcome}"
        );
    }
}

#[tokio::test]
async fn token_must_be_for_this_tenant_audience_time_and_scope() {
    let fixture = Fixture::new().await;
    let now = fixture.auth.inner.now().seconds();
    for (changes, expected) in [
        (json!({}), "anna"),
        (
            json!({ "aud": ["other", "posthouse"], "scp": null, "scope": "a api://posthouse/mail" }),
            "anna",
        ),
        (json!({ "iss": "https://id.example.test/tenant-b/v2.0" }), "another issuer or tenant"),
        (json!({ "aud": "other" }), "another audience: other"),
        (json!({ "aud": null }), "another audience"),
        (json!({ "exp": now - 600 }), "has expired"),
        (json!({ "exp": null }), "has expired"),
        (json!({ "nbf": now + 600 }), "not valid yet"),
        (json!({ "scp": "mail.read" }), "\"insufficient_scope\": the token was rejected"),
        // An ID token has no scope.
        (json!({ "scp": null, "nonce": "n" }), "lacks the scope"),
    ] {
        fixture.expect(changes, expected).await;
    }
    let token = fixture.token(json!({}));
    assert_eq!(fixture.login_as("anna", &token).await, "anna");
    assert!(fixture.login_as("bert", &token).await.contains("not authorised to act as bert"));
}

#[tokio::test]
async fn token_must_be_signed_by_the_provider() {
    let fixture = Fixture::new().await;
    let claims = fixture.claims(json!({}));
    let unsigned = format!("{}.{}.", encode(r#"{"alg":"none"}"#), encode(claims.to_string()));
    let with_header = |header| sign(&fixture.key, &header, &claims);
    for (token, expected) in [
        (unsigned, "it is not signed"),
        (
            sign(&new_key(), &json!({ "alg": "ES256", "kid": "k1" }), &claims),
            "no key of the provider",
        ),
        (with_header(json!({ "alg": "ES256", "kid": "k2" })), "no key of the provider"),
        (with_header(json!({ "alg": "RS256", "kid": "k1" })), "no key of the provider"),
        (with_header(json!({ "alg": "HS256" })), "give the provider a signing key"),
        (with_header(json!({ "alg": "ES256", "crit": ["b64"] })), "unknown extension"),
        ("opaque".to_owned(), "not a JSON Web Token"),
    ] {
        let outcome = fixture.login_as("", &token).await;
        assert!(
            outcome.starts_with("\"invalid_token\"") && outcome.contains(expected),
            "{outcome}"
        );
    }
}

#[tokio::test]
async fn mutated_token_is_never_accepted() {
    let (fixture, mut random) = (Fixture::new().await, StdRng::seed_from_u64(7519));
    let valid = fixture.token(json!({})).into_bytes();
    for _ in 0..500 {
        let (mut token, at) = (valid.clone(), random.random_range(0..valid.len()));
        match random.random_range(0..3) {
            0 => token[at] ^= 1 << random.random_range(0..7),
            1 => token.insert(at, b".A=-"[random.random_range(0..4)]),
            _ => token.truncate(at),
        }
        crate::fuzz::jwt(&token);
        let token = String::from_utf8(token).unwrap();
        assert!(fixture.auth.inner.verify_access_token(&fixture.provider, &token).await.is_err());
    }
}

#[tokio::test]
async fn name_selects_an_account_only_until_it_is_linked() {
    let mut fixture = Fixture::new().await;
    for (changes, expected) in [
        (json!({ "oid": null }), "no claim oid"),
        (json!({ "upn": "nobody" }), "no account has the name nobody (oid 1)"),
        (json!({ "upn": "root" }), "the privileged account root has not been linked"),
        (json!({}), "anna"),
        // The provider renames the user, and gives her old name to another.
        (json!({ "upn": "bert" }), "anna"),
        (json!({ "oid": "2" }), "the account anna is linked to another user"),
    ] {
        fixture.expect(changes, expected).await;
    }
    let bert = fixture.fake.login("bert").unwrap().id.0.as_bytes().to_vec();
    let search_right = (DocumentSpace::ArchiveRight, bert);
    fixture.fake.documents.lock().insert(search_right.clone(), "{}".into());
    fixture.expect(json!({ "oid": "2", "upn": "bert" }), "the privileged account bert").await;
    fixture.fake.documents.lock().remove(&search_right);
    let root = fixture.fake.login("root").unwrap().id;
    fixture.apply(Change::put(root, &fixture.provider.link("3"))).await;
    fixture.expect(json!({ "oid": "3" }), "root").await;

    // The values of another claim are unrelated to the existing links.
    (fixture.provider.subject_claim, fixture.provider.login_claim) = ("sub".into(), "email".into());
    fixture.save_provider().await;
    fixture.expect(json!({ "sub": "3", "email": "bert" }), "has not verified the email").await;
    fixture.expect(json!({ "sub": "3", "email": "bert", "email_verified": true }), "bert").await;
}

#[tokio::test]
async fn two_factor_policy_needs_a_second_factor_at_the_provider() {
    let mut fixture = Fixture::new().await;
    let policy =
        TwoFactorPolicy::default().with_scopes(&[TwoFactorScope::Everyone], Default::default());
    fixture.apply(Change::put(TwoFactorPolicy::KEY, &policy)).await;
    fixture.expect(json!({ "amr": ["pwd"] }), "an app password is required").await;
    fixture.expect(json!({ "amr": ["pwd", "mfa"] }), "anna").await;
    fixture.provider.enforces_mfa = true;
    fixture.save_provider().await;
    fixture.expect(json!({}), "anna").await;
}

#[tokio::test]
async fn reused_name_at_ad_fs_never_opens_the_former_owners_account() {
    let mut fixture = Fixture::new().await;
    fixture.provider.issuer = "https://fs.example.test/adfs".into();
    fixture.provider.subject_claim = "sub".into();
    fixture.save_provider().await;
    let (fake, source) = (&fixture.fake, SourceId(new_id()));
    let carl = || json!({ "sub": "derived from carl", "upn": "carl" });
    let first = mapped("carl", source, "carl@AD.TEST");
    fake.put(first.clone());
    fake.sids.lock().insert(first.id, sid(1));
    fixture.expect(carl(), "carl").await;

    // The name is reused, and Posthouse learns of it in three steps.
    let mut with_sid = carl();
    with_sid["primarysid"] = sid(2).to_string().into();
    fixture.expect(with_sid, "belongs to a former user").await;
    fake.put(Account { name: "carl.old".into(), ..first.clone() });
    fixture.expect(carl(), "no account has the name carl").await;
    fake.put(mapped("carl", source, "carl@AD.TEST"));
    fixture.expect(carl(), "carl").await;
    assert_eq!(fixture.auth.oidc_subject(first.id), None);

    // A local account keeps its link to any name until it is disabled.
    let root = (*fake.login("root").unwrap()).clone();
    fixture.apply(Change::put(root.id, &fixture.provider.link("derived from dora"))).await;
    let dora = || json!({ "sub": "derived from dora", "upn": "dora" });
    fixture.auth.unlink_disabled_accounts().await.unwrap();
    fixture.expect(dora(), "root").await;
    fake.put(Account { state: AccountState::Disabled("left".into()), ..root.clone() });
    fixture.auth.unlink_disabled_accounts().await.unwrap();
    fake.put(root);
    fixture.expect(dora(), "no account has the name dora").await;
}
