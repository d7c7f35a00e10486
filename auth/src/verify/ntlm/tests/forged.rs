//! Complete NTLM exchanges, both valid and forged, for a local user with a stored NT hash (attacks
//! A24 and A25).

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use posthouse_directory::{AccountKind, Actor, Change, DocumentSpace, SourceId, key, new_id};
use posthouse_netlogon::{LogonError, NetworkLogon, ValidationInfo};

use super::client::{MicMode, TestClient, parse_challenge};
use crate::{
    AccessRule, AuthError, Authenticator, LoginOrigin, Service, Step, TlsSessionInfo,
    credential::{document_key, fixed},
    credentials::backfill,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, binary_sid, mapped, sid, user},
    verify::{
        ntlm::{
            NegotiateFlags, Side,
            crypto::{self, Key},
            first_signature,
            message::NtlmV2Response,
            server::filetime,
        },
        password::text::Password,
        spnego::{
            self, NegTokenResp,
            tests::{NEGOEX, OIDS, list, offer},
        },
    },
};

const PASSWORD: &str = "Tr0ub4dor ünd 3";
const END_POINT: [u8; 32] = [7; 32];

fn tls_origin(service: Service) -> LoginOrigin {
    let tls_info =
        TlsSessionInfo { end_point: Some(END_POINT.to_vec()), ..TlsSessionInfo::default() };
    LoginOrigin::new(service, IpAddr::from([192, 0, 2, 1])).with_tls(tls_info)
}

/// Returns an authenticator that accepts NTLM from one network. `anna` has an NT hash and `ben`
/// does not.
async fn setup() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir) {
    let fake = MemoryDirectory::new();
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    fake.set(key::NTLM_REQUIRE_BINDING, 1);
    fake.set(key::NTLM_MAIL_REQUIRE_BINDING, 1);
    fake.set(key::NTLM_MAX_SKEW, 1800);
    fake.texts.lock().insert(key::NTLM_NETWORKS, "192.0.2.0/24".to_owned());
    let (auth, folder) = authenticator(fake.clone()).await;
    for name in ["anna", "ben"] {
        let account = user(name, Some(auth.hash_password(PASSWORD).await));
        fake.put(account.clone());
        if name == "anna" {
            let password = Password::new(PASSWORD).unwrap();
            let changes = backfill(&auth.inner.ctx, &account, &password).await;
            fake.change(Actor::System("test".into()), Change::All(changes)).await.unwrap();
        }
    }
    (fake, auth, folder)
}

pub(super) fn anna() -> TestClient {
    let binding = Some(crypto::channel_binding(&END_POINT));
    TestClient { binding, ..TestClient::new("anna", "", PASSWORD) }
}

