//! Complete SCRAM exchanges with a test client (the client side of RFC 5802 §3).

use std::{sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Actor, SourceId, key, new_id};

use super::*;
use crate::{
    Authenticator, Service, TlsSessionInfo,
    credential::{document_key, fixed},
    fake::{MemoryDirectory, authenticator, mapped, origin, user},
    verify::{password::text::Password, scram::keys},
};

const PASSWORD: &str = "correct horse";

/// A SCRAM client that tests can configure to misbehave.
#[derive(Clone)]
struct TestClient {
    name: &'static str,
    password: &'static str,
    gs2_header: &'static str,
    binding: Vec<u8>,
    nonce: &'static str,
}

impl TestClient {
    fn new(name: &'static str, password: &'static str) -> Self {
        Self { name, password, gs2_header: "n,,", binding: Vec::new(), nonce: "clients-nonce" }
    }

    fn bound(gs2_header: &'static str, binding: &[u8]) -> Self {
        Self { gs2_header, binding: binding.to_vec(), ..Self::new("anna", PASSWORD) }
    }

    fn first(&self) -> String {
        format!("{}n={},r={}", self.gs2_header, self.name, self.nonce)
    }

    /// Returns the client-final-message and the expected server-final-message.
    fn last(&self, challenge: &str) -> (String, Vec<u8>) {
        let attribute = |letter: &str| {
            let found = challenge.split(',').find_map(|part| part.strip_prefix(letter));
            found.unwrap().strip_prefix('=').unwrap().to_owned()
        };
        let (nonce, iterations) = (attribute("r"), attribute("i").parse().unwrap());
        assert!(nonce.starts_with(self.nonce) && nonce.len() >= self.nonce.len() + 24);
        let salt = STANDARD.decode(attribute("s")).unwrap();
        let mut salted = [0; HASH_LEN];
        ring::pbkdf2::derive(
            ring::pbkdf2::PBKDF2_HMAC_SHA256,
            std::num::NonZeroU32::new(iterations).unwrap(),
            &salt,
            self.password.as_bytes(),
            &mut salted,
        );
        let client_key = keys::hmac(&salted, b"Client Key");
        let stored = ring::digest::digest(&ring::digest::SHA256, &client_key);
        let binding = STANDARD.encode([self.gs2_header.as_bytes(), &self.binding].concat());
        let without_proof = format!("c={binding},r={nonce}");
        let signed = format!("n={},r={},{challenge},{without_proof}", self.name, self.nonce);
        let signature = keys::hmac(stored.as_ref(), signed.as_bytes());
        let proof: Vec<_> = client_key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        let server = keys::hmac(&keys::hmac(&salted, b"Server Key"), signed.as_bytes());
        let message = format!("{without_proof},p={}", STANDARD.encode(proof));
        (message, format!("v={}", STANDARD.encode(server)).into_bytes())
    }

    async fn run(
        &self,
        auth: &Authenticator,
        mechanism: &str,
        origin: &LoginOrigin,
    ) -> Result<String, AuthError> {
        let mut exchange = auth.start(mechanism, origin.clone())?;
        let challenge = match exchange.step(self.first().as_bytes()).await {
            Step::Challenge(challenge) => String::from_utf8(challenge).unwrap(),
            Step::Failed(reason) => return Err(reason),
            Step::Done { .. } => panic!("authenticated without a proof"),
        };
        let (message, expected) = self.last(&challenge);
        match exchange.step(message.as_bytes()).await {
            Step::Done { identity, last } => {
                assert_eq!(last, Some(expected), "the server must prove itself, too");
                Ok(identity.account.name.clone())
            }
            Step::Failed(reason) => Err(reason),
            Step::Challenge(_) => panic!("too many messages"),
        }
    }
}

/// Returns a TLS 1.3 origin with both channel binding types.
fn bound_origin() -> LoginOrigin {
    let tls_info = TlsSessionInfo {
        end_point: Some(b"end point".to_vec()),
        exporter: Some(b"exporter".to_vec()),
        certificate: None,
    };
    origin(Service::Imap, false).with_tls(tls_info)
}

