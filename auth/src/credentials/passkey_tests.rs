//! Tests passkeys with a software authenticator, across two nodes.

use posthouse_directory::{AccountId, Actor, Change, SourceAccess, SourceAttributes, new_id};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use ring::digest::{SHA256, digest};
use serde_json::json;

use crate::{
    AuthenticatorResponse, Passkey, PasskeyAssertion, PasskeyRegistration, Service,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, joined_authenticator, origin, user},
};

const HOST: &str = "mail.example.test";

/// The values that a browser and an authenticator report.
#[derive(Clone)]
struct Ceremony {
    kind: &'static str,
    challenge: String,
    origin: &'static str,
    host: &'static str,
    flags: u8,
}

impl Ceremony {
    fn get(challenge: String) -> Self {
        let origin = "https://mail.example.test:4040";
        Self { kind: "webauthn.get", challenge, origin, host: HOST, flags: 0b101 }
    }

    fn response(&self) -> AuthenticatorResponse {
        let client =
            json!({ "type": self.kind, "challenge": self.challenge, "origin": self.origin });
        let host_hash = digest(&SHA256, self.host.as_bytes());
        AuthenticatorResponse {
            credential_id: vec![7],
            client_data: client.to_string().into_bytes(),
            authenticator_data: [host_hash.as_ref(), &[self.flags, 0, 0, 0, 0]].concat(),
        }
    }

    fn register(self, key: &KeyPair, algorithm: i32) -> PasskeyRegistration {
        let response = Self { kind: "webauthn.create", ..self }.response();
        PasskeyRegistration { response, algorithm, public_key: key.subject_public_key_info() }
    }

    fn sign(&self, key: &KeyPair, account: AccountId) -> PasskeyAssertion {
        let response = self.response();
        let client_hash = digest(&SHA256, &response.client_data);
        let signature = key.sign(&[&response.authenticator_data, client_hash.as_ref()].concat());
        let user_handle = account.0.as_bytes().to_vec();
        PasskeyAssertion {
            response,
            user_handle,
            signature: signature.unwrap(),
            password: String::new().into(),
        }
    }
}

#[tokio::test]
async fn passkey_needs_the_new_password_once_after_a_reset() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let (anna, key) =
        (user("anna", None), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    fake.put(anna.clone());
    let registration = Ceremony::get(auth.passkey_challenge(Some(anna.id))).register(&key, -7);
    let passkey = auth.register_passkey(anna.id, "laptop", HOST, registration).await.unwrap();
    let actor = Actor::Account(anna.id);
    fake.change(actor.clone(), Change::put((anna.id.0, new_id()), &passkey)).await.unwrap();
    auth.reset_password(actor, &anna, &auth.new_password("the new one").await).await.unwrap();
    for (password, expected) in [
        ("", Some("outdated_credential")),
        ("the old one", Some("wrong_password")),
        ("the new one", None),
        ("", None),
    ] {
        let mut assertion = Ceremony::get(auth.passkey_challenge(None)).sign(&key, anna.id);
        assertion.password = password.to_owned().into();
        let result = auth.verify_passkey(HOST, &assertion, &origin(Service::Http, true)).await;
        assert_eq!(result.err().map(|reason| reason.label()), expected, "{password:?}");
    }
}

#[tokio::test]
async fn assertion_must_be_fresh_verified_and_for_this_site() {
    for (algorithm, kind) in [(-7, &rcgen::PKCS_ECDSA_P256_SHA256), (-8, &rcgen::PKCS_ED25519)] {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let (other_node, _other_folder) = joined_authenticator(fake.clone(), &auth).await;
        let (anna, bert) = (user("anna", None), user("bert", None));
        [&anna, &bert].into_iter().for_each(|one| fake.put(one.clone()));
        let (key, web) = (KeyPair::generate_for(kind).unwrap(), origin(Service::Http, true));
        let begin = |account| Ceremony::get(auth.passkey_challenge(account));
        let register = |ceremony: Ceremony| {
            auth.register_passkey(anna.id, "laptop", HOST, ceremony.register(&key, algorithm))
        };

        // A challenge that anybody can obtain does not replace the confirmation of identity.
        assert!(register(begin(None)).await.is_err());
        assert!(register(begin(Some(bert.id))).await.is_err());
        let ceremony = begin(Some(anna.id));
        let passkey = register(ceremony.clone()).await.unwrap();
        assert!(register(ceremony).await.is_err());
        let (id, actor) = ((anna.id.0, new_id()), Actor::Account(anna.id));
        fake.change(actor.clone(), Change::put(id, &passkey)).await.unwrap();

        let used = begin(None).sign(&key, anna.id);
        let identity = auth.verify_passkey(HOST, &used, &web).await.unwrap();
        let sign = |ceremony: Ceremony| ceremony.sign(&key, anna.id);
        for (assertion, expected) in [
            (used, "replayed"),
            (sign(Ceremony::get("AAAA".into())), "the challenge is invalid"),
            (
                sign(Ceremony { origin: "https://mail.example.test.evil.test", ..begin(None) }),
                "another site",
            ),
            (sign(Ceremony { host: "example.test", ..begin(None) }), "another site"),
            (sign(Ceremony { flags: 0b001, ..begin(None) }), "did not verify the user"),
            (sign(Ceremony { kind: "webauthn.create", ..begin(None) }), "client data is invalid"),
            (begin(None).sign(&key, bert.id), "not registered"),
            (
                begin(None).sign(&KeyPair::generate_for(kind).unwrap(), anna.id),
                "signature is invalid",
            ),
        ] {
            assert!(other_node.verify_passkey(HOST, &assertion, &web).await.is_err(), "{expected}");
            let recorded = other_node.failures(None, 1)[0].reason.to_string();
            assert!(recorded.contains(expected), "{recorded}");
        }

        let access = SourceAccess { is_state_unreadable: true, ..SourceAccess::default() };
        for (access, is_admitted) in [(access, false), (SourceAccess::default(), true)] {
            let attributes = SourceAttributes { access, ..SourceAttributes::default() };
            fake.change(actor.clone(), attributes.set(anna.id)).await.unwrap();
            let result = auth.verify_passkey(HOST, &sign(begin(None)), &web).await;
            assert_eq!(result.is_ok(), is_admitted, "without a password: {access:?}");
        }
        let token = auth.create_session(&identity, web.address.into()).await.unwrap();
        assert!(auth.session(&token, web.address).is_some());
        fake.change(actor, Change::remove::<Passkey>(id)).await.unwrap();
        assert!(auth.session(&token, web.address).is_none());
    }
}

#[test]
fn mutated_public_keys_verify_nothing() {
    let (valid, mut random) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().subject_public_key_info(),
        StdRng::seed_from_u64(8152),
    );
    for _ in 0..2000 {
        let mut key = valid.clone();
        key[random.random_range(0..valid.len())] = random.random();
        key.truncate(random.random_range(0..2 * valid.len()));
        crate::fuzz::passkey(&key);
    }
}