/// Runs an exchange. `answer` builds the AUTHENTICATE.
async fn exchange(
    auth: &Authenticator,
    origin: LoginOrigin,
    client: &TestClient,
    answer: impl FnOnce(&[u8]) -> Vec<u8>,
) -> Result<String, AuthError> {
    let mut exchange = auth.start("NTLM", origin)?;
    let challenge = match exchange.step(&client.negotiate).await {
        Step::Challenge(challenge) => challenge,
        Step::Failed(reason) => return Err(reason),
        Step::Done { .. } => panic!("authenticated without a response"),
    };
    let result = match exchange.step(&answer(&challenge)).await {
        Step::Done { identity, .. } => Ok(identity.account.name.clone()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("a second challenge"),
    };
    // A finished exchange rejects further messages, whatever its result was.
    assert!(matches!(exchange.step(&client.negotiate).await, Step::Failed(_)));
    result
}

pub(super) async fn login(auth: &Authenticator, client: &TestClient) -> Result<String, AuthError> {
    exchange(auth, tls_origin(Service::Imap), client, |c| client.authenticate(c).message).await
}

#[tokio::test]
async fn local_user_authenticates_with_all_client_variants() {
    let (_fake, auth, _folder) = setup().await;
    let without = |flags: NegotiateFlags| NegotiateFlags(anna().flags.0 & !flags.0);
    for (what, client) in [
        ("all of it", anna()),
        ("without MIC", TestClient { mic: MicMode::Unannounced, ..anna() }),
        (
            "without key exchange",
            TestClient { flags: without(NegotiateFlags::KEY_EXCHANGE), ..anna() },
        ),
        ("in upper case", TestClient { user: "ANNA".into(), ..anna() }),
        ("by our own name", TestClient { domain: "MAIL".into(), ..anna() }),
    ] {
        assert_eq!(login(&auth, &client).await.as_deref(), Ok("anna"), "{what}");
    }
    // This client does not support Unicode, like curl.
    let mut plain =
        TestClient { flags: without(NegotiateFlags::UNICODE), mic: MicMode::Unannounced, ..anna() };
    plain.negotiate[12..16].copy_from_slice(&0x0008_8206u32.to_le_bytes());
    assert_eq!(login(&auth, &plain).await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn channel_binding_is_required_separately_for_http_and_mail() {
    let (fake, auth, _folder) = setup().await;
    let (mail, http) = (key::NTLM_MAIL_REQUIRE_BINDING, key::NTLM_REQUIRE_BINDING);
    for (off, service, target, expected) in [
        (mail, Service::Imap, None, Ok(())),
        (mail, Service::Imap, Some("mail.example.test"), Ok(())),
        (mail, Service::Pop3, Some("POP3/mail.example.test"), Ok(())),
        (mail, Service::Submission, Some("SMTPSVC/mail.example.test"), Ok(())),
        (mail, Service::Imap, Some("cifs/files.example.test"), Err("ntlm_altered")),
        (mail, Service::Imap, Some("HTTP/mail.example.test"), Err("ntlm_altered")),
        (mail, Service::Ews, None, Err("no_channel_binding")),
        (http, Service::Ews, Some("HTTP/mail.example.test"), Ok(())),
        (http, Service::Imap, None, Err("no_channel_binding")),
    ] {
        [mail, http].into_iter().for_each(|name| fake.set(name, (name != off).into()));
        let client = TestClient { binding: None, target, ..anna() };
        let respond = |challenge: &[u8]| client.authenticate(challenge).message;
        let result = exchange(&auth, tls_origin(service), &client, respond).await;
        let result = result.map(drop).map_err(|error| error.label());
        assert_eq!(result, expected, "{off} {service:?} {target:?}");
    }
}

#[tokio::test]
async fn ntlm_is_offered_only_over_tls_to_configured_networks() {
    let (fake, auth, _folder) = setup().await;
    let offered = |origin: &LoginOrigin| auth.offered_mechanisms(origin).contains(&"NTLM");
    let from = |address: [u8; 4]| LoginOrigin {
        address: IpAddr::from(address),
        ..tls_origin(Service::Imap)
    };
    assert!(offered(&from([192, 0, 2, 200])));
    assert!(!offered(&from([198, 51, 100, 1])));
    assert!(!offered(&LoginOrigin { is_forwarded: true, ..from([192, 0, 2, 200]) }));
    assert!(!offered(&LoginOrigin::new(Service::Imap, IpAddr::from([192, 0, 2, 1]))));
    assert!(!offered(&tls_origin(Service::Ldap)));
    assert!(auth.offered_mechanisms(&tls_origin(Service::Ldap)).contains(&"GSS-SPNEGO"));
    assert!(auth.offered_mechanisms(&tls_origin(Service::Http)).contains(&"Negotiate"));
    fake.set(key::NTLM_LOCAL_HASHES, 0);
    assert!(!offered(&from([192, 0, 2, 200])), "no user could authenticate");
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    fake.texts.lock().clear();
    assert!(!offered(&from([192, 0, 2, 200])));
    let refused = auth.start("NTLM", from([192, 0, 2, 200])).map(|_| ()).unwrap_err();
    assert_eq!(refused, AuthError::NotAvailable("NTLM".into()));
}

/// Each case names a forgery and the expected error label.
#[tokio::test]
async fn forged_messages_are_refused() {
    let (_fake, auth, _folder) = setup().await;
    let imap = || tls_origin(Service::Imap);
    let other_channel = Some(crypto::channel_binding(&[8; 32]));
    let base = Key::new([0; 16]);
    let hour = 3600 * 10_000_000;
    let now = filetime(auth.inner.now());
    for (what, client, label) in [
        ("wrong password", TestClient { password: "wrong".into(), ..anna() }, "wrong_password"),
        ("nobody", TestClient { user: "nobody".into(), ..anna() }, "unknown_user"),
        ("without a hash", TestClient { user: "ben".into(), ..anna() }, "wrong_password"),
        ("anonymous", TestClient { user: String::new(), ..anna() }, "ntlm_anonymous"),
        ("another domain's", TestClient { domain: "OTHER".into(), ..anna() }, "unknown_user"),
        (
            "another DNS domain's",
            TestClient { domain: "other.test".into(), ..anna() },
            "unknown_user",
        ),
        ("MIC of zeros", TestClient { mic: MicMode::Zero, ..anna() }, "ntlm_altered"),
        (
            "MIC announced and missing",
            TestClient { mic: MicMode::Missing, ..anna() },
            "ntlm_altered",
        ),
        (
            "relay over another channel",
            TestClient { binding: other_channel, ..anna() },
            "channel_binding",
        ),
        ("no binding", TestClient { binding: None, ..anna() }, "no_channel_binding"),
        ("binding of zeros", TestClient { binding: Some([0; 16]), ..anna() }, "no_channel_binding"),
        ("an hour late", TestClient { time: Some(now - hour), ..anna() }, "ntlm_stale"),
        ("an hour early", TestClient { time: Some(now + hour), ..anna() }, "ntlm_stale"),
        ("at the beginning of time", TestClient { time: Some(0), ..anna() }, "ntlm_stale"),
    ] {
        let refused = login(&auth, &client).await.unwrap_err();
        assert_eq!(refused.label(), label, "{what}: {refused}");
        assert!(!auth.failures(None, 1)[0].remedies.is_empty());
    }
    for (what, lm, nt, label) in [
        ("NTLMv1", vec![1; 24], vec![2; 24], "ntlm_old_version"),
        ("NTLM2 session", [vec![1; 8], vec![0; 16]].concat(), vec![2; 24], "ntlm_old_version"),
        ("LM only", vec![1; 24], vec![], "ntlm_old_version"),
        ("nothing", vec![], vec![], "malformed"),
        ("cut response", vec![], vec![0; 30], "ntlm_old_version"),
        ("zeros", vec![], vec![0; 100], "malformed"),
    ] {
        let built = |challenge: &[u8]| anna().with_response(challenge, &lm, &nt, &base).message;
        let refused = exchange(&auth, imap(), &anna(), built).await.unwrap_err();
        assert_eq!(refused.label(), label, "{what}: {refused}");
    }
    // Only the proof is replaced with zeros, and the MIC uses a key that the forger chose.
    for mic in [MicMode::Valid, MicMode::Unannounced] {
        let forger = TestClient { mic, ..anna() };
        let zero_proof = |challenge: &[u8]| {
            let (mut response, _) = forger.response(&parse_challenge(challenge));
            response[..16].fill(0);
            forger.with_response(challenge, &[0; 24], &response, &base).message
        };
        let refused = exchange(&auth, imap(), &forger, zero_proof).await.unwrap_err();
        assert_eq!(refused, AuthError::WrongPassword);
    }
}

/// Covers the ways in which a man in the middle can modify a valid response.
#[tokio::test]
async fn tampered_or_replayed_response_is_rejected() {
    let (_fake, auth, _folder) = setup().await;
    let imap = || tls_origin(Service::Imap);
    let mut captured = Vec::new();
    let capture = |challenge: &[u8]| {
        captured = anna().authenticate(challenge).message;
        captured.clone()
    };
    exchange(&auth, imap(), &anna(), capture).await.unwrap();
    let replayed = exchange(&auth, imap(), &anna(), |_| captured.clone()).await.unwrap_err();
    // The timestamp in the challenge detects the replay. Within the same millisecond, the proof
    // does.
    assert!(["ntlm_altered", "wrong_password"].contains(&replayed.label()), "{replayed}");

    // The MIC flag is removed from the target information, together with the MIC.
    let dropped = |challenge: &[u8]| {
        let (response, base) = anna().response(&parse_challenge(challenge));
        let at = response.windows(8).position(|w| w == b"\x06\0\x04\0\x02\0\0\0").unwrap();
        let cut = [&response[..at], &response[at + 8..]].concat();
        TestClient { mic: MicMode::Unannounced, ..anna() }
            .with_response(challenge, &[0; 24], &cut, &base)
            .message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), dropped).await, Err(AuthError::WrongPassword));
    // The MIC flag is cleared and everything else is unchanged.
    let cleared = |challenge: &[u8]| {
        let (mut response, base) = anna().response(&parse_challenge(challenge));
        let at = response.windows(8).position(|w| w == b"\x06\0\x04\0\x02\0\0\0").unwrap();
        response[at + 4] = 0;
        anna().with_response(challenge, &[0; 24], &response, &base).message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), cleared).await, Err(AuthError::WrongPassword));
    // The binding of the attacker's channel is replaced with that of the server's.
    let rebound = |challenge: &[u8]| {
        let victim = TestClient { binding: Some([9; 16]), ..anna() };
        let (mut response, base) = victim.response(&parse_challenge(challenge));
        let at = response.windows(16).position(|w| w == [9; 16]).unwrap();
        response[at..at + 16].copy_from_slice(&crypto::channel_binding(&END_POINT));
        victim.with_response(challenge, &[0; 24], &response, &base).message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), rebound).await, Err(AuthError::WrongPassword));
    // The flags are downgraded after the client has signed them.
    let lowered = |challenge: &[u8]| {
        let mut message = anna().authenticate(challenge).message;
        let flags = u32::from_le_bytes(message[60..64].try_into().unwrap());
        let lower = flags
            & !(NegotiateFlags::SIGN.0
                | NegotiateFlags::SEAL.0
                | NegotiateFlags::EXTENDED_SESSION_SECURITY.0);
        message[60..64].copy_from_slice(&lower.to_le_bytes());
        message
    };
    let refused = exchange(&auth, imap(), &anna(), lowered).await.unwrap_err();
    assert_eq!(refused.label(), "ntlm_altered");
    // The client sets flags that were not offered.
    let raised = |challenge: &[u8]| {
        let mut message = anna().authenticate(challenge).message;
        message[60] |= 0;
        let flags =
            u32::from_le_bytes(message[60..64].try_into().unwrap()) ^ NegotiateFlags::UNICODE.0;
        message[60..64].copy_from_slice(&flags.to_le_bytes());
        message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), raised).await.unwrap_err().label(), "malformed");
    // A truncated message is rejected.
    let whole = {
        let mut exchange = auth.start("NTLM", imap()).unwrap();
        let Step::Challenge(challenge) = exchange.step(&anna().negotiate).await else { panic!() };
        anna().authenticate(&challenge).message.len()
    };
    for end in [0, 7, 12, 63, 64, 72, 88, whole / 2, whole - 1] {
        let cut = |challenge: &[u8]| anna().authenticate(challenge).message[..end].to_vec();
        assert!(exchange(&auth, imap(), &anna(), cut).await.is_err(), "cut at {end}");
    }
}