/// Creates three users: `anna` has SCRAM keys, `old` has only a password verifier, and `alice` is
/// mapped from a directory.
async fn with_users() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir) {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    fake.texts.lock().insert(key::SCRAM, "always".to_owned());
    fake.set(key::SCRAM_PLUS, 1);
    fake.put(user("anna", None));
    let anna = auth.inner.directory.login("anna").unwrap();
    auth.set_password(Actor::System("test".into()), &anna, PASSWORD).await.unwrap();
    fake.put(user("old", Some(auth.hash_password(PASSWORD).await)));
    fake.put(mapped("alice", SourceId(new_id()), "alice@AD.EXAMPLE.TEST"));
    (fake, auth, folder)
}

#[tokio::test]
async fn local_user_authenticates_with_and_without_channel_binding() {
    let (_fake, auth, _folder) = with_users().await;
    let (tls, bound) = (origin(Service::Imap, true), bound_origin());
    for (what, client, mechanism, origin, expected) in [
        ("plain", TestClient::new("anna", PASSWORD), "SCRAM-SHA-256", &tls, Ok("anna")),
        ("any case", TestClient::new("ANNA", PASSWORD), "scram-sha-256", &tls, Ok("anna")),
        ("wrong", TestClient::new("anna", "wrong"), "SCRAM-SHA-256", &tls, Err("wrong_password")),
        ("nobody", TestClient::new("bert", PASSWORD), "SCRAM-SHA-256", &tls, Err("unknown_user")),
        ("before", TestClient::new("old", PASSWORD), "SCRAM-SHA-256", &tls, Err("not_kept")),
        ("mapped", TestClient::new("alice", PASSWORD), "SCRAM-SHA-256", &tls, Err("not_kept")),
        ("unable", TestClient::bound("n,,", b""), "SCRAM-SHA-256", &bound, Ok("anna")),
        (
            "exporter",
            TestClient::bound("p=tls-exporter,,", b"exporter"),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Ok("anna"),
        ),
        (
            "end point",
            TestClient::bound("p=tls-server-end-point,,", b"end point"),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Ok("anna"),
        ),
        (
            "another connection",
            TestClient::bound("p=tls-exporter,,", b"a relay's"),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Err("channel_binding"),
        ),
        (
            "the other kind's data",
            TestClient::bound("p=tls-exporter,,", b"end point"),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Err("channel_binding"),
        ),
        (
            "a kind that there is not",
            TestClient::bound("p=tls-unique,,", b"finished"),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Err("not_available"),
        ),
        // An attacker has removed -PLUS from the mechanism list.
        (
            "downgrade",
            TestClient::bound("y,,", b""),
            "SCRAM-SHA-256",
            &bound,
            Err("channel_binding"),
        ),
        ("no binding here", TestClient::bound("y,,", b""), "SCRAM-SHA-256", &tls, Ok("anna")),
        (
            "-PLUS in name only",
            TestClient::bound("n,,", b""),
            "SCRAM-SHA-256-PLUS",
            &bound,
            Err("malformed"),
        ),
        (
            "bound without -PLUS",
            TestClient::bound("p=tls-exporter,,", b"exporter"),
            "SCRAM-SHA-256",
            &bound,
            Err("malformed"),
        ),
        (
            "-PLUS where nothing binds",
            TestClient::bound("p=tls-exporter,,", b"exporter"),
            "SCRAM-SHA-256-PLUS",
            &tls,
            Err("not_available"),
        ),
        ("as herself", TestClient::bound("n,a=anna,", b""), "SCRAM-SHA-256", &tls, Ok("anna")),
        (
            "as somebody",
            TestClient::bound("n,a=old,", b""),
            "SCRAM-SHA-256",
            &tls,
            Err("not_authorized"),
        ),
    ] {
        let got = client.run(&auth, mechanism, origin).await;
        let got = got.as_deref().map_err(AuthError::label);
        assert_eq!(got, expected, "{what}");
    }
    assert!(auth.start("SCRAM-SHA-256", origin(Service::Imap, false)).is_err(), "without TLS");
}