#[tokio::test]
async fn every_bit_of_an_authenticate_is_protected_by_its_mic() {
    let (fake, auth, _folder) = setup().await;
    fake.set(key::LOCKOUT_ACCOUNT, u64::MAX);
    fake.set(key::LOCKOUT_ADDRESS, u64::MAX);
    let mut at = 0;
    let mut end = 1;
    while at < end {
        let flipped = |challenge: &[u8]| {
            let mut message = anna().authenticate(challenge).message;
            end = message.len();
            message[at] ^= 1 << (at % 8);
            message
        };
        let got = exchange(&auth, tls_origin(Service::Imap), &anna(), flipped).await;
        assert!(got.is_err(), "byte {at}: {got:?}");
        at += 1;
    }
    assert!(at > 300, "{at}");
}

#[tokio::test]
async fn each_wrong_password_counts_once_towards_lockout() {
    let (fake, auth, _folder) = setup().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let wrong = TestClient { password: "wrong".into(), ..anna() };
    for _ in 0..2 {
        assert_eq!(login(&auth, &wrong).await, Err(AuthError::WrongPassword));
    }
    assert_eq!(login(&auth, &anna()).await.as_deref(), Ok("anna"), "two failures are allowed");
    for _ in 0..3 {
        assert_eq!(login(&auth, &wrong).await, Err(AuthError::WrongPassword));
    }
    assert_eq!(login(&auth, &anna()).await.unwrap_err().label(), "locked_out");
}

/// Adds the mapped user `alice` and a mock domain controller that accepts the password `right`.
/// Also returns the controller's request counter.
pub(super) async fn setup_with_controller()
-> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, Arc<AtomicUsize>) {
    let (fake, auth, folder) = setup().await;
    fake.set(key::LOCKOUT_ACCOUNT, u64::MAX);
    fake.set(key::LOCKOUT_ADDRESS, u64::MAX);
    let mut alice = mapped("alice", SourceId(new_id()), "alice@AD.EXAMPLE.TEST");
    if let AccountKind::User(user) = &mut alice.kind {
        user.login_names.push("example\\alice".to_owned());
    }
    fake.put(alice);
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    let answer = move |logon: &NetworkLogon| {
        count.fetch_add(1, Ordering::SeqCst);
        let key = crypto::response_key(&crypto::nt_hash("right"), &logon.user, &logon.domain);
        let response = NtlmV2Response::parse(&logon.nt_response).unwrap();
        let session_key = crypto::verify(&key, &logon.challenge, &response);
        let session_key = session_key.ok_or(LogonError::Refused(0xc000_006a))?;
        let (account, domain) = ("alice".to_owned(), "EXAMPLE".to_owned());
        let (user_flags, account_control, sid) = (0x120, 0x10, Some(binary_sid(1)));
        Ok(ValidationInfo { account, domain, user_flags, account_control, session_key, sid })
    };
    *auth.inner.domain.mock_controller.write() = Some(Arc::new(answer));
    (fake, auth, folder, requests)
}