#[tokio::test]
async fn plus_variant_works_without_being_advertised() {
    let (fake, auth, _folder) = with_users().await;
    let bound = bound_origin();
    let scram = || {
        let offered = auth.offered_mechanisms(&bound).into_iter();
        offered.filter(|name| name.starts_with("SCRAM")).collect::<Vec<_>>()
    };
    assert_eq!(scram(), ["SCRAM-SHA-256-PLUS", "SCRAM-SHA-256"]);
    fake.set(key::SCRAM_PLUS, 0);
    assert_eq!(scram(), ["SCRAM-SHA-256"]);
    let exporter = TestClient::bound("p=tls-exporter,,", b"exporter");
    let relayed = TestClient::bound("p=tls-exporter,,", b"a relay's");
    for (what, client, mechanism, expected) in [
        ("could bind, and does not see how", TestClient::bound("y,,", b""), "SCRAM-SHA-256", true),
        ("told to use it", exporter, "SCRAM-SHA-256-PLUS", true),
        ("told to, with somebody between", relayed, "SCRAM-SHA-256-PLUS", false),
    ] {
        assert_eq!(client.run(&auth, mechanism, &bound).await.is_ok(), expected, "{what}");
    }
}

#[tokio::test]
async fn server_first_message_does_not_reveal_known_users() {
    let (fake, auth, _folder) = with_users().await;
    fake.put(user("two", Some(auth.hash_password(PASSWORD).await)));
    let challenge = async |name: &str| {
        let mut exchange = auth.start("SCRAM-SHA-256", origin(Service::Imap, true)).unwrap();
        let message = format!("n,,n={name},r=abc");
        let Step::Challenge(challenge) = exchange.step(message.as_bytes()).await else { panic!() };
        let text = String::from_utf8(challenge).unwrap();
        let (nonce, rest) = text.split_once(',').unwrap();
        (nonce.len(), rest.to_owned())
    };
    let anna = challenge("anna").await;
    for name in ["anna", "old", "alice", "nobody", "two"] {
        let [first, again] = [challenge(name).await, challenge(name).await];
        assert_eq!(first, again, "{name}: the salt stays");
        assert_eq!(first.0, anna.0);
        assert_eq!(first.1.len(), anna.1.len(), "{name}: salt and iterations look alike");
        let iterations = |answer: &str| answer.rsplit_once(",i=").unwrap().1.to_owned();
        assert_eq!(iterations(&first.1), iterations(&anna.1));
        assert!(name == "anna" || first != anna);
    }
    assert_eq!(challenge("NOBODY").await, challenge("nobody").await);
    assert_ne!(challenge("nobody").await, challenge("nobody2").await);
}