#[tokio::test]
async fn the_sid_from_the_controller_selects_the_account() {
    let (fake, auth, _folder, _) = setup_with_controller().await;
    let client = TestClient { user: "alice".to_owned(), password: "right".to_owned(), ..anna() };
    assert_eq!(login(&auth, &client).await.as_deref(), Ok("alice"), "no SID is stored yet");
    let alice = fake.login("alice").unwrap().id;
    fake.sids.lock().insert(alice, sid(1));
    assert_eq!(login(&auth, &client).await.as_deref(), Ok("alice"));
    // The domain has reassigned the name, first to an unknown user and then to a known one.
    fake.sids.lock().insert(alice, sid(2));
    assert_eq!(login(&auth, &client).await.unwrap_err().label(), "sid_mismatch");
    let bob = mapped("bob", SourceId(new_id()), "bob@AD.EXAMPLE.TEST");
    fake.sids.lock().insert(bob.id, sid(1));
    fake.put(bob);
    assert_eq!(login(&auth, &client).await.as_deref(), Ok("bob"));
}

#[tokio::test]
async fn throttling_prevents_lockout_at_domain_controller() {
    let (fake, auth, _folder, requests) = setup_with_controller().await;
    let client = |password: &str| TestClient {
        user: "alice".to_owned(),
        password: password.to_owned(),
        ..anna()
    };
    assert_eq!(login(&auth, &client("right")).await.as_deref(), Ok("alice"));
    assert_eq!(login(&auth, &client("wrong")).await, Err(AuthError::WrongPassword));
    // A successful login releases the slots.
    assert_eq!(login(&auth, &client("right")).await.as_deref(), Ok("alice"));
    let limit = fake.integer(key::UPSTREAM_FAILURES) as usize;
    let guess = async |address: [u8; 4]| {
        let before = requests.load(Ordering::SeqCst);
        for _ in 0..10 {
            let mut from = tls_origin(Service::Imap);
            from.address = IpAddr::from(address);
            let wrong = client("wrong");
            let answer = |challenge: &[u8]| wrong.authenticate(challenge).message;
            exchange(&auth, from, &wrong, answer).await.unwrap_err();
        }
        requests.load(Ordering::SeqCst) - before
    };
    // An attacker's guesses never lock out a user who has logged in successfully from another
    // address.
    for _ in 0..2 {
        assert_eq!(guess([192, 0, 2, 99]).await, limit);
        assert_eq!(login(&auth, &client("right")).await.as_deref(), Ok("alice"));
    }
    // From the user's own address, exactly one extra attempt is forwarded.
    assert_eq!(guess([192, 0, 2, 1]).await, limit + 1);
    assert_eq!(login(&auth, &client("right")).await.unwrap_err().label(), "locked_out");
}