#[tokio::test]
async fn keys_track_password_and_are_backfilled_at_login() {
    let (fake, auth, _folder) = with_users().await;
    let tls = origin(Service::Imap, true);
    let old = TestClient::new("old", PASSWORD);
    assert!(old.run(&auth, "SCRAM-SHA-256", &tls).await.is_err());
    auth.verify_password("old", PASSWORD, &tls).await.unwrap();
    let id = auth.inner.directory.login("old").unwrap().id;
    let has_keys = || {
        fake.documents.lock().contains_key(&(
            posthouse_directory::DocumentSpace::Credential,
            document_key(id, fixed::SCRAM_SHA_256),
        ))
    };
    let deadline = std::time::Instant::now() + Duration::from_secs(10);
    while !has_keys() {
        assert!(std::time::Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(old.run(&auth, "SCRAM-SHA-256", &tls).await, Ok("old".to_owned()));

    // Any password change invalidates the keys of the previous password.
    let anna = auth.inner.directory.login("anna").unwrap();
    let verifier = auth.hash_password("another").await;
    let change = posthouse_directory::Change::SetPassword { account: anna.id, verifier };
    auth.inner.directory.change(Actor::System("test".into()), change).await.unwrap();
    let before = TestClient::new("anna", PASSWORD).run(&auth, "SCRAM-SHA-256", &tls).await;
    assert_eq!(before, Err(AuthError::NotKept("SCRAM keys".to_owned())));
    auth.set_password(Actor::System("test".into()), &anna, "a third").await.unwrap();
    let got = TestClient::new("anna", "a third").run(&auth, "SCRAM-SHA-256", &tls).await;
    assert_eq!(got, Ok("anna".to_owned()));

    // Keys that are copied to another account do not work.
    let credential = posthouse_directory::DocumentSpace::Credential;
    let stolen =
        fake.documents.lock()[&(credential, document_key(anna.id, fixed::SCRAM_SHA_256))].clone();
    fake.documents
        .lock()
        .insert((credential, document_key(id, fixed::SCRAM_SHA_256)), stolen.clone());
    assert!(old.run(&auth, "SCRAM-SHA-256", &tls).await.is_err());
    assert!(!stolen.contains("third"));
}

#[tokio::test]
async fn lockout_also_rejects_correct_password() {
    let (fake, auth, _folder) = with_users().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let tls = origin(Service::Imap, true);
    for _ in 0..3 {
        let got = TestClient::new("anna", "wrong").run(&auth, "SCRAM-SHA-256", &tls).await;
        assert_eq!(got, Err(AuthError::WrongPassword));
    }
    let got = TestClient::new("anna", PASSWORD).run(&auth, "SCRAM-SHA-256", &tls).await;
    assert_eq!(got.unwrap_err().label(), "locked_out");
    assert!(auth.verify_password("anna", PASSWORD, &tls).await.is_err(), "for every mechanism");
    auth.unlock("anna").await;
    assert!(TestClient::new("anna", PASSWORD).run(&auth, "SCRAM-SHA-256", &tls).await.is_ok());
}

#[tokio::test]
async fn scram_is_offered_only_if_all_users_have_keys() {
    let (fake, auth, _folder) = with_users().await;
    let tls = bound_origin();
    let offered =
        || auth.offered_mechanisms(&tls).iter().filter(|name| name.starts_with("SCRAM")).count();
    let becomes = async |number: usize, what: &str| {
        let deadline = std::time::Instant::now() + Duration::from_secs(10);
        while offered() != number {
            assert!(std::time::Instant::now() < deadline, "{what}: {}", offered());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert_eq!(offered(), 2);
    fake.texts.lock().insert(key::SCRAM, "never".to_owned());
    assert_eq!(offered(), 0);
    fake.texts.lock().remove(&key::SCRAM);
    becomes(0, "old has no keys, alice is of a directory").await;
    let id = |name: &str| auth.inner.directory.login(name).unwrap().id;
    fake.remove(id("old"));
    fake.remove(id("alice"));
    becomes(2, "anna is left").await;
    fake.put(user("group mailbox", None));
    let clear = auth.offered_mechanisms(&origin(Service::Imap, false));
    assert!(!clear.contains(&"SCRAM-SHA-256"));
    fake.put(mapped("alice", SourceId(new_id()), "alice@AD.EXAMPLE.TEST"));
    becomes(0, "alice again").await;
}

#[test]
fn matches_rfc7677_example() {
    let password = Password::new("pencil").unwrap();
    let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
    let keys = ScramKeys::derive(&password, &salt, 4_096).unwrap();
    let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let signed = format!(
        "n=user,r=rOprNGfwEbeRWgbNEkqO,{},c=biws,r={nonce}",
        message::server_first(nonce, &salt, 4_096)
    );
    let last = format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
    let last = message::client_final(last.as_bytes()).unwrap();
    assert!(keys.verify_proof(&last.proof, signed.as_bytes()));
    let signature = keys.server_signature(signed.as_bytes());
    assert_eq!(
        message::server_final(&signature),
        b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    );
}

#[test]
fn saslprep_normalises_equivalent_passwords() {
    let keys = |password: &str| {
        ScramKeys::derive(&Password::new(password).unwrap(), b"salt", 4_096).unwrap().stored
    };
    for (one, other, same) in [
        ("I\u{ad}X", "IX", true), // These examples are from RFC 4013 §3.
        ("user", "USER", false),
        ("\u{aa}", "a", true),
        ("\u{2168}", "IX", true),
        ("caf\u{e9}", "cafe\u{301}", true),
        ("\u{1f40e}\u{1fae0}", "\u{1f40e}", false), // Characters newer than SASLprep are used unchanged.
    ] {
        assert_eq!(keys(one) == keys(other), same, "{one:?} {other:?}");
    }
}