#[tokio::test]
async fn access_rules_are_checked_before_contacting_controller() {
    let (fake, auth, _folder, requests) = setup_with_controller().await;
    let rule = AccessRule {
        name: "office".to_owned(),
        networks: vec!["10.0.0.0/8".to_owned()],
        ..AccessRule::default()
    };
    let text = serde_json::to_string(&rule).unwrap();
    fake.documents.lock().insert((DocumentSpace::AccessRule, vec![1; 16]), text.as_str().into());
    let alice = TestClient { user: "alice".to_owned(), password: "right".to_owned(), ..anna() };
    assert_eq!(login(&auth, &alice).await.unwrap_err().label(), "not_allowed_here");
    assert_eq!(requests.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn nt_hash_is_removed_on_password_change_when_disabled() {
    let (fake, auth, _folder) = setup().await;
    let account = fake.login("anna").unwrap();
    let key = document_key(account.id, fixed::NT_HASH);
    let stored = || fake.documents.lock().get(&(DocumentSpace::Credential, key.clone())).cloned();
    let documents = || stored().iter().count();
    let text = stored().unwrap();
    let hash = crypto::nt_hash(PASSWORD);
    assert!(!text.contains(&hash.iter().map(|b| format!("{b:02x}")).collect::<String>()));
    let password = Password::new("another one").unwrap();
    let backfilled = backfill(&auth.inner.ctx, &account, &password).await;
    let about_hash =
        |change: &&Change| matches!(change, Change::PutDocument { key: k, .. } if *k == key);
    assert_eq!(
        backfilled.iter().find(about_hash).map(|_| ()),
        None,
        "a hash that is there stays until a password is set"
    );
    auth.set_password(Actor::System("test".into()), &account, "another one").await.unwrap();
    assert_eq!(login(&auth, &anna()).await, Err(AuthError::WrongPassword));
    let new = TestClient { password: "another one".into(), ..anna() };
    assert_eq!(login(&auth, &new).await.as_deref(), Ok("anna"));
    fake.set(key::NTLM_LOCAL_HASHES, 0);
    auth.set_password(Actor::System("test".into()), &account, "another one").await.unwrap();
    assert_eq!(documents(), 0);
}

/// Covers NTLM within SPNEGO with an optional, required and invalid mechListMIC.
#[tokio::test]
async fn spnego_verifies_and_returns_mech_list_mic() {
    let (_fake, auth, _folder) = setup().await;
    let (ntlm, kerberos) = OIDS;
    for (what, mechs, signed, accepted) in [
        ("first and unsigned", &[ntlm][..], None, true),
        ("first and signed", &[ntlm], Some(list(&[ntlm])), true),
        ("first, another list signed", &[ntlm], Some(list(&[kerberos, ntlm])), false),
        ("second and signed", &[NEGOEX, ntlm], Some(list(&[NEGOEX, ntlm])), true),
        ("second and unsigned", &[NEGOEX, ntlm], None, false),
        (
            "Kerberos, for which there is no key",
            &[kerberos, ntlm],
            Some(list(&[kerberos, ntlm])),
            true,
        ),
        ("Kerberos cut out by somebody", &[ntlm], Some(list(&[kerberos, ntlm])), false),
    ] {
        for service in [Service::Imap, Service::Http] {
            let mechanism = if service == Service::Http { "Negotiate" } else { "GSS-SPNEGO" };
            let client = anna();
            let mut exchange = auth.start(mechanism, tls_origin(service)).unwrap();
            let first = mechs[0] == ntlm;
            let token = first.then_some(client.negotiate.as_slice());
            let Step::Challenge(mut reply) = exchange.step(&offer(mechs, token)).await else {
                panic!("{what}")
            };
            if !first {
                assert_eq!(NegTokenResp::parse(&reply).unwrap().token, None);
                let again = spnego::encode_response(
                    spnego::NegState::Incomplete,
                    false,
                    Some(&client.negotiate),
                    None,
                );
                let Step::Challenge(next) = exchange.step(&again).await else { panic!("{what}") };
                reply = next;
            }
            let challenge = NegTokenResp::parse(&reply).unwrap().token.unwrap().to_vec();
            let built = client.authenticate(&challenge);
            let sign = |side, list: &Vec<u8>| first_signature(&built.key, built.flags, side, list);
            let mic = signed.as_ref().and_then(|list| sign(Side::Client, list));
            let last = spnego::encode_response(
                spnego::NegState::Incomplete,
                false,
                Some(&built.message),
                mic.as_ref().map(|mic| mic.as_slice()),
            );
            match exchange.step(&last).await {
                Step::Done { identity, last } => {
                    assert!(accepted, "{what}");
                    assert_eq!(identity.account.name, "anna");
                    let last = last.unwrap();
                    let ours = NegTokenResp::parse(&last).unwrap().mic.map(<[u8]>::to_vec);
                    let expected = signed.as_ref().and_then(|list| sign(Side::Server, list));
                    assert_eq!(ours, expected.map(|mic| mic.to_vec()), "{what}");
                }
                Step::Failed(reason) => {
                    assert!(!accepted, "{what}: {reason}");
                    assert_eq!(reason.label(), "ntlm_altered", "{what}");
                }
                Step::Challenge(_) => panic!("{what}: a challenge too many"),
            }
        }
    }
}

#[tokio::test]
async fn negotiate_accepts_raw_ntlm_only_from_configured_networks() {
    let (_fake, auth, _folder) = setup().await;
    let client = anna();
    let mut exchange = auth.start("Negotiate", tls_origin(Service::Http)).unwrap();
    let Step::Challenge(challenge) = exchange.step(&client.negotiate).await else { panic!() };
    let answer = client.authenticate(&challenge).message;
    assert!(matches!(exchange.step(&answer).await, Step::Done { .. }));

    let elsewhere =
        LoginOrigin { address: IpAddr::from([203, 0, 113, 9]), ..tls_origin(Service::Http) };
    assert!(auth.start("Negotiate", elsewhere).is_err(), "no keytab, and no NTLM from there");
}

#[test]
fn mutated_messages_never_panic_or_authenticate() {
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    let names = crate::verify::ntlm::TargetNames::standalone("mail.example.test");
    let start = posthouse_cluster::Timestamp(0);
    let negotiate = crate::fuzz::NTLM_NEGOTIATE;
    let issued =
        crate::verify::ntlm::PendingChallenge::new(negotiate, &names, [7; 8], start).unwrap();
    let authenticate = anna().authenticate(issued.message()).message;
    let answer = |token: &[u8]| {
        spnego::encode_response(spnego::NegState::Incomplete, false, Some(token), Some(&[1; 16]))
    };
    let seeds = [
        negotiate.to_vec(),
        authenticate.clone(),
        offer(&[NEGOEX, OIDS.0], Some(negotiate)),
        answer(&authenticate),
    ];
    let mut random = StdRng::seed_from_u64(23);
    for round in 0..30_000 {
        let mut bytes = seeds[round % seeds.len()].clone();
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..bytes.len());
            match random.random_range(0..4) {
                0 => bytes[at] = random.random(),
                1 => bytes.insert(at, random.random()),
                2 => bytes.truncate(at.max(1)),
                _ => bytes[at] = [0, 1, 0x7f, 0x80, 0xff][round % 5],
            }
        }
        crate::fuzz::ntlm(&bytes);
    }
}
